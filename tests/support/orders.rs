//! Orders in Avro, Protobuf and JSON Schema, for the console with a real or a simulated registry.

use serde_json::json;

use super::broker::Broker;
use super::console::{each, query, record, start, topic_with};

const AVRO: &str = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}, {"name": "card", "type": "string"}]}"#;

const PROTOBUF: &str = r#"syntax = "proto3"; message Order { int32 id = 1; string card = 2; }"#;
const JSON_SCHEMA: &str =
    r#"{"type": "object", "properties": {"id": {"type": "integer"}, "card": {"type": "string"}}}"#;

/// The type and text of each schema, and an order with the id 7 and the card 4711 in its format.
pub const SCHEMAS: [(&str, &str, &[u8]); 3] = [
    ("AVRO", AVRO, b"\x0e\x084711"),
    ("PROTOBUF", PROTOBUF, b"\x00\x08\x07\x12\x044711"),
    ("JSON", JSON_SCHEMA, br#"{"id":7,"card":"4711"}"#),
];

pub fn in_confluent_format(id: u32, data: &[u8]) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..], data].concat()
}

/// A topic `t` with an order in each format. `ids` are those of the schemas.
pub fn orders(broker: &Broker, ids: [u32; 3]) {
    topic_with(
        broker,
        "t",
        ids.iter().zip(SCHEMAS).map(|(id, schema)| record("k", in_confluent_format(*id, schema.2), &[])).collect(),
    );
}

/// Checks that the orders are shown and searched as JSON, and that an edited one is encoded again.
pub fn check_decoding(url: &str, ids: [u32; 3]) {
    let (broker, console) = start(&format!("schema_registry = {url:?}"));
    orders(&broker, ids);
    let records = &console
        .json(&format!("/topics/t/messages?from=oldest&{}", query(&[("where", "$.id == 7"), ("columns", "card")])))["records"];
    assert_eq!(each(records, "columns"), json!([["4711"], ["4711"], ["4711"]]), "{records}");
    for (offset, format) in ["Avro", "Protobuf", "JSON Schema"].into_iter().enumerate() {
        assert_eq!(records[offset]["encoding"], format!("{format}, schema {}", ids[offset]));
        let draft = console.json(&format!("/topics/t/send?partition=0&offset={offset}"));
        console.change(
            "/topics/t/send",
            &query(&[("value", draft["value"].as_str().unwrap()), ("schema", &draft["schema"].to_string())]),
        );
        let stored = |offset| console.get(&format!("/topics/t/0/{offset}/value")).1;
        assert_eq!(stored(offset + 3), stored(offset), "{format}");
    }
    let (status, error) =
        console.post("/topics/t/send", &query(&[("value", r#"{"id": "x"}"#), ("schema", &ids[0].to_string())]));
    assert!(status == 400 && error.contains(r#""field":"value""#), "{error}");
}
