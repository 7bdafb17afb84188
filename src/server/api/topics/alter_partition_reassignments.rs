//! AlterPartitionReassignments (key 45), versions 0–1.
//!
//! Moves partitions to other brokers, or cancels that. A reassignment that copies nothing completes at once.
//!
//! Versions:
//! * 1: may forbid a change of the replication factor
//!
//! Source: `ReplicationControlManager.alterPartitionReassignments` (KIP-455).

use crate::api::errors::cluster_error_message;
use crate::api::{Call, NodeContext, authorized_controller};
use crate::security::Operation;
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
use kafka_protocol::protocol::StrBytes;

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let controller = match authorized_controller(context, call, Operation::Alter) {
        Ok(controller) => controller,
        Err(code) => return error_response(request, code),
    };
    let response = controller.alter_partition_reassignments(request).await;
    for topic in &response.responses {
        call.log_partition_changes(
            "changed reassignments",
            &topic.name,
            topic.partitions.iter().map(|one| (one.partition_index, one.error_code)),
        );
    }
    if response.error_code == NONE && response.responses.is_empty() {
        // As in Kafka, the response to an empty request has an empty message instead of none.
        return response.with_error_message(Some(StrBytes::default()));
    }
    response
}

fn error_response(request: AlterPartitionReassignmentsRequest, code: ErrorCode) -> AlterPartitionReassignmentsResponse {
    let message = cluster_error_message(code);
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|wanted| {
            ReassignablePartitionResponse::default()
                .with_partition_index(wanted.partition_index)
                .with_error_code(code.code())
                .with_error_message(message.clone())
        });
        ReassignableTopicResponse::default().with_partitions(partitions.collect()).with_name(topic.name)
    });
    AlterPartitionReassignmentsResponse::default()
        .with_allow_replication_factor_change(request.allow_replication_factor_change)
        .with_responses(topics.collect())
        .with_error_code(code.code())
        .with_error_message(message)
}
