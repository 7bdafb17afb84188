//! Removal of members: those that leave, whose sessions end, or that do not revoke tasks in time.

use super::assignment::CurrentAssignment;
use super::message::{StreamsCompletion, StreamsGroupResult, StreamsHeartbeat, StreamsReply};
use super::record::{StreamsGroupMetadata, StreamsGroupRecord, member_tombstones};
use super::tasks::Tasks;
use super::{StreamsGroup, StreamsGroupContext};
use crate::group::error::DetailedGroupError;
use crate::group::history::Departure;
use crate::group::modern::{HeartbeatAction, TargetMetadata};
use crate::runtime::result::CoordinatorResult;
use crate::types::{MemberEpoch, MemberId, TimestampMs};
use klamm_base::runtime::logging::info;
use std::time::Duration;
use tokio::time::Instant;

impl StreamsGroup {
    /// Removes a member, or marks a static one as absent. That one keeps its tasks until it returns or its session ends.
    pub(super) fn leave(&self, request: &StreamsHeartbeat) -> Result<StreamsGroupResult, DetailedGroupError> {
        let id = &request.member_id;
        let current = &self.find(request)?.current;
        let (epoch, records) = if request.action == HeartbeatAction::LeaveForNow {
            info!(group = %self.id, member = %id, "static member left temporarily");
            let away = CurrentAssignment {
                epoch: MemberEpoch::AWAY,
                revoking: Tasks::default(),
                // The member that returns begins in the first epoch.
                since: current.assigned.active.iter().map(|task| (task.clone(), MemberEpoch::FIRST)).collect(),
                ..current.clone()
            };
            (MemberEpoch::AWAY, vec![StreamsGroupRecord::Current(id.clone(), Some(away))])
        } else {
            info!(group = %self.id, member = %id, "member left the group");
            (MemberEpoch::LEFT, self.removal(std::slice::from_ref(id)))
        };
        let reply = StreamsReply {
            epoch,
            interval: Duration::ZERO,
            statuses: Vec::new(),
            tasks: None,
            endpoints_epoch: 0,
            endpoints: None,
            missing_topics: Vec::new(),
        };
        let completion = StreamsCompletion { member: id.clone(), shuts_down: request.shuts_down, ..Default::default() };
        Ok(CoordinatorResult { records, reply, completion })
    }

    /// The records that remove expired members, none during a grace period. Adds them to `removed`.
    pub fn expire(
        &mut self,
        grace_ends_at: Option<Instant>,
        cx: &StreamsGroupContext<'_>,
        removed: &mut Vec<(MemberId, Departure)>,
    ) -> Vec<StreamsGroupRecord> {
        let now = cx.now.instant;
        let expired = self.expired_members(now, grace_ends_at, |member| {
            let expires_at = *member.expires_at.get_or_insert(now + cx.settings.session_timeout);
            member.revokes_by.map_or(expires_at, |revokes_by| revokes_by.min(expires_at))
        });
        for id in &expired {
            let has_timed_out = self.members[id].expires_at.is_some_and(|at| at <= now);
            let reason = if has_timed_out { "its session timed out" } else { "it did not revoke tasks in time" };
            info!(group = %self.id, member = %id, reason, "removed member");
            removed.push((
                id.clone(),
                if has_timed_out { Departure::SessionTimeout } else { Departure::RebalanceTimeout },
            ));
        }
        if expired.is_empty() { Vec::new() } else { self.removal(&expired) }
    }

    fn removal(&self, removed: &[MemberId]) -> Vec<StreamsGroupRecord> {
        let mut records: Vec<StreamsGroupRecord> = removed.iter().flat_map(member_tombstones).collect();
        let epoch = self.epoch.next();
        records.push(StreamsGroupRecord::Group(Some(StreamsGroupMetadata { epoch, ..self.variant.stored.clone() })));
        if removed.len() == self.members.len() {
            // Without members, the empty target assignment is complete.
            records.push(StreamsGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: TimestampMs(0) })));
        }
        records
    }
}
