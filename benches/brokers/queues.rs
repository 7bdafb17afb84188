//! Share groups: throughput, latency, memory, and Klamm's delayed records.
//!
//! Consumers accept all records with their next fetch. Every row checks that each record is delivered once.

use crate::Result;
use crate::admin::{Admin, decode, frame};
use crate::frames::{ProduceFrame, produce_answer};
use crate::link::{self, Link};
use crate::peer::Peer;
use crate::process::new_directory;
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::{Ratio, Value};
use crate::report::Compared::{Best, Median};
use crate::report::Figure;
use crate::rows::{Bench, Row, cost, figure, latency, row};
use crate::share_session::{ACCEPT, Acquired, ShareSession, VERSION, acquired, settings_request, start_request};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, ShareFetchResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use klamm::internal::record::BatchBuilder;
use klamm::internal::types::{Offset, TimestampMs};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use uuid::Uuid;

const BATCH_RECORDS: usize = 100;
const RECORD_BYTES: usize = 100;
const DRAINED_RECORDS: usize = 1_600_000;
/// The default of Java's `max.poll.records`.
const FETCH_RECORDS: i32 = 500;
/// The default of Java's `fetch.max.bytes`.
const FETCH_BYTES: i32 = 50 << 20;
const WAIT_MS: i32 = 500;
const TIME_MAX: Duration = Duration::from_secs(120);
const DELIVER_AT: &str = "deliver-at";
const LONG_LOCKS: (&str, &str) = ("share.record.lock.duration.ms", "60000");

const DRAINED: &[Figure] =
    &[figure("records", "1000/s", Higher, Best, &[]), cost("CPU ns/record", &[Ratio("kafka", 0.25)])];

pub const ROWS: &[Row] = &[
    row("share-1x1", "share group, 1 consumer, 1 partition", DRAINED, |b, p| drain(b, p, (1, 1), FETCH_BYTES)),
    row("share-16x1", "share group, 16 consumers, 1 partition", DRAINED, |b, p| drain(b, p, (16, 1), FETCH_BYTES)),
    row("share-200x1", "share group, 200 consumers, 1 partition", DRAINED, |b, p| drain(b, p, (200, 1), FETCH_BYTES)),
    row("share-1x16", "share group, 1 consumer, 16 partitions", DRAINED, |b, p| drain(b, p, (1, 16), FETCH_BYTES)),
    row("share-16x16", "share group, 16 consumers, 16 partitions", DRAINED, |b, p| drain(b, p, (16, 16), FETCH_BYTES)),
    row("share-200x16", "share group, 200 consumers, 16 partitions", DRAINED, |b, p| {
        drain(b, p, (200, 16), FETCH_BYTES)
    }),
    row("share-small", "share group, 1 consumer, 1 partition, fetches of 64 KiB", DRAINED, |b, p| {
        drain(b, p, (1, 1), 64 << 10)
    }),
    row(
        "share-latency",
        "share group, from produce to delivery",
        &[latency("p50", &[]), latency("p99", &[])],
        deliver_singly,
    ),
    row(
        "share-in-flight",
        "share group, a million records in flight",
        &[figure("more memory", "MB", Lower, Median, &[]), latency("fetch", &[])],
        hold_a_million,
    ),
    row(
        "delay-on-time",
        "10,000 delayed records a second",
        &[
            figure("late, p99", "ms", Lower, Median, &[]),
            figure("late, most", "ms", Lower, Median, &[Value(50.0)]),
            cost("CPU µs/record", &[]),
        ],
        deliver_delayed,
    ),
    Row {
        is_repeated: false,
        ..row(
            "delay-10m",
            "ten million delayed records",
            &[
                figure("memory", "MB", Lower, Median, &[]),
                figure("at rest", "CPU ms/s", Lower, Median, &[]),
                figure("start to the first delivery", "s", Lower, Median, &[]),
            ],
            delay_ten_million,
        )
    },
];

/// A share consumer with a fetch in flight.
struct Consumer {
    link: Link,
    session: ShareSession,
    bytes_max: i32,
}

