//! The commands with which an operator examines and repairs a cluster.

use std::process::Command;
use std::time::Duration;

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node, Place, reserve_port};
use crate::support::nodes::{BROKER_SETTINGS, id_of, quick_cluster};
use crate::support::process::{Finished, run};
use crate::support::programs::first_day;
use crate::support::programs::shell::Shell;
use crate::support::programs::terminal::Terminal;
use crate::support::raw::Client;
use crate::support::requests::{create_request_on, metadata_request, topic_name};
use crate::support::wait_until;

fn klamm(brokers: &str, line: &str, timeout: Duration) -> Finished {
    run(Command::new(env!("CARGO_BIN_EXE_klamm")).args(line.split(' ')).args(["-b", brokers]), b"", timeout)
}

fn cluster(broker: &Broker, line: &str) -> Finished {
    klamm(broker.address(), &format!("cluster {line}"), Duration::from_secs(30))
}

/// Waits until `klamm cluster health` fails with all these texts, and returns its output.
fn expect_ill(brokers: &str, texts: &[&str]) -> String {
    let mut output = String::new();
    wait_until(&format!("health reports {texts:?}"), || {
        let found = klamm(brokers, "cluster health -X request.timeout.ms=1500", Duration::from_secs(15));
        println!("{}{}", found.output, found.errors);
        output = found.output;
        found.code == Some(1) && texts.iter().all(|text| output.contains(text))
    });
    output
}

fn expect_healthy(broker: &Broker) {
    wait_until("the cluster is healthy", || cluster(broker, "health -o json").output.trim() == "[]");
}

/// Creates a topic with a partition for each list of replicas.
fn create(broker: &Broker, name: &str, replicas: &[&[i32]], settings: &[(&str, &str)]) {
    let request = create_request_on(&topic_name(name), replicas, settings);
    assert_eq!(Client::connect(broker.address()).call(&request, 7).topics[0].error_code, 0);
}

#[test]
fn health_names_a_frozen_broker_its_partitions_and_a_lost_controller() {
    let [mut controller, one, two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "alone", &[&[2]], &[]);
    create(&one, "strict", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    create(&one, "lenient", &[&[1, 2]], &[]);
    expect_healthy(&one);

    two.signal(Signal::STOP);
    let frozen_first = format!("{},{}", two.address(), one.address());
    let at_once = klamm(&frozen_first, "cluster health -X request.timeout.ms=3000", Duration::from_secs(15));
    assert!(at_once.code == Some(1) && at_once.output.contains("broker 2 is down"), "{}", at_once.output);
    let effects = "\n1 partition offline, without a leader: alone-0\n  log ends of alone-0: unknown on broker 2\n\
                   1 partition taking no writes with acks=all: strict-0\n\
                   1 partition working, but with replicas out of sync\n";
    assert!(expect_ill(&frozen_first, &[effects, "`klamm cluster elect`"]).starts_with("broker 2 is down"));
    two.signal(Signal::CONT);
    expect_healthy(&one);

    controller.kill();
    assert!(expect_ill(one.address(), &["no controller is active"]).starts_with("no controller"));
    let rows: Value = serde_json::from_str(&cluster(&one, "health -o json -X request.timeout.ms=1500").output).unwrap();
    assert!(rows[0]["topic"].is_null() && rows[0]["problem"].is_string(), "{rows}");
}

#[test]
fn health_does_not_blame_a_new_disk_whose_replica_waits_for_a_leader() {
    let [_controller, mut one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[1, 2]], &[]);
    expect_healthy(&one);
    one.kill();
    two.kill();
    two.wipe();
    two.restart();
    let output = expect_ill(two.address(), &["broker 1 is down", "offline, without a leader: a-0"]);
    assert!(output.contains("broker 2 has another data directory") && !output.contains("log of broker 2"), "{output}");
}

#[test]
fn health_names_a_damaged_replica_and_a_broker_that_may_wait_for_a_controller() {
    let [mut controller, one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[1, 2]], &[]);
    let folder = two.data().join("a-0");
    wait_until("the replica exists", || folder.exists());
    two.stop();
    // A segment that cannot be read.
    std::fs::create_dir(folder.join("00000000000000000007.log")).unwrap();
    two.restart();
    let output = expect_ill(one.address(), &["broker 2 has logs that are damaged", "1 partition working"]);
    assert!(!output.contains("Wait for"), "{output}");

    controller.kill();
    two.signal(Signal::STOP);
    let output = expect_ill(one.address(), &["no controller is active", "broker 2 accepts connections"]);
    assert!(!output.contains("empty data directory"), "{output}");
}

