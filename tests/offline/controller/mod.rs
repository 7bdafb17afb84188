//! Clusters whose controller is Klamm. `beside_kafka` and one test of `kills` need Apache Kafka.

mod beside_kafka;
mod cut_off;
mod forwarding;
mod kills;
mod operating;
mod outages;
mod own_controller;
mod queues;
mod recovery;
mod replicas;
mod requests_of_nodes;
mod secured;
mod settings;
mod several;

use std::process::Command;
use std::time::Duration;

use crate::support::batch::Batch;
use crate::support::broker::{Broker, command};
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, create_request, fetch, metadata_request, new_name, new_producer, produce, values, wait_until_led,
};
use crate::support::wait_until;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use tempfile::TempDir;

const CONTROLLER_ID: &str = "node.id=100";
const CONTROLLER_SETTINGS: [&str; 4] = [
    CONTROLLER_ID,
    "process.roles=controller",
    "controller.listener.names=CONTROLLER",
    "broker.session.timeout.ms=2000",
];
const TOPIC_ALREADY_EXISTS: i16 = 36;

/// Starts a controller at this address, with the data in this directory.
fn start_controller(directory: TempDir, address: &str, settings: &[&str]) -> Broker {
    let command = controller_command(&directory, address, settings);
    Broker::start_by(directory, command).0
}

fn controller_command(directory: &TempDir, address: &str, settings: &[&str]) -> Command {
    let mut command = command(&directory.path().join("data"), &[&CONTROLLER_SETTINGS[..], settings].concat());
    // The last one counts.
    listen(&mut command, &format!("CONTROLLER://{address}"));
    command
}

