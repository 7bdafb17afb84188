//! Removes records from a batch for compaction (`MemoryRecords.filterTo`, KIP-534).
//!
//! Invariants:
//! * a batch that loses no records does not change, except once: when its tombstones get their delete horizon;
//! * a batch that loses records keeps its offsets, producer, sequence, leader epoch, codec and timestamp type. The remaining records do not
//!   change;
//! * a batch with a wrong CRC is never rewritten, because it would get a correct one.
//!
//! The delete horizon of a batch is the time from which its tombstones may be removed. It replaces the base timestamp, which the timestamps
//! of the records are relative to. The log cleaner calls this module.

use super::header::crc_of;
use super::rewriter::Rewriter;
use super::{Attributes, BatchInfo, BatchView, Compression, DECOMPRESSED_BYTES_MAX, HEADER_BYTES, Malformed};
use crate::types::TimestampMs;
use crate::types::TimestampType;

/// The result of compacting a batch.
#[derive(Debug, PartialEq, Eq)]
pub enum Compacted {
    /// The batch does not change.
    Whole,
    /// A new batch with fewer records, and its header.
    Part(Vec<u8>, BatchInfo),
    /// No record remains.
    Nothing,
}

/// What happens to a record in compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordAction {
    /// It is removed.
    Remove,
    /// It is retained, with its value.
    Retain,
    /// It is a tombstone, and is retained until the delete horizon of its batch.
    RetainTombstone,
}

/// Compacts a batch. `actions` has an entry for each record. If tombstones are retained and the batch has no delete horizon yet, it gets
/// `delete_horizon`.
///
/// # Errors
/// The batch must be rewritten, but its CRC is wrong or its records cannot be read.
pub fn compact(
    batch: &BatchView<'_>,
    delete_horizon: Option<TimestampMs>,
    actions: &[RecordAction],
) -> Result<Compacted, Malformed> {
    let info = batch.info();
    let count = actions.iter().filter(|action| **action != RecordAction::Remove).count();
    let has_tombstones = actions.contains(&RecordAction::RetainTombstone);
    let new_horizon = delete_horizon.filter(|_| has_tombstones && !info.attributes.has_delete_horizon());
    if count == 0 {
        return Ok(Compacted::Nothing);
    }
    if count == actions.len() && new_horizon.is_none() {
        return Ok(Compacted::Whole);
    }
    if !batch.verify_crc() {
        return Err(Malformed::Checksum);
    }
    let mut rewriter = Rewriter::new(info.attributes.compression()?.target(), i32::MAX as usize);
    let mut attributes = info.attributes;
    if let Some(horizon) = new_horizon {
        attributes.0 |= Attributes::DELETE_HORIZON;
        rewriter = rewriter.base_timestamp(horizon);
    } else if attributes.has_delete_horizon() {
        rewriter = rewriter.base_timestamp(info.base_timestamp);
    }
    let mut max_timestamp = TimestampMs::NONE;
    let mut records = batch.records(DECOMPRESSED_BYTES_MAX)?;
    for action in actions {
        let record = records.next_record().ok_or(Malformed::Count(info.record_count))??;
        if *action != RecordAction::Remove {
            max_timestamp = max_timestamp.max(record.timestamp(info));
            rewriter.append(info, &record);
        }
    }
    if info.attributes.timestamp_type() == TimestampType::LogAppendTime {
        max_timestamp = info.max_timestamp;
    }
    let record_count = i32::try_from(count).expect("the batch had at least as many records");
    let (bytes, info) = rewriter.finish().seal(BatchInfo { attributes, max_timestamp, record_count, ..*info });
    Ok(Compacted::Part(bytes, info))
}

/// The batch without records. Its header still has the last offset and the producer's last sequence
/// (`DefaultRecordBatch.writeEmptyHeader`).
pub fn emptied(batch: &BatchInfo) -> (Vec<u8>, BatchInfo) {
    let kept = Attributes::LOG_APPEND_TIME | Attributes::TRANSACTIONAL | Attributes::CONTROL;
    let mut info = BatchInfo {
        size_bytes: HEADER_BYTES as u32,
        attributes: Attributes((batch.attributes.0 & kept) | Compression::None.id()),
        base_timestamp: TimestampMs::NONE,
        record_count: 0,
        ..*batch
    };
    info.crc = crc_of(&info.to_header(), &[]);
    (info.to_header().to_vec(), info)
}

#[cfg(test)]
mod tests;
