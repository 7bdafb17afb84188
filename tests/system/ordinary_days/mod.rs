//! Real clients run through ordinary events, which must change nothing for them (promise 9).
//!
//! A run fails on a fatal error, a changed commit, a record that is missing, one that the exactly-once copy has twice, or a partition with
//! a leader and no progress for a minute. `KLAMM_TEST_ROUNDS` sets the number of events.

mod clients;
mod events;
mod site;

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

/// The nodes change to this build one by one. Then all are killed, so that they recover what both versions have written.
fn upgrade(mut site: Site) {
    assert!(std::env::var_os("KLAMM_TEST_BINARY").is_some(), "KLAMM_TEST_BINARY must name an earlier release");
    let random = &mut Random::new(seed(), 0);
    let mut clients = Clients::start(&site);
    for at in 0..site.nodes.len() {
        clients.expect_new_commits(&site);
        assert!(site.nodes[at].stop().0.success());
        site.nodes[at].replace_program(env!("CARGO_BIN_EXE_klamm"));
        site.nodes[at].restart();
        site.wait_until_in_sync();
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
