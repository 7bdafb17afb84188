//! Keeps a probe running to each other active broker, and publishes the faults of these links.

use super::Prober;
use super::probe::LinkProbe;
use crate::liveness::Silence;
use crate::liveness::rules::link::{self, Arrivals, Link};
use crate::liveness::timings::{HOLD_LOGGED_AFTER, ISOLATED_AFTER};
use crate::metadata::{Broker, ClusterImage};
use crate::types::{BrokerEpoch, BrokerId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The links of this broker. The probes end when this is dropped.
pub struct Links {
    prober: Arc<Prober>,
    peers: BTreeMap<BrokerId, Peer>,
    updated_at: Instant,
    /// Whether this broker also lost the controllers while it was cut off. If not, the other brokers may have failed instead.
    was_isolated: bool,
}

/// One process of another broker.
#[derive(Debug)]
struct Peer {
    epoch: BrokerEpoch,
    link: Link,
    probe: Option<LinkProbe>,
    /// Whether it is active, and this broker too.
    is_watched: bool,
    held_back_for: Duration,
    /// Whether it is unreachable, and leads no partition.
    has_given_way: bool,
}

impl Links {
    /// There are no links before the first [`update`](Links::update).
    pub fn new(prober: Arc<Prober>) -> Links {
        Links { prober, peers: BTreeMap::new(), updated_at: Instant::now(), was_isolated: false }
    }

    /// Lets time pass on all links, and publishes their faults. `fetches` has the brokers that have fetched since the last call, each with
    /// its longest wait. Returns, once and with the reason, each broker that has been held back from ISRs for a while.
    pub fn update(
        &mut self,
        image: &ClusterImage,
        fetches: &BTreeMap<BrokerId, Duration>,
    ) -> Vec<(BrokerId, &'static str)> {
        let member = &self.prober.member;
        let now = Instant::now();
        let elapsed = now - std::mem::replace(&mut self.updated_at, now);
        let local = member.membership().node_id;
        let has_joined = member.time_since_heartbeat().is_some();
        let is_active = has_joined && image.brokers.get(&local).is_some_and(Broker::is_active);
        let mut held_back = Vec::new();
        self.peers.retain(|id, peer| image.brokers.get(id).is_some_and(|broker| broker.epoch == peer.epoch));
        for broker in image.brokers.values().filter(|broker| broker.id != local) {
            let peer = self.peers.entry(broker.id).or_insert_with(|| Peer::new(broker));
            if has_joined && broker.is_active() && broker.sends_probes() {
                peer.probe.get_or_insert_with(|| LinkProbe::start(self.prober.clone(), broker.id));
            } else {
                peer.probe = None;
            }
            let was_watched = std::mem::replace(&mut peer.is_watched, is_active && broker.is_active());
            if peer.is_watched {
                let step = if was_watched { elapsed } else { Duration::ZERO };
                let reason = peer.advance(step, fetches.get(&broker.id).copied());
                held_back.extend(reason.map(|reason| (broker.id, reason)));
            } else {
                peer.link.suspend();
            }
        }
        self.publish_faults();
        self.report_unreachable(image);
        held_back
    }

    /// The links to all other registered brokers.
    pub fn all(&self) -> impl Iterator<Item = (BrokerId, &Link)> {
        self.peers.iter().map(|(id, peer)| (*id, &peer.link))
    }

    /// The links whose two ends are active.
    pub fn watched(&self) -> BTreeMap<BrokerId, &Link> {
        self.peers.iter().filter(|(_, peer)| peer.is_watched).map(|(id, peer)| (*id, &peer.link)).collect()
    }

    fn publish_faults(&mut self) {
        let Prober { member, health, .. } = &*self.prober;
        let faults = link::faults(&self.watched());
        if faults.is_cut_off {
            self.was_isolated |= member.time_since_heartbeat().is_some_and(|time| time >= ISOLATED_AFTER);
        } else if std::mem::take(&mut self.was_isolated) {
            health.report_silent(Silence::Returned);
        }
        health.link_faults.store(Arc::new(faults));
    }

    /// Reports each unreachable broker once, when it has given up its partitions. Its clients may still wait for it.
    fn report_unreachable(&mut self, image: &ClusterImage) {
        let health = &self.prober.health;
        for (id, peer) in &mut self.peers {
            let has_given_way = health.is_unreachable(*id) && !image.is_a_leader(*id);
            if !std::mem::replace(&mut peer.has_given_way, has_given_way) && has_given_way {
                health.report_silent(Silence::Unreachable(*id, image.position.offset));
            }
        }
    }
}

impl Peer {
    fn new(broker: &Broker) -> Peer {
        let link = if broker.sends_probes() { Link::with_probes() } else { Link::default() };
        Peer {
            epoch: broker.epoch,
            link,
            probe: None,
            is_watched: false,
            held_back_for: Duration::ZERO,
            has_given_way: false,
        }
    }

    /// Returns why the broker is held back, when that is due to be logged.
    fn advance(&mut self, elapsed: Duration, fetch: Option<Duration>) -> Option<&'static str> {
        let answer = self.probe.as_ref().and_then(LinkProbe::take_answer);
        self.link.advance(elapsed, Arrivals { fetch, has_answered: answer.is_some() });
        self.link.disk = answer.map_or(self.link.disk, |answer| answer.disk);
        let before = std::mem::take(&mut self.held_back_for);
        let reason = self.link.reason_to_hold_back()?;
        self.held_back_for = before + elapsed;
        (before < HOLD_LOGGED_AFTER && self.held_back_for >= HOLD_LOGGED_AFTER).then_some(reason)
    }
}
