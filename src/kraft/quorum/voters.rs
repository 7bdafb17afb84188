//! The leader changes the members of the quorum (KIP-853). A controller first copies the log as an observer, then becomes a voter.
//!
//! Invariants:
//! * a member is a node id with one log directory. A node with a new disk joins only after its old directory was removed;
//! * one change at a time, and only if a majority of the resulting voters responds;
//! * a leader never removes itself: its successor does;
//! * a new leader completes a change that its predecessor has left unfinished.

use super::engine::{JointStep, Membership, Voter, node_id};
use super::error::VoterError;
use super::node::{Node, is_voter};
use super::peers::messages::{Joined, Request};
use super::store::batches::void_proposal;
use crate::runtime::logging::info;
use crate::types::{BrokerId, TopicId};
use openraft::ChangeMembers;
use openraft::errors::{ClientWriteError, RaftError};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::MutexGuard;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

/// A silent observer is removed after this time, as in Kafka. It joins again when it returns.
const OBSERVER_EXPIRY: Duration = Duration::from_secs(300);

type Change = ChangeMembers<u64, Voter>;

impl Node {
    /// Handles the request of a controller to join. It repeats the request until it has the role that it wants.
    pub(super) async fn admit(&self, node: BrokerId, voter: Voter, wants_vote: bool) -> Result<Joined, VoterError> {
        let _changing = self.begin_change().await?;
        let (id, members) = (u64::try_from(node.0).map_err(|_| VoterError::NotFound(node))?, self.members());
        let members = members.membership();
        // The addresses from before a move must be gone before another member trusts its log.
        if self.peers.addresses.has_moved(members) {
            return Err(VoterError::Busy);
        }
        let known = members.get_node(&id);
        match known {
            Some(known) if known.directory_id == voter.directory_id => {}
            Some(_) => self.remove_lost_directory(members, id, wants_vote).await?,
            None => {
                self.check_new_id(node, voter.directory_id)?;
                self.peers.contacts.lock().remove(&voter.directory_id);
            }
        }
        self.peers.addresses.record_report(id, voter.clone());
        if known != Some(&voter) {
            self.peers.addresses.prefer(id, voter.address());
            self.commit(Change::SetNodes(BTreeMap::from([(id, voter.clone())]))).await?;
            info!(controller = %node, peer = voter.address(), "a controller follows the metadata log");
        }
        if is_voter(self.members().membership(), id) {
            return Ok(Joined::Voter);
        }
        if !wants_vote || !self.is_caught_up(&voter) {
            return Ok(Joined::Observer);
        }
        self.promote(id).await.map(|()| Joined::Voter)
    }

