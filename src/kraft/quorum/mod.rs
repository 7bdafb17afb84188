//! The metadata log, on which the controllers agree. A single broker is a quorum of one. Only this module uses openraft.
//!
//! Invariants:
//! * after [`Quorum::propose`] has returned, the change is durable on a majority of the voters, and in [`Quorum::image`];
//! * a change takes effect only on the image that it was decided on;
//! * images and brokers get only committed records, so a broker never has to truncate its metadata;
//! * the only voter of a quorum is active when [`Quorum::open_for_cluster`] returns. One of several finds the others in the background;
//! * openraft has a thread and a tokio runtime of its own. A quorum of one voter has no timers and sleeps when idle;
//! * if openraft ends unexpectedly, [`Quorum::fatal`] returns the reason.
//!
//! The log has Kafka's format (`storage`). `store/batches.rs` describes how openraft's entries fit into it. The controller proposes changes, and
//! the broker watches for failures.

mod elections;
mod engine;
mod error;
mod joining;
mod node;
mod peers;
mod recovery;
mod reports;
mod settings;
mod start;
mod store;
mod succession;
mod supervision;
mod voters;

#[cfg(test)]
mod tests;

pub use engine::{Voter, VoterEndpoint};
pub use error::{Error, ProposeError, VoterError};
pub use node::{Leader, QuorumMember};
pub use peers::discovery::{ask_cluster_id, ask_for_foreign_voter, find_cluster_id, wait_for_leader};
pub use peers::survey::{History, OtherController};
pub(crate) use recovery::skip_epochs;
pub use recovery::{Losses, Recovery, SKIPPED_EPOCHS};
pub use settings::{PeerSettings, Transport, without_cluster};
pub use store::committed_log::Fetched;

use crate::metadata::records::MetadataRecord;
use crate::metadata::{ClusterImage, Published};
use crate::record::BatchBuilder;
use crate::runtime::Disk;
use crate::runtime::metrics::{Distribution, Histogram};
use crate::storage::{self, QuorumStateFile, StoredMetadata};
use crate::types::{BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, TimestampMs};
use bytes::Bytes;
use engine::{Proposal, Retention, Verdict, node_id};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use node::Node;
use openraft::ReadPolicy;
use openraft::errors::{ClientWriteError, RaftError};
use parking_lot::Mutex;
use start::{Start, Started};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use store::files::{read_files, read_state};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use uuid::Uuid;

/// The node that opens a metadata log.
#[derive(Clone, Debug)]
pub struct QuorumConfig {
    /// Its node id.
    pub node_id: BrokerId,
    /// The cluster. The log of another one is rejected.
    pub cluster_id: ClusterId,
    /// The id of its log directory (KIP-853).
    pub directory_id: Uuid,
    /// The disk through which the files are changed.
    pub disk: Disk,
}

/// The contents of a directory for a metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// The log of a voter, with the cluster and the node that it belongs to; `None` if the file that names them is lost.
    Log(Option<(ClusterId, BrokerId)>),
    /// Files, but no log.
    Remains,
    /// A copy of the log of a cluster's controllers, or a log of Apache Kafka.
    ClusterLog,
    /// Nothing.
    Nothing,
}

/// A change of the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The position of the image that the records were decided on.
    pub decided_on: Offset,
    /// The time of the decision.
    pub time: TimestampMs,
    /// The records, which take effect together or not at all.
    pub records: Vec<MetadataRecord>,
}

/// The state of the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumState {
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// The leader epoch, which increases with each election.
    pub epoch: LeaderEpoch,
    /// The end of the committed part of the log.
    pub high_watermark: Offset,
    /// The end of this node's log.
    pub log_end: Offset,
}

/// The running metadata quorum. Clones share it. It stops when the last one is dropped.
#[derive(Clone)]
pub struct Quorum(Arc<Running>);

struct Running {
    node: Arc<Node>,
    /// The runtime of the node's tasks.
    runtime: Handle,
    commits: Histogram,
    stop: Mutex<Option<Stop>>,
}

