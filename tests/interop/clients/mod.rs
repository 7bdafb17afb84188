//! Real, unmodified clients: three versions of kafka-python, confluent-kafka, kcat, franz-go, sarama, `@platformatic/kafka`, and
//! Apache Kafka's tools.
//!
//! * Each test runs one group of cases with one client. The cases of Python clients are separate programs.
//! * After a client that writes records, the broker's logs are searched by time and verified ([`Audited`](crate::external::audit::Audited)).
//! * With `KLAMM_TEST_BOOTSTRAP=host:port`, the same tests run against that broker (see `docs/internals/testing.md`).

mod administration;
mod client_metrics;
mod cluster;
mod compaction;
mod console;
mod examples;
mod go;
mod groups;
mod image;
mod kcat;
mod node;
mod package;
mod python;
mod queue_examples;
mod queues;
mod quotas;
mod records;
mod security;
mod streams_groups;
mod topics;
mod transactions;
mod truncation;

use crate::external::commands::{
    BROKER_API_VERSIONS, CLUSTER_TOOL, CONFIG_COMMAND, CONSOLE_CONSUMER, DELETE_RECORDS, GET_OFFSETS, LEADER_ELECTION,
    LOG_DIRS, METADATA_QUORUM, REASSIGN_PARTITIONS, TOPIC_COMMAND,
};
use crate::external::java::Tools;
use crate::support::broker::Broker;
use crate::support::process::Finished;

/// Returns a topic name that no other test uses.
fn new_topic() -> String {
    format!("t-{}", uuid::Uuid::new_v4().simple())
}

const CONSOLE_PRODUCER: &str = "org.apache.kafka.tools.ConsoleProducer";

/// Runs a tool against the broker.
fn tool(tools: &Tools, broker: &Broker, main_class: &str, arguments: &[&str], input: &str) -> Finished {
    let arguments = [&["--bootstrap-server", broker.address()], arguments].concat();
    tools.run(main_class, &arguments, input)
}
