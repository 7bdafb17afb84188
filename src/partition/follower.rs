//! The follower's side of a partition: where it fetches from, and how it appends the leader's records.
//!
//! Invariant: a fetch acknowledges all records before its offset, so it waits until they are synced as `flush.messages` demands.
//!
//! Source: `Partition.appendRecordsToFollowerOrFutureReplica`, `ReplicaFetcherThread`, `AbstractFetcherThread` (KIP-101, KIP-279, KIP-595).

use super::durability::SyncNeed;
use super::hosted::Partition;
use super::manager::PartitionManager;
use crate::record::BatchView;
use crate::storage::FollowError;
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs, TopicPartition};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tracing::{error, warn};

/// What a follower needs for its next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchState {
    /// The leader.
    pub leader: BrokerId,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The log end offset, where the fetch starts.
    pub end: Offset,
    /// The leader epoch of the last record, if there is one.
    pub last_epoch: Option<LeaderEpoch>,
    /// The log start offset.
    pub log_start: Offset,
}

/// The leader's response to a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchedRecords<'a> {
    /// Whole batches after the end of the local log.
    pub records: &'a [u8],
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
}

impl Partition {
    /// Waits until the next fetch may acknowledge the whole log, or this replica no longer follows.
    pub async fn wait_until_durable(&self) {
        loop {
            let synced = self.may_be_acknowledged.notified();
            let leadership = self.leadership();
            let is_following = !leadership.is_local && !leadership.replicas.is_empty() && !self.log().is_offline();
            if !is_following || self.durability.end() >= self.positions().log_end.offset {
                return;
            }
            synced.await;
        }
    }

    /// The state for the next fetch; `None` if this broker is the leader, there is none, or the log must be synced first.
    pub fn fetch_state(&self) -> Option<FetchState> {
        let leadership = self.leadership();
        let leader = leadership.leader.filter(|_| !leadership.is_local)?;
        let positions = Some(self.positions()).filter(|positions| self.durability.end() >= positions.log_end.offset)?;
        let last = positions.log_end.offset.0.checked_sub(1).filter(|last| *last >= positions.log_start.0);
        Some(FetchState {
            leader,
            epoch: leadership.epoch,
            end: positions.log_end.offset,
            last_epoch: last.and_then(|_| self.log().latest_epoch()),
            log_start: positions.log_start,
        })
    }

    /// Whether offsets would be missing in the log after these batches, because the leader's log was compacted.
    pub fn would_skip_offsets(&self, mut records: &[u8]) -> bool {
        let mut next = self.positions().log_end.offset;
        while let Ok(batch) = BatchView::parse(records) {
            if batch.info().base_offset > next {
                return true;
            }
            (next, records) = (batch.info().next_offset(), &records[batch.bytes().len()..]);
        }
        false
    }

    /// Appends the response of a leader, unless its epoch is no longer current.
    ///
    /// # Errors
    /// The records could not be appended.
    pub fn append_as_follower(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        fetched: FetchedRecords<'_>,
        now: TimestampMs,
    ) -> Result<(), FollowError> {
        self.leader_end.store(fetched.high_watermark.0, Ordering::Relaxed);
        let (before, after) = {
            let mut log = self.log().lock();
            let leadership = self.leadership();
            if leadership.is_local || leadership.epoch != epoch {
                return Ok(());
            }
            let before = log.positions();
            let appended = log.append_as_follower(fetched.records, now);
            if self.move_durable_end(&log) == SyncNeed::Due {
                self.request_sync();
            }
            if log.positions().log_end.offset > before.log_end.offset {
                self.mark_unsynced(now);
            }
            appended?;
            // A high watermark that cannot be found in the log matters only once this broker leads. It then logs an error of its own.
            let _ = log.set_high_watermark(fetched.high_watermark);
            (before, log.positions())
        };
        // Consumers may read from this follower.
        self.notify_progress(&before, &after);
        let start = fetched.log_start.min(self.positions().high_watermark.offset);
        if start > self.positions().log_start
            && let Err(error) = self.log().advance_log_start(start)
        {
            let TopicPartition { topic, partition } = self.topic_partition();
            warn!(%topic, %partition, offset = %start, %error, "could not advance the log start offset to the leader's");
        }
        Ok(())
    }

    /// How many committed records this follower lacks, according to the leader's last response; 0 on the leader.
    pub fn lag(&self) -> i64 {
        let is_local = self.leadership().is_local;
        let behind = self.leader_end.load(Ordering::Relaxed) - self.positions().log_end.offset.0;
        if is_local { 0 } else { behind.max(0) }
    }

    /// The offset to truncate to, if the leader's log diverges after the end of `epoch` at `end`.
    pub fn truncation_offset(&self, epoch: LeaderEpoch, end: Offset) -> Offset {
        let own_end = self.positions().log_end.offset;
        match self.log().end_offset_for_epoch(epoch) {
            // First remove the epochs that the leader does not have. The next fetch compares the rest.
            Some((known, known_end)) if known != epoch => known_end.min(own_end),
            Some((_, known_end)) => known_end.min(end).min(own_end),
            None => end.min(own_end),
        }
    }
}

impl PartitionManager {
    /// Lets recovery accept missing offsets in a log, even if its topic is no longer compacted. Returns `false` if that could not be
    /// written. Blocks on the disk.
    pub fn allow_gaps(&self, partition: &Partition) -> bool {
        let directory = self.directory.lock();
        let Some(directory) = &*directory else { return false };
        let allowed = directory.allow_gaps(partition.log(), &self.hosted().logs());
        if let Err(error) = &allowed {
            error!(%error, "could not write checkpoint files");
            self.suspect_directory();
        }
        allowed.is_ok()
    }
}
