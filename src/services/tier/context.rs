//! What all work on a bucket shares, and the report that follows from it.

use super::failure::Failure;
use super::memory::UploadMemory;
use super::rates::Rates;
use super::report::{Report, TopicReport, late_ms};
use crate::client::Router;
use crate::config::TierConfig;
use crate::coordinator::transaction::TransactionCoordinator;
use crate::kraft::controller::Membership;
use crate::kraft::membership::BrokerState;
use crate::partition::{Bound, Partition, PartitionManager, Replica};
use crate::remote::{Cache, Cut, Store, Throttle};
use crate::runtime::logging::warn;
use crate::runtime::{Clock, RepeatedErrors, Watched};
use crate::types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, TRANSACTIONS_TOPIC, TimestampMs, TopicId, TopicName,
};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, watch};

/// How often the work looks at the logs that have changed.
const TICK: Duration = Duration::from_secs(1);
/// A failing store fails for all partitions, which share one log line in this time.
const LOG_PAUSE: Duration = Duration::from_secs(30);

pub(super) type Key = (TopicId, PartitionIndex);

/// The parts of a broker that its bucket needs.
pub struct LocalBroker {
    pub membership: Arc<dyn Membership>,
    pub partitions: Arc<PartitionManager>,
    pub transactions: Arc<TransactionCoordinator>,
    pub router: Router,
    pub clock: Clock,
}

/// What a broker may do with its bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    /// The store has not responded yet.
    Unknown,
    Read,
    Write {
        bucket_id: TopicId,
        generation: u32,
    },
}

pub(super) struct Context {
    pub(super) config: TierConfig,
    pub(super) node_id: BrokerId,
    pub(super) local: LocalBroker,
    pub(super) store: Arc<Store>,
    pub(super) cache: Arc<Cache>,
    pub(super) access: watch::Sender<Access>,
    /// Counts the requests to begin the next round now.
    pub(super) flushes: watch::Sender<i64>,
    /// The topics that had objects when this broker began to write.
    pub(super) listed_topics: Mutex<Option<HashSet<TopicId>>>,
    pub(super) problem: Mutex<Option<String>>,
    custodian_problems: Mutex<BTreeMap<Work, String>>,
    /// The last cut of this custodian that all uploads have reached, with its generation.
    pub(super) cut: watch::Sender<Option<(u32, Cut)>>,
    /// The time of the cut in `cluster.json`.
    pub(super) published_cut_at: Mutex<Option<TimestampMs>>,
    pub(super) ends_fixed: Notify,
    pub(super) metadata_checked_at: Mutex<Option<TimestampMs>>,
    pub(super) statuses: Mutex<HashMap<Key, Status>>,
    pub(super) failed_requests: Mutex<RepeatedErrors>,
    pub(super) rates: Mutex<Rates>,
    pub(super) upload_memory: UploadMemory,
    pub(super) upload_throttle: Throttle,
    /// Limits the blocking threads that the partitions use.
    pub(super) disk_permits: Semaphore,
    pub(super) sweep_permits: Semaphore,
}

/// A task of the custodian.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Cuts,
    Removals,
}

/// The end of a partition in the last cut.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target {
    pub(super) epoch: LeaderEpoch,
    pub(super) end: Offset,
    pub(super) at: TimestampMs,
    pub(super) round: i64,
}

/// The state of one replica.
#[derive(Clone, Debug, Default)]
pub(super) struct Status {
    pub(super) target: Option<Target>,
    pub(super) compared: Option<Compared>,
    pub(super) due_since: Option<TimestampMs>,
    pub(super) uploaded_at: Option<TimestampMs>,
    pub(super) problem: Option<String>,
    /// An offset whose part or index the leader has yet to replace.
    pub(super) discarded: Option<Offset>,
}

/// How the log of a leader relates to the bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compared {
    pub(super) at: TimestampMs,
    pub(super) epoch: LeaderEpoch,
    pub(super) access: Access,
    pub(super) bucket_bytes: u64,
    pub(super) log_start: Offset,
    /// The end of the uploaded records, and the byte count of the log there.
    pub(super) end: Offset,
    pub(super) end_bytes: u64,
    pub(super) complete_at: Option<TimestampMs>,
    pub(super) diverging: i64,
    pub(super) expiring: i64,
    pub(super) has_set_aside: bool,
    pub(super) is_given_up: bool,
}

