//! Writes the records of a coordinator to its log, and replays them.
//!
//! Invariants:
//! * The records of one call are appended together, all or none of them.
//! * A shard appends only in the leader epoch in which it was loaded. The shard of the next epoch would lack a later record.
//! * Replay skips a record that cannot be read, with a warning. A batch that cannot be read or has a wrong checksum makes it fail.

use super::ShardLog;
use super::shard::{LogRecord, Now, Shard, Unavailable};
use crate::partition::{
    Acks, AppendError, Bound, FetchedRecords, LeaderBatch, MarkerError, Outcome, Partition, ProducerError, Read,
    ReadError, ReadOutcome, Replica, TransactionRole,
};
use crate::record::{BatchBuilder, BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, EndMarker, Malformed};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TopicPartition};
use klamm_base::runtime::logging::{debug, warn};
use std::io;

/// A batch ends when its records exceed this size.
const BATCH_BYTES: usize = 512 << 10;
const READ_BYTES: usize = 256 << 10;

/// The writer of a record batch.
#[derive(Clone, Copy, Debug)]
pub enum Writer {
    /// The coordinator.
    Coordinator,
    /// The coordinator, with records that nothing depends on until later ones are on disk. They get no sync of their own.
    CoordinatorWithoutSync,
    /// A producer, in its transaction.
    Producer(ProducerId, ProducerEpoch, TransactionRole),
}

impl Writer {
    pub fn producer(self) -> Option<ProducerId> {
        match self {
            Writer::Coordinator | Writer::CoordinatorWithoutSync => None,
            Writer::Producer(id, ..) => Some(id),
        }
    }
}

/// Appends records, all or none of them.
pub(super) fn append<R: LogRecord>(log: &ShardLog<'_>, records: &[R], writer: Writer) -> Result<(), Unavailable> {
    let (begin, role) = match writer {
        Writer::Coordinator | Writer::CoordinatorWithoutSync => {
            (BatchBuilder::new(Offset::ZERO), TransactionRole::Records)
        }
        Writer::Producer(id, epoch, role) => {
            (BatchBuilder::new(Offset::ZERO).producer(id, epoch, Sequence::NONE).transactional(), role)
        }
    };
    let mut built = Vec::new();
    let mut batch = begin.clone();
    for record in records {
        if batch.records_bytes() > BATCH_BYTES {
            built.push(std::mem::replace(&mut batch, begin.clone()).build());
        }
        batch.append(log.now.time, Some(&record.key()), record.value().as_deref(), &[]);
    }
    built.push(batch.build());
    let batches = built.iter().map(|bytes| batch_of(bytes, role)).collect();
    let acks = if matches!(writer, Writer::CoordinatorWithoutSync) { Acks::Leader } else { Acks::All };
    append_batches(log, batches, acks)
}

/// Appends the end marker of a transaction. The inner error is final: the partition knows a newer producer or coordinator.
pub(super) fn append_marker(log: &ShardLog<'_>, marker: &EndMarker) -> Result<Result<(), ProducerError>, Unavailable> {
    match log.partition.append_marker(Some(log.epoch), marker, log.now.time) {
        Ok(_) => Ok(Ok(())),
        Err(MarkerError::Refused(refusal)) => Ok(Err(refusal)),
        Err(MarkerError::Append(error)) => Err(report_failure(log, &error)),
    }
}

fn batch_of(bytes: &[u8], role: TransactionRole) -> LeaderBatch<'_> {
    let info = BatchInfo::parse_header(bytes).expect("the batch was just built");
    LeaderBatch { role, ..LeaderBatch::new(bytes, info) }
}

fn append_batches(log: &ShardLog<'_>, mut batches: Vec<LeaderBatch<'_>>, acks: Acks) -> Result<(), Unavailable> {
    let appended = log.partition.append_in_epoch(Some(log.epoch), &mut batches, acks, log.now.time);
    let refused = batches.iter().find_map(|batch| match batch.outcome {
        Outcome::Refused(refusal) => Some(refusal),
        Outcome::Pending | Outcome::Appended { .. } | Outcome::Duplicate { .. } => None,
    });
    if let Some(refusal) = refused {
        let TopicPartition { topic, partition } = log.partition.topic_partition();
        warn!(%topic, %partition, error = %refusal, "refused a producer's records for the coordinator");
        return Err(Unavailable::NotAvailable);
    }
    appended.map_err(|error| report_failure(log, &error))
}

