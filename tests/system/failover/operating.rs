//! A cluster of Klamm grows, is rebalanced and changes the roles of its nodes, while clients work.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::failover::cluster::{Cluster, SETTINGS, TIMEOUT, WITH_ACLS, controllers, partitions, voters};
use crate::failover::network::address;
use crate::failover::nodes::klamm;
use crate::failover::pauses::Writer;
use crate::failover::{ONE_AT_A_TIME, ledger};
use crate::support::StopOnDrop;
use crate::support::batch::Batch;
use crate::support::broker;
use crate::support::cluster::Role;
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce, topic_name};

const FIRST: [u8; 3] = [1, 2, 3];

fn succeed(broker: u8, line: &str) -> String {
    klamm(broker, &line.split(' ').collect::<Vec<_>>()).expect_success(line)
}

/// A column of `klamm cluster`.
fn column(name: &str) -> Vec<Value> {
    let nodes: Vec<Value> = serde_json::from_str(&succeed(1, "cluster -o json")).expect("the output is JSON");
    nodes.iter().map(|node| node[name].clone()).collect()
}

#[test]
fn a_single_broker_grows_into_three_nodes_whose_roles_can_change() {
    let _alone = ONE_AT_A_TIME.lock();
    let program = ledger::program();
    let mut cluster = Cluster::without_nodes(&FIRST);
    let alone =
        format!("listeners=PLAINTEXT://{}:9092\ndefault.replication.factor=1\nmin.insync.replicas=1\n", address(1));
    cluster.add_node(1, Role::Both, None, &format!("{SETTINGS}{WITH_ACLS}{alone}"));
    cluster.start_nodes();
    let clients = ledger::start(program, &cluster);
    let set_user = ["user", "set", "alice", "-b", &format!("{}:9092", address(1))];
    run(broker::program().args(set_user), b"secret\n", TIMEOUT).expect_success("user set");

    let together = format!("{SETTINGS}{WITH_ACLS}controller.quorum.voters={}\n", voters(&FIRST));
    cluster.node(1).stop();
    cluster.node(1).configure(&together);
    cluster.node(1).start_and_kill(Duration::from_millis(50));
    cluster.node(1).start();
    for id in [2, 3] {
        let node = cluster.add_node(id, Role::Both, None, &together);
        node.start_and_kill(Duration::from_millis(100));
        node.start();
    }
    cluster.wait_until_settled();
    assert_eq!(column("roles"), ["broker,controller"; 3]);
    let refused = klamm(1, &["cluster", "ready-to-restart", "1"]);
    assert!(refused.code == Some(1) && refused.output.contains("needs 1 of 1 replicas"), "{}", refused.output);
    assert!(
        klamm(1, &["cluster", "rebalance", "--replicas", "3", "--yes"])
            .errors
            .contains("lower its min.insync.replicas")
    );
    let set_default = |setting| klamm(1, &["config", "set", "broker", "", setting]).expect_success(setting);
    set_default("min.insync.replicas=1");
    std::thread::scope(|scope| {
        let rebalance = scope.spawn(|| klamm(1, &["cluster", "rebalance", "--replicas", "3", "--yes"]));
        cluster.wait_until("a move has begun", |cluster| {
            let all = partitions(1, &cluster.topic).unwrap_or_default();
            all.iter().any(|partition| partition.replica_nodes.len() > 1) || rebalance.is_finished()
        });
        cluster.node(3).kill_and_restart();
    });
    cluster.wait_until_settled();
    succeed(1, "cluster rebalance --replicas 3 --yes");
    set_default("min.insync.replicas=2");

    succeed(2, "cluster remove-controller 1");
    cluster.restart(1, |node, _| {
        node.role = Role::Broker;
        node.configure(&format!("{SETTINGS}{WITH_ACLS}controller.quorum.bootstrap.servers={}\n", controllers(&[2, 3])));
    });
    assert_eq!(column("roles"), ["broker", "broker,controller", "broker,controller"]);
    assert!(klamm(1, &["cluster", "ready-to-restart", "2"]).output.contains("not a majority"));
    cluster.restart(1, |node, _| {
        node.role = Role::Both;
        node.configure(&together);
    });
    assert_eq!(column("roles"), ["broker,controller"; 3]);

    cluster.node(1).lose_disk();
    cluster.node(1).start();
    cluster.wait_until_settled();
    assert!(succeed(1, "user list").contains("alice"));
    clients.expect_progress(100, TIMEOUT);
    ledger::check(clients, &mut cluster);
}

