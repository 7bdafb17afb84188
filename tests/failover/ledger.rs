//! Clients that record what was acknowledged, and the checks at the end of a test.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use crate::cluster::{Cluster, OUTSIDE, PARTITIONS, TIMEOUT, partitions};
use crate::network::address;
use crate::nodes::Program;
use crate::support::python::program_in;
use crate::support::worker::Worker;

/// The program of the clients. Call this before the thread enters a simulated host.
pub fn program() -> Option<Command> {
    program_in("confluent-kafka", "confluent_kafka_faults")
}

pub fn start(mut program: Command, cluster: &Cluster) -> Worker {
    let servers: Vec<_> = cluster.brokers().into_iter().map(|id| format!("{}:9092", address(id))).collect();
    program.args([&servers.join(","), cluster.topic.name.as_str(), &PARTITIONS.to_string()]);
    let has_kafka = cluster.nodes.iter().any(|node| node.program == Program::Kafka);
    let mut program = cluster.network.on(OUTSIDE, &program);
    let clients = Worker::start(program.env("HAS_KAFKA", has_kafka.to_string()).env("NODES", cluster.directory.path()));
    clients.expect_progress(300, TIMEOUT);
    clients
}

/// Ends the clients, which check their ledger. Then compares the replicas and the metadata logs byte for byte.
pub fn check(clients: Worker, cluster: &mut Cluster) {
    println!("{}", clients.finish());
    for partition in partitions(cluster.brokers()[0], &cluster.topic).expect("the broker runs") {
        let folder = format!("{}-{}", cluster.topic.name.as_str(), partition.partition_index);
        cluster.wait_until("all replicas have the same bytes", |cluster| {
            let replicas =
                cluster.nodes.iter().filter(|node| partition.replica_nodes.contains(&i32::from(node.host).into()));
            let logs: Vec<_> = replicas.map(|node| batches(&node.data().join(&folder))).collect();
            logs.iter().all(|log| !log.is_empty() && *log == logs[0])
        });
    }
    cluster.wait_until("all metadata logs end at the same offset and have the same batches", |cluster| {
        let logs: Vec<_> =
            cluster.nodes.iter().map(|node| batches(&node.data().join("__cluster_metadata-0"))).collect();
        let logs: Vec<_> = logs.iter().filter(|log| !log.is_empty()).collect();
        // Each node deletes the start of its log after its own snapshots.
        logs.iter()
            .all(|log| logs.iter().all(|other| log.iter().rev().zip(other.iter().rev()).all(|(one, two)| one == two)))
    });
}

/// The batches of a log by their offsets.
pub fn batches(folder: &Path) -> BTreeMap<i64, Vec<u8>> {
    let files = std::fs::read_dir(folder).expect("the node has the log");
    let segments =
        files.flatten().map(|file| file.path()).filter(|path| path.extension().is_some_and(|ending| ending == "log"));
    let mut batches = BTreeMap::new();
    for segment in segments.filter_map(|path| std::fs::read(path).ok()) {
        let mut rest = &segment[..];
        while let Some((offset, after)) = rest.split_first_chunk()
            && let Some((length, after)) = after.split_first_chunk()
            // Preallocated space follows the last batch.
 && *length != [0; 4] && let Some((batch, after)) = after.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            batches.insert(i64::from_be_bytes(*offset), batch.to_vec());
            rest = after;
        }
    }
    batches
}
