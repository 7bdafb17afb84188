//! DescribeProducers (key 61), version 0 (KIP-664).
//!
//! Returns the active producers of partitions, with the start offsets of their open transactions. Followers answer too:
//! `kafka-transactions.sh find-hanging --broker-id` asks for all replicas of a broker.
//!
//! Source: `KafkaApis.handleDescribeProducersRequest`.

use crate::api::errors::{TOPIC_AUTHORIZATION_FAILED, lookup_error};
use crate::api::names::PartitionRepeats;
use crate::api::{Call, Services};
use crate::partition::ActiveProducer;
use crate::security::{Operation, Resource};
use crate::types::{Offset, PartitionIndex};
use crate::wire::ErrorCode;
use kafka_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use kafka_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, ProducerId};
use kafka_protocol::protocol::StrBytes;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let mut repeats = PartitionRepeats::default();
    let topics = request.topics.into_iter().map(|topic| {
        let partition = |index: &i32| {
            let response = PartitionResponse::default().with_partition_index(*index);
            match find(services, call, &topic.name, *index) {
                Ok(producers) => response.with_active_producers(producers.iter().map(state).collect()),
                Err(code) => response.with_error_code(code.code()).with_error_message(message(code)),
            }
        };
        let partitions = repeats.limit(&topic.name, topic.partition_indexes).iter().map(partition).collect();
        TopicResponse::default().with_name(topic.name).with_partitions(partitions)
    });
    DescribeProducersResponse::default().with_topics(topics.collect())
}

fn find(services: &Services, call: &Call<'_>, topic: &str, index: i32) -> Result<Vec<ActiveProducer>, ErrorCode> {
    call.authorize(Operation::Read, Resource::Topic(topic))?;
    let partition = services.partitions.find(topic, PartitionIndex(index)).map_err(lookup_error)?;
    Ok(partition.producers())
}

fn message(code: ErrorCode) -> Option<StrBytes> {
    let text = match code {
        ErrorCode::UnknownTopicOrPartition => "This server does not host this topic-partition.",
        ErrorCode::TopicAuthorizationFailed => TOPIC_AUTHORIZATION_FAILED,
        _ => return None,
    };
    Some(StrBytes::from_static_str(text))
}

fn state(producer: &ActiveProducer) -> ProducerState {
    ProducerState::default()
        .with_producer_id(ProducerId(producer.id.0))
        .with_producer_epoch(producer.epoch.0.into())
        .with_last_sequence(producer.last_sequence.0)
        .with_last_timestamp(producer.last_timestamp.0)
        .with_coordinator_epoch(producer.coordinator_epoch)
        .with_current_txn_start_offset(producer.transaction_start.unwrap_or(Offset(-1)).0)
}
