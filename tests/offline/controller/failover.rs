//! Failed nodes are detected long before their sessions expire. The sessions here outlast the tests, so only the fast path can fence.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::replicas::metrics;
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node, concurrently, reserve_address};
use crate::support::console::Console;
use crate::support::nodes::{partitions, replicated, wait_until_in_sync, write};
use crate::support::programs::shell::Shell;
use crate::support::requests::Topic;
use crate::support::wait_until;

const FAILOVER: &str = "failed over from a broker";
const LONG_SESSION: &str = "broker.session.timeout.ms=600000";

fn wait_until_left(id: i32, observer: &Broker, topic: &Topic) {
    wait_until("the broker has left all ISRs", || {
        let partitions = partitions(&mut observer.client(), topic);
        partitions.iter().all(|one| one.leader_id.0 >= 0 && one.isr_nodes.iter().all(|member| member.0 != id))
    });
}

fn wait_for_metric(node: &Broker, sample: &str) {
    wait_until(sample, || metrics(node).contains(&format!("\n{sample}\n")));
}

/// The position of the active controller among nodes with the IDs 1, 2 and 3.
fn active(nodes: &[Broker; 3]) -> usize {
    let log = nodes[0].log();
    let line = log.lines().rfind(|line| line.contains("found the active controller")).unwrap();
    (1..=3).position(|id| line.contains(&format!("controller={id}"))).unwrap()
}

#[test]
fn a_broker_that_dies_restarts_or_freezes_loses_its_partitions_within_its_session() {
    let cluster = Cluster::separate().on_controllers([LONG_SESSION]);
    let controller = cluster.node(CONTROLLER).with_console().start();
    let one = cluster.node(1).with_console().start();
    let two = cluster.node(2).start();
    let mut three = cluster.node(3).listen(&format!("PLAINTEXT://{}", reserve_address())).start();
    let topic = replicated(&[&one], 3);
    wait_until_in_sync(&one, &topic, 3);

    three.kill();
    wait_until_left(3, &one, &topic);
    wait_for_metric(&controller, "klamm_failovers_total{cause=\"died\"} 1");
    let log = controller.log();
    let line = log.lines().find(|line| line.contains(FAILOVER)).unwrap();
    assert!(["broker=3", "refused", "milliseconds=", "partitions=1"].iter().all(|part| line.contains(part)), "{line}");
    let events = Console::of(&one).get("/events").1;
    assert!(events.contains("Failed over from broker 3 after") && events.contains("1 with a new leader"), "{events}");
    three.restart();
    wait_until_in_sync(&one, &topic, 3);
    assert_eq!(controller.log().lines().filter(|line| line.contains(FAILOVER) && line.contains("broker=3")).count(), 1);

    three.kill();
    three.restart();
    wait_until_in_sync(&three, &topic, 3);
    wait_for_metric(&controller, "klamm_false_failovers_total 0");

    two.signal(Signal::STOP);
    wait_until_left(2, &one, &topic);
    wait_for_metric(&controller, "klamm_failovers_total{cause=\"silent\"} 1");
    two.signal(Signal::CONT);
    wait_for_metric(&controller, "klamm_false_failovers_total 1");
    wait_until_in_sync(&one, &topic, 3);
}

#[test]
fn the_port_of_a_broker_that_restarts_at_once_stays_closed_for_the_probes() {
    let cluster = Cluster::separate().on_controllers([LONG_SESSION]);
    let _controller = cluster.node(CONTROLLER).start();
    let address = reserve_address();
    let mut broker = cluster.node(1).listen(&format!("PLAINTEXT://{address}")).start();
    broker.kill();
    let killed_at = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_until("the port is open", || TcpStream::connect(&address).is_ok());
            assert!(killed_at.elapsed() >= Duration::from_millis(150), "{:?}", killed_at.elapsed());
        });
        broker.restart();
    });
}

#[test]
fn the_successor_of_a_dead_controller_fences_its_broker() {
    let cluster = Cluster::combined().on_controllers([LONG_SESSION]);
    let mut nodes = cluster.start([1, 2, 3]);
    let topic = replicated(&[&nodes[0]], 3);
    wait_until_in_sync(&nodes[0], &topic, 3);
    write(&nodes.each_ref(), &topic, "before");
    let lost = active(&nodes);
    nodes[lost].kill();
    wait_until_left(lost as i32 + 1, &nodes[(lost + 1) % 3], &topic);
    nodes[lost].restart();
    wait_until_in_sync(&nodes[lost], &topic, 3);
}

#[test]
fn a_rolling_restart_creates_a_new_first_user_but_not_a_deleted_one() {
    let users = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&users, "alice:alice-secret").unwrap();
    let toml = format!("[security]\nfirst_users = {:?}", users.path());
    let cluster = Cluster::combined().on_controllers([LONG_SESSION]);
    let mut nodes = concurrently([1, 2, 3].map(|id| cluster.node(id).with_toml(&toml)), Node::start);
    let list = |node: &Broker| Shell::new(node.address()).output("klamm user list");
    wait_until("alice is created", || nodes.iter().all(|node| list(node).contains("SCRAM-SHA-512")));
    let topic = replicated(&[&nodes[0]], 3);
    wait_until_in_sync(&nodes[0], &topic, 3);
    Shell::new(nodes[0].address()).output("klamm user delete alice --yes");
    std::fs::write(&users, "alice:alice-secret\nbob:bob-secret").unwrap();

    // The first successor has read the old file.
    let first = active(&nodes);
    for lost in [first, (first + 1) % 3, (first + 2) % 3] {
        nodes[lost].kill();
        wait_until_left(lost as i32 + 1, &nodes[(lost + 1) % 3], &topic);
        nodes[lost].restart();
        wait_until_in_sync(&nodes[lost], &topic, 3);
    }
    wait_until("bob is created", || list(&nodes[0]).contains("bob"));
    assert!(!list(&nodes[0]).contains("alice"));
}

#[test]
fn the_successor_of_a_frozen_controller_fences_its_broker() {
    let cluster = Cluster::combined().on_controllers([LONG_SESSION]);
    let nodes = cluster.start([1, 2, 3]);
    let topic = replicated(&[&nodes[0]], 3);
    wait_until_in_sync(&nodes[0], &topic, 3);
    write(&nodes.each_ref(), &topic, "before");
    let lost = active(&nodes);
    nodes[lost].signal(Signal::STOP);
    wait_until_left(lost as i32 + 1, &nodes[(lost + 1) % 3], &topic);
    nodes[lost].signal(Signal::CONT);
    wait_until_in_sync(&nodes[(lost + 1) % 3], &topic, 3);
}

#[test]
fn without_the_fast_path_a_dead_broker_keeps_its_session() {
    let cluster = Cluster::separate().on_controllers(["broker.session.timeout.ms=1500"]);
    let cluster = cluster.on_brokers(["broker.heartbeat.interval.ms=200"]);
    let controller = cluster.node(CONTROLLER).env("KLAMM_CLUSTER_FAST_FAILOVER", "false").with_console().start();
    let [mut one] = cluster.start([1]);
    one.kill();
    wait_until("the session has expired", || controller.log().contains("until its session expired"));
    wait_for_metric(&controller, "klamm_failovers_total{cause=\"died\"} 0");
}
