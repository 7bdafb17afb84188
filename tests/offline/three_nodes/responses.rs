//! Compares the responses of three nodes to the scenarios with those of a single broker, field by field.

use super::table::Table;
use crate::differential::known_differences::{Found, differences, matches};
use crate::differential::{GUARDED_RESPONSES, RESPONSES, Responses, describe};
use crate::scenarios::catalogue::{GUARDED, LAST, SCENARIOS};
use crate::scenarios::scenario::Scenario;
use crate::scenarios::{SETTINGS, run_all, target};
use crate::support::acls;
use crate::support::broker::Broker;
use crate::support::cluster::three_nodes;
use crate::support::files::memory_directory;

#[test]
fn three_nodes_respond_like_a_single_broker() {
    let nodes = three_nodes::start(memory_directory::make(), SETTINGS);
    let mut responses = run(&nodes, SCENARIOS);
    responses.extend(run(&nodes, LAST));
    drop(nodes);
    compare(&RESPONSES, &responses);
}

#[test]
fn three_nodes_respond_like_a_single_broker_with_an_authorizer() {
    let nodes = three_nodes::start(memory_directory::make(), &[SETTINGS, acls::SETTINGS].concat());
    acls::allow_only_localhost(nodes.address());
    let responses = run(&nodes, GUARDED);
    drop(nodes);
    compare(&GUARDED_RESPONSES, &responses);
}

fn run(nodes: &Broker, scenarios: &'static [Scenario]) -> Responses {
    let table = Table::read();
    let (postponed, chosen): (Vec<_>, Vec<_>) = scenarios.iter().partition(|scenario| table.postpones(scenario.name));
    for scenario in postponed {
        println!("left to the long run: {}", scenario.name);
    }
    run_all(&chosen, &target(nodes.address()))
}

fn compare(single: &Responses, three: &Responses) {
    let table = Table::read();
    let found: Vec<Found> =
        three.iter().flat_map(|(name, answers)| differences(name, &single[name], answers)).collect();
    let unexplained = found.iter().filter(|each| !table.fields().any(|field| field.explains(each)));
    let mut errors = describe(unexplained, ["single", "three"]);
    for field in table.fields() {
        // A scenario that is left to the long run may be the one that differs.
        let names: Vec<_> = single.keys().filter(|name| matches(&field.scenario, name)).collect();
        let has_run = !names.is_empty() && names.iter().all(|name| three.contains_key(*name));
        if has_run && !found.iter().any(|each| field.explains(each)) {
            errors.push(format!("no longer different: {field:?}"));
        }
    }
    assert!(errors.is_empty(), "{} fields do not match differences.toml:\n{}", errors.len(), errors.join("\n"));
}
