//! Repairs damaged logs from the bucket, and from the files of other replicas, which may be damaged elsewhere.
//!
//! Invariants:
//! * a repair gives up no record. It rewrites segments only if all their damage has a copy, so an open log opens again;
//! * a skip first takes all copies that exist;
//! * one repair or skip runs at a time.

mod attempt;
mod source;

use crate::client::Router;
use crate::partition::{DamagedLog, PartitionManager};
use crate::remote;
use crate::runtime::logging::warn;
use crate::runtime::{Task, on_blocking_pool};
use crate::storage::{self, UnknownOutcomes};
use crate::tier::Tier;
use crate::types::{BrokerId, Offset, TopicPartition};
use attempt::{Attempt, Extent};
use source::Source;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const TICK: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The pause after a vain download is at least so many times as long as it took.
const PAUSE_FACTOR: u32 = 10;
/// `replication` comes first: it repairs from an intact replica in the ISR, and hands the leadership over.
const REPLICAS_DELAY: Duration = Duration::from_secs(3);
/// A replica may have to read a whole segment.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Bucket(#[from] remote::Error),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error(
        "a good copy may exist, but the broker could not get it ({0}). Nothing was skipped. To go on without it, add --force"
    )]
    CopyUnavailable(Box<Error>),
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
        let pause = match repaired {
            Ok(true) => TICK,
            Ok(false) | Err(Error::Storage(_)) => (now.elapsed() * PAUSE_FACTOR).max(pause_after(waiting.since)),
            Err(_) => pause_after(waiting.since),
        };
        waiting.due = Instant::now() + pause;
        match repaired {
            Ok(false) => {}
            Ok(true) | Err(Error::Storage(storage::Error::Offline(_) | storage::Error::ChangedMeanwhile(_))) => {
                waiting.log = None;
            }
            Err(error) => {
                waiting.log.take_if(|_| matches!(error, Error::Storage(_)));
                if waiting.logged_error.replace(error.to_string()) != waiting.logged_error {
                    warn!(topic = %name.topic, partition = %name.partition, %error, "could not repair a log; retrying");
                }
            }
        }
    }

    /// Returns whether the log has changed.
    async fn repair(&self, name: &TopicPartition, waiting: &mut Waiting) -> Result<bool, Error> {
        let replicas = if waiting.since.elapsed() < REPLICAS_DELAY { Vec::new() } else { self.other_replicas(name) };
        let sources = self.sources(name, replicas).await;
        if sources.is_empty() {
            return Ok(false);
        }
        if waiting.log.as_ref().is_none_or(|log| !self.partitions.is_unchanged(log)) {
            waiting.log = self.survey(name).await?;
        }
        let Some(log) = waiting.log.clone() else { return Ok(false) };
        let mut attempt = Attempt { partitions: self.partitions.clone(), log, sources };
        if attempt.overwrite().await? || attempt.replace().await? {
            return Ok(true);
        }
        attempt.check_bucket().map(|()| false)
    }

    /// Gives up the damaged records of a replica that have no copy, and returns their offsets.
    pub(super) async fn skip(
        &self,
        name: &TopicPartition,
        unknown: UnknownOutcomes,
    ) -> Result<Vec<Range<Offset>>, Error> {
        let mut schedule = self.schedule.lock().await;
        schedule.0.remove(name);
        let mut sources = self.sources(name, self.other_replicas(name)).await;
        let mut overwrites_left = sources.len();
        let mut attempt = loop {
            let Some(log) = self.survey(name).await? else { return Ok(Vec::new()) };
            let mut attempt = Attempt { partitions: self.partitions.clone(), log, sources };
            if overwrites_left == 0 || !attempt.overwrite().await? {
                break attempt;
            }
            (sources, overwrites_left) = (attempt.sources, overwrites_left - 1);
        };
        let (mut copies, mut failure) = (Vec::new(), None);
        for hole in attempt.log.survey.all_holes() {
            match attempt.download(&hole, Extent::Longest).await {
                Ok(copy) => copies.extend(copy),
                Err(error) => failure = Some(error),
            }
        }
        if let Some(error) = failure.or(attempt.check_bucket().err()).filter(|_| unknown == UnknownOutcomes::Refuse) {
            return Err(Error::CopyUnavailable(error.into()));
        }
        attempt.on_disk(move |partitions, log| partitions.skip_damage(log, &copies, unknown)).await
    }

    async fn survey(&self, name: &TopicPartition) -> Result<Option<Arc<DamagedLog>>, Error> {
        let (partitions, name) = (self.partitions.clone(), name.clone());
        Ok(on_blocking_pool(move || partitions.survey_damage(&name)).await?.map(Arc::new))
    }

    async fn sources(&self, name: &TopicPartition, replicas: Vec<BrokerId>) -> Vec<Source> {
        let topic_id = self.partitions.hosted().topic(name.topic.as_str()).map(|topic| topic.id);
        let mut sources = Vec::new();
        if let Some((tier, topic_id)) = self.tier.as_ref().zip(topic_id) {
            match tier.copy_of(topic_id, name.partition).await {
                Ok(copy) => sources.extend(copy.map(|copy| Source::Bucket(copy.into()))),
                Err(error) => sources.push(Source::Failed(Some(error))),
            }
        }
        let router = self.router.with_timeout(RESPONSE_TIMEOUT);
        sources.extend(replicas.into_iter().map(|broker| Source::Replica {
            router: router.clone(),
            broker,
            cursor: None,
        }));
        sources
    }

    /// Those on running brokers.
    fn other_replicas(&self, name: &TopicPartition) -> Vec<BrokerId> {
        let (hosted, running, local) =
            (self.partitions.hosted(), self.router.brokers(), self.partitions.config().node_id);
        let partition = hosted.topic(name.topic.as_str()).and_then(|topic| topic.metadata.partition(name.partition));
        let replicas = partition.into_iter().flat_map(|partition| partition.replicas.iter().copied());
        replicas.filter(|id| *id != local && running.contains(&id.0)).collect()
    }
}

fn pause_after(since: Instant) -> Duration {
    (since.elapsed() / 4).clamp(TICK, PAUSE_MAX)
}
