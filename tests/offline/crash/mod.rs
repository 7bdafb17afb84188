//! Crash tests: real brokers are killed, stopped or damaged, and must keep every acknowledged record.
//!
//! * One file per kind of failure. Each test starts its own brokers.
//! * Random moments and positions depend on a seed, which is printed and can be set with `KLAMM_TEST_SEED`.
//! * Sleeps only choose the moment of a failure. Conditions are checked repeatedly until a deadline.

mod advice;
mod anomalies;
mod backup;
mod backup_damage;
mod backup_transactions;
mod bank;
mod consumers;
mod damage;
mod epochs;
mod erased;
mod flips;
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
mod unreplayed;
mod verify;

use std::process::Stdio;
use std::time::Duration;

use crate::support::broker::{self, Broker};
use crate::support::files::damage::{entries_of, files_in, logical_bytes, simulate_machine_crash};
use crate::support::refusal::refusal;
use crate::support::rounds;
use crate::support::wait_until;

/// Starts the broker on the same data and kills it after this time, which may be before it is ready.
fn kill_while_starting(broker: &Broker, settings: &[&str], moment: Duration) {
    let mut command = broker::command(&broker.data(), settings);
    let started = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut process = started.expect("the broker can be started");
    std::thread::sleep(moment);
    process.kill().expect("the broker can be killed");
    process.wait().expect("the broker can be awaited");
}
