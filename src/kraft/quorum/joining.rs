//! A controller finds its cluster: it founds one with the other initial voters, or asks the leader to add it.
//!
//! Invariants:
//! * only the initial voter with the lowest id founds a cluster, and only after *all* others have reported an empty log. Nodes that have
//!   lost their disks therefore never found a second one. A single initial voter first asks its bootstrap servers, and may
//!   have to [wait for all of them](super::PeerSettings::awaits_bootstrap);
//! * a process asks for a vote only until it has had one, so that a running voter can be removed.

use super::engine::{Voter, node_id};
use super::node::Node;
use super::peers::discovery::{NO_FOUNDER, SILENT_BOOTSTRAP, Waiting, ask_all, check_node_id};
use super::peers::messages::{Joined, Request, Status};
use super::settings::FailureKind;
use crate::runtime::logging::{info, warn};
use crate::runtime::{Clock, Watched};
use crate::storage::LogOrigin;
use crate::types::BrokerId;
use futures_util::StreamExt;
use std::collections::BTreeMap;
use tokio::time::sleep;

impl Node {
    /// Joins the quorum, and again whenever no leader sends the log: this node may have been removed. Also joins again if the
    /// log lacks its address.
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
                self.wait_until(|| self.must_join()).await;
                sleep(settings.timeout).await;
                if self.must_join() {
                    break;
                }
            }
        }
    }

    fn must_join(&self) -> bool {
        !self.is_only_voter()
            && (self.leader().is_none() || self.peers.addresses.has_moved(self.members().membership()))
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
        let wants_vote = settings.joins_as_voter && !self.role.has_joined.current();
        let stored = self.members().membership().get_node(&self.id).map(|stored| stored.directory_id);
        let was_member = Some(stored == Some(self.voter.directory_id));
        let request =
            Request::Join { id: node_id(self.id), voter: self.voter.clone(), wants_vote, has_log, was_member };
        match self.peers.send_to::<Joined>(&leader, &self.peers.header(request), &[]).await {
            Ok(joined) => joined == Joined::Voter || !wants_vote,
            Err(error) => {
                waiting.report(format!("could not join through {leader}: {error}"));
                false
            }
        }
    }

    /// Asks all known controllers for the address of the leader. Founds the cluster if they show that it is new.
    async fn find_leader(&self, waiting: &mut Waiting) -> Option<String> {
        let (settings, members) = (&self.peers.settings, self.members());
        let own = node_id(self.id);
        let others = members.nodes().map(|(id, _)| *id).filter(|id| *id != self.id);
        let known = others.flat_map(|id| self.peers.addresses.candidates(id));
        let mut responses = ask_all(settings, settings.other_addresses(own).cloned().chain(known).collect());
        let (mut new, mut has_cluster) = (BTreeMap::new(), false);
        let mut is_any_silent = false;
        while let Some((address, response)) = responses.next().await {
            let status = match response {
                Ok(status) => status,
                Err(failure) => {
                    is_any_silent |= failure.kind != FailureKind::WithoutCluster;
                    waiting.report(failure.reason);
                    continue;
                }
            };
            check_node_id(settings, &address, &status, waiting);
            has_cluster |= !status.is_new;
            if status.cluster != self.peers.cluster_id {
                settings.disconnect(&address);
                self.report_other_cluster(&status, waiting);
                continue;
            }
            // This node must also get to the leader of its own cluster.
            if self.peers.namesakes.was_just_at(&status.voter.address()) {
                continue;
            }
            self.record_address(address, &status);
            match status {
                Status { leader: Some(leader), .. } => return Some(leader),
                Status { id, voter, is_new: true, .. } => drop(new.insert(id, voter)),
                Status { .. } => {}
            }
        }
        if !self.status().is_new {
            waiting.report_no_majority(settings);
        } else if has_cluster {
            waiting.report(
                "this node has no metadata yet, and needs an active controller. If the majority is lost, the log of a node \
                 with metadata names the next step"
                    .into(),
            );
        } else if settings.initial_voters.is_empty() {
            waiting.report(NO_FOUNDER.into());
        } else if settings.awaits_bootstrap && is_any_silent {
            waiting.report(SILENT_BOOTSTRAP.into());
        } else if let Err(missing) = self.found_cluster(new).await {
            waiting.report(format!(
                "this node has no metadata yet. It needs an active controller, or, in a new cluster, all initial voters; node \
                 {missing} has not reported an empty log"
            ));
        }
        None
    }

    /// Stores where a controller of this cluster was found, unless the log has another directory for its id.
    fn record_address(&self, address: String, status: &Status) {
        let (addresses, members) = (&self.peers.addresses, self.members());
        let is_member = |id: &u64| {
            let stored = members.membership().get_node(id);
            *id != self.id && stored.is_none_or(|stored| stored.directory_id == status.voter.directory_id)
        };
        let Some(id) = u64::try_from(status.id.0).ok().filter(is_member) else {
            // A name for several controllers may lead to another one next time.
            return self.peers.settings.disconnect(&address);
        };
        addresses.record_report(id, status.voter.clone());
        let is_candidate = addresses.candidates(id).contains(&address);
        addresses.prefer(id, if is_candidate { address } else { status.voter.address() });
    }

    fn report_other_cluster(&self, status: &Status, waiting: &mut Waiting) {
        let (Status { id, cluster, .. }, own) = (status, &self.peers.cluster_id);
        let problem = format!("controller {id} belongs to cluster {cluster}, but this node to cluster {own}");
        let is_founder = *id != node_id(self.id) && self.peers.settings.is_first_voter(*id);
        if self.status().is_new && (!status.is_new || is_founder) {
            let hint = "This node has no data yet, and joins that cluster at its next start. If CLUSTER_ID or `klamm format` has set \
                        its ID, correct that and delete its data directory first";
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
        if settings.transport.is_some() {
            let origin = LogOrigin { founded_at: Clock::system().now().0, recoveries: Vec::new() };
            if let Err(error) = self.peers.log.save_origin(&origin, 0).await {
                warn!(%error, "could not store when the cluster was founded");
            }
        }
        // A failure of openraft is reported elsewhere.
        let _ = self.raft.initialize(voters).await;
        Ok(())
    }
}
