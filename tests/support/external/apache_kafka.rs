//! Runs Apache Kafka, downloaded by Maven: a node that is broker and controller, further brokers in its cluster, or brokers with ZooKeeper.
//!
//! * `KAFKA_VERSION_MVN` selects the release. The default is the release whose protocol Klamm implements.
//! * Each process has a data directory of its own, new or supplied by the test. Dropping the value kills the process and deletes the
//!   directory.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use kafka_protocol::messages::MetadataRequest;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::java::Tools;
use super::zookeeper::ZooKeeper;
use crate::support::cluster::{Role, reserve_port};
use crate::support::files::memory_directory;
use crate::support::process::run;
use crate::support::raw::Client;

/// The release whose protocol Klamm implements.
pub const RELEASE: &str = "4.4.0";
const FORMAT_TIMEOUT: Duration = Duration::from_secs(60);
const START_TIMEOUT: Duration = Duration::from_secs(120);

const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// The data directory, under the same name as in `broker.rs`.
const DATA: &str = "data";
const SETTINGS: &str = "server.properties";
const MAIN_CLASS: &str = "kafka.Kafka";
const NAMES: &str = "controller.listener.names=CONTROLLER";
/// Lets a single broker host the internal topics.
pub const ALONE: &[&str] = &[
    "offsets.topic.replication.factor=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    "group.initial.rebalance.delay.ms=0",
];
/// The cluster ID of all nodes.
pub const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

pub struct ApacheKafka {
    address: String,
    controller: String,
    version: String,
    command: Command,
    process: Child,
    directory: Option<TempDir>,
}

impl ApacheKafka {
    /// Starts a new node with these settings. `features` are `NAME=LEVEL` where they differ from the release's defaults.
    pub fn start(settings: &[&str], features: &[&str]) -> ApacheKafka {
        let tools = gather();
        // In memory, because Apache Kafka creates many files and syncs each metadata change.
        let directory = memory_directory::make();
        let ports = configure(&directory, settings);
        format(&tools, &directory, features, &[]);
        ApacheKafka::launch(&tools, directory, ports)
    }

    /// Starts node 1 on an existing data directory.
    pub fn serve(directory: TempDir, settings: &[&str]) -> ApacheKafka {
        let tools = gather();
        let ports = configure(&directory, settings);
        ApacheKafka::launch(&tools, directory, ports)
    }

    /// Starts another broker in this cluster, on an existing or a new data directory.
    pub fn join(&self, node_id: i32, directory: TempDir, settings: &[&str]) -> ApacheKafka {
        // The metadata log of this cluster does not contain the voters, so the broker needs them in its settings.
        let voters = format!("controller.quorum.voters=1@{}", self.controller);
        ApacheKafka::join_at(&self.controller, node_id, directory, &[&[&*voters], settings].concat())
    }

    /// Like [`ApacheKafka::join`], for the cluster of the controller at this address.
    pub fn join_at(controller: &str, node_id: i32, directory: TempDir, settings: &[&str]) -> ApacheKafka {
        let tools = gather();
        let port = reserve_port();
        let data = directory.path().join(DATA);
        let own = Role::Broker.properties(node_id, &format!("PLAINTEXT://127.0.0.1:{port}"), &data);
        let text = format!("{own}{NAMES}\ncontroller.quorum.bootstrap.servers={controller}\n{}\n", settings.join("\n"));
        std::fs::write(directory.path().join(SETTINGS), text).expect("the settings can be written");
        if !data.exists() {
            format(&tools, &directory, &[], &[]);
        }
        let mut broker = ApacheKafka::launch(&tools, directory, [port, port]);
        controller.clone_into(&mut broker.controller);
        broker
    }

    /// Starts a broker of the release of this ZooKeeper. It has these listeners after its PLAINTEXT listener.
    pub fn join_zookeeper(zookeeper: &ZooKeeper, id: i32, listeners: &[&str], settings: &[&str]) -> ApacheKafka {
        let directory = memory_directory::make();
        let port = reserve_port();
        let text = format!(
            "broker.id={id}\nzookeeper.connect={}\nzookeeper.connection.timeout.ms={}\nlisteners={}\nlog.dirs={}\n{}\n",
            zookeeper.address(),
            START_TIMEOUT.as_millis(),
            [&[&*format!("PLAINTEXT://127.0.0.1:{port}")], listeners].concat().join(","),
            directory.path().join(DATA).display(),
            settings.join("\n")
        );
        std::fs::write(directory.path().join(SETTINGS), text).expect("the settings can be written");
        let mut broker =
            ApacheKafka::spawn_by(zookeeper.command(MAIN_CLASS), zookeeper.release(), directory, [port; 2]);
        broker.wait_until_ready();
        broker
    }

    fn launch(tools: &Tools, directory: TempDir, ports: [u16; 2]) -> ApacheKafka {
        let mut kafka = ApacheKafka::spawn(tools, directory, ports);
        kafka.wait_until_ready();
        kafka
    }

    fn spawn(tools: &Tools, directory: TempDir, ports: [u16; 2]) -> ApacheKafka {
        ApacheKafka::spawn_by(tools.command(MAIN_CLASS), tools.version(), directory, ports)
    }

