//! Apache Kafka's clients: its performance tools, and a consumer with an assigned partition.
//!
//! On few cores, the client uses most of the machine. The target is therefore a share of what the machine allows: all cores, divided by the
//! CPU time per record of the client and of the minimal server. A client's CPU time includes the start of its Java virtual machine.
//! Producers are not idempotent, because the minimal server does not issue producer IDs.

use crate::Result;
use crate::admin::Admin;
use crate::peer::Peer;
use crate::produce::{self, Load};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::{Ratio, ShareOfMachine};
use crate::report::Compared::{Best, Median};
use crate::report::{Bound, Figure};
use crate::rows::{Bench, Row, figure, row};
use crate::wire::BATCH_64K;
use std::process::Command;
use std::time::Duration;

pub const RECORDS: u64 = 1_000_000;
const RECORD_BYTES: u64 = 1000;
/// The data produced for a consumer. It includes the load's warm-up, but possibly not its last requests.
const BYTES: u64 = RECORDS * RECORD_BYTES / 10 * 12;
const CONSUMER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/brokers/AssigningConsumer.java");

pub const ROWS: &[Row] = &[
    with_tools(
        "perf-producer",
        "kafka-producer-perf-test, 1,000-byte records, acks=all, not idempotent",
        &figures(&[]),
        |b, p| produce_by_tool(b, p, 16_384),
    ),
    with_tools(
        "perf-producer-64k",
        "kafka-producer-perf-test, 1,000-byte records, acks=all, batch.size=65536",
        &figures(&[]),
        |b, p| produce_by_tool(b, p, 65_536),
    ),
    with_tools(
        "perf-consumer",
        "a Java consumer with an assigned partition, 1,000-byte records",
        &figures(&[Ratio("kafka", 0.25)]),
        |b, p| consume(b, p, assigning_consumer, |line| between(line, " records, ", " records/s,")),
    ),
    with_tools(
        "perf-group-consumer",
        "kafka-consumer-perf-test, in a group, 1,000-byte records",
        &figures(&[Ratio("kafka", 0.25)]),
        // The last column is the rate without the initial rebalance.
        |b, p| consume(b, p, consumer_performance, |line| Some(line.rsplit_once(", ")?.1)),
    ),
];

pub const fn with_tools(
    key: &'static str,
    title: &'static str,
    figures: &'static [Figure],
    measure: fn(&mut Bench, &Peer) -> Result<Vec<f64>>,
) -> Row {
    Row { needs_tools: true, ..row(key, title, figures, measure) }
}

/// 1 µs per record of 1,000 bytes equals 1 s per GB.
const fn figures(broker: &'static [Bound]) -> [Figure; 3] {
    [
        figure("records", "per s", Higher, Median, &[ShareOfMachine { share: 0.9, client: 1, broker: 2 }]),
        figure("client CPU", "µs/record", Lower, Best, &[]),
        figure("broker CPU", "µs/record (CPU-s/GB)", Lower, Best, broker),
    ]
}

fn produce_by_tool(bench: &mut Bench, peer: &Peer, batch_bytes: usize) -> Result<Vec<f64>> {
    let settings = [&format!("batch.size={batch_bytes}"), "acks=all", "enable.idempotence=false"];
    let jars = bench.jars()?;
    bench.with_topic(peer, BYTES, 1, &[], |topic| {
        producer_performance(&jars, peer, (topic, 1), (RECORDS, RECORD_BYTES), &settings)
    })
}

/// The records per second of a producer with default settings, which is idempotent and asks for `acks=all`, and the broker's CPU time.
pub fn produce_with_defaults(
    bench: &mut Bench,
    peer: &Peer,
    partitions: usize,
    record_bytes: u64,
    records: u64,
) -> Result<Vec<f64>> {
    let jars = bench.jars()?;
    let figures = bench.with_topic(peer, records * record_bytes / 10 * 12, partitions, &[], |topic| {
        producer_performance(&jars, peer, (topic, partitions), (records, record_bytes), &[])
    })?;
    Ok(vec![figures[0], figures[2]])
}

