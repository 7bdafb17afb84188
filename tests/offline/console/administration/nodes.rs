//! What the console says about nodes that are down, and to whom.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::support::cluster::{CONTROLLER, Cluster, concurrently};
use crate::support::console::each;
use crate::support::programs::shell::Shell;
use crate::support::requests::{create_request_on, topic_name};
use crate::support::wait_until;
use serde_json::json;

#[test]
fn a_user_sees_the_outage_of_their_own_topics_and_of_no_other() {
    let cluster = new_cluster().on_all([
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ]);
    let _controller = cluster.node(CONTROLLER).start();
    let (one, console) = start_with_console(cluster.node(1).env("KLAMM_ADMIN_ACLS", "true"));
    let mut two = cluster.node(2).start();
    for topic in ["mine", "secret"] {
        assert_eq!(one.client().call(&create_request_on(&topic_name(topic), &[&[2]], &[]), 7).topics[0].error_code, 0);
    }
    Shell::new(one.address())
        .output("klamm acl create --user ada --operation read --topic mine; echo pw | klamm user set ada");
    let ada = console.log_in("ada:pw");
    wait_until("ada can log in", || ada.get("/").0 == 200);
    assert_eq!(ada.json("/")["findings"], json!([]));
    two.stop();
    wait_until("the outage is reported", || ada.json("/")["findings"][0]["kind"] == "no_leader");
    let findings = &ada.json("/")["findings"];
    assert_eq!(each(findings, "problem"), json!(["1 partition offline, without a leader: mine-0."]));
    assert_eq!((&findings[0]["harm"], &findings[0]["link"]), (&json!("outage"), &json!("topics")));
}

#[test]
fn a_broker_without_replicas_keeps_its_row_and_a_controller_offers_no_page_of_brokers() {
    let cluster = new_cluster();
    let (_controller, of_controller) = start_with_console(cluster.node(CONTROLLER));
    let [(one, console), (mut two, _)] = [1, 2].map(|id| start_with_console(cluster.node(id)));
    two.stop();
    wait_until("the broker is reported", || console.get("/").1.contains("<code>klamm cluster unregister 2</code>"));
    for nodes in [console.json("/cluster")["nodes"].clone(), Shell::new(one.address()).json("klamm cluster nodes")] {
        assert_eq!(each(&nodes, "state"), json!(["up", "down", "active controller"]));
    }
    let page = of_controller.get("/").1;
    assert!(page.contains("Broker 2 is down") && !page.contains(r#"href="cluster""#), "{page}");
    assert!(of_controller.get("/cluster").1.contains("open the console of any broker"));
}

#[test]
fn nodes_keep_their_roles_without_an_active_controller() {
    let cluster = Cluster::combined();
    let [(_one, console), (mut two, _), (mut three, _)] =
        concurrently([1, 2, 3].map(|id| cluster.node(id)), start_with_console);
    wait_until("all have registered as controllers", || {
        let nodes = console.json("/cluster")["nodes"].clone();
        nodes.as_array().unwrap().iter().all(|node| node["listeners"].to_string().contains("CONTROLLER"))
    });
    two.kill();
    three.kill();
    wait_until("no controller is active", || console.json("/cluster")["has_active_controller"] == false);
    let nodes = &console.json("/cluster")["nodes"];
    assert_eq!(each(nodes, "roles"), json!(["broker,controller", "broker,controller", "broker,controller"]));
    assert_eq!(each(nodes, "state"), json!(["up", "down", "down"]));
}
