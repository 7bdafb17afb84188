//! `klamm cluster`: brokers, partition health, features and the metadata quorum.

mod capacity;
mod controllers;
mod elect;
mod health;
mod migration;
mod moves;
pub(super) mod nodes;
pub(super) mod readiness;
mod rebalance;
pub(super) mod replicas;
pub(super) mod set_aside;
mod skip_damage;
pub(super) mod stopped;
mod throttle;
mod unregister;

use super::output::{Output, Table, cells};
use super::{ConnectionOptions, Failure, run_to_end, with_cluster};
use crate::client::{Cluster, Destination, check, text};
use crate::types::parse_duration;
use clap::{Args, Subcommand};
use controllers::describe_quorum;
use kafka_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use std::process::ExitCode;
use std::time::Duration;

#[derive(Args, Clone, Debug)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// The subcommands of `klamm cluster`.
#[derive(Subcommand, Clone, Debug)]
enum Command {
    /// List the nodes with their roles, lag, partitions and disk use [default subcommand]
    #[command(visible_alias = "ls", aliases = ["list", "brokers"])]
    Nodes,
    /// Show the cluster ID, active controller, brokers and disk space; on a terminal, also list all controllers.
    #[command(alias = "describe")]
    Info,
    /// Ask the controllers and every broker what is wrong; exit with 1 if anything is.
    Health,
    /// Show how fast each topic grows, and when each broker will reach max_size or fill its disk.
    Capacity,
    /// List features with their levels.
    Features,
    /// List the voters and observers of the metadata quorum, with their lag.
    Quorum,
    /// Move replicas and leaders to balance disk use and load, and to spread replicas over racks.
    Rebalance(rebalance::Arguments),
    /// For each leaderless partition, elect the running replica that is most up to date; this can lose records.
    Elect(elect::Arguments),
    /// List the records that brokers have set aside, and put them back.
    SetAside(set_aside::Arguments),
    /// Give up damaged records of which no replica has a good copy.
    SkipDamage(skip_damage::Arguments),
    /// Cancel partition reassignments that are in progress.
    CancelMoves(moves::CancelArguments),
    /// Remove a broker that has stopped for good.
    Unregister(unregister::Arguments),
    /// Check that the cluster would keep working during a node's restart; exit with 1 if not.
    ReadyToRestart {
        /// ID of the node to restart.
        id: i32,
        /// Wait for the cluster to become ready, for at most this time, such as 10min.
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        wait: Option<Duration>,
    },
    /// Replace the controllers of Apache Kafka by Klamm's, while the cluster runs.
    TakeOver(migration::TakeOver),
    /// Replace Klamm's controllers by those of Apache Kafka, while the cluster runs.
    HandOver {
        /// The node IDs of Apache Kafka's controllers, separated by commas.
        #[arg(required = true, value_delimiter = ',')]
        ids: Vec<i32>,
    },
    /// Make a running controller a voter of the metadata quorum.
    AddController {
        /// Node ID of the controller.
        id: i32,
    },
    /// Remove a controller from the voters of the metadata quorum.
    RemoveController {
        /// Node ID of the controller.
        id: i32,
    },
    /// Continue from one stopped node, after the loss of the metadata log or of a majority of the voters.
    Recover(stopped::recover::Arguments),
    /// Let a stopped node whose metadata log cannot be used join the running cluster again.
    Rejoin(stopped::NodeOptions),
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let output = arguments.output;
    let command = arguments.command.clone().unwrap_or(Command::Nodes);
    if let Command::TakeOver(forced @ migration::TakeOver { force: true, .. }) = &command {
        return run_to_end(async { migration::force_take_over(&arguments.connection.settings()?, forced).await });
    }
    if let Command::Health = command {
        return run_to_end(health::run(&arguments.connection, output));
    }
    if let Command::Recover(options) = &command {
        return run_to_end(stopped::recover::run(options));
    }
    if let Command::Rejoin(options) = &command {
        return run_to_end(stopped::rejoin::run(options));
    }
    with_cluster(&arguments.connection, async |cluster| match command {
        Command::Recover(_) | Command::Rejoin(_) => unreachable!("it needs no connection"),
        Command::Nodes => nodes::list(cluster, output).await,
        Command::Rebalance(options) => rebalance::run(cluster, &options, output).await,
        Command::Elect(options) => elect::run(cluster, &options, output).await,
        Command::ReadyToRestart { id, wait } => nodes::ready_to_restart(cluster, id, wait.unwrap_or_default()).await,
        Command::TakeOver(options) => migration::take_over(cluster, &options).await,
        Command::HandOver { ids } => migration::hand_over(cluster, &ids).await,
        Command::SetAside(options) => set_aside::run(cluster, &options, output).await,
        Command::SkipDamage(options) => skip_damage::run(cluster, &options).await,
        Command::Info => info(cluster, output).await,
        Command::Health => unreachable!("it opens its own connections"),
        Command::CancelMoves(options) => moves::run_cancel(cluster, &options, output).await,
        Command::Unregister(options) => unregister::run(cluster, &options).await,
        Command::Capacity => capacity::run(cluster, output).await,
        Command::Features => features(cluster, output).await,
        Command::Quorum => quorum(cluster, output).await,
        Command::AddController { id } => controllers::add(cluster, id).await,
        Command::RemoveController { id } => controllers::remove(cluster, id).await,
    })
}

