//! Clients that record what was acknowledged, and the checks at the end of a test.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::external::python::program_in;
use crate::external::worker::Worker;
use crate::failover::cluster::{Cluster, OUTSIDE, PARTITIONS, TIMEOUT, partitions};
use crate::failover::nodes::{Node, Program};
use crate::support::batch::Batch;

pub const METADATA_LOG: &str = "__cluster_metadata-0";

/// Batches by their offsets, each without its offset and length.
type Batches = BTreeMap<i64, Vec<u8>>;

/// The program of the clients. Call this before the thread enters a simulated host.
pub fn program() -> Command {
    program_in("confluent-kafka", "confluent_kafka_faults")
}

pub fn start(program: Command, cluster: &Cluster) -> Worker {
    let clients = Worker::start(&mut command(program, cluster));
    clients.expect_progress(300, TIMEOUT);
    clients
}

/// Like [`start`], with a tenth of the load.
pub fn start_light(program: Command, cluster: &Cluster) -> Worker {
    let clients = Worker::start(command(program, cluster).env("IS_LIGHT", "true"));
    clients.expect_progress(30, TIMEOUT);
    clients
}

fn command(mut program: Command, cluster: &Cluster) -> Command {
    program.args([&cluster.bootstrap_servers(), cluster.topic.name.as_str(), &PARTITIONS.to_string()]);
    let has_kafka = cluster.nodes.iter().any(|node| node.program == Program::Kafka);
    let mut program = cluster.network.on(OUTSIDE, &program);
    program.env("HAS_KAFKA", has_kafka.to_string()).env("NODES", cluster.directory.path());
    program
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
        are_metadata_logs_equal(&cluster.nodes.iter().map(Node::data).collect::<Vec<_>>())
    });
}

/// Whether each data directory has a metadata log, all end at the same offset, and they have the same batches.
pub fn are_metadata_logs_equal(directories: &[PathBuf]) -> bool {
    let folders: Vec<_> = directories.iter().map(|directory| directory.join(METADATA_LOG)).collect();
    let logs: Vec<_> = folders.iter().map(|folder| batches(folder)).collect();
    // Each node deletes the start of its log after its own snapshots. One that has fetched a snapshot may have no batch yet.
    let ends: Vec<_> = folders.iter().zip(&logs).map(|(folder, log)| snapshot_end(folder).max(log_end(log))).collect();
    let agree = |one: &Batches, other: &Batches| one.iter().rev().zip(other.iter().rev()).all(|(one, two)| one == two);
    ends.iter().all(|end| *end > 0 && *end == ends[0]) && logs.iter().all(|one| logs.iter().all(|two| agree(one, two)))
}

fn log_end(log: &Batches) -> i64 {
    let Some((offset, batch)) = log.last_key_value() else { return 0 };
    // The last offset delta follows the leader epoch, the magic, the checksum and the attributes.
    let delta = batch.get(11..).and_then(<[u8]>::first_chunk).map_or(0, |delta| i32::from_be_bytes(*delta));
    offset + i64::from(delta) + 1
}

fn snapshot_end(folder: &Path) -> i64 {
    let end = |path: PathBuf| path.file_stem()?.to_str()?.split_once('-')?.0.parse().ok();
    files(folder, "checkpoint").filter_map(end).max().unwrap_or(0)
}

/// The files with this extension. The folder may be missing.
fn files(folder: &Path, extension: &'static str) -> impl Iterator<Item = PathBuf> {
    let all = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|file| file.path());
    all.filter(move |path| path.extension().is_some_and(|found| found == extension))
}

/// The batches of a log.
pub fn batches(folder: &Path) -> Batches {
    let mut batches = BTreeMap::new();
    for segment in files(folder, "log").filter_map(|path| std::fs::read(path).ok()) {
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

#[test]
fn a_metadata_log_that_is_missing_empty_short_or_different_is_noticed() {
    let batch = |base_offset, values: &[&str]| Batch { base_offset, ..Batch::at(values, 0) }.build().to_vec();
    let complete = [batch(0, &["a"]), batch(1, &["b", "c"])].concat();
    let equals_complete = |files: &[(&str, &[u8])]| {
        let root = tempfile::tempdir().expect("a directory can be made");
        let directories = ["one", "other"].map(|name| root.path().join(name));
        for (directory, files) in directories.iter().zip([&[("0.log", &complete[..])][..], files]) {
            for (name, bytes) in files {
                std::fs::create_dir_all(directory.join(METADATA_LOG)).expect("a folder can be made");
                std::fs::write(directory.join(METADATA_LOG).join(name), bytes).expect("a file can be written");
            }
        }
        are_metadata_logs_equal(&directories)
    };
    assert!(equals_complete(&[("0.log", &complete)]));
    assert!(equals_complete(&[("1.log", &batch(1, &["b", "c"])), ("1-1.checkpoint", b"")]));
    assert!(equals_complete(&[("3.log", b""), ("3-1.checkpoint", b"")]));
    assert!(!equals_complete(&[]));
    assert!(!equals_complete(&[("0.log", b"")]));
    assert!(!equals_complete(&[("1.log", b""), ("1-1.checkpoint", b"")]));
    assert!(!equals_complete(&[("0.log", &batch(0, &["a"]))]));
    assert!(!equals_complete(&[("1.log", &batch(1, &["b", "x"]))]));
}
