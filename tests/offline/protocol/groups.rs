//! Consumer groups: the behaviour that their KIPs describe, and a large group. `tests/offline/differential` compares single requests with
//! Apache Kafka's responses.

use std::sync::Barrier;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, DeleteTopicsRequest, GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, ListGroupsRequest, OffsetDeleteRequest, OffsetFetchRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;

use crate::protocol::{connect, wait_until};
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, subscription, text};

const MEMBERS: usize = 500;
const PARTITIONS: usize = 1000;

/// A member of a classic group, with its own connection.
struct Member {
    client: Client,
    group: GroupId,
    id: StrBytes,
    instance: Option<StrBytes>,
    protocols: Vec<(&'static str, Bytes)>,
}

impl Member {
    fn new(client: Client, group: &GroupId) -> Member {
        Member { client, group: group.clone(), id: text(""), instance: None, protocols: vec![("range", Bytes::new())] }
    }

    fn join_request(&self) -> JoinGroupRequest {
        let protocol = |(name, metadata): &(&str, Bytes)| {
            JoinGroupRequestProtocol::default().with_name(text(name)).with_metadata(metadata.clone())
        };
        JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_session_timeout_ms(30_000)
            .with_rebalance_timeout_ms(30_000)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance.clone())
            .with_protocol_type(text("consumer"))
            .with_protocols(self.protocols.iter().map(protocol).collect())
    }

    /// Joins the group and stores the member id from the response.
    fn join(&mut self) -> JoinGroupResponse {
        let mut joined = self.client.call(&self.join_request(), 9);
        if joined.error_code == ResponseError::MemberIdRequired.code() {
            self.id = joined.member_id;
            joined = self.client.call(&self.join_request(), 9);
        }
        assert_eq!(joined.error_code, 0);
        self.id = joined.member_id.clone();
        joined
    }

    /// Returns the error code and this member's assignment. A leader passes all assignments in `all`.
    fn sync(&mut self, joined: &JoinGroupResponse, all: Vec<SyncGroupRequestAssignment>) -> (i16, Bytes) {
        let request = SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(joined.generation_id)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance.clone())
            .with_protocol_type(Some(text("consumer")))
            .with_protocol_name(joined.protocol_name.clone())
            .with_assignments(all);
        let synced = self.client.call(&request, 5);
        (synced.error_code, synced.assignment)
    }

    fn heartbeat(&mut self, generation: i32) -> i16 {
        let request = HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_generation_id(generation)
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance.clone());
        self.client.call(&request, 4).error_code
    }
}

/// Commits this offset for partition 0 as an administrator.
fn commit(client: &mut Client, group: &GroupId, topic: &Topic, offset: i64) {
    assert_eq!(client.call(&commit_request(group, topic, offset), 8).topics[0].partitions[0].error_code, 0);
}

/// Returns the committed offsets of each first partition, for each of these groups.
fn committed(client: &mut Client, groups: &[&GroupId]) -> Vec<Vec<i64>> {
    let all = |group: &&GroupId| OffsetFetchRequestGroup::default().with_group_id((*group).clone()).with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(groups.iter().map(all).collect());
    let answer = client.call(&request, 8);
    let of = |wanted: &&GroupId| {
        let group = answer.groups.iter().find(|group| group.group_id == **wanted).expect("the response has each group");
        assert_eq!(group.error_code, 0);
        group.topics.iter().map(|topic| topic.partitions[0].committed_offset).collect()
    };
    groups.iter().map(of).collect()
}

#[test]
fn kip_394_a_new_member_gets_its_id_before_it_joins() {
    let (_broker, mut client) = connect();
    let group = new_group(&mut client);
    let mut member = Member::new(client, &group);
    let first = member.client.call(&member.join_request(), 4);
    assert_eq!(first.error_code, ResponseError::MemberIdRequired.code());
    assert!(!first.member_id.is_empty());
    member.id = first.member_id;
    let joined = member.join();
    assert_eq!((joined.generation_id, &joined.leader), (1, &joined.member_id));
}

#[test]
fn kip_345_a_returning_static_member_keeps_its_assignment_and_fences_its_old_member_id() {
    let (broker, mut client) = connect();
    let group = new_group(&mut client);
    let mut member = Member { instance: Some(text("one")), ..Member::new(client, &group) };
    let joined = member.join();
    let everything = Bytes::from_static(b"everything");
    let all =
        SyncGroupRequestAssignment::default().with_member_id(member.id.clone()).with_assignment(everything.clone());
    assert_eq!(member.sync(&joined, vec![all]), (0, everything.clone()));

    let again = member.client.again(broker.address());
    let mut returned = Member { instance: Some(text("one")), ..Member::new(again, &member.group) };
    let rejoined = returned.join();
    assert_eq!(rejoined.generation_id, joined.generation_id, "no rebalance");
    // KIP-814: it is the leader, but its earlier assignment still applies.
    assert!(rejoined.skip_assignment && rejoined.leader == returned.id);
    assert_eq!(returned.sync(&rejoined, vec![]), (0, everything));
    assert_eq!(member.heartbeat(joined.generation_id), ResponseError::FencedInstanceId.code());
    assert_eq!(returned.heartbeat(joined.generation_id), 0);

    let identity = MemberIdentity::default().with_group_instance_id(Some(text("one")));
    let leave = LeaveGroupRequest::default().with_group_id(member.group.clone()).with_members(vec![identity]);
    assert_eq!(
        member.client.call(&leave, 5).members[0].error_code,
        0,
        "an administrator removes it by its instance id"
    );
    assert_eq!(returned.heartbeat(joined.generation_id), ResponseError::UnknownMemberId.code());
}

