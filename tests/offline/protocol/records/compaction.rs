//! Compacted topics as clients see them, and the broker's log messages about them.
//!
//! Other tests check which records remain: those in `storage/tests`, `tests/interop/files/compaction.rs` (beside Apache Kafka), and those
//! with real clients.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use kafka_protocol::messages::DeleteTopicsRequest;

use crate::support::batch::{Batch, Record};
use crate::support::broker::Broker;
use crate::support::files::cleaner::{cleaned_to, segments, wait_until_cleaned};
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, produce, produce_at, set, values};
use crate::support::wait_until;

const FREQUENT_CLEANING: &str = "log.cleaner.backoff.ms=20";
const COMPACTED: [(&str, &str); 3] =
    [("cleanup.policy", "compact"), ("segment.bytes", "1048576"), ("min.cleanable.dirty.ratio", "0.01")];
/// Size of a batch: half a megabyte.
const BATCH_BYTES: usize = 500_000;

/// Produces `count` batches of one record each, all with the same key.
fn write(client: &mut Client, topic: &Topic, from: i64, count: i64) {
    for offset in from..from + count {
        let value = Some(offset.to_string().repeat(BATCH_BYTES / offset.to_string().len()).into_bytes());
        let record = Record { timestamp: 1_795_500_000_000, key: Some(b"k".to_vec()), value, ..Record::default() };
        let batch = Batch { records: vec![record], ..Batch::of(&[]) };
        produce_at(client, topic, 0, batch.build(), offset);
    }
}

/// Returns the number of records below `end`.
fn count(client: &mut Client, topic: &Topic, end: i64) -> usize {
    let (mut next, mut count) = (0, 0);
    while next < end {
        let fetched = fetch(client, 12, topic, 0, next);
        let batches = crate::support::requests::batches(&fetched);
        count += values(&fetched).len();
        next = batches
            .last()
            .map(|batch| batch.base_offset + i64::from(batch.last_offset_delta) + 1)
            .expect("there are more records");
    }
    count
}

fn log_file(broker: &Broker, topic: &Topic, base: i64) -> PathBuf {
    broker.data().join(format!("{}-0/{base:020}.log", topic.name.0))
}

#[test]
fn the_cleaner_skips_a_damaged_log_and_cleans_the_others() {
    let broker = Broker::start_ours(&[FREQUENT_CLEANING]);
    let mut client = Client::connect(broker.address());
    let without_compaction = [("cleanup.policy", "delete"), COMPACTED[1], COMPACTED[2]];
    let (damaged, sound) =
        (Topic::create(&mut client, 1, &without_compaction), Topic::create(&mut client, 1, &without_compaction));
    for topic in [&damaged, &sound] {
        write(&mut client, topic, 0, 7);
    }
    let file = std::fs::File::options().write(true).open(log_file(&broker, &damaged, 0)).expect("the segment exists");
    file.write_all_at(b"#", 1000).expect("the segment is writable");
    set(&mut client, &damaged, "cleanup.policy", Some("compact"));
    wait_until("the failure is logged", || broker.log().contains("could not compact log"));
    let log = broker.log();
    assert!(log.contains("the checksum of the record batch is wrong"), "{log}");
    set(&mut client, &sound, "cleanup.policy", Some("compact"));
    wait_until_cleaned(&broker.data(), &sound);
    assert_eq!(count(&mut client, &sound, 7), 2, "the newest cleanable record and that of the active segment");
    assert_eq!(cleaned_to(&broker.data(), &damaged), Some(0));
    assert_eq!(broker.log().matches("could not compact log").count(), 1, "{}", broker.log());
    write(&mut client, &damaged, 7, 1);
}

#[test]
fn a_topic_can_be_deleted_while_it_is_cleaned() {
    // At this rate, cleaning 12 MB takes half a minute.
    let broker = Broker::start_ours(&[FREQUENT_CLEANING, "log.cleaner.io.max.bytes.per.second=1000000"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &COMPACTED);
    write(&mut client, &topic, 0, 24);
    wait_until("cleaning has started", || cleaned_to(&broker.data(), &topic).is_some());
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]);
    assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
    wait_until("its directory is deleted", || segments(&broker.data(), &topic).is_empty());
    let other = Topic::create(&mut client, 1, &COMPACTED);
    write(&mut client, &other, 0, 4);
    // The cleaner thread is free again for this log of 2 MB.
    wait_until_cleaned(&broker.data(), &other);
    assert!(!broker.log().contains("ERROR"), "{}", broker.log());
}

#[test]
fn the_cleanup_policy_of_an_existing_topic_can_change() {
    let broker = Broker::start_ours(&[FREQUENT_CLEANING]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[COMPACTED[1], COMPACTED[2]]);
    assert_eq!(produce(&mut client, 9, &topic, 0, Batch::of(&["no key"]).build()).error_code, 0);
    write(&mut client, &topic, 1, 6);
    set(&mut client, &topic, "cleanup.policy", Some("compact"));
    wait_until_cleaned(&broker.data(), &topic);
    assert_eq!(count(&mut client, &topic, 7), 3, "records without a key are deleted; two are in the active segment");
    let refused = produce(&mut client, 9, &topic, 0, Batch::of(&["no key"]).build());
    assert_eq!(refused.error_code, kafka_protocol::ResponseError::InvalidRecord.code());
    set(&mut client, &topic, "cleanup.policy", None);
    assert_eq!(produce(&mut client, 9, &topic, 0, Batch::of(&["no key"]).build()).error_code, 0);
    write(&mut client, &topic, 8, 6);
    let other = Topic::create(&mut client, 1, &COMPACTED);
    write(&mut client, &other, 0, 4);
    wait_until_cleaned(&broker.data(), &other);
    assert_eq!(count(&mut client, &topic, 14), 10, "all new records remain");
}

#[test]
fn policy_compact_and_delete_also_deletes_records_by_age() {
    let broker = Broker::start_ours(&[FREQUENT_CLEANING, "log.retention.check.interval.ms=20"]);
    let mut client = Client::connect(broker.address());
    let both = [("cleanup.policy", "compact,delete"), ("retention.ms", "-1"), COMPACTED[1], COMPACTED[2]];
    let topic = Topic::create(&mut client, 1, &both);
    write(&mut client, &topic, 0, 7);
    wait_until_cleaned(&broker.data(), &topic);
    assert_eq!(count(&mut client, &topic, 7), 2);
    set(&mut client, &topic, "retention.ms", Some("1000"));
    wait_until("old segments are deleted", || fetch(&mut client, 12, &topic, 0, 7).log_start_offset == 7);
}
