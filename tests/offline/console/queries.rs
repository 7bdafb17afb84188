//! Klamm's own requests, which travel in DescribeLogDirs: their bytes and their permissions.

use crate::console::start;
use crate::support::batch::Batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, produce, topic_name, wait_until_led};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeLogDirsRequest;
use serde_json::Value;

const RECOVERY: i32 = 10_050;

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
