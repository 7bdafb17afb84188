//! A copy that is delayed or interrupted shows its lag, and catches up.

use super::pair::{Pair, SMALL, log, orders, section, source, start_with_file, wait_for, wait_for_row};
use crate::support::batch::Batch;
use crate::support::cluster::{CONTROLLER, concurrently};
use crate::support::nodes::{quick_cluster, wait_until_in_sync};
use crate::support::programs::shell::Shell;
use crate::support::requests::{produce_at, set};
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

#[test]
fn the_lag_in_seconds_is_the_age_of_the_newest_copied_record() {
    let source = source(&[], "klamm topic create orders");
    let hour_ago = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64 - 3_600_000;
    let batch = Batch::at(&[&"x".repeat(500_000)], hour_ago).build();
    (0..2).for_each(|offset| produce_at(&mut source.client(), &orders(), 0, batch.clone(), offset));
    // The rate delays the second batch for minutes.
    let pair = Pair::with_source(source, "rate = 2000");
    wait_for_row(&pair.here, "topics", &json!({"lag": 1}));
    let status = || serde_json::from_str::<Value>(&pair.here.run("klamm mirror status prod -o json").output).unwrap();
    wait_for(status, |status| {
        status["topics"][0]["lag_seconds"].as_f64().is_some_and(|lag| (3600.0..3700.0).contains(&lag))
    });
}

#[test]
fn a_promotion_that_a_kill_has_interrupted_completes_without_force() {
    let mut pair = Pair::start("seq 2 | klamm produce orders", "");
    pair.wait_until_equal(0);
    set(&mut pair.target.client(), &orders(), "mirror.state", Some("promoting"));
    pair.while_target_is_down("echo 3 | klamm produce orders; klamm group seek billing -t orders --to 1 -y");
    wait_for_row(&pair.here, "topics", &json!({"state": "promoting"}));
    pair.here.output("klamm mirror promote prod; echo 4 | klamm produce orders");
    assert_eq!(pair.here.output("klamm consume orders --group billing --exit"), "2\n3\n4\n");
}

/// The unclean election makes sure that the shorter log leads. Both logs have only the leader epoch of the source.
#[test]
fn a_follower_ahead_of_the_new_leader_returns_to_the_isr_while_the_source_is_down() {
    let mut source = source(&[], "echo 1 | klamm produce orders");
    let cluster = quick_cluster().on_all(SMALL).on_all([
        "default.replication.factor=2",
        "offsets.topic.replication.factor=2",
        "min.insync.replicas=1",
        "replica.fetch.backoff.ms=50",
    ]);
    let _controller = cluster.node(CONTROLLER).start();
    let section = section(source.address(), "");
    let [mut ahead, mut behind] = concurrently([1, 2], |id| start_with_file(cluster.node(id), &section));
    let short = log(&source, 0, 0);
    wait_for(|| log(&behind, 0, 0), |copy| *copy == short);
    wait_until_in_sync(&ahead, &orders(), 2);
    behind.stop();
    Shell::new(source.address()).output("echo 2 | klamm produce orders");
    let long = log(&source, 0, 0);
    wait_for(|| log(&ahead, 0, 0), |copy| *copy == long);
    source.stop();
    ahead.stop();

    behind.restart();
    Shell::new(behind.address()).output("klamm cluster elect orders -y");
    ahead.restart();
    wait_until_in_sync(&behind, &orders(), 2);
    let logs = || [&ahead, &behind].map(|broker| log(broker, 0, 0));
    wait_for(logs, |logs| logs.iter().all(|copy| *copy == short));
    source.restart();
    wait_for(logs, |logs| logs.iter().all(|copy| *copy == long));
}
