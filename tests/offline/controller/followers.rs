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

/// A topic with one record in one partition, of which the first of these replicas is the `leader`.
fn create(leader: &Broker, replicas: &[i32]) -> Topic {
    let mut client = Client::connect(leader.address());
    let name = new_name();
    let request = create_request_on(&name, &[replicas], &[("min.insync.replicas", "1")]);
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    wait_until_in_sync(leader, &topic, 2);
    write(&[leader], &topic, "first");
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
    let topic = create(&one, &[1, 2]);
    create(&two, &[2, 1]);
    let mut follower = Client::connect(one.address());
    let since = Instant::now();
    follower.send(&waiting_fetch(&topic), VERSION);
    two.stop();
    assert_eq!(the_partition(follower.receive::<FetchRequest>(VERSION), VERSION, &topic).error_code, 0);
    assert!(since.elapsed() < WAIT);
}

#[test]
fn a_fetch_with_a_newer_leader_epoch_is_refused_only_after_a_wait_for_metadata() {
    let [_controller, one, _two] = quick_cluster().start([CONTROLLER, 1, 2]);
    let topic = create(&one, &[1, 2]);
    let mut request = waiting_fetch(&topic);
    request.topics[0].partitions[0].current_leader_epoch = 50;
    let since = Instant::now();
    let found = the_partition(Client::connect(one.address()).call(&request, VERSION), VERSION, &topic);
    assert_eq!(found.error_code, ResponseError::UnknownLeaderEpoch.code());
    assert!((Duration::from_millis(250)..WAIT).contains(&since.elapsed()));
}
