//! The container image, started in the way that Testcontainers does, with kcat as its client.
//!
//! * The ports are free ones of this machine.
//! * The start scripts are those of the Testcontainers modules: `KafkaContainer` for Java, Node and Python, `kafka.go`, and
//!   `kafka/apache.rs`.

use crate::clients::kcat::kcat;
use crate::clients::new_topic;
use crate::support::broker::Broker;
use crate::support::certificates::Authority;
use crate::support::programs::image::{command, image, within, write_script};
use rustix::process::{Pid, Signal, kill_process_group};
use std::os::unix::process::CommandExt;
use std::path::Path;

/// The variables that all modules set.
const SETTINGS: &[(&str, &str)] = &[
    ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0,BROKER://127.0.0.1:0"),
    ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
    ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
    ("KAFKA_BROKER_ID", "1"),
    ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
    ("KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "1"),
    ("KAFKA_LOG_FLUSH_INTERVAL_MESSAGES", "9223372036854775807"),
    ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
];

/// Additional and changed variables of modules that start Kafka without ZooKeeper.
const KRAFT_SETTINGS: &[(&str, &str)] = &[
    ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
    ("KAFKA_NODE_ID", "1"),
    ("KAFKA_PROCESS_ROLES", "broker,controller"),
    ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0,BROKER://127.0.0.1:0,CONTROLLER://127.0.0.1:0"),
    ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9094"),
];

/// The change that several modules make to Confluent's scripts, each with another cluster id.
const CONFLUENT_CHANGE: &str = "sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure\n\
    echo 'kafka-storage format --ignore-formatted -t \"$(kafka-storage random-uuid)\" -c /etc/kafka/kafka.properties' \
    >> /etc/confluent/docker/configure\n";

/// A broker and the shells that started it, which end together.
struct Container(Broker);

impl Drop for Container {
    fn drop(&mut self) {
        let group = i32::try_from(self.0.process_id()).ok().and_then(Pid::from_raw).unwrap();
        let _ = kill_process_group(group, Signal::KILL);
    }
}

/// Starts the image as a module does: the command waits for a script, which the module writes. Then produces and consumes.
fn check_image(settings: &[&[(&str, &str)]], path: &str, script: &str, shell: &[&str], awaited: &str) -> Container {
    let root = image();
    write_script(&within(root.path(), path), &within(root.path(), script));
    let waiting = format!("while [ ! -f {path} ]; do sleep 0.1; done; {} {path}", shell[1..].join(" "));
    let mut command = command(root.path(), &[shell[0], "-c", &waiting]);
    command.envs(settings.concat()).current_dir(root.path()).process_group(0);
    let (broker, ready) = Broker::start_by(root, command);
    let container = Container(broker);
    assert!(ready.contains(awaited), "{ready}");
    let topic = new_topic();
    kcat(&container.0, &["-P", "-t", &topic], "one\ntwo\n");
    assert_eq!(kcat(&container.0, &["-C", "-t", &topic, "-e", "-q"], ""), "one\ntwo\n");
    container
}

#[test]
fn testcontainers_for_java_start_the_image() {
    let script = "#!/bin/bash\n\
        export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:0,BROKER://here:9093\n\
        /etc/kafka/docker/run \n";
    let awaited = "Transitioning from RECOVERY to RUNNING";
    check_image(&[SETTINGS, KRAFT_SETTINGS], "/tmp/testcontainers_start.sh", script, &["sh"], awaited);
}

/// The Java module for Confluent's image writes the same, without the change for older versions.
#[test]
fn testcontainers_for_node_start_the_image() {
    let script = format!(
        "#!/bin/bash\n\
        export KAFKA_ADVERTISED_LISTENERS=BROKER://here:9092,PLAINTEXT://localhost:0\n\
        {CONFLUENT_CHANGE}\
        /etc/confluent/docker/run \n"
    );
    check_image(&[SETTINGS, KRAFT_SETTINGS], "/tmp/testcontainers_start.sh", &script, &["sh"], " ready in ");
}

#[test]
fn testcontainers_for_node_create_their_user() {
    let script = "#!/bin/bash\n\
        PATH=$PATH:/opt/kafka/bin\n\
        echo 'kafka-storage format --ignore-formatted -t $CLUSTER_ID -c /etc/kafka/kafka.properties \
        --add-scram \"SCRAM-SHA-512=[name=ada,password=secret]\"' >> /etc/confluent/docker/configure\n\
        /etc/confluent/docker/run \n";
    let container =
        check_image(&[SETTINGS, KRAFT_SETTINGS], "/tmp/testcontainers_start.sh", script, &["sh"], " ready in ");
    let users = crate::support::broker::program().args(["user", "list", "-b", container.0.address()]).output().unwrap();
    assert!(String::from_utf8_lossy(&users.stdout).contains("ada"), "{users:?}");
}

#[test]
fn testcontainers_for_go_start_the_image() {
    let script = format!(
        "#!/bin/bash\n\
        source /etc/confluent/docker/bash-config\n\
        export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:0,BROKER://here:9092\n\
        echo Starting Kafka KRaft mode\n\
        {CONFLUENT_CHANGE}\
        echo '' > /etc/confluent/docker/ensure\n\
        /etc/confluent/docker/configure\n\
        /etc/confluent/docker/launch"
    );
    let awaited = "Transitioning from RECOVERY to RUNNING";
    check_image(&[SETTINGS, KRAFT_SETTINGS], "/usr/sbin/testcontainers_start.sh", &script, &["sh", "bash"], awaited);
}

#[test]
fn testcontainers_for_python_start_the_image_with_and_without_zookeeper() {
    let zookeeper = "echo 'clientPort=2181' > zookeeper.properties\n\
        zookeeper-server-start zookeeper.properties &\n\
        export KAFKA_ZOOKEEPER_CONNECT='localhost:2181'\n";
    let check_image = |settings: &[&[_]], first: &str, awaited| {
        let script = format!(
            "#!/bin/bash\n\
            {first}\
            export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:0,BROKER://$(hostname -i | cut -d' ' -f1):9092\n\
            . /etc/confluent/docker/bash-config\n\
            /etc/confluent/docker/configure\n\
            /etc/confluent/docker/launch"
        );
        check_image(settings, "/tc-start.sh", &script, &["sh", "sh"], awaited);
    };
    check_image(&[SETTINGS, KRAFT_SETTINGS], CONFLUENT_CHANGE, "Kafka Server started");
    check_image(&[SETTINGS], zookeeper, "[KafkaServer id=1] started");
}

#[test]
fn testcontainers_for_rust_start_the_image() {
    let script = "#!/usr/bin/env bash\n\
        export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:0,BROKER://localhost:9093\n\
        /etc/kafka/docker/run \n";
    let path = "/opt/kafka/testcontainers_start.sh";
    check_image(&[SETTINGS, KRAFT_SETTINGS], path, script, &["bash"], "Kafka Server started");
}

/// Uses `KAFKA_SSL_*_FILENAME` and `_CREDENTIALS` as documented for Apache Kafka's image.
#[test]
fn a_container_reads_keys_and_passwords_from_the_secrets_directory() {
    let root = image();
    let secrets = within(root.path(), "/etc/kafka/secrets");
    std::fs::create_dir_all(&secrets).unwrap();
    let authority = Authority::new("an authority");
    authority.sign_broker(&Path::new(&secrets).join("broker.pem"), 1);
    std::fs::write(Path::new(&secrets).join("password"), "not asked for\n").unwrap();
    let trusted = root.path().join("ca.pem");
    std::fs::write(&trusted, authority.pem()).unwrap();
    let mut command = command(root.path(), &["/etc/kafka/docker/run"]);
    command.process_group(0).envs([
        ("KAFKA_LISTENERS", "SSL://127.0.0.1:0"),
        ("KAFKA_SSL_KEYSTORE_FILENAME", "broker.pem"),
        ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "password"),
        ("KAFKA_SSL_KEYSTORE_TYPE", "PEM"),
        ("KAFKA_SSL_KEY_CREDENTIALS", "password"),
    ]);
    let container = Container(Broker::start_by(root, command).0);
    let tls = ["-X", "security.protocol=SSL", "-X", &format!("ssl.ca.location={}", trusted.display())];
    let topic = new_topic();
    kcat(&container.0, &[&["-P", "-t", &topic][..], &tls].concat(), "one\n");
    assert_eq!(kcat(&container.0, &[&["-C", "-t", &topic, "-e", "-q"][..], &tls].concat(), ""), "one\n");
}
