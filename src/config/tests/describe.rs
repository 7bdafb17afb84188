//! That DescribeConfigs shows what a running Apache Kafka shows.

use super::{AFTER_KAFKA_4_3, configs, environment, from_overrides};
use crate::*;
use std::collections::BTreeMap;

const KAFKA_ANSWERS: &str = include_str!("../../../tests/golden/kafka-4.3-describe-configs.tsv");

/// Names with another value or source here, each with its reason in `exceptions`; the golden file leaves out the others.
const OTHER_VALUES: &[&str] =
    &["group.streams.initial.rebalance.delay.ms", "queued.max.request.bytes", "sasl.server.max.receive.size"];

/// The settings in the file, and those of all brokers and of this one at run time, of each case of the golden file.
type Case =
    (&'static str, &'static str, &'static [(&'static str, &'static str)], &'static [(&'static str, &'static str)]);

const SET: &str = include_str!("../../../tests/golden/kafka-4.3-describe-configs.properties");

const CASES: &[Case] = &[
    ("plain", "", &[], &[]),
    ("set", SET, &[], &[]),
    (
        "dynamic",
        "",
        &[
            ("log.retention.ms", "5000"),
            ("leader.replication.throttled.rate", "1000"),
            ("num.io.threads", "9"),
            ("log.message.timestamp.type", "LogAppendTime"),
        ],
        &[
            ("log.retention.ms", "6000"),
            ("log.segment.bytes", "2000000"),
            ("follower.replication.throttled.rate", "2000"),
            ("message.max.bytes", " 3000000 "),
        ],
    ),
    ("both", SET, &[("log.retention.ms", "7000000")], &[("message.max.bytes", "3000000")]),
];

#[test]
fn describe_configs_returns_the_same_as_kafka() {
    let kafkas = |case: &str| {
        let rows = KAFKA_ANSWERS.lines().filter_map(|line| line.strip_prefix(case)?.strip_prefix('\t'));
        rows.map(|row| (row.split('\t').take(2).collect::<Vec<_>>().join("\t"), row)).collect::<BTreeMap<_, _>>()
    };
    for (case, file, defaults, own) in CASES {
        let mut expected = kafkas("plain");
        expected.extend(kafkas(case));
        let dynamic = DynamicSettings { defaults: configs(defaults), own: configs(own) };
        let broker = from_overrides(&file.lines().collect::<Vec<_>>()).unwrap().with_dynamic(&dynamic).unwrap();
        let ours = [
            ("BROKER", broker_entries(&broker)),
            ("BROKERS", default_broker_entries(&broker)),
            ("TOPIC", topic_entries(&configs(&[("retention.ms", "1000")]), &broker)),
        ];
        let mut shown = BTreeMap::new();
        for (resource, entries) in &ours {
            assert!(entries.is_sorted_by_key(|entry| entry.name));
            let entries = entries.iter().filter(|entry| !AFTER_KAFKA_4_3.contains(&entry.name));
            shown.extend(entries.map(|entry| (format!("{resource}\t{}", entry.name), row(resource, entry))));
        }
        for (key, row) in &expected {
            if !OTHER_VALUES.iter().any(|name| *key == format!("BROKER\t{name}")) {
                assert_eq!(shown.get(key).map(String::as_str), Some(*row), "{case}");
            }
        }
        let more: Vec<_> = shown.keys().filter(|key| !expected.contains_key(*key)).collect();
        let left_out = [
            "BROKER\tadvertised.listeners",
            "BROKER\tbroker.id",
            "BROKER\tcontroller.listener.names",
            "BROKER\tcontroller.quorum.voters",
            "BROKER\tlisteners",
            "BROKER\tlog.dir",
            "BROKER\tlog.dirs",
            "BROKER\tnode.id",
            "BROKER\tprocess.roles",
        ];
        assert_eq!(more, left_out, "{case}");
    }
}

