//! The topic of the registry, its other owners, and its ids after a restore.

use super::{labelled, start};
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::Node;
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;
use serde_json::{Value, json};
use std::os::unix::fs::FileExt;

#[track_caller]
fn assert_read_only(registry: &BuiltIn, cause: &str) {
    let refusal = registry.register("new", labelled("new"));
    assert!(refusal["error_code"] == 42205 && refusal["message"].as_str().unwrap().contains(cause), "{refusal}");
}

#[test]
fn the_first_registration_creates_a_synced_topic() {
    let (mut broker, registry, shell) = start(Node::new(1));
    assert_eq!(registry.with_header("Host", "kafka:8081").get("/subjects"), json!([]));
    assert_eq!(registry.with_header("Origin", "http://localhost").register("s", labelled(0))["error_code"], 40301);
    shell.fails("klamm topic describe _schemas", 1, "_schemas");
    assert_eq!(registry.register("s", labelled(1))["id"], 1);
    assert!(shell.output("klamm topic describe _schemas").contains("flush.messages"));
    broker.kill();
    broker.restart();
    assert_eq!(registry.get("/schemas/ids/1")["schema"], labelled(1));
    shell.output("klamm topic alter _schemas cleanup.policy=delete");
    assert_read_only(&registry, "cleanup.policy=compact");
}

#[test]
fn it_only_reads_while_another_registry_runs_and_then_takes_over() {
    let (_broker, registry, shell) = start(Node::new(1));
    let value = json!({"subject": "s", "version": 1, "id": 41, "schema": labelled(1), "deleted": false});
    shell.write(
        "records",
        format!("{{\"subject\":\"s\",\"version\":1,\"magic\":1,\"keytype\":\"SCHEMA\"}}|{value}\nno|JSON\n"),
    );
    shell.output("klamm topic create _schemas cleanup.policy=compact; klamm produce _schemas -K '|' --force < records");
    let other = shell.start("exec klamm consume _schemas -g schema-registry -X session.timeout.ms=6000");
    other.next_line();
    assert_eq!(registry.register("s", labelled(1))["id"], 41);
    assert_read_only(&registry, "another registry runs");
    drop(other);
    wait_until("the other registry has left", || registry.register("s", labelled(2))["id"] == 42);
    assert!(shell.output("klamm topic describe _schemas").contains("flush.messages"));
}

#[test]
fn mistakes_with_its_topic_do_not_repeat_an_id() {
    let (mut broker, registry, shell) = start(Node::new(1));
    registry.register("s", labelled(1));
    shell.output("klamm topic add-partitions _schemas -p 2");
    assert_eq!(registry.register("s", labelled(2))["id"], 2);
    shell.output("klamm topic alter _schemas cleanup.policy=delete && klamm topic trim _schemas --before end -y");
    shell.output("klamm topic alter _schemas cleanup.policy=compact");
    let id = registry.register("s", labelled(2))["id"].take();
    assert!(id.as_i64() > Some(1_000_000));
    broker.stop();
    broker.restart();
    assert_eq!(registry.get(&format!("/schemas/ids/{id}"))["schema"], labelled(2));
    shell.output("klamm topic delete _schemas -y");
    broker.kill();
    broker.restart();
    assert!(registry.register("s", labelled(4))["id"].as_i64() > Some(1_000_000));
}

#[test]
fn damage_that_the_registry_meets_is_reported_at_once() {
    let (mut broker, registry, shell) = start(Node::new(1));
    for number in 1..=3 {
        registry.register(&format!("subject-{number}"), labelled(number));
    }
    broker.stop();
    broker.restart();
    let path = broker.data().join(format!("_schemas-0/{:020}.log", 0));
    let at = memchr::memmem::find(&std::fs::read(&path).unwrap(), b"subject-2").unwrap();
    std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"S", at as u64).unwrap();
    let _list = shell.start("exec klamm schema list");
    wait_until("the damage is found", || shell.run("klamm cluster health").output.contains("_schemas-0"));
}

