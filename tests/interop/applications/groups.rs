//! Each diagnosis of a group, and the healthy groups that must not get one.

use super::Stage;
use crate::support::wait_until;
use serde_json::json;

const NONE: [&str; 0] = [];

/// The commands between backticks.
fn commands(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

#[test]
fn a_group_without_progress_is_named_but_no_record_is_offered_for_skipping() {
    for protocol in ["classic", "consumer"] {
        let mut stage = Stage::start("printf '1\\n2\\npoison\\n4\\n5\\n' | klamm produce refunds");
        stage.play(json!(["join", "app", "g", "refunds", {"group.protocol": protocol}]));
        stage.play(json!(["read", "app", 2]));
        stage.pass("g", 59);
        assert_eq!(stage.diagnosis("g"), "The group has 3 uncommitted records.");
        stage.pass("g", 1);
        stage.expect("g", "no commit there has advanced for 60 s, and 3 uncommitted records wait for client app");
        stage.pass("g", 239);
        assert_eq!(stage.alarms(), NONE);
        stage.pass("g", 1);
        let diagnosis = stage.expect("g", "no commit there has advanced for 5 min");
        assert_eq!(stage.alarms(), ["group_stuck"]);
        assert!(stage.shell.output("klamm lag 2>&1").contains("group g has made no progress in refunds-0"));

        assert_eq!(commands(&diagnosis), NONE);
        assert!(!stage.console.get("/group?id=g").1.contains("Skip this"));

        // The consumer's log has named the record.
        let skip = "klamm group seek g -t refunds:0 --to 3";
        stage.shell.fails(&format!("{skip} --yes"), 1, "a reset fails until they have stopped");
        stage.play(json!(["close", "app"]));
        stage.shell.output(&format!("{skip} --yes"));
        assert_eq!(stage.shell.json("klamm lag g")[0]["committed"], 3);
        stage.shell.output("klamm group seek g --to +1 --yes");
        assert_eq!(stage.shell.json("klamm lag g")[0]["committed"], 4);
        assert_eq!(stage.alarms(), NONE);
    }
}

#[test]
fn a_member_that_advances_in_another_partition_is_busy() {
    let mut stage = Stage::start(
        "klamm topic create t -p 2; seq 50 | klamm produce t -p 0; seq 50 | klamm produce t -p 1; klamm group seek g -t t --to 0 -y",
    );
    stage.play(json!(["join", "app", "g", "t", {}]));
    for _ in 0..4 {
        stage.play(json!(["read", "app", 1]));
        stage.pass("g", 200);
        assert_eq!(stage.alarms(), NONE);
    }
    stage.play(json!(["read", "app", 1]));
    let diagnosis = stage.expect("g", "is busy: client app advances in t-");
    assert!(diagnosis.contains("has waited for 13 min"), "{diagnosis}");
}

#[test]
fn the_groups_with_the_most_waiting_records_come_first_and_all_are_marked() {
    let names = ["a", "b", "c", "d", "e", "f", "g"];
    let seeks = (1..).zip(names).map(|(at, group)| format!("klamm group seek {group} -t t --to {} -y;", 10 - at));
    let mut stage = Stage::start(&format!(
        "seq 10 | klamm produce t; {} klamm group seek idle -t t --to 0 -y",
        String::from_iter(seeks)
    ));
    for group in names {
        stage.play(json!(["join", group, group, "t", {}]));
        stage.diagnosis(group);
    }
    stage.pass("a", 300);
    names.iter().for_each(|group| drop(stage.diagnosis(group)));
    let findings = stage.console.json("/")["findings"].clone();
    let stuck = findings.as_array().unwrap().iter().filter(|finding| finding["kind"] == "group_stuck");
    assert_eq!(String::from_iter(stuck.map(|finding| &finding["problem"].as_str().unwrap()[6..7])), "gfedc");
    for group in stage.console.json("/groups")["groups"].as_array().unwrap() {
        assert_eq!(group["has_alarm"], group["id"] != "idle", "{group}");
    }
}

#[test]
fn a_consumer_that_hangs_before_its_first_commit_gets_an_alarm_when_it_leaves() {
    let mut stage = Stage::start("seq 5 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {}]));
    stage.pass("g", 290);
    stage.expect("g", "has never committed");
    assert_eq!(stage.alarms(), NONE);
    stage.play(json!(["close", "app"]));
    stage.pass("g", 10);
    stage.expect("g", "5 uncommitted records wait. Its member, of client app, has left");
    assert_eq!(stage.alarms(), ["group_stuck"]);
}

#[test]
fn a_consumer_that_hangs_until_it_leaves_stays_stuck_and_is_named() {
    let mut stage = Stage::start("seq 5 | klamm produce t; klamm group seek g -t t --to 2 -y");
    stage.play(json!(["join", "app", "g", "t", {"session.timeout.ms": 5000, "max.poll.interval.ms": 5000}]));
    stage.pass("g", 60);
    wait_until("the consumer has left", || stage.diagnosis("g").contains("has no members"));
    for _ in 0..3 {
        stage.pass("g", 300);
        assert_eq!(stage.alarms(), ["group_stuck"]);
    }
    let diagnosis = stage.expect("g", "has no members: the last one, of client app, left");
    assert!(
        diagnosis.contains("no progress in t-0") && diagnosis.contains("max.poll.interval.ms (5.0 s)"),
        "{diagnosis}"
    );
    stage.shell.output("klamm group seek g --to +1 --yes");
    assert_eq!(stage.alarms(), NONE);
}

#[test]
fn a_consumer_that_fails_at_each_start_gets_an_alarm() {
    let mut stage = Stage::start("seq 5 | klamm produce t");
    for _ in 0..4 {
        assert_eq!(stage.alarms(), NONE);
        stage.play(json!(["join", "app", "g", "t", {}]));
        stage.pass("g", 1);
        stage.play(json!(["close", "app"]));
    }
    let diagnosis =
        stage.expect("g", "keeps losing members: it has lost one 4 times, and no commit in t-0 has advanced");
    assert!(diagnosis.contains("of client app, left ") && diagnosis.contains("after it had joined"), "{diagnosis}");
    assert_eq!(stage.alarms(), ["group_rebalances"]);
}

#[test]
fn a_static_member_that_is_restarted_again_and_again_gets_an_alarm() {
    let mut stage = Stage::start("seq 5 | klamm produce t");
    for _ in 0..5 {
        assert_eq!(stage.alarms(), NONE);
        stage.play(json!(["join", "app", "g", "t", {"group.instance.id": "one"}]));
        stage.pass("g", 1);
        // A static member does not leave when it closes.
        stage.play(json!(["close", "app"]));
    }
    stage.expect("g", "The last one, of client app, was restarted ");
    assert_eq!(stage.alarms(), ["group_rebalances"]);
}

#[test]
fn aborted_records_do_not_wait_for_a_commit() {
    let mut stage = Stage::start("seq 2 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {}]));
    stage.play(json!(["read", "app", 2]));
    stage.play(json!(["begin", "writer", "t"]));
    stage.pass("g", 20);
    stage.play(json!(["abort", "writer"]));
    wait_until("the transaction has ended", || stage.diagnosis("g").contains("has committed all records"));
    stage.pass("g", 400);
    assert_eq!(stage.alarms(), NONE);
    assert_eq!(stage.shell.json("klamm lag g --seconds")[0]["lag_seconds"], 0);
}

#[test]
fn an_abandoned_group_is_a_finding_after_more_than_a_day() {
    let stage = Stage::start("seq 5 | klamm produce t; klamm group seek g -t t --to 2 -y");
    stage.pass("g", 25 * 3600);
    assert_eq!(stage.alarms(), NONE);
    stage.pass("g", 2 * 3600);
    assert_eq!(stage.alarms(), ["group_lag"]);
}

#[test]
fn a_group_that_advances_every_30_seconds_raises_nothing() {
    let mut stage = Stage::start("seq 100 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {}]));
    for _ in 0..5 {
        stage.play(json!(["read", "app", 1]));
        stage.pass("g", 30);
        assert_eq!(stage.alarms(), NONE);
    }
    assert_eq!(stage.shell.run("klamm lag g").errors, "");
}

#[test]
fn a_nightly_job_raises_nothing() {
    let mut stage = Stage::start("seq 9 | klamm produce t; klamm group seek g -t t --to 0 -y");
    for pause_seconds in [24 * 3600, 300, 0] {
        stage.play(json!(["join", "job", "g", "t", {}]));
        stage.pass("g", 5);
        assert_eq!(stage.alarms(), NONE);
        stage.play(json!(["read", "job", 2]));
        stage.pass("g", 5);
        stage.play(json!(["close", "job"]));
        stage.pass("g", pause_seconds);
        assert_eq!(stage.alarms(), NONE);
    }
}

#[test]
fn an_idle_topic_raises_nothing_even_with_an_unread_marker_or_a_new_record() {
    let mut stage = Stage::start("klamm topic create t -p 1");
    stage.play(json!(["begin", "writer", "t"]));
    stage.play(json!(["commit", "writer"]));
    stage.play(json!(["join", "app", "g", "t", {}]));
    stage.play(json!(["read", "app", 1]));
    stage.pass("g", 300);
    assert!(stage.diagnosis("g").starts_with("The group has committed all records"), "{}", stage.diagnosis("g"));
    assert_eq!(stage.alarms(), NONE);
    stage.shell.output("echo late | klamm produce t");
    stage.pass("g", 5);
    assert_eq!(stage.alarms(), NONE);
    stage.pass("g", 55);
    stage.expect("g", "no progress in t-0: no commit there has advanced for 60 s");
}

#[test]
fn a_group_that_started_at_the_end_has_first_never_committed_and_then_its_first_commit_there() {
    let mut stage = Stage::start("seq 1000 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {"auto.offset.reset": "latest"}]));
    stage.pass("g", 300);
    stage.expect("g", "has never committed");
    assert_eq!(stage.alarms(), NONE);
    stage.play(json!(["read_a_new_record", "app", "t"]));
    let diagnosis = stage.expect("g", "made its first commit at the end of t, after 1,00");
    assert!(diagnosis.starts_with("The group has committed all records."), "{diagnosis}");
}

#[test]
fn a_topic_without_records_is_named_with_a_similar_one() {
    let mut stage = Stage::start("seq 3 | klamm produce orders; klamm topic create ordres -p 2");
    stage.play(json!(["join", "app", "g", "ordres", {}]));
    let diagnosis = stage.expect("g", "reads ordres, which never had a record. The most similar topic is orders.");
    assert!(diagnosis.contains("has committed all records"), "{diagnosis}");
}

#[test]
fn a_member_without_a_partition_is_named() {
    let mut stage = Stage::start("seq 3 | klamm produce t");
    stage.play(json!(["join", "a", "g", "t", {}]));
    stage.play(json!(["join", "b", "g", "t", {}]));
    wait_until("the group is stable", || stage.diagnosis("g").contains("no partition"));
    stage.expect("g", "has 1 member with no partition (client b)");
}

#[test]
fn a_member_that_exceeds_its_poll_interval_again_and_again_is_named() {
    for mut settings in [json!({"session.timeout.ms": 1000}), json!({"group.protocol": "consumer"})] {
        settings["max.poll.interval.ms"] = 1000.into();
        let mut stage = Stage::start("seq 3 | klamm produce t");
        stage.play(json!(["join", "slow", "g", "t", settings]));
        stage.pass("g", 1);
        stage.play(json!(["work_too_long", "slow", 2, 2.2]));
        let diagnosis = stage.expect("g", "keeps losing members");
        assert!(
            diagnosis.contains("of client slow") && diagnosis.contains("max.poll.interval.ms (1.0 s)"),
            "{diagnosis}"
        );
        assert_eq!(stage.alarms(), ["group_rebalances"]);
    }
}

#[test]
fn records_that_expired_unread_are_counted() {
    let mut stage = Stage::start("klamm topic create t -p 1 retention.ms=1d; seq 10 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {}]));
    stage.play(json!(["read", "app", 2]));
    stage.play(json!(["close", "app"]));
    stage.pass("g", 2 * 24 * 3600);
    wait_until("the records have expired", || stage.diagnosis("g").contains("expired"));
    stage.expect("g", "has missed up to 8 records that expired unread, as in t-0");
}

#[test]
fn a_group_behind_an_open_transaction_waits_for_its_producer_and_is_not_stuck() {
    let mut stage = Stage::start("seq 2 | klamm produce t");
    stage.play(json!(["join", "app", "g", "t", {"isolation.level": "read_committed"}]));
    stage.play(json!(["read", "app", 2]));
    stage.play(json!(["begin", "payments", "t"]));
    stage.pass("g", 90);
    let diagnosis = stage.expect("g", "(transactional ID payments) has kept it open for 90 s, from offset 2 of t-0 on");
    assert!(diagnosis.starts_with("The group has not advanced past an open transaction: producer "), "{diagnosis}");
    assert_eq!(stage.alarms(), NONE);
    stage.pass("g", 210);
    assert_eq!(stage.alarms(), ["group_waits"]);
    stage.play(json!(["commit", "payments"]));
    wait_until("the transaction has ended", || !stage.diagnosis("g").contains("open transaction"));
    assert_eq!(stage.alarms(), NONE);
}
