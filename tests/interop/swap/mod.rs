//! Brokers in a running cluster switch from Apache Kafka to Klamm and back, keeping their data directories. A single broker becomes the
//! first of a cluster.

mod growth;
mod traffic;

use std::path::Path;

use crate::external::apache_kafka::{ALONE, ApacheKafka};
use crate::external::commands::DUMP_LOG;
use crate::external::java::Tools;
use crate::support::batch::Batch;
use crate::support::cluster::Node;
use crate::support::files::directory::{contents, log};
use crate::support::files::memory_directory;
use crate::support::programs::handover::{assert_done, klamm};
use crate::support::raw::Client;
use crate::support::requests::{
    self, Topic, create_request_on, init_producer_request, metadata_request, new_name, produce_at, wait_until_led,
};
use crate::support::wait_until;
use kafka_protocol::messages::MetadataResponse;

/// Checks that the command fails with this message and changes nothing.
#[track_caller]
fn assert_rejected(verb: &str, data: &Path, more: &[&str], message: &str) {
    let without_lock = || {
        let mut all = contents(data);
        all.remove(&data.join(".lock"));
        all
    };
    let before = without_lock();
    let rejected = klamm(verb, data, more);
    let errors = String::from_utf8_lossy(&rejected.stderr).into_owned();
    assert_eq!(rejected.status.code(), Some(1), "{message}");
    assert!(errors.contains(message), "{errors}");
    assert!(without_lock() == before, "{message}");
}

/// Creates a topic with one partition on these brokers.
fn create_on(client: &mut Client, replicas: &[i32]) -> Topic {
    let name = new_name();
    let answer = client.call(&create_request_on(&name, &[replicas], &[("min.insync.replicas", "2")]), 7);
    assert_eq!(answer.topics[0].error_code, 0, "{:?}", answer.topics[0].error_message);
    Topic { name, id: answer.topics[0].topic_id }
}

/// The leader and the in-sync replicas of each partition.
fn partition_states(client: &mut Client, topic: &Topic) -> Vec<(i32, Vec<i32>)> {
    let answer: MetadataResponse = client.call(&metadata_request(&[&topic.name]), 12);
    let partitions = answer.topics[0].partitions.iter().map(|partition| {
        let mut isr: Vec<i32> = partition.isr_nodes.iter().map(|id| id.0).collect();
        isr.sort_unstable();
        (partition.leader_id.0, isr)
    });
    partitions.collect()
}

fn are_led(client: &mut Client, topic: &Topic) -> bool {
    partition_states(client, topic).iter().all(|(leader, _)| *leader >= 0)
}

fn are_in_sync(client: &mut Client, topics: &[&Topic], brokers: &[i32]) -> bool {
    topics.iter().all(|topic| {
        let all = partition_states(client, topic);
        !all.is_empty() && all.iter().all(|(_, isr)| isr == brokers)
    })
}

fn produce(client: &mut Client, topic: &Topic, value: &str) {
    let answer = requests::produce(client, 9, topic, 0, Batch::of(&[value]).build());
    assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
}

/// An idempotent producer that writes to a partition with one replica.
struct Producer {
    topic: Topic,
    id: i64,
    epoch: i16,
    last: Batch,
    end: i64,
}

impl Producer {
    fn new(client: &mut Client, topic: Topic) -> Producer {
        wait_until_led(client, &topic.name);
        let mut issued = client.call(&init_producer_request(), 4);
        wait_until("the controller issues producer IDs", || {
            issued = client.call(&init_producer_request(), 4);
            issued.error_code == 0
        });
        let (id, epoch) = (issued.producer_id.0, issued.producer_epoch);
        let mut producer = Producer { topic, id, epoch, last: Batch::of(&[]), end: 0 };
        producer.write(client);
        producer
    }

    fn write(&mut self, client: &mut Client) {
        let sequence = i32::try_from(self.end).expect("the sequence is small");
        self.last = Batch::of(&["a", "b", "c"]).by(self.id, self.epoch, sequence);
        produce_at(client, &self.topic, 0, self.last.build(), self.end);
        self.end += 3;
    }

    /// Retries the last batch, which the current leader must recognize as a duplicate, and writes another one.
    fn retry_and_continue(&mut self, client: &mut Client) {
        wait_until_led(client, &self.topic.name);
        let again = requests::produce(client, 9, &self.topic, 0, self.last.build());
        assert_eq!((again.error_code, again.base_offset), (0, self.end - 3), "the retry must not be stored again");
        self.write(client);
    }
}

