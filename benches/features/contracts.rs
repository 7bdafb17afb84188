//! What contracts and writing over HTTP cost the broker.

use crate::broker::{Broker, Cost, Site};
use crate::client::topic_name;
use crate::{Bench, Comparison, Result, check};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::records::{Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions};
use serde::de::IgnoredAny;
use serde_json::json;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const JSON_SCHEMA: &str = r##"{"type": "object", "required": ["id", "customer", "status", "created", "total", "items"], "properties": {
    "id": {"type": "integer", "minimum": 0}, "customer": {"type": "string", "pattern": "^customer-[0-9]+$"},
    "email": {"type": "string", "format": "email"}, "status": {"enum": ["open", "paid", "shipped"]},
    "created": {"type": "string", "format": "date-time"}, "total": {"type": "number", "minimum": 0},
    "items": {"type": "array", "minItems": 1, "items": {"$ref": "#/$defs/item"}}},
  "$defs": {"item": {"type": "object", "required": ["sku", "count"], "properties": {
    "sku": {"type": "string", "pattern": "^[A-Z]{3}-[0-9]+$"}, "count": {"type": "integer", "minimum": 1}, "price": {"type": "number"}}}}}"##;
const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, {"name": "customer", "type": "string"},
    {"name": "email", "type": "string"}, {"name": "status", "type": "string"}, {"name": "created", "type": "string"},
    {"name": "total", "type": "double"}, {"name": "items", "type": {"type": "array", "items": {"type": "record", "name": "Item", "fields": [
    {"name": "sku", "type": "string"}, {"name": "count", "type": "int"}, {"name": "price", "type": "double"}]}}}]}"#;
const PROTOBUF: &str = "syntax = \"proto3\"; message Order { int64 id = 1; string customer = 2; string email = 3; string status = 4;
    string created = 5; double total = 6; repeated Item items = 7; } message Item { string sku = 1; int32 count = 2; double price = 3; }";
const BATCH_BYTES: usize = 16 << 10;
/// As in Java's producer.
const DEPTH: usize = 5;
const LINES: usize = 1000;
const CLIENTS: usize = 64;

pub fn checks(bench: &mut Bench) -> Result<()> {
    let broker = Broker::start(bench, &["log.segment.delete.delay.ms=0"])?;
    let batches = bench.scaled(4000);
    broker.connect()?.create_topics(["plain", "quiet"].map(str::to_owned), 1)?;
    let produce = |topic: &str, batch: &Bytes| {
        let cost = broker.measure_alone(|| broker.connect()?.produce(topic, batch, batches, DEPTH))?;
        broker.run(&["topic", "trim", topic, "--before", "end", "--yes"]).map(|_| cost)
    };
    for items in [3, 40] {
        let orders = orders(items, LINES);
        let size = orders[0].len();
        for (format, schema, checks, aim) in [
            ("JSON", JSON_SCHEMA, "content", 5.0),
            ("AVRO", AVRO, "content", 1.0),
            ("PROTOBUF", PROTOBUF, "content", 1.0),
            ("AVRO", AVRO, "id", 1.15),
        ] {
            let topic = format!("{}-{checks}-{items}", format.to_lowercase());
            let (batch, count) = prepare(&broker, &topic, (format, schema, checks), &orders)?;
            let (with, without) = (|| produce(&topic, &batch), || produce("plain", &batch));
            if checks == "id" {
                let feature = format!("a contract for ids, orders of {size} bytes as JSON");
                bench.compare(&Comparison { feature: &feature, floor: "a plain topic", aim }, with, without)?;
                continue;
            }
            let rounds =
                (0..bench.options.rounds).map(|_| Ok([with()?.cpu, without()?.cpu, skip(&orders[..count], batches)?]));
            let rounds = rounds.collect::<Result<Vec<_>>>()?;
            let [with, without, floor] =
                [0, 1, 2].map(|at| rounds.iter().map(|times| times[at]).min().unwrap_or_default());
            let each = |time: Duration| time.as_secs_f64() * 1e9 / (batches * count) as f64;
            let feature = format!("what a contract for {format} content adds to an order of {size} bytes as JSON");
            let comparison = Comparison { feature: &feature, floor: "`serde_json` skipping it", aim };
            bench.add(&comparison, [each(with.saturating_sub(without)), each(floor)], "ns", 0);
        }
    }
    let batch = batch_of(&orders(3, LINES), BATCH_BYTES)?.0;
    let rounds = (0..bench.options.rounds)
        .map(|_| Ok([p99_beside(&broker, "json-content-3", &batch)?, p99_beside(&broker, "plain", &batch)?]));
    let rounds = rounds.collect::<Result<Vec<_>>>()?;
    let best = |side: usize| rounds.iter().map(|times| times[side]).min().unwrap_or_default().as_secs_f64() * 1e6;
    let comparison = Comparison {
        feature: "p99 of a plain topic beside a saturated contract",
        floor: "beside a plain one",
        aim: 1.5,
    };
    bench.add(&comparison, [best(0), best(1)], "µs", 0);
    Ok(())
}

