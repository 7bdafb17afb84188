//! A partition of which this broker has a replica: its log, its leadership, and the requests that wait for it.
//!
//! Invariants:
//! * if this broker is the only replica and nothing must be synced first, the high watermark moves in the critical section of the append;
//!   otherwise when the ISR, or the disk, has the records;
//! * waiting requests are woken after the append lock is released;
//! * a truncation replaces the partition. So a request that still waits for this one never takes other records at its offsets for its own.
//!
//! Source: `kafka.cluster.Partition`.

mod offloaded;
mod reading;

use super::acknowledgeable::{ALL_SYNCED, Acknowledgeable, SyncNeed};
use super::availability::{AtomicEpoch, Availability};
use super::chores::{Chore, Chores, Key, Marks};
use super::leadership::Leadership;
use super::maintenance::flushes::{FlushQueue, FlushState, Flushable};
use super::maintenance::rounds::{RoundMarks, RoundQueue};
use super::replicas::follower_state::Followers;
use super::replicas::following::Following;
use super::replicas::isr_queue::IsrQueue;
use super::usage::Usage;
use super::waits::Waits;
use super::{AppendError, ReadError, Role};
use crate::config::LogConfig;
use crate::metadata;
use crate::runtime::metrics::{Counter, PerThread};
use crate::runtime::timeout_at;
use crate::storage::{self, LeaderBatch, Log, Positions};
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs, TopicId, TopicPartition};
use arc_swap::{ArcSwap, Guard};
use offloaded::Bucket;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use tokio::sync::Notify;
use tokio::time::Instant;

pub use reading::{EpochEnd, Read, ReadOutcome, Replica, TimestampOffset};

/// Which replicas must have a record before its producer gets a response (`acks`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// None: there is no response.
    None,
    /// The leader.
    Leader,
    /// All replicas in the ISR.
    All,
}

/// Why records that were appended could not be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unacknowledged {
    /// The deadline has passed.
    TimedOut,
    /// This broker no longer leads the partition.
    NotLeader,
    /// The log has failed.
    Offline,
}

/// A partition of which this broker has a replica.
#[derive(Debug)]
pub struct Partition {
    topic_partition: TopicPartition,
    topic_id: TopicId,
    pub(super) log: Arc<Log>,
    pub(super) leadership: ArcSwap<Leadership>,
    followers: Mutex<Followers>,
    waits: Waits,
    /// Batches from producers. One counter for all threads, because an append changes the partition in any case.
    produced: Counter,
    /// Notifies producers that wait for an acknowledgement, and a follower that waits for a sync.
    pub(super) may_be_acknowledged: Notify,
    pub(super) acknowledgeable: Acknowledgeable,
    /// When the oldest record that is not on disk was appended, or [`ALL_SYNCED`](super::acknowledgeable::ALL_SYNCED). Changed under the append
    /// lock.
    pub(super) unsynced_since: AtomicI64,
    flush_state: Mutex<FlushState>,
    pub(super) round_marks: RoundMarks,
    usage: PerThread<Usage>,
    pub(super) marks: Marks,
    pub(super) following: Following,
    /// The epoch of another leader that the applied metadata lacks.
    pub(super) newer_epoch: AtomicEpoch,
    /// The last leader epoch that has ended according to the newest image, which may not be applied yet.
    pub(super) ended_epoch: AtomicEpoch,
    /// The leader epoch in which an append found the disk full.
    pub(super) refused_in: AtomicEpoch,
    bucket: Bucket,
    pub(super) aged_end: Mutex<AgedEnd>,
    pub(super) background: Arc<Background>,
}

/// A high watermark of a mirrored partition that is old enough for its settings, and the next one with its time.
#[derive(Debug, Default)]
pub(super) struct AgedEnd {
    pub(super) settings: Option<Arc<LogConfig>>,
    pub(super) aged: Option<Offset>,
    pub(super) next: Option<(Offset, Instant)>,
}

/// Requests of partitions for work in the background.
#[derive(Debug)]
pub(super) struct Background {
    pub(super) flushes: Arc<FlushQueue<Partition>>,
    /// `None` if only `flush.messages` makes records wait for the disk.
    pub(super) rounds: Option<Arc<RoundQueue>>,
    /// A sync has moved a recovery point, or a log was opened or removed, so the checkpoint files must be written.
    pub(super) recovery_points: Arc<Notify>,
    /// Files must be deleted, now or later.
    pub(super) deletions: Arc<Notify>,
    /// The partitions whose ISR may have to change.
    pub(super) isr: Arc<IsrQueue<Partition>>,
    pub(super) availability: Arc<Availability>,
    pub(super) chores: Arc<Chores>,
    pub(super) damage: Arc<super::damage::DamageReports>,
}

