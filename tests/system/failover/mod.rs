//! Faults of nodes, links, disks and clocks in clusters of Klamm and Apache Kafka, each node on a simulated host.
//!
//! * Clients work all the time. At the end, everything that was acknowledged exists once, and all replicas are equal (`ledger.rs`).
//! * `faults.rs` has faults that are repaired, and `disasters/` those that last, with the actions of operators.
//! * `pause_table/` measures how long clients wait after a failure, and `soak/` has disturbances that must cause no failover.
//! * `KLAMM_TEST_ROUNDS` sets the number of faults, and `KLAMM_TEST_SEED` selects them.

mod cluster;
mod compacted;
mod costs;
mod disasters;
mod disk;
mod faults;
mod ledger;
mod migration;
pub mod network;
mod nodes;
mod operating;
mod pause_table;
mod pauses;
mod proxy;
mod soak;
mod streams;

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::support::cluster::Role;
use crate::support::random::Random;
use cluster::{Cluster, Layout, SESSION_TIMEOUT, TIMEOUT, WITH_ACLS, quorum};
use faults::{Fault, OF_MACHINES, OF_PROCESSES, inject};
use nodes::Program::{Kafka, Klamm};
use pauses::{pause, time_until_replaced};
use rustix::process::Signal;

const ROUNDS: usize = 3;

/// Only one test at a time, because a cluster uses both cores.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// The number in an environment variable.
fn variable(name: &str) -> Option<usize> {
    std::env::var(name).ok().map(|value| value.parse().expect("the variable is a number"))
}

/// Injects the faults in a random order, each one once before any is repeated.
fn survive(layout: Layout, faults: &[Fault]) {
    let _alone = ONE_AT_A_TIME.lock();
    let program = ledger::program();
    let mut cluster = Cluster::start(&Layout { settings: layout.settings + WITH_ACLS, ..layout });
    let clients = ledger::start(program, &cluster);
    let (mut random, mut left) = (Random::seeded(), Vec::new());
    let rounds = variable("KLAMM_TEST_ROUNDS").unwrap_or(ROUNDS);
    for round in 1..=rounds {
        if left.is_empty() {
            left = faults.to_vec();
        }
        inject(left.swap_remove(random.below(left.len())), &mut cluster, &mut random);
        let since = Instant::now();
        cluster.wait_until_settled();
        assert_eq!(quorum(1).map_or(3, |quorum| quorum.current_voters.len()), 3);
        clients.expect_progress(100, TIMEOUT);
        println!("round {round}: recovered after {:.1} s", since.elapsed().as_secs_f32());
    }
    ledger::check(clients, &mut cluster);
}

fn on_machines() -> Layout {
    Layout { has_machines: true, ..Layout::combined(Klamm) }
}

#[test]
fn three_nodes_survive_the_faults_of_any_one() {
    survive(on_machines(), &[&OF_PROCESSES[..], &OF_MACHINES].concat());
}

#[test]
fn a_broker_of_apache_kafka_survives_faults_among_three_nodes() {
    let mut layout = on_machines();
    layout.nodes.push((4, Role::Broker, Kafka));
    survive(layout, &[&OF_PROCESSES[..], &OF_MACHINES].concat());
}

#[test]
fn synced_records_and_all_metadata_survive_a_power_cut_of_all_nodes() {
    let layout = Layout { settings: "log.flush.interval.messages=1\n".into(), ..on_machines() };
    survive(layout, &[Fault::PowerCutOfAll, Fault::PowerCutOfAllAndLostDisk]);
}

#[test]
fn brokers_survive_faults_with_the_controllers_of_apache_kafka() {
    survive(Layout::separate([Kafka, Klamm, Klamm]), &OF_PROCESSES);
}

#[test]
fn another_broker_takes_over_quickly_when_a_leader_stops() {
    let _alone = ONE_AT_A_TIME.lock();
    let mut cluster = Cluster::start(&Layout::separate([Kafka, Klamm, Klamm]));
    assert!(pause(&mut cluster, 2, Signal::KILL).without_writes < 2 * SESSION_TIMEOUT);
    // A clean stop moves leadership before the broker exits.
    assert!(pause(&mut cluster, 3, Signal::TERM).without_writes < SESSION_TIMEOUT);
}

#[test]
fn a_broker_of_apache_kafka_is_fenced_at_once_when_it_dies_but_keeps_its_session_when_it_pauses() {
    let _alone = ONE_AT_A_TIME.lock();
    let mut layout = Layout::combined(Klamm);
    layout.nodes.push((4, Role::Broker, Kafka));
    let mut cluster = Cluster::start(&layout);
    // The last heartbeat is up to half a second old, so a session ends after at least 2.5 s.
    let between = SESSION_TIMEOUT * 2 / 3;
    let after_pause = time_until_replaced(&mut cluster, 4, Signal::STOP);
    assert!(after_pause > between, "{after_pause:?}");
    cluster.node(4).signal(Signal::CONT);
    cluster.wait_until_settled();
    let after_death = time_until_replaced(&mut cluster, 4, Signal::KILL);
    assert!(after_death < between, "{after_death:?}");
}

#[test]
fn the_loss_of_the_active_controller_costs_no_second_session() {
    let _alone = ONE_AT_A_TIME.lock();
    let mut cluster = Cluster::start(&Layout::combined(Klamm));
    for (signal, limit) in [(Signal::KILL, SESSION_TIMEOUT * 3 / 2), (Signal::TERM, SESSION_TIMEOUT / 2)] {
        let active = cluster.active_controller();
        let pause = pause(&mut cluster, active, signal).without_writes;
        assert!(pause < limit, "{signal:?}: {pause:?}");
    }
}

#[test]
fn a_partition_that_has_moved_does_not_wait_for_the_fetch_of_others() {
    let _alone = ONE_AT_A_TIME.lock();
    let settings = "replica.fetch.wait.max.ms=20000\nreplica.lag.time.max.ms=30000\n".into();
    let mut cluster = Cluster::start(&Layout { settings, ..Layout::combined(Klamm) });
    let pause = pause(&mut cluster, 1, Signal::TERM).without_writes;
    assert!(pause < SESSION_TIMEOUT, "{pause:?}");
}

#[test]
fn the_clients_detect_each_kind_of_anomaly() {
    let mut program = ledger::program();
    let finished = crate::support::process::run(program.arg("plant"), b"", Duration::from_secs(30));
    assert_eq!(finished.expect_success("the clients"), "22 faults found\n");
}
