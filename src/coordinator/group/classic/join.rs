//! JoinGroup: new members, members that join again, and static members that return with a new id.

use super::completion::ReturningMember;
use super::member::Member;
use super::{
    ClassicGroup, ClassicGroupCompletion, ClassicGroupContext, GroupState, JoinReply, JoinRequest, JoinedMember,
    ReplySender, SyncReply,
};
use crate::GroupError;
use crate::group::history::Departure;
use crate::types::MemberId;
use klamm_base::runtime::logging::{debug, info};
use std::time::Duration;

/// How long a new member may wait for others. It has no id yet, so it cannot send heartbeats.
const NEW_MEMBER_WAIT_MAX: Duration = Duration::from_secs(5 * 60);

impl ClassicGroup {
    /// Adds a member. The reply is sent when all members have joined, or at once if there is no rebalance.
    pub fn join(&mut self, request: JoinRequest, sender: ReplySender<JoinReply>, cx: &mut ClassicGroupContext<'_>) {
        if !self.has_room_for(&request.member_id, cx.config.size_max as usize) {
            self.remove(&request.member_id);
            cx.reply_to_join(sender, JoinReply::refused(GroupError::MaxSizeReached, MemberId::default()));
        } else if !self.supports(&request) {
            cx.reply_to_join(sender, JoinReply::refused(GroupError::InconsistentProtocol, request.member_id));
        } else if request.member_id.is_some() {
            self.join_with_id(request, sender, cx);
        } else {
            self.join_without_id(request, sender, cx);
        }
    }

    /// Existing members may stay. If `group.max.size` has been lowered, a rebalance keeps the members that join again first.
    fn has_room_for(&self, id: &MemberId, size_max: usize) -> bool {
        let known = self.members.get(id);
        match self.state {
            GroupState::Empty => true,
            GroupState::PreparingRebalance => {
                known.is_some_and(|member| member.join.is_some()) || self.joined_count() < size_max
            }
            GroupState::CompletingRebalance | GroupState::Stable => known.is_some() || self.members.len() < size_max,
        }
    }

    fn join_without_id(
        &mut self,
        request: JoinRequest,
        sender: ReplySender<JoinReply>,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        let id = MemberId::random(request.instance_id.as_ref().unwrap_or(&request.client_id));
        let known = request.instance_id.as_ref().and_then(|instance| self.static_members.get(instance)).cloned();
        if let Some(former) = known {
            self.replace_static_member(&former, id, request, sender, cx);
        } else if request.instance_id.is_none() && request.takes_id_first {
            let expires_at = cx.now.instant + request.session_timeout;
            self.pending_members.insert(id.clone(), expires_at);
            self.schedule(expires_at);
            cx.reply_to_join(sender, JoinReply::refused(GroupError::MemberIdRequired, id));
        } else {
            self.add(id, request, sender, cx);
        }
    }

    fn join_with_id(&mut self, request: JoinRequest, sender: ReplySender<JoinReply>, cx: &mut ClassicGroupContext<'_>) {
        let id = request.member_id.clone();
        if self.pending_members.contains_key(&id) {
            return self.add(id, request, sender, cx);
        }
        if let Err(error) = self.check_member(&id, request.instance_id.as_ref()) {
            return cx.reply_to_join(sender, JoinReply::refused(error, id));
        }
        let is_unchanged = self.members[&id].protocols == request.protocols;
        match self.state {
            // The reply to the first request was lost.
            GroupState::CompletingRebalance if is_unchanged => {
                let members = if self.is_leader(&id) { self.joined_members() } else { Vec::new() };
                cx.reply_to_join(sender, JoinReply { members, ..self.joined(&id) });
            }
            // A leader also joins again when the partitions of its topics change, so its request starts a rebalance.
            GroupState::Stable if is_unchanged && !self.is_leader(&id) => cx.reply_to_join(sender, self.joined(&id)),
            GroupState::PreparingRebalance | GroupState::CompletingRebalance | GroupState::Stable => {
                let reason = request.reason.clone();
                self.members[&id].rejoin(request, sender);
                if !self.members[&id].is_new {
                    self.renew_session(&id, cx.now);
                }
                self.rebalance(&format!("{id} joins again: {}", reason.as_deref().unwrap_or("no reason given")), cx);
            }
            GroupState::Empty => cx.reply_to_join(sender, JoinReply::refused(GroupError::UnknownMember, id)),
        }
    }

