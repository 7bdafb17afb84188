//! `klamm dev`: a temporary broker or cluster for tests and development. Its data is deleted when it stops.
//!
//! Invariant: standard output gets only addresses, and the path of the CA certificate.

mod control;

use super::failure::explain_with_hint;
use super::logging::{log_to_stderr, report_exit};
use super::serve::{Failure, catch_signals, raise_descriptor_limit, refuse, run_to_end, stop};
use super::{FAILED, units};
use crate::broker::{Broker, BuildError, Builder, ClusterError};
use crate::client::Cluster;
use crate::types::parse_duration;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use clap::Args;
use klamm_config::{MirrorConfig, Password, Patterns, StartTopic};
use klamm_services::mirror::client_settings;
use serde_json::{Value, json};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Arguments of `klamm dev`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The broker prints KLAMM_BROKERS=HOST:PORT, KLAMM_CONSOLE=URL and KLAMM_SCHEMA_REGISTRY=URL, and with --tls
KLAMM_AUTHORITY=FILE, the CA certificate. The data is deleted when the command stops. A cluster (--nodes)
also prints KLAMM_CONTROL=URL. Tests can send HTTP requests there to stop, kill, isolate and restart nodes."
)]
pub(super) struct Arguments {
    /// Create these topics: NAME, NAME:PARTITIONS or NAME:PARTITIONS:SETTING=VALUE, separated by commas. With --mirror: copy topics that match these regular expressions.
    #[arg(long, value_name = "TOPICS", value_parser = |text: &str| StartTopic::parse_list(text).map(Topics))]
    topics: Vec<Topics>,
    /// Start a cluster of this many nodes in this process.
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9), conflicts_with_all = ["mirror", "from"])]
    nodes: u16,
    /// Copy topics and group offsets from the cluster at this address; the mirror has the name dev.
    #[arg(long, value_name = "HOST:PORT")]
    mirror: Option<String>,
    /// With --mirror: start copying this far back, such as 1h. Compacted topics are copied whole.
    #[arg(long, value_name = "TIME", requires = "mirror", value_parser = parse_duration)]
    since: Option<Duration>,
    /// With --mirror: read the client options for the source cluster, such as its login, from this properties file.
    #[arg(long, value_name = "FILE", requires = "mirror")]
    client_config: Option<PathBuf>,
    /// Start from the backup in this bucket, without changing the bucket.
    #[arg(long, value_name = "URL", conflicts_with = "mirror")]
    from: Option<String>,
    /// Listen on HOST:PORT; port 0 picks a free port.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0")]
    listen: String,
    /// Tell clients to connect to HOST or HOST:PORT instead of the listen address.
    #[arg(long, value_name = "ADDRESS")]
    advertise: Option<String>,
    /// Take records over HTTP on this port of 127.0.0.1, or on a free one, and print KLAMM_INGEST=URL.
    #[arg(long, value_name = "PORT", num_args = 0..=1, default_missing_value = "0")]
    ingest: Option<u16>,
    /// Use TLS with a generated certificate, and print the path of the CA certificate.
    #[arg(long)]
    tls: bool,
    /// Require a login, by PLAIN or SCRAM, and accept this user [repeatable]
    #[arg(long, value_name = "USER:PASSWORD")]
    sasl: Vec<User>,
    /// Set a broker setting by its name in server.properties [repeatable]
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
    /// Broker settings, as with --override; times and sizes can have units.
    #[arg(value_name = "NAME=VALUE", value_parser = name_and_value)]
    settings: Vec<String>,
    /// Print the addresses as one line of JSON.
    #[arg(long)]
    json: bool,
    /// Stop when standard input is closed, for example because the parent process ended.
    #[arg(long)]
    exit_with_stdin: bool,
}

impl Arguments {
    fn topics(&self) -> impl Iterator<Item = &StartTopic> {
        self.topics.iter().flat_map(|list| &list.0)
    }
}

/// The value of one `--topics`.
#[derive(Clone, Debug)]
struct Topics(Vec<StartTopic>);

