//! The control batch that ends a transaction in a partition.
//!
//! It has a single record. Key: version (2 bytes), type (2 bytes; 0 for abort, 1 for commit). Value: version (2 bytes), coordinator epoch
//! (4 bytes).
//!
//! Source: Kafka's `EndTransactionMarker`, `ControlRecordType`.

use super::{BatchBuilder, BatchView, DECOMPRESSED_BYTES_MAX, Malformed};
use crate::types::{Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use bytes::Bytes;

const VERSION: i16 = 0;
const ABORT: i16 = 0;
const COMMIT: i16 = 1;

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionEnd {
    /// Committed: consumers see its records.
    Commit,
    /// Aborted: `read_committed` consumers skip its records.
    Abort,
}

/// The marker that ends a producer's transaction in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndMarker {
    /// The producer whose transaction ends.
    pub producer_id: ProducerId,
    /// Its epoch. The marker fences earlier epochs.
    pub producer_epoch: ProducerEpoch,
    /// Whether the transaction was committed or aborted.
    pub end: TransactionEnd,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: i32,
    /// Whether the producer epoch must be higher than that of the transaction's records. Each transaction then has its own epoch, and a
    /// late marker cannot end the next one (KIP-1228). The log does not contain this.
    pub needs_new_epoch: bool,
}

impl EndMarker {
    /// Reads the marker in a batch; `None` if the batch has ordinary records, another type of control record, or was emptied by the log
    /// cleaner.
    ///
    /// # Errors
    /// The record cannot be read.
    pub fn read(batch: &BatchView<'_>) -> Result<Option<EndMarker>, Malformed> {
        let info = batch.info();
        if !info.attributes.is_control() {
            return Ok(None);
        }
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        let Some(record) = records.next_record() else { return Ok(None) };
        let record = record?;
        let number = |bytes: Option<&[u8]>, at: usize| {
            bytes.and_then(|bytes| bytes.get(at..)?.first_chunk().copied()).map(i16::from_be_bytes)
        };
        let end = match number(record.key, 2) {
            Some(ABORT) => TransactionEnd::Abort,
            Some(COMMIT) => TransactionEnd::Commit,
            _ => return Ok(None),
        };
        let epoch = record.value.and_then(|value| value.get(2..)?.first_chunk().copied());
        Ok(Some(EndMarker {
            producer_id: info.producer_id,
            producer_epoch: info.producer_epoch,
            end,
            coordinator_epoch: epoch.map_or(-1, i32::from_be_bytes),
            needs_new_epoch: false,
        }))
    }

    /// Builds the batch.
    pub fn build(&self, now: TimestampMs) -> Bytes {
        let kind = match self.end {
            TransactionEnd::Abort => ABORT,
            TransactionEnd::Commit => COMMIT,
        };
        let key = [VERSION.to_be_bytes(), kind.to_be_bytes()].concat();
        let value = [&VERSION.to_be_bytes()[..], &self.coordinator_epoch.to_be_bytes()].concat();
        let mut batch = BatchBuilder::new(Offset::ZERO)
            .producer(self.producer_id, self.producer_epoch, Sequence::NONE)
            .transactional()
            .control();
        batch.append(now, Some(&key), Some(&value), &[]).build()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_is_read_back_and_has_the_same_bytes_as_kafkas() {
        for (end, kind) in [(TransactionEnd::Abort, 0), (TransactionEnd::Commit, 1)] {
            let marker = EndMarker {
                producer_id: ProducerId(7),
                producer_epoch: ProducerEpoch(3),
                end,
                coordinator_epoch: 9,
                needs_new_epoch: false,
            };
            let bytes = marker.build(TimestampMs(1000));
            let batch = BatchView::parse(&bytes).unwrap();
            assert!(batch.verify_crc());
            assert_eq!(EndMarker::read(&batch), Ok(Some(marker)));
            // `MemoryRecords.withEndTransactionMarker`: length, attributes, times and offset of the record, key, value, headers.
            let record = [32, 0, 0, 0, 8, 0, 0, 0, kind, 12, 0, 0, 0, 0, 0, 9, 0];
            assert_eq!((batch.info().attributes.0, batch.payload()), (0b11_0000, &record[..]));
        }
    }
}
