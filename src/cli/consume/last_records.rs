//! `klamm consume --last`: the newest records of all partitions together.
//!
//! Invariants:
//! * records of a partition keep their order, and partitions are merged by timestamps;
//! * the search goes back until each partition has enough matching records, so conditions, compaction and transactions do not shorten
//!   the result.

use super::renderer::Renderer;
use crate::client::{Cluster, OffsetSpec, Partition, Reader};
use crate::input::position::{Position, offsets_at};
use crate::output::format::PrintedRecord;
use crate::output::progress::Progress;
use crate::{Failure, report_wait};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap, VecDeque};
use std::ops::{ControlFlow, Range};

/// The factor by which each round reads further back than the one before.
const GROWTH: i64 = 8;

/// The timestamps and the output of a partition's last records.
type Tail = VecDeque<(i64, Vec<u8>)>;

/// Returns the output of the last `count` matching records before these offsets, the oldest first.
pub(crate) async fn read(
    cluster: &mut Cluster,
    mut unread_before: BTreeMap<Partition, i64>,
    count: usize,
    renderer: &mut Renderer,
) -> Result<Vec<Vec<u8>>, Failure> {
    let partitions: Vec<Partition> = unread_before.keys().cloned().collect();
    let starts = offsets_at(cluster, &partitions, Position::Spec(OffsetSpec::Start)).await?;
    let mut tails: BTreeMap<Partition, Tail> = BTreeMap::new();
    let mut width = i64::try_from(count).unwrap_or(i64::MAX);
    loop {
        let mut ranges = HashMap::new();
        for (partition, end) in &mut unread_before {
            let start = end.saturating_sub(width).max(starts.get(partition).copied().unwrap_or(0));
            if start < *end && tails.get(partition).map_or(0, Tail::len) < count {
                ranges.insert(partition.clone(), start..std::mem::replace(end, start));
            }
        }
        if ranges.is_empty() {
            return Ok(merge(tails.into_values().collect(), count));
        }
        for (partition, mut earlier) in read_ranges(cluster, ranges, count, renderer).await? {
            let tail = tails.entry(partition).or_default();
            earlier.append(tail);
            *tail = earlier.split_off(earlier.len().saturating_sub(count));
        }
        width = width.saturating_mul(GROWTH);
    }
}

/// The last `count` matching records in each range.
async fn read_ranges(
    cluster: &mut Cluster,
    mut ranges: HashMap<Partition, Range<i64>>,
    count: usize,
    renderer: &mut Renderer,
) -> Result<HashMap<Partition, Tail>, Failure> {
    let starts = ranges.iter().map(|(partition, range)| (partition.clone(), range.start)).collect();
    let mut reader = Reader::new(cluster, starts).await?.on_wait(report_wait);
    let mut tails: HashMap<Partition, Tail> = HashMap::new();
    let progress = Progress::new(None);
    while !ranges.is_empty() {
        let chunk = reader.next().await?;
        let Some(end) = ranges.get(&chunk.partition).map(|range| range.end) else { continue };
        let (topic, partition) = &chunk.partition;
        let tail = tails.entry(chunk.partition.clone()).or_default();
        let mut failure = None;
        chunk.each(|offset, batch, record| {
            if offset.0 >= end {
                return ControlFlow::Break(());
            }
            let timestamp = record.timestamp(batch).0;
            progress.add(1);
            let mut output = Vec::new();
            let shown = PrintedRecord { topic, partition: *partition, offset: offset.0, timestamp, record };
            match renderer.write(&mut output, &shown) {
                Ok(is_match) => tail.extend(is_match.then_some((timestamp, output))),
                Err(error) => failure = Some(error),
            }
            tail.drain(..tail.len().saturating_sub(count));
            if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        failure.map_or(Ok(()), Err)?;
        if chunk.next_offset >= end {
            ranges.remove(&chunk.partition);
        }
    }
    Ok(tails)
}

/// Takes the newest of the partitions' last records, `count` times. Among equal timestamps, the record that is closest to
/// the end of its partition counts as the newest.
fn merge(mut tails: Vec<Tail>, count: usize) -> Vec<Vec<u8>> {
    let last_of = |tail: &Tail, taken: usize, at: usize| Some((tail.back()?.0, Reverse(taken), at));
    let mut newest: BinaryHeap<_> = tails.iter().zip(0..).filter_map(|(tail, at)| last_of(tail, 0, at)).collect();
    let next = || {
        let (_, Reverse(taken), at) = newest.pop()?;
        let (_, output) = tails[at].pop_back()?;
        newest.extend(last_of(&tails[at], taken + 1, at));
        Some(output)
    };
    let mut outputs: Vec<Vec<u8>> = std::iter::from_fn(next).take(count).collect();
    outputs.reverse();
    outputs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_equal_timestamps_each_partition_contributes_its_last_records() {
        let tail = |values: &[u8]| values.iter().map(|value| (7, vec![*value])).collect();
        assert_eq!(merge(vec![tail(b"adg"), tail(b"beh"), tail(b"cfi")], 4).concat(), b"fghi");
    }
}
