//! A cluster in one process, whose nodes a test can stop, kill and cut off.
//!
//! Invariants:
//! * the nodes run the same code as those of `klamm serve`, and learn of a fault only through their connections;
//! * changes of the cluster happen one after the other.

mod error;
mod layout;
mod network;
mod process;

pub use error::ClusterError;
pub use layout::ClusterNode;

use super::temporary::{self, SharedTemporary};
use super::{Broker, BuildError, Builder, users};
use crate::config::Password;
use crate::metadata::ClusterImage;
use crate::partition::Partition;
use crate::runtime::Watched;
use crate::runtime::logging::info;
use crate::server::api::{FaultRule, Faults};
use crate::system;
use crate::types::{BrokerId, Offset, PartitionIndex, TopicId};
use futures_util::future::try_join_all;
use network::{CutOff, Port};
use process::Process;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

const NODES: RangeInclusive<u16> = 2..=9;
const WAIT_MAX: Duration = Duration::from_secs(30);
const POLL_PAUSE: Duration = Duration::from_millis(5);

/// The nodes that are not down, by their ids.
type Processes = BTreeMap<i32, Process>;

/// Several nodes in this process, for tests of failovers. They stop, and their data is removed, when this is dropped.
///
/// ```
/// # mod klamm { pub use klamm_broker as broker; }
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = klamm::broker::Broker::builder().topic("orders", 1).start_cluster(3).await?;
/// println!("bootstrap.servers={}", cluster.address());
///
/// let leader = cluster.leader("orders", 0).await?;
/// cluster.kill(leader).await?;
/// assert_ne!(cluster.leader("orders", 0).await?, leader);
/// cluster.restart(leader).await?;
/// # Ok(())
/// # }
/// ```
pub struct Cluster {
    processes: Mutex<Processes>,
    nodes: Vec<ClusterNode>,
    cut_off: CutOff,
    faults: Faults,
    failure: watch::Sender<Option<String>>,
    authority: Option<PathBuf>,
    ending: CancellationToken,
    _ports: Vec<Port>,
    _data: SharedTemporary,
}

impl Builder {
    /// Starts a cluster of 2 to 9 nodes, which are always [ephemeral](Builder::ephemeral). A port in [`listen`](Builder::listen) is that of
    /// the first node, and the others take the next ones. This raises the process's limit of open files to its hard limit.
    ///
    /// # Errors
    /// The settings are invalid, or a node or a topic could not be started.
    pub async fn start_cluster(mut self, nodes: u16) -> Result<Cluster, ClusterError> {
        if !NODES.contains(&nodes) {
            return Err(ClusterError::Refused(format!(
                "a cluster for tests has {} to {} nodes",
                NODES.start(),
                NODES.end()
            )));
        }
        // The nodes report it if they lack descriptors.
        let _ = system::raise_descriptor_limit();
        let certificate = self.secure()?;
        let data = temporary::make().and_then(SharedTemporary::lock).map_err(BuildError::NoPlace)?;
        let (nodes, ports) = layout::lay_out(&self, data.directory.path(), nodes)?;
        let path = data.directory.path().join("authority.pem");
        let authority = certificate.map(|text| std::fs::write(&path, text).map(|()| path));
        let authority = authority.transpose().map_err(BuildError::NoPlace)?;
        let (processes, cut_off, faults, failure, ending) = Default::default();
        let cluster =
            Cluster { processes, nodes, cut_off, faults, failure, authority, ending, _ports: ports, _data: data };
        if let Err(error) = cluster.found(self).await {
            cluster.shutdown().await;
            return Err(error);
        }
        Ok(cluster)
    }
}

