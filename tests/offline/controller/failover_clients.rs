//! What brokers do for their clients when another broker fails.

use std::time::{Duration, Instant};

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, ApiVersionsRequest, BrokerId, ElectLeadersRequest, FindCoordinatorRequest,
    MetadataRequest, ProduceRequest,
};
use rustix::process::Signal;

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster};
use crate::support::nodes::{batch, partitions, quick_cluster, write};
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, create_request_on, fetch, metadata_request, new_name, produce, produce_request, text,
};
use crate::support::wait_until;

const LIBRDKAFKA: (&str, &str) = ("librdkafka", "2.10.0");
const JAVA: (&str, &str) = ("apache-kafka-java", "4.4.0");
const TURNED_OFF: (&str, &str) = ("KLAMM_CLUSTER_FAST_FAILOVER", "false");
const HOLD: Duration = Duration::from_millis(800);
const LISTED: Duration = Duration::from_secs(3);
const NOT_LEADER: i16 = 6;

fn connect(broker: &Broker, (name, version): (&str, &str)) -> Client {
    let mut client = Client::connect(broker.address());
    let request = ApiVersionsRequest::default().with_client_software_name(text(name));
    assert_eq!(client.call(&request.with_client_software_version(text(version)), 3).error_code, 0);
    client
}

/// Creates a topic, and waits until its followers fetch.
fn create(brokers: &[&Broker], replicas: &[&[i32]]) -> Topic {
    let name = new_name();
    let created = Client::connect(brokers[0].address()).call(&create_request_on(&name, replicas, &[]), 7);
    assert_eq!(created.topics[0].error_code, 0);
    let topic = Topic { id: created.topics[0].topic_id, name };
    for broker in brokers {
        wait_until("the broker has the topic", || {
            !partitions(&mut Client::connect(broker.address()), &topic).is_empty()
        });
    }
    write(brokers, &topic, "first");
    topic
}

/// Kills a leader, and waits until its follower has noticed. Returns a time before the kill.
fn kill(leader: &mut Broker, follower: &Broker) -> Instant {
    let before = Instant::now();
    leader.kill();
    wait_until("the connection has broken", || follower.log().contains("could not fetch from a leader"));
    before
}

#[test]
fn without_a_fence_metadata_and_coordinators_are_delayed_for_a_moment() {
    let [mut controller, mut one, two] = Cluster::separate().start([CONTROLLER, 1, 2]);
    let topic = create(&[&one, &two], &[&[1, 2]]);
    let [mut for_metadata, mut for_coordinator] = [JAVA; 2].map(|software| connect(&two, software));
    let mut franz_go = connect(&two, ("kgo", "1.21.7"));
    for _ in 0..3 {
        // It waits a moment even without a suspect.
        let asked = Instant::now();
        franz_go.call(&metadata_request(&[]), 12);
        assert!(asked.elapsed() >= Duration::from_millis(25));
    }
    controller.kill();
    let before = kill(&mut one, &two);
    for_metadata.send(&metadata_request(&[&topic.name]), 12);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // An invalid type of key needs no controller.
            for_coordinator.call(&FindCoordinatorRequest::default().with_key_type(9), 3);
            assert!(before.elapsed() >= HOLD);
        });
        assert_eq!(for_metadata.receive::<MetadataRequest>(12).topics[0].partitions[0].leader_id.0, 1);
        assert!(before.elapsed() >= HOLD);
    });
}

#[test]
fn the_first_metadata_after_a_death_has_the_new_leader_and_for_librdkafka_the_dead_broker() {
    let [_controller, mut one, two] = quick_cluster().start([CONTROLLER, 1, 2]);
    let topic = create(&[&one, &two], &[&[1, 2]]);
    let [mut java, mut librdkafka] = [JAVA, LIBRDKAFKA].map(|software| connect(&two, software));
    let before = kill(&mut one, &two);
    assert!(partitions(&mut java, &topic)[0].leader_id.0 == 2 || before.elapsed() >= HOLD);
    let listed = |client: &mut Client| client.call(&metadata_request(&[]), 12).brokers.len();
    wait_until("the broker is fenced", || listed(&mut java) == 1);
    wait_until("librdkafka no longer finds the broker", || listed(&mut librdkafka) == 1);
    assert!(before.elapsed() >= LISTED);
}

