//! Clients that keep a table in a compacted topic while the broker cleans it.

use crate::external::python::run_cases_on;
use crate::support::broker::Broker;

/// Starts a broker that checks often for logs to clean.
fn broker() -> Broker {
    Broker::start_ours(&["log.cleaner.backoff.ms=50"])
}

#[test]
fn kafka_python_2_0_2_rebuilds_a_table() {
    run_cases_on(broker, "kafka-python-2.0.2", "kafka_python_table");
}

#[test]
fn kafka_python_3_rebuilds_a_table() {
    run_cases_on(broker, "kafka-python-3", "kafka_python_table");
}

#[test]
fn confluent_kafka_rebuilds_a_table() {
    run_cases_on(broker, "confluent-kafka", "confluent_kafka_table");
}
