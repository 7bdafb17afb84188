//! Finds the committed offsets in a restored partition of `__consumer_offsets`, and those that lie beyond the restored records.

use crate::group::schema::{CommittedOffset, Record};
use crate::record::{BatchBuilder, BatchView, DECOMPRESSED_BYTES_MAX, EndMarker, Malformed, TransactionEnd};
use crate::runtime::shard::LogRecord;
use crate::types::{GroupId, Offset, ProducerId, TimestampMs, TopicPartition};
use std::collections::HashMap;

/// Each with the position of its batch.
type Offsets = HashMap<(GroupId, TopicPartition), (Offset, Option<CommittedOffset>)>;

#[derive(Default)]
pub struct RestoredOffsets {
    committed: Offsets,
    pending: HashMap<ProducerId, Offsets>,
}

impl RestoredOffsets {
    /// Applies the next batch.
    pub fn apply(&mut self, batch: &BatchView<'_>) -> Result<(), Malformed> {
        let info = batch.info();
        if info.attributes.is_control() {
            let is_commit = EndMarker::read(batch)?.is_some_and(|marker| marker.end == TransactionEnd::Commit);
            let mut ended = self.pending.remove(&info.producer_id).filter(|_| is_commit).unwrap_or_default();
            ended.retain(|key, (position, _)| self.committed.get(key).is_none_or(|(other, _)| other < position));
            self.committed.extend(ended);
            return Ok(());
        }
        let is_pending = info.attributes.is_transactional();
        let offsets = if is_pending { self.pending.entry(info.producer_id).or_default() } else { &mut self.committed };
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        while let Some(record) = records.next_record() {
            let record = record?;
            if let Ok(Some(Record::Offset { group, topic, partition, committed })) =
                Record::read(record.key.unwrap_or_default(), record.value)
            {
                offsets.insert((group, TopicPartition { topic, partition }), (info.base_offset, committed));
            }
        }
        Ok(())
    }

    /// All offsets that are committed.
    pub fn into_committed(self) -> impl Iterator<Item = (GroupId, TopicPartition, CommittedOffset)> {
        self.committed.into_iter().filter_map(|((group, name), (_, committed))| Some((group, name, committed?)))
    }

    /// A batch for each offset beyond the end of its partition, which commits that end.
    pub fn corrections(self, end_of: impl Fn(&TopicPartition) -> Option<Offset>, now: TimestampMs) -> Vec<Vec<u8>> {
        let corrections = self.into_committed().filter_map(|(group, name, committed)| {
            let offset = end_of(&name).unwrap_or(Offset::ZERO);
            let committed = Some((committed.offset > offset).then(|| committed.lowered_to(offset))?);
            let record = Record::Offset { group, topic: name.topic, partition: name.partition, committed };
            let mut batch = BatchBuilder::new(Offset::ZERO);
            batch.append(now, Some(&record.key()), record.value().as_deref(), &[]);
            Some(batch.build().to_vec())
        });
        corrections.collect()
    }
}
