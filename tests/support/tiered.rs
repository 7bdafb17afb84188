//! Tiered topics with numbered records, for tests with any kind of bucket.
//!
//! The value of each record follows from its offset, so a reader needs no list of what was written.

use std::ops::Range;

use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};

use super::batch::Batch;
use super::broker::Broker;
use super::cluster::Node;
use super::nodes::klamm;
use super::process::Finished;
use super::raw::Client;
use super::requests::{Topic, batches, fetch_request, produce_at, the_partition};
use super::wait_until;

/// Special timestamps of ListOffsets.
pub const MAX_TIMESTAMP: i64 = -3;
pub const EARLIEST_LOCAL: i64 = -4;
pub const LATEST_TIERED: i64 = -5;
pub const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// A segment of this size has one record of [`write`].
pub const SMALL_SEGMENTS: (&str, &str) = ("internal.segment.bytes", "1024");
/// The settings of a topic whose records all leave the disk within an interval.
pub const TIERED: [(&str, &str); 3] =
    [("remote.storage.enable", "true"), ("local.retention.bytes", "0"), SMALL_SEGMENTS];
const VALUE_BYTES: usize = 600;

/// Gives a node this bucket, short intervals and small internal topics.
pub fn with_bucket(node: Node, url: &str) -> Node {
    node.env("KLAMM_TIER_URL", url).env("KLAMM_TIER_INTERVAL", "100ms").env("KLAMM_TIER_DELETE_DELAY", "200ms").set([
        "log.retention.check.interval.ms=100",
        "group.initial.rebalance.delay.ms=0",
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
    ])
}

/// Like [`with_bucket`], with `backup = true`.
pub fn with_backup(node: Node, url: &str) -> Node {
    with_bucket(node, url).env("KLAMM_TIER_BACKUP", "true")
}

/// The value of the record at this offset.
pub fn value(offset: i64) -> String {
    format!("{offset:.<VALUE_BYTES$}")
}

/// Writes a batch with one record for each offset.
pub fn write(client: &mut Client, topic: &Topic, partition: i32, offsets: Range<i64>) {
    for offset in offsets {
        produce_at(client, topic, partition, Batch::of(&[&value(offset)]).build(), offset);
    }
}

/// Fetches until a response has records. Any error fails the test, because it could reset a consumer.
pub fn fetch_some(client: &mut Client, topic: &Topic, partition: i32, offset: i64) -> PartitionData {
    let request = fetch_request(13, topic, &[(partition, offset)]).with_min_bytes(1).with_max_wait_ms(500);
    let mut fetched = PartitionData::default();
    wait_until(&format!("offset {offset} is readable"), || {
        fetched = the_partition(client.call(&request, 13), 13, topic);
        assert_eq!(fetched.error_code, 0, "at offset {offset}");
        !batches(&fetched).is_empty()
    });
    fetched
}

/// Checks that each of these offsets has its [`value`].
#[track_caller]
pub fn assert_reads(client: &mut Client, topic: &Topic, partition: i32, offsets: Range<i64>) {
    let mut next = offsets.start;
    while next < offsets.end {
        let fetched = batches(&fetch_some(client, topic, partition, next));
        for record in fetched.into_iter().flat_map(|batch| batch.values).take((offsets.end - next) as usize) {
            assert_eq!(record, (next, value(next)));
            next += 1;
        }
    }
}

/// The offset for a time or a special timestamp, or the error code.
pub fn list_offset(client: &mut Client, topic: &Topic, partition: i32, timestamp: i64) -> Result<i64, i16> {
    let partition = ListOffsetsPartition::default().with_partition_index(partition).with_timestamp(timestamp);
    let topics = vec![ListOffsetsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition])];
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
    let found = client.call(&request.with_timeout_ms(10_000), 11).topics.remove(0).partitions.remove(0);
    if found.error_code == 0 { Ok(found.offset) } else { Err(found.error_code) }
}

/// Waits until the leader's disk has no record before this offset.
pub fn wait_until_offloaded(client: &mut Client, topic: &Topic, partition: i32, offset: i64) {
    wait_until(&format!("the records before offset {offset} have left the disk"), || {
        list_offset(client, topic, partition, EARLIEST_LOCAL).is_ok_and(|start| start >= offset)
    });
}

/// Runs `klamm tier` with these arguments against a broker.
pub fn tier(broker: &Broker, arguments: &[&str]) -> Finished {
    klamm(&[&["tier"], arguments, &["-b", broker.address()]].concat())
}

/// Waits until the backup has everything that is committed.
pub fn flush(broker: &Broker) {
    tier(broker, &["flush", "--wait", "20s"]).expect_success("klamm tier flush");
}
