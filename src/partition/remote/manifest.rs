//! The manifest of a partition: which objects have its records. No I/O.
//!
//! Invariants:
//! * the runs and then the parts of the tail cover `start..end` without a gap, and `log_start` lies in between;
//! * a part lists the transactions that are open at its start, and those whose abort marker it has. So it never changes, whatever
//!   later becomes of an open transaction.

use crate::record::BatchInfo;
use crate::storage::{ProducerReplay, Seed};
use crate::types::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, TimestampMs, TopicId, TopicName, TopicPartition,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// The size limit of a part with more than one batch.
pub const PART_BYTES: u64 = 8 << 20;
/// Larger offsets and sizes can only be damage, and their sums could overflow.
const NUMBER_MAX: u64 = 1 << 62;
const RUN_BYTES_MAX: u64 = 1 << 40;
const LOG_STARTS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub topic: TopicName,
    pub topic_id: TopicId,
    pub partition: PartitionIndex,
    /// Rises with each write, so that no ETag repeats.
    pub sequence: u64,
    /// The writer. It does not replace the manifest of a later one.
    pub generation: u32,
    pub leader_epoch: LeaderEpoch,
    /// Whether replicas may have offloaded records. Otherwise they are only a backup.
    pub is_tiered: bool,
    /// Tiering has ended, and the leader of that time has deleted the records that it lacked.
    #[serde(default)]
    pub has_ended: bool,
    pub start: Offset,
    /// The records below this offset are deleted, and wait for a sweep.
    pub log_start: Offset,
    pub end: Offset,
    /// The leader epochs of the records, each with its first offset.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The header of the last batch, in base64. Copies of a broker can write different records in the same epoch.
    pub(super) last_batch: Option<String>,
    /// The producers at the end, as Kafka's snapshot in base64.
    pub(super) producers: String,
    /// All records that were committed before this time are included.
    pub complete_at: Option<TimestampMs>,
    /// The end of the records that were set aside.
    pub set_aside_end: Option<Offset>,
    pub sweep: Sweep,
    pub runs: Vec<Run>,
    pub tail: Vec<Part>,
    /// For a restore without metadata. Release 0.3.0 writes none of the fields from here on.
    pub description: Option<Description>,
    /// Below this offset, records may have been deleted before their upload.
    pub bridged_to: Option<Offset>,
    /// Records below this offset may have replaced earlier ones, so the log is no earlier state if it is cut there.
    pub compacted_to: Option<Offset>,
    /// The end of the last marker that commits a transaction.
    pub commits_end: Option<Offset>,
    /// The log starts above `start`, each with the time at which it was written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log_starts: Vec<(TimestampMs, Offset)>,
    /// The oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<Replaced>,
}

/// The topic of a manifest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    pub partitions: i32,
    pub replicas: usize,
    pub settings: BTreeMap<String, String>,
}

/// A copy of the manifest from before a compacted log was uploaded again. Its objects stay while it is listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    pub name: String,
    pub compacted_to: Option<Offset>,
    pub end: Offset,
    pub at: TimestampMs,
}

/// The progress of deletions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    /// Objects below this offset may be gone.
    pub done: Offset,
    /// The lowest log start since `at`. It becomes `done` after the delay.
    pub next: Offset,
    pub at: TimestampMs,
    /// Not all objects have been looked at yet.
    #[serde(default)]
    pub is_running: bool,
}

/// Consecutive parts, whose list is an object of its own. That index may begin with parts that were swept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub name: String,
    pub start: Offset,
    pub end: Offset,
    pub bytes: u64,
    pub max_timestamp: TimestampMs,
    /// Whether each of its parts has one.
    #[serde(default)]
    pub has_timestamps: bool,
    /// Whether each of its parts [is dated](Part::is_dated).
    #[serde(default)]
    pub is_dated: bool,
}

