//! A single broker with default settings loses power on a real file system, under transactions, groups, a queue, compaction, schemas and
//! deleted topics. Nothing that it has acknowledged is lost. `KLAMM_TEST_ROUNDS` sets the number of failures for each file system.

mod clients;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::loop_device::LoopDevice;
use crate::support::broker::{Broker, DATA, command_at};
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::reserve_address;
use crate::support::process::run;
use crate::support::queues::queue::{Queue, create_group, settings};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, topic_name};
use crate::support::wait_until;
use clients::Workload;

/// After this many, the test begins with an empty disk, so that its checks stay short.
const FAILURES_PER_DISK: usize = 10;
const SETTINGS: [&str; 6] = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=2",
    "share.coordinator.state.topic.num.partitions=2",
    "log.cleaner.backoff.ms=300",
    "log.segment.delete.delay.ms=100",
    "log.flush.offset.checkpoint.interval.ms=1000",
];

#[test]
fn power_failures_lose_nothing_on_ext4() {
    lose_power_on("ext4");
}

#[test]
fn power_failures_lose_nothing_on_xfs() {
    lose_power_on("xfs");
}

fn lose_power_on(file_system: &str) {
    let failures = std::env::var("KLAMM_TEST_ROUNDS").map_or(4, |rounds| rounds.parse().expect("rounds are a number"));
    let random = &mut Random::new(seed(), 0);
    let mut replays = 0;
    for done in (0..failures).step_by(FAILURES_PER_DISK) {
        let log = use_disk(&LoopDevice::mount(file_system), FAILURES_PER_DISK.min(failures - done), random);
        replays += log.matches("replayed the journal").count();
    }
    println!("{failures} power failures on {file_system}; {replays} starts replayed the journal");
    assert!(replays > 0);
}

/// Returns the log of the broker.
fn use_disk(device: &LoopDevice, failures: usize, random: &mut Random) -> String {
    let directory = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(device.folder().keep(), directory.path().join(DATA)).unwrap();
    let registry = BuiltIn::reserve();
    let mut command = command_at(&reserve_address(), &directory.path().join(DATA), &SETTINGS);
    command.env("KLAMM_REGISTRY_LISTEN", registry.url.trim_start_matches("http://"));
    let mut broker = Broker::start_by(directory, command).0;
    let mut workloads = clients::all(&mut broker.client(), registry);
    let topic = &Topic::create(&mut broker.client(), 1, &[]);
    let takes_dead_letters = [("errors.deadletterqueue.group.enable", "true")];
    let dead_letters = &Topic::create_named(&mut broker.client(), topic_name("dlq.jobs"), 1, &takes_dead_letters);
    let brokers = &[broker.address().to_owned()];
    create_group(brokers, "workers", topic, &settings(dead_letters, false));
    Queue { brokers, group: "workers", topic, dead_letters, is_selecting: false }.run(random.next(), |_| {
        for _ in 0..failures {
            lose_power_under_load(&mut broker, device, &mut workloads, random);
            mark_reboot(&broker.data());
            verify(&broker.data());
            broker.restart();
            workloads.iter_mut().for_each(|workload| workload.check(&mut broker.client()));
        }
    });
    assert!(broker.stop().0.success());
    verify(&broker.data());
    broker.log()
}

fn lose_power_under_load(
    broker: &mut Broker,
    device: &LoopDevice,
    workloads: &mut [Box<dyn Workload>],
    random: &mut Random,
) {
    let steps = &AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for workload in workloads {
            let mut client = Client::connect(broker.address());
            let mut random = Random::new(random.next(), 0);
            scope.spawn(move || {
                for _ in (0..5_000).map_while(|_| workload.step(&mut client, &mut random)) {
                    steps.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let wanted = 20 + random.below(600_usize);
        // A busy machine loses power after fewer steps.
        let deadline = Instant::now() + Duration::from_secs(4);
        wait_until("the clients make progress", || {
            steps.load(Ordering::Relaxed) >= if Instant::now() < deadline { wanted } else { 20 }
        });
        broker.signal(Signal::STOP);
        device.lose_power(|| broker.kill());
    });
}

/// Changes the boot id in `klamm.boot`. The file keeps its inode, so that the directory does not look like a copy.
fn mark_reboot(data: &Path) {
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let path = data.join("klamm.boot");
    fs::write(&path, fs::read_to_string(&path).unwrap().replace(boot_id.trim(), "an-earlier-boot")).unwrap();
}

fn verify(data: &Path) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    run(command.args(["log", "verify"]).arg(data), b"", Duration::from_secs(60)).expect_success("klamm log verify");
}
