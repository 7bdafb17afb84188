//! Transactions end although a broker is missing, and share the connections between brokers.

use kafka_protocol::messages::{EndTxnRequest, ProduceRequest, TransactionalId};

use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{create_on, id_of, partitions, quick_cluster};
use crate::support::requests::{
    Topic, committed_values, fetch_request, new_name, produce_request, text, the_partition,
};
use crate::support::transactions::{self, Transactor, abort_commit_and_begin, find_coordinator, init};
use crate::support::vitals::descriptors;
use crate::support::wait_until;

const ONE_COORDINATOR: &str = "transaction.state.log.num.partitions=1";

/// Creates a topic whose only replica is on this broker.
fn topic_on(broker: &Broker) -> Topic {
    create_on(&mut broker.client(), new_name(), &[id_of(broker)])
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
    let warnings = || coordinator.log().matches(attempts[0]).count();
    let begin_another = || coordinator.client().call(&init(&TransactionalId(text("another")), 3000), 4).error_code;
    wait_until("an append is refused", || begin_another() != 0 && warnings() > 0);
    assert!((0..20).all(|_| begin_another() != 0));
    assert_eq!(warnings(), 1, "repeated refusals are logged once:\n{}", coordinator.log());
    follower.restart();
    wait_until("the transaction is aborted", || coordinator.log().contains(ABORTED));
}

#[test]
#[cfg(target_os = "linux")]
fn concurrent_transactions_share_a_few_connections_and_keep_their_own_results() {
    const PRODUCERS: usize = 120;
    let settings = [ONE_COORDINATOR, "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1"];
    let cluster = quick_cluster().on_brokers(settings);
    let [_controller, coordinator] = cluster.start([CONTROLLER, 1]);
    abort_commit_and_begin(&mut coordinator.client(), &topic_on(&coordinator));
    let leader = cluster.node(2).start();
    let topic = topic_on(&leader);
    wait_until("the coordinator has the topic", || !partitions(&mut coordinator.client(), &topic).is_empty());
    let mut producers = Vec::from_iter((0..PRODUCERS).map(|number| {
        let mut client = coordinator.client();
        let name = TransactionalId(text(&number.to_string()));
        let initialized = client.call(&init(&name, 60_000), 4);
        // Every third producer has a wrong epoch.
        let epoch = initialized.producer_epoch + i16::from(number % 3 == 0);
        (number, Transactor { name, id: initialized.producer_id, epoch }, client, leader.client())
    }));
    let before = descriptors(coordinator.process_id());
    for (_, producer, _, to_leader) in &mut producers {
        let batch =
            Batch::of(&[producer.name.as_str()]).by(producer.id.0, producer.epoch, 0).with_attributes(TRANSACTIONAL);
        let request = produce_request(12, &topic, &[(0, batch.build())]);
        to_leader.send(&request.with_transactional_id(Some(producer.name.clone())), 12);
    }
    for (number, _, _, to_leader) in &mut producers {
        let code = to_leader.receive::<ProduceRequest>(12).responses[0].partition_responses[0].error_code;
        assert_eq!(code != 0, *number % 3 == 0, "producer {number} got error {code}");
    }
    let mut admitted = Vec::from_iter(producers.iter_mut().filter(|(number, ..)| *number % 3 != 0));
    admitted.iter_mut().for_each(|(number, producer, client, _)| client.send(&producer.end(*number % 3 == 1), 5));
    admitted.iter_mut().for_each(|(_, _, client, _)| assert_eq!(client.receive::<EndTxnRequest>(5).error_code, 0));
    wait_until("the committed transactions are readable", || {
        let request = fetch_request(12, &topic, &[(0, 0)]).with_isolation_level(1);
        let values = committed_values(&the_partition(leader.client().call(&request, 12), 12, &topic));
        assert!(values.iter().all(|value| value.parse::<usize>().unwrap() % 3 == 1), "{values:?}");
        values.len() == PRODUCERS / 3
    });
    let after = descriptors(coordinator.process_id());
    assert!(after <= before + 24, "{before} descriptors before, {after} after");
}
