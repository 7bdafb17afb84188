//! Batches for logs that lose records, or get them back.

use super::header::crc_of;
use super::varint::Cursor;
use super::{Attributes, BatchInfo, BatchView, emptied};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use std::ops::Range;

/// An index spans twice as many offsets.
const FILLER_OFFSETS_MAX: i64 = 1 << 30;

/// Batches without records that cover these offsets. Clients know such batches from compaction.
pub fn fillers(offsets: Range<Offset>, leader_epoch: LeaderEpoch, time: TimestampMs) -> impl Iterator<Item = Vec<u8>> {
    (offsets.start.0..offsets.end.0).step_by(FILLER_OFFSETS_MAX as usize).map(move |base| {
        let info = BatchInfo {
            base_offset: Offset(base),
            size_bytes: 0,
            leader_epoch,
            crc: 0,
            attributes: Attributes(0),
            last_offset_delta: ((offsets.end.0 - base).min(FILLER_OFFSETS_MAX) - 1) as i32,
            base_timestamp: time,
            max_timestamp: time,
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            base_sequence: Sequence::NONE,
            record_count: 0,
        };
        emptied(&info).0
    })
}

/// The same records, outside of any transaction and sequence.
pub fn without_producer(batch: &BatchView<'_>) -> Vec<u8> {
    let mut info = BatchInfo {
        attributes: Attributes(batch.info().attributes.0 & !Attributes::TRANSACTIONAL),
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
        base_sequence: Sequence::NONE,
        ..batch.dated()
    };
    info.crc = crc_of(&info.to_header(), batch.payload());
    [&info.to_header()[..], batch.payload()].concat()
}

/// The size of the record that seems to begin these bytes, with its length. Its attributes, which follow, are always zero.
pub fn record_size(bytes: &[u8]) -> Option<u64> {
    let mut cursor = Cursor::new(bytes);
    let length = u64::try_from(cursor.varint()?).ok().filter(|length| *length > 0)?;
    cursor.rest().starts_with(&[0]).then(|| (bytes.len() - cursor.rest().len()) as u64 + length)
}
