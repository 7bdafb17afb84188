//! Commands in a cluster whose bootstrap server responds, while the leader of a partition does not.

use crate::shell::Shell;
use crate::support::broker::Broker;
use std::net::TcpListener;
use std::time::{Duration, Instant};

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
    let Some(shown) = shell.on_terminal("klamm topics") else { return };
    assert!(started.elapsed() < Duration::from_secs(20));
    for expected in ["no numbers of records from broker 1: could not reach", "no size of 1 topic", "a 1 1 - -\n"] {
        assert!(shown.contains(expected), "{shown}");
    }
}
