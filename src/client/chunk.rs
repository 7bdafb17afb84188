//! The records of a partition in a Fetch response.
//!
//! Invariants:
//! * control records are skipped, and with [`Isolation::ReadCommitted`] also records of aborted transactions;
//! * the checksum of each batch is verified before any of its records is returned.

use super::{DamagedBatch, Error, Isolation, Partition};
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, EndMarker, Malformed, RecordView, TransactionEnd};
use crate::types::Offset;
use bytes::Bytes;
use kafka_protocol::messages::fetch_response::AbortedTransaction;
use std::collections::HashSet;
use std::ops::ControlFlow;

/// The record batches of a partition from one Fetch response.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// The partition that was read.
    pub partition: Partition,
    /// The offset after the last batch.
    pub next_offset: i64,
    /// The offset that was requested. The first batch can start before it.
    from: i64,
    batches: Bytes,
    aborted: Vec<AbortedTransaction>,
    isolation: Isolation,
}

/// Iterates over complete batches. Brokers can cut off the last one in a response.
fn whole_batches(mut rest: &[u8]) -> impl Iterator<Item = BatchView<'_>> {
    std::iter::from_fn(move || {
        let info = BatchInfo::parse_header(rest).ok()?;
        let (batch, behind) = rest.split_at_checked(info.size_bytes as usize)?;
        rest = behind;
        BatchView::parse(batch).ok()
    })
}

impl Chunk {
    /// Creates a chunk from the batches that a broker returned for a fetch at offset `from`.
    ///
    /// # Errors
    /// No batch is readable, so another fetch would return the same data again.
    pub(super) fn new(
        partition: Partition,
        from: i64,
        batches: Bytes,
        aborted: Vec<AbortedTransaction>,
        isolation: Isolation,
    ) -> Result<Chunk, DamagedBatch> {
        let next_offset = whole_batches(&batches).last().map(|last| last.info().next_offset().0);
        match next_offset.filter(|next| *next > from) {
            Some(next_offset) => Ok(Chunk { partition, next_offset, from, batches, aborted, isolation }),
            None => {
                let fault = match BatchView::parse(&batches) {
                    Err(malformed) => malformed.to_string(),
                    Ok(_) => "the record batch ends before this offset".into(),
                };
                Err(DamagedBatch {
                    partition,
                    offset: from,
                    next_offset: None,
                    fault,
                    is_transactional: false,
                    is_aborted: false,
                })
            }
        }
    }

    /// The leader epoch of its first batch.
    pub fn leader_epoch(&self) -> Option<i32> {
        whole_batches(&self.batches).next().map(|batch| batch.info().leader_epoch.0)
    }

    /// Whether a record with this offset is in the chunk, if it exists.
    pub fn covers(&self, offset: i64) -> bool {
        (self.from..self.next_offset).contains(&offset)
    }

    /// Calls `show` for each record, until it breaks.
    ///
    /// # Errors
    /// A batch is damaged. `show` was called for the records before it.
    pub fn each(
        &self,
        mut show: impl FnMut(Offset, &BatchInfo, &RecordView<'_>) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        self.show_each(&mut show)
    }

    fn show_each(
        &self,
        show: &mut dyn FnMut(Offset, &BatchInfo, &RecordView<'_>) -> ControlFlow<()>,
    ) -> Result<(), Error> {
        let mut aborted = self.aborted.clone();
        aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        let mut undone = HashSet::new();
        for batch in whole_batches(&self.batches) {
            let info = batch.info();
            while aborted.last().is_some_and(|transaction| transaction.first_offset <= info.last_offset().0) {
                undone.extend(aborted.pop().map(|transaction| transaction.producer_id.0));
            }
            let is_undone = info.attributes.is_transactional() && undone.contains(&info.producer_id.0);
            let damaged = |malformed: Malformed| DamagedBatch {
                partition: self.partition.clone(),
                offset: info.base_offset.0.max(self.from),
                next_offset: Some(info.next_offset().0),
                fault: malformed.to_string(),
                is_transactional: info.attributes.is_transactional() && !info.attributes.is_control(),
                is_aborted: is_undone,
            };
            if !batch.verify_crc() {
                return Err(damaged(Malformed::Checksum).into());
            }
            if info.attributes.is_control() {
                let marker = EndMarker::read(&batch).ok().flatten();
                if marker.is_some_and(|marker| marker.end == TransactionEnd::Abort) {
                    undone.remove(&info.producer_id.0);
                }
                continue;
            }
            if self.isolation == Isolation::ReadCommitted && is_undone {
                continue;
            }
            let mut records = batch.records(DECOMPRESSED_BYTES_MAX).map_err(damaged)?;
            while let Some(record) = records.next_record() {
                let record = record.map_err(damaged)?;
                let offset = Offset(info.base_offset.0 + i64::from(record.offset_delta));
                if offset.0 >= self.from && show(offset, info, &record).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::TimestampMs;

    /// Batches of two records each, from offset 0 on.
    fn batches(count: i64) -> Vec<u8> {
        let batch = |at: i64| {
            let (mut builder, value) = (BatchBuilder::new(Offset(at * 2)), format!("value {at}"));
            for _ in 0..2 {
                builder.append(TimestampMs(0), None, Some(value.as_bytes()), &[]);
            }
            builder.build()
        };
        (0..count).flat_map(batch).collect()
    }

    fn chunk(from: i64, batches: Vec<u8>) -> Result<Chunk, DamagedBatch> {
        Chunk::new(("orders".into(), 3), from, batches.into(), Vec::new(), Isolation::ReadCommitted)
    }

    fn offsets(chunk: &Chunk) -> (Vec<i64>, Result<(), Error>) {
        let mut offsets = Vec::new();
        let read = chunk.each(|offset, _, _| {
            offsets.push(offset.0);
            ControlFlow::Continue(())
        });
        (offsets, read)
    }

    #[test]
    fn records_of_a_batch_with_a_wrong_checksum_are_not_returned() {
        assert_eq!(offsets(&chunk(1, batches(3)).unwrap()), (vec![1, 2, 3, 4, 5], Ok(())));
        let mut bytes = batches(3);
        let at = memchr::memmem::find(&bytes, b"value 1").unwrap();
        bytes[at] = b'V';
        let chunk = chunk(1, bytes).unwrap();
        assert_eq!(chunk.next_offset, 6);
        let (shown, read) = offsets(&chunk);
        assert_eq!(shown, [1]);
        let error = read.unwrap_err().to_string();
        assert!(error.starts_with("could not read orders-3 at offset 2: the checksum"), "{error}");
        assert!(error.contains("-p 3 -o 4`"), "{error}");
    }

    #[test]
    fn a_response_without_a_readable_batch_is_an_error() {
        let length = 8..12;
        for (field, value) in [(length.clone(), 1_i32), (length, i32::MAX), (16..17, 0x0100_0000)] {
            let mut bytes = batches(1);
            let width = field.len();
            bytes[field].copy_from_slice(&value.to_be_bytes()[..width]);
            assert_eq!(chunk(1, bytes).unwrap_err().offset, 1);
        }
        assert!(chunk(2, batches(1)).unwrap_err().fault.contains("ends before this offset"));
        let mut bytes = batches(2);
        bytes.truncate(bytes.len() - 1);
        assert_eq!(chunk(0, bytes).unwrap().next_offset, 2, "a batch that is cut off is fetched again");
    }
}
