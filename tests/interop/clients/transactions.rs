//! Transactions with Apache Kafka's own programs: kafka-transactions, the message copier of its system tests, and Kafka Streams.

use std::collections::BTreeMap;
use std::process::{Child, Stdio};
use std::time::Duration;

use super::{CONSOLE_CONSUMER, CONSOLE_PRODUCER, TOPIC_COMMAND, new_topic, tool};
use crate::external::audit::Audited;
use crate::external::commands::{PRODUCER_PERFORMANCE, TRANSACTIONS};
use crate::external::java::Tools;
use crate::support::broker::Broker;
use crate::support::files::directory::topic;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, committed_values, fetch_request, the_partition};
use crate::support::{wait_until, wait_until_within};

/// The time in which a Java program must show its first result on a busy machine.
const JAVA_START: Duration = Duration::from_secs(60);

const VERIFIABLE_PRODUCER: &str = "org.apache.kafka.tools.VerifiableProducer";
const MESSAGE_COPIER: &str = "org.apache.kafka.tools.TransactionalMessageCopier";

/// Returns the columns of the line that starts with `first`.
fn line(table: &str, first: &str) -> Vec<String> {
    let found = table.lines().find(|line| line.split_whitespace().next() == Some(first));
    let found = found.unwrap_or_else(|| panic!("{first} is not in\n{table}"));
    found.split('\t').map(|cell| cell.trim().to_owned()).collect()
}

/// A program that runs until it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Waits until a `read_committed` consumer gets at least `count` records from these partitions, and returns all of them.
fn committed(client: &mut Client, topic: &Topic, partitions: i32, count: usize) -> Vec<String> {
    let mut found: Vec<(i64, Vec<String>)> = vec![(0, Vec::new()); partitions as usize];
    let mut enough = |found: &mut Vec<(i64, Vec<String>)>| {
        for (partition, (next, values)) in (0..).zip(found.iter_mut()) {
            let request = fetch_request(12, topic, &[(partition, *next)]).with_isolation_level(1);
            let read = the_partition(client.call(&request, 12), 12, topic);
            values.extend(committed_values(&read));
            *next = batches(&read).last().map_or(*next, |b| b.base_offset + i64::from(b.last_offset_delta) + 1);
        }
        found.iter().map(|(_, values)| values.len()).sum::<usize>()
    };
    wait_until("everything is committed", || enough(&mut found) >= count);
    assert_eq!(enough(&mut found), count);
    found.into_iter().flat_map(|(_, values)| values).collect()
}

#[test]
fn kafka_transactions_shows_and_ends_transactions() {
    let tools = Tools::gather();
    let (broker, name) = (Audited::start(), new_topic());
    let desk = tools.session(&broker);
    desk.output(TOPIC_COMMAND, &["--create", "--topic", &name, "--partitions", "1"]);
    let records = ["--num-records", "500", "--record-size", "100", "--throughput", "-1"];
    let transactional = ["--topic", &name, "--transactional-id", &name, "--transaction-duration-ms", "5"];
    let properties = format!("bootstrap.servers={}", broker.address());
    let performed = [&records[..], &transactional, &["--command-property", &properties]].concat();
    let sent = desk.run_as_given(PRODUCER_PERFORMANCE, &performed).expect_success("kafka-producer-perf-test");
    // A slow run prints its progress before the total.
    assert!(sent.lines().last().is_some_and(|total| total.starts_with("500 records sent")), "{sent}");

    let listed = desk.output(TRANSACTIONS, &["list"]);
    assert_eq!(line(&listed, &name)[3], "CompleteCommit");
    let described = desk.output(TRANSACTIONS, &["describe", "--transactional-id", &name]);
    let described = line(&described, "1");
    assert_eq!((described[1].as_str(), described[4].as_str()), (name.as_str(), "CompleteCommit"));
    let on_partition = ["--topic", name.as_str(), "--partition", "0"];
    let producers = desk.output(TRANSACTIONS, &[&["describe-producers"], &on_partition[..]].concat());
    assert_eq!(line(&producers, &described[2])[5], "None");
    let hanging = desk.output(TRANSACTIONS, &["find-hanging", "--broker-id", "1"]);
    assert_eq!(hanging.lines().count(), 1, "{hanging}");
    desk.output(TRANSACTIONS, &["forceTerminateTransaction", "--transactionalId", &name]);
    let all = desk.output(
        CONSOLE_CONSUMER,
        &["--topic", &name, "--from-beginning", "--isolation-level", "read_committed", "--max-messages", "500"],
    );
    assert_eq!(all.lines().count(), 500);
}