/// A signal that stops the node, and a future that returns whether it has ended without a panic.
type Stop = (oneshot::Sender<()>, BoxFuture<'static, bool>);

impl QuorumConfig {
    /// The node id for openraft.
    fn voter_id(&self) -> Result<u64, Error> {
        u64::try_from(self.node_id.0).map_err(|_| Error::NodeId(self.node_id))
    }

    /// Checks the cluster and the node in a file.
    fn check_owner(&self, path: &Path, (cluster_id, node_id): (&ClusterId, BrokerId)) -> Result<(), Error> {
        if *cluster_id != self.cluster_id {
            let (found, expected) = (cluster_id.clone(), self.cluster_id.clone());
            return Err(Error::OtherCluster { path: path.to_owned(), found, expected });
        }
        if node_id != self.node_id {
            let (found, expected) = (node_id, self.node_id);
            return Err(Error::OtherNode { path: path.to_owned(), found, expected });
        }
        Ok(())
    }
}

impl Quorum {
    /// Finds out what the directory `path` contains. Changes nothing.
    ///
    /// # Errors
    /// The log is damaged or has a newer format.
    pub fn find(path: &Path) -> Result<Found, Error> {
        if let Some(owner) = store::json_log::owner(path)? {
            return Ok(Found::Log(Some(owner)));
        }
        Ok(match read_state(path)? {
            Some(QuorumStateFile { klamm: Some(owner), .. }) if owner.is_voter => {
                Found::Log(Some((owner.cluster_id, owner.node_id)))
            }
            Some(_) => Found::ClusterLog,
            None => match StoredMetadata::read(path)? {
                stored if stored.end.offset > Offset::ZERO => Found::Log(None),
                _ if StoredMetadata::has_remains(path)? => Found::Remains,
                _ => Found::Nothing,
            },
        })
    }

    /// Opens the log of a quorum without peers.
    #[cfg(test)]
    pub async fn open(path: &Path, config: QuorumConfig) -> Result<Quorum, Error> {
        Self::open_retaining(path, config, Retention::default(), PeerSettings::default()).await
    }

    /// Opens the metadata log in the directory `path`, or creates it. The only voter wins the election and replays the log.
    ///
    /// # Errors
    /// The log belongs to another cluster or node, has a newer format or is damaged, or the quorum failed.
    pub async fn open_for_cluster(path: &Path, config: QuorumConfig, peers: PeerSettings) -> Result<Quorum, Error> {
        #[cfg(debug_assertions)]
        if let Some(simulation) = crate::runtime::simulation::current() {
            let node = config.node_id;
            let quorum = Self::open_simulated(path, config, peers, simulation.snapshot_interval(node)).await?;
            simulation.observe_quorum(node, &quorum);
            return Ok(quorum);
        }
        Self::open_retaining(path, config, Retention::default(), peers).await
    }

    /// Creates a metadata log in an empty directory. It begins with this image, and continues with an epoch after `epoch`.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn create(path: &Path, config: &QuorumConfig, image: &ClusterImage, epoch: LeaderEpoch) -> Result<(), Error> {
        store::creation::create(path, config, image, 0, epoch.max(image.position.epoch))
    }

    /// Builds the image in the metadata log of a single broker that has stopped. Changes nothing.
    ///
    /// # Errors
    /// As [`Quorum::open_for_cluster`].
    pub fn read(path: &Path, config: &QuorumConfig) -> Result<ClusterImage, Error> {
        if let Some(image) = store::json_log::read(path, config)? {
            return Ok(image);
        }
        let mut files = read_files(path, config)?;
        files.apply_entries()?;
        Ok(files.snapshot.replay.image().clone())
    }

    /// The voters in the metadata log of a node that has stopped. Changes nothing.
    ///
    /// # Errors
    /// As [`Quorum::open_for_cluster`].
    pub fn read_voters(path: &Path, config: &QuorumConfig) -> Result<Vec<BrokerId>, Error> {
        Ok(if store::json_log::owner(path)?.is_some() {
            vec![config.node_id]
        } else {
            read_files(path, config)?.voters
        })
    }

    async fn open_retaining(
        path: &Path,
        config: QuorumConfig,
        retention: Retention,
        peers: PeerSettings,
    ) -> Result<Quorum, Error> {
        let (started, start) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let node = Start { path: path.into(), config, retention, peers };
        let span = tracing::Span::current();
        let run = move || span.in_scope(|| node.run_thread(started, stopped));
        let thread = std::thread::Builder::new().name("quorum".into()).spawn(run);
        let thread = thread.map_err(|error| Error::Engine(error.to_string()))?;
        let ended = async { matches!(tokio::task::spawn_blocking(|| thread.join()).await, Ok(Ok(()))) };
        Quorum::when_started(start, (stop, ended.boxed())).await
    }

    /// As [`open_for_cluster`](Quorum::open_for_cluster), on the caller's thread and clock, with a snapshot after so many entries.
    #[cfg(debug_assertions)]
    pub(crate) async fn open_simulated(
        path: &Path,
        config: QuorumConfig,
        peers: PeerSettings,
        snapshot_every: u64,
    ) -> Result<Quorum, Error> {
        let (started, start) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let retention = Retention { snapshot_every, is_in_background: false, ..Retention::default() };
        let task = crate::runtime::spawn(Start { path: path.into(), config, retention, peers }.run(started, stopped));
        Quorum::when_started(start, (stop, task.map(|ended| ended.is_ok()).boxed())).await
    }

    async fn when_started(start: oneshot::Receiver<Started>, stop: Stop) -> Result<Quorum, Error> {
        let (node, runtime) = start.await.map_err(|_| Error::Engine("its thread ended".into()))??;
        Ok(Quorum(Arc::new(Running { node, runtime, commits: Histogram::default(), stop: Mutex::new(Some(stop)) })))
    }

    /// The newest image. Takes no lock.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.0.node.published.image()
    }

    /// The newest image, and notifications of new ones.
    pub fn published(&self) -> Arc<Published> {
        self.0.node.published.clone()
    }

    /// The state of the quorum, including all changes for which [`Quorum::propose`] has returned.
    pub fn state(&self) -> QuorumState {
        let (leader, end) = (self.leader(), self.image().position);
        QuorumState {
            epoch: leader.as_ref().map_or(end.epoch, |leader| leader.epoch),
            leader: leader.map(|leader| leader.id),
            // Other nodes see only the committed part of the log.
            high_watermark: end.offset,
            log_end: end.offset,
        }
    }

    /// The active controller, if this node is in contact with one.
    pub fn leader(&self) -> Option<Leader> {
        // Before a follower has applied the start of an epoch, the log may turn out to have ended in an earlier one.
        let epoch = self.image().position.epoch;
        self.0.node.leader().filter(|leader| leader.epoch == epoch && self.0.node.ending.get().is_none())
    }

    /// Subscribes to the active controller.
    pub fn subscribe_leader(&self) -> watch::Receiver<Option<Leader>> {
        self.0.node.role.leader.subscribe()
    }

    /// Whether this node is the active controller.
    pub fn is_active(&self) -> bool {
        let node = &self.0.node;
        node.is_active() && node.ending.get().is_none() && (node.is_only_voter() || !node.failure.has_failed())
    }

    /// Waits until this node is the active controller.
    pub async fn wait_until_active(&self) {
        self.0.node.wait_until(|| self.is_active()).await;
    }

    /// Waits until this node is a voter, or an observer if it does not ask for a vote.
    pub async fn wait_until_joined(&self) {
        let _ = self.0.node.role.has_joined.subscribe().wait_for(|has_joined| *has_joined).await;
    }

    /// The last leader that this node has followed, and the time since its last message.
    pub fn previous_leader(&self) -> Option<(BrokerId, Duration)> {
        let (vote, time) = (*self.0.node.role.followed.lock())?;
        Some((node_id(vote.leader_id.voted_for?), time.elapsed()))
    }

    /// The voters, and the controllers that follow the log without a vote.
    pub fn members(&self) -> Vec<QuorumMember> {
        self.0.node.describe_members()
    }

    /// The newest voters in this node's log: one set, or two during a change. Empty if this node has no vote.
    pub(crate) fn voter_sets(&self) -> Vec<Vec<BrokerId>> {
        let members = self.0.node.members();
        let sets =
            members.membership().get_joint_config().iter().filter(|_| self.0.node.has_vote(members.membership()));
        sets.map(|set| set.iter().copied().map(node_id).collect()).collect()
    }

    /// The end of this node's log, with the records that are not in the image yet. Does not wait for the disk.
    pub(crate) fn stored_end(&self) -> Offset {
        self.0.node.peers.log.end()
    }

    /// When the cluster was founded, if that is known. It distinguishes clusters with one ID.
    pub fn founded_at(&self) -> Option<TimestampMs> {
        Some(self.0.node.peers.log.origin().founded_at).filter(|time| *time != 0).map(TimestampMs)
    }

    /// The addresses of running controllers that belong to another cluster with the same ID.
    pub fn namesakes(&self) -> Vec<String> {
        self.0.node.peers.namesakes.addresses()
    }

    /// Subscribes to the images, starting with the current one.
    pub fn subscribe(&self) -> watch::Receiver<Arc<ClusterImage>> {
        self.0.node.published.subscribe()
    }

    /// Makes a change. Returns the end of the log with it, after the change is durable and published. Dropping the future does not withdraw
    /// the change.
    ///
    /// # Errors
    /// [`ProposeError::Stale`] if another change came first; [`ProposeError::NoRoom`] if the disk is full, after which the quorum continues.
    pub async fn propose(&self, change: Change) -> Result<Offset, ProposeError> {
        let Change { decided_on, time, records } = change;
        let image = self.image();
        if image.position.offset != decided_on {
            return Err(ProposeError::Stale);
        }
        // An entry that cannot be applied would stop this start and every later one.
        let mut changed = ClusterImage::clone(&image);
        changed.apply(time, &records)?;
        let mut batch = BatchBuilder::new(decided_on);
        let metadata_version = changed.metadata_version();
        for record in &records {
            batch.append(time, None, Some(&record.encode(metadata_version)), &[]);
        }
        drop((image, changed, records));
        self.commit(decided_on, batch.build()).await
    }

    async fn commit(&self, decided_on: Offset, batch: Bytes) -> Result<Offset, ProposeError> {
        let node = &self.0.node;
        if !self.is_active() {
            return Err(ProposeError::NotLeader);
        }
        // Without other voters, nobody could continue while this node waits for space.
        if node.is_only_voter() {
            node.peers.log.reserve(batch.len() as u64).map_err(|error| ProposeError::NoRoom(error.to_string()))?;
        }
        let since = Instant::now();
        let written = self.with_majority(node.raft.client_write(Proposal { decided_on, batch })).await?;
        self.0.commits.record(since.elapsed(), 1);
        node.limit_log().await;
        match written {
            Ok(response) => match response.data {
                Verdict::Applied(end) => Ok(end),
                Verdict::Stale | Verdict::Internal => Err(ProposeError::Stale),
            },
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_))) => {
                Err(ProposeError::NotLeader)
            }
            Err(error) => {
                node.failure.report(error.to_string());
                Err(ProposeError::Failed(error.to_string()))
            }
        }
    }

    /// Confirms that no other leader has committed anything since `image`. A decision without records is valid only after that.
    ///
    /// # Errors
    /// This node does not lead in the epoch of the image.
    pub async fn confirm(&self, image: &ClusterImage) -> Result<(), ProposeError> {
        let node = &self.0.node;
        if !node.is_only_voter() {
            let confirmed = self.with_majority(node.raft.get_read_log_id(ReadPolicy::ReadIndex)).await?;
            confirmed.map_err(|_| ProposeError::NotLeader)?;
        }
        let is_current = |leader: &Leader| leader.id == node_id(node.id) && leader.epoch == image.position.epoch;
        self.leader().filter(is_current).map(drop).ok_or(ProposeError::NotLeader)
    }

    async fn with_majority<T>(&self, work: impl Future<Output = T>) -> Result<T, ProposeError> {
        let node = &self.0.node;
        // Boxed to keep the tasks of all connections small.
        let done = Box::pin(async {
            tokio::select! {
                biased;
                done = node.while_active(work) => done.ok_or(ProposeError::NotLeader),
                reason = node.failure.wait() => Err(ProposeError::Failed(reason.to_string())),
            }
        });
        done.await
    }

    /// Handles a message that another controller has sent with its [`Transport`], and returns the response.
    pub async fn receive(&self, message: Bytes) -> Bytes {
        let response = self.on_own_thread(|node| async move { node.receive(&message).await }).await;
        response.unwrap_or_else(|| peers::requests::response::<()>(Err("the controller is stopping")))
    }

    /// Makes a controller a voter. It must follow the log already.
    ///
    /// # Errors
    /// [`VoterError`].
    pub async fn add_voter(&self, id: BrokerId, directory: Uuid) -> Result<(), VoterError> {
        let added = self.on_own_thread(|node| async move { node.add_voter(id, directory).await });
        added.await.ok_or(VoterError::NotLeader)?
    }

    /// Removes a voter, which may be this node.
    ///
    /// # Errors
    /// [`VoterError`].
    pub async fn remove_voter(&self, id: BrokerId, directory: Uuid) -> Result<(), VoterError> {
        let removed = self.on_own_thread(|node| async move { node.remove_voter(id, directory).await });
        removed.await.ok_or(VoterError::NotLeader)?
    }

    /// Prepares a stop: if this node leads, another voter takes over without waiting for a timeout.
    pub async fn resign(&self) {
        self.0.node.role.is_stopping.store(true, Ordering::Relaxed);
        self.on_own_thread(|node| async move { node.transfer_leadership().await }).await;
    }

    /// Runs work to its end, on the thread that may block on the log. `None` if the quorum has stopped.
    async fn on_own_thread<W>(&self, work: impl FnOnce(Arc<Node>) -> W) -> Option<W::Output>
    where
        W: Future<Output: Send> + Send + 'static,
    {
        self.0.runtime.spawn(crate::runtime::in_process(work(self.0.node.clone()))).await.ok()
    }

    /// Reads committed batches for another node, which has the log up to `from`.
    ///
    /// # Panics
    /// The quorum is not that of a cluster ([`open_for_cluster`](Quorum::open_for_cluster)).
    pub fn fetch(&self, from: OffsetAndEpoch, bytes_max: usize) -> Fetched {
        let snapshot = self.snapshot_end();
        // As in Kafka, a new node loads the snapshot instead of the whole log.
        if from.offset == Offset::ZERO && snapshot.is_some() {
            return Fetched::Snapshot;
        }
        let committed = self.0.node.committed.as_ref().expect("only a controller's listener serves the log");
        match committed.fetch(from, bytes_max) {
            // The log no longer shows whether the node has metadata that a recovery has given up.
            Fetched::Snapshot => recovery::find_divergence(&self.0.node.peers.log.origin(), from)
                .map_or(Fetched::Snapshot, Fetched::Diverging),
            fetched => fetched,
        }
    }

    /// The end of the newest snapshot, if there is one.
    pub fn snapshot_end(&self) -> Option<OffsetAndEpoch> {
        // Later snapshots name the voters of this quorum instead of their successors.
        let is_served = |end: &OffsetAndEpoch| self.0.node.ending.get().is_none_or(|ending| end.offset < ending.offset);
        self.0.node.snapshots.end().filter(is_served)
    }

    /// Reads a part of the newest snapshot, and its size. `None` if the newest snapshot ends elsewhere. Blocks.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn read_snapshot(
        &self,
        end: OffsetAndEpoch,
        position: u64,
        bytes_max: usize,
    ) -> Result<Option<(Vec<u8>, u64)>, storage::Error> {
        self.0.node.snapshots.read_part(end, position, bytes_max)
    }

    /// How long it took to commit changes, since the start.
    pub fn commit_times(&self) -> Distribution {
        let mut times = Distribution::default();
        times.add(&self.0.commits);
        times
    }

    /// Waits until the quorum fails, and returns the reason. The broker must then stop.
    pub fn fatal(&self) -> impl Future<Output = Arc<str>> + Send + 'static {
        let failure = self.0.node.failure.clone();
        async move { failure.wait().await }
    }

    /// Stops openraft and waits for its thread. The second call does nothing.
    pub async fn shutdown(&self) {
        let Some((stop, ended)) = self.0.stop.lock().take() else { return };
        self.0.node.failure.expect_end();
        // If the thread has already ended, there is nothing to stop.
        let _ = stop.send(());
        if !ended.await {
            crate::runtime::logging::error!("the thread of the metadata quorum panicked during shutdown");
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Dropping `stop` stops the thread, without waiting for it.
        self.node.failure.expect_end();
    }
}
