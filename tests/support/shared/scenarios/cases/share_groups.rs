//! Share groups (KIP-932): members, start offsets and settings.
//!
//! Apache Kafka assigns partitions only after it has initialized their states, so steps wait until a member has its partitions.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, GroupId, HeartbeatRequest, IncrementalAlterConfigsRequest, JoinGroupRequest,
    LeaveGroupRequest, ListGroupsRequest, OffsetDeleteRequest, OffsetFetchRequest, ShareGroupDescribeRequest,
    SyncGroupRequest, UpdateFeaturesRequest,
};

use super::groups::{group, stable};
use super::share_fetch::filled;
use super::share_states::{initialized, queue};
use crate::scenarios::scenario::Run;
use crate::support::queues::share_requests::{
    self as requests, ACCEPT, CLOSING, ShareSession, StateKeys, heartbeat as beat, join,
};
use crate::support::requests::{Topic, commit_request, subscription, text};

const GROUP: i8 = 32;
/// The epoch of a first member that has its partitions.
const ASSIGNED: i32 = 3;
/// `group.share.max.share.sessions` of both brokers.
const SESSIONS_MAX: usize = 200;

/// Creates a share group whose member "a" has the partitions of a topic.
pub fn assigned(run: &mut Run, name: &str, topic: &Topic) -> GroupId {
    let group = group(run, name);
    wait_for_partitions(run, &group, topic);
    group
}

fn wait_for_partitions(run: &mut Run, group: &GroupId, topic: &Topic) {
    run.call_until(&join(group, "a", &[topic]), 1, |answer| {
        answer.assignment.as_ref().is_some_and(|given| !given.topic_partitions.is_empty())
    });
}

/// Returns a request that sets settings of a group.
pub fn set(group: &GroupId, settings: &[(&str, &str)]) -> IncrementalAlterConfigsRequest {
    let config =
        |(name, value): &(&str, &str)| AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default().with_resource_type(GROUP).with_resource_name(group.0.clone());
    IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource.with_configs(settings.iter().map(config).collect())])
}

fn consumer(group: &GroupId, topic: &Topic) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text("c"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic.name.clone()]))
        .with_topic_partitions(Some(vec![]))
}

pub fn heartbeat(run: &mut Run) {
    let (topic, unknown) = (queue(run, "queue", 1), run.unknown());
    let first = group(run, "first");
    let joining = join(&first, "a", &[&topic]);
    run.step("a first member", &joining);
    wait_for_partitions(run, &first, &topic);
    run.step("the same request again", &joining);
    run.step("a heartbeat", &beat(&first, "a", ASSIGNED));
    run.step("a full heartbeat", &joining.clone().with_member_epoch(ASSIGNED));
    run.step("a future epoch", &beat(&first, "a", 7));
    run.step("an old epoch", &beat(&first, "a", 1));
    run.step("an unknown member", &beat(&first, "nobody", 1));
    run.step("a second member", &join(&first, "b", &[&topic]));
    run.step("a third member in a full group", &join(&first, "c", &[&topic]));
    run.step("the first member afterwards", &beat(&first, "a", ASSIGNED));
    run.step("its previous epoch", &beat(&first, "a", ASSIGNED));
    run.step("a subscription to an unknown topic", &join(&first, "a", &[&unknown]).with_member_epoch(ASSIGNED + 1));
    run.step("a subscription to no topics", &join(&first, "b", &[]).with_member_epoch(ASSIGNED + 1));
    run.step("the member leaves", &beat(&first, "a", -1));
    run.step("again", &beat(&first, "a", -1));

    let fresh = group(run, "fresh");
    run.step("a group that does not exist", &beat(&fresh, "a", 2));
    run.step("leaving a group that does not exist", &beat(&fresh, "a", -1));
    run.step("a group without a name", &join(&GroupId(text("")), "a", &[&topic]));
    run.step("a member without a name", &join(&fresh, "", &[&topic]));
    run.step("a blank member", &join(&fresh, " ", &[&topic]));
    run.step("a member with a long name", &join(&fresh, &"a".repeat(37), &[&topic]));
    run.step("a rack without a name", &join(&fresh, "a", &[&topic]).with_rack_id(Some(text(""))));
    run.step("no list of topics", &beat(&fresh, "a", 0));
    run.step("no topics", &join(&fresh, "a", &[]));
    run.step("an invalid epoch", &beat(&fresh, "a", -2));

    let (classic, _) = stable(run, "classic");
    run.step("joining a classic group", &join(&classic, "a", &[&topic]));
    run.step("a heartbeat in a classic group", &beat(&classic, "a", 2));
    let (consumers, committed) = (group(run, "consumers"), group(run, "committed"));
    run.call(&consumer(&consumers, &topic), 1);
    run.step("joining a consumer group", &join(&consumers, "a", &[&topic]));
    run.call(&commit_request(&committed, &topic, 0), 8);
    run.step("joining a group that only has offsets", &join(&committed, "a", &[&topic]));
}

