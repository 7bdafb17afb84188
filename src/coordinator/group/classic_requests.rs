//! Requests of members with the classic protocol. If their group is a consumer group, `consumer_requests.rs` handles them.

use super::GroupContext;
use super::classic::{Claim, ClassicGroupContext, JoinReply, JoinRequest, LeavingMember, SyncReply, SyncRequest};
use super::completion::GroupResult;
use super::history::{Departure, Joiner};
use super::shard::Groups;
use crate::metadata::ClusterImage;
use crate::runtime::Done;
use crate::types::{GroupId, MemberId};
use crate::{GroupCoordinator, GroupError, Unavailable};
use tokio::sync::oneshot;

impl GroupCoordinator {
    /// Handles JoinGroup: adds a member, and waits for the others.
    pub async fn join(&self, group: &GroupId, request: JoinRequest) -> JoinReply {
        let (client_id, rebalance_timeout) = (request.client_id.clone(), request.rebalance_timeout);
        let is_new = request.member_id.as_str().is_empty();
        let reply = self.add_member(group, request).await;
        // Most new members first get their id, and then look like any other.
        if matches!(reply.error, None | Some(GroupError::MemberIdRequired)) {
            self.history.record_join(
                group,
                &reply.member_id,
                Joiner { client_id: &client_id, rebalance_timeout, is_new },
            );
        }
        reply
    }

    async fn add_member(&self, group: &GroupId, request: JoinRequest) -> JoinReply {
        let member_id = request.member_id.clone();
        let refused = |error| JoinReply::refused(error, member_id.clone());
        if group.as_str().is_empty() {
            return refused(GroupError::InvalidGroupId);
        }
        if !(self.config.session_timeout_min..=self.config.session_timeout_max).contains(&request.session_timeout) {
            return refused(GroupError::InvalidSessionTimeout);
        }
        self.wait_until_loaded(group).await;
        if let Some(reply) = self.join_consumer_group(group, &request).await {
            return reply;
        }
        let (sender, reply) = oneshot::channel();
        let created = self.create(group, &request.member_id);
        let image = self.images.load_full();
        match created.and_then(|()| self.start(group, &image, |shard, _, cx| shard.join(group, request, sender, cx))) {
            Ok(()) => self
                .runtime
                .wait_for_reply(group, reply)
                .await
                .unwrap_or_else(|| refused(GroupError::Unavailable(Unavailable::NotCoordinator))),
            Err(error) => refused(error),
        }
    }

    fn create(&self, group: &GroupId, member: &MemberId) -> Result<(), GroupError> {
        let slot = self.runtime.slot(group)?;
        self.runtime.update(&slot, Some(group), |shard, now| shard.create(group, member, now))?;
        Ok(())
    }

    /// Handles SyncGroup: waits for the leader's assignment, and returns the member's part.
    pub async fn sync(&self, group: &GroupId, request: SyncRequest) -> SyncReply {
        if group.as_str().is_empty() {
            return SyncReply::refused(GroupError::InvalidGroupId);
        }
        self.wait_until_loaded(group).await;
        let (sender, reply) = oneshot::channel();
        let image = self.images.load_full();
        match self.start(group, &image, |shard, _, cx| shard.sync(group, request, sender, &image, cx)) {
            Ok(()) => self
                .runtime
                .wait_for_reply(group, reply)
                .await
                .unwrap_or_else(|| SyncReply::refused(GroupError::Unavailable(Unavailable::NotCoordinator))),
            Err(error) => SyncReply::refused(error),
        }
    }

    /// Runs an operation that replies through a sender.
    pub(super) fn start(
        &self,
        group: &GroupId,
        image: &ClusterImage,
        decide: impl FnOnce(&mut Groups, &GroupContext<'_>, &mut ClassicGroupContext<'_>) -> GroupResult<()>,
    ) -> Result<(), GroupError> {
        let slot = self.runtime.slot(group)?;
        self.run(&slot, group, image, |shard, cx, classic_cx| Ok(decide(shard, cx, classic_cx)))?.value
    }

    /// Handles Heartbeat: renews a member's session.
    ///
    /// # Errors
    /// [`GroupError::RebalanceInProgress`]: the member must join again. Otherwise it is not in the group or generation.
    pub fn heartbeat(&self, group: &GroupId, claim: &Claim) -> Result<(), GroupError> {
        if group.as_str().is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        let slot = self.runtime.slot(group)?;
        let image = self.images.load();
        let broker = self.runtime.partitions().config();
        let heartbeat = self.runtime.run(&slot, Some(group), |shard, _, now| {
            shard.heartbeat(group, claim, &GroupContext { now, image: &image, config: &self.config, broker: &broker })
        });
        match heartbeat {
            Ok(Done { value, .. }) => value,
            // The session begins when the group has been loaded.
            Err(Unavailable::Loading) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Handles LeaveGroup: removes members. Returns an outcome for each.
    ///
    /// # Errors
    /// No member can leave now.
    pub async fn leave(
        &self,
        group: &GroupId,
        leavers: &[LeavingMember],
    ) -> Result<Vec<Result<(), GroupError>>, GroupError> {
        if group.as_str().is_empty() {
            return Err(GroupError::InvalidGroupId);
        }
        let image = self.images.load_full();
        let outcomes = match self.leave_consumer_group(group, leavers).await {
            Some(outcomes) => outcomes?,
            None => {
                self.update::<_, GroupError>(group, &image, |shard, _, cx| Ok(shard.leave(group, leavers, cx))).await?
            }
        };
        for (leaver, _) in leavers.iter().zip(&outcomes).filter(|(_, outcome)| outcome.is_ok()) {
            self.history.record_departure(group, &leaver.member_id, &Departure::Left(leaver.reason.clone()));
        }
        Ok(outcomes)
    }
}
