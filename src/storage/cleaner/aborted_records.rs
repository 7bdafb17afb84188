//! The offsets of aborted records in a log.

use crate::log::Log;
use crate::record::BatchInfo;
use crate::types::{Offset, ProducerId};
use std::collections::HashMap;

/// The offset ranges of aborted transactions, by producer.
#[derive(Debug)]
pub(super) struct AbortedRecords(HashMap<ProducerId, Vec<(Offset, Offset)>>);

impl AbortedRecords {
    pub(super) fn for_log(log: &Log) -> AbortedRecords {
        let mut records: HashMap<_, Vec<_>> = HashMap::new();
        for entry in log.aborted.entries().iter() {
            records.entry(entry.producer_id).or_default().push((entry.first, entry.last));
        }
        AbortedRecords(records)
    }

    /// Whether fetches still list the transaction of this marker as aborted.
    pub(super) fn end_at(&self, marker: &BatchInfo) -> bool {
        let ranges = self.0.get(&marker.producer_id);
        ranges.is_some_and(|ranges| ranges.binary_search_by_key(&marker.base_offset, |(_, last)| *last).is_ok())
    }

    /// Whether the records of a batch were aborted.
    pub(super) fn contain(&self, batch: &BatchInfo) -> bool {
        if !batch.attributes.is_transactional() || batch.attributes.is_control() {
            return false;
        }
        let Some(ranges) = self.0.get(&batch.producer_id) else { return false };
        let next = ranges.partition_point(|(_, last)| *last < batch.base_offset);
        ranges.get(next).is_some_and(|(first, _)| *first <= batch.base_offset)
    }
}
