//! Runs the histories of a range of seeds on all cores.

use super::executor::simulate;
use super::history;
use super::plan::Plan;
use crate::types::Random;
use parking_lot::Mutex;
use std::any::Any;
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{UnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

struct Progress {
    left: Range<u64>,
    done: u64,
    /// The first line of the violation, by seed.
    failures: BTreeMap<u64, String>,
    printed_at: Instant,
}

/// The seeds that the environment asks for, or else a slice of `count`.
pub(super) fn seeds(count: u64) -> Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let first = number("KLAMM_TEST_SEED");
    let count = number("KLAMM_TEST_ROUNDS").unwrap_or(if first.is_some() { 1 } else { count });
    let first = first.unwrap_or(Random::slice_start(count));
    first..first + count
}

/// Runs a history, and returns the first violation of an invariant.
pub(super) fn find_violation(plan: Plan) -> Option<String> {
    violation_in(|| history::run(plan))
}

/// The same for any kind of history.
pub(super) fn violation_in<F: Future>(history: impl FnOnce() -> F + UnwindSafe) -> Option<String> {
    catch_unwind(|| simulate(history())).err().map(|panic| first_line(&*panic))
}

/// Continues after a history that fails, and lists all such seeds at the end.
pub(super) fn run_all(seeds: Range<u64>, find_violation: fn(Plan) -> Option<String>) {
    let began = Instant::now();
    let progress = Mutex::new(Progress { left: seeds.clone(), done: 0, failures: BTreeMap::new(), printed_at: began });
    let run = || {
        for seed in std::iter::from_fn(|| progress.lock().left.next()) {
            let violation = find_violation(Plan::draw(seed));
            let mut progress = progress.lock();
            progress.done += 1;
            if let Some(violation) = violation {
                println!("seed {seed} failed: {violation}");
                progress.failures.insert(seed, violation);
            }
            let (done, count) = (progress.done, seeds.end - seeds.start);
            if done == count || progress.printed_at.elapsed() >= PROGRESS_INTERVAL {
                progress.printed_at = Instant::now();
                let seconds = began.elapsed().as_secs();
                println!("{done} of {count} histories in {seconds} s, {} failed", progress.failures.len());
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(run))));
    let failures = progress.into_inner().failures;
    let lines: Vec<String> =
        failures.iter().map(|(seed, violation)| format!("KLAMM_TEST_SEED={seed}: {violation}")).collect();
    assert!(lines.is_empty(), "these histories have failed:\n{}", lines.join("\n"));
}

fn first_line(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    text.and_then(|text| text.lines().next()).unwrap_or("a panic without a message").chars().take(160).collect()
}
