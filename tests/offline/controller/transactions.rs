//! Transactions end although a broker is missing.

use kafka_protocol::messages::TransactionalId;

use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{id_of, partitions, quick_cluster};
use crate::support::requests::{
    Topic, committed_values, create_request_on, fetch_request, new_name, text, the_partition, wait_until_led,
};
use crate::support::transactions::{self, Transactor, abort_commit_and_begin, find_coordinator, init};
use crate::support::wait_until;

const ONE_COORDINATOR: &str = "transaction.state.log.num.partitions=1";

/// Creates a topic whose only replica is on this broker.
fn topic_on(broker: &Broker) -> Topic {
    let name = new_name();
    assert_eq!(broker.client().call(&create_request_on(&name, &[&[id_of(broker)]], &[]), 7).topics[0].error_code, 0);
    Topic { id: wait_until_led(&mut broker.client(), &name).topic_id, name }
}

fn add(coordinator: &Broker, producer: &Transactor, topic: &Topic) {
    wait_until("the partition is added", || {
        let added = coordinator.client().call(&producer.add(3, vec![transactions::partitions(topic, &[0])]), 3);
        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
    });
}

#[test]
fn a_partition_without_a_leader_does_not_hold_back_the_markers_of_others() {
    let settings = [ONE_COORDINATOR, "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1"];
    let cluster = quick_cluster().on_brokers(settings);
    let _controller = cluster.node(CONTROLLER).start();
    let one = cluster.node(1).start();
    let healthy = topic_on(&one);
    let producer = abort_commit_and_begin(&mut one.client(), &healthy);
    let mut two = cluster.node(2).start();
    let lost = topic_on(&two);
    add(&one, &producer, &lost);
    two.kill();
    wait_until("the partition has no leader", || partitions(&mut one.client(), &lost)[0].leader_id.0 < 0);

    assert_eq!(one.client().call(&producer.end(true), 3).error_code, 0);
    wait_until("the transaction is readable", || {
        let request = fetch_request(12, &healthy, &[(0, 0)]).with_isolation_level(1);
        committed_values(&the_partition(one.client().call(&request, 12), 12, &healthy)) == ["committed", "open"]
    });

    two.restart();
    // The next transaction begins only when the other broker has its marker, too.
    add(&one, &producer, &healthy);
}

#[test]
fn a_transaction_that_times_out_without_enough_replicas_is_aborted_when_they_return() {
    const ABORTED: &str = "transaction timed out";
    let settings = [ONE_COORDINATOR, "transaction.state.log.replication.factor=2", "transaction.state.log.min.isr=2"];
    let cluster = quick_cluster().on_brokers(settings);
    let _controller = cluster.node(CONTROLLER).start();
    let [mut coordinator, mut follower] = cluster.start([1, 2]);
    let topic = topic_on(&coordinator);
    let name = TransactionalId(text("pay"));
    wait_until("there is a coordinator", || coordinator.client().call(&find_coordinator(&name), 3).error_code == 0);
    if coordinator.client().call(&find_coordinator(&name), 3).node_id.0 == 2 {
        std::mem::swap(&mut coordinator, &mut follower);
    }
    let initialize = || coordinator.client().call(&init(&name, 3000), 4);
    wait_until("the coordinator works", || initialize().error_code == 0);
    let initialized = initialize();
    let producer = Transactor { name, id: initialized.producer_id, epoch: initialized.producer_epoch };
    add(&coordinator, &producer, &topic);

    follower.kill();
    // On a slow machine, the timeout can come before the ISR shrinks.
    let attempts = ["could not append coordinator records", ABORTED];
    wait_until("the timeout has passed", || attempts.iter().any(|line| coordinator.log().contains(line)));
    follower.restart();
    wait_until("the transaction is aborted", || coordinator.log().contains(ABORTED));
}
