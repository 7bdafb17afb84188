//! SyncGroup (key 14), versions 0–5.
//!
//! Gives each member its part of the leader's assignment, as soon as the leader has sent it.
//!
//! Versions:
//! * 3: static members (KIP-345)
//! * 5: the member states the protocol of the group
//!
//! Source: `KafkaApis.handleSyncGroupRequest`.

use super::conversions::{claim, text};
use crate::api::errors::group_error;
use crate::api::{Call, Services};
use crate::coordinator::SyncRequest;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, MemberId};
use crate::wire::ErrorCode;
use bytes::Bytes;
use kafka_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

/// The first version that requires the protocol type and name.
const VERSION_PROTOCOL: i16 = 5;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: SyncGroupRequest) -> SyncGroupResponse {
    let group = GroupId::from(request.group_id.as_str());
    if call.version >= VERSION_PROTOCOL && (request.protocol_type.is_none() || request.protocol_name.is_none()) {
        return SyncGroupResponse::default().with_error_code(ErrorCode::InconsistentGroupProtocol.code());
    }
    if let Err(code) = call.authorize(Operation::Read, Resource::Group(group.as_str())) {
        return SyncGroupResponse::default().with_error_code(code.code());
    }
    let assignments = request.assignments.iter().map(|given| {
        let member = MemberId::from(given.member_id.as_str());
        (member, Bytes::copy_from_slice(&given.assignment))
    });
    let wanted = SyncRequest {
        member: claim(&request.member_id, &request.group_instance_id, request.generation_id),
        protocol_type: request.protocol_type.as_ref().map(|text| text.as_str().to_owned()),
        protocol: request.protocol_name.as_ref().map(|text| text.as_str().to_owned()),
        assignments: assignments.collect(),
    };
    drop(request);
    let reply = services.groups.sync(&group, wanted).await;
    SyncGroupResponse::default()
        .with_error_code(reply.error.map_or(0, |error| group_error(error).code()))
        .with_protocol_type(reply.protocol_type.as_deref().map(text))
        .with_protocol_name(reply.protocol.as_deref().map(text))
        .with_assignment(reply.assignment)
}
