//! Listeners with IPv6, on a simulated host.

use std::process::Command;

use kafka_protocol::messages::ApiVersionsRequest;

use crate::failover::network::Network;
use crate::support::broker::{Broker, DATA};
use crate::support::raw::Client;

const ADDRESS: &str = "127.0.0.1:9092";

#[test]
fn the_ipv6_wildcard_address_accepts_ipv4_connections() {
    let network = Network::build(&[1]);
    network.enter(1);
    // This setting belongs to the simulated host.
    std::fs::write("/proc/sys/net/ipv6/bindv6only", "1").expect("this test needs a kernel with IPv6");
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_klamm"));
    command.args(["serve", "--listen", "[::]:9092", "--advertise", ADDRESS, "--admin-listen", "127.0.0.1:0"]);
    command.arg("--data-dir").arg(directory.path().join(DATA));
    let _broker = Broker::start_by(directory, command);
    assert_eq!(Client::connect(ADDRESS).call(&ApiVersionsRequest::default(), 0).error_code, 0);
}
