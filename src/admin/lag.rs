//! The lag of consumer groups, in records and in time.
//!
//! Invariants:
//! * a partition that a member has counts even without a committed offset, from its first offset;
//! * the timestamp of each first unread record is read from the log only once.

use crate::config::TimestampType;
use crate::coordinator::{GroupCoordinator, GroupKind, ListedGroup};
use crate::partition::{HostedTopics, Partition, Read, ReadOutcome, Replica, Slice};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::types::{GroupId, Offset, TimestampMs, TopicName, TopicPartition};
use crate::wire::assigned_partitions;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::time::Duration;

/// Stands for the timestamp of the first unread record if only transaction markers are unread. Its age is always 0.
const ONLY_MARKERS: TimestampMs = TimestampMs(i64::MAX);
/// The transaction markers that are skipped in search of the first unread record.
const MARKERS_MAX: usize = 16;

/// A consumer group and its lag.
#[derive(Clone, Debug)]
pub(super) struct GroupLag {
    pub(super) id: GroupId,
    pub(super) kind: GroupKind,
    pub(super) state: &'static str,
    pub(super) members: usize,
    /// The partitions with a committed offset or a member, ordered by topic and partition.
    pub(super) partitions: Vec<PartitionLag>,
}

/// The committed offset of a group in a partition, and its lag.
#[derive(Clone, Debug)]
pub(super) struct PartitionLag {
    pub(super) partition: TopicPartition,
    /// `None` if a member has the partition, but has not committed.
    pub(super) committed: Option<Offset>,
    /// The first offset of the partition; `None` if this broker has no replica of it.
    pub(super) start: Option<Offset>,
    /// The end of what consumers can read; `None` if this broker has no replica of the partition.
    pub(super) end: Option<Offset>,
    /// The timestamp of the first unread record.
    pub(super) unread_since: Option<TimestampMs>,
}

impl PartitionLag {
    /// The lag without its time. `found` is the replica on this broker.
    pub(super) fn new(partition: TopicPartition, committed: Option<Offset>, found: Option<&Partition>) -> PartitionLag {
        let positions = found.map(Partition::positions);
        let start = positions.as_ref().map(|positions| positions.log_start);
        let end = positions.as_ref().map(|positions| positions.high_watermark.offset);
        PartitionLag { partition, committed, start, end, unread_since: None }
    }

    /// The offset from which the lag counts.
    pub(super) fn position(&self) -> Option<Offset> {
        self.committed.or(self.start)
    }

    /// The offsets that the group has not read; `None` if there are none, or if they are unknown.
    pub(super) fn unread(&self) -> Option<Range<Offset>> {
        Some(self.position()?..self.end?).filter(|unread| !unread.is_empty())
    }

    /// The lag in records.
    pub(super) fn records(&self) -> Option<i64> {
        Some(self.end?.0.saturating_sub(self.position()?.0).max(0))
    }

    /// The lag in time: the age of the first unread record.
    pub(super) fn time(&self, now: TimestampMs) -> Option<Duration> {
        let since = if self.records()? == 0 { 0 } else { now.0.saturating_sub(self.unread_since?.0) };
        Some(Duration::from_millis(u64::try_from(since).unwrap_or(0)))
    }
}

impl GroupLag {
    /// The lag in records, of all partitions or of those of one topic.
    pub(super) fn records(&self, topic: Option<&TopicName>) -> i64 {
        let wanted = self.partitions.iter().filter(|lag| topic.is_none_or(|topic| lag.partition.topic == *topic));
        wanted.filter_map(PartitionLag::records).sum()
    }

    /// The number of partitions whose lag is unknown.
    pub(super) fn unknown_partitions(&self) -> usize {
        self.partitions.iter().filter(|lag| lag.records().is_none()).count()
    }

    /// The number of partitions with records, but without a committed offset.
    pub(super) fn uncommitted_partitions(&self) -> usize {
        self.partitions.iter().filter(|lag| lag.committed.is_none() && lag.unread().is_some()).count()
    }

    /// The lag in time: the maximum over all partitions.
    pub(super) fn time(&self, now: TimestampMs) -> Option<Duration> {
        self.partitions.iter().filter_map(|lag| lag.time(now)).max()
    }
}

/// Computes the lag of all groups, repeatedly.
#[derive(Debug, Default)]
pub(super) struct Lags {
    /// The result of the previous run, to reuse its timestamps.
    last: HashMap<GroupId, Vec<PartitionLag>>,
}

impl Lags {
    /// The lag of one group; `None` if it does not exist or is not loaded.
    pub(super) fn of(&self, id: &GroupId, groups: &GroupCoordinator, hosted: &HostedTopics) -> Option<GroupLag> {
        let ListedGroup { kind, state, .. } = groups.list().ok()?.into_iter().find(|listed| listed.id == *id)?;
        let (members, offsets) = offsets_of(id, groups)?;
        let partitions = lags(offsets, self.last.get(id).map_or(&[], Vec::as_slice), hosted);
        Some(GroupLag { id: id.clone(), kind, state, members, partitions })
    }

    /// The lag of all loaded groups, ordered by name.
    pub(super) fn update(&mut self, groups: &GroupCoordinator, hosted: &HostedTopics) -> Vec<GroupLag> {
        let mut last = std::mem::take(&mut self.last);
        let mut listed = groups.list().unwrap_or_default();
        listed.sort_unstable_by(|a, b| a.id.as_str().cmp(b.id.as_str()));
        let lag = |listed: ListedGroup| {
            let (members, offsets) = offsets_of(&listed.id, groups)?;
            let partitions = lags(offsets, &last.remove(&listed.id).unwrap_or_default(), hosted);
            self.last.insert(listed.id.clone(), partitions.clone());
            Some(GroupLag { id: listed.id, kind: listed.kind, state: listed.state, members, partitions })
        };
        listed.into_iter().filter_map(lag).collect()
    }
}

