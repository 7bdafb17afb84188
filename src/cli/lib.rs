//! The command line.
//!
//! Invariants:
//! * `klamm` without a command is `klamm serve`, with the same flags;
//! * exit codes: 0 for success, 1 for a failure or a problem that was found, 2 for an invalid command line, input or configuration, 3 if
//!   no broker can be reached;
//! * results go to standard output, the log and errors to standard error;
//! * commands that delete or overwrite data first show what they will do, and then need a confirmation or `--yes`.
//!
//! Each command has a file or a folder. Those that call `with_cluster` are clients, and also work with Apache Kafka.

#![forbid(unsafe_code)]

// First, so that its macros apply to the other modules.
#[macro_use]
mod print;

mod adopt;
mod backup;
mod bench;
mod clients;
mod cluster;
mod completion;
mod config;
mod connection;
mod consume;
mod debug;
mod dev;
mod documents;
mod failure;
mod format;
mod group;
mod health;
mod help;
mod input;
mod lag;
mod log;
mod logging;
mod mirror;
mod mistakes;
mod output;
mod owner;
mod produce;
mod profile;
mod redrive;
mod release;
mod schema;
mod serve;
mod settings;
mod terminal;
mod tier;
mod topic;
mod txn;
mod units;
mod word_order;

use klamm_base::{record, runtime, system, types};
use klamm_broker as broker;
use klamm_client as client;
use klamm_kraft as kraft;
use klamm_partition::remote;
use klamm_protocol::{client_metrics, metadata, wire};
use klamm_storage as storage;
use klamm_tools as tools;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clients::{acl, metrics, quota, user};
use connection::options::ConnectionOptions;
use connection::{run_to_end, with_cluster};
use failure::{Failure, report_retries, report_wait, usage};
use input::confirmation::Confirmation;
use output::Output;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::Path;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::Instant;
use terminal::printable;

const FAILED: u8 = 1;
const USAGE: u8 = 2;
const UNREACHABLE: u8 = 3;

/// The version with the commit. The program passes it in, so that a commit does not compile the command line again.
static VERSION: OnceLock<&str> = OnceLock::new();

fn version() -> &'static str {
    VERSION.get().unwrap_or(&env!("CARGO_PKG_VERSION"))
}

/// A broker that speaks Apache Kafka's protocol, and tools for Kafka clusters.
#[derive(Debug, Parser)]
#[command(
    name = "klamm",
    version = version(),
    args_conflicts_with_subcommands = true,
    after_help = "Without a command, klamm runs the broker: `klamm` is the same as `klamm serve`.
Commands that connect to a cluster also accept -b, -X, --profile and -o before the command name.