pub fn describe(run: &mut Run) {
    let topic = queue(run, "queue", 2);
    let described = assigned(run, "first", &topic);
    run.call(&beat(&described, "a", ASSIGNED).with_rack_id(Some(text("here"))), 1);
    let ((classic, _), unknown) = (stable(run, "classic"), group(run, "unknown"));
    let ask = |groups: &[&GroupId]| {
        ShareGroupDescribeRequest::default().with_group_ids(groups.iter().map(|group| (*group).clone()).collect())
    };
    run.step("a group", &ask(&[&described]));
    run.step("with authorized operations", &ask(&[&described]).with_include_authorized_operations(true));
    run.step("a classic group", &ask(&[&classic]));
    run.step("a group that does not exist", &ask(&[&unknown]).with_include_authorized_operations(true));
    run.step("a group without a name", &ask(&[&GroupId(text(""))]));
    run.step("none", &ask(&[]));
    other_apis(run, &described, &topic, "with a member");
    run.call(&beat(&described, "a", -1), 1);
    run.step("an empty group", &ask(&[&described]));
    other_apis(run, &described, &topic, "empty");
    run.step("afterwards", &ask(&[&described]));
    run.read("its states afterwards", &StateKeys::new(&described, &topic, &[0]).summary(), 1);
}

/// Records the responses of the APIs of other groups for a share group. The last one deletes it.
fn other_apis(run: &mut Run, group: &GroupId, topic: &Topic, state: &str) {
    let (id, member) = (|| group.clone(), || text("a"));
    let step = |api: &str| format!("{state}: {api}");
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(subscription(&topic.name));
    let joining = JoinGroupRequest::default()
        .with_group_id(id())
        .with_session_timeout_ms(30_000)
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol]);
    run.read(&step("JoinGroup"), &joining, 3);
    run.read(&step("SyncGroup"), &SyncGroupRequest::default().with_group_id(id()).with_member_id(member()), 3);
    run.read(&step("Heartbeat"), &HeartbeatRequest::default().with_group_id(id()).with_member_id(member()), 3);
    run.read(&step("LeaveGroup"), &LeaveGroupRequest::default().with_group_id(id()).with_member_id(member()), 2);
    run.read(&step("ConsumerGroupHeartbeat"), &consumer(group, topic), 1);
    run.read(&step("ConsumerGroupDescribe"), &ConsumerGroupDescribeRequest::default().with_group_ids(vec![id()]), 1);
    for version in [5, 6] {
        let request = DescribeGroupsRequest::default().with_groups(vec![id()]);
        run.read(&step(&format!("DescribeGroups {version}")), &request, version);
    }
    for version in [8, 9] {
        run.read(&step(&format!("OffsetCommit {version}")), &commit_request(group, topic, 0), version);
    }
    run.read(&step("OffsetFetch"), &OffsetFetchRequest::default().with_group_id(id()).with_topics(None), 7);
    run.read(&step("OffsetDelete"), &OffsetDeleteRequest::default().with_group_id(id()), 0);
    for filter in ["Share", "Consumer"] {
        let mut listed = run.call(&ListGroupsRequest::default().with_types_filter(vec![text(filter)]), 5);
        listed.groups.retain(|found| found.group_id == *group);
        run.record(&step(&format!("ListGroups of type {filter}")), &listed);
    }
    run.read(&step("DeleteGroups"), &DeleteGroupsRequest::default().with_groups_names(vec![id()]), 2);
}

