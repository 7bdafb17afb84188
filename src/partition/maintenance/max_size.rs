//! Keeps the data directory below `[storage] max_size`. A round measures it, and lets the largest topics give up their oldest segments.
//!
//! Invariants:
//! * a round spares compacted and internal topics, those without a time limit or whose retention is paused, records above the last stable
//!   offset, and those that a bucket still lacks. Tiered topics lose nothing, but are offloaded early;
//! * if the spared data exceeds [`SPARED_MAX`], nothing is removed, and the disk counts as full;
//! * the next round begins before the growth of the logs can have passed a threshold.
//!
//! Called by the task of retention.

use super::size_plan::{TopicOffer, plan};
use super::{Maintenance, log_failure};
use crate::config::Tiering;
use crate::hosted::Partition;
use crate::manager::PartitionManager;
use crate::runtime::Watched;
use crate::runtime::logging::{error, info};
use crate::storage::{DirectoryUsage, Log, SegmentUsage};
use crate::types::{TimestampMs, TopicId, TopicName};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The thresholds, in percent of the limit. Above the first, topics are shortened to the second.
const USED_MAX: u64 = 90;
const USED_AFTER: u64 = 85;
const SPARED_MAX: u64 = 80;
/// Above this, the records that wait for a bucket are uploaded early.
const FOR_BUCKET_MAX: u64 = 25;

/// Above this part of spared data, the cleaner runs at once, and takes logs of which a tenth is dirty.
const CLEANS_EARLY_MIN: u64 = 50;
const EARLY_DIRTY_MILLIONTHS: u32 = 100_000;

/// The topics that a report names.
const NAMED_MAX: usize = 5;
/// The time between two log lines about one shortened topic.
const LOG_INTERVAL_MS: i64 = 3_600_000;

/// The state of a data directory with a limit.
#[derive(Clone, Debug, Default)]
pub struct SizeReport {
    pub max_bytes: u64,
    pub used_bytes: u64,
    /// The part that may not be removed, including the broker's own files and those that were set aside.
    pub spared_bytes: u64,
    /// Whether records are refused because of that.
    pub is_refusing: bool,
    /// The topics with the most spared data.
    pub spared_topics: Vec<(TopicName, u64)>,
    /// The topics that reach less far back than their retention allows, as far as this process knows.
    pub shortened: BTreeMap<TopicName, Shortened>,
}

/// A topic that has given up records.
#[derive(Clone, Copy, Debug)]
pub struct Shortened {
    /// It still has all records that arrived after this time.
    pub complete_since: TimestampMs,
    topic_id: TopicId,
    logged_at: TimestampMs,
}

/// The offers of some topics, and the partitions that they refer to.
#[derive(Default)]
struct Offers {
    topics: Vec<TopicOffer>,
    partitions: Vec<Vec<Arc<Partition>>>,
}

/// What a measurement means for the partitions.
#[derive(Default)]
struct Survey {
    removable: Offers,
    /// The segments that a bucket lacks, or that are tiered.
    for_bucket: Offers,
    /// The part of followers that only their leaders can make removable. A follower on a full disk would never fetch that change.
    unsettled_bytes: u64,
    spared_topics: Vec<(TopicName, u64)>,
}

impl PartitionManager {
    /// The result of the last round; `None` without a limit.
    pub fn size_report(&self) -> Option<Arc<SizeReport>> {
        self.size_report.current()
    }

    /// Changes after each round.
    pub fn subscribe_size_report(&self) -> watch::Receiver<Option<Arc<SizeReport>>> {
        self.size_report.subscribe()
    }
}

impl SizeReport {
    /// How dirty a compacted log must be, if that matters for the limit. While records are refused, no log gets dirtier.
    pub(super) fn dirty_millionths_min(&self) -> Option<u32> {
        let is_short = self.spared_bytes > self.max_bytes / 100 * CLEANS_EARLY_MIN;
        is_short.then_some(if self.is_refusing { 0 } else { EARLY_DIRTY_MILLIONTHS })
    }

    /// The topics with the most spared data and their sizes, for a message.
    pub fn spared_names(&self) -> String {
        let names = self.spared_topics.iter().map(|(topic, bytes)| format!("{topic} ({} MiB)", bytes >> 20));
        Some(Vec::from_iter(names).join(", ")).filter(|names| !names.is_empty()).unwrap_or_else(|| "no topic".into())
    }
}

