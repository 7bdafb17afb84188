//! The cost of requests in counts that do not depend on the machine: system calls and wake-ups of the broker's process, and
//! allocations of a broker in this process. They reveal regressions that timings hide.
//!
//! * A *window* is one write of a client, with the responses that it reads before the next write. The broker becomes idle between
//!   two windows, so the counts do not depend on timing.
//! * The data directory is in memory if possible: after slow writes, the broker appends on other threads, which increases all
//!   counts.
//! * Noise only increases a count. Each scenario is repeated until its mean is within the limit, or for some seconds.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

#[path = "../support/mod.rs"]
mod support;

mod aged;
mod allocations;
mod idle_partitions;
mod limits;
mod maintenance;
mod peaks;
mod queues;
mod restarts;
mod scenarios;
mod threads;
mod tracer;

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use allocations::Counted;
use limits::{Limit, SCENARIOS, Scenario};
use scenarios::{Target, Window};
use support::broker::Broker;
use tracer::Tracer;

/// No flushes in the background: their number depends on the time.
const SETTINGS: &str = "[storage]\nsync = \"background\"\nflush_delay = \"0ms\"\n";
/// How long a scenario is repeated: longer than the broker treats its disk as slow.
const PATIENCE: Duration = Duration::from_secs(4);

const NEEDS_PTRACE: &str =
    "a process may trace its children; this needs kernel.yama.ptrace_scope 0 or 1, and no debugger";

/// Runs one test at a time, because others would slow the broker down.
fn lock() -> MutexGuard<'static, ()> {
    static LOCK: Mutex<()> = Mutex::new(());
    LOCK.lock().unwrap_or_else(|failed| failed.into_inner())
}

fn start(directory: tempfile::TempDir) -> (Broker, Target) {
    let broker = Broker::start_by_file(directory, SETTINGS);
    let target = Target { address: broker.address().to_owned(), process_id: broker.process_id() };
    (broker, target)
}

/// Returns the mean counts of one window, from the best attempt.
fn cost(
    scenario: &Scenario,
    limit: Limit,
    process_id: u32,
    window: &mut Window,
    counts: impl Fn() -> Vec<u64>,
) -> Cost {
    let deadline = Instant::now() + PATIENCE;
    let mut best: Option<Cost> = None;
    while best.as_ref().is_none_or(|best| best.total() > limit.most && Instant::now() < deadline) {
        threads::rest(process_id);
        let before = counts();
        for _ in 0..scenario.windows {
            window();
            threads::rest(process_id);
        }
        let mean = |(after, before): (u64, u64)| (after - before) as f64 / f64::from(scenario.windows);
        let cost = Cost(counts().into_iter().zip(before).map(mean).collect());
        best = best.filter(|best| best.total() <= cost.total()).or(Some(cost));
    }
    best.expect("there was an attempt")
}

/// The counts of one window, by kind.
struct Cost(Vec<f64>);

impl Cost {
    fn total(&self) -> f64 {
        self.0.iter().sum()
    }

    fn calls(&self) -> String {
        let made = self.0.iter().enumerate().filter(|(_, count)| **count > 0.0);
        made.map(|(number, count)| format!("\n  {count:8.2} {}", tracer::name(number))).collect()
    }
}

/// Prints a count, and adds it to `failures` if it exceeds the limit.
fn check(failures: &mut Vec<String>, scenario: &Scenario, what: &str, limit: Limit, cost: &Cost, details: &str) {
    let line = format!("{}: {:.2} {what}, {:.2} when the limit was set", scenario.name, cost.total(), limit.measured);
    println!("{line}{details}");
    if cost.total() > limit.most {
        failures.push(format!("{line}, at most {}{details}", limit.most));
    }
}

#[test]
fn requests_cost_no_more_system_calls_and_wake_ups_than_when_the_limits_were_set() {
    let _alone = lock();
    let mut failures = Vec::new();
    for scenario in SCENARIOS {
        let (broker, target) = start(support::files::memory_directory::make());
        let process_id = target.process_id;
        let mut window = (scenario.prepare)(&target);
        (0..scenario.windows).for_each(|_| window());
        let waits = || vec![threads::rest(process_id).waits];
        let woken = cost(scenario, scenario.wake_ups, process_id, &mut window, waits);
        check(&mut failures, scenario, "wake-ups", scenario.wake_ups, &woken, "");
        let tracer = Tracer::follow(process_id).expect(NEEDS_PTRACE);
        window();
        let made = cost(scenario, scenario.calls, process_id, &mut window, || tracer.calls());
        check(&mut failures, scenario, "system calls", scenario.calls, &made, &made.calls());
        drop(tracer);
        drop(broker);
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn requests_cost_no_more_allocations_than_when_the_limits_were_set() {
    let _alone = lock();
    let mut failures = Vec::new();
    for scenario in SCENARIOS {
        let broker = Counted::start(SETTINGS);
        let process_id = broker.target.process_id;
        let mut window = (scenario.prepare)(&broker.target);
        (0..scenario.windows).for_each(|_| window());
        let made = cost(scenario, scenario.allocations, process_id, &mut window, || vec![broker.allocations()]);
        check(&mut failures, scenario, "allocations", scenario.allocations, &made, "");
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn an_idle_broker_makes_no_system_calls() {
    const TIME: Duration = Duration::from_millis(1500);
    let _alone = lock();
    let (broker, target) = start(support::files::memory_directory::make());
    let poll = scenarios::waiting_poll(&target);
    let silent = support::raw::Client::connect(&target.address);
    let waits = threads::rest(target.process_id).waits;
    std::thread::sleep(TIME);
    let woken = threads::rest(target.process_id).waits - waits;
    let tracer = Tracer::follow(target.process_id).expect(NEEDS_PTRACE);
    threads::rest(target.process_id);
    let before = tracer.calls();
    std::thread::sleep(TIME);
    let made = Cost(tracer.calls().into_iter().zip(before).map(|(after, before)| (after - before) as f64).collect());
    println!("idle for {TIME:?}: {woken} wake-ups, {} system calls{}", made.total(), made.calls());
    assert!(woken <= limits::IDLE_WAKE_UPS_MAX && made.total() <= limits::IDLE_CALLS_MAX, "{woken}{}", made.calls());
    drop((poll, silent, broker));
}
