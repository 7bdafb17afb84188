//! Every console shows the rates, sizes, clients, history and diagnosis of the whole cluster, or names the brokers that it lacks.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::json::assert_documented;
use crate::console::permissions::{AUTHORIZER, allow};
use crate::console::{record, start, topic_with};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::console::{Console, each};
use crate::support::group_member::GroupMember;
use crate::support::raw::Client;
use crate::support::requests::{Topic, metadata_request, new_group, produce, text, topic_name};
use crate::support::wait_until;
use kafka_protocol::messages::{DescribeLogDirsRequest, GroupId};
use serde_json::{Value, json};
use std::time::Duration;

const REPORT_TAG: i32 = 10_007;

/// Waits until all consoles show the same value, and that value is ready. Samples are taken while the pages are read.
fn common(consoles: &[Console], path: &str, pointer: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    let mut values = Vec::new();
    wait_until(&format!("all consoles show {pointer} of {path}"), || {
        values = consoles.iter().map(|console| console.json(path).pointer(pointer).unwrap().clone()).collect();
        let is_common = is_ready(&values[0]) && values.iter().all(|value| *value == values[0]);
        if !is_common {
            // The next sample can be ten seconds away.
            std::thread::sleep(Duration::from_millis(100));
        }
        is_common
    });
    values.remove(0)
}

fn sum(numbers: &Value) -> f64 {
    numbers.as_array().unwrap().iter().map(|number| number.as_f64().unwrap()).sum()
}

/// Writes 100 records to each partition of `t`. Returns the connections, so that they stay open.
fn write_at_each_leader(brokers: &[Broker]) -> Vec<Client> {
    let name = topic_name("t");
    let found = Client::connect(brokers[0].address()).call(&metadata_request(&[&name]), 12).topics.remove(0);
    let topic = Topic { name, id: found.topic_id };
    let write = |leader: i32, partition: i32| {
        let mut client = Client::connect(brokers[leader as usize - 1].address());
        let records = Batch::of(&["v"; 100]).build();
        wait_until("the records are written", || {
            produce(&mut client, 9, &topic, partition, records.clone()).error_code == 0
        });
        client
    };
    found.partitions.iter().map(|partition| write(partition.leader_id.0, partition.partition_index)).collect()
}

#[test]
fn three_consoles_show_the_same_figures_and_name_a_broker_that_is_down() {
    let cluster = new_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let (first, console) = start_with_console(cluster.node(1));
    let mut client = Client::connect(first.address());
    new_group(&mut client);
    let mut brokers = vec![first];
    let mut consoles = vec![console];
    for (broker, console) in [2, 3].map(|id| start_with_console(cluster.node(id))) {
        brokers.push(broker);
        consoles.push(console);
    }
    consoles[0].change("/topics", "name=t&partitions=3&replicas=2");
    consoles[0].change("/topics", "name=single&partitions=3&replicas=1");
    for console in &consoles {
        wait_until("the broker has the topics", || console.get("/topics/single").0 == 200);
    }
    let _producers = write_at_each_leader(&brokers);
    consoles[0].change("/group/reset", "id=g&plan=t,0,0%0At,1,0%0At,2,0");
    let mut member = GroupMember::new("member", &GroupId(text("g")), &[topic_name("t")]);
    wait_until("the member has its partitions", || {
        member.apply(&client.call(&member.heartbeat(), 1)).unwrap();
        member.partitions.len() == 3 && !member.must_report
    });

    common(&consoles, "/topics/t", "/topic/records", |records| *records == 300);
    let sizes = each(&common(&consoles, "/topics/t", "/partitions", |_| true), "size_bytes");
    common(&consoles, "/topics", "/topics/1/size_bytes", |size| size.as_f64() == Some(sum(&sizes)));
    for console in &consoles {
        // The consoles themselves read from the topic, for the lag in time.
        let roles = each(&console.json("/topics/t")["clients"], "role");
        assert_eq!(roles.as_array().unwrap().iter().filter(|role| *role == "producer").count(), 3, "{roles}");
    }
    common(&consoles, "/clients", "/clients", |clients| sum(&each(clients, "connections")) >= 4.0);
    // In ten seconds, the records of two brokers make at most 20 a second.
    common(&consoles, "/topics/t", "/charts/0/values", |rates| sum(rates) > 21.0);
    common(&consoles, "/topics", "/topics/1/records_per_second", |_| true);
    common(&consoles, "/", "/broker/charts/0/values", |rates| sum(rates) > 21.0);
    common(&consoles, "/group?id=g", "/charts/0/values", |lags| lags.as_array().unwrap().last() == Some(&json!(300.0)));
    common(&consoles, "/group?id=g", "/diagnosis", |found| *found == "The group has 300 uncommitted records.");
    assert!(consoles.iter().all(|console| console.json("/").get("missing_brokers").is_none()));

    brokers[2].stop();
    consoles.pop();
    common(&consoles, "/topics", "/topics/0/offline_partitions", |offline| *offline == 1);
    common(&consoles, "/topics", "/topics/1/unhealthy_partitions", |unhealthy| *unhealthy == 2);
    common(&consoles, "/topics", "/topics/1/size_bytes", |size| size.as_f64() == Some(sum(&sizes)));
    for console in &consoles {
        wait_until("the page names the broker", || console.get("/topics").1.contains("Broker 3 is down"));
        assert_eq!(console.json("/topics")["missing_brokers"], json!([3]));
        let page = console.get("/topics").1;
        assert!(page.contains("bad\">1 offline<") && page.contains("warning\">2 under-replicated<"), "{page}");
    }
    assert_documented(&["/", "/topics", "/topics/t"].map(|path| consoles[0].json(path)));
}

