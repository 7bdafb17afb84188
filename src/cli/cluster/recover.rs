//! `klamm cluster recover`: makes a stopped controller the only voter of its quorum.
//!
//! Invariants:
//! * the command contacts no other node, so it is safe on a copy of a running cluster;
//! * it holds the lock of the data directory, so the node is not running.

use crate::kraft::quorum::{Found, Losses, Quorum, QuorumConfig, Recovery};
use crate::runtime::{Clock, Disk};
use crate::storage::{self, DataDirectory, Tuning};
use crate::types::BrokerId;
use crate::{Confirmation, Failure, usage, with_path};
use clap::Args;
use klamm_config::{BrokerConfig, Environment, Flags};
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// How many partitions of each kind the preview names.
const LISTED_MAX: usize = 20;

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Recover the controller with this data directory.
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "config")]
    data_dir: Option<String>,
    /// Read the directories from this file, klamm.toml or server.properties; --data-dir takes precedence.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Continue from a restored metadata log, even if this node is already the only voter.
    #[arg(long)]
    restored: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub fn run(arguments: &Arguments) -> Result<ExitCode, Failure> {
    let flags = Flags { data_dir: arguments.data_dir.clone(), ..Flags::default() };
    let mut environment = Environment::from_process();
    // The chart's pods set this variable, but name the certificate only in the broker's own settings.
    environment.override_native("KLAMM_ADMIN_TLS", "false");
    let config = BrokerConfig::load_in(&environment, arguments.config.as_deref(), &flags);
    let config = config.map_err(|error| usage(error.to_string()))?;
    let path = &config.data_dir;
    let metadata_dir = config.metadata_folder();
    if !matches!(Quorum::find(&metadata_dir).map_err(failed(path))?, Found::Log(_)) {
        return Err(failed(path)(
            "it is not the data directory of a controller. If the node has a metadata.log.dir, add --config",
        ));
    }
    crate::owner::warn_root(path);
    let (mut directory, node_id) = lock(path, config.node_id).map_err(failed(path))?;
    directory.set_metadata_directory(config.metadata_dir.as_deref()).map_err(failed(path))?;
    let (Some(cluster_id), Some(directory_id)) = (directory.cluster_id().cloned(), directory.directory_id()) else {
        return Err(failed(path)(
            "meta.properties is missing or damaged. If this is not the node's data directory, name that with --data-dir. Otherwise, \
             start the node once, which restores the file",
        ));
    };
    let identity = QuorumConfig { node_id, cluster_id, directory_id: directory_id.0, disk: Disk::system() };
    let is_only_voter = Quorum::read_voters(&metadata_dir, &identity).is_ok_and(|voters| voters == [node_id]);
    if is_only_voter && !arguments.restored {
        println!("node {node_id} is the only voter already. If its metadata log comes from a backup, add --restored");
        return Ok(ExitCode::SUCCESS);
    }
    let mut recovery = Recovery::read(&metadata_dir, identity).map_err(failed(path))?;
    if arguments.restored {
        recovery.mark_restored();
    }
    if is_only_voter {
        return continue_restored(recovery, arguments, path);
    }
    let mut preview = preview(node_id, &recovery.other_voters(), &recovery.losses());
    if arguments.restored {
        preview = format!("{preview}\n{}", after_restore(&recovery));
    }
    if arguments.confirmation.confirm(&preview, "Are the other voters lost permanently?")? {
        recovery.apply(Clock::system().now()).map_err(failed(path))?;
        println!(
            "node {node_id} is the only voter. Start it, then the other controllers. If one of them still has partitions, move only \
             the directory __cluster_metadata-0 out of its data directory; the others start with empty ones"
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// How partitions get their leaders after `--restored`.
fn after_restore(recovery: &Recovery) -> String {
    let waiting =
        "A partition has no leader until all its replicas run. If a broker does not return, use `klamm cluster elect`.";
    let mut lines = vec![waiting.to_owned()];
    let settings = recovery.unclean_settings();
    if !settings.is_empty() {
        lines.push("This turns unclean elections off. Save these commands, which undo that, and run them when all partitions have leaders:".into());
    }
    for (topic, value) in settings {
        let resource = match topic {
            None => "broker ''".into(),
            Some(topic) if topic.starts_with('-') => format!("topic -- {topic}"),
            Some(topic) => format!("topic {topic}"),
        };
        lines.push(format!(
            "  klamm config set {resource} unclean.leader.election.enable={}",
            value.unwrap_or_default()
        ));
    }
    lines.join("\n")
}

/// Skips the leader epochs and producer ids that the lost part of the log may have given out, and that the partitions still contain.
fn continue_restored(recovery: Recovery, arguments: &Arguments, path: &Path) -> Result<ExitCode, Failure> {
    let preview = format!(
        "This gives up the changes of topics, settings, ACLs and users after offset {} of the metadata log, where this copy ends.\n\
         Brokers with newer metadata stop until you remove it (docs/operations/recovery.md).\n{}",
        recovery.losses().log_end,
        after_restore(&recovery)
    );
    if arguments.confirmation.confirm(&preview, "Is the newer metadata log lost permanently?")? {
        recovery.apply(Clock::system().now()).map_err(failed(path))?;
        println!(
            "the metadata log continues with new leader epochs and producer ids. Start the controller, then the brokers"
        );
    }
    Ok(ExitCode::SUCCESS)
}

fn failed<E: Display>(path: &Path) -> impl Fn(E) -> Failure {
    move |error| io::Error::other(with_path(path, error)).into()
}

/// Locks the directory, whichever node it belongs to.
fn lock(path: &Path, expected: BrokerId) -> Result<(DataDirectory, BrokerId), storage::Error> {
    let inspect = |id| DataDirectory::inspect(Disk::system(), path, id, Tuning::default()).map(|locked| (locked, id));
    match inspect(expected) {
        Err(storage::Error::WrongNode { found, .. }) => inspect(found),
        other => other,
    }
}

fn preview(own: BrokerId, removed: &[BrokerId], losses: &Losses) -> String {
    let Losses { log_end, without_replica, behind, other_brokers } = losses;
    let mut lines = vec![
        format!("This makes node {own} the only voter, and removes these voters: {}.", list(removed)),
        "If they are running, they stop when this node starts. They cannot return with their metadata logs.".into(),
        "This may be lost:".into(),
        format!(
            "* changes of topics, settings, ACLs and users after offset {log_end} of the metadata log, where this node's copy ends"
        ),
    ];
    if !without_replica.is_empty() {
        lines.push(format!("* all records of partitions that only the removed nodes have: {}", list(without_replica)));
    }
    if !behind.is_empty() {
        lines.push(format!(
            "* the newest records of partitions that are in sync only on the removed nodes: {}",
            list(behind)
        ));
    }
    lines.push("* records that the other nodes accepted after this one had stopped, or had lost contact".into());
    if !other_brokers.is_empty() {
        lines.push(format!(
            "These brokers stop if they have newer metadata (docs/operations/recovery.md): {}.",
            list(other_brokers)
        ));
    }
    lines.join("\n")
}

fn list(items: &[impl Display]) -> String {
    let named: Vec<String> = items.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    match items.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
