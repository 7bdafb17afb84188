//! Transactions and idempotent producers whose records are in the bucket.

use kafka_protocol::messages::TransactionalId;

use super::bucket::{Bucket, flip_bit};
use super::{assert_log, claim, create, offset, shell};
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::files::damage::files_in;
use crate::support::files::directory::{EARLIEST, LATEST};
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, batches, committed_values, fetch_request, new_producer, produce_at, produce_request, set, text,
    the_partition,
};
use crate::support::tiered::{SMALL_SEGMENTS, TIERED, flush, value, wait_until_offloaded, write};
use crate::support::transactions::{Transactor, find_coordinator, init, partitions};
use crate::support::wait_until;

/// An open transaction in partition 0.
struct Transaction<'a> {
    client: Client,
    topic: &'a Topic,
    producer: Transactor,
    sequence: i32,
}

impl<'a> Transaction<'a> {
    fn begin(broker: &Broker, topic: &'a Topic, name: &str) -> Transaction<'a> {
        let mut client = broker.client();
        let name = TransactionalId(text(&format!("{}-{name}", topic.name.0)));
        wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
        let mut response = None;
        wait_until("the producer has an id", || response.insert(client.call(&init(&name, 60_000), 4)).error_code == 0);
        let response = response.unwrap();
        let producer = Transactor { name, id: response.producer_id, epoch: response.producer_epoch };
        let added = client.call(&producer.add(3, vec![partitions(topic, &[0])]), 3);
        assert_eq!(added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code, 0);
        Transaction { client, topic, producer, sequence: 0 }
    }

    fn write(&mut self, offset: i64) {
        let batch = Batch::of(&[&value(offset)]).by(self.producer.id.0, self.producer.epoch, self.sequence);
        let request = produce_request(9, self.topic, &[(0, batch.with_attributes(TRANSACTIONAL).build())]);
        let response = self.client.call(&request.with_transactional_id(Some(self.producer.name.clone())), 9);
        let written = &response.responses[0].partition_responses[0];
        assert_eq!((written.error_code, written.base_offset), (0, offset));
        self.sequence += 1;
    }

    fn commit(mut self) {
        assert_eq!(self.client.call(&self.producer.end(true), 3).error_code, 0);
    }

    fn abort(mut self) {
        assert_eq!(self.client.call(&self.producer.end(false), 3).error_code, 0);
    }
}

/// The values that a consumer with `read_committed` gets from an offset to the end of the log.
pub fn read_committed(broker: &Broker, topic: &Topic, mut from: i64) -> Vec<String> {
    let mut client = broker.client();
    let mut values = Vec::new();
    wait_until("the consumer reaches the end of the log", || {
        let request = fetch_request(13, topic, &[(0, from)]).with_isolation_level(1);
        let fetched = the_partition(client.call(&request, 13), 13, topic);
        assert_eq!(fetched.error_code, 0);
        values.extend(committed_values(&fetched));
        from = batches(&fetched).last().map_or(from, |last| last.base_offset + i64::from(last.last_offset_delta) + 1);
        from == fetched.high_watermark
    });
    values
}

/// Writes six records and two markers. The even offsets are aborted, and the odd ones committed.
fn interleave(broker: &Broker, topic: &Topic) {
    let mut aborted = Transaction::begin(broker, topic, "aborted");
    let mut committed = Transaction::begin(broker, topic, "committed");
    for offset in [0, 2, 4] {
        aborted.write(offset);
        committed.write(offset + 1);
    }
    aborted.abort();
    committed.commit();
    wait_until("both markers are written", || offset(broker, topic, LATEST) == 8);
}

#[test]
fn an_aborted_transaction_over_several_parts_is_hidden_wherever_its_marker_is() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create(&broker, "payments", &[TIERED[0], SMALL_SEGMENTS, ("local.retention.bytes", "1")]);
    interleave(&broker, &topic);
    let check_around_kill = |broker: &mut Broker| {
        assert_eq!(read_committed(broker, &topic, 0), [1, 3, 5].map(value));
        broker.kill();
        broker.restart();
        assert_eq!(read_committed(broker, &topic, 2), [3, 5].map(value));
        assert_eq!(read_committed(broker, &topic, 0), [1, 3, 5].map(value));
    };
    wait_until_offloaded(&mut broker.client(), &topic, 0, 5);
    check_around_kill(&mut broker);
    assert_eq!(bucket.manifest(&topic)["end"], 5, "only the disk has the markers");

