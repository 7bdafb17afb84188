//! Rebalances: members join again, a generation begins, and members that are too late are removed.

use super::member::Member;
use super::{ClassicGroup, ClassicGroupCompletion, ClassicGroupContext, GroupState, JoinPhase, JoinReply, SyncReply};
use crate::GroupError;
use crate::group::history::Departure;
use crate::runtime::shard::Now;
use crate::types::{Generation, MemberId};
use bytes::Bytes;
use klamm_base::runtime::logging::{info, warn};
use std::time::Duration;
use tokio::time::Instant;

impl ClassicGroup {
    /// Starts a rebalance, or completes the current one if all members have joined.
    pub(super) fn rebalance(&mut self, reason: &str, cx: &mut ClassicGroupContext<'_>) {
        if self.state != GroupState::PreparingRebalance {
            return self.start_rebalance(reason, cx);
        }
        let is_initial = matches!(self.join_phase, Some(JoinPhase::Initial { .. }));
        if !is_initial && self.have_all_joined() {
            self.begin_generation(cx);
        }
    }

    fn start_rebalance(&mut self, reason: &str, cx: &mut ClassicGroupContext<'_>) {
        let was_empty = self.state == GroupState::Empty;
        self.prepare_rebalance(reason, cx);
        if was_empty {
            let delay = cx.config.initial_rebalance_delay;
            let remaining = self.rebalance_timeout().saturating_sub(delay);
            self.has_newcomers = false;
            let ends_at = cx.now.instant + delay;
            self.set_join_phase(JoinPhase::Initial { ends_at, delay, remaining });
        } else if self.have_all_joined() {
            self.begin_generation(cx);
        } else {
            self.await_members(cx.now);
        }
    }

    /// Starts a rebalance of a group none of whose members has joined again yet. Appends nothing, so completions may call it.
    pub(crate) fn request_rejoin(&mut self, reason: &str, cx: &mut ClassicGroupContext<'_>) {
        self.prepare_rebalance(reason, cx);
        self.await_members(cx.now);
    }

    fn prepare_rebalance(&mut self, reason: &str, cx: &mut ClassicGroupContext<'_>) {
        if self.state == GroupState::CompletingRebalance {
            self.clear_assignments(GroupError::RebalanceInProgress, cx);
        }
        self.pending_syncs.clear();
        self.sync_ends_at = None;
        self.set_state(GroupState::PreparingRebalance, cx.now);
        info!(group = %self.id, generation = %self.generation, reason, "started a rebalance");
    }

    fn await_members(&mut self, now: Now) {
        self.set_join_phase(JoinPhase::Rebalance { ends_at: now.instant + self.rebalance_timeout() });
    }

    fn set_join_phase(&mut self, phase: JoinPhase) {
        self.join_phase = Some(phase);
        self.schedule(phase.ends_at());
    }

    fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    fn have_all_joined(&self) -> bool {
        self.pending_members.is_empty() && self.members.values().all(|member| member.join.is_some())
    }

    /// Begins the first generation, or waits longer if a member has joined during the last delay.
    fn end_initial_phase(&mut self, delay: Duration, remaining: Duration, cx: &mut ClassicGroupContext<'_>) {
        if !self.has_newcomers || remaining.is_zero() {
            return self.begin_generation(cx);
        }
        self.has_newcomers = false;
        let next = cx.config.initial_rebalance_delay.min(remaining);
        let remaining = remaining.saturating_sub(delay);
        self.set_join_phase(JoinPhase::Initial { ends_at: cx.now.instant + next, delay: next, remaining });
    }