pub fn describe_offsets(run: &mut Run) {
    let (topic, unknown) = (filled(run), run.unknown());
    let (first, missing, (classic, _)) = (group(run, "first"), group(run, "missing"), stable(run, "classic"));
    let nameless = GroupId(text(""));
    let all = |group: &GroupId| requests::describe_offsets(&[group], None, &[]);
    let named = |group: &GroupId, topic: &Topic, partitions: &[i32]| {
        requests::describe_offsets(&[group], Some(&[topic]), partitions)
    };
    run.call(&set(&first, &[("share.auto.offset.reset", "earliest")]), 1);
    run.wait_for_changes();
    wait_for_partitions(run, &first, &topic);
    run.step("before the first fetch", &all(&first));
    let mut session = ShareSession::new(&first, "a", &topic);
    run.call(&session.wait(), 2);
    run.step("after the first fetch", &named(&first, &topic, &[0]));
    run.call(&session.acknowledge(&[(3, 4, &[ACCEPT])]), 2);
    run.step("finished records after the start", &named(&first, &topic, &[0]));
    run.call(&session.acknowledge(&[(0, 2, &[ACCEPT])]), 2);
    run.step("the first records are finished", &named(&first, &topic, &[0]));
    // No step names an unknown partition, because Apache Kafka retries that for more than 20 seconds.
    run.step("an unknown topic", &named(&first, &unknown, &[0]));
    run.step("no topics", &requests::describe_offsets(&[&first], Some(&[]), &[]));
    for (step, group) in [("does not exist", &missing), ("is classic", &classic), ("has no name", &nameless)] {
        run.step(&format!("a group that {step}"), &all(group));
        run.step(&format!("a partition of a group that {step}"), &named(group, &topic, &[0]));
    }
    run.step("no groups", &requests::describe_offsets(&[], None, &[]));
}

pub fn alter_offsets(run: &mut Run) {
    let (topic, unknown) = (filled(run), run.unknown());
    let (first, (classic, _)) = (group(run, "first"), stable(run, "classic"));
    let alter = |group: &GroupId, starts: &[(i32, i64)]| requests::alter_offsets(group, &[&topic], starts);
    let offsets = requests::describe_offsets(&[&first], None, &[]);
    run.step("a group that does not exist", &alter(&first, &[(0, 2)]));
    run.read("the new group", &ShareGroupDescribeRequest::default().with_group_ids(vec![first.clone()]), 1);
    run.read("its offsets", &offsets, 1);
    run.step("two partitions, one beyond its end", &alter(&first, &[(0, 3), (1, 9)]));
    run.read("both offsets", &offsets, 1);
    let mut session = ShareSession::new(&first, "a", &topic);
    run.read("a fetch from the offset", &session.wait(), 2);
    run.call(&session.at(CLOSING).acknowledge(&[(3, 5, &[ACCEPT])]), 2);
    run.step("an unknown partition beside a known one", &alter(&first, &[(0, 1), (7, 0)]));
    run.step("no start offset", &alter(&first, &[(1, -1)]));
    run.read("the last offsets", &offsets, 1);
    run.step("an unknown topic", &requests::alter_offsets(&first, &[&unknown], &[(0, 0)]));
    run.step("no partitions", &alter(&first, &[]));
    run.step("no topics", &requests::alter_offsets(&first, &[], &[]));
    run.step("a classic group", &alter(&classic, &[(0, 0)]));
    run.step("a group without a name", &alter(&GroupId(text("")), &[(0, 0)]));
    wait_for_partitions(run, &first, &topic);
    run.step("a group with a member", &alter(&first, &[(0, 0)]));
}

pub fn delete_offsets(run: &mut Run) {
    let (topic, unread, unknown) = (queue(run, "queue", 2), queue(run, "unread", 1), run.unknown());
    let (first, missing, (classic, _)) =
        (assigned(run, "first", &topic), group(run, "missing"), stable(run, "classic"));
    run.step("a group with a member", &requests::delete_offsets(&first, &[&topic]));
    run.call(&beat(&first, "a", -1), 1);
    run.step("no topics", &requests::delete_offsets(&first, &[]));
    run.step(
        "a topic, an unread one and an unknown one",
        &requests::delete_offsets(&first, &[&topic, &unread, &unknown]),
    );
    run.read("afterwards", &requests::describe_offsets(&[&first], None, &[]), 1);
    run.step("again", &requests::delete_offsets(&first, &[&topic]));
    run.step("a group that does not exist", &requests::delete_offsets(&missing, &[&topic]));
    run.step("a classic group", &requests::delete_offsets(&classic, &[&topic]));
    run.step("a group without a name", &requests::delete_offsets(&GroupId(text("")), &[&topic]));
}

