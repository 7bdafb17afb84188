//! The differential test: Apache Kafka and Klamm get the same raw requests, and their responses are compared field by field.
//!
//! * `tests/golden/answers` has the responses of Apache Kafka 4.4, so that the comparison runs on every machine. With Java and
//!   Maven, the test also starts Apache Kafka, which must still give the recorded responses.
//! * The table in `normalize.rs` replaces values that must differ, and `known_differences.rs` and `share_differences.rs` list
//!   accepted differences.
//! * The supported ranges of versions are recorded too, and Klamm must have the same.
//! * `KLAMM_GOLDEN=write` records everything again.
//!
//! To add a case, add a step in a file of `cases/`, or a scenario there and a line in `catalogue.rs`. Then record. See
//! `docs/testing.md`.

mod cases;
mod catalogue;
mod epochs;
mod golden;
mod known_differences;
mod normalize;
mod ranges;
mod render;
mod scenario;
mod share_differences;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::support::acls;
use crate::support::apache_kafka::ApacheKafka;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use catalogue::{GUARDED, LAST, SCENARIOS};
use golden::Answers;
use kafka_protocol::messages::DescribeLogDirsRequest;
use klamm::wire::ApiKey;
use klamm::wire::api::{APIS, NodeRole};
use known_differences::{ACCEPTED, Difference, Found};
use scenario::{Scenario, Target};

/// The number of scenarios that run at the same time.
const THREADS: usize = 4;

/// The settings of both brokers.
const SETTINGS: &[&str] = &[
    "num.partitions=4",
    "group.initial.rebalance.delay.ms=0",
    "group.share.max.share.sessions=200",
    "group.share.max.size=2",
    "group.share.min.record.lock.duration.ms=1000",
    "share.coordinator.state.topic.num.partitions=1",
];

/// Additional settings of Apache Kafka: one replica for internal topics, because there is one broker, and no delays.
const SINGLE_BROKER: &[&str] = &[
    "offsets.topic.replication.factor=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    "controller.quorum.append.linger.ms=0",
    "group.share.assignment.interval.ms=0",
];

#[test]
fn klamm_responds_like_apache_kafka() {
    let broker = Broker::start_ours(SETTINGS);
    compare(broker.address(), SCENARIOS);
    compare(broker.address(), LAST);
}

#[test]
fn klamm_responds_like_apache_kafka_with_an_authorizer() {
    let broker = Broker::start_ours(&[SETTINGS, acls::SETTINGS].concat());
    acls::allow_only_localhost(broker.address());
    compare(broker.address(), GUARDED);
}

#[test]
fn recorded_responses_match_apache_kafka() {
    let Some(kafka) = ApacheKafka::start("the recorded responses", &[SETTINGS, SINGLE_BROKER].concat(), &[]) else {
        return;
    };
    let head = format!("# Recorded from Apache Kafka {}: key, API, lowest and highest version.\n", kafka.version());
    check(golden::folder().join(ranges::FILE), head + &ranges::advertised(kafka.address()));
    record(&kafka, SCENARIOS);
    record(&kafka, LAST);
}

#[test]
fn recorded_responses_with_an_authorizer_match_apache_kafka() {
    let settings = [SETTINGS, SINGLE_BROKER, acls::SETTINGS].concat();
    let Some(kafka) = ApacheKafka::start("the recorded responses", &settings, &[]) else { return };
    acls::allow_only_localhost(kafka.address());
    record(&kafka, GUARDED);
}

/// Runs the scenarios against Klamm, and compares its responses with the recorded ones.
fn compare(address: &str, scenarios: &'static [Scenario]) {
    let served: Vec<_> = scenarios.iter().filter(|scenario| is_served(scenario)).collect();
    for scenario in scenarios.iter().filter(|scenario| !is_served(scenario)) {
        crate::support::process::print_skipped(&format!("{}: not served", scenario.name));
    }
    let answers = run_all(&served, &target(address));
    let found: Vec<Found> = served
        .iter()
        .flat_map(|scenario| {
            known_differences::differences(scenario.name, &recorded(scenario), &answers[scenario.name])
        })
        .collect();
    let accepted = || ACCEPTED.iter().chain(share_differences::ACCEPTED);
    let explains = |found: &Found| accepted().any(|difference| difference.explains(found));
    let unexplained = describe(found.iter().filter(|each| !explains(each)));
    assert!(unexplained.is_empty(), "{} fields differ:\n{}", unexplained.len(), unexplained.join("\n"));
    let is_gone = |difference: &&Difference| !found.iter().any(|each| difference.explains(each));
    for obsolete in accepted().filter(is_gone) {
        assert!(
            !served.iter().any(|scenario| scenario.name == obsolete.scenario),
            "no longer different: {}",
            named(obsolete)
        );
    }
}

