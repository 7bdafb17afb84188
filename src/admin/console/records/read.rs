//! Reads records from the partitions on this broker.

use crate::admin::console::problem::Problem;
use crate::admin::console::visit::Visit;
use crate::admin::lag::header_at;
use crate::partition::{Bound, Partition, Read, ReadError, ReadOutcome, Replica};
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, Malformed, RecordView};
use crate::security::{Operation, Resource};
use crate::types::{Offset, PartitionIndex, TimestampMs};
use axum::http::StatusCode;
use std::fmt;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

/// Bytes per read from a partition.
const READ_BYTES: usize = 1 << 20;

/// A position in a partition from which records could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unreadable {
    pub(super) partition: i32,
    pub(super) offset: i64,
    is_damaged: bool,
    reason: String,
}

impl Unreadable {
    /// Describes the damaged batch at the start of `bytes`. `from` is the offset to report if its header is unreadable.
    pub(super) fn damaged(partition: &Partition, from: Offset, bytes: &[u8], fault: Malformed) -> Unreadable {
        let offset = BatchInfo::parse_header(bytes).map_or(from, |header| header.base_offset);
        Unreadable { is_damaged: true, ..Unreadable::new(partition, offset, &fault) }
    }

    fn new(partition: &Partition, offset: Offset, reason: &dyn fmt::Display) -> Unreadable {
        let partition = partition.topic_partition().partition.0;
        Unreadable { partition, offset: offset.0, is_damaged: false, reason: reason.to_string() }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Unreadable { partition, offset, is_damaged, reason } = self;
        let state = if *is_damaged { "is damaged" } else { "could not be read" };
        write!(f, "Partition {partition} {state} at offset {offset}: {reason}.")
    }
}

impl From<Unreadable> for Problem {
    fn from(unreadable: Unreadable) -> Self {
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, unreadable.to_string())
    }
}

/// Reads whole batches from an offset, without verifying them. Returns no bytes at the end of the partition.
pub(super) fn read(partition: &Partition, from: Offset) -> Result<Vec<u8>, Unreadable> {
    let from = from.max(partition.positions().log_start);
    let failed = |reason: &dyn fmt::Display| Unreadable::new(partition, from, reason);
    let found = match partition.read(&Read { replica: Replica::Any, ..Read::own(from, READ_BYTES) }) {
        Ok(ReadOutcome::Records(found)) => found,
        Err(ReadError::Corrupt(error)) => return Err(Unreadable { is_damaged: true, ..failed(&error) }),
        Err(error @ (ReadError::Failed(_) | ReadError::Offline)) => return Err(failed(&error)),
        // The records were deleted or the leader changed in the meantime.
        Ok(ReadOutcome::NotInMemory | ReadOutcome::Diverging(..)) | Err(_) => return Ok(Vec::new()),
    };
    let mut bytes = Vec::new();
    if let Some(slice) = found.slice {
        slice.read_into(&mut bytes).map_err(|error| failed(&error))?;
    }
    Ok(bytes)
}

/// Parses the first batch in `bytes` and verifies its checksum.
///
/// # Errors
/// The batch is incomplete, malformed, or its checksum is wrong.
pub(super) fn verified(bytes: &[u8]) -> Result<BatchView<'_>, Malformed> {
    let batch = BatchView::parse(bytes)?;
    if batch.verify_crc() { Ok(batch) } else { Err(Malformed::Checksum) }
}

/// Calls `work` with each record in a range of offsets, until it breaks or fails.
pub(super) fn each_record(
    partition: &Partition,
    offsets: Range<Offset>,
    mut work: impl FnMut(Offset, &BatchInfo, &RecordView<'_>) -> Result<ControlFlow<()>, Problem>,
) -> Result<(), Problem> {
    let mut next = offsets.start.max(partition.positions().log_start);
    while next < offsets.end {
        let (bytes, from) = (read(partition, next)?, next);
        let mut rest = &bytes[..];
        while !rest.is_empty() && next < offsets.end {
            let start = rest;
            let damaged = |fault| Unreadable::damaged(partition, from, start, fault);
            let batch = verified(rest).map_err(damaged)?;
            let info = batch.info();
            (rest, next) = (&rest[info.size_bytes as usize..], info.next_offset().max(next));
            if info.attributes.is_control() {
                continue;
            }
            let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(damaged)?;
            while let Some(record) = records.next_record() {
                let record = record.map_err(damaged)?;
                let offset = Offset(info.base_offset.0 + i64::from(record.offset_delta));
                if (from..offsets.end).contains(&offset) && work(offset, info, &record)?.is_break() {
                    return Ok(());
                }
            }
        }
        if next == from {
            break;
        }
    }
    Ok(())
}

/// Calls `work` with the record at `offset`, or the next one.
pub(super) fn with_record<T>(
    partition: &Partition,
    offset: Offset,
    work: impl FnOnce(&BatchInfo, &RecordView<'_>) -> T,
) -> Result<T, Problem> {
    let (mut work, mut result) = (Some(work), None);
    each_record(partition, offset..partition.positions().high_watermark.offset, |_, batch, record| {
        result = work.take().map(|work| work(batch, record));
        Ok(ControlFlow::Break(()))
    })?;
    result.ok_or_else(|| Problem::unknown("record at or after this offset"))
}

/// A partition on this broker that the viewer may read.
pub(super) fn find_partition(visit: &Visit, topic: &str, partition: i32) -> Result<Arc<Partition>, Problem> {
    visit.authorize(Operation::Read, Resource::Topic(topic))?;
    let found = visit.services().partitions.find(topic, PartitionIndex(partition));
    found.map_err(|_| Problem::unknown(&format!("partition {partition} of topic {topic} on this broker")))
}

/// The offset of the first record with this timestamp or a later one; the end if there is none.
pub(in crate::admin::console) fn offset_at(partition: &Partition, at: TimestampMs) -> Result<Offset, ReadError> {
    let positions = partition.positions();
    let (mut from, mut to) = (positions.log_start, positions.high_watermark.offset);
    if partition.leadership().is_local {
        return Ok(partition.offset_for_timestamp(at, Bound::HighWatermark, None)?.map_or(to, |found| found.offset));
    }
    // Only leaders look up timestamps. A follower finds the start of the batch by bisection.
    while from < to {
        let middle = Offset(from.0.midpoint(to.0));
        match header_at(partition, middle) {
            Some(batch) if batch.max_timestamp < at => from = batch.next_offset().max(Offset(middle.0 + 1)).min(to),
            Some(batch) => to = batch.base_offset.clamp(from, middle),
            None => to = middle,
        }
    }
    Ok(from)
}
