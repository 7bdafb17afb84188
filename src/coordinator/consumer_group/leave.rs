//! Removal of members: those that leave, whose sessions end, or that do not revoke partitions in time.

use super::assignment::CurrentAssignment;
use super::draft::{Draft, hash_of};
use super::record::{ConsumerGroupRecord, GroupMetadata, TargetMetadata, member_tombstones};
use super::{ConsumerGroup, ConsumerGroupContext, HeartbeatReply, HeartbeatRequest};
use crate::coordinator::completion::{GroupCompletion, GroupResult};
use crate::coordinator::error::{DetailedGroupError, GroupError};
use crate::coordinator::result::CoordinatorResult;
use crate::coordinator::schema::Record;
use crate::types::{MemberEpoch, MemberId};
use std::time::Duration;
use tokio::time::Instant;
use tracing::info;

/// How long to wait before the next attempt to remove members if the append failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl ConsumerGroup {
    pub(super) fn leave(
        &self,
        request: &HeartbeatRequest,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<GroupResult<HeartbeatReply>, DetailedGroupError> {
        let id = &request.member_id;
        self.find(id, request.instance.as_ref())?;
        info!(group = %self.id, member = %id, "member left the group");
        Ok(self.remove_members(std::slice::from_ref(id), left(id, MemberEpoch::LEFT), cx))
    }

    /// Marks a static member as absent. It keeps its partitions until it returns or its session ends.
    pub(super) fn leave_for_now(
        &self,
        request: &HeartbeatRequest,
    ) -> Result<GroupResult<HeartbeatReply>, DetailedGroupError> {
        let (id, instance) = (&request.member_id, request.instance.as_ref());
        let member = self.find(id, instance)?;
        if instance.is_none() {
            return Err(GroupError::UnknownMember.into());
        }
        info!(group = %self.id, member = %id, "static member left temporarily");
        let (epoch, revoking) = (MemberEpoch::AWAY, Default::default());
        let away = CurrentAssignment { epoch, revoking, ..member.current.clone() };
        let has_changed = away != member.current;
        let record = has_changed.then(|| ConsumerGroupRecord::Current(id.clone(), Some(away)));
        Ok(CoordinatorResult {
            records: Record::of_consumer_group(&self.id, record),
            reply: left(id, epoch),
            completion: GroupCompletion::TemporaryLeave { member: id.clone() },
        })
    }

    /// Removes members. If only members with the classic protocol are left, the group becomes a classic one.
    pub(in crate::coordinator) fn remove_members<T>(
        &self,
        removed: &[MemberId],
        reply: T,
        cx: &ConsumerGroupContext<'_>,
    ) -> GroupResult<T> {
        match self.downgrade(removed, cx) {
            Some(records) => CoordinatorResult { records, reply, completion: GroupCompletion::Downgrade },
            None if removed.is_empty() => {
                CoordinatorResult { records: Vec::new(), reply, completion: GroupCompletion::None }
            }
            None => CoordinatorResult {
                records: Record::of_consumer_group(&self.id, self.removal(removed, cx)),
                reply,
                completion: GroupCompletion::None,
            },
        }
    }

    pub(super) fn removal(&self, removed: &[MemberId], cx: &ConsumerGroupContext<'_>) -> Vec<ConsumerGroupRecord> {
        let mut records: Vec<ConsumerGroupRecord> = removed.iter().flat_map(member_tombstones).collect();
        let draft = Draft { group: self, changed: None, removed, resolved: &[] };
        records.extend(draft.unused_expressions());
        let topics_hash = hash_of(&draft.topics(cx.image));
        let epoch = self.epoch.next();
        records.push(ConsumerGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash })));
        if self.members.keys().all(|known| removed.contains(known)) {
            // Without members, the empty target assignment is complete.
            records.push(ConsumerGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: cx.now.time })));
        }
        records
    }

    /// Returns the members that must be removed, none during a grace period. Begins the sessions of members that were loaded from the log.
    pub(in crate::coordinator) fn expire(
        &mut self,
        cx: &ConsumerGroupContext<'_>,
        grace_ends_at: Option<Instant>,
    ) -> Vec<MemberId> {
        let now = cx.now.instant;
        for member in self.members.values_mut() {
            let session_timeout = member.session_timeout(&cx.times);
            member.expires_at.get_or_insert(now + session_timeout);
        }
        let mut removed = Vec::new();
        if grace_ends_at.is_none() {
            let is_over = |at: Option<Instant>| at.is_some_and(|at| at <= now);
            for (id, member) in &self.members {
                let reason = match () {
                    () if is_over(member.expires_at) => "its session timed out",
                    () if is_over(member.revokes_by) => "it did not revoke partitions in time",
                    () => continue,
                };
                info!(group = %self.id, member = %id, reason, "removed member");
                removed.push(id.clone());
            }
        }
        let deadlines = self
            .members
            .iter()
            .filter(|(id, _)| !removed.contains(id))
            .filter_map(|(_, member)| [member.expires_at, member.revokes_by].into_iter().flatten().min());
        self.due = deadlines.min().map(|at| at.max(grace_ends_at.unwrap_or(now)));
        if !removed.is_empty() {
            // The append may fail.
            self.schedule(now + RETRY_PAUSE);
        }
        removed
    }
}

fn left(id: &MemberId, epoch: MemberEpoch) -> HeartbeatReply {
    HeartbeatReply { member_id: id.clone(), epoch, interval: Duration::ZERO, assignment: None }
}