impl Maintenance {
    /// Runs a round, if there is a limit. Blocks on the disk.
    pub(super) fn limit_size(&self) {
        let Some((usage, max_bytes)) = DirectoryUsage::measure(&self.partitions.reserve) else { return };
        let (limit, percent) = (self.partitions.reserve.size_limit(), max_bytes / 100);
        let survey = self.survey(&usage);
        let spared_bytes = usage.bytes.saturating_sub(survey.removable.bytes() + survey.unsettled_bytes);
        // The refusal ends a little lower, so that it does not begin again with the next record.
        let is_refusing = spared_bytes > (SPARED_MAX - u64::from(limit.is_refusing())) * percent;
        let shortened = self.partitions.size_report().map(|report| report.shortened.clone()).unwrap_or_default();
        let (used_bytes, spared_topics) = (usage.bytes + usage.leaving_bytes, survey.spared_topics);
        let mut report = SizeReport { max_bytes, used_bytes, spared_bytes, is_refusing, spared_topics, shortened };
        if is_refusing && !limit.is_refusing() {
            error!(
                limit_bytes = max_bytes,
                bytes = spared_bytes,
                topics = report.spared_names(),
                "records that must be kept fill four fifths of max_size; rejecting new ones. Raise max_size, or delete data"
            );
        }
        limit.set_refusing(is_refusing);

        let mut for_bucket_bytes = survey.for_bucket.bytes();
        if for_bucket_bytes > FOR_BUCKET_MAX * percent {
            let due = survey.for_bucket.choose(for_bucket_bytes - FOR_BUCKET_MAX * percent / 2);
            due.iter().for_each(|(partition, segments)| partition.request_upload(segments[segments.len() - 1].end));
            for_bucket_bytes = FOR_BUCKET_MAX * percent / 2;
        }
        if used_bytes > USED_MAX * percent {
            let surplus_bytes = if is_refusing { 0 } else { usage.bytes.saturating_sub(USED_AFTER * percent) };
            report.used_bytes = usage.bytes - self.shorten(&survey.removable.choose(surplus_bytes), &mut report);
            self.delete_files(TimestampMs(i64::MAX));
        }
        let mut room = vec![(USED_MAX, report.used_bytes), (SPARED_MAX, spared_bytes)];
        room.extend(self.partitions.config().tier.url.is_some().then_some((FOR_BUCKET_MAX, for_bucket_bytes)));
        let room_bytes = room.iter().map(|(threshold, bytes)| (threshold * percent).saturating_sub(*bytes)).min();
        limit.allow_growth(room_bytes.unwrap_or(0).max(percent));
        report.shortened.retain(|topic, shortened| self.is_still_shortened(topic, shortened));
        self.partitions.size_report.send_replace(Some(Arc::new(report)));
    }

    fn survey(&self, usage: &DirectoryUsage) -> Survey {
        let (mut survey, is_backed_up) = (Survey::default(), self.partitions.config().tier.backup);
        for topic in self.partitions.hosted().topics() {
            let (mut removable, mut for_bucket) = (TopicOffer::default(), TopicOffer::default());
            let partitions = Vec::from_iter(topic.online_partitions().cloned());
            for partition in &partitions {
                let mut segments = usage.segments(partition.log());
                removable.bytes += bytes(&segments);
                let stable_end = partition.positions().last_stable.offset;
                let unstable = segments.split_off(segments.partition_point(|segment| segment.end <= stable_end));
                survey.unsettled_bytes += if partition.role().is_elected() { 0 } else { bytes(&unstable) };
                let (tiering, log) = (partition.config().tiering, partition.log());
                let waiting = if tiering.is_enabled() || log.has_offloaded() {
                    Vec::from_iter(segments.drain(..).filter(|_| tiering == Tiering::On))
                } else if !self.may_shorten(partition) {
                    segments.clear();
                    Vec::new()
                } else if is_backed_up {
                    segments.split_off(segments.partition_point(|segment| segment.end <= partition.backed_up_end()))
                } else {
                    Vec::new()
                };
                for_bucket.bytes += bytes(&waiting);
                for_bucket.partitions.push(waiting);
                removable.partitions.push(segments);
            }
            let spared_bytes = removable.bytes - removable.partitions.iter().map(|one| bytes(one)).sum::<u64>();
            survey.spared_topics.extend((spared_bytes >= 1 << 20).then(|| (topic.name.clone(), spared_bytes)));
            survey.removable.add(removable, partitions.clone());
            survey.for_bucket.add(for_bucket, partitions);
        }
        survey.spared_topics.sort_by_key(|(_, bytes)| Reverse(*bytes));
        survey.spared_topics.truncate(NAMED_MAX);
        survey
    }

