//! The log of one partition.
//!
//! Invariants:
//! * there is one appender at a time ([`Log::lock`]). Reads of local records take only the lock of the active segment's index, briefly.
//!   A few lookups, such as that of the largest timestamp, take the append lock;
//! * a new segment is in the list before positions inside it are published. A segment leaves the list after a log start above it
//!   was published;
//! * recovery point ≤ synced offset ≤ log end (see [`sync`](sync));
//! * after a failed write or sync, the log is offline until the process ends;
//! * lock order: removal of segments, sync, append state, leader epochs, aborted transactions, segment index, file cache.
//!
//! The methods of [`Log`] are in several files: appends in [`appender`](appender) and [`follower`](follower), reads in
//! [`reader`](reader), deletion in [`retention`](retention), compaction in [`cleaner`](super::cleaner). The
//! [`journal`] belongs here, because it syncs logs, and they tell it what they erase.
//!
//! Called by `partition`. Appends and reads run inline; [`Log::flush`] and maintenance run where blocking is allowed.

pub(super) mod aborted;
pub(crate) mod age;
mod append_state;
pub(super) mod appender;
pub(super) mod cleanable;
pub(super) mod cut;
mod first_files;
pub(super) mod follower;
pub(super) mod journal;
pub(super) mod known_damage;
pub(super) mod leader_batch;
pub(super) mod positions;
pub(super) mod read;
mod reader;
mod retention;
pub(super) mod segment_limits;
pub(super) mod segment_list;
mod segment_reader;
mod sync;
pub(super) mod sync_state;
pub(super) mod tiered;
pub(super) mod together;
mod unproven;
mod unstable_transactions;

use crate::Error;
use crate::config::LogConfig;
use crate::deletions::PendingDeletions;
use crate::epochs::{self, LeaderEpochs};
use crate::log::aborted::AbortedTransactions;
use crate::log::append_state::{AppendState, random_jitter};
use crate::log::journal::Journal;
use crate::log::known_damage::KnownDamage;
use crate::log::positions::{Position, Positions, Published};
use crate::log::segment_limits::milliseconds;
use crate::log::segment_list::SegmentList;
use crate::log::sync_state::SyncState;
use crate::log::unstable_transactions::UnstableTransactions;
use crate::producer::aborted_transactions::AbortedTransaction;
use crate::producer::producers::{PendingProducers, ProducerState, Producers, Verdict, Verification};
use crate::record::BatchInfo;
use crate::runtime::logging::error;
use crate::runtime::{Clock, DiskMutex, DiskRwLock};
use crate::segment::index::IndexProgress;
use crate::segment::index_files::SavedIndex;
use crate::segment::shared::Shared;
use crate::segment::{self, Segment};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicId, TopicPartition};
use arc_swap::{ArcSwap, Guard};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

const NEVER_CLEANED: i64 = -1;

/// The records of one partition on disk.
#[derive(Debug)]
pub struct Log {
    pub(super) topic_partition: TopicPartition,
    topic_id: TopicId,
    pub(super) shared: Arc<Shared>,
    pub(super) journal: Journal,
    pub(super) clock: Clock,
    pub(super) config: ArcSwap<LogConfig>,
    pub(super) directory: ArcSwap<PathBuf>,
    pub(super) published: Published,
    pub(super) segments: SegmentList,
    pub(super) epochs: DiskRwLock<LeaderEpochs>,
    pub(super) state: DiskMutex<AppendState>,
    pub(super) sync_state: SyncState,
    pub(super) aborted: AbortedTransactions,
    /// The [fingerprint](crate::checksums::Checksums::fingerprint) of `klamm.checksums`.
    saved_checksums: AtomicU32,
    /// The number of producers, for readers that must not wait for the append lock.
    producer_count: AtomicUsize,
    /// The producers that have expired since the recovery point last moved. Its snapshot would bring them back.
    expired_producers: AtomicUsize,
    /// Files of segments that left the log.
    pub(super) deletions: PendingDeletions,
    pub(super) damage: KnownDamage,
    has_files: AtomicBool,
    offline: AtomicBool,
    failed: AtomicBool,
    /// The log is compacted up to this offset.
    cleaned: AtomicI64,
    /// The base offset of the last segment that was reported for a timestamp in the future, which stops retention by time.
    pub(super) future_segment: AtomicI64,
    /// The [undated end](Log::undated_end) when the log was opened.
    undated_end: AtomicI64,
    pub(super) requested_start: AtomicI64,
    /// The offset in the file of [`tiered`].
    tiered_start: AtomicI64,
    saved_log_start: AtomicI64,
    /// The log start when the log was opened.
    opened_start: Offset,
    /// Records below this offset may be committed although the high watermark is lower, because that is out of date.
    unconfirmed_end: AtomicI64,
    /// The end of the records that were copied from a leader.
    pub(super) copied_end: AtomicI64,
    /// The cleaner keeps tombstones and markers from this offset on.
    pub(super) tombstones_kept_from: AtomicI64,
}

