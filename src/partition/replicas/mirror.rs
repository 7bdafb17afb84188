//! The leader of a mirrored partition, which appends the batches of another cluster as a follower would.
//!
//! Invariants:
//! * until the promotion, the log has only the leader epochs of the source. Those of the partition are higher;
//! * a response of the source is appended only in the leader epoch, and at the log end, for which it was requested.

use crate::config::LogConfig;
use crate::partition::ReadError;
use crate::partition::hosted::{AgedEnd, Partition};
use crate::partition::manager::{ConfirmedSettings, PartitionManager};
use crate::record::BatchInfo;
use crate::storage::FollowError;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// What retention and compaction may remove from a log.
#[derive(Clone, Copy)]
pub(crate) struct Cleanable {
    /// The records before this offset,
    pub(crate) end: Offset,
    /// and only by the age that they had at this time.
    pub(crate) as_of: TimestampMs,
}

impl Cleanable {
    pub(crate) const ALL: Cleanable = Cleanable { end: Offset(i64::MAX), as_of: TimestampMs(i64::MAX) };
    pub(crate) const NOTHING: Cleanable = Cleanable { end: Offset::ZERO, ..Cleanable::ALL };
}

impl PartitionManager {
    /// Replaces the confirmations of a mirror. Its other topics keep all records.
    pub(crate) fn confirm_settings(&self, mirror: &str, topics: ConfirmedSettings) {
        self.confirmed_settings.lock().insert(mirror.to_owned(), topics);
    }

    /// `None` if retention by size must wait too. A copy gets records sooner than settings, and time passes without
    /// either, so it cleans only what was due before a confirmation.
    pub(crate) fn cleanable(&self, partition: &Partition) -> Option<Cleanable> {
        if self.holds_retention.load(Ordering::Relaxed) {
            return None;
        }
        let config = partition.config();
        let Some(mirrored) = config.mirrored.as_ref().filter(|mirrored| mirrored.is_read_only()) else {
            return Some(Cleanable::ALL);
        };
        if !mirrored.state.is_copying() {
            return None;
        }
        let (confirmed_at, as_of) =
            *self.confirmed_settings.lock().get(&mirrored.mirror)?.get(partition.topic_partition().topic.as_str())?;
        let mut end = partition.aged_end.lock();
        let rules = |config: &LogConfig| (config.retention, config.retention_bytes, config.compaction);
        if end.settings.as_deref().map(rules) != Some(rules(&config)) {
            // Somebody may have changed them here.
            *end = AgedEnd { settings: Some(Arc::clone(&config)), ..AgedEnd::default() };
        }
        if let Some((offset, _)) = end.next.take_if(|(_, at)| *at < confirmed_at) {
            end.aged = Some(offset);
        }
        end.next.get_or_insert((partition.log().high_watermark(), Instant::now()));
        Some(Cleanable { end: end.aged?, as_of })
    }
}

impl Partition {
    /// Whether this broker leads the partition, and only a mirror may append to it.
    pub fn leads_mirror(&self) -> bool {
        self.leadership().leads_mirror
    }

    /// Whether enough replicas are in sync to commit records.
    pub fn can_commit(&self) -> bool {
        self.has_min_insync_replicas(&self.leadership())
    }

    /// The leader epoch of the record at an offset; `None` if it was deleted.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.log().epoch_at(offset).filter(|_| offset >= self.log_start())
    }

    /// The header of the batch that ends the log. Blocks on the disk.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn last_batch(&self) -> Result<Option<BatchInfo>, ReadError> {
        Ok(self.log().last_batch()?)
    }

    /// Appends batches of the source. Returns `false` if the leader `epoch` or the log `end` has changed, or the topic was promoted.
    ///
    /// # Errors
    /// The records could not be appended.
    pub fn append_mirrored(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        end: Offset,
        records: &[u8],
        now: TimestampMs,
    ) -> Result<bool, FollowError> {
        if self.refuses_records() {
            return Ok(false);
        }
        let (before, after, appended) = {
            let mut log = self.log().lock();
            let leadership = self.leadership();
            let before = log.positions();
            let is_leading = leadership.leads_mirror && leadership.epoch == epoch && !leadership.is_behind_logs;
            if !is_leading || before.log_end.offset != end {
                return Ok(false);
            }
            let appended = self.append_copied(&mut log, epoch, records, now);
            self.advance_high_watermark(&mut log);
            (before, log.positions(), appended)
        };
        self.notify_progress(&before, &after);
        if appended.is_err() {
            self.wake_all();
        }
        appended.map(|()| true)
    }
}
