//! Classic groups and committed offsets.
//!
//! Each step that changes a group uses its own, so that none waits for members of another step.

use std::sync::Mutex;

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DeleteGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics},
};
use kafka_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
    ListGroupsRequest, OffsetDeleteRequest, SyncGroupRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::scenarios::scenario::Run;
use crate::support::requests::{Topic, subscription, text};

const NOBODY: &str = "nobody";
/// All scenarios share the group with the empty name. This lock prevents its deletion while another scenario describes it.
static NAMELESS: Mutex<()> = Mutex::new(());
/// The last version in which members join without getting an id first.
const JOIN_AT_ONCE: i16 = 3;
const SYNC: i16 = 3;

/// Returns a group of this run, once its coordinator is available.
pub fn group(run: &mut Run, name: &str) -> GroupId {
    let group = GroupId(run.name(name).0);
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]);
    let has = |topics| OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(topics);
    for _ in 0..3000 {
        if run.call(&find, 4).coordinators[0].error_code == 0 && run.call(&has(None), 5).error_code == 0 {
            return group;
        }
        std::thread::yield_now();
    }
    panic!("{group:?} has no coordinator");
}

fn join_request(version: i16, group: &GroupId, member: &StrBytes, topic: &TopicName) -> JoinGroupRequest {
    let protocol = |name| JoinGroupRequestProtocol::default().with_name(text(name)).with_metadata(subscription(topic));
    let request = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_member_id(member.clone())
        .with_session_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol("range"), protocol("roundrobin")]);
    if version >= 1 { request.with_rebalance_timeout_ms(60_000) } else { request }
}

fn sync_request(group: &GroupId, member: &StrBytes, generation: i32) -> SyncGroupRequest {
    let assignment =
        SyncGroupRequestAssignment::default().with_member_id(member.clone()).with_assignment(Bytes::from_static(b"a"));
    SyncGroupRequest::default()
        .with_group_id(group.clone())
        .with_member_id(member.clone())
        .with_generation_id(generation)
        .with_assignments(vec![assignment])
}

/// Creates a group with one member, its leader, which has no assignment yet.
fn joined(run: &mut Run, name: &str) -> (GroupId, StrBytes) {
    let (group, topic) = (group(run, name), run.name("read"));
    let answer = run.call(&join_request(JOIN_AT_ONCE, &group, &text(""), &topic), JOIN_AT_ONCE);
    assert_eq!((answer.error_code, answer.generation_id), (0, 1));
    (group, answer.member_id)
}

/// Creates a group with one member that has an assignment.
pub fn stable(run: &mut Run, name: &str) -> (GroupId, StrBytes) {
    let (group, member) = joined(run, name);
    assert_eq!(run.call(&sync_request(&group, &member, 1), SYNC).error_code, 0);
    (group, member)
}

pub fn find_coordinator(run: &mut Run) {
    let known = group(run, "known");
    let several = run.version() >= 4;
    let find = |keys: &[&str]| match several {
        true => FindCoordinatorRequest::default().with_coordinator_keys(keys.iter().map(|key| text(key)).collect()),
        false => FindCoordinatorRequest::default().with_key(text(keys[0])),
    };
    run.step("a group", &find(&[known.as_str()]));
    run.step("a group without a name", &find(&[""]));
    if several {
        run.step("two groups", &find(&[known.as_str(), "other"]));
        run.step("no group", &find(&[]));
    }
    if run.version() >= 1 {
        run.step("an unknown type", &find(&["x"]).with_key_type(77));
    }
}