/// An object with whole batches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub name: String,
    pub start: Offset,
    pub end: Offset,
    pub bytes: u64,
    pub crc32c: u32,
    pub max_timestamp: TimestampMs,
    /// Whether `max_timestamp` is that of [dated](crate::record::BatchView::dated) batches. Earlier releases took it from the headers as
    /// they were, so their parts may have later records.
    #[serde(default)]
    pub is_dated: bool,
    /// It stands for records that were deleted before their upload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_bridge: bool,
    /// It lists a transaction as aborted whose records were deleted before its marker was uploaded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_undecided: bool,
    /// When its first and its last batch were first uploaded.
    pub uploaded: (TimestampMs, TimestampMs),
    /// Each with its first offset.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open: Vec<(ProducerId, ProducerEpoch, Offset)>,
    /// Each with its first offset and that of its marker.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aborted: Vec<(ProducerId, Offset, Offset)>,
}

impl Manifest {
    /// A manifest without records and without a writer.
    pub fn new(name: &TopicPartition, topic_id: TopicId, start: Offset, now: TimestampMs) -> Manifest {
        Manifest {
            topic: name.topic.clone(),
            topic_id,
            partition: name.partition,
            sequence: 0,
            generation: 0,
            leader_epoch: LeaderEpoch::NONE,
            is_tiered: false,
            has_ended: false,
            start,
            log_start: start,
            end: start,
            epochs: Vec::new(),
            last_batch: None,
            producers: BASE64_STANDARD.encode(ProducerReplay::default().to_snapshot()),
            complete_at: None,
            set_aside_end: None,
            sweep: Sweep { done: Offset::ZERO, next: Offset::ZERO, at: now, is_running: false },
            runs: Vec::new(),
            tail: Vec::new(),
            description: None,
            bridged_to: None,
            compacted_to: Some(Offset::ZERO),
            commits_end: None,
            log_starts: Vec::new(),
            replaced: Vec::new(),
        }
    }

    /// Drops all records, to begin again at `start`.
    pub fn restart_at(&mut self, start: Offset) {
        self.start = start;
        self.end = start;
        self.runs.clear();
        self.tail.clear();
        self.epochs.clear();
        self.last_batch = None;
        self.bridged_to = None;
        self.set_producers(&ProducerReplay::default());
        self.set_log_start(start);
    }

    /// Follows the leader's log start, also backwards.
    pub fn set_log_start(&mut self, start: Offset) {
        self.log_start = start.clamp(self.start, self.end);
        self.sweep.done = self.sweep.done.min(self.log_start);
        self.sweep.next = self.sweep.next.min(self.log_start);
    }

    /// Adds the current log start to the earlier ones. Of too many, the one that has deleted least is dropped.
    pub fn record_log_start(&mut self, now: TimestampMs) {
        let starts = &mut self.log_starts;
        starts.retain(|(_, offset)| self.start < *offset && *offset <= self.log_start);
        if starts.last().map_or(self.start, |last| last.1) < self.log_start {
            starts.push((now, self.log_start));
        }
        if starts.len() > LOG_STARTS_MAX {
            starts.remove((1..LOG_STARTS_MAX).min_by_key(|at| starts[*at].1.0 - starts[at - 1].1.0).unwrap_or(0));
        }
    }

    /// The log start at a time, or an earlier one.
    pub fn log_start_at(&self, time: TimestampMs) -> Offset {
        self.log_starts.iter().rfind(|(at, _)| *at <= time).map_or(self.start, |found| found.1)
    }

    /// From here on, it has all records that the log had.
    pub fn whole_start(&self) -> Offset {
        self.bridged_to.map_or(self.start, |offset| offset.clamp(self.start, self.end))
    }

    /// The size of the parts and runs without deleted records.
    pub fn live_bytes(&self) -> u64 {
        let all = self
            .runs
            .iter()
            .map(|run| (run.start, run.bytes))
            .chain(self.tail.iter().map(|part| (part.start, part.bytes)));
        all.filter(|(start, _)| *start >= self.log_start).map(|(_, bytes)| bytes).sum()
    }