#[test]
fn a_broker_without_reports_is_named_and_its_sizes_still_count() {
    let cluster = new_cluster();
    let controller = cluster.node(CONTROLLER).with_console().start();
    // Without a console, a broker ignores the query, as Apache Kafka does.
    let holder = cluster.node(1).start();
    topic_with(&holder, "t", vec![record("k", "v", &[])]);
    let (_other, console) = start_with_console(cluster.node(2));

    for path in ["/", "/topics", "/topics/t", "/clients"] {
        let page = console.json(path);
        assert_eq!(page["missing_brokers"], json!([1]), "{path}");
        assert_eq!(page.get("errors"), None, "{path}");
        assert!(console.get(path).1.contains("Broker 1 does not report"), "{path}");
    }
    let page = console.json("/topics/t");
    assert!(page["topic"]["size_bytes"].as_u64() > Some(0), "{page}");
    assert_eq!(page["topic"]["size_bytes"], page["partitions"][0]["size_bytes"]);
    assert_eq!(console.json("/topics")["topics"][0], page["topic"]);
    assert_eq!(page["topic"]["records"], 1);
    assert_eq!(page["topic"]["missing_brokers"], json!([1]));
    assert!(!console.get("/topics").1.contains("0/s"), "an unknown rate is not 0");

    let page = Console::of(&controller).json("/topics");
    assert_eq!(page["missing_brokers"], json!([1, 2]));
    assert!(page["errors"][0].as_str().unwrap().starts_with("This node is only a controller"), "{page}");
    assert!(page["errors"][0].as_str().unwrap().contains("any broker, such as 1 on "), "{page}");
    assert_eq!(page["errors"].as_array().unwrap().len(), 1, "{page}");
    assert!(Console::of(&controller).get("/group?id=g").1.contains("This node is only a controller"));
    let whole = Console::of(&controller).get("/").1;
    // The title has "node 100 of" and the cluster ID, which may begin with 0.
    let overview = whole.split_once("<main").unwrap().1;
    for claim in ["All brokers", "0 of 0", "No group has unread records"] {
        assert!(!overview.contains(claim), "{claim}: {overview}");
    }
}

#[test]
fn a_report_needs_cluster_action() {
    let (broker, operator) = start(&format!("[kafka]\n{AUTHORIZER}\n\"allow.everyone.if.no.acl.found\" = \"true\""));
    let mut client = Client::connect(broker.address());
    let mut has_report = |query: &'static str| {
        let request = DescribeLogDirsRequest::default().with_unknown_tagged_field(REPORT_TAG, query.into());
        let response = client.call(&request, 4);
        assert_eq!(response.error_code, 0);
        response.unknown_tagged_fields.contains_key(&REPORT_TAG)
    };
    // Alter includes Describe, which DescribeLogDirs needs.
    allow(&operator, "ANONYMOUS", "Alter", "Cluster", "");
    assert!(!has_report(r#"{"clients": ""}"#));
    allow(&operator, "ANONYMOUS", "ClusterAction", "Cluster", "");
    assert!(has_report(r#"{"clients": "", "from_a_later_version": 1}"#));
    assert!(!has_report("no JSON"));
}
