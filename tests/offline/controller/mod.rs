//! Clusters whose controller is Klamm.

mod client_limits;
mod cut_off;
mod failover;
mod failover_clients;
#[path = "../../support/shared/controller_kills.rs"]
mod failpoint;
mod fetch_sessions;
mod followers;
mod forwarding;
mod kills;
mod leases;
mod operating;
mod other_brokers;
mod outages;
mod own_controller;
mod queues;
mod recovery;
mod replicas;
mod requests_of_nodes;
mod secured;
mod settings;
mod several;
mod topic_ids;
mod transactions;

use std::process::Command;
use std::time::Duration;

use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{CONTROLLER_ID, id_of, partitions, quick_cluster, replicated, wait_until_in_sync, write};
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, metadata_request, new_name, new_producer, values, wait_until_led};
use crate::support::wait_until;
use tempfile::TempDir;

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
    let cluster = quick_cluster();
    // The session keeps the dead broker a leader while its topic is described.
    let mut controller = cluster.node(CONTROLLER).env("KLAMM_CLUSTER_FAST_FAILOVER", "false").start();
    let mut brokers = cluster.start([1, 2, 3]);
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
    brokers[2].restart();
    let [one, two, three] = &brokers;
    wait_until_in_sync(one, &topic, 3);

    controller.kill();
    write(&[one, two, three], &topic, "without a controller");
    controller.restart();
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

    let [controller] = quick_cluster().start([CONTROLLER]);
    let (_, message) = refused(controller.into_directory(), &[CONTROLLER_ID]);
    assert!(message.contains("belongs to the controller of a cluster. Set process.roles=controller"), "{message}");
}

#[test]
fn a_topic_of_one_replica_is_created_automatically() {
    let [_controller, broker] = quick_cluster().on_controllers(["num.partitions=2"]).start([CONTROLLER, 1]);
    let name = new_name();
    let mut client = Client::connect(broker.address());
    client.call(&metadata_request(&[&name]).with_allow_auto_topic_creation(true), 12);
    assert_eq!(wait_until_led(&mut client, &name).partitions.len(), 2);
}
