//! ShareAcknowledge (key 79), versions 1–2 (KIP-932).
//!
//! Accepts, releases, rejects or renews records, and may close the share session. The response follows when the result is stored.
//!
//! Versions:
//! * 2: renewal of locks (KIP-1222)
//!
//! Source: `KafkaApis.handleShareAcknowledgeRequest`.

use super::acknowledgements::{AckBatch, acknowledge, by_topic, consumer, other_leader, session_refusal};
use super::{Refusal, code_and_message, plain};
use crate::api::groups::conversions::text;
use crate::api::records::leaders::Leaders;
use crate::api::response::throttle_ms;
use crate::api::{Call, Services};
use crate::share_partition::{CLOSING_EPOCH, OPENING_EPOCH, PartitionId};
use crate::types::{PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::share_acknowledge_response::{
    NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use kafka_protocol::messages::{BrokerId, ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use std::collections::BTreeMap;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    // Boxed to keep the tasks of all connections small.
    let outcome = Box::pin(respond(services, call, request)).await;
    let (code, message) = code_and_message(&outcome);
    outcome.unwrap_or_default().with_error_code(code).with_error_message(message)
}

async fn respond(
    services: &Services,
    call: &Call<'_>,
    request: ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, Refusal> {
    let consumer = consumer(services, call, request.group_id.as_ref(), request.member_id.as_ref())?;
    let epoch = request.share_session_epoch;
    if epoch == OPENING_EPOCH {
        return Err(plain(ErrorCode::InvalidShareSessionEpoch));
    }
    services.shares.update_session(&consumer, epoch, &[], &[]).map_err(session_refusal)?;
    let mut batches: BTreeMap<PartitionId, Vec<AckBatch>> = BTreeMap::new();
    for topic in request.topics {
        for partition in topic.partitions {
            let acks = partition.acknowledgement_batches.into_iter();
            let acks = acks.map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types));
            batches
                .entry((TopicId(topic.topic_id), PartitionIndex(partition.partition_index)))
                .or_default()
                .extend(acks);
        }
    }
    // As in Kafka, partitions without acknowledgements are not in the response.
    batches.retain(|_, acks| !acks.is_empty());
    let outcomes = acknowledge(services, call, &consumer, (batches, request.is_renew_ack)).await;
    let lock_duration = services.shares.lock_duration(&consumer.group);
    if epoch == CLOSING_EPOCH {
        services.shares.close_session(&consumer).await;
    }
    let mut leaders = Leaders::default();
    let partitions = outcomes.into_iter().map(|(id, outcome)| {
        let (code, message) = code_and_message(&outcome);
        let mut data =
            PartitionData::default().with_partition_index(id.1.0).with_error_code(code).with_error_message(message);
        if let Some(leader) = other_leader(services, call, id, code, &mut leaders) {
            (data.current_leader.leader_id, data.current_leader.leader_epoch) = (leader.leader_id, leader.leader_epoch);
        }
        (id, data)
    });
    let topics = by_topic(partitions).into_iter();
    let topics = topics
        .map(|(id, partitions)| ShareAcknowledgeTopicResponse::default().with_topic_id(id).with_partitions(partitions));
    let endpoints = leaders.endpoints().into_iter().map(|node| {
        let endpoint = NodeEndpoint::default().with_node_id(BrokerId(node.node_id)).with_host(text(node.host));
        endpoint.with_port(node.port).with_rack(node.rack.map(text))
    });
    Ok(ShareAcknowledgeResponse::default()
        .with_acquisition_lock_timeout_ms(throttle_ms(lock_duration))
        .with_responses(topics.collect())
        .with_node_endpoints(endpoints.collect()))
}
