//! Commands whose peers fail: the leader of a partition does not respond, or the reader of their output is gone.

use crate::support::broker::Broker;
use crate::support::certificates::NodeCertificates;
use crate::support::cluster::Node;
use crate::support::programs::shell::Shell;
use crate::support::wait_until;
use std::net::TcpListener;
use std::time::{Duration, Instant};

#[test]
fn a_closed_pipe_causes_no_panic_and_keeps_the_exit_code() {
    let broker = Broker::start_ours(&[]);
    let cases: [(&[&str], i32); 3] =
        [(&["cluster", "health"], 0), (&["topic", "list"], 0), (&["topic", "describe", "missing"], 1)];
    for (words, code) in cases {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_klamm"));
        command.args(words).args(["-b", broker.address()]).stdout(writer.try_clone().unwrap()).stderr(writer);
        assert_eq!(command.status().unwrap().code(), Some(code), "{words:?}");
    }
}

#[test]
fn a_hanging_broker_does_not_block_the_list_of_topics() {
    // It accepts connections and never responds, like a stopped process.
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut broker = Broker::start_ours(&[]);
    let shell = Shell::new(broker.address());
    shell.output("klamm topic create a");
    broker.kill();
    broker.start_again_in_place_with(&[&format!("advertised.listeners=PLAINTEXT://{}", hanging.local_addr().unwrap())]);
    shell.fails("klamm cluster info -X request.timeout.ms=1s", 3, "the bootstrap server responded");
    shell.fails("klamm cluster info -b 127.0.0.1:1", 3, "set the address with -b");
    let started = Instant::now();
    let shown = shell.on_terminal("klamm topics");
    assert!(started.elapsed() < Duration::from_secs(20));
    for expected in ["no numbers of records from broker 1: could not reach", "no size of 1 topic", "a 1 1 - -\n"] {
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn a_connection_that_is_closed_at_once_names_the_connection_limit() {
    let broker = Node::new(1).set(["max.connections.per.ip=1"]).start();
    let finished = Shell::new(broker.address()).run("klamm config set broker '' max.connections.per.ip=");
    assert_eq!(finished.code, Some(3), "{}", finished.errors);
    for expected in ["may have reached max.connections.per.ip", "is at a connection limit"] {
        assert!(finished.errors.contains(expected), "{}", finished.errors);
    }
}

#[test]
fn health_explains_an_admin_listener_with_tls() {
    let certificates = NodeCertificates::new();
    let toml = "[admin]\ntls = true\n";
    let broker = Node::new(1).with_console().with_toml(toml).set(certificates.settings()).start();
    let shell = Shell::new(broker.address());
    let health = format!("KLAMM_ADMIN_LISTEN={} klamm health", broker.console());
    shell.fails(
        &health,
        1,
        "may use TLS. If the broker has `tls = true` under [admin], run `klamm health --config FILE`",
    );
    shell.write("klamm.toml", toml);
    // On a busy machine, the first handshake can exceed the command's timeout.
    wait_until("the broker is ready", || shell.run(&format!("{health} --config klamm.toml")).code == Some(0));
}
