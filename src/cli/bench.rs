//! `klamm bench`: measures the throughput and latency of a cluster from the perspective of a client.
//!
//! Invariants:
//! * a topic that the benchmark created is deleted at the end;
//! * with `--rate`, latency is measured from the time at which a request was due, so pauses of the broker count fully (no coordinated
//!   omission);
//! * a batch is built once and sent repeatedly, so that the benchmark measures the cluster and not the client.

use super::connection::offline::{Offline, partitions_of};
use super::input::position;
use super::output::{Table, cells};
use super::topic::create::{NewTopic, create, deletion_request};
use super::{ClusterCommand, Failure, report_retries, report_wait, usage, with_cluster};
use crate::client::{
    Cluster, Connection, Destination, Error, IfMissing, Message, OffsetSpec, Partition, Producer, Reader, Sent, check,
    topic_name,
};
use crate::record::BatchBuilder;
use crate::types::{Offset, TimestampMs, parse_duration};
use bytes::Bytes;
use clap::{Args, Subcommand};
use futures_util::future::select_all;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use std::collections::{HashMap, VecDeque};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use tokio::time::{sleep_until, timeout_at};

const TIMEOUT_MS: i32 = 30_000;
const LEFT_OUT: &str = "measuring only the other partitions";

/// The subcommands of `klamm bench`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// Measure writes at full speed or at a fixed rate.
    #[command(
        after_help = "Examples:\n  klamm bench produce\n  klamm bench produce orders --size 100 --rate 10000 --time 2s"
    )]
    Produce(Produce),
    /// Measure reading a topic from start to end.
    Consume {
        /// Topic to read.
        topic: String,
    },
    /// Measure the time from writing a record to reading it, one record at a time.
    E2e {
        /// Topic to use [default: a temporary topic]
        topic: Option<String>,
        /// Send this many records.
        #[arg(short = 'n', long, default_value_t = 1000)]
        count: usize,
        /// Set the size of each record's value.
        #[arg(long, value_name = "BYTES", default_value_t = 100)]
        size: usize,
    },
}

#[derive(Args, Clone, Debug)]
pub(super) struct Produce {
    /// Topic to write to [default: a temporary topic]
    topic: Option<String>,
    /// Run for this long.
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_duration)]
    time: Duration,
    /// Set the size of each record's value.
    #[arg(long, value_name = "BYTES", default_value_t = 1000)]
    size: usize,
    /// Set the approximate size of a batch, which has at least one record.
    #[arg(long, value_name = "BYTES", default_value_t = 64 << 10)]
    batch: usize,
    /// Limit the rate to this many records per second. A batch then has at most those of 0.1 s.
    #[arg(long, value_name = "RECORDS")]
    rate: Option<f64>,
    /// Set the number of partitions of the temporary topic.
    #[arg(short, long, value_name = "COUNT", default_value_t = 1)]
    partitions: i32,
    /// Send up to this many requests to each broker before waiting for a response.
    #[arg(long, value_name = "COUNT", default_value_t = 5)]
    in_flight: usize,
    /// Wait for all in-sync replicas and, where it applies, the disk; or only for the leader [default: all]
    #[arg(long, value_parser = ["all", "-1", "1"], allow_negative_numbers = true)]
    acks: Option<String>,
}

pub(super) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    with_cluster(&arguments.connection, async |cluster| match &arguments.command {
        Command::Produce(produce) => {
            let topic = BenchTopic::new(cluster, produce.topic.as_deref(), produce.partitions).await?;
            let results = write_all(cluster, &topic.name, produce).await;
            topic.delete(cluster).await?;
            let (table, code) = results?;
            output.print(&table).map(|()| code)
        }
        Command::Consume { topic } => {
            let (table, code) = read_all(cluster, topic).await?;
            output.print(&table).map(|()| code)
        }
        Command::E2e { topic, count, size } => {
            let topic = BenchTopic::new(cluster, topic.as_deref(), 1).await?;
            let results = end_to_end(cluster, &topic.name, *count, *size).await;
            topic.delete(cluster).await?;
            output.print(&results?).map(|()| ExitCode::SUCCESS)
        }
    })
}

/// The partitions of a topic that have a leader, at least one, and the exit code for a result without the others.
async fn usable_partitions(cluster: &mut Cluster, topic: &str) -> Result<(Vec<Partition>, ExitCode), Failure> {
    let all = partitions_of(cluster, topic).await?;
    let offline = Offline::among(cluster, &all).await?;
    let usable = offline.others(&all);
    if usable.is_empty() {
        return Err(Error::no_leader(topic, 0).into());
    }
    offline.report(LEFT_OUT);
    Ok((usable, offline.exit_code()))
}

/// The topic of a benchmark.
struct BenchTopic {
    name: String,
    is_temporary: bool,
}

