//! The downloaded parts of all partitions, within a size limit.
//!
//! Invariants:
//! * a part that is being read is not evicted. With more readers than room, they take turns;
//! * a part that is only read ahead never waits for room, and never takes it from a reader. Such parts fill at most half.

use super::cached_part::CachedPart;
use super::error::Error;
use super::folder::Folder;
use super::manifest::{PART_BYTES, Part};
use super::throttle::Throttle;
use crate::config::BrokerConfig;
use crate::config::MaxSize;
use crate::runtime::{Disk, Watched, on_blocking_pool};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, timeout};

/// Each part has an open file. A larger cache has room for twice as many parts as full ones.
const PARTS_MAX: usize = 128;
/// The memory of all downloads.
const DOWNLOAD_BYTES_MAX: u64 = 4 * PART_BYTES;
/// A part counts as being read for this long after each read, but at most for `TURN_MAX`.
const IN_USE: Duration = Duration::from_secs(8);
const TURN_MAX: Duration = Duration::from_secs(60);
/// A consumer leaves its group if it does not poll for this long.
const ABANDONED_AFTER: Duration = Duration::from_secs(300);
/// Unused parts leave the disk after this time.
const IDLE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug)]
pub struct Cache {
    config: watch::Receiver<Arc<BrokerConfig>>,
    entries: Mutex<BTreeMap<String, Entry>>,
    /// Held by the first download that waits for room.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
    memory: Semaphore,
    throttle: Throttle,
}

#[derive(Debug)]
struct Entry {
    bytes: u64,
    /// `None` during the download.
    part: Option<Arc<CachedPart>>,
    loaded_at: Instant,
    used_at: Instant,
    progress: Progress,
}

/// In the order of eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    /// The last read has reached its end.
    Finished,
    Ahead,
    Reading,
}

fn download_bytes(config: &BrokerConfig) -> u64 {
    config.max_memory.transfer_bytes().min(DOWNLOAD_BYTES_MAX)
}

impl Cache {
    pub fn new(config: watch::Receiver<Arc<BrokerConfig>>) -> Cache {
        let memory = Semaphore::new(download_bytes(&config.current()) as usize);
        Cache {
            config,
            entries: Mutex::default(),
            queue: tokio::sync::Mutex::default(),
            freed: Notify::new(),
            memory,
            throttle: Throttle::default(),
        }
    }

    pub fn bytes(&self) -> u64 {
        self.entries.lock().values().map(|entry| entry.bytes).sum()
    }

    pub fn evict_idle(&self) {
        self.evict(|entry| entry.used_at.elapsed() > IDLE_MAX);
    }

    /// Frees the disk for producers.
    pub fn evict_unused(&self) {
        self.evict(Entry::can_be_evicted);
    }

