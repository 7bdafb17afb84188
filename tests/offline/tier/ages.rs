//! Parts with batches whose header has no max timestamp, as earlier releases stored them.

use std::fs;

use serde_json::Value;

use super::bucket::{Bucket, put};
use super::{assert_log, create, hours_ago, offset, shell, write_at};
use crate::support::batch::{Batch, GZIP, read, with_max_timestamp};
use crate::support::broker::Broker;
use crate::support::requests::{Topic, produce_at};
use crate::support::tiered::{MAX_TIMESTAMP, TIERED, value, wait_until_offloaded};

/// A batch of the numbered record at this offset.
fn compressed(offset: i64, time: i64) -> Batch {
    Batch::at(&[&value(offset)], time).with_attributes(GZIP)
}

/// The batches of an object or segment, with −1 in the headers of the compressed ones.
fn undated(bytes: &[u8]) -> Vec<u8> {
    let batches = read(bytes).into_iter();
    batches
        .flat_map(|one| if one.attributes == GZIP { with_max_timestamp(&one.bytes, -1).into() } else { one.bytes })
        .collect()
}

/// Makes the parts what an earlier release would have uploaded.
fn undate_parts(bucket: &Bucket, topic: &Topic) {
    let mut manifest = bucket.manifest(topic);
    for part in manifest["tail"].as_array_mut().unwrap() {
        let path = bucket.folder(topic).join(part["name"].as_str().unwrap());
        let bytes = undated(&fs::read(&path).unwrap());
        part["crc32c"] = crc32c::crc32c(&bytes).into();
        part["max_timestamp"] = read(&bytes).iter().map(|batch| batch.max_timestamp).max().into();
        assert_eq!(part.as_object_mut().unwrap().remove("is_dated"), Some(Value::Bool(true)));
        put(&path, &bytes);
    }
    let contents = manifest.to_string();
    let text = format!("{{\"format\":1,\"crc32c\":{}}}\n{contents}\n", crc32c::crc32c(contents.as_bytes()));
    put(&bucket.manifest_path(topic), text.as_bytes());
}

/// Stops a broker whose topic has one segment: an old record, then a compressed one at `recent`.
fn stopped_with_mixed_segment(bucket: &Bucket, recent: i64) -> (Broker, Topic) {
    let mut broker = bucket.node().start();
    let topic = create(&broker, "events", &[]);
    write_at(&broker, &topic, 0..1, hours_ago(2));
    produce_at(&mut broker.client(), &topic, 0, compressed(1, recent).build(), 1);
    broker.stop();
    (broker, topic)
}

fn offload(broker: &Broker, topic: &Topic, end: i64) {
    shell(broker).output(&format!(
        "klamm config set topic events {}={} {}={}",
        TIERED[0].0, TIERED[0].1, TIERED[1].0, TIERED[1].1
    ));
    wait_until_offloaded(&mut broker.client(), topic, 0, end);
}

#[test]
fn a_stored_batch_without_a_max_timestamp_is_dated_for_its_upload() {
    let (bucket, recent) = (Bucket::new(), hours_ago(0));
    let (mut broker, topic) = stopped_with_mixed_segment(&bucket, recent);
    let segment = broker.data().join("events-0/00000000000000000000.log");
    fs::write(&segment, undated(&fs::read(&segment).unwrap())).unwrap();
    broker.restart();
    offload(&broker, &topic, 2);
    assert_eq!(bucket.manifest(&topic)["tail"][0]["max_timestamp"], recent);
    assert_eq!(offset(&broker, &topic, recent), 1);
}

#[test]
fn the_parts_of_an_earlier_release_are_searched_and_retained_by_their_records() {
    let (bucket, recent) = (Bucket::new(), hours_ago(0) - 60_000);
    let (mut broker, topic) = stopped_with_mixed_segment(&bucket, recent);
    broker.restart();
    offload(&broker, &topic, 2);
    // A part without any max timestamp, and a last one that the broker compares with its disk.
    produce_at(&mut broker.client(), &topic, 0, compressed(2, recent + 10).build(), 2);
    wait_until_offloaded(&mut broker.client(), &topic, 0, 3);
    write_at(&broker, &topic, 3..4, recent + 20);
    wait_until_offloaded(&mut broker.client(), &topic, 0, 4);
    broker.stop();
    undate_parts(&bucket, &topic);
    broker.restart();
    let found = [recent, recent + 1, recent + 11, MAX_TIMESTAMP].map(|time| offset(&broker, &topic, time));
    assert_eq!(found, [1, 2, 3, 3]);
    shell(&broker).output("klamm config set topic events retention.ms=1h");
    bucket.wait_for_sweeps(&topic);
    assert_log(&broker, &topic, 0..4);
}
