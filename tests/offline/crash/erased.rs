//! No file of the data directory keeps the records of a deleted topic, also if the broker is killed after the deletion.

use std::fs;
use std::path::Path;

use kafka_protocol::messages::DeleteTopicsRequest;

use crate::support::broker::Broker;
use crate::support::nodes::batch;
use crate::support::requests::{Topic, produce};
use crate::support::wait_until;

const VALUE: &str = "seven@example.com";

/// Files may vanish meanwhile.
fn has_value(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_value(&entry.path())),
        Err(_) => path.is_file() && fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(VALUE)),
    }
}

fn broker_after_a_deletion(settings: &[&str]) -> Broker {
    let broker = Broker::start_ours(settings);
    let client = &mut broker.client();
    let topic = Topic::create(client, 1, &[]);
    wait_until("the journal has a record", || {
        assert_eq!(produce(client, 9, &topic, 0, batch(VALUE)).error_code, 0);
        has_value(&broker.data().join("klamm.journal.0"))
    });
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]).with_timeout_ms(15_000);
    assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
    broker
}

#[test]
fn the_records_of_a_deleted_topic_leave_the_journal_of_a_quiet_broker() {
    let broker =
        broker_after_a_deletion(&["log.segment.delete.delay.ms=0", "log.flush.offset.checkpoint.interval.ms=100"]);
    wait_until("no file has the record", || !has_value(&broker.data()));
}

#[test]
fn the_start_after_a_kill_removes_the_records_of_a_deleted_topic() {
    let mut broker = broker_after_a_deletion(&[]);
    broker.kill();
    broker.start_again(&["log.segment.delete.delay.ms=0"]);
    wait_until("no file has the record", || !has_value(&broker.data()));
}
