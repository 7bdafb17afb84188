//! This node as a member of the quorum, and its view of the leader.
//!
//! Invariants:
//! * a leader is active only after it has applied an entry of its own term, and with it everything that was committed before;
//! * it stays active only while a majority responds. Heartbeats of brokers are not in the log, so its successor would fence the brokers
//!   that still use it;
//! * a follower names a leader only while it receives messages from it.

use super::engine::{Ending, Engine, LogId, Membership, StoredMembership, Vote, Voter, node_id};
use super::peers::messages::Status;
use super::peers::network::Peers;
use super::store::committed_log::CommittedLog;
use super::store::state_machine::StateMachine;
use super::succession::PREDECESSOR;
use super::supervision::Failure;
use crate::metadata::Published;
use crate::runtime::Watched;
use crate::runtime::logging::info;
use crate::storage::MetadataSnapshots;
use crate::types::{BrokerId, LeaderEpoch, Offset};
use openraft::errors::RaftError;
use openraft::raft::{VoteRequest, VoteResponse};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

pub(super) type Raft = openraft::Raft<Engine, StateMachine>;

/// The active controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// Its node id.
    pub id: BrokerId,
    /// The epoch of its election.
    pub epoch: LeaderEpoch,
    /// Its directory and listeners.
    pub voter: Voter,
}

/// A controller with its progress. Only the leader has the progress of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumMember {
    /// Its node id.
    pub id: BrokerId,
    /// Its directory and listeners.
    pub voter: Voter,
    /// Whether it votes. Otherwise it is an observer, which only copies the log.
    pub is_voter: bool,
    /// Whether it has responded within the timeout of the quorum.
    pub is_responding: bool,
    /// The end of its log.
    pub log_end: Option<Offset>,
    /// The time since its last response.
    pub silent_for: Option<Duration>,
    /// The time since it last had all committed records.
    pub behind_for: Option<Duration>,
}

/// The running parts of a controller.
pub(super) struct Node {
    pub(super) id: u64,
    pub(super) voter: Voter,
    pub(super) raft: Raft,
    pub(super) peers: Arc<Peers>,
    pub(super) published: Arc<Published>,
    pub(super) ending: Arc<OnceLock<Ending>>,
    /// The log that brokers fetch; `None` for a single broker.
    pub(super) committed: Option<Arc<CommittedLog>>,
    pub(super) snapshots: Arc<MetadataSnapshots>,
    /// The size of the entries since the last snapshot, and its limit.
    pub(super) grown_bytes: Arc<AtomicU64>,
    pub(super) snapshot_bytes: u64,
    pub(super) failure: Failure,
    pub(super) role: Role,
}

/// The state of a node that is neither in openraft nor on disk.
#[derive(Default)]
pub(super) struct Role {
    pub(super) leader: watch::Sender<Option<Leader>>,
    /// Notifies the tasks of the quorum when `leader` or the members have changed. Unlike a watch, it wakes them in a fixed order.
    pub(super) changed: Notify,
    /// The vote of the last leader that has sent a message, and when it did.
    pub(super) followed: Mutex<Option<(Vote, Instant)>>,
    /// When the failure detector last reported that leader as lost. Its earlier messages do not count.
    pub(super) lost_at: Mutex<Option<Instant>>,
    /// When this node last won an election.
    pub(super) elected_at: Mutex<Option<Instant>>,
    /// Whether this process has seen a vote of this node for itself.
    pub(super) was_candidate: AtomicBool,
    /// The last term in which this node has given up its leadership.
    pub(super) resigned_term: AtomicU64,
    /// Whether the process is about to stop, so that it must not lead again.
    pub(super) is_stopping: AtomicBool,
    /// Whether the disk hangs, so that this node must not lead.
    pub(super) has_stuck_disk: AtomicBool,
    /// Whether a leader has sent entries that do not fit the committed ones.
    pub(super) was_contradicted: AtomicBool,
    /// Whether this node has had the role that it asks for.
    pub(super) has_joined: watch::Sender<bool>,
    /// Held during a change of the members.
    pub(super) changing_members: tokio::sync::Mutex<()>,
    /// Held from the check of a leader's entries until openraft has them.
    pub(super) appending: tokio::sync::Mutex<()>,
    /// The id and the received part of a snapshot.
    pub(super) snapshot: Mutex<(String, Vec<u8>)>,
}

