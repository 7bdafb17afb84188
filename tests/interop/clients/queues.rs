//! Share groups with real clients and Apache Kafka's tools. The programs beside this file have the cases of the clients.

use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::{GroupId, ShareGroupHeartbeatRequest};

use super::CONFIG_COMMAND;
use crate::external::audit::Audited;
use crate::external::commands::DUMP_LOG;
use crate::external::go;
use crate::external::java::Tools;
use crate::external::python::run_cases_on;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at, text};

const SHARE_GROUPS: &str = "org.apache.kafka.tools.consumer.group.ShareGroupCommand";
const SHARE_CONSUMER: &str = "org.apache.kafka.tools.consumer.ConsoleShareConsumer";
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(180);

/// Starts a broker with short locks, heartbeats and quota windows, long sessions, and one partition in each internal topic.
fn broker() -> Broker {
    Broker::start_ours(&[
        "group.share.min.record.lock.duration.ms=1000",
        "group.share.min.heartbeat.interval.ms=200",
        "group.share.session.timeout.ms=600000",
        "group.share.max.session.timeout.ms=600000",
        "log.cleaner.backoff.ms=50",
        "quota.window.num=2",
        "offsets.topic.num.partitions=1",
        "share.coordinator.state.topic.num.partitions=1",
    ])
}

#[test]
fn confluent_kafka_consumes_in_share_groups() {
    run_cases_on(broker, "confluent-kafka", "confluent_kafka_queues");
}

#[test]
fn confluent_kafka_gets_retries_dead_letters_delays_and_order_per_key() {
    let with_quota = || {
        let broker = broker();
        let mut klamm = Command::new(env!("CARGO_BIN_EXE_klamm"));
        klamm.args(["quota", "set", "-b", broker.address(), "--client-id", "throttled", "consumer_byte_rate=20000"]);
        run(&mut klamm, b"", PROGRAM_TIMEOUT).expect_success("klamm quota set");
        broker
    };
    run_cases_on(with_quota, "confluent-kafka", "confluent_kafka_retries");
}

#[test]
fn java_consumes_in_share_groups() {
    let tools = Tools::gather();
    let broker = Audited(broker());
    let finished = run(tools.program("ShareConsumers").arg(broker.address()), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success("ShareConsumers"));
}

#[test]
fn franz_go_consumes_in_share_groups() {
    let program = go::program();
    let broker = Audited(broker());
    let finished = run(Command::new(program).args([broker.address(), "queues"]), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success("franz-go"));
}

