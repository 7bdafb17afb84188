//! A broker of a cluster, and how it reaches the others.

use super::from_overrides;
use crate::model::listeners::outgoing::LoginConfig;
use crate::{ClusterConfig, Protocol, Store};

const MEMBER: &str = "controller.quorum.voters=7@a:1";

fn joined(asked: &[&str]) -> Option<ClusterConfig> {
    from_overrides(asked).unwrap().cluster
}

fn refused(asked: &[&str]) -> String {
    from_overrides(&[&[MEMBER], asked].concat()).unwrap_err()
}

#[test]
fn a_broker_joins_the_cluster_of_the_configured_controllers() {
    let controllers = |asked: &[&str]| joined(asked).map(|cluster| cluster.controllers.join(","));
    assert_eq!(controllers(&["controller.quorum.bootstrap.servers=a:1,b:1"]).as_deref(), Some("a:1,b:1"));
    assert_eq!(controllers(&["controller.quorum.voters=7@a:1,8@b:1"]).as_deref(), Some("a:1,b:1"));
    assert_eq!(controllers(&["process.roles=broker,controller", "controller.quorum.bootstrap.servers=a:1"]), None);
    assert_eq!(controllers(&["controller.quorum.voters=1@a:1"]), None, "this node is the controller");
}

#[test]
fn connections_between_brokers_are_plaintext_by_default() {
    let cluster = joined(&[MEMBER]).unwrap();
    for (way, listener) in [(&cluster.to_controllers, "CONTROLLER"), (&cluster.to_brokers, "PLAINTEXT")] {
        assert_eq!((way.listener.as_str(), way.protocol, &way.login), (listener, Protocol::Plaintext, &None));
    }
}

#[test]
fn listener_settings_apply_to_outgoing_connections() {
    let own = |user: &str| format!("required username=\"{user}\" password=\"se cret\";");
    let to_controllers = format!("listener.name.control.plain.sasl.jaas.config=a.PlainLoginModule {}", own("node"));
    let to_brokers =
        format!("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=a.ScramLoginModule {}", own("admin"));
    let cluster = joined(&[
        MEMBER,
        "listeners=SASL_SSL://127.0.0.1:1",
        "listener.security.protocol.map=control:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
        "controller.listener.names=CONTROL,OTHER",
        "security.inter.broker.protocol=SASL_SSL",
        "sasl.mechanism.controller.protocol=PLAIN",
        "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        "ssl.keystore.location=/all.pem",
        "listener.name.sasl_ssl.ssl.keystore.location=/own.pem",
        "listener.name.sasl_ssl.ssl.endpoint.identification.algorithm=",
        &to_controllers,
        &to_brokers,
    ])
    .unwrap();
    let user = |login: &Option<LoginConfig>| {
        let login = login.as_ref().unwrap();
        (login.mechanism.name(), login.user.clone(), login.password.0.clone())
    };
    let controllers = &cluster.to_controllers;
    let brokers = &cluster.to_brokers;
    assert_eq!((controllers.listener.as_str(), controllers.protocol), ("CONTROL", Protocol::SaslPlaintext));
    assert_eq!((&controllers.identity, controllers.checks_names), (&None, true));
    assert_eq!(user(&controllers.login), ("PLAIN", "node".into(), "se cret".into()));
    assert_eq!((brokers.listener.as_str(), brokers.protocol), ("SASL_SSL", Protocol::SaslSsl));
    assert!(matches!(&brokers.identity, Some(Store::File { path, .. }) if path.ends_with("own.pem")));
    assert!(!brokers.checks_names);
    assert_eq!(user(&brokers.login), ("SCRAM-SHA-256", "admin".into(), "se cret".into()));
    assert!(!format!("{cluster:?}").contains("se cret"));
}

