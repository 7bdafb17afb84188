//! ElectLeaders (key 43), versions 0–2.
//!
//! A request without a list of partitions covers all topics, and its response contains only partitions that need an election.
//!
//! Versions:
//! * 1: the type of the election, and an error code for the whole request
//!
//! Source: `ReplicationControlManager.electLeaders` (KIP-460).

use crate::api::errors::cluster_error_message;
use crate::api::{Call, NodeContext, authorized_controller};
use crate::security::Operation;
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};

pub(crate) async fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let response = match authorized_controller(context, call, Operation::Alter) {
        Ok(controller) => controller.elect_leaders(request).await,
        Err(code) => error_response(request, code),
    };
    for result in &response.replica_election_results {
        call.log_partition_changes(
            "elected leaders",
            &result.topic,
            result.partition_result.iter().map(|one| (one.partition_id, one.error_code)),
        );
    }
    if call.version == 0 { response.with_error_code(NONE) } else { response }
}

fn error_response(request: ElectLeadersRequest, code: ErrorCode) -> ElectLeadersResponse {
    let results = request.topic_partitions.into_iter().flatten().map(|wanted| {
        let partitions = wanted.partitions.iter().map(|index| {
            PartitionResult::default()
                .with_partition_id(*index)
                .with_error_code(code.code())
                .with_error_message(cluster_error_message(code))
        });
        ReplicaElectionResult::default().with_partition_result(partitions.collect()).with_topic(wanted.topic)
    });
    ElectLeadersResponse::default().with_error_code(code.code()).with_replica_election_results(results.collect())
}