    /// The size of all parts.
    pub fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes).chain(self.tail.iter().map(|part| part.bytes)).sum()
    }

    pub fn max_timestamp(&self) -> Option<TimestampMs> {
        self.runs.iter().map(|run| run.max_timestamp).chain(self.tail.iter().map(|part| part.max_timestamp)).max()
    }

    /// The runs with offsets in a range.
    pub fn runs_in(&self, offsets: &Range<Offset>) -> &[Run] {
        let later = &self.runs[self.runs.partition_point(|run| run.end <= offsets.start)..];
        &later[..later.partition_point(|run| run.start.max(offsets.start) < offsets.end)]
    }

    pub fn last_batch(&self) -> Option<BatchInfo> {
        BatchInfo::parse_header(&BASE64_STANDARD.decode(self.last_batch.as_ref()?).ok()?).ok()
    }

    pub fn set_last_batch(&mut self, batch: Option<BatchInfo>) {
        self.last_batch = batch.map(|batch| BASE64_STANDARD.encode(batch.to_header()));
    }

    pub fn producers(&self) -> ProducerReplay {
        self.decode_producers().expect("the manifest was checked")
    }

    pub fn set_producers(&mut self, producers: &ProducerReplay) {
        self.producers = BASE64_STANDARD.encode(producers.to_snapshot());
    }

    /// The beginning of a log that continues after these records.
    pub fn seed(&self) -> Seed {
        Seed {
            offsets: self.log_start..self.end,
            epochs: self.epochs.clone(),
            last_batch: self.last_batch(),
            producers: self.producers(),
        }
    }

    /// The offset up to which the leader epochs show no difference from a log. Two logs with a record of one epoch at one offset are
    /// equal up to there. Offsets below the log's first epoch cannot be compared, and count as equal.
    pub fn common_end(&self, log_epochs: &[(LeaderEpoch, Offset)], log_end: Offset) -> Offset {
        let end_of = |epochs: &[(LeaderEpoch, Offset)], at: usize, last| epochs.get(at + 1).map_or(last, |next| next.1);
        let shared = self.epochs.iter().enumerate().rev().find_map(|(at, (epoch, start))| {
            let in_log = log_epochs.binary_search_by_key(epoch, |entry| entry.0).ok()?;
            let end = end_of(&self.epochs, at, self.end).min(end_of(log_epochs, in_log, log_end));
            (log_epochs[in_log].1.max(*start) < end).then_some(end)
        });
        let first_known = log_epochs.first().filter(|_| !self.epochs.is_empty()).map_or(log_end, |first| first.1);
        shared.unwrap_or(first_known).min(self.end).min(log_end)
    }

    /// Checks the invariants.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let runs = self.runs.iter().map(|run| (&*run.name, run.start..run.end, run.bytes));
        check_chain(self.start..self.end, runs.chain(self.tail.iter().map(Part::link)))?;
        let rises = self.epochs.is_sorted_by(|one, next| one.0 < next.0 && one.1 < next.1);
        let is_ordered = [self.sweep.done, self.sweep.next, self.start].iter().all(|offset| *offset <= self.log_start);
        if !rises || !is_ordered || self.log_start > self.end || self.sequence > NUMBER_MAX {
            return Err("its offsets or epochs are out of order");
        }
        if self.replaced.iter().any(|one| one.name.contains('/')) {
            return Err("it has an invalid name");
        }
        self.decode_producers().map(drop).ok_or("its producers cannot be read")
    }

    fn decode_producers(&self) -> Option<ProducerReplay> {
        ProducerReplay::from_snapshot(&BASE64_STANDARD.decode(&self.producers).ok()?).ok()
    }
}

impl Run {
    /// Describes at least one part.
    pub fn new(name: String, parts: &[Part]) -> Run {
        Run {
            name,
            start: parts[0].start,
            end: parts[parts.len() - 1].end,
            has_timestamps: parts.iter().all(|part| part.max_timestamp >= TimestampMs(0)),
            is_dated: parts.iter().all(|part| part.is_dated),
            bytes: parts.iter().map(|part| part.bytes).sum(),
            max_timestamp: parts.iter().map(|part| part.max_timestamp).max().unwrap_or(TimestampMs::NONE),
        }
    }

    /// Whether a search for `at` must look at its parts.
    pub(super) fn may_reach(&self, at: TimestampMs) -> bool {
        self.max_timestamp >= at || !(self.is_dated || self.has_timestamps)
    }
}

impl Part {
    /// Less than any batch.
    pub const LOST_BYTES: u64 = 1;

