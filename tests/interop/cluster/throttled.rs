//! Throttled replication, as set up by `kafka-reassign-partitions.sh --throttle`.

use std::time::{Duration, Instant};

use kafka_protocol::messages::IncrementalAlterConfigsRequest;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::{ALONE, Endpoint, create, join, partition_state, produce};
use crate::external::apache_kafka::ApacheKafka;
use crate::external::commands::REASSIGN_PARTITIONS;
use crate::external::java::{Session, Tools};
use crate::support::raw::Client;
use crate::support::requests::{Topic, set, text};
use crate::support::{wait_until, wait_until_within};

const RATE: &str = "1000000";
/// A short measuring window of two seconds, so that cases do not influence each other.
const SHORT: &str = "replication.quota.window.num=2";
/// At `RATE`, copying takes more than five seconds.
const MEGABYTES: usize = 8;
const DURATION_MIN: Duration = Duration::from_secs(4);
const DURATION_MAX: Duration = Duration::from_secs(30);

/// Creates a topic on one broker, with records.
fn fill(broker: &Endpoint) -> Topic {
    let mut client = broker.client();
    let topic = create(&mut client, &[broker.id]);
    wait_until("the partition has a leader", || partition_state(&mut client, &topic).0 == broker.id);
    for _ in 0..MEGABYTES * 4 {
        produce(&mut client, &topic, &"x".repeat(250_000));
    }
    topic
}

/// Adds the second broker as a replica of the only partition. Returns how long it took, and the tool's output.
fn add_replica(tools: &Session<'_>, topic: &Topic, brokers: [&Endpoint; 2], more: &[&str]) -> (Duration, String) {
    let mut replicas = brokers.map(|broker| broker.id);
    let file = tempfile::NamedTempFile::new().expect("a file can be made");
    let name = topic.name.as_str();
    let plan = format!(r#"{{"version":1,"partitions":[{{"topic":"{name}","partition":0,"replicas":{replicas:?}}}]}}"#);
    std::fs::write(file.path(), plan).expect("the file can be written");
    let path = file.path().to_str().expect("a temporary path is text");
    let tool = |arguments: &[&str]| {
        let common = ["--bootstrap-server", &brokers[0].address, "--reassignment-json-file", path];
        tools
            .run_as_given(REASSIGN_PARTITIONS, &[&common, arguments].concat())
            .expect_success("kafka-reassign-partitions")
    };
    let mut output = tool(&[&["--execute"], more].concat());
    let since = Instant::now();
    let mut client = brokers[0].client();
    replicas.sort_unstable();
    wait_until_within(DURATION_MAX, "both replicas are in sync", || partition_state(&mut client, topic).1 == replicas);
    let taken = since.elapsed();
    output += &tool(&["--verify"]);
    (taken, output)
}

/// Limits the replication rate of broker 2, as a leader or as a follower.
fn set_rate(client: &mut Client, side: &str) {
    const BROKER: i8 = 4;
    let name = format!("{side}.replication.throttled.rate");
    let config = AlterableConfig::default().with_name(text(&name)).with_value(Some(text(RATE)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(BROKER)
        .with_resource_name(text("2"))
        .with_configs(vec![config]);
    let answer = client.call(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1);
    assert_eq!(answer.responses[0].error_code, 0, "{:?}", answer.responses[0].error_message);
}

#[test]
fn throttled_replication_stays_below_its_limit() {
    let kafka = ApacheKafka::start(&[&[SHORT], ALONE].concat(), &[]);
    let tools = Tools::gather();
    let (klamm, other, tools) = (join(&kafka, 2, &[SHORT]), join(&kafka, 3, &[SHORT]), tools.machine());
    let (one, two, three) = (Endpoint::theirs(&kafka), Endpoint::ours(2, &klamm), Endpoint::ours(3, &other));

    let free = fill(&one);
    let (taken, _) = add_replica(&tools, &free, [&one, &two], &[]);
    assert!(taken < DURATION_MIN, "{taken:?} without a throttle");

    // Throttle only broker 2, as a follower and as a leader.
    for (side, from, to) in
        [("follower", &one, &two), ("leader", &two, &one), ("follower", &three, &two), ("leader", &two, &three)]
    {
        let topic = fill(from);
        let mut client = two.client();
        set(&mut client, &topic, &format!("{side}.replication.throttled.replicas"), Some("0:2"));
        set_rate(&mut client, side);
        let (taken, _) = add_replica(&tools, &topic, [from, to], &[]);
        assert!(taken > DURATION_MIN, "{taken:?} from {} to {} with a throttle of the {side}", from.id, to.id);
    }

    // The tool sets the throttle, and removes it when the reassignment is complete.
    let topic = fill(&one);
    let (taken, output) = add_replica(&tools, &topic, [&one, &two], &["--throttle", RATE]);
    assert!(taken > DURATION_MIN, "{taken:?} with the tool's throttle");
    assert!(output.contains("The inter-broker throttle limit was set to 1000000 B/s"), "{output}");
    assert!(output.contains("Clearing broker-level throttles"), "{output}");
}
