//! `klamm mirror`: checks, shows and promotes the mirrors of a cluster.
//!
//! Invariant: a command changes only settings, or deletes topics, so it can be repeated after any interruption.

mod changes;
mod check;
mod promote;
mod status;

use super::{ClusterCommand, Confirmation, with_cluster};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::process::ExitCode;

/// The subcommands of `klamm mirror`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// Show what a mirror would copy, and what it cannot; exit with 1 if there is a problem.
    Check {
        /// Name of the mirror.
        mirror: String,
        /// Read the mirror's settings from this file and connect directly to the source cluster, instead of asking a broker.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// Show the state and lag of each topic and group; exit with 1 if something fails.
    Status {
        /// Name of the mirror [default: all]
        mirror: Option<String>,
    },
    /// Wait until the copy is complete, then let producers write to it.
    Promote(promote::Arguments),
    /// Accept missed records, and let retention and compaction continue after a forced promotion.
    Approve(Selection),
    /// Try to resume the copying of stopped topics, or cancel an unfinished promotion.
    Resume(Selection),
    /// Delete the copies of topics, so that the mirror copies them again.
    Reset(Selection),
    /// Turn a mirror's promoted topics into ordinary topics, after the mirror was removed from the configuration.
    Remove {
        /// Name of the mirror.
        mirror: String,
    },
}

/// Some topics of a mirror.
#[derive(Args, Clone, Debug)]
pub(super) struct Selection {
    /// Name of the mirror.
    mirror: String,
    /// Mirrored topics [default: for approve, all; for reset, stopped ones; for resume, those stopped or being
    /// promoted]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    if let Command::Check { mirror, config: Some(file) } = &arguments.command {
        return super::run_to_end(check::from_file(mirror, file, &arguments.connection, output));
    }
    with_cluster(&arguments.connection, async |cluster| match &arguments.command {
        Command::Check { mirror, .. } => check::at_broker(cluster, mirror, output).await,
        Command::Status { mirror } => status::print(cluster, mirror.as_deref(), output).await,
        Command::Promote(promotion) => promote::run(cluster, promotion, output).await,
        Command::Approve(Selection { mirror, topics, confirmation }) => {
            changes::approve(cluster, mirror, topics, *confirmation).await
        }
        Command::Resume(Selection { mirror, topics, confirmation }) => {
            changes::resume(cluster, mirror, topics, *confirmation).await
        }
        Command::Reset(Selection { mirror, topics, confirmation }) => {
            changes::reset(cluster, mirror, topics, *confirmation).await
        }
        Command::Remove { mirror } => changes::remove(cluster, mirror).await,
    })
}
