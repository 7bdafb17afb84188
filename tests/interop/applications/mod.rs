//! Klamm says why an application is stuck. Real clients have the faults, and the broker has a manual clock.

mod generator;
mod groups;
mod names;
mod producers;

use crate::external::python::program_in;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use klamm::broker::{Broker, BrokerConfig, Clock, Disk};
use klamm::internal::config::Flags;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

const CONFIGURATION: &str = r#"
[admin]
write = true
[storage]
sync = "background"
[kafka]
group.initial.rebalance.delay.ms = 0
group.min.session.timeout.ms = 500
group.consumer.min.heartbeat.interval.ms = 100
group.consumer.heartbeat.interval.ms = 100
log.retention.check.interval.ms = 100
offsets.topic.num.partitions = 1
transaction.state.log.num.partitions = 1
"#;

/// A broker in this process, and the clients of `confluent_kafka_puppets.py`.
struct Stage {
    shell: Shell,
    console: Console,
    clock: Clock,
    puppets: Child,
    replies: BufReader<ChildStdout>,
    _broker: Broker,
    _runtime: Runtime,
    _directory: TempDir,
}

impl Stage {
    /// Starts the broker, and runs these commands.
    fn start(commands: &str) -> Stage {
        Stage::start_with("", commands)
    }

    /// The same with more lines in the section `[kafka]`.
    fn start_with(settings: &str, commands: &str) -> Stage {
        let mut program = program_in("confluent-kafka", "confluent_kafka_puppets");
        let directory = tempfile::tempdir().unwrap();
        let flags = Flags {
            listen: vec!["127.0.0.1:0".into()],
            admin_listen: Some("127.0.0.1:0".into()),
            data_dir: Some(directory.path().display().to_string()),
            ..Flags::default()
        };
        let config = BrokerConfig::parse("klamm.toml", &format!("{CONFIGURATION}{settings}"), &flags).unwrap();
        let clock = Clock::manual(Clock::system().now());
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let broker = runtime.block_on(Broker::start_with(config, clock.clone(), Disk::system())).unwrap();
        let shell = Shell::new(&broker.address());
        shell.output(commands);
        let console = Console::at(&broker.admin_address().unwrap().to_string());
        let mut puppets = program.arg(broker.address()).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let replies = BufReader::new(puppets.stdout.take().unwrap());
        Stage { shell, console, clock, puppets, replies, _broker: broker, _runtime: runtime, _directory: directory }
    }

    /// Calls a function of the program, each of which has a time limit.
    #[track_caller]
    fn play(&mut self, call: Value) {
        writeln!(self.puppets.stdin.as_mut().unwrap(), "{call}").unwrap();
        let mut reply = String::new();
        self.replies.read_line(&mut reply).unwrap();
        assert_eq!(reply, "done\n", "{call}");
    }

    /// Lets time pass. The broker observes the group before and after, as its samples would.
    fn pass(&self, group: &str, seconds: u64) {
        self.diagnosis(group);
        self.clock.advance(Duration::from_secs(seconds));
        self.diagnosis(group);
    }

    fn diagnosis(&self, group: &str) -> String {
        self.console.json(&format!("/group?id={group}"))["diagnosis"].as_str().unwrap().to_owned()
    }

    /// Checks that the group's page, `klamm group describe` and `klamm lag` all have this text. Returns the page's diagnosis.
    #[track_caller]
    fn expect(&self, group: &str, text: &str) -> String {
        let page = self.diagnosis(group);
        assert!(page.contains(text), "{page}");
        for command in ["group describe", "lag"] {
            let printed = self.shell.output(&format!("klamm {command} {group} 2>&1 > /dev/null"));
            assert!(printed.contains(text), "klamm {command}: {printed}");
        }
        page
    }

    /// The kinds of the first page's findings about groups, each of which is also a note of `klamm cluster health`.
    #[track_caller]
    fn alarms(&self) -> Vec<String> {
        let notes = self.shell.output("klamm cluster health 2>&1");
        let page = self.console.json("/");
        let findings = page["findings"].as_array().unwrap().iter();
        let findings = Vec::from_iter(findings.filter(|one| one["kind"].as_str().unwrap().starts_with("group_")));
        for finding in &findings {
            // The times after the colon can differ.
            let (start, _) = finding["problem"].as_str().unwrap().split_once(':').unwrap();
            assert!(notes.contains(&format!("note: {start}:")), "{start}: {notes}");
        }
        assert_eq!(notes.matches("note: Group ").count(), findings.len(), "{notes}");
        findings.iter().map(|finding| finding["kind"].as_str().unwrap().to_owned()).collect()
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        let _ = self.puppets.kill();
        let _ = self.puppets.wait();
    }
}
