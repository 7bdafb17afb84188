//! Apache Kafka's cluster tools, connected to Klamm: their output is the same as with Apache Kafka's broker, and their changes take effect.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use uuid::Uuid;

use super::{ALONE, Endpoint, create, join, log, partition_state, produce};
use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::external::commands::{
    BROKER_API_VERSIONS, CLUSTER_TOOL, CONFIG_COMMAND, CONSUMER_GROUPS, DELETE_RECORDS, FEATURE_COMMAND, GET_OFFSETS,
    LEADER_ELECTION, LOG_DIRS, METADATA_QUORUM, TOPIC_COMMAND, TRANSACTIONS,
};
use crate::external::java::{Session, Tools};
use crate::support::files::directory::records;
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, topic_name};
use crate::support::wait_until;

const VERIFICATION: &str = "org.apache.kafka.tools.ReplicaVerificationTool";

/// Runs a tool against this broker and returns its output.
fn run_tool(tools: &Session<'_>, at: &Endpoint, tool: &str, words: &[&str]) -> String {
    // kafka-cluster expects its subcommand first.
    let (verb, more) = words.split_at(usize::from(tool == CLUSTER_TOOL));
    let words = [verb, &["--bootstrap-server", &at.address], more].concat();
    tools.run_as_given(tool, &words).expect_success(&format!("{tool} {words:?}"))
}

/// The output's lines, sorted because tools print them in the order of a hash map.
fn lines(output: &str) -> Vec<&str> {
    let mut lines: Vec<_> = output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    lines.sort_unstable();
    lines
}

/// Returns a topic created by a tool.
fn find(client: &mut Client, name: &str) -> Topic {
    let (name, mut id) = (topic_name(name), Uuid::nil());
    wait_until("the broker has the topic", || {
        id = client.call(&metadata_request(&[&name]), 12).topics[0].topic_id;
        !id.is_nil()
    });
    Topic { name, id }
}

