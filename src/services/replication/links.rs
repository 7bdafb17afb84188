//! Finds failed links between brokers that are all alive, long before `replica.lag.time.max.ms`.
//!
//! Brokers probe each other (`probe`). `link` turns what arrives into faults, and each partition finds its [`Remedy`] for them.
//! `coordinators` moves the coordinators that need the link.
//!
//! Invariants:
//! * only the controllers change an ISR, so a wrong suspicion loses no record that was acknowledged with `acks=all`;
//! * a leader gives way only to followers that are known to be alive. Dead ones are silent too, and not fenced for a while;
//! * a process that has not reached a controller probes nobody: its stored addresses may be those of another cluster.

mod coordinators;
mod link;
mod probe;
mod report;

use super::{Replication, key};
use crate::kraft::membership::{IsrExit, Silence};
use crate::metadata::{Broker, ClusterImage};
use crate::partition::Remedy;
use crate::runtime::logging::warn;
use crate::types::{BrokerEpoch, BrokerId};
use coordinators::CoordinatorMoves;
use kafka_protocol::messages::describe_quorum_response::PartitionData as QuorumDescription;
use link::{Arrivals, Link};
use probe::Prober;
use report::{Leaver, Reports};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ROUND_PAUSE: Duration = Duration::from_millis(250);
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(500);
/// A broker is alive if the active controller has had contact with it within this time.
const ALIVE_WITHIN_MS: i64 = 1500;
/// A broker has lost the controllers if they have answered no heartbeat for this long.
const ISOLATED_AFTER: Duration = Duration::from_secs(3);
/// A broker that is held back for this long is logged. The two directions of a link recover at different times.
const LOGGED_AFTER: Duration = Duration::from_secs(3);

/// One process of another broker.
#[derive(Debug)]
struct Peer {
    epoch: BrokerEpoch,
    link: Link,
    prober: Option<Prober>,
    /// Whether it is active, and this broker too.
    is_watched: bool,
    held_back_for: Duration,
    /// Whether it is unreachable, and leads no partition.
    has_given_way: bool,
}

/// The links of this broker.
struct Links {
    replication: Arc<Replication>,
    peers: BTreeMap<BrokerId, Peer>,
    /// Whether this broker also lost the controllers while it was cut off. If not, the other brokers may have failed instead.
    was_isolated: bool,
    moves: CoordinatorMoves,
    reports: Reports,
}

impl Replication {
    /// Watches the links to the other brokers until the broker stops.
    pub(super) async fn watch_links(self: Arc<Self>) {
        if !self.member.membership().probes_links {
            return std::future::pending().await;
        }
        let mut applied = self.partitions.subscribe_applied();
        let mut links = Links {
            replication: self,
            peers: BTreeMap::new(),
            was_isolated: false,
            moves: CoordinatorMoves::default(),
            reports: Reports::default(),
        };
        let mut previous_round = Instant::now();
        loop {
            let image = links.replication.member.image();
            let now = Instant::now();
            links.update(&image, now - std::mem::replace(&mut previous_round, now));
            links.report_unreachable(&image);
            links.apply_remedies().await;
            let has_peers = !links.peers.is_empty();
            tokio::select! {
                biased;
                () = sleep(ROUND_PAUSE), if has_peers => {}
                // This broker may have been elected for a partition whose followers are silent already.
                changed = applied.changed() => changed.expect("the partitions hold the sender"),
            }
        }
    }
}

impl Links {
    /// Lets time pass on all links, and publishes their faults.
    fn update(&mut self, image: &ClusterImage, elapsed: Duration) {
        let Replication { member, partitions, .. } = &*self.replication;
        let local = member.membership().node_id;
        let has_joined = member.time_since_heartbeat().is_some();
        let is_active = has_joined && image.brokers.get(&local).is_some_and(Broker::is_active);
        let others = || image.brokers.values().filter(|broker| broker.id != local);
        let fetches = partitions.follower_fetches().take(others().map(|broker| broker.id));
        self.peers.retain(|id, peer| image.brokers.get(id).is_some_and(|broker| broker.epoch == peer.epoch));
        for broker in others() {
            let peer = self.peers.entry(broker.id).or_insert_with(|| Peer::new(broker));
            if has_joined && broker.is_active() && broker.sends_probes() {
                peer.prober.get_or_insert_with(|| Prober::start(self.replication.clone(), broker.id));
            } else {
                peer.prober = None;
            }
            let was_watched = std::mem::replace(&mut peer.is_watched, is_active && broker.is_active());
            if peer.is_watched {
                let step = if was_watched { elapsed } else { Duration::ZERO };
                peer.advance(broker.id, step, fetches.get(&broker.id).copied());
            } else {
                peer.link.suspend();
                self.reports.cancel(Leaver::Follower(broker.id));
            }
        }
        let watched = self.peers.iter().filter(|(_, peer)| peer.is_watched);
        let faults = link::faults(&watched.map(|(id, peer)| (*id, &peer.link)).collect());
        if faults.is_cut_off {
            self.was_isolated |= member.time_since_heartbeat().is_some_and(|time| time >= ISOLATED_AFTER);
        } else if std::mem::take(&mut self.was_isolated) {
            member.suspects().report_silent(Silence::Returned);
        }
        partitions.set_link_faults(faults);
    }

    /// Reports each unreachable broker once, when it has given up its partitions. Its clients may still wait for it.
    fn report_unreachable(&mut self, image: &ClusterImage) {
        let faults = self.replication.partitions.link_faults();
        for (id, peer) in &mut self.peers {
            let has_given_way = faults.unreachable.contains(id) && !image.is_a_leader(*id);
            if !std::mem::replace(&mut peer.has_given_way, has_given_way) && has_given_way {
                self.replication.member.suspects().report_silent(Silence::Unreachable(*id, image.position.offset));
            }
        }
    }

