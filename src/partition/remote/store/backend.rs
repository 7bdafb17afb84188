//! What Klamm needs from an object store. Keys are relative to the bucket's prefix.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use std::io;
use std::time::Duration;

/// The object that every bucket has.
pub const CLUSTER_KEY: &str = "cluster.json";
/// The folder with the records.
pub const TOPICS: &str = "topics";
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

/// Names and sizes.
pub(super) type Objects = BoxStream<'static, io::Result<(String, u64)>>;

pub(super) trait Backend: std::fmt::Debug + Send + Sync {
    fn get(&self, key: &str) -> Request<(Bytes, Version)>;
    fn size(&self, key: &str) -> Request<u64>;
    /// A large upload has a time limit, after which its response counts as lost.
    fn put(&self, key: &str, bytes: Bytes, condition: Condition, limit: Option<Duration>) -> Request<Version>;
    fn list(&self, folder: &str) -> Request<Listing>;
    /// The objects in a folder whose names sort after `name`, in this order.
    fn list_after(&self, folder: &str, name: String) -> Objects;
    fn delete(&self, key: &str) -> Request<()>;
}
