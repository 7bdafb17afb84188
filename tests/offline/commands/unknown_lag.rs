//! The lag of groups that rebalance, are down or have left a topic, and lags that are not completely known.

use crate::console::permissions::AUTHORIZER;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::console::{self, Console, each};
use crate::support::group_member::HEARTBEAT;
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, join_alone, new_group, subscription, text, topic_name};
use crate::support::transactions::abort_commit_and_begin;
use crate::support::wait_until;
use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{GroupId, JoinGroupRequest, LeaveGroupRequest, OffsetFetchRequest};
use serde_json::json;

const GROUP_TOPICS_TAG: i32 = 10_000;

fn start() -> (Broker, Console, Shell, Client, GroupId) {
    let (broker, console) = console::start("[kafka]\n\"group.initial.rebalance.delay.ms\" = 0");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t u -p 2; seq 6 | klamm produce t -p 1");
    let mut client = Client::connect(broker.address());
    let group = new_group(&mut client);
    (broker, console, shell, client, group)
}

/// Joins a classic group, which then waits for the assignment. Returns the request with which the member leaves.
fn begin_rebalance(client: &mut Client, group: &GroupId, metadata: Bytes) -> LeaveGroupRequest {
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(metadata)]);
    let joined = client.call(&join, 3);
    assert_eq!(joined.error_code, 0);
    LeaveGroupRequest::default().with_group_id(group.clone()).with_member_id(joined.member_id)
}

/// The value of the first series whose line begins with `prefix`.
fn metric(console: &Console, prefix: &str) -> Option<f64> {
    let (_, page) = console.get("/metrics");
    page.lines().find(|line| line.starts_with(prefix))?.rsplit(' ').next()?.parse().ok()
}

/// Checks that the six records of `t` are the group's lag, wherever it is shown.
fn check_six_unread(shell: &Shell, console: &Console, group: &GroupId) {
    let group = group.as_str();
    assert_eq!(each(&shell.json(&format!("klamm lag {group} --max 6")), "lag"), json!([0, 6]));
    shell.fails("klamm lag --max 5", 1, "is 6 records behind");
    assert_eq!(console.json("/groups")["groups"][0]["lag"], 6);
    assert_eq!(console.json(&format!("/group?id={group}"))["group"]["lag"], 6);
    assert_eq!(metric(console, "kafka_consumergroup_lag_sum{"), Some(6.0));
    assert!(metric(console, "kafka_consumergroup_group_max_lag_seconds{") > Some(0.0));
}

#[test]
fn a_classic_group_without_a_commit_keeps_its_lag_in_a_rebalance_and_without_members() {
    let (_broker, console, shell, mut client, group) = start();
    let leave = begin_rebalance(&mut client, &group, subscription(&topic_name("t")));
    check_six_unread(&shell, &console, &group);
    assert_eq!(client.call(&leave, 2).error_code, 0);
    check_six_unread(&shell, &console, &group);
}

#[test]
fn a_consumer_group_without_a_commit_keeps_its_lag_until_its_offsets_are_deleted() {
    let (_broker, console, shell, mut client, group) = start();
    let member = join_alone(&mut client, &group, "t");
    assert_eq!(client.call(&member.leave_request(), HEARTBEAT).error_code, 0);
    check_six_unread(&shell, &console, &group);
    let id = group.as_str();
    shell.output(&format!("klamm group seek {id} -t t -t u --to start -y; klamm group offset-delete {id} -t t -y"));
    assert_eq!(each(&shell.json(&format!("klamm lag {id} --max 0")), "topic"), json!(["u", "u"]));
}

#[test]
fn a_new_coordinator_counts_the_partitions_in_which_the_last_members_have_not_committed() {
    let (mut broker, _, shell, mut client, group) = start();
    let id = group.as_str();
    shell.output(&format!("for g in {id} assigning; do klamm group seek $g -t t:0 --to start -y; done"));
    let member = join_alone(&mut client, &group, "t");
    assert_eq!(client.call(&member.leave_request(), HEARTBEAT).error_code, 0);
    broker.kill();
    broker.restart();
    let shell = Shell::new(broker.address());
    shell.fails(&format!("klamm lag {id} --max 5"), 1, "is 6 records behind");
    shell.output("klamm lag assigning --max 0");
}

