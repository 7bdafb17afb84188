//! Counters and histograms for hot paths.
//!
//! Invariants:
//! * recording takes no lock, and avoids cache lines that other workers write to;
//! * reading adds up the values of all threads, and may miss concurrent changes.
//!
//! `server` and `partition` record values. `admin` reads them and gives them names.

mod counter;
mod histogram;
mod per_thread;

pub use counter::Counter;
pub use histogram::{Distribution, Histogram};
pub use per_thread::PerThread;
