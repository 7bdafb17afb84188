//! References, deletions, levels, modes, contexts, permissions, and the logs of other registries.

use super::{Registry, assert_error, record};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::HashMap;

fn numbered(number: impl ToString) -> Value {
    json!({"type": "int", "number": number.to_string()})
}

#[test]
fn a_referenced_schema_is_listed_and_outlives_its_users() {
    let mut registry = Registry::default();
    registry.register("a%2Fb", "AVRO", record(""));
    let references = |version| json!([{"name": "R", "subject": "a/b", "version": version}]);
    registry.send("POST /subjects/s/versions", &json!({"schema": r#"["R"]"#, "references": references(-1)}));
    assert_eq!(registry.ask("GET /schemas/ids/2")["references"], references(1));
    assert_eq!(registry.ask("GET /schemas/ids/2?format=resolved")["schema"], format!("[{}]", record("")));
    assert_eq!(registry.ask("GET /subjects/a%2Fb/versions/1/referencedby"), json!([2]));
    for query in ["", "?permanent=true"] {
        assert_error(&registry.ask(&format!("DELETE /subjects/a%2Fb{query}")), 42206, "Schema 2");
        assert_eq!(
            ["s", "a%2Fb"].map(|name| registry.ask(&format!("DELETE /subjects/{name}{query}"))),
            [json!([1]), json!([1])]
        );
    }
}

#[test]
fn errors_have_confluents_codes() {
    let mut registry = Registry::default();
    (1..=2).for_each(|number| drop(registry.register("s", "AVRO", numbered(number))));
    for (line, code) in [
        ("GET /subjects/t/versions", 40401),
        ("GET /subjects/s/versions/3", 40402),
        ("GET /subjects/s/versions/0", 42202),
        ("GET /associations/resources/a/b", 404),
        ("GET /config/s", 40408),
        ("GET /mode/s", 40409),
        ("DELETE /subjects/s?permanent=true", 40405),
        ("DELETE /subjects/s/versions/1?permanent=true", 40407),
        ("DELETE /subjects/s/versions/latest", 0),
        ("DELETE /subjects/s/versions/2", 40406),
        ("GET /schemas/ids/2", 0),
        ("GET /subjects/s/versions/2?deleted=true", 0),
        ("DELETE /subjects/s", 0),
        ("DELETE /subjects/s", 40404),
        ("DELETE /subjects/s?permanent=true", 0),
        ("GET /schemas/ids/2", 40403),
    ] {
        assert_eq!(registry.ask(line)["error_code"].as_u64().unwrap_or(0), code, "{line}");
    }
    assert_error(&registry.register("a%0Ab", "AVRO", numbered(1)), 42208, "control");
    assert_error(&registry.register("s", "AVRO", numbered("x".repeat(1 << 20))), 42209, "references");
}

#[test]
fn each_level_compares_in_its_direction_and_as_far_back_as_it_says() {
    let field = |kind: &str| record(&format!(r#"{{"name":"a","type":"{kind}","default":0}}"#));
    for (level, accepted) in
        [("NONE", [true, true]), ("BACKWARD", [false, true]), ("FORWARD", [true, false]), ("FULL", [false, false])]
    {
        let accepts = |level: &str, history: &[String]| {
            ["int", "double"].map(|kind| {
                let mut registry = Registry::default();
                assert_eq!(registry.send("PUT /config", &json!({"compatibility": level}))["compatibility"], level);
                history.iter().for_each(|old| drop(registry.register("s", "AVRO", old)));
                let tested = registry.send("POST /compatibility/subjects/s/versions", &json!({"schema": field(kind)}));
                assert_eq!(tested["is_compatible"], registry.register("s", "AVRO", field(kind))["id"].is_number());
                tested["is_compatible"] == true
            })
        };
        let history = [field("long"), record("")];
        assert_eq!((accepts(level, &history[..1]), accepts(level, &history)), (accepted, [true, true]), "{level}");
        assert!(level == "NONE" || accepts(&format!("{level}_TRANSITIVE"), &history) == accepted, "{level}");
    }
}

#[test]
fn only_an_import_chooses_ids_and_it_takes_none_that_is_in_use() {
    let mut registry = Registry::default();
    registry.register("old", "AVRO", numbered(1));
    let imported = |id| json!({"schema": "\"long\"", "id": id, "version": 7});
    assert_error(&registry.send("POST /subjects/s/versions", &imported(50)), 42205, "not in import mode");
    assert_error(&registry.send("PUT /mode", &json!({"mode": "IMPORT"})), 42205, "force");
    registry.send("PUT /mode/s", &json!({"mode": "IMPORT"}));
    assert_error(&registry.send("POST /subjects/s/versions", &imported(1)), 42205, "the id 1");
    assert_eq!(registry.send("POST /subjects/s/versions", &imported(50))["version"], 7);
    assert_eq!(registry.register("old", "AVRO", numbered(2))["id"], 51);
    registry.send("PUT /mode", &json!({"mode": "READONLY"}));
    assert_eq!(registry.register("old", "AVRO", numbered(2))["id"], 51);
    assert_error(&registry.register("old", "AVRO", numbered(3)), 42205, "read-only");
    assert_error(&registry.ask("DELETE /subjects/old"), 42205, "read-only");
}

#[test]
fn each_context_has_its_own_ids() {
    let mut registry = Registry::default();
    registry.register("a", "AVRO", "\"int\"");
    assert_eq!(registry.register(":.test:b", "AVRO", "\"long\"")["id"], 1);
    let lines = [
        "GET /schemas/ids/1/schema",
        "GET /schemas/ids/1/schema?subject=b",
        "GET /contexts/.test/schemas/ids/1/schema",
    ];
    assert_eq!(lines.map(|line| registry.ask(line)), ["int", "long", "long"]);
    assert_eq!(registry.ask("GET /contexts"), json!([".", ".test"]));
    assert_eq!(registry.ask("GET /subjects?offset=1&limit=-1"), json!([":.test:b"]));
}

#[test]
fn the_records_of_another_registry_keep_their_fields_and_stay_deleted() {
    let mut registry = Registry::default();
    let value = |version, schema| {
        Some(json!({"subject": "s", "version": version, "id": version + 8, "schema": schema, "own": 1}).to_string())
    };
    registry.append([
        (r#"{"keytype":"NOOP","magic":0}"#.into(), None),
        (r#"{"keytype":"CONFIG","magic":0}"#.into(), Some(r#"{"compatibilityLevel":"FULL"}"#.into())),
        (r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#.into(), value(1, "no Avro")),
        (r#"{"subject":"s","version":2,"magic":1,"keytype":"SCHEMA"}"#.into(), value(2, r#"{ "type": "int" }"#)),
    ]);
    assert_eq!(registry.ask("GET /schemas/ids/9")["schema"], "no Avro");
    assert_eq!(registry.register("s", "AVRO", "\"int\"")["id"], 10);
    registry.ask("DELETE /subjects/s/versions/2");
    let (key, value) = registry.log.last().unwrap();
    assert_eq!(key, r#"{"keytype":"SCHEMA","subject":"s","version":2,"magic":1}"#);
    assert_eq!(
        value.as_deref(),
        Some(r#"{"subject":"s","version":2,"id":10,"schema":"{ \"type\": \"int\" }","deleted":true,"own":1}"#)
    );
    registry.ask("DELETE /subjects/s/versions/2?permanent=true");
    assert_eq!(registry.ask("DELETE /config")["compatibilityLevel"], "FULL");
    let mut registry = registry.compacted();
    assert_eq!(registry.ask("GET /subjects/s/versions?deleted=true"), json!([1]));
    assert_eq!(registry.ask("GET /config")["compatibilityLevel"], "BACKWARD");
}

proptest! {
    #[test]
    fn compaction_changes_nothing_and_no_id_gets_a_second_schema(
        steps in prop::collection::vec((0..7_u8, 0..2_u8, 1..5_u8, any::<bool>()), 0..60),
    ) {
        let (mut registry, mut owners) = (Registry::default(), HashMap::new());
        for (kind, subject, number, is_permanent) in steps {
            match kind {
                0 => drop(registry.ask(&format!("DELETE /subjects/{subject}?permanent={is_permanent}"))),
                1..4 => drop(registry.ask(&format!("DELETE /subjects/{subject}/versions/{number}?permanent={is_permanent}"))),
                4 => {
                    let before = registry.ask("GET /schemas?deleted=true");
                    registry = registry.compacted();
                    prop_assert_eq!(registry.ask("GET /schemas?deleted=true"), before);
                }
                _ => {
                    let id = registry.register(&subject.to_string(), "AVRO", numbered(number))["id"].as_i64().unwrap();
                    prop_assert_eq!(*owners.entry(id).or_insert(number), number);
                }
            }
        }
    }
}
