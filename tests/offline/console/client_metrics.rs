//! What the console and Prometheus get from the metrics that clients push (KIP-714). `interop` has the test with real clients.

use crate::console::{record, start, topic_with};
use crate::support::broker::Broker;
use crate::support::console::Console;
use crate::support::group_member::GroupMember;
use crate::support::nodes::klamm;
use crate::support::raw::Client;
use crate::support::requests::new_group;
use crate::support::wait_until;
use kafka_protocol::messages::{GetTelemetrySubscriptionsRequest, PushTelemetryRequest};

fn start_with_subscription() -> (Broker, Console) {
    let (broker, console) = start("");
    klamm(&["client", "subscribe", "-b", broker.address()]).expect_success("klamm client subscribe");
    (broker, console)
}

/// OpenTelemetry's `MetricsData` with one gauge.
fn gauge(name: &str, value: f64) -> Vec<u8> {
    const AS_DOUBLE: u8 = (4 << 3) | 1;
    let field = |number: u8, bytes: &[u8]| -> Vec<u8> {
        assert!(bytes.len() < 128, "the length fits into one byte");
        [&[(number << 3) | 2, bytes.len() as u8][..], bytes].concat()
    };
    let point = [&[AS_DOUBLE][..], &value.to_le_bytes()[..]].concat();
    let metric = [field(1, name.as_bytes()), field(5, &field(1, &point))].concat();
    field(1, &field(2, &field(2, &metric)))
}

/// Pushes the metrics of a new client instance that has not polled for three minutes.
fn push_as_stuck_consumer(client: &mut Client) {
    let subscription = client.call(&GetTelemetrySubscriptionsRequest::default(), 0);
    let push = PushTelemetryRequest::default()
        .with_client_instance_id(subscription.client_instance_id)
        .with_subscription_id(subscription.subscription_id)
        .with_metrics(gauge("org.apache.kafka.consumer.last.poll.seconds.ago", 180.0).into());
    assert_eq!(client.call(&push, 0).error_code, 0);
}

#[test]
fn the_diagnosis_of_a_lagging_group_uses_the_metrics_of_its_member() {
    let (broker, console) = start_with_subscription();
    let topic = topic_with(&broker, "t", vec![record("k", "unread", &[])]);
    let mut client = Client::connect(broker.address());
    let group = new_group(&mut client);
    let mut member = GroupMember::new("member", &group, std::slice::from_ref(&topic.name));
    wait_until("the member has its partition", || {
        member.apply(&client.call(&member.heartbeat(), 1)).unwrap();
        !member.partitions.is_empty() && !member.must_report
    });
    let diagnosis = || console.json(&format!("/group?id={}", group.as_str()))["diagnosis"].to_string();
    assert!(diagnosis().contains("has never committed"), "{}", diagnosis());
    push_as_stuck_consumer(&mut client);
    wait_until("the diagnosis has the cause", || diagnosis().contains("reports that it has not polled for 3 min"));
}

#[test]
fn at_most_500_clients_have_series() {
    let (broker, console) = start_with_subscription();
    let mut client = Client::connect(broker.address());
    for _ in 0..501 {
        push_as_stuck_consumer(&mut client);
    }
    let (_, metrics) = console.get("/metrics");
    assert!(metrics.contains("\nklamm_reporting_clients 501\n"), "{metrics}");
    assert_eq!(metrics.lines().filter(|line| line.contains("client_instance_id=")).count(), 500);
}
