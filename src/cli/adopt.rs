//! `klamm adopt`: converts a data directory of Apache Kafka for Klamm.
//!
//! Invariants:
//! * the exit code is 0 if the directory was converted, or can be with `--dry-run`; otherwise it is 1 and all obstacles are reported;
//! * `--dry-run` changes nothing.

use super::{FAILED, fail, with_path};
use crate::kraft::migration::{self, Plan};
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub(super) struct Arguments {
    /// Data directory (log.dirs) of an Apache Kafka 4 broker that was shut down cleanly.
    directory: PathBuf,
    /// Check whether the conversion is possible, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Converts the directory and prints a summary.
pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let directory = &arguments.directory;
    if !arguments.dry_run {
        super::owner::warn_root(directory);
    }
    let outcome = if arguments.dry_run { migration::plan(directory) } else { migration::take_over(directory) };
    match outcome {
        Err(error) => fail(FAILED, with_path(directory, error)),
        Ok(plan) => {
            for note in &plan.notes {
                eprintln!("note: {note}");
            }
            let result = if arguments.dry_run { "can be taken over" } else { "was taken over" };
            let Plan { cluster_id, node_id, topics, partitions, .. } = &plan;
            let node = if plan.is_broker_only() { "broker" } else { "node" };
            println!(
                "{} {result}: {node} {node_id} of cluster {cluster_id}, {topics} topics with {partitions} partitions",
                directory.display()
            );
            ExitCode::SUCCESS
        }
    }
}
