//! Checks that the tables contain all of Kafka's settings, and how Klamm treats their values.

use super::{AFTER_KAFKA_4_3, environment, from_overrides, notes, warnings};
use crate::sources::import::import_properties;
use crate::*;

const KAFKA_SETTINGS: &str = include_str!("../../../tests/golden/kafka-4.4-settings.tsv");

/// Defaults that differ from Kafka's. `docs/reference/configuration.md` has the reasons.
const OTHER_DEFAULTS: &[&str] = &[
    "broker.id",
    "controller.listener.names",
    "group.streams.initial.rebalance.delay.ms",
    "listeners",
    "log.dir",
    "node.id",
    "process.roles",
    "queued.max.request.bytes",
    "sasl.server.max.receive.size",
];

/// Validators that differ from `ConfigDef`, because Kafka checks part of the values elsewhere.
const OTHER_CHECKS: &[&str] = &[
    "broker.id",
    "default.replication.factor",
    "log.retention.hours",
    "log.retention.minutes",
    "log.retention.ms",
    "log.roll.jitter.ms",
    "log.roll.ms",
];

fn in_environment(variables: &[(&str, &str)], flags: &Flags) -> Result<BrokerConfig, String> {
    BrokerConfig::load_in(&environment(variables), None, flags).map_err(|error| error.to_string())
}

fn known(kind: &str) -> &'static [Setting] {
    if kind == "broker" { broker_settings() } else { &TOPIC_SETTINGS }
}

#[test]
fn the_tables_contain_all_of_kafkas_settings() {
    let rows = KAFKA_SETTINGS.lines().filter(|line| !line.starts_with('#'));
    for line in rows.clone() {
        let [kind, name, of_type, default, validator, update] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let setting = known(kind).iter().find(|setting| setting.name == name).unwrap_or_else(|| panic!("{line}"));
        assert_eq!(format!("{:?}", setting.kind).to_uppercase(), of_type, "{name}");
        assert_eq!(updated(setting.update), update, "{name}");
        let is_inherited = kind == "topic" && setting.disposition == Disposition::Served;
        if !is_inherited && !OTHER_DEFAULTS.contains(&name) {
            assert_eq!(setting.default.unwrap_or("null"), default, "{name}");
        }
        if !OTHER_CHECKS.contains(&name) {
            assert_eq!(bounds(setting.check), validator_text(validator), "{name}");
        }
    }
    let kafkas: Vec<&str> = rows.filter_map(|line| line.split('\t').nth(1)).collect();
    let ours = broker_settings().iter().filter(|setting| !kafkas.contains(&setting.name));
    for setting in ours {
        let is_removed = setting.documentation.starts_with("Removed in Kafka 4.0")
            || ["allow.everyone.if.no.acl.found", "super.users"].contains(&setting.name);
        let is_newer = AFTER_KAFKA_4_3.contains(&setting.name);
        assert!(
            is_removed || is_newer || setting.visibility == Visibility::Internal,
            "{} is not Kafka's",
            setting.name
        );
    }
}

fn updated(update: Update) -> &'static str {
    match update {
        Update::ReadOnly => "read-only",
        Update::PerBroker => "per-broker",
        Update::ClusterWide => "cluster-wide",
    }
}

/// A check as Kafka prints the validator.
fn bounds(check: Check) -> String {
    match check {
        Check::Any => String::new(),
        Check::AtLeast(least) => format!("[{least},...]"),
        Check::Between(least, most) => format!("[{least},...,{most}]"),
        Check::BetweenOrUnset(least, most) => format!("[{least},...,{most}] or -1"),
        Check::PositiveOrUnlimited => "-1 or [1,...]".into(),
        Check::OneOf(texts) => format!("[{}]", texts.join(", ")),
        Check::OneOfAnyCase(texts) => format!("(case insensitive) [{}]", texts.join(", ")),
        Check::FirstOffset => "[earliest, latest, by_duration:PnDTnHnMn.nS]".into(),
        Check::NotEmpty => "non-empty string".into(),
        Check::ThrottledReplicas => "[partitionId]:[brokerId],[partitionId]:[brokerId],...".into(),
    }
}

/// Kafka's text, without validators that do not matter here: texts that cannot be `null`, lists that can be empty.
fn validator_text(text: &str) -> &str {
    match text {
        "non-null string" | "non-empty list" => "",
        other => other,
    }
}

