//! The checks and the compatibility of JSON Schema.

use super::{Registry, assert_conflicts, assert_error};
use serde_json::{Value, json};

#[test]
fn the_reader_must_accept_all_that_the_writer_does() {
    let tree =
        r##""$ref":"#/$defs/n","$defs":{"n":{"properties":{"next":{"$ref":"#/$defs/n"},"v":{"type":"integer"}}}}"##;
    let nullable = r#""oneOf":[{"type":"null"},{"type":"string"}]"#;
    assert_conflicts(
        "JSON",
        |keywords| format!("{{{keywords}}}"),
        &[
            (r#""type":"integer","maximum":5"#, r#""type":"number","exclusiveMaximum":6"#, ""),
            (r#""maximum":5"#, r#""exclusiveMaximum":5"#, "`maximum`"),
            (r#""enum":["a"]"#, r#""type":"string","enum":["a","b"]"#, ""),
            (r#""enum":["a","b"]"#, r#""enum":["a"]"#, "lacks the value \"b\""),
            (r#""type":"string""#, nullable, ""),
            (nullable, r#""type":["string","null"]"#, ""),
            (nullable, r#""oneOf":[{"type":"string"},{"type":"array"},{"type":"null"}]"#, ""),
            (nullable, r#""oneOf":[{"type":"string"}]"#, "branch"),
            (r#""type":["string","null"]"#, nullable, ""),
            (r#""anyOf":[{"type":"string"},{"type":"null"}]"#, nullable, ""),
            (
                r#""type":["string","null"],"maxLength":5"#,
                r#""anyOf":[{"type":"string","maxLength":5},{"type":"null"}]"#,
                "",
            ),
            (r#""type":["string","null"]"#, r#""anyOf":[{"type":"string","maxLength":5},{"type":"null"}]"#, "branch"),
            (r#""type":["integer","null"]"#, r#""anyOf":[{"type":"integer","minimum":0},{"type":"null"}]"#, "branch"),
            (
                r#""type":["integer","null"]"#,
                r#""oneOf":[{"type":"integer"},{"type":"number"},{"type":"null"}]"#,
                "branch",
            ),
            ("", r#""properties":{"a":{"type":"string"}}"#, "At /a: only the reader has this property"),
            (
                r#""additionalProperties":false"#,
                r#""properties":{"a":{"type":"string"}},"additionalProperties":false"#,
                "",
            ),
            (r#""properties":{"a":{}},"additionalProperties":false"#, r#""additionalProperties":false"#, "LENIENT"),
            ("", r#""required":["a"]"#, "Give it a default"),
            ("", r#""required":["a"],"properties":{"a":{"default":1}}"#, ""),
            (r#""items":{"type":"number"}"#, r#""items":[{"type":"integer"}]"#, "At /items"),
            (r#""not":{"type":"number"}"#, r#""not":{"type":"integer"}"#, ""),
            (r#""maximum":9223372036854775807"#, r#""maximum":9223372036854775708"#, "`maximum`"),
            (r#""anyOf":[{},{}]"#, r#""oneOf":[{},{}]"#, "`oneOf`"),
            (r#""properties":{"a":{}},"unevaluatedProperties":false"#, r#""unevaluatedProperties":false"#, "At /a"),
            (
                r#""unevaluatedProperties":false"#,
                r#""properties":{"a":{"type":"null"}},"unevaluatedProperties":false"#,
                "",
            ),
            (
                r#""properties":{"a":{}},"additionalProperties":false"#,
                r#""properties":{"a":{}},"patternProperties":{"a":false}"#,
                "At /a",
            ),
            (
                r#""patternProperties":{"^(?!x)":{}},"additionalProperties":false"#,
                r#""properties":{"a":false}"#,
                "At /a",
            ),
            (
                r#""patternProperties":{"\\w{1,32}":{}},"additionalProperties":false"#,
                r#""properties":{"a":false}"#,
                "At /a",
            ),
            (
                r#""allOf":[{"properties":{"a":{}}}],"unevaluatedProperties":false"#,
                r#""allOf":[{}],"unevaluatedProperties":false"#,
                "At /a",
            ),
            (r#""contains":{},"minContains":0"#, r#""contains":{}"#, "`minContains`"),
            (r#""contains":{"const":1},"maxContains":1"#, r#""contains":{},"maxContains":1"#, "`contains`"),
            (r#""prefixItems":[{}],"unevaluatedItems":false"#, r#""unevaluatedItems":false"#, "At /items"),
            (
                r#""patternProperties":{"a":{}},"additionalProperties":false"#,
                r#""patternProperties":{"b":false}"#,
                "At /b",
            ),
            (tree, &tree.replace("integer", "number"), ""),
            (tree, &tree.replace("integer", "string"), "/v: only the writer allows the type integer"),
        ],
    );
}

#[test]
fn the_lenient_policy_lets_optional_properties_come_and_go() {
    let mut registry = Registry::default();
    registry.send("PUT /config/s", &json!({"compatibility": "FULL", "compatibilityPolicy": "LENIENT"}));
    for (version, name) in [(1, "a"), (2, "b")] {
        assert_eq!(
            registry.register("s", "JSON", json!({"properties": {name: {"type": "string"}}}))["version"],
            version
        );
    }
}

#[test]
fn the_lenient_policy_sees_a_property_in_each_part_of_a_schema() {
    let object = |name: &str, kind: &str| json!({"type": "object", "properties": {name: {"type": kind}}});
    let base = || object("id", "string");
    let shapes: [&dyn Fn(Value) -> Value; 5] = [
        &|own| json!({"allOf": [base(), own]}),
        &|own| json!({"allOf": [{"$ref": "#/$defs/b"}], "properties": own["properties"], "$defs": {"b": base()}}),
        &|own| json!({"anyOf": [base(), own]}),
        &|own| json!({"type": "object", "oneOf": [own, {"type": "null"}]}),
        &|own| json!({"allOf": [{"properties": {"in": base()}}, {"properties": {"in": own}}]}),
    ];
    let mut extended = object("amount", "string");
    extended["properties"]["note"] = json!({"type": "integer"});
    for shape in shapes {
        let mut registry = Registry::default();
        registry.send("PUT /config", &json!({"compatibility": "FULL", "compatibilityPolicy": "LENIENT"}));
        registry.register("s", "JSON", shape(object("amount", "string")));
        assert_error(&registry.register("s", "JSON", shape(object("amount", "integer"))), 409, "At /");
        assert_eq!(registry.register("s", "JSON", shape(extended.clone()))["version"], 2);
    }
}

#[test]
fn the_lenient_policy_handles_a_union_of_many_events() {
    let union = |more: usize| {
        let event = |number: usize| {
            let own = (0..10 + more).map(|field| (format!("f{field}"), json!({"type": "string"})));
            let properties = Value::from_iter(own.chain([("kind".into(), json!({"const": number}))]));
            json!({"type": "object", "properties": properties, "required": ["kind"]})
        };
        json!({"oneOf": Value::from_iter((0..60).map(event))})
    };
    let mut registry = Registry::default();
    registry.send("PUT /config", &json!({"compatibilityPolicy": "LENIENT"}));
    registry.register("s", "JSON", union(0));
    assert_eq!(registry.register("s", "JSON", union(1))["version"], 2);
}

#[test]
fn a_ref_is_resolved_only_through_references() {
    let mut registry = Registry::default();
    let schema = json!({"$ref": "http://127.0.0.1:1/item.json"}).to_string();
    assert_error(&registry.register("s", "JSON", &schema), 42201, "never fetched");
    assert_error(&registry.register("s", "JSON", json!({"items": {"type": "text"}})), 42201, "`type`");
    let responses = ["number", "string"].map(|kind| {
        registry.register(kind, "JSON", json!({"type": kind}));
        let references = json!([{"name": "item.json", "subject": kind, "version": 1}]);
        registry.send(
            "POST /subjects/s/versions",
            &json!({"schemaType": "JSON", "schema": schema, "references": references}),
        )
    });
    assert_error(&responses[1], 409, "the type integer");
}

#[test]
fn a_check_with_too_many_steps_is_refused() {
    let branches = |count| json!({"oneOf": Vec::from_iter((0..count).map(|value| json!({"const": value})))});
    let mut registry = Registry::default();
    registry.register("s", "JSON", branches(5000));
    assert_error(&registry.register("s", "JSON", branches(5001)), 42209, "steps");
}

#[test]
fn references_with_the_same_file_name_are_told_apart() {
    let mut registry = Registry::default();
    let schema = json!({"$ref": "../a/t.json"}).to_string();
    let responses = [("number", "b/t.json"), ("string", "b/t.json"), ("null", "a/t.json")].map(|(kind, other)| {
        registry.register(kind, "JSON", json!({"type": kind}));
        let references = [("a/t.json", kind), (other, "number")]
            .map(|(name, subject)| json!({"name": name, "subject": subject, "version": 1}));
        registry.send(
            "POST /subjects/s/versions",
            &json!({"schemaType": "JSON", "schema": schema, "references": references}),
        )
    });
    assert_error(&responses[1], 409, "the type integer");
    assert_error(&responses[2], 42201, "means both");
}

#[test]
fn a_schema_is_found_after_its_keys_were_sorted_or_its_fractions_respelled() {
    let mut registry = Registry::default();
    for (text, id) in [
        (r#"{"maximum":1e3,"type":"number"}"#, 1),
        (r#"{"type":"number","maximum":1E+3}"#, 1),
        (r#"{"type":"number","maximum":1E+4}"#, 2),
    ] {
        assert_eq!(registry.register("s", "JSON", text)["id"], id, "{text}");
    }
}
