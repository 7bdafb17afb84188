//! A cluster of three nodes on one thread, with a simulated clock, network and disk. Each history follows from its seed.
//!
//! Each node is a whole `Broker` with both roles, so it starts, registers, fetches, truncates and stops with the code of a real one.
//! `runtime/simulation.rs` lists what is replaced, and `ledger.rs` has the invariants. `KLAMM_TEST_SEED` repeats a history and prints its
//! events; `KLAMM_TEST_ROUNDS` sets the number of histories.
//!
//! tokio wakes the receivers of a watch channel in an order that cannot be seeded. Delays separate the tasks that are known to race, so a
//! history that does not repeat shows another such race within one millisecond.

mod clients;
mod cluster;
mod disk;
mod executor;
mod ledger;
mod network;
mod node;
mod process;
mod world;

use crate::types::BrokerId;
use cluster::{Cluster, Flush};
use disk::Syncs;
use executor::simulate;
use network::Link;
use std::ops::{Range, RangeInclusive};
use std::panic::catch_unwind;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use world::{NODES, TIMEOUT};

/// The number of faults in a history.
const SHORT: RangeInclusive<u64> = 1..=2;
const LONG: RangeInclusive<u64> = 3..=10;

/// Runs a history and returns its events.
///
/// With `flush.messages=1`, any nodes may lose power. Otherwise, one node may lose data, and the processes of the others keep running.
async fn history(seed: u64, faults: RangeInclusive<u64>, syncs: Syncs) -> Vec<String> {
    let flush = if seed.is_multiple_of(2) { Flush::EachRecord } else { Flush::Never };
    let mut cluster = Cluster::start(seed, flush, syncs).await;
    let world = cluster.world.clone();
    let victim = world.pick("victim", &NODES);
    let clients = tokio::spawn(clients::run(world.clone()));
    for _ in 0..world.pick("faults", &Vec::from_iter(faults)) {
        sleep(world.pause("fault", TIMEOUT)).await;
        let leaders = [world.active().map(|(process, _)| process.id), world.leader().map(|process| process.id), None];
        let leader = world.pick("at a leader", &leaders);
        let (node, other) = (leader.unwrap_or(world.pick("node", &NODES)), world.pick("other", &NODES));
        let crashing = if flush == Flush::Never { victim } else { node };
        match world.below("kind", 14) {
            0 => cluster.kill(crashing).await,
            1 => cluster.cut_power(&[crashing]).await,
            2 if flush == Flush::EachRecord => cluster.cut_power(&NODES).await,
            2 | 3 if flush == Flush::Never => cluster.lose_disk(victim).await,
            3 => cluster.change_voter(node),
            4 => cluster.disk(crashing).fail_after(world.below("changes", 12)),
            5 => cluster.disk(node).set_full(true),
            6 => cluster.stop(crashing),
            7 | 8 => world.isolate(node, world.pick("isolation", &[Link::Cut, Link::Slow])),
            9 => world.set_link(node, other, Link::Cut),
            10 => cluster.jump_clock(node),
            _ => cluster.heal().await,
        }
    }
    sleep(world.pause("end", TIMEOUT * 3 / 2)).await;
    clients.abort();
    cluster.finish().await
}

#[test]
fn no_history_of_one_or_two_faults_violates_an_invariant() {
    run_histories(36, SHORT);
}

#[test]
fn no_history_of_many_faults_violates_an_invariant() {
    run_histories(24, LONG);
}

/// The seeds that the environment asks for, or else the first `count`.
fn seeds(count: u64) -> Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let first = number("KLAMM_TEST_SEED");
    let count = number("KLAMM_TEST_ROUNDS").unwrap_or(if first.is_some() { 1 } else { count });
    let first = first.unwrap_or(0);
    first..first + count
}

fn run_histories(count: u64, faults: RangeInclusive<u64>) {
    let seeds = parking_lot::Mutex::new(seeds(count));
    let run = || {
        for seed in std::iter::from_fn(|| seeds.lock().next()) {
            let ran = catch_unwind(|| simulate(history(seed, faults.clone(), Syncs::Honest)));
            assert!(ran.is_ok(), "repeat this history by running this test with KLAMM_TEST_SEED={seed}");
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(run))));
}

#[test]
fn a_history_repeats_from_its_seed() {
    for seed in seeds(4) {
        let [first, second] = [(); 2].map(|()| simulate(history(seed, LONG, Syncs::Honest)));
        let difference = first.iter().zip(&second).find(|(first, second)| first != second);
        assert!(first == second, "seed {seed}: {difference:?}");
    }
}

#[test]
#[should_panic(expected = "lacks the acknowledged record")]
fn the_invariants_detect_disks_that_only_pretend_to_sync() {
    (0..200).for_each(|half| drop(simulate(history(2 * half, LONG, Syncs::IgnoredForRecords))));
}

#[test]
fn a_node_that_returns_does_not_disturb_the_leader() {
    simulate(async {
        let mut cluster = Cluster::start(1, Flush::Never, Syncs::Honest).await;
        let world = cluster.world.clone();
        let leader = || world.active().and_then(|(_, quorum)| quorum.leader());
        let first = leader().unwrap();
        let follower = NODES.into_iter().find(|id| *id != first.id).unwrap();
        world.isolate(follower, Link::Cut);
        sleep(TIMEOUT * 10).await;
        cluster.recover().await;
        cluster.kill(follower).await;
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
        let mut cluster = Cluster::start(1, Flush::Never, Syncs::Honest).await;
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
        let mut cluster = Cluster::start(1, Flush::Never, Syncs::Honest).await;
        let world = cluster.world.clone();
        cluster.recover().await;
        let first = world.leader().unwrap();
        let shared = first.partition().unwrap().stored_batches();
        world.isolate(first.id, Link::Cut);
        assert_eq!(clients::produce(world.clone(), first.clone()).await, None);
        let diverged = first.partition().unwrap().stored_batches();
        assert!(diverged.len() > shared.len());

        let is_fenced = async || world.active().is_some_and(|(_, quorum)| quorum.image().brokers[&first.id].fenced);
        cluster.wait_until("the leader is fenced", is_fenced).await;
        cluster.recover().await;
        let log = first.partition().unwrap().stored_batches();
        assert!(log.starts_with(&shared) && !log.starts_with(&diverged));
    });
}

#[test]
fn two_nodes_without_disks_neither_vote_nor_found_another_cluster() {
    simulate(async {
        let mut cluster = Cluster::start(1, Flush::Never, Syncs::Honest).await;
        cluster.lose_disk(NODES[0]).await;
        cluster.lose_disk(NODES[1]).await;
        cluster.heal().await;
        for link in [Link::Cut, Link::Healthy] {
            cluster.world.isolate(NODES[2], link);
            sleep(TIMEOUT * 10).await;
            assert!(cluster.world.active().is_none());
        }
    });
}
