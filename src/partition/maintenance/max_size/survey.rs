//! Sorts the segments of a measured data directory into those that may go, and those that are spared.
//!
//! Invariant: compacted and internal topics are spared, and so are those without a time limit or whose retention is paused, records above
//! the last stable offset, and those that a bucket still lacks. Tiered topics lose nothing, but are offloaded early.

use super::plan::{TopicOffer, plan};
use crate::config::Tiering;
use crate::hosted::Partition;
use crate::hosted_topics::HostedTopic;
use crate::manager::PartitionManager;
use crate::storage::{DirectoryUsage, SegmentUsage};
use crate::types::TopicName;
use std::cmp::Reverse;
use std::sync::Arc;

/// The topics that a report names.
const NAMED_MAX: usize = 5;

/// The offers of some topics, and the partitions that they refer to.
#[derive(Default)]
pub(super) struct Offers {
    topics: Vec<TopicOffer>,
    partitions: Vec<Vec<Arc<Partition>>>,
    large_bytes: u64,
}

/// Partitions, each with the segments that it gives up.
pub(super) type Chosen<'a> = Vec<(&'a Arc<Partition>, &'a [SegmentUsage])>;

/// What a measurement means for the partitions.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) removable: Offers,
    /// The segments that a bucket lacks, or that are tiered.
    pub(super) for_bucket: Offers,
    /// The partitions with preallocated space, and its size.
    pub(super) preallocated: Vec<(Arc<Partition>, u64)>,
    /// What is spared only for now, and may become removable through records that a follower has yet to fetch.
    pub(super) unsettled_bytes: u64,
    pub(super) has_long_retention: bool,
    /// The topics with the most spared data.
    pub(super) spared_topics: Vec<(TopicName, u64)>,
    /// The topic with the most records behind an open transaction, if it is large by those alone.
    pub(super) unstable_topic: Option<(TopicName, u64)>,
    /// The most that one ordinary topic must keep for now.
    ordinary_spared_bytes: u64,
}

impl Survey {
    /// An ordinary topic is large above `large_bytes`.
    pub(super) fn new(partitions: &PartitionManager, usage: &DirectoryUsage, large_bytes: u64) -> Survey {
        let mut survey = Survey::default();
        survey.removable.large_bytes = large_bytes;
        let hosted = partitions.hosted();
        hosted.topics().for_each(|topic| survey.add_topic(partitions, usage, topic));
        // An ordinary topic can be large by records that a transaction or a bucket holds back. They can go once that has ended, so
        // producers wait for it, and the topics with a longer retention are spared.
        let must_wait = survey.ordinary_spared_bytes > large_bytes;
        for (topic, offer) in hosted.topics().zip(&mut survey.removable.topics) {
            survey.has_long_retention |= offer.is_kept_longer && offer.bytes > 0;
            let spared_bytes = offer.bytes - offered_bytes(offer);
            survey.spared_topics.extend((spared_bytes >= 1 << 20).then(|| (topic.name.clone(), spared_bytes)));
            if must_wait && offer.is_kept_longer {
                survey.unsettled_bytes += offered_bytes(offer);
                offer.partitions.iter_mut().for_each(Vec::clear);
            }
        }
        survey.spared_topics.sort_by_key(|(_, bytes)| Reverse(*bytes));
        survey.spared_topics.truncate(NAMED_MAX);
        survey
    }

    pub(super) fn preallocated_bytes(&self) -> u64 {
        self.preallocated.iter().map(|(_, bytes)| bytes).sum()
    }

    /// The space of all open logs.
    pub(super) fn log_bytes(&self) -> u64 {
        self.removable.topics.iter().map(|topic| topic.bytes).sum::<u64>() + self.preallocated_bytes()
    }

    fn add_topic(&mut self, manager: &PartitionManager, usage: &DirectoryUsage, topic: &HostedTopic) {
        let broker = manager.config();
        let (mut removable, mut for_bucket) = (TopicOffer::default(), TopicOffer::default());
        let partitions = Vec::from_iter(topic.online_partitions().cloned());
        let mut can_be_shortened = false;
        let mut unstable_bytes = 0;
        for partition in &partitions {
            let (mut segments, preallocated_bytes) = usage.segments(partition.log());
            self.preallocated.extend((preallocated_bytes > 0).then(|| (partition.clone(), preallocated_bytes)));
            removable.bytes += bytes(&segments);
            let stable_end = partition.known_stable_end();
            let unstable = segments.split_off(segments.partition_point(|segment| segment.end <= stable_end));
            let positions = partition.positions();
            unstable_bytes += if stable_end < positions.high_watermark.offset { bytes(&unstable) } else { 0 };
            self.unsettled_bytes += if partition.role().is_elected() { 0 } else { bytes(&unstable) };
            let tiering = partition.config().tiering;
            let waiting = if tiering.is_enabled() || partition.log().has_offloaded() {
                Vec::from_iter(segments.drain(..).filter(|_| tiering == Tiering::On))
            } else if may_shorten(manager, partition) {
                can_be_shortened = true;
                removable.is_kept_longer =
                    partition.config().retention.zip(broker.log.retention).is_some_and(|(own, default)| own > default);
                let is_kept = |segment: &SegmentUsage| broker.tier.backup && segment.end > partition.backed_up_end();
                segments.split_off(segments.partition_point(|segment| !is_kept(segment)))
            } else {
                segments.clear();
                Vec::new()
            };
            for_bucket.bytes += bytes(&waiting);
            for_bucket.partitions.push(waiting);
            removable.partitions.push(segments);
        }
        if can_be_shortened && !removable.is_kept_longer {
            self.ordinary_spared_bytes = self.ordinary_spared_bytes.max(removable.bytes - offered_bytes(&removable));
        }
        if unstable_bytes > self.unstable_topic.as_ref().map_or(self.removable.large_bytes, |(_, bytes)| *bytes) {
            self.unstable_topic = Some((topic.name.clone(), unstable_bytes));
        }
        self.removable.add(removable, partitions.clone());
        self.for_bucket.add(for_bucket, partitions);
    }
}

fn may_shorten(manager: &PartitionManager, partition: &Partition) -> bool {
    let config = manager.cleanable(partition).map(|cleanable| cleanable.config);
    !partition.topic_partition().topic.is_internal()
        && config.is_some_and(|config| config.retention.is_some() && config.compaction.is_none())
}

impl Offers {
    fn add(&mut self, topic: TopicOffer, partitions: Vec<Arc<Partition>>) {
        self.topics.push(topic);
        self.partitions.push(partitions);
    }

    pub(super) fn bytes(&self) -> u64 {
        self.topics.iter().map(offered_bytes).sum()
    }

    /// The partitions that give up segments to free so much.
    pub(super) fn choose(&self, surplus_bytes: u64) -> Chosen<'_> {
        let offered = self.topics.iter().flat_map(|topic| &topic.partitions);
        let counts = plan(&self.topics, surplus_bytes, self.large_bytes).into_iter().flatten();
        let all = self.partitions.iter().flatten().zip(offered.zip(counts).map(|(segments, count)| &segments[..count]));
        all.filter(|(_, segments)| !segments.is_empty()).collect()
    }
}

fn offered_bytes(topic: &TopicOffer) -> u64 {
    topic.partitions.iter().map(|segments| bytes(segments)).sum()
}

pub(super) fn bytes(segments: &[SegmentUsage]) -> u64 {
    segments.iter().map(|segment| segment.bytes).sum()
}
