//! A cluster of three nodes on one thread, with a simulated clock, network and disk. Each history follows from its seed.
//!
//! Each node is a whole `Broker` with both roles, so it starts, registers, fetches, truncates and stops with the code of a real one.
//! `runtime/simulation.rs` lists what is replaced. `plan.rs` and `history.rs` have the draws, and `ledger.rs`, `recovery.rs` and
//! `applications` the invariants. `KLAMM_TEST_SEED` repeats a history and prints its events; `KLAMM_TEST_ROUNDS` sets the number of them.
//!
//! tokio wakes the receivers of a watch channel in an order that cannot be seeded. Delays separate the tasks that are known to race, so a
//! history that does not repeat shows another such race within one millisecond.

mod applications;
mod branches;
mod bucket;
mod clients;
mod cluster;
mod disk;
mod executor;
mod history;
mod ledger;
mod mirror;
mod moves;
mod network;
mod node;
mod one_machine;
mod partial;
mod plan;
mod process;
mod records;
mod recovery;
mod runner;
mod slow_disks;
mod tier;
mod world;

use crate::client::{Connection, Settings};
use crate::runtime::simulation::PlantedFault;
use crate::types::BrokerId;
use cluster::Cluster;
use executor::simulate;
use kafka_protocol::messages::BrokerRegistrationRequest;
use kafka_protocol::messages::broker_registration_request::Feature;
use network::Link;
use node::Node;
use plan::{Flush, Operator, Plan};
use runner::{find_violation, seeds};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use world::{NODES, TIMEOUT};

#[test]
fn no_history_violates_an_invariant() {
    runner::run_all(seeds(50), find_violation);
}

#[test]
fn no_history_of_a_mirror_loses_or_changes_a_record() {
    runner::run_all(seeds(15), |plan| runner::violation_in(|| mirror::run(plan)));
}

#[test]
fn no_history_with_a_bucket_loses_an_offloaded_record() {
    runner::run_all(seeds(4), |plan| runner::violation_in(|| tier::run(plan)));
}

#[test]
fn no_partial_failure_stops_what_does_not_need_the_failed_part() {
    runner::run_all(seeds(6), |plan| runner::violation_in(|| partial::run(plan)));
}

#[test]
fn no_power_failure_of_a_shared_machine_loses_a_record() {
    runner::run_all(seeds(6), |plan| runner::violation_in(|| one_machine::run(plan, Node::on_shared_machine)));
}

#[test]
fn no_power_failure_loses_a_record_just_as_a_partition_is_left_on_one_machine() {
    runner::run_all(seeds(2 * moves::CASE_COUNT), |plan| runner::violation_in(|| moves::run(plan)));
}

#[test]
fn no_uncommitted_branch_wins_over_an_acknowledged_retry_after_a_power_failure() {
    runner::run_all(seeds(4), |plan| runner::violation_in(|| branches::run(plan)));
}

#[test]
fn the_histories_find_nodes_that_lose_power_together_despite_different_boot_ids() {
    let violation = |seed| runner::violation_in(|| one_machine::run(Plan::draw(seed), Node::new));
    assert!((0..30).filter_map(violation).any(|found| found.contains("lacks the acknowledged")));
}

#[test]
fn a_history_repeats_from_its_seed() {
    for seed in seeds(4) {
        let [first, second] = [(); 2].map(|()| simulate(history::run(Plan::draw(seed))));
        let difference = first.iter().zip(&second).find(|(first, second)| first != second);
        assert!(first == second, "seed {seed}: {difference:?}");
    }
}

/// Runs the ordinary histories that `can_show` a fault, until one has the `expected` violation. No seed is fixed, because any change of
/// timing changes all histories.
fn expect_found(fault: PlantedFault, can_show: fn(&Plan) -> bool, expected: &str) {
    let plans = seeds(3000).map(Plan::draw).filter(can_show);
    let mut violations =
        plans.filter_map(|plan| Some((plan.seed, find_violation(Plan { planted: Some(fault), ..plan })?)));
    let (seed, violation) =
        violations.find(|(_, violation)| violation.contains(expected)).expect("no history has found it");
    println!("seed {seed} has found {fault:?}: {violation}");
}

#[test]
fn the_histories_find_a_high_watermark_that_ignores_a_member_of_the_isr() {
    expect_found(PlantedFault::CommitsWithOneFollower, |_| true, "acknowledged");
}

