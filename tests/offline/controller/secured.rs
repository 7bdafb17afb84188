//! A cluster with TLS, logins and ACLs on the controller's listener.

use std::path::Path;

use kafka_protocol::ResponseError;

use crate::support::broker::Broker;
use crate::support::certificates::Authority;
use crate::support::nodes::{membership, start_controller};
use crate::support::raw::Client;
use crate::support::requests::{create_request, new_name};

/// The settings that the controller and the broker share. `broker` logs in to the controller with PLAIN, over TLS.
pub fn secured(folder: &Path) -> Vec<String> {
    let (path, module) = (folder.display(), "org.apache.kafka.common.security.plain.PlainLoginModule");
    vec![
        "listener.security.protocol.map=CONTROLLER:SASL_SSL,PLAINTEXT:PLAINTEXT".into(),
        "controller.listener.names=CONTROLLER".into(),
        "sasl.mechanism.controller.protocol=PLAIN".into(),
        "listener.name.controller.sasl.enabled.mechanisms=PLAIN".into(),
        format!(
            "listener.name.controller.plain.sasl.jaas.config={module} required username=\"broker\" password=\"secret\" \
             user_broker=\"secret\" user_other=\"secret\";"
        ),
        "ssl.keystore.type=PEM".into(),
        format!("ssl.keystore.location={path}/node.pem"),
        "ssl.truststore.type=PEM".into(),
        format!("ssl.truststore.location={path}/authority.pem"),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".into(),
    ]
}

/// A folder with the files that [`secured`] names.
pub fn certificates() -> tempfile::TempDir {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new("authority"));
    std::fs::write(folder.path().join("authority.pem"), authority.pem()).unwrap();
    authority.sign_broker(&folder.path().join("node.pem"), 90);
    folder
}

#[test]
fn a_broker_logs_in_and_its_clients_keep_their_own_permissions() {
    let folder = certificates();
    let common = secured(folder.path());
    let with = |more: &[&str]| -> Vec<String> {
        common.iter().cloned().chain(more.iter().map(|setting| (*setting).to_owned())).collect()
    };
    let texts = |settings: &[String]| -> Vec<&'static str> {
        settings.iter().map(|setting| &*setting.clone().leak()).collect()
    };
    let at_controller = with(&["super.users=User:broker"]);
    let controller = start_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0", &texts(&at_controller));

    let mut at_broker = with(&["super.users=User:ANONYMOUS"]);
    at_broker.extend(membership(1, controller.address()));
    let broker = Broker::start_ours(&texts(&at_broker));
    let mut client = Client::connect(broker.address());
    let created = client.call(&create_request(&new_name(), 1, &[]), 7);
    let refused = ResponseError::TopicAuthorizationFailed.code();
    assert_eq!(created.topics[0].error_code, refused, "the controller decides with the client's permissions");

    let mut unauthorized = at_broker.clone();
    for setting in &mut unauthorized {
        *setting = setting.replace("username=\"broker\"", "username=\"other\"").replace("node.id=1", "node.id=2");
    }
    let Err((_, log)) = Broker::try_start_in(tempfile::tempdir().unwrap(), &texts(&unauthorized)) else {
        panic!("a broker without ClusterAction joined")
    };
    assert!(log.contains("grant this broker's user Alter on the cluster"), "{log}");
}
