//! What Klamm needs from an object store. Keys are relative to the bucket's prefix.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::io;

/// The object that every bucket has.
pub(in crate::remote) const CLUSTER_KEY: &str = "cluster.json";
/// The folder for the test of conditional writes.
pub(super) const PROBES: &str = "probes";

/// One state of an object: its ETag, and its version where the store needs that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version(pub(super) Option<String>, pub(super) Option<String>);

/// When a write may happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    Always,
    Absent,
    Unchanged(Version),
}

/// The direct contents of a folder, by their names in it.
#[derive(Debug, Default)]
pub struct Listing {
    /// Each with its size.
    pub objects: Vec<(String, u64)>,
    pub folders: Vec<String>,
}

/// The kind `NotFound` means that the object is missing, and `AlreadyExists` that a condition does not hold.
pub(super) type Request<T> = BoxFuture<'static, io::Result<T>>;

pub(super) trait Backend: std::fmt::Debug + Send + Sync {
    fn get(&self, key: &str) -> Request<(Bytes, Version)>;
    fn size(&self, key: &str) -> Request<u64>;
    fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Request<Version>;
    fn list(&self, folder: &str) -> Request<Listing>;
    /// The names of the objects in a folder that sort after `name`.
    fn list_after(&self, folder: &str, name: String) -> Request<Vec<String>> {
        let listing = self.list(folder);
        Box::pin(async move {
            Ok(listing.await?.objects.into_iter().map(|(found, _)| found).filter(|found| *found > name).collect())
        })
    }
    fn delete(&self, key: &str) -> Request<()>;
}
