//! Creates topics in a cluster: those that clients or coordinators of this broker need. Other changes that clients request are forwarded to
//! the controllers unchanged.

use crate::client::{text, topic_name};
use crate::kraft::controller::{Created, Decided, Error, NewTopic, TopicError};
use crate::kraft::membership::{ClusterMembership, Requester};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::{BrokerId, CreateTopicsRequest};
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait until a new topic appears in this broker's metadata.
const SEEN_WITHIN: Duration = Duration::from_secs(10);
const TIMEOUT_MS: i32 = 30_000;

/// Asks the controllers to create topics, on behalf of a client if there is one. Returns when the metadata shows them.
pub(crate) async fn create_topics(
    member: &ClusterMembership,
    topics: Vec<NewTopic>,
    requester: Option<&Requester<'_>>,
) -> Result<Decided<Created>, Error> {
    let request =
        CreateTopicsRequest::default().with_topics(topics.iter().map(creatable).collect()).with_timeout_ms(TIMEOUT_MS);
    let answer = match requester {
        Some(requester) => member.create_topics_for(requester, &request).await,
        None => member.create_topics(request).await,
    };
    let answer = answer.map_err(|error| Error::ControllerUnavailable(error.to_string()))?;
    let made = answer.topics.iter().filter(|topic| topic.error_code == 0);
    let made: Vec<&str> = made.map(|topic| topic.name.as_str()).collect();
    let mut images = member.subscribe();
    let shown = images.wait_for(|image| made.iter().all(|name| image.topic(name).is_some()));
    let image = match timeout(SEEN_WITHIN, shown).await {
        Ok(Ok(image)) => image.clone(),
        Ok(Err(_)) | Err(_) => member.image(),
    };
    let reply = answer.topics.iter().map(|topic| {
        let (name, message) = (topic.name.to_string(), topic.error_message.as_deref().unwrap_or_default().to_owned());
        let made = match topic.error_code.err() {
            Some(code) => Err(refusal(code, message)),
            None => image.topic(&name).cloned().ok_or_else(|| {
                TopicError::UnknownTopic("The topic was created, but this broker does not know it yet.".into())
            }),
        };
        (name, made)
    });
    Ok(Decided { reply: reply.collect(), end: image.position.offset })
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let assignments = topic.assignments.iter().map(|(index, brokers)| {
        let brokers = brokers.iter().copied().map(BrokerId).collect();
        CreatableReplicaAssignment::default().with_partition_index(*index).with_broker_ids(brokers)
    });
    let configs = topic.configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(value.as_deref().map(text))
    });
    CreatableTopic::default()
        .with_name(topic_name(&topic.name))
        .with_num_partitions(topic.partitions.unwrap_or(-1))
        .with_replication_factor(topic.replication_factor.unwrap_or(-1))
        .with_assignments(assignments.collect())
        .with_configs(configs.collect())
}

fn refusal(code: ErrorCode, message: String) -> TopicError {
    match code {
        ErrorCode::InvalidTopicException => TopicError::InvalidTopic(message),
        ErrorCode::TopicAlreadyExists => TopicError::TopicAlreadyExists(message),
        ErrorCode::InvalidPartitions => TopicError::InvalidPartitions(message),
        ErrorCode::InvalidReplicationFactor => TopicError::InvalidReplicationFactor(message),
        ErrorCode::InvalidReplicaAssignment => TopicError::InvalidReplicaAssignment(message),
        ErrorCode::InvalidConfig => TopicError::InvalidConfig(message),
        ErrorCode::PolicyViolation => TopicError::PolicyViolation(message),
        ErrorCode::ThrottlingQuotaExceeded => TopicError::ThrottlingQuotaExceeded,
        ErrorCode::TopicAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed => {
            TopicError::Unauthorized(message)
        }
        other => TopicError::InvalidRequest(format!("{other:?}: {message}")),
    }
}