async fn info(cluster: &mut Cluster, output: Output) -> Result<ExitCode, Failure> {
    let found = cluster.metadata(None).await?;
    let partitions: usize = found.topics.iter().map(|topic| topic.partitions.len()).sum();
    // In a cluster with KRaft, the metadata names any broker as the controller.
    let quorum = describe_quorum(cluster).await.ok();
    let leader = quorum.iter().flat_map(|quorum| &quorum.topics).flat_map(|topic| &topic.partitions).next();
    let leader = leader.map_or(found.controller_id, |partition| partition.leader_id).0;
    let mut about = Table::new(&["id", "controller", "topics", "partitions"]);
    let id = found.cluster_id.map(|id| id.to_string());
    about.row(cells![id, leader, found.topics.len(), partitions]);
    let mut controllers = Table::new(&["controller", "address", "state"]);
    for node in quorum.into_iter().flat_map(|quorum| quorum.nodes) {
        let address = node.listeners.first().map(|listener| format!("{}:{}", listener.host, listener.port));
        let state = if node.node_id.0 == leader { "active" } else { "standby" };
        controllers.row(cells![node.node_id.0, address, state]);
    }
    let mut brokers = Table::new(&["broker", "address", "rack", "data bytes", "free bytes", "directory"]);
    for broker in found.brokers {
        let id = broker.node_id.0;
        let address = format!("{}:{}", broker.host, broker.port);
        let rack = broker.rack.map(|rack| rack.to_string());
        let directories = cluster.admin().log_directories(id).await?.results;
        for directory in directories {
            let partitions = directory.topics.iter().flat_map(|topic| &topic.partitions);
            let bytes: i64 = partitions.map(|partition| partition.partition_size).sum();
            let free = Some(directory.usable_bytes).filter(|bytes| *bytes >= 0);
            let path = directory.log_dir.to_string();
            brokers.row(cells![id, address.clone(), rack.clone(), bytes, free, path]);
        }
    }
    let mut tables = vec![("cluster", about), ("brokers", brokers)];
    tables.extend(output.is_for_people().then_some(("controllers", controllers)));
    output.print_all(&tables)?;
    Ok(ExitCode::SUCCESS)
}

async fn api_versions(cluster: &mut Cluster) -> Result<ApiVersionsResponse, Failure> {
    let request = |version| match version {
        ..3 => ApiVersionsRequest::default(),
        _ => ApiVersionsRequest::default()
            .with_client_software_name(text("klamm"))
            .with_client_software_version(text(env!("CARGO_PKG_VERSION"))),
    };
    Ok(cluster.ask(Destination::AnyBroker, request).await?)
}

async fn features(cluster: &mut Cluster, output: Output) -> Result<ExitCode, Failure> {
    let response = api_versions(cluster).await?;
    let mut table = Table::new(&["feature", "level", "lowest", "highest"]);
    for feature in response.supported_features {
        let level = response.finalized_features.iter().find(|finalized| finalized.name == feature.name);
        let level = level.map_or(0, |level| level.max_version_level);
        table.row(cells![feature.name.to_string(), level, feature.min_version, feature.max_version]);
    }
    output.print(&table)?;
    Ok(ExitCode::SUCCESS)
}

async fn quorum(cluster: &mut Cluster, output: Output) -> Result<ExitCode, Failure> {
    let response = describe_quorum(cluster).await?;
    let mut table = Table::new(&["node", "role", "log end", "behind"]);
    for partition in response.topics.into_iter().flat_map(|topic| topic.partitions) {
        check(partition.error_code, partition.error_message.as_deref(), "could not describe the metadata quorum")?;
        let leader = partition.leader_id;
        let end = partition.current_voters.iter().map(|voter| voter.log_end_offset).max().unwrap_or(0);
        let voters = partition
            .current_voters
            .iter()
            .map(|node| (node, if node.replica_id == leader { "leader" } else { "voter" }));
        for (node, role) in voters.chain(partition.observers.iter().map(|node| (node, "observer"))) {
            table.row(cells![node.replica_id.0, role, node.log_end_offset, end - node.log_end_offset]);
        }
    }
    output.print(&table)?;
    Ok(ExitCode::SUCCESS)
}
