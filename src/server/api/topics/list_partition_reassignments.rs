//! ListPartitionReassignments (key 46), version 0.
//!
//! As in Kafka, partitions that are not being reassigned are left out, and so are unknown ones.
//!
//! Source: `ReplicationControlManager.listPartitionReassignments`.

use crate::api::errors::cluster_error_message;
use crate::api::{Call, NodeContext, authorized_controller};
use crate::security::Operation;
use kafka_protocol::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

pub(crate) async fn handle(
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