#[test]
fn kafkas_defaults_are_accepted_without_a_warning() {
    for line in KAFKA_SETTINGS.lines().filter(|line| line.starts_with("broker\t")) {
        let [_, name, _, default, _, _] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        // −1 is "make one up", which a broker with node.id does not.
        if default == "null" || default == "required" || name == "broker.id" {
            continue;
        }
        let config = from_overrides(&[&format!("{name}={default}")]).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(warnings(&config), [] as [&str; 0], "{name}");
    }
}

#[test]
fn harmless_settings_without_effect_cause_a_note() {
    let config = from_overrides(&["num.io.threads=16", "num.network.threads=3"]).unwrap();
    assert_eq!(
        notes(&config),
        ["--override num.io.threads=16: no effect: The number of threads depends on the number of processors."]
    );
    let entries = broker_entries(&config);
    let shown = |name: &str| entries.iter().find(|entry| entry.name == name).and_then(|entry| entry.value.as_deref());
    assert_eq!((shown("num.io.threads"), shown("num.network.threads")), (Some("16"), Some("3")));
    assert_eq!(shown("background.threads"), Some("10"), "the default");
    assert!(from_overrides(&["num.io.threads=0"]).unwrap_err().ends_with("Value must be at least 1"));
}

#[test]
fn fractions_work_with_and_without_quotes() {
    for written in ["0.75", "\"0.75\"", "7.5e-1"] {
        let text =
            format!("[kafka]\nlog.cleaner.io.buffer.load.factor = {written}\nlog.cleaner.min.cleanable.ratio = 0.5");
        let config = BrokerConfig::parse("k", &text, &Flags::default()).unwrap();
        assert_eq!(config.storage.cleaner.unwrap().limits.key_load_percent_max, 75, "{written}");
    }
    let message = BrokerConfig::parse("k", "[kafka]\nnum.partitions = 0.5", &Flags::default()).unwrap_err().to_string();
    assert!(message.ends_with("write a string, a whole number, true or false"), "{message}");
}

#[test]
fn unsupported_settings_of_safety_and_security_are_rejected_with_a_hint() {
    for (asked, advice) in [
        ("authorizer.class.name=com.example.Authorizer", "cannot load the Java class"),
        ("ssl.provider=BC", "cannot load Java classes"),
        ("sasl.kerberos.service.name=kafka", "does not support Kerberos (GSSAPI)"),
        ("remote.log.storage.manager.class.name=a.B", "needs no plug-in"),
        ("alter.log.dirs.replication.quota.window.num=5", "There is only one data directory"),
        ("listener.name.internal.max.connections=5", "for a single listener"),
        ("log.dirs=/a,/b", "several directories"),
        ("process.roles=broker", "needs the addresses of its controllers"),
        ("process.roles=controller", "a controller needs the name of its listener"),
        ("controller.quorum.voters=1@a:1,2@a:1", "its own ID and its own address"),
        ("controller.quorum.voters=a:1", "not of the form ID@HOST:PORT"),
    ] {
        let refused = from_overrides(&[asked]).unwrap_err();
        assert!(refused.starts_with("--override ") && refused.contains(advice), "{refused}");
    }
    assert!(from_overrides(&["ssl.keystore.location="]).is_ok(), "templates can contain lines without a value");
}

#[test]
fn messages_and_responses_hide_secrets() {
    let message = from_overrides(&["delegation.token.secret.key=sesame"]).unwrap_err();
    assert!(message.contains("delegation.token.secret.key") && !message.contains("sesame"), "{message}");
    let message = in_environment(&[("KAFKA_DELEGATION_TOKEN_SECRET_KEY", "sesame")], &Flags::default()).unwrap_err();
    assert!(
        message.starts_with("KAFKA_DELEGATION_TOKEN_SECRET_KEY=[hidden]: ") && !message.contains("sesame"),
        "{message}"
    );
    let config = from_overrides(&["ssl.key.password="]).unwrap();
    let entries = broker_entries(&config);
    let entry = entries.iter().find(|entry| entry.name == "ssl.key.password").unwrap();
    assert!(entry.sensitive && entry.value.is_none() && entry.synonyms.iter().all(|synonym| synonym.value.is_none()));
}

