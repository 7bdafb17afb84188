//! Requests of clients that brokers forward to the controller.

use std::time::Duration;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::AlterClientQuotasRequest;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use rustix::process::Signal;

use crate::controller::own_controller::start_with_controller;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::quick_cluster;
use crate::support::raw::Client;
use crate::support::requests::{create_request, new_name, text};

#[test]
fn a_request_is_not_repeated_while_a_slow_controller_has_it() {
    /// Longer than a broker waits for the responses to its own requests.
    const PAUSE: Duration = Duration::from_millis(6500);
    let cluster = quick_cluster().on_controllers(["broker.session.timeout.ms=30000"]);
    let [controller, broker] = cluster.start([CONTROLLER, 1]);
    // Concurrent requests leave the broker with idle connections, on which the next request reaches the controller at once.
    let mut clients = [(); 4].map(|()| Client::connect(broker.address()));
    clients.iter_mut().for_each(|client| client.send(&create_request(&new_name(), 1, &[]), 7));
    for client in &mut clients {
        assert_eq!(client.receive::<kafka_protocol::messages::CreateTopicsRequest>(7).topics[0].error_code, 0);
    }
    controller.signal(Signal::STOP);
    let created = std::thread::scope(|scope| {
        let created = scope.spawn(|| clients[0].call(&create_request(&new_name(), 1, &[]), 7));
        std::thread::sleep(PAUSE);
        controller.signal(Signal::CONT);
        created.join().unwrap()
    });
    assert_eq!(created.topics[0].error_code, 0, "{:?}", created.topics[0].error_message);
}

#[test]
fn kip_599_the_controller_in_a_brokers_process_applies_mutation_quotas() {
    let node = start_with_controller(tempfile::tempdir().unwrap(), "127.0.0.1:0");
    let entity = EntityData::default().with_entity_type(text("client-id")).with_entity_name(Some(text("limited")));
    let rate = OpData::default().with_key(text("controller_mutation_rate")).with_value(0.1);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![rate]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    assert_eq!(Client::connect(node.address()).call(&request, 1).entries[0].error_code, 0);

    let create = |id: &str| {
        let mut client = Client::connect_as(node.address(), id);
        client.call(&create_request(&new_name(), 10, &[]), 7).topics[0].error_code
    };
    assert_eq!(["limited", "limited", "other"].map(create), [0, ResponseError::ThrottlingQuotaExceeded.code(), 0]);
}