    set(&mut broker.client(), &topic, "local.retention.bytes", Some("0"));
    wait_until_offloaded(&mut broker.client(), &topic, 0, 8);
    check_around_kill(&mut broker);
}

#[test]
fn an_aborted_transaction_is_hidden_if_a_later_index_has_its_marker() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let mut client = broker.client();
    let topic = create(&broker, "payments", &TIERED);
    write(&mut client, &topic, 0, 0..120);
    let mut aborted = Transaction::begin(&broker, &topic, "aborted");
    aborted.write(120);
    write(&mut client, &topic, 0, 121..130);
    aborted.write(130);
    aborted.abort();
    wait_until("the marker is written", || offset(&broker, &topic, LATEST) == 132);
    write(&mut client, &topic, 0, 132..290);
    wait_until_offloaded(&mut client, &topic, 0, 290);
    let runs = &bucket.manifest(&topic)["runs"];
    assert!(runs[0]["end"] == 128 && runs[1]["end"].as_i64() > Some(132), "{runs}");
    broker.kill();
    broker.restart();
    assert_eq!(read_committed(&broker, &topic, 120), Vec::from_iter((121..130).chain(132..290).map(value)));
}

#[test]
fn a_restore_aborts_open_transactions() {
    let bucket = Bucket::new();
    let broker = bucket.backup_node().start();
    let topics = [create(&broker, "tiered", &TIERED), create(&broker, "plain", &[])];
    for topic in &topics {
        interleave(&broker, topic);
        Transaction::begin(&broker, topic, "open").write(8);
        write(&mut broker.client(), topic, 0, 9..10);
    }
    let last_producer = new_producer(&mut broker.client());
    flush(&broker);
    drop(broker);

    let broker = bucket.start_restored();
    for topic in &topics {
        assert_eq!(read_committed(&broker, topic, 0), [1, 3, 5, 9].map(value));
        let mut next = Transaction::begin(&broker, topic, "open");
        assert!(next.producer.id.0 > last_producer);
        next.write(11);
        next.commit();
        wait_until("the marker is written", || offset(&broker, topic, LATEST) == 13);
    }
    claim(&broker);
    flush(&broker);
    drop(broker);

    let broker = bucket.start_restored();
    for topic in &topics {
        assert_eq!(read_committed(&broker, topic, 0), [1, 3, 5, 9, 11].map(value));
    }
    assert_eq!(shell(&broker).output("klamm consume tiered -e -f '%o '"), "1 3 5 9 11 ");
}

#[test]
fn the_retry_of_an_offloaded_batch_is_no_duplicate() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create(&broker, "events", &TIERED);
    let batch = Batch::of(&[&value(0)]).by(new_producer(&mut broker.client()), 0, 0).build();
    produce_at(&mut broker.client(), &topic, 0, batch.clone(), 0);
    wait_until_offloaded(&mut broker.client(), &topic, 0, 1);
    produce_at(&mut broker.client(), &topic, 0, batch.clone(), 0);
    broker.kill();
    broker.restart();
    produce_at(&mut broker.client(), &topic, 0, batch, 0);
    assert_log(&broker, &topic, 0..1);
}

