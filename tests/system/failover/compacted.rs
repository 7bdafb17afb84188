//! Followers of a topic whose log has gaps.

use crate::failover::ONE_AT_A_TIME;
use crate::failover::cluster::{Cluster, Layout, TIMEOUT};
use crate::failover::ledger::batches;
use crate::failover::network::address;
use crate::failover::nodes::Program::Klamm;
use crate::failover::nodes::klamm;
use crate::support::broker;
use crate::support::process::run;

const SETTINGS: &str = "log.cleaner.backoff.ms=100\nlog.cleaner.min.cleanable.ratio=0\n";

#[test]
fn a_follower_recovers_from_a_kill_after_copying_a_log_that_is_no_longer_compacted() {
    let _alone = ONE_AT_A_TIME.lock();
    let layout = Layout { settings: SETTINGS.into(), ..Layout::combined(Klamm) };
    let mut cluster = Cluster::start(&layout);
    let name = cluster.topic.name.to_string();
    let configure = |settings: &[&str]| {
        klamm(1, &[&["config", "set", "topic", &name], settings].concat()).expect_success("klamm config set");
    };
    let produce = |key: &str, acks: &str| {
        let mut produce = broker::program();
        produce.args(["produce", &name, "-p", "0", "-K", ":", "-X", acks, "-b", &format!("{}:9092", address(1))]);
        run(&mut produce, format!("{key}:x\n").as_bytes(), TIMEOUT).expect_success("klamm produce");
    };
    configure(&["cleanup.policy=compact", "segment.ms=1"]);
    cluster.node(3).stop();
    // The last batch of an idempotent producer would leave no gap.
    ["first", "replaced", "replaced"].into_iter().for_each(|key| produce(key, "acks=1"));
    let log = cluster.node(1).data().join(format!("{name}-0"));
    cluster.wait_until("the leader's log has a gap", |_| {
        produce("last", "acks=1");
        let batches = batches(&log);
        batches.contains_key(&0) && !batches.contains_key(&1)
    });
    configure(&["cleanup.policy=delete", "segment.ms=600000"]);

    cluster.node(3).start();
    cluster.wait_until_settled();
    cluster.node(3).kill_and_restart();
    cluster.wait_until_settled();
    // Only the new process can have acknowledged this record.
    cluster.node(2).stop();
    produce("after", "acks=all");
}
