//! A configuration that does not do what it says causes a warning.

use crate::support::broker::{Broker, program};
use crate::support::programs::advice::command_in;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;
use rustix::process::Signal;
use std::fs;

/// Replaces the broker's file, and returns the log of the reload.
fn reload(broker: &Broker, text: &str) -> String {
    let before = broker.log().len();
    fs::write(broker.directory().join("klamm.toml"), text).unwrap();
    broker.signal(Signal::HUP);
    wait_until("the broker has reloaded", || broker.log()[before..].contains("configuration reloaded"));
    broker.log()[before..].to_owned()
}

#[test]
fn the_check_opens_the_files_that_the_configuration_names() {
    let shell = Shell::new("");
    let text = "[[listener]]\nname = 'SSL'\nbind = '127.0.0.1:0'\n[security]\nfirst_users = 'users'\n\
                [kafka]\nssl.keystore.location = 'node.pem'";
    shell.write("klamm.toml", text);
    let check = || shell.output("klamm config check klamm.toml 2>&1");
    let warnings = check();
    assert!(warnings.contains("klamm.toml:7:25: ssl.keystore.location: could not read node.pem"), "{warnings}");
    assert!(warnings.contains("security.first_users: could not read users"), "{warnings}");
    shell.write("users", "");
    shell.write("node.pem", "no certificate");
    let warnings = check();
    assert!(warnings.starts_with("warning: listener SSL: ") && !warnings.contains("users"), "{warnings}");
}

#[test]
fn a_topic_that_differs_from_the_file_causes_a_warning_whose_command_ends_it() {
    let mut first = Broker::start_by_file(tempfile::tempdir().unwrap(), "[topic.audit]\nretention.ms = '7d'");
    first.stop();
    let edited = "[topic.audit]\npartitions = 3\nreplication = 1\nretention.ms = '365d'\ncleanup.policy = 'delete'";
    let broker = Broker::start_by_file(first.into_directory(), edited);
    let log = broker.log();
    let warnings = Vec::from_iter(log.lines().filter(|line| line.contains("WARN") && line.contains("audit")));
    assert_eq!(warnings.len(), 2, "{log}");
    assert!(warnings[1].contains("retention.ms is 604800000, but the configuration has 31536000000"), "{log}");
    assert!(reload(&broker, edited).contains("topic differs"));
    let shell = Shell::new(broker.address());
    warnings.iter().for_each(|warning| drop(shell.output(command_in(warning).unwrap())));
    assert!(!reload(&broker, edited).contains("WARN"));
}

#[test]
fn a_reload_names_the_keys_that_need_a_restart_and_those_that_are_hidden() {
    let broker = Broker::start_by_file(tempfile::tempdir().unwrap(), "");
    let shell = Shell::new(broker.address());
    shell.output("klamm config set broker '' log.retention.ms=1d log.segment.bytes=1GiB");
    let log = reload(&broker, "[storage]\nsync = 'background'\n[topics]\nretention = '2d'\nsegment = '1GiB'");
    let has = |message: &str, settings: &str| {
        log.lines().any(|line| line.contains(message) && line.ends_with(&format!("settings=\"{settings}\"")))
    };
    assert!(has("need a restart", "storage.sync") && has("at run time hide", "log.retention.ms"), "{log}");
}

#[test]
fn a_listener_that_is_open_despite_its_name_causes_a_warning_and_an_honest_ready_line() {
    let directory = tempfile::tempdir().unwrap();
    let mut command = program();
    command.args([
        "serve",
        "--admin-listen",
        "",
        "--listen",
        "SASL-SSL://127.0.0.1:0",
        "--listen",
        "INSIDE://127.0.0.1:0",
        "--override",
        "listener.security.protocol.map=SASL-SSL:PLAINTEXT,INSIDE:PLAINTEXT",
    ]);
    command.arg("--data-dir").arg(directory.path().join("data"));
    let (broker, ready) = Broker::start_by(directory, command);
    assert!(ready.contains(", SASL-SSL is PLAINTEXT, data in") && !ready.contains("INSIDE is"), "{ready}");
    assert!(broker.log().contains("listener SASL-SSL has no encryption and no login"), "{}", broker.log());
}

