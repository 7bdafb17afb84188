//! `kill -9` under load: every acknowledged record exists once, at its offset and in its producer's order.
//!
//! `KLAMM_TEST_ROUNDS` sets the number of rounds.

use std::sync::atomic::AtomicBool;
use std::time::Instant;

use super::producer::{Producer, acknowledged, check_acknowledged, run_all, settle};
use super::verify::expect_no_problem;
use super::{kill_while_starting, rounds, simulate_machine_crash, wait_until};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch, produce, produce_request};

const PARTITIONS: usize = 4;
const PRODUCERS: usize = 4;
const ROUNDS: usize = 4;
const KILL_WITHIN_MS: u64 = 500;

#[test]
fn acknowledged_records_survive_kills_at_random_moments() {
    kill_under_load(&[("segment.bytes", "1048576")], |producer| producer);
}

#[test]
fn records_written_through_a_memory_map_survive_kills_at_random_moments() {
    kill_under_load(&[("segment.bytes", "16777216")], Producer::of_small_batches);
}

/// The page cache survives a kill, so this test does not show that syncs help, only that a kill during a sync is harmless.
#[test]
fn synced_records_survive_kills_at_random_moments() {
    let configs = [("segment.bytes", "1048576"), ("flush.messages", "1")];
    kill_under_load(&configs, Producer::of_small_batches);
}

fn kill_under_load(configs: &[(&str, &str)], kind: fn(Producer) -> Producer) {
    let rounds = rounds(ROUNDS);
    let mut random = Random::seeded();
    let settings = ["log.flush.offset.checkpoint.interval.ms=100"];
    let mut broker = Broker::start_with(&settings);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, PARTITIONS as i32, configs);
    let mut producers: Vec<Producer> = (0..PRODUCERS)
        .map(|i| kind(Producer::new(&mut client, PARTITIONS, if i % 2 == 0 { -1 } else { 1 }, random.next())))
        .collect();
    let mut checked = [0; PARTITIONS];
    let mut slowest = 0;
    for round in 0..rounds {
        let moment = random.milliseconds(KILL_WITHIN_MS);
        let address = broker.address().to_owned();
        run_all(&mut producers, &address, &topic, &AtomicBool::new(false), || {
            std::thread::sleep(moment);
            broker.kill();
        });
        // Kill the broker during recovery, too.
        for _ in 0..random.below(3) {
            kill_while_starting(&broker, &settings, random.milliseconds(60));
        }
        expect_no_problem(&broker.data());
        let since = Instant::now();
        broker.start_again(&settings);
        slowest = slowest.max(since.elapsed().as_millis());
        check_acknowledged(&producers, broker.address(), &topic, &mut checked);
        let (batches, bytes) = acknowledged(&producers);
        println!("round {round}: killed after {moment:?}; {batches} batches, {bytes} bytes acknowledged so far");
    }
    settle(&mut producers, broker.address(), &topic);
    check_acknowledged(&producers, broker.address(), &topic, &mut [0; PARTITIONS]);
    let (batches, bytes) = acknowledged(&producers);
    assert!(batches > 0, "no batch was acknowledged");
    println!("{rounds} rounds, {batches} batches, {bytes} bytes; the slowest start took {slowest} ms");
}

/// The recovery point of the topic's only partition in the checkpoint file.
fn recovery_point(broker: &Broker, topic: &Topic) -> i64 {
    let path = broker.data().join("recovery-point-offset-checkpoint");
    let text = std::fs::read_to_string(path).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(&format!("{} 0 ", topic.name.as_str())));
    line.map_or(0, |offset| offset.parse().expect("an offset is a number"))
}

#[test]
fn retried_batches_are_recognized_after_a_kill_a_power_failure_and_a_clean_stop() {
    let settings = ["log.segment.bytes=1048576", "log.flush.offset.checkpoint.interval.ms=100"];
    for ended in ["killed", "power failure", "stopped"] {
        let mut broker = Broker::start_with(&settings);
        let mut client = Client::connect(broker.address());
        let topic = Topic::create(&mut client, 1, &[]);
        // The third batch fills a segment, and the recovery point is above all batches but the last.
        let value = "w".repeat(300_000);
        let batch = |i: i32| Batch::of(&[&value]).by(4711, 3, i).build();
        for i in 0..5 {
            client.send(&produce_request(9, &topic, &[(0, batch(i))]), 9);
        }
        let mut other = Client::connect(broker.address());
        wait_until("all batches are stored", || fetch(&mut other, 12, &topic, 0, 0).high_watermark == 5);
        wait_until("all batches are synced", || recovery_point(&broker, &topic) == 5);
        drop(client);
        match ended {
            "stopped" => drop(broker.stop()),
            _ => broker.kill(),
        }
        if ended == "power failure" {
            simulate_machine_crash(&broker.data());
        }
        broker.start_again(&settings);
        let mut client = Client::connect(broker.address());
        for i in 0..5 {
            let answer = produce(&mut client, 9, &topic, 0, batch(i));
            assert_eq!((answer.error_code, answer.base_offset), (0, i64::from(i)), "{answer:?}, {ended}");
        }
        assert_eq!(produce(&mut client, 9, &topic, 0, batch(5)).base_offset, 5);
    }
}