impl BenchTopic {
    /// Uses the topic `name`, or creates a temporary one.
    async fn new(cluster: &mut Cluster, name: Option<&str>, partitions: i32) -> Result<BenchTopic, Failure> {
        if let Some(name) = name {
            return Ok(BenchTopic { name: name.to_owned(), is_temporary: false });
        }
        let name = format!("klamm-bench-{}", uuid::Uuid::new_v4().simple());
        create(cluster, &NewTopic { name: &name, partitions: Some(partitions), replicas: None, configs: &[] }).await?;
        Ok(BenchTopic { name, is_temporary: true })
    }

    /// Deletes the topic if it is temporary.
    async fn delete(self, cluster: &mut Cluster) -> Result<(), Failure> {
        if self.is_temporary {
            cluster.ask(Destination::Controller, |version| deletion_request([self.name.as_str()], version)).await?;
        }
        Ok(())
    }
}

/// Pseudorandom letters, which compress about as well as text.
fn payload(size: usize) -> Vec<u8> {
    let mut state = 0x2545_f491_4f6c_dd1d_u64;
    let mut letter = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        b"etaoin shrdlucmfw"[(state >> 32) as usize % 17]
    };
    (0..size).map(|_| letter()).collect()
}

/// The requests in flight to one broker, each with the time from which its latency counts.
struct Pipeline {
    connection: Connection,
    sent: VecDeque<(Sent<ProduceRequest>, Instant)>,
}

async fn write_all(cluster: &mut Cluster, topic: &str, arguments: &Produce) -> Result<(Table, ExitCode), Failure> {
    if arguments.rate.is_some_and(|rate| rate.is_nan() || rate <= 0.0) || arguments.in_flight == 0 {
        return Err(usage("--rate and --in-flight must be greater than zero"));
    }
    let value = payload(arguments.size);
    let mut batch = BatchBuilder::new(Offset::ZERO).compression(cluster.settings().compression);
    let mut count = 0_u64;
    // At a low rate, one full batch would take longer than the whole run.
    let count_max = arguments.rate.map_or(u64::MAX, |rate| (rate / 10.0) as u64);
    while count == 0 || count < count_max && batch.records_bytes() + arguments.size < arguments.batch {
        batch.append(TimestampMs(position::now()), None, Some(&value), &[]);
        count += 1;
    }
    let batch = batch.build();
    cluster.existing_topic(topic, IfMissing::Create).await?;
    let (partitions, code) = usable_partitions(cluster, topic).await?;
    let found = cluster.admin().leaders(partitions.iter()).await?;
    let with_leader = |partition: &Partition| match found.get(partition) {
        Some(leader @ 0..) => Ok((partition.1, *leader)),
        Some(_) | None => Err(Error::no_leader(topic, partition.1)),
    };
    let leaders: Vec<(i32, i32)> = partitions.iter().map(with_leader).collect::<Result<_, _>>()?;
    let mut pipelines: HashMap<i32, Pipeline> = HashMap::new();
    for (_, leader) in &leaders {
        if !pipelines.contains_key(leader) {
            let connection = cluster.take_connection(*leader).await?;
            pipelines.insert(*leader, Pipeline { connection, sent: VecDeque::new() });
        }
    }
    // Without responses, there would be nothing to measure.
    let is_all = arguments.acks.as_ref().map_or(cluster.settings().acks == -1, |acks| acks != "1");
    let acks = if is_all { -1 } else { 1 };
    let interval = arguments.rate.map(|rate| Duration::from_secs_f64(count as f64 / rate));
    let began = Instant::now();
    let mut latencies = Vec::new();
    let mut due = Instant::now();
    for (index, leader) in leaders.iter().cycle() {
        if began.elapsed() >= arguments.time {
            break;
        }
        if let Some(interval) = interval {
            // Receive responses as soon as they arrive, not only when the next request is due.
            while let Some(leader) = next_response(&mut pipelines, due).await {
                latencies.push(receive(pipelines.get_mut(&leader).expect("the leader responded"), topic).await?);
            }
            due += interval;
        }
        let pipeline = pipelines.get_mut(leader).expect("each leader has a pipeline");
        if pipeline.sent.len() >= arguments.in_flight {
            latencies.push(receive(pipeline, topic).await?);
        }
        let from = if interval.is_some() { due - interval.unwrap_or_default() } else { Instant::now() };
        let sent = pipeline.connection.send(|_| request(topic, *index, &batch, acks)).await?;
        pipeline.sent.push_back((sent, from));
    }
    for pipeline in pipelines.values_mut() {
        while !pipeline.sent.is_empty() {
            latencies.push(receive(pipeline, topic).await?);
        }
    }
    Ok((summary(count * latencies.len() as u64, arguments.size as u64, began.elapsed(), &mut latencies), code))
}