/// A user that can log in.
#[derive(Clone, Debug, PartialEq, Eq)]
struct User {
    name: String,
    password: Password,
}

impl FromStr for User {
    type Err = String;

    fn from_str(text: &str) -> Result<User, String> {
        match text.split_once(':') {
            Some((name, password)) if !name.is_empty() && !password.is_empty() => {
                Ok(User { name: name.into(), password: Password(password.into()) })
            }
            _ => Err("expected USER:PASSWORD, such as alice:alice-secret".into()),
        }
    }
}

fn name_and_value(text: &str) -> Result<String, &'static str> {
    text.contains('=').then(|| text.to_owned()).ok_or("expected NAME=VALUE; to create a topic, use --topics")
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    if let Err(error) = log_to_stderr() {
        return refuse(&error);
    }
    raise_descriptor_limit();
    let mirror = match arguments.mirror.as_ref().map(|source| mirror(source, arguments)).transpose() {
        Ok(mirror) => mirror,
        Err(error) => return refuse(&error),
    };
    let reached = mirror.as_ref().map_or(ExitCode::SUCCESS, |mirror| super::run_to_end(reach_source(mirror)));
    if reached != ExitCode::SUCCESS {
        return reached;
    }
    match run_to_end(serve(arguments, mirror)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Build(BuildError::Config(error))) => refuse(&error),
        Err(Failure::Cluster(error @ (ClusterError::Refused(_) | ClusterError::Build(BuildError::Config(_))))) => {
            refuse(&error)
        }
        Err(error) => {
            report_exit(&error);
            ExitCode::from(FAILED)
        }
    }
}

fn mirror(source: &str, arguments: &Arguments) -> Result<MirrorConfig, String> {
    let mut mirror = MirrorConfig {
        client_file: arguments.client_config.clone(),
        since: arguments.since,
        accepts_fewer_replicas: true,
        ..MirrorConfig::new("dev")
    };
    mirror.set_client("bootstrap.servers", source);
    if arguments
        .topics()
        .any(|topic| topic.partitions.is_some() || topic.replication_factor.is_some() || !topic.settings.is_empty())
    {
        return Err(
            "with --mirror, topics have the partitions of the source: write --topics without numbers and settings"
                .into(),
        );
    }
    if !arguments.topics.is_empty() {
        let patterns = Vec::from_iter(arguments.topics().map(|topic| topic.name.as_str()));
        Patterns::new(&patterns)?;
        // As one entry, so that the source need not have schemas.
        mirror.topics.included = Patterns::new(&[format!("{}|{SCHEMAS_TOPIC}", patterns.join("|"))])?;
    }
    Ok(mirror)
}

/// A temporary broker without its source would be of no use.
async fn reach_source(mirror: &MirrorConfig) -> Result<ExitCode, super::Failure> {
    let cluster = match Cluster::connect(client_settings(mirror)?).await {
        Ok(cluster) => cluster,
        Err(error) => return Ok(explain_with_hint(&error.into(), "check --mirror and --client-config")),
    };
    let topics = cluster.metadata(None).await?.topics;
    if !topics
        .iter()
        .flat_map(|topic| &topic.name)
        .any(|name| name.as_str() != SCHEMAS_TOPIC && mirror.selects_topic(name))
    {
        eprintln!("klamm: no topic of the source matches yet; --topics takes regular expressions, such as 'orders.*'");
    }
    Ok(ExitCode::SUCCESS)
}

fn builder(arguments: &Arguments, mirror: Option<MirrorConfig>) -> Builder {
    let mut builder = Broker::builder().ephemeral().listen(&arguments.listen);
    if let Some(address) = &arguments.advertise {
        builder = builder.advertise(address);
    }
    if let Some(url) = &arguments.from {
        builder = builder.restore(url);
    }
    if let Some(port) = arguments.ingest {
        builder = builder.ingest(port);
    }
    if arguments.tls {
        builder = builder.tls();
    }
    for User { name, password } in &arguments.sasl {
        builder = builder.user(name, &password.0);
    }
    for setting in arguments.overrides.iter().chain(&arguments.settings).map(|setting| units::without_unit(setting)) {
        let (name, value) = setting.split_once('=').unwrap_or((&setting, ""));
        builder = builder.setting(name, value);
    }
    match mirror {
        Some(mirror) => builder.mirror(mirror),
        None => arguments.topics().cloned().fold(builder, Builder::topic_with),
    }
}

