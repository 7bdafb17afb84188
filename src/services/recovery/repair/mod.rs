//! Repairs damaged logs from the bucket, and from the files of other replicas, which may be damaged elsewhere, or set aside.
//!
//! Invariants:
//! * a repair gives up no record. It rewrites segments only if all their damage has a copy, so an open log opens again;
//! * a skip first takes all good copies. It needs `--force` to give up a record that a source has, or if a source does not answer;
//! * one repair or skip runs at a time.

mod attempt;
mod source;

use super::query::Query;
use crate::client::admin::partition_key;
use crate::client::{self, Router};
use crate::partition::{DamagedLog, PartitionManager};
use crate::remote;
use crate::runtime::logging::warn;
use crate::runtime::{Task, on_blocking_pool};
use crate::storage::{self, UnknownOutcomes};
use crate::tier::{self, Tier};
use crate::types::{BrokerId, Offset, TopicPartition};
use attempt::Attempt;
use source::Source;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const TICK: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Downloads that lead to no repair are repeated at this average rate.
const RETRY_BYTES_PER_SECOND: u64 = 256 << 10;
/// `replication` comes first: it repairs from an intact replica in the ISR, and hands the leadership over.
const REPLICAS_DELAY: Duration = Duration::from_millis(1500);
/// A replica may have to read a whole segment.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Bucket(#[from] remote::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error("could not read the replica on broker {0}: {1}")]
    Replica(BrokerId, client::Error),
    #[error("broker {0} runs Apache Kafka or an older Klamm")]
    OlderReplica(BrokerId),
    #[error("broker {0} is not available")]
    FencedReplica(BrokerId),
    #[error("its data directory has used a bucket, but the configuration has no section [tier]")]
    NoBucket,
    #[error(
        "a good copy may exist, but the broker could not get it ({0}). Nothing was skipped. To continue without it, add --force"
    )]
    CopyUnavailable(Box<Error>),
    #[error(
        "the bucket or another replica has a record at offset {0}, but from another history or another state of compaction. Nothing was \
         skipped. Save it with `klamm restore --topic` or `klamm log cat`, and then add --force"
    )]
    UnfitCopy(Offset),
}

/// What the repairs of a broker use.
#[derive(Clone)]
pub struct Repairs {
    pub partitions: Arc<PartitionManager>,
    pub router: Router,
    pub tier: Option<Tier>,
    pub schedule: Arc<Mutex<Schedule>>,
}

/// The logs that wait for a copy.
#[derive(Default)]
pub struct Schedule(BTreeMap<TopicPartition, Waiting>);

struct Waiting {
    since: Instant,
    due: Instant,
    /// A survey can read the whole log, so it is kept.
    log: Option<Arc<DamagedLog>>,
    logged_error: Option<String>,
}

impl Repairs {
    /// Runs `after_repair` when any log has been repaired. Never returns.
    pub async fn run(self, after_repair: impl Fn() -> Task) {
        let (mut found, mut applied) = (self.partitions.subscribe_damage(), self.partitions.subscribe_applied());
        let mut repair_count = 0;
        loop {
            let damaged = Vec::from_iter(self.partitions.damaged().into_iter().map(|(name, _)| name));
            self.schedule.lock().await.0.retain(|name, _| damaged.binary_search(name).is_ok());
            for name in &damaged {
                self.repair_if_due(name).await;
            }
            let count = self.partitions.repair_count();
            if std::mem::replace(&mut repair_count, count) != count {
                after_repair().await;
            }
            // A log is reported before the change of the metadata that has opened it is complete.
            tokio::select! {
                () = sleep(TICK), if !damaged.is_empty() => {}
                _ = found.changed(), if damaged.is_empty() => {}
                _ = applied.changed(), if damaged.is_empty() => {}
            }
        }
    }

    async fn repair_if_due(&self, name: &TopicPartition) {
        let (mut schedule, now) = (self.schedule.lock().await, Instant::now());
        let first = Waiting { since: now, due: now, log: None, logged_error: None };
        let waiting = schedule.0.entry(name.clone()).or_insert(first);
        if now < waiting.due {
            return;
        }
        let repaired = self.repair(name, waiting).await;
        let pause =
            if matches!(repaired, Ok(true)) { TICK } else { (waiting.since.elapsed() / 4).clamp(TICK, PAUSE_MAX) };
        waiting.due = waiting.due.max(Instant::now()) + pause;
        match repaired {
            Ok(false) => {}
            Ok(true) | Err(Error::Storage(storage::Error::NeedsRestart(_) | storage::Error::ChangedMeanwhile(_))) => {
                (waiting.log, waiting.due) = (None, Instant::now() + pause);
            }
            Err(error) => {
                waiting.log.take_if(|_| matches!(&error, Error::Storage(error) if !error.is_disk_full()));
                if waiting.logged_error.replace(error.to_string()) != waiting.logged_error {
                    warn!(topic = %name.topic, partition = %name.partition, %error, "could not repair a log; retrying");
                }
            }
        }
    }

