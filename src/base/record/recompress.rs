//! Recompression: checks the records of a produced batch one by one, and compresses them with another codec
//! (Kafka: `LogValidator.buildRecordsAndAssignOffsets`).
//!
//! Invariants:
//! * a batch results in a single batch, with the same records, producer and sequence, and the attributes that have a meaning;
//! * records are read, checked and written as a stream. Only one record, a block of each codec, and the result up to `max.message.bytes`
//!   are kept in memory. Reading stops at [`DECOMPRESSED_BYTES_MAX`];
//! * the base timestamp becomes that of the first record, and the attributes of records become 0, as in batches that Kafka writes.
//!
//! Differences from Apache Kafka 4.3.0, found by sending it such batches, besides those in [`validate`](super::validate_produced):
//! * lz4 blocks that depend on each other, and negative timestamps other than −1, are accepted. Kafka returns UNKNOWN_SERVER_ERROR;
//! * wrong offset deltas are INVALID_RECORD. Kafka renumbers them.
//!
//! The produce path calls this for topics whose `compression.type` is not `producer`. Source: `LogValidator`, `MemoryRecordsBuilder`,
//! `BrokerCompressionType`.

use super::rewriter::Rewriter;
use super::validate::{RecordChecker, check_batch, check_payload, invalid_records};
use super::{Attributes, BatchInfo, BatchView, Compression, DECOMPRESSED_BYTES_MAX, InvalidBatch, Records, Rules};
use crate::types::{TargetCompression, TimestampType};

/// Whether `batch` has another codec than `target`. Returns `false` if it has no valid header or codec, which the checks reject later.
pub fn must_recompress(batch: &[u8], target: TargetCompression) -> bool {
    batch_codec(batch).is_some_and(|codec| codec != Compression::from(target))
}

/// The codec of a batch; `None` if its header or codec is invalid.
pub fn batch_codec(batch: &[u8]) -> Option<Compression> {
    BatchInfo::parse_header(batch).ok()?.attributes.compression().ok()
}

/// Checks all records of a produced batch, regardless of the strictness in `rules`, and recompresses them. Returns the new batch and its
/// header.
///
/// # Errors
/// The first violated rule. For timestamps out of range, up to 100 records. The result exceeds `max.message.bytes`.
pub fn recompress(
    bytes: &[u8],
    rules: &Rules<'_>,
    target: TargetCompression,
) -> Result<(Vec<u8>, BatchInfo), InvalidBatch> {
    let parsed = BatchView::parse(bytes);
    let batch = check_batch(bytes, &parsed, rules)?;
    let info = batch.info();
    check_payload(batch)?;
    let mut checker = RecordChecker::new(info, rules);
    let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(invalid_records)?;
    let mut rewriter = Rewriter::new(target, rules.message_bytes_max as usize);
    rewrite(&mut records, &mut checker, &mut rewriter)?;
    let max_timestamp = checker.finish()?;
    let rewritten = rewriter.finish();
    let size_bytes = rewritten.size_bytes;
    if size_bytes > u64::from(rules.message_bytes_max) {
        return Err(InvalidBatch::RecompressedTooLarge { size_bytes, bytes_max: rules.message_bytes_max });
    }
    let mut stored = BatchInfo {
        attributes: Attributes((info.attributes.0 & Attributes::TRANSACTIONAL) | Compression::from(target).id()),
        ..*info
    };
    if rules.timestamp_type == TimestampType::CreateTime {
        stored.max_timestamp = max_timestamp;
    }
    Ok(rewritten.seal(stored))
}

/// Reads, checks and writes the records. After an invalid record, the others are only checked, so that the error lists all invalid ones.
fn rewrite(
    records: &mut Records<'_>,
    checker: &mut RecordChecker<'_>,
    rewriter: &mut Rewriter,
) -> Result<(), InvalidBatch> {
    let mut index = 0;
    while let Some(record) = records.next_record() {
        let record = record.map_err(invalid_records)?;
        checker.unpacked_record(index, &record)?;
        if checker.is_valid() {
            rewriter.append(checker.info(), &record);
        }
        index += 1;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
