//! AddOffsetsToTxn (key 25), versions 0–4.
//!
//! Adds the partition with a group's offsets to a transaction.
//!
//! Versions:
//! * 2: PRODUCER_FENCED
//!
//! Source: `KafkaApis.handleAddOffsetsToTxnRequest`.

use super::{authorize_transactional_id, error_for_version, producer};
use crate::api::groups::find_coordinator::create_offsets_topic;
use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, OFFSETS_TOPIC, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use crate::wire::error::code_of;
use kafka_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    AddOffsetsToTxnResponse::default().with_error_code(code_of(&add(services, call, &request).await))
}

async fn add(services: &Services, call: &Call<'_>, request: &AddOffsetsToTxnRequest) -> Result<(), ErrorCode> {
    let id = authorize_transactional_id(call, &request.transactional_id)?;
    call.authorize(Operation::Read, Resource::Group(&request.group_id))?;
    create_offsets_topic(services, call).await?;
    let partition = services.groups.partition_of(&GroupId::from(request.group_id.as_str()));
    let topic = TopicName::new(OFFSETS_TOPIC).expect("the name of the internal topic is valid");
    let partition = partition.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let producer = producer(request.producer_id, request.producer_epoch);
    let added = services.transactions.add_partitions(&id, producer, &[TopicPartition { topic, partition }]).await;
    call.client.presence.renew();
    added.map_err(|error| error_for_version(call.version, error))
}
