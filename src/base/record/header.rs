//! The header of a batch: parsing, the CRC, and changes for the log.
//!
//! Invariant: a [`BatchInfo`] may come from the header alone. Its values are unverified until the CRC of the whole batch was checked.

use super::compression::Compression;
use super::malformed::Malformed;
use crate::types::TimestampType;
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use std::borrow::Cow;
use std::ops::Range;

/// The size of a header.
pub const HEADER_BYTES: usize = 61;

/// The size of the base offset and the length, which the length does not include.
const BEFORE_LENGTH_BYTES: usize = 12;
const BASE_OFFSET: Range<usize> = 0..8;
const LENGTH: Range<usize> = 8..12;
const LEADER_EPOCH: Range<usize> = 12..16;
const MAGIC: usize = 16;
const CRC: Range<usize> = 17..21;
/// Where the bytes begin that the CRC covers.
pub(super) const CRC_COVERS: usize = 21;
const ATTRIBUTES: Range<usize> = 21..23;
const MAX_TIMESTAMP: Range<usize> = 35..43;

/// The attributes of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attributes(pub i16);

impl Attributes {
    pub(super) const LOG_APPEND_TIME: i16 = 1 << 3;
    pub(super) const TRANSACTIONAL: i16 = 1 << 4;
    pub(super) const CONTROL: i16 = 1 << 5;
    pub(super) const DELETE_HORIZON: i16 = 1 << 6;

    /// The codec of the records.
    ///
    /// # Errors
    /// [`Malformed::Codec`] for the unassigned numbers 5 to 7.
    pub fn compression(self) -> Result<Compression, Malformed> {
        let id = (self.0 & 0b111) as u8;
        Compression::from_id(id).ok_or(Malformed::Codec(id))
    }

    /// Whether the records have a codec, which may be unknown.
    pub fn is_compressed(self) -> bool {
        self.0 & 0b111 != 0
    }

    /// Whether the timestamps are those of the producer or of the append.
    pub fn timestamp_type(self) -> TimestampType {
        if self.0 & Self::LOG_APPEND_TIME != 0 { TimestampType::LogAppendTime } else { TimestampType::CreateTime }
    }

    /// Whether the batch belongs to a transaction.
    pub fn is_transactional(self) -> bool {
        self.0 & Self::TRANSACTIONAL != 0
    }

    /// Whether it is a control batch, such as a transaction marker. Only brokers write them.
    pub fn is_control(self) -> bool {
        self.0 & Self::CONTROL != 0
    }

    /// Whether the base timestamp is the time from which tombstones may be removed (KIP-534). Only the log cleaner sets this.
    pub fn has_delete_horizon(self) -> bool {
        self.0 & Self::DELETE_HORIZON != 0
    }
}

/// The fields of a batch's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchInfo {
    /// The offset of the first record when the batch was written.
    pub base_offset: Offset,
    /// The size of the whole batch, including the 12 bytes that the length field does not count.
    pub size_bytes: u32,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// The CRC-32C of the bytes from the attributes to the end.
    pub crc: u32,
    /// Codec, timestamp type and flags.
    pub attributes: Attributes,
    /// The offset of the last record, relative to the base offset. Compaction does not change it.
    pub last_offset_delta: i32,
    /// The base of the records' timestamp deltas.
    pub base_timestamp: TimestampMs,
    /// The largest timestamp of a record, or with `LogAppendTime` the time of the append.
    pub max_timestamp: TimestampMs,
    /// The id of the idempotent producer, or `NONE`.
    pub producer_id: ProducerId,
    /// The producer epoch.
    pub producer_epoch: ProducerEpoch,
    /// The sequence of the first record.
    pub base_sequence: Sequence,
    /// The number of records.
    pub record_count: i32,
}

impl BatchInfo {
    /// Parses a header. The records need not be available.
    ///
    /// # Errors
    /// There are fewer than 61 bytes, the length is too small for a batch, or the magic is not 2.
    #[inline]
    pub fn parse_header(bytes: &[u8]) -> Result<BatchInfo, Malformed> {
        let header: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or(Malformed::HeaderTruncated(bytes.len()))?;
        let length = i32::from_be_bytes(field(header, LENGTH.start));
        let magic = i8::from_be_bytes(field(header, MAGIC));
        if length < (HEADER_BYTES - BEFORE_LENGTH_BYTES) as i32 {
            return Err(Malformed::Length(length));
        }
        if magic != 2 {
            return Err(Malformed::Magic(magic));
        }
        Ok(BatchInfo {
            base_offset: Offset(i64::from_be_bytes(field(header, BASE_OFFSET.start))),
            size_bytes: length as u32 + BEFORE_LENGTH_BYTES as u32,
            leader_epoch: LeaderEpoch(i32::from_be_bytes(field(header, LEADER_EPOCH.start))),
            crc: u32::from_be_bytes(field(header, CRC.start)),
            attributes: Attributes(i16::from_be_bytes(field(header, ATTRIBUTES.start))),
            last_offset_delta: i32::from_be_bytes(field(header, 23)),
            base_timestamp: TimestampMs(i64::from_be_bytes(field(header, 27))),
            max_timestamp: TimestampMs(i64::from_be_bytes(field(header, MAX_TIMESTAMP.start))),
            producer_id: ProducerId(i64::from_be_bytes(field(header, 43))),
            producer_epoch: ProducerEpoch(i16::from_be_bytes(field(header, 51))),
            base_sequence: Sequence(i32::from_be_bytes(field(header, 53))),
            record_count: i32::from_be_bytes(field(header, 57)),
        })
    }

