//! The copy of Apache Kafka's metadata log that Klamm's controllers share while they take over.
//!
//! It has uncommitted batches, which Kafka's next leader may replace, so it cannot be the quorum's log itself. Instead, it is a map of texts
//! in the image of a temporary quorum, stored as the settings of one resource. This module is pure: it returns changes of that map.

use crate::metadata::records::{ConfigRecord, MetadataRecord, resource_type};
use crate::metadata::{ClusterImage, Replay, SnapshotWriter};
use crate::record::BatchView;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

const RESOURCE: &str = "takeover";
const SNAPSHOT: &str = "snapshot";
const BATCHES: &str = "batches";
const BEGINNING: OffsetAndEpoch = OffsetAndEpoch { offset: Offset::ZERO, epoch: LeaderEpoch(0) };
/// A snapshot replaces the log when it has this many parts. Kafka appends a batch twice a second, even when idle.
const PARTS_MAX: usize = 256;

/// Reads a value of the map.
pub(super) fn get<T: DeserializeOwned>(image: &ClusterImage, key: &str) -> Option<T> {
    serde_json::from_str(image.client_metrics.get(RESOURCE)?.get(key)?).ok()
}

/// The record that sets a value of the map.
pub(super) fn set(key: &str, value: &impl Serialize) -> MetadataRecord {
    record(key, Some(serde_json::to_string(value).expect("the values have only numbers and texts")))
}

fn record(key: &str, value: Option<String>) -> MetadataRecord {
    let (resource_type, resource_name) = (resource_type::CLIENT_METRICS, RESOURCE.into());
    ConfigRecord { resource_type, resource_name, name: key.into(), value }.into()
}

/// The copy, with the metadata after all its batches.
pub(super) struct LogCopy {
    snapshot: (OffsetAndEpoch, Bytes),
    /// The batches of each fetch, by their first offset.
    parts: Vec<(Offset, Bytes)>,
    pub(super) replay: Replay,
}

fn part_key(offset: Offset) -> String {
    format!("{BATCHES}-{}", offset.0)
}

/// The whole batches at the front that pass a test.
fn batches_while(records: &Bytes, is_kept: impl Fn(OffsetAndEpoch) -> bool) -> Bytes {
    let mut length = 0;
    while let Ok(batch) = BatchView::parse(&records[length..])
        && is_kept(OffsetAndEpoch { offset: batch.info().next_offset(), epoch: batch.info().leader_epoch })
    {
        length += batch.bytes().len();
    }
    records.slice(..length)
}

