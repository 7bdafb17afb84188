//! The result of a round of `max_size`, for findings, metrics and the next round.

use super::thresholds::Thresholds;
use crate::manager::PartitionManager;
use crate::runtime::{Space, Watched};
use crate::types::{TimestampMs, TopicId, TopicName};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Above this percentage of spared data, the cleaner runs at once, and takes logs of which a tenth is dirty.
const CLEANS_EARLY_MIN: u64 = 50;
const EARLY_DIRTY_MILLIONTHS: u32 = 100_000;

/// The state of a data directory with a limit.
#[derive(Clone, Debug)]
pub struct SizeReport {
    /// `max_size`.
    pub max_bytes: u64,
    /// The same, or less if the disk has no room for it.
    pub limit_bytes: u64,
    pub used_bytes: u64,
    /// The size above which records go.
    pub trigger_bytes: u64,
    /// The part that may not be removed now, including the broker's own files and those that were set aside.
    pub spared_bytes: u64,
    /// Whether records are refused because of that.
    pub is_refusing: bool,
    /// The topics with the most spared data.
    pub spared_topics: Vec<(TopicName, u64)>,
    /// The topic with the most records behind an open transaction, if these are a large part of the limit.
    pub unstable_topic: Option<(TopicName, u64)>,
    /// What belongs to no open log.
    pub(super) other_bytes: u64,
    pub(super) record: SizeRecord,
}

/// What outlasts a restart, in `klamm.size`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct SizeRecord {
    /// The size of the file system for which the thresholds hold.
    pub(super) disk_bytes: u64,
    pub(super) thresholds: Thresholds,
    pub(super) shortened: BTreeMap<TopicName, Shortened>,
}

/// A topic that has given up records.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Shortened {
    pub(super) topic_id: TopicId,
    /// This broker still has all records that arrived after this time, or have a later timestamp.
    pub(super) complete_since: TimestampMs,
    /// The same, as of the last round in which it led a partition of the topic. The other replicas have followed it.
    pub(super) led_since: Option<TimestampMs>,
    pub(super) logged_at: TimestampMs,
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

    /// What the data directory takes, as far as that is known without a new measurement; `None` without a limit.
    pub fn used_bytes(&self) -> Option<u64> {
        Some(self.size_report()?.used_bytes + self.reserve.size_limit().grown_bytes())
    }

    /// The part of the file system's [space](PartitionManager::space) that `max_size` allows.
    pub fn within_limit(&self, space: Space) -> Space {
        let max_bytes = self.size_report().map(|report| report.max_bytes);
        let Some(max_bytes) = max_bytes.or(self.reserve.size_limit().limit_bytes()) else { return space };
        let left_bytes = max_bytes.saturating_sub(self.used_bytes().unwrap_or(0));
        Space { total_bytes: space.total_bytes.min(max_bytes), free_bytes: space.free_bytes.min(left_bytes) }
    }

    /// The topics that consumers find shortened because of this broker, with how far back they reach. What only a follower has given up
    /// matters once it leads.
    pub fn shortened_topics(&self) -> Vec<(TopicName, Duration)> {
        let (Some(report), now) = (self.size_report(), self.now()) else { return Vec::new() };
        let visible = report.shortened().iter().filter_map(|(topic, one)| {
            let since = if self.leads_any(one.topic_id) { Some(one.complete_since) } else { one.led_since };
            let reach = time_since(since?, now);
            self.retains_more(one.topic_id, reach).then(|| (topic.clone(), reach))
        });
        visible.collect()
    }

    pub(super) fn leads_any(&self, topic: TopicId) -> bool {
        let hosted = self.hosted();
        hosted.topic_by_id(topic).is_some_and(|topic| topic.online_partitions().any(|one| one.role().is_elected()))
    }

    /// Whether a topic exists, and its own retention would keep older records.
    pub(super) fn retains_more(&self, topic: TopicId, reach: Duration) -> bool {
        let hosted = self.hosted();
        let topic = hosted.topic_by_id(topic);
        topic.is_some_and(|topic| topic.has_config(|config| config.retention.is_some_and(|time| time > reach)))
    }
}

impl SizeReport {
    /// The topics that reach less far back on this broker than their retention allows.
    pub fn shortened(&self) -> &BTreeMap<TopicName, Shortened> {
        &self.record.shortened
    }

    /// Whether new records push out old ones. After a shortening, a large segment can be missing beside the usual room.
    pub fn is_shortening(&self) -> bool {
        !self.shortened().is_empty() && self.used_bytes > self.trigger_bytes / 4 * 3
    }

    /// How dirty a compacted log must be, if that matters for the limit. While records are refused, no log gets dirtier.
    pub(crate) fn dirty_millionths_min(&self) -> Option<u32> {
        let is_short = self.spared_bytes > self.limit_bytes / 100 * CLEANS_EARLY_MIN;
        is_short.then_some(if self.is_refusing { 0 } else { EARLY_DIRTY_MILLIONTHS })
    }

    /// The topics with the most spared data and their sizes, for a message.
    pub fn spared_names(&self) -> String {
        let names = self.spared_topics.iter().map(|(topic, bytes)| format!("{topic} ({} MiB)", bytes >> 20));
        let others = (self.other_bytes > self.max_bytes / 4).then(|| {
            format!("other files, such as those that `klamm cluster set-aside` lists ({} MiB)", self.other_bytes >> 20)
        });
        Some(Vec::from_iter(names.chain(others)).join(", "))
            .filter(|names| !names.is_empty())
            .unwrap_or_else(|| "no topic".into())
    }
}

impl Shortened {
    /// How far back this broker's replicas are complete, in whole seconds.
    pub fn reach(&self, now: TimestampMs) -> Duration {
        time_since(self.complete_since, now)
    }
}

fn time_since(then: TimestampMs, now: TimestampMs) -> Duration {
    Duration::from_secs(u64::try_from(now.0.saturating_sub(then.0) / 1000).unwrap_or(0))
}
