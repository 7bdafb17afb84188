//! Commands while partitions have no leader, and other states that an operator's mistake leaves.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::console::start;
use crate::support::programs::shell::Shell;
use crate::support::requests::{Topic, commit_request, create_request_on, new_group, topic_name};
use crate::support::wait_until;
use kafka_protocol::messages::FindCoordinatorRequest;
use kafka_protocol::protocol::StrBytes;
use serde_json::json;
use std::fs::File;
use std::os::unix::fs::FileExt;

/// The command that writes a dead letter of a partition of the topic `t`. Without a value, it has no content.
fn dead_letter(topic: &str, value: &str, origin: i32) -> String {
    let headers = format!("-H __dlq.errors.topic=t -H __dlq.errors.partition={origin} -H __dlq.errors.offset=0");
    format!("echo {value} | klamm produce {topic} -Z {headers};")
}

/// Runs lines at the same time. Each must exit with its code, and print its text and its message.
fn expect_all(shell: &Shell, cases: &[(&str, i32, &str, &str)]) {
    std::thread::scope(|scope| {
        for (line, code, output, message) in cases {
            scope.spawn(move || {
                let done = shell.run(line);
                let is_right =
                    done.code == Some(*code) && done.output.contains(output) && done.errors.contains(message);
                assert!(is_right, "{line}: {:?}\n{}\n{}", done.code, done.output, done.errors);
            });
        }
    });
}

#[test]
fn commands_name_partitions_without_a_leader_and_use_the_others() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let one = cluster.node(1).start();
    let shell = Shell::new(one.address());
    shell.output("klamm topic create first copy later unchecked -p 1; klamm group seek g -t first --to start -y");
    let mut two = cluster.node(2).start();
    for name in ["t", "d", "w"] {
        let request = create_request_on(&topic_name(name), &[&[1], &[2]], &[]);
        assert_eq!(one.client().call(&request, 7).topics[0].error_code, 0);
    }
    shell.output(
        "echo up | klamm produce t -p 0; echo down | klamm produce t -p 1; klamm group seek g -t t --to start -y",
    );
    let letters = [dead_letter("d -p 0", "a", 0), dead_letter("d -p 0", "b", 1), dead_letter("d -p 1", "c", 0)];
    shell.output(&(letters.concat() + &dead_letter("later", "", 1) + &dead_letter("unchecked", "down", 1)));
    let running = shell.start("klamm consume t -p 1 2>&1");
    assert_eq!(running.next_line(), "down");
    two.stop();

    let following = shell.start("klamm consume t 2>&1");
    let missing = "no leader for t-1";
    expect_all(
        &shell,
        &[
            ("klamm consume t -e", 1, "up\n", missing),
            ("klamm consume t -e -g other", 1, "up\n", missing),
            ("klamm consume t --last 5", 1, "up\n", missing),
            ("klamm consume t -e -p 0", 0, "up\n", ""),
            ("klamm topic copy t copy", 1, "", "with --only 1"),
            ("klamm topic copy first t", 1, "", "nothing is copied"),
            ("klamm topic delete t --dry-run 2>&1", 0, "an unknown number in 1 partition", ""),
            ("klamm bench consume t", 1, "RECORDS", missing),
            ("klamm bench produce w --time 10ms --rate 100 --batch 1", 1, "RECORDS", "no leader for w-1"),
            ("echo x | klamm produce w; echo x | klamm produce w -p 0", 0, "", ""),
            ("klamm lag g --max 100", 1, "", "lacks 1 partition"),
            ("klamm redrive later -y", 1, "", "later-0 from offset 0 on are left"),
            ("klamm redrive unchecked --to first -y", 1, "", "unchecked-0 from offset 0 on are left"),
        ],
    );
    shell.fails("klamm redrive d -y", 1, "d-0 from offset 1 on are left");
    assert!(following.next_line().contains(missing));
    assert_eq!([following.next_line(), following.next_line()], ["up", "a"]);
    assert!(running.next_line().contains("Waiting for a leader"));

    let _two = cluster.node(2).in_directory(two.into_directory()).start();
    assert_eq!(following.next_line(), "down");
    shell.output("klamm topic copy t copy --only 1; klamm redrive d -y");
    assert_eq!(running.next_line(), "b");
    assert_eq!(shell.output("klamm consume copy -e"), "up\ndown\n");
    assert_eq!(shell.output("klamm consume t -e | sort"), "a\nb\nc\ndown\nup\n");
    shell.fails("klamm topic copy t copy", 0, "copy already has records");
}

