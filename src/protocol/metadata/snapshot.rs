//! Writes snapshots of the metadata in Kafka's format (`.checkpoint`): a header, records, a footer.
//!
//! Invariant: all records of a batch have the same time. Otherwise, nodes of Apache Kafka reject the snapshot and end themselves.
//!
//! Source: KIP-630, `RecordsSnapshotWriter`, `RecordsIterator`.

use super::control::ControlRecord;
use super::records::MetadataRecord;
use crate::metadata::{ClusterImage, Replay};
use crate::record::{BatchBuilder, BatchView};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use kafka_protocol::messages::SnapshotFooterRecord;

const BATCH_BYTES: usize = 512 << 10;

/// A snapshot that is being written.
#[derive(Clone, Debug)]
pub struct SnapshotWriter {
    bytes: Vec<u8>,
    next: Offset,
    epoch: LeaderEpoch,
    now: TimestampMs,
}

impl SnapshotWriter {
    /// Begins a snapshot of this leader epoch, with these control records.
    pub fn new(epoch: LeaderEpoch, now: TimestampMs, control: &[ControlRecord]) -> SnapshotWriter {
        let mut writer = SnapshotWriter { bytes: Vec::new(), next: Offset::ZERO, epoch, now };
        writer.control(control);
        writer
    }

    /// The complete snapshot of an image.
    pub fn write(image: &ClusterImage, epoch: LeaderEpoch, now: TimestampMs, control: &[ControlRecord]) -> Vec<u8> {
        let mut writer = SnapshotWriter::new(epoch, now, control);
        writer.add(image.metadata_version(), image.records());
        writer.finish()
    }

    /// The complete snapshot that replaces the records of a replay: its image, and the last deleted topics.
    pub fn write_replay(replay: &Replay, epoch: LeaderEpoch, control: &[ControlRecord]) -> Vec<u8> {
        let image = replay.image();
        let mut writer = SnapshotWriter::new(epoch, replay.last_time(), control);
        writer.add(image.metadata_version(), image.records());
        writer.add(image.metadata_version(), replay.timeline().deletions_record(image).map(|record| (None, record)));
        writer.finish()
    }

    /// Continues a complete snapshot; `None` if it is incomplete.
    pub fn extend(snapshot: &[u8], now: TimestampMs) -> Option<SnapshotWriter> {
        let (mut rest, mut footer) = (snapshot, None);
        while let Ok(batch) = BatchView::parse(rest) {
            rest = &rest[batch.bytes().len()..];
            footer = Some(batch);
        }
        let footer = footer.filter(|last| rest.is_empty() && last.info().attributes.is_control())?;
        let bytes = snapshot[..snapshot.len() - footer.bytes().len()].to_vec();
        Some(SnapshotWriter { bytes, next: footer.info().base_offset, epoch: footer.info().leader_epoch, now })
    }

    /// Adds records as a cluster with this `metadata.version` encodes them. Records without a time get that of the snapshot.
    pub fn add(
        &mut self,
        metadata_version: i16,
        records: impl IntoIterator<Item = (Option<TimestampMs>, MetadataRecord)>,
    ) {
        let mut records = records.into_iter().peekable();
        while let Some((time, _)) = records.peek() {
            let time = *time;
            let mut batch = BatchBuilder::new(self.next).leader_epoch(self.epoch);
            while batch.records_bytes() < BATCH_BYTES
                && let Some((_, record)) = records.next_if(|(other, _)| *other == time)
            {
                batch.append(time.unwrap_or(self.now), None, Some(&record.encode(metadata_version)), &[]);
                self.next = self.next.plus(1);
            }
            self.bytes.extend_from_slice(&batch.build());
        }
    }

    /// Ends the snapshot and returns it.
    pub fn finish(mut self) -> Vec<u8> {
        self.control(&[ControlRecord::SnapshotFooter(SnapshotFooterRecord::default())]);
        self.bytes
    }

    fn control(&mut self, records: &[ControlRecord]) {
        self.bytes.extend_from_slice(&control_batch(self.next, self.epoch, self.now, records));
        self.next = self.next.plus(records.len() as i64);
    }
}

/// A batch of control records.
pub fn control_batch(base_offset: Offset, epoch: LeaderEpoch, now: TimestampMs, records: &[ControlRecord]) -> Vec<u8> {
    let mut batch = BatchBuilder::new(base_offset).leader_epoch(epoch).control();
    for record in records {
        let (key, value) = record.encode();
        batch.append(now, Some(&key), Some(&value), &[]);
    }
    batch.build().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::records::NoOpRecord;

    #[test]
    fn records_of_different_times_are_in_different_batches() {
        let mut writer = SnapshotWriter::new(
            LeaderEpoch(1),
            TimestampMs(9),
            &[ControlRecord::SnapshotFooter(SnapshotFooterRecord::default())],
        );
        let times = [None, None, Some(TimestampMs(3)), Some(TimestampMs(3)), Some(TimestampMs(4)), None];
        writer.add(30, times.map(|time| (time, MetadataRecord::NoOp(NoOpRecord::EMPTY))));
        let (snapshot, mut counts) = (writer.finish(), Vec::new());
        let mut rest = &snapshot[..];
        while let Ok(batch) = BatchView::parse(rest) {
            let info = batch.info();
            counts.push((info.max_timestamp.0, info.last_offset_delta + 1));
            rest = &rest[batch.bytes().len()..];
        }
        assert_eq!(counts[1..], [(9, 2), (3, 2), (4, 1), (9, 1), (9, 1)], "the last one is the footer");
    }
}
