//! The lag of this broker's groups in the partitions on this broker, without a request.
//!
//! Invariants:
//! * a partition that a group reads counts even without a committed offset, from its first offset;
//! * the timestamp of each first unread record is read from the log only once, unless a transaction is open in its partition.

use crate::client::admin::{GroupLag, ONLY_MARKERS, PartitionLag};
use crate::coordinator::{GroupCoordinator, GroupState, ListedGroup};
use crate::partition::{Bound, HostedTopics, Partition, Read, ReadError, ReadOutcome, Replica, Slice};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::types::TimestampType;
use crate::types::{BrokerId, GroupId, GroupKind, Offset, TimestampMs, TopicPartition};
use crate::wire::assigned_partitions;
use std::collections::HashMap;
use std::ops::Range;

/// The markers and aborted batches that are skipped in search of the first unread record.
const SKIPPED_MAX: usize = 256;

/// Computes the lag of all groups, repeatedly.
#[derive(Debug, Default)]
pub(super) struct Lags {
    /// The lags of the previous run whose timestamps can be reused.
    last: HashMap<GroupId, Vec<PartitionLag>>,
}

impl Lags {
    /// The lag of these groups, ordered by name.
    pub(super) fn update(
        &mut self,
        mut listed: Vec<ListedGroup>,
        groups: &GroupCoordinator,
        hosted: &HostedTopics,
        broker: BrokerId,
    ) -> Vec<GroupLag> {
        let mut last = std::mem::take(&mut self.last);
        listed.sort_unstable_by(|a, b| a.id.as_str().cmp(b.id.as_str()));
        let lag = |listed: ListedGroup| {
            let mut group = positions(listed, groups)?;
            let known = add_lags(&mut group.partitions, &last.remove(&group.id).unwrap_or_default(), hosted, broker);
            self.last.insert(group.id.clone(), known);
            Some(group)
        };
        listed.into_iter().filter_map(lag).collect()
    }
}

/// The positions of a group, without the offsets of the partitions.
fn positions(listed: ListedGroup, groups: &GroupCoordinator) -> Option<GroupLag> {
    let ListedGroup { id, kind, mut state, .. } = listed;
    let (members, committed) = groups.summary(&id).ok()?;
    let commits = committed.iter().flat_map(|(topic, partitions)| {
        // In a response to OffsetFetch, a negative offset stands for no commit.
        let commits = partitions.iter().filter(|(_, stored)| stored.offset.0 >= 0);
        commits.map(move |(index, stored)| (TopicPartition { topic: topic.clone(), partition: *index }, stored.offset))
    });
    let mut assigned = if kind == GroupKind::Streams { groups.partitions_of_tasks(&id) } else { Vec::new() };
    // The state decides whether the assignment is complete, so both must be from the same moment.
    if members > 0 || state == GroupState::Stable.name() {
        let described = groups.describe(&id).ok()??;
        assigned.extend(described.members.iter().flat_map(|member| assigned_partitions(&member.assignment)));
        state = described.state;
    }
    let topics = groups.topics(&id);
    let group = GroupLag { id, kind, state: state.into(), members, partitions: Vec::new(), may_lack_partitions: false };
    Some(group.with_positions(commits, assigned.into_iter(), topics.as_ref()))
}

/// Adds the offsets and times of the partitions on this broker. Returns the lags whose timestamps can be reused; pass them as
/// `last` in the next run. All lists are ordered by partition.
fn add_lags(
    lags: &mut [PartitionLag],
    last: &[PartitionLag],
    hosted: &HostedTopics,
    broker: BrokerId,
) -> Vec<PartitionLag> {
    let (mut last, mut lasting) = (last.iter().peekable(), Vec::new());
    for lag in lags {
        let name = &lag.partition;
        while last.next_if(|known| known.partition < *name).is_some() {}
        let known = last.next_if(|known| known.partition == *name);
        let found = hosted.topic(name.topic.as_str()).and_then(|topic| topic.partition(name.partition).ok());
        let Some(found) = found else { continue };
        add_offsets(lag, found, broker);
        if let Some(unread) = lag.unread() {
            let known =
                known.filter(|known| known.position() == Some(unread.start)).and_then(|known| known.unread_since);
            // An open transaction may still be aborted.
            let is_final = known.is_some() || found.stable_end() >= unread.end;
            lag.unread_since = known.or_else(|| unread_since(found, unread.start));
            lasting.extend((is_final && lag.unread_since != Some(ONLY_MARKERS)).then(|| lag.clone()));
        }
    }
    lasting
}

