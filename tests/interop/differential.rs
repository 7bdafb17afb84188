//! Apache Kafka still gives the responses in `tests/golden/answers`, with which `offline` compares Klamm's. `KLAMM_GOLDEN=write` records
//! them again.

use crate::external::apache_kafka::ApacheKafka;
use crate::scenarios::catalogue::{GUARDED, LAST, SCENARIOS};
use crate::scenarios::scenario::Scenario;
use crate::scenarios::{SETTINGS, epochs, golden, ranges, run_all, target};
use crate::support::acls;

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
fn recorded_responses_match_apache_kafka() {
    let kafka = ApacheKafka::start(&[SETTINGS, SINGLE_BROKER].concat(), &[]);
    let head = format!("# Recorded from Apache Kafka {}: key, API, lowest and highest version.\n", kafka.version());
    check(golden::folder().join(ranges::FILE), head + &ranges::advertised(kafka.address()));
    record(&kafka, SCENARIOS);
    record(&kafka, LAST);
}

#[test]
fn recorded_responses_with_an_authorizer_match_apache_kafka() {
    let settings = [SETTINGS, SINGLE_BROKER, acls::SETTINGS].concat();
    let kafka = ApacheKafka::start(&settings, &[]);
    acls::allow_only_localhost(kafka.address());
    record(&kafka, GUARDED);
}

#[test]
fn apache_kafka_returns_out_of_range_below_the_start_of_the_log_and_no_diverging_epoch() {
    let settings = [SETTINGS, SINGLE_BROKER].concat();
    let mut kafka = ApacheKafka::start(&settings, &[]);
    let topic = epochs::prepare(kafka.address());
    for _ in 0..2 {
        kafka = ApacheKafka::serve(kafka.stop(), &settings);
    }
    assert_eq!(epochs::fetch_after_deletion(kafka.address(), &topic), epochs::EXPECTED);
}

/// Runs the scenarios against Apache Kafka, and compares its responses with the recorded ones or records them.
fn record(kafka: &ApacheKafka, scenarios: &'static [Scenario]) {
    let all: Vec<_> = scenarios.iter().collect();
    for (name, answers) in run_all(&all, &target(kafka.address())) {
        let head = format!("# Recorded from Apache Kafka {}.\n\n", kafka.version());
        check(golden::path(name), head + &answers.write());
    }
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
