//! Copies of records, for a reader that needs those of a compressed batch several times.

use super::records::{Headers, RecordView};
use std::ops::Range;

/// Records in one buffer, each found by its position.
#[derive(Debug, Default)]
pub struct KeptRecords {
    bytes: Vec<u8>,
    records: Vec<Kept>,
}

#[derive(Debug)]
struct Kept {
    offset_delta: i32,
    timestamp_delta: i64,
    key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    headers: Range<usize>,
    header_count: u32,
}

impl KeptRecords {
    /// Adds a copy of a record.
    pub fn push(&mut self, record: &RecordView<'_>) {
        let mut copy = |field: &[u8]| {
            self.bytes.extend_from_slice(field);
            self.bytes.len() - field.len()..self.bytes.len()
        };
        self.records.push(Kept {
            offset_delta: record.offset_delta,
            timestamp_delta: record.timestamp_delta,
            key: record.key.map(&mut copy),
            value: record.value.map(&mut copy),
            headers: copy(record.headers.rest),
            header_count: record.headers.count,
        });
    }

    /// The record that was added at this position.
    pub fn get(&self, position: usize) -> Option<RecordView<'_>> {
        let kept = self.records.get(position)?;
        let field = |range: &Range<usize>| &self.bytes[range.clone()];
        Some(RecordView {
            offset_delta: kept.offset_delta,
            timestamp_delta: kept.timestamp_delta,
            key: kept.key.as_ref().map(field),
            value: kept.value.as_ref().map(field),
            headers: Headers { rest: field(&kept.headers), count: kept.header_count },
        })
    }

    /// The memory that the copies take.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len() + self.records.len() * size_of::<Kept>()
    }
}