    fn add(
        &mut self,
        id: MemberId,
        request: JoinRequest,
        sender: ReplySender<JoinReply>,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        let reason = request.reason.clone();
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
        }
        self.leader.get_or_insert_with(|| id.clone());
        self.pending_members.remove(&id);
        if let Some(instance_id) = &request.instance_id {
            self.static_members.insert(instance_id.clone(), id.clone());
        }
        let expires_at = cx.now.instant + NEW_MEMBER_WAIT_MAX;
        self.members.insert(id.clone(), Member::new(id.clone(), request, sender, expires_at));
        self.schedule(expires_at);
        self.has_newcomers = true;
        self.rebalance(&format!("{id} joins: {}", reason.as_deref().unwrap_or("no reason given")), cx);
    }

    /// Replaces a static member that has restarted and joins without its id. A request of the former id may still wait. If the group is
    /// stable and its protocol stays the same, there is no rebalance.
    fn replace_static_member(
        &mut self,
        former: &MemberId,
        id: MemberId,
        request: JoinRequest,
        sender: ReplySender<JoinReply>,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        let instance_id = request.instance_id.clone().expect("the member was found by its instance id");
        info!(group = %self.id, member = %id, previous_member = %former, instance = %instance_id, "static member returned");
        cx.removed.push((former.clone(), Departure::Restarted));
        let may_skip_assignment = request.may_skip_assignment;
        let expires_at = cx.now.instant + request.session_timeout;
        let mut member = Member::new(id.clone(), request, sender, expires_at);
        (member.is_new, member.assignment) = (false, self.members[former].assignment.clone());
        if self.state == GroupState::Stable && self.protocol == self.select_protocol_with(former, &member) {
            return self.replace_without_rebalance(former, member, may_skip_assignment, cx);
        }
        let at = self.members.get_index_of(former).expect("static members are members");
        let (_, mut old) = self.members.shift_remove_index(at).expect("the index was just found");
        if let Some(sender) = old.join.take() {
            cx.reply_to_join(sender, JoinReply::refused(GroupError::FencedInstanceId, former.clone()));
        }
        if let Some(sender) = old.sync.take() {
            cx.reply_to_sync(sender, SyncReply::refused(GroupError::FencedInstanceId));
        }
        self.pending_syncs.remove(former);
        self.members.shift_insert(at, id.clone(), member);
        self.static_members.insert(instance_id.clone(), id.clone());
        if self.is_leader(former) {
            self.leader = Some(id.clone());
        }
        self.schedule(expires_at);
        // Otherwise the leader might assign partitions to the former id.
        self.rebalance(&format!("static member {instance_id} joins again as {id}"), cx);
    }

    /// Stores the new id of a static member, which keeps its assignment. In a stable group no request waits.
    fn replace_without_rebalance(
        &mut self,
        former: &MemberId,
        member: Member,
        may_skip_assignment: bool,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        let mut stored = self.stored(|member| member.assignment.clone());
        let at = self.members.get_index_of(former).expect("static members are members");
        stored.members[at] = member.stored(self.protocol(), member.assignment.clone());
        if self.is_leader(former) {
            stored.leader = Some(member.id.clone());
        }
        let former = former.clone();
        let former_leader = self.leader.clone();
        let returning = Box::new(ReturningMember { former, former_leader, member, may_skip_assignment });
        cx.append = Some((stored, ClassicGroupCompletion::StaticMember(returning)));
    }

    pub(super) fn complete_return(
        &mut self,
        returning: ReturningMember,
        appended: Result<(), GroupError>,
        cx: &mut ClassicGroupContext<'_>,
    ) {
        let ReturningMember { former, former_leader, mut member, may_skip_assignment } = returning;
        let sender = member.join.take().expect("a returning member waits for its reply");
        if let Err(error) = appended {
            self.renew_session(&former, cx.now);
            return cx.reply_to_join(sender, JoinReply::refused(error, MemberId::default()));
        }
        self.pending_syncs.remove(&former);
        self.schedule(member.expires_at);
        let id = member.id.clone();
        self.members[&id] = member;
        let reply = if !may_skip_assignment {
            // An old client that becomes the leader would assign partitions, but the other members do not join again.
            JoinReply { leader: former_leader.unwrap_or_default(), ..self.joined(&id) }
        } else if self.is_leader(&id) {
            JoinReply { members: self.joined_members(), skip_assignment: true, ..self.joined(&id) }
        } else {
            self.joined(&id)
        };
        cx.reply_to_join(sender, reply);
    }

    /// The reply to a member that has joined, without the list of members for the leader.
    pub(super) fn joined(&self, id: &MemberId) -> JoinReply {
        JoinReply {
            error: None,
            member_id: id.clone(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            skip_assignment: false,
            members: Vec::new(),
        }
    }

    pub(super) fn joined_members(&self) -> Vec<JoinedMember> {
        let joined = |member: &Member| JoinedMember {
            id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            metadata: member.metadata(self.protocol.as_deref()),
        };
        self.members.values().map(joined).collect()
    }

    pub(super) fn joined_count(&self) -> usize {
        self.members.values().filter(|member| member.join.is_some()).count()
    }

    /// Removes a member, or an id that no member has joined with yet. Its waiting requests must have been answered.
    pub(super) fn remove(&mut self, id: &MemberId) {
        self.pending_members.remove(id);
        self.pending_syncs.remove(id);
        let Some(member) = self.members.shift_remove(id) else { return };
        if let Some(instance_id) = &member.instance_id {
            self.static_members.remove(instance_id);
        }
        if self.is_leader(id) {
            self.leader = self.members.keys().next().cloned();
        }
        debug!(group = %self.id, member = %id, "removed member");
    }

    /// Removes a member and answers its waiting requests with `UNKNOWN_MEMBER_ID`, so that it joins as a new one.
    pub(super) fn expel(&mut self, id: &MemberId, cx: &mut ClassicGroupContext<'_>) {
        let waiting = self.members.get_mut(id).map(|member| (member.join.take(), member.sync.take()));
        if let Some((join, sync)) = waiting {
            if let Some(sender) = join {
                cx.reply_to_join(sender, JoinReply::refused(GroupError::UnknownMember, MemberId::default()));
            }
            if let Some(sender) = sync {
                cx.reply_to_sync(sender, SyncReply::refused(GroupError::UnknownMember));
            }
        }
        self.remove(id);
    }
}
