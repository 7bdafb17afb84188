//! Starts the simulated nodes, injects their faults, and checks that they recover.

use super::clients::produce;
use super::disk::{Mount, SimulatedDisk, Syncs};
use super::ledger::log_of;
use super::process::Tasks;
use super::world::{Flush, Interface, Link, NODES, Process, TIMEOUT, TOPIC, World};
use crate::broker::membership::retained_records;
use crate::broker::{METADATA_FOLDER, controller};
use crate::config::BrokerConfig;
use crate::kraft::controller::{ClusterSettings, Mode, NewTopic};
use crate::kraft::quorum::{PeerSettings, Quorum, QuorumConfig, VoterEndpoint};
use crate::partition::PartitionManager;
use crate::quota::MutationQuota;
use crate::runtime::{Clock, Disk};
use crate::storage::{Allocation, DataDirectory, Tuning};
use crate::types::{BrokerId, ClusterId, TimestampMs, TopicId};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// Reading the defaults takes longer than a part of a history.
static DEFAULTS: LazyLock<BrokerConfig> = LazyLock::new(BrokerConfig::default);

pub(super) struct Cluster {
    pub(super) world: Arc<World>,
    disks: BTreeMap<BrokerId, Arc<SimulatedDisk>>,
    folder: TempDir,
}

impl Cluster {
    /// Founds a cluster, and creates a topic with one partition on all nodes.
    pub(super) async fn start(seed: u64, flush: Flush, syncs: Syncs) -> Cluster {
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let disks = NODES.map(|id| (id, SimulatedDisk::new(syncs))).into();
        let mut cluster = Cluster { world: World::new(seed), disks, folder };
        cluster.heal().await;
        let world = cluster.world.clone();
        let unfenced = |at: Arc<Process>| at.quorum.image().brokers.values().filter(|broker| !broker.fenced).count();
        cluster
            .wait_until("all brokers are unfenced", async || world.active().map(unfenced) == Some(NODES.len()))
            .await;
        let mut replicas = NODES.map(|id| id.0).to_vec();
        replicas.rotate_left(world.pick("leader", &[0, 1, 2]));
        let configs = (flush == Flush::EachRecord).then(|| ("flush.messages".into(), Some("1".into())));
        let topic = NewTopic {
            name: TOPIC.into(),
            assignments: vec![(0, replicas)],
            configs: configs.into_iter().collect(),
            ..NewTopic::default()
        };
        let controller = world.active().unwrap().controller.clone();
        controller.create_topics(vec![topic], Mode::Apply, &mut MutationQuota::unlimited()).await.unwrap();
        cluster
    }

    fn path(&self, id: BrokerId) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    /// The disk of a node, for a fault.
    pub(super) fn disk(&self, id: BrokerId) -> &SimulatedDisk {
        self.world.record(format_args!("the disk of node {id} has a fault"));
        &self.disks[&id]
    }

    async fn start_node(&self, id: BrokerId) {
        let (world, killed, path) = (self.world.clone(), CancellationToken::new(), self.path(id));
        world.record(format_args!("node {id} starts"));
        let disk = Disk::watched(Arc::new(Mount { disk: self.disks[&id].clone(), killed: killed.clone() }));
        let without_maps = Tuning { allocation: Allocation::Never, ..Tuning::default() };
        let mut directory = DataDirectory::inspect(disk.clone(), &path, id, without_maps).unwrap();
        let cluster_id = ClusterId("simulated".into());
        if directory.cluster_id().is_none() {
            let directory_id = Uuid::from_u64_pair(1, world.below(("directory", id), u64::MAX));
            directory.format_as(&cluster_id, TopicId(directory_id)).unwrap();
        }
        let directory_id = directory.directory_id().unwrap().0;
        let retained = retained_records(&directory);
        let incarnation = Uuid::from_u64_pair(1, world.below(("incarnation", id), u64::MAX));
        let peers = PeerSettings {
            endpoints: vec![VoterEndpoint { name: "CONTROLLER".into(), host: id.to_string(), port: 0 }],
            initial_voters: NODES.map(|id| (id, format!("{id}:0"))).into(),
            joins_as_voter: true,
            timeout: TIMEOUT,
            transport: Some(Arc::new(Interface { world: world.clone(), id, killed: killed.clone() })),
            ..PeerSettings::default()
        };
        let (identity, snapshot_every) =
            (QuorumConfig { node_id: id, cluster_id, directory_id, disk }, 4 + world.below(id, 30));
        let quorum =
            Quorum::open_simulated(&path.join(METADATA_FOLDER), identity, peers, snapshot_every).await.unwrap();
        let mut config = DEFAULTS.clone();
        (config.node_id, config.data_dir, config.storage.flush_delay) = (id, path, None);
        let (config, clock) = (Arc::new(config), Clock::simulated());
        let settings =
            ClusterSettings { session_timeout: TIMEOUT, min_insync_replicas: 2, ..ClusterSettings::default() };
        let controller = Arc::new(controller(&config, quorum.clone(), &clock).with_cluster_settings(settings));
        let partitions = Arc::new(PartitionManager::new(config, directory, clock.clone()));
        partitions.set_incarnation(incarnation);
        let process =
            Process { id, clock, quorum, controller, partitions, changed: Default::default(), killed: killed.clone() };
        let process = Arc::new(process);
        world.processes.lock().insert(id, process.clone());
        let tasks = Tasks { world: world.clone(), process, directory: directory_id, incarnation, retained };
        let running = tokio::spawn(killed.clone().run_until_cancelled_owned(tasks.run()));
        tokio::spawn(async move {
            let ended = running.await;
            world.ledger.lock().expect(killed.is_cancelled(), || format!("node {id} failed: {ended:?}"));
        });
    }

