//! A group of the classic protocol: members join a generation, and their leader assigns partitions.
//!
//! ```text
//!          join              all joined, or timeout         the leader's assignment
//!  Empty ───────► PreparingRebalance ───────► CompletingRebalance ───────────────► Stable
//!    ▲                  │  ▲ ▲                        │ join, leave, timeout           │
//!    └─ no members left ┘  │ └────────────────────────┘                                │
//!                          └─────────────────────────────────── join, leave, timeout ──┘
//! ```
//!
//! Invariants:
//! * There is no I/O and no clock. An operation gets the time in a [`ClassicGroupContext`], where it also leaves its replies and at most
//!   one record.
//! * The log stores stable and empty groups. A rebalance changes only memory, until [`ClassicGroup::apply`] gets the record of the new
//!   assignment, as at replay.
//! * [`ClassicGroup::due`] is never later than the first deadline. Heartbeats move deadlines but not `due`.
//!
//! Called by [`Groups`](super::shard::Groups), one operation at a time.
//!
//! Source: `ClassicGroup`, and the classic part of `GroupMetadataManager`.

mod completion;
mod join;
mod leave;
mod member;
mod message;
mod protocols;
mod rebalance;
mod record;
mod sync;
#[cfg(test)]
mod tests;

pub use leave::LeavingMember;
pub use message::{Claim, JoinReply, JoinRequest, JoinedMember, Protocol, SyncReply, SyncRequest};

pub use completion::ClassicGroupCompletion;
pub use message::{PendingReply, ReplySender};
pub use record::{StoredGroup, StoredMember};

use crate::GroupError;
use crate::config::GroupsConfig;
use crate::group::history::Departure;
use crate::runtime::shard::Now;
use crate::types::{Generation, GroupId, MemberId, TimestampMs};
use bytes::Bytes;
use indexmap::IndexMap;
use member::Member;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The protocol type of consumers.
pub(super) const CONSUMERS: &str = "consumer";

/// The input of an operation on a classic group, and its output.
pub struct ClassicGroupContext<'a> {
    pub now: Now,
    pub config: &'a GroupsConfig,
    /// Replies to waiting requests, including the current one.
    pub replies: &'a mut Vec<PendingReply>,
    /// The record to append at the end of the operation, and what follows.
    pub append: Option<(StoredGroup, ClassicGroupCompletion)>,
    /// The members that the operation has removed against their will, in a group of any kind.
    pub removed: Vec<(MemberId, Departure)>,
}

impl ClassicGroupContext<'_> {
    fn reply_to_join(&mut self, sender: ReplySender<JoinReply>, reply: JoinReply) {
        self.replies.push(PendingReply::Join(sender, reply));
    }

    fn reply_to_sync(&mut self, sender: ReplySender<SyncReply>, reply: SyncReply) {
        self.replies.push(PendingReply::Sync(sender, reply));
    }
}

/// The state of a classic group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GroupState {
    /// The group has no members. It may have offsets.
    Empty,
    /// Members must join again.
    PreparingRebalance,
    /// Members have joined and wait for the leader's assignment.
    CompletingRebalance,
    /// Each member has its assignment.
    Stable,
}

impl GroupState {
    /// All states.
    pub const ALL: [GroupState; 4] =
        [GroupState::Empty, GroupState::PreparingRebalance, GroupState::CompletingRebalance, GroupState::Stable];

    /// Kafka's name of the state.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
        }
    }
}

/// The time in which members may join.
#[derive(Clone, Copy, Debug)]
enum JoinPhase {
    /// The first members of a group wait for others. Each new member extends the phase by `delay`, at most by `remaining` in total.
    Initial { ends_at: Instant, delay: Duration, remaining: Duration },
    /// Members that have not joined again by then are removed.
    Rebalance { ends_at: Instant },
}

impl JoinPhase {
    fn ends_at(&self) -> Instant {
        match self {
            JoinPhase::Initial { ends_at, .. } | JoinPhase::Rebalance { ends_at } => *ends_at,
        }
    }
}

#[derive(Debug)]
pub struct ClassicGroup {
    id: GroupId,
    state: GroupState,
    state_since: TimestampMs,
    generation: Generation,
    protocol_type: Option<Arc<str>>,
    protocol: Option<Arc<str>>,
    leader: Option<MemberId>,
    /// In the order in which they joined.
    members: IndexMap<MemberId, Member>,
    /// The ids of static members by instance id.
    static_members: HashMap<Arc<str>, MemberId>,
    /// Ids that were given to new members which have not joined with them yet (KIP-394), and when they expire.
    pending_members: HashMap<MemberId, Instant>,
    /// Members that have not sent SyncGroup in this generation.
    pending_syncs: HashSet<MemberId>,
    /// The topics that members subscribe to; `None` if they cannot be determined.
    topics: Option<HashSet<String>>,
    join_phase: Option<JoinPhase>,
    /// Whether a member has joined since the current initial phase began.
    has_newcomers: bool,
    /// When members that have not sent SyncGroup are removed.
    sync_ends_at: Option<Instant>,
    due: Option<Instant>,
}

