//! Validates a batch that a client produced, in the order of Kafka's checks and with its errors (`ProduceRequest.validateRecords`,
//! `UnifiedLog.analyzeAndValidateRecords`, `LogValidator`).
//!
//! Invariants: the input is exactly one batch, with a correct CRC and as many records as its header says, numbered 0, 1, 2, … The returned
//! max timestamp is that of the records. If the producer's is wrong, it is corrected, as in Kafka ([`corrected`](super::corrected)). For a
//! compressed batch, only the header and the framing are checked, unless the header is implausible, or [`Strictness::Full`] or a setting of
//! the topic needs its records.
//!
//! Differences from Apache Kafka 4.3.0, found by sending it each of these batches:
//! * an incomplete batch after the first one is INVALID_RECORD. Kafka ignores it, or returns CORRUPT_MESSAGE if it is long enough for a
//!   header;
//! * an unknown codec is UNSUPPORTED_COMPRESSION_TYPE, and records that Java cannot decompress are INVALID_RECORD. Kafka returns
//!   UNKNOWN_SERVER_ERROR;
//! * offset deltas other than 0, 1, 2, … are INVALID_RECORD. Kafka stores them in an uncompressed batch and returns UNKNOWN_SERVER_ERROR
//!   for a compressed one;
//! * the `LogAppendTime` flag is always INVALID_TIMESTAMP. Kafka clears it if the topic uses `CreateTime`;
//! * a delete horizon, a negative producer epoch, and a transaction without a producer are INVALID_RECORD. Kafka accepts the first two, and
//!   returns an authorization error for the last.
//!
//! As in Kafka, attribute bits without a meaning are accepted, and so is any sequence or epoch without a producer id.

use super::header::crc_of;
use super::records::{LENGTH, split_record};
use super::{BatchInfo, BatchView, Compression, DECOMPRESSED_BYTES_MAX, Malformed, RecordView};
use crate::types::TimestampType;
use crate::types::{Offset, TimestampMs, TopicPartition};
use std::time::Duration;

/// The rules for the batches of a topic.
#[derive(Clone, Copy, Debug)]
pub struct Rules<'a> {
    /// `max.message.bytes`.
    pub message_bytes_max: u32,
    /// `max.decompressed.message.bytes`, if it is set. All batches are then decompressed.
    pub record_bytes_max: Option<u32>,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max: Duration,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max: Duration,
    /// The current time.
    pub now: TimestampMs,
    /// How thoroughly compressed batches are checked.
    pub strictness: Strictness,
    /// The partition, if its log is compacted. All records must then have keys, and all batches are decompressed.
    pub compacted: Option<&'a TopicPartition>,
    /// Sees each record, for the contract of a topic. All batches are then decompressed.
    pub observer: Option<&'a dyn RecordObserver>,
}

/// Looks at the records of a batch while that is validated, so that it is decompressed only once.
pub trait RecordObserver: std::fmt::Debug {
    /// `index` is the position of the record in its batch.
    fn observe(&self, index: i32, record: &RecordView<'_>);
}

/// How thoroughly compressed batches are checked. All records of uncompressed ones are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// Only the header and the framing, unless the max timestamp is implausible or a timestamp may be out of range.
    Header,
    /// All records, decompressed up to `DECOMPRESSED_BYTES_MAX`.
    Full,
}

/// Why a batch is rejected, with a variant for each error of Kafka.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBatch {
    /// CORRUPT_MESSAGE: the batch was damaged on its way. Clients retry.
    #[error("{0}")]
    CorruptMessage(String),
    /// INVALID_RECORD: the producer has violated a rule.
    #[error("{message}")]
    InvalidRecord {
        /// The error message.
        message: String,
        /// The invalid records, if the error concerns individual ones (KIP-467).
        records: Vec<RecordError>,
    },
    /// INVALID_TIMESTAMP.
    #[error("{message}")]
    InvalidTimestamp {
        /// The error message.
        message: String,
        /// The invalid records (KIP-467); empty if only the header of a compressed batch was checked.
        records: Vec<RecordError>,
    },
    /// MESSAGE_TOO_LARGE.
    #[error("The record batch size is {size_bytes} bytes which exceeds the maximum configured value of {bytes_max}.")]
    MessageTooLarge {
        /// The size of the whole batch.
        size_bytes: u32,
        /// The limit.
        bytes_max: u32,
    },
    /// MESSAGE_TOO_LARGE: the batch is too large after its recompression by the broker.
    #[error("the recompressed batch has {size_bytes} bytes, which exceeds the maximum configured size of {bytes_max}")]
    RecompressedTooLarge {
        /// The size of the whole recompressed batch.
        size_bytes: u64,
        /// The limit.
        bytes_max: u32,
    },
    /// MESSAGE_TOO_LARGE: the decompressed records exceed the broker's limit. Java's producer then splits the batch.
    #[error("{0}")]
    DecompressedTooLarge(String),
    /// UNSUPPORTED_COMPRESSION_TYPE.
    #[error("Unknown compression type id: {0}")]
    UnsupportedCompressionType(u8),
}

