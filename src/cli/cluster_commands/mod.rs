//! Commands that connect to a cluster of Klamm or of Apache Kafka, as clients.
//!
//! Invariants:
//! * results go to standard output, messages to standard error;
//! * exit codes: 0 for success, 1 for a refused or failed request, 2 for invalid usage, 3 if no broker can be reached;
//! * commands that delete or overwrite data first show what they will do, and then need a confirmation or `--yes`.

pub(super) mod acl;
pub(super) mod bench;
pub(super) mod cluster;
mod connection;
pub(super) mod consume;
pub(super) mod debug;
pub(super) mod group;
mod input;
pub(super) mod lag;
pub(super) mod names;
mod output;
pub(super) mod produce;
pub(super) mod profile;
pub(super) mod quota;
pub(super) mod redrive;
pub(super) mod settings;
pub(super) mod topic;
pub(super) mod txn;
pub(super) mod user;

pub(super) use connection::options::ConnectionOptions;
pub(super) use consume::{Arguments as Consume, run as consume};
pub(super) use names::{NameKind, names};
pub(super) use output::format::{Format, PrintedRecord};
pub(super) use produce::{Arguments as Produce, run as produce};

use super::{FAILED, USAGE, printable};
use crate::client::{Cluster, Error};
use crate::tools::schema;
use clap::{Args, Subcommand};
use output::Output;
use std::io::{self, BufRead, ErrorKind, IsTerminal, Write};
use std::pin::{Pin, pin};
use std::process::ExitCode;

const UNREACHABLE: u8 = 3;
const HINT_WITHOUT_CLUSTER: &str =
    "set the address with -b HOST:PORT or KLAMM_BROKERS, or start a temporary broker with `klamm dev`";
const HINT_WITH_CLUSTER: &str = "the bootstrap server responded, so this broker is down or advertises a wrong address: try again, or run `klamm cluster health`";

/// The arguments of a command with subcommands.
#[derive(Args, Clone, Debug)]
pub(super) struct ClusterCommand<C: Subcommand> {
    #[command(subcommand)]
    command: C,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0}")]
    System(#[from] io::Error),
    #[error(transparent)]
    Schema(#[from] schema::Error),
}

/// An invalid argument or input.
pub(super) fn usage(reason: impl Into<String>) -> Failure {
    Failure::Client(Error::Usage(reason.into()))
}

/// Connects to the cluster, runs `work`, and reports an error. Returns the exit code.
pub(super) fn with_cluster(
    connection: &ConnectionOptions,
    work: impl AsyncFnOnce(&mut Cluster) -> Result<ExitCode, Failure>,
) -> ExitCode {
    run_to_end(async {
        let settings = connection.settings()?;
        connection.report(&settings);
        let done = work(&mut Cluster::connect(settings).await?).await;
        Ok(done.unwrap_or_else(|failure| explain_with_hint(&failure, HINT_WITH_CLUSTER)))
    })
}

/// Runs a command, and reports an error. Returns the exit code.
fn run_to_end(done: impl Future<Output = Result<ExitCode, Failure>>) -> ExitCode {
    block_on(pin!(done))
}

/// Takes any future, so that the runtime's code is compiled once for all commands.
fn block_on(done: Pin<&mut dyn Future<Output = Result<ExitCode, Failure>>>) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.map_err(Failure::from).and_then(|runtime| runtime.block_on(done)) {
        Ok(code) => code,
        Err(failure) => explain(&failure),
    }
}

/// Reports that a [`Producer`](crate::client::Producer) is retrying.
fn report_retries(error: &Error) {
    eprintln!("klamm: {}. Retrying for up to delivery.timeout.ms", printable(error));
}

/// Reports that a [`Reader`](crate::client::Reader) is waiting for a leader.
fn report_wait(error: &Error) {
    eprintln!("klamm: {}. Waiting for a leader", printable(error));
}

fn explain(failure: &Failure) -> ExitCode {
    explain_with_hint(failure, HINT_WITHOUT_CLUSTER)
}

/// Reports an error, with `hint` if a broker is unreachable. Returns the exit code.
fn explain_with_hint(failure: &Failure, hint: &str) -> ExitCode {
    let code = match failure {
        // The reader closed the pipe early, as `head` does.
        Failure::System(error) if error.kind() == ErrorKind::BrokenPipe => return ExitCode::SUCCESS,
        Failure::Client(Error::Unreachable { .. }) => UNREACHABLE,
        Failure::Client(Error::Usage(_)) | Failure::Schema(schema::Error::Config(_)) => USAGE,
        Failure::Client(
            Error::Refused(_) | Error::Unsupported { .. } | Error::Unreadable { .. } | Error::Damaged(_),
        )
        | Failure::System(_)
        | Failure::Schema(_) => FAILED,
    };
    eprintln!("klamm: {}", printable(failure));
    if code == UNREACHABLE {
        eprintln!("klamm: {hint}");
    }
    ExitCode::from(code)
}

/// Options of commands that delete or overwrite data.
#[derive(Args, Clone, Copy, Debug)]
pub(super) struct Confirmation {
    /// Skip the confirmation.
    #[arg(short, long)]
    yes: bool,
    /// Show what would change, but change nothing.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
}

impl Confirmation {
    /// Prints `preview`, then asks `question` unless `--yes` or `--dry-run` answers it. Returns whether to proceed.
    pub(super) fn confirm(self, preview: &str, question: &str) -> Result<bool, Failure> {
        preview.trim_end().split('\n').for_each(|line| eprintln!("{}", printable(line)));
        if self.yes || self.dry_run {
            return Ok(self.yes);
        }
        if !io::stdin().is_terminal() {
            return Err(usage("standard input is not a terminal: add --yes to confirm"));
        }
        eprint!("{question} [y/N] ");
        io::stderr().flush()?;
        let mut answer = String::new();
        io::stdin().lock().read_line(&mut answer)?;
        Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
    }
}
