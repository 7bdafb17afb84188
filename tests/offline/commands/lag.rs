//! Lag in seconds, its trend, and committed offsets in files.

use crate::commands::everyday::QUICK_GROUPS;
use crate::commands::shell::Shell;
use crate::support::broker::Broker;
use crate::support::commands::CONSUMER_GROUPS;
use crate::support::group_member::GroupMember;
use crate::support::java::Tools;
use crate::support::process::{print_skipped, works};
use crate::support::raw::Client;
use crate::support::requests::{text, topic_name};
use crate::support::wait_until;
use kafka_protocol::messages::GroupId;
use serde_json::json;

/// Writes a record with this age in seconds.
fn produce_old(shell: &Shell, target: &str, seconds: u32) {
    shell.output(&format!(
        r#"echo "{{\"value\": \"v\", \"ts\": $(($(date +%s) - {seconds}))000}}" | klamm produce {target} -J"#
    ));
}

pub fn check_seconds(shell: &Shell) {
    shell.output("klamm topic create aged -p 3");
    for (partition, seconds) in [(0, 7200), (0, 600), (1, 90)] {
        produce_old(shell, &format!("aged -p {partition}"), seconds);
    }
    // Larger than the first fetch for each partition.
    shell.output("head -c 200000 /dev/zero > large; for p in 1 2; do klamm produce aged -p $p large; done");
    shell.output("klamm group seek slow -t aged --to start -y");
    let seconds = |row: usize| shell.json("klamm lag slow --seconds")[row]["lag_seconds"].as_i64().unwrap();
    for (row, age) in [(0, 7200), (1, 90), (2, 0)] {
        assert!((age..age + 60).contains(&seconds(row)), "{row}: {}", seconds(row));
    }
    shell.fails("klamm lag slow --max 1h", 1, "group slow is 2h");
    shell.fails("klamm lag slow --max 4", 1, "group slow is 5 records behind, which exceeds the limit of 4");
    shell.fails("klamm lag --max 1M", 2, "M is ambiguous");
    shell.output("klamm topic trim aged -p 0 --before 1 -y; klamm lag slow --max 1h");
    assert!((600..660).contains(&seconds(0)), "deleted records do not count");
    assert_eq!(shell.run("klamm lag --max 5min").code, Some(1));
    shell.output("klamm group seek slow --to end -y; klamm lag slow --max 0s");
    assert_eq!(shell.json("klamm lag slow --trend")[0]["trend"], "caught up");
    shell.fails("klamm lag --max soon", 2, "a time such as 5min");
}

pub fn export_and_import(shell: &Shell) {
    shell.output("klamm topic create saved -p 2; for p in 0 1; do seq 9 | klamm produce saved -p $p; done");
    shell.output("klamm group seek saver -t saved --to 4 -y; klamm group export saver > saved.csv");
    let saved = "saved,0,4\nsaved,1,4\n";
    assert_eq!(shell.output("klamm group seek saver --to end -y > /dev/null; cat saved.csv"), saved);
    shell.fails("klamm group import saver saved.csv", 2, "--yes");
    assert_eq!(shell.output("klamm group export saver -t saved:1"), "saved,1,9\n");
    shell.output("klamm group import saver saved.csv -y; klamm group export saver | klamm group import second - -y");
    assert_eq!(shell.output("klamm group export second"), saved);

    shell.write("edited.csv", "\u{feff}topic;partition;offset\r\nsaved;0;99\r\n");
    assert!(shell.run("klamm group import saver edited.csv -y").errors.contains("99 becomes 9"));
    shell.write("utf16.csv", b"\xff\xfes\0");
    shell.fails("klamm group import saver utf16.csv -y", 2, "UTF-16");
    shell.fails("printf 'saved,1,0\\nsaved,7,0' | klamm group import saver - -y", 2, "partition 7 of saved");
    assert_eq!(shell.output("klamm group export saver"), "saved,0,9\nsaved,1,4\n", "a wrong file changes nothing");
    shell.fails("klamm group export savr", 1, "the most similar group is saver");
}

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
    let Some(shown) = shell.on_terminal("klamm lag") else { return };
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
    let mut member = GroupMember::new("member", &GroupId(text("stuck")), &[topic_name("t")]);
    wait_until("the member has its partitions", || {
        member.apply(&client.call(&member.heartbeat(), 1)).unwrap();
        !member.partitions.is_empty() && !member.must_report
    });
    for rows in [shell.json("klamm lag stuck"), shell.json("klamm group describe stuck")["partitions"].clone()] {
        let found = [0, 1, 2].map(|row: usize| (rows[row]["committed"].as_i64(), rows[row]["lag"].as_i64()));
        assert_eq!(found, [(Some(8), Some(1)), (None, Some(7)), (None, Some(0))]);
    }
    shell.fails("klamm lag --max 7", 1, "group stuck has no commit in 1 partition");
    let preview = shell.output("klamm group reset stuck --to start --dry-run 2>&1");
    assert!(preview.starts_with("klamm: group stuck has 1 member;"), "{preview}");
}

#[test]
fn the_marker_of_a_transaction_is_no_unread_record() {
    if !works("kcat", &["-V"]) {
        return print_skipped("lag behind a transaction: no kcat");
    }
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create paid -p 1; seq 3 | kcat -b $KLAMM_BROKERS -P -t paid -X transactional.id=t");
    shell.output("klamm group seek g -t paid --to 3 -y");
    wait_until("the marker is written", || shell.json("klamm lag")[0]["lag"] == 1);
    assert_eq!(shell.json("klamm lag --max 0s")[0]["lag_seconds"], 0);
    assert_eq!(shell.output("klamm consume paid --last 2"), "2\n3\n");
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
fn offsets_go_to_a_file_and_back_also_through_kafkas_tool() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    export_and_import(&shell);
    let member = shell.start("klamm consume saved -g second");
    member.next_line();
    shell.fails("klamm group import second saved.csv -y", 1, "Stop its consumers first");

    let Some(tools) = Tools::gather("offsets in files of kafka-consumer-groups") else { return };
    let (session, file) = (tools.session(&broker), shell.home.path().join("saved.csv"));
    let reset = ["--group", "saver", "--reset-offsets"];
    session.output(CONSUMER_GROUPS, &[&reset[..], &["--from-file", file.to_str().unwrap(), "--execute"]].concat());
    assert_eq!(shell.output("klamm group export saver"), "saved,0,4\nsaved,1,4\n");
    let export = ["--all-topics", "--to-offset", "2", "--dry-run", "--export"];
    shell.write("kafka.csv", session.output(CONSUMER_GROUPS, &[&reset[..], &export].concat()));
    shell.output("klamm group import saver kafka.csv -y");
    assert_eq!(shell.output("klamm group export saver"), "saved,0,2\nsaved,1,2\n");
}
