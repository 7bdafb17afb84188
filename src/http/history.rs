//! Samples of the last hour, taken every ten seconds, for charts, rates and alerts.
//!
//! Invariant: memory is bounded by an hour of samples for each group and topic.

use super::AdminContext;
use super::lag::Lags;
use super::traffic::{Traffic, Volume};
use crate::client::admin::GroupLag;
use crate::runtime::metrics::Distribution;
use crate::server::RequestStatistics;
use crate::storage::StrayFiles;
use crate::types::{GroupId, TimestampMs, TopicName};
use crate::wire::ApiKey;
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// The time between two samples.
pub(super) const INTERVAL: Duration = Duration::from_secs(10);
/// One hour of samples.
const SAMPLES_MAX: usize = 360;
/// Samples that count as recent: five minutes.
const RECENT: usize = 30;
/// The minimum number of samples in each half of the comparison in [`grown_from`], half a minute: fewer do not show a trend.
const GROWTH_MIN: usize = 3;
/// Request latencies are stored with every sixth sample, because their histograms are much larger than a [`Sample`].
const TIMES_EVERY: usize = 6;

/// One sample.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sample {
    /// Rates per second since the previous sample.
    pub(super) rate: Volume,
    /// The 99th percentile, with the waits for replicas and the disk; `None` if there were no requests.
    pub(super) produce_time: Option<Duration>,
    /// The same without waits, because a fetch waits for records on purpose.
    pub(super) fetch_time: Option<Duration>,
    /// The share of time in which the worker threads were busy.
    pub(super) busy: f64,
    /// The log end offset of the metadata log.
    pub(super) metadata_end: i64,
}

/// The rates of a topic in one sample, per second. They are small, because there is an hour of them for each active topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct TopicRates {
    pub(super) records: f32,
    pub(super) written_bytes: f32,
    pub(super) sent_bytes: f32,
}

/// Counters at the time of the previous sample.
#[derive(Debug)]
struct Counters {
    at: Instant,
    sum: Volume,
    by_topic: HashMap<TopicName, Volume>,
    requests: Vec<RequestStatistics>,
    busy_time: Duration,
}

impl Counters {
    fn now(traffic: &Traffic, requests: Vec<RequestStatistics>) -> Counters {
        let by_topic = traffic.by_topic().map(|(name, volume)| (name.clone(), volume)).collect();
        Counters { at: Instant::now(), sum: traffic.sum(), by_topic, requests, busy_time: busy_time() }
    }
}

/// The samples of the last hour, and the counters from which the next one is computed.
#[derive(Debug)]
pub(super) struct History {
    pub(super) traffic: Traffic,
    pub(super) lags: Lags,
    samples: VecDeque<Sample>,
    /// When the last sample was taken.
    sampled_at: TimestampMs,
    /// The rates of the topics that had traffic in the last hour, since their first traffic.
    topic_rates: HashMap<TopicName, VecDeque<TopicRates>>,
    /// The lag of each group in records, without the topics that its members have left.
    group_lags: HashMap<GroupId, VecDeque<i64>>,
    /// For each group with members, the number of the last samples in a row at which it had some.
    samples_with_members: HashMap<GroupId, usize>,
    /// Request latencies of the last five minutes.
    times: VecDeque<Vec<RequestStatistics>>,
    sample_count: usize,
    last: Counters,
    leftovers: StrayFiles,
}

impl History {
    /// Starts a history with the current counters.
    pub(super) fn begin(context: &AdminContext) -> History {
        let traffic = Traffic::since_now(&context.services.partitions);
        let last = Counters::now(&traffic, context.server.requests());
        let metadata_end = context.quorum_state().log_end.0;
        History {
            traffic,
            lags: Lags::default(),
            samples: VecDeque::from([Sample { metadata_end, ..Sample::default() }]),
            sampled_at: context.services.clock.now(),
            topic_rates: HashMap::new(),
            group_lags: HashMap::new(),
            samples_with_members: HashMap::new(),
            times: VecDeque::new(),
            sample_count: 0,
            last,
            leftovers: StrayFiles::default(),
        }
    }

