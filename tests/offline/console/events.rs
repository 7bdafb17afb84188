//! The timeline: every console shows the same events, with causes and authors.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::json::assert_documented;
use crate::console::permissions::{allow, start_secured};
use crate::support::cluster::CONTROLLER;
use crate::support::console::Console;
use crate::support::wait_until;
use serde_json::{Value, json};

/// Waits for an event of this kind, and returns the newest.
fn newest(console: &Console, kind: &str) -> Value {
    let find = || console.json("/events")["events"].as_array()?.iter().find(|event| event["kind"] == kind).cloned();
    wait_until(&format!("the timeline has an event '{kind}'"), || find().is_some());
    find().unwrap()
}

#[test]
fn each_broker_shows_a_stop_a_return_and_who_changed_a_setting_at_another_broker() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let (_first, console) = start_with_console(cluster.node(1));
    let (mut second, other) = start_with_console(cluster.node(2));
    console.change("/topics", "name=t&partitions=4&replicas=2");
    wait_until("the broker has the topic", || other.get("/topics/t").0 == 200);
    other.change("/topics/t/change", "what=set&name=retention.ms&value=123456789");
    second.stop();

    assert_eq!(newest(&console, "fenced")["node_id"], 2);
    let shutdown = newest(&console, "shutting_down");
    assert_eq!((&shutdown["partitions"]["new_leader"], &shutdown["partitions"]["smaller_isr"]), (&json!(2), &json!(4)));
    assert_eq!(newest(&console, "controller_elected")["node_id"], CONTROLLER);
    let changed = newest(&console, "settings");
    assert_eq!(changed["settings"], json!([{"resource_type": "topic", "resource": "t", "name": "retention.ms"}]));
    assert_eq!((&changed["address"], &changed["client_id"]), (&json!("127.0.0.1"), &json!("klamm-console")));
    assert_documented(&[console.json("/events")]);
    let page = console.get("/events").1;
    assert!(page.contains("Broker 2 was fenced") && page.contains("2 with a new leader"), "{page}");
    assert!(!page.contains("123456789"), "{page}");

    let first_start = newest(&console, "unfenced");
    second.restart();
    wait_until("the timeline shows the return", || newest(&console, "unfenced") != first_start);
    assert_eq!(newest(&console, "unfenced")["node_id"], 2);
}

#[test]
fn a_viewer_sees_changes_only_of_the_settings_that_the_acls_allow() {
    let (_broker, operator) = start_secured("acls = true");
    allow(&operator, "ada", "All", "Topic", "");
    let ada = operator.log_in("ada:ada-secret");
    ada.change("/topics/open/change", "what=set&name=retention.ms&value=1000000");
    operator.change("/topics/closed/change", "what=set&name=retention.ms&value=1000000");
    assert_eq!(ada.get("/events").0, 403);

    allow(&operator, "ada", "Describe", "Cluster", "");
    assert_eq!(newest(&operator, "settings")["settings"][0]["resource"], "closed");
    let seen = newest(&ada, "settings");
    assert_eq!((&seen["settings"][0]["resource"], &seen["user"]), (&json!("open"), &json!("ada")));
    assert!(!ada.get("/events").1.contains("closed"));
}