/// Whether the voters that pass a test are a majority. During a change, there are two sets of voters, and each needs one.
pub(super) fn is_majority(members: &Membership, counts: impl Fn(u64) -> bool) -> bool {
    let sets = members.get_joint_config();
    !sets.is_empty() && sets.iter().all(|set| set.iter().filter(|id| counts(**id)).count() > set.len() / 2)
}

pub(super) fn is_voter(members: &Membership, id: u64) -> bool {
    members.get_joint_config().iter().any(|set| set.contains(&id))
}

impl Node {
    pub(super) fn vote(&self) -> Vote {
        self.raft.server_metrics().peek(|metrics| metrics.vote)
    }

    /// Asks openraft for the vote of this node, for a candidate whose log ends with `last`.
    ///
    /// openraft refuses during the lease of a leader, unless that leader has asked for the election. Here each election counts as asked
    /// for: the pre-vote protects a healthy leader, and no read relies on the lease.
    pub(super) async fn request_vote(
        &self,
        vote: Vote,
        last: Option<LogId>,
    ) -> Result<VoteResponse<Engine>, RaftError<Engine>> {
        let current = self.raft.with_raft_state(|state| *state.vote_ref()).await?;
        self.raft.vote(VoteRequest { vote, last_log_id: last, leadership_transfer_from: Some(current) }).await
    }

    /// The newest members in the log, committed or not.
    pub(super) fn members(&self) -> Arc<StoredMembership> {
        self.raft.server_metrics().peek(|metrics| metrics.membership_config.clone())
    }

    /// Whether this node is a voter. After the loss of a disk, the log may name an earlier directory with the same node id.
    pub(super) fn has_vote(&self, members: &Membership) -> bool {
        let is_this = |voter: &Voter| voter.directory_id == self.voter.directory_id;
        is_voter(members, self.id)
            && (members.get_node(&self.id).is_some_and(is_this) || self.is_only_member(members))
            && !self.was_alone_long_ago(members)
    }

    /// Whether the log names this node as the only voter because it is an incomplete copy, of which the rest adds the others.
    ///
    /// A node becomes the only voter as the leader, and no other one can lead before it has added them. So if it has since followed another
    /// leader, it has lost its log. The stored vote shows that after a restart too.
    fn was_alone_long_ago(&self, members: &Membership) -> bool {
        !self.role.was_candidate.load(Ordering::Relaxed)
            && is_majority(members, |id| id == self.id)
            && self.peers.settings.has_others(node_id(self.id))
            && self.vote().leader_id.voted_for.is_some_and(|id| id != self.id && id != PREDECESSOR)
    }

    /// Whether the log names no other node. Its directory id may then be outdated, if `meta.properties` was lost.
    fn is_only_member(&self, members: &Membership) -> bool {
        !self.peers.settings.has_others(node_id(self.id)) && members.nodes().all(|(id, _)| *id == self.id)
    }

    /// Whether this node needs no other one to commit.
    pub(super) fn is_only_voter(&self) -> bool {
        let members = self.members();
        self.has_vote(members.membership()) && is_majority(members.membership(), |id| id == self.id)
    }

    pub(super) fn has_won(&self, vote: Vote) -> bool {
        vote.committed && vote.leader_id.voted_for == Some(self.id)
    }

    pub(super) fn is_recent(&self, time: Option<Instant>) -> bool {
        time.is_some_and(|time| time.elapsed() < self.peers.settings.timeout)
    }

    /// Whether a member has lately responded to this node as its leader.
    pub(super) fn is_responding(&self, members: &Membership, id: u64) -> bool {
        let contact = |voter| self.peers.contact(voter, self.vote().leader_id.term);
        let responded_at = || members.get_node(&id).and_then(|voter| contact(voter).responded_at);
        id == self.id || responded_at().is_some_and(|time| time.elapsed() < self.peers.timeout(Some(id)))
    }

    pub(super) fn has_majority(&self, members: &Membership) -> bool {
        is_majority(members, |id| self.is_responding(members, id))
    }

    /// When the leader with this vote last sent a message.
    pub(super) fn followed_at(&self, vote: Vote) -> Option<Instant> {
        let lost_at = *self.role.lost_at.lock();
        self.role
            .followed
            .lock()
            .filter(|(followed, time)| *followed == vote && Some(*time) > lost_at)
            .map(|(_, time)| time)
    }