/// The 99th percentile of acknowledgements while `work` runs, with a record every 2 ms to each partition in turn.
fn p99_during(topic: &Topic, work: impl FnOnce()) -> Duration {
    let is_done = AtomicBool::new(false);
    let write = || {
        let all = partitions(1, topic).expect("the broker runs");
        let mut writers: Vec<_> = all.iter().map(|partition| Writer::new(topic, partition, 1)).collect();
        let (mut times, deadline) = (Vec::new(), Instant::now() + TIMEOUT);
        while !is_done.load(Relaxed) && Instant::now() < deadline {
            let (since, writer) = (Instant::now(), &mut writers[times.len() % all.len()]);
            while writer.write().is_none() && Instant::now() < deadline {}
            times.push(since.elapsed());
            std::thread::sleep(Duration::from_millis(2));
        }
        times.sort_unstable();
        times[times.len() * 99 / 100]
    };
    std::thread::scope(|scope| {
        let running = StopOnDrop(&is_done);
        let writing = scope.spawn(write);
        work();
        drop(running);
        writing.join().expect("the writer does not panic")
    })
}

/// Adds a fourth broker to three with 150 MB each, and rebalances. Returns the p99 of a producer before, during and after that.
fn fill_a_new_broker(cluster: &mut Cluster, sample: Duration) -> [Duration; 3] {
    let settings = format!("{SETTINGS}controller.quorum.voters={}\n", voters(&FIRST));
    for id in FIRST {
        cluster.add_node(id, Role::Both, None, &settings);
    }
    cluster.start_nodes();
    succeed(1, "topic create skewed --partitions 54");
    cluster.wait_until_settled();
    let skewed = Topic { name: topic_name("skewed"), id: Default::default() };
    let batch = Batch::of(&[&"x".repeat(100_000)]).build();
    for partition in partitions(1, &skewed).expect("the broker runs") {
        let (index, leader) = (partition.partition_index, partition.leader_id.0 as u8);
        let mut client = Client::connect(&format!("{}:9092", address(leader)));
        for _ in 0..=index {
            cluster.wait_until("the leader accepts a batch", |_| {
                produce(&mut client, 9, &skewed, index, batch.clone()).error_code == 0
            });
        }
    }
    cluster.add_node(4, Role::Broker, None, &settings).start();
    cluster.wait_until_settled();
    assert!(succeed(1, "cluster rebalance --dry-run").contains("skewed"));
    assert_eq!(column("replicas")[3], 0);
    let before = p99_during(&skewed, || std::thread::sleep(sample));
    let since = Instant::now();
    let during = p99_during(&skewed, || drop(succeed(1, "cluster rebalance --throttle 8MB --yes")));
    assert!(since.elapsed() > Duration::from_secs(4), "the throttle has no effect");
    [before, during, p99_during(&skewed, || std::thread::sleep(sample))]
}

#[test]
fn a_rebalance_fills_a_new_broker_and_drains_another() {
    let _alone = ONE_AT_A_TIME.lock();
    let mut cluster = Cluster::without_nodes(&[1, 2, 3, 4]);
    fill_a_new_broker(&mut cluster, Duration::from_millis(500));
    for name in ["data_bytes", "leaders"] {
        let values: Vec<u64> = column(name).iter().filter_map(Value::as_u64).collect();
        println!("{name}: {values:?}");
        assert!(values.len() == 4 && values.iter().all(|one| values.iter().all(|two| one * 10 < two * 11)));
    }
    assert!(
        klamm(1, &["cluster", "rebalance", "--yes"]).errors.contains("nothing to move"),
        "the throttle is gone too"
    );
    succeed(1, "cluster rebalance --drain 2 --yes");
    cluster.wait_until("broker 2 is empty", |_| column("replicas") == [60, 0, 60, 60]);
}

#[test]
#[ignore = "compares latencies; needs a release build and a quiet machine"]
fn costs_of_a_rebalance() {
    let _alone = ONE_AT_A_TIME.lock();
    let mut cluster = Cluster::without_nodes(&[1, 2, 3, 4]);
    let [before, during, after] = fill_a_new_broker(&mut cluster, Duration::from_secs(10));
    println!("p99: {before:?} before, {during:?} during, {after:?} after");
    assert!(during.max(after) < 2 * before);
}
