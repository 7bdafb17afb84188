//! The ACLs that decide about subjects and their references.

use super::{Registry, assert_error, record};
use crate::{Request, Right};
use serde_json::{Value, json};

#[test]
fn a_user_reaches_only_the_subjects_of_its_topics() {
    let mut registry = Registry::default();
    let guid = registry.register("secret-value", "AVRO", record(""))["guid"].take();
    let mut send = |line: &str, body| registry.send_as(&|_: Right, topic: &str| topic == "own", line, &body);
    assert_eq!(send("POST /subjects/own-value/versions", json!({"schema": "\"int\""}))["id"], 2);
    assert_eq!(send("GET /subjects", Value::Null), json!(["own-value"]));
    send("PUT /config/own-key", json!({"alias": "secret-value"}));
    let references = json!([{"name": "R", "subject": "secret-value", "version": 1}]);
    send("PUT /mode/own-value?force=true", json!({"mode": "IMPORT"}));
    for (line, body) in [
        ("GET /schemas/ids/1", Value::Null),
        (&format!("GET /schemas/guids/{}", guid.as_str().unwrap()), Value::Null),
        ("GET /subjects/own-key/versions/1", Value::Null),
        ("POST /subjects/own-value", json!({"schema": "\"R\"", "references": references})),
        ("POST /subjects/own-value/versions", json!({"schema": "\"long\"", "id": i32::MAX})),
        ("PUT /config", json!({"compatibility": "NONE"})),
    ] {
        assert_eq!(send(line, body)["error_code"], 40301, "{line}");
    }
}

#[test]
fn a_subject_without_a_topic_takes_the_rights_for_its_own_name_or_for_the_registrys_topic() {
    let mut registry = Registry::default();
    let (line, body) = ("POST /subjects/shop.Order/versions", json!({"schema": record("")}));
    assert_error(&registry.send_as(&|_, topic| topic == "orders", line, &body), 40301, "Write on the topic shop.Order");
    for name in ["shop.Order", "_schemas"] {
        assert_eq!(registry.send_as(&|_, topic| topic == name, line, &body)["id"], 1, "{name}");
    }
    assert_error(&registry.send_as(&|_, _| false, "GET /schemas/ids/1", &Value::Null), 40301, "topic shop.Order");
    let everywhere_else = |_: Right, topic: &str| topic != "_schemas";
    assert_error(&registry.send_as(&everywhere_else, "PUT /config", &json!({})), 40301, "Alter on the topic _schemas");
    // As with allow.everyone.if.no.acl.found, where only the registry's topic has an ACL.
    let request = Request {
        allows: &everywhere_else,
        has_acls: &|topic| topic == "_schemas",
        ..Request::new("DELETE", "/subjects/shop.Order", "")
    };
    assert_eq!(registry.state.answer(request).unwrap_err().code(), 40301);
}

#[test]
fn whoever_may_read_a_schema_may_read_exactly_the_versions_that_it_refers_to() {
    let mut registry = Registry::default();
    let kind = |symbols: &[&str]| json!({"type": "enum", "name": "E", "symbols": symbols}).to_string();
    let referring = |text: &str, name: &str, subject: &str, version: i32| json!({"schema": text, "references": [{"name": name, "subject": subject, "version": version}]});
    registry.register("kinds", "AVRO", kind(&["A"]));
    registry.register("kinds", "AVRO", kind(&["A", "SECRET"]));
    registry.send(
        "POST /subjects/other-value/versions",
        &referring(&record(r#"{"name":"e","type":"E"}"#), "E", "kinds", 1),
    );
    registry.send("POST /subjects/own-value/versions", &referring(r#"["R"]"#, "R", "other-value", 1));
    let register = "POST /subjects/own-value/versions";
    for (line, body, id) in [
        ("GET /subjects/other-value/versions/1", Value::Null, Some(3)),
        ("GET /subjects/kinds/versions/1?deleted=true", Value::Null, Some(1)),
        ("POST /subjects/kinds", json!({"schema": kind(&["A"])}), Some(1)),
        (register, referring(r#"["null","R"]"#, "R", "other-value", -1), Some(5)),
        ("GET /subjects/kinds/versions/latest", Value::Null, None),
        ("GET /subjects/kinds/versions/3", Value::Null, None),
        ("GET /subjects/kinds/versions", Value::Null, None),
        ("GET /schemas/ids/2", Value::Null, None),
        ("POST /subjects/kinds", json!({"schema": kind(&["A", "SECRET"])}), None),
        (register, referring(r#"["E"]"#, "E", "kinds", 2), None),
        ("POST /subjects/kinds/versions", json!({"schema": kind(&["A", "B"])}), None),
        ("DELETE /subjects/kinds/versions/1", Value::Null, None),
    ] {
        let response = registry.send_as(&|_, topic| topic == "own", line, &body);
        assert!(id.map_or(response["error_code"] == 40301, |id| response["id"] == id), "{line}: {response}");
    }
    assert_eq!(
        registry.send_as(&|_, topic| topic == "own", "GET /schemas/ids/1", &Value::Null)["schema"],
        r#"{"type":"enum","name":"E","symbols":["A"]}"#
    );
}
