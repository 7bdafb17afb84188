//! The console: in a browser, and as programs use it. `src/broker/tests/console.rs` tests it with damaged logs.

mod browser;
mod cluster;
mod guards;
mod http;
mod json;
mod other_brokers;
mod permissions;
mod queues;
mod records;
mod secured_cluster;
mod speed;

use crate::support::batch::{Batch, Record};
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, produce, topic_name, wait_until_led};
use http::Console;

/// Starts a broker whose console allows changes. `more` continues the section `[admin]` of its configuration.
fn start(more: &str) -> (Broker, Console) {
    let text = format!("[admin]\nlisten = \"127.0.0.1:0\"\nwrite = true\n{more}\n");
    let broker = Broker::start_by_file(tempfile::tempdir().unwrap(), &text);
    let console = Console::of(&broker);
    (broker, console)
}

/// Creates a topic with one partition and these records.
fn topic_with(broker: &Broker, name: &str, records: Vec<Record>) -> Topic {
    let (mut client, name) = (Client::connect(broker.address()), topic_name(name));
    assert_eq!(client.call(&create_request(&name, 1, &[]), 7).topics[0].error_code, 0);
    let topic = Topic { id: wait_until_led(&mut client, &name).topic_id, name };
    if !records.is_empty() {
        assert_eq!(produce(&mut client, 9, &topic, 0, Batch { records, ..Batch::of(&[""]) }.build()).error_code, 0);
    }
    topic
}

/// A record of the current time.
fn record(key: &str, value: impl AsRef<[u8]>, headers: &[(&str, &str)]) -> Record {
    let headers = headers.iter().map(|(name, value)| ((*name).to_owned(), Some(value.as_bytes().to_vec()))).collect();
    Record {
        key: Some(key.into()),
        value: Some(value.as_ref().to_vec()),
        headers,
        ..Batch::of(&[""]).records.remove(0)
    }
}