/// Runs the scenarios against Apache Kafka, and compares its responses with the recorded ones or records them.
fn record(kafka: &ApacheKafka, scenarios: &'static [Scenario]) {
    let all: Vec<_> = scenarios.iter().collect();
    for (name, answers) in run_all(&all, &target(kafka.address())) {
        let head = format!("# Recorded from Apache Kafka {}.\n\n", kafka.version());
        check(golden::path(name), head + &answers.write());
    }
}

#[test]
fn klamm_advertises_the_versions_of_kafka_4_4() {
    let theirs = ranges::recorded();
    let broker = Broker::start_ours(SETTINGS);
    for (api, ours) in ranges::read(&ranges::advertised(broker.address())) {
        assert_eq!(Some(&ours), theirs.get(&api), "API {api}");
    }
}

#[test]
fn every_api_has_a_scenario() {
    // Every client may use these APIs, and those of delegation tokens, which are disabled.
    let is_open = |key: ApiKey| {
        matches!(key, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
            || key.name().ends_with("DelegationToken")
    };
    for api in APIS.iter().filter(|api| api.is_served_by(NodeRole::Broker)) {
        assert!(GUARDED.iter().any(|scenario| scenario.api as i16 == api.key.code()) || is_open(api.key));
        assert!(SCENARIOS.iter().any(|scenario| scenario.api as i16 == api.key.code()), "{} has none", api.key);
    }
}

#[test]
fn golden_files_can_be_written_and_read_back() {
    let mut answers = Answers::default();
    let lines = |value: &str| vec![("topics[0].name".to_owned(), value.to_owned())];
    for (version, value) in [(0, "\"a = b\""), (1, "\"a = b\""), (3, "\"a = b\""), (4, "null")] {
        answers.add("a step; and more", version, lines(value));
    }
    answers.add("nothing", 0, Vec::new());
    assert_eq!(Answers::read(&format!("# head\n\n{}", answers.write())), answers);
}

fn is_served(scenario: &Scenario) -> bool {
    ApiKey::from_code(scenario.api as i16).is_some()
}

fn recorded(scenario: &Scenario) -> Answers {
    let path = golden::path(scenario.name);
    Answers::read(&std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display())))
}

/// Compares the text with the file, or writes it if `KLAMM_GOLDEN` says so.
fn check(path: std::path::PathBuf, text: String) {
    if std::env::var("KLAMM_GOLDEN").is_ok_and(|what| what == "write") {
        return std::fs::write(&path, text).expect("the file can be written");
    }
    let recorded = std::fs::read_to_string(&path).unwrap_or_default();
    let line = recorded.lines().zip(text.lines()).find(|(before, now)| before != now);
    assert!(recorded == text, "{} differs from the current responses, first in {line:?}", path.display());
}

fn target(address: &str) -> Target {
    let response = Client::connect(address).call(&DescribeLogDirsRequest::default(), 1);
    Target { address: address.to_owned(), data: response.results[0].log_dir.to_string() }
}

/// Returns the responses to each scenario at all versions.
fn run_all(scenarios: &[&'static Scenario], target: &Target) -> BTreeMap<&'static str, Answers> {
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

/// Returns a paragraph for each field, with the versions in which it differs in the same way.
fn describe<'a>(found: impl Iterator<Item = &'a Found>) -> Vec<String> {
    let mut fields: Vec<(&Found, Vec<i16>)> = Vec::new();
    for each in found {
        match fields.iter_mut().find(|(first, _)| first.is_like(each)) {
            Some((_, versions)) => versions.push(each.version),
            None => fields.push((each, vec![each.version])),
        }
    }
    let describe = |(found, versions): (&Found, Vec<i16>)| {
        let Found { scenario, step, field, kafka, ours, .. } = found;
        format!("{scenario}, {step:?}, {versions:?}: {field}\n    Kafka: {kafka}\n    Klamm: {ours}")
    };
    fields.into_iter().map(describe).collect()
}

fn named(difference: &Difference) -> String {
    format!("{}, {}: {} ({})", difference.scenario, difference.step, difference.field, difference.reason)
}