/// An idempotent producer that wrote to the log recently (DescribeProducers).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer id.
    pub id: ProducerId,
    /// Its latest epoch.
    pub epoch: ProducerEpoch,
    /// The last sequence number that it wrote in this epoch.
    pub last_sequence: Sequence,
    /// The timestamp of its last batch.
    pub last_timestamp: TimestampMs,
    /// The coordinator epoch of its last transaction marker; −1 if there was none.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub transaction_start: Option<Offset>,
}

/// The partition that a log belongs to, and its directory.
#[derive(Debug)]
pub(super) struct LogIdentity {
    pub(super) topic_partition: TopicPartition,
    pub(super) topic_id: TopicId,
    pub(super) directory: PathBuf,
}

/// The state of a log after recovery.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) segments: Vec<Arc<Segment>>,
    pub(super) progress: IndexProgress,
    pub(super) first_timestamp: Option<TimestampMs>,
    pub(super) producers: Producers,
    pub(super) epochs: LeaderEpochs,
    pub(super) positions: Positions,
    pub(super) requested_start: Offset,
    pub(super) tiered_start: Offset,
    pub(super) recovery_point: Position,
    /// The part of the active segment's index that is on disk.
    pub(super) saved_index: SavedIndex,
    /// The producer snapshots that are not at the start of a segment.
    pub(super) snapshots: Vec<Offset>,
    pub(super) aborted: AbortedTransactions,
    /// The fingerprint of `klamm.checksums`.
    pub(super) saved_checksums: u32,
}

impl Log {
    pub(super) fn new(
        identity: LogIdentity,
        config: Arc<LogConfig>,
        clock: Clock,
        shared: Arc<Shared>,
        journal: Journal,
        recovered: Recovered,
    ) -> Log {
        let LogIdentity { topic_partition, topic_id, directory } = identity;
        let Recovered { segments, positions, recovery_point, saved_index, snapshots, .. } = recovered;
        let sync_state = SyncState::new(recovery_point, saved_index, snapshots, clock.steady());
        let producer_count = AtomicUsize::new(recovered.producers.entries.len());
        let state = AppendState {
            config: config.clone(),
            positions,
            producers: recovered.producers,
            pending: PendingProducers::default(),
            unstable: UnstableTransactions::default(),
            headers: Vec::new(),
            active: segments.last().expect("a log has an active segment").clone(),
            writer: None,
            progress: recovered.progress,
            first_timestamp: recovered.first_timestamp,
            created: clock.now(),
            limited_bytes: shared.disk_reserve.size_limit().roll_bytes(positions.log_end.bytes),
            jitter: random_jitter(),
            refused: Default::default(),
            has_unsaved_epoch: false,
            has_directory: true,
            transactional_end: positions.log_end.offset,
        };
        Log {
            topic_partition,
            topic_id,
            shared,
            journal,
            clock,
            config: ArcSwap::new(config),
            directory: ArcSwap::from_pointee(directory),
            published: Published::new(positions),
            segments: SegmentList::new(segments),
            epochs: DiskRwLock::new(recovered.epochs),
            state: DiskMutex::new(state),
            sync_state,
            aborted: recovered.aborted,
            saved_checksums: AtomicU32::new(recovered.saved_checksums),
            producer_count,
            expired_producers: AtomicUsize::new(0),
            deletions: PendingDeletions::default(),
            damage: KnownDamage::default(),
            has_files: AtomicBool::new(true),
            offline: AtomicBool::new(false),
            failed: AtomicBool::new(false),
            cleaned: AtomicI64::new(NEVER_CLEANED),
            future_segment: AtomicI64::new(-1),
            undated_end: AtomicI64::new(0),
            requested_start: AtomicI64::new(recovered.requested_start.0),
            saved_log_start: AtomicI64::new(recovered.requested_start.0),
            tiered_start: AtomicI64::new(recovered.tiered_start.0),
            opened_start: positions.log_start.min(recovered.tiered_start),
            unconfirmed_end: AtomicI64::new(0),
            copied_end: AtomicI64::new(0),
            tombstones_kept_from: AtomicI64::new(i64::MAX),
        }
    }

