//! Requests to an object store.
//!
//! Invariant: they run on threads of their own, so that neither their checksums nor a hanging share delay the broker's work.

mod backend;
mod buffers;
#[cfg(feature = "object-stores")]
mod cloud;
mod files;
mod pages;

pub use backend::{CLUSTER_KEY, TOPICS};
pub use backend::{Condition, Version};
pub use pages::Pages;

use super::error::Error;
use crate::config::TierConfig;
use crate::runtime::metrics::Counter;
use crate::system::{lower_thread_priority, path_in_url};
use crate::types::{TopicId, shortened};
use backend::{Backend, Listing, PROBES, Request};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;

const REQUESTS_MAX: usize = 128;
const DELETIONS_AT_ONCE: usize = 8;
/// Longer than the timeouts and retries of `object_store`, which have better messages.
const TIMEOUT: Duration = Duration::from_secs(360);
/// The store sends nothing during an upload, so only the duration of earlier ones shows that a response is lost. The upper limit lets
/// the parts that travel at once pass a link of 1 Mbit/s.
const UPLOAD_TIMEOUTS: RangeInclusive<Duration> = Duration::from_secs(30)..=Duration::from_secs(600);
/// An upload of this size takes about as long as any other request.
pub const SMALL_UPLOAD_BYTES_MAX: u64 = 256 << 10;
/// How long a command repeats a request to a store that has worked before.
const PATIENCE: Duration = Duration::from_secs(120);
/// Some stores allow one write of a key in a second.
const RETRY_PAUSE: Duration = Duration::from_millis(1100);
/// A listing needs a request for each thousand objects.
const LISTING_TIMEOUT: Duration = Duration::from_secs(900);
const CAUSE_BYTES_MAX: usize = 400;

/// A bucket, or a prefix in one.
#[derive(Debug)]
pub struct Store {
    backend: Box<dyn Backend>,
    /// `None` in a simulation.
    runtime: Option<Runtime>,
    permits: Arc<Semaphore>,
    patience: Duration,
    upload_timeout: Mutex<Duration>,
    pub buffers: buffers::Buffers,
    pub uploaded_bytes: Counter,
    pub downloaded_bytes: Counter,
    pub requests: Counter,
    /// The requests that cost as much as a write, which listings do, and as much as a read.
    pub writes: Counter,
    pub reads: Counter,
    pub failures: Counter,
}

impl Store {
    /// Checks the URL and the variables, for the broker with this data directory. Sends no request.
    pub fn open(url: &str, data_dir: &Path) -> Result<Arc<Store>, Error> {
        Store::open_with(url, Duration::ZERO, Some(data_dir.join("meta.properties")))
    }

    /// The same for a command, which would lose all its work with one failed request.
    pub fn open_for_command(url: &str) -> Result<Arc<Store>, Error> {
        Store::open_with(url, if url.starts_with("file:") { Duration::ZERO } else { PATIENCE }, None)
    }

    fn open_with(url: &str, patience: Duration, original: Option<PathBuf>) -> Result<Arc<Store>, Error> {
        TierConfig::check_url(url).map_err(Error::Settings)?;
        let buffers = buffers::Buffers::default();
        let backend: Box<dyn Backend> = match url.strip_prefix("file://") {
            Some(path) => Box::new(files::Files { root: path_in_url(path), buffers: buffers.clone(), original }),
            #[cfg(feature = "object-stores")]
            None => Box::new(cloud::Cloud::open(url, buffers.clone()).map_err(Error::Settings)?),
            #[cfg(not(feature = "object-stores"))]
            None => return Err(Error::Settings("without the Cargo feature object-stores, only file:// works".into())),
        };
        Ok(Arc::new(Store {
            backend,
            buffers,
            patience,
            runtime: start_threads()
                .map_err(|error| Error::Settings(format!("could not start its threads: {error}")))?,
            permits: Arc::new(Semaphore::new(REQUESTS_MAX)),
            uploaded_bytes: Counter::default(),
            downloaded_bytes: Counter::default(),
            requests: Counter::default(),
            writes: Counter::default(),
            reads: Counter::default(),
            upload_timeout: Mutex::new(*UPLOAD_TIMEOUTS.start()),
            failures: Counter::default(),
        }))
    }

    /// An object; `None` if it does not exist.
    pub async fn get(&self, key: &str) -> Result<Option<(Bytes, Version)>, Error> {
        self.reads.add(1);
        let found = self.find("read", key, || self.backend.get(key)).await?;
        Ok(found.inspect(|(bytes, _)| self.downloaded_bytes.add(bytes.len() as u64)))
    }

    /// Reads an object that must exist.
    pub async fn expect(&self, key: &str) -> Result<Bytes, Error> {
        Ok(self.get(key).await?.ok_or_else(|| Error::Missing(key.to_owned()))?.0)
    }

    /// An object that must exist and have this CRC.
    pub async fn get_checked(&self, key: &str, crc: u32) -> Result<Bytes, Error> {
        let checked = || -> Request<_> {
            let request = self.backend.get(key);
            Box::pin(async move { request.await.map(|(bytes, _)| (crc32c::crc32c(&bytes) == crc, bytes)) })
        };
        self.reads.add(1);
        let found = self.find("read", key, checked).await?;
        let (is_intact, bytes) = found.ok_or_else(|| Error::Missing(key.to_owned()))?;
        self.downloaded_bytes.add(bytes.len() as u64);
        if is_intact { Ok(bytes) } else { Err(Error::damaged(key, "its checksum is wrong")) }
    }