/// The `config/server.properties` that Kafka 4 is shipped with, without its comments.
const SHIPPED: &[&str] = &[
    "process.roles=broker,controller",
    "node.id=1",
    "controller.quorum.bootstrap.servers=localhost:9093",
    "listeners=PLAINTEXT://:9092,CONTROLLER://:9093",
    "inter.broker.listener.name=PLAINTEXT",
    "advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
    "controller.listener.names=CONTROLLER",
    "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
    "num.network.threads=3",
    "num.io.threads=8",
    "socket.send.buffer.bytes=102400",
    "socket.receive.buffer.bytes=102400",
    "socket.request.max.bytes=104857600",
    "log.dirs=/tmp/kraft-combined-logs",
    "num.partitions=1",
    "num.recovery.threads.per.data.dir=2",
    "offsets.topic.replication.factor=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    "transaction.state.log.replication.factor=1",
    "transaction.state.log.min.isr=1",
    "log.retention.hours=168",
    "log.segment.bytes=1073741824",
    "log.retention.check.interval.ms=300000",
];

#[test]
fn kafkas_own_configuration_file_works() {
    let config = from_overrides(SHIPPED).unwrap();
    let names: Vec<&str> = config.listeners.iter().map(|listener| listener.name.as_str()).collect();
    assert_eq!(names, ["PLAINTEXT"], "everyone could reach the controllers' listener");
    assert_eq!(config.listeners[0].advertised_address(9092, "here").to_string(), "localhost:9092");
    assert_eq!((config.warnings.len(), config.notes.len()), (1, 2), "{:#?}", warnings(&config));

    let overrides =
        SHIPPED.iter().filter(|line| !line.starts_with("advertised")).map(|line| line.to_string()).collect();
    let flags = Flags { overrides, advertise: vec!["elsewhere".into()], ..Flags::default() };
    let config = BrokerConfig::parse("", "", &flags).unwrap();
    let advertised = config.listeners[0].advertised_address(9092, "here").to_string();
    assert_eq!(advertised, "elsewhere:9092", "the controllers' listener does not count");
}

#[test]
fn an_imported_file_configures_the_same() {
    let text = SHIPPED.join("\n");
    let imported = import_properties("server.properties", &text).unwrap();
    let ours = BrokerConfig::parse("klamm.toml", &imported.text, &Flags::default()).unwrap();
    let theirs = from_overrides(SHIPPED).unwrap();
    assert_eq!(
        (ours.warnings.len(), ours.notes.len()),
        (1, 1),
        "localhost is advertised, a listener not opened: {:#?}",
        warnings(&ours)
    );
    let settings = theirs.settings.clone();
    let effective = theirs.effective.clone();
    assert_eq!(
        BrokerConfig { settings, effective, warnings: theirs.warnings.clone(), notes: theirs.notes.clone(), ..ours },
        theirs
    );
    assert_eq!(imported.warnings.len(), theirs.warnings.len() + theirs.notes.len());
}

#[test]
fn import_keeps_the_settings_that_name_other_controllers() {
    let controller = [
        "process.roles=controller",
        "listeners=CONTROLLER://:9093",
        "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093",
        "broker.session.timeout.ms=5000",
    ];
    let standalone = [
        "process.roles=broker,controller",
        "listeners=PLAINTEXT://localhost:9092,CONTROLLER://:9093",
        "controller.quorum.voters=1@a:9093",
        "controller.quorum.bootstrap.servers=b:9093",
    ];
    for lines in [controller, standalone] {
        let lines = [&lines[..], &["node.id=1", "controller.listener.names=CONTROLLER"]].concat();
        let imported = import_properties("server.properties", &lines.join("\n")).unwrap();
        let ours = BrokerConfig::parse("klamm.toml", &imported.text, &Flags::default()).unwrap();
        let theirs = from_overrides(&lines).unwrap();
        assert!(theirs.controller.is_some() || theirs.single_bootstrap.is_some());
        assert_eq!(ours.controller, theirs.controller);
        assert_eq!(ours.single_bootstrap, theirs.single_bootstrap);
        assert!(imported.warnings.iter().all(|warning| !warning.message.contains("no effect")), "{imported:#?}");
    }
}

#[test]
fn import_keeps_comments_and_comments_out_settings_without_effect() {
    let text = "# Where\nlisteners = PLAINTEXT://localhost:\\\n   9092\n\nnum.io.threads: 16\nnum.partitions 2\nnum.partitions=3\n\
                auto.create.topics.enable=false\nlog.dirs=/a \"b\"\n";
    let imported = import_properties("server.properties", text).unwrap();
    assert_eq!(
        imported.text,
        "[kafka]\n# Where\n\"listeners\" = \"PLAINTEXT://localhost:9092\"\n\n\
         # No effect: The number of threads depends on the number of processors.\n# \"num.io.threads\" = 16\n\
         # Set again below.\n# \"num.partitions\" = 2\n\"num.partitions\" = 3\n\
         \"auto.create.topics.enable\" = false\n\"log.dirs\" = '/a \"b\"'\n"
    );
    let messages: Vec<String> = imported.warnings.iter().map(Warning::to_string).collect();
    assert!(messages[0].starts_with("server.properties:5:1: num.io.threads: no effect"), "{messages:?}");
    assert!(import_properties("", "").unwrap().text.starts_with("# listeners is not set: "));
}