/// The committed offsets of a group; `None` for a partition that only has a member.
type Offsets = BTreeMap<TopicPartition, Option<Offset>>;

/// The number of members of a group, and its offsets.
fn offsets_of(id: &GroupId, groups: &GroupCoordinator) -> Option<(usize, Offsets)> {
    let (members, committed) = groups.summary(id).ok()?;
    let mut offsets = Offsets::new();
    for (topic, partitions) in &committed {
        for (index, stored) in partitions {
            offsets.insert(TopicPartition { topic: topic.clone(), partition: *index }, Some(stored.offset));
        }
    }
    if members > 0
        && let Ok(Some(group)) = groups.describe(id)
    {
        for partition in group.members.iter().flat_map(|member| assigned_partitions(&member.assignment)) {
            offsets.entry(partition).or_insert(None);
        }
    }
    Some((members, offsets))
}

/// The lag of a group with these offsets. `last` is its previous lag, ordered by partition.
fn lags(offsets: Offsets, last: &[PartitionLag], hosted: &HostedTopics) -> Vec<PartitionLag> {
    let mut last = last.iter().peekable();
    let mut lags = Vec::with_capacity(offsets.len());
    for (name, committed) in offsets {
        let found = hosted.topic(name.topic.as_str()).and_then(|topic| topic.partition(name.partition).ok());
        while last.next_if(|lag| lag.partition < name).is_some() {}
        let known = last.next_if(|lag| lag.partition == name);
        let mut lag = PartitionLag::new(name, committed, found.map(|found| &**found));
        if let (Some(found), Some(unread)) = (found, lag.unread()) {
            let known =
                known.filter(|known| known.position() == Some(unread.start)).and_then(|known| known.unread_since);
            lag.unread_since = known.filter(|since| *since != ONLY_MARKERS).or_else(|| time_of(found, unread.start));
        }
        lags.push(lag);
    }
    lags
}

/// [`first_unread_time`] in a partition on this broker.
pub(super) fn time_of(partition: &Partition, committed: Offset) -> Option<TimestampMs> {
    first_unread_time(committed..partition.positions().high_watermark.offset, |offset| header_at(partition, offset))
}

/// The timestamp of the first record in a range of unread offsets, approximated by its batch. Many clients do not commit past the marker
/// that ends a transaction, so markers do not count.
pub(super) fn first_unread_time(
    unread: Range<Offset>,
    header_at: impl Fn(Offset) -> Option<BatchInfo>,
) -> Option<TimestampMs> {
    let mut batch = header_at(unread.start)?;
    for _ in 0..MARKERS_MAX {
        if !batch.attributes.is_control() {
            break;
        }
        if batch.next_offset() >= unread.end {
            return Some(ONLY_MARKERS);
        }
        batch = header_at(batch.next_offset())?;
    }
    Some(first_time(&batch))
}

/// The timestamp of a batch's first record, or a later one if the header lacks it.
pub(super) fn first_time(batch: &BatchInfo) -> TimestampMs {
    match batch.attributes.timestamp_type() {
        TimestampType::CreateTime if !batch.attributes.has_delete_horizon() => batch.base_timestamp,
        TimestampType::CreateTime | TimestampType::LogAppendTime => batch.max_timestamp,
    }
}

/// The header of the batch that contains an offset, or of the next batch.
pub(super) fn header_at(partition: &Partition, offset: Offset) -> Option<BatchInfo> {
    let read = Read { replica: Replica::Any, ..Read::own(offset.max(partition.positions().log_start), HEADER_BYTES) };
    let Ok(ReadOutcome::Records(found)) = partition.read(&read) else { return None };
    let mut header = Vec::with_capacity(HEADER_BYTES);
    match found.slice? {
        Slice::Memory(bytes) => header.extend_from_slice(bytes.get(..HEADER_BYTES)?),
        Slice::File(mut slice) => {
            slice.length = slice.length.min(HEADER_BYTES as u64);
            slice.read_into(&mut header).ok()?;
        }
    }
    BatchInfo::parse_header(&header).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::PartitionIndex;

    /// The lag in seconds at second 100, from offset 0 on. Each batch has one record, written in the second of its offset.
    fn seconds(is_marker: &[bool]) -> Option<u64> {
        /// The position and the value of the control bit in a batch.
        const CONTROL: (usize, u8) = (22, 0x20);
        let header_at = |offset: Offset| {
            let mut batch =
                BatchBuilder::new(offset).append(TimestampMs(offset.0 * 1000), None, None, &[]).build().to_vec();
            batch[CONTROL.0] |= CONTROL.1 * u8::from(is_marker[offset.0 as usize]);
            BatchInfo::parse_header(&batch).ok()
        };
        let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
        let end = Offset(is_marker.len() as i64);
        let unread_since = first_unread_time(Offset::ZERO..end, header_at);
        PartitionLag { partition, committed: Some(Offset::ZERO), start: None, end: Some(end), unread_since }
            .time(TimestampMs(100_000))
            .map(|time| time.as_secs())
    }

    #[test]
    fn transaction_markers_are_not_unread_records() {
        assert_eq!(seconds(&[false, true]), Some(100));
        assert_eq!(seconds(&[true, true, false, true]), Some(98));
        assert_eq!(seconds(&[true, true]), Some(0));
    }
}
