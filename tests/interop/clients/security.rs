//! Real clients that authenticate: with each SASL mechanism over TLS, with certificates, and with invalid credentials.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::{CONFIG_COMMAND, TOPIC_COMMAND, new_topic};
use crate::external::go;
use crate::external::java::Tools;
use crate::external::python::program_in;
use crate::external::require;
use crate::support::broker::Broker;
use crate::support::process::{Finished, run};
use crate::support::secured::{NOTHING_MORE, Secured};

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(120);

/// Passes the addresses of the listeners and the paths of the certificates to a program.
fn with_environment<'a>(command: &'a mut Command, secured: &Secured) -> &'a mut Command {
    for listener in ["SASL_SSL", "SASL_PLAINTEXT", "PLAINTEXT", "SSL"] {
        command.env(format!("KLAMM_TEST_{listener}"), secured.broker.address_of(listener));
    }
    command.env("KLAMM_TEST_FOLDER", secured.folder())
}

fn run_python(environment: &str, program: &str) {
    let mut command = program_in(environment, program);
    let secured = Secured::start(NOTHING_MORE);
    let finished = run(with_environment(&mut command, &secured).arg(secured.broker.address()), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success(&format!("{program} with {environment}")));
    expect_users_in_log(&secured.broker, &["alice", "carol"]);
}

/// Expects that the log has a topic created by each user, and no passwords.
fn expect_users_in_log(broker: &Broker, users: &[&str]) {
    let log = broker.log();
    for user in users {
        let has = |line: &str| line.contains("client created topic") && line.contains(&format!("user=\"{user}\""));
        assert!(log.lines().any(has), "{user} created no topic:\n{log}");
    }
    assert!(!log.contains("-secret"), "the log has a password:\n{log}");
}

#[test]
fn kafka_python_2_0_2_logs_in() {
    run_python("kafka-python-2.0.2", "kafka_python_security");
}

#[test]
fn kafka_python_2_3_logs_in() {
    run_python("kafka-python-2.3.3", "kafka_python_security");
}

#[test]
fn kafka_python_3_logs_in() {
    run_python("kafka-python-3", "kafka_python_security");
}

#[test]
fn confluent_kafka_logs_in() {
    run_python("confluent-kafka", "confluent_kafka_security");
}

#[test]
fn franz_go_logs_in() {
    let program = go::program();
    let secured = Secured::start(NOTHING_MORE);
    let mut command = Command::new(program);
    let finished = run(with_environment(&mut command, &secured).arg("unused").arg("logins"), b"", PROGRAM_TIMEOUT);
    println!("{}", finished.expect_success("franz-go"));
    expect_users_in_log(&secured.broker, &["alice", "carol", "dora", "DUKE"]);
}

#[test]
fn kcat_logs_in() {
    require("kcat", "kcat");
    let secured = Secured::start(NOTHING_MORE);
    let authority = format!("ssl.ca.location={}", secured.file("authority.pem").display());
    let kcat = |listener: &str, settings: &[&str], arguments: &[&str], input: &str| -> Finished {
        let mut command = Command::new("kcat");
        command.args(["-b", &secured.broker.address_of(listener), "-X", &format!("security.protocol={listener}")]);
        command.args(["-X", &authority, "-m", "5"]).args(settings.iter().flat_map(|one| ["-X", one])).args(arguments);
        run(&mut command, input.as_bytes(), Duration::from_secs(30))
    };
    let user = ["sasl.mechanisms=SCRAM-SHA-512", "sasl.username=alice", "sasl.password=alice-secret"];
    let topic = new_topic();
    kcat("SASL_SSL", &user, &["-P", "-t", &topic, "-p", "0"], "one\ntwo\n").expect_success("kcat -P");
    let read = ["-C", "-t", &topic, "-p", "0", "-o", "beginning", "-e", "-q"];
    assert_eq!(kcat("SASL_SSL", &user, &read, "").expect_success("kcat -C"), "one\ntwo\n");
    let certificate = format!("ssl.certificate.location={}", secured.file("client.pem").display());
    let key = format!("ssl.key.location={}", secured.file("client.pem").display());
    assert_eq!(kcat("SSL", &[&certificate, &key], &read, "").expect_success("kcat -C"), "one\ntwo\n");

    let wrong = ["sasl.mechanisms=SCRAM-SHA-512", "sasl.username=alice", "sasl.password=x"];
    let errors = kcat("SASL_SSL", &wrong, &["-L"], "").errors;
    assert!(errors.contains("invalid credentials with SASL mechanism SCRAM-SHA-512"), "{errors}");
    let errors = kcat("SSL", &[], &["-L"], "").errors;
    assert!(errors.contains("certificate required"), "{errors}");
    for (name, alert, reason) in [
        ("foreign.pem", "unknown ca", "an authority that is not in the broker's trust store"),
        ("expired.pem", "certificate expired", "client's certificate has expired"),
    ] {
        let file = secured.file(name).display().to_string();
        let shown = [format!("ssl.certificate.location={file}"), format!("ssl.key.location={file}")];
        let errors = kcat("SSL", &[&shown[0], &shown[1]], &["-L"], "").errors;
        assert!(errors.contains(alert), "{name}: {errors}");
        assert!(secured.broker.log().contains(reason), "{name}: {}", secured.broker.log());
    }
}