impl InvalidBatch {
    /// The invalid records, for the response to the producer.
    pub fn records(&self) -> &[RecordError] {
        match self {
            InvalidBatch::InvalidRecord { records, .. } | InvalidBatch::InvalidTimestamp { records, .. } => records,
            InvalidBatch::CorruptMessage(_)
            | InvalidBatch::MessageTooLarge { .. }
            | InvalidBatch::RecompressedTooLarge { .. }
            | InvalidBatch::DecompressedTooLarge(_)
            | InvalidBatch::UnsupportedCompressionType(_) => &[],
        }
    }

    /// Whether the batch is invalid because a record for a compacted topic has no key. Kafka has no error code for that.
    pub fn lacks_key(&self) -> bool {
        matches!(self, InvalidBatch::InvalidRecord { records, .. } if records.iter().any(|record| record.fault == RecordFault::MissingKey))
    }
}

/// A record for which the broker rejects a batch (KIP-467).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// The record's index in the batch.
    pub index: i32,
    /// What is wrong with it.
    pub message: String,
    fault: RecordFault,
}

/// The kind of a [`RecordError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RecordFault {
    Malformed,
    MissingKey,
    Timestamp,
}

/// The minimum length of a record in Kafka's oldest format.
const RECORD_OVERHEAD_BYTES: i32 = 14;

/// How many invalid records an error lists. Kafka lists all of them, but for a batch with a million one-byte records, that would be a
/// response of a hundred megabytes.
const RECORD_ERRORS_MAX: usize = 100;

/// Validates a batch that a client sent for a partition. Returns its header, with the max timestamp and the CRC that the stored batch must
/// have.
///
/// # Errors
/// The first violated rule. For missing keys and timestamps out of range, up to 100 records.
#[inline(always)]
pub fn validate_produced(bytes: &[u8], rules: &Rules<'_>) -> Result<BatchInfo, InvalidBatch> {
    let parsed = BatchView::parse(bytes);
    let batch = check_batch(bytes, &parsed, rules)?;
    let max_timestamp = check_records(batch, rules)?;
    let mut info = *batch.info();
    if let Some(max_timestamp) = max_timestamp.filter(|max| *max != info.max_timestamp)
        && rules.timestamp_type == TimestampType::CreateTime
    {
        info.max_timestamp = max_timestamp;
        info.crc = crc_of(&info.to_header(), batch.payload());
    }
    Ok(info)
}

/// Checks everything except the records. `parsed` is the result of [`BatchView::parse`] for `bytes`.
#[inline(always)]
pub(super) fn check_batch<'p, 'a>(
    bytes: &[u8],
    parsed: &'p Result<BatchView<'a>, Malformed>,
    rules: &Rules<'_>,
) -> Result<&'p BatchView<'a>, InvalidBatch> {
    let batch = only_batch(bytes, parsed)?;
    let info = batch.info();
    if info.base_offset != Offset::ZERO {
        let message = format!("The baseOffset of the record batch should be 0, but it is {}", info.base_offset);
        return Err(invalid(message));
    }
    if info.size_bytes > rules.message_bytes_max {
        let bytes_max = rules.message_bytes_max;
        return Err(InvalidBatch::MessageTooLarge { size_bytes: info.size_bytes, bytes_max });
    }
    if !batch.verify_crc() {
        let crc = info.crc;
        return Err(InvalidBatch::CorruptMessage(format!("Record is corrupt (stored crc = {crc})")));
    }
    check_header(info)?;
    Ok(batch)
}