    /// Removes an observer that has returned with an empty log, as a node does that was only a broker in between.
    pub(super) async fn reset_observer(&self, node: BrokerId, voter: &Voter) -> Result<(), VoterError> {
        let _changing = self.begin_change().await?;
        let members = self.members();
        let has_acknowledged = self.peers.contact(voter, self.vote().leader_id.term).matched.is_some();
        match find(members.membership(), node, voter.directory_id) {
            Some((id, _)) if has_acknowledged && !is_voter(members.membership(), id) => {
                self.commit(Change::RemoveNodes(BTreeSet::from([id]))).await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Removes the member whose node has returned with another directory.
    async fn remove_lost_directory(&self, members: &Membership, id: u64, wants_vote: bool) -> Result<(), VoterError> {
        let elected_at = *self.role.elected_at.lock();
        if self.is_responding(members, id) || self.is_recent(elected_at) {
            return Err(VoterError::IdInUse(node_id(id)));
        }
        match (is_voter(members, id), wants_vote) {
            (true, true) => self.remove(members, id).await,
            (true, false) => Err(VoterError::OtherDirectory(node_id(id))),
            (false, _) => self.commit(Change::RemoveNodes(BTreeSet::from([id]))).await,
        }
    }

    /// A broker would stop if a controller took its id.
    fn check_new_id(&self, node: BrokerId, directory: Uuid) -> Result<(), VoterError> {
        match self.published.image().brokers.get(&node) {
            Some(broker) if !broker.fenced && !broker.log_dirs.contains(&directory) => Err(VoterError::IdInUse(node)),
            Some(_) | None => Ok(()),
        }
    }

    /// Makes an observer a voter.
    pub(super) async fn add_voter(&self, node: BrokerId, directory: Uuid) -> Result<(), VoterError> {
        let _changing = self.begin_change().await?;
        let members = self.members();
        if u64::try_from(node.0).is_ok_and(|id| is_voter(members.membership(), id)) {
            return Err(VoterError::Duplicate(node));
        }
        let found = find(members.membership(), node, directory).filter(|(_, voter)| self.is_caught_up(voter));
        let (id, voter) = found.ok_or(VoterError::NotCaughtUp(node))?;
        // A node that has just stopped still counts as caught up, and the new quorum may have no majority without it.
        let has_stored = |index| self.peers.contact(voter, self.vote().leader_id.term).matched >= Some(index);
        let probe = self.write_probe(has_stored, VoterError::NotCaughtUp(node));
        self.while_active(probe).await.ok_or(VoterError::NotLeader)??;
        self.promote(id).await
    }

    /// Removes a voter. If it is running, it continues as an observer.
    pub(super) async fn remove_voter(&self, node: BrokerId, directory: Uuid) -> Result<(), VoterError> {
        let _changing = self.begin_change().await?;
        let members = self.members();
        let (decided_on, members) = (members.log_id(), members.membership());
        let found = find(members, node, directory).filter(|(id, _)| is_voter(members, *id));
        let (id, _) = found.ok_or(VoterError::NotFound(node))?;
        self.while_active(self.confirm_removal(members, id)).await.ok_or(VoterError::NotLeader)??;
        if id != self.id {
            return self.remove(members, id).await;
        }
        self.transfer_leadership().await;
        let deadline = Instant::now() + self.peers.settings.timeout;
        // Brokers repeat the request at the new leader. After that, a retry from here could undo a later addition.
        let is_due = || Instant::now() < deadline && self.members().log_id() == decided_on;
        while let Some(leader) = self.leader().filter(|leader| leader.id != node && is_due()) {
            let request = Request::Leave { id: node, directory: TopicId(directory) };
            if self.peers.send::<()>((leader.id.0.unsigned_abs().into(), &leader.voter), request, &[]).await.is_ok() {
                return Ok(());
            }
            sleep(self.peers.settings.retry_pause()).await;
        }
        Err(VoterError::NotLeader)
    }

    /// Makes the changes that nobody requests, whenever this node leads.
    pub(super) async fn maintain_members(&self) {
        loop {
            let has_observers = || self.members().membership().non_write_voter_ids().next().is_some();
            self.wait_until(|| self.is_active() && (has_observers() || self.due_change().is_some())).await;
            if let Ok(_changing) = self.begin_change().await
                && let Some(change) = self.due_change()
                && self.commit(change).await.is_ok()
            {
                continue;
            }
            sleep(self.peers.settings.timeout).await;
        }
    }

    pub(super) fn due_change(&self) -> Option<Change> {
        let (term, members) = (self.vote().leader_id.term, self.members());
        // After a takeover, only a snapshot names the voters. Brokers that are caught up never load it.
        let is_unannounced = members.log_id().is_some_and(|id| id.index == 0 && id.leader_id.term > 0);
        let members = members.membership();
        if let [old, new] = &members.get_joint_config()[..] {
            return Some(Change::ReplaceAllVoters(if new.contains(&self.id) { new } else { old }.clone()));
        }
        // A single broker has no endpoints, and leaves those of a controller as they are.
        if !self.voter.endpoints.is_empty() && (is_unannounced || members.get_node(&self.id) != Some(&self.voter)) {
            return Some(Change::SetNodes(self.peers.addresses.relocated(members)));
        }
        let is_expired = |id: &u64| {
            let responded_at = members.get_node(id).and_then(|voter| self.peers.contact(voter, term).responded_at);
            responded_at.or(*self.role.elected_at.lock()).is_some_and(|time| time.elapsed() > OBSERVER_EXPIRY)
        };
        let is_unreachable = self.peers.settings.transport.is_none();
        let expired: BTreeSet<u64> =
            members.non_write_voter_ids().filter(|id| is_unreachable || is_expired(id)).collect();
        (!expired.is_empty()).then_some(Change::RemoveNodes(expired))
    }

    async fn begin_change(&self) -> Result<MutexGuard<'_, ()>, VoterError> {
        let changing = self.while_active(self.role.changing_members.lock()).await;
        changing.filter(|_| self.is_active()).ok_or(VoterError::NotLeader)
    }

    fn is_caught_up(&self, voter: &Voter) -> bool {
        self.is_recent(self.peers.contact(voter, self.vote().leader_id.term).caught_up_at)
    }

    async fn promote(&self, id: u64) -> Result<(), VoterError> {
        self.commit(Change::AddVoterIds(BTreeSet::from([id]))).await?;
        info!(controller = %node_id(id), "added a voter to the metadata quorum");
        Ok(())
    }

    fn check_removal(&self, members: &Membership, id: u64) -> Result<(), VoterError> {
        let remaining: Vec<u64> = members.voter_ids().filter(|other| *other != id).collect();
        match remaining.iter().filter(|other| self.is_responding(members, **other)).count() {
            _ if remaining.is_empty() => Err(VoterError::OnlyVoter(node_id(id))),
            responding if responding > remaining.len() / 2 => Ok(()),
            _ => Err(VoterError::NoMajority(node_id(id))),
        }
    }

    /// Waits until a majority of the other voters has stored a new entry. One that has just stopped, or whose disk hangs, still counts as
    /// responding, and the removal could be neither committed nor undone without it.
    async fn confirm_removal(&self, members: &Membership, id: u64) -> Result<(), VoterError> {
        let elected_at = *self.role.elected_at.lock();
        match self.check_removal(members, id) {
            // A new leader has not heard from all voters yet, for example when the former one is being removed.
            Err(VoterError::NoMajority(_)) if self.is_recent(elected_at) => {}
            checked => checked?,
        }
        self.write_probe(|index| self.has_majority_at(members, id, index), VoterError::NoMajority(node_id(id))).await
    }

    /// Writes an entry without effect, and waits until `is_stored` holds for its index.
    async fn write_probe(&self, is_stored: impl Fn(u64) -> bool, on_timeout: VoterError) -> Result<(), VoterError> {
        let written = self.raft.client_write(void_proposal()).await.map_err(|_| VoterError::NotLeader)?.log_id.index;
        let deadline = Instant::now() + self.peers.settings.timeout;
        while !is_stored(written) {
            if Instant::now() >= deadline {
                return Err(on_timeout);
            }
            sleep(self.peers.settings.retry_pause()).await;
        }
        Ok(())
    }

    fn has_majority_at(&self, members: &Membership, removed: u64, index: u64) -> bool {
        let term = self.vote().leader_id.term;
        let matched = |id: u64| members.get_node(&id).and_then(|voter| self.peers.contact(voter, term).matched);
        let remaining: Vec<u64> = members.voter_ids().filter(|id| *id != removed).collect();
        let stored = remaining.iter().filter(|id| **id == self.id || matched(**id) >= Some(index));
        stored.count() > remaining.len() / 2
    }

    async fn remove(&self, members: &Membership, id: u64) -> Result<(), VoterError> {
        self.check_removal(members, id)?;
        self.commit(Change::RemoveVoters(BTreeSet::from([id]))).await?;
        info!(controller = %node_id(id), "removed a voter from the metadata quorum");
        if self.is_responding(members, id) {
            return Ok(());
        }
        self.commit(Change::RemoveNodes(BTreeSet::from([id]))).await
    }

    pub(super) async fn commit(&self, change: Change) -> Result<(), VoterError> {
        const KEEPS_REMOVED_AS_OBSERVERS: bool = true;
        let step = || self.raft.change_membership(JointStep(change.clone()), KEEPS_REMOVED_AS_OBSERVERS);
        let steps = async {
            let first = step().await?;
            let is_joint = first.membership.as_ref().is_some_and(|members| members.get_joint_config().len() > 1);
            if is_joint { step().await } else { Ok(first) }
        };
        match self.while_active(steps).await {
            Some(Ok(_)) => Ok(()),
            Some(Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(_)))) => Err(VoterError::Busy),
            Some(Err(_)) | None => Err(VoterError::NotLeader),
        }
    }
}

fn find(members: &Membership, node: BrokerId, directory: Uuid) -> Option<(u64, &Voter)> {
    let id = u64::try_from(node.0).ok()?;
    Some((id, members.get_node(&id).filter(|voter| voter.directory_id == directory)?))
}
