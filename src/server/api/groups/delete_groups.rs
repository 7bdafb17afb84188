//! DeleteGroups (key 42), versions 0–3.
//!
//! Deletes groups without members, with their offsets. Each group succeeds or fails on its own. A group that is named twice has one
//! result.
//!
//! Versions:
//! * 3: error messages; Kafka has none for the errors that occur here
//!
//! Source: `KafkaApis.handleDeleteGroupsRequest`.

use crate::api::errors::group_error;
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::GroupId;
use crate::wire::error::code_of;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, delete_groups_response::DeletableGroupResult,
};
use std::collections::HashSet;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut results = Vec::with_capacity(request.groups_names.len());
    let mut named = HashSet::new();
    for name in request.groups_names.into_iter().filter(|name| named.insert(name.clone())) {
        let group = GroupId::from(name.as_str());
        let deleted = match call.authorize(Operation::Delete, Resource::Group(group.as_str())) {
            Ok(()) => services.groups.delete_group(&group, services.shares.states()).await.map_err(group_error),
            Err(code) => Err(code),
        };
        if deleted.is_ok() {
            call.log_change("deleted group", &group);
        }
        results.push(DeletableGroupResult::default().with_group_id(name).with_error_code(code_of(&deleted)));
    }
    DeleteGroupsResponse::default().with_results(results)
}