    /// Takes a sample. `groups` are those that this broker monitors.
    pub(super) fn sample(&mut self, context: &AdminContext, groups: &[GroupLag]) {
        self.traffic.update(&context.services.partitions);
        let now = Counters::now(&self.traffic, context.server.requests());
        let time = now.at - self.last.at;
        let requests = since(&now.requests, Some(&self.last.requests));
        let of = |api| requests.iter().find(|requests| requests.api == api);
        let workers = Handle::current().metrics().num_workers() as f64;
        let sample = Sample {
            rate: now.sum.rate_since(&self.last.sum, time),
            produce_time: of(ApiKey::Produce).and_then(|requests| requests.total.quantile(0.99)),
            fetch_time: of(ApiKey::Fetch).and_then(|requests| requests.local_time.quantile(0.99)),
            busy: ((now.busy_time.saturating_sub(self.last.busy_time)).as_secs_f64() / time.as_secs_f64() / workers)
                .min(1.0),
            metadata_end: context.quorum_state().log_end.0,
        };
        push(&mut self.samples, sample);
        self.sampled_at = context.services.clock.now();
        self.record_rates(&now);
        self.record_lags(groups);
        if self.sample_count.is_multiple_of(TIMES_EVERY) {
            self.times.push_back(now.requests.clone());
            self.times.drain(..self.times.len().saturating_sub(RECENT / TIMES_EVERY));
        }
        self.leftovers = context.services.checks.leftovers(&context.services.partitions);
        self.sample_count += 1;
        self.last = now;
    }

    fn record_rates(&mut self, now: &Counters) {
        let mut before = std::mem::take(&mut self.topic_rates);
        let seconds = (now.at - self.last.at).as_secs_f32().max(0.001);
        for (name, volume) in &now.by_topic {
            let last = self.last.by_topic.get(name).copied().unwrap_or_default();
            let rate = |field: fn(&Volume) -> u64| field(volume).saturating_sub(field(&last)) as f32 / seconds;
            let (records, written_bytes) = (rate(Volume::records), rate(Volume::written_bytes));
            let current = TopicRates { records, written_bytes, sent_bytes: rate(Volume::sent_bytes) };
            let mut rates = before.remove(name).unwrap_or_default();
            push(&mut rates, current);
            if rates.iter().any(|rates| *rates != TopicRates::default()) {
                self.topic_rates.insert(name.clone(), rates);
            }
        }
    }

    fn record_lags(&mut self, groups: &[GroupLag]) {
        let mut before = std::mem::take(&mut self.group_lags);
        for group in groups {
            let mut lags = before.remove(&group.id).unwrap_or_default();
            push(&mut lags, group.in_subscribed_topics().records(None));
            self.group_lags.insert(group.id.clone(), lags);
        }
        let with_members = groups.iter().filter(|group| group.members > 0);
        let count = |id: &GroupId| self.samples_with_members.get(id).map_or(1, |count| count + 1);
        self.samples_with_members = with_members.map(|group| (group.id.clone(), count(&group.id))).collect();
    }

    /// The samples of the last hour, oldest first.
    pub(super) fn samples(&self) -> &VecDeque<Sample> {
        &self.samples
    }

    /// The lag of a group in records over the last hour, oldest first.
    pub(super) fn group_lags(&self, group: &GroupId) -> Option<&VecDeque<i64>> {
        self.group_lags.get(group)
    }

    /// The groups whose lag has [grown](grown_from).
    pub(super) fn growing_groups(&self) -> Growth {
        Growth(self.group_lags.iter().filter_map(|(id, lags)| Some((id.clone(), grown_from(lags, RECENT)?))).collect())
    }

    /// The groups whose lag grows while they have members. That of a periodic job also grows between its runs.
    pub(super) fn groups_falling_behind(&self) -> Growth {
        let growth = |(id, samples): (&GroupId, &usize)| {
            Some((id.clone(), grown_from(&self.group_lags[id], RECENT.min(*samples))?))
        };
        Growth(self.samples_with_members.iter().filter_map(growth).collect())
    }

    /// The current rates of a topic.
    pub(super) fn topic_rate(&self, topic: &TopicName) -> TopicRates {
        self.topic_rates.get(topic).and_then(VecDeque::back).copied().unwrap_or_default()
    }

    /// The rates of a topic in each sample, oldest first.
    pub(super) fn topic_rates(&self, topic: &TopicName) -> Vec<TopicRates> {
        let active = self.topic_rates.get(topic);
        let idle = self.samples.len().saturating_sub(active.map_or(0, VecDeque::len));
        std::iter::repeat_n(TopicRates::default(), idle).chain(active.into_iter().flatten().copied()).collect()
    }

    /// When the last sample was taken.
    pub(super) fn sampled_at(&self) -> TimestampMs {
        self.sampled_at
    }

    /// The requests of the last five minutes.
    pub(super) fn recent(&self, now: &[RequestStatistics]) -> Vec<RequestStatistics> {
        since(now, self.times.front())
    }

    /// Files that were set aside in the data directory, from a scan in the last hour.
    pub(super) fn leftovers(&self) -> StrayFiles {
        self.leftovers
    }

