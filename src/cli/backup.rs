//! `klamm backup`: copies a data directory, even while a broker is using it.
//!
//! Invariants:
//! * the exit code is 0 only if the copy is complete and was synced to disk; otherwise it is 1;
//! * the command does not connect to the broker or change the source.

use super::{FAILED, fail};
use crate::kraft::rebuild::read_copy;
use crate::storage::{self, Backup, BackupTransactions};
use clap::Args;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::SystemTime;

#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub(super) struct Arguments {
    /// Data directory of a Klamm broker, which may be running.
    directory: PathBuf,
    /// Directory for the copy, which must be empty or not exist.
    target: PathBuf,
    /// Accept a copy that may have only a part of a transaction. The broker then pauses none.
    #[arg(long)]
    force: bool,
}

/// Copies the directory and prints a summary.
pub(super) fn run(Arguments { directory, target, force }: &Arguments) -> ExitCode {
    let guarantee = if *force {
        BackupTransactions::MayBeSplit
    } else {
        BackupTransactions::Whole { count_brokers: |log, cluster_id| Ok(read_copy(log, cluster_id)?.brokers.len()) }
    };
    match storage::back_up(directory, target, SystemTime::now(), guarantee) {
        Err(error) => fail(FAILED, error),
        Ok(Backup { cluster_id, node_id, partitions, bytes }) => {
            println!(
                "{} is a backup of {}: node {node_id} of cluster {cluster_id}, {partitions} partitions, {bytes} bytes",
                target.display(),
                directory.display()
            );
            ExitCode::SUCCESS
        }
    }
}
