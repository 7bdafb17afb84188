//! The JSON behind the pages, which `docs/reference/console-json.md` describes.

use crate::console::{record, start, topic_with};
use crate::support::console::each;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group};
use crate::support::{acls, wait_until};
use kafka_protocol::messages::{FindCoordinatorRequest, InitProducerIdRequest};
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn add_fields(json: &Value, fields: &mut BTreeSet<String>) {
    match json {
        Value::Array(items) => items.iter().for_each(|item| add_fields(item, fields)),
        Value::Object(object) => {
            fields.extend(object.keys().cloned());
            object.values().for_each(|value| add_fields(value, fields));
        }
        _ => {}
    }
}

#[track_caller]
pub fn assert_documented(pages: &[Value]) {
    let mut fields = BTreeSet::new();
    pages.iter().for_each(|json| add_fields(json, &mut fields));
    fields.retain(|field| !include_str!("../../../docs/reference/console-json.md").contains(&format!("`{field}`")));
    assert_eq!(fields, BTreeSet::new(), "docs/reference/console-json.md lacks these fields");
}

#[test]
fn every_page_has_json_whose_fields_are_documented() {
    let (broker, console) =
        start(&format!("[kafka]\n{}\n\"super.users\" = \"User:ANONYMOUS\"", crate::console::permissions::AUTHORIZER));
    let mut old = record("k", r#"{"id": 1}"#, &[("h", "v")]);
    old.timestamp -= 2 * 86_400_000;
    let topic = topic_with(&broker, "t", vec![old]);
    let mut client = Client::connect(broker.address());
    let group = new_group(&mut client);
    client.call(&commit_request(&group, &topic, 0), 8);
    acls::allow_only_localhost(broker.address());
    console.change("/users", "user=ada&password=secret");
    console.change("/quotas", "user=ada&quota=producer_byte_rate&value=1MiB");
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(group.0.clone().into()))
        .with_transaction_timeout_ms(9000);
    wait_until("the transactional id is known", || {
        let find = FindCoordinatorRequest::default().with_key_type(1).with_coordinator_keys(vec![group.0.clone()]);
        client.call(&find, 4).coordinators[0].error_code == 0 && client.call(&init, 4).error_code == 0
    });
    let (of_group, reset) = (format!("/group?id={}", group.0), format!("/group/reset?id={}&to=latest", group.0));
    let pages = [
        ("/", "findings"),
        ("/search?q=t", "results"),
        ("/topics", "topics"),
        ("/topics/t", "groups"),
        ("/topics/t/settings", "settings"),
        ("/topics/t/messages?columns=id", "records"),
        ("/topics/t/0/0", "headers"),
        ("/topics/t/send", ""),
        ("/groups", "groups"),
        (&of_group, "partitions"),
        (&reset, "offsets"),
        ("/transactions", "transactions"),
        ("/clients", "clients"),
        ("/cluster", "nodes"),
        ("/acls", "acls"),
        ("/users", "users"),
        ("/quotas", "quotas"),
        ("/settings", "settings"),
    ];
    for (path, filled) in pages {
        let json = console.json(path);
        assert!(filled.is_empty() || !json[filled][0].is_null(), "{path}: {json}");
        assert_documented(&[json]);
    }
    let findings = &console.json("/")["findings"];
    let lag = findings.as_array().unwrap().iter().find(|finding| finding["kind"] == "group_lag").unwrap();
    assert_eq!((&lag["harm"], &lag["link"]), (&json!("delay"), &json!(of_group[1..])));
    assert_eq!(console.json(&reset)["offsets"], json!([{"topic": "t", "partition": 0, "from": 0, "to": 1}]));
}

