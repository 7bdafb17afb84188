//! Disturbs a cluster with default timeouts in ways that must cause no failover.
//!
//! * Two of the three nodes are behind proxies. Slow disks, pauses, packet loss and resets overlap at random.
//! * Every fence, change of a leader or an ISR, and election of a controller fails the test. A false failover begins with a fence.
//! * `KLAMM_TEST_SECONDS` sets the length, and `KLAMM_TEST_BUSY` the number of busy threads, which is otherwise that of the cores.

mod changes;

use std::path::Path;
use std::sync::Mutex;
use std::thread::{self, sleep};
use std::time::{Duration, Instant, SystemTime};

use rustix::process::{Pid, Signal, kill_process};

use crate::failover::cluster::{Cluster, Layout, TIMEOUT, WITH_ACLS};
use crate::failover::network::Network;
use crate::failover::nodes::{Node, Program};
use crate::failover::{ONE_AT_A_TIME, ledger, variable};
use crate::support::random::{Random, seed};
use changes::{Change, Changes};

const SECONDS: usize = 15;
const NODES: [u8; 3] = [1, 2, 3];
const SLOW_WRITE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(500);
const LOSS_PERCENT: u8 = 1;
/// A change is listed with the faults that were active during this time before it.
const AFTERMATH: Duration = Duration::from_secs(2);

/// The faults of a run.
struct Soak {
    start: SystemTime,
    end: Instant,
    faults: Mutex<Vec<Fault>>,
}

struct Fault {
    description: String,
    start: SystemTime,
    end: Option<SystemTime>,
}

#[test]
fn disturbances_cause_no_false_failovers() {
    let _alone = ONE_AT_A_TIME.lock();
    let program = ledger::program();
    let mut cluster = Cluster::start(&Layout {
        settings: WITH_ACLS.into(),
        has_machines: true,
        has_default_timeouts: true,
        proxied: vec![1, 2],
        ..Layout::combined(Program::Klamm)
    });
    let clients = ledger::start_light(program, &cluster);
    cluster.wait_until_settled();
    let (data, mut log) = (cluster.node(1).data(), Changes::default());
    assert!(!log.read(&data).is_empty(), "the start of the cluster is in its metadata log");
    let seconds = variable("KLAMM_TEST_SECONDS").unwrap_or(SECONDS);
    let end = Instant::now() + Duration::from_secs(seconds as u64);
    let soak = Soak { start: SystemTime::now(), end, faults: Mutex::default() };
    println!("active controller: node {}", cluster.active_controller());
    let mut changes = soak.run(&cluster, &mut log, &data);
    clients.expect_progress(30, TIMEOUT);
    changes.extend(log.read(&data).iter().map(|change| soak.describe(change)));
    let faults = soak.faults.lock().expect("no thread panics with the lock").len();
    println!("{faults} faults and {} changes in {seconds} s\n{}", changes.len(), changes.join("\n"));
    ledger::check(clients, &mut cluster);
    assert!(changes.is_empty(), "{}", changes.join("\n"));
    // Shows that the test would have noticed.
    cluster.node(3).kill();
    cluster.wait_until("the fence of a dead node is found", |_| {
        log.read(&data).iter().any(|change| change.description.contains("broker 3 was fenced"))
    });
}

impl Soak {
    /// Injects faults until the time is up. Prints and returns the changes.
    fn run(&self, cluster: &Cluster, log: &mut Changes, data: &Path) -> Vec<String> {
        let seed = seed();
        let network = &cluster.network;
        let processes: Vec<_> = cluster.nodes.iter().map(|node| (node.id, node.process_id())).collect();
        let cores = thread::available_parallelism().map_or(1, usize::from);
        thread::scope(|scope| {
            for _ in 0..variable("KLAMM_TEST_BUSY").unwrap_or(cores) {
                scope.spawn(|| while !self.is_over() {});
            }
            scope.spawn(|| self.repeat(Random::new(seed, 0), 4_000, |random| self.pause(*random.pick(&processes))));
            scope.spawn(|| self.repeat(Random::new(seed, 1), 6_000, |random| self.reset(network, random)));
            scope.spawn(|| self.repeat(Random::new(seed, 2), 2_000, |random| self.lose_packets(network, random)));
            let watcher = scope.spawn(|| self.watch(log, data));
            self.repeat(Random::new(seed, 3), 4_000, |random| self.slow_down(random.pick(&cluster.nodes), random));
            watcher.join().expect("the log can be read")
        })
    }