pub fn http(bench: &mut Bench) -> Result<()> {
    let broker = Broker::start(bench, &["log.segment.delete.delay.ms=0"])?;
    broker.connect()?.create_topics(["events".into()], 1)?;
    let (orders, requests) = (orders(3, LINES), bench.scaled(500));
    let (lines, batch) = (orders.join(&b'\n'), batch_of(&orders, usize::MAX)?.0);
    let url = format!("{}/topics/events?split=lines", broker.ingest);
    let trimmed = |cost: Cost| broker.run(&["topic", "trim", "events", "--before", "end", "--yes"]).map(|_| cost);
    let post = || {
        let answer = broker.post(&url, &lines)?;
        check("offsets", memchr::memmem::find_iter(&answer, b"\"offset\"").count(), LINES)
    };
    let feature = format!("{requests} requests of {LINES} lines over HTTP");
    bench.compare(
        &Comparison { feature: &feature, floor: "Kafka's protocol", aim: 2.0 },
        || broker.measure_alone(|| (0..requests).try_for_each(|_| post())).and_then(trimmed),
        || broker.measure_alone(|| broker.connect()?.produce("events", &batch, requests, 1)).and_then(trimmed),
    )?;

    let broker = Broker::start_at(bench, Site::OnDisk, &[])?;
    broker.connect()?.create_topics(["events".into()], 1)?;
    let (url, each) = (format!("{}/topics/events", broker.ingest), bench.scaled(200));
    let single = batch_of(&orders[..1], usize::MAX)?.0;
    let over_http = || {
        let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
        (0..each).try_for_each(|_| Ok(agent.post(&url).send(&orders[0][..])?.into_body().read_to_vec().map(drop)?))
    };
    let figures =
        [syncs(&broker, &over_http)?, syncs(&broker, &|| broker.connect()?.produce("events", &single, each, 1))?];
    let feature = format!("{CLIENTS} clients of HTTP with {each} single records each");
    bench.add(&Comparison { feature: &feature, floor: "Kafka's protocol", aim: 1.5 }, figures, "syncs", 0);
    Ok(())
}

fn syncs(broker: &Broker, client: &(dyn Fn() -> Result<()> + Sync)) -> Result<f64> {
    let before = broker.counter("klamm_disk_syncs_total")?;
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..CLIENTS).map(|_| scope.spawn(client)));
        threads.into_iter().try_for_each(|thread| thread.join().expect("a client does not panic"))
    })?;
    Ok((broker.counter("klamm_disk_syncs_total")? - before) as f64)
}

fn orders(items: usize, count: usize) -> Vec<Vec<u8>> {
    let order = |id: usize| {
        let item =
            |at: usize| json!({"sku": format!("ABC-{}", (id * 31 + at) % 10_000), "count": 1 + at % 5, "price": 19.99});
        let customer = format!("customer-{}", id * 7919 % 10_007);
        json!({"id": 100_000 + id, "email": format!("{customer}@example.com"), "customer": customer, "status": "paid",
            "created": "2027-01-09T12:30:00Z", "total": 59.97, "items": Vec::from_iter((0..items).map(item))})
    };
    (0..count).map(|id| order(id).to_string().into_bytes()).collect()
}

