//! Apache Kafka's tools that change settings: kafka-configs, kafka-client-metrics, and kafka-reassign-partitions with throttles.
//!
//! * The tests check the output, which was compared with the output for Apache Kafka 4.3.
//! * A broker that `KLAMM_TEST_BOOTSTRAP` names must be an empty one with `log.retention.hours=24` that nothing else uses. The
//!   tests must then run one after the other, because they change settings of the whole broker (`docs/internals/testing.md`).

use std::path::Path;

use crate::external::commands::{CONFIG_COMMAND, REASSIGN_PARTITIONS, TOPIC_COMMAND};
use crate::external::java::{Session, Tools};
use crate::support::broker::Broker;
use crate::support::files::directory::copy;
use crate::support::raw::Client;
use crate::support::requests::Topic;

const CLIENT_METRICS: &str = "org.apache.kafka.tools.ClientMetricsCommand";
const DUMP_LOG: &str = "org.apache.kafka.tools.DumpLogSegments";
const METADATA_SHELL: &str = "org.apache.kafka.shell.MetadataShell";
/// Runs the tools against a broker, in one Java virtual machine.
struct ToolSession<'a>(Session<'a>);

impl<'a> ToolSession<'a> {
    fn open(broker: &'a Broker) -> ToolSession<'a> {
        ToolSession(Tools::gather().session(broker))
    }

    fn run(&self, main_class: &str, arguments: &str) -> String {
        self.run_with(main_class, &arguments.split_whitespace().collect::<Vec<_>>())
    }

    fn run_with(&self, main_class: &str, arguments: &[&str]) -> String {
        self.0.output(main_class, arguments)
    }

    /// Returns the error message of a tool that must fail.
    fn error(&self, main_class: &str, arguments: &str) -> String {
        self.0.expect_failure(main_class, &arguments.split_whitespace().collect::<Vec<_>>())
    }
}

fn broker() -> Broker {
    Broker::start_with(&["log.retention.hours=24"])
}

fn expect(output: &str, line: &str) {
    assert!(output.lines().any(|each| each.trim() == line), "{line}\nis not in\n{output}");
}

#[test]
fn kafka_configs_changes_and_describes_topics() {
    let broker = broker();
    let tools = ToolSession::open(&broker);
    tools.run(TOPIC_COMMAND, "--create --topic t --partitions 1");
    let changed = tools.run(CONFIG_COMMAND, "--alter --topic t --add-config retention.ms=54321,segment.ms=60000");
    expect(&changed, "Completed updating config for topic t.");
    tools.run_with(
        CONFIG_COMMAND,
        &["--alter", "--topic", "t", "--add-config", "leader.replication.throttled.replicas=[0:1,1:1]"],
    );
    tools.run(CONFIG_COMMAND, "--alter --topic t --delete-config segment.ms");
    let described = tools.run(CONFIG_COMMAND, "--describe --topic t");
    expect(&described, "Dynamic configs for topic t are:");
    expect(&described, "retention.ms=54321 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=54321}");
    expect(
        &described,
        "leader.replication.throttled.replicas=0:1,1:1 sensitive=false \
         synonyms={DYNAMIC_TOPIC_CONFIG:leader.replication.throttled.replicas=0:1,1:1}",
    );
    assert!(!described.contains("segment.ms"), "{described}");
    let all = tools.run(CONFIG_COMMAND, "--describe --topic t --all");
    assert_eq!(all.lines().count(), 1 + 37, "{all}");
    expect(
        &all,
        "min.cleanable.dirty.ratio=0.5 sensitive=false synonyms={DEFAULT_CONFIG:log.cleaner.min.cleanable.ratio=0.5}",
    );
    let refused = tools.error(CONFIG_COMMAND, "--alter --topic t --add-config segment.bytes=1");
    let sentence = "Invalid value 1 for configuration segment.bytes: Value must be at least 1048576";
    assert!(refused.contains(sentence), "{refused}");
}

#[test]
fn kafka_configs_changes_and_describes_brokers() {
    let broker = broker();
    let tools = ToolSession::open(&broker);
    let changed =
        tools.run(CONFIG_COMMAND, "--alter --entity-type brokers --entity-default --add-config log.retention.ms=7000");
    expect(&changed, "Completed updating default config for brokers in the cluster.");
    let changed =
        tools.run(CONFIG_COMMAND, "--alter --broker 1 --add-config log.retention.ms=8000,log.segment.bytes=2000000");
    expect(&changed, "Completed updating config for broker 1.");
    let described = tools.run(CONFIG_COMMAND, "--describe --broker-defaults");
    expect(&described, "Default configs for brokers in the cluster are:");
    expect(
        &described,
        "log.retention.ms=7000 sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=7000}",
    );
    let described = tools.run(CONFIG_COMMAND, "--describe --broker 1");
    expect(&described, "Dynamic configs for broker 1 are:");
    expect(
        &described,
        "log.retention.ms=8000 sensitive=false synonyms={DYNAMIC_BROKER_CONFIG:log.retention.ms=8000, \
         DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=7000, STATIC_BROKER_CONFIG:log.retention.hours=24, \
         DEFAULT_CONFIG:log.retention.hours=168}",
    );
    tools.run(CONFIG_COMMAND, "--alter --broker 1 --delete-config log.retention.ms");
    let described = tools.run(CONFIG_COMMAND, "--describe --broker 1");
    assert_eq!(described.lines().count(), 2, "only the settings of this broker: {described}");
    assert!(described.contains("log.segment.bytes=2000000"), "{described}");
    let all = tools.run(CONFIG_COMMAND, "--describe --broker 1 --all");
    // A heading, the settings of Apache Kafka 4.4, and `group.share.max.release.backoff.ms`.
    assert_eq!(all.lines().count(), 1 + 350 + 1, "{all}");
    expect(
        &all,
        "log.retention.ms=7000 sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=7000, \
         STATIC_BROKER_CONFIG:log.retention.hours=24, DEFAULT_CONFIG:log.retention.hours=168}",
    );
    expect(&all, "num.io.threads=8 sensitive=false synonyms={DEFAULT_CONFIG:num.io.threads=8}");
    expect(&all, "ssl.key.password=null sensitive=true synonyms={}");
    let refused = tools.error(CONFIG_COMMAND, "--alter --broker 1 --add-config num.partitions=3");
    assert!(refused.contains("Cannot update these configs dynamically: [num.partitions]"), "{refused}");
    tools.run(CONFIG_COMMAND, "--alter --broker 1 --delete-config log.segment.bytes");
    tools.run(CONFIG_COMMAND, "--alter --entity-type brokers --entity-default --delete-config log.retention.ms");
}

#[test]
fn kafka_configs_and_kafka_client_metrics_manage_subscriptions() {
    let broker = broker();
    let tools = ToolSession::open(&broker);
    let changed = tools.run(
        CLIENT_METRICS,
        "--alter --name sub --metrics org.apache.kafka.producer.,org.apache.kafka.consumer. --interval 5000 --match \
         client_id=app.*",
    );
    expect(&changed, "Altered client metrics config for sub.");
    tools.run(CONFIG_COMMAND, "--alter --client-metrics other --add-config metrics=*");
    let listed = tools.run(CLIENT_METRICS, "--list");
    let mut listed: Vec<_> = listed.lines().collect();
    listed.sort_unstable();
    assert_eq!(listed, ["other", "sub"]);
    let described = tools.run(CLIENT_METRICS, "--describe --name sub");
    for line in [
        "Client metrics configs for sub are:",
        "interval.ms=5000",
        "match=client_id=app.*",
        "metrics=org.apache.kafka.producer.,org.apache.kafka.consumer.",
    ] {
        expect(&described, line);
    }
    let described = tools.run(CONFIG_COMMAND, "--describe --entity-type client-metrics");
    expect(&described, "Dynamic configs for client-metric other are:");
    expect(&described, "metrics=* sensitive=false synonyms={DYNAMIC_CLIENT_METRICS_CONFIG:metrics=*}");
    expect(&tools.run(CLIENT_METRICS, "--delete --name sub"), "Deleted client metrics config for sub.");
    expect(&tools.run(CLIENT_METRICS, "--list"), "other");
    let deleted = tools.run(CLIENT_METRICS, "--describe --name sub");
    expect(&deleted, "The client metric resource sub doesn't exist and doesn't have dynamic config.");
    let refused = tools.error(CLIENT_METRICS, "--alter --name sub --interval 99");
    assert!(
        refused.contains("Invalid value 99 for interval.ms, interval must be between 100 and 3600000"),
        "{refused}"
    );
}

#[test]
fn kafka_reassign_partitions_sets_and_clears_throttles() {
    let broker = broker();
    let tools = ToolSession::open(&broker);
    tools.run(TOPIC_COMMAND, "--create --topic moved --partitions 2");
    let folder = tempfile::tempdir().expect("a temporary directory can be created");
    let written = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).expect("the file can be written");
        path.display().to_string()
    };
    let topics = written("topics.json", r#"{"topics":[{"topic":"moved"}],"version":1}"#);
    let generated = tools
        .run_with(REASSIGN_PARTITIONS, &["--generate", "--topics-to-move-json-file", &topics, "--broker-list", "1"]);
    let proposed = generated
        .split_once("Proposed partition reassignment configuration\n")
        .unwrap_or_else(|| panic!("{generated}"))
        .1;
    assert!(proposed.contains(r#"{"topic":"moved","partition":1,"replicas":[1]"#), "{proposed}");
    let plan = written("plan.json", proposed.trim());
    let executed = tools.run_with(
        REASSIGN_PARTITIONS,
        &[
            "--execute",
            "--reassignment-json-file",
            &plan,
            "--throttle",
            "1000000",
            "--replica-alter-log-dirs-throttle",
            "2000000",
        ],
    );
    assert!(executed.contains("Warning: You must run --verify periodically"), "{executed}");
    expect(&executed, "The inter-broker throttle limit was set to 1000000 B/s");
    expect(&executed, "The replica-alter-dir throttle limit was set to 2000000 B/s");
    expect(&executed, "Successfully started partition reassignments for moved-0,moved-1");
    // The tool sets this throttle only for moves between directories.
    tools.run(CONFIG_COMMAND, "--alter --broker 1 --add-config replica.alter.log.dirs.io.max.bytes.per.second=2000000");
    let throttles = tools.run(CONFIG_COMMAND, "--describe --broker 1");
    for line in [
        "follower.replication.throttled.rate=1000000 sensitive=false \
         synonyms={DYNAMIC_BROKER_CONFIG:follower.replication.throttled.rate=1000000}",
        "leader.replication.throttled.rate=1000000 sensitive=false \
         synonyms={DYNAMIC_BROKER_CONFIG:leader.replication.throttled.rate=1000000}",
        "replica.alter.log.dirs.io.max.bytes.per.second=2000000 sensitive=false \
         synonyms={DYNAMIC_BROKER_CONFIG:replica.alter.log.dirs.io.max.bytes.per.second=2000000}",
    ] {
        expect(&throttles, line);
    }
    expect(&tools.run(REASSIGN_PARTITIONS, "--list"), "No partition reassignments found.");
    let verified = tools.run_with(REASSIGN_PARTITIONS, &["--verify", "--reassignment-json-file", &plan]);
    for line in [
        "Reassignment of partition moved-0 is completed.",
        "Reassignment of partition moved-1 is completed.",
        "Clearing broker-level throttles on broker 1",
        "Clearing topic-level throttles on topic moved",
    ] {
        expect(&verified, line);
    }
    for of in ["--broker 1", "--topic moved"] {
        let described = tools.run(CONFIG_COMMAND, &format!("--describe {of}"));
        assert_eq!(described.lines().count(), 1, "{described}");
    }
    let cancelled = tools.run_with(REASSIGN_PARTITIONS, &["--cancel", "--reassignment-json-file", &plan]);
    expect(&cancelled, "None of the specified partition reassignments are active.");
}

#[test]
fn kafkas_tools_read_the_metadata_log_and_its_snapshot() {
    let tools = Tools::gather();
    let directory = tempfile::tempdir().unwrap();
    // The first start of a new version writes the metadata of this release into a snapshot.
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released/cc37901");
    copy(&released, &directory.path().join("data"));
    let mut broker = Broker::start_in(directory, &["log.retention.ms=-1"]);
    let new = Topic::create(&mut Client::connect(broker.address()), 1, &[]);
    assert!(broker.stop().0.success());
    let folder = broker.data().join("__cluster_metadata-0");
    let file = |ending: &str| {
        let names = std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        let path = names.into_iter().find(|path| path.extension().is_some_and(|found| found == ending)).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let output = |main_class: &str, arguments: &[&str]| tools.run(main_class, arguments, "").expect_success(main_class);
    let dumped = output(DUMP_LOG, &["--cluster-metadata-decoder", "--files", &file("log")]);
    let record = format!(r#"payload: {{"type":"TOPIC_RECORD","version":0,"data":{{"name":"{}""#, new.name.as_str());
    assert!(dumped.contains(&record) && dumped.contains("LeaderChange"), "{dumped}");
    let dumped = output(DUMP_LOG, &["--cluster-metadata-decoder", "--files", &file("checkpoint")]);
    assert!(dumped.contains(r#""name":"orders""#) && dumped.contains("SnapshotFooter"), "{dumped}");
    // The shell has a race (what remains of KAFKA-15371): it waits forever if it applies the last records before it has read the footer.
    let snapshot = std::fs::read(file("checkpoint")).unwrap();
    std::fs::write(file("checkpoint"), without_last_batch(&snapshot)).unwrap();
    let topics = output(METADATA_SHELL, &["--snapshot", &file("checkpoint"), "ls", "/image/topics/byName"]);
    assert!(topics.lines().any(|line| line == "orders"), "{topics}");
}

fn without_last_batch(batches: &[u8]) -> &[u8] {
    let mut start = 0;
    loop {
        // A batch begins with its offset and the length of the rest.
        let length = u32::from_be_bytes(batches[start + 8..start + 12].try_into().unwrap());
        let end = start + 12 + length as usize;
        if end == batches.len() {
            return &batches[..start];
        }
        start = end;
    }
}
