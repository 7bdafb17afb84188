//! The console in a cluster with TLS, logins and ACLs between its nodes. Broker 1 holds everything, and the viewers use broker 2.

use crate::console::cluster::{new_cluster, start_with_console};
use crate::console::permissions::allow;
use crate::console::{record, topic_with};
use crate::support::broker::Broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::{CONTROLLER, Cluster, Node};
use crate::support::console::{Console, each};
use crate::support::raw::Client;
use crate::support::requests::{commit_request, new_group, text};
use crate::support::transactions::{Transactor, find_coordinator, init, partitions};
use crate::support::wait_until;
use kafka_protocol::messages::{GroupId, TransactionalId};
use serde_json::json;

/// A cluster with a topic, a group and a transaction under each of the names `open` and `closed`, and the user ada.
struct Fixture {
    nodes: Cluster,
    _controller: Broker,
    _holder: Broker,
    /// The console of broker 1, for a super user.
    operator: Console,
    _certificates: NodeCertificates,
}

impl Fixture {
    fn start() -> Fixture {
        let certificates = NodeCertificates::new();
        let nodes = new_cluster().on_all(SECURITY).on_all(certificates.settings()).on_all(logins("node"));
        let controller = nodes.node(CONTROLLER).start();
        let (holder, operator) = start_broker(nodes.node(1));
        let mut client = Client::connect(holder.address());
        new_group(&mut client);
        for name in ["open", "closed"] {
            let topic = topic_with(&holder, name, vec![record("k", format!("in-{name}"), &[])]);
            for group in ["open", "closed"] {
                client.call(&commit_request(&GroupId(text(group)), &topic, 0), 8);
            }
            let name = TransactionalId(text(name));
            wait_until("the transaction has a coordinator", || {
                client.call(&find_coordinator(&name), 3).error_code == 0
                    && client.call(&init(&name, 600_000), 4).error_code == 0
            });
            let producer = client.call(&init(&name, 600_000), 4);
            let producer = Transactor { name, id: producer.producer_id, epoch: producer.producer_epoch };
            client.call(&producer.add(3, vec![partitions(&topic, &[0])]), 3);
        }
        operator.change("/users", "user=ada&password=secret");
        Fixture { nodes, _controller: controller, _holder: holder, operator, _certificates: certificates }
    }

    /// Starts broker 2, which logs in to the other nodes as this user. Returns its console for a super user.
    fn join(&self, user: &str) -> (Broker, Console) {
        start_broker(self.nodes.node(2).set(logins(user)))
    }
}

/// Only the test's own clients connect without TLS.
const SECURITY: [&str; 6] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:node;User:ANONYMOUS",
    "listener.security.protocol.map=CONTROLLER:SASL_SSL,INSIDE:SASL_SSL,PLAINTEXT:PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.controller.protocol=PLAIN",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
];

/// The settings of a node that logs in as `user`.
fn logins(user: &str) -> [String; 2] {
    let login =
        format!(r#"a.PlainLoginModule required username="{user}" password="s" user_node="s" user_limited="s";"#);
    ["controller", "inside"].map(|listener| format!("listener.name.{listener}.plain.sasl.jaas.config={login}"))
}

fn start_broker(node: Node) -> (Broker, Console) {
    let node =
        node.with_listener("INSIDE").set(["controller.listener.names=CONTROLLER", "inter.broker.listener.name=INSIDE"]);
    let (broker, console) =
        start_with_console(node.env("KLAMM_ADMIN_PASSWORD", "sesame").env("KLAMM_ADMIN_ACLS", "true"));
    (broker, console.log_in(":sesame"))
}

#[test]
fn the_viewers_acls_apply_to_what_other_brokers_hold() {
    let cluster = Fixture::start();
    for (operation, kind) in [("Read", "Topic"), ("Describe", "Group"), ("Describe", "TransactionalId")] {
        allow(&cluster.operator, "ada", operation, kind, "");
    }
    let (_other, operator) = cluster.join("node");
    assert_eq!(each(&operator.json("/groups")["groups"], "lag"), json!([2, 2]));
    assert!(operator.get("/topics/closed/0/0").1.contains("in-closed"));

    let ada = operator.log_in("ada:secret");
    for path in ["/", "/topics/open", "/groups", "/group?id=open", "/search?q=e", "/transactions"] {
        let page = ada.json(path);
        assert!(!page.to_string().contains("closed") && page.get("errors").is_none(), "{path}: {page}");
    }
    assert_eq!(each(&ada.json("/groups")["groups"], "lag"), json!([1]));
    for records in ["messages", "0/0", "download?format=csv"] {
        assert!(ada.get(&format!("/topics/open/{records}")).1.contains("in-open"), "{records}");
        assert_eq!(ada.get(&format!("/topics/closed/{records}")).0, 403, "{records}");
    }
    assert_eq!(ada.get("/group?id=closed").0, 403);

    let abort = format!("id=open&started={}", ada.json("/transactions")["transactions"][0]["started_ms"]);
    for (path, fields, operation, kind) in [
        ("/topics/open/send", "value=v", "Write", "Topic"),
        ("/transactions/abort", &abort, "Write", "TransactionalId"),
        ("/topics/open/change", "what=set&name=retention.ms&value=1h", "AlterConfigs", "Topic"),
        ("/group/reset", "id=open&plan=open,0,1", "Read", "Group"),
        ("/group/delete", "id=open&name=open", "Delete", "Group"),
        ("/topics/open/change", "what=empty&name=open", "Delete", "Topic"),
    ] {
        assert_eq!(ada.post(path, fields).0, 403, "{path}");
        allow(&operator, "ada", operation, kind, "");
        ada.change(path, fields);
    }
    ada.change("/topics/open/change", "what=delete&name=open");
    allow(&operator, "ada", "Create", "Topic", "");
    ada.change("/topics", "name=open");
    assert_eq!(each(&cluster.operator.json("/groups")["groups"], "id"), json!(["closed"]));
}

#[test]
fn pages_say_when_the_brokers_user_lacks_permissions() {
    let cluster = Fixture::start();
    for operation in ["ClusterAction", "Alter"] {
        allow(&cluster.operator, "limited", operation, "Cluster", "");
    }
    let (_other, operator) = cluster.join("limited");
    for path in ["/", "/groups", "/transactions", "/topics/open", "/group?id=open", "/topics/open/0/0"] {
        let page = operator.send("GET", path, "application/json", "").1;
        assert!(page.contains("Add the brokers' user to super.users."), "{path}: {page}");
    }
    let (status, error) = operator.post("/topics/open/send", "value=v");
    assert!(status == 409 && error.contains("grant the brokers' user Write"), "{status} {error}");
}

#[test]
fn the_producer_quota_of_a_user_covers_the_partitions_of_other_brokers() {
    let fixture = Fixture::start();
    allow(&fixture.operator, "ada", "All", "Topic", "");
    fixture.operator.change("/quotas", "user=ada&quota=producer_byte_rate&value=10");
    let (_broker, console) = fixture.join("node");
    let ada = console.log_in("ada:secret");
    let fields = format!("value={}", "x".repeat(10_000));
    ada.change("/topics/open/send", &fields);
    assert!(ada.post("/topics/open/send", &fields).1.contains("producer_byte_rate is used up"));
}
