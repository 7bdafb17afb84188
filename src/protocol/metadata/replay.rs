//! Builds an image of the cluster from the batches of the metadata log.
//!
//! Invariants:
//! * the records of a metadata transaction (KIP-868) take effect when it ends, never while it is open or after it was aborted;
//! * a record that cannot be read or applied ends the replay: the broker would otherwise act on wrong metadata;
//! * an image that was taken between two calls contains whole batches.
//!
//! Source: `MetadataDelta`, `MetadataBatchLoader`.

use super::control::ControlRecord;
use super::records::{InvalidRecord, MetadataRecord, PartitionRecord};
use super::timeline::{BatchEvents, Timeline};
use super::{ClusterImage, Effect, Inconsistent};
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, Malformed};
use crate::types::{BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, TimestampMs, TopicId};
use kafka_protocol::messages::{KRaftVersionRecord, SnapshotHeaderRecord, VotersRecord};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

/// Why the metadata log of the cluster cannot be followed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A record is damaged, or was written by a newer Kafka.
    #[error(
        "could not read the metadata record at offset {offset}: {reason}. If the cluster was upgraded, this version of Klamm does not \
         support its metadata.version: start a newer one"
    )]
    Unreadable {
        /// The record's offset.
        offset: Offset,
        /// What is wrong.
        reason: InvalidRecord,
    },
    /// A record contradicts the image.
    #[error("metadata record at offset {offset} contradicts earlier records: {reason}")]
    Inconsistent {
        /// The record's offset.
        offset: Offset,
        /// What is wrong.
        reason: String,
    },
    /// A batch is damaged.
    #[error("metadata batch at offset {offset} is damaged: {reason}")]
    Damaged {
        /// The batch's offset.
        offset: Offset,
        /// What is wrong.
        reason: String,
    },
}

/// An image of the cluster, with the state that is needed to apply further records.
#[derive(Clone, Debug)]
pub struct Replay {
    image: ClusterImage,
    voters: Vec<BrokerId>,
    voters_record: Option<VotersRecord>,
    ignored: BTreeSet<&'static str>,
    transaction: Option<Vec<(Offset, TimestampMs, MetadataRecord)>>,
    /// Records of partitions that arrived before those with lower numbers: the records of a new topic have no order.
    early: BTreeMap<(TopicId, PartitionIndex), Vec<(TimestampMs, MetadataRecord)>>,
    last_time: TimestampMs,
    is_changed: bool,
    timeline: Timeline,
    /// The events of the batch that is being applied.
    events: BatchEvents,
}

impl Replay {
    /// A replay before the first record.
    pub fn new(cluster_id: ClusterId) -> Replay {
        Replay {
            image: ClusterImage::new(cluster_id),
            voters: Vec::new(),
            voters_record: None,
            ignored: BTreeSet::new(),
            transaction: None,
            early: BTreeMap::new(),
            last_time: TimestampMs(0),
            is_changed: false,
            timeline: Timeline::default(),
            events: BatchEvents::default(),
        }
    }

    /// The image after all records so far.
    pub fn image(&self) -> &ClusterImage {
        &self.image
    }

    /// The image, if it has changed since the last call.
    pub fn changed_image(&mut self) -> Option<ClusterImage> {
        std::mem::take(&mut self.is_changed).then(|| self.image.clone())
    }

    /// The latest events since the snapshot, and the last deleted topics.
    pub fn timeline(&self) -> &Timeline {
        &self.timeline
    }

    /// Whether the image lacks the records of a transaction that has not ended.
    pub fn has_open_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    /// The time of the last batch.
    pub fn last_time(&self) -> TimestampMs {
        self.last_time
    }

    /// The voters of a dynamic quorum (KIP-853). With a static quorum the list is empty.
    pub fn voters(&self) -> &[BrokerId] {
        &self.voters
    }

    /// The control records with which a snapshot of this state begins.
    pub fn quorum_records(&self) -> Vec<ControlRecord> {
        let header = SnapshotHeaderRecord::default().with_last_contained_log_timestamp(self.last_time.0);
        let mut records = vec![ControlRecord::SnapshotHeader(header)];
        if let Some(voters) = &self.voters_record {
            records.push(ControlRecord::KRaftVersion(KRaftVersionRecord::default().with_k_raft_version(1)));
            records.push(ControlRecord::Voters(voters.clone()));
        }
        records
    }

    /// Whether a controller has this node id. In a dynamic quorum, a controller stays registered after it has left the voters.
    pub fn has_controller(&self, id: BrokerId) -> bool {
        if self.voters.is_empty() { self.image.controllers.contains_key(&id) } else { self.voters.contains(&id) }
    }

