//! Random writes, transactions, compaction, deletions, faults of the store and restores. `KLAMM_TEST_ROUNDS` is the number of seeds.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::Ordering;
use std::thread::{self, sleep};

use super::bucket::{Bucket, in_memory};
use super::workers::{Workers, assert_consistent};
use super::{claim, shell};
use crate::support::broker::{Broker, program};
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, klamm};
use crate::support::random::{Random, seed};
use crate::support::tiered::{flush, with_backup};
use crate::support::{rounds, wait_until};

const STEPS: usize = 6;

struct Round<'a> {
    bucket: &'a Bucket,
    /// The brokers reach the bucket through this link.
    link: PathBuf,
    broker: &'a Broker,
    workers: &'a Workers<'a>,
    flushed: [i64; 2],
    keeps_deleted: bool,
    random: Random,
}

#[test]
fn a_restore_at_any_moment_is_a_consistent_cut() {
    for seed in (seed()..).take(rounds(3)) {
        println!("KLAMM_TEST_SEED={seed}");
        let bucket = Bucket::new();
        let link = bucket.path().with_file_name("link");
        fs::create_dir(bucket.path()).unwrap();
        symlink(bucket.path(), &link).unwrap();
        let start = |node: Node| {
            let node = with_backup(in_memory(node), &format!("file://{}", link.display()));
            let node = node
                .env("KLAMM_TIER_INTERVAL", "200ms")
                .env("KLAMM_TIER_DELETE_DELAY", if keeps_deleted(seed) { "1h" } else { "1s" });
            // A false failover would move the coordinators.
            node.env("KLAMM_CLUSTER_FAST_FAILOVER", "false").set(["log.cleaner.backoff.ms=100"]).start()
        };
        let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
        let brokers = if seed % 3 == 0 {
            concurrently([1, 2, 3], |id| start(cluster.node(id))).into()
        } else {
            vec![start(Node::new(1))]
        };
        let workers = Workers::new(&brokers);
        let mut round = Round {
            bucket: &bucket,
            link,
            broker: &brokers[0],
            workers: &workers,
            flushed: [0; 2],
            keeps_deleted: keeps_deleted(seed),
            random: Random::new(seed, 0),
        };
        thread::scope(|scope| {
            scope.spawn(|| workers.write_plainly(Random::new(seed, 1)));
            scope.spawn(|| workers.write_transactions(Random::new(seed, 2)));
            let result = catch_unwind(AssertUnwindSafe(|| round.run()));
            workers.stop.store(true, Ordering::SeqCst);
            result.unwrap_or_else(|panic| resume_unwind(panic));
        });
        let Round { flushed, mut random, .. } = round;
        drop(brokers);
        let restored = restore(&bucket, &mut random);
        assert_consistent(&restored, flushed);
        claim(&restored);
        flush(&restored);
        assert_consistent(&restore(&bucket, &mut random), flushed);
        bucket.assert_intact();
    }
}

fn keeps_deleted(seed: u64) -> bool {
    seed.is_multiple_of(2)
}

/// Restores a broker, after a first attempt that is killed.
fn restore(bucket: &Bucket, random: &mut Random) -> Broker {
    let node = bucket.backup_node().env("KLAMM_TIER_DELETE_DELAY", "1h");
    let (url, data) = (bucket.url(), node.data());
    let arguments = ["restore", &url, data.to_str().unwrap()];
    let mut first = program().args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    sleep(random.milliseconds(80));
    first.kill().and_then(|()| first.wait()).unwrap();
    if !fs::read_to_string(data.join("klamm.bucket")).is_ok_and(|lease| lease.contains("restored")) {
        klamm(&arguments).expect_success("klamm restore");
    }
    node.start()
}

impl Round<'_> {
    /// Ends with the loss of the store.
    fn run(&mut self) {
        wait_until("both applications work", || !self.workers.done().contains(&0));
        shell(self.broker).output("klamm config set topic __consumer_offsets internal.segment.bytes=1024");
        self.flush();
        for step in 0..STEPS {
            sleep(self.random.milliseconds(300));
            match self.random.below(6) {
                0 => self.flush(),
                1 => {
                    self.link_to("/dev/null".into());
                    sleep(self.random.milliseconds(800));
                    self.link_to(self.bucket.path());
                }
                2 => {
                    // The cut that waits for the upload has this topic.
                    shell(self.broker).output("klamm topic create brief --replicas 1; echo x | klamm produce brief");
                    let _stalled = self.stall_partition();
                    shell(self.broker).output("klamm topic delete brief -y");
                    self.drill();
                }
                3 if self.keeps_deleted => self.delete_and_undo(step),
                4 => self.lose_manifest(),
                _ => self.drill(),
            }
        }
        let _stalled = self.random.one_in(2).then(|| self.stall_partition());
        self.link_to("/dev/null".into());
    }

    fn flush(&mut self) {
        self.flushed = self.workers.done();
        flush(self.broker);
    }

    fn link_to(&self, target: PathBuf) {
        let new = self.link.with_extension("new");
        symlink(target, &new).and_then(|()| fs::rename(&new, &self.link)).unwrap();
    }

    /// Lets the writes of one manifest hang, while the other partitions continue.
    fn stall_partition(&mut self) -> File {
        let lock = File::open(self.bucket.folder(&self.random.pick(&self.workers.outputs).0).join(".lock")).unwrap();
        lock.lock().unwrap();
        sleep(self.random.milliseconds(2500));
        lock
    }

    fn lose_manifest(&mut self) {
        let path = self.bucket.manifest_path(&self.random.pick(&self.workers.outputs).0);
        fs::remove_file(&path).unwrap();
        wait_until("the leader has written the manifest again", || path.exists());
        self.flush();
        self.drill();
    }

    fn drill(&mut self) {
        assert_consistent(&restore(self.bucket, &mut self.random), self.flushed);
    }

    fn delete_and_undo(&mut self, step: usize) {
        let shell = shell(self.broker);
        shell.output(&format!(
            "klamm topic create t{step} --partitions 1 --replicas 1; seq 0 9 | klamm produce t{step}"
        ));
        self.flush();
        let mistake = self.random.pick(&["delete", "trim --before 4", "trim --before end"]);
        shell.output(&format!("klamm topic {mistake} t{step} -y"));
        sleep(self.random.milliseconds(400));
        let numbers = |topic: &str| {
            let line =
                format!("klamm restore --topic {topic} --as {topic}-{step} >&2 && klamm consume {topic}-{step} -e");
            let numbers = Vec::from_iter(shell.output(&line).lines().map(|line| line.parse::<i64>().unwrap()));
            assert_eq!(numbers, Vec::from_iter(0..numbers.len() as i64));
            numbers.len() as i64
        };
        assert_eq!(numbers(&format!("t{step}")), 10);
        assert!(numbers(if self.random.one_in(2) { "ledger" } else { "tiered" }) >= self.flushed[1]);
    }
}
