//! Refused records, the last producers of a topic, and the list of clients.

use super::Stage;
use crate::external::python::program_in;
use crate::support::console::{each, start};
use crate::support::process::run;
use crate::support::programs::advice::command_in;
use crate::support::programs::shell::Shell;
use serde_json::json;
use std::time::Duration;

#[test]
fn a_refusal_is_logged_once_and_is_a_finding_with_topic_client_principal_and_remedy() {
    let mut program = program_in("kafka-python-2.3.3", "kafka_python_refusals");
    let (broker, console) = start(
        "[kafka]\nauthorizer.class.name = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'\n\
         allow.everyone.if.no.acl.found = true",
    );
    let shell = Shell::new(broker.address());
    shell.output(
        "klamm topic create images salaries; klamm topic create profiles cleanup.policy=compact
         klamm topic create dated message.timestamp.before.max.ms=1h; klamm acl create --user carol --operation all --topic salaries",
    );
    run(program.arg(broker.address()), b"", Duration::from_secs(120)).expect_success("the producer");

    let (log, page, notes) = (broker.log(), console.json("/"), shell.output("klamm cluster health 2>&1"));
    let texts =
        page["findings"].as_array().unwrap().iter().map(|one| format!("{} {}", one["problem"], one["next_step"]));
    let findings = Vec::from_iter(texts).join("\n");
    for (topic, remedy) in [
        ("images", "klamm topic alter images max.message.bytes="),
        ("profiles", "Give each record a key"),
        ("dated", "Correct the producer's timestamps"),
        ("salaries", "klamm acl create"),
    ] {
        for (text, mark) in [(&log, "refused a request"), (&findings, "client "), (&notes, "note: ")] {
            let lines = Vec::from_iter(text.lines().filter(|line| line.contains(mark) && line.contains(topic)));
            let is_complete =
                |line: &str| [r"web\n<b>", "User:ANONYMOUS", remedy].iter().all(|part| line.contains(part));
            assert!(matches!(lines[..], [only] if is_complete(only)), "{topic}: {text}");
        }
    }
    assert!(findings.contains("3 times") && !console.get("/").1.contains("<b>"), "{findings}");
    shell.output(command_in(notes.lines().find(|line| line.contains("salaries")).unwrap()).unwrap());
    assert!(shell.output("klamm topic list").contains("salaries"));
}

#[test]
fn a_topic_keeps_its_last_producers_for_a_day() {
    let mut stage = Stage::start("klamm topic create other; echo 1 | klamm produce t -X client.id=importer");
    stage.clock.advance(Duration::from_secs(23 * 3600));
    // One connection writes to two topics within a second.
    stage.play(json!(["begin", "payments", "other"]));
    stage.play(json!(["commit", "payments"]));
    stage.play(json!(["begin", "payments", "t"]));
    let producers = || stage.console.json("/topics/t")["producers"].clone();
    assert_eq!(each(&producers(), "client_id"), json!(["rdkafka", "importer"]));
    assert!(producers()[0]["software"].as_str().unwrap().starts_with("confluent-kafka-python"), "{}", producers());
    stage.clock.advance(Duration::from_secs(3600));
    assert_eq!(each(&producers(), "client_id"), json!(["rdkafka"]));
}

#[test]
fn the_page_of_clients_and_the_command_show_the_same_client_ids() {
    let mut stage = Stage::start("seq 3 | klamm produce t");
    stage.play(json!(["join", "billing-7", "g", "t", {}]));
    stage.play(json!(["read", "billing-7", 1]));
    let listed = stage.shell.json("klamm client list");
    let row = listed.as_array().unwrap().iter().find(|row| row["client_id"] == "billing-7");
    assert_eq!(stage.console.json("/clients?q=billing")["clients"], json!([row.unwrap()]));
}