#[test]
fn lost_files_on_the_disk_neither_reveal_nor_delete_records_of_the_bucket() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let topic = create(&broker, "payments", &[TIERED[0], ("local.retention.bytes", "100"), SMALL_SEGMENTS]);
    write(&mut broker.client(), &topic, 0, 0..2);
    let mut aborted = Transaction::begin(&broker, &topic, "aborted");
    aborted.write(2);
    aborted.write(3);
    aborted.abort();
    wait_until_offloaded(&mut broker.client(), &topic, 0, 3);
    wait_until("the marker is written", || offset(&broker, &topic, LATEST) == 5);
    shell(&broker).output("klamm topic trim payments --before 1 -y");
    flush(&broker);
    // The losses add up.
    for endings in [[".snapshot", ".txnindex"], [".checksums", "leader-epoch-checkpoint"], [".tiered", ".index"]] {
        for loses_log_starts in [false, true] {
            broker.stop();
            let lost = if loses_log_starts {
                vec![broker.data().join("log-start-offset-checkpoint")]
            } else {
                endings.map(|ending| files_in(&broker.data(), ending)).concat()
            };
            lost.iter().for_each(|path| std::fs::write(path, "").unwrap());
            broker.restart();
            flush(&broker);
            assert_eq!(offset(&broker, &topic, EARLIEST), 1, "{lost:?}");
            assert_eq!(read_committed(&broker, &topic, 1), [value(1)], "{lost:?}");
        }
    }
}

#[test]
fn markers_that_only_the_disk_has_count_without_its_snapshots_and_indexes() {
    for endings in [&[".snapshot", ".txnindex"][..], &[".snapshot", ".checksums"], &[]] {
        let bucket = Bucket::new();
        let mut broker = bucket.node().start();
        let topic = create(&broker, "payments", &[TIERED[0], ("local.retention.bytes", "1"), SMALL_SEGMENTS]);
        interleave(&broker, &topic);
        wait_until_offloaded(&mut broker.client(), &topic, 0, 5);
        broker.stop();
        endings
            .iter()
            .flat_map(|ending| files_in(&broker.data(), ending))
            .for_each(|path| std::fs::write(path, "").unwrap());
        broker.restart();
        assert_eq!(read_committed(&broker, &topic, 0), [1, 3, 5].map(value), "{endings:?}");
        assert!(bucket.manifest(&topic)["end"].as_i64().unwrap() <= 6, "the markers are not uploaded");
    }
}

#[test]
fn the_bucket_repairs_a_log_that_does_not_open() {
    let bucket = Bucket::new();
    let mut broker = bucket.backup_node().start();
    let topic = create(&broker, "payments", &[SMALL_SEGMENTS]);
    interleave(&broker, &topic);
    flush(&broker);
    broker.stop();
    let directory = broker.data().join("payments-0");
    files_in(&broker.data(), ".log")
        .iter()
        .filter(|path| path.starts_with(&directory))
        .for_each(|path| drop(flip_bit(path)));
    std::fs::remove_file(directory.join("klamm.checksums")).unwrap();
    broker.restart();
    let request = fetch_request(13, &topic, &[(0, 0)]);
    wait_until("the log is online", || the_partition(broker.client().call(&request, 13), 13, &topic).error_code == 0);
    assert!(broker.log().contains("aborted transactions are unknown"), "{}", broker.log());
    assert_eq!(read_committed(&broker, &topic, 0), [1, 3, 5].map(value));
    write(&mut broker.client(), &topic, 0, 8..9);
    flush(&broker);
    bucket.wait_for_upload(&topic, 9);
}

#[test]
fn a_copy_hides_what_it_has_aborted_although_the_bucket_has_continued() {
    let bucket = Bucket::new();
    let original = bucket.backup_node().start();
    let topic = create(&original, "payments", &TIERED);
    let mut open = Transaction::begin(&original, &topic, "open");
    open.write(0);
    write(&mut original.client(), &topic, 0, 1..2);
    flush(&original);
    let mut copy = bucket.start_restored();
    copy.stop();
    open.write(2);
    open.commit();
    flush(&original);
    [".snapshot", ".txnindex"]
        .iter()
        .flat_map(|ending| files_in(&copy.data(), ending))
        .for_each(|path| std::fs::write(path, "").unwrap());
    copy.restart();
    assert_eq!(read_committed(&copy, &topic, 0), [value(1)]);
}