    fn may_shorten(&self, partition: &Partition) -> bool {
        let config = self.partitions.cleanable(partition).map(|cleanable| cleanable.config);
        !partition.topic_partition().topic.is_internal()
            && config.is_some_and(|config| config.retention.is_some() && config.compaction.is_none())
    }

    /// Returns the bytes that were removed.
    fn shorten(&self, chosen: &[(&Arc<Partition>, &[SegmentUsage])], report: &mut SizeReport) -> u64 {
        let now = self.partitions.now();
        let logs = chosen.iter().map(|(partition, segments)| (&**partition.log(), segments[segments.len() - 1].end));
        let mut removed_bytes = 0;
        for ((partition, segments), count) in chosen.iter().zip(Log::shorten_together(&Vec::from_iter(logs), now)) {
            // Readers below the new log start must get an error.
            partition.wake_all();
            let count = count.inspect_err(|error| log_failure(partition, error, "could not delete old segments"));
            let removed = &segments[..count.unwrap_or(0).min(segments.len())];
            removed_bytes += bytes(removed);
            let Some(complete_since) = removed.iter().map(|segment| segment.written_at).max() else { continue };
            let new = Shortened { complete_since, topic_id: partition.topic_id(), logged_at: TimestampMs::NONE };
            let shortened = report.shortened.entry(partition.topic_partition().topic.clone()).or_insert(new);
            shortened.complete_since = shortened.complete_since.max(complete_since);
        }
        for (topic, shortened) in &mut report.shortened {
            let is_chosen = || chosen.iter().any(|(partition, _)| partition.topic_id() == shortened.topic_id);
            if now.0.saturating_sub(shortened.logged_at.0) > LOG_INTERVAL_MS && is_chosen() {
                shortened.logged_at = now;
                let (seconds, limit_bytes) = (shortened.reach(now).as_secs(), report.max_bytes);
                info!(%topic, seconds, limit_bytes, "shortened a topic for max_size; it now reaches back only so many seconds");
            }
        }
        removed_bytes
    }

    /// False once the topic's own retention would have removed those records.
    fn is_still_shortened(&self, topic: &TopicName, shortened: &Shortened) -> bool {
        let (hosted, reach) = (self.partitions.hosted(), shortened.reach(self.partitions.now()));
        let topic = hosted.topic(topic.as_str()).filter(|topic| topic.id == shortened.topic_id);
        topic.is_some_and(|topic| topic.has_config(|config| config.retention.is_some_and(|time| time > reach)))
    }
}

impl Shortened {
    /// How far back the topic is complete, in whole seconds.
    pub fn reach(&self, now: TimestampMs) -> Duration {
        Duration::from_secs(u64::try_from(now.0.saturating_sub(self.complete_since.0) / 1000).unwrap_or(0))
    }
}

impl Offers {
    fn add(&mut self, topic: TopicOffer, partitions: Vec<Arc<Partition>>) {
        self.topics.push(topic);
        self.partitions.push(partitions);
    }

    fn bytes(&self) -> u64 {
        self.topics.iter().flat_map(|topic| &topic.partitions).map(|segments| bytes(segments)).sum()
    }

    /// The partitions that give up segments to free so much, each with those segments.
    fn choose(&self, surplus_bytes: u64) -> Vec<(&Arc<Partition>, &[SegmentUsage])> {
        let offered = self.topics.iter().flat_map(|topic| &topic.partitions);
        let counts = plan(&self.topics, surplus_bytes).into_iter().flatten();
        let all = self.partitions.iter().flatten().zip(offered.zip(counts).map(|(segments, count)| &segments[..count]));
        all.filter(|(_, segments)| !segments.is_empty()).collect()
    }
}

fn bytes(segments: &[SegmentUsage]) -> u64 {
    segments.iter().map(|segment| segment.bytes).sum()
}
