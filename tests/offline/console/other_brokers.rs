//! The console shows and changes what other brokers hold. In these tests, broker 1 holds everything, and broker 2 joins later.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::queues::redrive;
use crate::console::{record, topic_with};
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster};
use crate::support::console::{Console, each, query};
use crate::support::group_member::GroupMember;
use crate::support::queues::share_session::{ShareSession, VERSION, acquired, start_request};
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, text};
use crate::support::transactions::{Transactor, find_coordinator, init, partitions};
use crate::support::wait_until;
use kafka_protocol::messages::{GroupId, TransactionalId};
use serde_json::{Value, json};

/// A cluster with the topic `t`, which has four records.
struct Fixture {
    nodes: Cluster,
    controller: Broker,
    holder: Broker,
    /// The console of `holder`.
    local: Console,
    client: Client,
    topic: Topic,
}

impl Fixture {
    fn start() -> Fixture {
        let nodes = new_cluster();
        let controller = nodes.node(CONTROLLER).start();
        let (holder, local) = start_with_console(nodes.node(1));
        let mut records = ["a", "b", "c", "d"].map(|key| record(key, format!(r#"{{"id": "{key}"}}"#), &[]));
        (1..).zip(&mut records).for_each(|(second, record)| record.timestamp -= 60_000 - second * 1000);
        let (topic, mut client) = (topic_with(&holder, "t", records.into()), Client::connect(holder.address()));
        new_group(&mut client);
        Fixture { nodes, controller, holder, local, client, topic }
    }

    /// Starts a broker without any replica.
    fn join(&self) -> (Broker, Console) {
        start_with_console(self.nodes.node(2))
    }
}

/// These fields of each object in a list.
fn fields(list: &Value, names: &[&str]) -> Vec<Value> {
    names.iter().map(|name| each(list, name)).collect()
}

#[test]
fn records_are_searched_sent_and_copied_at_their_leader() {
    let cluster = Fixture::start();
    topic_with(&cluster.holder, "copies", Vec::new());
    let (_other, console) = cluster.join();
    assert_eq!(console.json("/topics/t/0/2")["key"], "c");
    for question in ["", "from=oldest&limit=2", "text=c", "partition=0&from=offset&at=3", "from=time&at=1h"] {
        let page = format!("/topics/t/messages?{question}");
        assert_eq!(console.json(&page), cluster.local.json(&page), "{page}");
        assert_ne!(console.json(&page)["records"], json!([]), "{page}");
    }
    assert!(!console.get("/topics/t/messages").1.contains("data-live"), "a search is not repeated");
    let download = "/topics/t/download?format=jsonl";
    assert_eq!((console.get(download), console.get(download).1.lines().count()), (cluster.local.get(download), 4));

    console.change("/topics/t/send", "key=e&value=new");
    assert_eq!(each(&console.json("/topics/t")["partitions"], "end_offset"), json!([5]));
    assert!(console.copy("t", "to=copies&most=9&question=text%3Dnew").contains("1 record copied"));
    assert_eq!(cluster.local.json("/topics/copies/0/0")["payload"], "new");
}

/// Creates the topic `spread`, of which each broker leads one partition with one record.
fn spread(console: &Console) {
    console.change("/topics", "name=spread&partitions=2");
    wait_until("the partitions have leaders", || {
        each(&console.json("/topics/spread")["partitions"], "end_offset") == json!([0, 0])
    });
    let leaders = each(&console.json("/topics/spread")["partitions"], "leader");
    assert_ne!(leaders[0], leaders[1]);
    for partition in 0..2 {
        console.change("/topics/spread/send", &format!("partition={partition}&value=v"));
    }
}

#[test]
fn a_groups_lag_includes_other_brokers_or_says_that_it_cannot() {
    let cluster = Fixture::start();
    let (mut other, console) = cluster.join();
    spread(&console);
    let topics = fields(&console.json("/topics")["topics"], &["name", "records", "local_partitions"]);
    assert_eq!(topics, [json!(["spread", "t"]), json!([2, 4]), json!([1, 0])]);
    cluster.local.change("/group/reset", "id=g&plan=spread,0,0%0Aspread,1,0");
    assert_eq!(cluster.local.json("/groups")["groups"][0]["lag"], 2);

    other.stop();
    wait_until("a partition is unknown", || cluster.local.json("/groups")["groups"][0]["unknown_partitions"] == 1);
    let group = &cluster.local.json("/groups")["groups"][0];
    assert_eq!(json!([group["id"], group["lag"], group["lag_seconds"]]), json!(["g", null, null]));
}

#[test]
fn a_topic_is_emptied_at_all_its_leaders() {
    let cluster = Fixture::start();
    let (_other, console) = cluster.join();
    spread(&console);
    console.change("/topics/spread/change", "what=empty&name=spread");
    assert_eq!(each(&console.json("/topics/spread")["partitions"], "first_offset"), json!([1, 1]));

    cluster.local.change("/topics/t/change", "what=set&name=cleanup.policy&value=compact");
    let (status, refusal) = console.post("/topics/t/change", "what=empty&name=t");
    assert!(status == 400 && refusal.contains("cleanup.policy=compact"), "{status} {refusal}");
    let (_, refusal) = console.post("/topics/t/send", "value=v");
    assert!(refusal.contains("Could not send the record: Compacted topic cannot accept"), "{refusal}");
}

#[test]
fn groups_are_listed_reset_and_deleted_at_their_coordinator() {
    let mut cluster = Fixture::start();
    let (client, topic) = (&mut cluster.client, &cluster.topic);
    let [idle, active] = ["idle", "active"].map(|name| GroupId(text(name)));
    client.call(&commit_request(&idle, topic, 1), 8);
    client.call(&commit_request(&active, topic, 3), 8);
    let mut member = GroupMember::new("member", &active, std::slice::from_ref(&topic.name));
    wait_until("the member has its partition", || {
        member.apply(&client.call(&member.heartbeat(), 1)).unwrap();
        !member.partitions.is_empty() && !member.must_report
    });
    wait_until("the share group starts at offset 0", || {
        let response = client.call(&start_request("queue", "t", 1), 0);
        response.error_code == 0 && response.responses[0].partitions[0].error_code == 0
    });
    let mut session = ShareSession::new("queue", topic.id, [0]);
    wait_until("the share group has records", || {
        acquired(&client.call(&session.fetch(10, 500), VERSION)).is_ok_and(|got| !got.is_empty())
    });
    let (_other, console) = cluster.join();

    let expected = [json!(["queue", "idle", "active"]), json!(["share", "classic", "consumer"]), json!([4, 3, 1])];
    for (path, list) in [("/groups", "groups"), ("/topics/t", "groups"), ("/", "slowest_groups")] {
        assert_eq!(fields(&console.json(path)[list], &["id", "kind", "lag"]), expected, "{path}");
    }
    assert_eq!(each(&console.json("/search?q=idl")["results"], "name")[0], "idle");
    let (remote, local) = (console.json("/group?id=active"), cluster.local.json("/group?id=active"));
    assert_eq!((&remote["coordinator"], &remote["assignor"]), (&json!(1), &local["assignor"]));
    let of_members = ["id", "client_id", "address", "partitions"];
    assert_eq!(fields(&remote["members"], &of_members), fields(&local["members"], &of_members));
    let of_partitions = ["committed_offset", "end_offset", "client_id"];
    assert_eq!(fields(&remote["partitions"], &of_partitions), fields(&local["partitions"], &of_partitions));
    assert!(remote["group"]["lag_seconds"].as_f64() > Some(50.0), "{remote}");
    assert_eq!(console.json("/group?id=queue")["partitions"][0]["in_flight"], 4);
    // The pages count down the seconds of a lock, which can change between the two requests.
    wait_until("both consoles show the same share group", || {
        console.json("/group?id=queue") == cluster.local.json("/group?id=queue")
    });

    assert_eq!(each(&console.json("/group/reset?id=idle&to=latest")["offsets"], "to"), json!([4]));
    console.change("/group/reset", "id=idle&plan=t,0,2");
    assert_eq!(cluster.local.json("/group?id=idle")["group"]["lag"], 2);
    let (status, refusal) = console.post("/group/reset", "id=active&plan=t,0,0");
    assert!(status == 409 && refusal.contains("Stop the group's consumers"), "{refusal}");
    console.change("/group/delete", "id=idle&name=idle");
    assert_eq!([console.get("/group?id=idle").0, cluster.local.get("/group?id=idle").0], [404, 404]);
}

#[test]
fn a_partition_without_a_commit_lags_from_its_first_offset() {
    let mut cluster = Fixture::start();
    let mut member = GroupMember::new("member", &GroupId(text("stuck")), std::slice::from_ref(&cluster.topic.name));
    wait_until("the member has its partition", || {
        member.apply(&cluster.client.call(&member.heartbeat(), 1)).unwrap();
        !member.partitions.is_empty() && !member.must_report
    });
    let (_other, remote) = cluster.join();
    for console in [&cluster.local, &remote] {
        let page = console.json("/group?id=stuck");
        assert_eq!(fields(&page["partitions"], &["committed_offset", "lag"]), [json!([null]), json!([4])]);
        assert!(page["diagnosis"].as_str().unwrap().contains("has never committed"), "{page}");
        assert!(page["group"]["lag_seconds"].as_f64() > Some(50.0), "{page}");
    }
    let (_, metrics) = cluster.local.get("/metrics");
    for line in [
        "kafka_consumergroup_lag{consumergroup=\"stuck\",topic=\"t\",partition=\"0\"} 4\n",
        "klamm_consumergroup_uncommitted_partitions{consumergroup=\"stuck\"} 1\n",
    ] {
        assert!(metrics.contains(line), "{line}");
    }
    assert!(!metrics.contains("kafka_consumergroup_current_offset{consumergroup=\"stuck\""));
}

#[test]
fn a_transaction_is_aborted_at_its_coordinator() {
    let mut cluster = Fixture::start();
    let (client, name) = (&mut cluster.client, TransactionalId(text("payments")));
    wait_until("the transaction has a coordinator", || {
        client.call(&find_coordinator(&name), 3).error_code == 0
            && client.call(&init(&name, 600_000), 4).error_code == 0
    });
    let producer = client.call(&init(&name, 600_000), 4);
    let producer = Transactor { name, id: producer.producer_id, epoch: producer.producer_epoch };
    client.call(&producer.add(3, vec![partitions(&cluster.topic, &[0])]), 3);
    let (_other, console) = cluster.join();

    let (open, names) = (console.json("/transactions"), ["id", "state", "producer_epoch", "started_ms", "partitions"]);
    assert_eq!(
        fields(&open["transactions"], &names),
        fields(&cluster.local.json("/transactions")["transactions"], &names)
    );
    assert_eq!(open["transactions"][0]["partitions"], json!(["t-0"]));
    assert_eq!(console.post("/transactions/abort", "id=payments&started=1").0, 409);
    console.change("/transactions/abort", &format!("id=payments&started={}", open["transactions"][0]["started_ms"]));
    wait_until("the transaction is aborted", || {
        console.json("/transactions")["transactions"][0]["state"] == "CompleteAbort"
    });
}

#[test]
fn dead_letters_are_sent_back_once_by_any_console() {
    let cluster = Fixture::start();
    let origin =
        |offset| [("__dlq.errors.topic", "t"), ("__dlq.errors.partition", "0"), ("__dlq.errors.offset", offset)];
    let mut letters = vec![record("k", "copy", &origin("0")), record("", "", &origin("1"))];
    (letters[1].key, letters[1].value) = (None, None);
    topic_with(&cluster.holder, "dlq.t", letters);
    let (_other, console) = cluster.join();

    assert_eq!(redrive(&console, &query(&[("where", "key=b")]))["targets"], json!({"t": 1}));
    assert_eq!(redrive(&cluster.local, "")["targets"], json!({"t": 1}));
    assert_eq!(redrive(&console, "")["targets"], json!({}));
    let sent = &console.json("/topics/t/messages?from=offset&at=4")["records"];
    assert_eq!(fields(sent, &["key", "payload"]), [json!(["b", "k"]), json!([r#"{"id": "b"}"#, "copy"])]);
}

#[test]
fn reads_from_another_broker_have_no_quota_and_are_not_those_of_a_consumer() {
    let cluster = Fixture::start();
    topic_with(&cluster.holder, "dlq.t", vec![record("k", "again", &[])]);
    cluster.local.change("/quotas", "user=*&quota=consumer_byte_rate&value=1");
    let (_other, console) = cluster.join();
    assert_eq!(redrive(&console, "to=t")["targets"], json!({"t": 1}));
    assert_eq!(console.json("/topics/t/0/4")["payload"], "again");
    let clients = &cluster.local.json("/topics/dlq.t")["clients"];
    assert!(clients.is_array());
    assert!(!clients.to_string().contains("broker-2"), "{clients}");
}

#[test]
fn a_page_names_the_broker_whose_data_it_lacks() {
    let mut cluster = Fixture::start();
    cluster.client.call(&commit_request(&GroupId(text("idle")), &cluster.topic, 1), 8);
    let (_other, console) = cluster.join();
    assert_eq!(console.json("/groups").get("errors"), None);
    // Without a controller, nobody fences the broker.
    cluster.controller.kill();
    cluster.holder.kill();

    let groups = console.json("/groups");
    assert!(groups["errors"][0].as_str().unwrap().starts_with("Could not reach broker 1 at "), "{groups}");
    crate::console::json::assert_documented(&[groups]);
    assert!(console.get("/groups").1.contains("This page may be incomplete."));
    let found = console.json("/topics/t/messages");
    let unreadable = found["unreadable"][0].as_str().unwrap();
    assert!(found["is_complete"] == false && unreadable.starts_with("Partition 0 could not be read"), "{found}");
    let failing = ["/topics/t/download?format=csv", "/topics/t/0/0", "/group?id=idle"];
    assert_eq!(failing.map(|path| console.get(path).0), [503, 503, 502]);
}

#[test]
fn dead_letters_are_sent_back_while_the_controller_is_down() {
    let mut cluster = Fixture::start();
    topic_with(&cluster.holder, "dlq.t", vec![record("k", "again", &[])]);
    cluster.controller.kill();
    assert_eq!(redrive(&cluster.local, "to=t")["targets"], json!({"t": 1}));
    assert_eq!(cluster.local.json("/topics/t/0/4")["payload"], "again");
}