impl Consumer {
    /// Connects a member of the group that has the topic's name.
    fn connect(peer: &Peer, (topic, id): (&str, Uuid), partitions: impl IntoIterator<Item = i32>) -> Result<Consumer> {
        Ok(Consumer {
            link: peer.connect()?,
            session: ShareSession::new(topic, id, partitions),
            bytes_max: FETCH_BYTES,
        })
    }

    /// Accepts records, and asks for more.
    fn send(&mut self, accepted: &[Acquired], records: i32) -> Result<()> {
        accepted.iter().for_each(|range| self.session.acknowledge(*range, ACCEPT));
        self.link.send(&frame(&self.session.fetch(records, WAIT_MS).with_max_bytes(self.bytes_max), VERSION)?)
    }

    /// The records of the response, if it has arrived. None of them may have been delivered before.
    fn try_receive(&mut self) -> Result<Option<Vec<Acquired>>> {
        self.link.fill()?;
        let Some(answer) = self.link.next_frame() else { return Ok(None) };
        let response: ShareFetchResponse = decode(self.link.bytes(answer), VERSION)?;
        let ranges = acquired(&response).map_err(|code| format!("ShareFetch failed with error code {code}"))?;
        if ranges.iter().any(|range| range.deliveries != 1) {
            Err("records were delivered twice".into())
        } else {
            Ok(Some(ranges))
        }
    }

    fn receive(&mut self) -> Result<Vec<Acquired>> {
        loop {
            if let Some(ranges) = self.try_receive()? {
                return Ok(ranges);
            }
            link::wait_for_answers(std::iter::once(&self.link), &mut Vec::new())?;
        }
    }

    /// Fetches until it gets records.
    fn next(&mut self, mut accepted: &[Acquired], records: i32) -> Result<Vec<Acquired>> {
        let deadline = Instant::now() + TIME_MAX;
        while Instant::now() < deadline {
            self.send(std::mem::take(&mut accepted), records)?;
            let ranges = self.receive()?;
            if !ranges.is_empty() {
                return Ok(ranges);
            }
        }
        Err("no record arrived".into())
    }
}

