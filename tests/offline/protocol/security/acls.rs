//! DescribeAcls, CreateAcls and DeleteAcls (keys 29 to 31), versions 1–3, and the effect of ACLs.
//!
//! `tests/offline/differential` compares the responses with those of Apache Kafka. These tests cover settings, restarts and open
//! connections.

use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, SecurityDisabled, TopicAuthorizationFailed};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use crate::protocol::connect;
use crate::support::acls::{self, ALL, ALLOW, DENY, Grant, LITERAL, allow_only_localhost, operation};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, produce, text, topic_name};

const ANY: i8 = 1;

fn filter() -> DeleteAclsFilter {
    let any = DeleteAclsFilter::default().with_resource_type_filter(ANY).with_pattern_type_filter(ANY);
    let any = any.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
    any.with_operation(ANY).with_permission_type(ANY)
}

#[test]
fn kip_140_without_an_authorizer_security_is_disabled_at_every_version() {
    let (_broker, mut client) = connect();
    for version in 1..=3 {
        let all = DescribeAclsRequest::default().with_resource_type_filter(ANY).with_pattern_type_filter(ANY);
        let answer = client.call(&all.with_operation(ANY).with_permission_type(ANY), version);
        let message = answer.error_message.expect("the response has a message");
        assert_eq!((answer.error_code, message.as_str()), (54, "No Authorizer is configured on the broker"));
        assert_eq!(answer.resources, []);

        let acl = AclCreation::default().with_resource_type(2).with_resource_name(text("t"));
        let acl = acl.with_principal(text("User:u")).with_host(text("*")).with_operation(3).with_permission_type(3);
        let created = client.call(&CreateAclsRequest::default().with_creations(vec![acl; 2]), version).results;
        let created: Vec<_> = created.into_iter().map(|result| (result.error_code, result.error_message)).collect();
        let disabled = (SecurityDisabled.code(), Some(text("No Authorizer is configured.")));
        assert_eq!(created, [disabled.clone(), disabled.clone()], "version {version}");

        let deleted = client.call(&DeleteAclsRequest::default().with_filters(vec![filter(); 2]), version);
        let deleted = deleted.filter_results.into_iter().map(|result| {
            assert_eq!(result.matching_acls, []);
            (result.error_code, result.error_message)
        });
        assert_eq!(deleted.collect::<Vec<_>>(), [disabled.clone(), disabled], "version {version}");
    }
}

#[test]
fn an_acl_filter_with_the_operation_unknown_closes_the_connection() {
    let (broker, mut client) = connect();
    let of = |operation| DeleteAclsRequest::default().with_filters(vec![filter().with_operation(operation)]);
    assert_eq!(client.call(&of(16), 3).filter_results[0].error_code, SecurityDisabled.code());
    let mut client = Client::connect(broker.address());
    let frame = client.frame(&of(0), 3);
    client.send_bytes(&frame);
    client.expect_close();
}

const HOST: [u8; 4] = [127, 0, 0, 2];
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn write(topic: &Topic, permission: i8) -> Grant {
    Grant { kind: 2, name: topic.name.to_string(), pattern: LITERAL, operation: operation::WRITE, permission }
}

/// Produces one record and returns the error code.
fn produce_code(client: &mut Client, topic: &Topic) -> i16 {
    produce(client, 9, topic, 0, Batch::of(&["a"]).build()).error_code
}

#[test]
fn kip_140_an_acl_applies_at_once_to_open_connections_and_survives_a_kill() {
    let mut broker = Broker::start_ours(acls::SETTINGS);
    allow_only_localhost(broker.address());
    let mut admin = Client::connect(broker.address());
    let topic = Topic::create(&mut admin, 1, &[]);
    let mut client = Client::connect_from(HOST.into(), broker.address());
    assert_eq!(produce_code(&mut client, &topic), TopicAuthorizationFailed.code());
    acls::create(&mut admin, HOST.into(), &[write(&topic, ALLOW)]);
    assert_eq!(produce_code(&mut client, &topic), 0);
    acls::create(&mut admin, HOST.into(), &[write(&topic, DENY)]);
    assert_eq!(produce_code(&mut client, &topic), TopicAuthorizationFailed.code());

    broker.kill_and_restart(acls::SETTINGS);
    let mut admin = Client::connect(broker.address());
    let mut client = Client::connect_from(HOST.into(), broker.address());
    assert_eq!(produce_code(&mut client, &topic), TopicAuthorizationFailed.code());
    let denials = filter().with_permission_type(DENY);
    let deleted = admin.call(&DeleteAclsRequest::default().with_filters(vec![denials]), 3);
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1);
    assert_eq!(produce_code(&mut client, &topic), 0);
    assert_eq!(produce_code(&mut Client::connect_from([127, 0, 0, 3].into(), broker.address()), &topic), 29);
}

#[test]
fn super_users_may_do_everything_and_others_only_what_an_acl_allows() {
    let broker = Broker::start_ours(&[AUTHORIZER, "super.users=User:admin;User:ANONYMOUS"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    acls::create(&mut client, [127, 0, 0, 1].into(), &[write(&topic, DENY)]);
    assert_eq!(produce_code(&mut client, &topic), 0, "a deny rule does not apply to super users");

    let broker = Broker::start_ours(&[AUTHORIZER, "super.users=User:admin"]);
    let mut client = Client::connect(broker.address());
    let answer = client.call(&metadata_request(&[&topic.name]), 12);
    assert_eq!(answer.topics[0].error_code, TopicAuthorizationFailed.code());
    let acl = AclCreation::default().with_resource_type(2).with_resource_name(text("t")).with_resource_pattern_type(3);
    let acl = acl.with_principal(text("User:u")).with_host(text("*")).with_operation(ALL).with_permission_type(ALLOW);
    let created = client.call(&CreateAclsRequest::default().with_creations(vec![acl]), 3);
    assert_eq!(created.results[0].error_code, ClusterAuthorizationFailed.code());
}

#[test]
fn metadata_creates_an_internal_topic_only_for_a_client_that_may_create_it() {
    let broker = Broker::start_ours(acls::SETTINGS);
    allow_only_localhost(broker.address());
    let (mut admin, mut client) = (broker.client(), Client::connect_from(HOST.into(), broker.address()));
    let name = topic_name("__consumer_offsets");
    let request = metadata_request(&[&name]).with_allow_auto_topic_creation(true);
    let allow = |operation| Grant { kind: 2, name: name.to_string(), pattern: LITERAL, operation, permission: ALLOW };
    for (operation, is_internal) in [(acls::DESCRIBE, false), (operation::CREATE, true)] {
        let found = client.call(&request, 12).topics.remove(0);
        assert_eq!((found.error_code, found.is_internal), (TopicAuthorizationFailed.code(), is_internal));
        assert_ne!(admin.call(&metadata_request(&[&name]), 12).topics[0].error_code, 0);
        acls::create(&mut admin, HOST.into(), &[allow(operation)]);
    }
    assert_eq!(client.call(&request, 12).topics[0].error_code, 0);
}
