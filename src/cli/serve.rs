//! `klamm serve`: the broker in the foreground.
//!
//! Invariants:
//! * standard output gets exactly one line, once the broker accepts connections;
//! * the first SIGINT or SIGTERM shuts the broker down cleanly, the second ends the process immediately; SIGHUP reloads the configuration;
//! * systemd gets notifications and watchdog pings if the unit requests them (`Type=notify`, `WatchdogSec=`);
//! * if the broker fails while it is running, the process exits with its error.

use super::logging::{log_to_stderr, report_exit};
use super::{FAILED, USAGE, printable, units};
use crate::broker::recovery::{command_options, configured_controllers};
use crate::broker::{self, BoundListener, Broker};
use crate::cluster::stopped::complete_command;
use crate::runtime::logging::{info, warn};
use crate::system::{self, ReloadSignals, ServiceState, StopSignals};
use clap::Args;
use klamm_config::{self as config, BrokerConfig, Environment, Flags};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

/// Threads for fsync, reads from disk, and creating and deleting files.
const BLOCKING_THREADS_MAX: usize = 24;

/// With fewer file descriptors, a broker of ordinary size runs out: segments take up to three quarters, and each connection needs one.
const DESCRIPTORS_MIN: usize = 4096;

/// Notes on the options of `klamm serve`, which are also those of `klamm` without a command.
pub(super) const ADDRESSES: &str = "\
Addresses are HOST:PORT, or NAME://HOST:PORT for a named listener. Port 0 picks a free port.
`--admin-listen \"\"` disables the console, metrics and health. Options override environment
variables, which override the configuration file.";

/// Arguments of `klamm serve`. They override environment variables, which override the configuration file.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
#[command(after_help = ADDRESSES)]
pub(super) struct Arguments {
    /// Read this configuration file, klamm.toml or server.properties.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Listen on this address [repeatable] [env: KAFKA_LISTENERS] [default: 127.0.0.1:9092]
    #[arg(long, value_name = "ADDRESS")]
    listen: Vec<String>,
    /// Advertise this address to clients [repeatable] [env: KAFKA_ADVERTISED_LISTENERS]
    #[arg(long, value_name = "ADDRESS")]
    advertise: Vec<String>,
    /// Store the data in this directory [env: KAFKA_LOG_DIRS] [default: ./klamm-data]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<String>,
    /// Use this node ID in the cluster [env: KAFKA_NODE_ID] [default: 1]
    #[arg(long, value_name = "ID")]
    node_id: Option<String>,
    /// Form a cluster with these controllers, each as ID@HOST:PORT [env: KAFKA_CONTROLLER_QUORUM_VOTERS]
    #[arg(long, value_name = "LIST")]
    controllers: Option<String>,
    /// Serve console, metrics and health here [env: KLAMM_ADMIN_LISTEN] [default: 127.0.0.1:9644]
    #[arg(long, value_name = "ADDRESS")]
    admin_listen: Option<String>,
    /// Allow changes in the console [env: KLAMM_ADMIN_WRITE]
    #[arg(long)]
    admin_write: bool,
    /// Serve a schema registry here, such as :8081 [env: KLAMM_REGISTRY_LISTEN]
    #[arg(long, value_name = "ADDRESS")]
    registry_listen: Option<String>,
    /// Set a broker setting by its name in server.properties [repeatable]
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
    /// Print the directories that the settings name, and exit. For the image's start script.
    #[arg(long, hide = true)]
    print_directories: bool,
}

impl Arguments {
    fn load_config(&self) -> Result<BrokerConfig, config::Error> {
        BrokerConfig::load_in(&Environment::from_process(), self.config.as_deref(), &self.flags())
    }

    fn flags(&self) -> Flags {
        let voters = self.controllers.iter().map(|list| format!("controller.quorum.voters={list}"));
        Flags {
            listen: self.listen.clone(),
            advertise: self.advertise.clone(),
            data_dir: self.data_dir.clone(),
            node_id: self.node_id.clone(),
            admin_listen: self.admin_listen.clone(),
            admin_write: self.admin_write,
            registry_listen: self.registry_listen.clone(),
            overrides: self.overrides.iter().map(|setting| units::without_unit(setting)).chain(voters).collect(),
        }
    }
}

