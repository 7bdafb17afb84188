//! The console of a broker in a cluster.

use crate::console::{record, start};
use crate::support::batch::{Batch, Record};
use crate::support::broker::Broker;
use crate::support::console::{Console, each};
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, produce, topic_name};
use crate::support::wait_until;
use serde_json::{Value, json};

/// Starts a controller. `kafka` has further settings of the section `[kafka]`.
pub fn start_controller(kafka: &str) -> Broker {
    let mut text = "[admin]\nlisten = \"\"\n[node]\nid = 100\n[kafka]\n\"process.roles\" = \"controller\"\n".to_owned();
    text += &format!("\"controller.listener.names\" = \"CONTROLLER\"\n{kafka}");
    Broker::start_listening(tempfile::tempdir().unwrap(), &["CONTROLLER"], &text)
}

/// Starts a broker whose internal topics have one partition with one replica. `admin` has settings of its console.
pub fn start_broker(id: i32, controller: &Broker, admin: &str) -> (Broker, Console) {
    start(&broker_settings(id, controller, admin))
}

/// The settings of [`start_broker`], from within the section `[admin]` into the section `[kafka]`.
pub fn broker_settings(id: i32, controller: &Broker, admin: &str) -> String {
    let mut text = format!("{admin}\n[node]\nid = {id}\n[kafka]\n\"process.roles\" = \"broker\"\n");
    text += &format!("\"controller.quorum.bootstrap.servers\" = {:?}\n", controller.address());
    for topic in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
        text += &format!("\"{topic}.num.partitions\" = 1\n\"{topic}.replication.factor\" = 1\n");
    }
    text + "\"transaction.state.log.min.isr\" = 1\n\"share.coordinator.state.topic.min.isr\" = 1\n"
}

#[test]
fn changes_reach_the_controller_and_findings_are_ordered_by_harm() {
    let mut controller = start_controller("");
    let [(one, console), (mut two, other)] = [1, 2].map(|id| start_broker(id, &controller, ""));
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
