//! A simulated machine: its settings, its disk, and the processes that run on it one after the other.

use super::bucket;
use super::disk::{Mount, SimulatedDisk};
use super::network::{BROKER_PORT, CONTROLLER_PORT, host, name};
use super::process::{Process, Started, TOPIC};
use super::records::{self, Records};
use super::world::{BLOCKING_DELAY_MAX, NODES, SOURCE, TIMEOUT, World};
use crate::Broker;
use crate::config::{BrokerConfig, Flags, MirrorConfig};
use crate::runtime::simulation::InProcess;
use crate::runtime::{Disk, Watched};
use crate::storage;
use crate::types::{BrokerId, ClusterId, TimestampMs};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The reasons for which a node with a restored metadata log exits.
const OLD_METADATA: [&str; 2] = ["lacks metadata that it had acknowledged", "this node was replaced"];

thread_local! {
    /// All histories on a thread use the same directories, because settings take long to load.
    static CONFIGS: (BTreeMap<BrokerId, BrokerConfig>, TempDir) = {
        let directory = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let ids = NODES.into_iter().chain([SOURCE]);
        (ids.map(|id| (id, config(id, &directory.path().join(id.to_string())))).collect(), directory)
    };
}

pub(super) struct Node {
    world: Arc<World>,
    config: BrokerConfig,
    pub(super) disk: Arc<SimulatedDisk>,
    run: Option<Run>,
    /// Whether its replica may not count as complete although it has lost nothing, as after a crash during a start.
    pub(super) may_seem_incomplete: bool,
}

/// A process whose end has not been awaited.
struct Run {
    process: Arc<Process>,
    /// Asks for a controlled shutdown.
    stop: CancellationToken,
    task: JoinHandle<Exit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Stopped,
    Killed,
    /// It has detected that its metadata log is from a backup.
    OldMetadata,
}

impl Node {
    /// A machine with an empty disk.
    pub(super) fn new(world: Arc<World>, id: BrokerId) -> Node {
        let config = CONFIGS.with(|(configs, _)| configs[&id].clone());
        let node = Node { world, config, disk: Arc::default(), run: None, may_seem_incomplete: false };
        remove(&node.config.data_dir);
        remove(&node.backup());
        node
    }

    /// The same, on the machine of all other such nodes.
    pub(super) fn on_shared_machine(world: Arc<World>, id: BrokerId) -> Node {
        Node::on_machine(world, id, "shared")
    }

    /// The same, on the machine with this boot id.
    pub(super) fn on_machine(world: Arc<World>, id: BrokerId, boot_id: &str) -> Node {
        let mut node = Node::new(world, id);
        node.config.boot_id = Some(boot_id.into());
        node
    }

    /// The same, with a mirror of the [`SOURCE`].
    pub(super) fn with_mirror(world: Arc<World>, id: BrokerId) -> Node {
        let mut mirror = MirrorConfig { interval: TIMEOUT, ..MirrorConfig::new("simulated") };
        mirror.set_client("bootstrap.servers", &format!("{}:{BROKER_PORT}", host(SOURCE)));
        mirror.set_client("client.id", &format!("mirror-{id}"));
        let mut node = Node::new(world, id);
        node.config.mirrors.push(mirror);
        node
    }

    /// The same, with a backup to the [`bucket`].
    pub(super) fn with_bucket(world: Arc<World>, id: BrokerId) -> Node {
        let mut node = Node::new(world, id);
        node.config.tier.url = Some(bucket::url());
        node.config.tier.backup = true;
        node.config.tier.interval = TIMEOUT / 2;
        node.config.tier.delete_delay = TIMEOUT;
        node
    }

    /// Starts a process, unless there is one. It joins the cluster in the background.
    pub(super) fn start(&mut self) {
        self.start_expecting(&[]);
    }

    pub(super) fn start_with_old_metadata(&mut self) {
        self.start_expecting(&OLD_METADATA);
    }

