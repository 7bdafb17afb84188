//! Founds a simulated cluster, injects its faults, and repairs them.

use super::disk::SimulatedDisk;
use super::network::{Link, NameServer};
use super::node::{Exit, Node};
use super::plan::{Flush, Plan};
use super::process::{Process, TOPIC};
use super::world::{NODES, World};
use crate::kraft::controller::NewTopic;
use crate::runtime::simulation;
use crate::types::{BrokerId, TimestampMs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(super) struct Cluster {
    pub(super) world: Arc<World>,
    pub(super) nodes: BTreeMap<BrokerId, Node>,
    /// The nodes that may have lost records since all were in sync.
    pub(super) have_lost_data: BTreeSet<BrokerId>,
    /// The nodes that may have lost their vote, or their metadata log.
    pub(super) doubtful_voters: BTreeSet<BrokerId>,
}

impl Cluster {
    /// Founds a cluster, and creates a topic with one partition on all nodes.
    pub(super) async fn start(plan: Plan) -> Cluster {
        Cluster::start_with(plan, Node::new).await
    }

    /// The same, with other nodes.
    pub(super) async fn start_with(plan: Plan, new_node: fn(Arc<World>, BrokerId) -> Node) -> Cluster {
        let cluster = Cluster::found(plan, new_node).await;
        let mut replicas = NODES.map(|id| id.0).to_vec();
        replicas.rotate_left(cluster.world.pick("leader", &[0, 1, 2]));
        cluster.create_topic(&cluster.world.active().unwrap().0, replicas).await;
        cluster
    }

    /// Founds a cluster without topics.
    pub(super) async fn found(plan: Plan, new_node: fn(Arc<World>, BrokerId) -> Node) -> Cluster {
        let world = World::new(plan);
        world.record(format_args!("{plan:?}"));
        let nodes = NODES.map(|id| (id, new_node(world.clone(), id))).into();
        let mut cluster =
            Cluster { world: world.clone(), nodes, have_lost_data: BTreeSet::new(), doubtful_voters: BTreeSet::new() };
        simulation::set_current(Some(world.clone()));
        cluster.repair_all_but(None).await;
        let serving = || world.running().iter().filter(|process| process.serving().is_some()).count();
        cluster.wait_until("all brokers serve", async || serving() == NODES.len() && world.active().is_some()).await;
        cluster
    }

    pub(super) async fn create_topic(&self, controller: &Process, replicas: Vec<i32>) {
        let plan = self.world.plan;
        let topic = NewTopic {
            name: TOPIC.into(),
            assignments: vec![(0, replicas)],
            configs: plan.topic_settings().into_iter().map(|(name, value)| (name.into(), Some(value.into()))).collect(),
            ..NewTopic::default()
        };
        controller.create_topics(vec![topic]).await;
    }

    fn node(&mut self, id: BrokerId) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    /// The disk of a node, for a fault.
    pub(super) fn disk(&self, id: BrokerId) -> &SimulatedDisk {
        self.world.record(format_args!("the disk of node {id} has a fault"));
        &self.nodes[&id].disk
    }

    /// Kills processes at the same moment.
    pub(super) async fn kill(&mut self, nodes: &[BrokerId]) {
        nodes.iter().for_each(|id| self.nodes[id].kill());
        for id in nodes {
            self.node(*id).wait_for_exit().await;
        }
    }

    pub(super) async fn restart(&mut self, id: BrokerId) {
        self.kill(&[id]).await;
        self.node(id).start();
    }

    /// Begins a controlled shutdown, during which other faults may happen.
    pub(super) fn stop(&self, id: BrokerId) {
        self.nodes[&id].stop();
    }

    pub(super) fn freeze(&self, id: BrokerId) {
        if let Some(process) = self.world.process(id) {
            self.world.record(format_args!("node {id} freezes"));
            process.freezer.freeze();
        }
    }

    pub(super) async fn cut_power(&mut self, nodes: &[BrokerId]) {
        self.kill(nodes).await;
        nodes.iter().for_each(|id| self.lose_unsynced_writes(*id));
    }

    /// The same for the nodes of one machine, whose failure must lose no acknowledged record.
    pub(super) async fn cut_power_without_excuse(&mut self, nodes: &[BrokerId]) {
        self.kill(nodes).await;
        nodes.iter().for_each(|id| self.node(*id).cut_power());
    }

    fn lose_unsynced_writes(&mut self, id: BrokerId) {
        self.node(id).cut_power();
        if self.world.plan.flush == Flush::Never {
            self.count_loss(id);
        }
    }

    pub(super) async fn lose_disk(&mut self, id: BrokerId) {
        self.kill(&[id]).await;
        self.nodes[&id].lose_disk();
        self.doubtful_voters.insert(id);
        self.count_loss(id);
    }

    pub(super) fn has_backup(&self, id: BrokerId) -> bool {
        self.nodes[&id].has_backup()
    }

    pub(super) fn back_up(&self, id: BrokerId) {
        self.nodes[&id].back_up();
    }

    /// Returns a node to the records in its backup, as the manual describes it: without its metadata log.
    pub(super) async fn restore(&mut self, id: BrokerId) {
        self.lose_disk(id).await;
        self.nodes[&id].restore();
        self.nodes[&id].remove_metadata_log();
    }

    /// Restores a whole backup, against the advice of the manual. The node must catch up or exit, which is certain only while the others
    /// have an active controller that is in contact with it.
    pub(super) async fn restore_with_metadata(&mut self, id: BrokerId) {
        self.recover().await;
        if self.world.active().is_none_or(|(active, _)| active.id == id) {
            return self.restore(id).await;
        }
        self.lose_disk(id).await;
        self.nodes[&id].restore();
        self.node(id).start_with_old_metadata();
        self.wait_until("the node catches up or exits", async || self.is_whole() || self.world.process(id).is_none())
            .await;
        self.repair_all_but(None).await;
    }

    /// An acknowledged record is on two nodes. If two have lost data, only the records that some disk still has must survive.
    fn count_loss(&mut self, id: BrokerId) {
        self.have_lost_data.insert(id);
        if self.have_lost_data.len() < 2 {
            return;
        }
        self.world.ledger.lock().excuses_responses = true;
        let disks: Vec<_> = self.nodes.values().map(Node::records_on_disk).collect();
        if let Some(first) = self.world.ledger.lock().give_up_lost_records(&disks) {
            self.world.record(format_args!("no disk has the records from offset {first} on"));
        }
    }

    pub(super) fn jump_clock(&self, id: BrokerId) {
        let time = TimestampMs(self.world.below("clock", 1 << 40) as i64);
        self.world.record(format_args!("the clock of node {id} jumps to {time:?}"));
        self.world.ledger.lock().has_clock_jumped = true;
        self.world.process(id).inspect(|process| process.clock.set(time));
    }

    /// Removes a voter or adds an observer, while other faults continue.
    pub(super) fn change_voter(&mut self, id: BrokerId) {
        let Some((process, quorum)) = self.world.active() else { return };
        let Some(member) = quorum.members().into_iter().find(|member| member.id == id) else { return };
        self.doubtful_voters.insert(id);
        let world = self.world.clone();
        process.spawn(async move {
            let result = if member.is_voter {
                quorum.remove_voter(id, member.voter.directory_id).await
            } else {
                quorum.add_voter(id, member.voter.directory_id).await
            };
            world.record(format_args!("node {id} changes from voter={}: {result:?}", member.is_voter));
        });
    }

    pub(super) fn has_fault(&self, id: BrokerId) -> bool {
        self.world.process(id).is_none_or(|process| process.freezer.is_frozen())
            || self.nodes[&id].disk.is_full()
            || !self.world.sync_time(id).is_zero()
            || !NODES.into_iter().all(|other| self.world.are_connected(id, other))
    }

    /// Ends all faults, except for those of one node and its links.
    pub(super) async fn repair_all_but(&mut self, spared: Option<BrokerId>) {
        let repaired: Vec<BrokerId> = NODES.into_iter().filter(|id| Some(*id) != spared).collect();
        self.world.record(format_args!("nodes {repaired:?} are repaired"));
        self.world.set_name_server(NameServer::Healthy);
        for id in &repaired {
            self.world.set_sync_time(*id, Duration::ZERO);
            repaired.iter().for_each(|other| self.world.set_link(*id, *other, Link::Healthy));
            self.world.process(*id).inspect(|process| process.freezer.thaw());
            self.node(*id).disk.repair();
            self.node(*id).start();
        }
        // A controlled shutdown may need the nodes that have just started.
        for id in repaired {
            match self.node(id).wait_for_exit().await {
                // Its disk has failed.
                Some(Exit::Killed) => self.lose_unsynced_writes(id),
                Some(Exit::OldMetadata) => self.nodes[&id].remove_metadata_log(),
                Some(Exit::Stopped) | None => {}
            }
            self.node(id).start();
        }
    }

    /// All events, in an order that does not depend on that of tasks within a millisecond.
    pub(super) fn into_events(self) -> Vec<String> {
        self.world.expect_no_violation();
        let mut events = self.world.events.lock().clone();
        events.sort();
        events
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let is_set = |name| std::env::var_os(name).is_some();
        let is_repeated = is_set("KLAMM_TEST_SEED") && !is_set("KLAMM_TEST_ROUNDS");
        if is_repeated || (std::thread::panicking() && self.world.plan.planted.is_none()) {
            println!("{}", self.world.events.lock().join("\n"));
        }
        simulation::set_current(None);
        let processes = std::mem::take(&mut *self.world.processes.lock());
        processes.values().for_each(|process| process.kill());
    }
}
