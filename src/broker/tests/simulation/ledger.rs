//! The invariants of the cluster, checked against everything that any node has published or acknowledged.
//!
//! Metadata is linearizable if all nodes have the same image at each offset, and no command takes effect at a lower offset than one that
//! had finished before it began.
//!
//! An acknowledged record may be missing for three reasons only:
//! * a client has asked to delete it;
//! * the topic is compacted, and a later record has its key, or it is a tombstone and no earlier record has its key;
//! * two nodes have lost data, and after that no disk had it.

use super::plan::Plan;
use super::records::{self, Record, Records};
use crate::metadata::ClusterImage;
use crate::partition::{Bound, Partition};
use crate::types::{BrokerId, LeaderEpoch, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Ledger {
    is_compacted: bool,
    images: BTreeMap<Offset, Arc<ClusterImage>>,
    /// The leader of each epoch, of the quorum and of the partition.
    leaders: BTreeMap<(&'static str, LeaderEpoch), BrokerId>,
    /// The acknowledged records.
    records: BTreeMap<Offset, (LeaderEpoch, Record)>,
    /// For each key, the highest offset at which a leader has appended a tombstone, acknowledged or not.
    tombstones: BTreeMap<u8, Offset>,
    /// The highest log start that a client has asked for.
    pub(super) requested_start: Option<Offset>,
    /// The log starts of the acknowledged deletions.
    deletions: Vec<(LeaderEpoch, Offset)>,
    /// The nodes that have opened their replica at some time.
    pub(super) hosts: BTreeSet<BrokerId>,
    /// The acknowledged settings.
    pub(super) settings: BTreeSet<String>,
    /// The highest offset at which a command has finished.
    pub(super) metadata_end: Option<Offset>,
    /// Whether a fault has exceeded what the cluster tolerates, so that applications can get wrong responses.
    pub(super) excuses_responses: bool,
    pub(super) has_clock_jumped: bool,
    pub(super) violations: Vec<String>,
}

impl Ledger {
    pub(super) fn new(plan: &Plan) -> Ledger {
        Ledger { is_compacted: plan.is_compacted, ..Ledger::default() }
    }

    pub(super) fn expect(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds {
            self.violations.push(violation());
        }
    }

    /// The same for the response to an application.
    pub(super) fn expect_response(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        self.expect(holds || self.excuses_responses, violation);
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

    /// A leader has appended these records. They may be committed although their producer gets no response.
    pub(super) fn append(&mut self, records: &Records) {
        for (offset, record) in records.iter().filter(|(_, record)| record.value.is_none()) {
            let last = self.tombstones.entry(record.key).or_insert(*offset);
            *last = (*last).max(*offset);
        }
    }

    pub(super) fn acknowledge(&mut self, records: &Records, epoch: LeaderEpoch) {
        for (offset, record) in records {
            let is_first = self.records.insert(*offset, (epoch, *record)).is_none();
            self.expect(is_first, || format!("two records were acknowledged at offset {offset}"));
        }
    }

    /// The offset after the last acknowledged record, and the epoch of that record.
    pub(super) fn acknowledged_end(&self) -> (Offset, LeaderEpoch) {
        let last = self.records.last_key_value();
        last.map_or((Offset::ZERO, LeaderEpoch::NONE), |(offset, (epoch, _))| (offset.plus(1), *epoch))
    }

    pub(super) fn request_deletion(&mut self, start: Offset) {
        self.requested_start = self.requested_start.max(Some(start));
    }

    pub(super) fn acknowledge_deletion(&mut self, start: Offset, epoch: LeaderEpoch) {
        self.deletions.push((epoch, start));
    }

    /// Gives up the acknowledged records after the last one that any of these disks has. Returns the first of them.
    pub(super) fn give_up_lost_records(&mut self, disks: &[Records]) -> Option<Offset> {
        let has_survived = |offset: &Offset, record: &Record| disks.iter().any(|disk| disk.get(offset) == Some(record));
        let lost = self.records.iter().rev().take_while(|(offset, (_, record))| !has_survived(offset, record));
        let first = *lost.last()?.0;
        self.records.retain(|offset, _| *offset < first);
        Some(first)
    }

    /// A leader has all records and deletions that were acknowledged up to its epoch, and tells no client of a lower high watermark.
    pub(super) fn check_partition(&mut self, id: BrokerId, partition: &Partition) {
        self.hosts.insert(id);
        let leadership = partition.leadership();
        if !partition.role().is_elected() {
            return;
        }
        self.check_only_leader("partition", leadership.epoch, id);
        self.expect(partition.role().suspension() != Some(crate::partition::Suspension::LogAheadOfMetadata), || {
            format!("leader {id} has found records of a later epoch")
        });
        self.check_replica(id, partition);
        let last = self.records.iter().rfind(|(_, (epoch, _))| *epoch <= leadership.epoch).map(|(offset, _)| *offset);
        if let Ok(latest) = partition.latest(Bound::HighWatermark, crate::partition::Replica::Leader, None) {
            self.expect(Some(latest.offset) > last, || {
                format!("the high watermark of leader {id} fell to {}", latest.offset)
            });
        }
    }

    /// A leader or a member of its ISR has all records and deletions that were acknowledged up to its epoch.
    pub(super) fn check_replica(&mut self, id: BrokerId, partition: &Partition) {
        let (current, start) = (partition.leadership().epoch, partition.log_start());
        let deleted = self.deletions.iter().filter(|(epoch, _)| *epoch <= current).map(|(_, start)| *start).max();
        self.expect(Some(start) >= deleted, || {
            format!("node {id} has undone a deletion: {start} is below {deleted:?}")
        });
        let stored = records::in_replica(partition);
        let first = records::start_of(partition).min(self.requested_start.unwrap_or(Offset::ZERO));
        let mut expected = self.records.range(first..).filter(|(_, (epoch, _))| *epoch <= current);
        if let Some((offset, (_, record))) = expected.find(|(offset, (_, record))| !self.has(&stored, **offset, record))
        {
            let kind = if record.value.is_some() { "record" } else { "tombstone" };
            self.violations.push(format!("node {id} lacks the acknowledged {kind} at offset {offset}: {stored:?}"));
        }
    }

    /// A read from the leader of this epoch has neither skipped nor changed an acknowledged record.
    pub(super) fn check_read(&mut self, from: Offset, read: &Records, current: LeaderEpoch) {
        let end = read.last_key_value().map_or(from, |(last, _)| last.plus(1));
        let mut expected = self.records.range(from..end).filter(|(_, (epoch, _))| *epoch <= current);
        let has_all = expected.all(|(offset, (_, record))| read.get(offset) == Some(record));
        self.expect(has_all, || format!("a read at offset {from} lacks an acknowledged record: {read:?}"));
    }

    /// Whether a log has this record, or what compaction may leave of it.
    fn has(&self, stored: &Records, offset: Offset, record: &Record) -> bool {
        if stored.contains_key(&offset) || !self.is_compacted {
            return stored.get(&offset) == Some(record);
        }
        match stored.iter().rfind(|(_, other)| other.key == record.key) {
            Some((last, _)) => *last > offset,
            None => self.tombstones.get(&record.key).is_some_and(|tombstone| *tombstone >= offset),
        }
    }
}
