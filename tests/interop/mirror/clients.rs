//! Runs clients of one library in one process: `Switch.java`, `go/switch.go` or `*_switch.py` in `tests/interop/clients/`.
//!
//! The input line `ROLE NAME SERVERS TOPIC` starts a client, and `finish NAME` lets it end. The name is also its group or transactional id.
//! A client prints lines `NAME EVENT VALUE`; the value may be empty. Its last event is `ended`, with its error, if any.
//!
//! | role | what it does | events |
//! |---|---|---|
//! | `classic`, `consumer` | reads in a group of this protocol, and commits | `read NUMBER` |
//! | `tail` | reads partition 0 from its end, without a group | `ready`, `read NUMBER` |
//! | `idempotent` | writes 0, 1, 2 and so on | `wrote NUMBER` |
//! | `idle` | commits 0; at `finish`, commits 2 in a second transaction | `ready` |
//! | `open` | the same, but writes 1 in the second transaction before it is ready | `ready` |
//!
//! A consumer that loses its position starts at the first record, so that a test notices it.

use std::fs;
use std::io::Write;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use super::side::wait_for;
use crate::external::apache_kafka::RELEASE;
use crate::external::go;
use crate::external::java::Tools;
use crate::external::python::program_in;
use crate::support::cluster::open_log;

#[derive(Clone, Copy)]
pub enum Library {
    Java,
    Librdkafka,
    FranzGo,
    KafkaPython,
}

pub struct Clients {
    process: Child,
    directory: TempDir,
}

impl Library {
    pub fn group_protocols(self) -> &'static [&'static str] {
        match self {
            Library::Java | Library::Librdkafka | Library::FranzGo => &["classic", "consumer"],
            Library::KafkaPython => &["classic"],
        }
    }

    pub fn launch(self) -> Clients {
        let mut command = match self {
            Library::Java => Tools::gather_version(RELEASE).program("Switch"),
            Library::Librdkafka => program_in("confluent-kafka", "confluent_kafka_switch"),
            Library::KafkaPython => program_in("kafka-python-3", "kafka_python_switch"),
            Library::FranzGo => {
                let mut command = Command::new(go::program());
                command.arg("switch");
                command
            }
        };
        let directory = tempfile::tempdir().expect("a temporary directory can be made");
        let [events, log] = ["events", "log"].map(|file| open_log(&directory.path().join(file)));
        let process =
            command.stdin(Stdio::piped()).stdout(events).stderr(log).spawn().expect("the client can be started");
        Clients { process, directory }
    }
}

impl Clients {
    pub fn start(&self, role: &str, name: &str, servers: &str, topic: &str) {
        self.send(&format!("{role} {name} {servers} {topic}"));
    }

    /// Lets a client end, and returns its error.
    #[track_caller]
    pub fn finish(&self, name: &str) -> Result<(), String> {
        self.send(&format!("finish {name}"));
        let error = wait_for(|| self.values(name, "ended"), |ends| !ends.is_empty()).remove(0);
        if error.is_empty() { Ok(()) } else { Err(error) }
    }

    #[track_caller]
    pub fn wait_until_ready(&self, name: &str) {
        self.wait_for_event(name, "ready", "");
    }

    /// Waits until a client has printed this event. Fails if the client has ended.
    #[track_caller]
    pub fn wait_for_event(&self, name: &str, event: &str, value: impl ToString) {
        let look = || (name, self.values(name, "ended"), self.values(name, event));
        let (_, ends, _) = wait_for(look, |(_, ends, values)| !ends.is_empty() || values.contains(&value.to_string()));
        assert!(ends.is_empty(), "{name} has failed: {ends:?}");
    }

    /// The numbers that a client has `read` or that it `wrote` so far.
    pub fn numbers(&self, name: &str, event: &str) -> Vec<i64> {
        self.values(name, event).iter().map(|value| value.parse().expect("the value is a number")).collect()
    }

    /// Discards the events so far, so that a name can be used again.
    pub fn clear_events(&self) {
        fs::write(self.directory.path().join("events"), "").expect("the file can be truncated");
    }

    fn send(&self, line: &str) {
        writeln!(self.process.stdin.as_ref().expect("standard input is piped"), "{line}").expect("the program runs");
    }

    fn values(&self, name: &str, event: &str) -> Vec<String> {
        let prefix = format!("{name} {event} ");
        let value = |line: &str| Some(line.strip_suffix('\n')?.strip_prefix(&prefix)?.to_owned());
        self.read("events").split_inclusive('\n').filter_map(value).collect()
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).unwrap_or_default()
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            println!("--- the clients' log\n{}---", self.read("log"));
        }
    }
}