    /// Whether a rebuilt manifest has found no intact object for it.
    pub fn is_lost(&self) -> bool {
        self.bytes == Part::LOST_BYTES
    }

    /// The time from which retention counts. Where the timestamps are uncertain, the upload counts too: each batch was appended before it.
    pub fn retention_time(&self) -> TimestampMs {
        let is_certain = self.is_dated && self.max_timestamp >= TimestampMs(0);
        if is_certain { self.max_timestamp } else { self.max_timestamp.max(self.uploaded.1) }
    }

    /// Whether it may have records from `at` on that its `max_timestamp` does not show.
    pub(super) fn may_hide(&self, at: TimestampMs) -> bool {
        !self.is_dated && self.uploaded.1 >= at
    }

    /// Whether a search for `at` must download it.
    pub(super) fn may_reach(&self, at: TimestampMs) -> bool {
        self.max_timestamp >= at || (self.max_timestamp < TimestampMs(0) && self.may_hide(at))
    }

    pub fn overlaps(&self, offsets: &Range<Offset>) -> bool {
        self.start.max(offsets.start) < self.end.min(offsets.end)
    }

    pub(super) fn link(&self) -> (&str, Range<Offset>, u64) {
        (&self.name, self.start..self.end, self.bytes)
    }
}

/// Checks that objects, each with its name, offsets and size, cover a range.
pub(super) fn check_chain<'a>(
    range: Range<Offset>,
    objects: impl Iterator<Item = (&'a str, Range<Offset>, u64)>,
) -> Result<(), &'static str> {
    const GAP: &str = "its offsets have a gap";
    let mut next = range.start;
    for (name, offsets, bytes) in objects {
        if name.contains('/') || name.contains(char::is_control) || bytes > RUN_BYTES_MAX {
            return Err("it has an invalid name or size");
        }
        if offsets.start != next || offsets.is_empty() {
            return Err(GAP);
        }
        next = offsets.end;
    }
    if next == range.end && range.start >= Offset::ZERO && next.0.unsigned_abs() <= NUMBER_MAX {
        Ok(())
    } else {
        Err(GAP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(entries: &[(i32, i64)]) -> Vec<(LeaderEpoch, Offset)> {
        entries.iter().map(|(epoch, start)| (LeaderEpoch(*epoch), Offset(*start))).collect()
    }

    fn empty() -> Manifest {
        let name = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
        Manifest::new(&name, TopicId::NONE, Offset::ZERO, TimestampMs(0))
    }

    #[test]
    fn a_log_agrees_up_to_the_end_of_the_last_shared_epoch() {
        let manifest = Manifest { epochs: epochs(&[(0, 0), (2, 50)]), end: Offset(100), ..empty() };
        let common = |log: &[(i32, i64)], end| manifest.common_end(&epochs(log), Offset(end)).0;
        assert_eq!(common(&[(0, 0), (2, 50), (3, 120)], 150), 100);
        assert_eq!(common(&[(0, 0), (2, 50)], 70), 70, "a follower that is behind");
        assert_eq!(common(&[(0, 0), (3, 30)], 150), 30, "an unclean leader");
        assert_eq!(common(&[(0, 0), (3, 80)], 150), 50, "one with a longer epoch");
        assert_eq!(common(&[(3, 0)], 150), 0, "one with an empty disk");
        assert_eq!(common(&[(3, 100)], 150), 100, "epochs that were rebuilt from the local segments");
    }

    #[test]
    fn a_gap_is_damage() {
        let run = |start, end| Run {
            name: "r".into(),
            start: Offset(start),
            end: Offset(end),
            bytes: 1,
            has_timestamps: true,
            is_dated: true,
            max_timestamp: TimestampMs(0),
        };
        let check = |runs| Manifest { runs, end: Offset(9), ..empty() }.check();
        assert_eq!(check(vec![run(0, 4), run(4, 9)]), Ok(()));
        for runs in [vec![], vec![run(1, 9)], vec![run(0, 8)], vec![run(0, 4), run(5, 9)], vec![run(0, 5), run(4, 9)]] {
            assert!(check(runs).is_err());
        }
    }
}