    fn spawn_by(
        mut command: Command,
        version: &str,
        directory: TempDir,
        [port, controller_port]: [u16; 2],
    ) -> ApacheKafka {
        let log = File::create(directory.path().join("log")).expect("the log can be made");
        command.arg(directory.path().join(SETTINGS)).stdin(Stdio::null());
        command.stderr(log.try_clone().expect("a file can be shared")).stdout(log);
        let process = command.spawn().expect("Apache Kafka can be started");
        let (address, version) = (format!("127.0.0.1:{port}"), version.to_owned());
        let controller = format!("127.0.0.1:{controller_port}");
        ApacheKafka { address, controller, version, command, process, directory: Some(directory) }
    }

    /// Kills the process (SIGKILL).
    pub fn kill(&mut self) {
        self.process.kill().expect("the process can be killed");
        self.process.wait().expect("the process can be awaited");
    }

    /// Starts a killed broker again, with the same data and ports.
    pub fn restart(&mut self) {
        self.process = self.command.spawn().expect("Apache Kafka can be started");
        self.wait_until_ready();
    }

    /// Stops the node cleanly and returns its directory.
    pub fn stop(mut self) -> TempDir {
        kill_process(Pid::from_child(&self.process), Signal::TERM).expect("the process can be signalled");
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.process.try_wait().expect("the process can be awaited").is_none() {
            assert!(Instant::now() < deadline, "Apache Kafka did not stop within {STOP_TIMEOUT:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
        self.directory.take().expect("the directory is taken only here")
    }

    /// `host:port` of the client listener.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// `host:port` of the controller, for other brokers.
    pub fn controller(&self) -> &str {
        &self.controller
    }

    pub fn process_id(&self) -> u32 {
        self.process.id()
    }

    /// The data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.as_ref().expect("only stop() takes the directory").path().join(DATA)
    }

    pub fn version(&self) -> &str {
        &self.version
    }

    fn log(&self) -> String {
        let directory = self.directory.as_ref();
        directory.and_then(|at| std::fs::read_to_string(at.path().join("log")).ok()).unwrap_or_default()
    }

    /// Waits until Metadata lists a broker: open ports alone do not mean that the node is ready.
    fn wait_until_ready(&mut self) {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            let ended = self.process.try_wait().expect("the process can be awaited");
            if ended.is_some() || Instant::now() > deadline {
                panic!("Apache Kafka did not start ({ended:?})");
            }
            let client = Client::connect_within(&self.address, START_TIMEOUT);
            if client.is_some_and(|mut client| !client.call(&MetadataRequest::default(), 1).brokers.is_empty()) {
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for ApacheKafka {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            println!("--- output of Apache Kafka\n{}---", self.log());
        }
    }
}

/// A controller whose data directory is formatted, before its first start.
pub struct NewController {
    tools: Tools,
    directory: TempDir,
    port: u16,
}

impl NewController {
    /// Formats the only controller of a cluster with these features.
    pub fn format(features: &[&str]) -> NewController {
        let tools = gather();
        let directory = memory_directory::make();
        let port = reserve_port();
        let own =
            Role::Controller.properties(100, &format!("CONTROLLER://127.0.0.1:{port}"), &directory.path().join(DATA));
        let text = format!("{own}{NAMES}\ncontroller.quorum.bootstrap.servers=127.0.0.1:{port}\n");
        std::fs::write(directory.path().join(SETTINGS), text).expect("the settings can be written");
        format(&tools, &directory, features, &["--standalone"]);
        NewController { tools, directory, port }
    }

    /// The data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.path().join(DATA)
    }

    /// Starts the controller without waiting for it: brokers retry until it responds.
    pub fn start(self) -> ApacheKafka {
        ApacheKafka::spawn(&self.tools, self.directory, [self.port; 2])
    }
}

fn gather() -> Tools {
    super::turn::take();
    let version = std::env::var("KAFKA_VERSION_MVN");
    Tools::gather_version(version.as_deref().unwrap_or(RELEASE))
}

/// Formats the data directory for the cluster, with these features.
fn format(tools: &Tools, directory: &TempDir, features: &[&str], more: &[&str]) {
    let properties = directory.path().join(SETTINGS);
    let properties = properties.to_str().expect("a temporary path is text");
    let mut format = tools.command("kafka.tools.StorageTool");
    format.args(["format", "--cluster-id", CLUSTER_ID, "--config", properties]);
    format.args(features.iter().flat_map(|feature| ["--feature", feature])).args(more);
    run(&mut format, b"", FORMAT_TIMEOUT).expect_success("kafka-storage format");
}

/// Writes the settings and returns the ports of the broker and the controller. Adds a listener INSIDE if the settings mention one.
fn configure(directory: &TempDir, settings: &[&str]) -> [u16; 2] {
    let [port, controller_port, inside_port] = [(); 3].map(|()| reserve_port());
    let has_inside = settings.iter().any(|setting| setting.contains("INSIDE"));
    let inside = if has_inside { format!(",INSIDE://127.0.0.1:{inside_port}") } else { String::new() };
    let controller = format!("127.0.0.1:{controller_port}");
    let listeners = Role::Both.listeners(&format!("127.0.0.1:{port}"), &controller) + &inside;
    let own = Role::Both.properties(1, &listeners, &directory.path().join(DATA));
    let text = format!("{own}{NAMES}\ncontroller.quorum.voters=1@{controller}\n{}\n", settings.join("\n"));
    std::fs::write(directory.path().join(SETTINGS), text).expect("the settings can be written");
    [port, controller_port]
}
