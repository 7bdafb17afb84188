//! The container image, tested without a container: the tests run the steps of the Dockerfile in a directory, and start the
//! result in the way that Testcontainers does.
//!
//! * Paths of the image become paths below the directory, also in scripts. The ports are free ones of this machine.
//! * The start scripts are those of the Testcontainers modules: `KafkaContainer` for Java, Node and Python, `kafka.go`, and
//!   `kafka/apache.rs`.

use crate::clients::kcat::kcat;
use crate::clients::new_topic;
use crate::support::broker::Broker;
use crate::support::certificates::Authority;
use regex::Regex;
use rustix::process::{Pid, Signal, kill_process_group};
use std::fs::{Permissions, set_permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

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

/// Moves the image's paths in a text to the directory `root`.
fn within(root: &Path, text: &str) -> String {
    let paths =
        Regex::new(r"/(bitnami|etc|mnt|opt|proc|tmp|usr/sbin|var|__cacert_entrypoint\.sh|tc-start\.sh)\b").unwrap();
    paths.replace_all(text, format!("{}/$1", root.display())).into_owned()
}

/// Creates a directory with the image for tests, except for the user and the program.
fn image() -> TempDir {
    image_of(&["production", "test"])
}

fn image_of(stages: &[&str]) -> TempDir {
    let source = Path::new(env!("CARGO_MANIFEST_DIR"));
    let dockerfile = std::fs::read_to_string(source.join("config/docker/Dockerfile")).unwrap().replace("\\\n", " ");
    let root = tempfile::tempdir().unwrap();
    for folder in ["tmp", "usr/sbin"] {
        std::fs::create_dir_all(root.path().join(folder)).unwrap();
    }
    let stage = |name| dockerfile.split_once(&format!(" AS {name}\n")).unwrap().1.split("\nFROM ").next().unwrap();
    for step in stages.iter().flat_map(|name| stage(name).lines()) {
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["COPY", from, to] => {
                let to = within(root.path(), to);
                std::fs::create_dir_all(Path::new(&to).parent().unwrap()).unwrap();
                write_script(&to, &within(root.path(), &std::fs::read_to_string(source.join(from)).unwrap()));
            }
            ["RUN", ..] => {
                let script = format!("useradd() {{ :; }}; chown() {{ :; }}; {}", within(root.path(), &step[4..]));
                assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success(), "{script}");
            }
            _ => {}
        }
    }
    root
}

fn write_script(path: &str, text: &str) {
    std::fs::write(path, text).unwrap();
    set_permissions(path, Permissions::from_mode(0o755)).unwrap();
}

/// Returns a command that uses the image's paths, and finds `klamm` in its `PATH`.
fn command(root: &Path, words: &[&str]) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_klamm")).parent().unwrap().display();
    let mut command = Command::new(within(root, words[0]));
    command.args(words[1..].iter().map(|word| within(root, word)));
    command.env("PATH", format!("{program}:{}", std::env::var("PATH").unwrap()));
    command
}

/// A broker and the shells that started it, which end together.
struct Container(Broker);

impl Drop for Container {
    fn drop(&mut self) {
        let group = i32::try_from(self.0.process_id()).ok().and_then(Pid::from_raw).unwrap();
        let _ = kill_process_group(group, Signal::KILL);
    }
}

/// Starts the image as a module does: the command waits for a script, which the module writes. Then produces and consumes.
fn check_image(settings: &[&[(&str, &str)]], path: &str, script: &str, shell: &[&str], awaited: &str) {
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

#[test]
fn a_container_stops_cleanly_on_a_signal() {
    let root = image();
    let mut command = command(root.path(), &["/__cacert_entrypoint.sh", "/etc/kafka/docker/run"]);
    command.env("KAFKA_CFG_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    let (mut broker, _) = Broker::start_by(root, command);
    assert!(broker.stop().0.success());
}

#[test]
fn the_image_for_production_starts_without_the_rights_that_testcontainers_need() {
    let root = image_of(&["production"]);
    let is_open = |root: &TempDir| root.path().join("usr/sbin").metadata().unwrap().permissions().mode() & 0o002 != 0;
    assert!(is_open(&image()) && !is_open(&root));
    let mut command = command(root.path(), &["/etc/kafka/docker/run"]);
    command.env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    assert!(Broker::start_by(root, command).0.stop().0.success());
}

#[test]
fn a_container_with_an_invalid_variable_exits_before_it_is_ready() {
    let root = image();
    let output =
        command(root.path(), &["/etc/kafka/docker/run"]).env("KAFKA_CFG_NUM_PARTITIONS", "0").output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(errors.starts_with("klamm: KAFKA_NUM_PARTITIONS=0: Invalid value 0"), "{errors}");
    assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0));
}