    /// Begins a generation with the members that have joined. Static members that have not joined stay until their sessions end.
    fn begin_generation(&mut self, cx: &mut ClassicGroupContext<'_>) {
        self.join_phase = None;
        let is_absent = |id: &MemberId| {
            let member = &self.members[id];
            // A new member that has disconnected will join with another id.
            let is_gone = member.join.is_none() || member.is_new && !member.is_waiting();
            is_gone && member.instance_id.is_none()
        };
        let absent: Vec<MemberId> = self.members.keys().filter(|id| is_absent(id)).cloned().collect();
        if !absent.is_empty() {
            info!(group = %self.id, members = absent.len(), "removed members that did not join in time");
            absent.iter().for_each(|id| self.remove(id));
            cx.removed.extend(absent.into_iter().map(|id| (id, Departure::RebalanceTimeout)));
        }
        if !self.members.is_empty() && !self.elect_leader() {
            // All members are static and absent. Wait until one joins or their sessions end.
            return self.await_members(cx.now);
        }
        self.generation = Generation(self.generation.0.wrapping_add(1));
        self.protocol = self.select_protocol();
        self.topics = self.subscribed_topics();
        self.pending_syncs.clear();
        if self.members.is_empty() {
            self.set_state(GroupState::Empty, cx.now);
            info!(group = %self.id, generation = %self.generation, "group is empty");
            cx.append = Some((self.empty_record(), ClassicGroupCompletion::Empty));
            return;
        }
        self.set_state(GroupState::CompletingRebalance, cx.now);
        info!(group = %self.id, generation = %self.generation, members = self.members.len(), "members joined a new generation");
        self.reply_to_joins(cx);
        let ends_at = cx.now.instant + self.rebalance_timeout();
        self.sync_ends_at = Some(ends_at);
        self.schedule(ends_at);
    }

    /// Sends all members the new generation, and the leader the list of members.
    fn reply_to_joins(&mut self, cx: &mut ClassicGroupContext<'_>) {
        let all = self.joined_members();
        let ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for id in ids {
            let member = &mut self.members[&id];
            // A member that disconnected while it waited may return until its current session ends.
            let is_disconnected = !member.is_new && member.join.is_some() && !member.is_waiting();
            member.is_new = false;
            if let Some(sender) = member.join.take() {
                let members = if self.is_leader(&id) { all.clone() } else { Vec::new() };
                cx.reply_to_join(sender, JoinReply { members, ..self.joined(&id) });
            }
            if !is_disconnected {
                self.renew_session(&id, cx.now);
            }
            self.pending_syncs.insert(id);
        }
    }

    pub(super) fn complete_empty(&self, appended: Result<(), GroupError>) {
        if let Err(error) = appended {
            // After a restart, the last generation is loaded and lasts until its sessions end.
            warn!(group = %self.id, %error, "could not write the metadata of an empty group");
        }
    }

    /// Makes sure that the leader has joined and is connected. Returns false if no member is.
    fn elect_leader(&mut self) -> bool {
        let is_present = |id: &MemberId| self.members.get(id).is_some_and(Member::is_waiting);
        if !self.leader.as_ref().is_some_and(is_present) {
            let Some(next) = self.members.keys().find(|id| is_present(id)).cloned() else { return false };
            self.leader = Some(next);
        }
        true
    }