    /// The size of an object; `None` if it does not exist.
    pub async fn size(&self, key: &str) -> Result<Option<u64>, Error> {
        self.reads.add(1);
        self.find("inspect", key, || self.backend.size(key)).await
    }

    /// Writes an object. After any error, the write may have happened, or may still happen.
    pub async fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Result<Version, Error> {
        let length = bytes.len() as u64;
        let limit = (length > SMALL_UPLOAD_BYTES_MAX).then(|| *self.upload_timeout.lock());
        let since = tokio::time::Instant::now();
        let request = || self.backend.put(key, bytes.clone(), condition.clone(), limit);
        self.writes.add(1);
        let written = self.send(request, TIMEOUT + limit.unwrap_or_default()).await;
        if limit.is_some() {
            let mut next = self.upload_timeout.lock();
            *next = (3 * since.elapsed()).max(*next * 9 / 10).clamp(*UPLOAD_TIMEOUTS.start(), *UPLOAD_TIMEOUTS.end());
        }
        match written {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(Error::Conflict(key.to_owned())),
            other => {
                other.inspect(|_| self.uploaded_bytes.add(length)).map_err(|error| self.fail("write", key, &error))
            }
        }
    }

    /// The contents of a folder, sorted by name.
    pub async fn list(&self, folder: &str) -> Result<Listing, Error> {
        self.writes.add(1);
        let listed = self.send(|| self.backend.list(folder), LISTING_TIMEOUT).await;
        let mut listing = listed.map_err(|error| self.fail("list", folder, &error))?;
        listing.objects.sort_unstable();
        listing.folders.sort_unstable();
        Ok(listing)
    }

    /// Deletes the objects that exist.
    pub async fn delete(&self, keys: Vec<String>) -> Result<(), Error> {
        let delete =
            |key: String| async move { self.find("delete", &key, || self.backend.delete(&key)).await.map(drop) };
        stream::iter(keys).map(delete).buffered(DELETIONS_AT_ONCE).try_collect().await
    }

    /// Checks that the store honours both conditions.
    pub async fn check_conditions(&self) -> Result<(), Error> {
        let key = format!("{PROBES}/{}.json", TopicId::random());
        let probe = async {
            let first = self.put(&key, "1".into(), Condition::Absent).await?;
            self.put_probe(&key, "2", Condition::Unchanged(first.clone())).await.map_err(|error| match error {
                Error::Conflict(_) => {
                    self.fail("replace", &key, &io::Error::other("the store rejects its own ETag in If-Match"))
                }
                other => other,
            })?;
            for condition in [Condition::Absent, Condition::Unchanged(first)] {
                match self.put_probe(&key, "3", condition).await {
                    Ok(_) => return Err(Error::Unconditional),
                    Err(Error::Conflict(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        };
        let checked = probe.await;
        // After a refused write, a store may reset the connection.
        let mut deleted = self.delete(vec![key.clone()]).await;
        if deleted.is_err() && checked.is_ok() {
            deleted = self.delete(vec![key.clone()]).await;
        }
        checked.and(deleted)
    }

    async fn put_probe(&self, key: &str, text: &'static str, condition: Condition) -> Result<Version, Error> {
        match self.put(key, text.into(), condition.clone()).await {
            Err(Error::Request { .. }) => tokio::time::sleep(RETRY_PAUSE).await,
            other => return other,
        }
        self.put(key, text.into(), condition).await
    }

    async fn find<T: Send + 'static>(
        &self,
        action: &'static str,
        key: &str,
        request: impl Fn() -> Request<T>,
    ) -> Result<Option<T>, Error> {
        match self.send(request, TIMEOUT).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            other => other.map(Some).map_err(|error| self.fail(action, key, &error)),
        }
    }

    async fn send<T: Send + 'static>(&self, request: impl Fn() -> Request<T>, limit: Duration) -> io::Result<T> {
        let since = tokio::time::Instant::now();
        loop {
            match self.send_once(request(), limit).await {
                Err(error)
                    if error.kind() == ErrorKind::Other
                        && self.downloaded_bytes.get() > 0
                        && since.elapsed() < self.patience => {}
                other => return other,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn send_once<T: Send + 'static>(&self, request: Request<T>, limit: Duration) -> io::Result<T> {
        self.requests.add(1);
        let sent = async {
            let Some(runtime) = &self.runtime else { return request.await };
            let permit = self.permits.clone().acquire_owned().await.expect("the semaphore is never closed");
            // A request that hangs keeps its permit, which bounds their memory.
            let task = runtime.spawn(async move { (request.await, permit).0 });
            task.await.unwrap_or_else(|error| Err(io::Error::other(error.to_string())))
        };
        tokio::time::timeout(limit, sent).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
    }

    fn fail(&self, action: &'static str, key: &str, error: &io::Error) -> Error {
        self.failures.add(1);
        let cause = shortened(&error.to_string(), CAUSE_BYTES_MAX).replace(char::is_control, " ");
        Error::Request { action, key: key.to_owned(), cause }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

fn start_threads() -> io::Result<Option<Runtime>> {
    #[cfg(debug_assertions)]
    if crate::runtime::simulation::current().is_some() {
        return Ok(None);
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(2).max_blocking_threads(4).thread_name("bucket").enable_all();
    builder.on_thread_start(lower_thread_priority).build().map(Some)
}
