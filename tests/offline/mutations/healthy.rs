//! A correct client beside the damaged requests: it produces, records the acknowledgements, and reads everything back.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch, metadata_request, produce};

/// The acknowledgements that the client received.
#[derive(Debug, Default)]
pub struct Acknowledged {
    /// The value at each offset of one partition, which no other client uses.
    pub values: Vec<String>,
    /// The longest latency.
    pub slowest: Duration,
}

/// Produces until `stop` is set, and counts the records in `count`. Now and then it also requests metadata and reads the last record.
pub fn produce_until(stop: &AtomicBool, count: &AtomicUsize, address: &str, topic: &Topic) -> Acknowledged {
    let mut client = Client::connect(address);
    let mut acknowledged = Acknowledged::default();
    while !stop.load(Ordering::Relaxed) {
        let offset = acknowledged.values.len();
        let value = format!("record {offset}");
        let began = Instant::now();
        let answer = produce(&mut client, 9, topic, 0, Batch::of(&[&value]).build());
        acknowledged.slowest = acknowledged.slowest.max(began.elapsed());
        assert_eq!((answer.error_code, answer.base_offset), (0, offset as i64), "a healthy producer is served");
        acknowledged.values.push(value.clone());
        count.store(offset + 1, Ordering::Relaxed);
        if offset.is_multiple_of(10) {
            let metadata = client.call(&metadata_request(&[&topic.name]), 12);
            assert_eq!(metadata.topics[0].error_code, 0);
            let read = batches(&fetch(&mut client, 12, topic, 0, offset as i64));
            assert_eq!(read[0].values, [(offset as i64, value)]);
        }
        // The other clients need two cores. This one sends at a steady rate, and does not add to the flood.
        std::thread::sleep(Duration::from_millis(2));
    }
    acknowledged
}

/// Reads the topic from its start, and expects every acknowledged record at its offset and no others.
pub fn expect_all(acknowledged: &Acknowledged, address: &str, topic: &Topic) {
    let mut client = Client::connect(address);
    let mut read = Vec::new();
    while read.len() < acknowledged.values.len() {
        let found = batches(&fetch(&mut client, 12, topic, 0, read.len() as i64));
        assert!(!found.is_empty(), "found {} of {} records", read.len(), acknowledged.values.len());
        for (offset, value) in found.into_iter().flat_map(|batch| batch.values) {
            assert_eq!(offset, read.len() as i64);
            read.push(value);
        }
    }
    assert_eq!(read, acknowledged.values);
}
