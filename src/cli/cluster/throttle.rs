//! The throttle for moves of partitions: a rate for each broker, and a mark on each topic whose new replicas keep to it.

use super::nodes::{self, TOPIC};
use crate::Failure;
use crate::client::{Cluster, Destination, Error, check, text};
use bytesize::ByteSize;
use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use std::collections::BTreeSet;

/// `ConfigResource.Type`.
const BROKER: i8 = 4;
const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const REPLICAS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
/// All replicas that are not in sync.
const ALL: &str = "*";
/// Controllers limit the size of a change.
const TOPICS_PER_REQUEST: usize = 1000;

/// Those of these topics that an earlier rebalance has throttled.
pub(super) async fn throttled_topics(
    cluster: &mut Cluster,
    topics: impl Iterator<Item = &str>,
) -> Result<BTreeSet<String>, Failure> {
    let marks = nodes::topic_setting(cluster, topics.collect(), REPLICAS[0]).await?;
    Ok(marks.into_iter().filter(|(_, value)| value == ALL).map(|(topic, _)| topic).collect())
}

/// Sets or removes the throttle of all running brokers for these topics.
pub(crate) async fn set(
    cluster: &mut Cluster,
    topics: &BTreeSet<String>,
    rate: Option<ByteSize>,
) -> Result<(), Failure> {
    if topics.is_empty() {
        return Ok(());
    }
    // A broker of Apache Kafka accepts only changes of its own settings.
    for id in cluster.brokers() {
        let rates = resource(BROKER, &id.to_string(), RATES, rate.map(|rate| rate.0.to_string()));
        match alter(cluster, Destination::Broker(id), &[rates]).await {
            // Without marked topics, its rate has no effect.
            Err(Error::Unreachable { .. }) if rate.is_none() => {}
            altered => altered?,
        }
    }
    let marks: Vec<_> = topics.iter().map(|topic| resource(TOPIC, topic, REPLICAS, rate.map(|_| ALL.into()))).collect();
    for some in marks.chunks(TOPICS_PER_REQUEST) {
        alter(cluster, Destination::AnyBroker, some).await?;
    }
    Ok(())
}

/// Sets both settings to the value, or deletes them.
fn resource(kind: i8, name: &str, settings: [&str; 2], value: Option<String>) -> AlterConfigsResource {
    let change = AlterableConfig::default().with_config_operation(value.is_none().into());
    let changes = settings.map(|name| change.clone().with_name(text(name)).with_value(value.as_deref().map(text)));
    AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name)).with_configs(changes.into())
}

async fn alter(
    cluster: &mut Cluster,
    broker: Destination<'_>,
    resources: &[AlterConfigsResource],
) -> Result<(), Error> {
    let request = |_| IncrementalAlterConfigsRequest::default().with_resources(resources.to_vec());
    let response = match cluster.ask(broker, request).await {
        // The connection may be as old as the moves.
        Err(Error::Unreachable { .. }) => cluster.ask(broker, request).await?,
        response => response?,
    };
    response.responses.into_iter().try_for_each(|result| {
        check(result.error_code, result.error_message.as_deref(), format!("throttle of {}", result.resource_name))
    })
}
