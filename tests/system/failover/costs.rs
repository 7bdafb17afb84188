//! Measures the cost of replication for Klamm and for Apache Kafka. Run by hand:
//!
//! ```sh
//! _JAVA_OPTIONS='-Xmx1g -XX:TieredStopAtLevel=4 -XX:-UseSerialGC' cargo test --release --test system costs -- --ignored --nocapture
//! ```

use std::time::{Duration, Instant};

use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::{BrokerId, CreatePartitionsRequest};
use rustix::process::Signal;

use crate::external::java::Tools;
use crate::failover::ONE_AT_A_TIME;
use crate::failover::cluster::{Cluster, Layout, TIMEOUT, partitions};
use crate::failover::network::address;
use crate::failover::nodes::Program::{self, Kafka, Klamm};
use crate::failover::pauses::{Pause, pause};
use crate::support::batch::Batch;
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, new_name, produce_request};
use crate::support::vitals::{memory, processor_time};
use crate::support::wait_until_within;

const BOTH: [(&str, Program); 2] = [("Klamm", Klamm), ("Apache Kafka", Kafka)];
const BROKERS: [u8; 3] = [1, 2, 3];
/// How often each failure is measured.
const RUNS: usize = 5;
const RECORDS: u64 = 1_000_000;
const RECORD_BYTES: u64 = 1_000;
const PARTITIONS: i32 = 10_000;

/// Starts a cluster, after the downloads that its simulated hosts cannot make.
fn start(layout: &Layout) -> Cluster {
    Tools::gather();
    Cluster::start(layout)
}

fn megabytes(cluster: &Cluster) -> i64 {
    cluster.nodes.iter().map(|node| memory(node.process_id()).anonymous).sum::<i64>() >> 20
}

fn cpu_time(cluster: &Cluster) -> Duration {
    cluster.nodes.iter().map(|node| processor_time(node.process_id())).sum()
}

/// `kafka-producer-perf-test`, `acks=all`.
fn write(topic: &Topic, records: u64) -> String {
    let tools = Tools::gather();
    let servers = format!("bootstrap.servers={}:9092", address(BROKERS[0]));
    let (records, bytes) = (records.to_string(), RECORD_BYTES.to_string());
    let topic = ["--topic", topic.name.as_str(), "--num-records", &records, "--record-size", &bytes];
    let pace = ["--throughput", "-1", "--producer-props", &servers, "acks=all", "batch.size=65536", "linger.ms=5"];
    let mut command = tools.command("org.apache.kafka.tools.ProducerPerformance");
    run(command.args(topic).args(pace), b"", Duration::from_secs(300)).expect_success("kafka-producer-perf-test")
}

#[test]
#[ignore = "prints figures; needs a release build"]
fn costs_of_three_replicas() {
    let _alone = ONE_AT_A_TIME.lock();
    for (brokers, program) in BOTH {
        let cluster = start(&Layout::combined(program));
        println!("{brokers}: started in {:.2} s, with {} MB", cluster.start_time.as_secs_f64(), megabytes(&cluster));
        write(&cluster.topic, RECORDS / 2);
        let before = cpu_time(&cluster);
        let output = write(&cluster.topic, RECORDS);
        let gigabytes = (RECORDS * RECORD_BYTES) as f64 / 1e9;
        println!("{brokers}: {:.2} CPU-s for each GB", (cpu_time(&cluster) - before).as_secs_f64() / gigabytes);
        println!("{brokers}: {} MB afterwards", megabytes(&cluster));
        println!("{}", output.lines().last().unwrap_or_default());
    }
}

/// Restarts a broker after a gigabyte was written without it.
#[test]
#[ignore = "prints figures; needs a release build"]
fn costs_of_a_follower_that_catches_up() {
    let _alone = ONE_AT_A_TIME.lock();
    for (brokers, program) in BOTH {
        let mut cluster = start(&Layout::separate([program; 3]));
        cluster.nodes[1].stop();
        write(&cluster.topic, RECORDS);
        let since = Instant::now();
        cluster.nodes[1].start();
        cluster.wait_until_in_sync();
        let (took, used) = (since.elapsed(), processor_time(cluster.nodes[1].process_id()));
        println!("{brokers}: a GB in {:.1} s, with {:.2} CPU-s", took.as_secs_f64(), used.as_secs_f64());
    }
}