    fn start_expecting(&mut self, expected_errors: &'static [&'static str]) {
        if self.run.is_some() {
            return;
        }
        let process = Arc::new(Process::new(self.config.node_id, TimestampMs(self.world.now_ms())));
        self.world.record(format_args!("node {} starts", process.id));
        self.world.processes.lock().insert(process.id, process.clone());
        let disk = Disk::watched(Arc::new(Mount { disk: self.disk.clone(), killed: process.killed.clone() }));
        let stop = CancellationToken::new();
        let life = Life {
            world: self.world.clone(),
            process: process.clone(),
            stop: stop.clone(),
            disk: self.disk.clone(),
            expected_errors,
        };
        let task = tokio::spawn(InProcess::new(life.run(self.config.clone(), disk), process.freezer.clone()));
        self.run = Some(Run { process, stop, task });
    }

    /// Begins a controlled shutdown.
    pub(super) fn stop(&self) {
        if let Some(run) = &self.run {
            self.world.record(format_args!("node {} is asked to stop", self.config.node_id));
            run.stop.cancel();
        }
    }

    pub(super) fn kill(&self) {
        if let Some(run) = &self.run {
            self.world.record(format_args!("node {} is killed", self.config.node_id));
            run.process.kill();
        }
    }

    /// If the process is ending, waits until it has released the data directory.
    pub(super) async fn wait_for_exit(&mut self) -> Option<Exit> {
        let run = self.run.take_if(|run| run.process.killed.is_cancelled() || run.stop.is_cancelled())?;
        self.may_seem_incomplete |= !run.process.has_started();
        Some(timeout(TIMEOUT * 60, run.task).await.expect("the process ends").unwrap())
    }

    /// Loses writes that were not synced. No process may run.
    pub(super) fn cut_power(&mut self) {
        let id = self.config.node_id;
        self.world.record(format_args!("node {id} loses power"));
        self.disk.cut_power(self.world.pick(("kept", id), &[0, 0, 30, 70]));
        // Nothing on the disk says yet that the new topic syncs each record.
        self.may_seem_incomplete |= !self.world.ledger.lock().hosts.contains(&id);
        self.config.boot_id.iter_mut().for_each(|boot_id| boot_id.push('+'));
        // Without this file, the next start counts as another boot of the machine.
        let _ = fs::remove_file(self.config.data_dir.join("klamm.boot"));
    }

    /// Removes the data directory. No process may run.
    pub(super) fn lose_disk(&self) {
        self.world.record(format_args!("node {} loses its disk", self.config.node_id));
        remove(&self.config.data_dir);
    }

    pub(super) fn remove_metadata_log(&self) {
        self.world.record(format_args!("node {} loses its metadata log", self.config.node_id));
        remove(&self.config.metadata_folder());
    }

    pub(super) fn records_on_disk(&self) -> Records {
        records::on_disk(&self.config.data_dir.join(format!("{TOPIC}-0")), &self.disk)
    }

    fn backup(&self) -> PathBuf {
        self.config.data_dir.with_extension("backup")
    }

    pub(super) fn has_backup(&self) -> bool {
        self.backup().exists()
    }

    /// Does what `klamm backup --force` does, if the node serves.
    pub(super) fn back_up(&self) {
        if self.run.as_ref().is_some_and(|run| run.process.serving().is_some()) {
            self.world.record(format_args!("node {} is backed up", self.config.node_id));
            remove(&self.backup());
            storage::back_up(
                &self.config.data_dir,
                &self.backup(),
                SystemTime::UNIX_EPOCH,
                storage::BackupTransactions::MayBeSplit,
            )
            .unwrap();
        }
    }

    /// Copies the backup to the disk, which must be empty.
    pub(super) fn restore(&self) {
        self.world.record(format_args!("node {} is restored", self.config.node_id));
        copy(&self.backup(), &self.config.data_dir);
    }
}

fn remove(directory: &Path) {
    if directory.exists() {
        fs::remove_dir_all(directory).unwrap();
    }
}

fn copy(from: &Path, to: &Path) {
    if from.is_file() {
        fs::copy(from, to).unwrap();
        return;
    }
    fs::create_dir(to).unwrap();
    for name in fs::read_dir(from).unwrap().map(|entry| entry.unwrap().file_name()) {
        copy(&from.join(&name), &to.join(&name));
    }
}

