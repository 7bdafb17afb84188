//! A mirror in a cluster of three nodes.

use super::pair::{SMALL, log, orders, section, source, start_with_file, wait_for, wait_for_output, wait_for_row};
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, concurrently};
use crate::support::files::directory::config;
use crate::support::nodes::{partitions, quick_cluster};
use crate::support::programs::shell::Shell;
use crate::support::transactions::abort_commit_and_begin;
use serde_json::json;

const REPLICATED: [&str; 2] = ["default.replication.factor=3", "min.insync.replicas=2"];

fn addresses(nodes: &[Broker]) -> String {
    nodes.iter().map(Broker::address).collect::<Vec<_>>().join(",")
}

fn start_target(source: &str) -> [Broker; 3] {
    let cluster = Cluster::combined().on_all(REPLICATED);
    concurrently([1, 2, 3].map(|id| cluster.node(id)), |node| start_with_file(node, &section(source, "")))
}

#[test]
fn all_replicas_equal_the_source_after_kills_on_both_sides() {
    let mut sources = Cluster::combined().on_all(REPLICATED).on_all(SMALL).start([1, 2, 3]);
    let there = Shell::new(&addresses(&sources));
    let write = "for p in 0 1 2; do seq 5 | klamm produce orders -p $p; done";
    there.output(&format!("klamm topic create orders -p 3; {write}; {write}; klamm topic trim orders --before 7 -y"));
    let mut targets = start_target(&addresses(&sources));
    let here = Shell::new(&addresses(&targets));
    wait_for_row(&here, "topics", &json!({"lag": 0}));
    for at in 0..3 {
        targets[at].kill();
        there.output(write);
        sources[at].kill();
        there.output(write);
        wait_for_output(&here, "klamm consume orders --exit | wc -l", &(39 + 30 * at).to_string());
        sources[at].restart();
        targets[at].restart();
        [&there, &here].iter().for_each(|shell| wait_for_output(shell, "klamm cluster health && echo done", "done"));
    }
    for partition in 0..3 {
        let logs = || sources.iter().chain(&targets).map(|node| log(node, partition, 7)).collect::<Vec<_>>();
        wait_for(logs, |logs| logs.iter().all(|log| log.is_ok() && *log == logs[0]));
    }
    there.output("klamm group seek billing -t orders --to 20 -y");
    here.output(&format!("klamm mirror promote prod; {write}"));
    assert_eq!(here.output("klamm consume orders --group billing --exit | wc -l").trim(), "75");
}

#[test]
fn a_standby_is_promoted_without_its_source_and_without_one_node() {
    let mut source = source(&[], "klamm topic create orders");
    abort_commit_and_begin(&mut source.client(), &orders());
    let mut targets = start_target(source.address());
    let here = Shell::new(&addresses(&targets));
    wait_for_row(&here, "topics", &json!({"lag": 0}));
    here.fails("klamm topic add-partitions orders -p 2", 1, "Add the partitions there");
    Shell::new(source.address()).output("klamm topic add-partitions orders -p 2");
    wait_for_row(&here, "topics", &json!({"partitions": 2, "lag": 0}));
    wait_for(|| log(&targets[1], 0, 0), |copy| *copy == log(&source, 0, 0));
    source.kill();
    targets[0].kill();
    wait_for_output(&here, "klamm mirror promote prod --force -y && echo done", "done");
    assert_eq!(here.output("echo new | klamm produce orders -p 0; klamm consume orders --exit"), "committed\nnew\n");
    targets[0].restart();
    wait_for(
        || targets.each_ref().map(|node| log(node, 0, 0)),
        |logs| logs.iter().all(|log| log.is_ok() && *log == logs[0]),
    );
}

#[test]
fn a_copy_has_the_replicas_and_segments_of_its_original_or_is_refused() {
    let sources = Cluster::combined().on_all(REPLICATED).on_all(["log.roll.ms=123456789"]).start([1, 2, 3]);
    Shell::new(&addresses(&sources)).output("klamm topic create orders");
    let cluster = quick_cluster().on_all(["default.replication.factor=1"]);
    let _controller = cluster.node(CONTROLLER).start();
    let start = |id| start_with_file(cluster.node(id), &section(&addresses(&sources), ""));
    let targets = concurrently([1, 2], start);
    let here = Shell::new(&addresses(&targets));
    wait_for_output(&here, "klamm mirror check prod | grep fails", "fewer_replicas");
    let _third = start(3);
    wait_for_row(&here, "topics", &json!({"lag": 0}));
    let mut client = targets[0].client();
    assert_eq!(partitions(&mut client, &orders())[0].replica_nodes.len(), 3);
    assert_eq!(
        ["min.insync.replicas", "segment.ms"].map(|name| config(&mut client, &orders(), name).0.unwrap()),
        ["2", "123456789"]
    );
    here.output("klamm mirror check prod");
}