/// Replaces the address of the listener in a command of `support`.
fn listen(command: &mut Command, address: &str) {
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

fn membership(id: i32, controller: &str) -> Vec<String> {
    let settings = [
        "process.roles=broker",
        "broker.heartbeat.interval.ms=300",
        "replica.lag.time.max.ms=2000",
        "group.initial.rebalance.delay.ms=0",
    ];
    let own = [format!("node.id={id}"), format!("controller.quorum.bootstrap.servers={controller}")];
    settings.map(str::to_owned).into_iter().chain(own).collect()
}

fn start_broker(id: i32, controller: &str) -> Broker {
    let settings = membership(id, controller);
    Broker::start_ours(&settings.iter().map(String::as_str).collect::<Vec<_>>())
}

fn partitions(client: &mut Client, topic: &Topic) -> Vec<MetadataResponsePartition> {
    let mut partitions = client.call(&metadata_request(&[&topic.name]), 12).topics.remove(0).partitions;
    partitions.sort_by_key(|partition| partition.partition_index);
    partitions
}

fn batch(value: &str) -> bytes::Bytes {
    Batch::of(&[value]).build()
}

/// Writes a record to each partition, at its leader.
fn write(brokers: &[&Broker], topic: &Topic, value: &str) {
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
fn id_of(broker: &Broker) -> i32 {
    let properties = std::fs::read_to_string(broker.data().join("meta.properties")).expect("a broker has the file");
    let id = properties.lines().find_map(|line| line.strip_prefix("node.id="));
    id.and_then(|id| id.parse().ok()).expect("it names the node")
}

fn replicated(brokers: &[&Broker], replicas: i16) -> Topic {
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

fn wait_until_in_sync(broker: &Broker, topic: &Topic, replicas: usize) {
    wait_until("all replicas are in sync", || {
        partitions(&mut Client::connect(broker.address()), topic).iter().all(|one| one.isr_nodes.len() == replicas)
    });
}

/// `klamm topic describe`, before the controller has noticed that broker 3 is down.
fn describe_without_a_leader(broker: &Broker, topic: &Topic) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(["topic", "describe", topic.name.as_str(), "-b", broker.address()]);
    let described = run(&mut command, b"", Duration::from_secs(10));
    let (output, errors) = (described.output, described.errors);
    assert_eq!(described.code, Some(3), "{errors}");
    let rows: Vec<Vec<&str>> = output.lines().map(|line| line.split_whitespace().collect()).collect();
    let offsets = |leader: &str| rows.iter().find(|row| row.get(1) == Some(&leader)).map(|row| row[4..].join(" "));
    assert_eq!((offsets("1"), offsets("3")), (Some("0 1 1".into()), Some("- - -".into())), "{output}");
    assert!(errors.contains("no offsets from broker 3: could not reach a broker"), "{errors}");
}

#[test]
fn three_brokers_replicate_while_a_broker_and_the_controller_are_killed() {
    let mut controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &[]);
    let address = controller.address().to_owned();
    let mut brokers = [1, 2, 3].map(|id| start_broker(id, &address));
    let [one, two, three] = &brokers;
    let topic = replicated(&[one, two, three], 3);
    wait_until_in_sync(one, &topic, 3);
    write(&[one, two, three], &topic, "first");

    brokers[2].kill();
    let [one, two, _] = &brokers;
    describe_without_a_leader(one, &topic);
    wait_until("the two others lead", || {
        let partitions = partitions(&mut Client::connect(one.address()), &topic);
        partitions.iter().all(|partition| [1, 2].contains(&partition.leader_id.0) && partition.isr_nodes.len() == 2)
    });
    write(&[one, two], &topic, "second");
    let settings = membership(3, &address);
    brokers[2].start_again(&settings.iter().map(String::as_str).collect::<Vec<_>>());
    let [one, two, three] = &brokers;
    wait_until_in_sync(one, &topic, 3);

    controller.kill();
    write(&[one, two, three], &topic, "without a controller");
    let controller = start_controller(controller.into_directory(), &address, &[]);
    let later = replicated(&[two], 2);
    write(&[one, two, three], &later, "after the restart");
    write(&[one, two, three], &topic, "third");
    wait_until_in_sync(one, &topic, 3);
    for partition in partitions(&mut Client::connect(one.address()), &topic) {
        let leader = brokers.iter().find(|broker| id_of(broker) == partition.leader_id.0).expect("it runs");
        let read = fetch(&mut Client::connect(leader.address()), 12, &topic, partition.partition_index, 0);
        let mut read = values(&read);
        // A record whose response was lost may exist twice.
        read.dedup();
        assert_eq!(read, ["first", "second", "without a controller", "third"]);
    }
    let ids = brokers.each_ref().map(|broker| new_producer(&mut Client::connect(broker.address())));
    assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2], "{ids:?}");
    drop(controller);
}

#[test]
fn a_directory_belongs_to_one_role() {
    let broker = Broker::start_ours(&[CONTROLLER_ID]);
    let directory = broker.into_directory();
    let refused = |directory: TempDir, settings: &[&str]| match Broker::try_start_in(directory, settings) {
        Ok(_) => panic!("it started"),
        Err(refused) => refused,
    };
    let roles = [CONTROLLER_ID, "process.roles=controller", "controller.listener.names=PLAINTEXT"];
    let (directory, message) = refused(directory, &roles);
    assert!(message.contains("belongs to a broker. A controller needs a data directory of its own"), "{message}");
    drop(Broker::start_in(directory, &[CONTROLLER_ID]));

    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &[]);
    let (_, message) = refused(controller.into_directory(), &[CONTROLLER_ID]);
    assert!(message.contains("belongs to the controller of a cluster. Set process.roles=controller"), "{message}");
}

#[test]
fn a_topic_of_one_replica_is_created_automatically() {
    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &["num.partitions=2"]);
    let broker = start_broker(1, controller.address());
    let name = new_name();
    let mut client = Client::connect(broker.address());
    client.call(&metadata_request(&[&name]).with_allow_auto_topic_creation(true), 12);
    assert_eq!(wait_until_led(&mut client, &name).partitions.len(), 2);
}
