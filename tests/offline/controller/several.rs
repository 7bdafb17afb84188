//! Several controllers on loopback, with TLS, logins and ACLs.

use crate::controller::secured::secured;
use crate::support::broker::Broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, replicated, wait_until_in_sync, write};
use crate::support::programs::shell::Shell;
use crate::support::wait_until;

#[test]
fn three_nodes_with_tls_logins_and_acls_survive_the_loss_of_the_first() {
    let certificates = NodeCertificates::new();
    let cluster = Cluster::combined()
        .on_all(COMBINED_SETTINGS)
        .on_all(["super.users=User:broker;User:ANONYMOUS"])
        .on_all(secured(&certificates, "broker"));
    let [mut one, two, three] = cluster.start([1, 2, 3]);
    let topic = replicated(&[&one], -1);
    wait_until_in_sync(&one, &topic, 3);
    one.kill();
    wait_until_in_sync(&two, &topic, 2);
    write(&[&two, &three], &topic, "without the founder");
    write(&[&two, &three], &replicated(&[&two], -1), "a new topic");

    let (directory, message) = Broker::try_start_in(one.into_directory(), &[]).err().expect("it does not start alone");
    assert!(message.contains("one of the controllers 1, 2, 3"), "{message}");
    let as_broker = ["process.roles=broker", &format!("controller.quorum.voters={}", cluster.voters())];
    let (_, message) = Broker::try_start_in(directory, &as_broker).err().expect("a voter keeps its log");
    assert!(message.contains("klamm cluster remove-controller 1"), "{message}");
}

#[test]
fn a_deleted_first_user_returns_at_a_start_of_all_controllers_but_not_at_a_failover() {
    let users = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&users, "alice:alice-secret").unwrap();
    let toml = format!("[security]\nfirst_users = {:?}", users.path());
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
    let mut nodes = concurrently([1, 2, 3].map(|id| cluster.node(id).with_toml(&toml)), Node::start);
    let list = |node: &Broker| Shell::new(node.address()).output("klamm user list");
    let is_created = |node: &Broker| list(node).contains("SCRAM-SHA-512");
    wait_until("the user is created", || nodes.iter().all(is_created));
    Shell::new(nodes[0].address()).output("klamm user delete alice --yes");

    // Afterwards, the active controller is one that has read the file since the deletion.
    for index in 0..3 {
        nodes[index].stop();
        // This needs another active controller.
        replicated(&[&nodes[(index + 1) % 3]], 1);
        nodes[index].restart();
    }
    assert!(!list(&nodes[2]).contains("alice"));

    nodes.iter_mut().for_each(Broker::kill);
    concurrently(nodes.each_mut(), Broker::restart);
    wait_until("the user is created again", || is_created(&nodes[0]));
}
