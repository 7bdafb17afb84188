//! Appends checked batches, fills in the response of their partitions, and counts failed requests.

use crate::api::errors::{append_error, producer_refusal};
use crate::partition::{Acks, LeaderBatch, Outcome, Partition};
use crate::runtime::logging::debug;
use crate::types::{Offset, TimestampMs};
use crate::wire::ErrorCode;
use crate::wire::produce::{self, PartitionResponse};
use std::ptr;
use std::sync::Arc;

/// How many batches are appended under one lock. A request may contain a million batches for one partition.
const BATCHES_PER_APPEND_MAX: usize = 256;

/// A batch that passed the checks.
pub(super) struct CheckedBatch<'a> {
    /// The position of its partition in the run.
    pub(super) at: usize,
    pub(super) partition: &'a Arc<Partition>,
    pub(super) acks: Acks,
    pub(super) batch: LeaderBatch<'a>,
    /// The log end that must be acknowledged before the producer gets its response; `None` if there is nothing to wait for.
    pub(super) end: Option<Offset>,
}

impl<'a> AsMut<LeaderBatch<'a>> for CheckedBatch<'a> {
    fn as_mut(&mut self) -> &mut LeaderBatch<'a> {
        &mut self.batch
    }
}

/// Appends the batches of each partition together and in their order, and fills in the response.
#[inline(always)]
pub(super) fn append(batches: &mut [CheckedBatch<'_>], partitions: &mut [produce::Partition<'_>], now: TimestampMs) {
    let mut order: Vec<&mut CheckedBatch<'_>> = batches.iter_mut().collect();
    order.sort_by_key(|checked| ptr::from_ref(checked.partition));
    let belong_together =
        |a: &&mut CheckedBatch<'_>, b: &&mut CheckedBatch<'_>| ptr::eq(a.partition, b.partition) && a.acks == b.acks;
    for group in order.chunk_by_mut(belong_together).flat_map(|group| group.chunks_mut(BATCHES_PER_APPEND_MAX)) {
        let (partition, acks) = (group[0].partition, group[0].acks);
        let failure = partition.append_as_leader(group, acks, now).err().map(|e| {
            let name = partition.topic_partition();
            debug!(topic = %name.topic, partition = name.partition.0, error = %e, "could not append batches");
            let (code, message) = append_error(&e);
            PartitionResponse::error(code.code()).explained(message)
        });
        partition.count_produced(group.len() as u64);
        if let Some(failure) = &failure
            && is_counted(failure.error_code)
        {
            let pending = group.iter().filter(|checked| checked.batch.outcome == Outcome::Pending);
            partition.usage().produces_failed.add(pending.count() as u64);
        }
        let log_start = partition.log_start();
        for checked in group.iter_mut() {
            checked.end = fill_in(&mut partitions[checked.at].answer, &checked.batch, log_start, failure.as_ref());
        }
        let end = group.iter().filter_map(|checked| checked.end).max();
        if end.is_some_and(|end| partition.is_acknowledged(end, acks)) {
            group.iter_mut().for_each(|checked| checked.end = None);
        }
    }
}

/// Fills in the response for one batch; `failure` applies to a batch that is still pending. Returns the log end for which its
/// producer waits.
fn fill_in(
    answer: &mut PartitionResponse,
    batch: &LeaderBatch<'_>,
    log_start: Offset,
    failure: Option<&PartitionResponse>,
) -> Option<Offset> {
    let (base_offset, append_time, end) = match batch.outcome {
        Outcome::Appended { base_offset, append_time } => (base_offset, append_time, batch.info.next_offset()),
        // A retry waits for the same acknowledgement as the original request.
        Outcome::Duplicate { base_offset, next_offset, append_time } => (base_offset, append_time, next_offset),
        Outcome::Refused(refusal) => {
            *answer = PartitionResponse::error(producer_refusal(&refusal).code()).explained(Some(refusal.to_string()));
            return None;
        }
        Outcome::Pending => {
            answer.clone_from(failure.expect("a successful append decides every batch"));
            return None;
        }
    };
    answer.base_offset = base_offset.0;
    answer.log_append_time_ms = append_time.0;
    answer.log_start_offset = log_start.0;
    Some(end)
}

/// Counts a batch that failed a check and was not appended.
#[cold]
pub(super) fn count_rejected(partition: &Partition, code: i16, records: Option<&[u8]>) {
    let usage = partition.usage();
    partition.produced().add(1);
    if is_counted(code) {
        usage.produces_failed.add(1);
    }
    if code == ErrorCode::MessageTooLarge.code() || code == ErrorCode::RecordListTooLarge.code() {
        usage.rejected_bytes.add(records.map_or(0, <[u8]>::len) as u64);
    }
}

/// Whether `FailedProduceRequestsPerSec` counts an error. It leaves out mistakes of clients and errors that come with every change
/// of leaders.
fn is_counted(code: i16) -> bool {
    const NOT_COUNTED: [ErrorCode; 5] = [
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::MessageTooLarge,
        ErrorCode::RecordListTooLarge,
        ErrorCode::CorruptMessage,
        ErrorCode::KafkaStorageError,
    ];
    NOT_COUNTED.iter().all(|not_counted| not_counted.code() != code)
}
