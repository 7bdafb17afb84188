//! Several controllers on loopback, with TLS, logins and ACLs.

use crate::controller::secured::secured;
use crate::support::broker::Broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::Cluster;
use crate::support::nodes::{COMBINED_SETTINGS, replicated, wait_until_in_sync, write};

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