#[test]
fn import_keeps_settings_that_apply_in_a_cluster() {
    let text = "node.id=2\nprocess.roles=broker\ncontroller.quorum.bootstrap.servers=127.0.0.1:19093\n\
                replica.lag.time.max.ms=7000\nnum.io.threads=16\n";
    let imported = import_properties("server.properties", text).unwrap();
    let ours = BrokerConfig::parse("klamm.toml", &imported.text, &Flags::default()).unwrap();
    assert_eq!(ours.cluster, from_overrides(&text.lines().collect::<Vec<_>>()).unwrap().cluster, "{}", imported.text);
    assert!(ours.cluster.is_some());
    assert!(imported.text.contains("# \"num.io.threads\" = 16\n"), "{}", imported.text);
}

#[test]
fn import_reports_all_errors() {
    let text = "listener.name.a.ssl.client.auth=3\nremote.log.storage.manager.class.name=a.B\n  num.partitions=0\ndelegation.token.secret.key=sesame";
    let message = import_properties("s", text).unwrap_err().iter().map(Error::to_string).collect::<Vec<_>>().join("\n");
    for part in [
        "s:1:1: listener.name.a.ssl.client.auth: Invalid",
        "s:2:1: remote.log",
        "s:3:3: num.partitions: Invalid",
        "s:4:1: delegation.token.secret.key",
    ] {
        assert!(message.contains(part), "{message}");
    }
    assert!(!message.contains("sesame"));
    let together = import_properties("s", "\nlisteners=PLAINTEXT://0.0.0.0:9092").unwrap_err();
    assert!(together[0].to_string().starts_with("s:2:1: listeners: listener PLAINTEXT is bound"), "{together:?}");
}

#[test]
fn the_minimal_file_sets_only_the_data_directory_and_the_address() {
    let text = include_str!("../../../config/minimal.toml");
    let config = BrokerConfig::parse("minimal.toml", text, &Flags::default()).unwrap();
    assert_eq!((config.data_dir.to_str(), config.listeners[0].bind.port), (Some("/var/lib/klamm"), 9092));
    let defaults = BrokerConfig::default();
    let data_dir = config.data_dir.clone();
    let listeners = config.listeners.clone();
    let settings = config.settings.clone();
    let effective = config.effective.clone();
    let expected = BrokerConfig { data_dir, listeners, settings, effective, ..defaults };
    assert_eq!(config, expected, "everything else has its default");
}

#[test]
fn the_debian_configuration_uses_the_services_state_directory() {
    let text = include_str!("../../../config/debian/klamm.toml");
    let config = BrokerConfig::parse("klamm.toml", text, &Flags::default()).unwrap();
    assert_eq!(config.data_dir.to_str(), Some("/var/lib/klamm"));
    assert!(include_str!("../../../config/debian/klamm.service").contains("StateDirectory=klamm\n"));
}

proptest::proptest! {
    #[test]
    fn imported_files_are_valid(text in "(((num.partitions|log.dirs|broker.rack|num.io.threads|listeners)[=: ]|#)[ -~\\PC]{0,12}\n){0,5}") {
        if let Ok(imported) = import_properties("s", &text) {
            BrokerConfig::parse("k", &imported.text, &Flags::default()).unwrap();
        }
    }
}

#[test]
fn the_environment_takes_precedence_over_the_file_and_flags_over_both() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("klamm.toml");
    let text = "topics.partitions = 2\n[kafka]\nlog.retention.ms = 1000\nmax.connections = 7";
    std::fs::write(&file, text).unwrap();
    let environment = environment(&[
        ("KAFKA_NUM_PARTITIONS", "3"),
        ("KAFKA_LOG_RETENTION_HOURS", "1"),
        ("KAFKA_LOG_ROLL_HOURS", "1"),
        ("KAFKA_DEFAULT_REPLICATION_FACTOR", "1"),
        ("KAFKA_HEAP_OPTS", "-Xmx1G"),
        ("KAFKA_NUM_PARTITION", "4"),
        ("PATH", "/bin"),
    ]);
    let config = BrokerConfig::load_in(&environment, Some(&file), &Flags::default()).unwrap();
    assert_eq!((config.topics.partitions, config.network.connections_max), (3, 7));
    assert_eq!(config.log.retention, Some(std::time::Duration::from_secs(3600)));
    assert_eq!(
        warnings(&config),
        ["KAFKA_NUM_PARTITION: ignored: unknown setting 'num.partition': did you mean 'num.partitions'?"]
    );
    let flags = Flags { overrides: vec!["num.partitions=5".into()], ..Flags::default() };
    assert_eq!(BrokerConfig::load_in(&environment, Some(&file), &flags).unwrap().topics.partitions, 5);
}

