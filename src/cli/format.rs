//! `klamm format`: assigns a new data directory to a cluster before the first start, as `kafka-storage.sh format` does.
//!
//! Invariants:
//! * a directory that belongs to a cluster is not changed. That is no error if it is the right one, so that scripts can run this before each
//!   start;
//! * without it, the first start chooses an ID, or gets it from the controllers.

use super::{FAILED, USAGE, fail, with_path};
use crate::broker::initial_metadata::{Choices, InvalidChoice};
use crate::runtime::Disk;
use crate::storage::{DataDirectory, Error, MetadataOwner, QuorumStateFile, Tuning};
use crate::types::{BrokerId, ClusterId, TopicId};
use clap::Args;
use klamm_config::{self as config, BrokerConfig, Environment, Flags, parse_initial_controllers};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub(super) struct Arguments {
    /// Use this cluster ID, for instance from kafka-storage.sh random-uuid [env: CLUSTER_ID] [default: a new one]
    #[arg(short = 't', long, value_name = "ID", value_parser = parse, allow_hyphen_values = true)]
    cluster_id: Option<ClusterId>,
    /// Read this configuration file, klamm.toml or server.properties.
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Format this directory [env: KAFKA_LOG_DIRS] [default: ./klamm-data]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<String>,
    /// Use this node ID in the cluster [env: KAFKA_NODE_ID] [default: 1]
    #[arg(long, value_name = "ID")]
    node_id: Option<String>,
    /// Form a new cluster with these controllers, each as ID@HOST:PORT.
    #[arg(short = 'I', long, value_name = "LIST", value_delimiter = ',')]
    initial_controllers: Vec<String>,
    /// Form a new cluster with this controller as its only voter.
    #[arg(short, long, conflicts_with = "initial_controllers")]
    standalone: bool,
    /// Join a cluster formed by other controllers.
    #[arg(short = 'N', long, conflicts_with_all = ["initial_controllers", "standalone"])]
    no_initial_controllers: bool,
    /// Create this user in a new cluster: SCRAM-SHA-256=[name=NAME,password=PASSWORD] [repeatable]
    #[arg(short = 'S', long, value_name = "USER")]
    add_scram: Vec<String>,
    /// Give a new cluster the features of this release of Apache Kafka, 4.1 to 4.4.
    #[arg(short, long, value_name = "VERSION")]
    release_version: Option<String>,
    /// Set the level of a feature in a new cluster [repeatable]
    #[arg(short, long, value_name = "NAME=LEVEL")]
    feature: Vec<String>,
    /// Leave a formatted directory as it is, even if it belongs to another cluster.
    #[arg(short = 'g', long)]
    ignore_formatted: bool,
    /// Prepare to replace these running controllers of Apache Kafka, each as HOST:PORT.
    #[arg(long, value_name = "LIST", value_delimiter = ',', value_parser = address, requires = "cluster_id")]
    take_over_from: Vec<String>,
}

fn parse(text: &str) -> Result<ClusterId, &'static str> {
    ClusterId::parse(text).ok_or("write 22 characters of URL-safe base64, or another text without spaces")
}

fn address(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_address =
        |(host, port): (&str, &str)| !host.is_empty() && !host.contains('@') && port.parse::<u16>().is_ok();
    text.rsplit_once(':').is_some_and(is_address).then(|| text.into()).ok_or("write each one as HOST:PORT")
}

/// Why the directory was not formatted.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Config(#[from] config::Error),
    #[error(transparent)]
    Choice(#[from] InvalidChoice),
    #[error("{0}")]
    Usage(&'static str),
    #[error(
        "--initial-controllers: the list lacks this node, {0}. To join their cluster, use --no-initial-controllers"
    )]
    NotListed(BrokerId),
    #[error(transparent)]
    Storage(#[from] Error),
    #[error("{0}")]
    HasData(&'static str),
}

/// The first voters of a cluster, with their addresses.
type Founders = BTreeMap<BrokerId, String>;

/// Formats the directory and prints its cluster ID.
pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let flags = Flags { data_dir: arguments.data_dir.clone(), node_id: arguments.node_id.clone(), ..Flags::default() };
    let config = match BrokerConfig::load_in(&Environment::from_process(), arguments.config.as_deref(), &flags) {
        Ok(config) => config,
        Err(error) => return fail(USAGE, error),
    };
    super::owner::warn_root(&config.data_dir);
    match format(&config, arguments) {
        Ok(result) => {
            println!("{} {result}", config.data_dir.display());
            ExitCode::SUCCESS
        }
        Err(error @ (Failure::Storage(_) | Failure::HasData(_))) => fail(FAILED, with_path(&config.data_dir, error)),
        Err(error) => fail(USAGE, error),
    }
}

