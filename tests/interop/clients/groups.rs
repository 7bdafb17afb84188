//! Apache Kafka's tools that consume in groups, and kafka-consumer-groups, which describes, resets and deletes them.

use super::{CONFIG_COMMAND, CONSOLE_CONSUMER, new_topic, tool};
use crate::external::audit::Audited;
use crate::external::commands::CONSUMER_GROUPS;
use crate::external::java::Tools;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};

const CONSUMER_PERFORMANCE: &str = "org.apache.kafka.tools.ConsumerPerformance";
const VERIFIABLE_CONSUMER: &str = "org.apache.kafka.tools.VerifiableConsumer";
const OFFSETS_FORMATTER: &str = "org.apache.kafka.tools.consumer.OffsetsMessageFormatter";
const GROUPS_FORMATTER: &str = "org.apache.kafka.tools.consumer.GroupMetadataMessageFormatter";

/// Creates a topic of one partition with this many records.
fn filled_topic(broker: &Broker, records: usize) -> String {
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let values: Vec<String> = (0..records).map(|i| i.to_string()).collect();
    let values: Vec<&str> = values.iter().map(String::as_str).collect();
    produce_at(&mut client, &topic, 0, Batch::of(&values).build(), 0);
    topic.name.to_string()
}

/// Returns the words of the line about this topic's first partition.
fn line_of(output: &str, topic: &str) -> Vec<String> {
    let line =
        output.lines().find(|line| line.contains(topic)).unwrap_or_else(|| panic!("{topic} is not in\n{output}"));
    line.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn the_console_consumer_continues_at_the_offset_of_its_group() {
    let tools = Tools::gather();
    let (broker, group) = (Audited::start(), new_topic());
    let topic = filled_topic(&broker, 5);
    let consume = |count: &str| {
        let arguments = ["--topic", &topic, "--group", &group, "--from-beginning", "--max-messages", count];
        tool(&tools, &broker, CONSOLE_CONSUMER, &arguments, "").expect_success("kafka-console-consumer")
    };
    assert_eq!(consume("3"), "0\n1\n2\n");
    assert_eq!(consume("2"), "3\n4\n");
    let expect_formatted = |formatter: &str, text: &str| {
        let arguments = ["--topic", "__consumer_offsets", "--from-beginning", "--formatter", formatter];
        // The tool ends if it reads nothing for this long. The time includes its start, which takes longer on a busy machine.
        let is_shown_within = |timeout: &&str| {
            let arguments = [&arguments[..], &["--timeout-ms", timeout]].concat();
            let output = tool(&tools, &broker, CONSOLE_CONSUMER, &arguments, "").output;
            output.contains(&format!("\"group\":\"{group}\"")) && output.contains(text)
        };
        assert!(["3000", "30000"].iter().any(is_shown_within), "{formatter} does not show {group} with {text}");
    };
    expect_formatted(OFFSETS_FORMATTER, "\"offset\":5");
    expect_formatted(GROUPS_FORMATTER, "\"protocol\":\"range\"");
}

/// KIP-848: the broker assigns partitions.
#[test]
fn the_console_consumer_reads_in_a_group_of_the_consumer_protocol() {
    let tools = Tools::gather();
    let (broker, group) = (Audited(Broker::start_ours(&[])), new_topic());
    let topic = filled_topic(&broker, 5);
    let arguments = ["--topic", &topic, "--group", &group, "--from-beginning", "--max-messages", "5"];
    let protocol = ["--consumer-property", "group.protocol=consumer"];
    let output = tool(&tools, &broker, CONSOLE_CONSUMER, &[&arguments[..], &protocol].concat(), "");
    assert!(output.expect_success("kafka-console-consumer").ends_with("0\n1\n2\n3\n4\n"));
    let session = tools.session(&broker);
    let output = |words: &[&str]| session.output(CONSUMER_GROUPS, words);
    let listed = output(&["--list", "--type", "consumer", "--state"]);
    assert_eq!(line_of(&listed, &group)[1..], ["Consumer", "Empty"]);
    let described = output(&["--describe", "--group", &group]);
    assert_eq!(line_of(&described, &topic)[2..6], ["0", "5", "5", "0"], "{described}");
    assert_eq!(line_of(&output(&["--describe", "--group", &group, "--state"]), &group)[3..], ["uniform", "Empty", "0"]);
    let reset = ["--reset-offsets", "--group", &group, "--topic", &topic, "--to-earliest", "--execute"];
    assert_eq!(line_of(&output(&reset), &topic).last().map(String::as_str), Some("0"));
    let of_group = ["--entity-type", "groups", "--entity-name", &group];
    let setting = "consumer.session.timeout.ms=60000";
    session.output(CONFIG_COMMAND, &[&["--alter", "--add-config", setting], &of_group[..]].concat());
    let described = session.output(CONFIG_COMMAND, &[&["--describe"], &of_group[..]].concat());
    assert!(described.contains(setting), "{described}");
    output(&["--delete", "--group", &group]);
    assert!(!output(&["--list"]).contains(&group));
}

#[test]
fn consumer_performance_and_the_verifiable_consumer_read_everything() {
    let tools = Tools::gather();
    let broker = Audited::start();
    let topic = filled_topic(&broker, 5000);
    let arguments = ["--topic", &topic, "--num-records", "5000", "--hide-header", "--timeout", "20000"];
    let output = tool(&tools, &broker, CONSUMER_PERFORMANCE, &arguments, "").expect_success("kafka-consumer-perf-test");
    assert!(output.split(", ").any(|figure| figure == "5000"), "{output}");
    for protocol in ["classic", "consumer"] {
        let group = new_topic();
        let reads = ["--topic", &topic, "--group-id", &group, "--reset-policy", "earliest", "--max-messages", "5000"];
        let arguments = [&reads[..], &["--group-protocol", protocol]].concat();
        let output = tool(&tools, &broker, VERIFIABLE_CONSUMER, &arguments, "");
        let output = output.expect_success("kafka-verifiable-consumer");
        assert!(output.contains("\"name\":\"offsets_committed\"") && output.contains("\"offset\":5000"), "{output}");
    }
}

#[test]
fn kafka_consumer_groups_describes_resets_and_deletes() {
    let tools = Tools::gather();
    let (broker, group) = (Audited::start(), new_topic());
    let topic = filled_topic(&broker, 10);
    let consume = ["--topic", &topic, "--group", &group, "--from-beginning", "--max-messages", "4"];
    tool(&tools, &broker, CONSOLE_CONSUMER, &consume, "").expect_success("kafka-console-consumer");
    let session = tools.session(&broker);
    let output = |words: &[&str]| session.output(CONSUMER_GROUPS, words);
    assert!(output(&["--list"]).lines().any(|line| line == group));
    let states = output(&["--list", "--state"]);
    assert_eq!(line_of(&states, &group).last().map(String::as_str), Some("Empty"), "{states}");
    let described = output(&["--describe", "--group", &group]);
    // Group, topic, partition, current offset, log end offset, lag.
    assert_eq!(line_of(&described, &topic)[..6], [&group, &topic, "0", "4", "10", "6"], "{described}");
    let state = output(&["--describe", "--group", &group, "--state"]);
    assert!(state.contains(broker.address()) && state.contains("Empty"), "{state}");

    let reset = |words: &[&str]| {
        let of = ["--reset-offsets", "--group", &group, "--topic", &topic];
        let output = output(&[&of, words].concat());
        line_of(&output, &topic).last().cloned().expect("the line ends with the new offset")
    };
    for (words, offset) in [
        (&["--to-earliest"][..], "0"),
        (&["--to-latest"], "10"),
        (&["--to-offset", "7"], "7"),
        (&["--shift-by", "2"], "6"),
        (&["--shift-by", "-3"], "1"),
        (&["--to-current"], "4"),
        (&["--to-datetime", "2001-01-01T00:00:00.000"], "0"),
        (&["--by-duration", "P1D"], "0"),
    ] {
        assert_eq!(reset(&[words, &["--dry-run"]].concat()), offset, "{words:?}");
    }
    let exported =
        output(&["--reset-offsets", "--group", &group, "--topic", &topic, "--to-offset", "3", "--export", "--dry-run"]);
    assert!(exported.contains(&format!("\"{topic}\",0,3")) || exported.contains(&format!("{topic},0,3")), "{exported}");
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    std::fs::write(file.path(), format!("{topic},0,3\n")).expect("the file can be written");
    let from_file =
        ["--reset-offsets", "--group", &group, "--from-file", &file.path().display().to_string(), "--execute"];
    assert_eq!(line_of(&output(&from_file), &topic).last().map(String::as_str), Some("3"));
    assert_eq!(line_of(&output(&["--describe", "--group", &group]), &topic)[3], "3");

    let deleted = output(&["--delete-offsets", "--group", &group, "--topic", &topic]);
    assert!(deleted.contains("Successful"), "{deleted}");
    let deleted = output(&["--delete", "--group", &group]);
    assert!(deleted.contains("was successful"), "{deleted}");
    let missing = session.run(CONSUMER_GROUPS, &["--describe", "--group", &group]);
    let errors = missing.output + &missing.errors;
    assert!(errors.contains("not found"), "{errors}");
}
