//! Controllers and brokers of Klamm on loopback, and replicated topics on them.

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use tempfile::TempDir;

use super::batch::Batch;
use super::broker::{Broker, command};
use super::process::{Finished, run};
use super::raw::Client;
use super::requests::{Topic, create_request, metadata_request, new_name, produce};
use super::wait_until;

pub const CONTROLLER_ID: &str = "node.id=100";

pub const CONTROLLER_SETTINGS: [&str; 4] = [
    CONTROLLER_ID,
    "process.roles=controller",
    "controller.listener.names=CONTROLLER",
    "broker.session.timeout.ms=2000",
];

pub const TOPIC_ALREADY_EXISTS: i16 = 36;

/// Starts a controller at this address, with the data in this directory.
pub fn start_controller(directory: TempDir, address: &str, settings: &[&str]) -> Broker {
    let command = controller_command(&directory, address, settings);
    Broker::start_by(directory, command).0
}

pub fn controller_command(directory: &TempDir, address: &str, settings: &[&str]) -> Command {
    let mut command = command(&directory.path().join("data"), &[&CONTROLLER_SETTINGS[..], settings].concat());
    // The last one counts.
    listen(&mut command, &format!("CONTROLLER://{address}"));
    command
}

/// Replaces the address of the listener in a command of `support`.
pub fn listen(command: &mut Command, address: &str) {
    let program = command.get_program().to_owned();
    let arguments: Vec<_> = command.get_args().map(|argument| argument.to_owned()).collect();
    let mut replaced = Command::new(program);
    let mut is_address = false;
    for argument in arguments {
        if is_address {
            replaced.arg(address);
        } else {
            replaced.arg(&argument);
        }
        is_address = argument == "--listen";
    }
    *command = replaced;
}

pub fn membership(id: i32, controller: &str) -> Vec<String> {
    let settings = [
        "process.roles=broker",
        "broker.heartbeat.interval.ms=300",
        "replica.lag.time.max.ms=2000",
        "group.initial.rebalance.delay.ms=0",
    ];
    let own = [format!("node.id={id}"), format!("controller.quorum.bootstrap.servers={controller}")];
    settings.map(str::to_owned).into_iter().chain(own).collect()
}

pub fn start_broker(id: i32, controller: &str) -> Broker {
    let settings = membership(id, controller);
    Broker::start_ours(&settings.iter().map(String::as_str).collect::<Vec<_>>())
}

pub fn partitions(client: &mut Client, topic: &Topic) -> Vec<MetadataResponsePartition> {
    let mut partitions = client.call(&metadata_request(&[&topic.name]), 12).topics.remove(0).partitions;
    partitions.sort_by_key(|partition| partition.partition_index);
    partitions
}

pub fn batch(value: &str) -> bytes::Bytes {
    Batch::of(&[value]).build()
}

/// Writes a record to each partition, at its leader.
pub fn write(brokers: &[&Broker], topic: &Topic, value: &str) {
    let leaders = partitions(&mut Client::connect(brokers[0].address()), topic);
    for partition in leaders {
        let index = partition.partition_index;
        wait_until("a record is acknowledged by all replicas in sync", || {
            let leader = partitions(&mut Client::connect(brokers[0].address()), topic)[index as usize].leader_id.0;
            let Some(broker) = brokers.iter().find(|broker| id_of(broker) == leader) else { return false };
            produce(&mut Client::connect(broker.address()), 9, topic, index, batch(value)).error_code == 0
        });
    }
}

/// The id in the broker's ready line.
pub fn id_of(broker: &Broker) -> i32 {
    let properties = std::fs::read_to_string(broker.data().join("meta.properties")).expect("a broker has the file");
    let id = properties.lines().find_map(|line| line.strip_prefix("node.id="));
    id.and_then(|id| id.parse().ok()).expect("it names the node")
}

pub fn replicated(brokers: &[&Broker], replicas: i16) -> Topic {
    let mut client = Client::connect(brokers[0].address());
    let mut request = create_request(&new_name(), 3, &[("min.insync.replicas", "2")]);
    request.topics[0].replication_factor = replicas;
    let name = request.topics[0].name.clone();
    let created = client.call(&request, 7);
    // A broker repeats the request if the controller restarts before it has responded.
    let is_created = matches!(created.topics[0].error_code, 0 | TOPIC_ALREADY_EXISTS);
    assert!(is_created, "{:?}", created.topics[0].error_message);
    wait_until("the topic is known", || client.call(&metadata_request(&[&name]), 12).topics[0].error_code == 0);
    let id = client.call(&metadata_request(&[&name]), 12).topics[0].topic_id;
    Topic { name, id }
}

pub fn wait_until_in_sync(broker: &Broker, topic: &Topic, replicas: usize) {
    wait_until("all replicas are in sync", || {
        partitions(&mut Client::connect(broker.address()), topic).iter().all(|one| one.isr_nodes.len() == replicas)
    });
}

const QUICK: [&str; 3] =
    ["broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=300", "controller.quorum.fetch.timeout.ms=1000"];

/// Free addresses for three controllers. Their ports are below those that the system gives to other tests.
pub fn addresses(first_port: u16) -> [String; 3] {
    let mut free = (first_port..).map(|port| format!("127.0.0.1:{port}")).filter(|at| TcpListener::bind(at).is_ok());
    [(); 3].map(|()| free.next().expect("a port is free"))
}

pub fn voters(addresses: &[String]) -> String {
    addresses.iter().zip(1..).map(|(address, id)| format!("{id}@{address}")).collect::<Vec<_>>().join(",")
}

pub fn klamm(arguments: &[&str]) -> Finished {
    run(Command::new(env!("CARGO_BIN_EXE_klamm")).args(arguments), b"", Duration::from_secs(30))
}

/// Starts three nodes at once, because none is ready without the others.
pub fn start_all(prepare: impl Fn(usize, &TempDir, &mut Command) + Sync) -> [Broker; 3] {
    let start = |id: usize| {
        let directory = tempfile::tempdir().unwrap();
        let mut command = command(&directory.path().join("data"), &QUICK);
        prepare(id, &directory, command.args(["--node-id", &id.to_string()]));
        Broker::start_by(directory, command).0
    };
    std::thread::scope(|scope| [1, 2, 3].map(|id| scope.spawn(move || start(id))).map(|node| node.join().unwrap()))
}