/// The records per second, and the CPU time of client and broker for each.
pub fn producer_performance(
    jars: &str,
    peer: &Peer,
    (topic, partitions): (&str, usize),
    (records, record_bytes): (u64, u64),
    settings: &[&str],
) -> Result<Vec<f64>> {
    let mut command = Command::new("java");
    command.args(["-cp", jars, "org.apache.kafka.tools.ProducerPerformance", "--topic", topic]);
    command.args(["--num-records", &records.to_string(), "--record-size", &record_bytes.to_string()]);
    command.args(["--throughput", "-1", "--producer-props"]);
    command.arg(format!("bootstrap.servers={}", peer.address)).args(settings);
    let ran = run(peer, command)?;
    let there = Admin::connect(peer.address)?.log_ends(topic, partitions)?;
    match there == records {
        true => ran.figures(records, |line| between(line, &format!("{records} records sent, "), " records/sec")),
        false => Err(format!("{records} records were sent, but the log has {there}").into()),
    }
}

fn between<'a>(line: &'a str, before: &str, behind: &str) -> Option<&'a str> {
    Some(line.split_once(before)?.1.split_once(behind)?.0)
}

fn assigning_consumer(peer: &Peer, topic: &str) -> Vec<String> {
    [CONSUMER, &peer.address.to_string(), topic, &RECORDS.to_string()].map(str::to_owned).to_vec()
}

fn consumer_performance(peer: &Peer, topic: &str) -> Vec<String> {
    let (server, records) = (peer.address.to_string(), RECORDS.to_string());
    let arguments = ["--bootstrap-server", &server, "--topic", topic, "--num-records", &records, "--hide-header"];
    [&["org.apache.kafka.tools.ConsumerPerformance"], &arguments[..]].concat().into_iter().map(str::to_owned).collect()
}

fn consume(
    bench: &mut Bench,
    peer: &Peer,
    client: fn(&Peer, &str) -> Vec<String>,
    rate: fn(&str) -> Option<&str>,
) -> Result<Vec<f64>> {
    let jars = bench.jars()?;
    bench.with_topic(peer, BYTES, 1, &[], |topic| {
        let load = Load { bytes_max: BYTES, time_max: Duration::from_secs(60), ..Load::single(BATCH_64K, 8) };
        produce::run(peer, topic, &load)?;
        let there = Admin::connect(peer.address)?.log_ends(topic, 1)?;
        if there < RECORDS {
            return Err(format!("the log has {there} records instead of {RECORDS}").into());
        }
        let mut command = Command::new("java");
        command.args(["-cp", &jars]).args(client(peer, topic));
        run(peer, command)?.figures(RECORDS, rate)
    })
}

/// A client's output and costs.
struct ClientRun {
    output: String,
    client_time: Duration,
    broker_time: Duration,
}

impl ClientRun {
    /// Takes the rate from the last line that contains one.
    fn figures(&self, records: u64, rate: impl Fn(&str) -> Option<&str>) -> Result<Vec<f64>> {
        let rate = self.output.lines().rev().find_map(rate);
        let rate = rate.ok_or_else(|| format!("the client printed no rate: {}", self.output))?;
        let each = |time: Duration| time.as_secs_f64() * 1e6 / records as f64;
        Ok(vec![rate.parse()?, each(self.client_time), each(self.broker_time)])
    }
}

fn run(peer: &Peer, mut command: Command) -> Result<ClientRun> {
    let (client_time, broker_time) = (children_time()?, peer.processor_time()?);
    let output = command.output()?;
    match output.status.success() {
        true => Ok(ClientRun {
            output: String::from_utf8(output.stdout)?,
            client_time: children_time()? - client_time,
            broker_time: peer.processor_time()? - broker_time,
        }),
        false => Err(format!("{}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim()).into()),
    }
}

/// The CPU time of all children that have ended.
fn children_time() -> Result<Duration> {
    // SAFETY: `rusage` consists of numbers, for which zero is valid.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: `usage` is an rusage that the call may write.
    if unsafe { libc::getrusage(libc::RUSAGE_CHILDREN, &mut usage) } != 0 {
        return Err(std::io::Error::last_os_error().into());
    }
    let time =
        |time: libc::timeval| Duration::from_secs(time.tv_sec as u64) + Duration::from_micros(time.tv_usec as u64);
    Ok(time(usage.ru_utime) + time(usage.ru_stime))
}
