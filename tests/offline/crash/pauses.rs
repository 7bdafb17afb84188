//! A broker that is paused (SIGSTOP, a paused container, a suspended machine) and continues.

use std::time::Duration;

use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::{ApiVersionsRequest, GroupId, JoinGroupRequest, OffsetCommitRequest, SyncGroupRequest};
use rustix::process::Signal;

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, produce_request, text};

const MEMBERS: usize = 20;
const SESSION_MS: i32 = 3000;

/// Joins a separate group and returns a commit request for it.
fn join(client: &mut Client, group: &GroupId, topic: &Topic) -> OffsetCommitRequest {
    let protocol = JoinGroupRequestProtocol::default().with_name(text("range"));
    let request = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(SESSION_MS)
        .with_rebalance_timeout_ms(SESSION_MS)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    let joined = client.call(&request, 3);
    assert_eq!(joined.error_code, 0);
    let request = SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_member_id(joined.member_id.clone())
        .with_generation_id(joined.generation_id);
    assert_eq!(client.call(&request, 2).error_code, 0);
    commit_request(group, topic, 42)
        .with_member_id(joined.member_id)
        .with_generation_id_or_member_epoch(joined.generation_id)
}

#[test]
fn requests_sent_during_a_pause_keep_members_in_their_groups() {
    let broker = Broker::start_ours(&[
        "group.initial.rebalance.delay.ms=0",
        "group.min.session.timeout.ms=100",
        "connections.max.idle.ms=3000",
    ]);
    let topic = Topic::create(&mut Client::connect(broker.address()), 1, &[]);
    let mut clients: Vec<Client> = (0..MEMBERS).map(|_| Client::connect(broker.address())).collect();
    let groups: Vec<GroupId> = clients.iter_mut().map(new_group).collect();
    let commits: Vec<_> = clients.iter_mut().zip(&groups).map(|(client, group)| join(client, group, &topic)).collect();
    broker.signal(Signal::STOP);
    clients.iter_mut().zip(&commits).for_each(|(client, commit)| client.send(commit, 7));
    std::thread::sleep(Duration::from_millis(3500));
    broker.signal(Signal::CONT);
    for client in &mut clients {
        let answer = client.receive::<OffsetCommitRequest>(7);
        assert_eq!(answer.topics[0].partitions[0].error_code, 0);
    }
}

#[test]
fn a_pause_does_not_count_towards_the_time_limit_of_a_request() {
    const FRAME_BYTES: usize = 4 << 20;
    let broker = Broker::start_ours(&["socket.request.max.bytes=4194304", "queued.max.request.bytes=4194304"]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let large = Batch::of(&["x".repeat(900_000).as_str()]).build();
    let frame = client.frame(&produce_request(9, &topic, &[(0, large)]), 9);
    // The partial request occupies request memory, and another request waits for all of it.
    client.send_bytes(&frame[..1000]);
    let mut waiting = Client::connect(broker.address());
    waiting.send_bytes(&(FRAME_BYTES as u32).to_be_bytes());
    call_on_new_connection(&broker);
    broker.signal(Signal::STOP);
    std::thread::sleep(Duration::from_millis(7000));
    broker.signal(Signal::CONT);
    call_on_new_connection(&broker);
    client.send_bytes(&frame[1000..]);
    assert!(client.receive_frame().is_some(), "the broker closed the connection");
}

/// After these responses, the broker has read everything sent earlier on other connections.
fn call_on_new_connection(broker: &Broker) {
    let mut client = Client::connect(broker.address());
    (0..20).for_each(|_| assert_eq!(client.call(&ApiVersionsRequest::default(), 0).error_code, 0));
}