    pub(super) async fn kill(&mut self, id: BrokerId) {
        let Some(process) = self.world.processes.lock().remove(&id) else { return };
        self.world.record(format_args!("node {id} is killed"));
        process.killed.cancel();
        process.quorum.shutdown().await;
        // Its tasks end, and release the data directory.
        sleep(Duration::from_millis(1)).await;
    }

    /// Ends a node after it has handed over the quorum.
    pub(super) async fn stop(&mut self, id: BrokerId) {
        if let Some(process) = self.world.running().into_iter().find(|process| process.id == id) {
            process.quorum.resign().await;
        }
        self.kill(id).await;
    }

    pub(super) async fn cut_power(&mut self, nodes: &[BrokerId]) {
        self.world
            .running()
            .iter()
            .filter(|process| nodes.contains(&process.id))
            .for_each(|process| process.killed.cancel());
        for id in nodes {
            self.kill(*id).await;
            self.world.record(format_args!("node {id} loses power"));
            self.disks[id].cut_power(self.world.pick(("kept", id), &[0, 0, 30, 70]));
            // Without this file, the next start counts as another boot of the machine.
            let _ = std::fs::remove_file(self.path(*id).join("klamm.boot"));
        }
    }

    pub(super) async fn lose_disk(&mut self, id: BrokerId) {
        self.kill(id).await;
        self.world.record(format_args!("node {id} loses its disk"));
        let _ = std::fs::remove_dir_all(self.path(id));
    }

    pub(super) fn jump_clock(&self, id: BrokerId) {
        let time = TimestampMs(self.world.below("clock", 1 << 40) as i64);
        self.world.running().iter().filter(|process| process.id == id).for_each(|process| process.clock.set(time));
    }

    /// Removes a voter or adds an observer, while other faults continue.
    pub(super) fn change_voter(&self, id: BrokerId) {
        let (Some(active), world) = (self.world.active(), self.world.clone()) else { return };
        let Some(member) = active.quorum.members().into_iter().find(|member| member.id == id) else { return };
        tokio::spawn(active.killed.clone().run_until_cancelled_owned(async move {
            let result = match member.is_voter {
                true => active.quorum.remove_voter(id, member.voter.directory_id).await,
                false => active.quorum.add_voter(id, member.voter.directory_id).await,
            };
            world.record(format_args!("node {id} changes from voter={}: {result:?}", member.is_voter));
        }));
    }

    /// Ends all faults.
    pub(super) async fn heal(&mut self) {
        for id in NODES {
            self.world.isolate(id, Link::Healthy);
            self.disks[&id].repair();
            let has_failed = self.world.processes.lock().get(&id).is_some_and(|process| process.killed.is_cancelled());
            if has_failed {
                self.cut_power(&[id]).await;
            }
            if !self.world.processes.lock().contains_key(&id) {
                self.start_node(id).await;
            }
        }
    }

    /// Ends all faults, and waits until all nodes have the same metadata and the same records.
    pub(super) async fn recover(&mut self) {
        self.heal().await;
        let world = &self.world;
        let is_whole = || {
            let (all, Some(active)) = (world.running(), world.active()) else { return false };
            let is_in_sync = |process: &Arc<Process>| {
                process.partition().is_some_and(|partition| partition.leadership().isr.len() == NODES.len())
                    && process.quorum.image().position == active.quorum.image().position
                    && process.quorum.leader().is_some()
            };
            all.iter().all(is_in_sync)
        };
        let accepts_record = async || {
            let written = world.running().into_iter().map(|process| produce(world.clone(), process));
            futures_util::future::join_all(written).await.contains(&Some(()))
        };
        self.wait_until("the cluster recovers", async || is_whole() && accepts_record().await && is_whole()).await;
        let logs: Vec<_> = world.running().iter().map(|process| log_of(&process.partition().unwrap())).collect();
        assert!(logs.iter().all(|log| *log == logs[0]), "the replicas differ");
        let image = world.active().unwrap().quorum.image();
        for name in &world.ledger.lock().settings {
            assert!(image.client_metrics.contains_key(name), "the acknowledged setting {name} is lost");
        }
    }

    async fn wait_until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let deadline = Instant::now() + TIMEOUT * 60;
        loop {
            let is_done = holds().await;
            assert_eq!(self.world.ledger.lock().violations, [""; 0]);
            if is_done {
                return;
            }
            let states =
                || self.world.running().iter().map(|at| (at.quorum.state(), at.quorum.members())).collect::<Vec<_>>();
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
        // The processes refer to the world.
        let processes = std::mem::take(&mut *self.world.processes.lock());
        processes.values().for_each(|process| process.killed.cancel());
    }
}