impl Flushable for Partition {
    fn flush_state(&self) -> &Mutex<FlushState> {
        &self.flush_state
    }
}

impl Partition {
    pub(super) fn new(
        topic_partition: TopicPartition,
        topic_id: TopicId,
        log: Log,
        background: Arc<Background>,
        metadata: &metadata::PartitionRegistration,
        local: BrokerId,
    ) -> Result<Partition, storage::Error> {
        let acknowledgeable = Acknowledgeable::new(log.positions().high_watermark);
        let partition = Partition {
            topic_partition,
            topic_id,
            log: Arc::new(log),
            leadership: ArcSwap::from_pointee(Leadership::unknown()),
            followers: Mutex::default(),
            waits: Waits::default(),
            produced: Counter::default(),
            may_be_acknowledged: Notify::new(),
            acknowledgeable,
            unsynced_since: AtomicI64::new(ALL_SYNCED),
            flush_state: Mutex::default(),
            round_marks: RoundMarks::default(),
            usage: PerThread::default(),
            marks: Marks::default(),
            following: Following::default(),
            newer_epoch: AtomicEpoch::default(),
            ended_epoch: AtomicEpoch::default(),
            refused_in: AtomicEpoch::default(),
            bucket: Bucket::new(),
            aged_end: Mutex::default(),
            background,
        };
        // Sync before the first read: after a crash, records may exist only in the page cache.
        if partition.awaited_sync() == SyncNeed::Due {
            partition.log.flush()?;
        }
        partition.apply_metadata(metadata, local)?;
        Ok(partition)
    }

    /// Applies the partition's leader and replicas from the metadata.
    ///
    /// # Errors
    /// The leader epoch could not be written.
    pub(super) fn apply_metadata(
        &self,
        metadata: &metadata::PartitionRegistration,
        local: BrokerId,
    ) -> Result<(), storage::Error> {
        let mut leadership = Leadership::new(metadata, local);
        leadership.leads_mirror = leadership.is_local && self.log.config().is_read_only();
        if self.leadership.load().is_same(&leadership) {
            return Ok(());
        }
        let epoch_save = self.prepare_epoch(&leadership, metadata);
        {
            let mut log = self.log.lock();
            let before = self.leadership.load_full();
            let is_new_leader = leadership.is_local && (!before.is_local || before.epoch != leadership.epoch);
            if leadership.is_local {
                let (offsets, now) = (self.log_start()..log.positions().log_end.offset, Instant::now());
                let mut followers = self.followers.lock();
                if is_new_leader {
                    followers.start_epoch(&leadership, offsets, now);
                } else {
                    followers.update(&leadership, now);
                }
                followers.reset_departed(&before.isr, &leadership.isr);
            }
            leadership.is_behind_logs = self.is_behind_own_log(&leadership);
            if leadership.is_local && !leadership.is_behind_logs && !leadership.leads_mirror {
                epoch_save.begin(&mut log, leadership.epoch)?;
            }
            let may_have_lost_all =
                metadata.placement.unclean_epoch.is_some() && log.positions().log_end.offset == Offset::ZERO;
            if is_new_leader && may_have_lost_all && log.config().tiering.is_enabled() && !leadership.leads_mirror {
                self.await_bucket_in(leadership.epoch);
            }
            self.update_match(metadata, local);
            if leadership.is_eligible || leadership.isr.contains(&local) {
                self.following.set_electable(leadership.epoch);
            }
            self.set_leadership(leadership);
            self.move_acknowledgeable_end(&log);
            self.advance_high_watermark(&mut log);
            if is_new_leader && metadata.leader_epoch.0 > 0 && metadata.replicas.len() > 1 {
                self.background.isr.fetches.record_election();
            }
        }
        self.wake_all();
        Ok(())
    }

