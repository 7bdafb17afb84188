//! Removal of members: those that leave, whose sessions end, or that do not revoke partitions in time.

use super::assignment::{Assigned, CurrentAssignment};
use super::completion::{ConsumerGroupCompletion, ConsumerGroupResult, SessionRenewal};
use super::draft::Draft;
use super::record::{ConsumerGroupRecord, member_tombstones};
use super::{ConsumerGroup, ConsumerGroupContext, HeartbeatRequest};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::history::Departure;
use crate::group::modern::{GroupMetadata, HeartbeatReply, TargetMetadata, hash_topics};
use crate::runtime::result::CoordinatorResult;
use crate::types::{MemberEpoch, MemberId};
use klamm_base::runtime::logging::info;
use tokio::time::Instant;

impl ConsumerGroup {
    pub(super) fn leave(
        &self,
        request: &HeartbeatRequest,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<ConsumerGroupResult<HeartbeatReply>, DetailedGroupError> {
        let id = &request.member_id;
        self.find(id, request.instance.as_ref())?;
        info!(group = %self.id, member = %id, "member left the group");
        Ok(self.remove_members(std::slice::from_ref(id), HeartbeatReply::left(id, MemberEpoch::LEFT), cx))
    }

    /// Marks a static member as absent. It keeps its partitions until it returns or its session ends.
    pub(super) fn leave_for_now(
        &self,
        request: &HeartbeatRequest,
    ) -> Result<ConsumerGroupResult<HeartbeatReply>, DetailedGroupError> {
        let id = &request.member_id;
        let member = self.find(id, request.instance.as_ref())?;
        if request.instance.is_none() {
            return Err(GroupError::UnknownMember.into());
        }
        info!(group = %self.id, member = %id, "static member left temporarily");
        let epoch = MemberEpoch::AWAY;
        let away = CurrentAssignment { epoch, revoking: Assigned::new(), ..member.current.clone() };
        let has_changed = away != member.current;
        let record = has_changed.then(|| ConsumerGroupRecord::Current(id.clone(), Some(away)));
        Ok(CoordinatorResult {
            records: record.into_iter().collect(),
            reply: HeartbeatReply::left(id, epoch),
            completion: ConsumerGroupCompletion::Renewal(SessionRenewal::TemporaryLeave { member: id.clone() }),
        })
    }

    /// Removes members. If only members with the classic protocol are left, the group becomes a classic one.
    pub(crate) fn remove_members<T>(
        &self,
        removed: &[MemberId],
        reply: T,
        cx: &ConsumerGroupContext<'_>,
    ) -> ConsumerGroupResult<T> {
        if let Some(classic) = self.downgrade(removed, cx) {
            let records = self.members.keys().flat_map(member_tombstones).chain(self.tombstones()).collect();
            return CoordinatorResult { records, reply, completion: ConsumerGroupCompletion::Downgrade(classic) };
        }
        let records = if removed.is_empty() { Vec::new() } else { self.removal(removed, cx) };
        CoordinatorResult { records, reply, completion: ConsumerGroupCompletion::None }
    }

    pub(super) fn removal(&self, removed: &[MemberId], cx: &ConsumerGroupContext<'_>) -> Vec<ConsumerGroupRecord> {
        let mut records: Vec<ConsumerGroupRecord> = removed.iter().flat_map(member_tombstones).collect();
        let draft = Draft { group: self, changed: None, removed, resolved: &[] };
        records.extend(draft.unused_expressions());
        let topics_hash = hash_topics(&draft.topics(cx.image));
        let epoch = self.epoch.next();
        records.push(ConsumerGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash })));
        if self.members.keys().all(|known| removed.contains(known)) {
            // Without members, the empty target assignment is complete.
            records.push(ConsumerGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: cx.now.time })));
        }
        records
    }

    /// Returns the members that have expired. During a grace period, no member expires.
    pub fn expire(&mut self, cx: &ConsumerGroupContext<'_>, grace_ends_at: Option<Instant>) -> Vec<MemberId> {
        let now = cx.now.instant;
        let expired = self.expired_members(now, grace_ends_at, |member| {
            let session_timeout = member.session_timeout(&cx.times);
            let expires_at = *member.expires_at.get_or_insert(now + session_timeout);
            member.revokes_by.map_or(expires_at, |revokes_by| revokes_by.min(expires_at))
        });
        for id in &expired {
            let has_timed_out = self.departure(id, now) == Departure::SessionTimeout;
            let reason = if has_timed_out { "its session timed out" } else { "it did not revoke partitions in time" };
            info!(group = %self.id, member = %id, reason, "removed member");
        }
        expired
    }

    /// Why a member has expired.
    pub(crate) fn departure(&self, id: &MemberId, now: Instant) -> Departure {
        let has_timed_out = self.members[id].expires_at.is_some_and(|at| at <= now);
        if has_timed_out { Departure::SessionTimeout } else { Departure::RebalanceTimeout }
    }
}
