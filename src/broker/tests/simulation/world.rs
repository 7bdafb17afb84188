//! The running processes, the network between them, and the source of chance.

use super::ledger::Ledger;
use crate::kraft::controller::Controller;
use crate::kraft::quorum::{Quorum, Transport};
use crate::partition::{Partition, PartitionManager};
use crate::runtime::Clock;
use crate::types::{BrokerId, PartitionIndex};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

pub(super) const NODES: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];
pub(super) const TOPIC: &str = "orders";
/// The timeout of the quorum, of sessions and of followers.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);

/// When the topic's records are synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flush {
    EachRecord,
    Never,
}

/// One direction between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Healthy,
    /// Messages overtake each other, and some arrive after the sender has given up.
    Slow,
    Cut,
}

/// A running node.
pub(super) struct Process {
    pub(super) id: BrokerId,
    pub(super) clock: Clock,
    pub(super) quorum: Quorum,
    pub(super) controller: Arc<Controller>,
    pub(super) partitions: Arc<PartitionManager>,
    /// The partition has new records or new metadata.
    pub(super) changed: Notify,
    pub(super) killed: CancellationToken,
}

impl Process {
    pub(super) fn partition(&self) -> Option<Arc<Partition>> {
        self.partitions.find(TOPIC, PartitionIndex(0)).ok().filter(|_| !self.killed.is_cancelled())
    }
}

pub(super) struct World {
    seed: u64,
    start: Instant,
    links: Mutex<BTreeMap<(BrokerId, BrokerId), Link>>,
    pub(super) processes: Mutex<BTreeMap<BrokerId, Arc<Process>>>,
    pub(super) ledger: Mutex<Ledger>,
    pub(super) events: Mutex<Vec<String>>,
}

impl World {
    pub(super) fn new(seed: u64) -> Arc<World> {
        let (links, processes, ledger, events) = Default::default();
        Arc::new(World { seed, start: Instant::now(), links, processes, ledger, events })
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.start.elapsed().as_millis() as i64
    }

    pub(super) fn record(&self, event: std::fmt::Arguments<'_>) {
        self.events.lock().push(format!("{:6} ms: {event}", self.now_ms()));
    }

    /// A random number that depends only on the seed, the time and its purpose. The order in which tokio wakes tasks cannot change it.
    pub(super) fn below(&self, purpose: impl Hash, end: u64) -> u64 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one((self.seed, self.now_ms(), purpose)) % end
    }

    pub(super) fn pick<T: Copy>(&self, purpose: impl Hash, items: &[T]) -> T {
        items[self.below(purpose, items.len() as u64) as usize]
    }

    pub(super) fn pause(&self, purpose: impl Hash, longest: Duration) -> Duration {
        Duration::from_millis(1 + self.below(purpose, longest.as_millis() as u64))
    }

    pub(super) fn running(&self) -> Vec<Arc<Process>> {
        self.processes.lock().values().filter(|process| !process.killed.is_cancelled()).cloned().collect()
    }

    /// The active controller with the highest epoch.
    pub(super) fn active(&self) -> Option<Arc<Process>> {
        let active = self.running().into_iter().filter(|process| process.quorum.is_active());
        active.max_by_key(|process| process.quorum.state().epoch)
    }

    pub(super) fn set_link(&self, from: BrokerId, to: BrokerId, link: Link) {
        if from != to && self.links.lock().insert((from, to), link).unwrap_or(Link::Healthy) != link {
            self.record(format_args!("link from {from} to {to}: {link:?}"));
        }
    }

    /// Sets all links of a node.
    pub(super) fn isolate(&self, node: BrokerId, link: Link) {
        for other in NODES {
            self.set_link(node, other, link);
            self.set_link(other, node, link);
        }
    }

    /// Carries a message. `None` if it is lost, which the sender notices by a timeout.
    async fn carry(&self, from: BrokerId, to: BrokerId) -> Option<()> {
        let link = self.links.lock().get(&(from, to)).copied().unwrap_or(Link::Healthy);
        let delay = match link {
            Link::Healthy => self.pause((from, to), TIMEOUT / 50),
            Link::Slow => self.pause((from, to), TIMEOUT * 3 / 2),
            Link::Cut => TIMEOUT,
        };
        sleep(delay).await;
        (link != Link::Cut).then_some(())
    }

    /// Sends a request to a node, and returns its response. The request continues on its way if the sender gives up or dies.
    pub(super) async fn call<R>(
        self: &Arc<Self>,
        (from, to): (BrokerId, BrokerId),
        request: impl FnOnce(Arc<Process>) -> R + Send + 'static,
    ) -> Option<R::Output>
    where
        R: Future<Output: Send> + Send + 'static,
    {
        let world = self.clone();
        let travel = tokio::spawn(async move {
            world.carry(from, to).await?;
            let process = world.processes.lock().get(&to)?.clone();
            let killed = process.killed.clone();
            let response = killed.run_until_cancelled(request(process)).await.filter(|_| !killed.is_cancelled())?;
            world.carry(to, from).await.map(|()| response)
        });
        travel.await.unwrap_or_else(|error| {
            self.ledger.lock().expect(error.is_cancelled(), || format!("node {to} failed: {error}"));
            None
        })
    }
}

/// The network as the quorum of one process uses it. The host of a node is its id.
pub(super) struct Interface {
    pub(super) world: Arc<World>,
    pub(super) id: BrokerId,
    pub(super) killed: CancellationToken,
}

impl Transport for Interface {
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            let to = BrokerId(address.split_once(':').unwrap().0.parse().unwrap());
            let call = self.world.call((self.id, to), |process| async move { process.quorum.receive(message).await });
            self.killed.run_until_cancelled(call).await.flatten().ok_or_else(|| "no response".into())
        })
    }
}
