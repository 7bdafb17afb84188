//! Decides which segments go for `max_size`: the largest topic gives up its oldest one, again and again.
//!
//! Invariant: each partition gives up only the front of the segments that it has offered.

use crate::storage::SegmentUsage;
use std::collections::BinaryHeap;

/// What a topic has on this broker.
#[derive(Debug, Default)]
pub(super) struct TopicOffer {
    /// All its space, including what is spared.
    pub(super) bytes: u64,
    /// For each partition, the segments that may go, oldest first.
    pub(super) partitions: Vec<Vec<SegmentUsage>>,
}

/// For each topic and partition, the number of segments that go, so that at least `surplus_bytes` are freed if that is possible.
pub(super) fn plan(topics: &[TopicOffer], mut surplus_bytes: u64) -> Vec<Vec<usize>> {
    let mut counts = Vec::from_iter(topics.iter().map(|topic| vec![0; topic.partitions.len()]));
    let mut queues = Vec::from_iter(topics.iter().map(|topic| oldest_first(topic).into_iter()));
    let mut largest = BinaryHeap::from_iter(topics.iter().enumerate().map(|(at, topic)| (topic.bytes, at)));
    while surplus_bytes > 0
        && let Some((topic_bytes, at)) = largest.pop()
    {
        if let Some((partition, bytes)) = queues[at].next() {
            counts[at][partition] += 1;
            surplus_bytes = surplus_bytes.saturating_sub(bytes);
            largest.push((topic_bytes.saturating_sub(bytes), at));
        }
    }
    counts
}

/// The partition and the size of each segment.
fn oldest_first(topic: &TopicOffer) -> Vec<(usize, u64)> {
    let mut all = Vec::new();
    for (partition, segments) in topic.partitions.iter().enumerate() {
        // The times of files can be in any order, as after a copy.
        let mut written_at = i64::MIN;
        for segment in segments {
            written_at = written_at.max(segment.written_at.0);
            all.push((written_at, partition, segment.bytes));
        }
    }
    all.sort_by_key(|(written_at, ..)| *written_at);
    all.into_iter().map(|(_, partition, bytes)| (partition, bytes)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Offset, TimestampMs};

    /// Each segment has 10 bytes, and was written at the given time.
    fn topic(spared_bytes: u64, partitions: &[&[i64]]) -> TopicOffer {
        let segment = |time: &i64| SegmentUsage { end: Offset::ZERO, bytes: 10, written_at: TimestampMs(*time) };
        let partitions = Vec::from_iter(partitions.iter().map(|times| Vec::from_iter(times.iter().map(segment))));
        TopicOffer { bytes: spared_bytes + 10 * partitions.iter().flatten().count() as u64, partitions }
    }

    #[test]
    fn the_largest_topic_gives_up_its_oldest_segments_until_it_is_no_larger_than_another() {
        let topics = [topic(0, &[&[1, 2]]), topic(1, &[&[5, 7, 9], &[6, 8]])];
        assert_eq!(plan(&topics, 0), [vec![0], vec![0, 0]]);
        assert_eq!(plan(&topics, 25), [vec![0], vec![2, 1]]);
        assert_eq!(plan(&topics, 50), [vec![1], vec![2, 2]]);
        assert_eq!(plan(&topics, 1000), [vec![2], vec![3, 2]]);
    }

    #[test]
    fn spared_records_make_a_topic_larger_and_no_segment_goes_before_an_earlier_one() {
        let topics = [topic(0, &[&[1, 2, 3, 4]]), topic(100, &[&[9, 1], &[5]])];
        assert_eq!(plan(&topics, 10), [vec![0], vec![0, 1]]);
        assert_eq!(plan(&topics, 40), [vec![1], vec![2, 1]]);
    }
}
