//! `klamm format`: assigns a new data directory to a cluster before the first start, as `kafka-storage.sh format` does.
//!
//! Invariants:
//! * a directory that belongs to a cluster is not changed. That is no error if it is the right one, so that scripts can run this before each
//!   start;
//! * without it, the first start chooses an ID, or gets it from the controllers.

use super::{FAILED, USAGE, with_path};
use crate::config::{BrokerConfig, Environment, Flags, parse_voters};
use crate::runtime::Disk;
use crate::storage::{DataDirectory, Error, MetadataOwner, QuorumStateFile, Tuning};
use crate::types::{BrokerId, ClusterId, TopicId};
use clap::Args;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub(super) struct Arguments {
    /// Use this cluster ID, for instance from kafka-storage.sh random-uuid [env: CLUSTER_ID] [default: a new one]
    #[arg(long, value_name = "ID", value_parser = parse)]
    cluster_id: Option<ClusterId>,
    /// Read this configuration file, klamm.toml or server.properties.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Format this directory [env: KAFKA_LOG_DIRS] [default: ./klamm-data]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<String>,
    /// Use this node ID in the cluster [env: KAFKA_NODE_ID] [default: 1]
    #[arg(long, value_name = "ID")]
    node_id: Option<String>,
    /// Found the cluster with these controllers, each as ID@HOST:PORT.
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    initial_controllers: Vec<String>,
    /// Found the cluster with this controller as its only voter.
    #[arg(long, conflicts_with = "initial_controllers")]
    standalone: bool,
    /// Prepare to replace these running controllers of Apache Kafka, each as HOST:PORT.
    #[arg(long, value_name = "LIST", value_delimiter = ',', requires = "cluster_id")]
    take_over_from: Vec<String>,
}

fn parse(text: &str) -> Result<ClusterId, &'static str> {
    ClusterId::parse(text).ok_or("write 22 characters of URL-safe base64, or another text without spaces")
}

/// Formats the directory and prints its cluster ID.
pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let Arguments { cluster_id, config, data_dir, node_id, .. } = arguments.clone();
    let flags = Flags { data_dir, node_id, ..Flags::default() };
    let config = match BrokerConfig::load_in(&Environment::of_process(), config.as_deref(), &flags) {
        Ok(config) => config,
        Err(error) => {
            eprintln!("klamm: {error}");
            return ExitCode::from(USAGE);
        }
    };
    let wanted = cluster_id.or(config.cluster_id.clone());
    let path = config.data_dir.display();
    let founders = match founders(arguments, config.node_id) {
        Ok(founders) => founders,
        Err(reason) => {
            eprintln!("klamm: --initial-controllers: {reason}");
            return ExitCode::from(USAGE);
        }
    };
    match format(&config, wanted, founders, &arguments.take_over_from) {
        Ok((cluster_id, true)) => {
            let role = if config.controller.is_some() { "controller" } else { "broker" };
            println!("{path} was formatted: {role} {} of cluster {cluster_id}", config.node_id);
        }
        Ok((cluster_id, false)) => println!("{path} belongs to cluster {cluster_id} already"),
        Err(error) => {
            eprintln!("klamm: {}", with_path(&config.data_dir, error));
            return ExitCode::from(FAILED);
        }
    }
    ExitCode::SUCCESS
}

/// The first voters of a cluster, with their addresses.
type Founders = BTreeMap<BrokerId, String>;

fn founders(arguments: &Arguments, own: BrokerId) -> Result<Founders, String> {
    if arguments.standalone {
        return Ok(Founders::from([(own, String::new())]));
    }
    let mut founders = parse_voters(&arguments.initial_controllers).map_err(|_| "write each one as ID@HOST:PORT")?;
    // Kafka's lists have directory IDs. They are ignored: a script that formats a replaced disk must not give it the lost one's identity.
    for address in founders.values_mut() {
        if let Some((before, _)) = address.rsplit_once(':').filter(|(_, last)| last.parse::<TopicId>().is_ok()) {
            *address = before.to_owned();
        }
    }
    match founders.len() {
        0 => Ok(founders),
        _ if !founders.contains_key(&own) => Err(format!("the list lacks this node, {own}")),
        2.. if arguments.cluster_id.is_none() => Err("all of them need the same --cluster-id".into()),
        _ => Ok(founders),
    }
}

/// Returns the cluster, and whether the directory is new there.
fn format(
    config: &BrokerConfig,
    wanted: Option<ClusterId>,
    founders: Founders,
    predecessors: &[String],
) -> Result<(ClusterId, bool), String> {
    let text = |error: Error| error.to_string();
    let directory = DataDirectory::inspect(Disk::system(), &config.data_dir, config.node_id, Tuning::default());
    let mut directory = directory.map_err(text)?;
    let known = directory.cluster_id().cloned();
    let metadata = config.data_dir.join("__cluster_metadata-0");
    let has_data = metadata.exists() || !directory.partitions().map_err(text)?.is_empty();
    if known.is_none() && has_data {
        return Err("it has data, but no valid meta.properties. Start the broker, which restores the file or reports the reason".into());
    }
    let stored = QuorumStateFile::read(&metadata).ok().flatten().and_then(|state| state.klamm);
    if has_data && !predecessors.is_empty() && stored.is_none_or(|owner| owner.predecessors.is_empty()) {
        return Err("it has data already; a takeover needs an empty data directory".into());
    }
    let cluster_id = wanted.or(known.clone()).unwrap_or_else(ClusterId::random);
    directory.format(&cluster_id).map_err(text)?;
    if !has_data && (!founders.is_empty() || !predecessors.is_empty()) {
        directory.format_as(&cluster_id, TopicId::random()).map_err(text)?;
        let mut owner = MetadataOwner::new(cluster_id.clone(), config.node_id, true);
        (owner.initial_voters, owner.predecessors) = (founders, predecessors.to_vec());
        directory.disk().create_folders(&metadata).map_err(|error| error.to_string())?;
        QuorumStateFile::new(owner).write(directory.disk(), &metadata).map_err(text)?;
    }
    Ok((cluster_id, known.is_none()))
}
