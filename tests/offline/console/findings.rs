//! The first page and `klamm cluster health` show the same findings.

use crate::console::cluster::start_with_console;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::{CONTROLLER, Cluster, concurrently};
use crate::support::console::Console;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;
use rustix::process::Signal;
use serde_json::Value;

/// Waits for a finding of this kind, and returns it.
#[track_caller]
pub fn wait_for_kind(console: &Console, kind: &str) -> Value {
    let find = || console.json("/")["findings"].as_array()?.iter().find(|finding| finding["kind"] == kind).cloned();
    let mut found = None;
    wait_until(&format!("the first page has {kind}"), || {
        found = find();
        found.is_some()
    });
    found.unwrap()
}

#[test]
fn an_expiring_certificate_is_a_note_and_an_expired_one_fails_health_and_prevents_restarts() {
    let certificates = NodeCertificates::new();
    let cluster = Cluster::combined()
        .on_all(certificates.settings())
        .on_all(["listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT"]);
    let nodes = concurrently([1, 2, 3], |id| start_with_console(cluster.node(id)));
    let (shell, console) = (Shell::new(nodes[0].0.address()), &nodes[0].1);
    let reload = |text: &str| {
        nodes.iter().for_each(|(node, _)| node.signal(Signal::HUP));
        wait_until(text, || {
            let health = shell.run("klamm cluster health");
            (health.output + &health.errors).contains(&format!("Brokers 1, 2, 3 report: The {text}"))
        });
    };

    certificates.renew(3);
    reload("certificate of listener CONTROLLER expires in 2 d");
    assert_eq!(wait_for_kind(console, "certificate")["fails_health"], false);
    wait_until("a note is no fault", || shell.run("klamm cluster health -o json").output.trim() == "[]");
    shell.output("klamm cluster health; klamm cluster ready-to-restart 2 --wait 20s");

    std::fs::write(certificates.path().join("node.pem"), "half a file").unwrap();
    reload("changed certificate files of listener CONTROLLER cannot be used");
    let refused = shell.run("klamm cluster ready-to-restart 2");
    assert!(
        refused.code == Some(1) && refused.output.contains("node 2 cannot use the certificate"),
        "{}",
        refused.output
    );
    assert!(!refused.output.contains("node 1"), "{}", refused.output);

    certificates.renew(0);
    reload("certificate of listener CONTROLLER expired");
    assert_eq!(wait_for_kind(console, "certificate")["harm"], "outage");
    for command in ["klamm cluster health", "klamm cluster health -o json", "klamm cluster ready-to-restart 2"] {
        let refused = shell.run(command);
        assert!(refused.code == Some(1) && refused.output.contains("expired"), "{command}: {}", refused.output);
    }
    assert!(console.json("/cluster")["nodes"][1]["restart_obstacle"].as_str().unwrap().contains("has expired"));
    assert_eq!(console.get("/readyz").0, 200);
}

#[test]
fn the_certificate_of_a_node_that_is_only_a_controller_is_reported_until_it_is_replaced() {
    let certificates = NodeCertificates::new();
    let own = format!("ssl.keystore.location={}/controller.pem", certificates.path().display());
    certificates.renew_file("controller.pem", 3);
    let cluster = Cluster::separate()
        .on_all(certificates.settings())
        .on_all(["listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT"])
        .on_brokers(["controller.listener.names=CONTROLLER"])
        .on_controllers([own]);
    let controller = cluster.node(CONTROLLER).start();
    let (broker, console) = start_with_console(cluster.node(1));
    let shell = Shell::new(broker.address());
    let problem = wait_for_kind(&console, "certificate")["problem"].to_string();
    assert!(problem.contains(&format!("The certificate of controller {CONTROLLER} expires in 2 d")), "{problem}");

    let expired = format!("certificate of controller {CONTROLLER} expired");
    certificates.renew_file("controller.pem", 0);
    controller.signal(Signal::HUP);
    wait_until(&expired, || shell.run("klamm cluster health").output.contains(&expired));
    let refused = shell.run("klamm cluster ready-to-restart 1");
    assert!(refused.code == Some(1) && refused.output.contains("has expired"), "{}", refused.output);

    certificates.renew_file("controller.pem", 90);
    controller.signal(Signal::HUP);
    wait_until("the finding is gone", || !console.get("/").1.contains("The certificate of"));
}
