//! The commands that change the metadata log of a stopped node.
//!
//! Invariants:
//! * they hold the lock of the data directory, so the node is not running;
//! * they look at the other controllers first. A refusal names the command that is right instead.

pub mod recover;
pub mod rejoin;

use crate::broker::recovery::{Neighbour, command_options, configured_controllers, contact};
use crate::kraft::quorum::{self, Found, OtherController, Quorum, QuorumConfig, Recovery};
use crate::runtime::Disk;
use crate::storage::{self, DataDirectory, Tuning};
use crate::types::{BrokerId, ClusterId};
use crate::{Confirmation, Failure, usage, with_path};
use clap::Args;
use futures_util::future::join_all;
use klamm_config::{BrokerConfig, Environment, Flags};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Args, Clone, Debug)]
pub struct NodeOptions {
    /// Use the node with this data directory.
    #[arg(long, value_name = "DIRECTORY", required_unless_present = "config")]
    data_dir: Option<String>,
    /// Read the node's settings from this file, klamm.toml or server.properties; --data-dir takes precedence.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Use this node ID if the directory has lost its own.
    #[arg(long, value_name = "ID")]
    node_id: Option<String>,
    /// Look for other controllers here [default: as in the settings, or else in the metadata log]
    #[arg(long, value_name = "[ID@]HOST:PORT,...", value_delimiter = ',')]
    controllers: Vec<String>,
    /// Continue although the state of a running node is unknown.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// A node whose data directory is locked.
struct StoppedNode<'a> {
    options: &'a NodeOptions,
    config: BrokerConfig,
    directory: DataDirectory,
    id: BrokerId,
    /// The directory of its metadata log.
    folder: PathBuf,
}

/// The other controllers of a node.
#[derive(Default)]
struct Others {
    running: Vec<OtherController>,
    /// The addresses without an answer.
    silent: Vec<String>,
}

impl StoppedNode<'_> {
    fn open(options: &NodeOptions) -> Result<StoppedNode<'_>, Failure> {
        let flags = Flags { data_dir: options.data_dir.clone(), node_id: options.node_id.clone(), ..Flags::default() };
        let mut environment = Environment::from_process();
        // The chart's pods set this variable, but name the certificate only in the broker's own settings.
        environment.override_native("KLAMM_ADMIN_TLS", "false");
        let config = BrokerConfig::load_in(&environment, options.config.as_deref(), &flags);
        let config = config.map_err(|error| usage(error.to_string()))?;
        let path = &config.data_dir;
        if !path.is_dir() {
            return Err(refusal(with_path(
                path,
                "there is no such directory. Name the node's data directory with --data-dir",
            )));
        }
        crate::owner::warn_root(path);
        let (mut directory, id) = lock(path, config.node_id).map_err(refusal)?;
        directory.set_metadata_directory(config.metadata_dir.as_deref()).map_err(refusal)?;
        let folder = directory.metadata_folder().map_err(refusal)?;
        Ok(StoppedNode { options, config, directory, id, folder })
    }

    fn identity(&self, cluster_id: ClusterId) -> QuorumConfig {
        let directory_id = self.directory.directory_id().map(|id| id.0).unwrap_or_default();
        QuorumConfig { node_id: self.id, cluster_id, directory_id, disk: Disk::system() }
    }

    fn is_only_broker(&self) -> bool {
        matches!(Quorum::find(&self.folder), Ok(Found::ClusterLog))
    }

    /// The log of this controller in a directory; `None` if it is missing or damaged.
    fn read_log(&self, folder: &Path) -> Result<Option<Recovery>, Failure> {
        let Some(cluster_id) = self.directory.cluster_id() else { return Ok(None) };
        let read = Quorum::find(folder).and_then(|found| match found {
            Found::Log(_) => Recovery::read(folder, self.identity(cluster_id.clone())).map(Some),
            Found::Nothing | Found::Remains | Found::ClusterLog => Ok(None),
        });
        match read {
            Err(error) if error.is_damage() || matches!(error, quorum::Error::NoQuorum { .. }) => Ok(None),
            other => other.map_err(refusal),
        }
    }

    fn controllers(&self) -> Vec<String> {
        if self.options.controllers.is_empty() {
            configured_controllers(&self.config)
        } else {
            self.options.controllers.clone()
        }
    }

    async fn find_others(&self, log: Option<&Recovery>) -> Result<Others, Failure> {
        let named = Some(self.controllers()).filter(|named| !named.is_empty()).or(log.map(Recovery::other_addresses));
        let named = named.iter().flatten().filter(|one| !one.starts_with(&format!("{}@", self.id)));
        let addresses: BTreeSet<_> = named.filter_map(|one| one.rsplit('@').next()).collect();
        let mut others = Others::default();
        for (address, found) in
            addresses.iter().zip(join_all(addresses.iter().map(|one| contact(&self.config, one))).await)
        {
            match found {
                Neighbour::Controller(other) if self.directory.cluster_id().is_none_or(|own| *own == other.cluster) => {
                    others.running.push(other)
                }
                Neighbour::Controller(_) | Neighbour::WithoutLog => {}
                Neighbour::Unknown(reason) if !self.options.force => {
                    return Err(refusal(format!(
                        "the state of the node at {address} is unknown ({reason}). If it needs TLS or a login, add --config. If it hangs, \
                         stop it, or add --force"
                    )));
                }
                Neighbour::Unresolved if !self.options.force => {
                    return Err(refusal(format!(
                        "the state of the node at {address} is unknown, because the lookup of its name gets no answer. Repair the name \
                         server. If you know that the node does not run, add --force"
                    )));
                }
                Neighbour::Unknown(_) | Neighbour::Unresolved | Neighbour::Absent => {
                    others.silent.push((*address).to_owned())
                }
            }
        }
        Ok(others)
    }

    /// A subcommand with the options of this one.
    fn command(&self, name: &str) -> String {
        format!(
            "`klamm cluster {name} {}`",
            command_options(&self.config.data_dir, self.options.config.as_deref(), &self.options.controllers)
        )
    }
}

/// Adds the options for a node to the command with which its last message ends.
pub fn complete_command(message: &str, options: &str) -> String {
    match message.strip_suffix('`') {
        Some(start)
            if start.rsplit('`').next().is_some_and(|command| {
                command.starts_with("klamm cluster recover") || command.starts_with("klamm cluster rejoin")
            }) =>
        {
            format!("{start} {options}`")
        }
        _ => message.into(),
    }
}

fn refusal(reason: impl Display) -> Failure {
    io::Error::other(reason.to_string()).into()
}

/// Locks the directory, whichever node it belongs to.
fn lock(path: &Path, expected: BrokerId) -> Result<(DataDirectory, BrokerId), storage::Error> {
    let inspect = |id| DataDirectory::inspect(Disk::system(), path, id, Tuning::default()).map(|locked| (locked, id));
    match inspect(expected) {
        Err(storage::Error::WrongNode { found, .. }) => inspect(found),
        other => other,
    }
}
