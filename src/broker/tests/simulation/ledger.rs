//! The invariants of the cluster, checked against everything that any node has published or acknowledged.
//!
//! Metadata is linearizable if all nodes have the same image at each offset, and no command takes effect at a lower offset than one that
//! had finished before it began.

use crate::metadata::ClusterImage;
use crate::partition::{Bound, Partition};
use crate::record::BatchView;
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Ledger {
    images: BTreeMap<Offset, Arc<ClusterImage>>,
    /// The leader of each epoch, of the quorum and of the partition.
    leaders: BTreeMap<(&'static str, LeaderEpoch), BrokerId>,
    /// The acknowledged records. Each has its own timestamp.
    records: BTreeMap<Offset, (LeaderEpoch, TimestampMs)>,
    /// The acknowledged settings.
    pub(super) settings: BTreeSet<String>,
    /// The highest offset at which a command has finished.
    pub(super) metadata_end: Option<Offset>,
    pub(super) violations: Vec<String>,
}

impl Ledger {
    pub(super) fn expect(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(violation());
        }
    }

    pub(super) fn check_image(&mut self, image: &Arc<ClusterImage>) {
        let is_same = self.images.entry(image.position.offset).or_insert_with(|| image.clone()) == image;
        self.expect(is_same, || format!("two nodes have different metadata at {:?}", image.position));
    }

    pub(super) fn check_only_leader(&mut self, of: &'static str, epoch: LeaderEpoch, id: BrokerId) {
        let first = *self.leaders.entry((of, epoch)).or_insert(id);
        self.expect(first == id, || format!("nodes {first} and {id} lead the {of} in epoch {epoch}"));
    }

    /// A command has taken effect at `end`. `finished_before` was `metadata_end` when it began.
    pub(super) fn finish_command(&mut self, finished_before: Option<Offset>, end: Offset) {
        self.expect(Some(end) >= finished_before, || format!("a command saw offset {end} after {finished_before:?}"));
        self.metadata_end = self.metadata_end.max(Some(end));
    }

    pub(super) fn acknowledge(&mut self, offset: Offset, epoch: LeaderEpoch, record: TimestampMs) {
        let is_first = self.records.insert(offset, (epoch, record)).is_none();
        self.expect(is_first, || format!("two records were acknowledged at offset {offset}"));
    }

    /// A leader has all records that were acknowledged up to its epoch, and tells no client of a lower high watermark.
    pub(super) fn check_partition(&mut self, id: BrokerId, partition: &Partition) {
        let leadership = partition.leadership();
        if !leadership.is_local {
            return;
        }
        self.check_only_leader("partition", leadership.epoch, id);
        self.expect(!partition.refuses_to_lead(), || format!("leader {id} has found records of a later epoch"));
        let log = partition.stored_batches();
        let mut stored = BTreeMap::new();
        let mut rest = &log[..];
        while let Ok(batch) = BatchView::parse(rest) {
            stored.insert(batch.info().base_offset, batch.info().max_timestamp);
            rest = &rest[batch.bytes().len()..];
        }
        let high_watermark = partition.latest(Bound::HighWatermark, None).ok().map(|latest| latest.offset);
        for (offset, (_, record)) in self.records.iter().filter(|(_, (epoch, _))| *epoch <= leadership.epoch) {
            if stored.get(offset) != Some(record) {
                self.violations.push(format!("leader {id} lacks the acknowledged record at offset {offset}"));
            } else if high_watermark.is_some_and(|end| end <= *offset) {
                self.violations.push(format!("the high watermark of leader {id} fell to {high_watermark:?}"));
            }
        }
    }
}
