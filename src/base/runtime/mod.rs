//! Services that all parts of the broker use: the clock, deadlines, the disk, permits for blocking work, and the responses on their way
//! from `storage` and `server::api` to `net`.

mod blocking;
mod clock;
mod deadline;
mod descriptors;
mod disk;
mod disk_monitor;
mod disk_watcher;
mod file_reader;
mod file_slice;
mod host_names;
mod locks;
mod loggers;
pub mod logging;
pub mod metrics;
mod outgoing;
mod parallel;
mod pinned_directory;
pub mod polled;
mod repeated_errors;
mod side_thread;
#[cfg(debug_assertions)]
pub mod simulation;
mod sync_times;
mod task;
mod watched;

pub use crate::system::Space;
pub use blocking::{BlockingPermit, BlockingPermits, on_blocking_pool, spawn_blocking};
pub use clock::{Clock, WrongClock};
pub use deadline::{READ_WITHIN, grace, overdue_by, sleep_until, timeout_at};
pub use descriptors::{are_descriptors_scarce, are_descriptors_scarce_for_nodes};
pub use disk::{Disk, cannot_allocate, is_disk_full};
pub use disk_monitor::{DiskCondition, HealthyPeers, with_awaited_syncs};
pub use disk_watcher::{Change, DiskWatcher, ReadMode};
pub use file_reader::{FileReader, not_in_memory};
pub use file_slice::{FileSlice, Presence};
pub use host_names::{ConnectError, LookupError, connect_by_name};
pub use locks::{DiskMutex, DiskRwLock};
pub use loggers::{Loggers, ROOT_LOGGER};
pub use outgoing::{Next, Outgoing};
pub use parallel::{Parallel, in_parallel};
pub use polled::polled;
pub use repeated_errors::RepeatedErrors;
pub use side_thread::start_side_thread;
pub use sync_times::{SyncTimes, SyncTotal};
pub use task::{Task, in_process, spawn};
pub use watched::{Watched, take_current};