/// An entry as the golden file has it.
fn row(resource: &str, entry: &ConfigEntry) -> String {
    let source = |source| match source {
        ConfigSource::DynamicTopic => "DYNAMIC_TOPIC_CONFIG",
        ConfigSource::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
        ConfigSource::DynamicDefaultBroker => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        ConfigSource::StaticBroker => "STATIC_BROKER_CONFIG",
        ConfigSource::Default => "DEFAULT_CONFIG",
        ConfigSource::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
        ConfigSource::Group => "DYNAMIC_GROUP_CONFIG",
    };
    let synonyms = entry.synonyms.iter().map(|synonym| {
        format!("{}={}:{}", synonym.name, synonym.value.as_deref().unwrap_or("null"), source(synonym.source))
    });
    format!(
        "{resource}\t{}\t{}\t{}\t{}\t{}\t{}\t[{}]",
        entry.name,
        entry.value.as_deref().unwrap_or("null"),
        format!("{:?}", entry.kind).to_uppercase(),
        source(entry.source),
        entry.read_only,
        entry.sensitive,
        synonyms.collect::<Vec<_>>().join(", "),
    )
}

#[test]
fn describe_configs_omits_internal_settings() {
    let entries = broker_entries(&BrokerConfig::default());
    assert!(entries.iter().all(|entry| entry.name != "producer.id.expiration.check.interval.ms"));
    let node = entries.iter().find(|entry| entry.name == "node.id").unwrap();
    assert_eq!((node.source.code(), node.kind.code(), node.read_only), (5, 3, true));
}

#[test]
fn values_from_file_environment_and_flags_are_static() {
    let file = "[node]\nid = 3\ndata_dir = \"/d\"\nrack = \"r\"\n[topics]\npartitions = 2\nretention = \"9d\"\n[[listener]]\n\
                bind = \"127.0.0.1:9092\"\nadvertised = \"kafka\"";
    let flags = Flags {
        listen: vec!["127.0.0.1:9092".into()],
        advertise: vec!["kafka".into()],
        data_dir: Some("/d".into()),
        node_id: Some("3".into()),
        overrides: ["broker.rack=r", "num.partitions=2", "log.retention.ms=777600000"].map(str::to_owned).into(),
        ..Flags::default()
    };
    let variables = [
        ("KAFKA_NODE_ID", "3"),
        ("KAFKA_LOG_DIRS", "/d"),
        ("KAFKA_BROKER_RACK", "r"),
        ("KAFKA_NUM_PARTITIONS", "2"),
        ("KAFKA_LOG_RETENTION_MS", "777600000"),
        ("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:9092"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:9092"),
    ];
    for broker in [
        BrokerConfig::parse("k", file, &Flags::default()).unwrap(),
        BrokerConfig::parse("k", "", &flags).unwrap(),
        BrokerConfig::load_in(&environment(&variables), None, &Flags::default()).unwrap(),
    ] {
        let entries = broker_entries(&broker);
        for (name, value) in [
            ("advertised.listeners", "PLAINTEXT://kafka:9092"),
            ("broker.id", "3"),
            ("broker.rack", "r"),
            ("listeners", "PLAINTEXT://127.0.0.1:9092"),
            ("log.dirs", "/d"),
            ("log.retention.ms", "777600000"),
            ("node.id", "3"),
            ("num.partitions", "2"),
        ] {
            let entry = entries.iter().find(|entry| entry.name == name).unwrap();
            assert_eq!((entry.value.as_deref(), entry.source), (Some(value), ConfigSource::StaticBroker), "{name}");
        }
    }
}

#[test]
fn removed_settings_are_shown_only_if_they_are_set() {
    let shown = |broker: &BrokerConfig| broker_entries(broker).iter().any(|entry| entry.name == "zookeeper.connect");
    assert!(!shown(&BrokerConfig::default()));
    assert!(shown(&from_overrides(&["zookeeper.connect=a:1"]).unwrap()));
}
