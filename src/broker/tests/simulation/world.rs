//! The running processes, the links between them, and the source of chance.

use super::ledger::Ledger;
use super::network::{self, Link, NameServer};
use super::plan::Plan;
use super::process::Process;
use super::slow_disks;
use crate::kraft::quorum::Quorum;
use crate::runtime::simulation::{Freezer, PlantedFault, Simulation};
use crate::runtime::{LookupError, take_current};
use crate::types::BrokerId;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::any::Any;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;
use uuid::Uuid;

pub(super) const NODES: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];
/// The source of a mirror, which is a cluster of its own. The ledger ignores it.
pub(super) const SOURCE: BrokerId = BrokerId(4);
/// The timeout of the quorum and of followers.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);
/// The longest wait for work on the disk, such as a sync, a truncation or the application of metadata.
pub(super) const BLOCKING_DELAY_MAX: Duration = Duration::from_millis(100);

pub(super) struct World {
    pub(super) plan: Plan,
    start: Instant,
    ids: AtomicU64,
    links: Mutex<BTreeMap<(BrokerId, BrokerId), Link>>,
    pub(super) name_server: Mutex<NameServer>,
    /// How long a sync takes on the nodes with a slow disk.
    pub(super) sync_times: Mutex<BTreeMap<BrokerId, Duration>>,
    pub(super) disks_changed: Notify,
    pub(super) processes: Mutex<BTreeMap<BrokerId, Arc<Process>>>,
    pub(super) ledger: Mutex<Ledger>,
    /// Lets the failure detectors of some nodes accuse a node at random.
    pub(super) lies: Notify,
    pub(super) events: Mutex<Vec<String>>,
}

impl World {
    pub(super) fn new(plan: Plan) -> Arc<World> {
        let (ids, links, name_server, sync_times, disks_changed, processes, lies, events) = Default::default();
        let ledger = Mutex::new(Ledger::new(&plan));
        Arc::new(World {
            plan,
            start: Instant::now(),
            ids,
            links,
            name_server,
            sync_times,
            disks_changed,
            processes,
            ledger,
            lies,
            events,
        })
    }

    pub(super) fn expect_no_violation(&self) {
        let violations = &self.ledger.lock().violations;
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.start.elapsed().as_millis() as i64
    }

    pub(super) fn record(&self, event: std::fmt::Arguments<'_>) {
        self.events.lock().push(format!("{:6} ms: {event}", self.now_ms()));
    }

    /// A random number that depends only on the seed, the time and its purpose. The order in which tokio wakes tasks cannot change it.
    pub(super) fn below(&self, purpose: impl Hash, end: u64) -> u64 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one((self.plan.seed, self.now_ms(), purpose)) % end
    }

    pub(super) fn pick<T: Copy>(&self, purpose: impl Hash, items: &[T]) -> T {
        items[self.below(purpose, items.len() as u64) as usize]
    }

    pub(super) fn pause(&self, purpose: impl Hash, longest: Duration) -> Duration {
        Duration::from_millis(1 + self.below(purpose, longest.as_millis() as u64))
    }

    /// The processes that are neither killed nor frozen.
    pub(super) fn running(&self) -> Vec<Arc<Process>> {
        NODES.into_iter().filter_map(|id| self.process(id)).filter(|process| !process.freezer.is_frozen()).collect()
    }

    pub(super) fn process(&self, id: BrokerId) -> Option<Arc<Process>> {
        self.processes.lock().get(&id).filter(|process| !process.killed.is_cancelled()).cloned()
    }

    /// The active controller with the highest epoch.
    pub(super) fn active(&self) -> Option<(Arc<Process>, Quorum)> {
        let quorums =
            self.running().into_iter().filter_map(|process| Some((process.clone(), process.quorum.get()?.clone())));
        quorums.filter(|(_, quorum)| quorum.is_active()).max_by_key(|(_, quorum)| quorum.state().epoch)
    }

    /// The leader of the partition with the highest epoch.
    pub(super) fn leader(&self) -> Option<Arc<Process>> {
        let epoch = |process: &Arc<Process>| process.partition()?.role().elected_epoch();
        self.running().into_iter().filter(|process| epoch(process).is_some()).max_by_key(epoch)
    }

    pub(super) fn link(&self, from: BrokerId, to: BrokerId) -> Link {
        self.links.lock().get(&(from, to)).copied().unwrap_or(Link::Healthy)
    }

    pub(super) fn are_connected(&self, one: BrokerId, other: BrokerId) -> bool {
        self.link(one, other) == Link::Healthy && self.link(other, one) == Link::Healthy
    }

    pub(super) fn set_link(&self, from: BrokerId, to: BrokerId, link: Link) {
        if from != to && self.links.lock().insert((from, to), link).unwrap_or(Link::Healthy) != link {
            self.record(format_args!("link from {from} to {to}: {link:?}"));
        }
    }

    pub(super) fn set_name_server(&self, server: NameServer) {
        if std::mem::replace(&mut *self.name_server.lock(), server) != server {
            self.record(format_args!("name server: {server:?}"));
        }
    }

    /// Sets all links of a node.
    pub(super) fn isolate(&self, node: BrokerId, link: Link) {
        for other in NODES {
            self.set_link(node, other, link);
            self.set_link(other, node, link);
        }
    }

    /// Checks each image and each leader that a node publishes.
    async fn check_quorum(self: Arc<Self>, quorum: Quorum) {
        let (mut images, mut leaders) = (quorum.subscribe(), quorum.subscribe_leader());
        loop {
            let image = take_current(&mut images);
            self.ledger.lock().check_image(&image);
            if let Some(leader) = quorum.leader() {
                self.ledger.lock().check_only_leader("quorum", leader.epoch, leader.id);
            }
            tokio::select! {
                biased;
                Ok(()) = images.changed() => {}
                Ok(()) = leaders.changed() => {}
                else => return,
            }
        }
    }
}