    /// Whether this node is in contact with the leader that has this vote.
    pub(super) fn follows(&self, vote: Vote) -> bool {
        self.followed_at(vote).is_some_and(|time| time.elapsed() < self.peers.timeout(vote.leader_id.voted_for))
    }

    /// The active controller at this moment.
    pub(super) fn leader(&self) -> Option<Leader> {
        let (vote, members) = (self.vote(), self.members());
        let (term, id) = (vote.leader_id.term, vote.leader_id.voted_for?);
        let epoch = LeaderEpoch(i32::try_from(term).ok()?);
        let is_active = if self.has_won(vote) {
            self.published.image().position.epoch == epoch
                && self.role.resigned_term.load(Ordering::Relaxed) < term
                && self.has_majority(members.membership())
        } else {
            self.follows(vote)
        };
        let member = members.membership().get_node(&id).filter(|_| is_active)?;
        let voter = self.peers.addresses.describe(members.membership(), id, member);
        (id == self.id || !voter.endpoints.is_empty()).then(|| Leader { id: node_id(id), epoch, voter })
    }

    pub(super) fn is_active(&self) -> bool {
        self.leader().is_some_and(|leader| leader.id == node_id(self.id))
    }

    /// Notifies the subscribers if the active controller has changed.
    pub(super) fn publish_leader(&self) {
        let leader = self.leader();
        if self.role.leader.current() == leader {
            return;
        }
        match &leader {
            _ if self.is_only_voter() || self.role.is_stopping.load(Ordering::Relaxed) => {}
            Some(Leader { id, epoch, .. }) => {
                info!(controller = %id, leader_epoch = %epoch, "found the active controller")
            }
            // It may have stopped on purpose. `joining` warns if no election follows.
            None => info!("no active controller; an election needs a majority of the controllers"),
        }
        self.role.leader.send_replace(leader);
        self.role.changed.notify_waiters();
    }

    /// Waits for a condition on the leader or the members.
    pub(super) async fn wait_until(&self, holds: impl Fn() -> bool) {
        loop {
            let changed = self.role.changed.notified();
            if holds() {
                return;
            }
            changed.await;
        }
    }

    /// Does work that needs a majority. `None` if this node ceases to be active before it is done.
    pub(super) async fn while_active<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.wait_until(|| !self.is_active()) => None,
        }
    }

    /// Starts a snapshot if the log has grown by too many bytes. openraft itself only counts entries.
    pub(super) async fn limit_log(&self) {
        if self.grown_bytes.load(Ordering::Relaxed) >= self.snapshot_bytes {
            // This has no effect while a snapshot is being written. A failure of openraft is reported elsewhere.
            let _ = self.raft.trigger().snapshot().await;
        }
    }

    pub(super) fn status(&self) -> Status {
        let log = self.peers.log.state();
        Status {
            cluster: self.peers.cluster_id.clone(),
            id: node_id(self.id),
            voter: self.voter.clone(),
            is_new: log.last.is_none() && log.vote.leader_id.term == 0 && !self.peers.settings.has_earlier_cluster,
            last: log.last.map(Into::into),
            has_leader: self.has_won(log.vote) || self.follows(log.vote),
            leader: self.leader().map(|leader| leader.voter.address()),
            origin: Some(self.peers.log.origin()),
            is_only_voter: self.is_only_voter(),
        }
    }

    pub(super) fn describe_members(&self) -> Vec<QuorumMember> {
        let (term, members) = (self.vote().leader_id.term, self.members());
        let describe = |(id, voter): (&u64, &Voter)| {
            let (contact, is_this) = (self.peers.contact(voter, term), *id == self.id);
            let since = |time: Option<Instant>| if is_this { Some(Duration::ZERO) } else { Some(time?.elapsed()) };
            QuorumMember {
                id: node_id(*id),
                voter: self.peers.addresses.describe(members.membership(), *id, voter),
                is_voter: is_voter(members.membership(), *id),
                is_responding: self.is_responding(members.membership(), *id),
                log_end: if is_this { Some(self.published.image().position.offset) } else { contact.log_end },
                silent_for: since(contact.responded_at),
                behind_for: since(contact.caught_up_at),
            }
        };
        members.nodes().map(describe).collect()
    }
}
