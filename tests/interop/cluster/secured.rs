//! Clusters with TLS and SASL.

use std::process::Command;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, AlterUserScramCredentialsRequest, BrokerId, CreateAclsRequest, FindCoordinatorRequest,
    ProducerId, WriteTxnMarkersRequest,
};
use klamm::internal::client::salted_password;

use super::{ALONE, Endpoint, replicate_both_ways};
use crate::external::apache_kafka::{ApacheKafka, CLUSTER_ID};
use crate::support::acls::{ALLOW, CLUSTER, LITERAL, allow_only_localhost, operation};
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::Node;
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch_request, metadata_request, new_name, text, the_partition};
use crate::support::wait_until;

/// The security settings of all nodes: PLAIN for controllers, SCRAM for brokers, and certificates for both.
fn secured(certificates: &NodeCertificates) -> Vec<String> {
    let module = "org.apache.kafka.common.security";
    let own = |name: &str| format!("username=\"{name}\" password=\"{name}-secret\"");
    let settings = [
        "listener.security.protocol.map=CONTROLLER:SASL_SSL,INSIDE:SASL_SSL,PLAINTEXT:PLAINTEXT".into(),
        "controller.listener.names=CONTROLLER".into(),
        "inter.broker.listener.name=INSIDE".into(),
        "sasl.mechanism.controller.protocol=PLAIN".into(),
        "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512".into(),
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512".into(),
        // Frequent reauthentication.
        "connections.max.reauth.ms=2000".into(),
        "listener.name.controller.sasl.enabled.mechanisms=PLAIN".into(),
        "listener.name.inside.sasl.enabled.mechanisms=SCRAM-SHA-512".into(),
        format!(
            "listener.name.controller.plain.sasl.jaas.config={module}.plain.PlainLoginModule required {} user_node=\"node-secret\" user_limited=\"limited-secret\";",
            own("node")
        ),
        format!(
            "listener.name.inside.scram-sha-512.sasl.jaas.config={module}.scram.ScramLoginModule required {};",
            own("admin")
        ),
        "listener.name.controller.ssl.client.auth=required".into(),
        "listener.name.inside.ssl.client.auth=required".into(),
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".into(),
        "allow.everyone.if.no.acl.found=true".into(),
        "super.users=User:node".into(),
    ];
    settings.into_iter().chain(certificates.settings()).collect()
}

/// Creates the user `admin` for connections between brokers, and allows `admin` and `limited` only cluster actions.
fn create_broker_users(client: &mut Client) {
    const SHA_512: i8 = 2;
    let (salt, salted) = salted_password("SCRAM-SHA-512", "admin-secret", 4096);
    let admin = ScramCredentialUpsertion::default()
        .with_name(text("admin"))
        .with_mechanism(SHA_512)
        .with_iterations(4096)
        .with_salt(salt.into())
        .with_salted_password(salted.into());
    let answer = client.call(&AlterUserScramCredentialsRequest::default().with_upsertions(vec![admin]), 0);
    assert_eq!(answer.results[0].error_code, 0, "{answer:?}");
    let grant = |user: &str| {
        AclCreation::default()
            .with_resource_type(CLUSTER)
            .with_resource_name(text("kafka-cluster"))
            .with_resource_pattern_type(LITERAL)
            .with_principal(text(user))
            .with_host(text("*"))
            .with_operation(operation::CLUSTER_ACTION)
            .with_permission_type(ALLOW)
    };
    let answer =
        client.call(&CreateAclsRequest::default().with_creations(["User:admin", "User:limited"].map(grant).into()), 3);
    assert!(answer.results.iter().all(|result| result.error_code == 0), "{answer:?}");
}

/// Checks that the leader of this topic rejects requests for brokers from an unauthorized client.
fn check_broker_requests_are_rejected(broker: &Endpoint, topic: &Topic) {
    const FOLLOWER: BrokerId = BrokerId(2);
    let mut client = Client::connect_from([127, 0, 0, 2].into(), &broker.address);
    let copying = fetch_request(12, topic, &[(0, 0)]).with_replica_id(FOLLOWER);
    let copied = the_partition(client.call(&copying, 12), 12, topic);
    assert_eq!(copied.error_code, ResponseError::TopicAuthorizationFailed.code());

    let transaction = AddPartitionsToTxnTransaction::default().with_transactional_id(text("t").into());
    let answer = client.call(&AddPartitionsToTxnRequest::default().with_transactions(vec![transaction]), 4);
    assert_eq!(answer.error_code, ResponseError::ClusterAuthorizationFailed.code());

    let marked = WritableTxnMarkerTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default().with_producer_id(ProducerId(1)).with_topics(vec![marked]);
    let answer = client.call(&WriteTxnMarkersRequest::default().with_markers(vec![marker]), 1);
    assert_eq!(answer.markers[0].topics[0].partitions[0].error_code, ResponseError::ClusterAuthorizationFailed.code());
}

