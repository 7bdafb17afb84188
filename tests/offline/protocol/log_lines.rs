//! Log messages about clients: changes of topics and log levels, and connections that do not use Kafka's protocol.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    DeleteTopicsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, MetadataRequest,
};

use crate::protocol::wait_until;
use crate::support::acls::{self, ALLOW, CLUSTER, Grant, LITERAL, allow_only_localhost, operation};
use crate::support::broker::Broker;
use crate::support::programs::shell::Shell;
use crate::support::programs::tasks::QUICK_GROUPS;
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, new_name, set, text};

/// Returns the first log line that contains all of these parts.
fn line(broker: &Broker, parts: &[&str]) -> Option<String> {
    broker.log().lines().find(|line| parts.iter().all(|part| line.contains(part))).map(str::to_owned)
}

#[test]
fn creation_changes_and_deletion_of_a_topic_are_logged_with_the_client() {
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect_as(broker.address(), "the \"deploy\"\njob");
    let topic = Topic::create(&mut client, 2, &[]);
    set(&mut client, &topic, "retention.ms", Some("1000"));
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]).with_timeout_ms(15_000);
    assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
    // Quotes and line breaks in the client id cannot break out of its field.
    let by = r#"client_id="the \"deploy\"\njob""#;
    for message in ["client created topic", "client changed configuration", "client deleted topic"] {
        let found = line(&broker, &[message, &topic.name, by, "peer=127.0.0.1:"]);
        assert!(found.is_some(), "{message}: {}", broker.log());
    }
}

#[test]
fn a_group_id_cannot_begin_a_log_line() {
    let broker = Broker::start_ours(&[QUICK_GROUPS]);
    let shell = Shell::new(broker.address());
    shell.output("echo 1 | klamm produce t; klamm consume t -e -g 'a\u{1b}[31m\nERROR b'");
    wait_until("the group is logged", || broker.log().contains(r"a\u{1b}[31m\nERROR b"));
    assert!(!broker.log().contains("\nERROR b") && !broker.log().contains('\u{1b}'), "{}", broker.log());
}

#[test]
fn automatic_creation_of_a_topic_is_logged() {
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect_as(broker.address(), "monitor");
    let name = new_name();
    let request: MetadataRequest = metadata_request(&[&name]).with_allow_auto_topic_creation(true);
    client.call(&request, 12);
    let found = line(&broker, &["created topic automatically", &name, r#"client_id="monitor""#]);
    assert!(found.is_some(), "{}", broker.log());
}

#[test]
fn tls_and_http_on_a_plaintext_port_are_logged() {
    let broker = Broker::start_ours(&[]);
    let hello = [&[0x16, 3, 1, 0, 200, 1, 0, 0, 196, 3, 3][..], &[0; 194]].concat();
    for (sent, named) in [(hello.as_slice(), "TLS"), (b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP")] {
        let mut client = Client::connect(broker.address());
        client.send_bytes(sent);
        client.expect_close();
        wait_until(named, || line(&broker, &["WARN", "closed connection", named, "peer=127.0.0.1:"]).is_some());
    }
}

const BROKER_LOGGER: i8 = 8;

/// The level of a logger, as `kafka-configs --describe` asks for it.
fn level(client: &mut Client, logger: &str) -> Option<String> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(BROKER_LOGGER)
        .with_resource_name(text("1"))
        .with_configuration_keys(Some(vec![text(logger)]));
    let mut answer = client.call(&DescribeConfigsRequest::default().with_resources(vec![resource]), 4);
    assert_eq!(answer.results[0].error_code, 0, "{:?}", answer.results[0].error_message);
    answer.results.remove(0).configs.pop().map(|config| config.value.expect("a logger has a level").to_string())
}

/// Sets the level of a logger, or resets it without a level. Returns the error code.
fn set_level(client: &mut Client, logger: &str, level: Option<&str>) -> i16 {
    let config = AlterableConfig::default()
        .with_name(text(logger))
        .with_config_operation(if level.is_some() { 0 } else { 1 })
        .with_value(level.map(text));
    let resource = AlterConfigsResource::default()
        .with_resource_type(BROKER_LOGGER)
        .with_resource_name(text("1"))
        .with_configs(vec![config]);
    client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1).responses[0].error_code
}

#[test]
fn kip_412_log_levels_can_be_changed_at_run_time() {
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    assert_eq!(level(&mut client, "klamm.server").as_deref(), Some("INFO"));
    let ended = "connection closed";
    drop(Client::connect(broker.address()));
    assert_eq!(set_level(&mut client, "klamm.server", Some("DEBUG")), 0);
    assert_eq!(level(&mut client, "klamm.server").as_deref(), Some("DEBUG"));
    drop(Client::connect(broker.address()));
    wait_until("a line of the new level", || line(&broker, &["DEBUG", ended]).is_some());
    assert_eq!(set_level(&mut client, "klamm.server", None), 0);
    assert_eq!(level(&mut client, "klamm.server").as_deref(), Some("INFO"));
    let invalid = ResponseError::InvalidConfig.code();
    assert_eq!(set_level(&mut client, "no.such.logger", Some("INFO")), invalid);
    assert_eq!(set_level(&mut client, "klamm.server", Some("LOUD")), invalid);
    assert_eq!(set_level(&mut client, "root", None), ResponseError::InvalidRequest.code());
}

#[test]
fn kip_412_changing_log_levels_requires_alter_configs_on_the_cluster() {
    let broker = Broker::start_ours(acls::SETTINGS);
    allow_only_localhost(broker.address());
    let mut admin = Client::connect(broker.address());
    for (host, operation, expected) in [
        ([127, 0, 0, 2], operation::CLUSTER_ACTION, ResponseError::ClusterAuthorizationFailed.code()),
        ([127, 0, 0, 3], operation::ALTER_CONFIGS, 0),
    ] {
        let cluster =
            Grant { kind: CLUSTER, name: "kafka-cluster".into(), pattern: LITERAL, operation, permission: ALLOW };
        acls::create(&mut admin, host.into(), &[cluster]);
        let mut client = Client::connect_from(host.into(), broker.address());
        assert_eq!(set_level(&mut client, "klamm.server", Some("INFO")), expected, "operation {operation}");
    }
}

#[test]
fn administrative_changes_are_logged_with_principal_and_client_id() {
    let broker = Broker::start_ours(acls::SETTINGS);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create t; klamm group seek g -t t --to end -y; klamm group seek h -t t --to end -y");
    for (command, message, detail) in [
        ("topic add-partitions t -p 2", "client added partitions", "partitions=2"),
        ("group offset-delete g -t t -y", "client deleted offsets", "g: t [0"),
        ("group delete h -y", "client deleted group", r#"resource="h""#),
        ("quota set --user ada producer_byte_rate=5", "client changed quotas", "user=ada producer_byte_rate=5"),
        ("acl create --user ada --topic x --operation read", "client created ACL", "User:ada"),
        ("acl delete --topic x -y", "client deleted ACL", "Topic x"),
    ] {
        shell.output(&format!("klamm {command} -X client.id=job"));
        let found = line(&broker, &[message, detail, "principal=User:ANONYMOUS", r#"client_id="job""#]);
        assert!(found.is_some(), "{message}: {}", broker.log());
    }
}
