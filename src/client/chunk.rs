//! The records of a partition in a Fetch response.
//!
//! Invariants:
//! * [`Chunk::each`] skips control records, and with [`Isolation::ReadCommitted`] also records of aborted transactions;
//! * it verifies the checksum of each batch before it returns any of its records.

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

/// A batch of a chunk.
pub struct Batch<'a> {
    chunk: &'a Chunk,
    view: BatchView<'a>,
    /// `None` outside of transactions.
    pub outcome: Option<Outcome>,
    /// Where the next batch starts. If the chunk has that one, its header is used, because this one's may be damaged.
    pub next_offset: i64,
}

/// What has become of the transaction of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Committed,
    Aborted,
    /// It is open, or follows one that is. A read with [`Isolation::ReadUncommitted`] cannot tell more about any transaction.
    Pending,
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
        for batch in self.batches() {
            batch.verify()?;
            if batch.outcome != Some(Outcome::Aborted) && batch.each(&mut show)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// All batches, also markers and those of aborted transactions.
    pub fn batches(&self) -> impl Iterator<Item = Batch<'_>> {
        let mut aborted: Vec<&AbortedTransaction> = self.aborted.iter().collect();
        aborted.sort_by_key(|transaction| std::cmp::Reverse(transaction.first_offset));
        let mut undone = HashSet::new();
        let mut views = whole_batches(&self.batches).peekable();
        std::iter::from_fn(move || {
            let view = views.next()?;
            let info = view.info();
            while let Some(begun) = aborted.pop_if(|transaction| transaction.first_offset <= info.last_offset().0) {
                undone.insert(begun.producer_id.0);
            }
            let outcome = info.attributes.is_transactional().then(|| match self.isolation {
                Isolation::ReadUncommitted => Outcome::Pending,
                Isolation::ReadCommitted if undone.contains(&info.producer_id.0) => Outcome::Aborted,
                Isolation::ReadCommitted => Outcome::Committed,
            });
            let next_offset = views.peek().map_or(info.next_offset(), |next| next.info().base_offset).0;
            let batch = Batch { chunk: self, view, outcome, next_offset };
            if batch.marker() == Some(TransactionEnd::Abort) {
                undone.remove(&batch.info().producer_id.0);
            }
            Some(batch)
        })
    }
}

impl Batch<'_> {
    pub fn info(&self) -> &BatchInfo {
        self.view.info()
    }

    /// How it ends a transaction, if it is a marker.
    pub fn marker(&self) -> Option<TransactionEnd> {
        self.info().attributes.is_control().then(|| Some(EndMarker::read(&self.view).ok()??.end))?
    }

    /// # Errors
    /// Its checksum is wrong.
    pub fn verify(&self) -> Result<(), DamagedBatch> {
        if self.view.verify_crc() { Ok(()) } else { Err(self.damaged(Malformed::Checksum)) }
    }

    /// Calls `show` for each record from the requested offset on, until it breaks. Markers have none. [Verify](Batch::verify) it first.
    ///
    /// # Errors
    /// The records are malformed. `show` was called for those before the fault.
    pub fn each<B>(
        &self,
        mut show: impl FnMut(Offset, &BatchInfo, &RecordView<'_>) -> ControlFlow<B>,
    ) -> Result<ControlFlow<B>, DamagedBatch> {
        let info = self.info();
        if info.attributes.is_control() {
            return Ok(ControlFlow::Continue(()));
        }
        let mut records = self.view.records(DECOMPRESSED_BYTES_MAX).map_err(|fault| self.damaged(fault))?;
        while let Some(record) = records.next_record() {
            let record = record.map_err(|fault| self.damaged(fault))?;
            let offset = Offset(info.base_offset.0 + i64::from(record.offset_delta));
            if offset.0 >= self.chunk.from
                && let ControlFlow::Break(reason) = show(offset, info, &record)
            {
                return Ok(ControlFlow::Break(reason));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn damaged(&self, fault: Malformed) -> DamagedBatch {
        let info = self.info();
        DamagedBatch {
            partition: self.chunk.partition.clone(),
            offset: info.base_offset.0.max(self.chunk.from),
            next_offset: Some(self.next_offset),
            fault: fault.to_string(),
            is_transactional: info.attributes.is_transactional() && !info.attributes.is_control(),
            is_aborted: self.outcome == Some(Outcome::Aborted),
        }
    }
}

impl Outcome {
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Committed => "committed",
            Outcome::Aborted => "aborted",
            Outcome::Pending => "pending",
        }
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