async fn serve(arguments: &Arguments, mirror: Option<MirrorConfig>) -> Result<(), Failure> {
    let stop_signal = catch_signals()?;
    let builder = builder(arguments, mirror);
    if arguments.nodes > 1 {
        return serve_cluster(arguments, builder, stop_signal).await;
    }
    let broker = builder.start().await?;
    let brokers: Vec<String> = broker.bound().iter().map(|bound| bound.advertised.clone()).collect();
    let console = broker.admin_address().map(|address| format!("http://{address}"));
    let authority = broker.authority().map(|path| path.display().to_string());
    let registry = broker.registry_address().map(|address| format!("http://{address}"));
    let mut addresses = json!({ "brokers": brokers.join(","), "console": console, "authority": authority, "schema_registry": registry });
    add_ingest(&mut addresses, broker.ingest_address());
    print_addresses(arguments, &addresses);
    let failed = wait_for_end(arguments, stop_signal, broker.failed()).await;
    stop(broker, failed).await
}

async fn serve_cluster(arguments: &Arguments, builder: Builder, stop_signal: impl Future) -> Result<(), Failure> {
    let cluster = Arc::new(builder.start_cluster(arguments.nodes).await?);
    let control = control::serve(Arc::downgrade(&cluster)).await?;
    let nodes = Vec::from_iter(cluster.nodes().iter().map(|node| {
        let mut addresses =
            json!({ "id": node.id, "address": node.address, "console": format!("http://{}", node.admin_address) });
        add_ingest(&mut addresses, node.ingest_address);
        addresses
    }));
    let registries = cluster.nodes().iter().filter_map(|node| Some(format!("http://{}", node.registry_address?)));
    let mut addresses = json!({
        "schema_registry": registries.reduce(|all, next| format!("{all},{next}")),
        "brokers": cluster.address(),
        "console": nodes[0]["console"],
        "authority": cluster.authority().map(|path| path.display().to_string()),
        "control": format!("http://{control}"),
        "nodes": nodes,
    });
    add_ingest(&mut addresses, cluster.nodes()[0].ingest_address);
    print_addresses(arguments, &addresses);
    let failed = wait_for_end(arguments, stop_signal, cluster.failed()).await;
    cluster.shutdown().await;
    failed.map_or(Ok(()), |reason| Err(Failure::Failed(reason)))
}

fn add_ingest(addresses: &mut Value, ingest: Option<SocketAddr>) {
    if let Some(address) = ingest {
        addresses["ingest"] = format!("http://{address}").into();
    }
}

fn print_addresses(arguments: &Arguments, addresses: &Value) {
    let variable = |name: &str| Some(format!("KLAMM_{}={}\n", name.to_uppercase(), addresses[name].as_str()?));
    let lines = if arguments.json {
        format!("{addresses}\n")
    } else {
        ["brokers", "console", "control", "authority", "schema_registry", "ingest"]
            .into_iter()
            .filter_map(variable)
            .collect()
    };
    // A closed pipe is no reason to stop.
    let _ = io::stdout().write_all(lines.as_bytes());
}

/// Returns the reason if the end is a failure.
async fn wait_for_end(
    arguments: &Arguments,
    stop_signal: impl Future,
    failed: impl Future<Output = String>,
) -> Option<String> {
    let (sender, stdin_closed) = oneshot::channel();
    if arguments.exit_with_stdin {
        std::thread::spawn(move || {
            // An error also means that the input has ended.
            let _ = io::copy(&mut io::stdin().lock().by_ref(), &mut io::sink());
            let _ = sender.send(());
        });
    }
    tokio::select! {
        _ = stop_signal => None,
        _ = stdin_closed, if arguments.exit_with_stdin => None,
        reason = failed => Some(reason),
    }
}