#[test]
fn the_histories_find_the_election_of_a_replica_outside_the_isr() {
    expect_found(PlantedFault::ElectsOutsideIsr, |_| true, "lacks the acknowledged");
}

#[test]
fn the_histories_find_a_follower_that_keeps_diverging_records() {
    expect_found(PlantedFault::NeverTruncates, |plan| !plan.has_trims, "the replicas differ");
}

#[test]
#[ignore = "needs dozens of histories; part of .ci/long"]
fn the_histories_find_a_deletion_that_only_the_leader_has() {
    expect_found(PlantedFault::DeletesOnLeaderOnly, |plan| plan.has_trims, "has undone a deletion");
}

#[test]
fn the_histories_find_disks_that_only_pretend_to_sync() {
    expect_found(PlantedFault::IgnoresSyncs, |plan| plan.flush == Flush::EachRecord, "lacks the acknowledged");
}

#[test]
fn the_histories_find_a_former_coordinator_that_serves_an_old_offset() {
    expect_found(PlantedFault::ActsWithoutProof, |plan| !plan.fakes_deaths, "served the old offset");
}

#[test]
fn the_histories_find_a_replaced_leader_that_acknowledges_records() {
    expect_found(PlantedFault::ActsWithoutProof, |plan| !plan.fakes_deaths, "the replaced leader");
}

/// The same for the histories of partial failures whose seeds have this `remainder`.
fn expect_no_progress(fault: PlantedFault, remainder: u64) {
    let mut plans = (0..30).map(|round| Plan { planted: Some(fault), ..Plan::draw(3 * round + remainder) });
    let stalls = |plan| runner::violation_in(|| partial::run(plan)).is_some_and(|found| found.contains("no progress"));
    assert!(plans.any(stalls), "no history has found it");
}

#[test]
fn the_histories_find_a_fetcher_that_waits_for_each_sync() {
    expect_no_progress(PlantedFault::FetcherWaitsForSyncs, 0);
}

#[test]
fn the_histories_find_nodes_that_all_give_way() {
    expect_no_progress(PlantedFault::GivesWayToStuckPeers, 1);
}

#[test]
fn a_node_that_returns_does_not_disturb_the_leader() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        let world = cluster.world.clone();
        let leader = || world.active().and_then(|(_, quorum)| quorum.leader());
        let first = leader().unwrap();
        let follower = NODES.into_iter().find(|id| *id != first.id).unwrap();
        world.isolate(follower, Link::Cut);
        sleep(TIMEOUT * 10).await;
        cluster.recover().await;
        cluster.kill(&[follower]).await;
        cluster.recover().await;
        assert_eq!(leader(), Some(first.clone()));

        world.isolate(first.id, Link::Cut);
        sleep(TIMEOUT * 10).await;
        let second = leader().unwrap();
        assert_ne!(second.id, first.id);
        cluster.recover().await;
        assert_eq!(leader(), Some(second));
        cluster.finish().await;
    });
}

#[test]
fn a_leader_that_stops_has_a_successor_before_any_timeout() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        let world = cluster.world.clone();
        let controller = || world.active().map(|(process, _)| process.id);
        let partition_leader = || world.leader().map(|process| process.id);
        let roles: [&dyn Fn() -> Option<BrokerId>; 2] = [&controller, &partition_leader];
        for leader in roles {
            cluster.recover().await;
            let first = leader().unwrap();
            cluster.stop(first);
            let since = Instant::now();
            let mut last_seen = since;
            while leader().is_none_or(|id| id == first) {
                assert!(last_seen.elapsed() < TIMEOUT / 4 && since.elapsed() < TIMEOUT);
                if leader().is_some() {
                    last_seen = Instant::now();
                }
                sleep(Duration::from_millis(1)).await;
            }
        }
        cluster.finish().await;
    });
}

#[test]
fn an_isolated_leader_is_fenced_and_later_truncates_its_log() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        let world = cluster.world.clone();
        cluster.recover().await;
        let first = world.leader().unwrap();
        let shared = Vec::from_iter(records::in_replica(&first.partition().unwrap()));
        world.isolate(first.id, Link::Cut);
        assert_eq!(clients::produce(world.clone(), first.clone()).await, None);
        let diverged = Vec::from_iter(records::in_replica(&first.partition().unwrap()));
        assert!(diverged.len() > shared.len());

        let is_fenced = async || world.active().is_some_and(|(_, quorum)| quorum.image().brokers[&first.id].fenced);
        cluster.wait_until("the leader is fenced", is_fenced).await;
        cluster.wait_until("it has a successor", async || world.leader().is_some_and(|next| next.id != first.id)).await;
        cluster.recover().await;
        let log = Vec::from_iter(records::in_replica(&first.partition().unwrap()));
        assert!(log.starts_with(&shared) && !log.starts_with(&diverged));
    });
}

