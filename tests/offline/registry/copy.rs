//! `klamm schema copy`.

use super::{labelled, start};
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::Node;
use crate::support::console::each;
use crate::support::programs::shell::Shell;
use serde_json::{Value, json};

fn import(registry: &BuiltIn, subject: &str, body: &Value) {
    registry.send("PUT", &format!("/mode/{subject}?force=true"), r#"{"mode": "IMPORT"}"#);
    assert_eq!(registry.send("POST", &format!("/subjects/{subject}/versions"), &body.to_string())["id"], body["id"]);
    registry.send("DELETE", &format!("/mode/{subject}"), "");
}

fn records(shell: &Shell) -> String {
    shell.output("klamm consume _schemas --exit")
}

#[test]
fn a_copy_has_the_ids_versions_references_and_levels_and_can_be_repeated() {
    let [(_source, source, there), (_target, target, here)] = [(); 2].map(|()| start(Node::new(1)));
    source.send("PUT", "/config", r#"{"compatibility": "FULL"}"#);
    source.send("PUT", "/config/s", r#"{"compatibility": "NONE", "compatibilityPolicy": "LENIENT"}"#);
    import(
        &source,
        "z%2Fkind",
        &json!({"id": 90, "version": 4, "schema": r#"{"type":"enum","name":"E","symbols":["A"]}"#}),
    );
    let references = json!([{"name": "E", "subject": "z/kind", "version": 4}]);
    let metadata = json!({"properties": {"owner": "shop"}});
    import(&source, "a", &json!({"id": 7, "schema": r#"["E"]"#, "references": references, "metadata": metadata}));
    import(&source, "edition", &json!({"id": 8, "schemaType": "PROTOBUF", "schema": "edition = \"2023\";"}));
    for (subject, label) in [("s", 1), ("s", 2), ("s", 3), ("gone", 1), (":.test:s", 4)] {
        source.register(subject, labelled(label));
    }
    source.send("DELETE", "/subjects/s/versions/2", "");
    source.send("DELETE", "/subjects/gone", "");
    let (before, line) = (records(&there), format!("klamm schema copy {}", source.url));
    let assert_equal = || {
        for path in ["/schemas?deleted=true", "/config", "/config/s", "/config/a", "/mode/s", "/mode/a"] {
            assert_eq!(target.get(path), source.get(path), "{path}");
        }
    };
    assert_eq!(each(&here.json(&line), "copied"), json!([1, 1, 1, 1, 3, 1]));
    assert_equal();
    let copied = records(&here);
    assert_eq!(each(&here.json(&line), "copied"), json!([0, 0, 0, 0, 0, 0]));
    assert_eq!([records(&there), records(&here)], [before, copied]);

    source.register("s", labelled(5));
    source.send("DELETE", "/subjects/s/versions/1", "");
    // An interrupted copy leaves this behind.
    target.send("PUT", "/mode/a?force=true", r#"{"mode": "IMPORT"}"#);
    there.output(&format!("klamm profile set old -b $KLAMM_BROKERS; klamm schema copy old {}", target.url));
    assert_equal();
}

#[test]
fn both_registries_take_new_schemas_between_two_copies() {
    let [(_source, source, _), (_target, target, here)] = [(); 2].map(|()| start(Node::new(1)));
    let copy = format!("klamm schema copy {}", source.url);
    source.register("old", labelled(1));
    here.output(&copy);
    let ids = [source.register("old", labelled(2)), target.register("new", labelled(3))].map(|one| one["id"].clone());
    assert_eq!(ids, [2, 1_000_002]);
    here.output(&copy);
    assert_eq!(target.get("/schemas/ids/2"), source.get("/schemas/ids/2"));
    assert_eq!(target.register("new", labelled(4))["id"], 1_000_003);
    assert_eq!(target.get("/subjects?deleted=true"), json!(["new", "old"]));
}

#[test]
fn a_conflict_stops_a_copy_before_it_writes_and_other_subjects_keep_their_level() {
    let [(_source, source, _), (_target, target, here)] = [(); 2].map(|()| start(Node::new(1)));
    source.send("PUT", "/config", r#"{"compatibility": "FULL"}"#);
    for (subject, label) in [("a", 1), ("b", 2), ("c", 3)] {
        source.register(subject, labelled(label));
    }
    import(&target, "spelled", &json!({"id": 1, "schema": labelled(1).replace(',', ", ")}));
    import(&target, "other", &json!({"id": 2, "schema": labelled("other")}));
    import(&target, "c", &json!({"id": 9, "schema": labelled(3)}));
    let (before, line) = (records(&here), format!("klamm schema copy {}", source.url));
    let conflicts = "conflicts: version 1 of b has the id 2, which belongs to another schema of other there; version 1 of c has the id 9";
    here.fails(&line, 1, conflicts);
    assert_eq!(records(&here), before);
    here.output("for s in other c; do klamm schema delete $s -y; klamm schema delete $s --permanent -y; done");
    target.send("PUT", "/mode", r#"{"mode": "READONLY"}"#);
    here.fails(&line, 1, "nothing was copied, because a is read-only");
    target.send("DELETE", "/mode", "");
    here.output(&line);
    let level = |subject: &str| here.json(&format!("klamm schema level {subject}"))[0]["level"].take();
    assert_eq!(["a", "spelled"].map(level), ["FULL", "BACKWARD"]);
}
