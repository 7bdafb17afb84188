//! Heartbeat (key 12), versions 0–4.
//!
//! Extends the session of a member of a classic group, and reports a rebalance to it.
//!
//! Versions:
//! * 3: static members (KIP-345)
//!
//! Source: `KafkaApis.handleHeartbeatRequest`.

use super::conversions::claim;
use crate::api::errors::group_error;
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::GroupId;
use crate::wire::error::code_of;
use kafka_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

pub(crate) fn handle(services: &Services, call: &Call<'_>, request: HeartbeatRequest) -> HeartbeatResponse {
    let group = GroupId::from(request.group_id.as_str());
    let claim = claim(&request.member_id, &request.group_instance_id, request.generation_id);
    let outcome = call
        .authorize(Operation::Read, Resource::Group(group.as_str()))
        .and_then(|()| services.groups.heartbeat(&group, &claim).map_err(group_error));
    HeartbeatResponse::default().with_error_code(code_of(&outcome))
}
