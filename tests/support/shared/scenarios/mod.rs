//! The scenarios of the differential test: the same raw requests for Klamm (in `offline`) and for Apache Kafka (in `interop`).
//!
//! To add a case, add a step in a file of `cases/`, or a scenario there and a line in `catalogue.rs`. Then record. See
//! `docs/internals/differential-test.md`.
#![allow(dead_code)]

mod cases;
pub mod catalogue;
pub mod epochs;
pub mod golden;
mod normalize;
pub mod ranges;
pub mod render;
pub mod scenario;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use kafka_protocol::messages::DescribeLogDirsRequest;

use crate::support::raw::Client;
use golden::Answers;
use scenario::{Scenario, Target};

/// The number of scenarios that run at the same time.
const THREADS: usize = 4;

/// The settings of both brokers.
pub const SETTINGS: &[&str] = &[
    "num.partitions=4",
    "group.initial.rebalance.delay.ms=0",
    "group.share.max.share.sessions=200",
    "group.share.max.size=2",
    "group.share.min.record.lock.duration.ms=1000",
    "group.streams.assignment.interval.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    "share.coordinator.state.topic.num.partitions=1",
];

pub fn target(address: &str) -> Target {
    let response = Client::connect(address).call(&DescribeLogDirsRequest::default(), 1);
    Target { address: address.to_owned(), data: response.results[0].log_dir.to_string() }
}

/// Returns the responses to each scenario at all versions.
pub fn run_all(scenarios: &[&'static Scenario], target: &Target) -> BTreeMap<&'static str, Answers> {
    let versions = |scenario: &&'static Scenario| {
        let scenario = *scenario;
        scenario.versions().map(move |version| (scenario, version))
    };
    let runs: Vec<_> = scenarios.iter().flat_map(versions).collect();
    let (next, answered) = (AtomicUsize::new(0), Mutex::new(BTreeMap::new()));
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some((scenario, version)) = runs.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let answers = scenario.answers(*version, target);
                    answered.lock().expect("no thread panics with the lock").insert((scenario.name, *version), answers);
                }
            });
        }
    });
    let mut by_scenario = BTreeMap::<_, Answers>::new();
    for ((name, version), steps) in answered.into_inner().expect("no thread panics with the lock") {
        let answers = by_scenario.entry(name).or_default();
        steps.into_iter().for_each(|(step, lines)| answers.add(&step, version, lines));
    }
    by_scenario
}