pub fn join(run: &mut Run) {
    let (version, topic, none) = (run.version(), run.name("read"), text(""));
    let ask = |group: &GroupId, member: &StrBytes| join_request(version, group, member, &topic);
    let first = group(run, "first");
    let mut member = run.step("a first member", &ask(&first, &none)).member_id;
    if version >= 4 {
        member = run.step("a first member, with its id", &ask(&first, &member)).member_id;
    }
    run.step("the same request again", &ask(&first, &member));
    run.call(&sync_request(&first, &member, 1), SYNC);
    run.step("a leader with an assignment", &ask(&first, &member));
    run.step("an unknown member", &ask(&first, &text(NOBODY)));
    let other = ask(&first, &none).with_protocol_type(text("connect"));
    run.step("another type of protocol", &other);
    let mut unlike = ask(&first, &none);
    unlike.protocols.iter_mut().for_each(|protocol| protocol.name = text("sticky"));
    run.step("no protocol in common", &unlike);

    let fresh = group(run, "fresh");
    run.step("a member of a group that does not exist", &ask(&fresh, &text(NOBODY)));
    run.step("no protocols", &ask(&fresh, &none).with_protocols(vec![]));
    run.step("no type of protocol", &ask(&fresh, &none).with_protocol_type(none.clone()));
    run.step("a group without a name", &ask(&GroupId(none.clone()), &none));
    for session in [5999, 0, -1, 1_800_001] {
        run.step(&format!("a session of {session} ms"), &ask(&fresh, &none).with_session_timeout_ms(session));
    }
    if version >= 5 {
        let fixed = group(run, "static");
        let ask = |member: &StrBytes, instance: &str| ask(&fixed, member).with_group_instance_id(Some(text(instance)));
        let member = run.step("a static member", &ask(&none, "one")).member_id;
        run.call(&sync_request(&fixed, &member, 1), SYNC);
        let next = run.step("a static member that comes back", &ask(&none, "one")).member_id;
        run.step("its earlier member id", &ask(&member, "one"));
        run.step("an unknown instance", &ask(&next, "two"));
    }
}

pub fn sync(run: &mut Run) {
    let (group, member) = joined(run, "first");
    let version = run.version();
    let of = |group: &GroupId, member: &StrBytes, generation| {
        let request = sync_request(group, member, generation);
        match version {
            5.. => request.with_protocol_type(Some(text("consumer"))).with_protocol_name(Some(text("range"))),
            _ => request,
        }
    };
    let ask = |member: &StrBytes, generation| of(&group, member, generation);
    run.step("a wrong generation", &ask(&member, 7));
    run.step("an unknown member", &ask(&text(NOBODY), 1));
    if version >= 5 {
        run.step("another type of protocol", &ask(&member, 1).with_protocol_type(Some(text("connect"))));
        run.step("another protocol", &ask(&member, 1).with_protocol_name(Some(text("sticky"))));
        run.step("no protocol", &ask(&member, 1).with_protocol_name(None));
    }
    if version >= 3 {
        run.step("an unknown instance", &ask(&member, 1).with_group_instance_id(Some(text("one"))));
    }
    run.step("the leader", &ask(&member, 1));
    run.step("again", &ask(&member, 1).with_assignments(vec![]));
    let unknown = GroupId(run.name("unknown").0);
    run.step("a group that does not exist", &of(&unknown, &member, 1));
    run.step("a group without a name", &of(&GroupId(text("")), &member, 1));
}

pub fn heartbeat(run: &mut Run) {
    let (first, member) = joined(run, "first");
    let beat = |group: &GroupId, member: &StrBytes, generation| {
        HeartbeatRequest::default()
            .with_group_id(group.clone())
            .with_member_id(member.clone())
            .with_generation_id(generation)
    };
    run.step("before the assignment", &beat(&first, &member, 1));
    run.call(&sync_request(&first, &member, 1), SYNC);
    run.step("after it", &beat(&first, &member, 1));
    run.step("a wrong generation", &beat(&first, &member, 0));
    run.step("an unknown member", &beat(&first, &text(NOBODY), 1));
    if run.version() >= 3 {
        run.step("an unknown instance", &beat(&first, &member, 1).with_group_instance_id(Some(text("one"))));
    }
    let unknown = GroupId(run.name("unknown").0);
    run.step("a group that does not exist", &beat(&unknown, &member, 1));
    run.step("a group without a name", &beat(&GroupId(text("")), &member, 1));
    // A second member joins, and waits for the first.
    let (topic, mut second) = (run.name("read"), run.another_client());
    second.send(&join_request(JOIN_AT_ONCE, &first, &text(""), &topic), JOIN_AT_ONCE);
    while run.call(&beat(&first, &member, 1), 0).error_code == 0 {
        std::thread::yield_now();
    }
    run.step("during a rebalance", &beat(&first, &member, 1));
}