#[test]
fn the_message_copier_copies_each_message_once_despite_killed_copiers_and_brokers() {
    const MESSAGES: usize = 5000;
    let tools = Tools::gather();
    let mut broker = Audited(Broker::start_ours(&[]));
    for name in ["in", "out"] {
        tool(&tools, &broker, TOPIC_COMMAND, &["--create", "--topic", name, "--partitions", "1"], "")
            .expect_success("kafka-topics");
    }
    // The tool needs a virtual machine of its own, because it sends its last records while that shuts down.
    tool(&tools, &broker, VERIFIABLE_PRODUCER, &["--topic", "in", "--max-messages", &MESSAGES.to_string()], "")
        .expect_success("the verifiable producer");
    let copier = |broker: &Broker| {
        let mut command = tools.command(MESSAGE_COPIER);
        command.args(["--broker-list", broker.address(), "--input-topic", "in", "--input-partition", "0"]);
        command.args(["--output-topic", "out", "--max-messages", "-1", "--consumer-group", "copiers"]);
        // After a kill, the next copier reads the offsets once the old transaction has ended. It aborts that transaction only
        // afterwards, so the timeout must be short.
        command.args([
            "--transaction-timeout",
            "2000",
            "--transaction-size",
            "100",
            "--transactional-id",
            "copier",
            "--enable-random-aborts",
        ]);
        Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("java can be started"))
    };
    let mut restarts = 0;
    // A slow restart of the broker can exceed that timeout too, and a fenced copier exits.
    let mut has_finished = |running: &mut Running, broker: &Broker| {
        let status = running.0.try_wait().expect("the copier is a child");
        if status.is_some_and(|status| !status.success()) {
            restarts += 1;
            assert!(
                restarts <= broker.log().matches("transaction timed out").count(),
                "the copier has failed without a timeout"
            );
            *running = copier(broker);
        }
        status.is_some_and(|status| status.success())
    };
    let mut running = copier(&broker);
    for round in 1..=3 {
        let mut client = Client::connect(broker.address());
        let out = topic(&mut client, "out");
        wait_until_within(JAVA_START, "it copies", || {
            let read = the_partition(client.call(&fetch_request(12, &out, &[(0, 0)]), 12), 12, &out);
            read.high_watermark > round * 1000 || has_finished(&mut running, &broker)
        });
        if round == 2 {
            drop(running);
            running = copier(&broker);
        } else {
            broker.kill();
            broker.start_again_in_place();
        }
    }
    wait_until_within(2 * JAVA_START, "it finishes", || has_finished(&mut running, &broker));
    let mut client = Client::connect(broker.address());
    let out = topic(&mut client, "out");
    let expected: Vec<String> = (0..MESSAGES).map(|number| number.to_string()).collect();
    assert_eq!(committed(&mut client, &out, 1, MESSAGES), expected);
    drop(running);
}

#[test]
fn kafka_streams_counts_and_joins_exactly_once_despite_kills() {
    const WORDS: usize = 10;
    const EACH: usize = 300;
    let tools = Tools::gather();
    let broker = Audited(Broker::start_ours(&[]));
    let desk = tools.session(&broker);
    for name in ["words", "colours", "counts", "joined"] {
        desk.output(TOPIC_COMMAND, &["--create", "--topic", name, "--partitions", "2"]);
    }
    let state = tempfile::tempdir().expect("a temporary directory can be created");
    let streams = || {
        let mut command = tools.program("StreamsCount");
        command.arg(broker.address()).arg(state.path()).stdout(Stdio::null()).stderr(Stdio::null());
        Running(command.spawn().expect("java can be started"))
    };
    let write = |topic: &str, lines: String| {
        let keyed = ["--topic", topic, "--reader-property", "parse.key=true", "--reader-property", "key.separator=:"];
        tool(&tools, &broker, CONSOLE_PRODUCER, &keyed, &lines).expect_success("kafka-console-producer");
    };
    write("colours", (0..WORDS).map(|word| format!("word {word}:colour {word}\n")).collect());
    let mut client = Client::connect(broker.address());
    let (counts, joined) = (topic(&mut client, "counts"), topic(&mut client, "joined"));
    for half in 1..=2 {
        let running = streams();
        let numbers = (half - 1) * EACH / 2..half * EACH / 2;
        write("words", numbers.flat_map(|n| (0..WORDS).map(move |word| format!("word {word}:{n}\n"))).collect());
        wait_until_within(JAVA_START, "it counts", || {
            let ends = [0, 1].map(|partition| {
                the_partition(client.call(&fetch_request(12, &counts, &[(partition, 0)]), 12), 12, &counts)
                    .high_watermark
            });
            ends.iter().sum::<i64>() > ((half - 1) * WORDS * EACH / 2 + 1) as i64
        });
        if half == 1 {
            drop(running);
            continue;
        }
        let mut found = BTreeMap::new();
        for count in committed(&mut client, &counts, 2, WORDS * EACH) {
            *found.entry(count.parse().expect("the count is a number")).or_insert(0) += 1;
        }
        assert_eq!(found, (1..=EACH).map(|count| (count, WORDS)).collect(), "each word has each count once");
        let mut pairs = committed(&mut client, &joined, 2, WORDS * EACH);
        pairs.sort_unstable();
        let all = (0..EACH).flat_map(|n| (0..WORDS).map(move |word| format!("{n} colour {word}")));
        let mut expected: Vec<String> = all.collect();
        expected.sort_unstable();
        assert_eq!(pairs, expected);
    }
}
