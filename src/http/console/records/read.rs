//! Reads records from partitions.

use crate::console::partition::{AnyPartition, ReadFailure};
use crate::console::quota::Quota;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, Malformed, RecordView};
use crate::security::{Operation, Resource};
use crate::types::{Offset, PartitionIndex};
use axum::http::StatusCode;
use std::fmt;
use std::ops::{ControlFlow, Range};

/// Bytes per read from a partition.
pub(super) const READ_BYTES: usize = 1 << 20;
/// Bytes in the first read for single records.
const FIRST_READ_BYTES: usize = 16 << 10;

/// A position in a partition from which records could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unreadable {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) is_damaged: bool,
    pub(super) reason: String,
}

impl Unreadable {
    /// Describes the damaged batch at the start of `bytes`. `from` is the offset to report if its header is unreadable.
    pub(super) fn damaged(partition: &AnyPartition, from: Offset, bytes: &[u8], fault: Malformed) -> Unreadable {
        let offset = BatchInfo::parse_header(bytes).map_or(from, |header| header.base_offset);
        Unreadable { is_damaged: true, ..Unreadable::new(partition, offset, &fault) }
    }

    pub(super) fn failed(partition: &AnyPartition, from: Offset, failure: ReadFailure) -> Unreadable {
        let offset = from.max(partition.offsets().start);
        match failure {
            ReadFailure::Damaged(reason) => {
                Unreadable { is_damaged: true, ..Unreadable::new(partition, offset, &reason) }
            }
            ReadFailure::Unavailable(reason) => Unreadable::new(partition, offset, &reason),
        }
    }

    pub(super) fn new(partition: &AnyPartition, offset: Offset, reason: &dyn fmt::Display) -> Unreadable {
        Unreadable { partition: partition.index(), offset: offset.0, is_damaged: false, reason: reason.to_string() }
    }
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Unreadable { partition, offset, is_damaged, reason } = self;
        let state = if *is_damaged { "is damaged" } else { "could not be read" };
        write!(f, "Partition {partition} {state} at offset {offset}: {reason}.")
    }
}

impl From<Unreadable> for HttpError {
    fn from(unreadable: Unreadable) -> Self {
        HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, unreadable.to_string())
    }
}

/// Reads whole batches from an offset, without verifying them. Returns no bytes at the end of the partition.
pub(super) fn read(partition: &AnyPartition, from: Offset, bytes_max: usize) -> Result<Vec<u8>, Unreadable> {
    partition.read(from, bytes_max).map_err(|failure| Unreadable::failed(partition, from, failure))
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
    partition: &AnyPartition,
    offsets: Range<Offset>,
    mut work: impl FnMut(Offset, &BatchInfo, &RecordView<'_>) -> Result<ControlFlow<()>, HttpError>,
) -> Result<(), HttpError> {
    let mut next = offsets.start.max(partition.offsets().start);
    let mut bytes_max = FIRST_READ_BYTES;
    while next < offsets.end {
        let bytes = read(partition, next, std::mem::replace(&mut bytes_max, READ_BYTES))?;
        let from = next;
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
    quota: &Quota,
    partition: &AnyPartition,
    offset: Offset,
    work: impl FnOnce(&BatchInfo, &RecordView<'_>) -> T,
) -> Result<T, HttpError> {
    let mut work = Some(work);
    let mut result = None;
    each_record(partition, offset..partition.offsets().end, |_, batch, record| {
        quota.charge_read(batch.size_bytes.into());
        result = work.take().map(|work| work(batch, record));
        Ok(ControlFlow::Break(()))
    })?;
    result.ok_or_else(|| HttpError::not_found("record at or after this offset"))
}

/// A partition that the viewer may read.
pub(super) fn find_partition(request: &PageRequest, topic: &str, partition: i32) -> Result<AnyPartition, HttpError> {
    request.authorize(Operation::Read, Resource::Topic(topic))?;
    AnyPartition::find(request, topic, PartitionIndex(partition))
}
