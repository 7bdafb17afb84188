//! `klamm cluster nodes` and `klamm cluster ready-to-restart`.

use super::controllers::members;
use crate::client::admin::ask_each;
use crate::client::{Cluster, Destination, Error, Partition, check, text};
use crate::output::{Output, Table, cells};
use crate::tools::balance::{BrokerState, Overview, PartitionState};
use crate::{FAILED, Failure, printable, usage};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{DescribeClusterRequest, DescribeConfigsRequest};
use klamm_services::recovery::query::{Findings, Query};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// `ConfigResource.Type`.
pub(crate) const TOPIC: i8 = 2;
/// The first version of DescribeCluster that lists fenced brokers.
const VERSION_FENCED_BROKERS: i16 = 2;
/// A node that takes longer counts as down.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const OBSTACLES_SHOWN_MAX: usize = 10;

/// Reads the brokers and the partitions with their sizes.
pub(crate) async fn partitions(cluster: &mut Cluster) -> Result<Overview, Failure> {
    let found = cluster.metadata(None).await?;
    let mut overview = Overview { partitions: partition_states(found.topics), ..Overview::default() };
    for broker in found.brokers {
        let rack = broker.rack.map(|rack| rack.to_string());
        overview.brokers.insert(broker.node_id.0, BrokerState { rack, free_bytes: None });
    }
    let brokers = overview.brokers.keys().copied().collect();
    for (id, sizes) in cluster.admin().available_log_directories(brokers, RESPONSE_TIMEOUT).await {
        check(sizes.error_code, None, "could not get the sizes of partitions")?;
        overview.add_sizes(id, &sizes);
    }
    Ok(overview)
}

/// Reads everything about a cluster but the rates of its partitions.
pub(crate) async fn overview(cluster: &mut Cluster) -> Result<Overview, Failure> {
    let mut overview = partitions(cluster).await?;
    let topics = overview.partitions.keys().map(|(topic, _)| topic.as_str()).collect();
    let required = topic_setting(cluster, topics, "min.insync.replicas").await?;
    for ((topic, _), partition) in &mut overview.partitions {
        partition.min_isr = required.get(topic).and_then(|count| count.parse().ok()).unwrap_or(1);
    }
    overview.quorum = timeout(RESPONSE_TIMEOUT, members(cluster)).await.ok().and_then(Result::ok);
    Ok(overview)
}

/// The request for all registered brokers, with the fenced ones if its version can list them.
pub(super) fn registered_brokers_request(version: i16) -> DescribeClusterRequest {
    DescribeClusterRequest::default().with_include_fenced_brokers(version >= VERSION_FENCED_BROKERS)
}

/// The leaders and replicas of the partitions in a Metadata response.
pub(super) fn partition_states(topics: Vec<MetadataResponseTopic>) -> BTreeMap<Partition, PartitionState> {
    let mut states = BTreeMap::new();
    for topic in topics {
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        for partition in topic.partitions {
            let [replicas, isr] =
                [partition.replica_nodes, partition.isr_nodes].map(|ids| ids.iter().map(|id| id.0).collect());
            let state = PartitionState { leader: partition.leader_id.0, replicas, isr, ..PartitionState::default() };
            states.insert((name.clone(), partition.partition_index), state);
        }
    }
    states
}

/// The request for one setting of these topics.
pub(super) fn setting_request(topics: BTreeSet<&str>, name: &str) -> DescribeConfigsRequest {
    let resource =
        DescribeConfigsResource::default().with_resource_type(TOPIC).with_configuration_keys(Some(vec![text(name)]));
    let resources = topics.into_iter().map(|topic| resource.clone().with_resource_name(text(topic)));
    DescribeConfigsRequest::default().with_resources(resources.collect())
}