#[test]
fn kip_848_a_group_becomes_classic_when_its_last_new_member_returns_to_the_old_protocol() {
    let (broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    let group = new_group(&mut client);
    let joining = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text("new"))
        .with_instance_id(Some(text("one")))
        .with_rebalance_timeout_ms(30_000)
        .with_subscribed_topic_names(Some(vec![topic.name.clone()]))
        .with_topic_partitions(Some(vec![]));
    assert_eq!(client.call(&joining, 1).error_code, 0);
    let leaving_for_now = joining.with_member_epoch(-2);
    assert_eq!(client.call(&leaving_for_now, 1).error_code, 0);
    let mut others = client.again(broker.address());
    let mut kind = || {
        let listed = others.call(&ListGroupsRequest::default(), 5).groups;
        listed.into_iter().find(|listed| listed.group_id == group).map(|listed| listed.group_type.to_lowercase())
    };
    assert_eq!(kind().as_deref(), Some("consumer"));
    let protocols = vec![("range", subscription(&topic.name))];
    let mut member = Member { instance: Some(text("one")), protocols, ..Member::new(client, &group) };
    let joined = member.join();
    wait_until("the group is a classic one", || kind().as_deref() == Some("classic"));
    assert_eq!(member.heartbeat(joined.generation_id), ResponseError::RebalanceInProgress.code());
    let rejoined = member.join();
    assert_eq!((rejoined.leader, rejoined.members.len()), (member.id, 1));
}

/// Apache Kafka rejects both.
#[test]
fn kip_848_a_group_is_upgraded_despite_the_user_data_of_a_known_assignor() {
    let broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    let mut moved = |assignor| {
        let group = new_group(&mut client);
        let protocols = vec![(assignor, subscription(&topic.name))];
        let mut member = Member { protocols, ..Member::new(client.again(broker.address()), &group) };
        let joined = member.join();
        // Version 0, no topics, one byte of user data.
        let assignment = Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7]);
        let all = SyncGroupRequestAssignment::default().with_member_id(member.id.clone()).with_assignment(assignment);
        assert_eq!(member.sync(&joined, vec![all]).0, 0);
        let joining = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group)
            .with_member_id(text("new"))
            .with_rebalance_timeout_ms(30_000)
            .with_subscribed_topic_names(Some(vec![topic.name.clone()]))
            .with_topic_partitions(Some(vec![]));
        client.call(&joining, 1).error_code
    };
    assert_eq!(moved("cooperative-sticky"), 0);
    assert_eq!(moved("one of ours"), ResponseError::GroupIdNotFound.code());
}

#[test]
fn a_group_uses_the_protocol_that_all_members_support_and_most_prefer() {
    let (broker, mut client) = connect();
    let group = new_group(&mut client);
    let wants = |names: &[&'static str]| names.iter().map(|name| (*name, Bytes::new())).collect::<Vec<_>>();
    let other = client.again(broker.address());
    let mut first = Member { protocols: wants(&["sticky", "range"]), ..Member::new(client, &group) };
    let joined = first.join();
    assert_eq!(joined.protocol_name, Some(text("sticky")));
    let mut second = Member { protocols: wants(&["roundrobin", "range"]), ..Member::new(other, &group) };
    let (first, second) = std::thread::scope(|scope| {
        let second = scope.spawn(|| second.join());
        while first.heartbeat(joined.generation_id) == 0 {
            std::thread::yield_now();
        }
        (first.join(), second.join().expect("it joins"))
    });
    assert_eq!((first.protocol_name, first.members.len()), (Some(text("range")), 2));
    assert_eq!(
        (second.protocol_name, second.members.len()),
        (Some(text("range")), 0),
        "only the leader gets the list of members"
    );
}

#[test]
fn kip_709_one_request_fetches_offsets_of_several_groups() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    let [one, two, none] = std::array::from_fn(|_| new_group(&mut client));
    commit(&mut client, &one, &topic, 11);
    commit(&mut client, &two, &topic, 22);
    assert_eq!(committed(&mut client, &[&one, &none, &two]), [vec![11], vec![], vec![22]]);
}