#[test]
fn errors_are_json_too_and_name_the_field() {
    let (broker, console) = start("");
    topic_with(&broker, "t", Vec::new());
    let error =
        |(status, text): (u16, String)| (status, serde_json::from_str::<Value>(&text).unwrap()["field"].clone());
    let get = |path| error(console.send("GET", path, "application/json, */*;q=0.5", ""));
    assert_eq!([get("/topics/none"), get("/none")], [(404, Value::Null), (404, Value::Null)]);
    assert_eq!(get("/topics/t/messages?where=total"), (400, json!("where")));
    assert_eq!(get("/topics/t/download?format=xml"), (400, json!("format")));
    for (path, fields, status, field) in [
        ("/topics", "name=t", 409, "name"),
        ("/topics", "name=u&partitions=0", 400, "partitions"),
        ("/topics", "name=u&replicas=2", 400, "replicas"),
        ("/topics", "name=u&settings=retention.sm%3D1", 400, "settings"),
        ("/topics/t/change", "what=set&name=retention.ms&value=soon", 409, "value"),
        ("/topics/t/change", "what=grow&value=1", 409, "value"),
        ("/topics/t/send", "value=v&partition=1", 400, "partition"),
        ("/quotas", "ip=10.0.0.1&quota=producer_byte_rate&value=1", 400, "ip"),
        ("/quotas", "user=ada&quota=producer_byte_rate&value=80Mb/s", 400, "value"),
        ("/quotas", "user=User:bob&quota=producer_byte_rate&value=1", 400, "user"),
        (
            "/acls",
            "principal=User:+bob&permission=Deny&operation=Read&type=Topic&pattern=Literal&resource=t",
            400,
            "principal",
        ),
        (
            "/acls",
            "principal=a&permission=Deny&operation=Write&type=Group&pattern=Literal&resource=g",
            400,
            "operation",
        ),
        (
            "/acls",
            "principal=a&permission=Allow&operation=Read&type=Topic&pattern=Literal&resource=t*",
            400,
            "resource",
        ),
    ] {
        assert_eq!(error(console.post(path, fields)), (status, json!(field)), "{fields}");
    }
    assert!(console.send("GET", "/topics", "text/html, application/json", "").1.starts_with("<!DOCTYPE"));
}

#[test]
fn topics_are_sorted_and_internal_ones_hidden() {
    let (broker, console) = start("");
    for (name, records) in [("b", 3), ("a", 1), ("C", 2), ("_schemas", 9)] {
        topic_with(&broker, name, vec![record("k", "v", &[]); records]);
    }
    let names = |query: &str| each(&console.json(&format!("/topics?{query}"))["topics"], "name");
    assert_eq!(names(""), json!(["C", "a", "b"]));
    assert_eq!(names("sort=-records"), json!(["b", "C", "a"]));
    assert_eq!(names("sort=size&internal=1"), json!(["a", "C", "b", "_schemas"]));
    assert_eq!([names("q=c"), names("q=_s")], [json!(["C"]), json!(["_schemas"])]);
}

#[test]
fn odd_committed_offsets_give_no_false_lag() {
    let (broker, console) = start("");
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 3, &[]);
    let group = new_group(&mut client);
    let mut commit = commit_request(&group, &topic, i64::MAX);
    let first = commit.topics[0].partitions[0].clone();
    let others = [first.clone().with_partition_index(1), first.with_partition_index(2).with_committed_offset(-1)];
    commit.topics[0].partitions.extend(others);
    assert!(client.call(&commit, 8).topics[0].partitions.iter().all(|partition| partition.error_code == 0));

    let (_, metrics) = console.get("/metrics");
    let labels = format!(r#"{{consumergroup="{}",topic="{}"}}"#, group.as_str(), topic.name.as_str());
    for (name, value) in [("current_offset_sum", i64::MAX), ("lag_sum", 0)] {
        let expected = format!("kafka_consumergroup_{name}{labels} {value}");
        assert!(metrics.lines().any(|line| line == expected), "{expected}");
    }
    let page = console.json(&format!("/group?id={}", group.as_str()));
    assert!(page["diagnosis"].as_str().unwrap().contains("beyond the end of 2 partitions"), "{page}");
}