#[cold]
fn invalid(message: impl Into<String>) -> InvalidBatch {
    InvalidBatch::InvalidRecord { message: message.into(), records: Vec::new() }
}

/// The error for a malformed record in a batch with a correct CRC. It is not CORRUPT_MESSAGE, because the client would retry indefinitely.
#[cold]
pub(super) fn invalid_records(malformed: Malformed) -> InvalidBatch {
    let message = malformed.to_string();
    if let Malformed::DecompressedTooLarge(_) = malformed {
        return InvalidBatch::DecompressedTooLarge(message);
    }
    let records = match malformed {
        Malformed::Record { index, fault } => {
            vec![RecordError { index, message: fault.into(), fault: RecordFault::Malformed }]
        }
        _ => Vec::new(),
    };
    InvalidBatch::InvalidRecord { message, records }
}

/// Checks that the bytes are a single batch, as a produce request requires for each partition.
#[inline(always)]
fn only_batch<'p, 'a>(
    bytes: &[u8],
    parsed: &'p Result<BatchView<'a>, Malformed>,
) -> Result<&'p BatchView<'a>, InvalidBatch> {
    check_frame(bytes)?;
    if let Some(&magic @ (0 | 1)) = bytes.get(16) {
        let message = "Produce requests are only allowed to contain record batches with magic version 2";
        return Err(invalid(format!("{message}, not {magic}")));
    }
    match parsed {
        Ok(batch) if batch.bytes().len() == bytes.len() => Ok(batch),
        Ok(_) => Err(invalid("Produce requests are only allowed to contain exactly one record batch per partition")),
        Err(Malformed::HeaderTruncated(_) | Malformed::Truncated { .. }) => {
            Err(invalid("Produce requests must have at least one record batch per partition"))
        }
        Err(malformed) => Err(InvalidBatch::CorruptMessage(malformed.to_string())),
    }
}

/// Kafka's checks before it parses a batch (`ByteBufferLogInputStream.nextBatchSize`).
#[inline]
fn check_frame(bytes: &[u8]) -> Result<(), InvalidBatch> {
    let field = |at: usize| bytes.get(at..).and_then(|rest| rest.first_chunk::<4>()).copied().map(i32::from_be_bytes);
    if let Some(length) = field(8).filter(|length| *length < RECORD_OVERHEAD_BYTES) {
        let message =
            format!("Record size {length} is less than the minimum record overhead ({RECORD_OVERHEAD_BYTES})");
        return Err(InvalidBatch::CorruptMessage(message));
    }
    match bytes.get(16).map(|magic| *magic as i8) {
        None | Some(0..=2) => Ok(()),
        Some(magic) => Err(InvalidBatch::CorruptMessage(format!("Invalid magic found in record: {magic}"))),
    }
}

/// Checks the header as `LogValidator.validateBatch` does, and rejects attributes that only brokers may set.
#[inline(always)]
fn check_header(info: &BatchInfo) -> Result<(), InvalidBatch> {
    let (count, last) = (info.record_count, info.last_offset_delta);
    if last < 0 {
        return Err(invalid(format!("Batch has an invalid offset range: [0, {last}]")));
    }
    if count <= 0 {
        return Err(invalid(format!("Invalid reported count for record batch: {count}")));
    }
    if count - 1 != last {
        return Err(invalid(format!("Inconsistent batch offset range [0, {last}] and count of records {count}")));
    }
    if info.attributes.is_control() {
        return Err(invalid("Clients are not allowed to write control records"));
    }
    if info.attributes.has_delete_horizon() {
        return Err(invalid("Clients are not allowed to set a delete horizon"));
    }
    let (id, epoch, sequence) = (info.producer_id, info.producer_epoch, info.base_sequence);
    if info.is_idempotent() && sequence.0 < 0 {
        return Err(invalid(format!("Invalid sequence number {sequence} in record batch with producerId {id}")));
    }
    if info.is_idempotent() && epoch.0 < 0 {
        return Err(invalid(format!("Invalid epoch {epoch} in record batch with producerId {id}")));
    }
    if info.attributes.is_transactional() && !info.is_idempotent() {
        return Err(invalid("Transactional record batch without a producerId"));
    }
    if info.attributes.timestamp_type() == TimestampType::LogAppendTime {
        let message = "Invalid timestamp type: Producer should not set timestamp type to LogAppendTime.".into();
        return Err(InvalidBatch::InvalidTimestamp { message, records: Vec::new() });
    }
    Ok(())
}

