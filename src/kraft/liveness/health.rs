//! A broker's view of the other brokers: failed links, suspected leaders, and elections that its metadata lacks.
//!
//! Invariant: a suspicion only helps clients to find new leaders. It never causes a fence or an election.

use super::messages::DiskStatus;
use super::rules::newer_leaders::NewerLeaders;
use crate::liveness::timings::VERDICT_WAIT_MAX;
use crate::metadata::{Broker, ClusterImage, Published};
use crate::peers::LinkFaults;
use crate::runtime::{Disk, Watched};
use crate::types::{BrokerEpoch, BrokerId, Offset};
use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, broadcast, watch};
use tokio::time::{Instant, sleep_until};

/// How many silent brokers may wait to be handled.
const SILENT_MAX: usize = 16;

/// What this broker has observed of other brokers.
#[derive(Debug)]
pub struct PeerHealth {
    suspicions: watch::Sender<BTreeMap<BrokerId, Suspicion>>,
    silent: broadcast::Sender<Silence>,
    pub(super) link_faults: ArcSwap<LinkFaults>,
    pub(super) link_repaired: Notify,
    newer_leaders: ArcSwap<NewerLeaders>,
    has_given_way: AtomicBool,
}

/// A connection to a broker has broken, and no new one has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    epoch: BrokerEpoch,
    /// When the connection broke.
    pub since: Instant,
}

/// A reason for which clients may wait for responses that will not come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Silence {
    /// Another broker neither responds nor closes its connections. The metadata has its fence from this position on.
    Fenced(BrokerId, Offset),
    /// Another broker answers no probes, and leads no partition from this position on.
    Unreachable(BrokerId, Offset),
    /// This broker has given up its partitions, because nobody reaches it.
    GaveWay,
    /// This broker was cut off from all other nodes, and the network is back.
    Returned,
    /// This broker has lacked proof for a while, so its metadata may be outdated. The report repeats, for the connections that were opened
    /// before this time.
    Unproven(Instant),
}

impl Default for PeerHealth {
    fn default() -> PeerHealth {
        PeerHealth {
            suspicions: watch::Sender::default(),
            silent: broadcast::Sender::new(SILENT_MAX),
            link_faults: ArcSwap::default(),
            link_repaired: Notify::new(),
            newer_leaders: ArcSwap::default(),
            has_given_way: AtomicBool::new(false),
        }
    }
}

impl PeerHealth {
    /// The faults of the links to other brokers.
    pub fn link_faults(&self) -> Arc<LinkFaults> {
        self.link_faults.load_full()
    }

    /// Sets whether this broker stays out of ISRs, because its disk is far slower than those of the others.
    pub fn set_given_way(&self, has_given_way: bool) {
        self.has_given_way.store(has_given_way, Ordering::Relaxed);
    }

    /// What this broker reports about its `disk`.
    pub fn disk_status(&self, disk: &Disk) -> DiskStatus {
        let delay_ms = u32::try_from(disk.delay().as_millis()).unwrap_or(u32::MAX);
        DiskStatus { delay_ms, has_given_way: self.has_given_way.load(Ordering::Relaxed) }
    }

    /// Whether an active broker answers no probes.
    pub fn is_unreachable(&self, broker: BrokerId) -> bool {
        self.link_faults.load().unreachable.contains(&broker)
    }

    /// Completes when another broker is reachable again.
    pub fn next_repair(&self) -> Notified<'_> {
        self.link_repaired.notified()
    }

    /// The leaders that other brokers have reported, and that the image lacks. Takes no lock.
    pub fn newer_leaders(&self) -> Arc<NewerLeaders> {
        self.newer_leaders.load_full()
    }

    /// Replaces the [newer leaders](PeerHealth::newer_leaders), and returns the previous ones.
    pub fn set_newer_leaders(&self, newer: NewerLeaders) -> Arc<NewerLeaders> {
        self.newer_leaders.swap(Arc::new(newer))
    }

    /// Records that a connection to this broker has broken.
    pub fn suspect(&self, broker: &Broker) {
        self.suspicions.send_if_modified(|all| {
            let is_new = all.get(&broker.id).is_none_or(|known| known.epoch != broker.epoch);
            if is_new {
                all.insert(broker.id, Suspicion { epoch: broker.epoch, since: Instant::now() });
            }
            is_new
        });
    }

    /// Records that this broker has responded.
    pub fn clear(&self, broker: BrokerId) {
        self.suspicions.send_if_modified(|all| all.remove(&broker).is_some());
    }

    /// When a connection to this broker broke, unless it has responded since.
    pub fn suspected_since(&self, broker: BrokerId) -> Option<Instant> {
        self.suspicions.current().get(&broker).map(|suspicion| suspicion.since)
    }

    /// Subscribes to the suspicions.
    pub(super) fn subscribe(&self) -> watch::Receiver<BTreeMap<BrokerId, Suspicion>> {
        self.suspicions.subscribe()
    }

    /// Until when new leaders may be expected; `None` if no active leader has become a suspect within [`VERDICT_WAIT_MAX`].
    pub fn verdict_deadline(&self, image: &ClusterImage) -> Option<Instant> {
        let is_active = |id, epoch| {
            let broker = image.brokers.get(id);
            broker.is_some_and(|broker| broker.epoch == epoch && !broker.fenced && !broker.in_controlled_shutdown)
        };
        let suspicions = self.suspicions.current();
        let recent = suspicions.iter().filter(|(_, suspicion)| suspicion.since.elapsed() < VERDICT_WAIT_MAX);
        let open = recent.filter(|(id, suspicion)| is_active(*id, suspicion.epoch) && image.is_a_leader(**id));
        open.map(|(_, suspicion)| suspicion.since + VERDICT_WAIT_MAX).max()
    }

    /// Waits until every suspect has lost its partitions, has registered again or has responded, at most until `deadline`.
    pub async fn wait_for_verdict(&self, published: &Published, deadline: Instant) {
        let mut images = published.subscribe();
        let mut suspicions = self.subscribe();
        while self.verdict_deadline(&published.image()).is_some() {
            tokio::select! {
                biased;
                () = sleep_until(deadline) => return,
                _ = images.changed() => {}
                _ = suspicions.changed() => {}
            }
        }
    }

    /// Reports that clients may be waiting for responses that will not arrive.
    pub fn report_silent(&self, silence: Silence) {
        // It fails if nothing has subscribed.
        let _ = self.silent.send(silence);
    }

    /// Subscribes to the reports of [`report_silent`](PeerHealth::report_silent).
    pub fn subscribe_silent(&self) -> broadcast::Receiver<Silence> {
        self.silent.subscribe()
    }
}
