//! The stored form, the checks and the compatibility of Avro.

use super::{Registry, assert_conflicts, assert_error, record};
use serde_json::{Value, json};

#[test]
fn spellings_of_one_schema_have_one_id_and_the_text_of_java() {
    let mut registry = Registry::default();
    assert_eq!(registry.register("a", "AVRO", r#"{ "type": "string" }"#)["schema"], r#""string""#);
    assert_eq!(registry.register("b", "AVRO", r#""string""#)["id"], 1);
    let short = r#"{"type":"record","name":"R","namespace":"n","doc":"d","fields":[{"name":"f","type":{"type":"fixed","name":"F","size":1}},{"name":"g","type":"F"}]}"#;
    let long = r#"{"fields":[{"type":{"type":"fixed","name":"F","namespace":"n","size":1},"name":"f"},{"name":"g","type":"n.F"}],"doc":"d","name":"n.R","type":"record"}"#;
    assert_eq!(registry.register("c", "AVRO", long)["schema"], short);
    assert_eq!(registry.register("c", "AVRO", short)["version"], 1);
    assert_eq!(registry.register("c", "AVRO", short.replace(r#""d""#, r#""e""#))["version"], 2);
}

#[test]
fn a_lookup_with_normalize_finds_a_schema_that_was_stored_without() {
    let mut registry = Registry::default();
    registry.register("s", "AVRO", r#"{"type":"int","b":1,"a":2}"#);
    let other = json!({"schema": r#"{"type":"int","a":2,"b":1}"#});
    assert_error(&registry.send("POST /subjects/s?normalize=False", &other), 40403, "not found");
    assert_eq!(registry.send("POST /subjects/s?normalize=True", &other)["id"], 1);
}

#[test]
fn what_java_cannot_parse_is_refused() {
    for (fields, cause) in [
        (r#"{"name":"a-b","type":"int"}"#, "no valid name"),
        (r#"{"name":"a","type":"int"},{"name":"a","type":"int"}"#, "twice"),
        (r#"{"name":"a","type":["int","int"]}"#, "int twice"),
        (r#"{"name":"a","type":"int","default":"1"}"#, "field a: its default"),
        (r#"{"name":"a","type":{"type":"fixed","name":"R","size":1}}"#, "defined twice"),
        (r#"{"name":"a","type":"Other"}"#, "add a reference"),
        (&"[".repeat(100_000), "recursion limit"),
    ] {
        assert_error(&Registry::default().register("s", "AVRO", record(fields)), 42201, cause);
    }
}

#[test]
fn a_refusal_names_the_field_and_the_remedy() {
    let int = r#"{"name":"a","type":"int"}"#;
    assert_conflicts(
        "AVRO",
        record,
        &[
            ("", int, "At /a: only the reader has this field. Give it a default"),
            (int, r#"{"name":"b","aliases":["a"],"type":"long"}"#, ""),
            (int, r#"{"name":"a","type":{"type":"int","logicalType":"date"}}"#, ""),
            (r#"{"name":"a","type":["null","R"]}"#, r#"{"name":"a","type":["R","null"]}"#, ""),
            (r#"{"name":"a","type":["null","int"]}"#, int, "At /a: int cannot read null"),
        ],
    );
}

#[test]
fn a_long_chain_of_named_types_exceeds_the_limit_instead_of_the_stack() {
    let chain = |unused: &str| {
        let link = |at: usize| {
            let inner = at.checked_sub(1).map_or("int".into(), |before| format!("T{before}"));
            json!({"type": "record", "name": format!("T{at}"), "fields": [{"name": "f", "type": inner}]})
        };
        let all = Value::from_iter([json!("null")].into_iter().chain((0..3000).map(link)));
        record(&format!(r#"{{"name":"{unused}","type":{all},"default":null}},{{"name":"last","type":"T2999"}}"#))
    };
    let mut registry = Registry::default();
    registry.register("s", "AVRO", chain("a"));
    assert_error(&registry.register("s", "AVRO", chain("b")), 42209, "200 levels");
}

#[test]
fn a_schema_is_found_as_javas_serializer_spells_it() {
    let kind = |alias| format!(r#"{{"type":"enum","name":"b.E","aliases":["{alias}"],"symbols":["A"]}}"#);
    let outer = |kind: &str, price| {
        record(&format!(r#"{{"name":"e","type":{kind}}},{{"name":"p","type":"double","default":{price}}}"#))
    };
    let mut registry = Registry::default();
    registry.register("kind", "AVRO", kind("b.F"));
    let references = json!([{"name": "b.E", "subject": "kind", "version": 1}]);
    registry.send("POST /subjects/s/versions", &json!({"schema": outer(r#""b.E""#, "1.50"), "references": references}));
    for (alias, price, id) in [("F", "1.5", json!(2)), ("c.F", "1.5", Value::Null), ("F", "1.6", Value::Null)] {
        assert_eq!(
            registry.send("POST /subjects/s", &json!({"schema": outer(&kind(alias), price)}))["id"],
            id,
            "{alias} {price}"
        );
    }
}

#[test]
fn comments_make_no_new_version_and_are_not_stored() {
    let plain = record(r#"{"name":"a","type":"int","doc":"http://localhost/*/"}"#);
    let mut registry = Registry::default();
    let commented =
        format!("/*\r\n * Licence\r\n */\r\n{} // the end", plain.replace("\"fields", "// \"one\r\n\"fields"));
    assert_eq!(registry.register("s", "AVRO", commented)["schema"], plain);
    assert_eq!(registry.register("s", "AVRO", plain)["version"], 1);
    assert_error(&registry.register("s", "AVRO", "/*\n*/\n{,}"), 42201, "line 3");
}

#[test]
fn a_subject_with_a_wrong_default_evolves_once_new_schemas_are_not_validated() {
    let old = r#"{"name":"a","type":"string","default":null}"#;
    let mut registry = Registry::default();
    registry.send("PUT /mode/s", &json!({"mode": "IMPORT"}));
    registry.send("POST /subjects/s/versions", &json!({"schema": record(old), "id": 1}));
    registry.ask("DELETE /mode/s");
    let with = |field: &str| record(&format!("{old},{field}"));
    let new = with(r#"{"name":"b","type":"int","default":0}"#);
    assert_error(&registry.register("s", "AVRO", &new), 42201, "set validateNewSchemas to false");
    let config =
        json!({"validateNewSchemas": false, "validateFields": true, "validateRules": false, "aliasForDeks": "x"});
    assert_eq!(registry.send("PUT /config/s", &config), config);
    assert_eq!(
        registry.send("POST /compatibility/subjects/s/versions", &json!({"schema": new}))["is_compatible"],
        true
    );
    assert_eq!(registry.register("s", "AVRO", &new)["version"], 2);
    assert_error(&registry.register("s", "AVRO", with(r#"{"name":"c","type":"int"}"#)), 409, "default");
    assert_error(&registry.register("s", "AVRO", with(old)), 42201, "twice");
}