/// Logs why an append failed, and returns what clients are told.
fn report_failure(log: &ShardLog<'_>, error: &AppendError) -> Unavailable {
    let TopicPartition { topic, partition } = log.partition.topic_partition();
    if matches!(error, AppendError::NotLeader) || !log.failed_appends.lock().is_due() {
        debug!(%topic, %partition, %error, "could not append coordinator records");
    } else {
        warn!(%topic, %partition, %error, "could not append coordinator records; see `klamm cluster health`");
    }
    match error {
        AppendError::NotEnoughReplicas { .. } | AppendError::Mirrored { .. } | AppendError::Promoting => {
            Unavailable::NotAvailable
        }
        AppendError::NotLeader
        | AppendError::EndsElsewhere
        | AppendError::Offline
        | AppendError::DiskFull(_)
        | AppendError::NoDescriptors => Unavailable::NotCoordinator,
        AppendError::LargerThanSegment { .. } => Unavailable::TooLarge,
    }
}

/// Why the log of a coordinator could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("the log is damaged at offset {0}; run `klamm cluster health`")]
    Damaged(Offset),
}

/// The state of a shard after a part of its log.
#[derive(Debug)]
pub struct Replayed<S> {
    pub shard: S,
    /// The offset at which the last [`load`] began to read.
    pub(crate) read_from: Offset,
    /// The offset after the last batch that was applied.
    pub end: Offset,
    /// The leader epoch of that batch.
    last_epoch: Option<LeaderEpoch>,
}

/// Whether a replay accepts that offsets are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Gaps {
    Accepted,
    /// A missing tombstone or marker may be for a record that the state has.
    Refused,
}

/// Loads the state of a shard from its log, up to `bound`. Continues an `earlier` state if the log still has all that follows it. Blocks
/// on disk reads.
pub fn load<S: Shard>(
    partition: &Partition,
    bound: Bound,
    earlier: Option<Replayed<S>>,
    now: Now,
) -> Result<Replayed<S>, LoadError> {
    if let Some(mut replayed) = earlier
        && replayed.end <= partition.positions().bound(bound).offset
        && replayed.advance(partition, bound, Gaps::Refused, now).unwrap_or(false)
    {
        return Ok(replayed);
    }
    let start = partition.log_start();
    let mut replayed = Replayed { shard: S::default(), read_from: start, end: start, last_epoch: None };
    replayed.shard.begin_replay();
    replayed.advance(partition, bound, Gaps::Accepted, now)?;
    Ok(replayed)
}

impl<S: Shard> Replayed<S> {
    /// Applies the batches below `bound`, and returns whether it has reached that. It stops at a divergence or a refused gap.
    fn advance(&mut self, partition: &Partition, bound: Bound, gaps: Gaps, now: Now) -> Result<bool, LoadError> {
        self.read_from = self.end;
        let end = partition.positions().bound(bound).offset;
        let replica = if bound == Bound::LogEnd { Replica::Leader } else { Replica::Any };
        let mut bytes = Vec::new();
        while self.end < end {
            let last_fetched_epoch = self.last_epoch.filter(|_| gaps == Gaps::Refused);
            let read = Read { bound, replica, last_fetched_epoch, ..Read::own(self.end, READ_BYTES) };
            let ReadOutcome::Records(found) = partition.read(&read)? else { break };
            let Some(slice) = found.slice else { break };
            bytes.clear();
            slice.read_into(&mut bytes)?;
            let fetched = FetchedRecords { records: &bytes, high_watermark: end, log_start: found.positions.log_start };
            if gaps == Gaps::Refused && fetched.has_gaps(self.end) {
                break;
            }
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                let is_intact = |batch: &BatchView<'_>| {
                    batch.verify_crc() && batch.info().base_offset < found.positions.log_end.offset
                };
                let Some(batch) = BatchView::parse(rest).ok().filter(is_intact) else {
                    partition.check_segment(self.end);
                    partition.suspect(self.end..end);
                    return Err(LoadError::Damaged(self.end));
                };
                replay(&mut self.shard, &batch, now)?;
                self.end = batch.info().next_offset();
                self.last_epoch = Some(batch.info().leader_epoch).filter(|epoch| *epoch != LeaderEpoch::NONE);
                rest = &rest[batch.bytes().len()..];
            }
        }
        Ok(self.end >= end)
    }
}

fn replay<S: Shard>(shard: &mut S, batch: &BatchView<'_>, now: Now) -> Result<(), Malformed> {
    let info = batch.info();
    if info.attributes.is_control() {
        EndMarker::read(batch)?.iter().for_each(|marker| shard.end_transaction(marker, now));
        return Ok(());
    }
    let producer = info.attributes.is_transactional().then_some(info.producer_id);
    let mut records = batch.records(DECOMPRESSED_BYTES_MAX)?;
    while let Some(record) = records.next_record() {
        let record = record?;
        match S::Record::read(record.key.unwrap_or_default(), record.value) {
            Ok(Some(read)) => shard.replay(read, producer, info.max_timestamp, now),
            Ok(None) => {}
            Err(error) => {
                let offset = info.base_offset.plus(record.offset_delta.into());
                warn!(topic = S::TOPIC, %offset, %error, "skipped a coordinator record that could not be read");
            }
        }
    }
    Ok(())
}
