//! Crash tests: real brokers are killed, stopped, damaged or run out of disk space, and must keep every acknowledged record.
//!
//! * One file per kind of failure. Each test starts its own brokers.
//! * Random moments and positions depend on a seed, which is printed and can be set with `KLAMM_TEST_SEED`.
//! * Sleeps only choose the moment of a failure. Conditions are checked repeatedly until a deadline.

mod anomalies;
mod backup;
mod bank;
mod consumers;
mod damage;
mod epochs;
mod groups;
mod kills;
mod many_partitions;
mod pauses;
mod producer;
mod queues;
mod recovery_time;
mod retention;
mod small_files;
mod stops;
mod topics;
mod verify;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use crate::support::broker::{self, Broker};
use crate::support::refusal::refusal;
use crate::support::wait_until;

/// The number of rounds: `KLAMM_TEST_ROUNDS` or a default.
fn rounds(default: usize) -> usize {
    std::env::var("KLAMM_TEST_ROUNDS").map_or(default, |rounds| rounds.parse().expect("rounds are a number"))
}

/// The files with this ending in all partitions of a data directory, sorted by path.
fn files_in(data: &Path, ending: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for folder in entries_of(data).into_iter().filter(|path| path.is_dir()) {
        let is_partition = !folder.ends_with("__cluster_metadata-0");
        let wanted = |path: &PathBuf| is_partition && path.to_string_lossy().ends_with(ending);
        files.extend(entries_of(&folder).into_iter().filter(wanted));
    }
    files.sort();
    files
}

/// The paths in a directory.
fn entries_of(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("the folder can be listed");
    entries.map(|entry| entry.expect("the folder can be listed").path()).collect()
}

/// The total size of the complete batches at the start of a segment. Preallocated space or damage may follow.
fn logical_bytes(log: &Path) -> u64 {
    let bytes = fs::read(log).expect("a segment can be read");
    let mut end = 0;
    while let Some(length) = bytes.get(end + 8..end + 12) {
        let size = 12 + i32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
        if size <= 61 || end + size > bytes.len() {
            break;
        }
        end += size;
    }
    end as u64
}

/// Makes the data directory look as if the machine had crashed since the broker used it.
fn simulate_machine_crash(data: &Path) {
    let path = data.join("klamm.boot");
    let text = fs::read_to_string(&path).expect("the broker has written klamm.boot");
    let mut lines: Vec<&str> = text.lines().collect();
    lines[2] = "00000000-0000-4000-8000-000000000000";
    fs::write(&path, lines.join("\n") + "\n").expect("klamm.boot can be written");
}

/// Starts the broker on the same data and kills it after this time, which may be before it is ready.
fn kill_while_starting(broker: &Broker, settings: &[&str], moment: Duration) {
    let mut command = broker::command(&broker.data(), settings);
    let started = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut process = started.expect("the broker can be started");
    std::thread::sleep(moment);
    process.kill().expect("the broker can be killed");
    process.wait().expect("the broker can be awaited");
}
