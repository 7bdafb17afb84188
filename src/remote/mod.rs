//! The objects in a bucket, and reads of the records in them. `tier` decides what is written.
//!
//! Invariants:
//! * only `cluster.json` and the manifests ever change, and only by conditional writes;
//! * each object is checked against a CRC before it is used;
//! * a read of records never waits for the store. It starts a download, which wakes the readers when it ends.
//!
//! `docs/internals/bucket-format.md` describes the objects.

mod error;
mod store;
mod throttle;

pub use error::Error;
pub use store::{Condition, Store, Version};
pub use throttle::Throttle;