#[test]
fn a_controller_that_lacks_its_majority_for_a_moment_resumes_its_duties() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        cluster.recover().await;
        let (active, quorum) = cluster.world.active().unwrap();
        let followers: Vec<_> = NODES.into_iter().filter(|id| *id != active.id).collect();
        let epoch = quorum.state().epoch;
        cluster.kill(&followers[..1]).await;
        sleep(TIMEOUT * 3).await;
        cluster.freeze(followers[1]);
        while quorum.is_active() {
            sleep(Duration::from_millis(1)).await;
        }
        cluster.repair_all_but(Some(followers[0])).await;
        timeout(TIMEOUT, quorum.wait_until_active()).await.expect("the waiting task wakes up");
        assert_eq!(quorum.state().epoch, epoch, "the controller was not elected again");
    });
}

#[test]
fn a_leader_whose_resignation_is_interrupted_has_a_successor() {
    // With one of these delays, a change of the voters takes effect just when the leader wakes up without a majority.
    for delay_ms in (0..160).step_by(10) {
        simulate(async {
            let mut cluster = Cluster::start(Plan { operator: Operator::ChangesVoters, ..Plan::plain() }).await;
            cluster.recover().await;
            let leader = cluster.world.active().unwrap().0.id;
            cluster.change_voter(NODES.into_iter().find(|id| *id != leader).unwrap());
            sleep(Duration::from_millis(delay_ms)).await;
            cluster.disk(leader).set_full(true);
            sleep(TIMEOUT / 4).await;
            cluster.freeze(leader);
            sleep(TIMEOUT * 2).await;
            cluster.finish().await;
        });
    }
}

#[test]
fn a_broker_registers_again_after_a_late_registration_of_its_previous_process() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        cluster.recover().await;
        let (active, quorum) = cluster.world.active().unwrap();
        let id = NODES.into_iter().find(|id| *id != active.id).unwrap();
        let previous = quorum.image().brokers[&id].clone();
        cluster.restart(id).await;
        quorum.subscribe().wait_for(|image| image.brokers[&id].epoch != previous.epoch).await.unwrap();
        cluster.freeze(id);

        let features = previous.features.iter().map(|feature| {
            Feature::default()
                .with_name(feature.name.clone().into())
                .with_min_supported_version(feature.min_level)
                .with_max_supported_version(feature.max_level)
        });
        let late = BrokerRegistrationRequest::default()
            .with_broker_id(id.0.into())
            .with_cluster_id(quorum.image().cluster_id.to_string().into())
            .with_incarnation_id(previous.incarnation)
            .with_features(features.collect())
            .with_log_dirs(previous.log_dirs.to_vec());
        assert_eq!(active.serving().unwrap().controller.broker_registration(late).await.error_code, 0);
        cluster.finish().await;
    });
}

#[test]
fn a_node_that_cannot_serve_yet_disconnects_clients() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        cluster.kill(&NODES).await;
        cluster.restart(NODES[0]).await;
        let address = format!("{}:{}", network::host(NODES[0]), network::BROKER_PORT);
        let settings = Settings { client_id: format!("client-{}", NODES[0]), ..Settings::default() };
        let opened = timeout(TIMEOUT / 2, Connection::open(&address, &settings)).await.expect("the client is not held");
        assert!(opened.unwrap_err().to_string().contains("may still be starting"));
        cluster.recover().await;
        Connection::open(&address, &settings).await.unwrap();
    });
}

#[test]
fn two_nodes_without_disks_neither_vote_nor_found_another_cluster() {
    simulate(async {
        let mut cluster = Cluster::start(Plan::plain()).await;
        cluster.lose_disk(NODES[0]).await;
        cluster.lose_disk(NODES[1]).await;
        cluster.repair_all_but(None).await;
        for link in [Link::Cut, Link::Healthy] {
            cluster.world.isolate(NODES[2], link);
            sleep(TIMEOUT * 10).await;
            assert!(cluster.world.active().is_none());
        }
    });
}