#[test]
fn a_tilde_is_the_home_directory_unless_the_literal_path_exists() {
    let shell = Shell::new("");
    shell.write("klamm.toml", "[node]\ndata_dir = '~/data'\n[security]\nfirst_users = '~/users'");
    let run = |command: &str| shell.output(&format!("HOME=/nowhere klamm {command} klamm.toml 2>&1"));
    assert_eq!(run("serve --print-directories --config"), "data /nowhere/data\n");
    assert!(run("config check").contains("could not read /nowhere/users"));
    shell.output("mkdir -p './~/data'");
    assert_eq!(run("serve --print-directories --config"), "data ~/data\n");
    assert!(run("config check").contains("/~/data exists, so it stays in use"));
}

#[test]
fn durations_have_units_in_every_source_and_a_short_retention_causes_no_warning() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("server.properties");
    fs::write(&file, "log.retention.ms=1h\noffsets.retention.minutes=2d").unwrap();
    let mut command = crate::support::broker::command(&directory.path().join("data"), &[]);
    command.arg("--config").arg(file).env("KAFKA_LOG_CLEANER_BACKOFF_MS", "3s");
    let (broker, _) = Broker::start_by(directory, command);
    let shell = Shell::new(broker.address());
    let shown = shell.output("klamm config show broker 1 -o json");
    assert!(["\"3600000\"", "\"2880\"", "\"3000\""].iter().all(|value| shown.contains(value)), "{shown}");
    assert!(!broker.log().contains("log.roll.ms"), "{}", broker.log());
    shell.write("klamm.toml", "[kafka]\nlog.retention.ms = '7d'\n[topics]\nretention = '168h'");
    assert_eq!(shell.output("klamm config check klamm.toml 2>&1"), "klamm.toml is taken\n");
}

#[test]
fn settings_for_a_cluster_with_zookeeper_are_refused_unless_they_name_controllers() {
    let shell = Shell::new("");
    let controllers = "node.id=1\nprocess.roles=broker\ncontroller.quorum.voters=2@localhost:1\n";
    for name in [
        "default.replication.factor",
        "min.insync.replicas",
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
        "share.coordinator.state.topic.replication.factor",
        "share.coordinator.state.topic.min.isr",
    ] {
        shell.write("server.properties", format!("zookeeper.connect=localhost:1\n{name}=2\n"));
        for command in ["config check", "config import", "serve --listen 127.0.0.1:0 --config"] {
            let line = format!("klamm {command} server.properties");
            shell.fails(&line, 2, &format!("zookeeper.connect: {name}=2 needs several brokers"));
        }
    }
    for text in [
        "zookeeper.connect=localhost:1\nbroker.id=2\nmin.insync.replicas=1".into(),
        "zookeeper.connect=\nmin.insync.replicas=2".into(),
        format!("zookeeper.connect=localhost:1\nmin.insync.replicas=2\n{controllers}"),
    ] {
        shell.write("server.properties", text);
        shell.output("klamm config check server.properties; klamm config import server.properties");
    }
}

#[test]
fn a_minimum_isr_that_is_set_at_run_time_does_not_stop_an_old_single_broker() {
    let settings = ["zookeeper.connect=localhost:1"];
    let mut broker = Broker::start_ours(&settings);
    Shell::new(broker.address()).output("klamm config set broker '' min.insync.replicas=2");
    broker.kill_and_restart(&settings);
    let shown = Shell::new(broker.address()).output("klamm config show broker 1 | grep min.insync.replicas");
    assert!(shown.contains('2'), "{shown}");
}

#[test]
fn the_import_converts_what_the_check_accepts() {
    let shell = Shell::new("");
    for (name, text, line) in [
        ("units.properties", "log.retention.ms=7d\nsocket.send.buffer.bytes=1MiB", "\"log.retention.ms\" = \"7d\""),
        (
            "twice.properties",
            "listener.name.A.ssl.client.auth=none\nlistener.name.a.ssl.client.auth=required",
            "\n\"listener.name.a.ssl.client.auth\" = \"required\"",
        ),
        ("sections.properties", "[node]\nid = 7", "[node]\nid = 7"),
        ("dotted.toml", "topics.partitions = 3", "topics.partitions = 3"),
    ] {
        shell.write(name, text);
        let imported = shell.output(&format!(
            "klamm config check {name} >&2; klamm config import {name} --output {name}.new; mv {name}.new new.toml
            klamm config check new.toml >&2; cat new.toml"
        ));
        assert!(imported.contains(line) && !imported.contains("Left out"), "{imported}");
    }
}
