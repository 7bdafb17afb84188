//! `klamm cluster rebalance`: plans moves of replicas, shows what they cost, and carries them out within a throttle.
//!
//! Invariant: the command keeps no state. If it is interrupted, the moves continue, and the next run waits for them and removes the throttle.

use super::nodes::{self, TOPIC};
use super::output::{Output, Table};
use super::{Confirmation, Failure, usage};
use crate::balance::{Goals, Move, Overview, plan};
use crate::client::{Cluster, Destination, Error, check, text, topic_name};
use bytesize::ByteSize;
use clap::Args;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
    ListPartitionReassignmentsRequest,
};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// `ConfigResource.Type`.
const BROKER: i8 = 4;
const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const REPLICAS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
/// All replicas that are not in sync.
const ALL: &str = "*";
/// The time between the two readings from which the load is computed.
const SAMPLE_TIME: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Controllers limit the size of a change.
const CHANGES_PER_REQUEST: usize = 1000;

#[derive(Args, Clone, Debug)]
pub(in crate::cli) struct Arguments {
    /// Move all replicas away from this broker [repeatable]
    #[arg(long, value_name = "ID")]
    drain: Vec<i32>,
    /// Give each partition at least this many replicas.
    #[arg(long, value_name = "COUNT")]
    replicas: Option<u16>,
    /// Copy at most this much per second and broker.
    #[arg(long, value_name = "SIZE", default_value = "50MB")]
    throttle: ByteSize,
    /// Copy at most this much in one run.
    #[arg(long, value_name = "SIZE")]
    max_bytes: Option<ByteSize>,
    /// Keep running, and rebalance at this interval, such as 1h.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, requires = "yes")]
    every: Option<Duration>,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn run(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    if arguments.throttle.0 == 0 {
        return Err(usage("--throttle must be more than 0"));
    }
    let Some(interval) = arguments.every else {
        return once(cluster, arguments, output).await.map(|()| ExitCode::SUCCESS);
    };
    loop {
        if let Err(failure) = once(cluster, arguments, output).await {
            eprintln!("klamm: {failure}. Trying again in {}", humantime::format_duration(interval));
        }
        sleep(interval).await;
    }
}

async fn once(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<(), Failure> {
    if moving(cluster).await? > 0 {
        eprintln!("waiting for earlier moves");
        wait_for_moves(cluster).await?;
    }
    let overview = sample(cluster).await?;
    let moves = checked_plan(&overview, arguments)?;
    let marks = nodes::topic_setting(cluster, &overview, REPLICAS[0]).await?;
    let mut throttled: BTreeSet<&str> =
        marks.iter().filter(|(_, value)| *value == ALL).map(|(topic, _)| &**topic).collect();
    let has_other_leaders = overview.partitions.values().any(|one| one.replicas.first() != Some(&one.leader));
    if !moves.is_empty() || output.is_json() {
        output.print(&table(&moves))?;
    }
    if moves.is_empty() && throttled.is_empty() && !has_other_leaders {
        eprintln!("nothing to move");
        return Ok(());
    }
    if !arguments.confirmation.confirm(&cost(&overview, &moves, arguments.throttle), "Rebalance the cluster?")? {
        return Ok(());
    }
    throttled.extend(moves.iter().filter(|one| one.bytes > 0).map(|one| one.partition.0.as_str()));
    set_throttle(cluster, &throttled, Some(arguments.throttle)).await?;
    for some in moves.chunks(CHANGES_PER_REQUEST) {
        start_moves(cluster, some).await?;
    }
    wait_for_moves(cluster).await?;
    set_throttle(cluster, &throttled, None).await?;
    let elected =
        cluster.ask(Destination::AnyBroker, |_| ElectLeadersRequest::default().with_topic_partitions(None)).await?;
    check(elected.error_code, None, "could not elect the preferred leaders")?;
    eprintln!("done; `klamm cluster` shows the result");
    Ok(())
}

/// Reads the cluster, and how fast each partition grows.
async fn sample(cluster: &mut Cluster) -> Result<Overview, Failure> {
    let (since, before) = (Instant::now(), nodes::partitions(cluster).await?);
    sleep(SAMPLE_TIME).await;
    let (seconds, mut overview) = (since.elapsed().as_secs_f64(), nodes::overview(cluster).await?);
    for (name, partition) in &mut overview.partitions {
        let grown = before.partitions.get(name).map_or(0, |before| partition.bytes().saturating_sub(before.bytes()));
        partition.bytes_per_second = (grown as f64 / seconds) as u64;
    }
    Ok(overview)
}

fn checked_plan(overview: &Overview, arguments: &Arguments) -> Result<Vec<Move>, Failure> {
    let nodes = overview.nodes();
    if let Some(id) = arguments.drain.iter().find(|id| nodes.iter().all(|node| node.id != **id)) {
        return Err(usage(format!("the cluster has no broker {id}; `klamm cluster` lists its nodes")));
    }
    let (drained, replicas_min) = (arguments.drain.iter().copied().collect(), arguments.replicas.unwrap_or(0).into());
    let goals = Goals { drained, replicas_min, bytes_max: arguments.max_bytes.map(|size| size.0) };
    let moves = plan(overview, &goals).map_err(usage)?;
    // `min.insync.replicas` is capped by the number of replicas, and a move raises that number at its start.
    match moves.iter().find(|one| one.bytes > 0 && overview.partitions[&one.partition].min_isr > one.from.len()) {
        Some(Move { partition: (topic, _), from, .. }) => Err(usage(format!(
            "topic {topic} would reject writes with acks=all while it is copied: lower its min.insync.replicas to {} first",
            from.len()
        ))),
        None => Ok(moves),
    }
}

fn table(moves: &[Move]) -> Table {
    let mut table = Table::new(&["topic", "partition", "from", "to", "bytes"]);
    for Move { partition: (topic, index), from, to, bytes } in moves.iter().cloned() {
        table.row([topic.into(), index.into(), from.into(), to.into(), bytes.into()]);
    }
    table
}

/// The busiest sender or receiver determines the time.
fn cost(overview: &Overview, moves: &[Move], throttle: ByteSize) -> String {
    let traffic = |id: &i32| {
        let partition = |one: &Move| &overview.partitions[&one.partition];
        let sent: u64 = moves.iter().filter(|one| partition(one).leader == *id).map(|one| one.bytes).sum();
        let received = moves.iter().filter(|one| one.to.contains(id) && !one.from.contains(id));
        sent.max(received.map(|one| partition(one).bytes()).sum())
    };
    let seconds = overview.brokers.keys().map(traffic).max().unwrap_or(0).div_ceil(throttle.0);
    format!(
        "{} partitions move, and all get their preferred leaders. Copying {} at {}/s takes about {}.",
        moves.len(),
        ByteSize(moves.iter().map(|one| one.bytes).sum()).display().si(),
        throttle.display().si(),
        humantime::format_duration(Duration::from_secs(seconds))
    )
}

/// Sets or removes the throttle of all brokers for these topics.
async fn set_throttle(cluster: &mut Cluster, topics: &BTreeSet<&str>, rate: Option<ByteSize>) -> Result<(), Failure> {
    let resource = |kind: i8, name: &str, settings: [&str; 2], value: Option<String>| {
        let change = AlterableConfig::default().with_config_operation(value.is_none().into());
        let changes = settings.map(|name| change.clone().with_name(text(name)).with_value(value.as_deref().map(text)));
        AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(changes.into())
    };
    // A broker of Apache Kafka accepts only changes of its own settings.
    let of_brokers = cluster.brokers().into_iter().filter(|_| !topics.is_empty()).map(|id| {
        (Destination::Broker(id), vec![resource(BROKER, &id.to_string(), RATES, rate.map(|rate| rate.0.to_string()))])
    });
    let of_topics: Vec<_> =
        topics.iter().map(|topic| resource(TOPIC, topic, REPLICAS, rate.map(|_| ALL.into()))).collect();
    let of_topics = of_topics.chunks(CHANGES_PER_REQUEST).map(|some| (Destination::AnyBroker, some.to_vec()));
    for (broker, resources) in of_brokers.chain(of_topics) {
        let request = |_| IncrementalAlterConfigsRequest::default().with_resources(resources.clone());
        let response = match cluster.ask(broker, request).await {
            // The connection may be as old as the moves.
            Err(Error::Unreachable { .. }) => cluster.ask(broker, request).await?,
            response => response?,
        };
        for result in response.responses {
            check(result.error_code, result.error_message.as_deref(), format!("throttle of {}", result.resource_name))?;
        }
    }
    Ok(())
}

async fn start_moves(cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
    let topics = moves.chunk_by(|one, two| one.partition.0 == two.partition.0).map(|of_topic| {
        let partitions = of_topic.iter().map(|one| {
            let replicas = one.to.iter().map(|id| (*id).into()).collect();
            ReassignablePartition::default().with_partition_index(one.partition.1).with_replicas(Some(replicas))
        });
        ReassignableTopic::default()
            .with_name(topic_name(&of_topic[0].partition.0))
            .with_partitions(partitions.collect())
    });
    let request = AlterPartitionReassignmentsRequest::default().with_topics(topics.collect());
    let response = cluster.ask(Destination::AnyBroker, |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), "could not move partitions")?;
    for topic in response.responses {
        for result in topic.partitions {
            let what = format!("could not move {}-{}", topic.name.as_str(), result.partition_index);
            check(result.error_code, result.error_message.as_deref(), what)?;
        }
    }
    Ok(())
}

/// The number of partitions that are moving.
async fn moving(cluster: &mut Cluster) -> Result<usize, Error> {
    let request = |_| ListPartitionReassignmentsRequest::default().with_topics(None);
    let response = cluster.ask(Destination::AnyBroker, request).await?;
    check(response.error_code, response.error_message.as_deref(), "could not list the moving partitions")?;
    Ok(response.topics.iter().map(|topic| topic.partitions.len()).sum())
}

/// Waits for all moves, also across the restart of a node.
async fn wait_for_moves(cluster: &mut Cluster) -> Result<(), Failure> {
    let (mut reported, mut last_response) = (0, Instant::now());
    loop {
        match moving(cluster).await {
            Ok(0) => return Ok(()),
            Ok(count) => {
                if std::mem::replace(&mut reported, count) != count {
                    eprintln!("partitions still moving: {count}");
                }
                last_response = Instant::now();
            }
            Err(error) if last_response.elapsed() > cluster.settings().timeout * 2 => return Err(error.into()),
            Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}