#[test]
fn cluster_tools_print_the_same_for_every_broker() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let tools = Tools::gather();
    let (klamm, other, session) = (join(&kafka, 2, &[]), join(&kafka, 3, &[]), tools.machine());
    let nodes = [Endpoint::theirs(&kafka), Endpoint::ours(2, &klamm), Endpoint::ours(3, &other)];
    let topics = [[1, 2, 3], [2, 3, 1], [3, 1, 2]].map(|replicas| {
        let topic = create(&mut nodes[0].client(), &replicas);
        for node in &nodes {
            wait_until("all brokers have the same metadata", || {
                partition_state(&mut node.client(), &topic) == (replicas[0], vec![1, 2, 3])
            });
        }
        let leader = nodes.iter().find(|node| node.id == replicas[0]).expect("a node has this ID");
        produce(&mut leader.client(), &topic, "a record");
        topic.name.to_string()
    });
    let [theirs, ours, _] = &nodes;

    let same = |tool: &str, words: &[&str], expected: &[&str]| {
        let output = [theirs, ours].map(|node| run_tool(&session, node, tool, words));
        assert_eq!(lines(&output[1]), lines(&output[0]), "{tool} {words:?}");
        assert!(
            expected.iter().all(|text| output[1].contains(text)),
            "{tool} {words:?}: {expected:?} in {}",
            output[1]
        );
    };
    let [name, ..] = &topics;
    same(TOPIC_COMMAND, &["--describe"], &["Isr: ", "ReplicationFactor: 3", name]);
    same(CONFIG_COMMAND, &["--describe", "--entity-type", "topics", "--entity-name", name], &["min.insync.replicas=3"]);
    let ends = topics.each_ref().map(|name| format!("{name}:0:1"));
    same(GET_OFFSETS, &["--topic", "t-.*"], &ends.each_ref().map(String::as_str));
    same(TRANSACTIONS, &["describe-producers", "--topic", &topics[1], "--partition", "0"], &["ProducerId"]);
    same(LOG_DIRS, &["--describe", "--topic-list", &topics.join(",")], &[&topics[2], "\"broker\":3"]);
    same(CLUSTER_TOOL, &["cluster-id"], &[CLUSTER_ID]);
    let port = |node: &Endpoint| node.address.replace(':', " ");
    same(CLUSTER_TOOL, &["list-endpoints"], &[&port(ours), &port(&nodes[2])]);
    same(CONSUMER_GROUPS, &["--list"], &[]);
    same(TRANSACTIONS, &["list"], &["TransactionalId"]);

    // Compare only the lines that do not change over time.
    let quorum = [theirs, ours].map(|node| run_tool(&session, node, METADATA_QUORUM, &["describe", "--status"]));
    let lasting = ["ClusterId:", "LeaderId:", "LeaderEpoch:", "CurrentVoters:", "CurrentObservers:"];
    for start in lasting {
        let [theirs, ours] =
            quorum.each_ref().map(|output| lines(output).into_iter().find(|line| line.starts_with(start)));
        assert!(ours.is_some() && ours == theirs, "{start} {quorum:?}");
    }
    let versions = run_tool(&session, ours, BROKER_API_VERSIONS, &[]);
    assert!(nodes.iter().all(|node| versions.contains(&format!("{} (id: {}", node.address, node.id))), "{versions}");

    // This tool runs until it is killed.
    let mut verification = tools.command(VERIFICATION);
    let all = ["--topics-include", "t-.*", "--time", "-2", "--report-interval-ms", "100", "--broker-list"];
    verification.args(all).arg(&ours.address).stdout(Stdio::piped()).stderr(Stdio::inherit());
    let mut verification = verification.spawn().expect("the tool can be started");
    let output =
        BufReader::new(verification.stdout.take().expect("standard output is piped")).lines().map_while(Result::ok);
    let found = output.inspect(|line| println!("{line}")).find(|line| line.contains("max lag is "));
    verification.kill().expect("the tool can be killed");
    verification.wait().expect("the tool can be awaited");
    let found = found.expect("the tool prints the lag of the replicas");
    assert!(found.contains("max lag is 0 for partition") && found.contains("among 3 partitions"), "{found}");
}

#[test]
fn cluster_tools_can_make_changes_through_any_broker() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let tools = Tools::gather();
    let (klamm, mut other, session) = (join(&kafka, 2, &[]), join(&kafka, 3, &[]), tools.machine());
    let (theirs, ours) = (Endpoint::theirs(&kafka), Endpoint::ours(2, &klamm));
    let change = |tool: &str, words: &[&str]| run_tool(&session, &ours, tool, words);
    let seen = |tool: &str, words: &[&str], expected: &str| {
        wait_until(expected, || run_tool(&session, &theirs, tool, words).contains(expected));
    };

    change(TOPIC_COMMAND, &["--create", "--topic", "new", "--replica-assignment", "1:2:3"]);
    change(TOPIC_COMMAND, &["--alter", "--topic", "new", "--partitions", "2", "--replica-assignment", "1:2:3,2:3:1"]);
    seen(TOPIC_COMMAND, &["--describe", "--topic", "new"], "PartitionCount: 2");
    for (entity, setting) in [
        (&["--entity-type", "topics", "--entity-name", "new"][..], "retention.ms=3600000"),
        (&["--entity-type", "brokers", "--entity-name", "2"], "log.cleaner.threads=2"),
        (&["--entity-type", "brokers", "--entity-default"], "log.retention.ms=7200000"),
        (&["--entity-type", "users", "--entity-name", "u"], "producer_byte_rate=1000000"),
    ] {
        change(CONFIG_COMMAND, &[&["--alter", "--add-config", setting], entity].concat());
        seen(CONFIG_COMMAND, &[&["--describe"], entity].concat(), setting);
    }
    change(FEATURE_COMMAND, &["downgrade", "--feature", "transaction.version=1"]);
    seen(FEATURE_COMMAND, &["describe"], "FinalizedVersionLevel: 1");

    let new = find(&mut theirs.client(), "new");
    (0..3).for_each(|_| produce(&mut theirs.client(), &new, "a record"));
    let file = tempfile::NamedTempFile::new().expect("a file can be made");
    let path = file.path().to_str().expect("a temporary path is text");
    file.as_file()
        .write_all(br#"{"version":1,"partitions":[{"topic":"new","partition":0,"offset":2}]}"#)
        .expect("the file can be written");
    change(DELETE_RECORDS, &["--offset-json-file", path]);
    seen(GET_OFFSETS, &["--topic", "new", "--time", "-2"], "new:0:2");
    change(CONSUMER_GROUPS, &["--group", "g", "--topic", "new:0", "--reset-offsets", "--to-latest", "--execute"]);
    seen(CONSUMER_GROUPS, &["--describe", "--group", "g"], "new");
    change(CONSUMER_GROUPS, &["--delete", "--group", "g"]);

    change(TOPIC_COMMAND, &["--delete", "--topic", "new"]);
    wait_until("the topic is deleted", || !run_tool(&session, &theirs, TOPIC_COMMAND, &["--list"]).contains("new"));
    assert!(other.stop().0.success());
    change(CLUSTER_TOOL, &["unregister", "--id", "3"]);
    wait_until("the broker is unregistered", || {
        lines(&run_tool(&session, &theirs, CLUSTER_TOOL, &["list-endpoints", "--include-fenced-brokers"])).len() == 3
    });
}

