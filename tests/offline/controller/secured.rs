//! A cluster with TLS, logins and ACLs on the controller's listener.

use kafka_protocol::ResponseError;

use crate::support::certificates::NodeCertificates;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::quick_cluster;
use crate::support::raw::Client;
use crate::support::requests::{create_request, new_name};

/// The settings of all nodes. They log in to the controller as `user`, with PLAIN over TLS.
pub fn secured(certificates: &NodeCertificates, user: &str) -> Vec<String> {
    let login = format!(
        "listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         username=\"{user}\" password=\"secret\" user_broker=\"secret\" user_other=\"secret\";"
    );
    let settings = [
        "listener.security.protocol.map=CONTROLLER:SASL_SSL,PLAINTEXT:PLAINTEXT",
        "controller.listener.names=CONTROLLER",
        "sasl.mechanism.controller.protocol=PLAIN",
        "listener.name.controller.sasl.enabled.mechanisms=PLAIN",
        &login,
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ];
    settings.map(str::to_owned).into_iter().chain(certificates.settings()).collect()
}

#[test]
fn a_broker_logs_in_and_its_clients_keep_their_own_permissions() {
    let certificates = NodeCertificates::new();
    let cluster = quick_cluster()
        .on_all(secured(&certificates, "broker"))
        .on_controllers(["super.users=User:broker"])
        .on_brokers(["super.users=User:ANONYMOUS"]);
    let [_controller, broker] = cluster.start([CONTROLLER, 1]);
    let mut client = Client::connect(broker.address());
    let created = client.call(&create_request(&new_name(), 1, &[]), 7);
    let refused = ResponseError::TopicAuthorizationFailed.code();
    assert_eq!(created.topics[0].error_code, refused, "the controller decides with the client's permissions");

    let (_, log) = cluster.node(2).set(secured(&certificates, "other")).expect_failure();
    assert!(log.contains("grant this broker's user Alter on the cluster"), "{log}");
}
