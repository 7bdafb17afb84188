//! Followers of a topic whose log has gaps.

use std::fs;

use crate::ONE_AT_A_TIME;
use crate::cluster::{Cluster, Layout, TIMEOUT};
use crate::network::address;
use crate::nodes::Program::Klamm;
use crate::nodes::{klamm, klamm_command};
use crate::support::process::run;

const SETTINGS: &str = "log.cleaner.backoff.ms=100\nlog.cleaner.min.cleanable.ratio=0\n";

#[test]
fn a_follower_recovers_from_a_kill_after_copying_a_log_that_is_no_longer_compacted() {
    let _alone = ONE_AT_A_TIME.lock();
    let layout = Layout { settings: SETTINGS.into(), ..Layout::combined(Klamm) };
    let Some(mut cluster) = Cluster::start(&layout) else { return };
    let name = cluster.topic.name.to_string();
    let configure = |settings: &[&str]| {
        klamm(1, &[&["config", "set", "topic", &name], settings].concat()).expect_success("klamm config set");
    };
    let produce = |key: &str| {
        let mut produce = klamm_command();
        produce.args(["produce", &name, "-p", "0", "-K", ":", "-b", &format!("{}:9092", address(1))]);
        run(&mut produce, format!("{key}:x\n").as_bytes(), TIMEOUT).expect_success("klamm produce");
    };
    configure(&["cleanup.policy=compact", "segment.ms=1"]);
    cluster.node(3).stop();
    ["first", "replaced", "replaced", "last"].into_iter().for_each(produce);
    let checkpoint = cluster.node(1).data().join("cleaner-offset-checkpoint");
    let cleaned = || fs::read_to_string(&checkpoint).ok()?.split_whitespace().last()?.parse::<i64>().ok();
    cluster.wait_until("the leader has compacted the log", |_| {
        produce("last");
        cleaned() >= Some(3)
    });
    configure(&["cleanup.policy=delete", "segment.ms=600000"]);

    cluster.node(3).start();
    cluster.wait_until_settled();
    cluster.node(3).kill_and_restart();
    cluster.wait_until_settled();
    // Only the new process can have acknowledged this record.
    cluster.node(2).stop();
    produce("after");
}