/// Runs the broker until a signal stops it or it fails.
pub(super) fn run(arguments: &Arguments, started: Instant) -> ExitCode {
    if let Err(error) = log_to_stderr() {
        return refuse(&error);
    }
    let config = match arguments.load_config() {
        Ok(config) => config,
        Err(error) => return refuse(&error),
    };
    if arguments.print_directories {
        print_directories(&config);
        return ExitCode::SUCCESS;
    }
    // It may change the warnings.
    let config = match broker::as_formatted(config) {
        Ok(config) => config,
        Err(error) => return refuse(&error),
    };
    for note in &config.notes {
        info!("{}", printable(note));
    }
    for warning in &config.warnings {
        warn!("{}", printable(warning));
    }
    if let Some(warning) = super::owner::root_warning(&config.data_dir) {
        warn!("{warning}");
    }
    if let Some(other) = nested_directory(&config) {
        let path = printable(other.display());
        warn!(%path, "found another data directory, whose records are not served; to serve them, set log.dirs to this path");
    }
    raise_descriptor_limit();
    let is_member = config.cluster.is_some() || config.controller.is_some();
    let spare = if is_member { SpareThreads::OF_CLUSTER_NODE } else { SpareThreads::default() };
    let options = command_options(&config.data_dir, arguments.config.as_deref(), &configured_controllers(&config));
    match run_with(spare, serve(config, arguments, started)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report_exit(&complete_command(&error.to_string(), &options));
            ExitCode::from(FAILED)
        }
    }
}

fn print_directories(config: &BrokerConfig) {
    if config.names_data_dir() {
        println!("data {}", config.data_dir.display());
    }
    if let Some(directory) = &config.metadata_dir {
        println!("metadata {}", directory.display());
    }
}

/// Another data directory that contains the broker's, or is inside it. After a change of settings, that one may have the records.
fn nested_directory(config: &BrokerConfig) -> Option<PathBuf> {
    let own = std::path::absolute(&config.data_dir).ok()?;
    let metadata = config.metadata_dir.as_ref().and_then(|path| std::path::absolute(path).ok());
    let has_data = |path: &Path| path.join("meta.properties").exists();
    let mut others: Vec<_> = own.ancestors().skip(1).map(Path::to_owned).collect();
    others.push(own.join("klamm-data"));
    // A directory that is in use can have too many partitions for this search.
    if !has_data(&own) {
        others.extend(own.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()));
    }
    others.into_iter().find(|other| has_data(other) && Some(other) != metadata.as_ref())
}

