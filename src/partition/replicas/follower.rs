//! The follower's side of a partition: where it fetches from, and how it appends the leader's records.
//!
//! Invariants:
//! * a fetch acknowledges all records before its offset, so it waits until they are synced as `flush.messages` and transactions demand;
//! * a fetch names the leader epoch of the last record. Later epochs without records are no divergence; the next append drops them;
//! * a response with a batch of a later epoch than the fetch is dropped. The leader was replaced, and may have truncated and refilled its
//!   file while it sent it. Records of both branches would then end in the new epoch, where no leader finds a divergence (KAFKA-18723);
//! * the other branch may have earlier epochs too. Two consecutive records of one epoch are of one branch, and so is a record of the
//!   leader's own epoch. A response that changes to any other epoch is appended only if the leader still leads after it has arrived;
//! * outside the ISR, a log whose records were all deleted names its last epoch too. So the leader finds a divergence before it counts the
//!   fetch, and the follower does not start again at a lower offset while it joins the ISR. If it knows no epoch, it first asks for the
//!   leader's log start (`matching`);
//! * an eligible leader replica does neither. It can be elected at any time, so it must keep its end. No unclean election has happened
//!   since it was in the ISR, so its leader has the same history;
//! * that lasts until the leader epoch ends, also for a former member of the ISR: an earlier fetch may still bring it into the ISR.
//!
//! Source: `Partition.appendRecordsToFollowerOrFutureReplica`, `ReplicaFetcherThread`, `AbstractFetcherThread` (KIP-101, KIP-279, KIP-595).

use super::full_copy;
use crate::acknowledgeable::SyncNeed;
use crate::hosted::Partition;
use crate::manager::PartitionManager;
use crate::record::BatchView;
use crate::runtime::logging::warn;
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use crate::storage::{self, ActiveProducer, AppendError, FollowError, Log, Positions, Truncation};
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs, TopicPartition};
use std::sync::Arc;

/// What a follower needs for its next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchState {
    /// The leader.
    pub leader: BrokerId,
    /// The leader epoch.
    pub epoch: LeaderEpoch,
    /// The log end offset, where the fetch starts.
    pub end: Offset,
    /// The leader epoch of the last record, if there is one. A deleted record counts if this replica could not be elected in this epoch.
    pub last_epoch: Option<LeaderEpoch>,
    /// The log start offset that survives a crash.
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

impl FetchedRecords<'_> {
    /// Whether offsets from `next` on are missing between or within the batches, because the leader's log was compacted.
    pub fn has_gaps(&self, mut next: Offset) -> bool {
        let mut records = self.records;
        while let Ok(batch) = BatchView::parse(records) {
            let info = batch.info();
            if info.base_offset > next || info.record_count <= info.last_offset_delta {
                return true;
            }
            (next, records) = (info.next_offset(), &records[batch.bytes().len()..]);
        }
        false
    }

    /// Whether the leader epochs show that all batches are from the log of the leader that `from` has asked.
    pub fn branch(&self, from: &FetchState) -> Branch {
        let mut records = self.records;
        let mut previous = from.last_epoch;
        let mut branch = Branch::Leaders;
        while let Ok(batch) = BatchView::parse(records) {
            let epoch = batch.info().leader_epoch;
            if epoch > from.epoch {
                return Branch::Later;
            }
            if epoch < from.epoch && previous.is_some_and(|previous| previous != epoch) {
                branch = Branch::Uncertain;
            }
            previous = Some(epoch);
            records = &records[batch.bytes().len()..];
        }
        branch
    }
}

/// The branch of a partition's history that the records in a response belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Branch {
    /// That of the leader.
    Leaders,
    /// That of the leader, if it has not been replaced while it sent them.
    Uncertain,
    /// Some are from a later leader epoch than the fetch. None can be appended.
    Later,
}

/// How the records in a response continue the log of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Continuation {
    /// They follow its end.
    Direct,
    /// Compaction has removed some of them. They can be appended after [`allow_gaps`](PartitionManager::allow_gaps).
    WithGaps,
    /// The leader's log starts inside the first batch. They can be appended after the log has started again at this offset.
    NewStart(Offset),
    /// They cannot be appended. The log needs this truncation, and another fetch.
    Refetch(Truncation),
}

impl Partition {
    /// Whether this replica follows, and must be synced before its next fetch.
    pub fn awaits_sync_as_follower(&self) -> bool {
        if self.acknowledgeable.covers(self.positions().log_end.offset) {
            return false;
        }
        let leadership = self.leadership();
        !leadership.is_local && !leadership.replicas.is_empty() && !self.log().is_offline()
    }

    /// Waits until the next fetch may acknowledge the whole log, or this replica no longer follows.
    pub async fn wait_until_acknowledgeable(&self) {
        loop {
            let synced = self.may_be_acknowledged.notified();
            if !self.awaits_sync_as_follower() {
                return;
            }
            synced.await;
        }
    }