    /// The partition that this log belongs to.
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The topic's id, as stored in the log's directory.
    pub fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    /// Where the log begins and ends: one published value, read without a lock.
    pub fn positions(&self) -> Positions {
        self.published.load()
    }

    /// The log start offset, including the records that only a bucket has.
    pub fn log_start(&self) -> Offset {
        self.start_for(self.published.log_start())
    }

    /// The highest log start that a client or a leader has requested. The log starts later if its own retention has removed more.
    pub fn requested_start(&self) -> Offset {
        Offset(self.requested_start.load(Ordering::Acquire))
    }

    /// The requested start that survives a crash ([`save_log_starts`](super::DataDirectory::save_log_starts)).
    pub fn saved_log_start(&self) -> Offset {
        Offset(self.saved_log_start.load(Ordering::Acquire))
    }

    /// The log start that survives a crash. It is above the saved one if the log was opened with a later first segment.
    pub fn durable_log_start(&self) -> Offset {
        self.saved_log_start().max(self.opened_start)
    }

    pub(super) fn set_saved_log_start(&self, start: Offset) {
        self.saved_log_start.store(start.0, Ordering::Release);
    }

    /// The end of the records that are committed, or may be.
    pub(super) fn possibly_committed_end(&self) -> Offset {
        self.high_watermark().max(Offset(self.unconfirmed_end.load(Ordering::Relaxed)))
    }

    pub(super) fn set_unconfirmed_end(&self, end: Offset) {
        self.unconfirmed_end.store(end.min(self.positions().log_end.offset).0, Ordering::Relaxed);
    }