#[test]
fn aborted_records_have_no_age_but_those_of_an_open_transaction_do() {
    let (_broker, console, shell, mut client, _) = start();
    let topic = Topic::create_named(&mut client, topic_name("paid"), 1, &[]);
    let producer = abort_commit_and_begin(&mut client, &topic);
    wait_until("the open record is the last", || shell.run("klamm group seek g -t paid:0 --to 4 -y").code == Some(0));
    let ages = || {
        let on_page = console.json("/groups")["groups"][0]["lag_seconds"].as_f64();
        let in_metrics = metric(&console, "kafka_consumergroup_group_max_lag_seconds{");
        [shell.json("klamm lag g --seconds")[0]["lag_seconds"].as_f64(), on_page, in_metrics]
    };
    wait_until("the open record has an age", || ages().iter().all(|age| *age > Some(0.0)));
    assert_eq!(client.call(&producer.end(false), 3).error_code, 0);
    wait_until("the aborted record has none", || ages() == [Some(0.0); 3]);
}

#[test]
fn a_group_whose_topics_are_unknown_passes_no_check() {
    let (_broker, console, shell, mut client, group) = start();
    let id = group.as_str();
    let leave = begin_rebalance(&mut client, &group, Bytes::from_static(b"?"));
    let check = || {
        for limit in ["100", "60min"] {
            shell.fails(&format!("klamm lag {id} --max {limit}"), 1, "is unknown, and may exceed the limit");
        }
        let row = &shell.json("klamm lag --trend")[0];
        assert_eq!(json!([row["group"], row["lag"], row["lag_seconds"], row["trend"]]), json!([id, null, null, null]));
        let table = shell.output("klamm lag");
        assert!(table.split_whitespace().skip(3).eq([id, "-", "0"]), "{table}");
        for row in [&console.json("/groups")["groups"][0], &console.json(&format!("/group?id={id}"))["group"]] {
            assert_eq!(json!([row["id"], row["lag"], row["lag_seconds"]]), json!([id, null, null]));
        }
    };
    check();
    assert_eq!(client.call(&leave, 2).error_code, 0);
    check();
}

#[test]
fn a_record_without_a_timestamp_passes_no_limit_in_time() {
    let (broker, console, shell, ..) = start();
    console::topic_with(&broker, "timeless", Batch::at(&["v"], -1).records);
    shell.output("klamm group seek g -t t -t timeless --to start -y");
    shell.fails("klamm lag g --max 60min", 1, "an unread record has no timestamp");
    assert_eq!(
        shell.json("klamm lag --seconds --max 7"),
        json!([{"group": "g", "lag": 7, "partitions": 3, "lag_seconds": null}])
    );
    let row = &console.json("/groups")["groups"][0];
    assert_eq!(json!([row["lag"], row["lag_seconds"]]), json!([7, null]));
}

#[test]
fn a_group_does_not_fall_behind_in_a_topic_that_its_members_have_left() {
    let (_broker, console, shell, mut client, group) = start();
    let id = group.as_str();
    shell.output(&format!("klamm group seek {id} -t t --to start -y"));
    let member = join_alone(&mut client, &group, "u");
    let oldest = || metric(&console, "kafka_consumergroup_group_max_lag_seconds{");
    assert_eq!(oldest(), Some(0.0));
    let rows = shell.json(&format!("klamm lag {id} --trend"));
    assert_eq!(
        json!([rows[1]["topic"], rows[1]["committed"], rows[1]["lag"], rows[1]["trend"]]),
        json!(["t", 0, 6, "caught up"])
    );
    assert_eq!(
        metric(&console, &format!("kafka_consumergroup_lag_sum{{consumergroup=\"{id}\",topic=\"t\"}}")),
        Some(6.0)
    );

    assert_eq!(client.call(&member.leave_request(), HEARTBEAT).error_code, 0);
    wait_until("all commits of the empty group count", || oldest() > Some(0.0));
}

#[test]
fn a_coordinator_names_only_the_topics_that_the_client_may_describe() {
    let settings = format!("password = \"sesame\"\n[kafka]\n{AUTHORIZER}\n\"allow.everyone.if.no.acl.found\" = true");
    let (broker, _) = console::start(&settings);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t -p 2");
    let mut client = Client::connect(broker.address());
    let group = new_group(&mut client);
    join_alone(&mut client, &group, "t");
    let wanted = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(None);
    let request = OffsetFetchRequest::default()
        .with_groups(vec![wanted.with_unknown_tagged_field(GROUP_TOPICS_TAG, Bytes::new())]);
    let mut topics = || client.call(&request, 8).groups[0].unknown_tagged_fields[&GROUP_TOPICS_TAG].clone();
    assert_eq!(topics(), r#"{"t":2}"#);
    shell.output("klamm acl create --user alice --operation read --topic t");
    wait_until("the topic is hidden", || topics() == "{}");
    shell.fails(
        &format!("klamm lag {} --max 100", request.groups[0].group_id.as_str()),
        1,
        "is unknown, and may exceed",
    );
}
