//! A single broker that other brokers join: it is also the controller of their cluster.

use kafka_protocol::messages::{BrokerId, UnregisterBrokerRequest};
use tempfile::TempDir;

use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, Node, Role, reserve_address};
use crate::support::nodes::{batch, replicated, start_broker, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, create_request, create_request_on, fetch, new_name, produce, values, wait_until_led,
};
use crate::support::wait_until;

const SETTINGS: [&str; 3] =
    ["controller.listener.names=CONTROLLER", "broker.session.timeout.ms=2000", "replica.lag.time.max.ms=2000"];

/// Starts a broker whose controller has a listener at this address.
pub fn start_with_controller(directory: TempDir, address: &str) -> Broker {
    Node::new(1).in_directory(directory).listen(&Role::Both.listeners("127.0.0.1:0", address)).set(SETTINGS).start()
}

fn read(broker: &Broker, topic: &Topic, partition: i32) -> Vec<String> {
    values(&fetch(&mut Client::connect(broker.address()), 12, topic, partition, 0))
}

#[test]
fn others_join_a_standalone_broker_and_leave_it() {
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    let name = new_name();
    client.call(&create_request(&name, 1, &[]), 7);
    let id = wait_until_led(&mut client, &name).topic_id;
    let old = Topic { name, id };
    assert_eq!(produce(&mut client, 9, &old, 0, batch("alone")).error_code, 0);

    let controller = reserve_address();
    let mut one = start_with_controller(broker.into_directory(), &controller);
    let two = start_broker(2, &controller);
    let shared = replicated(&[&one, &two], 2);
    wait_until_in_sync(&one, &shared, 2);
    write(&[&one, &two], &shared, "together");
    assert_eq!(read(&one, &old, 0), ["alone"]);

    // Broker and controller fail together. The other broker leads when they are back, or earlier.
    one.kill();
    one.restart();
    wait_until_in_sync(&two, &shared, 2);
    write(&[&one, &two], &shared, "again");
    assert_eq!(read(&one, &old, 0), ["alone"]);

    let (_, refused) = match Broker::try_start_in(one.into_directory(), &[]) {
        Ok(_) => panic!("it started without the other broker"),
        Err(refused) => refused,
    };
    assert!(refused.contains("other brokers (2) belong to the cluster"), "{refused}");
}

#[test]
fn a_broker_is_standalone_again_when_the_others_have_left() {
    let mut one = start_with_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0");
    let two = start_broker(2, &one.address_of("CONTROLLER"));
    let mut client = Client::connect(one.address());
    let topic = on_first_broker(&mut client);
    assert_eq!(produce(&mut client, 9, &topic, 0, batch("kept")).error_code, 0);
    drop(two);
    let unregister = UnregisterBrokerRequest::default().with_broker_id(BrokerId(2));
    assert_eq!(client.call(&unregister, 0).error_code, 0);
    one.stop();
    one.start_again(&[]);
    assert_eq!(read(&one, &topic, 0), ["kept"]);
    let mut client = Client::connect(one.address());
    let name = new_name();
    assert_eq!(client.call(&create_request(&name, 3, &[]), 7).topics[0].error_code, 0);
    wait_until_led(&mut client, &name);
}

/// Creates a topic with one partition, on broker 1.
fn on_first_broker(client: &mut Client) -> Topic {
    let name = new_name();
    assert_eq!(client.call(&create_request_on(&name, &[&[1]], &[]), 7).topics[0].error_code, 0);
    let id = wait_until_led(client, &name).topic_id;
    Topic { name, id }
}

#[test]
fn a_broker_starts_without_its_controllers_listener_if_that_would_be_unsafe_or_is_impossible() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let in_use = taken.local_addr().unwrap().to_string();
    for (address, expected) in [
        (in_use.as_str(), "could not open the controller's listener; started without it"),
        ("0.0.0.0:0", "started without the controller's listener"),
        (":0", "everyone who reaches :0 could control the cluster. Listen on localhost"),
    ] {
        let broker = start_with_controller(tempfile::tempdir().unwrap(), address);
        assert!(broker.log().contains(expected), "{address}: {}", broker.log());
        let mut client = Client::connect(broker.address());
        let name = new_name();
        assert_eq!(client.call(&create_request(&name, 1, &[]), 7).topics[0].error_code, 0);
        wait_until_led(&mut client, &name);
    }
}

#[test]
fn a_broker_that_stays_alone_has_a_coordinator_for_groups() {
    let broker = start_with_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0");
    let request = kafka_protocol::messages::FindCoordinatorRequest::default().with_key("group".into());
    let mut client = Client::connect(broker.address());
    crate::support::wait_until("__consumer_offsets exists with one replica", || {
        client.call(&request, 3).error_code == 0
    });
}

#[test]
fn brokers_that_have_run_alone_do_not_pose_as_one_cluster() {
    let [one, two] = [1, 2].map(|id| Node::new(id).start().into_directory());
    let site = Cluster::combined();
    let mut one = site.node(1).in_directory(one).start();
    let mut two = site.node(2).in_directory(two).spawn();
    wait_until("a node has stopped", || !two.is_running());
    assert!(two.log().contains("node 1 in controller.quorum.voters belongs to the cluster"), "{}", two.log());
    drop(two);

    let _joined = site.node(2).start();
    assert!(one.is_running());
}