/// Why the broker did not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(transparent)]
    Broker(#[from] broker::Error),
    #[error(transparent)]
    Build(#[from] broker::BuildError),
    #[error(transparent)]
    Cluster(#[from] broker::ClusterError),
    #[error("{0}")]
    Failed(String),
    #[error("system error: {0}")]
    System(#[from] io::Error),
}

async fn serve(config: BrokerConfig, arguments: &Arguments, started: Instant) -> Result<(), Failure> {
    let mut stop_signal = catch_signals()?;
    let mut reload_signal = ReloadSignals::catch()?;
    let node_id = config.node_id;
    let data_dir = config.data_dir.clone();
    let scheme = if config.admin.tls.is_some() { "https" } else { "http" };
    let may_wait = config.cluster.is_some() || config.controller.is_some() || config.single_bootstrap.is_some();
    let broker = tokio::select! {
        started = Broker::start(config) => started?,
        // The start waits for the controllers that the settings name, which may never appear.
        signal = &mut stop_signal, if may_wait => {
            info!(signal = signal.unwrap_or("none"), "stopping before joining the cluster");
            return Ok(());
        }
    };
    let listeners: Vec<String> =
        broker.bound().iter().map(|bound| format!("{}://{}", bound.name, bound.address)).collect();
    let console = broker.admin_address().map_or(String::new(), |address| format!(", console {scheme}://{address}"));
    let misnamed = broker.config().listeners.iter().filter(|listener| listener.has_misleading_name());
    let protocols: String = misnamed.map(|one| format!(", {} is {}", one.name, one.protocol.name())).collect();
    let ready = format!(
        "klamm {} ready in {} ms: node {node_id}, cluster {}, listeners {}{protocols}{console}, data in {}",
        env!("CARGO_PKG_VERSION"),
        started.elapsed().as_millis(),
        broker.cluster_id(),
        listeners.join(","),
        std::path::absolute(&data_dir).unwrap_or(data_dir).display(),
    );
    // A closed pipe is no reason to stop.
    let _ = writeln!(io::stdout(), "{ready}");
    for BoundListener { name, address, advertised } in broker.bound() {
        info!(listener = %name, %address, %advertised, "listening; clients connect to the advertised address");
    }
    notify_systemd(ServiceState::Ready(&ready));
    tokio::spawn(ping_watchdog());
    let failed = loop {
        tokio::select! {
            signal = &mut stop_signal => {
                info!(signal = signal.unwrap_or("none"), "stopping");
                break None;
            }
            reason = broker.failed() => break Some(reason),
            () = reload_signal.next() => reload(&broker, arguments).await,
        }
    };
    notify_systemd(ServiceState::Stopping);
    stop(broker, failed).await
}

/// Shuts the broker down. `failed` is the reason if it failed by itself.
pub(super) async fn stop(broker: Broker, failed: Option<String>) -> Result<(), Failure> {
    let stopped = broker.shutdown().await;
    // The original failure explains more than an error of the shutdown that follows it.
    failed.map_or_else(|| stopped.map_err(Failure::Broker), |reason| Err(Failure::Failed(reason)))
}

/// Reloads the configuration. If it is invalid, the broker logs the error and keeps its current configuration.
async fn reload(broker: &Broker, arguments: &Arguments) {
    let reloaded = match arguments.load_config() {
        Ok(read) => broker.reload(read).await,
        Err(error) => Err(error),
    };
    match reloaded {
        Ok(pending) if pending.is_empty() => info!("configuration reloaded"),
        Ok(pending) => {
            let settings = pending.join(", ");
            warn!(settings, "configuration reloaded; these settings need a restart");
        }
        Err(error) => {
            warn!(error = %printable(error), "could not reload configuration; the previous one stays in effect");
        }
    }
}

fn notify_systemd(state: ServiceState<'_>) {
    if let Err(error) = system::notify_service_manager(state) {
        warn!(%error, "could not notify systemd");
    }
}

/// Pings systemd's watchdog twice per interval. This runs on the worker threads, so the pings stop if these hang.
async fn ping_watchdog() {
    while let Some(interval) = system::watchdog_interval() {
        notify_systemd(ServiceState::Alive);
        tokio::time::sleep(interval / 2).await;
    }
}

/// Signals within this time of the first one belong to it.
const SAME_REQUEST: Duration = Duration::from_millis(100);

/// Installs signal handlers. The first SIGINT or SIGTERM sends its name to the receiver; the second ends the process immediately, also
/// during startup and shutdown.
pub(super) fn catch_signals() -> io::Result<oneshot::Receiver<&'static str>> {
    let mut signals = StopSignals::catch()?;
    let (sender, receiver) = oneshot::channel();
    tokio::spawn(async move {
        // The receiver is gone if the broker failed by itself and is shutting down.
        let _ = sender.send(signals.next().await);
        let first = Instant::now();
        let signal = loop {
            let signal = signals.next().await;
            // Programs such as `timeout` signal a process and its group, which is one request.
            if first.elapsed() > SAME_REQUEST {
                break signal;
            }
        };
        report_exit(&format!("received {signal} during shutdown: exiting without a clean stop"));
        std::process::exit(FAILED.into());
    });
    Ok(receiver)
}

/// Runs a broker to its end on a new runtime.
pub(super) fn run_to_end(serving: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    run_with(SpareThreads::default(), serving)
}

/// Threads beyond those of a single broker.
#[derive(Clone, Copy, Default)]
struct SpareThreads {
    workers: usize,
    blocking: usize,
}

impl SpareThreads {
    /// A node of a cluster must respond while its disk hangs. Appends leave one worker free, and each request that waits for them takes a
    /// blocking thread. Those are started on demand.
    const OF_CLUSTER_NODE: SpareThreads = SpareThreads { workers: 1, blocking: 1000 };
}

fn run_with(spare: SpareThreads, serving: impl Future<Output = Result<(), Failure>>) -> Result<(), Failure> {
    let runtime = runtime(spare)?;
    let served = runtime.block_on(serving);
    // After the broker's shutdown, nothing waits for tasks that are still on the blocking pool.
    runtime.shutdown_background();
    served
}

/// Creates a runtime with a worker for each processor, but at least two, so that one slow append does not block all other work.
///
/// The blocking pool must also have room for connections that hand their worker over to another thread: at most one per processor while
/// recompressing, four while reading from disk, and four while appending to a slow disk.
fn runtime(spare: SpareThreads) -> io::Result<Runtime> {
    let processors = std::thread::available_parallelism().map_or(2, usize::from);
    Builder::new_multi_thread()
        .worker_threads(processors.max(2) + spare.workers)
        .max_blocking_threads(BLOCKING_THREADS_MAX + processors + spare.blocking)
        .thread_name("klamm-worker")
        .enable_all()
        .build()
}

/// Raises the soft limit of file descriptors to the hard limit: partitions use several descriptors each, and connections one.
pub(super) fn raise_descriptor_limit() {
    if let Err(error) = system::raise_descriptor_limit() {
        warn!(%error, "could not raise the file descriptor limit");
    }
    let descriptors = system::descriptor_limit();
    if descriptors < DESCRIPTORS_MIN {
        warn!(
            descriptors,
            "file descriptor limit is low: partitions may take most of it, and each connection needs one. Raise \
             it to at least {DESCRIPTORS_MIN} (ulimit -n, LimitNOFILE in systemd, --ulimit nofile in Docker)"
        );
    }
}

/// Reports an invalid command line or configuration.
pub(super) fn refuse(error: &dyn std::fmt::Display) -> ExitCode {
    report_exit(error);
    ExitCode::from(USAGE)
}
