//! The time of the first unread record, from the headers of batches.

use super::query::{Query, UnreadRanges};
use crate::client::Error;
use crate::client::admin::{Admin, ONLY_MARKERS, PartitionLag, ask_each, partition_key};
use crate::partition::{Bound, Partition, Read, ReadOutcome, Replica, Slice};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::types::{Offset, TimestampMs, TimestampType};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

/// The markers and aborted batches that are skipped in search of the first unread record.
const SKIPPED_MAX: usize = 256;
/// Lag is shown in seconds, so the first timestamp of a batch that spans less stands for all its records.
const PRECISION_MS: u64 = 1000;

/// Adds the missing timestamps of first unread records. Klamm's brokers find most in the headers of their batches; the others are
/// fetched.
///
/// # Errors
/// As [`Admin::add_times`].
pub async fn add_times(admin: &Admin, mut lags: Vec<&mut PartitionLag>) -> Result<(), Error> {
    lags.retain(|lag| lag.unread_since.is_none());
    let mut wanted = HashMap::<_, BTreeSet<_>>::new();
    for (lag, pending) in lags.iter().filter_map(|lag| Some((lag, lag.pending().filter(|_| lag.records() != Some(0))?)))
    {
        wanted.entry(lag.partition.clone()).or_default().insert((pending.start.0, pending.end.0));
    }
    let keys = Vec::from_iter(wanted.keys().map(partition_key));
    let leaders = admin.last_leaders(keys.iter().collect()).await?;
    let mut by_leader = BTreeMap::<i32, Vec<UnreadRanges>>::new();
    for (partition, ranges) in keys.into_iter().zip(wanted.into_values()) {
        if let Some(leader @ 0..) = leaders.get(&partition) {
            by_leader.entry(*leader).or_default().push(UnreadRanges { partition, ranges: Vec::from_iter(ranges) });
        }
    }
    let by_leader = &by_leader;
    let ask = |leader: i32| async move {
        let asked = &by_leader[&leader];
        let times: Vec<Vec<Option<i64>>> =
            Query::UnreadTimes(asked.clone()).ask(admin, leader).await?.unwrap_or_default();
        Ok(Vec::from_iter(asked.iter().zip(times).map(|(asked, times)| (&asked.partition, (&asked.ranges, times)))))
    };
    let found = HashMap::<_, _>::from_iter(ask_each(by_leader.keys().copied().collect(), ask).await.found);
    let time = |lag: &PartitionLag| {
        let ((ranges, times), pending) = (found.get(&partition_key(&lag.partition))?, lag.pending()?);
        times.get(ranges.binary_search(&(pending.start.0, pending.end.0)).ok()?)?.map(TimestampMs)
    };
    lags.retain_mut(|lag| {
        lag.unread_since = time(lag).filter(|_| lag.records() != Some(0));
        lag.unread_since.is_none()
    });
    admin.add_times(&mut lags).await
}

/// The reply to [`Query::UnreadTimes`] for a partition on this broker. Blocks on the disk.
pub fn precise_times(partition: &Partition, ranges: &[(i64, i64)]) -> Vec<Option<i64>> {
    // Many groups are in the same batch.
    let last = Cell::new(None::<BatchInfo>);
    let header_at = |offset: Offset| {
        let known = last.get().filter(|batch| (batch.base_offset..batch.next_offset()).contains(&offset));
        last.set(known.or_else(|| visible_header_at(partition, offset)));
        last.get()
    };
    // A trim can leave the deleted records of a batch in the log.
    let log_start = partition.positions().log_start;
    let time = |(start, end): &(i64, i64)| precise_time(Offset(*start).max(log_start)..Offset(*end), header_at);
    ranges.iter().map(|range| Some(time(range)?.0)).collect()
}

/// Like [`first_unread_time`], but `None` if the header may differ from the record.
fn precise_time(unread: Range<Offset>, header_at: impl Fn(Offset) -> Option<BatchInfo>) -> Option<TimestampMs> {
    let Some(batch) = first_unread_batch(unread.clone(), header_at)? else { return Some(ONLY_MARKERS) };
    let is_whole = !is_empty(&batch) && batch.record_count - 1 == batch.last_offset_delta;
    let time = first_time(&batch);
    let is_precise = unread.start <= batch.base_offset || batch.max_timestamp.0.abs_diff(time.0) < PRECISION_MS;
    let is_unread = batch.base_offset < unread.end;
    (is_whole && is_precise && is_unread && !batch.attributes.has_delete_horizon() && time.0 >= 0).then_some(time)
}

/// [`first_unread_time`] in a partition on this broker.
pub fn unread_since(partition: &Partition, committed: Offset) -> Option<TimestampMs> {
    first_unread_time(committed..partition.positions().high_watermark.offset, |at| visible_header_at(partition, at))
}

/// Like [`header_at`]. An aborted batch counts as empty, because most consumers never get it.
fn visible_header_at(partition: &Partition, offset: Offset) -> Option<BatchInfo> {
    let batch = header_at(partition, offset)?;
    Some(if is_aborted(partition, &batch) { BatchInfo { record_count: 0, ..batch } } else { batch })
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
pub fn first_unread_time(
    unread: Range<Offset>,
    header_at: impl Fn(Offset) -> Option<BatchInfo>,
) -> Option<TimestampMs> {
    let Some(batch) = first_unread_batch(unread, header_at)? else { return Some(ONLY_MARKERS) };
    Some(first_time(&batch)).filter(|time| time.0 >= 0)
}

/// The first batch with records in a range of offsets, if there is one. `None` if that is unknown.
fn first_unread_batch(
    unread: Range<Offset>,
    header_at: impl Fn(Offset) -> Option<BatchInfo>,
) -> Option<Option<BatchInfo>> {
    let mut batch = header_at(unread.start)?;
    for _ in 0..SKIPPED_MAX {
        // Compaction can leave the header of a batch without its records.
        if !is_empty(&batch) {
            break;
        }
        if batch.next_offset() >= unread.end {
            return Some(None);
        }
        batch = header_at(batch.next_offset())?;
    }
    Some(Some(batch))
}

fn is_empty(batch: &BatchInfo) -> bool {
    batch.attributes.is_control() || batch.record_count == 0
}

/// The timestamp of a batch's first record, or a later one if the header lacks it.
pub fn first_time(batch: &BatchInfo) -> TimestampMs {
    match batch.attributes.timestamp_type() {
        TimestampType::CreateTime if !batch.attributes.has_delete_horizon() => batch.base_timestamp,
        TimestampType::CreateTime | TimestampType::LogAppendTime => batch.max_timestamp,
    }
}

/// The header of the batch that contains an offset, or of the next batch.
pub fn header_at(partition: &Partition, offset: Offset) -> Option<BatchInfo> {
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
    use crate::types::{PartitionIndex, TopicName, TopicPartition};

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
    fn a_header_is_precise_for_its_first_record_and_for_all_within_a_second() {
        let time = |last_ms: i64, start: i64| {
            let mut batch = BatchBuilder::new(Offset(10));
            batch.append(TimestampMs(5000), None, None, &[]).append(TimestampMs(last_ms), None, None, &[]);
            let header = BatchInfo::parse_header(&batch.build()).ok();
            precise_time(Offset(start)..Offset(12), |_| header).map(|time| time.0)
        };
        assert_eq!([time(9000, 3), time(9000, 10), time(9000, 11)], [Some(5000), Some(5000), None]);
        assert_eq!(time(5999, 11), Some(5000));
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