    /// Encodes the header.
    pub fn to_header(self) -> [u8; HEADER_BYTES] {
        let mut header = [0; HEADER_BYTES];
        let mut put = |at: usize, bytes: &[u8]| header[at..at + bytes.len()].copy_from_slice(bytes);
        put(BASE_OFFSET.start, &self.base_offset.0.to_be_bytes());
        put(LENGTH.start, &(self.size_bytes - BEFORE_LENGTH_BYTES as u32).to_be_bytes());
        put(LEADER_EPOCH.start, &self.leader_epoch.0.to_be_bytes());
        put(MAGIC, &[2]);
        put(CRC.start, &self.crc.to_be_bytes());
        put(ATTRIBUTES.start, &self.attributes.0.to_be_bytes());
        put(23, &self.last_offset_delta.to_be_bytes());
        put(27, &self.base_timestamp.0.to_be_bytes());
        put(MAX_TIMESTAMP.start, &self.max_timestamp.0.to_be_bytes());
        put(43, &self.producer_id.0.to_be_bytes());
        put(51, &self.producer_epoch.0.to_be_bytes());
        put(53, &self.base_sequence.0.to_be_bytes());
        put(57, &self.record_count.to_be_bytes());
        header
    }

    /// The offset of the last record when the batch was written. Saturates if the header is invalid.
    pub fn last_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(self.last_offset_delta.into()))
    }

    /// The offset after the batch.
    pub fn next_offset(&self) -> Offset {
        Offset(self.last_offset().0.saturating_add(1))
    }

    /// The sequence of the last record, or `NONE` without a base sequence.
    pub fn last_sequence(&self) -> Sequence {
        if self.base_sequence.0 < 0 {
            return Sequence::NONE;
        }
        self.base_sequence.plus(self.last_offset_delta.max(0))
    }

    /// Whether an idempotent or transactional producer sent it.
    pub fn is_idempotent(&self) -> bool {
        self.producer_id > ProducerId::NONE
    }

    /// Whether the batch begins a transaction if its producer has none open. A batch that compaction has emptied does not: its transaction
    /// has ended, and earlier releases may have removed the marker.
    #[inline]
    pub fn can_begin_transaction(&self) -> bool {
        self.attributes.is_transactional() && !self.attributes.is_control() && self.record_count > 0
    }
}

fn field<const N: usize>(header: &[u8; HEADER_BYTES], at: usize) -> [u8; N] {
    header[at..at + N].try_into().expect("every field lies within the header")
}

/// Appends the header of `batch` to `headers` as the log stores it. Sets the base offset and the leader epoch, which the CRC does not
/// cover. With an `append_time`, also sets the `LogAppendTime` flag, the max timestamp and a new CRC
/// (`DefaultRecordBatch.setMaxTimestamp`).
///
/// # Panics
/// `batch` is not a whole batch, as [`validate_produced`](super::validate_produced) or a [`BatchView`](super::BatchView) returns it.
#[inline(always)]
pub fn stamp(
    headers: &mut Vec<u8>,
    batch: &[u8],
    base_offset: Offset,
    leader_epoch: LeaderEpoch,
    append_time: Option<TimestampMs>,
) {
    let at = headers.len();
    headers.extend_from_slice(&batch[..HEADER_BYTES]);
    let header: &mut [u8; HEADER_BYTES] = headers[at..].first_chunk_mut().expect("it was just appended");
    header[BASE_OFFSET].copy_from_slice(&base_offset.0.to_be_bytes());
    header[LEADER_EPOCH].copy_from_slice(&leader_epoch.0.to_be_bytes());
    if let Some(time) = append_time {
        let attributes = i16::from_be_bytes(field(header, ATTRIBUTES.start)) | Attributes::LOG_APPEND_TIME;
        header[ATTRIBUTES].copy_from_slice(&attributes.to_be_bytes());
        header[MAX_TIMESTAMP].copy_from_slice(&time.0.to_be_bytes());
        let size = BEFORE_LENGTH_BYTES + u32::from_be_bytes(field(header, LENGTH.start)) as usize;
        let crc = crc_of(header, &batch[HEADER_BYTES..size]);
        header[CRC].copy_from_slice(&crc.to_be_bytes());
    }
}

/// The batch that `info`, the result of [`validate_produced`](super::validate_produced), describes: `bytes` themselves, or a copy with a
/// corrected max timestamp.
pub fn corrected<'a>(bytes: &'a [u8], info: &BatchInfo) -> Cow<'a, [u8]> {
    if bytes[MAX_TIMESTAMP] == info.max_timestamp.0.to_be_bytes() {
        return Cow::Borrowed(bytes);
    }
    let mut copy = bytes.to_vec();
    copy[MAX_TIMESTAMP].copy_from_slice(&info.max_timestamp.0.to_be_bytes());
    copy[CRC].copy_from_slice(&info.crc.to_be_bytes());
    Cow::Owned(copy)
}

/// The CRC of a batch with this header and payload.
pub(super) fn crc_of(header: &[u8; HEADER_BYTES], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&header[CRC_COVERS..]), payload)
}
