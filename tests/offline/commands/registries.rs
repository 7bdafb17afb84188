//! The client for schema registries, against the documented responses of Confluent's registry and of Karapace.

use crate::support::registry::FakeRegistry;
use klamm::internal::config::{Password, Store};
use klamm::internal::schema::{Error, Format, Part, Registry, RegistryConfig, SchemaId, Selector, Tagged};
use serde_json::json;
use std::net::TcpListener;
use std::time::Duration;

fn config(url: &str) -> RegistryConfig {
    RegistryConfig { url: url.to_owned(), ..RegistryConfig::default() }
}

fn decode(config: &RegistryConfig, bytes: &[u8]) -> Result<String, String> {
    let decoded = Registry::new(config).and_then(|registry| registry.decode(bytes));
    decoded.map(|decoded| decoded.json).map_err(|error| error.to_string())
}

const TEXT_OF_SCHEMA_1: &[u8] = b"\0\0\0\0\x01\x02a";

#[test]
fn confluents_responses_with_references_are_read_once() {
    let fake = FakeRegistry::start();
    let reference = |name, subject| json!([{"name": name, "subject": subject, "version": 1}]);
    let order = json!({"schemaType": "PROTOBUF", "references": reference("a/item.proto", "a/item.proto"),
        "schema": "syntax = \"proto3\"; import \"a/item.proto\"; message Order { Item item = 1; }",
        "maxId": 9, "guid": "3b241101-e2bb-4255-8caf-4136c566a962", "metadata": {"tags": {}}, "ruleSet": null});
    let item = json!({"subject": "a/item.proto", "id": 2, "version": 1, "schemaType": "PROTOBUF",
        "references": reference("size.proto", "size"),
        "schema": "syntax = \"proto3\"; import \"size.proto\"; message Item { Size size = 1; }"});
    fake.respond("/schemas/ids/3", 200, &order);
    fake.respond("/subjects/a%2Fitem.proto/versions/1", 200, &item);
    fake.add(1, "size", "PROTOBUF", "syntax = \"proto3\"; enum Size { SMALL = 0; LARGE = 1; }");
    let registry = Registry::new(&config(fake.url())).unwrap();
    for _ in 0..3 {
        let decoded = registry.decode(b"\0\0\0\0\x03\0\x0a\x02\x08\x01").unwrap();
        assert_eq!((decoded.format, decoded.json.as_str()), (Format::Protobuf, r#"{"item":{"size":"LARGE"}}"#));
        assert_eq!(registry.decode(b"\0\0\0\0\x2a"), Err(Error::NotFound("schema 42".into())));
    }
    assert_eq!(fake.requests().len(), 4);
}

#[test]
fn karapaces_responses_are_read() {
    let fake = FakeRegistry::start();
    let schema = r#"{"fields":[{"name":"age","type":"int"}],"name":"Obj","type":"record"}"#;
    fake.respond("/schemas/ids/1", 200, &json!({"schema": schema, "references": null}));
    let latest = json!({"id": 1, "schema": schema, "subject": "test-key", "version": 1, "compatibility": "BACKWARD"});
    fake.respond("/subjects/test-key/versions/latest", 200, &latest);
    let registry = Registry::new(&config(fake.url())).unwrap();
    let bytes =
        registry.encoder(&Selector::Subject("test-key".into()), None).unwrap().encode(br#"{"age": 3}"#).unwrap();
    assert_eq!(bytes, b"\0\0\0\0\x01\x06");
    assert_eq!(registry.decode(&bytes).unwrap().json, r#"{"age":3}"#);
    let missing = registry.encoder(&Selector::Subject("../x?y".into()), None).unwrap_err();
    assert_eq!(missing.to_string(), "the schema registry has no subject '../x?y'");
    assert!(fake.requests().pop().unwrap().starts_with("GET /subjects/..%2Fx%3Fy/versions/latest "));
}

#[test]
fn credentials_are_sent_in_a_header_and_never_shown() {
    let fake = FakeRegistry::start();
    fake.respond("/schemas/ids/1", 401, &json!({"error_code": 401, "message": "Unauthorized"}));
    let in_url = config(&fake.url().replace("://", "://ada:se%40same@"));
    let in_setting = RegistryConfig { user_info: Some(Password("ada:se@same".into())), ..config(fake.url()) };
    let token = RegistryConfig { token: Some(Password("sesame".into())), ..config(fake.url()) };
    for (config, header) in
        [(in_url, "Basic YWRhOnNlQHNhbWU="), (in_setting, "Basic YWRhOnNlQHNhbWU="), (token, "Bearer sesame")]
    {
        let error = decode(&config, TEXT_OF_SCHEMA_1).unwrap_err();
        assert!(error.ends_with("401 Unauthorized: check the user and password"), "{error}");
        assert!(!format!("{error} {config:?} {:?}", Registry::new(&config)).contains("same"));
        assert!(fake.requests().pop().unwrap().contains(&format!("authorization: {header}")));
    }
    for url in ["", "127.0.0.1:1", "ftp://127.0.0.1:1", "http://ada:1/sesame@127.0.0.1:1"] {
        let error = Registry::new(&config(url)).unwrap_err().to_string();
        assert!(error.starts_with("invalid URL") && !error.contains("sesame"), "{error}");
    }
}

#[test]
fn the_certificate_of_a_registry_is_verified() {
    let (fake, certificate) = FakeRegistry::start_with_tls();
    fake.add(1, "s", "AVRO", r#""string""#);
    let error = decode(&config(fake.url()), TEXT_OF_SCHEMA_1).unwrap_err();
    assert!(error.contains("certificate of the registry's CA"), "{error}");
    let trusted = Some(Store::Text { pem: Password(certificate), key_password: None });
    assert_eq!(decode(&RegistryConfig { trusted, ..config(fake.url()) }, TEXT_OF_SCHEMA_1).unwrap(), r#""a""#);
}

#[test]
fn a_silent_registry_costs_one_timeout_and_the_next_url_is_tried() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let registry =
        Registry::new(&RegistryConfig { timeout: Some(Duration::from_millis(200)), ..config(&url) }).unwrap();
    for id in 1..=50 {
        let error = registry.decode(&[0, 0, 0, 0, id]).unwrap_err().to_string();
        assert!(error.ends_with("no response within the timeout"), "{error}");
    }
    silent.set_nonblocking(true).unwrap();
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);

    let (failing, working) = (FakeRegistry::start(), FakeRegistry::start());
    failing.respond("/schemas/ids/1", 500, &json!({"error_code": 50001, "message": "Error in the backend datastore"}));
    working.add(1, "s", "AVRO", r#""string""#);
    assert!(decode(&config(failing.url()), TEXT_OF_SCHEMA_1).unwrap_err().ends_with("Error in the backend datastore"));
    assert_eq!(decode(&config(&format!("{}, {}/", failing.url(), working.url())), TEXT_OF_SCHEMA_1).unwrap(), r#""a""#);
}

#[test]
fn unusable_responses_name_their_cause() {
    let fake = FakeRegistry::start();
    let circle = json!({"schema": "\"A\"", "references": [{"name": "A", "subject": "a", "version": 1}]});
    fake.respond("/subjects/a/versions/1", 200, &circle);
    for (response, expected) in [
        (circle, "type 'A' is not defined"),
        (json!({"schema": "\"B\"", "references": [{"name": "B", "subject": "b", "version": 2}]}), "version 2 of 'b'"),
        (json!({"schema": "<a/>", "schemaType": "XML"}), "its type is XML"),
        (json!({"schema": " ".repeat(5 << 20)}), "limit"),
        (json!("a start page"), "not a schema: check the URL"),
    ] {
        fake.respond("/schemas/ids/1", 200, &response);
        let error = decode(&config(fake.url()), TEXT_OF_SCHEMA_1).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let error = decode(&config(&format!("{}/ui", fake.url())), TEXT_OF_SCHEMA_1).unwrap_err();
    assert!(error.contains("404 Not Found: check the URL"), "{error}");
    fake.add(1, "s", "JSON", "{}");
    let error = Registry::new(&config(fake.url())).unwrap().encoder(&Selector::Id(SchemaId(1)), Some("M")).unwrap_err();
    assert!(error.to_string().contains("only Protobuf schemas have messages"), "{error}");
}

#[test]
fn a_forbidden_schema_does_not_block_others_and_a_busy_registry_is_asked_again() {
    let fake = FakeRegistry::start();
    fake.add(1, "s", "AVRO", r#""string""#);
    fake.respond("/schemas/ids/2", 403, &json!({"error_code": 40301, "message": "denied"}));
    fake.respond("/schemas/ids/3", 429, &json!({}));
    let registry = Registry::new(&config(fake.url())).unwrap();
    assert!(registry.decode(b"\0\0\0\0\x02").unwrap_err().to_string().contains("403 Forbidden"));
    assert!(registry.decode(TEXT_OF_SCHEMA_1).is_ok());
    assert!(registry.decode(b"\0\0\0\0\x03").unwrap_err().to_string().contains("429"));
    assert_eq!(fake.requests().len(), 2 + 4);
}

#[test]
fn a_schema_is_read_after_a_429_or_a_503() {
    let fake = FakeRegistry::start();
    fake.add(1, "s", "AVRO", r#""string""#);
    for status in [429, 503] {
        fake.fail_once(status);
        assert_eq!(decode(&config(fake.url()), TEXT_OF_SCHEMA_1).as_deref(), Ok(r#""a""#), "{status}");
    }
    assert_eq!(fake.requests().len(), 4);
}

#[test]
fn a_schema_has_at_most_100_references() {
    let fake = FakeRegistry::start();
    fake.add(2, "part", "AVRO", r#""int""#);
    let reference = |index: usize| json!({"name": format!("n{index}"), "subject": "part", "version": 1});
    let references: Vec<_> = (0..101).map(reference).collect();
    fake.respond("/schemas/ids/1", 200, &json!({"schema": r#""string""#, "references": references}));
    assert!(decode(&config(fake.url()), TEXT_OF_SCHEMA_1).unwrap_err().contains("more than 100 references"));
}

#[test]
fn a_registry_without_guids_stays_available() {
    let fake = FakeRegistry::start();
    fake.add(1, "s", "AVRO", r#""string""#);
    fake.respond("/schemas/guids/01010101-0101-0101-0101-010101010101", 404, &json!({"error_code": 404}));
    let registry = Registry::new(&config(fake.url())).unwrap();
    let header = (&b"__value_schema_id"[..], Some(&[1_u8; 17][..]));
    let tagged = Tagged::find(Part::Value, b"\x02a", [header].into_iter()).unwrap();
    assert!(matches!(registry.decode_tagged(&tagged, None), Err(Error::NotFound(_))));
    assert!(registry.decode(TEXT_OF_SCHEMA_1).is_ok());
}

#[test]
fn schemas_are_found_by_headers_in_contexts_and_with_deleted_references() {
    let fake = FakeRegistry::start();
    fake.add(1, "other", "AVRO", r#""string""#);
    let references = json!([{"name": "Size", "subject": "size", "version": 1}]);
    fake.respond("/schemas/ids/1?subject=t-value", 200, &json!({"schema": "\"Size\"", "references": references}));
    fake.respond("/schemas/ids/1/subjects?subject=t-value", 200, &json!([":.test:t-value"]));
    let size = json!({"schema": r#"{"type":"enum","name":"Size","symbols":["S","L"]}"#});
    fake.respond("/subjects/%3A.test%3Asize/versions/1?deleted=true", 200, &size);
    let messages =
        json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message A {} message B { int32 b = 1; }"});
    fake.respond("/schemas/guids/07070707-0707-0707-0707-070707070707", 200, &messages);
    let registry = Registry::new(&config(fake.url())).unwrap();
    let json = |topic: &str, header: Option<&[u8]>, value: &[u8]| {
        let headers = header.map(|header| (&b"__value_schema_id"[..], Some(header)));
        let tagged = Tagged::find(Part::Value, value, headers.into_iter()).unwrap();
        registry.decode_tagged(&tagged, Some(Part::Value.subject(topic))).unwrap().json
    };
    assert_eq!(json("t", None, b"\0\0\0\0\x01\x02"), r#""L""#);
    assert_eq!(json("u", None, TEXT_OF_SCHEMA_1), r#""a""#);
    assert_eq!(json("u", Some(&b"\0\0\0\0\x01"[..]), b"\x02a"), r#""a""#);
    let guid_and_indexes = [&[1_u8][..], &[7; 16][..], &[2, 2][..]].concat();
    assert_eq!(json("u", Some(&guid_and_indexes[..]), b"\x08\x05"), r#"{"b":5}"#);
}