pub fn leave(run: &mut Run) {
    let several = run.version() >= 3;
    let leave = |group: &GroupId, members: &[(&StrBytes, Option<&str>)]| {
        let request = LeaveGroupRequest::default().with_group_id(group.clone());
        let identity = |(member, instance): &(&StrBytes, Option<&str>)| {
            MemberIdentity::default().with_member_id((*member).clone()).with_group_instance_id(instance.map(text))
        };
        match several {
            true => request.with_members(members.iter().map(identity).collect()),
            false => request.with_member_id(members[0].0.clone()),
        }
    };
    let (first, member) = stable(run, "first");
    let nobody = text(NOBODY);
    run.step("an unknown member", &leave(&first, &[(&nobody, None)]));
    if several {
        run.step("nobody", &leave(&first, &[]));
        run.step("an unknown instance", &leave(&first, &[(&text(""), Some("one"))]));
        run.step("two, of whom one is known", &leave(&first, &[(&member, None), (&nobody, None)]));
    } else {
        run.step("a member", &leave(&first, &[(&member, None)]));
    }
    run.step("again", &leave(&first, &[(&member, None)]));
    let unknown = GroupId(run.name("unknown").0);
    run.step("a group that does not exist", &leave(&unknown, &[(&member, None)]));
    run.step("a group without a name", &leave(&GroupId(text("")), &[(&member, None)]));
    run.read("afterwards", &DescribeGroupsRequest::default().with_groups(vec![first]), 4);
    let (modern, _) = super::consumers::with_member(run, "modern", None);
    for step in ["a member of the consumer protocol", "that member again"] {
        run.step(step, &leave(&modern, &[(&text("a"), None)]));
    }
    if several {
        let (modern, _) = super::consumers::with_member(run, "static", Some("one"));
        for step in ["an instance of the consumer protocol", "that instance again"] {
            run.step(step, &leave(&modern, &[(&text(""), Some("one"))]));
        }
    }
}

fn commit_request(version: i16, group: &GroupId, topic: &Topic, partitions: &[i32]) -> OffsetCommitRequest {
    let partition = |index: &i32| {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(*index)
            .with_committed_offset(i64::from(*index) + 40)
            .with_committed_metadata(Some(text("said beside it")));
        if version >= 6 { partition.with_committed_leader_epoch(3) } else { partition }
    };
    let topic = OffsetCommitRequestTopic::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.id)
        .with_partitions(partitions.iter().map(partition).collect());
    OffsetCommitRequest::default()
        .with_group_id(group.clone())
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic])
}

/// Calls `action` with the group with the empty name, which exists and has an offset.
fn with_nameless_group<T>(run: &mut Run, topic: &Topic, action: impl FnOnce(&mut Run, &GroupId) -> T) {
    let _alone = NAMELESS.lock().expect("no scenario panics while it holds the lock");
    let group = GroupId(text(""));
    run.call(&commit_request(6, &group, topic, &[0]), 6);
    action(run, &group);
}

fn fetch_request(group: &GroupId) -> OffsetFetchRequest {
    OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(None)
}

pub fn commit(run: &mut Run) {
    let version = run.version();
    let topic = run.topic("read", 3, &[]);
    let simple = group(run, "simple");
    run.step("without a group's members", &commit_request(version, &simple, &topic, &[0, 2]));
    run.step("a partition that does not exist", &commit_request(version, &simple, &topic, &[1, 7]));
    let unknown = run.unknown();
    run.step("a topic that does not exist", &commit_request(version, &simple, &unknown, &[0]));
    run.step("no topics", &commit_request(version, &simple, &topic, &[0]).with_topics(vec![]));
    let mut long = commit_request(version, &simple, &topic, &[0, 1]);
    long.topics[0].partitions[1].committed_metadata = Some(text(&"m".repeat(4097)));
    run.step("metadata that is too long", &long);
    let mut silent = commit_request(version, &simple, &topic, &[1]);
    silent.topics[0].partitions[0].committed_metadata = None;
    run.step("no metadata", &silent);
    run.step("a generation of a group without any", &{
        let request = commit_request(version, &simple, &topic, &[0]);
        request.with_generation_id_or_member_epoch(1).with_member_id(text(NOBODY))
    });
    let nowhere = GroupId(run.name("nowhere").0);
    run.step("a generation of a group that does not exist", &{
        commit_request(version, &nowhere, &topic, &[0]).with_generation_id_or_member_epoch(1)
    });
    run.step("a group without a name", &commit_request(version, &GroupId(text("")), &topic, &[0]));

    let (modern, _) = super::consumers::with_member(run, "modern", None);
    let request = commit_request(version, &modern, &topic, &[0]).with_member_id(text("a"));
    run.step("a member of the consumer protocol", &request.with_generation_id_or_member_epoch(2));

    let (group, member) = joined(run, "members");
    let by = |member: &StrBytes, generation: i32| {
        commit_request(version, &group, &topic, &[0])
            .with_member_id(member.clone())
            .with_generation_id_or_member_epoch(generation)
    };
    run.step("a member before its assignment", &by(&member, 1));
    run.call(&sync_request(&group, &member, 1), SYNC);
    run.step("a member", &by(&member, 1));
    run.step("a member of an earlier generation", &by(&member, 0));
    run.step("an unknown member", &by(&text(NOBODY), 1));
    run.step("an administrator, while there are members", &by(&text(""), -1));
    run.read("afterwards, the group without members", &fetch_request(&simple), 5);
    run.read("afterwards, the other", &fetch_request(&group), 5);
}