#[test]
fn groups_and_transactions_without_a_coordinator_are_not_taken_for_absent() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let mut one = cluster.node(1).start();
    Shell::new(one.address()).output("klamm topic create t; klamm group seek g -t t --to start -y");
    let find = FindCoordinatorRequest::default().with_key(StrBytes::from_static_str("x")).with_key_type(1);
    wait_until("transactions have a coordinator", || one.client().call(&find, 3).error_code == 0);
    let (two, console) = start_with_console(cluster.node(2));
    one.stop();
    wait_until("the console names the cause", || console.get("/group?id=g").0 == 503);
    assert!(console.get("/groups").1.contains("Groups may be missing"));
    wait_until("the console names the gap", || console.get("/transactions").1.contains("Transactions may be missing"));
    let (missing, stored) = ("no leader for __consumer_offsets-0", "g is stored in __consumer_offsets-0");
    expect_all(
        &Shell::new(two.address()),
        &[
            ("klamm lag --max 5", 1, "", missing),
            ("klamm group list", 1, "", missing),
            ("klamm txn list", 1, "", "no leader for __transaction_state-0"),
            ("klamm lag g", 1, "", stored),
            ("klamm group describe g", 1, "", stored),
        ],
    );
}

#[test]
fn records_that_a_new_leader_hides_are_not_taken_for_absent() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let mut one = cluster.node(1).start();
    let shell = Shell::new(one.address());
    shell.output("klamm topic create d full -p 1; klamm group seek g -t d --to end -y");
    let mut two = cluster.node(2).start();
    let request = create_request_on(&topic_name("t"), &[&[1, 2]], &[("min.insync.replicas", "2")]);
    assert_eq!(one.client().call(&request, 7).topics[0].error_code, 0);
    shell.output(
        &(dead_letter("d", "", 0) + &dead_letter("full", "hidden", 0) + "klamm group seek g -t t --to start -y"),
    );
    two.stop();
    // As after a crash, the next leader starts with a high watermark before this record.
    shell.output("echo hidden | klamm produce t -X acks=1");
    one.stop();
    let (one, console) = start_with_console(cluster.node(1).in_directory(one.into_directory()));
    let shell = Shell::new(one.address());

    wait_until("the redrive stops", || shell.run("klamm redrive d -y").errors.contains("t-0: OFFSET_NOT_AVAILABLE"));
    for topic in ["d", "full", "t"] {
        let (_, preview) = console.get(&format!("/topics/{topic}/redrive"));
        assert!(preview.contains("is not known yet"), "{topic}: {preview}");
    }
    let (status, download) = console.get("/topics/t/download?format=jsonl");
    assert!(status == 503 && download.contains("is not known yet"), "{status}: {download}");
    let unknown = r#"klamm_consumergroup_unknown_partitions{consumergroup="g"} 1"#;
    wait_until("the lag is unknown", || console.get("/metrics").1.contains(unknown));
    assert_eq!(console.json("/groups")["groups"][0]["unknown_partitions"], 1);
}

/// It would wait for such a leader if that hangs.
#[test]
fn a_redrive_asks_no_leader_that_has_none_of_its_origins() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [(one, console), (_two, other)] = [1, 2].map(|id| start_with_console(cluster.node(id)));
    for request in
        [create_request_on(&topic_name("t"), &[&[1], &[2]], &[]), create_request_on(&topic_name("d"), &[&[1]], &[])]
    {
        assert_eq!(one.client().call(&request, 7).topics[0].error_code, 0);
    }
    let shell = Shell::new(one.address());
    shell.output(&dead_letter("d", "", 0));
    shell.fails("klamm redrive d --dry-run", 1, "its record no longer exists");
    let has_listed_offsets = |metrics: &str| {
        let prefix = r#"kafka_network_requestmetrics_requests_total{request="ListOffsets","#;
        metrics.lines().any(|line| line.starts_with(prefix) && !line.ends_with(" 0"))
    };
    wait_until("the origin's leader counts the request", || has_listed_offsets(&console.get("/metrics").1));
    assert!(!has_listed_offsets(&other.get("/metrics").1));
}