    /// Treats all copied records as possibly committed. For a follower that has lost touch with its leader: only the response to its next
    /// fetch would have shown the commit.
    pub fn distrust_high_watermark(&self) {
        self.unconfirmed_end.fetch_max(self.copied_end.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// The end of the records above the high watermark that may be committed, if there are any.
    pub(super) fn unconfirmed_end(&self) -> Option<Offset> {
        Some(Offset(self.unconfirmed_end.load(Ordering::Relaxed))).filter(|end| *end > self.high_watermark())
    }

    /// The largest timestamp in the active segment; [`TimestampMs::NONE`] if it is empty.
    pub fn newest_timestamp(&self) -> TimestampMs {
        self.state.lock().progress.largest.0
    }

    /// The high watermark, cheaper than all [`positions`](Log::positions).
    pub fn high_watermark(&self) -> Offset {
        self.published.high_watermark()
    }

    /// The current settings, read without a lock. Hold the guard only briefly.
    pub fn config(&self) -> Guard<Arc<LogConfig>> {
        self.config.load()
    }

    /// The size of all batches in the log, without preallocated space.
    pub fn size_bytes(&self) -> u64 {
        self.segments.load().iter().map(|segment| segment.end()).sum()
    }

    /// The number of segments, at least one.
    pub fn segment_count(&self) -> usize {
        self.segments.load().len()
    }

    /// True after a failed write or sync, and after the log was closed or removed.
    pub fn is_offline(&self) -> bool {
        self.offline.load(Ordering::Acquire)
    }

    /// True after a failed write or sync.
    pub fn has_failed(&self) -> bool {
        self.failed.load(Ordering::Acquire)
    }

    /// Records below this offset survive a power failure: they are [synced](Log::synced), or in the [journal](crate::Journal).
    #[inline]
    pub fn journaled(&self) -> Offset {
        self.sync_state.journaled()
    }

    /// Records below this offset are on disk in their segments.
    pub fn synced(&self) -> Offset {
        self.sync_state.synced()
    }

    /// Recovery reads nothing below this offset: everything it needs was written there. At or below [`synced`](Log::synced).
    pub fn recovery_point(&self) -> Offset {
        self.sync_state.recovery_point()
    }

    /// When the last sync began, or when the log was opened, by the steady clock. Records that are not synced were appended later, or
    /// before the log was opened.
    pub fn last_sync(&self) -> TimestampMs {
        self.sync_state.last_sync()
    }

    /// The clock of the log.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// The number of syncs since the log was opened.
    pub fn syncs(&self) -> u64 {
        self.sync_state.syncs()
    }

    /// The log is compacted up to this offset; `None` if it was never compacted.
    pub fn cleaned(&self) -> Option<Offset> {
        Some(self.cleaned.load(Ordering::Acquire)).filter(|to| *to != NEVER_CLEANED).map(Offset)
    }

    pub(super) fn set_cleaned(&self, to: Offset) {
        self.cleaned.store(to.0, Ordering::Release);
    }

    /// The end offset of `epoch`: the largest known epoch that is not above it, and the first offset of the next epoch. `None` if
    /// the epoch is unknown (KIP-101, KIP-320; `LeaderEpochFileCache.endOffsetFor`).
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        self.epochs.read().end_offset(epoch, self.positions().log_end.offset)
    }

    /// The latest leader epoch.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.read().latest().map(|latest| latest.epoch)
    }

