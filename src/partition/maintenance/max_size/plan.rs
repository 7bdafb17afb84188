//! Decides which segments go for `max_size`: the largest topic gives up its oldest one, again and again.
//!
//! Invariants:
//! * each partition gives up only the front of the segments that it has offered;
//! * a topic gives up an active segment only after all its closed ones;
//! * a topic with a long retention gives up nothing while an ordinary one is large.

use crate::storage::SegmentUsage;
use std::collections::BinaryHeap;

/// What a topic has on this broker.
#[derive(Debug, Default)]
pub(super) struct TopicOffer {
    /// All its space, including what is spared.
    pub(super) bytes: u64,
    /// Whether its retention is longer than the broker's default.
    pub(super) is_kept_longer: bool,
    /// For each partition, the segments that may go, oldest first.
    pub(super) partitions: Vec<Vec<SegmentUsage>>,
}

/// For each topic and partition, the number of segments that go, so that at least `surplus_bytes` are freed if that is possible. An
/// ordinary topic is large above `large_bytes`.
pub(super) fn plan(topics: &[TopicOffer], mut surplus_bytes: u64, large_bytes: u64) -> Vec<Vec<usize>> {
    let mut counts = Vec::from_iter(topics.iter().map(|topic| vec![0; topic.partitions.len()]));
    let mut queues = Vec::from_iter(topics.iter().map(|topic| in_order(topic).into_iter()));
    let rank = |at: usize, bytes: u64| (!topics[at].is_kept_longer && bytes > large_bytes, bytes, at);
    let mut first = BinaryHeap::from_iter(topics.iter().enumerate().map(|(at, topic)| rank(at, topic.bytes)));
    while surplus_bytes > 0
        && let Some((_, topic_bytes, at)) = first.pop()
    {
        if let Some((partition, bytes)) = queues[at].next() {
            counts[at][partition] += 1;
            surplus_bytes = surplus_bytes.saturating_sub(bytes);
            first.push(rank(at, topic_bytes.saturating_sub(bytes)));
        }
    }
    counts
}

/// The partition and the size of each segment: the closed ones by age, then the active ones.
fn in_order(topic: &TopicOffer) -> Vec<(usize, u64)> {
    let mut all = Vec::new();
    for (partition, segments) in topic.partitions.iter().enumerate() {
        // The times of files can be in any order, as after a copy.
        let mut written_at = i64::MIN;
        for segment in segments {
            written_at = written_at.max(segment.written_at.0);
            all.push(((segment.is_active, written_at), partition, segment.bytes));
        }
    }
    all.sort_by_key(|(order, ..)| *order);
    all.into_iter().map(|(_, partition, bytes)| (partition, bytes)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Offset, TimestampMs};

    /// Each segment is closed, has 10 bytes, and was written at the given time.
    fn topic(spared_bytes: u64, partitions: &[&[i64]]) -> TopicOffer {
        let segment = |time: &i64| SegmentUsage {
            end: Offset::ZERO,
            bytes: 10,
            written_at: TimestampMs(*time),
            is_active: false,
        };
        let partitions = Vec::from_iter(partitions.iter().map(|times| Vec::from_iter(times.iter().map(segment))));
        let bytes = spared_bytes + 10 * partitions.iter().flatten().count() as u64;
        TopicOffer { bytes, is_kept_longer: false, partitions }
    }

    #[test]
    fn the_largest_topic_gives_up_its_oldest_segments_until_it_is_no_larger_than_another() {
        let topics = [topic(0, &[&[1, 2]]), topic(1, &[&[5, 7, 9], &[6, 8]])];
        assert_eq!(plan(&topics, 0, 10), [vec![0], vec![0, 0]]);
        assert_eq!(plan(&topics, 25, 10), [vec![0], vec![2, 1]]);
        assert_eq!(plan(&topics, 50, 10), [vec![1], vec![2, 2]]);
        assert_eq!(plan(&topics, 1000, 10), [vec![2], vec![3, 2]]);
    }

    #[test]
    fn spared_records_make_a_topic_larger_and_no_segment_goes_before_an_earlier_one() {
        let topics = [topic(0, &[&[1, 2, 3, 4]]), topic(100, &[&[9, 1], &[5]])];
        assert_eq!(plan(&topics, 10, 10), [vec![0], vec![0, 1]]);
        assert_eq!(plan(&topics, 40, 10), [vec![1], vec![2, 1]]);
    }

    #[test]
    fn an_active_segment_goes_after_all_closed_ones_of_its_topic() {
        let mut topics = [topic(0, &[&[1], &[5, 6, 7]])];
        topics[0].partitions.iter_mut().for_each(|segments| segments.last_mut().unwrap().is_active = true);
        assert_eq!([20, 30, 40].map(|surplus| plan(&topics, surplus, 10).remove(0)), [[0, 2], [1, 2], [1, 3]]);
    }

    #[test]
    fn a_topic_with_a_long_retention_gives_way_only_when_no_ordinary_one_is_large() {
        let payments = TopicOffer { is_kept_longer: true, ..topic(1, &[&[1; 7]]) };
        let topics = [payments, topic(0, &[&[9; 5]])];
        let counts = |surplus| plan(&topics, surplus, 20).concat();
        assert_eq!([30, 40, 90, 100].map(counts), [[0, 3], [1, 3], [6, 3], [6, 4]]);
    }
}
