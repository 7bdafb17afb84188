//! The objects in a bucket, and reads of the records in them. `tier` decides what is written.
//!
//! Invariants:
//! * only `cluster.json` and the manifests ever change, and only by conditional writes;
//! * each object is checked against a CRC before it is used;
//! * a read of records never waits for the store. It starts a download, which wakes the readers when it ends.
//!
//! `docs/internals/bucket-format.md` describes the objects.

mod cache;
mod cached_part;
mod cluster_record;
mod document;
mod error;
mod folder;
mod late_markers;
mod manifest;
mod reader;
mod store;
mod throttle;

pub use cache::Cache;
pub use cached_part::batches;
pub use cluster_record::{Backup, ClusterRecord, Cut, Ends};
pub use error::{Error, intact};
pub use folder::{Folder, offsets_of};
pub use manifest::{Description, Manifest, PART_BYTES, Part, Replaced, Run, Sweep};
pub use reader::{Pending, RemoteLog};
pub use store::{CLUSTER_KEY, Condition, Pages, SMALL_UPLOAD_BYTES_MAX, Store, TOPICS, Version};
pub use throttle::Throttle;