/// The first broker whose response arrives before the deadline.
async fn next_response(pipelines: &mut HashMap<i32, Pipeline>, deadline: Instant) -> Option<i32> {
    let waiting = pipelines.iter_mut().filter(|(_, pipeline)| !pipeline.sent.is_empty()).map(|(leader, pipeline)| {
        Box::pin(async {
            pipeline.connection.wait_for_response().await;
            *leader
        })
    });
    let waiting: Vec<_> = waiting.collect();
    if waiting.is_empty() {
        sleep_until(deadline.into()).await;
        return None;
    }
    timeout_at(deadline.into(), select_all(waiting)).await.ok().map(|(leader, ..)| leader)
}

fn request(topic: &str, index: i32, batch: &Bytes, acks: i16) -> ProduceRequest {
    let data = PartitionProduceData::default().with_index(index).with_records(Some(batch.clone()));
    let data = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(vec![data]);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(TIMEOUT_MS).with_topic_data(vec![data])
}

/// Receives the oldest outstanding response, and returns its latency.
async fn receive(pipeline: &mut Pipeline, topic: &str) -> Result<Duration, Failure> {
    let (sent, from) = pipeline.sent.pop_front().expect("a request is in flight");
    let response = pipeline.connection.receive(sent).await?;
    for partition in response.responses.into_iter().flat_map(|topic| topic.partition_responses) {
        check(partition.error_code, partition.error_message.as_deref(), format!("{topic}-{}", partition.index))?;
    }
    Ok(from.elapsed())
}

fn summary(records: u64, size: u64, time: Duration, latencies: &mut [Duration]) -> Table {
    latencies.sort_unstable();
    let at = |share: f64| {
        let position = (latencies.len().saturating_sub(1) as f64 * share).round() as usize;
        latencies.get(position).map(|latency| (latency.as_secs_f64() * 1e6).round() / 1e3)
    };
    let seconds = time.as_secs_f64();
    let rate = |count: f64| (count / seconds * 10.0).round() / 10.0;
    let mut table = Table::new(&[
        "records",
        "seconds",
        "records per second",
        "mb per second",
        "p50 ms",
        "p99 ms",
        "p999 ms",
        "max ms",
    ]);
    table.row(cells![
        records,
        (seconds * 1000.0).round() / 1000.0,
        rate(records as f64).round() as u64,
        rate((records * size) as f64 / 1e6),
        at(0.5),
        at(0.99),
        at(0.999),
        at(1.0)
    ]);
    table
}

async fn read_all(cluster: &mut Cluster, topic: &str) -> Result<(Table, ExitCode), Failure> {
    let (partitions, code) = usable_partitions(cluster, topic).await?;
    let (starts, mut ends) = position::starts_and_ends(cluster, &partitions, cluster.settings().isolation).await?;
    ends.retain(|partition, end| starts[partition] < *end);
    let began = Instant::now();
    let mut records = 0_u64;
    let mut bytes = 0_u64;
    if !ends.is_empty() {
        let mut reader = Reader::new(cluster, starts.into_iter().filter(|(p, _)| ends.contains_key(p)).collect())
            .await?
            .on_wait(report_wait);
        while !ends.is_empty() {
            let chunk = reader.next().await?;
            chunk.each(|_, _, record| {
                records += 1;
                bytes += record.key.map_or(0, <[u8]>::len) as u64 + record.value.map_or(0, <[u8]>::len) as u64;
                ControlFlow::Continue(())
            })?;
            ends.retain(|partition, end| *partition != chunk.partition || chunk.next_offset < *end);
        }
    }
    let seconds = began.elapsed().as_secs_f64();
    let mut table = Table::new(&["records", "seconds", "records per second", "mb per second"]);
    let round = |value: f64| (value * 1000.0).round() / 1000.0;
    table.row(cells![
        records,
        round(seconds),
        (records as f64 / seconds).round() as u64,
        round(bytes as f64 / 1e6 / seconds)
    ]);
    Ok((table, code))
}

async fn end_to_end(cluster: &mut Cluster, topic: &str, count: usize, size: usize) -> Result<Table, Failure> {
    let mut producer = Producer::new(cluster, topic).await?.on_wait(report_retries);
    // One partition is enough, so the result is complete without the others.
    let partition = usable_partitions(cluster, topic).await?.0.swap_remove(0);
    let end = cluster.offsets([(partition.clone(), OffsetSpec::End)], cluster.settings().isolation).await?;
    let mut reader = Reader::new(cluster, end.clone()).await?;
    let value = payload(size);
    let mut position = end[&partition];
    let mut latencies = Vec::with_capacity(count);
    let began = Instant::now();
    for _ in 0..count {
        let from = Instant::now();
        let message = Message {
            value: Some(&value),
            timestamp: position::now(),
            partition: Some(partition.1),
            ..Message::default()
        };
        producer.write(&message).await?;
        producer.flush().await?;
        while position < end[&partition] + producer.sent() as i64 {
            position = reader.next().await?.next_offset;
        }
        latencies.push(from.elapsed());
    }
    Ok(summary(count as u64, size as u64, began.elapsed(), &mut latencies))
}