pub(super) fn key_of(partition: &Partition) -> Key {
    (partition.topic_id(), partition.topic_partition().partition)
}

pub(super) fn elapsed(since: TimestampMs, now: TimestampMs) -> Duration {
    Duration::from_millis(now.0.saturating_sub(since.0).try_into().unwrap_or(0))
}

/// A restore aborts all open transactions, and so needs no state of their coordinator.
pub(super) fn belongs_in_backup(topic: &TopicName) -> bool {
    topic.as_str() != TRANSACTIONS_TOPIC
}

impl Access {
    pub(super) fn generation(self) -> Option<u32> {
        match self {
            Access::Write { generation, .. } => Some(generation),
            Access::Unknown | Access::Read => None,
        }
    }
}

impl Context {
    pub(super) fn new(store: Arc<Store>, local: LocalBroker) -> Context {
        let config = local.partitions.config();
        Context {
            config: config.tier.clone(),
            node_id: config.node_id,
            cache: Arc::new(Cache::new(local.partitions.subscribe_config())),
            local,
            store,
            access: watch::Sender::new(Access::Unknown),
            flushes: watch::Sender::new(0),
            listed_topics: Mutex::default(),
            problem: Mutex::new(Some("the bucket has not been read yet".into())),
            custodian_problems: Mutex::default(),
            cut: watch::Sender::new(None),
            published_cut_at: Mutex::default(),
            ends_fixed: Notify::new(),
            metadata_checked_at: Mutex::default(),
            statuses: Mutex::default(),
            failed_requests: Mutex::new(RepeatedErrors::every(LOG_PAUSE)),
            rates: Mutex::default(),
            upload_memory: UploadMemory::new(config.max_memory.transfer_bytes()),
            upload_throttle: Throttle::default(),
            disk_permits: Semaphore::new(4),
            sweep_permits: Semaphore::new(4),
        }
    }

    pub(super) fn now(&self) -> TimestampMs {
        self.local.clock.now()
    }

    pub(super) fn access(&self) -> Access {
        self.access.current()
    }

    pub(super) fn tick(&self) -> Duration {
        TICK.min(self.config.interval)
    }

    /// A number that changes with each interval. It follows the wall clock, so that all brokers back up at about the same moment.
    pub(super) fn round(&self) -> i64 {
        self.interval_at(self.now()) + self.flushes.current()
    }

    pub(super) fn interval_at(&self, time: TimestampMs) -> i64 {
        time.0 / self.config.interval.as_millis() as i64
    }

    /// Whether `delete_delay` has passed, even if the clock has jumped.
    pub(super) fn is_delay_over(&self, since: TimestampMs) -> bool {
        elapsed(since, self.local.clock.settled_for(self.config.delete_delay)) >= self.config.delete_delay
    }

    /// Whether a restore does without what was deleted before this time.
    pub(super) fn has_cut_after(&self, time: TimestampMs) -> bool {
        !self.config.backup || self.published_cut_at.lock().is_none_or(|at| at > time)
    }

    pub(super) fn backs_up(&self, topic: &TopicName) -> bool {
        self.config.backup && belongs_in_backup(topic)
    }

    /// Whether the metadata of this broker is current.
    pub(super) fn is_serving(&self) -> bool {
        self.local.membership.state() == BrokerState::Serving && !self.local.membership.may_be_replaced()
    }

    /// For a moment, two brokers may be. Conditional writes decide between them.
    pub(super) fn is_custodian(&self) -> bool {
        let image = self.local.membership.image();
        self.is_serving()
            && image.brokers.values().find(|broker| !broker.fenced).is_some_and(|first| first.id == self.node_id)
    }

    pub(super) fn late_after(&self) -> Duration {
        Duration::from_millis(late_ms(self.config.interval.as_millis() as u64))
    }

