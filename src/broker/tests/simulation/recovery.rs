//! Checks that a simulated cluster serves again whenever it can, by the rules in `docs/operations/recovery.md`.
//!
//! | what is repaired | within [`BOUND`] |
//! |---|---|
//! | two nodes that are a majority of the voters | a controller changes the metadata, and a leader acknowledges a record |
//! | the same, but one has lost data, or has crashed during a start or before it had the topic | the partition may instead wait for the third node, if neither of the two is eligible |
//! | all nodes | also, all are in the ISR and have equal logs. After the loss of a disk, that can take an operator's election |

use super::clients::{self, change_metadata, produce};
use super::cluster::Cluster;
use super::plan::Operator;
use super::process::{Process, TOPIC};
use super::records;
use super::world::{NODES, TIMEOUT};
use crate::metadata::{Broker, PartitionRegistration};
use crate::types::BrokerId;
use kafka_protocol::messages::ElectLeadersRequest;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const BOUND: Duration = Duration::from_secs(20);
/// A node that has given way to faster disks stays away for this long.
const AWAY_MIN: Duration = Duration::from_secs(60);

impl Cluster {
    /// The nodes with a fault that the quorum can certainly do without.
    pub(super) fn can_be_abandoned(&self) -> Vec<BrokerId> {
        let is_dispensable = |id: &BrokerId| self.doubtful_voters.iter().all(|doubtful| doubtful == id);
        NODES.into_iter().filter(is_dispensable).filter(|id| self.has_fault(*id)).collect()
    }

    /// Repairs the other nodes, and waits until they serve.
    pub(super) async fn expect_service_without(&mut self, abandoned: BrokerId) {
        self.world.record(format_args!("node {abandoned} is not repaired"));
        self.repair_all_but(Some(abandoned)).await;
        let world = &self.world;
        let changed = tokio::spawn(clients::until_success(world.clone(), change_metadata));
        let written = tokio::spawn(clients::until_success(world.clone(), produce));
        let is_served = async || changed.is_finished() && (written.is_finished() || self.must_wait_for(abandoned));
        self.wait_until("two nodes serve", is_served).await;
        written.abort();
        self.check_settings();
    }

    /// Whether only a missing node is known to be complete, and a fault of another one explains that. If the abandoned node is the active
    /// controller, the missing nodes are those that cannot reach it.
    fn must_wait_for(&self, abandoned: BrokerId) -> bool {
        let Some((active, quorum)) = self.world.active() else { return false };
        let is_missing = |id: &BrokerId| {
            if active.id == abandoned { !self.world.are_connected(*id, abandoned) } else { *id == abandoned }
        };
        // Two faults: one replica is cut off from the controller, whose own replica is too slow for the ISR.
        if active.id == abandoned && NODES.iter().any(is_missing) && !self.world.sync_time(abandoned).is_zero() {
            return true;
        }
        let may_be_incomplete = |id: &BrokerId| self.have_lost_data.contains(id) || self.nodes[id].may_seem_incomplete;
        let image = quorum.image();
        let partition = &image.topic(TOPIC).unwrap().partitions[0];
        partition.leader.is_none()
            && partition.isr.iter().chain(&partition.placement.eligible).all(is_missing)
            && NODES.iter().any(|id| !is_missing(id) && may_be_incomplete(id))
    }

    /// Ends all faults, and waits until all nodes have the same metadata and the same records.
    pub(super) async fn recover(&mut self) {
        self.repair_all_but(None).await;
        let world = &self.world;
        let accepts_record = async || {
            let written = world.running().into_iter().map(|process| produce(world.clone(), process));
            futures_util::future::join_all(written).await.contains(&Some(()))
        };
        let has_recovered = async || self.is_whole() && accepts_record().await && self.is_whole();
        self.wait_until("the cluster recovers", has_recovered).await;
        for process in world.running() {
            world.ledger.lock().check_replica(process.id, &process.partition().unwrap());
        }
        self.check_settings();
        self.have_lost_data.clear();
        self.nodes.values_mut().for_each(|node| node.may_seem_incomplete = false);
    }

