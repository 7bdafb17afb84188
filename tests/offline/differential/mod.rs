//! The differential test: Klamm's responses are compared field by field with those of Apache Kafka to the same raw requests.
//!
//! * `tests/golden/answers` has the responses of Apache Kafka 4.4. `interop` checks that Apache Kafka still gives them.
//! * The table in `scenarios/normalize.rs` replaces values that must differ, and `known_differences.rs` and `share_differences.rs` list
//!   accepted differences.
//! * The supported ranges of versions are recorded too, and Klamm must have the same.

pub mod known_differences;
mod share_differences;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::scenarios::catalogue::{GUARDED, LAST, SCENARIOS};
use crate::scenarios::golden::{self, Answers};
use crate::scenarios::scenario::Scenario;
use crate::scenarios::{SETTINGS, epochs, ranges, run_all, target};
use crate::support::acls;
use crate::support::broker::Broker;
use crate::support::files::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::wait_until_led;
use klamm::internal::wire::ApiKey;
use klamm::internal::wire::api::{APIS, NodeRole, TELEMETRY_APIS};
use known_differences::{ACCEPTED, Difference, Found};

/// The responses to each scenario, by its name.
pub type Responses = BTreeMap<&'static str, Answers>;

/// The responses of a single broker, with which `three_nodes` compares too.
pub static RESPONSES: LazyLock<Responses> = LazyLock::new(|| {
    let broker = Broker::start_in(memory_directory::make(), SETTINGS);
    let mut responses = run(&broker, SCENARIOS);
    responses.extend(run(&broker, LAST));
    responses
});

/// Like [`RESPONSES`], with an authorizer.
pub static GUARDED_RESPONSES: LazyLock<Responses> = LazyLock::new(|| {
    let broker = Broker::start_in(memory_directory::make(), &[SETTINGS, acls::SETTINGS].concat());
    acls::allow_only_localhost(broker.address());
    run(&broker, GUARDED)
});

#[test]
fn klamm_responds_like_apache_kafka() {
    compare(&RESPONSES);
}

#[test]
fn klamm_responds_like_apache_kafka_with_an_authorizer() {
    compare(&GUARDED_RESPONSES);
}

#[test]
fn klamm_returns_out_of_range_below_the_start_of_the_log_and_no_diverging_epoch() {
    let mut broker = Broker::start_ours(SETTINGS);
    let topic = epochs::prepare(broker.address());
    for _ in 0..2 {
        broker.kill_and_restart(SETTINGS);
        // The broker becomes the leader only after it has opened the log.
        wait_until_led(&mut Client::connect(broker.address()), &topic.name);
    }
    assert_eq!(epochs::fetch_after_deletion(broker.address(), &topic), epochs::EXPECTED);
}

fn run(broker: &Broker, scenarios: &'static [Scenario]) -> Responses {
    run_all(&scenarios.iter().collect::<Vec<_>>(), &target(broker.address()))
}

/// Compares Klamm's responses with the recorded ones.
fn compare(responses: &Responses) {
    let found: Vec<Found> = responses
        .iter()
        .flat_map(|(name, answers)| known_differences::differences(name, &recorded(name), answers))
        .collect();
    let accepted = || ACCEPTED.iter().chain(share_differences::ACCEPTED);
    let explains = |found: &Found| accepted().any(|difference| difference.explains(found));
    let unexplained = describe(found.iter().filter(|each| !explains(each)), ["Kafka", "Klamm"]);
    assert!(unexplained.is_empty(), "{} fields differ:\n{}", unexplained.len(), unexplained.join("\n"));
    let is_gone = |difference: &&Difference| !found.iter().any(|each| difference.explains(each));
    for obsolete in accepted().filter(is_gone) {
        assert!(!responses.contains_key(obsolete.scenario), "no longer different: {}", named(obsolete));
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
            || TELEMETRY_APIS.contains(&key)
            || key.name().ends_with("DelegationToken")
    };
    for api in APIS.iter().filter(|api| api.is_served_by(NodeRole::Broker)) {
        assert!(GUARDED.iter().any(|scenario| scenario.api as i16 == api.key.code()) || is_open(api.key));
        assert!(
            SCENARIOS.iter().chain(LAST).any(|scenario| scenario.api as i16 == api.key.code()),
            "{} has none",
            api.key
        );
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

fn recorded(scenario: &str) -> Answers {
    let path = golden::path(scenario);
    Answers::read(&std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display())))
}

/// Returns a paragraph for each field, with the versions in which it differs in the same way. `sides` names who returned the expected and
/// the actual value.
pub fn describe<'a>(found: impl Iterator<Item = &'a Found>, sides: [&str; 2]) -> Vec<String> {
    let mut fields: Vec<(&Found, Vec<i16>)> = Vec::new();
    for each in found {
        match fields.iter_mut().find(|(first, _)| first.is_like(each)) {
            Some((_, versions)) => versions.push(each.version),
            None => fields.push((each, vec![each.version])),
        }
    }
    let describe = |(found, versions): (&Found, Vec<i16>)| {
        let Found { scenario, step, field, expected, actual, .. } = found;
        format!("{scenario}, {step:?}, {versions:?}: {field}\n    {}: {expected}\n    {}: {actual}", sides[0], sides[1])
    };
    fields.into_iter().map(describe).collect()
}

fn named(difference: &Difference) -> String {
    format!("{}, {}: {} ({})", difference.scenario, difference.step, difference.field, difference.reason)
}