    /// The leader epoch of the record at `offset`; `None` below the first known epoch.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.read().epoch_at(offset)
    }

    /// The same, but also for the start of a log that was opened after all its records had been deleted.
    pub fn last_known_epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let epochs = self.epochs.read();
        epochs.epoch_at(offset).or_else(|| epochs.saved_epoch_at(offset))
    }

    /// The epoch that begins at `start` according to the checkpoint, which keeps one without records until the next append.
    pub fn saved_epoch_from(&self, start: Offset) -> Option<LeaderEpoch> {
        self.epochs.read().saved().iter().rfind(|entry| entry.start == start).map(|entry| entry.epoch)
    }

    /// Begins the verification of a transaction: the answer of its coordinator is valid only together with the returned value.
    /// `None` if the producer has a transaction open in this epoch, which needs no verification.
    pub fn begin_verification(&self, producer: ProducerId, epoch: ProducerEpoch) -> Option<Verification> {
        self.state.lock().producers.begin_verification(producer, epoch)
    }

    /// Whether a batch repeats one that the log has.
    pub fn is_duplicate(&self, batch: &BatchInfo) -> bool {
        let state = self.state.lock();
        matches!(state.producers.check(&state.pending, batch, None), Verdict::Duplicate(_))
    }

    /// Records that a batch was not stored, and will be sent again. Later batches of a new producer then cannot overtake it.
    pub fn postpone(&self, batch: &BatchInfo, now: TimestampMs) {
        let state = &mut *self.state.lock();
        state.refused.add(&state.producers, batch, now);
    }

    /// The idempotent producers of the log.
    pub fn producers(&self) -> Vec<ActiveProducer> {
        let state = self.state.lock();
        let active = |(id, entry): (&ProducerId, &ProducerState)| ActiveProducer {
            id: *id,
            epoch: entry.epoch,
            last_sequence: entry.batches.last().map_or(Sequence::NONE, |batch| batch.last_sequence),
            last_timestamp: entry.last_timestamp,
            coordinator_epoch: entry.coordinator_epoch,
            transaction_start: entry.transaction_start,
        };
        state.producers.entries.iter().map(active).collect()
    }

    /// Removes idempotent producers that wrote nothing for `age_max` (`producer.id.expiration.ms`). Returns how many.
    pub fn expire_producers(&self, now: TimestampMs, age_max: Duration) -> usize {
        let state = &mut *self.state.lock();
        state.refused.expire(&state.producers, now, age_max);
        let expired = state.producers.expire(now, age_max);
        self.producer_count.store(state.producers.entries.len(), Ordering::Relaxed);
        self.expired_producers.fetch_add(expired, Ordering::Relaxed);
        expired
    }

    /// The number of idempotent producers.
    pub fn producer_count(&self) -> usize {
        self.producer_count.load(Ordering::Relaxed)
    }

    /// Whether it has the state of any idempotent producer.
    pub fn has_producers(&self) -> bool {
        let state = self.state.lock();
        !state.producers.is_empty() || !state.refused.is_empty()
    }

    pub fn first_base_offset(&self) -> Offset {
        self.segments.load()[0].base_offset
    }

    /// The current path of the log's directory.
    pub(super) fn directory(&self) -> Arc<PathBuf> {
        self.directory.load_full()
    }

    /// Changes the path after the directory was renamed.
    pub(super) fn set_directory(&self, directory: &Path) {
        self.epochs.write().set_path(directory.join(epochs::FILE_NAME));
        self.directory.store(Arc::new(directory.to_owned()));
    }

    /// When a file that leaves the log now is to be deleted (`file.delete.delay.ms`), by the steady clock.
    pub(super) fn deletion_time(&self) -> TimestampMs {
        TimestampMs(self.clock.steady().0.saturating_add(milliseconds(self.config().file_delete_delay)))
    }

    /// Adds an aborted transaction whose marker is in the segment at `base_offset`.
    ///
    /// # Errors
    /// The transaction index cannot be written.
    pub(super) fn append_aborted(&self, aborted: AbortedTransaction, base_offset: Offset) -> Result<(), Error> {
        let index = segment::file_path(&self.directory(), base_offset, segment::TRANSACTION_INDEX);
        self.aborted.append(aborted, &index, &self.shared.disk, &self.sync_state)
    }

    /// Fails if the log is offline.
    pub(super) fn check_online(&self) -> Result<(), Error> {
        if self.is_offline() { Err(Error::Offline(self.topic_partition.clone())) } else { Ok(()) }
    }

    /// Takes the log offline after a failure, and logs the first cause.
    pub(super) fn take_offline(&self, cause: &dyn Display) {
        if !self.offline.swap(true, Ordering::AcqRel) {
            let TopicPartition { topic, partition } = &self.topic_partition;
            self.failed.store(true, Ordering::Release);
            self.shared.failures.send_replace(());
            error!(%topic, %partition, error = %cause, "log went offline");
        }
    }

    /// Refuses all further appends and reads, because the log was closed or removed.
    pub(super) fn retire(&self) {
        self.offline.store(true, Ordering::Release);
    }
}

/// No sync of the log begins or ends while this value lives.
#[cfg(debug_assertions)]
pub struct HeldSyncs<'a> {
    _lock: parking_lot::MutexGuard<'a, SavedIndex>,
}

#[cfg(debug_assertions)]
impl Log {
    /// Delays all syncs.
    pub fn hold_syncs(&self) -> HeldSyncs<'_> {
        HeldSyncs { _lock: self.sync_state.lock() }
    }

    /// Makes the next sync fail: a pipe cannot be synced.
    pub fn break_syncs(&self) {
        let (_, pipe) = std::io::pipe().unwrap();
        let active = self.state.lock().active.clone();
        // The writer would open a closed file again.
        std::mem::forget(active.own_file());
        self.shared.own_files.set(&active, Arc::new(std::fs::File::from(std::os::fd::OwnedFd::from(pipe))));
    }

    /// Whether the names of the log's files would survive a power cut.
    pub fn has_synced_names(&self) -> bool {
        self.sync_state.has_synced_names()
    }
}