    /// Whether all nodes follow the active controller, and are in the ISR.
    pub(super) fn is_whole(&self) -> bool {
        let Some((_, active)) = self.world.active() else { return false };
        let is_in_sync = |process: Arc<Process>| {
            process.partition().is_some_and(|partition| partition.leadership().isr.len() == NODES.len())
                && (process.quorum.get()).is_some_and(|quorum| {
                    quorum.image().position == active.image().position && quorum.leader().is_some()
                })
        };
        let voters = || active.members().iter().filter(|member| member.is_voter).count();
        NODES.into_iter().all(|id| self.world.process(id).is_some_and(is_in_sync))
            && active
                .image()
                .topics()
                .flat_map(|topic| &topic.partitions)
                .all(|partition| partition.isr.len() == partition.replicas.len())
            && (self.world.plan.operator == Operator::ChangesVoters || voters() == NODES.len())
    }

    /// Gives up a lost disk, as an operator does when health says so: all nodes run, and partitions have had time to get a leader.
    fn elect_without_lost_disk(&self) {
        let Some((process, quorum)) = self.world.active() else { return };
        let image = quorum.image();
        let is_waiting = |partition: &PartitionRegistration| {
            partition.leader.is_none() && image.brokers.values().any(|broker| partition.has_replaced_directory(broker))
        };
        if image.topics().flat_map(|topic| &topic.partitions).any(is_waiting)
            && NODES.iter().all(|id| !self.has_fault(*id) && image.brokers.get(id).is_some_and(Broker::is_active))
            && let Some(controller) = process.serving().map(|started| started.controller.clone())
        {
            self.world.record(format_args!("the operator elects"));
            let request = ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(None);
            process.spawn(async move { drop(controller.elect_leaders(request).await) });
        }
    }

    fn check_settings(&self) {
        let Some((_, quorum)) = self.world.active() else { return };
        let image = quorum.image();
        for name in &self.world.ledger.lock().settings {
            assert!(image.client_metrics.contains_key(name), "the acknowledged setting {name} is lost");
        }
    }

    /// Checks that the cluster recovers with equal replicas, and returns all events. No client may be running.
    pub(super) async fn finish(mut self) -> Vec<String> {
        self.recover().await;
        let replicas: Vec<_> = self.world.running().iter().map(|process| process.partition().unwrap()).collect();
        let start = replicas.iter().map(|replica| replica.log_start()).max().unwrap();
        let logs: Vec<_> = replicas.iter().map(|replica| records::in_replica(replica).split_off(&start)).collect();
        // Each replica is compacted at another time.
        let is_same = |log: &records::Records| {
            *log == logs[0]
                || self.world.plan.is_compacted && records::last_values(log) == records::last_values(&logs[0])
        };
        assert!(logs.iter().all(is_same), "the replicas differ: {logs:?}");
        self.into_events()
    }

    pub(super) async fn wait_until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let mut deadline = Instant::now() + BOUND;
        let mut is_extended = false;
        loop {
            if !is_extended && self.world.running().iter().any(|process| process.has_given_way()) {
                (deadline, is_extended) = (deadline + AWAY_MIN, true);
            }
            let is_done = holds().await;
            self.world.expect_no_violation();
            if is_done {
                return;
            }
            if deadline - Instant::now() < BOUND / 2 {
                self.elect_without_lost_disk();
            }
            let state = |at: &Arc<Process>| at.quorum.get().map(|quorum| (quorum.state(), quorum.members()));
            let states = || self.world.running().iter().map(state).collect::<Vec<_>>();
            assert!(Instant::now() < deadline, "timed out until {what}\n{:?}", states());
            sleep(TIMEOUT / 16).await;
        }
    }
}