/// Settings of share groups and streams groups, each with values to set in turn.
const SETTINGS: &[(&str, &[&str])] = &[
    ("share.record.lock.duration.ms", &["999", "60001", "20000"]),
    ("share.delivery.count.limit", &["1", "11", "3"]),
    ("share.partition.max.record.locks", &["99", "4001", "100"]),
    ("share.heartbeat.interval.ms", &["4999", "15001", "6000"]),
    ("share.session.timeout.ms", &["44999", "60001", "50000"]),
    ("share.auto.offset.reset", &["none", "by_duration", "by_duration:1h", "by_duration:-PT1H", "by_duration:PT1H"]),
    ("share.isolation.level", &["serializable", "read_committed"]),
    ("share.renew.acknowledge.enable", &["maybe", "false"]),
    ("errors.deadletterqueue.topic.name", &["__internal", "no-prefix", "dlq.missing", ""]),
    ("errors.deadletterqueue.copy.record.enable", &["true"]),
    ("share.record.order", &["key"]),
    ("streams.assignment.interval.ms", &["-1", "15001", "500"]),
    ("streams.heartbeat.interval.ms", &["4999", "15001", "6000"]),
    ("streams.initial.rebalance.delay.ms", &["-1", "100"]),
    ("streams.num.standby.replicas", &["-1", "3", "2"]),
    ("streams.rack.aware.assignment.tags", &["", "zone,rack"]),
    ("streams.session.timeout.ms", &["44999", "60001", "50000"]),
];

pub fn settings(run: &mut Run) {
    let group = GroupId(run.name("group").0);
    for (name, values) in SETTINGS {
        for value in *values {
            run.step(&format!("{name}={value}"), &set(&group, &[(name, value)]));
        }
    }
    run.wait_for_changes();
    let resource = DescribeConfigsResource::default().with_resource_type(GROUP).with_resource_name(group.0);
    // Each setting has its own step, so that one that only Klamm has does not shift the others.
    for (name, _) in SETTINGS {
        let resource = resource.clone().with_configuration_keys(Some(vec![text(name)]));
        run.read(&format!("afterwards: {name}"), &DescribeConfigsRequest::default().with_resources(vec![resource]), 4);
    }
}

/// Uses up the broker's share sessions, and then disables share groups.
pub fn limits(run: &mut Run) {
    let topic = queue(run, "queue", 1);
    let keys = initialized(run, "group", &topic, 0);
    let session = |member: usize| ShareSession::new(&keys.group, &member.to_string(), &topic);
    // Sessions of earlier scenarios may still count.
    let is_refused = |member| run.call(&session(member).fetch(&[]).with_topics(vec![]), 2).error_code != 0;
    assert!((0..=SESSIONS_MAX).any(is_refused), "the broker limits its sessions");
    run.read("one session too many", &session(SESSIONS_MAX + 1).fetch(&[]), 2);

    const SAFE_DOWNGRADE: i8 = 2;
    let off = FeatureUpdateKey::default().with_feature(text("share.version")).with_upgrade_type(SAFE_DOWNGRADE);
    run.read("share.version 0", &UpdateFeaturesRequest::default().with_feature_updates(vec![off]), 2);
    run.wait_for_changes();
    let group = &keys.group;
    run.step("disabled: a heartbeat", &join(group, "a", &[&topic]));
    run.read("disabled: a description", &ShareGroupDescribeRequest::default().with_group_ids(vec![group.clone()]), 1);
    run.read("disabled: a fetch", &session(0).fetch(&[]), 2);
    run.read("disabled: an acknowledgement", &session(0).at(1).acknowledge(&[]), 2);
    run.read("disabled: offsets", &requests::describe_offsets(&[group], None, &[]), 1);
    run.read("disabled: new offsets", &requests::alter_offsets(group, &[&topic], &[(0, 0)]), 0);
    run.read("disabled: deleted offsets", &requests::delete_offsets(group, &[&topic]), 0);
    run.read("disabled: a state", &keys.summary(), 1);
}