    /// Asks the controllers for the changes that let the partitions led here commit records again.
    async fn apply_remedies(&mut self) {
        let remedies = self.replication.partitions.find_remedies();
        let mut alive: BTreeSet<BrokerId> =
            self.peers.iter().filter(|(_, peer)| peer.link.is_answering()).map(|(id, _)| *id).collect();
        let is_uncertain = |remedy: &Remedy| match remedy {
            Remedy::Remove(_) => false,
            Remedy::GiveWay(successors) => !successors.iter().all(|id| alive.contains(id)),
        };
        if remedies.iter().any(|(_, _, remedy)| is_uncertain(remedy))
            && let Some(quorum) = self.replication.member.describe_quorum(CONTROLLER_TIMEOUT).await
        {
            alive.extend(in_contact(&quorum));
        }
        let silence = |id: &BrokerId| self.peers.get(id).map(|peer| peer.link.silence).unwrap_or_default();
        let mut exits = Vec::new();
        for (partition, partition_epoch, remedy) in remedies {
            match remedy {
                Remedy::Remove(silent) => {
                    silent.iter().for_each(|id| self.reports.add(Leaver::Follower(*id), silence(id), key(&partition)));
                }
                Remedy::GiveWay(successors) if successors.iter().all(|id| alive.contains(id)) => {
                    let (topic, index) = key(&partition);
                    exits.push(IsrExit { topic, index, partition_epoch });
                    let longest = successors.iter().map(silence).max().unwrap_or_default();
                    self.reports.add(Leaver::Leader, longest, (topic, index));
                }
                Remedy::GiveWay(_) => {}
            }
        }
        let image = self.replication.member.image();
        let local = self.replication.member.membership().node_id;
        exits.extend(self.coordinator_exits(&image, local));
        self.replication.report_exits(|all| all.for_links = exits);
        let Replication { member, partitions, .. } = &*self.replication;
        let completed = self.reports.end_round(&image, local);
        partitions.isr_changes().link_failovers.add(completed.len() as u64);
        if completed.contains(&Leaver::Leader) && partitions.link_faults().is_cut_off {
            member.suspects().report_silent(Silence::GaveWay);
        }
    }

    /// The exits that move coordinators away from broken links.
    fn coordinator_exits(&mut self, image: &ClusterImage, local: BrokerId) -> Vec<IsrExit> {
        // With other controllers, both ends of the link would have to be fenced.
        if !image.controllers.keys().all(|id| image.answers_pings(*id)) {
            return Vec::new();
        }
        let watched = self.peers.iter().filter(|(_, peer)| peer.is_watched);
        let ends: BTreeMap<_, _> = watched.filter_map(|(id, peer)| Some((*id, peer.link.broken_end()?))).collect();
        let exits = self.moves.exits(image, local, &ends, Instant::now());
        let longest = ends.keys().map(|id| self.peers[id].link.broken_for()).max().unwrap_or_default();
        exits.iter().for_each(|exit| self.reports.add(Leaver::Coordinator, longest, (exit.topic, exit.index)));
        exits
    }
}

impl Peer {
    fn new(broker: &Broker) -> Peer {
        let link = if broker.sends_probes() { Link::with_probes() } else { Link::default() };
        Peer {
            epoch: broker.epoch,
            link,
            prober: None,
            is_watched: false,
            held_back_for: Duration::ZERO,
            has_given_way: false,
        }
    }

    fn advance(&mut self, broker: BrokerId, elapsed: Duration, fetch: Option<Duration>) {
        let has_answered = self.prober.as_ref().is_some_and(Prober::take_answer);
        self.link.advance(elapsed, Arrivals { fetch, has_answered });
        let Some(reason) = self.link.reason_to_hold_back() else {
            self.held_back_for = Duration::ZERO;
            return;
        };
        let was_logged = self.held_back_for >= LOGGED_AFTER;
        self.held_back_for += elapsed;
        if !was_logged && self.held_back_for >= LOGGED_AFTER {
            warn!(%broker, reason, "another broker joins the ISRs of this one only where they have too few replicas");
        }
    }
}

/// The nodes with which the active controller has just had contact. It gives the current time for itself.
fn in_contact(quorum: &QuorumDescription) -> Vec<BrokerId> {
    let own = quorum.current_voters.iter().find(|voter| voter.replica_id == quorum.leader_id);
    let Some(now) = own.map(|own| own.last_fetch_timestamp).filter(|now| *now >= 0) else { return Vec::new() };
    let nodes = quorum.current_voters.iter().chain(&quorum.observers);
    let recent = nodes.filter(|node| node.last_fetch_timestamp >= (now - ALIVE_WITHIN_MS).max(0));
    recent.map(|node| BrokerId(node.replica_id.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages;
    use kafka_protocol::messages::describe_quorum_response::ReplicaState;

    #[test]
    fn only_nodes_with_recent_contact_to_the_controller_are_alive() {
        let node = |id: i32, at: i64| {
            ReplicaState::default().with_replica_id(messages::BrokerId(id)).with_last_fetch_timestamp(at)
        };
        let quorum = QuorumDescription::default()
            .with_leader_id(messages::BrokerId(1))
            .with_current_voters(vec![node(1, 9000), node(2, 6500), node(3, -1)])
            .with_observers(vec![node(4, 8500)]);
        assert_eq!(in_contact(&quorum), [BrokerId(1), BrokerId(4)]);
        assert!(in_contact(&quorum.with_leader_id(messages::BrokerId(3))).is_empty());
    }
}
