//! How commands and the console roll a contract out.

use super::{BAD, GOOD, ORDER, Site};
use crate::support::console::{Console, query};
use serde_json::json;

#[test]
fn commands_ask_before_they_reject_and_need_force_without_a_usable_subject() {
    let site = Site::start("");
    let shell = &site.shell;
    shell.output("klamm topic create orders");
    shell.fails("klamm topic alter orders value.validation=content", 1, "needs validation.action");
    shell.fails(
        "klamm topic alter orders value.validation=content validation.action=report",
        2,
        "orders-value does not exist",
    );
    site.doors.register("orders-value", "JSON", r#"{"pattern": "(?=a)"}"#).unwrap();
    shell.fails("klamm topic alter orders value.validation=content validation.action=report", 2, "lookaround");
    shell.output("klamm topic alter orders value.validation=content validation.action=reject --force --yes");
    crate::support::wait_until("health fails", || shell.run("klamm cluster health").code == Some(1));
    site.doors.register("orders-value", "JSON", ORDER).unwrap();
    shell.output("klamm cluster health; klamm topic alter orders validation.action=report");
    for command in ["topic alter orders", "config set topic orders", "topic create new --force value.validation=id"] {
        shell.fails(&format!("klamm {command} validation.action=reject"), 2, "kafka-python");
    }
    shell.output(&format!(
        "echo '{BAD}' | klamm produce orders; klamm topic alter orders validation.action=reject --yes"
    ));
    shell.output("klamm topic alter orders retention.ms=1d; klamm topic copy orders copy");
    assert_eq!(site.values("copy"), format!("{BAD}\n"));
    shell.fails("klamm topic copy copy orders", 1, "/total is below");
}

#[test]
fn the_console_asks_before_it_rejects_and_checks_a_json_schema() {
    let site = Site::with_orders("report");
    let console = Console::of(&site.broker);
    let (status, text) = console.post("/topics/orders/send", &query(&[("value", "[1,2]"), ("schema", "orders-value")]));
    assert!(status == 400 && text.contains("is not of type object"), "{text}");
    let change = "what=set&name=validation.action&value=reject";
    let (status, text) = console.post("/topics/orders/change", change);
    assert!(status == 409 && text.contains("kafka-python"), "{text}");
    let question: serde_json::Value = serde_json::from_str(&text).unwrap();
    let agreed = query(&[(question["field"].as_str().unwrap(), question["error"].as_str().unwrap())]);
    console.change("/topics/orders/change", &format!("{change}&{agreed}"));
    assert!(console.post("/topics/orders/send", &query(&[("value", BAD)])).1.contains("/total is below"));
    let settings = query(&[("name", "new"), ("settings", "confluent.value.schema.validation=true")]);
    assert!(console.post("/topics", &settings).1.contains("kafka-python"));
    assert_eq!(site.values("orders"), "");
}

#[test]
fn check_tests_the_stored_records_against_the_subject_or_a_file() {
    let site = Site::with_orders("report");
    site.shell.output(&format!("echo '{GOOD}' | klamm produce orders --schema; echo '{GOOD}' | klamm produce orders"));
    site.shell.output("klamm schema check orders-value --topic orders");
    site.shell.write("strict.json", r#"{"properties": {"total": {"minimum": 2}}}"#);
    let check = |file: &str| {
        let finished = site.shell.run(&format!("klamm schema check orders-value {file} --topic orders -o json"));
        assert_eq!(finished.code, Some(1), "{}", finished.errors);
        serde_json::from_str::<serde_json::Value>(&finished.output).unwrap()["broken_rules"].take()
    };
    let rule = "the value does not match the file: /total is below the minimum of 2";
    assert_eq!(check("strict.json"), json!([{"records": 2, "partition": 0, "offset": 0, "rule": rule}]));
    site.shell.output(&format!("echo '{BAD}' | klamm produce orders"));
    assert_eq!(check("")[0]["offset"], 2);
    site.shell.fails("klamm schema check orders --topic orders", 1, "the most similar subject is orders-value");
}

#[test]
fn produce_and_redrive_name_the_record_that_is_refused() {
    let site = Site::with_orders("reject");
    let shell = &site.shell;
    shell.fails("echo '[1,2]' | klamm produce orders --schema -K :", 2, "is not of type object");
    shell.write("orders.jsonl", format!("{GOOD}\n{GOOD}\n{BAD}\n"));
    shell.fails("klamm produce orders --lines orders.jsonl", 1, "refused record 3 ");
    shell.fails(
        "klamm produce orders --lines orders.jsonl --rejects bad.jsonl",
        1,
        "wrote 2 records to orders, and rejected 1",
    );
    assert!(shell.output("cat bad.jsonl").contains("/total is below"));
    shell.output(&format!("printf '{GOOD}\\n\\n' | klamm produce orders"));
    let origin = "-H __dlq.errors.topic=orders -H __dlq.errors.partition=0 -H __dlq.errors.offset=0";
    shell.output(&format!("klamm produce dead {origin} --lines orders.jsonl"));
    shell.fails("klamm redrive dead --yes", 1, "the dead letter at offset 2 of dead-0");
}

#[test]
fn the_mode_readonly_pins_a_subject_and_still_serves_its_serializers() {
    let site = Site::with_orders("reject");
    site.shell.write("order.json", ORDER);
    site.shell.write("any.json", "{}");
    assert_eq!(site.shell.json("klamm schema mode orders-value readonly")[0]["mode"], "READONLY");
    site.shell.output("klamm schema register orders-value order.json");
    site.shell.fails("klamm schema register orders-value any.json", 1, "klamm schema mode");
    site.shell.output("klamm schema mode orders-value READWRITE; klamm schema register orders-value any.json");
    assert_eq!(site.shell.json("klamm schema mode orders-value")[0]["mode"], "READWRITE");
}
