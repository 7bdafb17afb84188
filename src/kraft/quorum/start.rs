//! Starts and stops openraft and the tasks of the quorum.

use super::QuorumConfig;
use super::engine::{self, Retention, Voter};
use super::error::Error;
use super::node::{Node, Raft, Role};
use super::peers::addresses::Addresses;
use super::peers::messages::Sender;
use super::peers::namesakes::Namesakes;
use super::peers::network::Peers;
use super::settings::PeerSettings;
use super::store::files::open_files;
use super::store::json_log;
use super::supervision::Failure;
use crate::runtime::{Watched, timeout_at, with_awaited_syncs};
use futures_util::future::join4;
use openraft::rt::WatchReceiver;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// How long a single voter may take for its election and the replay of the log.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// A running node, and the runtime of its tasks.
pub(super) type Started = Result<(Arc<Node>, Handle), Error>;

/// Everything that a node starts with.
pub(super) struct Start {
    pub(super) path: PathBuf,
    pub(super) config: QuorumConfig,
    pub(super) retention: Retention,
    pub(super) peers: PeerSettings,
}

impl Start {
    /// Like [`run`](Start::run), on a runtime of its own. Blocks.
    pub(super) fn run_thread(self, started: oneshot::Sender<Started>, stopped: oneshot::Receiver<()>) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        if self.peers.transport.is_some() {
            runtime.enable_io();
        }
        match runtime.enable_time().build() {
            Ok(runtime) => with_awaited_syncs(|| runtime.block_on(self.run(started, stopped))),
            Err(error) => drop(started.send(Err(Error::Engine(error.to_string())))),
        }
    }

    /// Runs a node until it fails, or the sender of `stopped` is used or dropped.
    pub(super) async fn run(self, started: oneshot::Sender<Started>, stopped: oneshot::Receiver<()>) {
        let failure = Failure::new();
        let _lifeline = failure.lifeline("metadata quorum's thread");
        let node = match self.assemble(&failure).await {
            Ok(node) => Arc::new(node),
            Err(error) => return drop(started.send(Err(error))),
        };
        let running = async {
            if let Err(error) = lead_if_alone(&node).await {
                return drop(started.send(Err(error)));
            }
            let _ = started.send(Ok((node.clone(), Handle::current())));
            if self.peers.transport.is_some() {
                node.peers.log.wait_when_full(&failure);
            }
            tokio::select! {
                biased;
                _ = stopped => self.finish(&node),
                reason = end_of(&node.raft) => failure.report(reason),
            }
        };
        tokio::select! {
            biased;
            _ = join4(node.run_elections(), node.stay_joined(), node.maintain_members(), node.watch_for_later_recovery()) => {}
            () = running => {}
        }
        failure.expect_end();
        if let Err(error) = node.raft.try_shutdown().await {
            crate::runtime::logging::error!(%error, "the metadata quorum did not stop cleanly");
        }
    }

    async fn assemble(&self, failure: &Failure) -> Result<Node, Error> {
        let Start { path, config, retention, peers } = self;
        let id = config.voter_id()?;
        json_log::convert(path, config)?;
        let (machine, log, grown_bytes) = open_files(path, config, (*retention, peers), failure)?;
        let voter = Voter { directory_id: config.directory_id, endpoints: peers.endpoints.clone() };
        let peers = Arc::new(Peers {
            settings: peers.clone(),
            cluster_id: config.cluster_id.clone(),
            sender: Sender { id: config.node_id, voter: voter.clone() },
            addresses: Addresses::new(id, voter.clone(), peers.initial_voters.clone()),
            failure: failure.clone(),
            leaders: machine.leaders.clone(),
            log: log.handle(),
            contacts: Default::default(),
            slow_disks: Default::default(),
            namesakes: Namesakes::new(peers.timeout),
        });
        let published = machine.published.clone();
        let committed = machine.committed.clone();
        let snapshots = machine.snapshots.clone();
        let ending = machine.ending.clone();
        let raft = Raft::new(id, Arc::new(engine::settings(*retention)), peers.clone(), log, machine).await;
        let raft = raft.map_err(|error| Error::Engine(error.to_string()))?;
        peers.addresses.follow_members(raft.server_metrics());
        // After its first response, openraft has published the vote and the members.
        raft.is_initialized().await.map_err(|error| Error::Engine(error.to_string()))?;
        let (snapshot_bytes, failure, role) = (retention.snapshot_bytes, failure.clone(), Role::default());
        let node = Node {
            id,
            voter,
            raft,
            peers,
            published,
            ending,
            committed,
            snapshots,
            grown_bytes,
            snapshot_bytes,
            failure,
            role,
        };
        // Otherwise `stay_joined` asks the others first.
        if !self.peers.has_others(config.node_id) {
            let _ = node.found_cluster(BTreeMap::new()).await;
        }
        Ok(node)
    }

    fn finish(&self, node: &Node) {
        node.failure.expect_end();
        save_log_end(node);
        if let Err(error) = json_log::remove_converted(&self.path, &self.config) {
            crate::runtime::logging::warn!(%error, "could not remove the old files of the converted metadata log");
        }
    }
}

/// If this node is the only voter, waits until it is active.
async fn lead_if_alone(node: &Node) -> Result<(), Error> {
    let is_settled = || !node.is_only_voter() || (node.is_active() && node.due_change().is_none());
    let leading = async {
        node.wait_until(is_settled).await;
        drop(node.role.changing_members.lock().await);
    };
    tokio::select! {
        biased;
        reason = end_of(&node.raft) => return Err(Error::Engine(reason)),
        led = timeout_at(Instant::now() + START_DEADLINE, leading) => {
            led.map_err(|_| Error::Engine(format!("it did not lead within {} seconds", START_DEADLINE.as_secs())))?;
        }
    }
    save_log_end(node);
    Ok(())
}

fn save_log_end(node: &Node) {
    if let Err(error) = node.peers.log.save_log_end() {
        crate::runtime::logging::warn!(%error, "could not save the end of the metadata log; the next start cannot detect whether it is complete");
    }
}

/// Waits until openraft has ended, and returns the reason.
async fn end_of(raft: &Raft) -> String {
    // These change far less often than all metrics.
    let mut changes = raft.server_metrics();
    while changes.changed().await.is_ok() {}
    let ended = raft.metrics().current().running_state;
    ended.err().map_or_else(|| "openraft ended".into(), |reason| reason.to_string())
}
