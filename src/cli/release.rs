//! `klamm release`: converts a data directory of Klamm for Apache Kafka, or for the first broker of a Klamm cluster.
//!
//! Invariants:
//! * the exit code is 0 if the directory was converted, or can be with `--dry-run`; otherwise it is 1 and all obstacles are reported;
//! * `--dry-run` changes nothing.

use super::{FAILED, fail, with_path};
use crate::kraft::migration::{self, Released};
use crate::runtime::Clock;
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub(super) struct Arguments {
    /// Data directory of a Klamm broker that was shut down cleanly.
    directory: PathBuf,
    /// Move only the metadata, to the formatted directory of a new Apache Kafka controller; the broker stays on Klamm [repeatable].
    #[arg(long, value_name = "DIRECTORY")]
    controller: Vec<PathBuf>,
    /// Check whether the conversion is possible, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Converts the directory and prints a summary.
pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let Arguments { directory, controller, dry_run } = arguments;
    if !dry_run {
        super::owner::warn_root(directory);
    }
    let clock = Clock::system();
    let (outcome, result) = match (controller.is_empty(), dry_run) {
        (true, true) => (migration::plan_release(directory), "can be released"),
        (true, false) => (migration::release(directory, &clock), "was released to Apache Kafka"),
        (false, true) => {
            (migration::plan_growth(directory, controller, &clock), "can become the first broker of a cluster")
        }
        (false, false) => (migration::grow(directory, controller, &clock), "is now the first broker of a cluster"),
    };
    match outcome {
        Err(error) => fail(FAILED, with_path(directory, error)),
        Ok(Released { cluster_id, node_id, topics, partitions, is_broker_only }) => {
            let node = if is_broker_only { "broker" } else { "node" };
            println!(
                "{} {result}: {node} {node_id} of cluster {cluster_id}, {topics} topics with {partitions} partitions",
                directory.display()
            );
            if !is_broker_only && controller.is_empty() {
                eprintln!(
                    "note: if this node is a single broker, Apache Kafka needs controller.quorum.voters={node_id}@HOST:PORT. \
                     Without it, Kafka fails to start, and deleted records can reappear"
                );
            }
            ExitCode::SUCCESS
        }
    }
}