    /// Returns whether the log has changed.
    async fn repair(&self, name: &TopicPartition, waiting: &mut Waiting) -> Result<bool, Error> {
        let replicas = if waiting.since.elapsed() < REPLICAS_DELAY { Vec::new() } else { self.replicas(name) };
        let sources = self.sources(name, replicas).await;
        if sources.iter().all(|source| matches!(source, Source::Failed(Error::FencedReplica(_)))) {
            return Ok(false);
        }
        if waiting.log.as_ref().is_none_or(|log| !self.partitions.is_unchanged(log)) {
            waiting.log = self.survey(name).await?;
        }
        let Some(log) = waiting.log.clone() else { return Ok(false) };
        let mut attempt = Attempt::new(self.partitions.clone(), log, sources);
        if attempt.overwrite().await? {
            return Ok(true);
        }
        let replaced = attempt.replace().await;
        // Health names the brokers that are down.
        if let (Ok(false), Some(error @ Error::Bucket(_))) = (&replaced, attempt.take_failure()) {
            return Err(error);
        }
        if waiting.since.elapsed() >= PAUSE_MAX {
            waiting.due += Duration::from_secs(attempt.downloaded_bytes / RETRY_BYTES_PER_SECOND);
        }
        replaced
    }

    /// Gives up the damaged records of a replica that have no copy, and returns their offsets.
    pub(super) async fn skip(
        &self,
        name: &TopicPartition,
        unknown: UnknownOutcomes,
    ) -> Result<Vec<Range<Offset>>, Error> {
        let mut schedule = self.schedule.lock().await;
        schedule.0.remove(name);
        let mut all = Vec::new();
        // Missing first segments show only when the rest is whole.
        for _ in 0..2 {
            let Some(attempt) = self.overwrite_all(name).await? else { return Ok(all) };
            let (skipped, is_online) = attempt.skip(unknown).await?;
            all.extend(skipped);
            if is_online {
                return Ok(all);
            }
        }
        Err(storage::Error::Offline(name.clone()).into())
    }

    /// Uses all copies that fit in place. `None` if no damage is left.
    async fn overwrite_all(&self, name: &TopicPartition) -> Result<Option<Attempt>, Error> {
        let mut sources = self.sources(name, self.replicas(name)).await;
        if self.tier.is_none() && tier::has_used_bucket(&self.partitions.config().data_dir) {
            sources.push(Source::Failed(Error::NoBucket));
        }
        let mut rounds_left = sources.len();
        while let Some(log) = self.survey(name).await? {
            let mut attempt = Attempt::new(self.partitions.clone(), log, sources);
            if rounds_left == 0 || !attempt.overwrite().await? {
                return Ok(Some(attempt));
            }
            (sources, rounds_left) = (attempt.sources, rounds_left - 1);
        }
        Ok(None)
    }

    async fn survey(&self, name: &TopicPartition) -> Result<Option<Arc<DamagedLog>>, Error> {
        let (partitions, name) = (self.partitions.clone(), name.clone());
        Ok(on_blocking_pool(move || partitions.survey_damage(&name)).await?.map(Arc::new))
    }

    async fn sources(&self, name: &TopicPartition, replicas: Vec<BrokerId>) -> Vec<Source> {
        let topic_id = self.partitions.hosted().topic(name.topic.as_str()).map(|topic| topic.id);
        let (Some(topic_id), mut sources) = (topic_id, Vec::new()) else { return Vec::new() };
        if let Some(tier) = &self.tier {
            match tier.copy_of(topic_id, name.partition).await {
                Ok(copy) => sources.extend(copy.map(|copy| Source::Bucket(copy.into()))),
                Err(error) => sources.push(Source::Failed(error.into())),
            }
        }
        let (router, local) = (self.router.with_timeout(RESPONSE_TIMEOUT), self.partitions.config().node_id);
        let source = |broker, set_aside| Source::Replica { router: router.clone(), broker, set_aside, cursor: None };
        let (running, mut set_aside) = (self.router.brokers(), Vec::new());
        for id in replicas {
            let earlier: Result<Vec<String>, _> = if running.contains(&id.0) {
                source::ask(&self.router, id, &Query::EarlierReplicas(partition_key(name), topic_id)).await
            } else {
                Err(Error::FencedReplica(id))
            };
            match earlier {
                Ok(names) => {
                    sources.extend((id != local).then(|| source(id, None)));
                    set_aside.extend(names.into_iter().map(|name| source(id, Some(name))));
                }
                Err(error) => sources.push(Source::Failed(error)),
            }
        }
        sources.extend(set_aside);
        sources
    }

    fn replicas(&self, name: &TopicPartition) -> Vec<BrokerId> {
        let hosted = self.partitions.hosted();
        let partition = hosted.topic(name.topic.as_str()).and_then(|topic| topic.metadata.partition(name.partition));
        partition.map_or_else(Vec::new, |partition| partition.replicas.to_vec())
    }
}