impl ClassicGroup {
    pub fn new(id: GroupId, now: TimestampMs) -> ClassicGroup {
        ClassicGroup {
            id,
            state: GroupState::Empty,
            state_since: now,
            generation: Generation(0),
            protocol_type: None,
            protocol: None,
            leader: None,
            members: IndexMap::new(),
            static_members: HashMap::new(),
            pending_members: HashMap::new(),
            pending_syncs: HashSet::new(),
            topics: None,
            join_phase: None,
            has_newcomers: false,
            sync_ends_at: None,
            due: None,
        }
    }

    /// Applies a record. The sessions of members that are only in the log begin now.
    pub fn apply(&mut self, stored: StoredGroup, now: Instant) {
        let protocol = stored.protocol.clone().unwrap_or_default();
        let mut known = std::mem::take(&mut self.members);
        for one in stored.members {
            let former = one.instance_id.as_ref().and_then(|instance| self.static_members.get(instance));
            let member = known.swap_remove(&one.id).or_else(|| known.swap_remove(former?));
            let member = match member {
                Some(mut member) => {
                    member.apply(one, &protocol, now);
                    member
                }
                None => Member::restored(one, &protocol, now),
            };
            self.members.insert(member.id.clone(), member);
        }
        let instance = |member: &Member| Some((member.instance_id.clone()?, member.id.clone()));
        self.static_members = self.members.values().filter_map(instance).collect();
        self.state = if self.members.is_empty() { GroupState::Empty } else { GroupState::Stable };
        self.state_since = stored.state_since;
        self.generation = stored.generation;
        self.protocol_type = stored.protocol_type;
        self.protocol = stored.protocol;
        self.leader = stored.leader;
        self.topics = self.subscribed_topics();
        let first_end = self.members.values().map(|member| member.expires_at).min();
        first_end.into_iter().for_each(|at| self.schedule(at));
    }

    /// Lets the sessions of all members begin now.
    pub(crate) fn restart_sessions(&mut self, now: Instant) {
        self.members.values_mut().for_each(|member| member.expires_at = now + member.session_timeout);
    }

    /// Ends an operation whose record has been appended, or could not be.
    pub fn complete(
        &mut self,
        completion: ClassicGroupCompletion,
        appended: Result<(), GroupError>,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        match completion {
            ClassicGroupCompletion::Empty => self.complete_empty(appended),
            ClassicGroupCompletion::Assignment => self.complete_assignment(appended, cx),
            ClassicGroupCompletion::StaticMember(returning) => self.complete_return(*returning, appended, cx),
        }
    }

    pub fn state(&self) -> GroupState {
        self.state
    }

    pub fn protocol_type(&self) -> Option<&str> {
        self.protocol_type.as_deref()
    }

