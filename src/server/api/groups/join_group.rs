//! JoinGroup (key 11), versions 0–9.
//!
//! The response waits until all members have joined.
//!
//! Versions:
//! * 1: separate rebalance timeout
//! * 4: a new member first gets its id (KIP-394)
//! * 5: static members (KIP-345)
//! * 7: protocol type
//! * 8: reasons (KIP-800)
//! * 9: the leader may keep the assignment (KIP-814)
//!
//! Source: `KafkaApis.handleJoinGroupRequest`.

use super::conversions::{owned, text};
use crate::api::errors::group_error;
use crate::api::topics::unknown_topics;
use crate::api::{Call, Services, milliseconds};
use crate::coordinator::{JoinReply, JoinRequest, Protocol};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, MemberId};
use bytes::Bytes;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::{JoinGroupRequest, JoinGroupResponse};

const VERSION_REBALANCE_TIMEOUT: i16 = 1;
const VERSION_MEMBER_ID_REQUIRED: i16 = 4;
/// The first version in which the protocol may be null.
const VERSION_NULLABLE_PROTOCOL: i16 = 7;
const VERSION_SKIP_ASSIGNMENT: i16 = 9;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: JoinGroupRequest) -> JoinGroupResponse {
    let group = GroupId::from(request.group_id.as_str());
    if let Err(code) = call.authorize(Operation::Read, Resource::Group(group.as_str())) {
        let protocol = (call.version < VERSION_NULLABLE_PROTOCOL).then(|| text(""));
        return JoinGroupResponse::default().with_error_code(code.code()).with_protocol_name(protocol);
    }
    unknown_topics::record_join(services, call, &group, &request);
    let wanted = wanted(call, &request);
    // The response may take minutes.
    drop(request);
    answer(call.version, services.groups.join(&group, wanted).await)
}

fn wanted(call: &Call<'_>, request: &JoinGroupRequest) -> JoinRequest {
    let rebalance_timeout_ms = match call.version {
        ..VERSION_REBALANCE_TIMEOUT => request.session_timeout_ms,
        _ => request.rebalance_timeout_ms,
    };
    let protocols = request.protocols.iter().map(|protocol| Protocol {
        name: protocol.name.as_str().into(),
        metadata: Bytes::copy_from_slice(&protocol.metadata),
    });
    JoinRequest {
        member_id: MemberId::from(request.member_id.as_str()),
        instance_id: owned(&request.group_instance_id),
        client_id: call.client_id.unwrap_or_default().into(),
        client_host: format!("/{}", call.client.peer.ip().to_canonical()).into(),
        rebalance_timeout: milliseconds(rebalance_timeout_ms),
        session_timeout: milliseconds(request.session_timeout_ms),
        protocol_type: request.protocol_type.as_str().into(),
        protocols: protocols.collect(),
        takes_id_first: call.version >= VERSION_MEMBER_ID_REQUIRED,
        may_skip_assignment: call.version >= VERSION_SKIP_ASSIGNMENT,
        reason: request.reason.as_ref().map(|reason| reason.as_str().to_owned()),
    }
}

fn answer(version: i16, reply: JoinReply) -> JoinGroupResponse {
    let members = reply.members.into_iter().map(|member| {
        JoinGroupResponseMember::default()
            .with_member_id(text(member.id.as_str()))
            .with_group_instance_id(member.instance_id.as_deref().map(text))
            .with_metadata(member.metadata)
    });
    let protocol = match reply.protocol.as_deref() {
        None if version < VERSION_NULLABLE_PROTOCOL => Some(""),
        protocol => protocol,
    };
    JoinGroupResponse::default()
        .with_error_code(reply.error.map_or(0, |error| group_error(error).code()))
        .with_generation_id(reply.generation.0)
        .with_protocol_type(reply.protocol_type.as_deref().map(text))
        .with_protocol_name(protocol.map(text))
        .with_leader(text(reply.leader.as_str()))
        .with_skip_assignment(reply.skip_assignment)
        .with_member_id(text(reply.member_id.as_str()))
        .with_members(members.collect())
}
