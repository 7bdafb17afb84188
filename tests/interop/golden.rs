//! Compares the golden lists of settings with Apache Kafka, and updates them.
//!
//! * The Java programs in `tests/golden/` print the rows. Some rows need a running broker of Apache Kafka.
//! * With `KLAMM_GOLDEN=write`, the tests write the files instead of comparing them.
//! * All tests need Java and Maven. Those with a broker are ignored by default.

use std::path::{Path, PathBuf};

use crate::external::apache_kafka::ApacheKafka;
use crate::external::java::Tools;

/// Settings that differ between machines, because every node needs its own.
const NODE_SETTINGS: &[&str] = &[
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.voters",
    "listeners",
    "log.dir",
    "log.dirs",
    "node.id",
    "process.roles",
];

/// The configuration file of the cases "set" and "both".
const SET: &str = include_str!("../golden/kafka-4.3-describe-configs.properties");

/// The dynamic settings of the case "dynamic". `1:` marks those of broker 1 alone.
const DYNAMIC: &[&str] = &[
    "log.retention.ms=5000",
    "1:log.retention.ms=6000",
    "1:log.segment.bytes=2000000",
    "leader.replication.throttled.rate=1000",
    "1:follower.replication.throttled.rate=2000",
    "num.io.threads=9",
    "1:message.max.bytes= 3000000 ",
    "log.message.timestamp.type=LogAppendTime",
];

/// The dynamic settings of the case "both".
const BOTH: &[&str] = &["log.retention.ms=7000000", "1:message.max.bytes=3000000"];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

fn print(tools: &Tools, arguments: &[&str]) -> Vec<String> {
    run(tools, "Golden.java", arguments)
}

fn run(tools: &Tools, program: &str, arguments: &[&str]) -> Vec<String> {
    let printed = tools.run_source(&folder().join(program), arguments).expect_success(program);
    printed.lines().map(str::to_owned).collect()
}

/// Compares the rows with a file, or writes them to it below its header comments.
fn compare_or_write(file: &str, rows: &[String]) {
    let path = folder().join(file);
    let text = std::fs::read_to_string(&path).expect("the file is in the repository");
    if std::env::var("KLAMM_GOLDEN").is_ok_and(|what| what == "write") {
        let head: String = text.lines().filter(|line| line.starts_with('#')).map(|line| format!("{line}\n")).collect();
        std::fs::write(path, head + &rows.join("\n") + "\n").expect("the file can be written");
        return;
    }
    let committed: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    for (row, committed) in rows.iter().zip(&committed) {
        assert_eq!(row, committed);
    }
    assert_eq!(rows.len(), committed.len());
}

#[test]
fn settings_match_apache_kafka() {
    let tools = Tools::gather_version("4.4.0");
    compare_or_write("kafka-4.4-settings.tsv", &print(&tools, &["settings"]));
}

#[test]
fn client_settings_match_apache_kafka() {
    let tools = Tools::gather_version("4.4.0");
    compare_or_write("kafka-4.4-client-settings.tsv", &print(&tools, &["clients"]));
}

#[test]
fn unusual_values_are_parsed_as_in_java() {
    let tools = Tools::gather();
    compare_or_write("kafka-4.3-texts.tsv", &run(&tools, "Texts.java", &[]));
}

#[test]
fn assignments_match_apache_kafka() {
    let tools = Tools::gather();
    compare_or_write("kafka-4.3-assignments.tsv", &run(&tools, "Assignments.java", &["3000"]));
}

#[test]
#[ignore = "starts Apache Kafka twice"]
fn describe_configs_matches_apache_kafka() {
    let tools = Tools::gather();
    let cases = |file: &[&str], cases: &[(&str, &[&str])]| {
        let kafka = ApacheKafka::start(file, &["eligible.leader.replicas.version=0"]);
        let rows = cases.iter().map(|(case, at_run_time)| {
            print(&tools, &[&["describe", kafka.address(), case][..], at_run_time].concat())
        });
        rows.collect::<Vec<_>>()
    };
    let plain = cases(&[], &[("plain", &[]), ("dynamic", DYNAMIC)]);
    let set = cases(&SET.lines().collect::<Vec<_>>(), &[("set", &[]), ("both", BOTH)]);
    let is_own = |row: &String| row.split('\t').nth(2).is_none_or(|name| NODE_SETTINGS.contains(&name));
    let without_case = |row: &String| row.split_once('\t').map(|(_, rest)| rest.to_owned());
    let mut rows: Vec<String> = plain[0].iter().filter(|row| !is_own(row)).cloned().collect();
    let known: std::collections::HashSet<_> = rows.iter().map(without_case).collect();
    for case in [&set[0], &plain[1], &set[1]] {
        rows.extend(case.iter().filter(|row| !is_own(row) && !known.contains(&without_case(row))).cloned());
    }
    compare_or_write("kafka-4.3-describe-configs.tsv", &rows);
}
