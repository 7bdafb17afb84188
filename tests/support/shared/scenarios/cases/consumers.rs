//! Consumer groups (KIP-848).
//!
//! Members join at once and one at a time: the result of several joins in a row depends on timing.

use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, DeleteGroupsRequest,
    DescribeGroupsRequest, GroupId, ListGroupsRequest, TopicName,
};

use super::groups::{group, stable};
use crate::scenarios::scenario::Run;
use crate::support::requests::{Topic, text};

fn beat(group: &GroupId, member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text(member))
        .with_member_epoch(epoch)
}

fn join(group: &GroupId, member: &str, topics: &[&TopicName]) -> ConsumerGroupHeartbeatRequest {
    beat(group, member, 0)
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(topics.iter().map(|topic| (*topic).clone()).collect()))
        .with_topic_partitions(Some(vec![]))
}

fn owned(topic: &Topic, partitions: &[i32]) -> Option<Vec<TopicPartitions>> {
    let partitions = TopicPartitions::default().with_topic_id(topic.id).with_partitions(partitions.to_vec());
    Some(vec![partitions])
}

/// Creates a topic and waits until the coordinators have it too: in Apache Kafka, they may get it later than other parts of the
/// broker.
fn topic(run: &mut Run, name: &str) -> Topic {
    let topic = run.topic(name, 2, &[]);
    let early = group(run, &format!("early-{name}"));
    run.call_until(&join(&early, "a", &[&topic.name]), 1, |answer| {
        answer.assignment.as_ref().is_some_and(|given| !given.topic_partitions.is_empty())
    });
    run.call(&beat(&early, "a", -1), 1);
    topic
}

pub fn heartbeat(run: &mut Run) {
    let topic = topic(run, "read");
    let unknown = run.name("unknown");
    let first = group(run, "first");
    let joining = join(&first, "a", &[&topic.name, &unknown]);
    run.step("a first member", &joining);
    run.step("the same request again", &joining);
    run.step("a heartbeat", &beat(&first, "a", 2));
    run.step("a heartbeat with its partitions", &beat(&first, "a", 2).with_topic_partitions(owned(&topic, &[0, 1])));
    let full = joining.clone().with_member_epoch(2).with_topic_partitions(owned(&topic, &[0, 1]));
    run.step("a full heartbeat", &full);
    run.step("a future epoch", &beat(&first, "a", 7));
    run.step("an unknown member", &beat(&first, "nobody", 1));
    run.step("an unknown instance", &beat(&first, "a", 2).with_instance_id(Some(text("one"))));
    run.step("the member leaves", &beat(&first, "a", -1));
    run.step("again", &beat(&first, "a", -1));

    let fresh = group(run, "fresh");
    run.step("a group that does not exist", &beat(&fresh, "a", 2));
    let ask = || join(&fresh, "a", &[&topic.name]);
    run.step("a group without a name", &join(&GroupId(text("")), "a", &[&topic.name]));
    run.step("an instance without a name", &ask().with_instance_id(Some(text(""))));
    run.step("a rack without a name", &ask().with_rack_id(Some(text(""))));
    run.step("no rebalance time-out", &ask().with_rebalance_timeout_ms(-1));
    run.step("with partitions", &ask().with_topic_partitions(owned(&topic, &[0])));
    run.step("without a list of owned partitions", &ask().with_topic_partitions(None));
    run.step("no topics", &ask().with_subscribed_topic_names(None));
    run.step("an unknown assignor", &ask().with_server_assignor(Some(text("sticky"))));
    run.step("an invalid epoch", &beat(&fresh, "a", -3));
    run.step("leaving temporarily without an instance", &beat(&fresh, "a", -2));
    run.step("leaving without a name", &beat(&fresh, "", -1));
    if run.version() >= 1 {
        run.step("joining without a name", &join(&fresh, "", &[&topic.name]));
        run.step("an invalid expression", &ask().with_subscribed_topic_regex(Some(text("a("))));
    }
    run.step("a subscription to no topics", &join(&fresh, "a", &[]));

    let fixed = group(run, "static");
    let of = |request: ConsumerGroupHeartbeatRequest| request.with_instance_id(Some(text("one")));
    run.step("a static member", &of(join(&fixed, "a", &[&topic.name])));
    run.step("another member with its instance id", &of(join(&fixed, "b", &[&topic.name])));
    run.step("the static member leaves temporarily", &of(beat(&fixed, "a", -2)));
    run.step("the static member returns", &of(join(&fixed, "b", &[&topic.name])));
    run.step("its earlier member id", &of(beat(&fixed, "a", 2)));

    let (classic, _) = stable(run, "classic");
    run.step("a group of the classic protocol", &beat(&classic, "a", 2));
    reconcile(run);
}

