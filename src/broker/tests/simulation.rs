//! A cluster of three nodes on one thread, with a simulated clock, network and disk. Each history follows from its seed.
//!
//! The quorum, the controller and the partitions with their logs are the real ones. `process.rs` connects them by function calls instead of
//! sockets, and `ledger.rs` has the invariants. `KLAMM_TEST_SEED` repeats a history and prints its events; `KLAMM_TEST_ROUNDS` sets the
//! number of histories.

mod clients;
mod cluster;
mod disk;
mod ledger;
mod process;
mod world;

use cluster::Cluster;
use disk::Syncs;
use std::ops::RangeInclusive;
use std::panic::catch_unwind;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use world::{Flush, Link, NODES, TIMEOUT};

/// The number of faults in a history.
const SHORT: RangeInclusive<u64> = 1..=2;
const LONG: RangeInclusive<u64> = 3..=10;

fn simulate<T>(history: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(history)
}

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
        let leader = world.active().map(|process| process.id).filter(|_| world.below("at the leader", 2) == 0);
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
            6 => cluster.stop(crashing).await,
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
    run_histories(140, SHORT);
}

#[test]
fn no_history_of_many_faults_violates_an_invariant() {
    run_histories(60, LONG);
}

fn run_histories(count: u64, faults: RangeInclusive<u64>) {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let all = 0..number("KLAMM_TEST_ROUNDS").unwrap_or(count);
    let seeds = parking_lot::Mutex::new(number("KLAMM_TEST_SEED").map_or(all, |seed| seed..seed + 1));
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
    for seed in 0..20 {
        let [first, second] = [(); 2].map(|()| simulate(history(seed, LONG, Syncs::Honest)));
        assert_eq!(first, second, "seed {seed}");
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
        let leader = || world.active().and_then(|process| process.quorum.leader());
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
        let (leader, since) = (cluster.world.active().unwrap().id, Instant::now());
        cluster.stop(leader).await;
        while cluster.world.active().is_none() {
            assert!(since.elapsed() < TIMEOUT / 4);
            sleep(Duration::from_millis(1)).await;
        }
        assert!(since.elapsed() < TIMEOUT / 4);
        cluster.finish().await;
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