impl Cluster {
    /// The addresses of all nodes, separated by commas: the `bootstrap.servers` of clients.
    pub fn address(&self) -> String {
        self.nodes.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// All nodes, whether they run or not.
    pub fn nodes(&self) -> &[ClusterNode] {
        &self.nodes
    }

    /// The file with the certificate authority that clients must trust, if the cluster was built with [`tls`](Builder::tls).
    pub fn authority(&self) -> Option<&Path> {
        self.authority.as_deref()
    }

    /// The node that leads a partition. During a failover, this waits for the new one.
    ///
    /// # Errors
    /// The partition does not exist, or gets no leader that clients can reach.
    pub async fn leader(&self, topic: &str, partition: i32) -> Result<i32, ClusterError> {
        let processes = self.processes.lock().await;
        let refuse = |reason| Some(Err(ClusterError::Refused(format!("partition {partition} of {topic:?} {reason}"))));
        let found = self.poll("the partition has a leader", || {
            let images = self.images(&processes);
            let Some(newest) = images.values().max_by_key(|image| image.position.offset) else {
                return refuse("has no leader, because no node serves");
            };
            let Some(found) = newest.topic(topic).and_then(|topic| topic.partition(PartitionIndex(partition))) else {
                return refuse("does not exist");
            };
            match found.leader.filter(|leader| images.contains_key(&leader.0)) {
                None if !self.has_majority(&processes) => refuse("gets no leader without a majority of the nodes"),
                None if !found.replicas.iter().any(|id| images.contains_key(&id.0)) => {
                    refuse("has no replica that serves")
                }
                leader => leader.map(|leader| Ok(leader.0)),
            }
        });
        found.await?
    }

    /// Stops a node as SIGTERM does: it hands its partitions over first.
    ///
    /// # Errors
    /// The node does not run, or could not write its data.
    pub async fn stop(&self, id: i32) -> Result<(), ClusterError> {
        let mut processes = self.processes.lock().await;
        let process = self.take(&mut processes, id)?;
        info!(broker = id, "stopping a node");
        process.stop().await.map_err(|source| ClusterError::Node { id, source })
    }

    /// Ends a node as `kill -9` does: its connections and ports close, and its next start recovers its logs.
    ///
    /// # Errors
    /// The node does not run.
    pub async fn kill(&self, id: i32) -> Result<(), ClusterError> {
        let mut processes = self.processes.lock().await;
        let process = self.take(&mut processes, id)?;
        info!(broker = id, "killing a node");
        process.kill().await;
        Ok(())
    }

    /// Cuts a node off from clients and other nodes. Its connections stay open, but nothing arrives.
    ///
    /// # Errors
    /// The node is down.
    pub async fn cut_off(&self, id: i32) -> Result<(), ClusterError> {
        self.find(&*self.processes.lock().await, id)?;
        info!(broker = id, "cutting a node off");
        self.cut_off.send_modify(|nodes| _ = nodes.insert(id));
        Ok(())
    }

    /// Undoes [`cut_off`](Cluster::cut_off). If the cluster then has a majority, this waits until the node is in sync.
    ///
    /// # Errors
    /// The node is down, or does not catch up.
    pub async fn reconnect(&self, id: i32) -> Result<(), ClusterError> {
        let mut processes = self.processes.lock().await;
        self.find(&processes, id)?;
        info!(broker = id, "reconnecting a node");
        self.cut_off.send_modify(|nodes| _ = nodes.remove(&id));
        self.settle(&mut processes).await
    }

    /// Starts a node again, after stopping it if it runs. If the cluster then has a majority, this waits until the node is in sync.
    ///
    /// # Errors
    /// The node could not stop or start, or does not catch up.
    pub async fn restart(&self, id: i32) -> Result<(), ClusterError> {
        let mut processes = self.processes.lock().await;
        let node = self.node(id)?;
        info!(broker = id, "restarting a node");
        self.cut_off.send_modify(|nodes| _ = nodes.remove(&id));
        if let Ok(process) = self.take(&mut processes, id) {
            process.stop().await.map_err(|source| ClusterError::Node { id, source })?;
        }
        if self.find(&processes, id).is_err() {
            processes.insert(id, self.spawn(node).await?);
        }
        self.settle(&mut processes).await
    }

    /// Makes requests of clients fail, whichever node gets them.
    pub fn inject(&self, rule: FaultRule) {
        self.faults.inject(rule);
    }

    /// Removes all injected faults.
    pub fn clear_faults(&self) {
        self.faults.clear();
    }

    /// Waits until a node fails by itself, and returns the reason.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        let reason = failure.wait_for(Option::is_some).await.expect("the sender is a field of self");
        reason.clone().unwrap_or_default()
    }