#[test]
fn incomplete_settings_for_outgoing_connections_are_rejected() {
    let sasl =
        "listener.security.protocol.map=C:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT";
    let secured = ["controller.listener.names=C", sasl];
    let own = "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=a.ScramLoginModule required username=a password=b;";
    let users = "listener.name.sasl_plaintext.plain.sasl.jaas.config=a.PlainLoginModule required user_a=b;";
    for (lines, expected) in [
        (&["inter.broker.listener.name=OTHER"][..], "other brokers need a listener"),
        (&["inter.broker.listener.name=PLAINTEXT", "security.inter.broker.protocol=PLAINTEXT"], "Only one of"),
        (
            &secured,
            "sasl.mechanism.controller.protocol is GSSAPI, which Klamm does not support for logging in to listener C",
        ),
        (
            &[&secured[..], &["sasl.mechanism.controller.protocol=PLAIN"]].concat(),
            "set listener.name.c.plain.sasl.jaas.config = org.apache.kafka.common.security.plain.PlainLoginModule",
        ),
        (
            &[
                "listeners=SASL_PLAINTEXT://127.0.0.1:1",
                "controller.listener.names=C",
                "listener.security.protocol.map=C:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
                "inter.broker.listener.name=SASL_PLAINTEXT",
                "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
                "sasl.enabled.mechanisms=PLAIN",
                own,
                users,
            ],
            "other brokers log in with SCRAM-SHA-256, too",
        ),
        (&["replica.selector.class=com.example.Nearest"], "cannot load the Java class com.example.Nearest"),
    ] {
        let refused = refused(lines);
        assert!(refused.contains(expected), "{refused}");
    }
}

#[test]
fn a_standalone_broker_opens_its_controllers_listener_only_where_that_is_safe() {
    const USERS: &str = "listener.name.control.plain.sasl.jaas.config=a.PlainLoginModule required user_a=b;";
    let with = |address: &str, more: &[&str]| {
        let listeners = format!("listeners=PLAINTEXT://localhost:9092,CONTROL://{address}");
        from_overrides(&[&[&*listeners, "controller.listener.names=CONTROL"], more].concat()).unwrap()
    };
    let map = |protocol: &str| format!("listener.security.protocol.map=CONTROL:{protocol},PLAINTEXT:PLAINTEXT");
    let sasl = map("SASL_PLAINTEXT");
    let tls = map("SSL");
    let certificate = ["ssl.keystore.location=/node.pem", "ssl.keystore.type=PEM"];
    let one_address = ["process.roles=broker,controller", "controller.quorum.bootstrap.servers=a:9093"];
    for (address, more, expected) in [
        ("localhost:9093", &[][..], Ok(())),
        ("[::1]:9093", &[], Ok(())),
        (":9093", &[&sasl, "sasl.enabled.mechanisms=PLAIN", USERS], Ok(())),
        (
            ":9093",
            &[
                &tls,
                certificate[0],
                certificate[1],
                "ssl.truststore.location=/authority.pem",
                "ssl.client.auth=required",
            ],
            Ok(()),
        ),
        (":9093", &[&tls, certificate[0], certificate[1]], Err("everyone who reaches :9093 could control the cluster")),
        (":9093", &[], Err("everyone who reaches :9093 could control the cluster")),
        (":9093", &one_address, Err("controller.quorum.auto.join.enable=true")),
        (":9093", &[one_address[0], one_address[1], "controller.quorum.auto.join.enable=true"], Ok(())),
        ("localhost:9093", &["inter.broker.listener.name=X"], Err("other brokers need a listener")),
        ("0.0.0.0:9093", &[], Err("clients cannot connect to")),
    ] {
        let config = with(address, more);
        let names: Vec<&str> = config.listeners.iter().map(|listener| listener.name.as_str()).collect();
        match expected {
            Ok(()) => {
                assert_eq!(names, ["PLAINTEXT", "CONTROL"], "{address} {more:?} {:?}", config.warnings);
                assert!(config.cluster.is_some() && config.controller.is_some());
            }
            Err(expected) => {
                assert!(config.cluster.is_none() && config.controller.is_none() && names == ["PLAINTEXT"], "{more:?}");
                let warnings: Vec<String> =
                    config.warnings.iter().chain(&config.notes).map(ToString::to_string).collect();
                assert!(warnings.iter().any(|warning| warning.contains(expected)), "{expected}: {warnings:?}");
            }
        }
    }
}

#[test]
fn the_only_controller_opens_its_listener_for_a_public_address_unless_that_exposes_a_protected_broker() {
    let is_open = |for_clients: &str, quorum: &str| {
        let listeners = format!("listeners=PLAINTEXT://{for_clients},CONTROL://:9093");
        let lines = ["process.roles=broker,controller", "controller.listener.names=CONTROL", &listeners, quorum];
        let config = from_overrides(&lines).unwrap();
        assert!(
            config
                .warnings
                .iter()
                .chain(&config.notes)
                .any(|warning| warning.message.contains("could control the cluster"))
        );
        config.controller.is_some()
    };
    assert!(is_open(":9092", "controller.quorum.voters=1@kafka:9093"));
    assert!(is_open(":9092", "controller.quorum.bootstrap.servers=kafka:9093"));
    assert!(!is_open("localhost:9092", "controller.quorum.voters=1@kafka:9093"));
    for local in ["localhost", "127.0.0.1", "[::1]", "0.0.0.0", ""] {
        assert!(!is_open(":9092", &format!("controller.quorum.voters=1@{local}:9093")), "{local}");
    }
}

