//! ListGroups (key 16), versions 0–5.
//!
//! Lists the groups that this broker coordinates and the client may describe.
//!
//! Versions:
//! * 4: filter by state (KIP-518)
//! * 5: filter by type (KIP-848)
//!
//! Source: `KafkaApis.handleListGroupsRequest`, `GroupCoordinatorShard.listGroups`.

use super::conversions::text;
use crate::api::errors::group_error;
use crate::api::{Call, Services};
use crate::coordinator::ListedGroup;
use crate::security::{Operation, Resource};
use kafka_protocol::messages::list_groups_response;
use kafka_protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse};
use kafka_protocol::protocol::StrBytes;

pub(crate) fn handle(services: &Services, call: &Call<'_>, request: ListGroupsRequest) -> ListGroupsResponse {
    let groups = match services.groups.list() {
        Ok(groups) => groups,
        Err(error) => return ListGroupsResponse::default().with_error_code(group_error(error).code()),
    };
    let may = |resource: Resource<'_>| call.authorize(Operation::Describe, resource).is_ok();
    let sees_all = may(Resource::Cluster);
    let is_named = |filter: &[StrBytes], name: &str| {
        filter.is_empty() || filter.iter().any(|wanted| wanted.as_str().eq_ignore_ascii_case(name))
    };
    let is_wanted = |group: &ListedGroup| {
        is_named(&request.states_filter, group.state)
            && is_named(&request.types_filter, group.kind.name())
            && (sees_all || may(Resource::Group(group.id.as_str())))
    };
    let listed = groups.into_iter().filter(is_wanted).map(|group| {
        list_groups_response::ListedGroup::default()
            .with_group_id(GroupId(text(group.id.as_str())))
            .with_protocol_type(StrBytes::from_string(group.protocol_type))
            .with_group_state(StrBytes::from_static_str(group.state))
            .with_group_type(StrBytes::from_static_str(group.kind.name()))
    });
    ListGroupsResponse::default().with_groups(listed.collect())
}