#[test]
fn health_names_a_leader_whose_log_has_a_later_epoch_than_the_metadata() {
    let [_controller, mut one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a-1", &[&[1, 2]], &[]);
    let mut produce = Command::new(env!("CARGO_BIN_EXE_klamm"));
    run(produce.args(["produce", "a-1", "-b", one.address()]), b"x\n", Duration::from_secs(30))
        .expect_success("produce");
    expect_healthy(&one);
    for broker in [&mut one, &mut two] {
        broker.stop();
        let folder = broker.data().join("a-1-0");
        let segment = folder.join("00000000000000000000.log");
        let mut batch = std::fs::read(&segment).unwrap();
        // The leader epoch, which the checksum does not cover.
        batch[12..16].copy_from_slice(&1000_i32.to_be_bytes());
        std::fs::write(segment, batch).unwrap();
        std::fs::write(folder.join("leader-epoch-checkpoint"), "0\n1\n1000 0\n").unwrap();
    }
    two.restart();
    one.restart();
    let texts = ["1 partition offline, because the leader refuses to lead: a-1-0", "`klamm cluster recover`"];
    let output = expect_ill(one.address(), &texts);
    assert!(!output.contains("working") && !output.contains("Wait for"), "{output}");
    let rows: Value = serde_json::from_str(&cluster(&one, "health -o json").output).unwrap();
    assert_eq!((&rows[0]["topic"], &rows[0]["state"]), (&json!("a-1"), &json!("offline")));
    assert!(rows[0]["causes"][0].as_str().unwrap().starts_with("the metadata is older"), "{rows}");
}

#[test]
fn moves_to_a_dead_broker_are_named_and_cancelled_and_the_broker_is_unregistered() {
    let [controller, one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[1], &[1], &[1]], &[("leader.replication.throttled.replicas", "*")]);
    expect_healthy(&one);
    let refused = cluster(&one, "unregister 2");
    assert!(refused.code == Some(1) && refused.errors.contains("it is running"), "{}", refused.errors);

    two.kill();
    let move_to_two = |indexes: &[i32]| {
        let target = |index: &i32| {
            ReassignablePartition::default().with_partition_index(*index).with_replicas(Some(vec![BrokerId(2)]))
        };
        let topic = ReassignableTopic::default().with_name(topic_name("a"));
        let topics = vec![topic.with_partitions(indexes.iter().map(target).collect())];
        let request = AlterPartitionReassignmentsRequest::default().with_topics(topics);
        let moved = Client::connect(one.address()).call(&request, 0);
        assert!(moved.responses[0].partitions.iter().all(|partition| partition.error_code == 0));
    };
    let json_of = |line: &str| serde_json::from_str::<Value>(&cluster(&one, line).output).unwrap();
    let is_throttled = || {
        let shown = klamm(one.address(), "config show topic a -o json", Duration::from_secs(30));
        shown.expect_success("config show").contains("\"*\"")
    };
    move_to_two(&[0, 1, 2]);
    wait_until("a rebalance names the broker", || {
        let waiting = klamm(one.address(), "cluster rebalance --yes", Duration::from_secs(1)).errors;
        waiting.contains("waiting for broker 2; broker 2 is down: start it, or run `klamm cluster cancel-moves --to 2`")
    });
    let row = &json_of("health -o json")[0];
    assert_eq!((&row["problem"], &row["missing_replicas"]), (&json!("replicas are behind"), &json!([2])), "{row}");
    assert_eq!(cluster(&one, "unregister 2").code, Some(2), "it has replicas, so the command asks");

    let cancelled = json_of("cancel-moves -t a -p 1 --yes -o json");
    assert_eq!(cancelled, json!([{"topic": "a", "partition": 1, "from": [1], "to": [2]}]));
    assert_eq!(json_of("cancel-moves --to 1 --dry-run -o json"), json!([]));
    assert_eq!(json_of("cancel-moves --dry-run -o json").as_array().unwrap().len(), 2);
    assert!(!cluster(&one, "cancel-moves --dry-run").errors.contains("may be lost"));
    assert_eq!(cluster(&one, "cancel-moves -t unknown --yes").code, Some(1));
    assert_eq!(cluster(&one, "cancel-moves -t a -p 3 --yes").code, Some(2));
    assert!(is_throttled());
    cluster(&one, "cancel-moves --to 2 --yes").expect_success("cancel-moves");
    wait_until("the throttle is removed", || !is_throttled());

    move_to_two(&[0]);
    cluster(&one, "rebalance --drain 2 --yes").expect_success("drain");
    assert_eq!(cluster(&one, "rebalance --drain 7 --yes").code, Some(2));
    expect_ill(one.address(), &["broker 2 is down", "klamm cluster unregister 2"]);
    assert_eq!(cluster(&one, "unregister 2").expect_success("unregister"), "broker 2 is no longer registered\n");
    assert_eq!(cluster(&one, "unregister 2").expect_success("unregister"), "broker 2 is not registered\n");
    controller.assert_logged_change("changed reassignments");
    controller.assert_logged_change("unregistered broker");
    expect_healthy(&one);
}

