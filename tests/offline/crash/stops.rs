//! A clean stop (SIGTERM) is fast, returns exit code 0 and leaves nothing to recover.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rustix::process::Signal;

use super::producer::{Producer, acknowledged, check_acknowledged, run_all, settle};
use super::verify::expect_no_problem;
use super::{files_in, logical_bytes, rounds};
use crate::support::broker::Broker;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::Topic;

const SETTINGS: [&str; 1] = ["log.segment.bytes=1048576"];
const PARTITIONS: usize = 4;

/// Checks that the stop was clean: the marker exists, and no log has preallocated space.
fn assert_settled(data: &Path) {
    assert!(data.join(".kafka_cleanshutdown").exists(), "the marker of a clean stop is missing");
    let logs = files_in(data, ".log");
    assert!(!logs.is_empty());
    for log in logs {
        let length = log.metadata().expect("the file is there").len();
        assert_eq!(logical_bytes(&log), length, "{} has preallocated space", log.display());
    }
}

/// Checks that the startup log mentions no recovery.
fn assert_nothing_recovered(log: &str) {
    for sign in ["unclean", "cut off", "removing", "renamed", "WARN", "ERROR"] {
        assert!(!log.contains(sign), "'{sign}' in the startup log after a clean stop:\n{log}");
    }
}

#[test]
fn an_idle_broker_stops_within_a_second_and_leaves_nothing_to_recover() {
    let mut broker = Broker::start_with(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, PARTITIONS as i32, &[]);
    let mut producers = [Producer::new(&mut client, PARTITIONS, -1, 1)];
    settle(&mut producers, broker.address(), &topic);
    produce_for_a_while(&mut producers, &broker, &topic, Duration::from_millis(100));
    for _ in 0..3 {
        let (status, took) = broker.stop();
        println!("an idle broker stopped in {} ms", took.as_millis());
        assert_eq!(status.code(), Some(0));
        assert!(took < Duration::from_secs(1), "{took:?}");
        assert_settled(&broker.data());
        let before = broker.log().len();
        broker.start_again(&SETTINGS);
        assert!(!broker.data().join(".kafka_cleanshutdown").exists(), "a running broker must remove the marker");
        check_acknowledged(&producers, broker.address(), &topic, &mut [0; PARTITIONS]);
        assert_nothing_recovered(&broker.log()[before..]);
    }
}

/// Produces for this time, and waits until everything is acknowledged.
fn produce_for_a_while(producers: &mut [Producer], broker: &Broker, topic: &Topic, moment: Duration) {
    let finish = AtomicBool::new(false);
    run_all(producers, broker.address(), topic, &finish, || {
        std::thread::sleep(moment);
        finish.store(true, std::sync::atomic::Ordering::Relaxed);
    });
    settle(producers, broker.address(), topic);
}

#[test]
fn a_stop_under_load_loses_no_acknowledged_record() {
    let mut random = Random::seeded();
    let mut broker = Broker::start_with(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, PARTITIONS as i32, &[]);
    let mut producers: Vec<Producer> = (0..3)
        .map(|i| Producer::new(&mut client, PARTITIONS, if i % 2 == 0 { -1 } else { 1 }, random.next()))
        .collect();
    let mut checked = [0; PARTITIONS];
    for round in 0..rounds(3) {
        let moment = random.milliseconds(300);
        let address = broker.address().to_owned();
        let mut stopped = None;
        run_all(&mut producers, &address, &topic, &AtomicBool::new(false), || {
            std::thread::sleep(moment);
            stopped = Some(broker.stop());
        });
        let (status, took) = stopped.expect("the broker was stopped");
        assert_eq!(status.code(), Some(0), "{}", broker.log());
        assert_settled(&broker.data());
        expect_no_problem(&broker.data());
        let before = broker.log().len();
        broker.start_again(&SETTINGS);
        check_acknowledged(&producers, broker.address(), &topic, &mut checked);
        assert_nothing_recovered(&broker.log()[before..]);
        let (batches, bytes) = acknowledged(&producers);
        println!(
            "round {round}: stopped after {moment:?} in {} ms; {batches} batches, {bytes} bytes",
            took.as_millis()
        );
    }
    settle(&mut producers, broker.address(), &topic);
    check_acknowledged(&producers, broker.address(), &topic, &mut [0; PARTITIONS]);
}

#[test]
fn a_kill_during_a_clean_stop_loses_no_acknowledged_record() {
    let mut random = Random::seeded();
    let mut broker = Broker::start_with(&SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, PARTITIONS as i32, &[]);
    let mut producers = [-1, 1].map(|acks| Producer::new(&mut client, PARTITIONS, acks, random.next()));
    let mut checked = [0; PARTITIONS];
    let mut clean = 0;
    let rounds = rounds(6);
    for _ in 0..rounds {
        let (moment, then) = (random.milliseconds(150), random.milliseconds(60));
        let address = broker.address().to_owned();
        run_all(&mut producers, &address, &topic, &AtomicBool::new(false), || {
            std::thread::sleep(moment);
            broker.signal(Signal::TERM);
            std::thread::sleep(then);
            broker.kill();
        });
        expect_no_problem(&broker.data());
        clean += usize::from(broker.data().join(".kafka_cleanshutdown").exists());
        broker.start_again(&SETTINGS);
        check_acknowledged(&producers, broker.address(), &topic, &mut checked);
    }
    settle(&mut producers, broker.address(), &topic);
    check_acknowledged(&producers, broker.address(), &topic, &mut [0; PARTITIONS]);
    println!("{rounds} rounds, {clean} of which had stopped before the kill");
}

#[test]
fn a_second_signal_ends_the_broker_unless_it_has_stopped() {
    let broker = Broker::start_with(&SETTINGS);
    let mut client = Client::connect(broker.address());
    Topic::create(&mut client, 50, &[]);
    broker.signal(Signal::TERM);
    let mut broker = broker;
    let (status, _) = broker.stop();
    assert!(matches!(status.code(), Some(0 | 1)), "{status:?}");
    // In both cases the next start must succeed.
    broker.start_again(&SETTINGS);
    Client::connect(broker.address());
}