fn config(id: BrokerId, path: &Path) -> BrokerConfig {
    let voter = |id| format!("{id}@{}:{CONTROLLER_PORT}", name(id));
    let voters = if id == SOURCE { voter(id) } else { NODES.map(voter).join(",") };
    let timeout_ms = TIMEOUT.as_millis();
    let overrides = vec![
        "process.roles=broker,controller".into(),
        format!("listeners=PLAINTEXT://{0}:{BROKER_PORT},CONTROLLER://{0}:{CONTROLLER_PORT}", host(id)),
        format!("advertised.listeners=PLAINTEXT://{0}:{BROKER_PORT},CONTROLLER://{0}:{CONTROLLER_PORT}", name(id)),
        "controller.listener.names=CONTROLLER".into(),
        format!("controller.quorum.voters={voters}"),
        format!("controller.quorum.fetch.timeout.ms={timeout_ms}"),
        // Longer than the silence after which the failure detector decides.
        format!("broker.session.timeout.ms={}", timeout_ms * 2),
        format!("broker.heartbeat.interval.ms={}", timeout_ms / 2),
        format!("replica.lag.time.max.ms={timeout_ms}"),
        format!("replica.fetch.wait.max.ms={}", timeout_ms / 2),
        format!("replica.fetch.backoff.ms={}", timeout_ms / 2),
        format!("log.retention.check.interval.ms={timeout_ms}"),
        format!("log.cleaner.backoff.ms={}", timeout_ms / 3),
        "min.insync.replicas=2".into(),
        "default.replication.factor=3".into(),
    ];
    let flags = Flags {
        node_id: Some(id.to_string()),
        data_dir: Some(path.display().to_string()),
        admin_listen: Some(String::new()),
        overrides,
        ..Flags::default()
    };
    let mut config = BrokerConfig::load(None, &flags).unwrap();
    config.cluster_id = Some(ClusterId("simulated".into()));
    config.boot_id = Some(format!("machine-{id}"));
    config.storage.flush_delay = None;
    config.storage.reserve_bytes = 0;
    config
}

/// The task of a process.
struct Life {
    world: Arc<World>,
    process: Arc<Process>,
    stop: CancellationToken,
    disk: Arc<SimulatedDisk>,
    /// Any other failure is a violation.
    expected_errors: &'static [&'static str],
}

impl Life {
    async fn run(self, config: BrokerConfig, disk: Disk) -> Exit {
        let (id, killed) = (self.process.id, self.process.killed.clone());
        let served = killed.run_until_cancelled(Box::pin(self.serve(config, disk))).await;
        let exit = match served.filter(|_| !killed.is_cancelled()) {
            None => Exit::Killed,
            Some(Ok(())) => Exit::Stopped,
            Some(Err(reason)) if self.expected_errors.iter().any(|error| reason.to_string().contains(error)) => {
                Exit::OldMetadata
            }
            // The simulated disk allocates nothing ahead, so there is no reserve for a start.
            Some(Err(reason))
                if self.disk.is_full() && !self.process.has_started() && reason.to_string().contains("space") =>
            {
                Exit::Stopped
            }
            Some(Err(reason)) => {
                self.world.ledger.lock().violations.push(format!("node {id} failed: {reason}"));
                Exit::Killed
            }
        };
        self.world.record(format_args!("node {id} has ended: {exit:?}"));
        killed.cancel();
        self.world.processes.lock().remove(&id);
        if let Some(quorum) = self.process.quorum.get() {
            quorum.shutdown().await;
        }
        let freezer = self.process.freezer.clone();
        drop(self);
        // Work that waits for the disk still holds the data directory.
        sleep(BLOCKING_DELAY_MAX + TIMEOUT / 100).await;
        freezer.abort_tasks();
        sleep(TIMEOUT / 1000).await;
        exit
    }

    /// Does what `klamm serve` does, and returns the reason for a failure.
    async fn serve(&self, config: BrokerConfig, disk: Disk) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let starting = Box::pin(Broker::start_with(config, self.process.clock.clone(), disk));
        let Some(broker) = self.stop.run_until_cancelled(starting).await.transpose()? else { return Ok(()) };
        self.world.record(format_args!("node {} serves", self.process.id));
        let started = self.process.set_started(&broker);
        let life = async {
            tokio::select! {
                biased;
                reason = broker.failed() => return Err(reason.into()),
                () = self.stop.cancelled() => {}
            }
            Ok(broker.shutdown().await?)
        };
        tokio::select! {
            biased;
            ended = life => ended,
            () = self.check_partitions(started), if self.process.id != SOURCE => unreachable!("the partitions outlive the broker"),
        }
    }

    /// Checks the partition whenever the broker has applied metadata.
    async fn check_partitions(&self, started: &Started) {
        let id = self.process.id;
        let mut applied = started.partitions.subscribe_applied();
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            let Some(partition) = self.process.partition() else { continue };
            let (offset, leadership) = (applied.current(), partition.leadership());
            self.world.record(format_args!(
                "node {id} applied {offset}: leader {:?}, ISR {:?}",
                leadership.leader, leadership.isr
            ));
            self.world.ledger.lock().check_partition(id, &partition);
        }
    }
}