#[test]
fn kip_496_offsets_can_be_deleted_unless_members_are_subscribed_to_the_topic() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    let group = new_group(&mut client);
    commit(&mut client, &group, &topic, 5);
    let partition = OffsetDeleteRequestPartition::default();
    let topics =
        vec![OffsetDeleteRequestTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition])];
    let delete = OffsetDeleteRequest::default().with_group_id(group.clone()).with_topics(topics);
    let mut member = Member { protocols: vec![("range", subscription(&topic.name))], ..Member::new(client, &group) };
    let joined = member.join();
    assert_eq!(member.sync(&joined, vec![]).0, 0);
    let answer = member.client.call(&delete, 0);
    let subscribed = ResponseError::GroupSubscribedToTopic.code();
    assert_eq!(answer.topics[0].partitions[0].error_code, subscribed);
    let identity = MemberIdentity::default().with_member_id(member.id.clone());
    let leave = LeaveGroupRequest::default().with_group_id(group.clone()).with_members(vec![identity]);
    assert_eq!(member.client.call(&leave, 5).error_code, 0);
    assert_eq!(member.client.call(&delete, 0).topics[0].partitions[0].error_code, 0);
    assert_eq!(committed(&mut member.client, &[&group]), [vec![0; 0]]);
}

#[test]
fn deleting_a_topic_deletes_its_committed_offsets() {
    let (_broker, mut client) = connect();
    let (remaining, deleted) = (Topic::create(&mut client, 1, &[]), Topic::create(&mut client, 1, &[]));
    let group = new_group(&mut client);
    commit(&mut client, &group, &remaining, 1);
    commit(&mut client, &group, &deleted, 2);
    let request = DeleteTopicsRequest::default().with_topic_names(vec![deleted.name]).with_timeout_ms(15_000);
    assert_eq!(client.call(&request, 5).responses[0].error_code, 0);
    wait_until("its offset is deleted", || committed(&mut client, &[&group]) == [vec![1]]);
}

#[test]
fn kip_518_groups_can_be_listed_by_state() {
    let (_broker, mut client) = connect();
    let group = new_group(&mut client);
    let mut member = Member::new(client, &group);
    let joined = member.join();
    let is_listed = |member: &mut Member, state: &str| {
        let request = ListGroupsRequest::default().with_states_filter(vec![text(state)]);
        let listed = member.client.call(&request, 5);
        listed.groups.iter().any(|group| group.group_id == member.group && *group.group_state == *state)
    };
    assert!(is_listed(&mut member, "CompletingRebalance") && !is_listed(&mut member, "Stable"));
    assert_eq!(member.sync(&joined, vec![]).0, 0);
    assert!(is_listed(&mut member, "Stable") && !is_listed(&mut member, "CompletingRebalance"));
}

/// Joins until the leader has assigned partitions to all members, and returns this member's assignment.
fn wait_for_assignment(member: &mut Member) -> Vec<u8> {
    loop {
        let joined = member.join();
        let share = |i: usize| (i..PARTITIONS).step_by(MEMBERS).flat_map(|partition| (partition as u32).to_be_bytes());
        let assigned = |(i, id): (usize, &StrBytes)| {
            let assignment = if joined.members.len() == MEMBERS { share(i).collect() } else { Bytes::new() };
            SyncGroupRequestAssignment::default().with_member_id(id.clone()).with_assignment(assignment)
        };
        let all = joined.members.iter().map(|member| &member.member_id).enumerate().map(assigned).collect();
        match member.sync(&joined, all) {
            (0, assignment) if !assignment.is_empty() => return assignment.to_vec(),
            // A member is missing. Members send a heartbeat every second to detect a rebalance.
            (0, _) => {
                while member.heartbeat(joined.generation_id) == 0 {
                    std::thread::sleep(Duration::from_secs(1));
                }
            }
            (error, _) => assert_eq!(error, ResponseError::RebalanceInProgress.code()),
        }
    }
}

/// Prints the time that the group needs. To compare, run it with `KLAMM_TEST_BOOTSTRAP` too.
#[test]
fn five_hundred_members_that_join_at_once_share_a_thousand_partitions() {
    let (broker, mut client) = connect();
    let (group, ready) = (new_group(&mut client), Barrier::new(MEMBERS));
    let topic = Topic::create(&mut client, PARTITIONS as i32, &[]);
    let began = Instant::now();
    let shares = std::thread::scope(|scope| {
        let members: Vec<_> = (0..MEMBERS)
            .map(|_| {
                let connection = client.again(broker.address());
                let mut member =
                    Member { protocols: vec![("range", subscription(&topic.name))], ..Member::new(connection, &group) };
                let ready = &ready;
                scope.spawn(move || {
                    ready.wait();
                    wait_for_assignment(&mut member)
                })
            })
            .collect();
        members.into_iter().flat_map(|member| member.join().expect("it settles")).collect::<Vec<u8>>()
    });
    println!("{MEMBERS} members had their assignments after {:?}", began.elapsed());
    let mut partitions: Vec<_> = shares.as_chunks::<4>().0.iter().copied().map(u32::from_be_bytes).collect();
    partitions.sort_unstable();
    assert!(partitions.into_iter().eq(0..PARTITIONS as u32));
}
