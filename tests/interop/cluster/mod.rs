//! Klamm as a broker in a cluster with Apache Kafka, which provides a broker and the controller.

mod failed_logs;
mod joining;
mod metrics;
mod nearest_replica;
mod readiness;
mod secured;
mod throttled;
mod tools;

use std::path::PathBuf;

use crate::external::apache_kafka::{ALONE, ApacheKafka};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::Node;
use crate::support::files::directory::log;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, metadata_request, new_name, produce_request};
use crate::support::wait_until;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::MetadataResponse;

/// A broker, Klamm or Apache Kafka.
struct Endpoint {
    id: i32,
    address: String,
    data: PathBuf,
}

impl Endpoint {
    /// Apache Kafka's node, which has ID 1 and is the controller, too.
    fn theirs(kafka: &ApacheKafka) -> Endpoint {
        Endpoint { id: 1, address: kafka.address().into(), data: kafka.data() }
    }

    fn ours(id: i32, klamm: &Broker) -> Endpoint {
        Endpoint { id, address: klamm.address().into(), data: klamm.data() }
    }

    fn client(&self) -> Client {
        Client::connect(&self.address)
    }
}

/// Starts Klamm with this ID and these settings in Apache Kafka's cluster.
fn join(kafka: &ApacheKafka, id: i32, settings: &[&str]) -> Broker {
    Node::broker(id, kafka.controller()).set(ALONE).set(settings).start()
}

/// Creates a topic with one partition on these brokers. `min.insync.replicas` is the number of replicas.
fn create(client: &mut Client, replicas: &[i32]) -> Topic {
    let name = new_name();
    let in_sync = replicas.len().to_string();
    let request = create_request_on(&name, &[replicas], &[("min.insync.replicas", &in_sync)]).with_timeout_ms(10_000);
    let answer = client.call(&request, 7);
    assert_eq!(answer.topics[0].error_code, 0, "{:?}", answer.topics[0].error_message);
    Topic { name, id: answer.topics[0].topic_id }
}

/// The leader and the in-sync replicas of the only partition.
fn partition_state(client: &mut Client, topic: &Topic) -> (i32, Vec<i32>) {
    let answer: MetadataResponse = client.call(&metadata_request(&[&topic.name]), 12);
    let Some(partition) = answer.topics[0].partitions.first() else { return (-1, Vec::new()) };
    let mut isr: Vec<i32> = partition.isr_nodes.iter().map(|id| id.0).collect();
    isr.sort_unstable();
    (partition.leader_id.0, isr)
}

/// Produces a record. Retries while a new leader has not created the log.
fn produce(client: &mut Client, topic: &Topic, value: &str) {
    const NOT_YET: [ResponseError; 2] = [ResponseError::UnknownTopicOrPartition, ResponseError::NotLeaderOrFollower];
    let records: Bytes = Batch::of(&[value]).build();
    let request = produce_request(9, topic, &[(0, records)]);
    wait_until("the leader accepts the record", || {
        let answer = client.call(&request, 9);
        let partition = &answer.responses[0].partition_responses[0];
        let is_early = NOT_YET.map(|error| error.code()).contains(&partition.error_code);
        assert!(partition.error_code == 0 || is_early, "{partition:?}");
        !is_early
    });
}

/// Creates a topic for each of two brokers to lead and the other to follow, and checks that both have the same bytes. The first topic is
/// led by the first broker.
fn replicate_both_ways([one, other]: [&Endpoint; 2], values: &[&str]) -> [Topic; 2] {
    [(one, other), (other, one)].map(|(leader, follower)| {
        let (mut leading, mut following) = (leader.client(), follower.client());
        // Brokers forward the request to a controller.
        let topic = create(&mut following, &[leader.id, follower.id]);
        let mut all = [leader.id, follower.id];
        all.sort_unstable();
        wait_until("both brokers have the same metadata", || {
            [&mut leading, &mut following]
                .into_iter()
                .all(|client| partition_state(client, &topic) == (leader.id, all.into()))
        });
        for value in values {
            produce(&mut leading, &topic, value);
        }
        let written = log(&leader.data, &topic, 0);
        assert!(!written.is_empty());
        wait_until("both logs have the same bytes", || log(&follower.data, &topic, 0) == written);
        topic
    })
}