    pub fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref()
    }

    /// The protocol for DescribeGroups, which shows none before the group is stable.
    pub(super) fn stable_protocol(&self) -> Option<&str> {
        self.protocol().filter(|_| self.state == GroupState::Stable)
    }

    /// When [`expire`](ClassicGroup::expire) must be called, at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    fn schedule(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    fn set_state(&mut self, state: GroupState, now: Now) {
        self.state = state;
        self.state_since = now.time;
    }

    fn is_leader(&self, id: &MemberId) -> bool {
        self.leader.as_ref() == Some(id)
    }

    fn renew_session(&mut self, id: &MemberId, now: Now) {
        if let Some(member) = self.members.get_mut(id) {
            let expires_at = now.instant + member.session_timeout;
            member.expires_at = expires_at;
            self.schedule(expires_at);
        }
    }

    /// Checks that a member exists and has not been fenced.
    fn check_member(&self, id: &MemberId, instance_id: Option<&Arc<str>>) -> Result<(), GroupError> {
        if let Some(instance_id) = instance_id {
            match self.static_members.get(instance_id) {
                None => return Err(GroupError::UnknownMember),
                Some(known) if known != id => return Err(GroupError::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(id) { Ok(()) } else { Err(GroupError::UnknownMember) }
    }

    fn check_claim(&self, claim: &Claim) -> Result<(), GroupError> {
        self.check_member(&claim.member_id, claim.instance_id.as_ref())?;
        if claim.generation == self.generation { Ok(()) } else { Err(GroupError::IllegalGeneration) }
    }

    /// Renews a member's session.
    pub(super) fn heartbeat(&mut self, claim: &Claim, now: Now) -> Result<(), GroupError> {
        self.check_claim(claim)?;
        self.renew_session(&claim.member_id, now);
        if self.state == GroupState::PreparingRebalance { Err(GroupError::RebalanceInProgress) } else { Ok(()) }
    }

    /// Checks whether a client may commit offsets. A commit of a member renews its session.
    pub(super) fn admit_commit(&mut self, claim: &Claim, now: Now) -> Result<(), GroupError> {
        // An administrator, or a consumer that assigns its partitions itself.
        if claim.generation.0 < 0 && self.state == GroupState::Empty {
            return Ok(());
        }
        if claim.generation.0 < 0 && !claim.member_id.is_some() && claim.instance_id.is_none() {
            return Err(GroupError::UnknownMember);
        }
        self.check_claim(claim)?;
        if self.state == GroupState::CompletingRebalance {
            return Err(GroupError::RebalanceInProgress);
        }
        self.renew_session(&claim.member_id, now);
        Ok(())
    }

    /// Checks whether a producer may commit offsets in its transaction. It need not name a member.
    pub(super) fn admit_commit_in_transaction(&self, claim: &Claim) -> Result<(), GroupError> {
        let is_anonymous = !claim.member_id.is_some() && claim.instance_id.is_none();
        if claim.generation.0 < 0 && (self.state == GroupState::Empty || is_anonymous) {
            return Ok(());
        }
        self.check_claim(claim)
    }

    /// Whether members subscribe to a topic. If the subscriptions of consumers cannot be read, they may subscribe to any.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        match &self.topics {
            Some(topics) => topics.contains(topic),
            None => self.protocol_type.as_deref() == Some(CONSUMERS),
        }
    }

    /// Checks whether OffsetDelete is allowed. Consumers may have members, which keep the offsets of their topics.
    pub(super) fn check_offsets_deletable(&self) -> Result<(), GroupError> {
        match self.state {
            GroupState::Empty => Ok(()),
            _ if self.protocol_type.as_deref() == Some(CONSUMERS) => Ok(()),
            _ => Err(GroupError::NotEmpty),
        }
    }

    /// The time from which the retention of an offset counts; `None` while offsets do not expire (KIP-211).
    pub fn unused_since(&self, committed_at: TimestampMs) -> Option<TimestampMs> {
        match (&self.protocol_type, self.state) {
            (None, _) => Some(committed_at),
            (Some(_), GroupState::Empty) if self.state_since != TimestampMs::NONE => Some(self.state_since),
            (Some(_), GroupState::Empty) => Some(committed_at),
            (Some(kind), GroupState::Stable) if &**kind == CONSUMERS && self.topics.is_some() => Some(committed_at),
            _ => None,
        }
    }

    /// Whether the group can be deleted once it has no offsets.
    pub(super) fn is_deletable(&self) -> bool {
        self.state == GroupState::Empty && self.pending_members.is_empty()
    }

    /// The group as the log stores it, with these assignments.
    fn stored(&self, assignment: impl Fn(&Member) -> Bytes) -> StoredGroup {
        let protocol = self.protocol.as_deref();
        StoredGroup {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_since: self.state_since,
            members: self.members.values().map(|member| member.stored(protocol, assignment(member))).collect(),
        }
    }

    /// The record of a new or empty group.
    pub(crate) fn empty_record(&self) -> StoredGroup {
        self.stored(|_| Bytes::new())
    }

    pub fn generation(&self) -> Generation {
        self.generation
    }

    /// The members and all their protocols, for the upgrade to a consumer group. New members, which have no id yet, join again.
    pub(super) fn members_to_upgrade(&self) -> Vec<(StoredMember, Vec<Protocol>)> {
        let protocol = |member: &Member| self.protocol.clone().or_else(|| Some(member.protocols.first()?.name.clone()));
        let known = self.members.values().filter(|member| !member.is_new);
        known
            .map(|member| {
                let stored = member.stored(protocol(member).as_deref(), member.assignment.clone());
                (stored, member.protocols.clone())
            })
            .collect()
    }

    /// Answers all waiting requests with `REBALANCE_IN_PROGRESS`.
    pub(super) fn interrupt_waiting_members(&mut self, cx: &mut ClassicGroupContext<'_>) {
        self.reply_to_syncs(cx, |_, _| SyncReply::refused(GroupError::RebalanceInProgress));
        for (id, member) in &mut self.members {
            if let Some(sender) = member.join.take() {
                cx.reply_to_join(sender, JoinReply::refused(GroupError::RebalanceInProgress, id.clone()));
            }
        }
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(super) fn described_members(&self) -> Vec<DescribedMember> {
        let protocol = self.stable_protocol();
        let describe = |member: &Member| DescribedMember {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout,
            metadata: member.metadata(protocol),
            assignment: if protocol.is_some() { member.assignment.clone() } else { Bytes::new() },
        };
        self.members.values().map(describe).collect()
    }
}

/// A group member as DescribeGroups shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    /// The member id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The time that the member may take for a rebalance.
    pub rebalance_timeout: Duration,
    /// The member's metadata for the group's protocol; empty unless the group is stable.
    pub metadata: Bytes,
    /// The member's assignment; empty unless the group is stable.
    pub assignment: Bytes,
}