    /// Kinds of records that were ignored because Klamm does not know what they belong to.
    pub fn ignored(&self) -> &BTreeSet<&'static str> {
        &self.ignored
    }

    /// Applies a snapshot that ends at this position of the log.
    ///
    /// # Errors
    /// As [`batches`](Replay::batches).
    pub fn snapshot(&mut self, end: OffsetAndEpoch, bytes: &[u8]) -> Result<(), ReplayError> {
        self.batches(bytes)?;
        self.image.position = end;
        self.timeline.clear_events();
        Ok(())
    }

    /// Applies the records of whole batches.
    ///
    /// # Errors
    /// A batch is damaged, or a record cannot be read or contradicts earlier ones.
    pub fn batches(&mut self, mut bytes: &[u8]) -> Result<(), ReplayError> {
        while !bytes.is_empty() {
            let offset = Offset(bytes.first_chunk().map_or(-1, |offset| i64::from_be_bytes(*offset)));
            let damaged = |reason: Malformed| ReplayError::Damaged { offset, reason: reason.to_string() };
            let batch = BatchView::parse(bytes).map_err(damaged)?;
            if !batch.verify_crc() {
                return Err(ReplayError::Damaged { offset, reason: "its checksum is wrong".into() });
            }
            bytes = &bytes[batch.bytes().len()..];
            let info = batch.info();
            let mut all = batch.records(DECOMPRESSED_BYTES_MAX).map_err(damaged)?;
            while let Some(record) = all.next_record() {
                let record = record.map_err(damaged)?;
                let offset = Offset(info.base_offset.0.saturating_add(record.offset_delta.into()));
                match record.value {
                    None => {}
                    Some(value) if info.attributes.is_control() => self.control(record.key, value),
                    Some(value) => self.record(offset, record.timestamp(info), value)?,
                }
            }
            self.image.position = end_of(info);
            self.timeline.add(info.max_timestamp, std::mem::take(&mut self.events));
            self.last_time = self.last_time.max(info.max_timestamp);
        }
        Ok(())
    }

    /// Handles a control record. Only the voters and their leader matter here.
    fn control(&mut self, key: Option<&[u8]>, value: &[u8]) {
        match key.and_then(|key| ControlRecord::decode(key, value)) {
            Some(ControlRecord::Voters(record)) => {
                self.voters = record.voters.iter().map(|voter| BrokerId(voter.voter_id.0)).collect();
                self.voters_record = Some(record);
            }
            Some(ControlRecord::LeaderChange(change)) => self.events.add_election(BrokerId(change.leader_id.0)),
            Some(_) | None => {}
        }
    }

    fn record(&mut self, offset: Offset, time: TimestampMs, value: &[u8]) -> Result<(), ReplayError> {
        let record = MetadataRecord::decode(value).map_err(|reason| ReplayError::Unreadable { offset, reason })?;
        match (record, &mut self.transaction) {
            (MetadataRecord::BeginTransaction(_), transaction) => *transaction = Some(Vec::new()),
            (MetadataRecord::AbortTransaction(_), transaction) => *transaction = None,
            (MetadataRecord::EndTransaction(_), transaction) => {
                for (offset, time, record) in transaction.take().unwrap_or_default() {
                    self.apply(offset, time, record)?;
                }
            }
            (record, Some(transaction)) => transaction.push((offset, time, record)),
            (record, None) => self.apply(offset, time, record)?,
        }
        Ok(())
    }

    fn apply(&mut self, offset: Offset, time: TimestampMs, record: MetadataRecord) -> Result<(), ReplayError> {
        let inconsistent = |reason: Inconsistent| ReplayError::Inconsistent { offset, reason: reason.to_string() };
        // The next record is the last. One partition may release all others of its topic, which is too deep for a recursion.
        let mut due = vec![(time, record)];
        while let Some((time, record)) = due.pop() {
            let Some(record) = self.hold_back(time, record) else { continue };
            self.events.add_record(&self.image, &record);
            match self.image.apply_record(time, &record).map_err(inconsistent)? {
                Effect::Changed => self.is_changed = true,
                Effect::Unchanged => {}
                Effect::Ignored(what) => {
                    self.ignored.insert(what);
                }
            }
            if let MetadataRecord::Partition(PartitionRecord { topic_id, partition, .. }) = record {
                let next = (topic_id, PartitionIndex(partition.0 + 1));
                due.extend(self.early.remove(&next).unwrap_or_default().into_iter().rev());
            }
        }
        Ok(())
    }

    /// Keeps the record if it belongs to a partition whose predecessors do not exist yet; otherwise returns it.
    fn hold_back(&mut self, time: TimestampMs, record: MetadataRecord) -> Option<MetadataRecord> {
        let place = match &record {
            MetadataRecord::Partition(of) => (of.topic_id, of.partition),
            MetadataRecord::PartitionChange(of) => (of.topic_id, of.partition),
            MetadataRecord::RemoveTopic(removed) => {
                self.early.retain(|(topic, _), _| *topic != removed.topic_id);
                return Some(record);
            }
            _ => return Some(record),
        };
        let known = self.image.topic_by_id(place.0).map_or(0, |topic| topic.partitions.len());
        let is_early = usize::try_from(place.1.0).is_ok_and(|index| index > known)
            && (matches!(record, MetadataRecord::Partition(_)) || self.early.contains_key(&place));
        if !is_early {
            return Some(record);
        }
        self.early.entry(place).or_default().push((time, record));
        None
    }
}

/// The position after a batch.
fn end_of(batch: &BatchInfo) -> OffsetAndEpoch {
    OffsetAndEpoch { offset: batch.next_offset(), epoch: LeaderEpoch(batch.leader_epoch.0.max(0)) }
}