    /// Ends all nodes. Unlike a drop, this waits for their threads.
    pub async fn shutdown(&self) {
        self.ending.cancel();
        let processes = std::mem::take(&mut *self.processes.lock().await);
        futures_util::future::join_all(processes.into_values().map(Process::kill)).await;
    }

    async fn found(&self, builder: Builder) -> Result<(), ClusterError> {
        let mut processes = self.processes.lock().await;
        for node in &self.nodes {
            processes.insert(node.id, self.spawn(node).await?);
        }
        self.settle(&mut processes).await?;
        let active = self.poll("a controller is active", || self.active(&processes)).await?;
        let controller = active.controller.as_ref().expect("it is the active controller");
        let users = builder.secured.users.iter().cloned().map(|(name, password)| (name, Password(password)));
        users::create(controller, users.collect()).await.map_err(BuildError::from)?;
        builder.create_topics(active).await?;
        self.settle(&mut processes).await
    }

    async fn spawn(&self, node: &ClusterNode) -> Result<Process, BuildError> {
        Process::spawn(node.config.clone(), &node.relays, &self.cut_off).await
    }

    /// Waits until all connected nodes serve, have the same metadata, and are in sync. Without a majority, they cannot.
    async fn settle(&self, processes: &mut Processes) -> Result<(), ClusterError> {
        if !self.has_majority(processes) {
            return Ok(());
        }
        let mut starts = Vec::new();
        for (id, process) in processes.iter_mut().filter(|(id, _)| self.is_connected(**id)) {
            starts.push(self.finish_start(*id, process));
        }
        let started = self.wait("the nodes have started", try_join_all(starts)).await;
        processes.retain(|_, process| !process.has_failed_to_start());
        started??;
        let processes = &*processes;
        let settled = self.poll("the nodes are in sync", || {
            let (newest, images) = (self.active(processes)?.services.image(), self.images(processes));
            let is_settled =
                images.iter().all(|(id, image)| image.position == newest.position && is_in_sync(image, BrokerId(*id)));
            is_settled.then(|| (newest.position.offset, images))
        });
        let (end, images) = settled.await?;
        for id in images.keys() {
            processes[id].broker().expect("it has an image").partitions.wait_applied(end).await;
        }
        self.catch_up(processes).await
    }

    /// Waits until the followers have what their leaders have now. After a short fault, they lag without having left the ISR.
    async fn catch_up(&self, processes: &Processes) -> Result<(), ClusterError> {
        let mut targets = BTreeMap::new();
        // Only then can each partition commit, so that a consumer sees these records.
        let is_complete = self.serving(processes).count() == self.nodes.len();
        let has_caught_up = || {
            let ends: Vec<_> = self.serving(processes).flat_map(log_ends).collect();
            for (partition, end, ..) in ends.iter().filter(|(.., is_leader)| *is_leader) {
                // A new leader may have less.
                let target = targets.entry(*partition).or_insert(*end);
                *target = Offset::min(*target, *end);
            }
            let is_done = ends.iter().all(|(partition, end, committed, is_leader)| {
                Some(if *is_leader && is_complete { committed } else { end }) >= targets.get(partition)
            });
            is_done.then_some(())
        };
        self.poll("the followers have caught up", has_caught_up).await
    }

    async fn poll<T>(&self, what: &'static str, mut find: impl FnMut() -> Option<T>) -> Result<T, ClusterError> {
        let found = async {
            loop {
                if let Some(found) = find() {
                    return found;
                }
                sleep(POLL_PAUSE).await;
            }
        };
        self.wait(what, found).await
    }