/// Writes a file for `--command-config` of Kafka's tools.
fn properties(folder: &Path, name: &str, lines: &[&str]) -> String {
    let authority = format!("ssl.truststore.type=PEM\nssl.truststore.location={}/authority.pem", folder.display());
    let file = folder.join(name);
    std::fs::write(&file, format!("{authority}\n{}\n", lines.join("\n"))).expect("the file can be written");
    file.display().to_string()
}

#[test]
fn apache_kafkas_tools_authenticate_and_change_passwords() {
    let tools = Tools::gather();
    let secured = Secured::start(NOTHING_MORE);
    let (folder, machine) = (secured.folder(), tools.machine());
    let scram = |user: &str, password: &str, mechanism: &str| {
        let login = format!(
            "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{user}\" \
             password=\"{password}\";"
        );
        let mechanism = format!("sasl.mechanism={mechanism}");
        properties(folder, &format!("{user}-{password}"), &["security.protocol=SASL_SSL", &mechanism, &login])
    };
    let at = |listener: &str, config: &str, class: &str, arguments: &[&str]| {
        let address = secured.broker.address_of(listener);
        machine
            .run_as_given(class, &[&["--bootstrap-server", &address, "--command-config", config], arguments].concat())
    };
    let alice = scram("alice", "alice-secret", "SCRAM-SHA-256");
    let set = ["--alter", "--entity-type", "users", "--entity-name", "bob"];
    for password in ["SCRAM-SHA-256=[iterations=8192,password=bob-secret]", "SCRAM-SHA-512=[password=bob-secret]"] {
        let arguments = [&set[..], &["--add-config", password]].concat();
        at("SASL_SSL", &alice, CONFIG_COMMAND, &arguments).expect_success("kafka-configs --alter");
    }
    let described =
        at("SASL_SSL", &alice, CONFIG_COMMAND, &["--describe", "--entity-type", "users", "--entity-name", "bob"]);
    let described = described.expect_success("kafka-configs --describe");
    assert!(described.contains("SCRAM-SHA-256=iterations=8192"), "{described}");
    let (bob, topic) = (scram("bob", "bob-secret", "SCRAM-SHA-512"), new_topic());
    at("SASL_SSL", &bob, TOPIC_COMMAND, &["--create", "--topic", &topic]).expect_success("kafka-topics --create");
    expect_users_in_log(&secured.broker, &["bob"]);
    let removed = [&set[..], &["--delete-config", "SCRAM-SHA-512"]].concat();
    at("SASL_SSL", &alice, CONFIG_COMMAND, &removed).expect_success("kafka-configs --delete-config");
    let refused = at("SASL_SSL", &bob, TOPIC_COMMAND, &["--list"]);
    let errors = refused.output + &refused.errors;
    assert!(errors.contains("invalid credentials with SASL mechanism SCRAM-SHA-512"), "{errors}");

    let certificate = |name: &str| {
        let key_store = format!("ssl.keystore.location={}", folder.join(name).display());
        properties(
            folder,
            &format!("{name}.properties"),
            &["security.protocol=SSL", "ssl.keystore.type=PEM", &key_store],
        )
    };
    at("SSL", &certificate("client.pem"), TOPIC_COMMAND, &["--create", "--topic", &new_topic()]).expect_success("mTLS");
    expect_users_in_log(&secured.broker, &["DUKE"]);
}