#[test]
fn errors_in_the_environment_name_the_variable() {
    let message = |name, value| in_environment(&[(name, value)], &Flags::default()).unwrap_err();
    assert_eq!(
        message("KAFKA_NUM_PARTITIONS", "0"),
        "KAFKA_NUM_PARTITIONS=0: Invalid value 0 for configuration num.partitions: Value must be at least 1"
    );
    assert!(message("KAFKA_LISTENER_NAME_SSL_PRINCIPAL_BUILDER_CLASS", "a.B").contains("cannot load Java classes"));
}

#[test]
fn unknown_variables_for_single_listeners_cause_warnings() {
    for (name, expected) in [
        ("KAFKA_LISTENER_NAME_PLAINTEXT_SASL_MECHANISM", "single listener"),
        ("KAFKA_LISTENER_NAME_PLAINTEXT_SSL_KEYSTORE_CREDENTIALS", "single listener"),
        ("KAFKA_LISTENER_NAME_A_SSL_CLIENT_AUHT", "did you mean 'listener.name.a.ssl.client.auth'?"),
    ] {
        let warnings = warnings(&in_environment(&[(name, "sesame")], &Flags::default()).unwrap());
        assert!(
            warnings.len() == 1 && warnings[0].contains(expected) && !warnings[0].contains("sesame"),
            "{warnings:?}"
        );
    }
}

#[test]
fn bitnamis_users_are_not_suggested_as_super_users() {
    let warnings = warnings(&in_environment(&[("KAFKA_CLIENT_USERS", "shop")], &Flags::default()).unwrap());
    assert!(warnings.len() == 1 && warnings[0].contains("Bitnami's image"), "{warnings:?}");
}

/// What Docker Compose files and Testcontainers set for a single node.
#[test]
fn variables_of_common_container_setups_work() {
    let config = in_environment(
        &[
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_LISTENERS", "PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:32768,BROKER://here:9093"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9094"),
            ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
            ("KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
            ("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "1"),
            ("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "1"),
            ("KAFKA_LOG_FLUSH_INTERVAL_MESSAGES", "9223372036854775807"),
            ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
        ],
        &Flags::default(),
    )
    .unwrap();
    let names: Vec<&str> = config.listeners.iter().map(|listener| listener.name.as_str()).collect();
    assert_eq!(names, ["PLAINTEXT", "BROKER"]);
    assert_eq!(config.warnings, []);
    let expected = "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER: started without the controller's listener";
    assert!(notes(&config).iter().any(|note| note.starts_with(expected)), "{:#?}", notes(&config));
}

#[test]
fn describe_configs_shows_topic_settings_without_effect() {
    let overrides = [("preallocate".to_owned(), "true".to_owned())].into();
    let shown = |broker: &BrokerConfig, name: &str| {
        let entries = topic_entries(&overrides, broker);
        entries.into_iter().find(|entry| entry.name == name).map(|entry| (entry.value.unwrap(), entry.source))
    };
    let plain = BrokerConfig::default();
    assert_eq!(shown(&plain, "preallocate"), Some(("true".into(), ConfigSource::DynamicTopic)));
    assert_eq!(shown(&plain, "compression.lz4.level"), Some(("9".into(), ConfigSource::Default)));
    let set = from_overrides(&["compression.lz4.level=4"]).unwrap();
    assert_eq!(shown(&set, "compression.lz4.level"), Some(("4".into(), ConfigSource::StaticBroker)));
}

#[test]
fn zookeeper_causes_a_warning_if_there_seem_to_be_several_brokers() {
    for (other, count) in [("broker.id=1", 0), ("broker.id=2", 1), ("offsets.topic.replication.factor=1", 0)] {
        assert_eq!(from_overrides(&["zookeeper.connect=zk:2181", other]).unwrap().warnings.len(), count, "{other}");
    }
}
