//! Topics that a broker creates at its start.

use crate::console::cluster::new_cluster;
use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;

#[test]
fn missing_topics_are_created_and_existing_ones_stay_as_they_are() {
    let mut directory = tempfile::tempdir().unwrap();
    let first = "[topic.a]\npartitions = 2\nretention.ms = '1h'";
    let second = "[topic.a]\npartitions = 5\nretention.ms = '2h'\n[topic.b]\nreplication = 3\n[topic.c]";
    for (text, topics) in [(first, 1), (second, 2)] {
        let mut broker = Broker::start_by_file(directory, text);
        let shell = Shell::new(broker.address());
        assert_eq!(shell.json("klamm topic list").as_array().unwrap().len(), topics);
        assert_eq!(shell.json("klamm topic list")[0]["partitions"], 2);
        assert!(shell.output("klamm topic describe a").contains("3600000"));
        assert_eq!(broker.log().contains("could not create a topic"), text == second, "{}", broker.log());
        assert!(broker.stop().0.success());
        directory = broker.into_directory();
    }
}

#[test]
fn a_cluster_creates_a_topic_when_it_has_enough_brokers() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let one = cluster.node(1).env("KAFKA_CREATE_TOPICS", "early:1:1\nlate:partitions=3:replication=2").start();
    let shell = Shell::new(one.address());
    assert_eq!(shell.json("klamm topic list").as_array().unwrap().len(), 1);
    let _two = cluster.node(2).start();
    wait_until("the second topic exists", || shell.json("klamm topic list")[1]["partitions"] == 3);
}