#[test]
fn after_an_unclean_election_all_replicas_follow_the_new_leader() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let tools = Tools::gather();
    let (mut klamm, mut other, session) = (join(&kafka, 2, &[]), join(&kafka, 3, &[]), tools.machine());
    let theirs = Endpoint::theirs(&kafka);
    let mut client = theirs.client();
    // The first topic needs a manual unclean election. The controllers elect a leader for the second one automatically.
    let topics = ["false", "true"].map(|is_allowed| {
        let (name, setting) = (format!("unclean-{is_allowed}"), format!("unclean.leader.election.enable={is_allowed}"));
        let words = ["--create", "--topic", &name, "--replica-assignment", "2:3", "--config", &setting];
        run_tool(&session, &theirs, TOPIC_COMMAND, &words);
        find(&mut client, &name)
    });
    let write =
        |node: &Endpoint, value: &str| topics.iter().for_each(|topic| produce(&mut node.client(), topic, value));
    let mut wait_for = |topic: &Topic, leader: i32, isr: &[i32]| {
        wait_until(&format!("broker {leader} leads, with the ISR {isr:?}"), || {
            partition_state(&mut client, topic) == (leader, isr.into())
        });
    };
    topics.iter().for_each(|topic| wait_for(topic, 2, &[2, 3]));
    write(&Endpoint::ours(2, &klamm), "on both");
    assert!(other.stop().0.success());
    topics.iter().for_each(|topic| wait_for(topic, 2, &[2]));
    write(&Endpoint::ours(2, &klamm), "on one");
    assert!(klamm.stop().0.success());

    other.restart();
    let three = Endpoint::ours(3, &other);
    wait_for(&topics[1], 3, &[3]);
    assert_eq!(
        partition_state(&mut three.client(), &topics[0]).0,
        -1,
        "without an election, the partition waits for the complete replica"
    );
    let elect = ["--election-type", "unclean", "--topic", &topics[0].name, "--partition", "0"];
    let output = run_tool(&session, &three, LEADER_ELECTION, &elect);
    assert!(output.contains("Successfully completed leader election (UNCLEAN)"), "{output}");
    wait_for(&topics[0], 3, &[3]);
    write(&three, "after the election");

    klamm.restart();
    for topic in &topics {
        wait_for(topic, 3, &[2, 3]);
        let remaining = records(&mut three.client(), topic, 0);
        assert_eq!(remaining, [(0, "on both".into()), (1, "after the election".into())]);
        assert_eq!(log(&klamm.data(), topic, 0), log(&other.data(), topic, 0));
    }
}