fn count(ranges: &[Acquired]) -> usize {
    ranges.iter().map(|range| (range.last - range.first + 1) as usize).sum()
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// Creates a group with the topic's name that reads it from the start. Returns the topic's id.
fn create_group(peer: &Peer, topic: &str, partitions: usize, settings: &[(&str, &str)]) -> Result<Uuid> {
    let (mut admin, name) = (Admin::connect(peer.address)?, StrBytes::from_string(topic.into()));
    let configured = admin.call(&settings_request(topic, settings), 1)?.responses.remove(0);
    if configured.error_code != 0 {
        return Err(configured.error_message.unwrap_or_default().to_string().into());
    }
    let deadline = Instant::now() + TIME_MAX;
    while Instant::now() < deadline {
        admin.call(&FindCoordinatorRequest::default().with_coordinator_keys(vec![name.clone()]), 4)?;
        let started = admin.call(&start_request(topic, topic, partitions as i32), 0)?;
        if started.error_code == 0
            && started.responses.iter().flat_map(|topic| &topic.partitions).all(|one| one.error_code == 0)
        {
            let wanted = MetadataRequestTopic::default().with_name(Some(TopicName(name)));
            return Ok(admin.call(&MetadataRequest::default().with_topics(Some(vec![wanted])), 12)?.topics[0].topic_id);
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Err("the group got no start offsets".into())
}

/// Produces one batch of records with these delivery times.
fn produce(
    link: &mut Link,
    topic: &str,
    partition: usize,
    times: impl ExactSizeIterator<Item = Option<i64>>,
) -> Result<()> {
    let (mut batch, records, now) = (BatchBuilder::new(Offset(0)), times.len(), TimestampMs(now_ms()));
    for time in times.map(|time| time.map(|time| time.to_string())) {
        let headers: Vec<_> = time.iter().map(|time| (DELIVER_AT, Some(time.as_bytes()))).collect();
        batch.append(now, None, Some(&[b'x'; RECORD_BYTES]), &headers);
    }
    link.send(ProduceFrame::of_batch(topic, &batch.build(), records).patch(0, partition as i32, None))?;
    loop {
        link::wait_for_answers(std::iter::once(&*link), &mut Vec::new())?;
        link.fill()?;
        if let Some(answer) = link.next_frame() {
            return produce_answer(link.bytes(answer)).map(drop);
        }
    }
}

/// Distributes records without delays over the partitions.
fn fill(peer: &Peer, topic: &str, partitions: usize, records: usize) -> Result<()> {
    let mut link = peer.connect()?;
    (0..records / BATCH_RECORDS)
        .try_for_each(|at| produce(&mut link, topic, at % partitions, std::iter::repeat_n(None, BATCH_RECORDS)))
}

/// Consumers that share the partitions as a coordinator would assign them, and accept all records of a topic.
fn drain(bench: &mut Bench, peer: &Peer, (members, partitions): (usize, usize), bytes_max: i32) -> Result<Vec<f64>> {
    bench.with_topic(peer, (DRAINED_RECORDS * RECORD_BYTES) as u64, partitions, &[], |topic| {
        fill(peer, topic, partitions, DRAINED_RECORDS)?;
        let id = create_group(peer, topic, partitions, &[LONG_LOCKS])?;
        let assigned = |member: usize| (member % partitions..partitions).step_by(members).map(|index| index as i32);
        let mut consumers = (0..members)
            .map(|member| Ok(Consumer { bytes_max, ..Consumer::connect(peer, (topic, id), assigned(member))? }))
            .collect::<Result<Vec<_>>>()?;
        let (begun, processor_time, mut delivered, mut ready) = (Instant::now(), peer.processor_time()?, 0, Vec::new());
        consumers.iter_mut().try_for_each(|consumer| consumer.send(&[], FETCH_RECORDS))?;
        while delivered < DRAINED_RECORDS && begun.elapsed() < TIME_MAX {
            link::wait_for_answers(consumers.iter().map(|consumer| &consumer.link), &mut ready)?;
            for at in &ready {
                let Some(ranges) = consumers[*at].try_receive()? else { continue };
                delivered += count(&ranges);
                consumers[*at].send(&ranges, FETCH_RECORDS)?;
            }
        }
        let (time, processor_time) = (begun.elapsed(), peer.processor_time()? - processor_time);
        if delivered != DRAINED_RECORDS {
            return Err(format!("{delivered} of {DRAINED_RECORDS} records were delivered").into());
        }
        Ok(vec![delivered as f64 / time.as_secs_f64() / 1e3, processor_time.as_secs_f64() * 1e9 / delivered as f64])
    })
}

/// The value that this share of the values does not exceed.
fn quantile(values: &mut [f64], share: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    values[((values.len() - 1) as f64 * share) as usize]
}

/// Single records for a consumer that waits, with a pause after each.
fn deliver_singly(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    bench.with_topic(peer, 0, 1, &[], |topic| {
        let id = create_group(peer, topic, 1, &[LONG_LOCKS])?;
        let (mut producer, mut consumer) = (peer.connect()?, Consumer::connect(peer, (topic, id), [0])?);
        produce(&mut producer, topic, 0, [None].into_iter())?;
        let (mut held, mut times) = (consumer.next(&[], FETCH_RECORDS)?, Vec::new());
        for _ in 0..1000 {
            consumer.send(&held, FETCH_RECORDS)?;
            std::thread::sleep(Duration::from_millis(2));
            let since = Instant::now();
            produce(&mut producer, topic, 0, [None].into_iter())?;
            held = consumer.receive()?;
            if held.is_empty() {
                held = consumer.next(&[], FETCH_RECORDS)?;
            }
            times.push(since.elapsed().as_secs_f64() * 1e6);
        }
        Ok(vec![quantile(&mut times, 0.5), quantile(&mut times, 0.99)])
    })
}

/// A consumer that accepts nothing. It starts with large fetches, so that a slow broker is done before the locks expire. The figure is the
/// median of the ordinary fetches at the end.
fn hold_a_million(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    const RECORDS: usize = 1_000_000;
    const PARTITIONS: usize = 250;
    bench.with_topic(peer, (RECORDS * RECORD_BYTES) as u64, PARTITIONS, &[], |topic| {
        fill(peer, topic, PARTITIONS, RECORDS)?;
        let id = create_group(peer, topic, PARTITIONS, &[LONG_LOCKS, ("share.partition.max.record.locks", "4000")])?;
        let (mut consumer, before) =
            (Consumer::connect(peer, (topic, id), 0..PARTITIONS as i32)?, peer.memory()?.anonymous);
        let (mut held, mut times) = (0, Vec::new());
        while held < RECORDS {
            let (since, is_measured) = (Instant::now(), held >= RECORDS / 20 * 19);
            held += count(&consumer.next(&[], if is_measured { FETCH_RECORDS } else { 10_000 })?);
            times.extend(is_measured.then(|| since.elapsed().as_secs_f64() * 1e6));
        }
        Ok(vec![peer.memory()?.anonymous.saturating_sub(before) as f64 / 1e6, quantile(&mut times, 0.5)])
    })
}

/// Records whose times are spread over five seconds, in another order than their offsets.
fn deliver_delayed(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    const RECORDS: usize = 50_000;
    bench.with_topic(peer, (RECORDS * RECORD_BYTES) as u64, 1, &[], |topic| {
        let id = create_group(peer, topic, 1, &[("share.delivery.time.header", DELIVER_AT)])?;
        let (mut producer, first) = (peer.connect()?, now_ms() + 1000);
        let due = |offset: i64| first + offset * 7919 % RECORDS as i64 / 10;
        for from in (0..RECORDS).step_by(BATCH_RECORDS) {
            produce(&mut producer, topic, 0, (from..from + BATCH_RECORDS).map(|offset| Some(due(offset as i64))))?;
        }
        let (mut consumer, processor_time) = (Consumer::connect(peer, (topic, id), [0])?, peer.processor_time()?);
        let (mut held, mut late) = (Vec::new(), Vec::new());
        while late.len() < RECORDS {
            held = consumer.next(&held, FETCH_RECORDS)?;
            let now = now_ms();
            late.extend(
                held.iter().flat_map(|range| range.first..=range.last).map(|offset| (now - due(offset)) as f64),
            );
        }
        let micros = (peer.processor_time()? - processor_time).as_secs_f64() * 1e6 / RECORDS as f64;
        if quantile(&mut late, 0.0) < 0.0 {
            return Err("a record was delivered before its time".into());
        }
        Ok(vec![quantile(&mut late, 0.99), quantile(&mut late, 1.0), micros])
    })
}

/// One partition with records that are due in an hour, each at another time, and a last one without a delay.
fn delay_ten_million(bench: &mut Bench, peer: &Peer) -> Result<Vec<f64>> {
    const TOPIC: &str = "delayed";
    const RECORDS: usize = 9_999_000;
    const REST: Duration = Duration::from_secs(5);
    let (_directory, data) = new_directory(bench)?;
    let mut broker = Peer::start(peer.recipe(), &data)?;
    Admin::connect(broker.address)?.create_topic(TOPIC, 1, &[])?;
    let id = create_group(&broker, TOPIC, 1, &[("share.delivery.time.header", DELIVER_AT)])?;
    let (mut producer, first) = (broker.connect()?, now_ms() + 3_600_000);
    for from in (0..RECORDS).step_by(1000) {
        produce(
            &mut producer,
            TOPIC,
            0,
            (from..from + 1000).map(|offset| Some(first + (offset * 7919 % RECORDS) as i64)),
        )?;
    }
    produce(&mut producer, TOPIC, 0, [None].into_iter())?;
    broker.stop()?;
    let begun = Instant::now();
    let broker = Peer::start(peer.recipe(), &data)?;
    let mut consumer = Consumer::connect(&broker, (TOPIC, id), [0])?;
    let mut held = consumer.next(&[], FETCH_RECORDS)?;
    let (start, processor_time, rest_begun) = (begun.elapsed(), broker.processor_time()?, Instant::now());
    let mut delivered = count(&held);
    while rest_begun.elapsed() < REST {
        consumer.send(&held, FETCH_RECORDS)?;
        held = consumer.receive()?;
        delivered += count(&held);
    }
    if delivered != 1 {
        return Err(format!("{delivered} records were delivered instead of one").into());
    }
    let at_rest = (broker.processor_time()? - processor_time).as_secs_f64() * 1e3 / rest_begun.elapsed().as_secs_f64();
    Ok(vec![broker.memory()?.anonymous as f64 / 1e6, at_rest, start.as_secs_f64()])
}
