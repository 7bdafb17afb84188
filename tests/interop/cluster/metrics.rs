//! Metrics of a broker in a cluster.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::{ALONE, Endpoint, create, join, partition_state, replicate_both_ways};
use crate::external::apache_kafka::ApacheKafka;
use crate::support::cluster::Node;
use crate::support::wait_until;

/// The value of a metric on this page.
fn metric(page: &str, name: &str) -> f64 {
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("{name} is not in\n{page}")).parse().expect("the value is a number")
}

#[test]
fn metrics_show_replication_and_in_sync_replicas() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let klamm = Node::broker(2, kafka.controller()).with_console().start();
    let mut other = join(&kafka, 3, &[]);
    let address = klamm.console();
    let page = || {
        let mut stream = TcpStream::connect(&address).expect("the broker serves metrics");
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").expect("the broker reads the request");
        let mut page = String::new();
        stream.read_to_string(&mut page).expect("the response is text");
        page
    };

    let (one, two) = (Endpoint::theirs(&kafka), Endpoint::ours(2, &klamm));
    let [copied, led] = replicate_both_ways([&one, &two], &["one", "two", "three"]).map(|topic| topic.name);
    let metrics = page();
    let of = |metric: &str, topic: &str| format!("kafka_server_brokertopicmetrics_{metric}_total{{topic=\"{topic}\"}}");
    assert_eq!(metric(&metrics, &of("messagesin", &led)), 3.0);
    assert_eq!(metric(&metrics, &of("messagesin", &copied)), 0.0, "only the leader counts produced records");
    assert_eq!(metric(&metrics, &of("bytesout", &led)), 0.0, "fetches of followers do not count as consumption");
    let bytes = |way: &str| metric(&metrics, &format!("kafka_server_brokertopicmetrics_replicationbytes{way}_total"));
    assert!(bytes("in") > 0.0 && bytes("in") == bytes("out"), "{} {}", bytes("in"), bytes("out"));
    assert_eq!(metric(&metrics, "kafka_server_replicafetchermanager_maxlag{clientId=\"Replica\"}"), 0.0);
    assert_eq!(metric(&metrics, "kafka_server_raftmetrics_current_state{current_state=\"observer\"}"), 1.0);
    assert_eq!(metric(&metrics, "kafka_server_kafkaserver_brokerstate"), 3.0);

    let mut client = one.client();
    let shared = create(&mut client, &[2, 3]);
    wait_until("both replicas are in sync", || partition_state(&mut client, &shared) == (2, vec![2, 3]));
    let behind = |metrics: &str| metric(metrics, "kafka_server_replicamanager_underreplicatedpartitions");
    assert_eq!(behind(&page()), 0.0);
    create(&mut client, &[3]);
    let leaderless = |metrics: &str| metric(metrics, "kafka_controller_kafkacontroller_offlinepartitionscount");
    assert_eq!(leaderless(&page()), 0.0);
    assert!(other.stop().0.success());
    wait_until("a partition is under-replicated", || behind(&page()) == 1.0);
    wait_until("a partition has no leader", || leaderless(&page()) == 1.0);
    other.restart();
    wait_until("all replicas are in sync again", || behind(&page()) == 0.0);
    assert!(metric(&page(), "kafka_server_replicamanager_isrexpands_total") >= 1.0);
}
