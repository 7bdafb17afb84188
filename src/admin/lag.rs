//! The lag of consumer groups, in records and in time.
//!
//! Invariant: for each committed offset, the timestamp of the next record is read from the log only once.

use crate::config::TimestampType;
use crate::coordinator::{GroupCoordinator, GroupKind, ListedGroup, TopicOffsets};
use crate::partition::{HostedTopics, Partition, Read, ReadOutcome, Replica, Slice};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::types::{GroupId, Offset, TimestampMs, TopicName, TopicPartition};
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
    /// The partitions with a committed offset, ordered by topic and partition.
    pub(super) partitions: Vec<PartitionLag>,
}

/// The committed offset of a group in a partition, and its lag.
#[derive(Clone, Debug)]
pub(super) struct PartitionLag {
    pub(super) partition: TopicPartition,
    pub(super) committed: Offset,
    /// The end of what consumers can read; `None` if this broker has no replica of the partition.
    pub(super) end: Option<Offset>,
    /// The timestamp of the first unread record.
    pub(super) unread_since: Option<TimestampMs>,
}

impl PartitionLag {
    /// The lag in records.
    pub(super) fn records(&self) -> Option<i64> {
        Some(self.end?.0.saturating_sub(self.committed.0).max(0))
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
        self.partitions.iter().filter(|lag| lag.end.is_none()).count()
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
        let (members, offsets) = groups.summary(id).ok()?;
        let partitions = lags(&offsets, self.last.get(id).map_or(&[], Vec::as_slice), hosted);
        Some(GroupLag { id: id.clone(), kind, state, members, partitions })
    }

    /// The lag of all loaded groups, ordered by name.
    pub(super) fn update(&mut self, groups: &GroupCoordinator, hosted: &HostedTopics) -> Vec<GroupLag> {
        let mut last = std::mem::take(&mut self.last);
        let mut listed = groups.list().unwrap_or_default();
        listed.sort_unstable_by(|a, b| a.id.as_str().cmp(b.id.as_str()));
        let lag = |listed: ListedGroup| {
            let (members, offsets) = groups.summary(&listed.id).ok()?;
            let partitions = lags(&offsets, &last.remove(&listed.id).unwrap_or_default(), hosted);
            self.last.insert(listed.id.clone(), partitions.clone());
            Some(GroupLag { id: listed.id, kind: listed.kind, state: listed.state, members, partitions })
        };
        listed.into_iter().filter_map(lag).collect()
    }
}

/// The lag of a group with these committed offsets. `last` is its previous lag. Both are ordered by partition.
fn lags(offsets: &TopicOffsets, last: &[PartitionLag], hosted: &HostedTopics) -> Vec<PartitionLag> {
    let mut last = last.iter().peekable();
    let mut lags = Vec::with_capacity(offsets.values().map(BTreeMap::len).sum());
    for (name, partitions) in offsets {
        let topic = hosted.topic(name.as_str());
        for (index, committed) in partitions {
            let partition = TopicPartition { topic: name.clone(), partition: *index };
            let found = topic.and_then(|topic| topic.partition(*index).ok());
            let (committed, end) = (committed.offset, found.map(|found| found.positions().high_watermark.offset));
            while last.next_if(|lag| lag.partition < partition).is_some() {}
            let known = last.next_if(|lag| lag.partition == partition);
            let unread = found.filter(|_| end.is_some_and(|end| committed < end));
            let unread_since = unread.and_then(|found| {
                let known = known.filter(|known| known.committed == committed).and_then(|known| known.unread_since);
                known.filter(|since| *since != ONLY_MARKERS).or_else(|| time_of(found, committed))
            });
            lags.push(PartitionLag { partition, committed, end, unread_since });
        }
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
        let (committed, end) = (Offset::ZERO, Offset(is_marker.len() as i64));
        let unread_since = first_unread_time(committed..end, header_at);
        PartitionLag { partition, committed, end: Some(end), unread_since }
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