#[test]
fn a_rebalance_stops_if_the_earlier_moves_are_cancelled_and_continues_if_they_complete() {
    let [_controller, one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[1]], &[]);
    two.stop();
    let shell = Shell::new(one.address());
    let wait_for_a_move = || {
        let target = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(2), BrokerId(1)]));
        let topic = ReassignableTopic::default().with_name(topic_name("a")).with_partitions(vec![target]);
        let moved = one.client().call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]), 0);
        assert_eq!(moved.responses[0].partitions[0].error_code, 0);
        let running = shell.start("klamm cluster rebalance --yes 2>&1; echo exit $?");
        while !running.next_line().starts_with("partitions still moving") {}
        running
    };
    let running = wait_for_a_move();
    cluster(&one, "cancel-moves --yes").expect_success("cancel-moves");
    let mut lines = std::iter::repeat_with(|| running.next_line()).filter(|line| !line.starts_with("partitions still"));
    assert_eq!(lines.next().unwrap(), "klamm: another command has cancelled or replaced 1 move");
    assert_eq!(lines.next().unwrap(), "exit 1");

    let running = wait_for_a_move();
    two.restart();
    assert_eq!(std::iter::repeat_with(|| running.next_line()).find(|line| line.starts_with("exit")).unwrap(), "exit 0");
}

#[test]
fn one_topic_gets_more_replicas_and_fewer_again() {
    let [_controller, one, _two, _three] = quick_cluster().start([CONTROLLER, 1, 2, 3]);
    create(&one, "orders", &[&[1], &[2]], &[]);
    create(&one, "other", &[&[1]], &[]);
    let shell = Shell::new(one.address());
    shell.output("seq 100 | klamm produce orders");
    let replicas = |topic: &str| {
        let described = shell.json(&format!("klamm topic describe {topic}"));
        Vec::from_iter(
            described["partitions"].as_array().unwrap().iter().map(|one| one["replicas"].as_array().unwrap().len()),
        )
    };
    shell.fails("klamm topic set-replicas orders -r 4 -y", 2, "too few brokers run for 4 replicas");
    shell.output("klamm topic set-replicas orders -r 3 --dry-run");
    assert_eq!(replicas("orders"), [1, 1]);
    for count in [3, 3, 2] {
        shell.output(&format!("klamm topic set-replicas orders -r {count} -y"));
        assert_eq!((replicas("orders"), replicas("other")), (vec![count; 2], vec![1]));
    }
    assert!(!shell.output("klamm topic describe orders").contains("throttled"));
    assert_eq!(shell.output("klamm consume orders --from start --until end").lines().count(), 100);
}

#[test]
fn health_notes_that_two_controllers_survive_no_failure() {
    let [one, _two] = Cluster::at([1, 2].map(|id| (id, Place::on_loopback()))).start([1, 2]);
    expect_healthy(&one);
    assert!(cluster(&one, "health").errors.contains("survives no failure"));
}