#[test]
fn after_a_fence_for_silence_only_clients_that_benefit_are_disconnected() {
    let cluster = quick_cluster();
    let [_controller, two, three] = cluster.start([CONTROLLER, 2, 3]);
    let one = cluster.node(1).env(TURNED_OFF.0, TURNED_OFF.1).start();
    let affected = create(&[&one, &two, &three], &[&[1, 2, 3], &[2, 3, 1]]);
    let unaffected = create(&[&one, &two], &[&[1, 2], &[2, 1]]);
    let producer = |broker, software, topic, partition| {
        let mut client = connect(broker, software);
        assert_eq!(produce(&mut client, 9, topic, partition, batch("x")).error_code, 0);
        client
    };
    // Broker 1 would have the first turn.
    let kept = [
        producer(&one, LIBRDKAFKA, &affected, 0),
        producer(&two, JAVA, &affected, 1),
        producer(&two, ("librdkafka", "2.9.0"), &affected, 1),
        producer(&two, LIBRDKAFKA, &unaffected, 1),
        connect(&two, LIBRDKAFKA),
    ];
    let mut helped = producer(&two, LIBRDKAFKA, &affected, 1);
    let mut informed = producer(&two, LIBRDKAFKA, &affected, 1);
    three.signal(Signal::STOP);
    // On a slow machine, the broker's turn can come before this client has asked.
    let mut latest = None;
    wait_until("the metadata has the fence", || {
        latest = informed.call_unless_killed(&metadata_request(&[]), 12);
        latest.as_ref().is_none_or(|metadata| metadata.brokers.len() == 2)
    });
    helped.expect_close();
    wait_until("the broker has logged it", || two.log().contains("stop waiting for a silent broker"));
    for mut client in kept.into_iter().chain(latest.map(|_| informed)) {
        assert_eq!(client.call(&metadata_request(&[]), 12).brokers.len(), 2);
    }
}

/// Creates a topic that broker 1 leads. Broker 2 is the preferred leader of the second partition, and broker 3 has only the first.
fn create_for_election(brokers: [&Broker; 3]) -> Topic {
    let topic = create(&brokers, &[&[1, 3], &[1, 2]]);
    let replicas = Some([2, 1].map(BrokerId).into());
    let reordered = ReassignablePartition::default().with_partition_index(1).with_replicas(replicas);
    let reordered = ReassignableTopic::default().with_name(topic.name.clone()).with_partitions(vec![reordered]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![reordered]);
    assert_eq!(Client::connect(brokers[0].address()).call(&request, 0).responses[0].partitions[0].error_code, 0);
    topic
}

#[test]
fn a_produce_request_whose_record_was_replaced_while_it_waited_gets_the_new_leader_kip_951() {
    let cluster = Cluster::separate();
    let controller = cluster.node(CONTROLLER).env(TURNED_OFF.0, TURNED_OFF.1);
    let _controller = controller.env("KAFKA_BROKER_SESSION_TIMEOUT_MS", "60000").start();
    let [one, two, three] = cluster.start([1, 2, 3]);
    let topic = create_for_election([&one, &two, &three]);
    let [mut producer, mut other] = [(); 2].map(|()| Client::connect(one.address()));
    two.signal(Signal::STOP);
    three.signal(Signal::STOP);
    // A fetch that broker 2 has sent before its pause ends with these records.
    for _ in 0..3 {
        other.call(&produce_request(11, &topic, &[(1, batch(&"x".repeat(600_000)))]).with_acks(1), 11);
    }
    let request = produce_request(11, &topic, &[(0, batch("stays")), (1, batch("moves"))]);
    producer.send(&request.with_timeout_ms(60_000), 11);
    let segment = one.data().join(format!("{}-1/{:020}.log", topic.name.as_str(), 0));
    wait_until("the records are appended", || {
        std::fs::read(&segment).is_ok_and(|bytes| memchr::memmem::find(&bytes, b"moves").is_some())
    });
    other.call(&ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(15_000), 2);
    wait_until("broker 1 has stopped leading", || fetch(&mut other, 10, &topic, 1, 0).error_code == NOT_LEADER);
    two.signal(Signal::CONT);
    // The high watermark of broker 1 passes the offset of its truncated record, while the request waits for its first partition.
    wait_until("other records have that offset", || {
        produce(&mut Client::connect(two.address()), 9, &topic, 1, batch("other")).base_offset > 8
    });
    three.signal(Signal::CONT);
    let response = producer.receive::<ProduceRequest>(11);
    let answers = response.responses[0].partition_responses.iter();
    let answers: Vec<_> = answers.map(|answer| (answer.error_code, answer.current_leader.leader_id.0)).collect();
    assert_eq!(answers, [(0, -1), (NOT_LEADER, 2)]);
    let endpoints: Vec<_> = response.node_endpoints.iter().map(|at| format!("{}:{}", at.host, at.port)).collect();
    assert_eq!(endpoints, [two.address()]);
}