/// Creates a topic with a contract that rejects. Returns a batch that meets it, and the number of its records.
fn prepare(
    broker: &Broker,
    topic: &str,
    (format, schema, checks): (&str, &str, &str),
    orders: &[Vec<u8>],
) -> Result<(Bytes, usize)> {
    broker.register(&format!("{topic}-value"), format, schema)?;
    broker.command(&[
        "topic",
        "create",
        topic,
        &format!("value.validation={checks}"),
        "validation.action=reject",
        "--yes",
    ])?;
    let bad = batch_of(&[b"{}".to_vec()], BATCH_BYTES)?.0;
    check("a bad record is refused", broker.connect()?.produce(topic, &bad, 1, 1).is_err(), true)?;
    if format == "JSON" {
        return batch_of(orders, BATCH_BYTES);
    }
    std::fs::write(broker.file("orders.jsonl"), orders.join(&b'\n'))?;
    broker.command(&["produce", topic, "--schema", "--lines", "orders.jsonl"])?;
    let partition = FetchPartition::default().with_partition_max_bytes(1 << 20);
    let topics = vec![FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition])];
    let mut fetched = broker.connect()?.call(&FetchRequest::default().with_topics(topics), 11)?;
    let mut stored = fetched.responses[0].partitions[0].records.take().ok_or("no records")?;
    let records = RecordBatchDecoder::decode(&mut stored)?.records;
    batch_of(&Vec::from_iter(records.into_iter().filter_map(|record| Some(record.value?.to_vec()))), BATCH_BYTES)
}

/// With as many of the values as fit, and their number.
fn batch_of(values: &[Vec<u8>], bytes_max: usize) -> Result<(Bytes, usize)> {
    let timestamp = i64::try_from(std::time::UNIX_EPOCH.elapsed()?.as_millis())?;
    let record = |(offset, value): (i32, &Vec<u8>)| Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: kafka_protocol::records::TimestampType::Creation,
        offset: offset.into(),
        // The encoder keeps records in one batch only if these rise with their offsets.
        sequence: offset - 1,
        timestamp,
        key: None,
        value: Some(Bytes::copy_from_slice(value)),
        headers: Default::default(),
    };
    let count = values.len().min(bytes_max / (values[0].len() + 12));
    let (records, mut batch) = (Vec::from_iter((0..).zip(&values[..count]).map(record)), BytesMut::new());
    RecordBatchEncoder::encode(
        &mut batch,
        &records,
        &RecordEncodeOptions { version: 2, compression: Compression::None },
    )?;
    Ok((batch.freeze(), count))
}

/// The time for the least that any check of JSON must do.
fn skip(orders: &[Vec<u8>], times: usize) -> Result<Duration> {
    let began = Instant::now();
    for order in std::iter::repeat_n(orders, times).flatten() {
        serde_json::from_slice::<IgnoredAny>(black_box(order))?;
    }
    Ok(began.elapsed())
}

/// Of single records, one each millisecond, while a producer writes to `busy` as fast as it can.
fn p99_beside(broker: &Broker, busy: &str, batch: &Bytes) -> Result<Duration> {
    let (single, has_ended) = (batch_of(&[b"1".to_vec()], BATCH_BYTES)?.0, AtomicBool::new(false));
    let saturate = || {
        let mut client = broker.connect()?;
        (0..2000)
            .take_while(|_| !has_ended.load(Ordering::Relaxed))
            .try_for_each(|_| client.produce(busy, batch, 100, DEPTH))
    };
    let probe = || {
        let mut client = broker.connect()?;
        let time = |_| {
            std::thread::sleep(Duration::from_millis(1));
            let began = Instant::now();
            client.produce("quiet", &single, 1, 1).map(|()| began.elapsed())
        };
        (0..1000).map(time).collect::<Result<Vec<_>>>()
    };
    let mut times = std::thread::scope(|scope| {
        let load = scope.spawn(saturate);
        let times = probe();
        has_ended.store(true, Ordering::Relaxed);
        load.join().expect("a client does not panic").and(times)
    })?;
    broker.command(&["topic", "trim", busy, "--before", "end", "--yes"])?;
    times.sort_unstable();
    Ok(times[times.len() * 99 / 100])
}
