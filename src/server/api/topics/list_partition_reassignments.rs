//! ListPartitionReassignments (key 46), version 0.
//!
//! As in Kafka, partitions that are not being reassigned are left out, and so are unknown ones.
//!
//! Source: `ReplicationControlManager.listPartitionReassignments`.

use crate::security::Operation;
use crate::server::api::errors::cluster_error_message;
use crate::server::api::{Call, NodeContext, authorized_controller};
use kafka_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

pub(in crate::server) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    match authorized_controller(context, call, Operation::Describe) {
        Ok(controller) => controller.list_partition_reassignments(request).await,
        Err(code) => ListPartitionReassignmentsResponse::default()
            .with_error_code(code.code())
            .with_error_message(cluster_error_message(code)),
    }
}
