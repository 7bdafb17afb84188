//! A leader acts only while the controller, or its possible successor, confirms that it has not been replaced.

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, JoinGroupRequest, OffsetFetchRequest, ProduceRequest};
use rustix::process::Signal;

use crate::support::cluster::CONTROLLER;
use crate::support::nodes::{batch, partitions, quick_cluster, replicated, wait_until_in_sync, write};
use crate::support::requests::{fetch, produce_request, subscription, text, values};
use crate::support::{readiness, wait_until};

const NOT_LEADER: i16 = 6;
const NOT_COORDINATOR: i16 = 16;

#[test]
fn without_proof_a_leader_refuses_writes_groups_and_waiting_requests_until_its_follower_responds_again() {
    let settings = ["offsets.topic.replication.factor=2", "offsets.topic.num.partitions=1"];
    let cluster = quick_cluster().on_brokers(settings);
    let mut controller = cluster.node(CONTROLLER).start();
    let brokers = [1, 2].map(|id| cluster.node(id).with_console().start());
    let topic = replicated(&[&brokers[0]], 2);
    wait_until_in_sync(&brokers[0], &topic, 2);
    write(&[&brokers[0], &brokers[1]], &topic, "committed");
    let find = FindCoordinatorRequest::default().with_key(text("group"));
    wait_until("the group has a coordinator", || brokers[0].client().call(&find, 3).error_code == 0);
    let id = brokers[0].client().call(&find, 3).node_id.0;
    let leader = &brokers[id as usize - 1];
    let follower = &brokers[2 - id as usize];
    let index =
        partitions(&mut leader.client(), &topic).iter().find(|one| one.leader_id.0 == id).unwrap().partition_index;
    let offsets = OffsetFetchRequest::default().with_group_id(GroupId(text("group"))).with_topics(None);
    wait_until("the group is loaded", || leader.client().call(&offsets, 7).error_code == 0);
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription(&topic.name));
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(text("group")))
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000);
    assert_eq!(leader.client().call(&join, 3).error_code, 0);
    let mut joining = leader.client();
    joining.send(&join, 3);
    let consumers = [1, 100].map(|offset| (leader.client(), offset));

    controller.kill();
    follower.signal(Signal::STOP);
    let produce = produce_request(9, &topic, &[(index, batch("late"))]).with_timeout_ms(600_000);
    let error_of =
        |acks| leader.client().call(&produce.clone().with_acks(acks), 9).responses[0].partition_responses[0].error_code;
    assert_eq!(error_of(-1), NOT_LEADER);
    assert_eq!(error_of(1), NOT_LEADER);
    assert_eq!(joining.receive::<JoinGroupRequest>(3).error_code, NOT_COORDINATOR);
    assert_eq!(leader.client().call(&offsets, 7).error_code, NOT_COORDINATOR);
    assert_eq!(values(&fetch(&mut leader.client(), 12, &topic, index, 0)), ["committed"]);
    assert!(readiness(&leader.console()).contains("503"));
    for (mut consumer, offset) in consumers {
        assert_eq!(fetch(&mut consumer, 12, &topic, index, offset).error_code, NOT_LEADER);
        consumer.expect_close();
    }

    follower.signal(Signal::CONT);
    wait_until("the leader is ready without a controller", || readiness(&leader.console()).contains("is ready"));
    assert_eq!(error_of(-1), 0);
    assert_eq!(leader.client().call(&offsets, 7).error_code, 0);
}

#[test]
fn a_leader_that_was_replaced_during_a_pause_acknowledges_nothing_that_arrived_meanwhile() {
    let cluster = quick_cluster();
    let _controller = cluster.node(CONTROLLER).start();
    let [one, two, three] = cluster.start([1, 2, 3]);
    let topic = replicated(&[&one], 3);
    write(&[&one, &two, &three], &topic, "first");
    let index = partitions(&mut one.client(), &topic).iter().find(|led| led.leader_id.0 == 1).unwrap().partition_index;
    let mut producers = [(); 8].map(|()| one.client());
    for producer in &mut producers {
        partitions(producer, &topic);
    }

    one.signal(Signal::STOP);
    write(&[&two, &three], &topic, "at the successor");
    let request = produce_request(9, &topic, &[(index, batch("lost"))]).with_acks(1);
    producers.iter_mut().for_each(|producer| producer.send(&request, 9));
    one.signal(Signal::CONT);
    for mut producer in producers {
        assert_eq!(producer.receive::<ProduceRequest>(9).responses[0].partition_responses[0].error_code, NOT_LEADER);
    }
}
