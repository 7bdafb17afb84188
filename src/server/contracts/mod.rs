//! What a broker knows about the contracts of its topics. `http` reads the schemas and publishes them here, because it has the registry.
//!
//! Invariants:
//! * a record is refused or counted only by schemas that were read after it had arrived, as long as `_schemas` is available;
//! * a contract whose checks have been slow is checked on one thread, apart from all others.

mod findings;
mod inspection;
mod suspects;

pub use findings::Sender;
pub use inspection::{Breach, Found, Inspection};
pub(crate) use suspects::Suspect;

use crate::config::{Action, Contract};
use crate::record::RecordView;
use crate::runtime::BlockingPermits;
use crate::types::{TopicName, TopicPartition};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use suspects::Suspects;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

/// How long a request waits for `_schemas`.
pub const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A check is slow if it takes longer than this, and than [`SLOW_PER_KIB`] for its size. An ordinary one takes about 6 µs for each KiB.
const SLOW: Duration = Duration::from_millis(if cfg!(debug_assertions) { 50 } else { 5 });
const SLOW_PER_KIB: Duration = Duration::from_micros(if cfg!(debug_assertions) { 1000 } else { 100 });
/// After so many checks that are not slow, a contract is an ordinary one again.
const PROBATION_CHECKS: u32 = 100;

/// Checks the keys and values of one topic.
pub trait RecordChecker: fmt::Debug + Send + Sync {
    /// # Errors
    /// The first rule that the record breaks.
    fn check(&self, record: &RecordView<'_>) -> Result<(), Breach>;

    /// Why no producer can meet the contract.
    fn obstacle(&self) -> Option<String>;
}

/// The contract of a topic, with its schemas.
#[derive(Debug)]
pub struct TopicContract {
    /// The settings for which the schemas were compiled.
    pub settings: Contract,
    checker: Arc<dyn RecordChecker>,
    /// The checks that it still has to pass in time.
    probation: AtomicU32,
}

/// The contracts of all topics.
#[derive(Debug)]
pub struct Contracts {
    known: ArcSwap<HashMap<TopicName, Arc<TopicContract>>>,
    /// When the last completed read of `_schemas` began, and its result.
    last_read: watch::Sender<Option<(Instant, Knowledge)>>,
    wanted: Notify,
    /// The permit for the contracts that are slow.
    pub slow_checks: BlockingPermits,
    suspects: Suspects,
    /// The records that have broken a contract, since the start.
    counts: Mutex<BTreeMap<(TopicName, Action), u64>>,
}

/// What a wait for `_schemas` has achieved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Knowledge {
    /// The contracts have all schemas that were registered before the wait.
    Fresh,
    /// The topic is unavailable, so they may lack some.
    Outdated,
}

impl TopicContract {
    pub fn new(settings: Contract, checker: Arc<dyn RecordChecker>) -> TopicContract {
        TopicContract { settings, checker, probation: AtomicU32::new(0) }
    }

    /// Whether its checks must take [`Contracts::slow_checks`].
    pub fn is_slow(&self) -> bool {
        self.probation.load(Ordering::Relaxed) > 0
    }

    fn record_speed(&self, bytes: usize, time: Duration) {
        if time > SLOW && time > SLOW_PER_KIB.saturating_mul(u32::try_from(bytes >> 10).unwrap_or(u32::MAX)) {
            self.probation.store(PROBATION_CHECKS, Ordering::Relaxed);
        } else if let Some(left) = self.probation.load(Ordering::Relaxed).checked_sub(1) {
            self.probation.store(left, Ordering::Relaxed);
        }
    }
}

impl Default for Contracts {
    fn default() -> Contracts {
        Contracts {
            known: ArcSwap::default(),
            last_read: watch::Sender::default(),
            wanted: Notify::new(),
            slow_checks: BlockingPermits::new(1),
            suspects: Suspects::default(),
            counts: Mutex::default(),
        }
    }
}

impl Contracts {
    /// The schemas for a topic with these settings; `None` if they have not been read yet.
    pub fn find(&self, topic: &TopicName, settings: Contract) -> Option<Arc<TopicContract>> {
        self.known.load().get(topic).filter(|known| known.settings.has_same_checks(settings)).cloned()
    }

    /// Waits until `_schemas` has been read once more, or until the deadline.
    pub async fn refresh(&self, deadline: Instant) -> Knowledge {
        let asked_at = Instant::now();
        let mut reads = self.last_read.subscribe();
        self.wanted.notify_one();
        let read = timeout_at(deadline, reads.wait_for(|read| read.is_some_and(|(began, _)| began >= asked_at))).await;
        read.ok().and_then(|read| *read.ok()?).map_or(Knowledge::Outdated, |(_, knowledge)| knowledge)
    }

    /// Waits until a request needs a [refresh](Contracts::refresh).
    pub async fn refresh_wanted(&self) {
        self.wanted.notified().await;
    }

    /// Replaces all contracts.
    pub fn publish(&self, contracts: HashMap<TopicName, Arc<TopicContract>>) {
        self.counts.lock().retain(|(topic, _), _| contracts.contains_key(topic));
        self.known.store(Arc::new(contracts));
    }

    /// Ends the waits that began before a read, after its contracts were published.
    pub fn complete_read(&self, began: Instant, knowledge: Knowledge) {
        self.last_read.send_replace(Some((began, knowledge)));
    }

    /// For each topic with a contract, the records that it has refused or reported since the start.
    pub fn counts(&self) -> BTreeMap<(TopicName, Action), u64> {
        let known = self.known.load();
        let zeros = known.iter().map(|(topic, contract)| ((topic.clone(), contract.settings.action), 0));
        zeros.chain(self.counts.lock().clone()).collect()
    }
}

/// The partition and the first offset of a stored batch.
pub type StoredAt<'a> = (&'a TopicPartition, i64);