/// A group whose member `a` has both partitions of the topic in epoch 2, and has reported them.
pub fn with_member(run: &mut Run, name: &str, instance: Option<&str>) -> (GroupId, Topic) {
    let topic = topic(run, name);
    let group = group(run, name);
    run.call(&join(&group, "a", &[&topic.name]).with_instance_id(instance.map(text)), 1);
    run.call(&beat(&group, "a", 2).with_topic_partitions(owned(&topic, &[0, 1])), 1);
    (group, topic)
}

fn reconcile(run: &mut Run) {
    let (group, topic) = with_member(run, "changing", None);
    let preferring = |assignor: &str, epoch| beat(&group, "a", epoch).with_server_assignor(Some(text(assignor)));
    run.step("a preference for the assignor in use", &preferring("uniform", 2));
    run.step_until(
        "a preference for another assignor",
        || preferring("range", 2),
        |answer| answer.member_epoch != 2,
        |answer| answer.assignment = None,
    );
    run.call(&beat(&group, "a", 3).with_topic_partitions(owned(&topic, &[0, 1])), 1);
    run.call(&join(&group, "b", &[&topic.name]), 1);
    let is_smaller = |answer: &ConsumerGroupHeartbeatResponse| {
        answer.assignment.as_ref().is_some_and(|given| given.topic_partitions[0].partitions.len() == 1)
    };
    let unpaced = |answer: &mut ConsumerGroupHeartbeatResponse| answer.heartbeat_interval_ms = 0;
    run.step_until("a member must give up a partition", || beat(&group, "a", 3), is_smaller, unpaced);
    run.step("it has given it up", &beat(&group, "a", 3).with_topic_partitions(owned(&topic, &[0])));
}

pub fn describe(run: &mut Run) {
    let topic = topic(run, "read");
    let described = group(run, "first");
    let request = join(&described, "a", &[&topic.name]).with_rack_id(Some(text("here")));
    run.call(&request.with_server_assignor(Some(text("range"))), 1);
    let (classic, _) = stable(run, "classic");
    let unknown = GroupId(run.name("unknown").0);
    let ask = |groups: &[&GroupId]| {
        ConsumerGroupDescribeRequest::default().with_group_ids(groups.iter().map(|group| (*group).clone()).collect())
    };
    run.step("a group", &ask(&[&described]));
    run.step("with authorized operations", &ask(&[&described]).with_include_authorized_operations(true));
    run.step("a group of the classic protocol", &ask(&[&classic]));
    run.step("a group that does not exist", &ask(&[&unknown]));
    run.step("a group without a name", &ask(&[&GroupId(text(""))]));
    run.step("none", &ask(&[]));
    for version in [5, 6] {
        let request = DescribeGroupsRequest::default().with_groups(vec![described.clone()]);
        run.read(&format!("as a group of the classic protocol, {version}"), &request, version);
    }
    let ours = described.0.to_string();
    let request = ListGroupsRequest::default().with_types_filter(vec![text("Consumer")]);
    let mut listed = run.call(&request, 5).groups;
    listed.retain(|group| group.group_id.as_str() == ours);
    assert_eq!(
        (listed.len(), listed[0].group_type.as_str(), listed[0].protocol_type.as_str()),
        (1, "consumer", "consumer")
    );
    run.read("deleted with a member", &DeleteGroupsRequest::default().with_groups_names(vec![described.clone()]), 2);
    run.call(&beat(&described, "a", -1), 1);
    run.step("an empty group", &ask(&[&described]));
    run.read("deleted", &DeleteGroupsRequest::default().with_groups_names(vec![described.clone()]), 2);
    run.step("afterwards", &ask(&[&described]));
}
