//! DescribeGroups (key 15), versions 0–6.
//!
//! Returns the state and members of classic groups. Other groups, and unknown ones, are "Dead".
//!
//! Versions:
//! * 3: authorized operations
//! * 4: static members
//! * 6: GROUP_ID_NOT_FOUND for unknown groups and other types (KIP-1043)
//!
//! Source: `KafkaApis.handleDescribeGroupsRequest`, `GroupMetadataManager.describeGroups`.

use super::conversions::text;
use crate::api::errors::group_error;
use crate::api::names::limit_repeats;
use crate::api::{Call, Services};
use crate::coordinator::{DescribedMember, GroupKind};
use crate::security::{Operation, Resource};
use crate::types::GroupId;
use crate::wire::ErrorCode;
use kafka_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use kafka_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use kafka_protocol::protocol::StrBytes;

const VERSION_GROUP_ID_NOT_FOUND: i16 = 6;
/// The bit field of authorized operations if the request does not ask for them.
const OPERATIONS_NOT_REQUESTED: i32 = i32::MIN;

pub(crate) fn handle(services: &Services, call: &Call<'_>, request: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let mut groups = Vec::with_capacity(request.groups.len());
    for id in limit_repeats(request.groups, |id| Some(id.clone())) {
        let described = describe(services, call, id.as_str());
        let operations = match request.include_authorized_operations && described.error_code == 0 {
            true => call.authorized_operations(Resource::Group(id.as_str())),
            false => OPERATIONS_NOT_REQUESTED,
        };
        groups.push(described.with_group_id(id).with_authorized_operations(operations));
    }
    DescribeGroupsResponse::default().with_groups(groups)
}

fn describe(services: &Services, call: &Call<'_>, id: &str) -> DescribedGroup {
    let failed = |code: ErrorCode| DescribedGroup::default().with_error_code(code.code());
    if let Err(code) = call.authorize(Operation::Describe, Resource::Group(id)) {
        return failed(code);
    }
    match services.groups.describe(&GroupId::from(id)) {
        Ok(Some(group)) if group.kind == GroupKind::Classic => DescribedGroup::default()
            .with_group_state(StrBytes::from_static_str(group.state))
            .with_protocol_type(StrBytes::from_string(group.protocol_type))
            .with_protocol_data(StrBytes::from_string(group.protocol))
            .with_members(group.members.into_iter().map(member).collect()),
        Ok(found) => {
            let reason = if found.is_some() { "is not a classic group" } else { "not found" };
            let dead = DescribedGroup::default().with_group_state(StrBytes::from_static_str("Dead"));
            match call.version {
                ..VERSION_GROUP_ID_NOT_FOUND => dead,
                _ => dead
                    .with_error_code(ErrorCode::GroupIdNotFound.code())
                    .with_error_message(Some(StrBytes::from_string(format!("Group {id} {reason}.")))),
            }
        }
        Err(error) => failed(group_error(error)),
    }
}

fn member(member: DescribedMember) -> DescribedGroupMember {
    DescribedGroupMember::default()
        .with_member_id(text(member.id.as_str()))
        .with_group_instance_id(member.instance_id.as_deref().map(text))
        .with_client_id(text(&member.client_id))
        .with_client_host(text(&member.client_host))
        .with_member_metadata(member.metadata)
        .with_member_assignment(member.assignment)
}
