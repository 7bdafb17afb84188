//! Commands that connect to a cluster of Klamm or of Apache Kafka, as clients.
//!
//! Invariants:
//! * results go to standard output, messages to standard error;
//! * exit codes: 0 for success, 1 for a refused or failed request, 2 for invalid usage, 3 if no broker can be reached;
//! * commands that delete or overwrite data first show what they will do, and then need a confirmation or `--yes`.

pub(super) mod acl;
pub(super) mod bench;
pub(super) mod cluster;
mod consume;
mod controllers;
mod copy;
mod create_topic;
mod format;
pub(super) mod group;
mod group_lag;
mod json_input;
pub(super) mod lag;
mod migration;
mod nodes;
mod output;
mod position;
mod produce;
pub(super) mod quota;
mod rebalance;
pub(super) mod settings;
pub(super) mod topic;
pub(super) mod txn;
pub(super) mod user;

pub(super) use consume::{Arguments as Consume, run as consume};
pub(super) use format::{Format, PrintedRecord};
pub(super) use produce::{Arguments as Produce, run as produce};

use super::{FAILED, USAGE, printable};
use crate::client::{Cluster, Error, Settings};
use clap::{Args, Subcommand};
use output::Output;
use std::collections::BTreeSet;
use std::io::{self, BufRead, ErrorKind, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

const UNREACHABLE: u8 = 3;
/// The user's default settings, in the format of the Java clients. The path is relative to the user's configuration directory.
const PROFILE: &str = "klamm/client.properties";
/// The section of the help for options that all commands of this module share. clap prints it after a command's own options.
const CONNECTION: &str = "Connection";

/// The addresses of the cluster, and the client settings for connecting to it.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct ConnectionOptions {
    /// Connect to these brokers, separated by commas [env: KLAMM_BROKERS] [default: localhost:9092]
    #[arg(short, long, alias = "bootstrap-server", value_name = "HOST:PORT", global = true, help_heading = CONNECTION)]
    brokers: Option<String>,
    /// Set a client option of librdkafka or Java, such as security.protocol=SSL [repeatable]
    #[arg(short = 'X', value_name = "NAME=VALUE", global = true, help_heading = CONNECTION)]
    settings: Vec<String>,
}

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
}

/// An invalid argument or input.
pub(super) fn usage(reason: impl Into<String>) -> Failure {
    Failure::Client(Error::Usage(reason.into()))
}

impl ConnectionOptions {
    /// Merges the settings of the profile, the environment and the command line, in ascending order of precedence.
    pub(super) fn settings(&self) -> Result<Settings, Error> {
        let mut settings = Settings::default();
        let home = std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
        let profile =
            std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).or(home).map(|folder| folder.join(PROFILE));
        if let Some(path) = profile.filter(|path| path.exists()) {
            settings.load(&path)?;
        }
        if let Some(brokers) = std::env::var("KLAMM_BROKERS").ok().filter(|brokers| !brokers.is_empty()) {
            settings.set("bootstrap.servers", &brokers)?;
        }
        self.settings.iter().try_for_each(|setting| set(&mut settings, setting))?;
        if let Some(brokers) = &self.brokers {
            settings.set("bootstrap.servers", brokers)?;
        }
        let sets_protocol = |text: &String| text.trim_start().to_ascii_lowercase().starts_with("security.protocol");
        let is_protocol_set = settings.protocol != Default::default() || self.settings.iter().any(sets_protocol);
        use_named_protocol(&mut settings, is_protocol_set)?;
        if !settings.without_effect.is_empty() && io::stderr().is_terminal() {
            eprintln!("klamm: ignored settings without effect here: {}", settings.without_effect.join(", "));
        }
        Ok(settings)
    }
}

/// Removes `NAME://` from the addresses, as Kafka's tools do. If the name is a security protocol and none was set, it is used.
fn use_named_protocol(settings: &mut Settings, is_protocol_set: bool) -> Result<(), Error> {
    const PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];
    let mut named = BTreeSet::new();
    for address in &mut settings.brokers {
        if let Some((name, rest)) = address.split_once("://") {
            named.insert(name.to_ascii_uppercase());
            *address = rest.to_owned();
        }
    }
    named.retain(|name| PROTOCOLS.contains(&name.as_str()));
    match named.pop_first() {
        _ if is_protocol_set => Ok(()),
        None => Ok(()),
        Some(protocol) if named.is_empty() => settings.set("security.protocol", &protocol),
        Some(protocol) => Err(Error::Usage(format!(
            "the addresses have different security protocols, {protocol} and {}: use addresses with the same one",
            named.into_iter().collect::<Vec<_>>().join(", ")
        ))),
    }
}

fn set(settings: &mut Settings, text: &str) -> Result<(), Error> {
    let (name, value) = text.split_once('=').ok_or_else(|| Error::Usage(format!("'{text}': expected NAME=VALUE")))?;
    settings.set(name, value)
}

/// Connects to the cluster, runs `work`, and reports an error. Returns the exit code.
pub(super) fn with_cluster(
    connection: &ConnectionOptions,
    work: impl AsyncFnOnce(&mut Cluster) -> Result<ExitCode, Failure>,
) -> ExitCode {
    run_to_end(async { work(&mut Cluster::connect(connection.settings()?).await?).await })
}

/// Runs a command, and reports an error. Returns the exit code.
fn run_to_end(done: impl Future<Output = Result<ExitCode, Failure>>) -> ExitCode {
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

fn explain(failure: &Failure) -> ExitCode {
    let code = match failure {
        // The reader closed the pipe early, as `head` does.
        Failure::System(error) if error.kind() == ErrorKind::BrokenPipe => return ExitCode::SUCCESS,
        Failure::Client(Error::Unreachable { .. }) => UNREACHABLE,
        Failure::Client(Error::Usage(_)) => USAGE,
        Failure::Client(
            Error::Refused(_) | Error::Unsupported { .. } | Error::Unreadable { .. } | Error::Damaged(_),
        )
        | Failure::System(_) => FAILED,
    };
    eprintln!("klamm: {}", printable(failure));
    if code == UNREACHABLE {
        eprintln!(
            "klamm: set the address with -b HOST:PORT or KLAMM_BROKERS, or start a temporary broker with `klamm dev`"
        );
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
        eprintln!("{}", preview.trim_end());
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

#[cfg(test)]
mod tests {
    use super::*;

    fn connecting(brokers: &str, is_protocol_set: bool) -> Result<(Vec<String>, bool, bool), Error> {
        let mut settings = Settings::default();
        settings.set("bootstrap.servers", brokers)?;
        use_named_protocol(&mut settings, is_protocol_set)?;
        Ok((settings.brokers, settings.protocol.is_encrypted, settings.protocol.has_login))
    }

    #[test]
    fn an_address_can_set_the_security_protocol() {
        let at = |address: &str, is_encrypted, has_login| Ok((vec![address.to_owned()], is_encrypted, has_login));
        assert_eq!(connecting("PLAINTEXT://a:1", false), at("a:1", false, false));
        assert_eq!(connecting("sasl_ssl://[::1]", false), at("[::1]:9092", true, true));
        assert_eq!(connecting("SSL://a:1", true), at("a:1", false, false), "another protocol was set");
        assert_eq!(connecting("INTERNAL://a:1", false), at("a:1", false, false), "a listener name sets no protocol");
        assert!(connecting("SSL://a:1,SSL://b:1,c:1", false).unwrap().1);
        let error = connecting("SSL://a:1,PLAINTEXT://b:1", false).unwrap_err().to_string();
        assert!(error.contains("PLAINTEXT and SSL"), "{error}");
    }
}
