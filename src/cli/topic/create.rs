//! Creates and deletes topics, for several commands.

use crate::client::{Cluster, Destination, check, text, topic_name};
use crate::settings::ResourceType;
use crate::units::without_unit;
use crate::wire::ErrorCode;
use crate::{Failure, usage};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout for changes that a controller makes.
pub(crate) const TIMEOUT_MS: i32 = 30_000;
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const VERSION_DEFAULTS: i16 = 4;
const VERSION_TOPIC_STATES: i16 = 6;

/// A topic to create. The cluster chooses what is `None`.
#[derive(Clone, Copy)]
pub struct NewTopic<'a> {
    pub(crate) name: &'a str,
    pub(crate) partitions: Option<i32>,
    pub(crate) replicas: Option<i16>,
    pub(crate) configs: &'a [String],
}

/// Returns the number of partitions, which old brokers do not report.
pub(crate) async fn create(cluster: &mut Cluster, topic: &NewTopic<'_>) -> Result<Option<usize>, Failure> {
    Ok(usize::try_from(send(cluster, topic, CreateTopicsRequest::default()).await?.num_partitions).ok())
}

/// Checks a new topic, and returns all settings that it would have.
pub(crate) async fn preview(cluster: &Cluster, topic: &NewTopic<'_>) -> Result<BTreeMap<String, String>, Failure> {
    let result = send(cluster, topic, CreateTopicsRequest::default().with_validate_only(true)).await?;
    Ok(result
        .configs
        .into_iter()
        .flatten()
        .filter_map(|one| Some((one.name.to_string(), one.value?.to_string())))
        .collect())
}

async fn send(
    cluster: &Cluster,
    topic: &NewTopic<'_>,
    empty: CreateTopicsRequest,
) -> Result<CreatableTopicResult, Failure> {
    let config = |config: &String| {
        let config = without_unit(config);
        let (name, value) = config.split_once('=').ok_or_else(|| usage(format!("'{config}': expected NAME=VALUE")))?;
        Ok::<_, Failure>(CreatableTopicConfig::default().with_name(text(name.trim())).with_value(Some(text(value))))
    };
    let configs = topic.configs.iter().map(config).collect::<Result<Vec<_>, _>>()?;
    let request = |version| {
        // Older brokers do not support defaults for these fields.
        let unset = if version < VERSION_DEFAULTS { 1 } else { -1 };
        let created = CreatableTopic::default()
            .with_name(topic_name(topic.name))
            .with_num_partitions(topic.partitions.unwrap_or(unset))
            .with_replication_factor(topic.replicas.unwrap_or(unset as i16))
            .with_configs(configs);
        empty.with_topics(vec![created]).with_timeout_ms(TIMEOUT_MS)
    };
    let result = cluster.ask(Destination::Controller, request).await?.topics.pop().unwrap_or_default();
    let checked = check(result.error_code, result.error_message.as_deref(), format!("topic {}", topic.name));
    checked.map_err(|error| ResourceType::Topic.with_hint(error, topic.configs))?;
    Ok(result)
}

/// Fails if the cluster refuses this name for a new topic. The automatic creation of a topic gives no reason.
pub(crate) async fn check_name(cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let topic = CreatableTopic::default().with_name(topic_name(name)).with_num_partitions(1).with_replication_factor(1);
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS).with_validate_only(true);
    let Ok(Ok(response)) = timeout(CHECK_TIMEOUT, cluster.ask(Destination::Controller, |_| request)).await else {
        return Ok(());
    };
    for result in response.topics.iter().filter(|result| result.error_code == ErrorCode::InvalidTopicException.code()) {
        check(result.error_code, result.error_message.as_deref(), format!("topic {name}"))?;
    }
    Ok(())
}

pub(crate) fn deletion_request<'a>(names: impl IntoIterator<Item = &'a str>, version: i16) -> DeleteTopicsRequest {
    let names = names.into_iter().map(topic_name);
    let request = DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS);
    if version < VERSION_TOPIC_STATES {
        return request.with_topic_names(names.collect());
    }
    request.with_topics(names.map(|name| DeleteTopicState::default().with_name(Some(name))).collect())
}
