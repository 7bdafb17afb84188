//! A controller that is killed before a change of its files. `offline` and `interop` include this file as `controller::failpoint`.
//!
//! A test runs its own executable as the process that is killed.

use std::env;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use kafka_protocol::messages::TopicName;
use klamm::broker::{self, Clock, Disk};
use klamm::internal::config::{BrokerConfig, Flags};
use klamm::internal::runtime::{Change, DiskWatcher};
use rustix::process::{Signal, getpid, kill_process};

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Node};
use crate::support::nodes::{CONTROLLER_SETTINGS, TOPIC_ALREADY_EXISTS};
use crate::support::raw::Client;
use crate::support::requests::{create_request, metadata_request, new_name};
use crate::support::wait_until;

const DATA: &str = "KLAMM_TEST_CONTROLLER_DATA";
const ADDRESS: &str = "KLAMM_TEST_CONTROLLER_ADDRESS";
const POINT: &str = "KLAMM_TEST_CONTROLLER_POINT";
/// The process writes here how many changes its start needed.
const STARTED: &str = "started";
/// How many changes after the start are tested.
pub const CHANGES_WHILE_RUNNING: usize = 12;

/// Kills this process before a change.
#[derive(Debug)]
struct Failpoint {
    changes: AtomicUsize,
    last: usize,
}

impl DiskWatcher for Failpoint {
    fn before(&self, _: &Change<'_>) -> io::Result<()> {
        if self.changes.fetch_add(1, Ordering::Relaxed) + 1 == self.last {
            kill_process(getpid(), Signal::KILL).expect("a process can signal itself");
        }
        Ok(())
    }
}

#[test]
#[ignore = "another test starts it as a process"]
fn runs_a_controller_until_the_failpoint() {
    let [data, address, point] = [DATA, ADDRESS, POINT].map(|name| env::var(name).expect("the other test sets it"));
    let failpoint = Arc::new(Failpoint { changes: AtomicUsize::new(0), last: point.parse().expect("a number") });
    let overrides = Node::controller(CONTROLLER, &address).set(CONTROLLER_SETTINGS).settings();
    let flags = Flags {
        listen: vec![format!("CONTROLLER://{address}")],
        data_dir: Some(data.clone()),
        admin_listen: Some(String::new()),
        overrides,
        ..Flags::default()
    };
    let config = BrokerConfig::load(None, &flags).expect("the configuration is valid");
    let runtime = tokio::runtime::Runtime::new().expect("a runtime can be created");
    runtime.block_on(async {
        let disk = Disk::watched(failpoint.clone());
        let controller =
            broker::Broker::start_with(config, Clock::system(), disk).await.expect("the controller starts");
        let changes = failpoint.changes.load(Ordering::Relaxed).to_string();
        std::fs::write(Path::new(&data).with_file_name(STARTED), changes).expect("the file can be written");
        panic!("the controller ended: {}", controller.failed().await);
    });
}

/// Runs the controller until it is killed before the change with this number.
fn run_until(point: usize, data: &Path, address: &str) {
    let status = Command::new(env::current_exe().expect("the path of the executable is known"))
        .args(["--ignored", "--exact", "controller::failpoint::runs_a_controller_until_the_failpoint", "--nocapture"])
        .env(DATA, data)
        .env(ADDRESS, address)
        .env(POINT, point.to_string())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .expect("the executable can be started");
    assert_eq!(status.signal(), Some(9), "change {point}: {status}");
}

/// Creates topics until `is_over`, and returns those that were acknowledged.
pub fn create_topics(broker: &Broker, is_over: &AtomicBool) -> Vec<TopicName> {
    // On a slow disk, the kills during the start can outlast the time for which the broker holds a request.
    let mut client = Client::connect_within(broker.address(), Duration::from_secs(60)).expect("the broker runs");
    let mut created = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let name = new_name();
        let response = client.call(&create_request(&name, 1, &[]), 7);
        // The broker repeats the request if the controller is killed before it has responded.
        if matches!(response.topics[0].error_code, 0 | TOPIC_ALREADY_EXISTS) {
            created.push(name);
        }
    }
    created
}

pub fn wait_until_all_are_led(broker: &str, topics: &[TopicName]) {
    let mut client = Client::connect(broker);
    for name in topics {
        wait_until("the broker knows the topic and its leader", || {
            let found = client.call(&metadata_request(&[name]), 12).topics.remove(0);
            found.error_code == 0 && found.partitions.iter().all(|partition| partition.leader_id.0 > 0)
        });
    }
}

/// Kills the controller before every change up to [`CHANGES_WHILE_RUNNING`] after its start, or before each `step`-th one.
pub fn kill_at_each_change(data: PathBuf, address: &str, step: usize) -> usize {
    let started = data.with_file_name(STARTED);
    let mut point = 1;
    loop {
        run_until(point, &data, address);
        let changes_of_start = std::fs::read_to_string(&started).ok().and_then(|text| text.parse::<usize>().ok());
        if changes_of_start.is_some_and(|changes| point >= changes + CHANGES_WHILE_RUNNING) {
            return point / step;
        }
        point += step;
    }
}