#[test]
fn kafkas_tools_consume_describe_reset_decode_and_delete_a_share_group() {
    let tools = Tools::gather();
    let mut broker = Audited(broker());
    let address = broker.address().to_owned();
    let mut client = Client::connect(&address);
    let topic = Topic::create(&mut client, 1, &[]);
    let name = topic.name.to_string();
    produce_at(&mut client, &topic, 0, Batch::of(&["a", "b", "c", "d", "e"]).build(), 0);
    let session = tools.machine();
    let tool = |class: &str, arguments: &[&str]| {
        session.run_as_given(class, &[&["--bootstrap-server", &address], arguments].concat())
    };
    let earliest = ["--alter", "--group", "workers", "--add-config", "share.auto.offset.reset=earliest"];
    tool(CONFIG_COMMAND, &earliest).expect_success("kafka-configs");
    let consume = |count: &str, more: &[&str]| {
        let arguments = ["--topic", &name, "--group", "workers", "--max-messages", count];
        tool(SHARE_CONSUMER, &[&arguments, more].concat()).expect_success("kafka-console-share-consumer")
    };
    let attempt = |arguments: &[&str]| tool(SHARE_GROUPS, &[&["--group", "workers"], arguments].concat());
    let change = |arguments: &[&str]| attempt(arguments).expect_success("kafka-share-groups");
    let describe = |more: &[&str]| row(&change(&[&["--describe"], more].concat()));
    let list = || tool(SHARE_GROUPS, &["--list", "--state"]).expect_success("kafka-share-groups");

    assert_eq!(consume("2", &[]), "a\nb\n");
    assert_eq!(describe(&[]), [&name, "0", "2", "3"], "topic, partition, start offset and lag");
    let with_counts = ["--formatter-property", "print.delivery=true"];
    assert_eq!(consume("1", &[&with_counts[..], &["--reject"]].concat()), "Delivery:2\tc\n");
    assert_eq!(describe(&[])[2..], ["3", "2"]);

    // The session runs one tool at a time, so this member is not a tool.
    let heartbeat = ShareGroupHeartbeatRequest::default().with_group_id(GroupId(text("workers")));
    let heartbeat = heartbeat.with_member_id(text("member"));
    let joining = heartbeat.clone().with_subscribed_topic_names(Some(vec![topic.name.clone()]));
    assert_eq!(client.call(&joining, 1).error_code, 0);
    assert_eq!(row(&list()), ["Stable"]);
    assert_eq!(describe(&["--state"]), [&address, "(1)", "Stable", "1"]);
    let member = describe(&["--members"]);
    assert_eq!([&member[..2], &member[3..]].concat(), ["member", "/127.0.0.1", "1", &format!("{name}:0")]);
    let reset = ["--reset-offsets", "--topic", &name, "--to-earliest", "--execute"];
    let delete_offsets = ["--delete-offsets", "--topic", &name];
    for arguments in [&reset[..], &delete_offsets, &["--delete"]] {
        let refused = attempt(arguments);
        let written = refused.output + &refused.errors;
        assert!(written.to_lowercase().contains("not empty"), "{arguments:?}: {written}");
    }
    assert_eq!(client.call(&heartbeat.with_member_epoch(-1), 1).error_code, 0);
    assert_eq!(row(&list()), ["Empty"]);

    assert_eq!(row(&change(&reset)), [&name, "0", "0"]);
    assert_eq!(describe(&[])[2..], ["0", "5"]);
    assert_eq!(consume("1", &with_counts), "Delivery:1\ta\n");
    assert!(change(&delete_offsets).contains("Successful"));
    assert!(!change(&["--describe"]).contains(&name));
    assert!(change(&["--delete"]).contains("was successful"));
    assert!(!list().contains("workers"));

    // The active segments of a running broker end with zeros, which the tool takes for damage.
    broker.stop();
    let expect_decoded = |topic: &str, decoder: &str, parts: &[&str]| {
        let file = broker.data().join(format!("{topic}-0/00000000000000000000.log"));
        let arguments = [decoder, "--files", file.to_str().expect("the path is text")];
        let dump = session.run_as_given(DUMP_LOG, &arguments).expect_success("kafka-dump-log");
        assert!(!dump.contains("Error at offset") && !dump.contains("Unknown record"), "{dump}");
        parts.iter().for_each(|part| assert!(dump.contains(part), "{part} is not in\n{dump}"));
    };
    let released = r#"{"firstOffset":2,"lastOffset":4,"deliveryState":0,"deliveryCount":1}"#;
    let state = [r#"{"type":"0","data":{"groupId":"workers""#, r#"{"type":"1","#, released, "<DELETE>"];
    expect_decoded("__share_group_state", "--share-group-state-decoder", &state);
    let mut group: Vec<String> =
        (10..=15).map(|kind| format!(r#"{{"type":"{kind}","data":{{"groupId":"workers""#)).collect();
    group.push(format!(r#""subscribedTopicNames":["{name}"]"#));
    expect_decoded("__consumer_offsets", "--offsets-decoder", &group.iter().map(String::as_str).collect::<Vec<_>>());
}

/// Returns the words after the group's name in its row of a table.
fn row(table: &str) -> Vec<String> {
    let row = table.lines().find_map(|line| line.strip_prefix("workers "));
    row.unwrap_or_else(|| panic!("the group is not in\n{table}")).split_whitespace().map(str::to_owned).collect()
}
