//! The metrics of Java's clients and of librdkafka (KIP-714), in the console and for Prometheus.

use std::time::Duration;

use serde_json::Value;

use crate::external::commands::CONSOLE_CONSUMER;
use crate::external::java::Tools;
use crate::external::python::program_in;
use crate::external::worker::Worker;
use crate::support::console::{query, start};
use crate::support::programs::shell::Shell;
use crate::support::wait_until_within;

/// The time in which two Java programs must start on a busy machine.
const JAVA_START: Duration = Duration::from_secs(90);
/// A client ID with characters that pages and Prometheus must escape.
const ODD_ID: &str = "<b>\"a\\";

#[test]
fn clients_report_their_figures_while_there_is_a_subscription() {
    let tools = Tools::gather();
    let (broker, console) = start("");
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create orders; klamm client subscribe --interval 200ms");
    let mut producer = tools.command("org.apache.kafka.tools.ProducerPerformance");
    producer.args([
        "--bootstrap-server",
        broker.address(),
        "--topic",
        "orders",
        "--command-property",
        "client.id=writer",
    ]);
    producer.args(["--num-records", "100000", "--throughput", "20", "--record-size", "10"]);
    let mut consumer = tools.command(CONSOLE_CONSUMER);
    consumer.args(["--bootstrap-server", broker.address(), "--topic", "orders", "--group", "java"]);
    consumer.args(["--command-property", &format!("client.id={ODD_ID}")]);
    let mut librdkafka = program_in("confluent-kafka", "confluent_kafka_member");
    librdkafka.args([broker.address(), "c", "orders", "consumer"]);
    let _workers = [producer, consumer, librdkafka].map(|mut command| Worker::start(&mut command));

    let reporting = || console.json("/clients")["reporting"].as_array().cloned().unwrap_or_default();
    let with_figure = |id: &str, figure: &str| -> Option<Value> {
        reporting().into_iter().find(|client| client["client_id"] == id && client["figures"][figure].is_number())
    };
    for (id, figure) in [
        ("writer", "produce_latency_seconds"),
        ("writer", "retries"),
        ("writer", "errors"),
        (ODD_ID, "poll_interval_seconds"),
        (ODD_ID, "idle_ratio"),
        ("rdkafka", "fetch_latency_seconds"),
    ] {
        wait_until_within(JAVA_START, &format!("{id} reports {figure}"), || with_figure(id, figure).is_some());
    }
    let reader = with_figure(ODD_ID, "idle_ratio").expect("it still runs");
    let (_, page) = console.get(&format!("/client?{}", query(&[("id", reader["instance"].as_str().unwrap())])));
    assert!(page.contains("Time between polls") && page.contains("&lt;b&gt;") && !page.contains(ODD_ID), "{page}");
    assert_eq!(console.json("/group?id=java")["reporting"][0]["instance"], reader["instance"]);
    let (_, metrics) = console.get("/metrics");
    assert!(metrics.contains(r#"klamm_client_idle_ratio{client_id="<b>\"a\\",client_instance_id="#), "{metrics}");

    shell.output("klamm client unsubscribe");
    wait_until_within(JAVA_START, "no client reports", || {
        !console.get("/metrics").1.contains("klamm_reporting_clients")
    });
}
