//! Members with the classic protocol in a consumer group, while its clients are upgraded one by one.
//!
//! The coordinator assigns partitions, so these members need not wait for others. Member epochs are their generations. A member that must
//! revoke partitions or gets new ones receives `REBALANCE_IN_PROGRESS`, and joins again.
//!
//! Source: `GroupMetadataManager`, `classicGroupJoinToConsumerGroup` and the methods after it.

use super::assignment::MemberState;
use super::completion::ConsumerGroupResult;
use super::member::ConsumerMember;
use super::record::ClassicMember;
use super::{ConsumerGroup, ConsumerGroupContext, HeartbeatRequest};
use crate::group::classic::{
    CONSUMERS, Claim, JoinReply, JoinRequest, LeavingMember, Protocol, SyncReply, SyncRequest,
};
use crate::group::consumer_protocol::{assignment, partitions_by_id, read_subscription};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::HeartbeatAction;
use crate::metadata::ClusterImage;
use crate::runtime::result::CoordinatorResult;
use crate::types::{Generation, MemberEpoch, MemberId};
use bytes::Bytes;
use klamm_base::runtime::logging::info;

impl ConsumerGroup {
    /// Adds or updates a member that sends JoinGroup.
    ///
    /// # Errors
    /// The member is not in the group.
    pub(crate) fn join_classic(
        &self,
        request: &JoinRequest,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<ConsumerGroupResult<JoinReply>, DetailedGroupError> {
        if !self.supports(&request.protocol_type, &request.protocols) {
            return Err(GroupError::InconsistentProtocol.into());
        }
        let Some(first) = request.protocols.first() else { return Err(GroupError::InconsistentProtocol.into()) };
        let subscription = read_subscription(&first.metadata)
            .map_err(|_| DetailedGroupError::from(GroupError::InconsistentProtocol))?;
        let heartbeat = HeartbeatRequest {
            member_id: request.member_id.clone(),
            action: HeartbeatAction::Join,
            instance: request.instance_id.clone(),
            rack: subscription.rack,
            rebalance_timeout: Some(request.rebalance_timeout),
            topics: Some(subscription.topics),
            expression: Some("".into()),
            assignor: None,
            owned: Some(partitions_by_id(&subscription.owned, cx.image)),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
        };
        if request.member_id.is_some()
            && let Some(instance) = &request.instance_id
        {
            self.find(&request.member_id, Some(instance))?;
        }
        let classic = ClassicMember { session_timeout: request.session_timeout, protocols: request.protocols.clone() };
        let from = self.find_joining(&heartbeat, Some(&classic), cx)?;
        info!(group = %self.id, member = %from.id, "member joined with the classic protocol");
        let epoch =
            from.known.filter(|_| from.former.is_none()).map_or(MemberEpoch::FIRST, |known| known.current.epoch);
        let CoordinatorResult { records, reply, completion } =
            self.update_member(&heartbeat, epoch, from, Some(classic), cx)?;
        let reply = JoinReply {
            error: None,
            member_id: reply.member_id,
            generation: Generation(reply.epoch.0),
            protocol_type: Some(CONSUMERS.into()),
            protocol: Some(first.name.clone()),
            leader: MemberId::default(),
            skip_assignment: false,
            members: Vec::new(),
        };
        Ok(CoordinatorResult { records, reply, completion })
    }

    /// Whether a client has a protocol in common with all classic members.
    fn supports(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        let classic = self.members.values().filter_map(ConsumerMember::classic);
        let is_common = |name: &str| classic.clone().all(|classic| classic.metadata_of(name).is_some());
        protocol_type == CONSUMERS && protocols.iter().any(|protocol| is_common(&protocol.name))
    }

    /// The classic member that sends a request, if it is in its current epoch.
    fn find_classic(&self, claim: &Claim) -> Result<(&ConsumerMember, &ClassicMember), GroupError> {
        let member = self.find(&claim.member_id, claim.instance_id.as_ref()).map_err(|detailed| detailed.error)?;
        let classic = member.classic().ok_or(GroupError::UnknownMember)?;
        if claim.generation.0 != member.current.epoch.0 {
            return Err(GroupError::IllegalGeneration);
        }
        Ok((member, classic))
    }

    /// Returns the current assignment of a classic member. If there is a newer target, the next heartbeat asks the member to join again.
    /// Kafka already asks in this response, so its members read nothing while others keep joining and leaving.
    ///
    /// # Errors
    /// The member is unknown, fenced, in another epoch, or uses another protocol.
    pub(crate) fn sync_classic(&self, request: &SyncRequest, image: &ClusterImage) -> Result<SyncReply, GroupError> {
        let (member, classic) = self.find_classic(&request.member)?;
        let Some(protocol) = classic.protocols.first() else { return Err(GroupError::InconsistentProtocol) };
        let differs = |theirs: &Option<String>, ours: &str| theirs.as_deref().is_some_and(|theirs| theirs != ours);
        if differs(&request.protocol_type, CONSUMERS) || differs(&request.protocol, &protocol.name) {
            return Err(GroupError::InconsistentProtocol);
        }
        let assignment = self.classic_assignment(member, &protocol.metadata, image);
        Ok(SyncReply {
            error: None,
            protocol_type: Some(CONSUMERS.into()),
            protocol: Some(protocol.name.clone()),
            assignment,
        })
    }

    /// The current assignment of a member in the format of classic consumers.
    pub(super) fn classic_assignment(&self, member: &ConsumerMember, metadata: &[u8], image: &ClusterImage) -> Bytes {
        let partitions = member.current.assigned.iter();
        let named = partitions.filter_map(|(topic, partitions)| {
            let partitions = partitions.keys().map(|index| index.0).collect();
            Some((image.topic_by_id(*topic)?.name.as_str(), partitions))
        });
        assignment(metadata, named.collect::<Vec<_>>().into_iter())
    }

    /// Renews the session of a classic member.
    ///
    /// # Errors
    /// [`GroupError::RebalanceInProgress`]: the member must join again. Otherwise it is unknown, fenced, or in another epoch.
    pub(crate) fn heartbeat_classic(&mut self, claim: &Claim, cx: &ConsumerGroupContext<'_>) -> Result<(), GroupError> {
        let (member, classic) = self.find_classic(claim)?;
        let is_free = |topic, index| !self.variant.readers.contains_key(&(topic, index));
        let must_join = match member.current.state {
            _ if member.current.epoch < self.target.epoch || self.may_assign(cx) => true,
            MemberState::Stable => false,
            MemberState::Revoking | MemberState::Unknown => true,
            MemberState::Waiting => member
                .target
                .iter()
                .flat_map(|target| target.iter())
                .any(|(topic, all)| all.iter().any(|index| is_free(*topic, *index))),
        };
        let expires_at = cx.now.instant + classic.session_timeout;
        let rebalance_timeout = member.subscription.as_ref().map(|subscription| subscription.rebalance_timeout);
        let joins_by = cx.now.instant + rebalance_timeout.unwrap_or_default();
        let Some(member) = self.members.get_mut(&claim.member_id) else { return Err(GroupError::UnknownMember) };
        member.expires_at = Some(expires_at);
        if must_join {
            member.revokes_by.get_or_insert(joins_by);
        }
        self.schedule(expires_at.min(joins_by));
        if must_join { Err(GroupError::RebalanceInProgress) } else { Ok(()) }
    }

    /// The ids of the members that leave. An administrator can remove members of either protocol, and names static ones by instance id.
    pub(crate) fn find_leavers(&self, leavers: &[LeavingMember]) -> Vec<Result<MemberId, GroupError>> {
        let find = |leaver: &LeavingMember| {
            let known = leaver.instance_id.as_ref().filter(|_| !leaver.member_id.is_some());
            let id = match known {
                Some(instance) => self.variant.static_members.get(instance).ok_or(GroupError::UnknownMember)?,
                None => &leaver.member_id,
            };
            self.find(id, leaver.instance_id.as_ref()).map(|_| id.clone()).map_err(|detailed| detailed.error)
        };
        leavers.iter().map(find).collect()
    }
}