    async fn wait<T>(&self, what: &'static str, done: impl Future<Output = T>) -> Result<T, ClusterError> {
        let done = timeout(WAIT_MAX, self.ending.run_until_cancelled(done)).await;
        done.map_err(|_| ClusterError::TimedOut(what))?
            .ok_or_else(|| ClusterError::Refused("the cluster has ended".into()))
    }

    async fn finish_start(&self, id: i32, process: &mut Process) -> Result<(), ClusterError> {
        if let Some(broker) = process.finish_start().await.map_err(|source| ClusterError::Node { id, source })? {
            broker.services.faults.share(&self.faults);
            let (mut of_node, of_cluster) = (broker.supervisor.subscribe(), self.failure.clone());
            tokio::spawn(async move {
                if let Ok(reason) = of_node.wait_for(Option::is_some).await {
                    of_cluster.send_replace(reason.as_ref().map(|reason| format!("node {id}: {reason}")));
                }
            });
        }
        Ok(())
    }

    fn node(&self, id: i32) -> Result<&ClusterNode, ClusterError> {
        let unknown = || ClusterError::Refused(format!("there is no node {id}: use 1 to {}", self.nodes.len()));
        self.nodes.iter().find(|node| node.id == id).ok_or_else(unknown)
    }

    fn find<'a>(&self, processes: &'a Processes, id: i32) -> Result<&'a Process, ClusterError> {
        self.node(id)?;
        processes.get(&id).ok_or_else(|| ClusterError::Refused(format!("node {id} is down: restart it first")))
    }

    fn take(&self, processes: &mut Processes, id: i32) -> Result<Process, ClusterError> {
        if self.find(processes, id)?.broker().is_none() {
            let reason = format!(
                "node {id} is starting, and waits for a majority: first restart or reconnect nodes until it reaches one"
            );
            return Err(ClusterError::Refused(reason));
        }
        Ok(processes.remove(&id).expect("it was just found"))
    }

    fn is_connected(&self, id: i32) -> bool {
        !self.cut_off.current().contains(&id)
    }

    fn has_majority(&self, processes: &Processes) -> bool {
        2 * processes.keys().filter(|id| self.is_connected(**id)).count() > self.nodes.len()
    }

    /// The nodes that clients can use.
    fn serving<'a>(&self, processes: &'a Processes) -> impl Iterator<Item = &'a Broker> {
        processes.values().filter_map(Process::broker).filter(|broker| self.is_connected(broker.config.node_id.0))
    }

    fn images(&self, processes: &Processes) -> BTreeMap<i32, Arc<ClusterImage>> {
        self.serving(processes).map(|broker| (broker.config.node_id.0, broker.services.image())).collect()
    }

    fn active<'a>(&self, processes: &'a Processes) -> Option<&'a Broker> {
        self.serving(processes).find(|broker| broker.controller.as_ref().is_some_and(|own| own.quorum().is_active()))
    }
}

/// Whether a broker is unfenced, and in the ISR of each of its partitions. One without a leader may wait for a replica that is fenced.
fn is_in_sync(image: &ClusterImage, id: BrokerId) -> bool {
    let is_fenced = |id: &BrokerId| image.brokers.get(id).is_none_or(|broker| broker.fenced);
    let mut own = image.topics().flat_map(|topic| topic.partitions.iter()).filter(|one| one.replicas.contains(&id));
    !is_fenced(&id)
        && own.all(|one| if one.leader.is_none() { one.replicas.iter().any(is_fenced) } else { one.isr.contains(&id) })
}

/// The log end offsets and high watermarks of a broker's replicas, and whether it leads them.
fn log_ends(broker: &Broker) -> Vec<((TopicId, PartitionIndex), Offset, Offset, bool)> {
    let end = |one: &Arc<Partition>| {
        let (partition, positions) = ((one.topic_id(), one.topic_partition().partition), one.positions());
        (partition, positions.log_end.offset, positions.high_watermark.offset, one.role().is_elected())
    };
    broker.partitions.hosted().partitions().map(end).collect()
}
