//! Acts on failed links between brokers that are all alive, long before `replica.lag.time.max.ms`.
//!
//! `kraft::liveness` finds the faults, and each partition finds its [`Remedy`] for them.
//! `coordinators` moves the coordinators that need the link.
//!
//! Invariants:
//! * only the controllers change an ISR, so a wrong suspicion loses no record that was acknowledged with `acks=all`;
//! * a leader gives way only to followers that are known to be alive. Dead ones are silent too, and not fenced for a while.

mod coordinators;
mod report;

use super::{Replication, key};
use crate::kraft::liveness::{Links, Silence};
use crate::kraft::membership::IsrExit;
use crate::metadata::ClusterImage;
use crate::partition::Remedy;
use crate::runtime::logging::warn;
use crate::types::BrokerId;
use coordinators::CoordinatorMoves;
use kafka_protocol::messages::describe_quorum_response::PartitionData as QuorumDescription;
use report::{Leaver, Reports};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ROUND_PAUSE: Duration = Duration::from_millis(250);
const CONTROLLER_TIMEOUT: Duration = Duration::from_millis(500);
/// A broker is alive if the active controller has had contact with it within this time.
const ALIVE_WITHIN_MS: i64 = 1500;

/// The failovers that this broker asks for because of its links.
struct LinkFailovers {
    replication: Arc<Replication>,
    links: Links,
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
        let mut failovers = LinkFailovers {
            links: Links::new(self.prober.clone()),
            replication: self,
            moves: CoordinatorMoves::default(),
            reports: Reports::default(),
        };
        loop {
            failovers.update_links();
            failovers.apply_remedies().await;
            let has_peers = failovers.links.all().next().is_some();
            tokio::select! {
                biased;
                () = sleep(ROUND_PAUSE), if has_peers => {}
                // This broker may have been elected for a partition whose followers are silent already.
                changed = applied.changed() => changed.expect("the partitions hold the sender"),
            }
        }
    }
}

impl LinkFailovers {
    /// Passes the fetches of followers to the links, and their faults to the partitions.
    fn update_links(&mut self) {
        let Replication { member, partitions, prober, .. } = &*self.replication;
        let image = member.image();
        let fetches = partitions.follower_fetches().take(image.brokers.keys().copied());
        for (broker, reason) in self.links.update(&image, &fetches) {
            warn!(%broker, reason, "another broker joins the ISRs of this one only where they have too few replicas");
        }
        let watched = self.links.watched();
        for broker in image.brokers.keys().filter(|id| !watched.contains_key(id)) {
            self.reports.cancel(Leaver::Follower(*broker));
        }
        partitions.set_link_faults(prober.health().link_faults());
    }

    /// Asks the controllers for the changes that let the partitions led here commit records again.
    async fn apply_remedies(&mut self) {
        let remedies = self.replication.partitions.find_remedies();
        let mut alive: BTreeSet<BrokerId> =
            self.links.all().filter(|(_, link)| link.is_alive()).map(|(id, _)| id).collect();
        let is_uncertain = |remedy: &Remedy| match remedy {
            Remedy::Remove(_) => false,
            Remedy::GiveWay(successors) => !successors.iter().all(|id| alive.contains(id)),
        };
        if remedies.iter().any(|(_, _, remedy)| is_uncertain(remedy))
            && let Some(quorum) = self.replication.member.describe_quorum(CONTROLLER_TIMEOUT).await
        {
            alive.extend(in_contact(&quorum));
        }
        let watched = self.links.watched();
        let silence = |id: &BrokerId| watched.get(id).map(|link| link.silence).unwrap_or_default();
        let cannot_connect = self.replication.prober.health().link_faults().cannot_connect;
        let leader = if cannot_connect { Leaver::UnconnectedLeader } else { Leaver::Leader };
        let mut exits = Vec::new();
        for (partition, partition_epoch, remedy) in remedies {
            match remedy {
                Remedy::Remove(silent) => {
                    silent.iter().for_each(|id| self.reports.add(Leaver::Follower(*id), silence(id), key(&partition)));
                }
                Remedy::GiveWay(successors) if successors.iter().all(|id| alive.contains(id)) => {
                    let (topic, index) = key(&partition);
                    exits.push(IsrExit { topic, index, partition_epoch });
                    let longest = successors
                        .iter()
                        .filter_map(|id| Some(watched.get(id)?.broken_for()))
                        .max()
                        .unwrap_or_default();
                    self.reports.add(leader, longest, (topic, index));
                }
                Remedy::GiveWay(_) => {}
            }
        }
        let image = self.replication.member.image();
        let local = self.replication.member.membership().node_id;
        exits.extend(self.coordinator_exits(&image, local));
        self.replication.report_exits(|all| all.for_links = exits);
        let Replication { prober, partitions, .. } = &*self.replication;
        let completed = self.reports.end_round(&image, local);
        partitions.isr_changes().link_failovers.add(completed.len() as u64);
        if completed.contains(&Leaver::Leader) && prober.health().link_faults().is_cut_off {
            prober.health().report_silent(Silence::GaveWay);
        }
    }

    /// The exits that move coordinators away from broken links.
    fn coordinator_exits(&mut self, image: &ClusterImage, local: BrokerId) -> Vec<IsrExit> {
        // With other controllers, both ends of the link would have to be fenced.
        if !image.controllers.keys().all(|id| image.answers_pings(*id)) {
            return Vec::new();
        }
        let watched = self.links.watched();
        let ends: BTreeMap<_, _> = watched.iter().filter_map(|(id, link)| Some((*id, link.broken_end()?))).collect();
        let exits = self.moves.exits(image, local, &ends, Instant::now());
        let longest = ends.keys().map(|id| watched[id].broken_for()).max().unwrap_or_default();
        exits.iter().for_each(|exit| self.reports.add(Leaver::Coordinator, longest, (exit.topic, exit.index)));
        exits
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