#[test]
fn mirrored_records_are_not_decoded_with_the_schema_that_has_their_id_here() {
    let (source, registry, there) = start(Node::new(1));
    registry.register("orders-value", labelled(1));
    there.output("echo 7 | klamm produce orders --schema");
    let toml = format!("[mirror.m]\nbrokers = '{}'\ntopics = 'orders'", source.address());
    let (_target, own, here) = start(Node::new(1).with_toml(&toml));
    own.send("PUT", "/mode", r#"{"mode": "IMPORT"}"#);
    let import = |subject| {
        let body = json!({"id": 1, "version": 1, "schema": labelled(1)}).to_string();
        assert_eq!(own.send("POST", &format!("/subjects/{subject}/versions"), &body)["id"], 1);
    };
    import("ages-value");
    wait_until("the id is refused", || {
        here.run("klamm consume orders --exit").errors.contains("the source's registry")
    });
    import("orders-value");
    assert_eq!(here.output("klamm consume orders --exit"), "7\n");
}

#[test]
fn a_mirror_without_the_schemas_uses_other_ids_and_still_copies_a_topic_of_its_start() {
    let (source, registry, there) = start(Node::new(1));
    registry.register("orders-value", labelled(1));
    there.output("echo 7 | klamm produce orders --force");
    let toml =
        format!("[mirror.m]\nbrokers = '{}'\ntopics = 'orders|own'\n[topic.orders]\n[topic.own]", source.address());
    let (_target, own, here) = start(Node::new(1).with_toml(&toml));
    wait_until("the record is copied", || here.run("klamm consume orders --exit").output == "7\n");
    wait_until("the other topic is created", || here.output("klamm topic list").contains("own"));
    assert!(own.register("s", labelled(2))["id"].as_i64() > Some(1_000_000));
}

#[test]
fn a_temporary_mirror_has_the_schemas_and_takes_new_ones_after_its_promotion() {
    let (_source, registry, there) = start(Node::new(1));
    registry.register("orders-value", labelled(1));
    there.output("echo 7 | klamm produce orders --schema");
    let dev = there.start("exec klamm dev --mirror $KLAMM_BROKERS --topics orders --json --exit-with-stdin");
    let addresses: Value = serde_json::from_str(&dev.next_line()).unwrap();
    let [brokers, url, console] =
        ["brokers", "schema_registry", "console"].map(|name| addresses[name].as_str().unwrap());
    let (here, copy) = (Shell::new(brokers), BuiltIn::at(url));
    wait_until("the record is decoded", || here.run("klamm consume orders --exit").output == "7\n");
    assert_read_only(&copy, "mirror");
    here.output("klamm mirror promote dev");
    let id = copy.register("s", labelled(2))["id"].as_i64().unwrap();
    assert!(id > 1_000_000, "the source may give out further ids");
    assert_eq!(copy.register("s", labelled(3))["id"], id + 1);
    assert_eq!(Console::at(console.trim_start_matches("http://")).send("POST", "/api/v1/dev/reset", "", "").0, 204);
    assert_eq!(
        copy.get(&format!("/schemas/ids/{id}"))["schema"],
        labelled(2),
        "serializers cache their ids across a reset"
    );
    assert_eq!(copy.get("/subjects"), json!([]));
}

#[test]
fn ids_skip_ahead_after_each_restore_but_not_after_a_move() {
    let (mut broker, registry, shell) = start(Node::new(1));
    let data = broker.data().display().to_string();
    let new_id = |label| registry.register("s", labelled(label))["id"].as_i64().unwrap();
    let mut replace_by = |source: &str| {
        broker.stop();
        shell.output(&format!("cp -r '{source}' next && rm -r '{data}' && mv next '{data}'"));
        broker.restart();
    };
    assert_eq!(new_id(1), 1);
    shell.output(&format!("klamm backup '{data}' monday"));
    replace_by(&data);
    assert_eq!(new_id(2), 2);
    replace_by("monday");
    let first = new_id(3);
    replace_by(&data);
    assert_eq!(new_id(4), first + 1);
    replace_by("monday");
    let second = new_id(5);
    assert!(first.min(second) > 1_000_000 && first != second, "{first} {second}");
}

#[test]
fn no_container_of_a_baked_image_skips_ids() {
    for sync in ["acks", "background"] {
        let (mut broker, registry, shell) = start(Node::new(1).env("KLAMM_STORAGE_SYNC", sync));
        let data = broker.data().display().to_string();
        registry.register("s", labelled(1));
        broker.stop();
        // A layer keeps no inode, and a reproducible one no time either.
        shell.output(&format!("tar --create --mtime=@0 --file layer.tar --directory '{data}' ."));
        for label in [2, 3] {
            shell.output(&format!(
                "mkdir next; tar --extract --file layer.tar --directory next; rm -r '{data}'; mv next '{data}'"
            ));
            broker.restart();
            assert_eq!(registry.register("s", labelled(label))["id"], 2, "{sync}");
            broker.kill();
        }
    }
}

#[test]
fn metrics_count_schemas_before_any_request_and_refusals_by_their_reason() {
    let (mut broker, registry, _) = start(Node::new(1).with_console());
    for (subject, label) in [("a", 1), ("a", 2), ("a", 3), ("b", 1)] {
        registry.register(subject, labelled(label));
    }
    broker.stop();
    broker.restart();
    let has = |line: &str| Console::of(&broker).get("/metrics").1.lines().any(|one| one == line);
    wait_until("the topic is read", || has("klamm_registry_schemas 3") && has("klamm_registry_subjects 2"));
    registry.register("a", "\"string\"");
    registry.register("a", "{");
    registry.get("/subjects/c/versions");
    for (reason, count) in [("incompatible", 1), ("invalid", 1), ("login", 0)] {
        assert!(has(&format!("klamm_registry_refusals_total{{reason=\"{reason}\"}} {count}")), "{reason}");
    }
}
