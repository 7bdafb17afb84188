//! Everything that differs between Linux, macOS and Windows. No other module asks for its system.
//!
//! | file | has |
//! |---|---|
//! | `linux`, `macos`, `windows` | the same functions, one for each system |
//! | `unix` | those that Linux and macOS share |
//! | `fast_paths` | calls that only Linux has |
//! | `portable` | their replacements. They also run on Linux, so that its tests cover them |
//! | `calls` | the choice between these two |

mod calls;
#[cfg(target_os = "linux")]
mod fast_paths;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(target_os = "macos")]
mod macos;
mod portable;
#[cfg(unix)]
mod unix;
mod values;
#[cfg(windows)]
mod windows;

#[cfg(target_os = "linux")]
use {linux as own, unix as family};
#[cfg(target_os = "macos")]
use {macos as own, unix as family};
#[cfg(windows)]
use {windows as own, windows as family};

// The names are listed so that `.ci/ports` can check this module alone.
pub use calls::*;
#[cfg(feature = "cli")]
pub use family::owner_if_run_by_root;
pub use family::{
    Descriptor, FileExt, REUSES_ADDRESSES, ReloadSignals, StopSignals, allocated_bytes, close_to_others,
    descriptor_limit, descriptors_before, host_name, is_public, lacks_buffers, lacks_descriptors, literal_path,
    make_private, no_descriptors, path_in_url, private_file, raise_descriptor_limit, remove_file, rename,
    restrict_like, settings_directory, shell, space, sync_data, sync_folder, thread_time,
};
pub use own::{MEMORY_DIRECTORY, boot_id, created_at, memory_limit, process_usage, time_since_boot};
#[cfg(feature = "cli")]
pub use own::{notify_service_manager, watchdog_interval};
pub use values::{FileLock, FileStatus, ServiceState, Space, Usage};

/// Whether this build is meant for production. Those for macOS and Windows are for development.
pub const IS_FOR_PRODUCTION: bool = cfg!(target_os = "linux");
