//! Sends one batch that a broker has built to the leader of a partition.

use super::transport::RawRequest;
use super::{Destination, Error, Router, topic_name};
use crate::types::{Offset, PartitionIndex, TopicId, TopicName};
use crate::wire::{ErrorCode, NONE, name_of};
use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};

const VERSION_TOPIC_IDS: i16 = 13;
const ALL_REPLICAS: i16 = -1;

/// Why a batch was not acknowledged. It may have been appended nevertheless.
#[derive(Debug, thiserror::Error)]
pub enum ProduceError {
    /// The partition has no leader, or does not exist.
    #[error("the partition has no leader")]
    NoLeader,
    /// There is no valid response.
    #[error(transparent)]
    Request(#[from] Error),
    /// The response lacks the partition.
    #[error("the response is empty")]
    EmptyResponse,
    /// The leader returned an error code.
    #[error("broker {leader} returned {}{}", name_of(*code), detail(*code, message))]
    Refused {
        /// The ID of the leader.
        leader: i32,
        /// Kafka's error code.
        code: i16,
        /// The leader's error message, which may be empty.
        message: String,
    },
}

impl Router {
    /// Sends a batch once, with `acks=all`, to the leader of its partition. Returns the offset of its first record. The leader
    /// waits for its replicas for at most the router's timeout.
    ///
    /// # Errors
    /// [`ProduceError`].
    pub async fn produce(
        &self,
        topic: &TopicName,
        id: TopicId,
        index: PartitionIndex,
        batch: Bytes,
    ) -> Result<Offset, ProduceError> {
        let leader =
            self.find(Destination::Leader(topic.as_str(), index.0)).await.map_err(|_| ProduceError::NoLeader)?;
        let partition = PartitionProduceData::default().with_index(index.0).with_records(Some(batch));
        let data = TopicProduceData::default().with_partition_data(vec![partition]);
        let request = RawRequest::new(|version| {
            let data = match version {
                VERSION_TOPIC_IDS.. => data.with_topic_id(id.0),
                _ => data.with_name(topic_name(topic.as_str())),
            };
            let timeout_ms = i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX);
            ProduceRequest::default().with_acks(ALL_REPLICAS).with_timeout_ms(timeout_ms).with_topic_data(vec![data])
        });
        let patient = self.with_timeout(2 * self.timeout());
        let response = patient.send(Destination::Broker(leader), request).await?.decode::<ProduceRequest>()?;
        let mut results = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        let result = results.next().ok_or(ProduceError::EmptyResponse)?;
        if result.error_code == NONE {
            return Ok(Offset(result.base_offset));
        }
        let message = result.error_message.as_deref().unwrap_or_default().to_owned();
        Err(ProduceError::Refused { leader, code: result.error_code, message })
    }
}

/// What follows the name of an error code.
fn detail(code: i16, message: &str) -> String {
    if code == ErrorCode::TopicAuthorizationFailed.code() {
        return ": grant the brokers' user Write on the topic".into();
    }
    format!(" {message}").trim_end().to_owned()
}