    /// Clears all assignments and answers waiting SyncGroup requests with `error`.
    pub(super) fn clear_assignments(&mut self, error: GroupError, cx: &mut ClassicGroupContext<'_>) {
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
        }
        self.reply_to_syncs(cx, |_, _| SyncReply::refused(error));
    }

    /// Answers all waiting SyncGroup requests, and renews the sessions of their members.
    pub(super) fn reply_to_syncs(
        &mut self,
        cx: &mut ClassicGroupContext<'_>,
        reply: impl Fn(&ClassicGroup, &MemberId) -> SyncReply,
    ) {
        let waiting: Vec<MemberId> =
            self.members.values().filter(|member| member.sync.is_some()).map(|member| member.id.clone()).collect();
        for id in waiting {
            let sender = self.members[&id].sync.take().expect("only waiting members were selected");
            cx.reply_to_sync(sender, reply(self, &id));
            self.renew_session(&id, cx.now);
        }
    }

    /// Removes members whose sessions have ended and continues the rebalance. During a grace period no member is removed.
    pub fn expire(&mut self, grace_ends_at: Option<Instant>, cx: &mut ClassicGroupContext<'_>) {
        let now = cx.now.instant;
        self.renew_waiting(cx.now);
        if let Some(JoinPhase::Initial { ends_at, delay, remaining }) = self.join_phase
            && ends_at <= now
        {
            self.end_initial_phase(delay, remaining, cx);
        }
        if grace_ends_at.is_none() {
            self.remove_late_members(cx);
        }
        self.due = self.first_deadline(grace_ends_at).map(|at| at.max(now));
    }

    /// Renews the sessions of members with a waiting request.
    fn renew_waiting(&mut self, now: Now) {
        let is_present =
            |member: &&mut Member| member.expires_at <= now.instant && !member.is_new && member.is_waiting();
        self.members.values_mut().filter(is_present).for_each(|member| {
            member.expires_at = now.instant + member.session_timeout;
        });
    }

    fn remove_late_members(&mut self, cx: &mut ClassicGroupContext<'_>) {
        let now = cx.now.instant;
        self.expire_sessions(cx);
        if let Some(JoinPhase::Rebalance { ends_at }) = self.join_phase
            && ends_at <= now
        {
            self.begin_generation(cx);
        }
        if self.sync_ends_at.is_some_and(|at| at <= now) {
            self.sync_ends_at = None;
            self.expire_pending_syncs(cx);
        }
    }

    fn expire_sessions(&mut self, cx: &mut ClassicGroupContext<'_>) {
        let now = cx.now.instant;
        let before = self.pending_members.len();
        self.pending_members.retain(|_, expires_at| *expires_at > now);
        let mut has_changed = self.pending_members.len() < before;
        let is_over = |id: &MemberId| self.members[id].expires_at <= now;
        let expired: Vec<MemberId> = self.members.keys().filter(|id| is_over(id)).cloned().collect();
        for id in expired {
            if !self.members.contains_key(&id) {
                continue;
            }
            info!(group = %self.id, member = %id, "session timed out; removed the member");
            self.expel(&id, cx);
            cx.removed.push((id.clone(), Departure::SessionTimeout));
            has_changed = true;
            if self.state != GroupState::PreparingRebalance {
                self.rebalance(&format!("the session of {id} timed out"), cx);
            }
        }
        if has_changed && self.state == GroupState::PreparingRebalance && self.have_all_joined() {
            self.begin_generation(cx);
        }
    }

    fn expire_pending_syncs(&mut self, cx: &mut ClassicGroupContext<'_>) {
        if self.pending_syncs.is_empty() {
            return;
        }
        let absent: Vec<MemberId> = self.pending_syncs.drain().collect();
        info!(group = %self.id, members = absent.len(), "removed members that did not send SyncGroup in time");
        absent.iter().for_each(|id| self.expel(id, cx));
        cx.removed.extend(absent.into_iter().map(|id| (id, Departure::RebalanceTimeout)));
        self.rebalance("members did not send SyncGroup in time", cx);
    }

    /// The first time at which a member may have to be removed.
    fn first_removal(&self) -> Option<Instant> {
        let rebalance = self.join_phase.and_then(|phase| match phase {
            JoinPhase::Initial { .. } => None,
            JoinPhase::Rebalance { ends_at } => Some(ends_at),
        });
        let members = self.members.values().map(|member| member.expires_at);
        let waits = rebalance.into_iter().chain(self.sync_ends_at);
        waits.chain(members).chain(self.pending_members.values().copied()).min()
    }

    fn first_deadline(&self, grace_ends_at: Option<Instant>) -> Option<Instant> {
        let initial = self.join_phase.and_then(|phase| match phase {
            JoinPhase::Initial { ends_at, .. } => Some(ends_at),
            JoinPhase::Rebalance { .. } => None,
        });
        let removal = self.first_removal().map(|at| grace_ends_at.map_or(at, |end| at.max(end)));
        initial.into_iter().chain(removal).min()
    }
}