/// Returns what has happened to the directory.
fn format(config: &BrokerConfig, arguments: &Arguments) -> Result<String, Failure> {
    let Arguments { release_version, feature, add_scram, take_over_from: predecessors, .. } = arguments;
    let wanted = arguments.cluster_id.clone().or(config.cluster_id.clone());
    let founders = founders(arguments, config)?;
    if founders.len() > 1 && wanted.is_none() && config.proposed_cluster_id.is_none() {
        return Err(Failure::Usage("--initial-controllers: all of them need the same --cluster-id"));
    }
    if arguments.no_initial_controllers && wanted.is_none() && config.proposed_cluster_id.is_none() {
        return Err(Failure::Usage("--no-initial-controllers needs the --cluster-id of the cluster to join"));
    }
    let choices = Choices::parse(release_version.as_deref(), feature, add_scram)?;
    let mut directory = DataDirectory::inspect(Disk::system(), &config.data_dir, config.node_id, Tuning::default())?;
    directory.set_metadata_directory(config.metadata_dir.as_deref())?;
    if !is_only_broker(config) {
        directory.expect_metadata_log()?;
    }
    let known = directory.cluster_id().cloned();
    if let Some(known) = known.as_ref().filter(|_| arguments.ignore_formatted) {
        if let Some(wanted) = wanted.filter(|wanted| wanted != known) {
            eprintln!("note: the directory keeps its cluster ID, and does not get {wanted}");
        }
        return Ok(format!("belongs to cluster {known} already"));
    }
    let metadata = config.metadata_folder();
    let has_metadata = metadata.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    let has_data = has_metadata || !directory.partitions()?.is_empty();
    if known.is_none() && has_data {
        return Err(Failure::HasData(
            "it has data, but no valid meta.properties. Start the broker, which restores the file or reports the reason",
        ));
    }
    let stored = QuorumStateFile::read(&metadata).ok().flatten().and_then(|state| state.klamm);
    if has_data && !predecessors.is_empty() && stored.is_none_or(|owner| owner.predecessors.is_empty()) {
        return Err(Failure::HasData("it has data already; a takeover needs an empty data directory"));
    }
    let cluster_id = wanted.or(known.clone()).or(config.proposed_cluster_id.clone()).unwrap_or_else(ClusterId::random);
    directory.format(&cluster_id)?;
    if !choices.is_empty() {
        save_choices(&choices, config, (!has_data).then_some(&directory))?;
    }
    let only_joins = arguments.no_initial_controllers && !is_only_broker(config);
    if !has_data && (only_joins || !founders.is_empty() || !predecessors.is_empty()) {
        directory.format_as(&cluster_id, TopicId::random())?;
        let mut owner = MetadataOwner::new(cluster_id.clone(), config.node_id, true);
        owner.initial_voters = founders;
        owner.predecessors.clone_from(predecessors);
        owner.only_joins = only_joins;
        let created = directory.disk().create_folders(&metadata);
        created.map_err(|source| Error::Io { operation: "create", path: metadata.clone(), source })?;
        QuorumStateFile::new(owner).write(directory.disk(), &metadata)?;
    }
    if known.is_some() {
        return Ok(format!("belongs to cluster {cluster_id} already"));
    }
    let role = if config.controller.is_some() { "controller" } else { "broker" };
    Ok(format!("was formatted: {role} {} of cluster {cluster_id}", config.node_id))
}

fn is_only_broker(config: &BrokerConfig) -> bool {
    config.cluster.is_some() && config.controller.is_none()
}

fn founders(arguments: &Arguments, config: &BrokerConfig) -> Result<Founders, Failure> {
    let own = config.node_id;
    if arguments.standalone && is_only_broker(config) {
        return Err(Failure::Usage("--standalone needs a node with the role controller: set process.roles"));
    }
    if arguments.standalone {
        return Ok(Founders::from([(own, String::new())]));
    }
    let founders = parse_initial_controllers(&arguments.initial_controllers).ok_or(Failure::Usage(
        "--initial-controllers: write each one as ID@HOST:PORT, with an ID and an address of its own",
    ))?;
    // Scripts often give all nodes the same options.
    if is_only_broker(config) {
        return Ok(Founders::new());
    }
    if !founders.is_empty() && !founders.contains_key(&own) {
        return Err(Failure::NotListed(own));
    }
    Ok(founders)
}

/// Stores users and features in a directory that has no data yet, if its node can found a cluster.
fn save_choices(choices: &Choices, config: &BrokerConfig, empty: Option<&DataDirectory>) -> Result<(), Error> {
    let Some(directory) = empty.filter(|_| !is_only_broker(config)) else {
        eprintln!(
            "note: users and features are ignored here; they apply when the controllers of a new cluster are first formatted"
        );
        return Ok(());
    };
    choices.notes.iter().for_each(|note| eprintln!("note: {note}"));
    choices.save(directory)
}
