//! Traffic of each topic since the broker started, computed from log end offsets and the counters of partitions.
//!
//! Invariant: counters never decrease, even when records or topics are deleted.

use crate::partition::{Chore, Partition, PartitionManager, Visits};
use crate::types::{TopicId, TopicName};
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The counters, in the order of [`Volume`]: their names in Kafka's `BrokerTopicMetrics`, and help texts.
pub(super) const COUNTED: [(&str, &str); 8] = [
    ("messagesin", "Records appended since startup"),
    ("bytesin", "Bytes appended since startup"),
    ("bytesout", "Bytes sent to consumers since startup"),
    ("totalproducerequests", "Batches received from producers since startup"),
    ("totalfetchrequests", "Partition reads by consumers since startup"),
    ("failedproducerequests", "Batches that failed for an unexpected reason"),
    ("failedfetchrequests", "Partition reads that failed because the log could not be read"),
    ("bytesrejected", "Bytes of batches rejected as too large"),
];

/// The first of these counters come from log end offsets.
const LOG_COUNTERS: usize = 2;

/// The index of the first failure counter.
pub(super) const FAILURES_FROM: usize = 5;

/// A value for each counter in [`COUNTED`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Volume([u64; COUNTED.len()]);

impl Volume {
    /// The counters of a partition. Those from its log include earlier runs of the broker.
    fn read(partition: &Partition) -> Volume {
        let end = partition.positions().log_end;
        Volume([
            u64::try_from(end.offset.0).unwrap_or(0),
            end.bytes,
            partition.used(|usage| &usage.sent_bytes),
            partition.produced().get(),
            partition.used(|usage| &usage.fetched),
            partition.used(|usage| &usage.produces_failed),
            partition.used(|usage| &usage.fetches_failed),
            partition.used(|usage| &usage.rejected_bytes),
        ])
    }

    /// The values in the order of [`COUNTED`].
    pub(super) fn counts(&self) -> [u64; COUNTED.len()] {
        self.0
    }

    pub(super) fn records(&self) -> u64 {
        self.0[0]
    }

    pub(super) fn written_bytes(&self) -> u64 {
        self.0[1]
    }

    pub(super) fn sent_bytes(&self) -> u64 {
        self.0[2]
    }

    fn add(&mut self, more: &Volume) {
        self.0.iter_mut().zip(more.0).for_each(|(sum, more)| *sum += more);
    }

    /// The increase since `before`. Records of a partition that another broker leads were written there, so they are not counted here.
    fn since(&self, before: &Volume, is_led: bool) -> Volume {
        let since = |at: usize| if is_led || at >= LOG_COUNTERS { self.0[at].saturating_sub(before.0[at]) } else { 0 };
        Volume(std::array::from_fn(since))
    }

    /// The increase per second.
    pub(super) fn rate_since(&self, before: &Volume, time: Duration) -> Volume {
        let rate = |now: u64, before| now.saturating_sub(before) as f64 / time.as_secs_f64().max(0.001);
        Volume(std::array::from_fn(|at| rate(self.0[at], before.0[at]).round() as u64))
    }
}

#[derive(Debug)]
struct Topic {
    name: TopicName,
    sum: Volume,
    /// The last counters of each partition that has any.
    last: HashMap<i32, Volume>,
}

/// The traffic of all topics.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    topics: HashMap<TopicId, Topic>,
    sum: Volume,
    /// The partitions of the last update. The next one reads them again, because a request marks its partition before it counts.
    visited: Vec<Weak<Partition>>,
}

impl Traffic {
    /// Starts to count now: existing records are not included.
    pub(super) fn since_now(partitions: &PartitionManager) -> Traffic {
        let mut traffic = Traffic::default();
        traffic.update(partitions);
        traffic.sum = Volume::default();
        traffic.topics.values_mut().for_each(|topic| topic.sum = Volume::default());
        traffic
    }

    /// Adds the traffic since the last call, and removes the topics that no longer have a partition here.
    pub(super) fn update(&mut self, manager: &PartitionManager) {
        let Visits { partitions, changed } = manager.visits(Chore::Traffic);
        let earlier = std::mem::replace(&mut self.visited, partitions.iter().map(Arc::downgrade).collect());
        self.add(earlier.iter().filter_map(Weak::upgrade).chain(partitions));
        if changed.are_all {
            let existing: HashSet<_> = changed.topics.iter().map(|topic| topic.id).collect();
            self.topics.retain(|id, _| existing.contains(id));
        }
        let moved = changed.topics.iter().filter(|topic| topic.online_partitions().next().is_none());
        for id in moved.map(|topic| topic.id).chain(changed.deleted.iter().map(|topic| topic.id)) {
            self.topics.remove(&id);
        }
    }

    /// Adds the traffic of these partitions since they were last counted.
    fn add(&mut self, partitions: impl Iterator<Item = Arc<Partition>>) {
        for partition in partitions {
            let (name, now) = (partition.topic_partition(), Volume::read(&partition));
            let new = || Topic { name: name.topic.clone(), sum: Volume::default(), last: HashMap::new() };
            let topic = self.topics.entry(partition.topic_id()).or_insert_with(new);
            let index = name.partition.0;
            let before =
                if now == Volume::default() { topic.last.remove(&index) } else { topic.last.insert(index, now) };
            let more = now.since(&before.unwrap_or_default(), partition.role().is_elected());
            topic.sum.add(&more);
            self.sum.add(&more);
        }
    }

    /// The total of all topics, including deleted ones.
    pub(super) fn sum(&self) -> Volume {
        self.sum
    }

    /// The traffic of each existing topic.
    pub(super) fn by_topic(&self) -> impl Iterator<Item = (&TopicName, Volume)> {
        self.topics.values().map(|topic| (&topic.name, topic.sum))
    }
}