/// The effective value of a setting for each of these topics.
pub(super) async fn topic_setting(
    cluster: &mut Cluster,
    topics: BTreeSet<&str>,
    name: &str,
) -> Result<BTreeMap<String, String>, Failure> {
    let response = cluster.ask(Destination::AnyBroker, |_| setting_request(topics, name)).await?;
    let mut values = BTreeMap::new();
    for result in response.results {
        check(
            result.error_code,
            result.error_message.as_deref(),
            format!("settings of topic {}", result.resource_name),
        )?;
        let value = result.configs.into_iter().find_map(|config| config.value).unwrap_or_default();
        values.insert(result.resource_name.to_string(), value.to_string());
    }
    Ok(values)
}

pub(crate) async fn list(cluster: &mut Cluster, output: Output) -> Result<ExitCode, Failure> {
    let mut overview = overview(cluster).await?;
    let registered = match cluster.ask(Destination::AnyBroker, registered_brokers_request).await {
        Err(Error::Unsupported { .. }) => Vec::new(),
        described => described?.brokers,
    };
    overview.fenced = registered.iter().filter(|broker| broker.is_fenced).map(|broker| broker.broker_id.0).collect();
    let mut table = Table::new(&[
        "node",
        "roles",
        "state",
        "metadata lag",
        "replicas",
        "leaders",
        "out of sync",
        "lag bytes",
        "data bytes",
        "free bytes",
    ]);
    for node in overview.nodes() {
        table.row(cells![
            node.id,
            node.roles,
            node.state,
            node.metadata_lag,
            node.replicas,
            node.leaders,
            node.out_of_sync,
            node.lag_bytes,
            node.data_bytes,
            node.free_bytes
        ]);
    }
    output.print(&table)?;
    if overview.quorum.is_none() {
        eprintln!("klamm: no controller is active, so the table shows only brokers");
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn ready_to_restart(cluster: &mut Cluster, id: i32, wait: Duration) -> Result<ExitCode, Failure> {
    let since = Instant::now();
    let obstacles = loop {
        let obstacles = match overview(cluster).await {
            Ok(found) if found.quorum.is_some() && found.nodes().iter().all(|node| node.id != id) => {
                return Err(usage(format!("the cluster has no node {id}; `klamm cluster` lists its nodes")));
            }
            Ok(found) => with_rejoin_obstacles(cluster, found).await.restart_obstacles(id),
            Err(Failure::Client(error @ Error::Unreachable { .. })) => vec![error.to_string()],
            Err(failure) => return Err(failure),
        };
        if obstacles.is_empty() {
            println!("node {id} may restart");
            return Ok(ExitCode::SUCCESS);
        }
        if since.elapsed() >= wait {
            break obstacles;
        }
        sleep(POLL_INTERVAL).await;
    };
    println!("node {id} must not restart now:");
    obstacles.iter().take(OBSTACLES_SHOWN_MAX).for_each(|obstacle| println!("  {}", printable(obstacle)));
    if let Some(more @ 1..) = obstacles.len().checked_sub(OBSTACLES_SHOWN_MAX) {
        println!("  and {more} more");
    }
    Ok(ExitCode::from(FAILED))
}

/// Asks the brokers that are up. Apache Kafka and earlier releases report none.
async fn with_rejoin_obstacles(cluster: &Cluster, mut overview: Overview) -> Overview {
    let router = &cluster.router().with_timeout(RESPONSE_TIMEOUT);
    let up = overview.brokers.keys().copied().filter(|id| overview.is_up(*id)).collect();
    let ask = |broker: i32| async move {
        let found: Option<Findings> = Query::Findings.ask(router, broker).await?;
        Ok(Vec::from_iter(found.map(|found| (broker, found.restart_obstacles))))
    };
    let reported = ask_each(up, ask).await;
    overview.rejoin_obstacles.extend(reported.found);
    for (broker, error) in reported.errors {
        let obstacle = format!("broker {broker} did not report whether it could start again ({error})");
        overview.rejoin_obstacles.entry(broker).or_default().this_node.push(obstacle);
    }
    overview
}
