//! A controller finds its cluster: it founds one with the other initial voters, or asks the leader to add it.
//!
//! Invariants:
//! * only the initial voter with the lowest id founds a cluster, and only after *all* others have reported an empty log. Nodes that have
//!   lost their disks therefore never found a second one;
//! * a process asks for a vote only until it has had one, so that a running voter can be removed.

use super::engine::{Voter, node_id};
use super::messages::{Header, Joined, Request, Status};
use super::node::Node;
use super::settings::PeerSettings;
use crate::types::{BrokerId, ClusterId};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

/// Logs why a node is waiting, once for each reason. Short waits are normal when a cluster starts.
struct Waiting {
    quiet_until: Instant,
    logged: BTreeSet<String>,
}

impl Waiting {
    fn new(settings: &PeerSettings) -> Waiting {
        Waiting { quiet_until: Instant::now() + settings.timeout, logged: BTreeSet::new() }
    }

    fn report(&mut self, error: String) {
        if Instant::now() >= self.quiet_until && self.logged.insert(error.clone()) {
            warn!(error, "waiting for other controllers");
        }
    }
}

/// Asks the other controllers for the cluster ID, for a new data directory. `None`: this node has to choose one.
pub async fn find_cluster_id(id: BrokerId, settings: &PeerSettings) -> Option<ClusterId> {
    let mut waiting = Waiting::new(settings);
    loop {
        let mut responses = ask_all(settings, settings.other_addresses(id).cloned().collect());
        let mut found = None;
        while let Some(response) = responses.next().await {
            match response {
                Ok(status) if !status.is_new => return Some(status.cluster),
                Ok(status) => found = Some(status.cluster),
                Err(error) => waiting.report(error),
            }
        }
        if found.is_some() || settings.is_founder(id) {
            return found;
        }
        sleep(settings.retry_pause()).await;
    }
}

fn ask_all(
    settings: &PeerSettings,
    addresses: BTreeSet<String>,
) -> FuturesUnordered<impl Future<Output = Result<Status, String>>> {
    let ask = move |address: String| async move {
        settings.send(&address, &Header { cluster: None, directory: None, request: Request::Status }, &[]).await
    };
    addresses.into_iter().map(ask).collect()
}

impl Node {
    /// Joins the quorum, and again whenever no leader sends the log: this node may have been removed, or have another address.
    pub(super) async fn stay_joined(&self) {
        let settings = &self.peers.settings;
        loop {
            let mut waiting = Waiting::new(settings);
            while !self.is_only_voter() && !self.is_active() && !self.join(&mut waiting).await {
                let pause = if self.status().is_new { settings.retry_pause() } else { settings.heartbeat_interval() };
                let _ = tokio::time::timeout(pause, self.role.changed.notified()).await;
            }
            self.role.has_joined.send_replace(true);
            loop {
                self.wait_until(|| self.leader().is_none() && !self.is_only_voter()).await;
                sleep(settings.timeout).await;
                if self.leader().is_none() {
                    break;
                }
            }
        }
    }

    /// Returns whether this node has the role that it wants.
    async fn join(&self, waiting: &mut Waiting) -> bool {
        let settings = &self.peers.settings;
        let found = tokio::select! {
            biased;
            () = self.wait_until(|| self.leader().is_some()) => self.leader().map(|leader| leader.voter.address()),
            found = self.find_leader(waiting) => found,
        };
        let Some(leader) = found.filter(|_| !self.is_active()) else { return self.is_active() };
        let has_log = self.peers.log.state().last.is_some();
        let wants_vote = settings.joins_as_voter && !*self.role.has_joined.borrow();
        let request = Request::Join { id: node_id(self.id), voter: self.voter.clone(), wants_vote, has_log };
        let header = Header { cluster: Some(self.peers.cluster_id.clone()), directory: None, request };
        match settings.send::<Joined>(&leader, &header, &[]).await {
            Ok(joined) => joined == Joined::Voter || !wants_vote,
            Err(error) => {
                waiting.report(error);
                false
            }
        }
    }

    /// Asks all known controllers for the address of the leader. Founds the cluster if they show that it is new.
    async fn find_leader(&self, waiting: &mut Waiting) -> Option<String> {
        let (settings, members) = (&self.peers.settings, self.members());
        let known = members.nodes().filter(|(id, _)| **id != self.id).map(|(_, voter)| voter.address());
        let addresses = settings.other_addresses(node_id(self.id)).cloned().chain(known).collect();
        let (mut responses, mut new) = (ask_all(settings, addresses), BTreeMap::new());
        while let Some(response) = responses.next().await {
            match response {
                Ok(status) if status.cluster != self.peers.cluster_id => self.report_other_cluster(&status, waiting),
                Ok(Status { leader: Some(leader), .. }) => return Some(leader),
                Ok(Status { id, voter, is_new: true, .. }) => drop(new.insert(id, voter)),
                Ok(_) => {}
                Err(error) => waiting.report(error),
            }
        }
        if let Err(missing) = self.found_cluster(new).await {
            waiting.report(format!(
                "this node has no metadata yet. It needs an active controller, or, in a new cluster, all initial voters; node \
                 {missing} has not reported an empty log"
            ));
        }
        None
    }

    fn report_other_cluster(&self, status: &Status, waiting: &mut Waiting) {
        let (Status { id, cluster, .. }, own) = (status, &self.peers.cluster_id);
        let problem = format!("controller {id} belongs to cluster {cluster}, but this node to cluster {own}");
        if self.status().is_new && !status.is_new {
            let hint = "This node has no data yet: to join that cluster, delete its data directory and start it again";
            self.failure.report(format!("{problem}. {hint}"));
        } else {
            waiting.report(problem);
        }
    }

    /// Writes the first entry of the log, if this node is the founder. `new` are the other controllers without a log.
    ///
    /// # Errors
    /// An initial voter that is not among them.
    pub(super) async fn found_cluster(&self, mut new: BTreeMap<BrokerId, Voter>) -> Result<(), BrokerId> {
        let (settings, own) = (&self.peers.settings, node_id(self.id));
        if !settings.is_founder(own) || !self.status().is_new {
            return Ok(());
        }
        let mut voters = BTreeMap::from([(self.id, self.voter.clone())]);
        for id in settings.initial_voters.keys().filter(|id| **id != own) {
            voters.insert(u64::try_from(id.0).map_err(|_| *id)?, new.remove(id).ok_or(*id)?);
        }
        if voters.len() > 1 {
            info!(cluster_id = %self.peers.cluster_id, "all initial voters have started; founding the cluster");
        }
        // A failure of openraft is reported elsewhere.
        let _ = self.raft.initialize(voters).await;
        Ok(())
    }
}