#[test]
fn a_controller_listens_only_for_other_nodes() {
    let own =
        ["process.roles=controller", "controller.listener.names=CONTROLLER", "listeners=CONTROLLER://localhost:9093"];
    for quorum in ["controller.quorum.voters=1@localhost:9093", "controller.quorum.bootstrap.servers=localhost:9093"] {
        let config = from_overrides(&[&own[..], &[quorum]].concat()).unwrap();
        let listener = &config.listeners[0];
        assert_eq!(
            (listener.name.as_str(), listener.protocol, config.listeners.len()),
            ("CONTROLLER", Protocol::Plaintext, 1)
        );
        assert_eq!(config.controller.unwrap().session_timeout.as_secs(), 9);
        assert!(config.cluster.is_none());
    }
    for (more, expected) in [
        (
            "listeners=CONTROLLER://localhost:9093,PLAINTEXT://localhost:9092",
            "PLAINTEXT is not a listener of controllers",
        ),
        ("controller.quorum.voters=2@localhost:9094", "names node 2, but this is node 1"),
    ] {
        let refused = from_overrides(&[&own[..], &[more]].concat()).unwrap_err();
        assert!(refused.contains(expected), "{refused}");
    }
    assert!(from_overrides(&own[1..]).unwrap_err().contains("listeners"), "a broker does not open it");
}

#[test]
fn a_list_of_voters_gives_a_node_its_listener_and_safe_defaults() {
    let voters = ["node.id=2", "controller.quorum.voters=1@a:9093,2@b:9094,3@c:9093"];
    let config = from_overrides(&voters).unwrap();
    let listeners: Vec<_> = config.listeners.iter().map(|one| format!("{}://{}", one.name, one.bind)).collect();
    assert_eq!(listeners, ["PLAINTEXT://127.0.0.1:9092", "CONTROLLER://b:9094"]);
    assert_eq!((config.topics.replication_factor, config.log.insync_replicas_min), (3, 2));
    assert!(config.warnings.iter().any(|warning| warning.message.contains("could control the cluster")));
    let config = from_overrides(&[&voters[..], &["default.replication.factor=1"]].concat()).unwrap();
    assert_eq!(config.topics.replication_factor, 1);
    let config = from_overrides(&[&voters[..], &["process.roles=controller"]].concat()).unwrap();
    assert_eq!((config.listeners.len(), config.cluster), (1, None));
    let refused = from_overrides(&["process.roles=broker,controller", "controller.quorum.bootstrap.servers=a:1,b:1"]);
    assert!(refused.unwrap_err().contains("needs a listener"));
}

#[test]
fn scram_between_controllers_causes_a_warning() {
    let warns = |voters: &str| {
        let config = from_overrides(&[
            voters,
            "process.roles=controller",
            "controller.listener.names=C",
            "listeners=C://a:1",
            "listener.security.protocol.map=C:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "sasl.mechanism.controller.protocol=SCRAM-SHA-256",
            "listener.name.c.scram-sha-256.sasl.jaas.config=a.ScramLoginModule required username=a password=b;",
        ]);
        config.unwrap().warnings.iter().any(|warning| warning.message.contains("cannot form a quorum with SCRAM"))
    };
    assert!(warns("controller.quorum.voters=1@a:1,2@b:1,3@c:1"));
    assert!(!warns("controller.quorum.voters=1@a:1"));
}

#[test]
fn the_only_controller_advertises_its_address_among_the_voters() {
    for (roles, for_clients) in [("controller", ""), ("broker,controller", "PLAINTEXT://:9092,")] {
        for host in ["", "0.0.0.0"] {
            let roles = format!("process.roles={roles}");
            let listeners = format!("listeners={for_clients}CONTROL://{host}:9093");
            let lines =
                [&roles, &listeners, "controller.listener.names=CONTROL", "controller.quorum.voters=1@kafka:19093"];
            let config = from_overrides(&lines).unwrap();
            assert_eq!(config.listeners.last().unwrap().advertised_address(9093, "here").to_string(), "kafka:19093");
            assert_eq!(config.warnings, []);
        }
    }
}
