//! Random rounds of faults that are never repaired, and of operators' actions, in clusters of three nodes.
//!
//! * In each round, the cluster must serve again as soon as that is safe, without the part that has failed. Then the operator replaces that
//!   part, and every replica must have every acknowledged record.
//! * A record may be lost only if no remaining disk has it, after a power cut without `flush.messages=1` or the loss of two nodes; or if it is
//!   newer than the backups from which the cluster was restored.
//! * A *history* is a new cluster with a few rounds. Histories run side by side, and a failure ends only its own.
//! * The clients are threads of the test, so that a round costs little CPU time. The rounds of `faults.rs` have real clients.

mod checks;
mod deployment;
mod mishaps;
mod operator;
mod plan;
mod records;
mod round;
mod site;
mod writer;

use std::path::Path;
use std::sync::Mutex;
use std::time::Instant;

use crate::failover::cluster::OUTSIDE;
use crate::failover::network::Network;
use crate::failover::{ONE_AT_A_TIME, variable};
use crate::support::files::memory_directory;
use crate::support::random::{Random, seed};
use deployment::Deployment;
use plan::Plan;
use site::Site;

const ROUNDS: usize = 12;
const ROUNDS_PER_HISTORY: usize = 3;
const CLUSTERS: usize = 4;

#[test]
fn three_nodes_keep_their_records_and_serve_again_after_each_disaster() {
    let _alone = ONE_AT_A_TIME.lock();
    let seed = seed();
    let disasters = plan::selected();
    let rounds = variable("KLAMM_TEST_ROUNDS").unwrap_or(ROUNDS);
    let plans = plan::draw(&mut Random::new(seed, 0), &disasters, rounds);
    let only = variable("KLAMM_TEST_POINT");
    let histories = plans.chunks(ROUNDS_PER_HISTORY).enumerate();
    let waiting = Mutex::new(histories.filter(|(number, _)| only.is_none_or(|only| only == *number)));
    let next = || waiting.lock().expect("no thread panics with the lock").next();
    let failures: Vec<String> = std::thread::scope(|scope| {
        let work = || std::iter::from_fn(next).filter_map(|(number, plans)| failure(number, plans)).collect::<Vec<_>>();
        let clusters = variable("KLAMM_TEST_CLUSTERS").unwrap_or(CLUSTERS);
        let workers: Vec<_> = (0..clusters).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("only histories panic")).collect()
    });
    assert!(failures.is_empty(), "KLAMM_TEST_SEED={seed} KLAMM_TEST_ROUNDS={rounds}\n{}", failures.join("\n"));
}

/// Runs a history. If it fails, keeps its files and returns a description.
fn failure(number: usize, plans: &[Plan]) -> Option<String> {
    let directory = memory_directory::make();
    let mut begun = 0;
    // In a thread of its own, which enters the network of the history.
    let panic =
        std::thread::scope(|scope| scope.spawn(|| run(number, plans, directory.path(), &mut begun)).join()).err()?;
    let cause = panic.downcast_ref::<String>().map_or("see above", String::as_str);
    let rounds: Vec<_> = plans[..begun].iter().map(|plan| format!("  {plan:?}")).collect();
    let kept = directory.keep();
    Some(format!("KLAMM_TEST_POINT={number}: {cause}\n{}\n  logs and disks: {}", rounds.join("\n"), kept.display()))
}

fn run(number: usize, plans: &[Plan], directory: &Path, begun: &mut usize) {
    let network = Network::build(&[&Site::First.hosts()[..], &Site::Second.hosts(), &[OUTSIDE]].concat());
    network.enter(OUTSIDE);
    let mut cluster = Deployment::found(&network, directory);
    for plan in plans {
        *begun += 1;
        let since = Instant::now();
        let name = format!("history {number}, round {begun}");
        cluster.nodes.iter().for_each(|node| node.annotate_log(&format!("{name}: {plan:?}")));
        round::play(plan, &mut cluster);
        println!("{name}: passed in {:.1} s: {plan:?}", since.elapsed().as_secs_f32());
    }
}
