//! Real clients run through ordinary events, which must change nothing for them (promise 9).
//!
//! A run fails on a fatal error, a changed commit, a record that is missing, one that the exactly-once copy has twice, or a partition with
//! a leader and no progress for a minute. `KLAMM_TEST_ROUNDS` sets the number of events.

mod clients;
mod events;
mod site;

use crate::support::broker::command;
use crate::support::files::directory::contents;
use crate::support::random::{Random, seed};
use crate::support::rounds;
use clients::Clients;
use events::{Event, Nodes};
use site::Site;

#[test]
fn ordinary_days_change_nothing_for_the_clients_of_one_node() {
    run(Site::single());
}

#[test]
fn ordinary_days_change_nothing_for_the_clients_of_three_nodes() {
    run(Site::cluster());
}

#[test]
#[ignore = "needs the previous release; `.ci/long upgrade` runs it"]
fn an_upgrade_changes_nothing_for_the_clients_of_one_node() {
    upgrade(Site::single());
}

#[test]
#[ignore = "needs the previous release; `.ci/long upgrade` runs it"]
fn an_upgrade_changes_nothing_for_the_clients_of_three_nodes() {
    upgrade(Site::cluster());
}

#[test]
#[ignore = "needs the previous release; `.ci/long upgrade` runs it"]
fn an_upgraded_node_is_refused_by_the_previous_release_and_returns_to_it_empty() {
    let previous = previous_release();
    let random = &mut Random::new(seed(), 0);
    let mut site = Site::replicated_cluster();
    let mut clients = Clients::start(&site);
    replace_program(&mut site, 0, env!("CARGO_BIN_EXE_klamm"));
    clients.expect_progress(&site, random);

    assert!(site.nodes[0].stop().0.success());
    let before = contents(&site.nodes[0].data());
    let refusal = command(&site.nodes[0].data(), &[]).output().unwrap();
    let message = String::from_utf8_lossy(&refusal.stderr);
    assert!(
        !refusal.status.success() && message.contains("has format version 3, but this release supports"),
        "{message}"
    );
    assert!(contents(&site.nodes[0].data()) == before, "the refusal has changed the directory");

    site.nodes[0].wipe();
    site.nodes[0].replace_program(&previous);
    site.nodes[0].restart();
    site.wait_until_in_sync();
    clients.expect_progress(&site, random);
    // The returned node must now serve, and vote.
    for at in [1, 2] {
        replace_program(&mut site, at, &previous);
        clients.expect_progress(&site, random);
    }
    clients.finish(&site);
}

fn previous_release() -> String {
    std::env::var("KLAMM_TEST_BINARY").expect("KLAMM_TEST_BINARY must name an earlier release")
}

fn replace_program(site: &mut Site, at: usize, program: &str) {
    assert!(site.nodes[at].stop().0.success());
    site.nodes[at].replace_program(program);
    site.nodes[at].restart();
    site.wait_until_in_sync();
}

/// The nodes change to this build one by one. Then all are killed, so that they recover what both versions have written.
fn upgrade(mut site: Site) {
    previous_release();
    let random = &mut Random::new(seed(), 0);
    let mut clients = Clients::start(&site);
    for at in 0..site.nodes.len() {
        clients.expect_new_commits(&site);
        replace_program(&mut site, at, env!("CARGO_BIN_EXE_klamm"));
    }
    clients.expect_progress(&site, random);
    Event::Kill(Nodes::All).run(&mut site, &mut clients, random);
    clients.expect_progress(&site, random);
    clients.finish(&site);
}

fn run(mut site: Site) {
    crate::require_root();
    let random = &mut Random::new(seed(), 0);
    let mut clients = Clients::start(&site);
    clients.expect_progress(&site, random);
    for (number, event) in Event::plan(&site, rounds(6), random).into_iter().enumerate() {
        println!("event {number}: {event:?}");
        event.run(&mut site, &mut clients, random);
        site.wait_until_in_sync();
        clients.expect_progress(&site, random);
    }
    clients.finish(&site);
    for node in &site.nodes {
        let log = node.log();
        let unwanted = ["fencing a producer", "lowered it", "do not count as complete"];
        assert_eq!(log.lines().find(|line| unwanted.iter().any(|text| line.contains(text))), None);
    }
}