#[test]
fn a_clean_rolling_restart_warns_of_no_missing_controller() {
    let mut nodes = Cluster::combined().start([1, 2, 3]);
    create(&nodes[0], "orders", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
    let started = nodes.each_ref().map(|node| node.log().len());
    for node in &mut nodes {
        expect_healthy(node);
        assert!(node.stop().0.success());
        node.restart();
    }
    for (node, from) in nodes.iter().zip(started) {
        let log = node.log();
        let is_false_alarm = |line: &&str| {
            line.contains(" WARN ") && ["could not", "active controller"].iter().any(|words| line.contains(words))
        };
        assert_eq!(log[from..].lines().find(is_false_alarm), None);
    }
}

#[test]
fn add_controller_waits_for_a_broker_to_become_a_controller() {
    let [controller, one, two] = quick_cluster().start([CONTROLLER, 1, 2]);
    let shell = Shell::new(one.address());
    shell.fails("klamm cluster add-controller 7", 2, "does not follow the metadata log");
    shell.fails("klamm cluster add-controller 2 -X request.timeout.ms=1000", 1, "has caught up");

    let running = shell.start("klamm cluster add-controller 2 2>&1");
    assert_eq!(running.next_line(), "waiting for controller 2 to catch up with the metadata log");
    let _two = restart_as_observer(two, &controller);
    assert_eq!(running.next_line(), "node 2 is a voter");
    controller.assert_logged_change("added controller");
    shell.output("klamm cluster remove-controller 2");
    controller.assert_logged_change("removed controller");
}

#[test]
fn a_node_that_has_just_died_does_not_become_a_voter() {
    let [controller, one, two] = quick_cluster().start([CONTROLLER, 1, 2]);
    let mut two = restart_as_observer(two, &controller);
    create(&two, "before", &[&[2]], &[]);
    two.kill();
    Shell::new(one.address()).fails("klamm cluster add-controller 2 -X request.timeout.ms=5000", 1, "has caught up");
    create(&one, "after", &[&[1]], &[]);
}

/// Gives a broker the role of a controller too.
fn restart_as_observer(mut broker: Broker, controller: &Broker) -> Broker {
    let id = id_of(&broker);
    broker.stop();
    let own = format!("127.0.0.1:{}", reserve_port());
    let node = Node::broker(id, &format!("{},{own}", controller.address())).in_directory(broker.into_directory());
    let node = node.listen(&format!("PLAINTEXT://127.0.0.1:0,CONTROLLER://{own}"));
    node.set(BROKER_SETTINGS).set(["process.roles=broker,controller", "controller.listener.names=CONTROLLER"]).start()
}

#[test]
fn a_drain_asks_for_the_broker_that_has_the_only_replica() {
    let [_controller, one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[2]], &[]);
    expect_healthy(&one);
    two.stop();
    let shell = Shell::new(one.address());
    let running = shell.start("klamm cluster rebalance --drain 2 --yes 2>&1");
    while !running.next_line().contains("broker 2 is down: start it, because a partition without a leader") {}
    two.restart();
    while !running.next_line().starts_with("done;") {}
}

#[test]
fn a_broker_that_returns_during_the_question_is_not_unregistered() {
    let [_controller, one, mut two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[1, 2]], &[]);
    expect_healthy(&one);
    two.stop();
    let shell = Shell::new(one.address());
    let mut terminal = Terminal::open();
    let running = shell.start(&format!("klamm cluster unregister 2 <{} 2>&1", terminal.path()));
    while !running.next_line().starts_with("Broker 2 still has") {}
    two.restart();
    expect_healthy(&one);
    terminal.type_line("y");
    let refusal = running.next_line();
    assert!(refusal.contains("cannot unregister broker 2: it is running"), "{refusal}");
}

#[test]
fn a_cancellation_keeps_a_new_replica_that_the_newest_records_need() {
    let [_controller, one, mut two, _three, mut four] = quick_cluster().start([CONTROLLER, 1, 2, 3, 4]);
    create(&one, "a", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    four.stop();
    let target = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(3), BrokerId(4)]));
    let topic = ReassignableTopic::default().with_name(topic_name("a")).with_partitions(vec![target]);
    let moved = one.client().call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]), 0);
    assert_eq!(moved.responses[0].partitions[0].error_code, 0);
    wait_until("the new replica is in sync", || {
        let topic = one.client().call(&metadata_request(&[&topic_name("a")]), 12).topics.remove(0);
        topic.partitions[0].isr_nodes.len() == 3
    });
    let warns = || cluster(&one, "cancel-moves --dry-run").errors.contains("a-0 stays on brokers 1, 3");
    assert!(!warns());
    two.stop();
    wait_until("the preview warns", warns);

    let cancelled = cluster(&one, "cancel-moves --yes");
    assert_eq!(cancelled.code, Some(0), "{}", cancelled.errors);
    wait_until("the partition has both copies and no other replica", || {
        let topic = one.client().call(&metadata_request(&[&topic_name("a")]), 12).topics.remove(0);
        topic.partitions[0].replica_nodes == [BrokerId(1), BrokerId(3)] && topic.partitions[0].isr_nodes.len() == 2
    });
}

