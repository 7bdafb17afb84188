//! ListPartitionReassignments (key 46), version 0.
//!
//! A single broker always returns an empty list, because nothing moves there. As in Kafka, partitions that are not being reassigned are
//! left out, and so are unknown ones.
//!
//! Source: `ReplicationControlManager.listPartitionReassignments`.

use super::errors::CLUSTER_AUTHORIZATION_FAILED;
use super::{Call, Services, authorized_controller};
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use crate::wire::api::NodeRole;
use kafka_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
use kafka_protocol::protocol::StrBytes;

pub(super) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if services.role == NodeRole::Controller
        && let Ok(controller) = authorized_controller(services, call, Operation::Describe)
    {
        return controller.list_partition_reassignments(request).await;
    }
    match call.authorize(Operation::Describe, Resource::Cluster).is_ok() {
        true => ListPartitionReassignmentsResponse::default().with_error_message(None),
        false => ListPartitionReassignmentsResponse::default()
            .with_error_code(ErrorCode::ClusterAuthorizationFailed.code())
            .with_error_message(Some(StrBytes::from_static_str(CLUSTER_AUTHORIZATION_FAILED))),
    }
}