    /// Its topic and number.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The topic's id.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    pub(super) fn key(&self) -> Key {
        (self.topic_id, self.topic_partition.partition)
    }

    /// Lets all chores visit it, after a change of its log.
    #[inline]
    pub(super) fn mark_changed(&self) {
        self.background.chores.mark(&self.marks, self.key(), None);
    }

    /// Lets one chore visit it.
    pub(super) fn mark_for(&self, chore: Chore) {
        self.background.chores.mark(&self.marks, self.key(), Some(chore));
    }

    /// Its leader and replicas, as of the last applied metadata.
    pub fn leadership(&self) -> Arc<Leadership> {
        self.leadership.load_full()
    }

    /// The latest leader epoch of the log, and its first offset.
    pub fn latest_epoch_start(&self) -> Option<(LeaderEpoch, Offset)> {
        self.log.epoch_starts().pop()
    }

    /// The end of the records that a consumer can have read in this leader epoch.
    pub fn end_of_reads_in(&self, epoch: LeaderEpoch) -> Option<Offset> {
        self.log.end_offset_for_epoch(epoch).map(|(_, end)| end)
    }

    /// The number of batches from producers, including rejected ones.
    pub fn produced(&self) -> &Counter {
        &self.produced
    }

    /// The counters of this thread.
    pub fn usage(&self) -> &Usage {
        if !self.marks.has(Chore::Traffic) {
            self.mark_for(Chore::Traffic);
        }
        self.usage.mine()
    }

    /// The sum of a counter over all threads.
    pub fn used(&self, counter: fn(&Usage) -> &Counter) -> u64 {
        self.usage.all().map(|usage| counter(usage).get()).sum()
    }

    /// The settings of its log. Hold the guard only briefly.
    pub fn config(&self) -> Guard<Arc<LogConfig>> {
        self.log.config()
    }

    /// The positions of its log, as one consistent value. The log start includes the records that only the bucket has.
    pub fn positions(&self) -> Positions {
        let positions = self.log.positions();
        Positions { log_start: self.log.start_for(positions.log_start), ..positions }
    }

    /// The log start offset.
    pub fn log_start(&self) -> Offset {
        self.log.log_start()
    }

    /// The highest log start offset that a client or a leader has requested.
    pub fn requested_start(&self) -> Offset {
        self.log.requested_start()
    }

    /// The first record with a timestamp of at least `at`, and the bytes from there to the log end. Blocks on the disk.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn bytes_since(&self, at: TimestampMs) -> Result<Option<(storage::FoundRecord, u64)>, storage::LogReadError> {
        self.log.bytes_since(at)
    }

    /// The size of its log in bytes, without preallocated space.
    pub fn size_bytes(&self) -> u64 {
        self.log.size_bytes()
    }

    /// The number of segments.
    pub fn segment_count(&self) -> usize {
        self.log.segment_count()
    }

    /// Whether a record with a timestamp in the future prevents deletion by age.
    pub fn is_retention_blocked(&self) -> bool {
        self.log.is_retention_blocked()
    }

    pub(super) fn log(&self) -> &Arc<Log> {
        &self.log
    }

    /// The batches from an offset to the end of their segment, even if this replica serves no reads.
    #[cfg(debug_assertions)]
    pub fn stored_batches(&self, from: Offset) -> Vec<u8> {
        let read = self.log.read(from, 1 << 20, storage::Bound::LogEnd, storage::Minimum::OneBatch).unwrap();
        let mut bytes = Vec::new();
        read.slice.iter().for_each(|slice| slice.read_into(&mut bytes).unwrap());
        bytes
    }

    pub(super) fn waits(&self) -> &Waits {
        &self.waits
    }

    /// Appends validated batches from producers, in order, and stores the outcome in each batch.
    ///
    /// # Errors
    /// [`AppendError`]. Batches whose outcome is still [`Outcome::Pending`](storage::Outcome) were not appended.
    pub fn append_as_leader<'b>(
        self: &Arc<Self>,
        batches: &mut [impl AsMut<LeaderBatch<'b>>],
        acks: Acks,
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        self.append_in_epoch(None, batches, acks, now)
    }

    /// Like [`append_as_leader`](Partition::append_as_leader). With an epoch, the partition must still be in it.
    ///
    /// # Errors
    /// [`AppendError`].
    #[inline(always)]
    pub fn append_in_epoch<'b>(
        self: &Arc<Self>,
        epoch: Option<LeaderEpoch>,
        batches: &mut [impl AsMut<LeaderBatch<'b>>],
        acks: Acks,
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        // The holder of the append lock may be waiting for the disk.
        if self.disk().is_stuck() {
            return Err(AppendError::NotLeader);
        }
        self.disk().run_append(|| self.lock_and_append((epoch, None), batches, acks, now))
    }

    /// Appends with `acks=all`, if the log ends at `end`. Blocks on the disk.
    ///
    /// # Errors
    /// As any append, or [`AppendError::EndsElsewhere`].
    pub fn append_at(
        self: &Arc<Self>,
        end: Offset,
        batches: &mut [LeaderBatch<'_>],
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        self.lock_and_append((None, Some(end)), batches, Acks::All, now)
    }

    fn lock_and_append<'b>(
        self: &Arc<Self>,
        (epoch, end): (Option<LeaderEpoch>, Option<Offset>),
        batches: &mut [impl AsMut<LeaderBatch<'b>>],
        acks: Acks,
        now: TimestampMs,
    ) -> Result<(), AppendError> {
        let (before, after, appended, sync) = {
            let mut log = self.log.lock();
            let leadership = self.leadership.load();
            match self.role_in(&leadership) {
                _ if epoch.is_some_and(|epoch| epoch != leadership.epoch) => return Err(AppendError::NotLeader),
                _ if end.is_some_and(|end| end != log.positions().log_end.offset) => {
                    return Err(AppendError::EndsElsewhere);
                }
                Role::Leader(_) => {}
                Role::MirrorLeader(_) => return Err(AppendError::for_mirror(log.config())),
                Role::Suspended(..) | Role::Follower => return Err(AppendError::NotLeader),
            }
            // `min.insync.replicas` may exceed the number of replicas (Kafka's `Partition.effectiveMinIsr`).
            let required = (log.config().insync_replicas_min as usize).min(leadership.replicas.len());
            if acks == Acks::All && leadership.isr.len() < required {
                return Err(AppendError::NotEnoughReplicas { in_sync: leadership.isr.len(), required });
            }
            let before = log.positions();
            let appended = log.append(batches, now).map_err(AppendError::from);
            if matches!(appended, Err(AppendError::DiskFull(_))) {
                self.refused_in.set(leadership.epoch);
                self.mark_for(Chore::Producers);
            }
            if acks == Acks::All {
                self.acknowledgeable.set_acks_all_end(log.positions().log_end.offset);
            }
            // Even after an error: batches that were appended before it are acknowledged.
            let sync = self.move_acknowledgeable_end(&log);
            if leadership.is_alone() {
                log.set_high_watermark_at(self.acknowledgeable.end_position());
            } else {
                self.advance_high_watermark(&mut log);
            }
            let after = log.positions();
            if after.log_end.offset > before.log_end.offset {
                debug_assert_eq!(after.leader_epoch, leadership.epoch, "the epoch of the new batches");
                debug_assert!(
                    acks != Acks::All
                        || leadership.isr.len() > 1
                        || self.background.rounds.is_none()
                        || after.high_watermark.offset <= before.high_watermark.offset.max(self.log.journaled()),
                    "the only copy is committed before it is on disk: {after:?}"
                );
                self.mark_unsynced();
            }
            (before, after, appended, sync)
        };
        self.notify_progress(&before, &after);
        if sync == SyncNeed::Due {
            self.request_sync();
        }
        if appended.is_err() && self.log.is_offline() {
            self.wake_all();
        }
        appended
    }

    /// Wakes the requests that wait for records or acknowledgements, if the positions have changed.
    pub(super) fn notify_progress(&self, before: &Positions, after: &Positions) {
        let is_readable = after.high_watermark.bytes > before.high_watermark.bytes;
        // Followers also read above the high watermark.
        if is_readable || after.log_end.bytes > before.log_end.bytes {
            self.mark_changed();
            if before.log_end.bytes == 0 && !self.is_alone() {
                // Its directory may be new.
                self.background.recovery_points.notify_one();
            }
            self.waits.moved(|bound| after.bound(bound).bytes - before.bound(bound).bytes);
        }
        if is_readable {
            self.wake_producers();
        }
    }

    /// Lets waiting producers check again whether their records are acknowledged.
    pub(super) fn wake_producers(&self) {
        self.may_be_acknowledged.notify_waiters();
    }

    /// Advances the high watermark. Without other replicas, it follows the records that are acknowledgeable.
    pub(super) fn advance_high_watermark(&self, log: &mut storage::Appender<'_>) {
        let end = self.acknowledgeable.end_position();
        if self.is_alone() {
            log.set_high_watermark_at(end);
        } else {
            self.advance_by_followers(log, end);
        }
    }

    /// Whether this broker is the leader and the only replica.
    pub(super) fn is_alone(&self) -> bool {
        self.leadership.load().is_alone()
    }

    pub(super) fn followers(&self) -> &Mutex<Followers> {
        &self.followers
    }

    /// Only for the holder of the append lock.
    pub(super) fn set_leadership(&self, leadership: Leadership) {
        debug_assert!(
            leadership.replicas.is_empty() || leadership.may_follow(&self.leadership()),
            "{:?} becomes {leadership:?}",
            self.leadership()
        );
        self.leadership.store(Arc::new(leadership));
    }

    /// Waits until the records before `end` can be acknowledged to a producer that asked for `acks`.
    ///
    /// # Errors
    /// [`Unacknowledged`].
    pub async fn wait_until_acknowledged(
        &self,
        end: Offset,
        acks: Acks,
        deadline: Instant,
    ) -> Result<(), Unacknowledged> {
        let acknowledged = async {
            let mut moved = std::pin::pin!(self.may_be_acknowledged.notified());
            loop {
                moved.as_mut().enable();
                if self.is_acknowledged(end, acks) {
                    return Ok(());
                }
                if !self.role().is_acting() {
                    return Err(Unacknowledged::NotLeader);
                }
                if self.log.is_offline() {
                    return Err(Unacknowledged::Offline);
                }
                moved.as_mut().await;
                moved.set(self.may_be_acknowledged.notified());
            }
        };
        timeout_at(deadline, acknowledged).await.unwrap_or(Err(Unacknowledged::TimedOut))
    }

    /// Whether the records before `end` can be acknowledged to a producer that asked for `acks`: they are synced as `flush.messages`
    /// demands, and for `acks=all` the whole ISR has them.
    pub fn is_acknowledged(&self, end: Offset, acks: Acks) -> bool {
        match acks {
            Acks::None => true,
            Acks::Leader => self.acknowledgeable.end() >= end && self.role().is_acting(),
            Acks::All => self.log.high_watermark() >= end,
        }
    }

    /// Moves the log start offset to `to`, or to the high watermark, and returns it. Readers no longer see the records before it. It survives
    /// failures only after [`wait_until_deleted`](Partition::wait_until_deleted). Blocks on the disk.
    ///
    /// # Errors
    /// [`ReadError`]: out of range if `to` is negative or above the high watermark.
    pub fn delete_records(&self, to: Option<Offset>) -> Result<Offset, ReadError> {
        self.check_leader(None)?;
        self.check_proof()?;
        let positions = self.positions();
        let to = to.unwrap_or(positions.high_watermark.offset);
        if to < Offset::ZERO || to > positions.high_watermark.offset {
            return Err(ReadError::OutOfRange { log_start: positions.log_start, end: positions.high_watermark.offset });
        }
        self.log.advance_log_start(to.max(positions.log_start))?;
        self.mark_trimmed();
        self.waits.wake_all();
        Ok(self.requested_start())
    }

    /// Removes the segments that retention no longer keeps, and returns their number. Their files are deleted later. Blocks on the disk.
    ///
    /// Only the leader decides which records are too old. A follower with a wrong clock would lose records and stay in the ISR.
    ///
    /// # Errors
    /// A segment could not be removed.
    pub(super) fn delete_old_segments(
        &self,
        now: TimestampMs,
        mut cleanable: Option<storage::Cleanable>,
    ) -> Result<usize, storage::Error> {
        if let Some(cleanable) = &mut cleanable
            && !self.role().is_acting()
        {
            cleanable.end = self.log.log_start();
        }
        let deleted = self.log.delete_segments(now, cleanable.as_ref());
        // Readers below the new log start, or of a log that has failed, must get an error.
        if !matches!(deleted, Ok(0)) {
            self.wake_all();
        }
        deleted
    }

    /// Wakes all requests that wait for this partition, so that they check its state again.
    pub(super) fn wake_all(&self) {
        self.mark_changed();
        self.waits.wake_all();
        self.wake_producers();
    }

    /// Rejects appends and reads from now on, because this replica is closed, replaced or removed.
    pub(super) fn deactivate(&self) {
        {
            let _log = self.log.lock();
            let mut leadership = (**self.leadership.load()).clone();
            (leadership.is_local, leadership.replicas) = (false, Arc::default());
            leadership.leads_mirror = false;
            self.leadership.store(Arc::new(leadership));
        }
        self.wake_all();
    }
}
