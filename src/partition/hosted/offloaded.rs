//! Reads the records of a partition that only the bucket has.
//!
//! Invariant: an offset between the log start and the local start is never out of range, whatever the state of the store.

use super::Partition;
use crate::ReadError;
use crate::availability::AtomicEpoch;
use crate::config::Tiering;
use crate::remote::{Cache, Folder, RemoteLog, Store};
use crate::runtime::timeout_at;
use crate::storage::{Bound, FoundRecord, Log};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{Mutex, MutexGuard, Notify};
use tokio::time::Instant;

/// What a partition keeps for its records in a bucket.
#[derive(Debug)]
pub(super) struct Bucket {
    remote: OnceLock<Arc<RemoteLog>>,
    downloaded: Notify,
    /// The epoch in which this leader has an empty log, although the bucket may have records.
    awaits_bucket_in: AtomicEpoch,
    /// The cleaner stays below this offset, up to which a backup is being uploaded.
    compaction_end: AtomicI64,
    /// Held by the cleaner, or by an upload that needs the whole log unchanged.
    compacting: Mutex<()>,
    /// `max_size` wants the records below this offset in the bucket now, and off the disk if the topic is tiered.
    urgent_end: AtomicI64,
    /// The backup has had the records below this offset.
    backed_up_end: AtomicI64,
}

impl Bucket {
    pub(super) fn new() -> Bucket {
        Bucket {
            remote: OnceLock::new(),
            downloaded: Notify::new(),
            awaits_bucket_in: AtomicEpoch::default(),
            compaction_end: AtomicI64::new(i64::MAX),
            compacting: Mutex::default(),
            urgent_end: AtomicI64::new(0),
            backed_up_end: AtomicI64::new(0),
        }
    }
}

impl Partition {
    /// Its log, for uploads and for offloading.
    pub fn stored_log(&self) -> &Arc<Log> {
        &self.log
    }

    /// Its records in the bucket. The first call lets readers use them.
    pub fn attach_bucket(self: &Arc<Self>, store: &Arc<Store>, cache: &Arc<Cache>) -> Arc<RemoteLog> {
        let attach = || {
            let folder =
                Folder { store: store.clone(), topic_id: self.topic_id, partition: self.topic_partition.partition };
            let partition = Arc::downgrade(self);
            let wake_readers = move || {
                if let Some(partition) = partition.upgrade().filter(|partition| partition.log.has_offloaded()) {
                    partition.waits.wake_all();
                    partition.bucket.downloaded.notify_waiters();
                }
            };
            Arc::new(RemoteLog::new(folder, cache.clone(), wake_readers))
        };
        self.bucket.remote.get_or_init(attach).clone()
    }

    /// The same, if [`attach_bucket`](Partition::attach_bucket) was called.
    pub fn remote_log(&self) -> Option<&Arc<RemoteLog>> {
        self.bucket.remote.get()
    }