pub fn fetch(run: &mut Run) {
    let version = run.version();
    let topic = run.topic("read", 3, &[]);
    let known = group(run, "known");
    run.call(&commit_request(6, &known, &topic, &[0, 2]), 6);
    let unknown = run.unknown();
    let wanted = |group: &GroupId, topics: Option<&[(&Topic, &[i32])]>| match version {
        8.. => {
            let topic = |(topic, partitions): &(&Topic, &[i32])| {
                OffsetFetchRequestTopics::default()
                    .with_name(topic.name.clone())
                    .with_topic_id(topic.id)
                    .with_partition_indexes(partitions.to_vec())
            };
            let group = OffsetFetchRequestGroup::default()
                .with_group_id(group.clone())
                .with_topics(topics.map(|topics| topics.iter().map(topic).collect()));
            let group = if version >= 9 { group.with_member_epoch(-1) } else { group };
            OffsetFetchRequest::default().with_groups(vec![group])
        }
        _ => {
            let topic = |(topic, partitions): &(&Topic, &[i32])| {
                OffsetFetchRequestTopic::default()
                    .with_name(topic.name.clone())
                    .with_partition_indexes(partitions.to_vec())
            };
            let topics = topics.map(|topics| topics.iter().map(topic).collect());
            OffsetFetchRequest::default().with_group_id(group.clone()).with_topics(topics)
        }
    };
    run.step("some partitions", &wanted(&known, Some(&[(&topic, &[0, 1, 7]), (&unknown, &[0])])));
    run.step("no topics", &wanted(&known, Some(&[])));
    if version >= 2 {
        run.step("all", &wanted(&known, None));
    }
    if version >= 7 {
        run.step("stable ones", &wanted(&known, Some(&[(&topic, &[0])])).with_require_stable(true));
    }
    let nowhere = GroupId(run.name("nowhere").0);
    run.step("a group that does not exist", &wanted(&nowhere, Some(&[(&topic, &[0])])));
    run.step("a group without a name", &wanted(&GroupId(text("")), Some(&[(&topic, &[0])])));
}

pub fn delete_offsets(run: &mut Run) {
    let (topic, other) = (run.topic("read", 2, &[]), run.topic("other", 1, &[]));
    let delete = |group: &GroupId, topics: &[(&Topic, &[i32])]| {
        let topic = |(topic, partitions): &(&Topic, &[i32])| {
            let partition = |index: &i32| OffsetDeleteRequestPartition::default().with_partition_index(*index);
            let partitions = partitions.iter().map(partition).collect();
            OffsetDeleteRequestTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
        };
        OffsetDeleteRequest::default().with_group_id(group.clone()).with_topics(topics.iter().map(topic).collect())
    };
    let simple = group(run, "simple");
    run.call(&commit_request(6, &simple, &topic, &[0, 1]), 6);
    let unknown = run.unknown();
    run.step("of a group without members", &delete(&simple, &[(&topic, &[0, 7]), (&unknown, &[0])]));
    run.read("afterwards", &fetch_request(&simple), 5);
    run.step("again", &delete(&simple, &[(&topic, &[0])]));
    run.step("a group that does not exist", &delete(&GroupId(run.name("nowhere").0), &[(&topic, &[0])]));
    run.step("a group without a name", &delete(&GroupId(text("")), &[(&topic, &[0])]));
    let (group, member) = stable(run, "members");
    for topic in [&topic, &other] {
        let commit = commit_request(6, &group, topic, &[0]).with_member_id(member.clone());
        run.call(&commit.with_generation_id_or_member_epoch(1), 6);
    }
    run.step("of a subscribed topic", &delete(&group, &[(&topic, &[0])]));
    run.step("of a topic without subscribers", &delete(&group, &[(&other, &[0])]));
    run.read("afterwards, with members", &fetch_request(&group), 5);
}