/// A script replaces `klamm`, and prints its arguments and variables.
#[test]
fn a_container_listens_on_the_advertised_ports_unless_it_has_a_mounted_configuration() {
    let root = image();
    let program = root.path().join("klamm");
    write_script(program.to_str().unwrap(), "#!/bin/sh\necho \"$* $KAFKA_LISTENERS $KAFKA_ADVERTISED_LISTENERS\"");
    let path = format!("{}:{}", root.path().display(), std::env::var("PATH").unwrap());
    let run_with = |advertised: &str| {
        let mut run = command(root.path(), &["/etc/kafka/docker/run"]);
        run.env("PATH", &path).env("KAFKA_ADVERTISED_LISTENERS", advertised);
        String::from_utf8(run.output().unwrap().stdout).unwrap()
    };
    assert_eq!(run_with(""), "serve PLAINTEXT://0.0.0.0:9092 PLAINTEXT://localhost:9092\n");
    assert_eq!(run_with("A://[::1]:1,B://kafka:2"), "serve A://0.0.0.0:1,B://0.0.0.0:2 A://[::1]:1,B://kafka:2\n");
    let file = within(root.path(), "/mnt/shared/config/server.properties");
    std::fs::create_dir_all(Path::new(&file).parent().unwrap()).unwrap();
    std::fs::write(&file, "").unwrap();
    assert_eq!(run_with("A://a:1"), format!("serve --config {file}  A://a:1\n"));
}

/// Runs a script of the image with these mount points, and a stand-in for `klamm` that prints its arguments and its data directory. Returns
/// that line and the warnings, with the image's paths.
fn run_with_mounts(root: &Path, words: &[&str], mounts: &[&str], variables: &[(&str, &str)]) -> (String, String) {
    write_script(root.join("klamm").to_str().unwrap(), "#!/bin/sh\necho \"$* $KAFKA_LOG_DIRS\"");
    let points = std::iter::once("/".to_owned()).chain(mounts.iter().map(|point| within(root, point)));
    let table: String = points.map(|point| format!("1 1 8:1 / {point} rw - ext4 none rw\n")).collect();
    std::fs::create_dir_all(root.join("proc/self")).unwrap();
    std::fs::write(root.join("proc/self/mountinfo"), table).unwrap();
    let mut run = command(root, words);
    run.env("PATH", format!("{}:{}", root.display(), std::env::var("PATH").unwrap()));
    let output = run.envs(variables.iter().map(|(name, value)| (name, within(root, value)))).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap().trim().replace(root.to_str().unwrap(), "");
    (text(output.stdout), text(output.stderr))
}

#[test]
fn a_container_stores_its_data_in_the_mounted_volume_or_warns() {
    const OWN: &str = "/var/lib/kafka/data";
    let root = image_of(&["production"]);
    let run = |mounts: &[&str], variables: &[(&str, &str)]| {
        let (output, warnings) =
            run_with_mounts(root.path(), &["/etc/kafka/docker/run"], &[&[OWN], mounts].concat(), variables);
        (output.replace("serve ", ""), warnings)
    };
    for (mount, data) in [
        ("/bitnami/kafka", "/bitnami/kafka/data"),
        ("/bitnami", "/bitnami/kafka/data"),
        ("/tmp/kafka-logs", "/tmp/kafka-logs"),
        ("/bitnami/kafka/config", OWN),
        ("/tmp", OWN),
    ] {
        assert_eq!(run(&[mount], &[]), (data.into(), String::new()), "{mount}");
    }
    for variable in ["KAFKA_CFG_LOG_DIRS", "KAFKA_METADATA_LOG_DIR"] {
        let (_, warnings) = run(&[], &[(variable, "/tmp/kraft-combined-logs")]);
        assert!(warnings.contains("/tmp/kraft-combined-logs is not in a volume"), "{warnings}");
    }
    std::fs::write(within(root.path(), "/var/lib/kafka/data/meta.properties"), "").unwrap();
    let (data, warnings) = run(&["/bitnami/kafka"], &[]);
    assert_eq!(data, OWN, "existing data wins");
    assert!(warnings.contains("the volume at /bitnami/kafka DOES NOT GET THE DATA"), "{warnings}");
}

#[test]
fn kafkas_scripts_format_and_start_a_container_with_the_same_settings() {
    let root = image_of(&["production"]);
    let run = |words: &[&str]| run_with_mounts(root.path(), words, &["/bitnami/kafka"], &[]).0;
    let (storage, start) = ("/opt/kafka/bin/kafka-storage.sh", "/opt/kafka/bin/kafka-server-start.sh");
    assert_eq!(run(&[storage, "random-uuid"]).len(), 22);
    let generated = "/opt/kafka/config/server.properties";
    assert_eq!(run(&[storage, "format", "-c", generated, "-s"]), "format -s /bitnami/kafka/data");
    assert_eq!(run(&[start, generated, "--override", "a=b"]), "serve --override a=b /bitnami/kafka/data");
    std::fs::write(within(root.path(), "/etc/own.properties"), "log.dirs = elsewhere\n").unwrap();
    assert_eq!(run(&[storage, "format", "--config=/etc/own.properties"]), "format --config /etc/own.properties");
    assert_eq!(run(&[start, "/etc/own.properties"]), "serve --config /etc/own.properties");
}
