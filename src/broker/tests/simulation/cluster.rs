//! Founds a simulated cluster, injects its faults, and checks that it recovers.

use super::clients::produce;
use super::disk::{SimulatedDisk, Syncs};
use super::network::Link;
use super::node::{Exit, Node};
use super::process::{Process, TOPIC};
use super::world::{NODES, TIMEOUT, World};
use crate::kraft::controller::{Mode, NewTopic};
use crate::quota::MutationQuota;
use crate::runtime::simulation;
use crate::types::{BrokerId, TimestampMs};
use std::collections::BTreeMap;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

/// When the topic's records are synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flush {
    EachRecord,
    Never,
}

pub(super) struct Cluster {
    pub(super) world: Arc<World>,
    nodes: BTreeMap<BrokerId, Node>,
    _directory: TempDir,
}

impl Cluster {
    /// Founds a cluster, and creates a topic with one partition on all nodes.
    pub(super) async fn start(seed: u64, flush: Flush, syncs: Syncs) -> Cluster {
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let world = World::new(seed);
        let node = |id: BrokerId| (id, Node::new(world.clone(), id, &directory.path().join(id.to_string()), syncs));
        let nodes = NODES.map(node).into();
        let mut cluster = Cluster { world: world.clone(), nodes, _directory: directory };
        simulation::set_current(Some(world.clone()));
        cluster.heal().await;
        let serving = || world.running().iter().filter(|process| process.serving().is_some()).count();
        cluster.wait_until("all brokers serve", async || serving() == NODES.len() && world.active().is_some()).await;
        let mut replicas = NODES.map(|id| id.0).to_vec();
        replicas.rotate_left(world.pick("leader", &[0, 1, 2]));
        let configs = (flush == Flush::EachRecord).then(|| ("flush.messages".into(), Some("1".into())));
        let topic = NewTopic {
            name: TOPIC.into(),
            assignments: vec![(0, replicas)],
            configs: configs.into_iter().collect(),
            ..NewTopic::default()
        };
        let controller = world.active().unwrap().0.serving().unwrap().controller.clone();
        controller.create_topics(vec![topic], Mode::Apply, &mut MutationQuota::unlimited()).await.unwrap();
        cluster
    }

    fn node(&mut self, id: BrokerId) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    /// The disk of a node, for a fault.
    pub(super) fn disk(&self, id: BrokerId) -> &SimulatedDisk {
        self.world.record(format_args!("the disk of node {id} has a fault"));
        &self.nodes[&id].disk
    }

    pub(super) async fn kill(&mut self, id: BrokerId) {
        self.nodes[&id].kill();
        self.node(id).wait_for_exit().await;
    }

    /// Begins a controlled shutdown, during which other faults may happen.
    pub(super) fn stop(&self, id: BrokerId) {
        self.nodes[&id].stop();
    }

    pub(super) async fn cut_power(&mut self, nodes: &[BrokerId]) {
        nodes.iter().for_each(|id| self.nodes[id].kill());
        for id in nodes {
            self.node(*id).wait_for_exit().await;
            self.nodes[id].cut_power();
        }
    }

    pub(super) async fn lose_disk(&mut self, id: BrokerId) {
        self.kill(id).await;
        self.nodes[&id].lose_disk();
    }

    pub(super) fn jump_clock(&self, id: BrokerId) {
        let time = TimestampMs(self.world.below("clock", 1 << 40) as i64);
        self.world.running().iter().filter(|process| process.id == id).for_each(|process| process.clock.set(time));
    }

    /// Removes a voter or adds an observer, while other faults continue.
    pub(super) fn change_voter(&self, id: BrokerId) {
        let Some((process, quorum)) = self.world.active() else { return };
        let Some(member) = quorum.members().into_iter().find(|member| member.id == id) else { return };
        let world = self.world.clone();
        tokio::spawn(process.killed.clone().run_until_cancelled_owned(async move {
            let result = if member.is_voter {
                quorum.remove_voter(id, member.voter.directory_id).await
            } else {
                quorum.add_voter(id, member.voter.directory_id).await
            };
            world.record(format_args!("node {id} changes from voter={}: {result:?}", member.is_voter));
        }));
    }

    /// Ends all faults.
    pub(super) async fn heal(&mut self) {
        for (id, node) in &mut self.nodes {
            self.world.isolate(*id, Link::Healthy);
            node.disk.repair();
            node.start();
        }
        // A controlled shutdown may need the nodes that have just started.
        for node in self.nodes.values_mut() {
            if node.wait_for_exit().await == Some(Exit::Killed) {
                // Its disk has failed.
                node.cut_power();
            }
            node.start();
        }
    }

    /// Ends all faults, and waits until all nodes have the same metadata and the same records.
    pub(super) async fn recover(&mut self) {
        self.heal().await;
        let world = &self.world;
        let is_whole = || {
            let Some((_, active)) = world.active() else { return false };
            let is_in_sync = |process: Arc<Process>| {
                process.partition().is_some_and(|partition| partition.leadership().isr.len() == NODES.len())
                    && process.quorum.get().is_some_and(|quorum| {
                        quorum.image().position == active.image().position && quorum.leader().is_some()
                    })
            };
            NODES.into_iter().all(|id| world.process(id).is_some_and(is_in_sync))
        };
        let accepts_record = async || {
            let written = world.running().into_iter().map(|process| produce(world.clone(), process));
            futures_util::future::join_all(written).await.contains(&Some(()))
        };
        self.wait_until("the cluster recovers", async || is_whole() && accepts_record().await && is_whole()).await;
        let logs: Vec<_> =
            world.running().iter().map(|process| process.partition().unwrap().stored_batches()).collect();
        assert!(logs.iter().all(|log| *log == logs[0]), "the replicas differ");
        let image = world.active().unwrap().1.image();
        for name in &world.ledger.lock().settings {
            assert!(image.client_metrics.contains_key(name), "the acknowledged setting {name} is lost");
        }
    }

    pub(super) async fn wait_until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let deadline = Instant::now() + TIMEOUT * 60;
        loop {
            let is_done = holds().await;
            assert_eq!(self.world.ledger.lock().violations, [""; 0]);
            if is_done {
                return;
            }
            let state = |at: &Arc<Process>| at.quorum.get().map(|quorum| (quorum.state(), quorum.members()));
            let states = || self.world.running().iter().map(state).collect::<Vec<_>>();
            assert!(Instant::now() < deadline, "timed out until {what}: {:?}", states());
            sleep(TIMEOUT / 8).await;
        }
    }

    /// Checks that the cluster recovers, and returns all events.
    pub(super) async fn finish(mut self) -> Vec<String> {
        self.recover().await;
        let mut events = self.world.events.lock().clone();
        events.sort();
        events
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() || std::env::var_os("KLAMM_TEST_SEED").is_some() {
            println!("{}", self.world.events.lock().join("\n"));
        }
        simulation::set_current(None);
        let processes = std::mem::take(&mut *self.world.processes.lock());
        processes.values().for_each(|process| process.killed.cancel());
    }
}
