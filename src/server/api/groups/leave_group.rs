//! LeaveGroup (key 13), versions 0–5.
//!
//! Removes members from a classic or consumer group at once, instead of at the end of their sessions.
//!
//! Versions:
//! * 3: several members, static ones by their instance ids, each with its own error (KIP-345)
//! * 5: reasons (KIP-800)
//!
//! Source: `KafkaApis.handleLeaveGroupRequest`, `LeaveGroupResponse`.

use super::conversions::{owned, text};
use crate::api::errors::group_error;
use crate::api::{Call, Services};
use crate::coordinator::LeavingMember;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, MemberId};
use crate::wire::ErrorCode;
use crate::wire::error::code_of;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};

const VERSION_SEVERAL_MEMBERS: i16 = 3;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: LeaveGroupRequest) -> LeaveGroupResponse {
    let group = GroupId::from(request.group_id.as_str());
    let leavers: Vec<LeavingMember> = match call.version {
        ..VERSION_SEVERAL_MEMBERS => {
            vec![LeavingMember { member_id: request.member_id.as_str().into(), instance_id: None, reason: None }]
        }
        _ => request.members.iter().map(leaver).collect(),
    };
    let left = match call.authorize(Operation::Read, Resource::Group(group.as_str())) {
        Ok(()) => services.groups.leave(&group, &leavers).await.map_err(group_error),
        Err(code) => Err(code),
    };
    let left: Vec<Result<(), ErrorCode>> = match left {
        Ok(left) => left.into_iter().map(|outcome| outcome.map_err(group_error)).collect(),
        Err(code) => return LeaveGroupResponse::default().with_error_code(code.code()),
    };
    if call.version < VERSION_SEVERAL_MEMBERS {
        return LeaveGroupResponse::default().with_error_code(left.first().map_or(0, code_of));
    }
    let members = leavers.iter().zip(&left).map(|(leaver, outcome)| {
        MemberResponse::default()
            .with_member_id(text(leaver.member_id.as_str()))
            .with_group_instance_id(leaver.instance_id.as_deref().map(text))
            .with_error_code(code_of(outcome))
    });
    LeaveGroupResponse::default().with_members(members.collect())
}

fn leaver(member: &kafka_protocol::messages::leave_group_request::MemberIdentity) -> LeavingMember {
    LeavingMember {
        member_id: MemberId::from(member.member_id.as_str()),
        instance_id: owned(&member.group_instance_id),
        reason: member.reason.as_ref().map(|reason| reason.as_str().to_owned()),
    }
}
