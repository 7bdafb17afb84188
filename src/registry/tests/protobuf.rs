//! The stored form and the compatibility of Protobuf.

use super::{Registry, assert_conflicts, assert_error};
use klamm_tools::schema::ProtoFile;
use serde_json::json;

const RICH: &str = r#"syntax = "proto3"; package shop; // a comment
    import "google/protobuf/struct.proto"; import "google/type/money.proto"; import "confluent/meta.proto";
    option java_package = "a.b";
    message Order {
        reserved 20 to 30; reserved "old";
        message Before { optional int32 count = 1; }
        map<string, google.protobuf.Struct> by_name = 2;
        message After { google.type.Money price = 1 [json_name = "p"]; }
        string card = 1 [(confluent.field_meta) = { doc: "ä\"\n", tags: ["A", "B"], params: [{key: "k", value: "v"}] }];
        oneof one { State state = 3; bytes raw = 4; }
        enum State { NEW = 0; PAID = 2; OLD = 1 [deprecated = true]; }
    }
    service Shop { rpc Buy (stream Order) returns (Order) {} }"#;
const OLD: &str = r#"syntax = "proto2"; message M { required bytes b = 1 [default = "\001\""]; optional double d = 2 [default = -inf];
    repeated group G = 3 { optional string s = 4 [default = "x"]; } extensions 100 to max; } extend M { optional int32 e = 100; }"#;

#[test]
fn text_and_descriptor_are_one_schema_and_lose_nothing() {
    let descriptor = |text: &str| ProtoFile::compile(text, &[]).unwrap().descriptor.encode_to_vec();
    for text in [RICH, OLD] {
        let mut registry = Registry::default();
        let stored = registry.register("s", "PROTOBUF", text);
        assert_eq!(stored["schemaType"], "PROTOBUF", "{stored}");
        let serialized = registry.ask("GET /schemas/ids/1/schema?format=serialized");
        assert_eq!(registry.register("s", "PROTOBUF", serialized.as_str().unwrap())["version"], 1);
        let from_descriptor = registry.register("t", "PROTOBUF", serialized.as_str().unwrap());
        for response in [stored, from_descriptor] {
            assert!(descriptor(response["schema"].as_str().unwrap()) == descriptor(text), "{response}");
        }
    }
}

#[test]
fn normalize_sorts_fields_but_not_messages() {
    let mut registry = Registry::default();
    registry.register("s", "PROTOBUF", proto3("message A { int32 b = 2; int32 a = 1; } message B {}"));
    let mut find = |text| {
        registry.send("POST /subjects/s?normalize=true", &json!({"schemaType": "PROTOBUF", "schema": proto3(text)}))
    };
    assert_eq!(find("message A { int32 a = 1; int32 b = 2; } message B {}")["id"], 1);
    assert_eq!(find("message B {} message A { int32 a = 1; int32 b = 2; }")["error_code"], 40403);
}

#[test]
fn fields_match_by_number() {
    assert_conflicts(
        "PROTOBUF",
        |body| proto3(&format!("message M {{ {body} }}")),
        &[
            ("int32 a = 1; string b = 2; bool c = 3;", "optional uint64 x = 1; bytes b = 2; M d = 4;", ""),
            ("map<string, M> a = 1;", "map<string, M> b = 1;", ""),
            ("int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", ""),
            ("int32 a = 1;", "string a = 1;", "At /M/a: string cannot read int32. Keep the type"),
            ("map<string, M> a = 1;", "map<string, int32> a = 1;", "int32 cannot read .M"),
            ("int32 a = 1;", "repeated int32 a = 1;", "repeated"),
            ("message N {}", "", "At /M.N: the reader lacks"),
            ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", "At /M/b"),
            ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", "several fields"),
        ],
    );
    assert_conflicts(
        "PROTOBUF",
        str::to_owned,
        &[
            ("message M {}", "message M { required int32 a = 1; }", "required field"),
            ("package a;", "package b;", "Keep the package"),
            ("message M {}", "/* new */ edition = \"2023\"; message M {}", "editions"),
        ],
    );
}

#[test]
fn an_import_needs_a_reference() {
    assert_error(&Registry::default().register("s", "PROTOBUF", proto3("import \"Cargo.toml\";")), 42201, "not found");
}

fn proto3(text: &str) -> String {
    format!("syntax = \"proto3\"; {text}")
}