#[test]
#[ignore = "prints figures"]
fn costs_of_a_lost_leader() {
    let _alone = ONE_AT_A_TIME.lock();
    for (brokers, program) in BOTH {
        let mut cluster = start(&Layout::combined(program));
        for (signal, is_active) in [(Signal::KILL, false), (Signal::KILL, true), (Signal::TERM, true)] {
            let pauses = [(); RUNS].map(|()| {
                let active = cluster.active_controller();
                pause(&mut cluster, if is_active { active } else { active % 3 + 1 }, signal)
            });
            let sorted = |time: fn(&Pause) -> Duration| {
                let mut times = pauses.each_ref().map(|pause| time(pause).as_millis());
                times.sort_unstable();
                times
            };
            let (writes, exits) = (sorted(|pause| pause.without_writes), sorted(|pause| pause.until_exit));
            let node = if is_active { "the active controller" } else { "another node" };
            println!("{brokers}: {signal:?} to {node}: no writes for {writes:?} ms, exit after {exits:?} ms");
        }
    }
}

/// Measures a broker that follows 10,000 idle partitions, and how long it takes to catch up after one new record in each.
#[test]
#[ignore = "prints figures; needs a release build"]
fn costs_of_many_followers() {
    let _alone = ONE_AT_A_TIME.lock();
    for (brokers, program) in BOTH {
        let mut cluster = start(&Layout::separate([program; 3]));
        let (leader, follower) = (BROKERS[0], BROKERS[1]);
        let mut client = Client::connect(&format!("{}:9092", address(leader)));
        let mut request = create_request(&new_name(), PARTITIONS, &[]);
        let replicas = [leader, follower].map(|id| BrokerId(id.into()));
        let assignment = |index| {
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(replicas.to_vec())
        };
        let wanted = &mut request.topics[0];
        (wanted.num_partitions, wanted.replication_factor) = (-1, -1);
        // Controllers reject requests that create more than 10,000 records.
        wanted.assignments = (0..PARTITIONS / 2).map(assignment).collect();
        request.timeout_ms = 60_000;
        let created = client.call(&request, 7).topics.remove(0);
        assert_eq!(created.error_code, 0, "{:?}", created.error_message);
        let others = (PARTITIONS / 2..PARTITIONS)
            .map(|_| CreatePartitionsAssignment::default().with_broker_ids(replicas.to_vec()))
            .collect();
        let more = CreatePartitionsTopic::default()
            .with_name(created.name.clone())
            .with_count(PARTITIONS)
            .with_assignments(Some(others));
        let request = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(60_000);
        let answer = client.call(&request, 3).results.remove(0);
        assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
        let topic = Topic { name: created.name, id: created.topic_id };
        let wait_for_replicas = |count| {
            wait_until_within(3 * TIMEOUT, "the replicas are in sync", || {
                let all = partitions(leader, &topic).unwrap_or_default();
                all.len() == PARTITIONS as usize && all.iter().all(|partition| partition.isr_nodes.len() == count)
            });
        };
        wait_for_replicas(2);
        // Work that continues after the creation.
        std::thread::sleep(Duration::from_secs(10));
        let idle = |cluster: &Cluster| {
            let times = |cluster: &Cluster| [0, 1].map(|at| processor_time(cluster.nodes[at].process_id()));
            let (before, since) = (times(cluster), Instant::now());
            std::thread::sleep(Duration::from_secs(20));
            let share = |at: usize| (times(cluster)[at] - before[at]).as_secs_f64() / since.elapsed().as_secs_f64();
            [share(0), share(1)].map(|share| 100.0 * share)
        };
        let [leading, following] = idle(&cluster);
        let bytes = memory(cluster.nodes[1].process_id()).anonymous >> 20;
        println!(
            "{brokers}: {following:.2} % of a core idle as a follower with {bytes} MB, {leading:.2} % as the leader"
        );

        cluster.nodes[1].stop();
        wait_for_replicas(1);
        for first in (0..PARTITIONS).step_by(1_000) {
            let batches: Vec<_> = (first..first + 1_000).map(|index| (index, Batch::of(&["x"]).build())).collect();
            let mut request = produce_request(9, &topic, &batches);
            request.acks = 1;
            let answer = client.call(&request, 9);
            assert!(answer.responses[0].partition_responses.iter().all(|partition| partition.error_code == 0));
        }
        let since = Instant::now();
        cluster.nodes[1].start();
        wait_for_replicas(2);
        println!("{brokers}: in sync again {:.1} s after the start", since.elapsed().as_secs_f64());
    }
}