    /// The state for the next fetch; `None` if this broker is the leader, there is none, or the log must be synced first.
    pub fn fetch_state(&self, local: BrokerId) -> Option<FetchState> {
        let leadership = self.leadership();
        let leader = leadership.remote_leader()?;
        let positions =
            Some(self.positions()).filter(|positions| self.acknowledgeable.covers(positions.log_end.offset))?;
        let last = positions.log_end.offset.0.checked_sub(1).filter(|last| *last >= positions.log_start.0);
        let last_epoch = match last {
            Some(last) => self.log().epoch_at(Offset(last)),
            None if self.following.is_electable_in(leadership.epoch) || leadership.isr.contains(&local) => None,
            None => self.last_deleted_epoch(leadership.epoch),
        };
        #[cfg(debug_assertions)]
        let last_epoch = last_epoch.filter(|_| !has_planted(PlantedFault::NeverTruncates));
        Some(FetchState {
            leader,
            epoch: leadership.epoch,
            end: positions.log_end.offset,
            last_epoch,
            log_start: self.log().durable_log_start(),
        })
    }

    /// The epoch at the end of an empty log, if the leader of `current` can compare it with its own.
    pub(super) fn last_deleted_epoch(&self, current: LeaderEpoch) -> Option<LeaderEpoch> {
        self.last_record_epoch().filter(|last| *last <= current)
    }

    /// How a response of the leader of `epoch` continues the log.
    pub fn continuation(&self, epoch: LeaderEpoch, fetched: &FetchedRecords<'_>, now: TimestampMs) -> Continuation {
        let positions = self.positions();
        let (end, leader_start) = (positions.log_end.offset, fetched.log_start.max(Offset::ZERO));
        let Ok(first) = BatchView::parse(fetched.records).map(|batch| *batch.info()) else {
            return Continuation::Direct;
        };
        // The append rejects a batch that lies below the end, or has an invalid offset.
        if (Offset::ZERO..end).contains(&first.base_offset) && end < first.next_offset() {
            return if end <= leader_start.max(positions.log_start) {
                Continuation::NewStart(first.base_offset)
            } else {
                Continuation::Refetch(Truncation::To { end: first.base_offset, leader_start })
            };
        }
        if !fetched.has_gaps(end) {
            return Continuation::Direct;
        }
        let config = Arc::clone(&self.config());
        if self.log().has_offloaded() && config.compaction.is_none() {
            // Compaction ended before the bucket got these records, so no tombstone for them can have vanished.
            return Continuation::WithGaps;
        }
        if end >= fetched.high_watermark {
            // The leader has not compacted these records, so they came with their gaps: from a mirror's source, or from a directory
            // that was set aside. This replica may be in the ISR.
            return Continuation::WithGaps;
        }
        let is_intact = self.following.has_intact_copy(&config, epoch, now);
        if is_intact || self.was_empty(&positions) || full_copy::is_recent(&config, self.log().newest_timestamp(), now)
        {
            return Continuation::WithGaps;
        }
        // Tombstones or markers may be missing. Compaction has passed the end of this log, so this replica is not in the ISR. But it may
        // have the only other copy.
        Continuation::Refetch(if self.leadership().isr.len() > 1 {
            Truncation::FullyAndStartAt(leader_start)
        } else {
            Truncation::SetAsideAndStartAt(leader_start)
        })
    }

    /// Appends the response of a leader, unless its epoch is no longer current. The time is that of the request: after a pause of this
    /// process, the response can be older than tombstones that the leader has removed since.
    ///
    /// # Errors
    /// The records could not be appended.
    pub fn append_as_follower(
        self: &Arc<Self>,
        epoch: LeaderEpoch,
        fetched: FetchedRecords<'_>,
        requested_at: TimestampMs,
    ) -> Result<(), FollowError> {
        self.following.set_leader_end(fetched.high_watermark);
        let (before, after) = {
            let mut log = self.log().lock();
            let leadership = self.leadership();
            // A replica that was moved away or deleted has no replicas.
            if leadership.is_local || leadership.epoch != epoch || leadership.replicas.is_empty() {
                return Ok(());
            }
            let before = log.positions();
            self.append_copied(&mut log, epoch, fetched.records, requested_at)?;
            self.following.record_append(epoch);
            // A high watermark that cannot be found in the log matters only once this broker leads. It then logs an error of its own.
            let _ = log.set_high_watermark(fetched.high_watermark);
            debug_assert!(
                before.log_end == log.positions().log_end || self.last_record_epoch() <= Some(epoch),
                "the leader of epoch {epoch} has sent records of a later one"
            );
            (before, log.positions())
        };
        let is_complete = after.log_end.offset >= fetched.high_watermark;
        self.following.track_full_copy(epoch, requested_at, self.was_empty(&before), is_complete);
        // Consumers may read from this follower.
        self.notify_progress(&before, &after);
        self.follow_log_start(fetched.log_start);
        Ok(())
    }