    /// Repeats a read for as long as it needs a download, at most until the deadline.
    ///
    /// # Errors
    /// Those of the last attempt.
    pub async fn with_downloads<T, F: Future<Output = Result<T, ReadError>>>(
        &self,
        deadline: Instant,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, ReadError> {
        loop {
            let downloaded = self.bucket.downloaded.notified();
            let result = attempt().await;
            if !matches!(result, Err(ReadError::Downloading)) || timeout_at(deadline, downloaded).await.is_err() {
                return result;
            }
        }
    }

    /// The end of the records in the bucket; `None` if the topic is not tiered.
    ///
    /// # Errors
    /// The manifest has not been read yet.
    pub fn tiered_end(&self) -> Result<Option<Offset>, ReadError> {
        if !self.config().tiering.is_enabled() {
            return Ok(None);
        }
        let manifest = self.bucket.remote.get().and_then(|remote| remote.manifest());
        Ok(Some(manifest.ok_or(ReadError::HighWatermarkUnknown)?.1.max(self.log_start())))
    }

    /// Whether a follower at this offset is empty, and should continue after the records in the bucket (KIP-1023).
    pub(crate) fn is_tiered_for_follower(&self, from: Offset) -> bool {
        let Some(remote) = self.bucket.remote.get() else { return false };
        let can_skip = || {
            let is_current = |manifest: &crate::remote::Manifest| {
                manifest.is_tiered && manifest.leader_epoch == self.leadership().epoch
            };
            let has_more = remote.manifest().is_some_and(|(manifest, end)| is_current(&manifest) && end > from);
            has_more && self.config().tiering == Tiering::On && !remote.is_failing()
        };
        from == self.log_start() && can_skip()
    }

    /// Asks `tier` to let this follower continue after the records in the bucket.
    pub fn request_seed(&self, epoch: LeaderEpoch) {
        self.following.request_seed(epoch);
        self.mark_changed();
    }

    /// The error for a follower that must continue after the bucket. `tier` then checks the parts that it skips.
    pub(crate) fn send_to_bucket(&self) -> ReadError {
        self.request_seed(self.leadership().epoch);
        ReadError::Tiered
    }

    /// Whether the current leader, which may be this replica, has answered a fetch with OFFSET_MOVED_TO_TIERED_STORAGE.
    pub fn needs_seed(&self) -> bool {
        self.following.needs_seed_in(self.leadership().epoch)
    }

    /// Whether this leader must continue after the records in the bucket before it serves clients.
    pub fn awaits_bucket(&self) -> bool {
        let leadership = self.leadership.load();
        leadership.is_local
            && self.bucket.awaits_bucket_in.get() == leadership.epoch
            && self.config().tiering.is_enabled()
    }

    /// The same, and cheap, for the leader of `epoch`.
    pub(crate) fn awaits_bucket_in(&self, epoch: LeaderEpoch) -> bool {
        self.bucket.awaits_bucket_in.get() == epoch && self.awaits_bucket()
    }

    pub(super) fn await_bucket_in(&self, epoch: LeaderEpoch) {
        self.bucket.awaits_bucket_in.set(epoch);
    }

    /// Lets it serve them, because the bucket has no records.
    pub fn stop_awaiting_bucket(&self) {
        self.bucket.awaits_bucket_in.set(LeaderEpoch::NONE);
        self.wake_all();
    }

    /// The end of its records in the bucket, including those that were set aside; `None` before this leader has written its manifest.
    pub fn bucket_end(&self) -> Option<Offset> {
        let (manifest, _) = self
            .bucket
            .remote
            .get()?
            .manifest()
            .filter(|(manifest, _)| manifest.leader_epoch == self.leadership().epoch)?;
        let end = (manifest.start < manifest.end).then_some(manifest.end);
        Some(end.max(manifest.set_aside_end).unwrap_or(Offset::ZERO))
    }

    /// The end of the records that `max_size` wants in the bucket now.
    pub fn urgent_end(&self) -> Offset {
        Offset(self.bucket.urgent_end.load(Ordering::Relaxed))
    }

    pub(crate) fn request_upload(&self, end: Offset) {
        self.bucket.urgent_end.fetch_max(end.0, Ordering::Relaxed);
        self.mark_for(crate::Chore::Tier);
    }

    /// The end of the records that are known to be in the backup.
    pub fn backed_up_end(&self) -> Offset {
        let manifest = self.bucket.remote.get().and_then(|remote| remote.manifest());
        let known = Offset(self.bucket.backed_up_end.load(Ordering::Relaxed));
        manifest.map_or(known, |(_, agreed_end)| agreed_end.max(known))
    }

    /// For a follower, which has no manifest of its own.
    pub fn set_backed_up_end(&self, end: Offset) {
        self.bucket.backed_up_end.store(end.0, Ordering::Relaxed);
    }

    /// Keeps the cleaner from this log, after its current round.
    pub async fn pause_compaction(&self) -> MutexGuard<'_, ()> {
        self.bucket.compacting.lock().await
    }

    /// Begins a round of the cleaner, unless it is paused.
    pub(crate) fn begin_compaction(&self) -> Option<MutexGuard<'_, ()>> {
        self.bucket.compacting.try_lock().ok()
    }

    /// The offset below which the cleaner must stay.
    pub(crate) fn compaction_end(&self) -> Offset {
        Offset(self.bucket.compaction_end.load(Ordering::Relaxed))
    }

    /// Keeps the next rounds of the cleaner below an offset; `None` ends that.
    pub fn limit_compaction(&self, end: Option<Offset>) {
        self.bucket.compaction_end.store(end.map_or(i64::MAX, |end| end.0), Ordering::Relaxed);
    }

    /// Removes the segments below an offset from the disk. Blocks on it.
    pub fn offload(&self, confirmed_end: Offset) -> Result<(), crate::storage::LogReadError> {
        let offloaded = self.log.offload(confirmed_end);
        self.mark_changed();
        self.background.deletions.notify_one();
        offloaded
    }

    /// The first record below `bound` with a timestamp of at least `at`.
    pub(super) fn first_record_since(&self, at: TimestampMs, bound: Bound) -> Result<Option<FoundRecord>, ReadError> {
        // The disk comes first, because records only move from there to the bucket.
        let local = self.log.offset_for_timestamp(at, bound);
        if !self.log.has_offloaded() {
            return Ok(local?);
        }
        let offloaded = self.remote()?.first_record_since(at, self.log_start()..self.log.local_start())?;
        match offloaded {
            Some(found) => {
                Ok(Some(found).filter(|found| bound != Bound::LastStable || found.offset < self.log.stable_end()))
            }
            None => Ok(local.or_else(|_| self.log.offset_for_timestamp(at, bound))?),
        }
    }

    /// The first record with the largest timestamp.
    pub(super) fn newest_record(&self) -> Result<Option<FoundRecord>, ReadError> {
        let local = self.log.offset_of_max_timestamp(Bound::HighWatermark)?;
        if !self.log.has_offloaded() {
            return Ok(local);
        }
        let least = local.map_or(TimestampMs(0), |found| found.timestamp.max(TimestampMs(0)));
        Ok(self.remote()?.newest_record(least, self.log_start()..self.log.local_start())?.or(local))
    }

    pub(super) fn remote(&self) -> Result<&Arc<RemoteLog>, ReadError> {
        self.bucket.remote.get().ok_or(ReadError::Downloading)
    }
}