/// Checks that a broker without permission to create topics creates them with the permissions of its client.
fn create_topics_for_clients(client: &mut Client) {
    let name = new_name();
    client.call(&metadata_request(&[&name]).with_allow_auto_topic_creation(true), 12);
    wait_until("the topic exists", || client.call(&metadata_request(&[&name]), 12).topics[0].error_code == 0);
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("group")]);
    wait_until("the group has a coordinator", || client.call(&find, 4).coordinators[0].error_code == 0);
}

#[test]
fn a_broker_joins_a_cluster_with_tls_and_sasl_and_logs_wrong_credentials_once() {
    let certificates = NodeCertificates::new();
    let secured = secured(&certificates);
    let secured: Vec<&str> = secured.iter().map(String::as_str).collect();
    let kafka = ApacheKafka::start(&[&secured[..], ALONE].concat(), &[]);
    allow_only_localhost(kafka.address());
    create_broker_users(&mut Client::connect(kafka.address()));

    let node = |id| Node::broker(id, kafka.controller()).with_listener("INSIDE").set(&secured).set(ALONE);
    let limited = "listener.name.controller.plain.sasl.jaas.config=a.PlainLoginModule required username=\"limited\" password=\"limited-secret\";";
    // A user who is only allowed cluster actions cannot read the cluster ID from the controllers.
    let [klamm, second] = [node(2), node(3).set([limited])].map(|node| node.env("CLUSTER_ID", CLUSTER_ID).start());
    let (one, two, three) = (Endpoint::theirs(&kafka), Endpoint::ours(2, &klamm), Endpoint::ours(3, &second));
    let [theirs, ours] = replicate_both_ways([&one, &two], &["one", "two", "three"]);
    check_broker_requests_are_rejected(&one, &theirs);
    check_broker_requests_are_rejected(&two, &ours);
    replicate_both_ways([&two, &three], &["one", "two", "three"]);
    create_topics_for_clients(&mut three.client());
    for log in [klamm.log(), second.log()] {
        assert!(!log.contains("WARN"), "{log}");
    }

    // The controllers check the permissions of the client, not those of the forwarding broker. This user may act as a broker, but not
    // create topics.
    let path = certificates.path().display();
    let mut create = Command::new(env!("CARGO_BIN_EXE_klamm"));
    create.args(["topic", "create", "forbidden", "-b", &klamm.address_of("INSIDE")]);
    for setting in [
        "security.protocol=SASL_SSL",
        "sasl.mechanism=SCRAM-SHA-512",
        "sasl.username=admin",
        "sasl.password=admin-secret",
        &format!("ssl.ca.location={path}/authority.pem"),
        &format!("ssl.certificate.location={path}/node.pem"),
    ] {
        create.args(["-X", setting]);
    }
    let refused = run(&mut create, b"", Duration::from_secs(20));
    assert!(refused.errors.contains("TOPIC_AUTHORIZATION_FAILED"), "{}{}", refused.output, refused.errors);

    // A broker with a wrong password logs the reason once, and retries without further warnings.
    let wrong = "listener.name.controller.plain.sasl.jaas.config=a.PlainLoginModule required username=\"node\" password=\"wrong\";";
    let mut rejected = node(4).set([wrong]).env("KLAMM_LOG", "info,klamm::broker=debug").spawn();
    wait_until("the broker has retried several times", || {
        rejected.log().matches("SASL_AUTHENTICATION_FAILED").count() > 3
    });
    rejected.kill();
    let log = rejected.log();
    assert!(log.matches("WARN").count() == 1 && log.contains("or sasl.jaas.config"), "{log}");
}

#[test]
fn a_broker_and_a_command_log_in_to_apache_kafka_with_a_token() {
    use base64::Engine;
    let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
    let settings = [
        "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT",
        "controller.listener.names=CONTROLLER",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.mechanism.controller.protocol=OAUTHBEARER",
        &format!(
            "listener.name.controller.oauthbearer.sasl.jaas.config={module} unsecuredLoginStringClaim_sub=\"node\";"
        ),
    ];
    let kafka = ApacheKafka::start(&[&settings[..], ALONE].concat(), &[]);
    let part = |json: &str| base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(json);
    let token =
        |end: u64| format!("{}.{}.", part(r#"{"alg":"none"}"#), part(&format!(r#"{{"sub":"node","exp":{end}}}"#)));
    let file = tempfile::NamedTempFile::new().expect("a temporary file can be made");
    std::fs::write(&file, token(4_000_000_000)).expect("the file can be written");
    let url = format!("sasl.oauthbearer.token.endpoint.url=file://{}", file.path().display());
    let klamm = Node::broker(2, kafka.controller()).set(&settings[..4]).set([&url]).set(ALONE).start();
    replicate_both_ways([&Endpoint::theirs(&kafka), &Endpoint::ours(2, &klamm)], &["one"]);

    let expired = format!("sasl.oauthbearer.token.command=echo {}", token(1));
    let login = ["-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=OAUTHBEARER", "-X", &expired];
    let refused =
        crate::support::nodes::klamm(&[&["cluster", "quorum", "-b", kafka.controller()], &login[..]].concat());
    assert!(
        refused.errors.contains("SASL_AUTHENTICATION_FAILED") && refused.errors.contains("invalid_token"),
        "{}",
        refused.errors
    );
}