    /// Appends batches that have their offsets and epochs, and requests their sync.
    pub(super) fn append_copied(
        self: &Arc<Self>,
        log: &mut storage::Appender<'_>,
        epoch: LeaderEpoch,
        records: &[u8],
        now: TimestampMs,
    ) -> Result<(), FollowError> {
        let end = log.positions().log_end.offset;
        let appended = log.append_as_follower(records, now);
        // Also after an error, or if the response only confirms the high watermark.
        self.mark_changed();
        let is_refused = matches!(appended, Err(FollowError::Append(AppendError::DiskFull { .. })));
        self.refused_in.set(if is_refused { epoch } else { LeaderEpoch::NONE });
        self.acknowledgeable.set_acks_all_end(log.positions().log_end.offset);
        if self.move_acknowledgeable_end(log) == SyncNeed::Due {
            self.request_sync();
        }
        if log.positions().log_end.offset > end {
            self.mark_unsynced();
        }
        appended
    }

    /// Notes the last stable offset of the leader.
    pub fn follow_stable_end(&self, leader_end: Offset) {
        self.following.set_leader_stable_end(leader_end);
    }

    /// The offset below which all transactions are known to have ended. A follower that is behind may lack their markers.
    pub(crate) fn known_stable_end(&self) -> Offset {
        let positions = self.positions();
        let reported = if self.leadership().is_local { Offset::ZERO } else { self.following.leader_stable_end() };
        positions.last_stable.offset.max(reported.min(positions.high_watermark.offset))
    }

    /// Deletes the committed records below the log start offset of the leader.
    pub fn follow_log_start(&self, leader_start: Offset) {
        let start = leader_start.min(self.positions().high_watermark.offset);
        if start <= self.requested_start() {
            return;
        }
        if let Err(error) = self.log().advance_log_start(start) {
            let TopicPartition { topic, partition } = self.topic_partition();
            warn!(%topic, %partition, offset = %start, %error, "could not advance the log start offset to the leader's");
        }
        self.mark_trimmed();
        // Consumers may read from this follower.
        self.waits().wake_all();
    }

    /// Whether the log had neither records nor an open transaction at these positions, so that it needed no tombstone or marker.
    fn was_empty(&self, positions: &Positions) -> bool {
        let end = positions.log_end.offset;
        let was_open = |producer: &ActiveProducer| producer.transaction_start.is_some_and(|start| start < end);
        positions.log_start == end && !self.log().producers().iter().any(was_open)
    }

    /// How many committed records this follower lacks, according to the leader's last response; 0 on the leader.
    pub fn lag(&self) -> i64 {
        let is_local = self.leadership().is_local;
        let behind = self.following.leader_end().0 - self.positions().log_end.offset.0;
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

    /// Where the log starts again if a truncation to `end` leaves no record. A replica that can be elected must not end below the committed
    /// records that it has deleted, although its leader may still have them.
    pub(crate) fn start_after_truncation(&self, end: Offset, leader_start: Offset) -> Offset {
        let can_be_elected = self.following.is_electable_in(self.leadership().epoch);
        if can_be_elected && end == self.log_start() { leader_start.max(end) } else { leader_start }
    }
}

impl PartitionManager {
    /// Lets recovery accept missing offsets in these logs, even if their topics are no longer compacted. Blocks on the disk.
    ///
    /// # Errors
    /// The checkpoint files could not be written.
    pub fn allow_gaps(&self, partitions: &[Arc<Partition>]) -> Result<(), storage::Error> {
        let directory = self.directory.lock();
        // The logs are closed, and accept no records.
        let Some(directory) = &*directory else { return Ok(()) };
        let logs: Vec<&Log> = partitions.iter().map(|partition| &**partition.log()).collect();
        directory.allow_gaps(&logs, || self.hosted().logs()).inspect_err(|_| self.suspect_directory())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, Compacted, RecordAction, compact, emptied};

    #[test]
    fn missing_batches_missing_records_and_emptied_markers_are_gaps() {
        let has_gaps = |records: &[u8], next| {
            FetchedRecords { records, high_watermark: Offset(9), log_start: Offset(0) }.has_gaps(Offset(next))
        };
        let mut builder = BatchBuilder::new(Offset(5));
        builder.append(TimestampMs(1), Some(b"a"), Some(b"x"), &[]);
        builder.append(TimestampMs(1), Some(b"b"), None, &[]);
        let whole = builder.build();
        assert!(!has_gaps(&whole, 5));
        assert!(has_gaps(&whole, 4));
        let batch = BatchView::parse(&whole).unwrap();
        let compacted = compact(&batch, None, &[RecordAction::Retain, RecordAction::Remove]).unwrap();
        let Compacted::Part(without_tombstone, _) = compacted else { panic!("one record remains") };
        assert!(has_gaps(&without_tombstone, 5));
        let single = BatchBuilder::new(Offset(5)).append(TimestampMs(1), None, Some(b"x"), &[]).build();
        assert!(has_gaps(&emptied(BatchView::parse(&single).unwrap().info()).0, 5));
    }
}
