//! A registry or a leader fails during a search, a download or a copy.

use super::{create_on, downloaded};
use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::{record, start, topic_with};
use crate::support::cluster::CONTROLLER;
use crate::support::console::{Console, each};
use crate::support::orders::{SCHEMAS, in_confluent_format};
use crate::support::programs::shell::Shell;
use crate::support::registry::FakeRegistry;
use serde_json::json;
use std::io::Read;

/// Whether a download is refused, or breaks off.
fn fails(console: &Console, path: &str) -> bool {
    let response = console.begin(path);
    response.status() != 200 || response.into_body().read_to_vec().is_err()
}

#[test]
fn a_registry_that_fails_during_a_scan_leaves_nothing_complete() {
    let registry = FakeRegistry::start();
    registry.add(1, "s", SCHEMAS[0].0, SCHEMAS[0].1);
    registry.respond("/schemas/ids/2", 500, &json!({"error_code": 50001, "message": "Error in the backend"}));
    let (broker, console) = start(&format!("schema_registry = {:?}", registry.url()));
    topic_with(&broker, "t", [1, 2, 1].map(|id| record("k", in_confluent_format(id, SCHEMAS[0].2), &[])).into());
    topic_with(&broker, "u", Vec::new());

    let found = console.json("/topics/t/messages?from=oldest&where=id%3D7");
    assert!(found["is_complete"] == false && found["unreadable"].to_string().contains("schema registry"), "{found}");
    let page = console.get("/topics/t/messages?where=id%3D8").1;
    assert!(page.contains("incomplete") && !page.contains("No records found"), "{page}");
    assert!(fails(&console, "/topics/t/download?format=jsonl&where=id%3D7"));
    assert!(fails(&console, "/topics/t/download?format=csv"));
    let copied = console.copy("t", "to=u&most=9&question=where%3Did%253D7");
    assert!(copied.contains("Incomplete: ") && copied.contains("schema registry"), "{copied}");

    // These need no content.
    let listed = console.json("/topics/t/messages?from=oldest");
    assert_eq!(json!([each(&listed["records"], "offset"), listed["is_complete"]]), json!([[0, 1, 2], true]));
    assert!(console.copy("t", "to=u&most=9").contains(">3 records copied. "));
}

#[test]
fn a_record_whose_schema_is_missing_is_a_gap_only_for_a_condition_on_its_content() {
    let registry = FakeRegistry::start();
    let (broker, console) = start(&format!("schema_registry = {:?}", registry.url()));
    topic_with(&broker, "t", vec![record("a", in_confluent_format(9, b"x"), &[]), record("b", r#"{"id":7}"#, &[])]);
    for (condition, offsets, is_complete) in [("id%3D7", [1], false), ("key%3Da", [0], true)] {
        let found = console.json(&format!("/topics/t/messages?from=oldest&where={condition}"));
        assert_eq!(json!([each(&found["records"], "offset"), found["is_complete"]]), json!([offsets, is_complete]));
    }
    assert_eq!(downloaded(&console, "/topics/t/download?format=jsonl", "offset"), [0, 1]);
}

#[test]
fn a_leader_that_fails_breaks_a_download_and_makes_searches_and_copies_incomplete() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [(one, console), (mut two, _)] = [1, 2].map(|id| start_with_console(cluster.node(id)));
    create_on(&one, "t", &[&[1], &[2]]);
    create_on(&one, "u", &[&[1]]);
    let shell = Shell::new(one.address());
    // More than the sockets and the broker buffer.
    shell.write("large", format!("{}\n", "x".repeat(100_000)).repeat(400));
    shell.output("echo near | klamm produce t -p 0; klamm produce t -p 1 < large");

    let mut download = console.begin("/topics/t/download?format=jsonl").into_body().into_reader();
    download.read_exact(&mut [0; 100]).unwrap();
    two.kill();
    let mut rest = Vec::new();
    let error = download.read_to_end(&mut rest).unwrap_err();
    assert!(rest.len() < 40_000_000 && !error.to_string().contains("timeout"), "{} bytes: {error}", rest.len());

    let found = console.json("/topics/t/messages?text=near");
    assert_eq!(json!([each(&found["records"], "payload"), found["is_complete"]]), json!([["near"], false]));
    assert!(found["unreadable"][0].as_str().unwrap().starts_with("Partition 1 "), "{found}");
    assert!(!console.get("/topics/t/messages?text=far").1.contains("No records found"));
    assert!(console.get("/topics/t/messages?text=far&partition=0").1.contains("No records found"));
    assert_eq!(console.post("/topics/t/copy", "to=u&most=9").0, 503);
}
