//! Three versions of kafka-python, and confluent-kafka. The programs beside this file have their cases.

use crate::external::python::{run_cases, run_cases_on};
use crate::support::broker::Broker;

#[test]
fn kafka_python_2_0_2_produces() {
    run_cases("kafka-python-2.0.2", "kafka_python_producer");
}

#[test]
fn kafka_python_2_0_2_consumes() {
    run_cases("kafka-python-2.0.2", "kafka_python_consumer");
}

#[test]
fn kafka_python_2_0_2_consumes_in_groups() {
    run_cases("kafka-python-2.0.2", "kafka_python_groups");
}

#[test]
fn kafka_python_2_0_2_administers_topics() {
    run_cases("kafka-python-2.0.2", "kafka_python_admin");
}

#[test]
fn kafka_python_2_3_produces() {
    run_cases("kafka-python-2.3.3", "kafka_python_producer");
}

#[test]
fn kafka_python_2_3_consumes() {
    run_cases("kafka-python-2.3.3", "kafka_python_consumer");
}

#[test]
fn kafka_python_2_3_consumes_in_groups() {
    run_cases("kafka-python-2.3.3", "kafka_python_groups");
}

#[test]
fn kafka_python_2_3_administers_topics() {
    run_cases("kafka-python-2.3.3", "kafka_python_admin");
}

#[test]
fn kafka_python_3_produces() {
    run_cases("kafka-python-3", "kafka_python_producer");
}

#[test]
fn kafka_python_3_consumes() {
    run_cases("kafka-python-3", "kafka_python_consumer");
}

#[test]
fn kafka_python_3_consumes_in_groups() {
    run_cases("kafka-python-3", "kafka_python_groups");
}

#[test]
fn kafka_python_3_administers_topics() {
    run_cases("kafka-python-3", "kafka_python_admin");
}

#[test]
fn kafka_python_3_has_a_command_line() {
    run_cases("kafka-python-3", "kafka_python_cli");
}

#[test]
fn kafka_python_2_3_writes_in_transactions() {
    run_cases("kafka-python-2.3.3", "kafka_python_transactions");
}

#[test]
fn kafka_python_3_writes_in_transactions() {
    run_cases("kafka-python-3", "kafka_python_transactions");
}

#[test]
fn confluent_kafka_writes_in_transactions() {
    run_cases("confluent-kafka", "confluent_kafka_transactions");
}

#[test]
fn confluent_kafka_produces() {
    run_cases("confluent-kafka", "confluent_kafka_producer");
}

#[test]
fn confluent_kafka_consumes_by_assignment() {
    run_cases("confluent-kafka", "confluent_kafka_consumer");
}

#[test]
fn confluent_kafka_consumes_in_groups() {
    run_cases("confluent-kafka", "confluent_kafka_groups");
}

/// Starts a broker with a short session timeout. In the consumer protocol, the broker sets it and not the client.
fn broker_with_short_sessions() -> Broker {
    Broker::start_with(&[
        "num.partitions=4",
        "group.initial.rebalance.delay.ms=0",
        "group.consumer.session.timeout.ms=6000",
        "group.consumer.heartbeat.interval.ms=500",
    ])
}

#[test]
fn confluent_kafka_consumes_in_groups_of_the_consumer_protocol() {
    run_cases_on(broker_with_short_sessions, "confluent-kafka", "confluent_kafka_consumers");
}

#[test]
fn confluent_kafka_groups_survive_joining_and_leaving_members() {
    run_cases_on(broker_with_short_sessions, "confluent-kafka", "confluent_kafka_churn");
}

#[test]
fn confluent_kafka_administers_topics() {
    run_cases("confluent-kafka", "confluent_kafka_admin");
}
