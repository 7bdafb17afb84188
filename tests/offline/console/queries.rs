//! Klamm's own requests, which travel in DescribeLogDirs: their bytes and their permissions.

use crate::console::permissions::{AUTHORIZER, allow};
use crate::console::start;
use crate::support::batch::Batch;
use crate::support::console::{record, topic_with};
use crate::support::group_member::{GroupMember, HEARTBEAT};
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, commit_request, create_request, new_group, produce, text, topic_name, wait_until_led,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{DescribeLogDirsRequest, GroupId};
use serde_json::{Value, json};

const MIRROR: i32 = 10_030;
const TIER: i32 = 10_040;
const RECOVERY: i32 = 10_050;
const SCHEMA_APPEND: i32 = 10_061;
const APPLICATIONS: i32 = 10_070;

/// The reply, which is null if the response has none.
fn ask(client: &mut Client, tag: i32, query: &'static str) -> Result<Value, ResponseError> {
    let response = client.call(&DescribeLogDirsRequest::default().with_unknown_tagged_field(tag, query.into()), 4);
    let reply = response.unknown_tagged_fields.get(&tag);
    let reply = reply.map_or(Value::Null, |reply| serde_json::from_slice(reply).unwrap());
    ResponseError::try_from_code(response.error_code).map_or(Ok(reply), Err)
}

#[test]
fn findings_tell_a_missing_key_from_other_invalid_records() {
    let (broker, _console) = start("");
    let mut client = Client::connect(broker.address());
    let name = topic_name("compacted");
    assert_eq!(client.call(&create_request(&name, 1, &[("cleanup.policy", "compact")]), 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    let refused = produce(&mut client, 9, &topic, 0, Batch::of(&["no key"]).build());
    assert_eq!(refused.error_code, ResponseError::InvalidRecord.code());
    let findings = ask(&mut client, RECOVERY, r#""Findings""#).unwrap().to_string();
    assert!(findings.contains("the topic is compacted, and a record has no key"), "{findings}");
}

/// Queries, each with the operations on the cluster that permit it. Alter includes Describe.
const PERMISSIONS: &[(i32, &str, &[&str])] = &[
    (MIRROR, r#""Reports""#, &["Describe", "Alter"]),
    (MIRROR, r#"{"Check": "unknown"}"#, &["Alter"]),
    (MIRROR, "no JSON", &["Describe", "Alter"]),
    (TIER, r#""Report""#, &["Describe", "Alter", "ClusterAction"]),
    (TIER, r#""Flush""#, &["Alter"]),
    (TIER, r#"{"Cut": "Inspect"}"#, &["ClusterAction"]),
    (RECOVERY, r#""Findings""#, &["Describe", "Alter"]),
    (RECOVERY, r#"{"Check": [["open", 0], 0]}"#, &["ClusterAction"]),
    (RECOVERY, r#"{"Remove": "unknown"}"#, &["Alter"]),
    (RECOVERY, PUT_BACK, &["Alter"]),
    (SCHEMA_APPEND, "no JSON", &["ClusterAction"]),
    (APPLICATIONS, r#""Clients""#, &["Describe", "Alter"]),
    (APPLICATIONS, r#""TroubledGroups""#, &["Create", "Describe", "Alter", "ClusterAction"]),
];
const PUT_BACK: &str = r#"{"PutBack": {"partition": ["open", 0], "topic_id": null, "batches": ""}}"#;

#[test]
fn each_query_needs_its_permission() {
    for operation in ["Create", "Describe", "Alter", "ClusterAction"] {
        let bucket = tempfile::tempdir().unwrap();
        let (broker, operator) = start(&format!(
            "[kafka]\n{AUTHORIZER}\n\"allow.everyone.if.no.acl.found\" = \"true\"\n[tier]\nurl = \"file://{}\"",
            bucket.path().display()
        ));
        let mut client = Client::connect(broker.address());
        allow(&operator, "ANONYMOUS", operation, "Cluster", "");
        for (tag, query, permitting) in PERMISSIONS {
            let reply = ask(&mut client, *tag, query);
            let is_refused = reply == Err(ResponseError::ClusterAuthorizationFailed);
            assert_eq!(is_refused, !permitting.contains(&operation), "{operation}, {query}: {reply:?}");
        }
    }
}

#[test]
fn queries_about_a_topic_or_a_group_need_a_permission_for_it() {
    let (broker, operator) = start(&format!("[kafka]\n{AUTHORIZER}\n\"allow.everyone.if.no.acl.found\" = \"true\""));
    let mut client = Client::connect(broker.address());
    let topic = topic_with(&broker, "open", vec![record("key", "value", &[])]);
    let (mut member, open) = (broker.client(), GroupId(text("open")));
    new_group(&mut member);
    member.call(&commit_request(&open, &topic, 1), 8);
    let misspelled = GroupMember::new("member", &open, &[topic_name("ordrs")]);
    assert_eq!(member.call(&misspelled.heartbeat(), HEARTBEAT).error_code, 0);
    let seen = |client: &mut Client| {
        let queries = [
            r#"{"Groups": ["open"]}"#,
            r#"{"UnknownSubscriptions": ["open"]}"#,
            r#"{"UnreadTimes": [{"partition": ["open", 0], "ranges": [[0, 1]]}]}"#,
        ];
        queries.map(|query| ![json!([]), json!([[]])].contains(&ask(client, APPLICATIONS, query).unwrap()))
    };
    assert_eq!(seen(&mut client), [true; 3]);
    allow(&operator, "another", "All", "Group", "");
    assert_eq!(seen(&mut client), [false, false, true]);
    allow(&operator, "another", "All", "Topic", "");
    assert_eq!(ask(&mut client, RECOVERY, PUT_BACK), Err(ResponseError::TopicAuthorizationFailed));
    assert_eq!(seen(&mut client), [false; 3]);
    assert_eq!(ask(&mut client, RECOVERY, r#""Unknown""#), Err(ResponseError::InvalidRequest));
    assert_eq!(ask(&mut client, TIER, r#""Report""#), Ok(Value::Null), "the broker has no bucket");
}
