//! Failed logs and disks in a cluster: other replicas take over, and repaired replicas return.

use std::process::Command;

use kafka_protocol::ResponseError;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tempfile::TempDir;

use super::{ALONE, create, partition_state, produce};
use crate::external::apache_kafka::ApacheKafka;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::Node;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_request};
use crate::support::wait_until;

/// Starts Klamm as broker 2. A write above the file size limit is an error for the broker instead of a signal. Its log goes through a pipe,
/// which the limit does not affect.
fn join(kafka: &ApacheKafka, directory: TempDir) -> Broker {
    let mut limited = Command::new("bash");
    limited.args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\" 2> >(cat >&2)"]);
    Node::broker(2, kafka.controller()).set(ALONE).in_directory(directory).start_under(limited)
}

/// Limits the size of the broker's files from now on.
fn limit_files(broker: &Broker, bytes: u64) {
    let pid = Pid::from_raw(broker.process_id() as i32).expect("a running process has an ID");
    let limit = Rlimit { current: Some(bytes), maximum: None };
    prlimit(Some(pid), Resource::Fsize, limit).expect("the broker can be limited");
}

/// Produces a record with `acks=1`. Returns the error code, or `None` if the broker has stopped.
fn write(client: &mut Client, topic: &Topic) -> Option<i16> {
    let request = produce_request(9, topic, &[(0, Batch::of(&["x"]).build())]).with_acks(1);
    let answer = client.call_unless_killed(&request, 9)?;
    Some(answer.responses[0].partition_responses[0].error_code)
}

#[test]
fn replicas_on_failed_logs_and_disks_are_replaced_and_return_after_a_repair() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let klamm = join(&kafka, tempfile::tempdir().expect("a temporary directory can be made"));
    let (mut theirs, mut ours) = (Client::connect(kafka.address()), Client::connect(klamm.address()));
    let [failing, healthy, followed] = [[2, 1], [2, 1], [1, 2]].map(|replicas| create(&mut theirs, &replicas));
    produce(&mut ours, &healthy, "one");

    // Two logs fail: one whose partition this broker leads, and one that it follows.
    limit_files(&klamm, 2000);
    assert_eq!(write(&mut ours, &failing), Some(ResponseError::KafkaStorageError.code()));
    assert_eq!(write(&mut theirs, &followed), Some(0));
    for (topic, name) in [(&failing, "a new leader is elected"), (&followed, "the follower leaves the ISR")] {
        wait_until(name, || partition_state(&mut theirs, topic) == (1, vec![1]));
        wait_until("the broker with the failed log returns the new leader", || {
            partition_state(&mut ours, topic).0 == 1
        });
    }
    assert_eq!(partition_state(&mut theirs, &healthy), (2, vec![1, 2]));
    produce(&mut ours, &healthy, "two");

    let klamm = &mut join(&kafka, klamm.into_directory());
    let mut ours = Client::connect(klamm.address());
    for topic in [&failing, &healthy, &followed] {
        wait_until("the replica is in sync again", || partition_state(&mut theirs, topic).1 == [1, 2]);
    }

    let led = create(&mut theirs, &[2, 1]);
    produce(&mut ours, &led, "three");
    limit_files(klamm, 0);
    assert_ne!(write(&mut ours, &led), Some(0));
    wait_until("all partitions have a new leader", || {
        [&led, &failing, &healthy, &followed].iter().all(|topic| partition_state(&mut theirs, topic) == (1, vec![1]))
    });
    wait_until("the broker stops", || !klamm.is_running());
    assert!(klamm.log().contains("the data directory has failed"), "{}", klamm.log());
}