#[test]
fn a_cancellation_that_leaves_a_move_running_fails() {
    let [_controller, one, mut two, mut three, _four, mut five] = quick_cluster().start([CONTROLLER, 1, 2, 3, 4, 5]);
    create(&one, "a", &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    five.stop();
    let target = ReassignablePartition::default().with_replicas(Some([1, 4, 5].map(BrokerId).to_vec()));
    let topic = ReassignableTopic::default().with_name(topic_name("a")).with_partitions(vec![target]);
    let moved = one.client().call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]), 0);
    assert_eq!(moved.responses[0].partitions[0].error_code, 0);
    let wait_for_isr = |size: usize| {
        wait_until("the ISR has changed", || {
            let topic = one.client().call(&metadata_request(&[&topic_name("a")]), 12).topics.remove(0);
            topic.partitions[0].isr_nodes.len() == size
        });
    };
    wait_for_isr(4);
    three.stop();
    wait_for_isr(3);
    // Broker 2 stays eligible, and is the first that the command replaces.
    two.stop();
    wait_for_isr(2);

    let first = cluster(&one, "cancel-moves --yes");
    assert_eq!(first.code, Some(2), "{}", first.errors);
    assert!(first.errors.contains("could not end 1 move, such as that of a-0"), "{}", first.errors);
    let second = cluster(&one, "cancel-moves --yes");
    assert_eq!(second.code, Some(0), "{}", second.errors);
    assert!(second.errors.contains("a-0 stays on brokers 1, 2, 4"), "{}", second.errors);
}

#[test]
fn a_drain_that_max_bytes_leaves_unfinished_fails() {
    let [_controller, one, _two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "a", &[&[2]], &[]);
    expect_healthy(&one);
    first_day::output(one.address(), &["produce", "a"], "record\n");
    let partial = cluster(&one, "rebalance --drain 2 --max-bytes 1 --yes");
    assert!(partial.code == Some(1) && partial.errors.contains("1 partition must still move"), "{}", partial.errors);
    cluster(&one, "rebalance --drain 2 --max-bytes 1MB --yes").expect_success("drain");
}

#[test]
fn a_cancellation_that_may_lose_records_says_so_and_is_no_part_of_a_drain() {
    let [_controller, mut one, two, mut three] = quick_cluster().start([CONTROLLER, 1, 2, 3]);
    create(&two, "a", &[&[1]], &[("unclean.leader.election.enable", "true")]);
    three.stop();
    let target = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(2), BrokerId(3)]));
    let topic = ReassignableTopic::default().with_name(topic_name("a")).with_partitions(vec![target]);
    let mut client = Client::connect(two.address());
    let moved = client.call(&AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]), 0);
    assert_eq!(moved.responses[0].partitions[0].error_code, 0);
    let mut wait_for_isr = |isr: &[i32]| {
        wait_until("the ISR changes", || {
            let topic = client.call(&metadata_request(&[&topic_name("a")]), 12).topics.remove(0);
            topic.partitions.iter().flat_map(|one| &one.isr_nodes).map(|id| id.0).eq(isr.iter().copied())
        });
    };
    wait_for_isr(&[1, 2]);
    one.stop();
    wait_for_isr(&[2]);

    let drain = cluster(&two, "rebalance --drain 3 --yes");
    assert!(drain.code == Some(2) && drain.errors.contains("without losing records"), "{}", drain.errors);
    let unconfirmed = cluster(&two, "cancel-moves");
    let warning = "Acknowledged records may be lost: no earlier replica of a-0 is in sync";
    assert!(unconfirmed.code == Some(2) && unconfirmed.errors.contains(warning), "{}", unconfirmed.errors);
    let confirmed = cluster(&two, "cancel-moves --yes");
    assert!(confirmed.code == Some(0) && confirmed.errors.contains("cancelled 1 move"), "{}", confirmed.errors);
}

#[test]
fn each_broker_has_a_directory_for_its_last_partition_of_an_empty_topic() {
    let [_controller, one, two] = quick_cluster().start([CONTROLLER, 1, 2]);
    create(&one, "t", &[&[1], &[1], &[2], &[2]], &[]);
    let directories =
        |broker: &Broker| Vec::from_iter((0..4).filter(|index| broker.data().join(format!("t-{index}")).exists()));
    wait_until("they are created", || [&one, &two].map(directories) == [[1], [3]]);
}