#[test]
fn a_broker_switches_to_klamm_and_back_and_keeps_its_data() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let second = kafka.join(2, memory_directory::make(), ALONE);
    let data = second.data();
    let mut theirs = Client::connect(kafka.address());
    let (copied, led) = (create_on(&mut theirs, &[1, 2]), create_on(&mut theirs, &[2, 1]));
    let both = [&copied, &led];
    let alone = create_on(&mut theirs, &[2]);
    wait_until("both brokers are in sync", || are_in_sync(&mut theirs, &both, &[1, 2]));
    let mut producer = Producer::new(&mut Client::connect(second.address()), alone);
    produce(&mut theirs, &copied, "one");
    produce(&mut Client::connect(second.address()), &led, "one");
    let rejected = klamm("adopt", &data, &[]);
    assert!(String::from_utf8_lossy(&rejected.stderr).contains("is in use by another process"), "{rejected:?}");

    let directory = second.stop();
    let node = || Node::broker(2, kafka.controller()).set(ALONE);
    let (directory, error) = node().in_directory(directory).expect_failure();
    assert!(error.contains("Use `klamm adopt`"), "{error}");
    let before = contents(&data);
    assert_done("adopt", &data, &["--dry-run"], "can be taken over: broker 2 of cluster");
    assert!(contents(&data) == before, "a dry run must not change files");
    assert_done("adopt", &data, &[], "3 topics with 3 partitions");
    let (directory, error) = Node::new(2).in_directory(directory).expect_failure();
    assert!(error.contains("belongs to a broker of a cluster"), "{error}");

    let mut ours = node().in_directory(directory).start();
    wait_until("the broker is in sync again", || are_in_sync(&mut theirs, &both, &[1, 2]));
    producer.retry_and_continue(&mut Client::connect(ours.address()));
    produce(&mut theirs, &copied, "with Klamm");
    assert!(ours.stop().0.success());
    assert!(!ours.log().contains("ERROR"), "{}", ours.log());
    assert_done("release", &data, &["--dry-run"], "can be released: broker 2 of cluster");
    assert_done("release", &data, &[], "3 topics with 3 partitions");

    let second = kafka.join(2, ours.into_directory(), ALONE);
    wait_until("the broker is in sync again", || are_in_sync(&mut theirs, &both, &[1, 2]));
    producer.retry_and_continue(&mut Client::connect(second.address()));
    for topic in both {
        let theirs = log(&kafka.data(), topic, 0);
        wait_until("both logs have the same bytes", || log(&data, topic, 0) == theirs);
    }
    let _directory = second.stop();
    let tools = Tools::gather();
    for (topic, records) in [(&copied, 2), (&led, 1), (&producer.topic, 9)] {
        let path = data.join(format!("{}-0/00000000000000000000.log", topic.name.as_str()));
        let path = path.to_str().expect("a temporary path is text");
        let printed = tools.run(DUMP_LOG, &["--print-data-log", "--files", path], "").expect_success("kafka-dump-log");
        assert_eq!(printed.matches(" payload: ").count(), records, "{printed}");
    }

    // The other node is also the only controller, which keeps the metadata of both.
    let directory = kafka.stop();
    let checked = klamm("adopt", &directory.path().join("data"), &["--dry-run"]);
    assert!(String::from_utf8_lossy(&checked.stdout).contains("can be taken over: node 1 "), "{checked:?}");
}

#[test]
fn a_broker_with_several_log_directories_cannot_be_adopted() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let directory = memory_directory::make();
    let (data, other) = (directory.path().join("data"), directory.path().join("other"));
    let both = format!("log.dirs={},{}", data.display(), other.display());
    let second = kafka.join(2, directory, &[&[&*both][..], ALONE].concat());
    let mut client = Client::connect(kafka.address());
    for _ in 0..2 {
        let topic = create_on(&mut client, &[2]);
        wait_until("the partition has a leader", || are_led(&mut client, &topic));
    }
    let _directory = second.stop();
    assert_rejected("adopt", &data, &[], "are in other directories of log.dirs, and Klamm has one");
    assert_rejected("adopt", &other, &[], "it has no metadata log");
}
