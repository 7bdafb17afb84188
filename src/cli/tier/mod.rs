//! `klamm tier`: shows, flushes, claims and verifies the bucket of a cluster, and discards its objects.

mod claim;
mod discard;
pub(super) mod restore;
pub(super) mod status;
mod undo;

use super::output::{Output, Table, cells};
use super::{ClusterCommand, Confirmation, FAILED, Failure, printable, run_to_end, with_cluster};
use crate::remote::Store;
use crate::types::parse_duration;
use clap::Subcommand;
use klamm_services::tier::verify::{Depth, verify};
use std::process::ExitCode;
use std::time::Duration;

/// The subcommands of `klamm tier`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// Show topic sizes on disk and in the bucket, the backup's age and the estimated cost; exit with 1 if tiering or the backup is unhealthy.
    Status,
    /// Back up now, and wait until the bucket has all records that were committed before the command started.
    Flush {
        /// Give up after this time.
        #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_duration)]
        wait: Duration,
    },
    /// Let a restored, copied or moved cluster write to its bucket.
    Claim {
        /// Claim the bucket even if another cluster may still use it, or if records in it would be set aside or deleted.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Check a bucket against its manifests, without a broker; exit with 1 if the check finds damage.
    Verify {
        /// URL of the bucket, such as s3://bucket/prefix.
        url: String,
        /// Also download all records, and check their checksums.
        #[arg(long)]
        deep: bool,
    },
    /// Delete from the cluster's bucket a damaged object that the cluster can replace, set-aside records, or a topic that the cluster lacks.
    Discard {
        /// Keys as `klamm tier verify` prints them, such as topics/ID/0/manifest.json or topics/ID.
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(super) fn run(ClusterCommand { command, connection, output }: &ClusterCommand<Command>) -> ExitCode {
    match command {
        Command::Status => with_cluster(connection, async |cluster| status::print(cluster, *output).await),
        Command::Flush { wait } => with_cluster(connection, async |cluster| status::flush(cluster, *wait).await),
        &Command::Claim { force, confirmation } => {
            with_cluster(connection, async |cluster| claim::Claim { force, confirmation }.run(cluster).await)
        }
        Command::Verify { url, deep } => {
            run_to_end(print_verified(url, if *deep { Depth::Checksums } else { Depth::Sizes }, *output))
        }
        Command::Discard { keys, confirmation } => {
            with_cluster(connection, async |cluster| discard::run(cluster, keys, *confirmation).await)
        }
    }
}

async fn print_verified(url: &str, depth: Depth, output: Output) -> Result<ExitCode, Failure> {
    let verified = verify(&Store::open_for_command(url)?, depth).await?;
    let mut topics = Table::new(&["topic", "id", "partitions", "parts", "bytes", "unused bytes"]);
    for topic in verified.topics {
        topics.row(cells![topic.name, topic.id, topic.partitions, topic.parts, topic.bytes, topic.unused_bytes]);
    }
    let mut problems = Table::new(&["problem"]);
    verified.problems.iter().for_each(|problem| problems.row(cells![&**problem]));
    output.print_all(&[("topics", topics), ("problems", problems)])?;
    verified.notes.iter().for_each(|note| eprintln!("klamm: {}", printable(note)));
    Ok(if verified.problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}
