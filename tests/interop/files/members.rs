//! Consumer groups (KIP-848) whose members continue while their broker changes from Klamm to Apache Kafka and back.
//!
//! No member leaves its group, so that the log contains every kind of record: groups, members, target assignments and current assignments.

use std::collections::BTreeSet;

use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId, OffsetFetchRequest};

use crate::external::apache_kafka::ApacheKafka;
use crate::external::java::Tools;
use crate::files::dump_log::decoded_groups;
use crate::files::wait_until;
use crate::support::broker::Broker;
use crate::support::group_member::{GroupMember, HEARTBEAT};
use crate::support::programs::handover::assert_done;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, new_group, text};

const PARTITIONS: i32 = 6;
/// Long session timeouts, because members send no heartbeats while the directory moves.
const SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "offsets.topic.replication.factor=1",
    "group.consumer.session.timeout.ms=60000",
    "group.consumer.max.session.timeout.ms=60000",
];
/// Record types in Apache Kafka: group metadata, member metadata, target assignment metadata, target assignment of a member, current
/// assignment of a member, and resolved regular expression.
const KINDS: [u8; 6] = [3, 5, 6, 7, 8, 16];
/// COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR.
const NOT_YET: [i16; 3] = [14, 15, 16];

/// Sends heartbeats until all partitions are assigned and the group is stable.
fn wait_until_stable(client: &mut Client, members: &mut [GroupMember]) {
    wait_until("the group is stable", || {
        for member in &mut *members {
            let answer = client.call(&member.heartbeat(), HEARTBEAT);
            member.apply(&answer).expect("the heartbeat succeeds");
        }
        let all: BTreeSet<_> = members.iter().flat_map(|member| &member.partitions).collect();
        let is_one_epoch = members.iter().all(|member| member.epoch == members[0].epoch && !member.must_report);
        // A new member may join before it gets partitions.
        is_one_epoch && all.len() == PARTITIONS as usize && members.iter().all(|member| !member.partitions.is_empty())
    });
}

/// Checks that the members continue with their partitions. The epoch may rise, because each broker uses a different hash of the group's
/// topics.
#[track_caller]
fn assert_members_continue(client: &mut Client, members: &mut [GroupMember]) {
    for member in members {
        let partitions = member.partitions.clone();
        // A heartbeat can time out after it has raised the epoch. Kafka accepts its repetition only with the member's partitions.
        member.must_report = true;
        let mut answer = client.call(&member.heartbeat(), HEARTBEAT);
        wait_until("the coordinator is available", || {
            if NOT_YET.contains(&answer.error_code) {
                answer = client.call(&member.heartbeat(), HEARTBEAT);
            }
            !NOT_YET.contains(&answer.error_code)
        });
        assert_eq!(answer.error_code, 0, "{}: {:?}", member.id.as_str(), answer.error_message);
        member.apply(&answer).expect("the heartbeat succeeds");
        assert_eq!((member.epoch > 0, &member.partitions), (true, &partitions), "{}", member.id.as_str());
    }
}

/// Adds a member that subscribes with a regular expression. Returns its epoch.
fn join_with_regex(client: &mut Client, group: &GroupId) -> i32 {
    let request = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text("searcher"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(Vec::new()))
        .with_subscribed_topic_regex(Some(text(".*")))
        .with_topic_partitions(Some(Vec::new()));
    let answer = client.call(&request, HEARTBEAT);
    assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
    answer.member_epoch
}

#[track_caller]
fn committed(client: &mut Client, group: &GroupId) -> i64 {
    let answer = client.call(&OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None), 7);
    assert_eq!((answer.error_code, answer.topics.len()), (0, 1));
    answer.topics[0].partitions[0].committed_offset
}

#[test]
fn consumer_group_members_continue_when_their_broker_changes() {
    let tools = Tools::gather();
    let mut broker = Broker::start_ours(SETTINGS);
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, PARTITIONS, &[]);
    let (group, regex_group) = (new_group(&mut client), new_group(&mut client));
    let member = |id: &str| GroupMember::new(id, &group, std::slice::from_ref(&topic.name));
    let mut members = vec![member("one"), member("two")];
    wait_until_stable(&mut client, &mut members);
    let commit = |member: &GroupMember, offset: i64| {
        commit_request(&group, &topic, offset)
            .with_member_id(member.id.clone())
            .with_generation_id_or_member_epoch(member.epoch)
    };
    let owner_of_first = |members: &[GroupMember]| {
        let reads = |member: &&GroupMember| member.partitions.iter().any(|(_, partition)| *partition == 0);
        members.iter().find(reads).map(|member| member.id.clone()).expect("a member has partition 0")
    };
    let commit_by_owner = |client: &mut Client, members: &[GroupMember], offset: i64| {
        let id = owner_of_first(members);
        let member = members.iter().find(|member| member.id == id).expect("the member exists");
        assert_eq!(client.call(&commit(member, offset), 9).topics[0].partitions[0].error_code, 0);
    };
    commit_by_owner(&mut client, &members, 42);
    assert!(join_with_regex(&mut client, &regex_group) > 0);
    broker.stop();

    let directory = broker.into_directory();
    let data = directory.path().join("data");
    let printed = decoded_groups(&tools, &data);
    for kind in KINDS {
        assert!(printed.contains(&format!(r#"{{"type":"{kind}","data":{{"#)), "{kind} is not in {printed}");
    }
    assert_done("release", &data, &[], "2 topics with 7 partitions");

    let kafka = ApacheKafka::serve(directory, SETTINGS);
    client = Client::connect(kafka.address());
    assert_members_continue(&mut client, &mut members);
    assert_eq!(committed(&mut client, &group), 42);
    members.push(member("three"));
    wait_until_stable(&mut client, &mut members);
    commit_by_owner(&mut client, &members, 43);

    let directory = kafka.stop();
    assert_done("adopt", &data, &[], "2 topics with 7 partitions");
    let broker = Broker::start_in(directory, SETTINGS);
    client = Client::connect(broker.address());
    assert_members_continue(&mut client, &mut members);
    assert_eq!(committed(&mut client, &group), 43);
    commit_by_owner(&mut client, &members, 44);
}
