use super::*;
use serde_json::{Value, json};

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"},
    {"name": "tags", "type": {"type": "array", "items": "string"}}, {"name": "next", "type": ["null", "Order"]}]}"#;
const PROTOBUF: &str = "syntax = \"proto2\"; message Order { required int64 id = 1; optional Order next = 2; }
    message Other { optional fixed32 count = 1; }";

fn json_checker(schema: &Value) -> Result<Checker, String> {
    Checker::compile(Format::Json, &schema.to_string(), &[])
}

fn verdict(checker: &Checker, data: impl AsRef<[u8]>) -> String {
    checker.check(data.as_ref()).map_or_else(|violation| violation.to_string(), |()| "passes".into())
}

#[test]
fn a_violation_of_a_json_schema_has_path_and_rule_but_no_value() {
    let item = json!({"anyOf": [{"type": "null"}, {"type": "object", "properties": {"count": {"minimum": 1}}}]});
    let checker = json_checker(&json!({"type": "object", "required": ["id"], "properties": {
        "id": {"type": "integer"}, "email": {"format": "email"}, "price": {"multipleOf": 0.01}, "state": {"enum": ["open"]},
        "items": {"items": item}, "by_card": {"additionalProperties": {"type": "number"}}}}))
    .unwrap();
    for (value, expected) in [
        (r#"{"id": 9007199254740993, "price": 19.99, "items": [null]}"#, "passes"),
        (r#"{"id": 1, "id": "secret"}"#, "/id is not of type integer"),
        ("[1,2]", "it is not of type object"),
        ("{}", "it lacks the required property \"id\""),
        (r#"{"id": "secret"}"#, "/id is not of type integer"),
        (r#"{"id": 1, "email": "secret"}"#, "/email does not have the format email"),
        (r#"{"id": 1, "state": "secret"}"#, "/state is none of the values in its enum"),
        (r#"{"id": 1, "items": [null, {"count": 0}]}"#, "/items/1/count is below the minimum of 1"),
        (r#"{"id": 1, "by_card": {"secret": "x"}}"#, "/by_card/* is not of type number"),
        (r#"{"id": 1} secret"#, "it is not JSON"),
        ("", "it is not JSON"),
        ("\u{feff}{}", "it begins with a byte order mark, so it is not JSON"),
    ] {
        assert_eq!(verdict(&checker, value), expected, "{value}");
    }
    let closed = json_checker(&json!({"properties": {"total": {}}, "additionalProperties": false})).unwrap();
    assert_eq!(verdict(&closed, r#"{"totl": 1}"#), "it has the property \"totl\", which is not allowed");
    assert_eq!(verdict(&closed, r#"{"ada@example.com": 1}"#), "it has a property that is not allowed");
}

#[test]
fn a_schema_reaches_only_its_references() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../config/helm/klamm/values.schema.json");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    for address in [format!("file://{file}"), format!("http://{}/a.json", listener.local_addr().unwrap())] {
        for keyword in ["$ref", "$schema", "$dynamicRef"] {
            assert!(json_checker(&json!({keyword: address})).is_err(), "{keyword} {address}");
        }
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
    let references = [("customer.json".to_owned(), r#"{"required": ["name"]}"#.to_owned())];
    let checker = Checker::compile(Format::Json, r#"{"items": {"$ref": "customer.json"}}"#, &references).unwrap();
    assert_eq!(verdict(&checker, "[{}]"), "/0 lacks the required property \"name\"");
}

#[test]
fn a_pattern_with_lookaround_cannot_be_enforced() {
    assert!(json_checker(&json!({"pattern": "^(?!a)"})).unwrap_err().contains("lookaround"));
}

#[test]
fn size_and_depth_of_json_are_limited() {
    let checker = json_checker(&json!({"items": {"$ref": "#"}})).unwrap();
    let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
    assert_eq!(verdict(&checker, nested(LEVELS_MAX)), "passes");
    assert_eq!(verdict(&checker, nested(100_000)), "it is nested deeper than 127 levels");
    assert!(verdict(&checker, vec![b' '; VALUE_BYTES_MAX + 1]).contains("8 MiB"));
}

/// The threads of a broker have 2 MiB, as those of tests do.
#[test]
fn no_chain_or_cycle_of_references_exhausts_the_stack() {
    let chain = |length: usize, last: Value| {
        let links =
            (0..length).map(|at| (format!("d{at}"), json!({"allOf": [{"$ref": format!("#/$defs/d{}", at + 1)}]})));
        json!({"$ref": "#/$defs/d0", "$defs": Value::Object(links.chain([(format!("d{length}"), last)]).collect())})
    };
    let deep = "[".repeat(LEVELS_MAX) + "1" + &"]".repeat(LEVELS_MAX);
    for length in [1, 10, 100, 450, 20_000] {
        for last in [json!({"type": "array", "items": {"$ref": "#"}}), json!({"$ref": "#"})] {
            let is_cycle = last.get("type").is_none();
            match json_checker(&chain(length, last)) {
                Ok(checker) => assert!(checker.check(deep.as_bytes()).is_err() || is_cycle),
                Err(cause) => assert!(length > 450 || is_cycle, "{cause}"),
            }
        }
    }
}

#[test]
fn the_search_for_the_rule_ends_if_the_branches_multiply() {
    let branch = |least: u64| json!({"type": "array", "minItems": least, "items": {"$ref": "#"}});
    let checker = json_checker(&json!({"anyOf": [branch(0), branch(1)]})).unwrap();
    assert!(verdict(&checker, "[".repeat(60) + "1" + &"]".repeat(60)).contains("too many branches"));
    assert_eq!(verdict(&checker, "[".repeat(60) + &"]".repeat(60)), "passes");
}

#[test]
fn avro_must_end_at_its_last_byte() {
    let checker = Checker::compile(Format::Avro, AVRO, &[]).unwrap();
    assert_eq!(verdict(&checker, b"\x02\x02\x02a\x00\x00"), "passes");
    for (data, path) in [
        (&b"\x02\x00\x00\x00"[..], "it"),
        (b"\x02\x02\x02\xff\x00\x00", "/tags/0"),
        (b"\x02\x00\x04", "/next"),
        (b"\x02\x00\x02", "/next/id"),
        (b"", "/id"),
    ] {
        assert!(verdict(&checker, data).starts_with(&format!("{path} ")), "{data:?}: {}", verdict(&checker, data));
    }
    assert!(verdict(&checker, b"\x02\x00\x02".repeat(100_000)).contains("deeper"));
}

#[test]
fn avro_takes_no_more_steps_than_its_bytes_allow() {
    let checker = Checker::compile(Format::Avro, r#"{"type": "array", "items": "null"}"#, &[]).unwrap();
    assert_eq!(verdict(&checker, b"\x06\x00"), "passes");
    assert_ne!(verdict(&checker, b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f\x00"), "passes");
}

#[test]
fn protobuf_is_checked_against_the_message_that_its_indexes_name() {
    let checker = Checker::compile(Format::Protobuf, PROTOBUF, &[]).unwrap();
    for data in [&b"\x00\x08\x07"[..], b"\x00\x08\x07\x78\x01", b"\x02\x02\x0d\x01\x00\x00\x00", b"\x02\x02"] {
        assert_eq!(verdict(&checker, data), "passes", "{data:?}");
    }
    for data in [&b""[..], b"\x00", b"\x00\x08", b"\x00\x08\x07\x12\x00", b"\x00\x08\x07\x12\x05", b"\x02\x04\x08\x07"]
    {
        assert_ne!(verdict(&checker, data), "passes", "{data:?}");
    }
}