/// Checks the records, if the rules demand it, and returns their largest timestamp.
#[inline]
fn check_records(batch: &BatchView<'_>, rules: &Rules<'_>) -> Result<Option<TimestampMs>, InvalidBatch> {
    let info = batch.info();
    let codec = match info.attributes.compression() {
        Ok(codec) => codec,
        Err(_) => return Err(InvalidBatch::UnsupportedCompressionType((info.attributes.0 & 0b111) as u8)),
    };
    let mut checker = RecordChecker::new(info, rules);
    check_payload(batch)?;
    batch.check_framing().map_err(|error| invalid(error.to_string()))?;
    match (codec, rules.strictness) {
        _ if rules.observer.is_some() => checker.unpacked(batch)?,
        (Compression::None, _) => checker.plain(batch.payload())?,
        (_, Strictness::Header)
            if rules.compacted.is_none()
                && rules.record_bytes_max.is_none()
                && (rules.timestamp_type == TimestampType::LogAppendTime || is_plausible(info, rules.now))
                && checker.bounds.hold_up_to(info.max_timestamp) =>
        {
            return Ok(None);
        }
        _ => checker.unpacked(batch)?,
    }
    checker.finish().map(Some)
}

/// Whether the max timestamp fits the rest of the header and the clock. Clients take the base timestamp from the first record.
fn is_plausible(info: &BatchInfo, now: TimestampMs) -> bool {
    let fits_header = !info.needs_dating() && (info.record_count > 1 || info.max_timestamp == info.base_timestamp);
    fits_header && !info.may_hide_recent_records(now)
}

pub(super) fn check_payload(batch: &BatchView<'_>) -> Result<(), InvalidBatch> {
    match batch.payload() {
        [] => Err(invalid("Incorrect declared batch size, premature EOF reached")),
        _ => Ok(()),
    }
}

/// Checks the records of a batch one by one.
pub(super) struct RecordChecker<'a> {
    info: &'a BatchInfo,
    bounds: TimestampBounds,
    compacted: Option<&'a TopicPartition>,
    observer: Option<&'a dyn RecordObserver>,
    record_bytes_max: Option<u32>,
    max: TimestampMs,
    /// The first invalid records.
    errors: Vec<RecordError>,
    error_count: usize,
    has_invalid_timestamp: bool,
}

