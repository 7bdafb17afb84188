//! The state of tiering and backup, as one broker reports it and as the sum of all.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The list prices of S3 Standard, in US dollars.
const DOLLARS_PER_BYTE_MONTH: f64 = 0.023 / (1u64 << 30) as f64;
const DOLLARS_PER_WRITE: f64 = 0.005 / 1000.0;
const DOLLARS_PER_READ: f64 = 0.0004 / 1000.0;
const MONTH_MS: f64 = 30.0 * 24.0 * 3600.0 * 1000.0;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub url: String,
    pub has_backup: bool,
    /// Always true. Commit `786935e6` backs up the metadata without a cut if one report lacks this field, as it would during an upgrade.
    pub takes_cuts: bool,
    pub interval_ms: u64,
    pub may_write: bool,
    /// The brokers name different buckets.
    pub is_split: bool,
    /// The age of the metadata and of the cut. Only the broker that backs them up has it.
    pub metadata_age_ms: Option<u64>,
    pub cache_bytes: u64,
    /// The writes and the reads at the recent rate; `None` unless each broker has counted for an interval.
    pub monthly_requests: Option<[u64; 2]>,
    /// Each with its broker.
    pub problems: Vec<(i32, String)>,
    pub topics: BTreeMap<String, TopicReport>,
}

/// The figures are those of the leaders.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReport {
    pub is_tiered: bool,
    pub partitions: usize,
    pub led: usize,
    /// The partitions whose leader has compared its log with the bucket, and the age of the oldest such figures.
    pub compared: usize,
    pub compared_age_ms: u64,
    /// The partitions with a complete backup, and the age of the oldest one.
    pub backed_up: usize,
    pub backup_age_ms: u64,
    /// The partitions that are written in each interval.
    pub busy: usize,
    pub local_bytes: u64,
    pub bucket_bytes: u64,
    /// Committed records that the bucket lacks.
    pub pending_bytes: u64,
    /// How long records have been due for their upload.
    pub lag_ms: u64,
    /// The offsets that a claim would set aside, and those that retention would delete then.
    pub diverging: i64,
    pub expiring: i64,
    /// The partitions whose leader has lost records that the bucket still has.
    pub set_aside: usize,
    /// Those of them whose set-aside manifests and lists of kept parts were deleted. A listing can be incomplete while a bucket is copied,
    /// so this must not permit a deletion.
    pub given_up: usize,
    pub problem: Option<String>,
}

impl Report {
    /// Adds the report of another broker.
    pub(super) fn add(&mut self, broker: i32, other: Report) {
        if other.has_backup != self.has_backup {
            self.problems
                .push((broker, "backup in [tier] differs between the brokers. Make it the same on all".into()));
        }
        if other.url.trim_end_matches('/') != self.url.trim_end_matches('/') {
            self.is_split = true;
            self.problems.push((
                broker,
                format!("it uses {}, so no bucket has all records. Give all brokers the same url", other.url),
            ));
        }
        self.may_write &= other.may_write;
        self.metadata_age_ms = self.metadata_age_ms.or(other.metadata_age_ms);
        self.cache_bytes += other.cache_bytes;
        let both = self.monthly_requests.zip(other.monthly_requests);
        self.monthly_requests = both.map(|(own, more)| [own[0] + more[0], own[1] + more[1]]);
        self.problems.extend(other.problems);
        other.topics.into_iter().for_each(|(name, topic)| self.topics.entry(name).or_default().add(topic));
    }

    /// The age of the oldest record that a restore may lack; `None` if that is unknown.
    pub fn records_age_ms(&self) -> Option<u64> {
        self.topics
            .values()
            .try_fold(0, |age, topic| Some(topic.complete_age_ms()?.max(age)))
            .filter(|_| !self.is_split)
    }

    /// The same, including the metadata.
    pub fn backup_age_ms(&self) -> Option<u64> {
        Some(self.records_age_ms()?.max(self.metadata_age_ms?))
    }

