//! The console of a broker in a cluster.

use crate::console::record;
use crate::support::batch::{Batch, Record};
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node};
use crate::support::console::{Console, each};
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, metadata_request, produce, topic_name};
use crate::support::wait_until;
use serde_json::{Value, json};

/// A cluster whose internal topics have one partition with one replica.
pub fn new_cluster() -> Cluster {
    let single = |topic| [format!("{topic}.num.partitions=1"), format!("{topic}.replication.factor=1")];
    Cluster::separate()
        .on_brokers(["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"].map(single).concat())
        .on_brokers(["transaction.state.log.min.isr=1", "share.coordinator.state.topic.min.isr=1"])
}

/// Starts a broker whose console allows changes.
pub fn start_with_console(node: Node) -> (Broker, Console) {
    let broker = node.with_console().env("KLAMM_ADMIN_WRITE", "true").start();
    let console = Console::of(&broker);
    (broker, console)
}

#[test]
fn changes_reach_the_controller_and_findings_are_ordered_by_harm() {
    let cluster = new_cluster();
    let mut controller = cluster.node(CONTROLLER).start();
    let [(one, console), (mut two, other)] = [1, 2].map(|id| start_with_console(cluster.node(id)));
    for name in ["relaxed", "strict", "gone"] {
        console.change("/topics", &format!("name={name}&partitions=2&replicas=2"));
    }
    console.change("/topics/strict/change", "what=set&name=min.insync.replicas&value=2");
    let settings = console.json("/topics/strict/settings");
    let own: Vec<&Value> =
        settings["settings"].as_array().unwrap().iter().filter(|setting| setting["source"] == "topic").collect();
    assert_eq!((&own[0]["name"], &own[0]["value"]), (&json!("min.insync.replicas"), &json!("2")));
    console.change("/topics/relaxed/change", "what=grow&value=3");
    console.change("/topics/gone/change", "what=delete&name=gone");
    console.change("/users", "user=ada&password=secret");
    assert_eq!(each(&console.json("/topics")["topics"], "partitions"), json!([3, 2]));
    wait_until("the other broker has the user", || each(&other.json("/users")["users"], "name") == json!(["ada"]));
    assert_eq!(each(&console.json("/cluster")["nodes"], "id"), json!([1, 2, 100]));

    // The follower of a partition finds records by their time, too, also within a batch.
    let (mut client, name) = (Client::connect(one.address()), topic_name("strict"));
    let found = client.call(&metadata_request(&[&name]), 12).topics.remove(0);
    let led = found.partitions.iter().find(|partition| partition.leader_id.0 == 1).unwrap().partition_index;
    let topic = Topic { name, id: found.topic_id };
    let records = (1..=5).map(|second| Record { timestamp: second * 1000, ..record("k", "v", &[]) }).collect();
    assert_eq!(produce(&mut client, 9, &topic, led, Batch { records, ..Batch::of(&[""]) }.build()).error_code, 0);
    let later = "/topics/strict/messages?from=time&at=1970-01-01+00:00:03.500";
    wait_until("the follower shows the records", || each(&other.json(later)["records"], "offset") == json!([3, 4]));
    // It shows a record before it has learned that the record is committed.
    other.change("/topics/strict/send", &format!("partition={led}&value=sent"));
    assert_eq!(other.json(&format!("/topics/strict/{led}/5"))["payload"], "sent");
    assert_eq!(console.json("/")["findings"].as_array().unwrap().iter().find(|of| of["harm"] == "outage"), None);

    two.stop();
    wait_until("the first page reports the missing replicas", || {
        let kinds = each(&console.json("/")["findings"], "kind");
        kinds.as_array().unwrap().starts_with(&[
            json!("under_min_isr"),
            json!("brokers_down"),
            json!("under_replicated"),
        ])
    });
    controller.kill();
    wait_until("the first page reports the controller", || console.json("/")["findings"][0]["kind"] == "no_controller");
}

#[test]
fn a_download_from_a_follower_has_all_committed_records_or_fails() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [(mut one, leader), (two, follower), (mut three, _)] = [1, 2, 3].map(|id| start_with_console(cluster.node(id)));
    let request = create_request_on(&topic_name("t"), &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    assert_eq!(one.client().call(&request, 7).topics[0].error_code, 0);
    let shell = Shell::new(one.address());
    shell.output("echo first | klamm produce t");
    let download = "/topics/t/download?format=jsonl";
    leader.change("/topics/t/send", "value=second");
    assert_eq!(follower.get(download).1.lines().count(), 2);

    three.stop();
    // As after a crash, the next leader starts with a high watermark before this record.
    shell.output("echo hidden | klamm produce t -X acks=1");
    let segment = two.data().join("t-0/00000000000000000000.log");
    wait_until("the next leader has the record", || {
        String::from_utf8_lossy(&std::fs::read(&segment).unwrap()).contains("hidden")
    });
    one.stop();
    let (_one, follower) = start_with_console(cluster.node(1).in_directory(one.into_directory()));
    wait_until("the follower is in sync", || {
        let partition = &follower.json("/topics/t")["partitions"][0];
        partition["leader"] == 2 && partition["isr"].as_array().is_some_and(|isr| isr.contains(&json!(1)))
    });
    let (status, refusal) = follower.get(download);
    assert!(status == 503 && refusal.contains("is not known yet"), "{status}: {refusal}");

    let _three = cluster.node(3).in_directory(three.into_directory()).start();
    wait_until("the end is known", || follower.get(download).0 == 200);
    assert_eq!(follower.get(download).1.lines().count(), 3);
}

#[test]
fn an_outage_names_its_partitions() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [(one, console), (mut two, _)] = [1, 2].map(|id| start_with_console(cluster.node(id)));
    let request = create_request_on(&topic_name("t"), &[&[2], &[1], &[2]], &[]);
    assert_eq!(one.client().call(&request, 7).topics[0].error_code, 0);
    two.stop();
    wait_until("the first page names them", || {
        console.get("/").1.contains("2 partitions offline, without a leader: t-0, t-2")
    });
}
