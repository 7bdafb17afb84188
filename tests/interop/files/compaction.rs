//! Compacts the same topics with Klamm and Apache Kafka. Both keep the same records, and `kafka-dump-log` can read Klamm's files.

use std::path::Path;

use klamm::internal::record::BatchView;

use crate::external::apache_kafka::ApacheKafka;
use crate::external::java::Tools;
use crate::files::dump_log::{Gaps, closed_files, dump_without_problems};
use crate::support::batch::{Batch, GZIP, LZ4, Record, SNAPPY, ZSTD};
use crate::support::broker::Broker;
use crate::support::files::cleaner::wait_until_cleaned;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, new_producer, produce_at, set};

/// Compact logs as soon as there is anything to remove.
const SETTINGS: &[&str] = &["log.cleaner.backoff.ms=20", "log.cleaner.min.cleanable.ratio=0"];
const BATCHES: i64 = 100;
const KEYS: i64 = 40;
/// The time between two batches, so that a segment holds seven of them.
const BATCH_MS: i64 = 10_000;
const ROLL: (&str, &str) = ("segment.ms", "60000");
/// 2026-11-24.
const BEGIN: i64 = 1_795_500_000_000;
const FOREVER: &str = "9000000000000";

/// A remaining record: offset, time, key, value, number of headers.
type Found = (i64, i64, Vec<u8>, Option<Vec<u8>>, usize);

/// Batch `number`: repeated small keys, some tombstones, all codecs, and every third batch from an idempotent producer.
fn batch_number(number: i64, producer: i64, sequence: &mut i32) -> Batch {
    let timestamp = BEGIN + number * BATCH_MS;
    let record = |i: i64| {
        let key = (number * 31 + i * 17) % KEYS;
        let value = ((number + i) % 5 != 0).then(|| format!("value {number} {i}").into_bytes());
        let headers = if i == 1 { vec![("h".to_owned(), None), ("h".to_owned(), Some(vec![1]))] } else { Vec::new() };
        Record { timestamp: timestamp - i * 7, key: Some(format!("key {key}").into_bytes()), value, headers }
    };
    let records: Vec<Record> = (0..1 + number % 6).map(record).collect();
    let codec = [0, GZIP, SNAPPY, LZ4, ZSTD][number as usize % 5];
    let batch = Batch { records, ..Batch::at(&[], 0).with_attributes(codec) };
    if number % 3 != 0 {
        return batch;
    }
    let first = *sequence;
    *sequence += batch.records.len() as i32;
    batch.by(producer, 0, first)
}

/// Fills a topic without compaction, enables it, and writes one more batch to close the last segment. Returns the remaining records.
fn compacted(address: &str, data: &Path, retention_ms: &str) -> (Topic, Vec<Found>) {
    let mut client = Client::connect(address);
    let settings = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("delete.retention.ms", retention_ms), ROLL];
    let topic = Topic::create(&mut client, 1, &settings);
    let (producer, mut sequence, mut end) = (new_producer(&mut client), 0, 0);
    let mut write = |client: &mut Client, number| {
        let batch = batch_number(number, producer, &mut sequence);
        produce_at(client, &topic, 0, batch.build(), end);
        end += batch.records.len() as i64;
    };
    (0..BATCHES).for_each(|number| write(&mut client, number));
    set(&mut client, &topic, "cleanup.policy", Some("compact"));
    wait_until_cleaned(data, &topic);
    // The first run gave tombstones their delete horizon. With a retention of 0 it has passed now.
    write(&mut client, BATCHES + 100);
    wait_until_cleaned(data, &topic);
    let mut found = Vec::new();
    let mut next = 0;
    while next < end {
        let fetched = fetch(&mut client, 12, &topic, 0, next);
        let mut rest = fetched.records.as_deref().expect("there are more records");
        while let Ok(batch) = BatchView::parse(rest) {
            assert!(batch.verify_crc());
            let (info, mut records) = (batch.info(), batch.records(1 << 20).expect("the records can be read"));
            while let Some(record) = records.next_record() {
                let record = record.expect("the record can be read");
                let offset = info.base_offset.0 + i64::from(record.offset_delta);
                let key = record.key.expect("each record has a key").to_vec();
                found.push((
                    offset,
                    record.timestamp(info).0,
                    key,
                    record.value.map(<[u8]>::to_vec),
                    record.headers.len(),
                ));
            }
            next = info.next_offset().0;
            rest = &rest[batch.bytes().len()..];
        }
    }
    (topic, found)
}

#[test]
fn compaction_keeps_the_same_records_as_apache_kafka() {
    let tools = Tools::gather();
    let kafka = ApacheKafka::start(SETTINGS, &[]);
    let broker = Broker::start_ours(SETTINGS);
    let session = tools.machine();
    for retention_ms in ["0", FOREVER] {
        let (_, theirs) = compacted(kafka.address(), &kafka.data(), retention_ms);
        let (topic, ours) = compacted(broker.address(), &broker.data(), retention_ms);
        let tombstones = ours.iter().filter(|found| found.3.is_none()).count();
        assert!(ours.len() < 60 && (tombstones > 4) == (retention_ms == FOREVER), "{} {tombstones}", ours.len());
        assert_eq!(ours, theirs, "delete.retention.ms={retention_ms}");
        let folder = broker.data().join(format!("{}-0", topic.name.0));
        let printed = dump_without_problems(&session, &closed_files(&folder), Gaps::Compacted);
        assert!(printed.contains(" deleteHorizonMs: OptionalLong["), "{printed}");
        assert!(!broker.log().contains("could not compact log"), "{}", broker.log());
    }
}
