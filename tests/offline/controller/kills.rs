//! `kill -9` of the controller before each change of its files, one after the other: during its start, and while topics are created. The
//! brokers continue, and nothing that was acknowledged is lost.
//!
//! The test runs its own executable as the process that is killed.

use std::env;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_protocol::messages::TopicName;
use klamm::broker::{self, Clock, Disk};
use klamm::config::{BrokerConfig, Flags};
use klamm::runtime::{Change, DiskWatcher};
use rustix::process::{Signal, getpid, kill_process};

use crate::controller::{
    CONTROLLER_SETTINGS, TOPIC_ALREADY_EXISTS, controller_command, replicated, start_broker, start_controller,
    wait_until_in_sync, write,
};
use crate::support::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{create_request, fetch, metadata_request, new_name, values};
use crate::support::{memory_directory, wait_until};

const DATA: &str = "KLAMM_TEST_CONTROLLER_DATA";
const ADDRESS: &str = "KLAMM_TEST_CONTROLLER_ADDRESS";
const POINT: &str = "KLAMM_TEST_CONTROLLER_POINT";
/// The process writes here how many changes its start needed.
const STARTED: &str = "started";
/// How many changes after the start are tested.
const CHANGES_WHILE_RUNNING: usize = 12;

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
fn runs_a_controller_until_the_failpoint() {
    let (Ok(data), Ok(address), Ok(point)) = (env::var(DATA), env::var(ADDRESS), env::var(POINT)) else { return };
    let failpoint = Arc::new(Failpoint { changes: AtomicUsize::new(0), last: point.parse().expect("a number") });
    let flags = Flags {
        listen: vec![format!("CONTROLLER://{address}")],
        data_dir: Some(data.clone()),
        admin_listen: Some(String::new()),
        overrides: CONTROLLER_SETTINGS.map(str::to_owned).to_vec(),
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
        .args(["--exact", "controller::kills::runs_a_controller_until_the_failpoint", "--nocapture"])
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
fn create_topics(broker: &Broker, is_over: &AtomicBool) -> Vec<TopicName> {
    let mut client = Client::connect(broker.address());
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

fn wait_until_all_are_led(broker: &str, topics: &[TopicName]) {
    let mut client = Client::connect(broker);
    for name in topics {
        wait_until("the broker knows the topic and its leader", || {
            let found = client.call(&metadata_request(&[name]), 12).topics.remove(0);
            found.error_code == 0 && found.partitions.iter().all(|partition| partition.leader_id.0 > 0)
        });
    }
}

/// Kills the controller before every change up to [`CHANGES_WHILE_RUNNING`] after its start, or before each `step`-th one.
fn kill_at_each_change(data: PathBuf, address: &str, step: usize) -> usize {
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

#[test]
fn brokers_continue_and_no_metadata_is_lost_if_the_controller_is_killed_at_any_change() {
    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &[]);
    let address = controller.address().to_owned();
    let brokers = [1, 2, 3].map(|id| start_broker(id, &address));
    let [one, two, three] = &brokers;
    let topic = replicated(&[one, two, three], 3);
    wait_until_in_sync(one, &topic, 3);
    write(&[one, two, three], &topic, "first");

    let data = controller.data();
    let directory = controller.into_directory();
    let is_over = AtomicBool::new(false);
    let (kills, created) = std::thread::scope(|scope| {
        let creating = scope.spawn(|| create_topics(one, &is_over));
        let kills = kill_at_each_change(data, &address, 1);
        write(&[one, two, three], &topic, "without a controller");
        is_over.store(true, Ordering::Relaxed);
        let controller = start_controller(directory, &address, &[]);
        let created = creating.join().expect("topics can be created");
        (kills, (created, controller))
    });
    let (created, _controller) = created;
    println!("{kills} kills, {} topics", created.len());
    assert!(kills > CHANGES_WHILE_RUNNING && created.len() > 3, "{kills} kills, {} topics", created.len());
    brokers.iter().for_each(|broker| wait_until_all_are_led(broker.address(), &created));
    write(&[one, two, three], &topic, "last");
    wait_until_in_sync(one, &topic, 3);
    let mut client = Client::connect(one.address());
    let led_here =
        crate::controller::partitions(&mut client, &topic).into_iter().filter(|partition| partition.leader_id.0 == 1);
    for partition in led_here {
        let mut read = values(&fetch(&mut client, 12, &topic, partition.partition_index, 0));
        // A record whose response was lost may exist twice.
        read.dedup();
        assert_eq!(read, ["first", "without a controller", "last"]);
    }
}

#[test]
fn a_broker_of_apache_kafka_continues_if_the_controller_is_killed_during_changes() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = controller_command(&directory, "127.0.0.1:0", &[]);
    command.env("CLUSTER_ID", CLUSTER_ID);
    let (controller, _) = Broker::start_by(directory, command);
    let address = controller.address().to_owned();
    let ours = start_broker(1, &address);
    let Some(kafka) = ApacheKafka::try_join_at(&address, 2, memory_directory::make(), &[]) else { return };
    let topic = replicated(&[&ours], 2);
    wait_until_in_sync(&ours, &topic, 2);

    let data = controller.data();
    let directory = controller.into_directory();
    let is_over = AtomicBool::new(false);
    let (created, _controller) = std::thread::scope(|scope| {
        let creating = scope.spawn(|| create_topics(&ours, &is_over));
        kill_at_each_change(data, &address, 5);
        is_over.store(true, Ordering::Relaxed);
        let controller = start_controller(directory, &address, &[]);
        (creating.join().expect("topics can be created"), controller)
    });
    wait_until_all_are_led(kafka.address(), &created);
    wait_until_in_sync(&ours, &topic, 2);
}
