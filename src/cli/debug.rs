//! `klamm debug`: packs what a bug report needs into one archive.
//!
//! Invariants:
//! * no record is read, and every text passes [`without_secrets`];
//! * errors about options are not packed, because they quote what the user typed;
//! * a part that fails leaves its error in the archive, because the command is for brokers that do not work;
//! * an existing file is never overwritten.

use super::cluster::nodes;
use super::output::secrets::{Secrets, without_secrets};
use super::settings::{ResourceType, Setting, settings_of};
use super::{ConnectionOptions, Failure, health, printable, run_to_end, usage};
use crate::client::{Cluster, Settings};
use crate::system;
use crate::types::IsoTime;
use crate::types::text;
use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use klamm_config::{BrokerConfig, Environment, Property, is_known_name, read_properties, read_text};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

const LOG_BYTES_MAX: u64 = 8 << 20;
const METRICS_BYTES_MAX: u64 = 32 << 20;

/// The files with the output of other commands.
const COMMANDS: [(&str, &str); 11] = [
    ("cluster.txt", "cluster info"),
    ("nodes.txt", "cluster nodes"),
    ("health.txt", "cluster health"),
    ("features.txt", "cluster features"),
    ("quorum.txt", "cluster quorum"),
    ("topics.txt", "topic list --internal --sizes"),
    ("groups.txt", "group list"),
    ("lag.txt", "lag"),
    ("quotas.txt", "quota list"),
    ("transactions.txt", "txn list"),
    ("hanging-transactions.txt", "txn hanging"),
];
const SYSTEM_FILES: [&str; 7] = [
    "/proc/version",
    "/etc/os-release",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/sys/vm/max_map_count",
    "/sys/fs/cgroup/memory.max",
    "/sys/fs/cgroup/cpu.max",
];

/// Arguments of `klamm debug`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The archive contains Klamm's version, details of this machine, and a description of the cluster:
its nodes, partitions, groups and settings. If a local broker belongs to this cluster, the command adds
the metrics from its admin listener. It finds the listener in the same way as `klamm health`.

The archive contains no records. Names of hosts, topics, groups and users remain, so read the archive
before you publish it.

The copy of the --config file omits passwords, keys and the values of unknown settings. The copy of the
log omits text that looks like a secret. If the --config file can be parsed, its passwords of at least 4
bytes are removed from the log, too.

Example:
  klamm debug report.tar.gz"
)]
pub(super) struct Arguments {
    /// Write this archive [default: klamm-debug-TIME.tar.gz]
    file: Option<PathBuf>,
    /// Add the settings from this broker configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Add the last 8 MiB of this log file; use - for standard input.
    #[arg(long, value_name = "FILE")]
    log: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Default)]
struct Report {
    files: Vec<(String, String)>,
    secrets: Secrets,
    /// `None` if the cluster did not respond.
    cluster_id: Option<String>,
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    run_to_end(async {
        let now = SystemTime::now();
        let time = IsoTime::format_utc(now, 0);
        let default = || format!("klamm-debug-{}.tar.gz", time.replace(['-', ':'], "")).into();
        let path: PathBuf = arguments.file.clone().unwrap_or_else(default);
        if path.exists() {
            return Err(usage(format!("{} exists already: choose another name", path.display())));
        }
        let mut report = Report::default();
        report.add("system.txt", system(&time));
        if let Some(config) = &arguments.config {
            report.add_configuration(config)?;
        }
        let read = |log: &Path| end_of(log).map_err(|error| usage(format!("{}: {error}", log.display())));
        let log = arguments.log.as_deref().map(read).transpose()?;
        let failure = match client_settings(&arguments.connection) {
            Ok(settings) => {
                let added = report.add_cluster(settings, &arguments.connection).await;
                added.inspect_err(|failure| report.add_log("error.txt", &failure.to_string())).err()
            }
            Err(failure) => {
                report.add("error.txt", "the options for the connection are invalid\n".into());
                Some(failure)
            }
        };
        if let Some(failure) = failure {
            eprintln!("klamm: the archive lacks parts of the cluster's state: {}", printable(failure));
        }
        report.add_admin_pages(arguments.config.as_deref()).await;
        if let Some(log) = log {
            report.add_log("log.txt", &log);
        }
        let written = report.write(&path, now);
        written
            .map_err(|error| io::Error::new(error.kind(), format!("could not write {}: {error}", path.display())))?;
        eprintln!("klamm: packed {} without passwords and records", text::counted(report.files.len(), "file"));
        println!("{}", printable(path.display()));
        Ok(ExitCode::SUCCESS)
    })
}