    pub fn is_healthy(&self) -> bool {
        let is_current = !self.has_backup || self.backup_age_ms().is_some_and(|age| age <= late_ms(self.interval_ms));
        let are_topics_fine = self.topics.values().all(|topic| self.cause(topic).is_none());
        self.may_write && self.problems.is_empty() && are_topics_fine && is_current
    }

    /// The first thing that fails or is late. A start or an election causes none.
    pub fn failure(&self) -> Option<String> {
        let is_failing = |topic: &&TopicReport| topic.problem.is_some() || topic.lag_ms > late_ms(self.interval_ms);
        let of_topic = || self.cause(self.topics.values().find(is_failing)?);
        self.problems.first().map(|(broker, problem)| format!("broker {broker}: {problem}")).or_else(of_topic)
    }

    /// What is wrong with a topic, in the sum of all reports.
    pub fn cause(&self, topic: &TopicReport) -> Option<String> {
        let cause = match &topic.problem {
            Some(problem) => problem,
            None if topic.led < topic.partitions => "a partition has no leader that reports on the bucket",
            None if topic.compared < topic.partitions => "a partition has not been compared with the bucket yet",
            None if topic.lag_ms > late_ms(self.interval_ms) => "uploads are behind; check the store and the throttle",
            None if self.has_backup && self.may_write && topic.complete_age_ms().is_none() => {
                "the first backup is not complete yet"
            }
            None => return None,
        };
        Some(cause.to_owned())
    }

    /// What storage and requests would cost in S3.
    pub fn monthly_dollars(&self) -> f64 {
        let Some([writes, reads]) = self.monthly_requests else {
            return self.topics.values().map(|topic| self.dollars_of(topic)).fold(0.0, |sum, dollars| sum + dollars);
        };
        let bytes: u64 = self.topics.values().map(|topic| topic.bucket_bytes).sum();
        bytes as f64 * DOLLARS_PER_BYTE_MONTH + writes as f64 * DOLLARS_PER_WRITE + reads as f64 * DOLLARS_PER_READ
    }

    /// The same for the storage of a topic, and the two writes of each backup.
    pub fn dollars_of(&self, topic: &TopicReport) -> f64 {
        let writes = 2.0 * topic.busy as f64 * MONTH_MS / self.interval_ms.max(1) as f64;
        topic.bucket_bytes as f64 * DOLLARS_PER_BYTE_MONTH + writes * DOLLARS_PER_WRITE
    }
}

/// The age at which a backup or an upload is a problem.
pub(super) fn late_ms(interval_ms: u64) -> u64 {
    interval_ms.saturating_mul(3).max(10_000)
}

impl TopicReport {
    pub(super) fn add(&mut self, other: TopicReport) {
        self.is_tiered |= other.is_tiered;
        self.partitions = self.partitions.max(other.partitions);
        self.led += other.led;
        self.compared += other.compared;
        self.compared_age_ms = self.compared_age_ms.max(other.compared_age_ms);
        self.backed_up += other.backed_up;
        self.backup_age_ms = self.backup_age_ms.max(other.backup_age_ms);
        self.busy += other.busy;
        self.local_bytes += other.local_bytes;
        self.bucket_bytes += other.bucket_bytes;
        self.pending_bytes += other.pending_bytes;
        self.lag_ms = self.lag_ms.max(other.lag_ms);
        self.diverging += other.diverging;
        self.set_aside += other.set_aside;
        self.given_up += other.given_up;
        self.expiring += other.expiring;
        self.problem = self.problem.take().or(other.problem);
    }

    /// The age of the topic's backup; `None` unless each partition has one, from exactly one leader.
    pub fn complete_age_ms(&self) -> Option<u64> {
        (self.backed_up == self.partitions && self.led == self.partitions).then_some(self.backup_age_ms)
    }
}