impl<'a> RecordChecker<'a> {
    #[inline]
    pub(super) fn new(info: &'a BatchInfo, rules: &Rules<'a>) -> RecordChecker<'a> {
        RecordChecker {
            info,
            bounds: TimestampBounds::new(rules),
            compacted: rules.compacted,
            observer: rules.observer,
            record_bytes_max: rules.record_bytes_max,
            max: TimestampMs::NONE,
            errors: Vec::new(),
            error_count: 0,
            has_invalid_timestamp: false,
        }
    }

    pub(super) fn info(&self) -> &'a BatchInfo {
        self.info
    }

    pub(super) fn is_valid(&self) -> bool {
        self.errors.is_empty()
    }

    /// The largest timestamp of the checked records, or the error for the invalid ones.
    #[inline]
    pub(super) fn finish(&mut self) -> Result<TimestampMs, InvalidBatch> {
        if self.errors.is_empty() { Ok(self.max) } else { Err(self.reject()) }
    }

    #[cold]
    fn reject(&mut self) -> InvalidBatch {
        let (rejected, records) = ("One or more records have been rejected due to", std::mem::take(&mut self.errors));
        if self.has_invalid_timestamp {
            return InvalidBatch::InvalidTimestamp { message: format!("{rejected} invalid timestamp"), records };
        }
        // In Java's notation.
        let print =
            |error: &RecordError| format!("RecordError(batchIndex={}, message='{}')", error.index, error.message);
        let first: Vec<String> = records.iter().take(3).map(print).collect();
        let message = format!(
            "{rejected} {} record errors in total, and only showing the first three errors at most: [{}]",
            self.error_count,
            first.join(", ")
        );
        InvalidBatch::InvalidRecord { message, records }
    }

    #[inline]
    fn plain(&mut self, payload: &[u8]) -> Result<(), InvalidBatch> {
        let mut rest = payload;
        for index in 0..self.info.record_count {
            let (body, after) =
                split_record(rest).ok_or_else(|| invalid_records(Malformed::Record { index, fault: LENGTH }))?;
            match &RecordView::parse(body) {
                Ok(record) => self.record(index, record)?,
                Err(fault) => return Err(invalid_records(Malformed::Record { index, fault })),
            }
            rest = after;
        }
        if rest.is_empty() { Ok(()) } else { Err(invalid_records(Malformed::TrailingBytes(self.info.record_count))) }
    }

    fn unpacked(&mut self, batch: &BatchView<'_>) -> Result<(), InvalidBatch> {
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(invalid_records)?;
        let mut index = 0;
        while let Some(record) = records.next_record() {
            self.unpacked_record(index, &record.map_err(invalid_records)?)?;
            index += 1;
        }
        Ok(())
    }

    /// Checks a record of a batch that may be compressed.
    pub(super) fn unpacked_record(&mut self, index: i32, record: &RecordView<'_>) -> Result<(), InvalidBatch> {
        let limit = self.record_bytes_max.filter(|_| self.info.attributes.compression() != Ok(Compression::None));
        if let Some((bytes, most)) =
            limit.map(|most| (record.body_bytes(), most)).filter(|(bytes, most)| *bytes > *most as usize)
        {
            return Err(invalid(format!(
                "Invalid record size: {bytes} exceeds the configured maximum record size of {most}."
            )));
        }
        self.record(index, record)?;
        self.observer.inspect(|observer| observer.observe(index, record));
        Ok(())
    }

    #[inline(always)]
    fn record(&mut self, index: i32, record: &RecordView<'_>) -> Result<(), InvalidBatch> {
        if record.offset_delta != index {
            let fault = "its offset delta does not match its position in the batch";
            return Err(invalid_records(Malformed::Record { index, fault }));
        }
        let timestamp = record.timestamp(self.info);
        self.max = self.max.max(timestamp);
        if let Some(topic_partition) = self.compacted.filter(|_| record.key.is_none()) {
            self.add_error(index, RecordFault::MissingKey, || {
                format!("Compacted topic cannot accept message without key in topic partition {topic_partition}")
            });
        } else if !self.bounds.hold(timestamp) {
            self.has_invalid_timestamp = true;
            let bounds = self.bounds;
            self.add_error(index, RecordFault::Timestamp, || {
                bounds.describe(&format!("{timestamp} of message with offset {index}"))
            });
        }
        Ok(())
    }

    #[cold]
    fn add_error(&mut self, index: i32, fault: RecordFault, message: impl FnOnce() -> String) {
        self.error_count += 1;
        if self.errors.len() < RECORD_ERRORS_MAX {
            self.errors.push(RecordError { index, message: message(), fault });
        }
    }
}

/// How far the timestamps of producers may differ from the current time. There is no limit if the broker sets the timestamps.
#[derive(Clone, Copy)]
struct TimestampBounds {
    now: i64,
    limits: Option<(i64, i64)>,
}

impl TimestampBounds {
    fn new(rules: &Rules<'_>) -> TimestampBounds {
        let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
        let limits = match rules.timestamp_type {
            TimestampType::LogAppendTime => None,
            TimestampType::CreateTime => Some((ms(rules.timestamp_before_max), ms(rules.timestamp_after_max))),
        };
        TimestampBounds { now: rules.now.0, limits }
    }

    /// The difference wraps as in Java, so that timestamps near the ends of the range are always out of bounds.
    #[inline]
    fn hold(&self, timestamp: TimestampMs) -> bool {
        let Some((before, after)) = self.limits else {
            return true;
        };
        let age = self.now.wrapping_sub(timestamp.0);
        timestamp == TimestampMs::NONE || (age <= before && age >= -after)
    }

    /// Whether all earlier timestamps are allowed too. A header does not have the earliest one of its batch.
    fn hold_up_to(&self, largest: TimestampMs) -> bool {
        self.limits.is_none_or(|(before, _)| before >= self.now) && self.hold(largest)
    }

    fn describe(&self, timestamp: &str) -> String {
        let (before, after) = self.limits.unwrap_or((i64::MAX, i64::MAX));
        let (from, to) = (self.now.saturating_sub(before), self.now.saturating_add(after));
        format!("Timestamp {timestamp} is out of range. The timestamp should be within [{from}, {to}]")
    }
}

#[cfg(test)]
mod tests;