impl Report {
    fn add(&mut self, name: impl Into<String>, text: String) {
        self.files.push((name.into(), text));
    }

    /// Adds a text that can quote settings. Their secrets must have been collected before.
    fn add_log(&mut self, name: &str, text: &str) {
        self.add(name, self.secrets.remove_from_log(text));
    }

    /// Adds names and values only, because comments and invalid lines can contain passwords.
    fn add_configuration(&mut self, path: &Path) -> Result<(), Failure> {
        let text = read_text(path).map_err(|error| usage(error.to_string()))?;
        let mut settings = Vec::new();
        match text.parse::<toml::Table>() {
            Ok(table) => flatten("", &table.into(), &mut settings),
            Err(error) if path.extension().is_none_or(|extension| extension != "properties") => {
                let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
                self.add(
                    "configuration.txt",
                    format!("first line with invalid TOML: {}\n", before.split('\n').count()),
                );
                return Ok(());
            }
            Err(_) => {
                let properties = read_properties(path).map_err(|error| usage(error.to_string()))?;
                let named = properties.into_iter().filter(is_setting);
                settings.extend(named.map(|property| (property.name, property.value)));
            }
        }
        let lines =
            settings.iter().map(|(name, value)| format!("{name}: {}\n", self.secrets.hide(name, value))).collect();
        self.add("configuration.txt", lines);
        Ok(())
    }

    async fn add_admin_pages(&mut self, config: Option<&Path>) {
        // The error is not included, because it can quote a line of the file.
        let Ok((Some(address), has_tls)) = BrokerConfig::admin_address(&Environment::from_process(), config) else {
            return;
        };
        for page in ["healthz", "metrics"] {
            let response = health::get(&address, has_tls, page, METRICS_BYTES_MAX).await;
            let text = response.map_or_else(|error| format!("no response from {address}: {error}\n"), |(_, text)| text);
            let health: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
            if let (Some(local), Some(wanted)) = (health["cluster_id"].as_str(), &self.cluster_id)
                && local != wanted
            {
                let reason = format!("the broker at {address} belongs to cluster {local}, not to {wanted}");
                return eprintln!("klamm: the archive lacks metrics: {}", printable(reason));
            }
            self.add(format!("local-{page}.txt"), text);
        }
    }

    async fn add_cluster(&mut self, settings: Settings, connection: &ConnectionOptions) -> Result<(), Failure> {
        self.secrets.hide("sasl.password", &settings.login.password);
        if let Some(secret) = &settings.login.tokens.source.client_secret {
            self.secrets.hide("sasl.oauthbearer.client.secret", &secret.0);
        }
        let cluster = &mut Cluster::connect(settings).await?;
        self.cluster_id = cluster.metadata(Some(Vec::new())).await?.cluster_id.map(|id| id.to_string());
        let broker_command = |id| (format!("settings-of-broker-{id}.txt"), format!("config show broker {id}"));
        let commands = COMMANDS.into_iter().map(|(file, command)| (file.to_owned(), command.to_owned()));
        for (file, command) in commands.chain(cluster.brokers().into_iter().map(broker_command)) {
            let mut own = Command::new(std::env::current_exe()?);
            let output = own.args(command.split(' ')).args(connection.as_arguments()).stdin(Stdio::null()).output()?;
            let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            self.add(file, format!("$ klamm {command}\n{text}"));
        }
        let overview = nodes::partitions(cluster).await?;
        let lines = overview.partitions.iter().map(|((topic, index), state)| {
            let leader = state.leader;
            let replicas = &state.replicas;
            let isr = &state.isr;
            let sizes = &state.sizes;
            format!("{topic} {index}: leader {leader}, replicas {replicas:?}, ISR {isr:?}, bytes {sizes:?}\n")
        });
        self.add("partitions.txt", lines.collect());
        let mut lines = String::new();
        for topic in overview.partitions.keys().map(|(topic, _)| topic).collect::<BTreeSet<_>>() {
            let own = match settings_of(cluster, ResourceType::Topic, topic).await {
                Ok(settings) => settings.iter().filter_map(Setting::topic_override).collect::<Vec<_>>().join(" "),
                Err(Failure::Client(error)) if error.code().is_some() => error.to_string(),
                Err(failure) => return Err(failure),
            };
            lines += &format!("{topic}: {own}\n");
        }
        self.add("settings-of-topics.txt", lines);
        Ok(())
    }