    pub(super) fn record_result(&self, work: Work, result: Result<(), Failure>) {
        let mut problems = self.custodian_problems.lock();
        let Err(error) = result else { return drop(problems.remove(&work)) };
        if problems.insert(work, error.to_string()).is_none() {
            warn!(%error, "could not maintain the bucket");
        }
    }

    pub(super) fn report(&self) -> Report {
        let mut report = Report {
            url: self.config.url.clone().unwrap_or_default(),
            takes_cuts: true,
            has_backup: self.config.backup,
            interval_ms: self.config.interval.as_millis() as u64,
            may_write: self.access().generation().is_some(),
            metadata_age_ms: self.metadata_checked_at.lock().filter(|_| self.is_custodian()).map(|at| self.age_ms(at)),
            monthly_requests: self.rates.lock().monthly(),
            cache_bytes: self.cache.bytes(),
            problems: self.problem.lock().iter().map(|problem| (self.node_id.0, problem.clone())).collect(),
            ..Report::default()
        };
        if self.is_custodian() {
            report
                .problems
                .extend(self.custodian_problems.lock().values().map(|problem| (self.node_id.0, problem.clone())));
        }
        let holds_retention = self.holds_retention();
        for topic in self.local.partitions.hosted().topics() {
            let is_tiered = topic.is_tiered();
            if is_tiered || self.backs_up(&topic.name) || (holds_retention && belongs_in_backup(&topic.name)) {
                let mut sum = TopicReport { is_tiered, partitions: topic.partition_count(), ..TopicReport::default() };
                topic.online_partitions().for_each(|partition| sum.add(self.report_of(partition)));
                report.topics.insert(topic.name.to_string(), sum);
            }
        }
        report
    }

    pub(super) fn holds_retention(&self) -> bool {
        self.local.partitions.holds_retention.load(std::sync::atomic::Ordering::Relaxed)
    }

    fn report_of(&self, partition: &Partition) -> TopicReport {
        let status = self.statuses.lock().get(&key_of(partition)).cloned().unwrap_or_default();
        let index = partition.topic_partition().partition;
        let problem = status.problem.map(|problem| format!("partition {index} on broker {}: {problem}", self.node_id));
        let mut report = TopicReport { problem, ..TopicReport::default() };
        let leadership = partition.leadership();
        if !partition.role().is_elected() {
            return report;
        }
        report.led = 1;
        report.local_bytes = partition.size_bytes();
        report.pending_bytes = report.local_bytes;
        report.lag_ms = status.due_since.map_or(0, |since| self.age_ms(since));
        let is_current = |compared: &Compared| compared.epoch == leadership.epoch && compared.access == self.access();
        let Some(compared) = status.compared.filter(is_current) else { return report };
        let positions = partition.positions();
        report.compared = 1;
        report.compared_age_ms = self.age_ms(compared.at);
        report.bucket_bytes = compared.bucket_bytes;
        report.pending_bytes =
            positions.high_watermark.bytes.saturating_sub(compared.end_bytes).min(report.local_bytes);
        // A restore leaves out the commits after its cut on purpose.
        let is_internal = partition.topic_partition().topic.is_internal();
        report.diverging = if is_internal && self.holds_retention() { 0 } else { compared.diverging };
        report.set_aside = compared.has_set_aside.into();
        report.given_up = (compared.is_given_up || (is_internal && compared.has_set_aside)).into();
        report.expiring = compared.expiring;
        if self.config.backup && compared.access.generation().is_some() {
            let has_all = partition
                .latest(Bound::HighWatermark, Replica::Leader, None)
                .is_ok_and(|end| end.offset <= compared.end);
            let is_complete = has_all && positions.log_start <= compared.log_start && report.problem.is_none();
            let age_ms = if is_complete { Some(0) } else { compared.complete_at.map(|at| self.age_ms(at)) };
            report.backed_up = age_ms.is_some().into();
            report.backup_age_ms = age_ms.unwrap_or(0);
            report.busy =
                status.uploaded_at.is_some_and(|at| elapsed(at, self.now()) < 2 * self.config.interval).into();
        }
        report
    }

    fn age_ms(&self, since: TimestampMs) -> u64 {
        elapsed(since, self.now()).as_millis() as u64
    }
}