#[test]
fn a_consumer_quota_on_another_broker_does_not_stop_a_redrive_in_the_console() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let one = cluster.node(1).start();
    let shell = Shell::new(one.address());
    shell.output("klamm topic create t -p 1; echo a | klamm produce t; klamm group seek g -t t --to start -y");
    let (_two, console) = start_with_console(cluster.node(2));
    let request = create_request_on(&topic_name("d"), &[&[2]], &[]);
    assert_eq!(one.client().call(&request, 7).topics[0].error_code, 0);
    shell.output(&dead_letter("d", "a", 0));
    shell.output("klamm quota set --client-id '<default>' consumer_byte_rate=1");
    // Each preview reads the original from the other broker, and one read would use up the quota.
    wait_until("the broker has the topic", || console.get("/topics/d").0 == 200);
    for _ in 0..3 {
        assert_eq!(console.json("/topics/d/redrive")["targets"], json!({"t": 1}));
    }
}

#[test]
fn a_redrive_in_the_console_stops_if_the_header_of_an_original_is_damaged() {
    const MAGIC_POSITION: u64 = 16;
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t d -p 1; echo a | klamm produce t");
    shell.output(&dead_letter("d", "a", 0));
    let segment = File::options().write(true).open(broker.data().join("t-0/00000000000000000000.log")).unwrap();
    segment.write_all_at(&[7], MAGIC_POSITION).unwrap();
    // The original could belong to an aborted transaction.
    let (_, page) = console.get("/topics/d/redrive");
    assert!(page.contains("Partition 0 is damaged at offset 0"), "{page}");
}

#[test]
fn a_commit_beyond_the_end_of_a_partition_causes_a_warning() {
    let broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 1, &[]);
    let group = new_group(&mut client);
    client.call(&commit_request(&group, &topic, 7), 8);
    Shell::new(broker.address()).fails("klamm lag", 0, "beyond the end of 1 partition");
}

#[test]
fn a_redrive_that_cannot_store_its_progress_sends_nothing() {
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output(&format!(
        "klamm topic create t d other -p 1; echo x | klamm produce other; {}",
        dead_letter("d", "a", 0)
    ));
    let member = shell.start("klamm consume other -g klamm-redrive");
    assert_eq!(member.next_line(), "x");
    shell.fails("klamm redrive d -y", 1, "must have no members");
    assert!(console.post("/topics/d/redrive", "question=&until=1").1.contains("Sent nothing"));
    assert_eq!(shell.output("klamm consume t -e"), "");
}

#[test]
fn a_group_continues_after_a_trim_and_can_be_created_as_a_share_group() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1; seq 3 | klamm produce t");
    shell.fails("klamm group seek g -t t --to start -y", 0, "add --share");
    shell.output("klamm group export g | klamm group import queue - --share -y; klamm topic trim t --before 2 -y");
    assert_eq!(shell.json("klamm group list")[1], json!({"group": "queue", "state": "Empty", "kind": "share"}));
    expect_all(&shell, &[("klamm consume t -g g -e", 0, "3\n", "deleted records from 0 on")]);
}

#[test]
fn a_folder_that_is_listed_in_lower_case_keeps_its_records() {
    let mut broker = Broker::start_ours(&[]);
    Shell::new(broker.address()).output("klamm topic create Orders -p 1; echo a | klamm produce Orders");
    broker.stop();
    let created = broker.data().join("Orders-0");
    std::fs::rename(&created, broker.data().join("orders-0")).unwrap();
    if !created.exists() {
        // Both names lead to the folder, as on a file system that ignores case.
        std::os::unix::fs::symlink("orders-0", &created).unwrap();
    }
    broker.start_again(&[]);
    assert_eq!(Shell::new(broker.address()).output("klamm consume Orders -e"), "a\n");
}

#[test]
fn an_empty_lag_is_explained() {
    let broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 1; klamm group seek q -t t --to start --share -y");
    shell.output("klamm group offset-delete q -t t -y");
    broker.assert_logged_change("deleted offsets");
    shell.fails("klamm lag q --max 1", 0, "only in topics that you may not describe");
}