    fn write(&self, path: &Path, now: SystemTime) -> io::Result<()> {
        let file = system::private_file().write(true).create_new(true).open(path)?;
        let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
        for (name, text) in &self.files {
            let text = without_secrets(text);
            let mut header = tar::Header::new_ustar();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs());
            archive.append_data(&mut header, format!("klamm-debug/{name}"), text.as_bytes())?;
        }
        archive.into_inner()?.finish()?.sync_all()
    }
}

/// Rejects a login in an address, which every error about the connection would quote.
fn client_settings(connection: &ConnectionOptions) -> Result<Settings, Failure> {
    let settings = connection.settings()?;
    if settings.brokers.iter().any(|address| address.contains('@')) {
        return Err(usage("the address of a broker cannot contain a login: set sasl.username and sasl.password"));
    }
    Ok(settings)
}

fn system(time: &str) -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let mut text = format!("klamm {}, {}, {cores} cores, at {time}\n", super::version(), std::env::consts::ARCH);
    for path in SYSTEM_FILES {
        if let Ok(content) = std::fs::read_to_string(path) {
            text += &format!("\n{path}:\n{content}");
        }
    }
    text
}

fn flatten(name: &str, value: &toml::Value, into: &mut Vec<(String, String)>) {
    let dot = if name.is_empty() { "" } else { "." };
    match value {
        toml::Value::Table(table) => {
            table.iter().for_each(|(key, value)| flatten(&format!("{name}{dot}{key}"), value, into))
        }
        toml::Value::Array(items) => items.iter().for_each(|value| flatten(name, value, into)),
        toml::Value::String(text) => into.push((name.to_owned(), text.clone())),
        other => into.push((name.to_owned(), other.to_string())),
    }
}

/// A password on a line of its own, or the rest of a login module whose line lacks a backslash, is parsed as a setting, too.
fn is_setting(Property { name, value, .. }: &Property) -> bool {
    let is_name_letter =
        |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit() || "._-".contains(letter);
    is_known_name(name) || name.contains('.') && name.chars().all(is_name_letter) && !value.is_empty()
}

/// The last whole lines of a file or of standard input.
fn end_of(path: &Path) -> io::Result<String> {
    let (mut source, mut is_cut): (Box<dyn Read>, bool) = (Box::new(io::stdin()), false);
    if path != Path::new("-") {
        let mut file = File::open(path)?;
        // Fails for short files and for pipes, which are read from their start.
        is_cut = file.seek(SeekFrom::End(-(LOG_BYTES_MAX as i64))).is_ok_and(|at| at > 0);
        source = Box::new(file);
    }
    let mut bytes = Vec::new();
    while source.by_ref().take(LOG_BYTES_MAX).read_to_end(&mut bytes)? > 0 {
        is_cut |= bytes.drain(..bytes.len().saturating_sub(LOG_BYTES_MAX as usize)).count() > 0;
    }
    let start = if is_cut { memchr::memchr(b'\n', &bytes).map_or(bytes.len(), |at| at + 1) } else { 0 };
    Ok(String::from_utf8_lossy(&bytes[start..]).into_owned())
}
