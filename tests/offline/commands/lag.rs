//! Lag in seconds, its trend, and committed offsets in files.

use crate::support::broker::Broker;
use crate::support::console;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::{QUICK_GROUPS, check_seconds, export_and_import};
use crate::support::raw::Client;
use crate::support::requests::{join_alone, new_group, subscription, text, topic_name};
use crate::support::wait_until;
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{GroupId, JoinGroupRequest, SyncGroupRequest};
use serde_json::{Value, json};
use std::time::{Duration, Instant, SystemTime};

#[test]
fn lag_is_measured_in_seconds() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    check_seconds(&shell);
    shell.output("klamm group seek slow --to start -y");
    assert_eq!(
        shell.output("klamm lag"),
        "GROUP  LAG  PARTITIONS\nslow     4           3\n",
        "pipes get what they always got"
    );
    assert_eq!(shell.json("klamm lag"), json!([{"group": "slow", "lag": 4, "partitions": 3}]));
    let shown = shell.on_terminal("klamm lag");
    assert!(
        shown.starts_with("GROUP LAG PARTITIONS LAG TIME\nslow 4 3 1") && shown.ends_with("slow: no members\n"),
        "{shown}"
    );
}

#[test]
fn a_member_that_has_not_committed_has_a_lag_and_prevents_a_reset() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 3; for p in 0 1; do seq 9 | klamm produce t -p $p; done");
    shell.output("klamm topic trim t -p 1 --before 2 -y; klamm group seek stuck -t t:0 --to 8 -y");
    let mut client = Client::connect(broker.address());
    join_alone(&mut client, &GroupId(text("stuck")), "t");
    for rows in [shell.json("klamm lag stuck"), shell.json("klamm group describe stuck")["partitions"].clone()] {
        let found = [0, 1, 2].map(|row: usize| (rows[row]["committed"].as_i64(), rows[row]["lag"].as_i64()));
        assert_eq!(found, [(Some(8), Some(1)), (None, Some(7)), (None, Some(0))]);
    }
    shell.fails("klamm lag --max 7", 1, "group stuck has no commit in 1 partition");
    let preview = shell.output("klamm group reset stuck --to start --dry-run 2>&1");
    assert!(preview.starts_with("klamm: group stuck has 1 member;"), "{preview}");
    shell.fails("klamm group seek idle -t t --to 0 -y; klamm group delete idle stuck -y", 1, "deleted only idle");
}

#[test]
fn an_assigned_topic_that_was_deleted_is_not_taken_for_offline() {
    let (broker, console) = console::start("[kafka]\n\"group.initial.rebalance.delay.ms\" = 0");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1");
    let mut client = Client::connect(broker.address());
    let group = new_group(&mut client);
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription(&topic_name("t")));
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    let joined = client.call(&join, 3);
    assert!(shell.run("klamm lag").errors.contains("is rebalancing"));
    let page = console.json(&format!("/group?id={}", group.as_str()));
    assert!(page["diagnosis"].as_str().unwrap().contains("is rebalancing"), "{page}");
    // ConsumerProtocolAssignment, version 0, with partition 0 of `t`.
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\xff\xff\xff\xff"));
    let sync = SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_assignments(vec![assignment]);
    assert_eq!(client.call(&sync, 3).error_code, 0);
    let lag = format!("klamm lag {} --max 0", group.as_str());
    assert_eq!(shell.json(&lag)[0]["topic"], "t");
    shell.output("klamm topic delete t -y");
    assert_eq!(shell.json(&lag), json!([]));
    assert_eq!(console.json(&format!("/group?id={}", group.as_str()))["partitions"], json!([]));
    assert_eq!(console.json("/groups")["groups"][0]["unknown_partitions"], 0);
}

#[test]
fn the_trend_follows_the_commits_of_a_group() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("seq 100000 | klamm produce calm; seq 1000 | klamm produce busy");
    let rounds = shell.start(
        "for i in $(seq 600); do klamm group seek fast -t calm --to $((i * 10)) -y; seq 100 | klamm produce busy
         klamm group seek slow -t busy --to $i -y; echo round; sleep 0.1; done 2> /dev/null",
    );
    while rounds.next_line() != "round" {}
    let rows = shell.json("klamm lag fast slow --trend");
    assert_eq!((&rows[0]["trend"], &rows[1]["trend"]), (&json!("shrinking"), &json!("growing")), "{rows}");
    assert!(rows[0]["lag_per_second"].as_f64() < Some(0.0) && rows[1]["lag_per_second"].as_f64() > Some(0.0), "{rows}");
}

#[test]
fn offsets_go_to_a_file_and_back() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    export_and_import(&shell);
    let member = shell.start("klamm consume saved -g second");
    member.next_line();
    shell.fails("klamm group import second saved.csv -y", 1, "Stop its consumers first");
}

/// The batch spans ten minutes, so the time of its second record needs a fetch.
fn commit_within_a_batch(shell: &Shell, value_bytes: usize, groups: &[&str]) {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let records = [now_ms - 900_000, now_ms - 300_000].map(|ts| json!({"value": "x".repeat(value_bytes), "ts": ts}));
    shell.write("batch.json", json!(records).to_string());
    shell.output("klamm produce t -J batch.json");
    groups.iter().for_each(|group| drop(shell.output(&format!("klamm group seek {group} -t t --to 1 -y"))));
}

#[test]
fn the_lag_in_seconds_is_that_of_the_record_and_not_of_its_batch() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    commit_within_a_batch(&shell, 1, &["within"]);
    shell.output("klamm group seek before -t t --to start -y");
    let minutes = |group: &Value| (group["group"].to_string(), group["lag_seconds"].as_u64().unwrap() / 300 * 5);
    let found = Vec::from_iter(shell.json("klamm lag --seconds").as_array().unwrap().iter().map(minutes));
    assert_eq!(found, [("\"before\"".into(), 15), ("\"within\"".into(), 5)]);
    shell.output("klamm topic trim t --before 1 -y");
    assert_eq!(minutes(&shell.json("klamm lag before --seconds")[0]).1, 5, "a deleted record has no age");
}

#[test]
fn a_throttled_fetch_does_not_count_as_no_records() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    commit_within_a_batch(&shell, 5000, &["g"]);
    shell.output("klamm quota set --client-id '<default>' consumer_byte_rate=1");
    let lag = "klamm lag g --max 60min";
    wait_until("the quota applies", || shell.run(lag).code != Some(0));
    shell.fails(lag, 1, "THROTTLING_QUOTA_EXCEEDED");
}

#[test]
fn a_description_does_not_wait_for_a_quota() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    commit_within_a_batch(&shell, 5000, &["g"]);
    shell.output("klamm quota set --client-id '<default>' consumer_byte_rate=400");
    wait_until("the quota applies", || {
        let since = Instant::now();
        let shown = shell.on_terminal("klamm group describe g");
        assert!(since.elapsed() < Duration::from_secs(20), "the timeout is 30 seconds");
        shown.contains("t 0 1 2 1 - -")
    });
}

#[test]
fn the_lag_of_several_groups_does_not_wait_for_a_quota() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    commit_within_a_batch(&shell, 50_000, &["g", "h"]);
    shell.output("klamm quota set --client-id '<default>' consumer_byte_rate=400");
    wait_until("the quota applies", || {
        let since = Instant::now();
        let shown = shell.on_terminal("klamm lag g h");
        assert!(since.elapsed() < Duration::from_secs(20), "the throttle time is about two minutes");
        shown.contains("h t 0 1 2 1 -")
    });
}
