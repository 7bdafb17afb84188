//! Many, slow, silent, greedy and broken connections: none of them affects other clients.

#![cfg(target_os = "linux")]

mod descriptors;
mod fairness;
mod large_responses;
mod limits;
mod many;
mod memory;
mod pipelining;
mod tls;

use std::net::TcpStream;
use std::time::Duration;

use crate::support::raw::Client;
use kafka_protocol::messages::ApiVersionsRequest;

/// Sends a request and waits for the response.
fn call(client: &mut Client) {
    assert_eq!(client.call(&ApiVersionsRequest::default(), 0).error_code, 0);
}

/// Opens a plain TCP connection.
fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the broker accepts connections");
    stream.set_nodelay(true).expect("TCP_NODELAY can be set");
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("the timeout can be set");
    stream
}

/// Raises this process's descriptor limit to the maximum.
fn raise_descriptor_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).expect("the soft limit can be raised");
}