Exit codes:
  0  success
  1  failure, or a check found a problem
  2  invalid command line, input or configuration, or no confirmation
  3  no broker could be reached"
)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: serve::Arguments,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the broker in the foreground until SIGINT or SIGTERM.
    Serve(serve::Arguments),
    /// Run a temporary broker for tests and development.
    Dev(dev::Arguments),
    /// Create, describe, alter, trim, copy and delete topics.
    #[command(alias = "topics")]
    Topic(ClusterCommand<topic::Command>),
    /// Write records to a topic.
    Produce(produce::Arguments),
    /// Read records from topics.
    Consume(consume::Arguments),
    /// List and inspect consumer and share groups; reset, export and import their offsets.
    #[command(alias = "groups")]
    Group(ClusterCommand<group::Command>),
    /// Show how far consumer and share groups are behind.
    Lag(lag::Arguments),
    /// List, show, register, check, copy and delete schemas.
    Schema(schema::Arguments),
    /// Send the dead letters of a share group back for another attempt.
    Redrive(redrive::Arguments),
    /// List clients, and subscribe to their metrics.
    #[command(alias = "clients")]
    Client(ClusterCommand<metrics::Command>),
    /// List and set client quotas.
    #[command(alias = "quotas")]
    Quota(ClusterCommand<quota::Command>),
    /// List, create and delete access rules (ACLs).
    #[command(alias = "acls")]
    Acl(ClusterCommand<acl::Command>),
    /// List users, set their passwords, delete them.
    #[command(alias = "users")]
    User(ClusterCommand<user::Command>),
    /// Inspect and rebalance a cluster, change its controllers.
    Cluster(cluster::Arguments),
    /// Check, watch and promote mirrors of other clusters.
    #[command(alias = "mirrors")]
    Mirror(ClusterCommand<mirror::Command>),
    /// Manage the bucket that stores tiered topics and backups.
    Tier(ClusterCommand<tier::Command>),
    /// Inspect transactions, abort hanging ones.
    #[command(aliases = ["txns", "transaction", "transactions"])]
    Txn(ClusterCommand<txn::Command>),
    /// Measure the throughput and latency of a cluster.
    Bench(ClusterCommand<bench::Command>),
    /// Store the addresses and logins of several clusters, and switch between them.
    #[command(alias = "profiles")]
    Profile(ClusterCommand<profile::Command>),
    /// Pack what a bug report needs into an archive, without secrets.
    Debug(debug::Arguments),
    /// Check whether a running broker is ready for requests.
    Health(health::Arguments),
    /// Check and import configuration files, show and change settings of a cluster.
    #[command(alias = "configs")]
    Config(config::Arguments),
    /// Assign a new data directory to a cluster; a single broker does not need this step.
    Format(format::Arguments),
    /// Check whether a cluster of Apache Kafka can move to Klamm.
    Migrate(ClusterCommand<cluster::readiness::Command>),
    /// Convert an Apache Kafka data directory for use by Klamm.
    Adopt(adopt::Arguments),
    /// Convert a Klamm data directory for use by Apache Kafka.
    Release(release::Arguments),
    /// Copy a data directory, even while a broker is using it.
    Backup(backup::Arguments),
    /// Build a data directory from a bucket, or bring one topic back into a running cluster.
    Restore(tier::restore::Arguments),
    /// Inspect and verify log segments without a broker.
    Log(log::Arguments),
    /// Print a completion script for a shell.
    Completion(documents::Completion),
    /// Print the main manual page, or write the pages of all commands to a directory.
    Man(documents::Manual),
}

/// The arguments of a command with subcommands.
#[derive(Args, Clone, Debug)]
struct ClusterCommand<C: Subcommand> {
    #[command(subcommand)]
    command: C,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// The definition of all commands and options.
pub fn definition() -> clap::Command {
    CommandLine::command()
}

/// Runs the program. `started` is the time at which the process started.
pub fn run(started: Instant, version: &'static str) -> ExitCode {
    VERSION.get_or_init(|| version);
    let (root, words): (_, Vec<OsString>) = (CommandLine::command(), std::env::args_os().collect());
    let text = |at: usize| words.get(at).and_then(|word| word.to_str());
    if text(1) == Some(completion::COMMAND) {
        return completion::run(root, text(2).unwrap_or_default(), text(3));
    }
    let words = word_order::reorder(&root, words);
    let parsed = root.try_get_matches_from(&words).and_then(|matches| CommandLine::from_arg_matches(&matches));
    let CommandLine { command, serve } = match parsed {
        Ok(command_line) => command_line,
        Err(error)
            if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand) =>
        {
            return explain(&help::lay_out(definition(), &words).try_get_matches_from(&words).err().unwrap_or(error));
        }
        Err(error) => return explain(&mistakes::with_tip(error, &CommandLine::command(), &words)),
    };
    match command.unwrap_or(Command::Serve(serve)) {
        Command::Serve(arguments) => serve::run(&arguments, started),
        Command::Dev(arguments) => dev::run(&arguments),
        Command::Topic(arguments) => topic::run(&arguments),
        Command::Produce(arguments) => produce::run(&arguments),
        Command::Consume(arguments) => consume::run(&arguments),
        Command::Group(arguments) => group::run(&arguments),
        Command::Lag(arguments) => lag::run(&arguments),
        Command::Schema(arguments) => schema::run(&arguments),
        Command::Redrive(arguments) => redrive::run(&arguments),
        Command::Client(arguments) => metrics::run(&arguments),
        Command::Quota(arguments) => quota::run(&arguments),
        Command::Acl(arguments) => acl::run(&arguments),
        Command::User(arguments) => user::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Mirror(arguments) => mirror::run(&arguments),
        Command::Txn(arguments) => txn::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Profile(arguments) => profile::run(&arguments),
        Command::Debug(arguments) => debug::run(&arguments),
        Command::Health(arguments) => health::run(&arguments),
        Command::Config(arguments) => config::run(&arguments),
        Command::Format(arguments) => format::run(&arguments),
        Command::Migrate(arguments) => cluster::readiness::run(&arguments),
        Command::Adopt(arguments) => adopt::run(&arguments),
        Command::Release(arguments) => release::run(&arguments),
        Command::Backup(arguments) => backup::run(&arguments),
        Command::Restore(arguments) => tier::restore::run(&arguments),
        Command::Tier(arguments) => tier::run(&arguments),
        Command::Log(arguments) => log::run(&arguments),
        Command::Completion(arguments) => documents::complete(arguments),
        Command::Man(arguments) => documents::manual(&arguments),
    }
}

