//! Schemas in `klamm produce` and `klamm consume`.

use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::QUICK_GROUPS;
use crate::support::registry::FakeRegistry;
use serde_json::json;

const ORDER: &str =
    r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"int"},{"name":"item","type":"string"}]}"#;

#[test]
fn json_is_encoded_decoded_and_filtered() {
    let (broker, registry) = (Broker::start_ours(&[]), FakeRegistry::start());
    registry.add(42, "orders-value", "AVRO", ORDER);
    registry.add(7, "orders-key", "AVRO", r#""string""#);
    let (shell, with) = (Shell::new(broker.address()), format!("--registry {}", registry.url()));
    shell.write("orders", "\u{feff}{\"item\": \"tea\", \"total\": 120}\r\n\r\n{\"total\": 3, \"item\": \"cup\"}\r\n");
    shell.output(&format!(
        "klamm produce orders {with} --schema --key-schema -k 17 < orders; echo plain | klamm produce orders"
    ));
    let (tea, cup) = (r#"{"total":120,"item":"tea"}"#, r#"{"total":3,"item":"cup"}"#);
    assert_eq!(shell.output(&format!("klamm consume orders -e {with}")), format!("{tea}\n{cup}\nplain\n"));
    let filtered = shell.output(&format!(
        "KLAMM_SCHEMA_REGISTRY={} klamm consume orders --last 1 -J --where '$.total > 100'",
        registry.url()
    ));
    assert!(
        filtered.contains(&format!(
            r#""key":"17","key_schema_id":7,"key_schema_type":"Avro","offset":0,"partition":0,"payload":{tea}"#
        )),
        "{filtered}"
    );
    assert_eq!(shell.output("klamm consume orders -o 1 -n 1"), "\0\0\0\0*\x06\x06cup\n", "a pipe gets the bytes");
    shell.fails(
        &format!("klamm consume orders -e -J {with} | klamm produce copy -J"),
        2,
        "add --key-schema to encode it again",
    );

    let undecoded = shell.run("klamm consume orders -e --where '$.total > 100'");
    assert_eq!((undecoded.output.as_str(), undecoded.errors.matches("--registry URL").count()), ("", 1));
    shell.write("marked.json", format!("\u{feff}{tea}\r\n"));
    shell.output(&format!("klamm produce marked marked.json {with} -s 42"));

    shell.write("wrong", format!("{tea}\n{}\n{cup}\n", r#"{"totl": 1}"#));
    shell.fails(
        &format!("klamm produce partly {with} -s 42 < wrong"),
        2,
        "unknown field 'totl': did you mean 'total'?",
    );
    assert_eq!(
        shell.output(&format!("klamm consume partly -e {with}")),
        format!("{tea}\n"),
        "records before the error are written"
    );
    shell.fails("klamm produce orders --schema", 2, "add --registry URL");
    shell.fails(&format!("klamm produce orders {with}"), 2, "needs --schema");
    let shown = shell.on_terminal("klamm consume orders -n 1");
    assert!(shown.contains("--registry URL") && shown.ends_with("(Confluent format, schema 42)\n"), "{shown}");
}

#[test]
fn decoded_records_are_written_as_the_same_bytes_or_refused() {
    let (broker, registry) = (Broker::start_ours(&[]), FakeRegistry::start());
    let events = r#"syntax = "proto3"; message Approved { int64 id = 1; } message Rejected { int64 id = 1; }"#;
    registry.add(42, "events-value", "PROTOBUF", events);
    registry.add(43, "other-value", "PROTOBUF", events);
    let (shell, with) = (Shell::new(broker.address()), format!("--registry {}", registry.url()));
    shell.write("records", b"\0\0\0\0*\0\x08\x07\n\0\0\0\0*\x02\x02\x08\x07\n\0\0\0\0*\0\x08\x07\x10\x01\n");
    shell.output(&format!("klamm produce events < records; klamm consume events -e -J {with} > lines"));
    let first = shell.output("head -n 1 lines");
    assert!(first.ends_with("\"value_schema_id\":42,\"value_schema_type\":\"Protobuf\"}\n"), "{first}");
    shell.output(&format!("klamm produce copy lines -J -s 42 {with} && klamm consume copy -e --raw | cmp - records"));
    shell.fails(&format!("sed 's/:7}}/:8}}/' lines | klamm produce edited -J -s 42 {with}"), 2, "would be lost");
    shell.fails(&format!("tail -n 1 lines | klamm produce other -J --schema {with}"), 2, "would be lost");
    let converted = shell.run(&format!("head -n 2 lines | klamm produce other -J --schema {with}"));
    assert_eq!((converted.code, converted.errors.matches("schema 42 to schema 43").count()), (Some(0), 1));
}

#[test]
fn damaged_records_are_printed_and_a_failing_registry_stops_the_group() {
    let (broker, registry) = (Broker::start_ours(&[QUICK_GROUPS]), FakeRegistry::start());
    registry.add(42, "orders-value", "AVRO", ORDER);
    let (shell, with) = (Shell::new(broker.address()), format!("-X schema.registry.url={}", registry.url()));
    shell.write("records", b"\0\0\0\0*\x02\x02a\n\0\0\0\0*\x02\n\0\0\0\0+\n");
    shell.output("klamm produce orders < records");
    let read = shell.run(&format!("klamm consume orders -e {with}"));
    assert_eq!(
        (read.code, read.output.as_str()),
        (Some(0), "{\"total\":1,\"item\":\"a\"}\n\0\0\0\0*\x02\n\0\0\0\0+\n")
    );
    assert!(
        read.errors.contains("orders-0 at offset 1 is not decoded") && read.errors.contains("no schema 43"),
        "{}",
        read.errors
    );

    registry.respond("/schemas/ids/43", 401, &json!({"error_code": 401, "message": "Unauthorized"}));
    shell.fails(
        &format!("klamm consume orders -g g -e {with} -X basic.auth.user.info=a:b"),
        1,
        "check the user and password",
    );
    assert!(registry.requests().pop().unwrap().contains("Basic YTpi"));
    assert_eq!(
        shell.output("klamm group export g"),
        "orders,0,2\n",
        "the record that was not printed is not committed"
    );
    shell.output(&format!("klamm consume orders -e --raw {with} | cmp - records"));
}