impl Simulation for World {
    fn connect(self: Arc<Self>, client_id: &str, address: SocketAddr) -> DuplexStream {
        network::connect(self, client_id, address)
    }

    fn probe(self: Arc<Self>, client_id: &str, address: SocketAddr) -> BoxFuture<'static, std::io::Result<()>> {
        network::probe(self, client_id, address)
    }

    fn look_up(self: Arc<Self>, host: &str) -> BoxFuture<'static, Result<Vec<SocketAddr>, LookupError>> {
        network::look_up(self, host)
    }

    fn false_accusation(self: Arc<Self>, accuser: BrokerId) -> BoxFuture<'static, BrokerId> {
        Box::pin(async move {
            loop {
                self.lies.notified().await;
                if accuser != SOURCE && self.below(("lies", accuser), 4) > 0 {
                    break;
                }
            }
            // All accuse the same node, because an election needs a majority.
            let leaders = [self.active().map(|(process, _)| process.id), self.leader().map(|process| process.id), None];
            let accused = self.pick("accuses a leader", &leaders).unwrap_or(self.pick("accused", &NODES));
            self.record(format_args!("node {accuser} accuses node {accused}"));
            accused
        })
    }

    fn fakes_death(&self) -> bool {
        self.ledger.lock().excuses_responses |= self.plan.fakes_deaths;
        self.plan.fakes_deaths
    }

    fn accept(&self, address: SocketAddr) -> BoxFuture<'static, (TcpStream, SocketAddr)> {
        network::accept(self, address)
    }

    fn delay_blocking(self: Arc<Self>, process: Option<Arc<Freezer>>, work: &'static str) -> BoxFuture<'static, ()> {
        let is_slow = self.below(("slow", work), 8) == 0;
        let turn = self.pause(work, if is_slow { BLOCKING_DELAY_MAX } else { BLOCKING_DELAY_MAX / 5 });
        let is_owner = |one: &&Arc<Process>| process.as_ref().is_some_and(|own| Arc::ptr_eq(own, &one.freezer));
        let owner = self.processes.lock().values().find(is_owner).cloned();
        Box::pin(async move {
            if let Some(owner) = owner {
                slow_disks::wait_for_syncs(&self, &owner, work).await;
            }
            tokio::time::sleep(turn).await;
        })
    }

    fn request_delay(&self, api_key: i16) -> Duration {
        // The requests that brokers send to controllers have different remainders.
        Duration::from_millis(1 + (u64::from(api_key.unsigned_abs()) + self.below("requests", 8)) % 8)
    }

    fn new_id(&self) -> Uuid {
        Uuid::from_u64_pair(1, self.below(("id", self.ids.fetch_add(1, Ordering::Relaxed)), u64::MAX))
    }

    fn snapshot_interval(&self, node: BrokerId) -> u64 {
        4 + self.below(("snapshots", node), 30)
    }

    fn observe_quorum(self: Arc<Self>, node: BrokerId, quorum: &dyn Any) {
        let quorum: &Quorum = quorum.downcast_ref().unwrap();
        // A process that was killed meanwhile is listed until it has stopped its quorum.
        let process = self.processes.lock()[&node].clone();
        process.quorum.get_or_init(|| quorum.clone());
        if node != SOURCE {
            tokio::spawn(process.killed.clone().run_until_cancelled_owned(self.check_quorum(quorum.clone())));
        }
    }

    fn planted_fault(&self) -> Option<PlantedFault> {
        self.plan.planted
    }
}