/// Prints a usage error, the help or the version. If a configuration file was passed without `--config`, adds a hint.
fn explain(error: &clap::Error) -> ExitCode {
    // Printing fails only if the output is closed.
    let _ = error.print();
    let unexpected =
        [ContextKind::InvalidArg, ContextKind::InvalidSubcommand].into_iter().find_map(|kind| error.get(kind));
    if let Some(ContextValue::String(name)) = unexpected
        && [".toml", ".properties"].iter().any(|extension| name.ends_with(extension))
    {
        eprintln!("\nTo start the broker with this file, run: klamm serve --config {}", printable(name));
    }
    ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(USAGE))
}

/// Reports an error, and returns `code` as the exit code.
fn fail(code: u8, error: impl Display) -> ExitCode {
    eprintln!("klamm: {error}");
    ExitCode::from(code)
}

/// An error about a directory, preceded by the directory's path unless the error contains it.
fn with_path(directory: &Path, error: impl Display) -> String {
    let name = directory.display().to_string();
    let text = error.to_string();
    if text.contains(&name) { text } else { format!("{name}: {text}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        CommandLine::command().debug_assert();
    }

    #[test]
    fn klamm_alone_is_serve_with_the_defaults() {
        assert!(CommandLine::try_parse_from(["klamm"]).unwrap().command.is_none());
        let serve = CommandLine::try_parse_from(["klamm", "serve"]).unwrap().command.unwrap();
        assert!(matches!(serve, Command::Serve(arguments) if arguments == serve::Arguments::default()));
    }

    #[test]
    fn the_flags_of_serve_need_no_command() {
        let flags = ["--config", "klamm.toml", "--listen", ":9092", "--override", "a=b"];
        let alone = CommandLine::try_parse_from(["klamm"].into_iter().chain(flags)).unwrap();
        let serve = CommandLine::try_parse_from(["klamm", "serve"].into_iter().chain(flags)).unwrap().command.unwrap();
        assert!(alone.command.is_none() && matches!(serve, Command::Serve(arguments) if arguments == alone.serve));
    }

    #[test]
    fn control_characters_in_messages_are_escaped() {
        assert_eq!(printable("ö \u{1b}[2J\r\n"), "ö \\u{1b}[2J\\r\\n");
    }

    #[test]
    fn an_unknown_flag_is_an_error() {
        assert!(CommandLine::try_parse_from(["klamm", "serve", "--lissten", "x"]).is_err());
    }
}
