//! The GUIDs of schemas.

use super::start;
use crate::support::built_in_registry::BuiltIn;
use crate::support::cluster::Node;
use serde_json::{Value, json};

const TEXT: &str = r#""int""#;
const NO_SCHEMA: u64 = 40403;

fn register(registry: &BuiltIn, subject: &str, query: &str, mut body: Value) -> Value {
    body["schema"] = TEXT.into();
    registry.send("POST", &format!("/subjects/{subject}/versions{query}"), &body.to_string())["guid"].take()
}

fn find(registry: &BuiltIn, guid: &str) -> Value {
    registry.get(&format!("/schemas/guids/{guid}"))
}

/// The expected values come from `updateHash` of `Metadata` and `RuleSet` in Confluent's Java client.
#[test]
fn a_guid_is_the_one_that_confluent_computes() {
    let (_broker, registry, _) = start(Node::new(1));
    let metadata = json!({
        "tags": {"**.ssn": ["PII", "HIGH"]},
        "properties": {"owner": "shop", "\u{ff21}": "wide", "\u{1f600}": 7},
        "sensitive": ["owner", "a", "owner"],
    });
    let plain = json!({"name": "check", "doc": null, "type": "CEL", "expr": "true", "disabled": false});
    let full = json!({
        "name": "up", "doc": "doc", "kind": "CONDITION", "mode": "UPGRADE", "type": "JSONATA", "tags": ["b", "a"],
        "params": {"y": "1", "x": "2"}, "expr": "$", "onSuccess": "NONE", "onFailure": "DLQ", "disabled": true,
    });
    let rules =
        json!({"migrationRules": [full, plain], "domainRules": [plain], "encodingRules": [full], "enableAt": "CLIENT"});
    for (body, guid) in [
        (json!({}), "ef524ea1-b91e-7317-3d93-8ade36c1db32"),
        (json!({"metadata": {}}), "1d1d1f70-2ee5-5e03-8ce5-4f3b6703c50f"),
        (json!({"metadata": metadata}), "74b37827-3d3a-c2ee-c27f-bc3e3ff71b44"),
        (json!({"ruleSet": {"domainRules": [plain]}}), "f5753155-9724-7d12-1ee1-0160e46c3b2d"),
        (json!({"metadata": metadata, "ruleSet": rules}), "cbb5c6ae-3c33-9767-93a9-9718a0775c97"),
    ] {
        assert_eq!(register(&registry, guid, "", body), guid);
        assert_eq!(find(&registry, guid)["schema"], TEXT);
    }
}

#[test]
fn the_guid_of_an_earlier_release_finds_its_schema_until_that_is_deleted() {
    let (_broker, registry, _) = start(Node::new(1));
    let former = "0c3e71b9-ccea-f9d8-1b37-5847379573ee";
    let body = json!({"metadata": {"properties": {"owner": "shop"}}, "ruleSet": {"domainRules": []}});
    let guid = register(&registry, "s", "", body);
    assert_ne!(guid, former);
    assert_eq!(find(&registry, former)["guid"], guid);
    registry.send("DELETE", "/subjects/s", "");
    registry.send("DELETE", "/subjects/s?permanent=true", "");
    assert_eq!(find(&registry, former)["error_code"], NO_SCHEMA);
}

#[test]
fn only_an_import_chooses_its_guid_which_is_stored_as_confluent_stores_it() {
    let (_broker, registry, shell) = start(Node::new(1));
    let guid = "00010203-0405-0607-0809-0a0b0c0d0e0f";
    let query = format!("?guid={guid}");
    assert_ne!(register(&registry, "a", &query, json!({})), guid);
    assert_eq!(find(&registry, guid)["error_code"], NO_SCHEMA);
    registry.send("PUT", "/mode/b", r#"{"mode": "IMPORT"}"#);
    assert_eq!(register(&registry, "b", &query, json!({"id": 1})), guid);
    assert_eq!(find(&registry, guid)["schema"], TEXT);
    assert!(shell.output("klamm consume _schemas --exit").contains(r#""md5":"AAECAwQFBgcICQoLDA0ODw==""#));
}
