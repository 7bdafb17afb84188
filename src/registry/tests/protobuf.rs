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
    // Only the descriptor counts the entry of a map in the index of `After`.
    for (text, version) in [(RICH, 2), (&RICH.replace("message After", "// "), 1), (OLD, 1)] {
        let mut registry = Registry::default();
        let stored = registry.register("s", "PROTOBUF", text);
        assert_eq!(stored["schemaType"], "PROTOBUF", "{stored}");
        let serialized = registry.ask("GET /schemas/ids/1/schema?format=serialized");
        assert_eq!(registry.register("s", "PROTOBUF", serialized.as_str().unwrap())["version"], version);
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
fn the_stored_schema_has_the_indexes_that_its_client_writes() {
    let short = proto3("message M { map<string, string> m = 1; message In {} }");
    let spelled = proto3(
        "message M { repeated MEntry m = 1; message MEntry { option map_entry = true; string key = 1; string value = 2; } message In {} }",
    );
    let mut registry = Registry::default();
    registry.register("s", "PROTOBUF", &short);
    let descriptor = registry.ask("GET /schemas/ids/1/schema?format=serialized").as_str().unwrap().to_owned();
    for (route, text, id) in [
        ("s", &spelled, None),
        ("s", &descriptor, Some(1)),
        ("s?normalize=true", &spelled, Some(1)),
        ("s?normalize=true", &descriptor, Some(1)),
        ("t/versions?normalize=true", &spelled, Some(1)),
        ("u/versions", &spelled, Some(2)),
        ("u?normalize=true", &spelled, None),
        ("t/versions?normalize=true", &descriptor, Some(2)),
    ] {
        let found =
            registry.send(&format!("POST /subjects/{route}"), &json!({"schemaType": "PROTOBUF", "schema": text}));
        assert_eq!(found["id"].as_i64(), id, "{route} {text}");
    }
}

#[test]
fn a_schema_is_found_in_each_order_of_fields_oneof_and_messages() {
    let parts = ["map<string, string> m = 3; int32 b = 2;", "oneof o { int32 a = 1; }", "message In {}"];
    let mut registry = Registry::default();
    for order in [[2, 1, 0], [2, 0, 1], [1, 2, 0], [1, 0, 2], [0, 2, 1], [0, 1, 2]] {
        let text = proto3(&format!("message M {{ {} }}", order.map(|at| parts[at]).concat()));
        assert_eq!(registry.register("s", "PROTOBUF", text)["version"], 1, "{order:?}");
    }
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
        ],
    );
}

#[test]
fn an_edition_is_refused_unless_it_is_stored_or_imported() {
    let text = "/* new */ edition = \"2023\"; message M {}";
    let body = json!({"schemaType": "PROTOBUF", "schema": text});
    let mut registry = Registry::default();
    for line in ["POST /subjects/s/versions", "POST /compatibility/subjects/s/versions"] {
        assert_error(&registry.send(line, &body), 42201, "edition");
    }
    registry.send("PUT /mode/s", &json!({"mode": "IMPORT"}));
    registry.send("POST /subjects/s/versions", &json!({"schemaType": "PROTOBUF", "schema": text, "id": 7}));
    registry.ask("DELETE /mode/s");
    assert_eq!(registry.ask("GET /schemas/ids/7")["schema"], text);
    assert_eq!(registry.register("s", "PROTOBUF", text)["version"], 1);
    assert_error(&registry.register("s", "PROTOBUF", proto3("message M {}")), 409, "editions");
    registry.ask("DELETE /subjects/s");
    for subject in ["s", "other"] {
        assert_eq!(registry.register(subject, "PROTOBUF", text)["id"], 7);
    }
}

#[test]
fn an_error_has_its_line() {
    for (body, cause) in [
        ("message M {\n int32 a = ;\n}", "line 3: expected"),
        ("message M {\r\n\r\n Missing a = 1;\r\n}", "line 4: name 'Missing' is not defined"),
        ("message M {\n int32 a = 1;\n int32 b = 1;\n}", "line 4: field number '1'"),
        ("\nimport \"a.proto\";", "line 3: import 'a.proto' not found"),
    ] {
        assert_error(&Registry::default().register("s", "PROTOBUF", proto3(&format!("\n{body}"))), 42201, cause);
    }
}

#[test]
fn an_import_needs_a_reference() {
    assert_error(&Registry::default().register("s", "PROTOBUF", proto3("import \"Cargo.toml\";")), 42201, "not found");
}

fn proto3(text: &str) -> String {
    format!("syntax = \"proto3\"; {text}")
}
