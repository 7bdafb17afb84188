//! Measures how fast the topics of this broker grow, for `klamm cluster capacity` and the console.
//!
//! Invariants:
//! * the growth comes from the timestamps of stored records, as retention does. It needs no samples, and is known right after a start;
//! * it is unknown unless it was measured over a day, or over at least [`WINDOW_MIN`] that are more than one burst.

use super::LocalData;
use crate::config::LogConfig;
use crate::partition::{HostedTopic, Partition};
use crate::types::TimestampMs;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// A day evens out the nights.
const DAY: Duration = Duration::from_hours(24);
const WINDOW_MIN: Duration = Duration::from_hours(1);

/// Each half of a window below a day has at least this part of its bytes.
const HALF_PART_MIN: u64 = 10;

/// The space of a broker, and what its replicas need.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Capacity {
    /// What the data directory takes; without `max_size`, only its logs.
    pub used_bytes: u64,
    /// The size at which `max_size` deletes records, or else at which the disk is full; `None` if the disk reports no sizes.
    pub full_bytes: Option<u64>,
    /// Whether `max_size` sets that size, instead of the disk.
    pub has_max_size: bool,
    /// Whether it already refuses records, or deletes some early.
    pub is_full: bool,
    pub topics: Vec<TopicCapacity>,
}

/// The replicas of a topic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicCapacity {
    pub name: String,
    pub bytes: u64,
    /// `None` for a topic that is too young, or whose size depends on compaction or a bucket.
    pub growth: Option<Growth>,
    /// How far back it reaches, if `max_size` has shortened it.
    pub reach_seconds: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    /// What is written in a day.
    pub daily_bytes: u64,
    /// The size at which retention deletes as much; `None` without a retention.
    pub retained_bytes: Option<u64>,
}

impl LocalData {
    /// Blocks on the disk.
    pub(super) fn capacity(&self) -> Capacity {
        let (hosted, report) = (Arc::clone(&self.partitions.hosted()), self.partitions.size_report());
        let shortened = HashMap::<_, _>::from_iter(self.partitions.shortened_topics());
        let now = self.clock.now();
        let measure = |topic: &Arc<HostedTopic>| {
            let local_reach = report.as_ref().and_then(|report| Some(report.shortened().get(&topic.name)?.reach(now)));
            TopicCapacity {
                name: topic.name.to_string(),
                bytes: topic.online_partitions().map(|partition| partition.size_bytes()).sum(),
                growth: self.growth(topic, local_reach.unwrap_or(DAY), now),
                reach_seconds: shortened.get(&topic.name).map(Duration::as_secs),
            }
        };
        let topics =
            Vec::from_iter(hosted.topics().filter(|one| one.online_partitions().next().is_some()).map(measure));
        let used_bytes = self.partitions.used_bytes().unwrap_or_else(|| topics.iter().map(|topic| topic.bytes).sum());
        let of_disk = self.partitions.free_bytes().map(|free_bytes| used_bytes + free_bytes);
        Capacity {
            used_bytes,
            full_bytes: report.iter().map(|report| report.trigger_bytes).chain(of_disk).min(),
            has_max_size: report.as_ref().is_some_and(|report| report.limit_bytes == report.max_bytes),
            is_full: self.partitions.lacks_space() || report.is_some_and(|report| report.is_shortening()),
            topics,
        }
    }

    /// The topic has all its records of the time `reach`, unless its retention is shorter.
    fn growth(&self, topic: &HostedTopic, reach: Duration, now: TimestampMs) -> Option<Growth> {
        let partitions = Vec::from_iter(topic.online_partitions());
        let config = Arc::clone(&partitions.first()?.config());
        if config.compaction.is_some() || config.tiering.is_enabled() || topic.name.is_internal() {
            return None;
        }
        let (bytes, window) =
            written(&partitions, DAY.min(reach).min(config.retention.unwrap_or(DAY).max(WINDOW_MIN)), now)?;
        let per_second = Vec::from_iter(bytes.into_iter().map(|bytes| bytes as f64 / window.as_secs_f64()));
        let retained =
            per_second.iter().map(|rate| retained_bytes(&config, *rate, |bytes| self.partitions.roll_bytes(bytes)));
        let daily_bytes = (per_second.iter().sum::<f64>() * DAY.as_secs_f64()) as u64;
        Some(Growth { daily_bytes, retained_bytes: Option::<Vec<u64>>::from_iter(retained).map(saturating_sum) })
    }
}

/// The bytes that each partition got in the last `window`, or since the first record of all, and that time. `None` if it is too short.
fn written(partitions: &[&Arc<Partition>], window: Duration, now: TimestampMs) -> Option<(Vec<u64>, Duration)> {
    if window < WINDOW_MIN {
        return None;
    }
    let since = TimestampMs(now.0 - window.as_millis() as i64);
    let (mut bytes, mut oldest, mut has_older) = (Vec::new(), now, false);
    for partition in partitions {
        let (positions, found) = (partition.positions(), partition.bytes_since(since).ok()?);
        let first_offset = found.map_or(positions.log_end.offset, |(first, _)| first.offset);
        has_older |= first_offset > positions.log_start;
        oldest = found.map_or(oldest, |(first, _)| oldest.min(first.timestamp));
        bytes.push(found.map_or(0, |(_, bytes)| bytes));
    }
    let total: u64 = bytes.iter().sum();
    if total == 0 || (has_older && window == DAY) {
        return Some((bytes, window));
    }
    // One burst is no rate. Each half of a shorter time must have its part of the records.
    let window = if has_older { window } else { Duration::from_millis(now.0.abs_diff(oldest.0)) };
    let middle = TimestampMs(now.0 - window.as_millis() as i64 / 2);
    let later = partitions.iter().filter_map(|partition| partition.bytes_since(middle).ok()?).map(|(_, bytes)| bytes);
    let is_steady = (total / HALF_PART_MIN..=total - total / HALF_PART_MIN).contains(&later.sum());
    (window >= WINDOW_MIN && is_steady).then_some((bytes, window))
}

/// The largest size of a log that gets so many bytes each second. Retention deletes whole segments, so it keeps up to one more.
fn retained_bytes(config: &LogConfig, per_second: f64, roll_bytes: impl Fn(u64) -> u64) -> Option<u64> {
    let written_in = |time: Duration| (per_second * time.as_secs_f64()) as u64;
    let kept = config.retention.map(written_in).into_iter().chain(config.retention_bytes).min()?;
    let segment = written_in(config.segment_age_max).min(config.segment_bytes.into()).min(roll_bytes(kept));
    Some(kept.saturating_add(segment))
}

fn saturating_sum(all: Vec<u64>) -> u64 {
    all.into_iter().fold(0, u64::saturating_add)
}
