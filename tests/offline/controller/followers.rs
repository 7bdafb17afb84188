//! What a leader does for followers that cannot interrupt their own fetches, as those of Apache Kafka. The tests take their place.

use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{BrokerId, FetchRequest};

use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{quick_cluster, wait_until_in_sync, write};
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, fetch_request, new_name, the_partition, wait_until_led};

const VERSION: i16 = 12;
const WAIT: Duration = Duration::from_secs(20);

/// A topic with one record in each of two partitions, of which brokers 1 and 2 lead one each.
fn create(one: &Broker, two: &Broker) -> Topic {
    let name = new_name();
    let mut client = Client::connect(one.address());
    let request = create_request_on(&name, &[&[1, 2], &[2, 1]], &[("min.insync.replicas", "1")]);
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    wait_until_in_sync(one, &topic, 2);
    write(&[one, two], &topic, "first");
    topic
}

/// A fetch of broker 2 that waits for more records than there are.
fn waiting_fetch(topic: &Topic) -> FetchRequest {
    let request = fetch_request(VERSION, topic, &[(0, 1)]).with_replica_id(BrokerId(2));
    request.with_min_bytes(1 << 19).with_max_wait_ms(WAIT.as_millis() as i32)
}

#[test]
fn a_waiting_fetch_of_a_follower_ends_when_the_leader_gains_a_partition() {
    let [_controller, one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    let topic = create(&one, &two);
    let mut follower = Client::connect(one.address());
    let since = Instant::now();
    follower.send(&waiting_fetch(&topic), VERSION);
    two.stop();
    assert_eq!(the_partition(follower.receive::<FetchRequest>(VERSION), VERSION, &topic).error_code, 0);
    assert!(since.elapsed() < WAIT);
}

#[test]
fn a_fetch_with_a_newer_leader_epoch_is_refused_only_after_a_wait_for_metadata() {
    let [_controller, one, two] = quick_cluster().start([CONTROLLER, 1, 2]);
    let topic = create(&one, &two);
    let mut request = waiting_fetch(&topic);
    request.topics[0].partitions[0].current_leader_epoch = 50;
    let since = Instant::now();
    let found = the_partition(Client::connect(one.address()).call(&request, VERSION), VERSION, &topic);
    assert_eq!(found.error_code, ResponseError::UnknownLeaderEpoch.code());
    assert!((Duration::from_millis(250)..WAIT).contains(&since.elapsed()));
}