    fn evict(&self, is_due: impl Fn(&Entry) -> bool) {
        let mut entries = self.entries.lock();
        let due: Vec<_> = entries
            .iter()
            .filter(|(_, entry)| entry.part.is_some() && is_due(entry))
            .map(|(name, _)| name.clone())
            .collect();
        due.iter().filter_map(|name| entries.remove(name)).for_each(Entry::close);
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<CachedPart>> {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(name)?;
        entry.used_at = Instant::now();
        entry.progress = Progress::Reading;
        entry.part.clone()
    }

    /// Lets a part be evicted at once.
    pub(super) fn finish(&self, name: &str) {
        self.entries.lock().get_mut(name).into_iter().for_each(|entry| entry.progress = Progress::Finished);
        self.freed.notify_one();
    }

    /// Reserves room to read ahead, if there is plenty, and the part is not there yet.
    pub(super) fn reserve_ahead(&self, part: &Part) -> bool {
        let (parts_max, bytes_max) = self.limits();
        {
            let mut entries = self.entries.lock();
            if let Some(entry) = entries.get_mut(&part.name) {
                entry.used_at = Instant::now();
                return false;
            }
            let ahead = entries.values().filter(|entry| entry.progress == Progress::Ahead && !entry.is_unneeded());
            let (parts, bytes) = ahead.fold((1, part.bytes), |(parts, bytes), entry| (parts + 1, bytes + entry.bytes));
            if parts > parts_max / 2 || bytes > bytes_max / 2 {
                return false;
            }
        }
        self.queue.try_lock().is_ok() && self.try_reserve(part, Progress::Ahead)
    }

    fn limits(&self) -> (usize, u64) {
        let config = self.config.current();
        let allowed = match config.storage.max_size {
            Some(MaxSize::Bytes(bytes)) => (bytes / 8).max(2 * PART_BYTES),
            Some(MaxSize::Percent(_)) | None => u64::MAX,
        };
        let bytes_max = config.tier.cache_bytes.min(allowed);
        (PARTS_MAX.max((bytes_max / (PART_BYTES / 2)) as usize), bytes_max)
    }

    pub(super) async fn reserve(&self, part: &Part) {
        let _turn = self.queue.lock().await;
        while !self.try_reserve(part, Progress::Reading) {
            let _ = timeout(IN_USE / 16, self.freed.notified()).await;
        }
    }

    fn try_reserve(&self, part: &Part, progress: Progress) -> bool {
        let (parts_max, bytes_max) = self.limits();
        let may_leave = if progress == Progress::Ahead { Entry::is_unneeded } else { Entry::can_be_evicted };
        let mut entries = self.entries.lock();
        while !entries.contains_key(&part.name) {
            let bytes = entries.values().map(|entry| entry.bytes).sum::<u64>() + part.bytes;
            if entries.is_empty() || (entries.len() < parts_max && bytes <= bytes_max) {
                let now = Instant::now();
                entries.insert(
                    part.name.clone(),
                    Entry { bytes: part.bytes, part: None, loaded_at: now, used_at: now, progress },
                );
                break;
            }
            let candidates = entries.iter().filter(|(_, entry)| may_leave(entry));
            let oldest = candidates
                .min_by_key(|(_, entry)| (!entry.is_unneeded(), entry.progress, entry.used_at))
                .map(|(name, _)| name.clone());
            let Some(evicted) = oldest.and_then(|name| entries.remove(&name)) else { return false };
            evicted.close();
        }
        true
    }

    /// Downloads a part for which room is reserved.
    pub(super) async fn fill(&self, folder: &Folder, part: &Part) -> Result<(), Error> {
        let loaded = self.download(folder, part).await;
        let mut entries = self.entries.lock();
        let progress = entries.remove(&part.name).map_or(Progress::Reading, |reserved| reserved.progress);
        let now = Instant::now();
        let entry = Entry { bytes: part.bytes, part: Some(Arc::new(loaded?)), loaded_at: now, used_at: now, progress };
        entries.insert(part.name.clone(), entry);
        Ok(())
    }

    async fn download(&self, folder: &Folder, part: &Part) -> Result<CachedPart, Error> {
        self.throttle.admit(part.bytes, || self.config.current().tier_limits().download_bytes_per_second).await;
        let config = self.config.current();
        let _memory = self.memory.acquire_many(part.bytes.min(download_bytes(&config)) as u32).await;
        let directory = config.data_dir.clone();
        let free_bytes = on_blocking_pool(move || Disk::system().space(&directory)).await?.free_bytes;
        let spare_bytes = free_bytes.saturating_sub(config.storage.reserve_bytes);
        if spare_bytes < 4 * DOWNLOAD_BYTES_MAX {
            self.evict_unused();
        }
        if spare_bytes < part.bytes {
            return Err(Error::Cache(io::ErrorKind::StorageFull.into()));
        }
        let bytes = folder.download(part).await?;
        Ok(on_blocking_pool(move || CachedPart::create(&config.data_dir, &bytes)).await?)
    }
}

impl Entry {
    fn is_unneeded(&self) -> bool {
        self.part.is_some() && (self.progress == Progress::Finished || self.used_at.elapsed() > ABANDONED_AFTER)
    }

    fn can_be_evicted(&self) -> bool {
        self.part.is_some()
            && (self.progress != Progress::Reading
                || self.used_at.elapsed() > IN_USE
                || self.loaded_at.elapsed() > TURN_MAX)
    }

    /// Freeing the pages of the file takes milliseconds.
    fn close(self) {
        crate::runtime::spawn_blocking(move || drop(self));
    }
}