    fn is_over(&self) -> bool {
        Instant::now() >= self.end
    }

    /// Injects one fault after the other, with a second and up to `interval_ms` more between two of them.
    fn repeat(&self, mut random: Random, interval_ms: u64, inject: impl Fn(&mut Random)) {
        while !self.is_over() {
            inject(&mut random);
            self.sleep(Duration::from_secs(1) + random.milliseconds(interval_ms));
        }
    }

    fn sleep(&self, time: Duration) {
        sleep(time.min(self.end.saturating_duration_since(Instant::now())));
    }

    fn record(&self, description: String, fault: impl FnOnce()) {
        let faults = || self.faults.lock().expect("no thread panics with the lock");
        let position = {
            let mut faults = faults();
            faults.push(Fault { description, start: SystemTime::now(), end: None });
            faults.len() - 1
        };
        fault();
        faults()[position].end = Some(SystemTime::now());
    }

    fn pause(&self, (node, process): (u8, u32)) {
        let process = Pid::from_raw(process as i32).expect("a process ID is positive");
        self.record(format!("pause of node {node}"), || {
            kill_process(process, Signal::STOP).expect("the node runs");
            sleep(PAUSE);
            kill_process(process, Signal::CONT).expect("the node runs");
        });
    }

    fn reset(&self, network: &Network, random: &mut Random) {
        let first = random.below(NODES.len());
        let (node, other) = (NODES[first], NODES[(first + 1 + random.below(2usize)) % NODES.len()]);
        self.record(format!("reset between nodes {node} and {other}"), || network.reset_connections(node, other));
    }

    fn lose_packets(&self, network: &Network, random: &mut Random) {
        self.record("packet loss".into(), || {
            network.lose_packets(LOSS_PERCENT);
            self.sleep(Duration::from_secs(5) + random.milliseconds(10_000));
            network.remove_filters();
        });
    }

    fn slow_down(&self, node: &Node, random: &mut Random) {
        if random.one_in(2) {
            self.record(format!("slow writes and syncs of node {}", node.id), || {
                node.write_slowly(2 * SLOW_WRITE, SLOW_WRITE);
            });
        } else {
            // This also stops writes through a memory map, and the creation of files.
            self.record(format!("frozen disk of node {}", node.id), || {
                node.disk().freeze();
                sleep(SLOW_WRITE);
                node.disk().thaw();
            });
        }
    }

    fn watch(&self, log: &mut Changes, data: &Path) -> Vec<String> {
        let mut lines = Vec::new();
        while !self.is_over() {
            self.sleep(Duration::from_secs(10));
            lines.extend(log.read(data).iter().map(|change| self.describe(change)).inspect(|line| println!("{line}")));
        }
        lines
    }

    /// A change with its time, and the faults that may have caused it.
    fn describe(&self, change: &Change) -> String {
        let seconds = |time: SystemTime| time.duration_since(self.start).unwrap_or_default().as_secs_f64();
        let is_near =
            |fault: &&Fault| fault.start <= change.time && fault.end.is_none_or(|end| end + AFTERMATH >= change.time);
        let describe = |fault: &Fault| {
            let end = fault.end.map(|end| format!(" to {:.2} s", seconds(end))).unwrap_or_default();
            format!("{} from {:.2} s{end}", fault.description, seconds(fault.start))
        };
        let faults = self.faults.lock().expect("no thread panics with the lock");
        let near: Vec<_> = faults.iter().filter(is_near).map(describe).collect();
        let time = humantime::format_rfc3339_millis(change.time);
        format!("{time}, at {:.2} s: {}; faults: {}", seconds(change.time), change.description, near.join(", "))
    }
}