    /// Metadata records per second, over the last five minutes.
    pub(super) fn metadata_rate(&self) -> f64 {
        let ends = || self.samples.iter().rev().take(RECENT).map(|sample| sample.metadata_end);
        let grown = ends().next().unwrap_or(0) - ends().next_back().unwrap_or(0);
        grown as f64 / (INTERVAL.as_secs_f64() * ends().count().saturating_sub(1).max(1) as f64)
    }
}

/// Groups whose lag has grown until the last sample, each with the largest of its earlier values.
pub(super) struct Growth(HashMap<GroupId, i64>);

impl Growth {
    pub(super) fn contains(&self, group: &GroupId) -> bool {
        self.0.contains_key(group)
    }

    /// Whether the growth still holds for a present lag. One commit since the last sample can have ended it.
    pub(super) fn holds_for(&self, group: &GroupLag) -> bool {
        self.0
            .get(&group.id)
            .is_some_and(|earlier| group.in_subscribed_topics().total().is_none_or(|lag| lag > *earlier))
    }
}

/// A lag has grown if, in this many last samples, all later values exceed all earlier ones. Returns the largest of those.
fn grown_from(lags: &VecDeque<i64>, samples: usize) -> Option<i64> {
    let recent: Vec<i64> = lags.iter().skip(lags.len().saturating_sub(samples)).copied().collect();
    let (earlier, later) = recent.split_at(recent.len() / 2);
    earlier.iter().max().filter(|max| earlier.len() >= GROWTH_MIN && Some(*max) < later.iter().min()).copied()
}

fn push<T>(samples: &mut VecDeque<T>, sample: T) {
    if samples.len() == SAMPLES_MAX {
        samples.pop_front();
    }
    samples.push_back(sample);
}

/// The requests since an earlier state of the counters, or all if there is none.
fn since(now: &[RequestStatistics], before: Option<&Vec<RequestStatistics>>) -> Vec<RequestStatistics> {
    let since = |requests: &RequestStatistics| {
        let before = before.and_then(|before| before.iter().find(|before| before.api == requests.api));
        let since = |now: &Distribution, field: fn(&RequestStatistics) -> &Distribution| {
            before.map_or_else(|| now.clone(), |before| now.since(field(before)))
        };
        RequestStatistics {
            total: since(&requests.total, |before| &before.total),
            local_time: since(&requests.local_time, |before| &before.local_time),
            ..requests.clone()
        }
    };
    now.iter().map(since).collect()
}

/// The total time in which the worker threads were busy.
fn busy_time() -> Duration {
    let metrics = Handle::current().metrics();
    (0..metrics.num_workers()).map(|worker| metrics.worker_total_busy_duration(worker)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::admin::PartitionLag;
    use crate::types::{GroupKind, Offset, PartitionIndex, TopicPartition};

    #[test]
    fn a_lag_grows_when_all_later_values_exceed_the_earlier_ones() {
        let grows = |lags: &[i64]| grown_from(&lags.iter().copied().collect(), RECENT).is_some();
        assert!(grows(&[0, 5, 3, 9, 8, 12]));
        assert!(grows(&(0..500).collect::<Vec<_>>()));
        assert!(!grows(&[0, 5, 10]), "too few to say");
        assert!(!grows(&[7; 60]) && !grows(&[0, 90, 10, 80, 5, 95]) && !grows(&[9, 8, 7, 6, 5, 4]));
        // Values from an hour ago do not matter.
        assert!(!grows(&[vec![0; 300], vec![50; 60]].concat()));
    }

    #[test]
    fn a_commit_after_the_last_sample_ends_the_growth() {
        let earlier = grown_from(&VecDeque::from([10, 20, 30, 40, 50, 60]), RECENT).unwrap();
        let growth = Growth(HashMap::from([("g".into(), earlier)]));
        let holds = |end: Option<i64>| {
            let partition = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
            growth.holds_for(&GroupLag {
                id: "g".into(),
                kind: GroupKind::Classic,
                state: "Stable".into(),
                members: 1,
                partitions: vec![PartitionLag {
                    end: end.map(Offset),
                    ..PartitionLag::new(partition, Some(Offset::ZERO))
                }],
                may_lack_partitions: false,
            })
        };
        assert_eq!([Some(30), Some(31), None].map(holds), [false, true, true]);
    }

    #[test]
    fn a_job_that_has_just_started_has_no_trend() {
        let lags = VecDeque::from_iter(0..360);
        assert_eq!(
            [0, 1, 5, 6].map(|samples_with_members| grown_from(&lags, samples_with_members).is_some()),
            [false, false, false, true]
        );
    }
}