pub fn list(run: &mut Run) {
    let topic = run.topic("read", 1, &[]);
    let (stable, _) = stable(run, "stable");
    let simple = group(run, "simple");
    run.call(&commit_request(6, &simple, &topic, &[0]), 6);
    let (waiting, _) = joined(run, "waiting");
    let ours = [stable, simple, waiting];
    let list = |run: &mut Run, step: &str, states: &[&str], types: &[&str]| {
        let all = |names: &[&str]| names.iter().map(|name| text(name)).collect::<Vec<_>>();
        let request = ListGroupsRequest::default().with_states_filter(all(states)).with_types_filter(all(types));
        run.step_of(step, &request, |answer| answer.groups.retain(|group| ours.contains(&group.group_id)));
    };
    list(run, "all", &[], &[]);
    if run.version() >= 4 {
        list(run, "stable ones", &["Stable"], &[]);
        list(run, "empty and rebalancing ones, in other letter case", &["empty", "COMPLETINGREBALANCE"], &[]);
        list(run, "an unknown state", &["Sleeping"], &[]);
    }
    if run.version() >= 5 {
        list(run, "classic ones", &[], &["Classic"]);
        list(run, "consumer groups", &[], &["consumer"]);
        list(run, "an unknown type", &[], &["sleeping"]);
    }
}

pub fn describe(run: &mut Run) {
    let topic = run.topic("read", 1, &[]);
    let (stable, _) = stable(run, "stable");
    let (waiting, _) = joined(run, "waiting");
    let simple = group(run, "simple");
    run.call(&commit_request(6, &simple, &topic, &[0]), 6);
    let version = run.version();
    let describe = |groups: &[&GroupId]| {
        let request =
            DescribeGroupsRequest::default().with_groups(groups.iter().map(|group| (*group).clone()).collect());
        if version >= 3 { request.with_include_authorized_operations(true) } else { request }
    };
    run.step("a stable group", &describe(&[&stable]));
    run.step("one that waits for its leader", &describe(&[&waiting]));
    run.step("one that only has offsets", &describe(&[&simple]));
    run.step("one that does not exist", &describe(&[&GroupId(run.name("nowhere").0)]));
    with_nameless_group(run, &topic, |run, group| run.step("one without a name", &describe(&[group])));
    run.step("none", &describe(&[]));
    run.step("without operations", &DescribeGroupsRequest::default().with_groups(vec![simple]));
}

pub fn delete(run: &mut Run) {
    let topic = run.topic("read", 1, &[]);
    let simple = group(run, "simple");
    run.call(&commit_request(6, &simple, &topic, &[0]), 6);
    let (stable, _) = stable(run, "stable");
    let delete = |groups: &[&GroupId]| {
        DeleteGroupsRequest::default().with_groups_names(groups.iter().map(|group| (*group).clone()).collect())
    };
    let nowhere = GroupId(run.name("nowhere").0);
    run.step("one with members, one without, one that does not exist", &delete(&[&stable, &simple, &nowhere]));
    run.step("again", &delete(&[&simple]));
    run.step("one twice", &delete(&[&simple, &simple]));
    let other = group(run, "other");
    run.call(&commit_request(6, &other, &topic, &[0]), 6);
    run.step("an existing one twice", &delete(&[&other, &other]));
    with_nameless_group(run, &topic, |run, group| run.step("one without a name", &delete(&[group])));
    run.step("none", &delete(&[]));
    run.read("afterwards", &fetch_request(&simple), 5);
}
