//! Requests to consumer groups (KIP-848), also of members with the classic protocol.
//!
//! Invariant: regular expressions are resolved without a lock, before the heartbeat that needs them.

use super::GroupContext;
use super::classic::{ClassicGroupContext, JoinReply, JoinRequest, LeavingMember};
use super::consumer::{ConsumerGroupContext, DescribedConsumerGroup, HeartbeatRequest};
use super::expressions::resolve;
use super::modern::HeartbeatReply;
use super::shard::Groups;
use crate::config::MigrationPolicy;
use crate::types::{GroupId, MemberEpoch, MemberId};
use crate::{DetailedGroupError, GroupCoordinator, GroupError};
use klamm_base::runtime::logging::info;

impl GroupCoordinator {
    /// Handles a ConsumerGroupHeartbeat. `may_see` says which topics the client may describe.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub async fn consumer_group_heartbeat(
        &self,
        group: &GroupId,
        request: HeartbeatRequest,
        may_see: impl Fn(&str) -> bool,
    ) -> Result<HeartbeatReply, DetailedGroupError> {
        self.wait_until_loaded(group).await;
        let image = self.images.load_full();
        let expression = request.expression.as_ref();
        let unresolved = self.read(group, |shard, _| shard.unresolved(group, expression, &image))?;
        let resolved = if unresolved.is_empty() {
            Vec::new()
        } else {
            let now = self.runtime.clock().now();
            let resolved = self.match_names(|| resolve(unresolved, &image, may_see, now)).await;
            resolved.inspect_err(|error| {
                info!(%group, member = %request.member_id, client_id = %request.client_id, %error,
                    "refused a subscription; correct its expression");
            })?
        };
        let decide = |shard: &mut Groups, cx: &GroupContext<'_>, classic_cx: &mut ClassicGroupContext<'_>| {
            let consumer_cx = ConsumerGroupContext { resolved: &resolved, ..cx.consumer(group) };
            shard.consumer_group_heartbeat(group, &request, &consumer_cx, classic_cx)
        };
        let reply = self.update(group, &image, decide).await;
        if let Ok(reply) = &reply {
            self.history.record_heartbeat(
                group,
                &reply.member_id,
                request.action,
                (&request.client_id, request.rebalance_timeout),
            );
        }
        reply.map_err(|detailed| DetailedGroupError { error: self.unknown_group(detailed.error), ..detailed })
    }

    /// Matches topic names with the regular expressions of one client at a time. Other tasks continue on another thread.
    pub async fn match_names<T>(&self, work: impl FnOnce() -> T) -> T {
        self.matching.take().await.run_blocking(work)
    }

    /// Handles JoinGroup if the group is a consumer group with members; otherwise returns `None`.
    pub(super) async fn join_consumer_group(&self, group: &GroupId, request: &JoinRequest) -> Option<JoinReply> {
        if !self.has_consumer_group_members(group) {
            return None;
        }
        if self.config.consumer.migration == MigrationPolicy::Disabled {
            info!(%group, client_id = %request.client_id,
                "refused a classic member in a consumer group; set group.protocol=consumer, or change group.consumer.migration.policy");
            return Some(JoinReply::refused(GroupError::InconsistentProtocol, request.member_id.clone()));
        }
        if request.takes_id_first && request.instance_id.is_none() && !request.member_id.is_some() {
            return Some(JoinReply::refused(GroupError::MemberIdRequired, MemberId::random(&request.client_id)));
        }
        let image = self.images.load_full();
        let decide = |shard: &mut Groups, cx: &GroupContext<'_>, _: &mut ClassicGroupContext<'_>| {
            shard.join_consumer_group(group, request, &cx.consumer(group))
        };
        let joined: Result<JoinReply, DetailedGroupError> = self.update(group, &image, decide).await;
        Some(joined.unwrap_or_else(|detailed| JoinReply::refused(detailed.error, request.member_id.clone())))
    }

    fn has_consumer_group_members(&self, group: &GroupId) -> bool {
        let has = self.read(group, |shard, _| shard.consumer_group(group).is_some_and(|group| !group.is_empty()));
        has.unwrap_or(false)
    }

    /// Handles LeaveGroup if the group is a consumer group with members; otherwise returns `None`.
    pub(super) async fn leave_consumer_group(
        &self,
        group: &GroupId,
        leavers: &[LeavingMember],
    ) -> Option<Result<Vec<Result<(), GroupError>>, GroupError>> {
        if !self.has_consumer_group_members(group) {
            return None;
        }
        let image = self.images.load_full();
        let decide = |shard: &mut Groups, cx: &GroupContext<'_>, _: &mut ClassicGroupContext<'_>| {
            shard.leave_consumer_group(group, leavers, &cx.consumer(group))
        };
        let left: Result<_, DetailedGroupError> = self.update(group, &image, decide).await;
        Some(left.map_err(|detailed| detailed.error))
    }

    /// Describes a consumer group; `None` if there is none with this id.
    ///
    /// # Errors
    /// This broker is not the coordinator, or is loading the group.
    pub fn describe_consumer_group(&self, group: &GroupId) -> Result<Option<DescribedConsumerGroup>, GroupError> {
        let assignors = &self.config.consumer.assignors;
        self.read(group, |shard, _| shard.consumer_group(group).map(|found| found.describe(assignors)))
    }

    /// Checks whether a client that says it is a member of this epoch may fetch the group's offsets.
    ///
    /// # Errors
    /// The client is not a member, or is in another epoch.
    pub async fn admit_fetch(&self, group: &GroupId, member: &MemberId, epoch: MemberEpoch) -> Result<(), GroupError> {
        self.wait_until_loaded(group).await;
        self.read(group, |shard, _| shard.admit_fetch(group, member, epoch))?
    }
}