/// Adds the start and the end of a replica on this broker, unless its high watermark may be far behind the committed records.
pub(super) fn add_offsets(lag: &mut PartitionLag, replica: &Partition, broker: BrokerId) {
    if trails_leader(replica, broker) || hides_records(replica) {
        return;
    }
    let positions = replica.positions();
    lag.start = Some(positions.log_start);
    lag.end = Some(positions.high_watermark.offset);
}

/// Whether the replica on this broker is out of sync with a leader.
pub(super) fn trails_leader(replica: &Partition, broker: BrokerId) -> bool {
    let leadership = replica.leadership();
    leadership.leader.is_some() && !leadership.isr.contains(&broker)
}

/// Whether the replica may have committed records above its high watermark, as after a crash.
pub(super) fn hides_records(replica: &Partition) -> bool {
    let positions = replica.positions();
    positions.high_watermark.offset < positions.log_end.offset
        && (replica.leadership().leader.is_none()
            || matches!(
                replica.latest(Bound::HighWatermark, crate::partition::Replica::Leader, None),
                Err(ReadError::HighWatermarkUnknown)
            ))
}

/// [`first_unread_time`] in a partition on this broker. An aborted batch counts as empty, because most consumers never get it.
pub(super) fn unread_since(partition: &Partition, committed: Offset) -> Option<TimestampMs> {
    first_unread_time(committed..partition.positions().high_watermark.offset, |offset| {
        let batch = header_at(partition, offset)?;
        Some(if is_aborted(partition, &batch) { BatchInfo { record_count: 0, ..batch } } else { batch })
    })
}

fn is_aborted(partition: &Partition, batch: &BatchInfo) -> bool {
    if !batch.attributes.is_transactional() || batch.attributes.is_control() {
        return false;
    }
    let read = Read { replica: Replica::Any, bound: Bound::LastStable, ..Read::own(batch.base_offset, HEADER_BYTES) };
    let Ok(ReadOutcome::Records(found)) = partition.read(&read) else { return false };
    found.aborted.iter().any(|(producer, first)| *producer == batch.producer_id && *first <= batch.base_offset)
}

/// The timestamp of the first record in a range of unread offsets, approximated by its batch. Many clients do not commit past the marker
/// that ends a transaction, so markers do not count. `None` also if the record has no timestamp.
pub(super) fn first_unread_time(
    unread: Range<Offset>,
    header_at: impl Fn(Offset) -> Option<BatchInfo>,
) -> Option<TimestampMs> {
    let mut batch = header_at(unread.start)?;
    for _ in 0..SKIPPED_MAX {
        // Compaction can leave the header of a batch without its records.
        if !batch.attributes.is_control() && batch.record_count > 0 {
            break;
        }
        if batch.next_offset() >= unread.end {
            return Some(ONLY_MARKERS);
        }
        batch = header_at(batch.next_offset())?;
    }
    Some(first_time(&batch)).filter(|time| time.0 >= 0)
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
    use crate::types::{PartitionIndex, TopicName};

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
        PartitionLag { end: Some(end), unread_since, ..PartitionLag::new(partition, Some(Offset::ZERO)) }
            .time(TimestampMs(100_000))
            .map(|time| time.as_secs())
    }

    #[test]
    fn a_record_without_a_timestamp_has_no_age() {
        let batch = BatchBuilder::new(Offset::ZERO).append(TimestampMs(-1), None, None, &[]).build();
        let header_at = |_: Offset| Some(BatchInfo::parse_header(&batch).unwrap());
        assert_eq!(first_unread_time(Offset::ZERO..Offset(1), header_at), None);
    }

    #[test]
    fn transaction_markers_are_not_unread_records() {
        assert_eq!(seconds(&[false, true]), Some(100));
        assert_eq!(seconds(&[true, true, false, true]), Some(98));
        assert_eq!(seconds(&[true, true]), Some(0));
    }

    #[test]
    fn a_batch_that_compaction_has_emptied_is_not_unread() {
        let header_at = |offset: Offset| {
            let batch = BatchBuilder::new(offset).append(TimestampMs(offset.0), None, None, &[]).build();
            let header = BatchInfo::parse_header(&batch).ok()?;
            Some(BatchInfo { record_count: i32::from(offset.0 > 0), ..header })
        };
        assert_eq!(first_unread_time(Offset::ZERO..Offset(2), header_at), Some(TimestampMs(1)));
    }
}
