//! Real clients, each with a producer, a consumer in a group, and a topic of its own that has a leader on every broker.
//!
//! A program gets the arguments `SERVERS TOPIC PARTITIONS INTERVAL_MS default|tuned`, and runs until its standard input ends. It writes the
//! next number to each partition in each interval, and prints `write PARTITION NUMBER`, `read PARTITION NUMBER OFFSET` or `error …`.
//! Java's also prints `commit`, `transaction` and `share PARTITION`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use kafka_protocol::messages::FindCoordinatorRequest;

use super::progress::Progress;
use crate::external::java::Tools;
use crate::external::{go, python};
use crate::failover::cluster::{Cluster, RELEASE, TIMEOUT, ask};
use crate::support::cluster::open_log;
use crate::support::requests::{create_request_on, metadata_request, new_name, text};

const REPLICAS: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
/// A client has resumed if all its activities have succeeded within this time.
const RESUMED_WITHIN: Duration = Duration::from_secs(1);
// The types of keys in FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Library {
    Java,
    Librdkafka,
    FranzGo,
    KafkaPython,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Settings {
    Default,
    /// With the short timeouts of `docs/operations/failover.md`.
    Tuned,
}

pub struct Client {
    pub library: Library,
    pub settings: Settings,
    /// The group whose commits are measured. Only Java has one.
    pub group: Option<String>,
    process: Child,
    progress: Arc<Mutex<Progress>>,
}

impl Library {
    pub const ALL: [Library; 4] = [Library::Java, Library::Librdkafka, Library::FranzGo, Library::KafkaPython];

    pub fn name(self) -> &'static str {
        match self {
            Library::Java => "Java",
            Library::Librdkafka => "librdkafka",
            Library::FranzGo => "franz-go",
            Library::KafkaPython => "kafka-python",
        }
    }

    /// The first call installs the program, which a simulated host cannot do.
    pub fn program(self) -> Command {
        match self {
            Library::Java => Tools::gather_version(RELEASE).program("Pauses"),
            Library::Librdkafka => python::program_in("confluent-kafka", "confluent_kafka_pauses"),
            Library::FranzGo => {
                let mut command = Command::new(go::program());
                command.arg("pauses");
                command
            }
            Library::KafkaPython => python::program_in("kafka-python-3", "kafka_python_pauses"),
        }
    }

    /// The number of pairs of activity and partition.
    fn streams(self) -> usize {
        if self == Library::Java { 3 * REPLICAS.len() + 2 } else { 2 * REPLICAS.len() }
    }
}

impl Client {
    /// Starts a client. The broker `coordinator` gets Java's commits, transactions and share group.
    pub fn start(cluster: &mut Cluster, library: Library, settings: Settings, coordinator: u8) -> Client {
        let topic = create_topic(cluster);
        let mut command = library.program();
        command.args([&cluster.bootstrap_servers(), &topic, &REPLICAS.len().to_string()]);
        // Tuned clients run beside the others, and their pauses last seconds.
        command.args(if settings == Settings::Tuned { ["200", "tuned"] } else { ["50", "default"] });
        let group = (library == Library::Java).then(|| key_at(cluster, coordinator, GROUP));
        if let Some(group) = &group {
            command.env("GROUP", group);
            for (variable, key_type) in [("SHARE_GROUP", GROUP), ("TRANSACTIONAL_ID", TRANSACTION)] {
                command.env(variable, key_at(cluster, coordinator, key_type));
            }
            command.env("TRANSACTIONS_TOPIC", create_topic(cluster));
        }
        let log = open_log(&cluster.directory.path().join(format!("{library:?}-{settings:?}.log")));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log);
        let mut process = command.spawn().expect("the client can be started");
        let output = BufReader::new(process.stdout.take().expect("standard output is piped"));
        let progress = Arc::new(Mutex::new(Progress::default()));
        let shared = progress.clone();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                let now = Instant::now();
                shared.lock().expect("no thread panics with the lock").record(&line, now);
            }
        });
        Client { library, settings, group, process, progress }
    }

    pub fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().expect("no thread panics with the lock")
    }

    pub fn is_working(&self) -> bool {
        self.progress().streams_since(Instant::now() - RESUMED_WITHIN) == self.library.streams()
    }

    /// Ends the client when it has read all that was acknowledged so far. Returns whether its ledger is right, and a summary.
    pub fn finish(self) -> (bool, String) {
        let acknowledged = self.progress().acknowledged();
        let deadline = Instant::now() + TIMEOUT;
        while self.progress().count_unread(&acknowledged) > 0 && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(100));
        }
        let progress = self.progress();
        let (lost, duplicates) = (progress.count_unread(&acknowledged), progress.count_duplicates());
        let first_error = progress.errors.first().map(|error| format!(", the first: {error}")).unwrap_or_default();
        let summary = format!(
            "{} ({:?}): {} acknowledged, {lost} lost, {duplicates} twice, {} errors{first_error}",
            self.library.name(),
            self.settings,
            acknowledged.len(),
            progress.errors.len(),
        );
        // By default, librdkafka's producer is not idempotent.
        (lost == 0 && (duplicates == 0 || self.library == Library::Librdkafka), summary)
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn create_topic(cluster: &mut Cluster) -> String {
    let name = new_name();
    let created = ask(1, &create_request_on(&name, &REPLICAS, &[]), 7).expect("the broker runs").topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    cluster.wait_until("all brokers have the topic", |cluster| {
        let has_topic =
            |id| ask(id, &metadata_request(&[&name]), 12).is_some_and(|found| found.topics[0].error_code == 0);
        cluster.brokers().into_iter().all(has_topic)
    });
    name.to_string()
}

/// A new group ID or transactional ID whose coordinator is this broker.
fn key_at(cluster: &mut Cluster, broker: u8, key_type: i8) -> String {
    let mut key = String::new();
    cluster.wait_until("a key has this coordinator", |_| {
        key = new_name().to_string();
        let request = FindCoordinatorRequest::default().with_key(text(&key)).with_key_type(key_type);
        ask(broker, &request, 3).is_some_and(|found| found.node_id.0 == i32::from(broker))
    });
    key
}