impl LogCopy {
    /// Reads the copy from the image of the temporary quorum.
    pub(super) fn read(image: &ClusterImage) -> Result<LogCopy, String> {
        let decode = |text: String| BASE64_STANDARD.decode(text).map(Bytes::from).map_err(|error| error.to_string());
        let replay = Replay::new(image.cluster_id.clone());
        let mut copy = LogCopy { snapshot: (BEGINNING, Bytes::new()), parts: Vec::new(), replay };
        match get::<(i64, i32, String)>(image, SNAPSHOT) {
            Some((offset, epoch, text)) => {
                copy.restart(OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }, decode(text)?)?
            }
            None => copy.restart(BEGINNING, Bytes::new())?,
        };
        while let Some(text) = get(image, &part_key(copy.end().offset)) {
            copy.append(&decode(text)?)?;
        }
        Ok(copy)
    }

    pub(super) fn end(&self) -> OffsetAndEpoch {
        self.replay.image().position
    }

    /// Appends fetched batches. An incomplete last one is ignored.
    pub(super) fn append(&mut self, records: &Bytes) -> Result<Vec<MetadataRecord>, String> {
        let (whole, at) = (batches_while(records, |_| true), self.end().offset);
        match BatchView::parse(&whole).map(|first| first.info().base_offset) {
            Err(_) => return Ok(Vec::new()),
            Ok(first) if first != at => return Err(format!("expected a metadata batch at offset {at}, not {first}")),
            Ok(_) => self.replay.batches(&whole).map_err(|error| error.to_string())?,
        }
        let change = set(&part_key(at), &BASE64_STANDARD.encode(&whole));
        self.parts.push((at, whole));
        Ok(vec![change])
    }

    /// Replaces everything by a snapshot.
    pub(super) fn restart(&mut self, end: OffsetAndEpoch, snapshot: Bytes) -> Result<Vec<MetadataRecord>, String> {
        self.replay = Replay::new(self.replay.image().cluster_id.clone());
        self.replay.snapshot(end, &snapshot).map_err(|error| error.to_string())?;
        let mut changes: Vec<_> = self.parts.drain(..).map(|(at, _)| record(&part_key(at), None)).collect();
        changes.push(set(SNAPSHOT, &(end.offset.0, end.epoch.0, BASE64_STANDARD.encode(&snapshot))));
        self.snapshot = (end, snapshot);
        Ok(changes)
    }

    /// Removes the batches that the leader's log lacks, if that is the same up to `shared`.
    pub(super) fn truncate(&mut self, shared: OffsetAndEpoch) -> Result<Vec<MetadataRecord>, String> {
        let is_shared = |end: OffsetAndEpoch| end.offset <= shared.offset && end.epoch <= shared.epoch;
        let ((end, snapshot), parts) = (self.snapshot.clone(), self.parts.clone());
        if !is_shared(end) {
            return Err("the controllers of Apache Kafka lack metadata that they had committed".into());
        }
        let mut changes = self.restart(end, snapshot)?;
        for (_, part) in parts {
            changes.extend(self.append(&batches_while(&part, is_shared))?);
        }
        Ok(changes)
    }

    /// Replaces a long log by a snapshot, if all of it is committed.
    pub(super) fn compact(&mut self, high_watermark: Offset) -> Result<Vec<MetadataRecord>, String> {
        let (replay, end) = (&self.replay, self.end());
        if self.parts.len() < PARTS_MAX || high_watermark < end.offset || replay.has_open_transaction() {
            return Ok(Vec::new());
        }
        let snapshot = SnapshotWriter::write_replay(replay, end.epoch, &replay.quorum_records());
        self.restart(end, snapshot.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::METADATA_VERSION_4_3;
    use crate::metadata::records::TopicRecord;
    use crate::record::BatchBuilder;
    use crate::types::{ClusterId, TimestampMs, TopicId, TopicName};

    fn at(offset: i64, epoch: i32) -> OffsetAndEpoch {
        OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }
    }

    fn batch(offset: i64, epoch: i32) -> Bytes {
        let name = TopicName::new(&format!("t-{offset}-{epoch}")).unwrap();
        let record =
            MetadataRecord::from(TopicRecord { name, topic_id: TopicId::random() }).encode(METADATA_VERSION_4_3);
        let mut batch = BatchBuilder::new(Offset(offset)).leader_epoch(LeaderEpoch(epoch));
        batch.append(TimestampMs(0), None, Some(&record), &[]).build()
    }

    #[test]
    fn the_next_leader_reads_the_same_copy_after_appends_truncations_and_compactions() {
        let mut shared = ClusterImage::new(ClusterId("c".into()));
        let mut copy = LogCopy::read(&shared).unwrap();
        let mut store = |changes: Result<Vec<_>, _>| {
            shared.apply(TimestampMs(0), &changes.unwrap()).unwrap();
            shared.clone()
        };
        store(copy.append(&[&batch(0, 1)[..], &batch(1, 1), &batch(2, 2), &batch(3, 2)[..20]].concat().into()));
        assert_eq!(copy.end(), at(3, 2));
        assert!(copy.append(&batch(4, 2)).is_err(), "a gap");
        store(copy.append(&batch(3, 2)));
        let read = LogCopy::read(&store(copy.truncate(at(9, 1)))).unwrap();
        assert_eq!((read.end(), read.replay.image().topics().len()), (at(2, 1), 2));

        (2..300).for_each(|offset| drop(store(copy.append(&batch(offset, 3)))));
        assert_eq!(copy.compact(Offset(299)), Ok(Vec::new()), "the last batch may still be replaced");
        let compacted = store(copy.compact(Offset(300)));
        assert_eq!(compacted.client_metrics[RESOURCE].len(), 1);
        let read = LogCopy::read(&compacted).unwrap();
        assert_eq!((read.end(), read.replay.image().topics().len()), (at(300, 3), 300));
        assert!(copy.truncate(at(299, 3)).is_err(), "committed records are never removed");
    }
}
