//! Streams groups (KIP-1071).
//!
//! No step shows which member gets which of several tasks, because the assignors differ.

use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, Endpoint, KeyValue, Subtopology, TaskOffset,
};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, GroupId, ListGroupsRequest,
    OffsetDeleteRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    StreamsGroupTopologyDescriptionUpdateRequest, TopicName,
};

use super::consumers;
use super::groups::{group, stable};
use super::guarded::{EXISTING, create_topics_and_acls};
use crate::scenarios::scenario::Run;
use crate::support::requests::{Topic, commit_request, describe_settings, text, topic_name};
use crate::support::streams_member::{beat, internal, join, reading, with_tasks};

/// Hides what depends on the time, and the version of the list of endpoints, which is a hash in Klamm.
fn timeless(answer: &mut StreamsGroupHeartbeatResponse) {
    answer.heartbeat_interval_ms = answer.heartbeat_interval_ms.min(1);
    answer.endpoint_information_epoch = answer.endpoint_information_epoch.min(1);
}

fn step(run: &mut Run, name: &str, request: &StreamsGroupHeartbeatRequest) {
    run.step_of(name, request, timeless);
}

/// Waits until a group's coordinator has these topics: in Apache Kafka, it may get them later than other parts of the broker.
fn wait_for_topics(run: &mut Run, group: &GroupId, topics: &[&TopicName]) {
    let request = join(group, "early", &[reading("0", topics)]);
    run.call_until(&request, 1, |answer| answer.active_tasks.as_ref().is_some_and(|tasks| !tasks.is_empty()));
    run.call(&beat(group, "early", -1), 1);
    run.call(&DeleteGroupsRequest::default().with_groups_names(vec![group.clone()]), 2);
}

/// A new group, and a topic that its coordinator has.
fn prepare(run: &mut Run, name: &str, partitions: i32) -> (GroupId, Topic) {
    let topic = run.topic(name, partitions, &[]);
    let group = group(run, name);
    wait_for_topics(run, &group, &[&topic.name]);
    (group, topic)
}

fn running(request: StreamsGroupHeartbeatRequest, partitions: &[i32]) -> StreamsGroupHeartbeatRequest {
    with_tasks(request, &[("0".into(), partitions.to_vec())], &[])
}

fn pair(key: &str, value: &str) -> KeyValue {
    KeyValue::default().with_key(text(key)).with_value(text(value))
}

pub fn heartbeat(run: &mut Run) {
    let (first, topic) = prepare(run, "first", 2);
    let parts = [reading("0", &[&topic.name])];
    let joining = join(&first, "a", &parts);
    step(run, "a first member", &joining);
    step(run, "the same request again", &joining);
    step(run, "a heartbeat with its tasks", &running(beat(&first, "a", 2), &[0, 1]));
    step(run, "a heartbeat", &beat(&first, "a", 2));
    step(run, "a task that does not exist", &running(beat(&first, "a", 2), &[2]));
    step(run, "an unknown subtopology", &with_tasks(beat(&first, "a", 2), &[], &[("x".into(), vec![0])]));
    step(run, "a future epoch", &beat(&first, "a", 7));
    step(run, "an earlier epoch", &beat(&first, "a", 1));
    step(run, "an unknown member", &beat(&first, "nobody", 1));
    step(run, "an unknown instance", &beat(&first, "a", 2).with_instance_id(Some(text("one"))));
    step(run, "another topology", &join(&first, "b", &[reading("1", &[&topic.name])]));
    let endpoint = Endpoint::default().with_host(text("here")).with_port(40_000);
    step(run, "an endpoint", &beat(&first, "a", 2).with_user_endpoint(Some(endpoint)));
    let mut shutdown = beat(&first, "a", 3).with_shutdown_application(true);
    run.step_of("a request to shut down", &shutdown, |answer| {
        timeless(answer);
        answer.partitions_by_user_endpoint = None;
    });
    shutdown.member_epoch = -1;
    step(run, "the member leaves", &shutdown);
    step(run, "again", &shutdown);
    step(run, "another topology in an empty group", &join(&first, "b", &[reading("1", &[&topic.name])]));

    invalid_requests(run, &parts);
    static_members(run);
    reconcile(run);
    let (classic, _) = stable(run, "classic");
    step(run, "a classic group with a member", &join(&classic, "a", &parts));
    let (consumer, _) = consumers::with_member(run, "consumer", None);
    step(run, "a consumer group", &join(&consumer, "a", &parts));
    let (offsets, topic) = prepare(run, "offsets", 1);
    run.call(&commit_request(&offsets, &topic, 5), 8);
    step(run, "a group with only offsets", &join(&offsets, "a", &[reading("0", &[&topic.name])]));
}

fn invalid_requests(run: &mut Run, parts: &[Subtopology]) {
    let fresh = group(run, "fresh");
    let ask = || join(&fresh, "a", parts);
    for (name, request) in [
        ("a group that does not exist", beat(&fresh, "a", 2)),
        ("leaving a group that does not exist", beat(&fresh, "a", -1)),
        ("a group without a name", join(&GroupId(text("")), "a", parts)),
        ("a member without a name", join(&fresh, " ", parts)),
        ("an instance without a name", ask().with_instance_id(Some(text("")))),
        ("a rack without a name", ask().with_rack_id(Some(text("")))),
        ("no rebalance timeout", ask().with_rebalance_timeout_ms(-1)),
        ("with tasks", running(ask(), &[0])),
        ("without a list of standby tasks", ask().with_standby_tasks(None)),
        ("no topology", ask().with_topology(None)),
        ("a later topology", ask().with_member_epoch(1)),
        ("one list of tasks", beat(&fresh, "a", 1).with_warmup_tasks(Some(Vec::new()))),
        ("an invalid epoch", beat(&fresh, "a", -3)),
        ("leaving temporarily without an instance", beat(&fresh, "a", -2)),
    ] {
        step(run, name, &request);
    }
}

fn static_members(run: &mut Run) {
    let (group, topic) = prepare(run, "static", 1);
    let parts = [reading("0", &[&topic.name])];
    let of = |request: StreamsGroupHeartbeatRequest| request.with_instance_id(Some(text("one")));
    let returning = of(join(&group, "b", &parts)).with_process_id(Some(text("a")));
    step(run, "a static member", &of(join(&group, "a", &parts)));
    step(run, "another member with its instance id", &returning);
    step(run, "the static member leaves temporarily", &of(beat(&group, "a", -2)));
    step(run, "the static member returns", &returning);
    step(run, "its earlier member id", &of(beat(&group, "a", 2)));
}

fn reconcile(run: &mut Run) {
    let (group, topic) = prepare(run, "moving", 2);
    let mut first = join(&group, "a", &[reading("0", &[&topic.name])]);
    first.topology.as_mut().expect("the request has one").epoch = 1;
    run.call(&first, 1);
    run.call(&running(beat(&group, "a", 2), &[0, 1]), 1);
    let only_counts = |answer: &mut StreamsGroupHeartbeatResponse| {
        timeless(answer);
        answer.active_tasks.iter_mut().flatten().for_each(|list| list.partitions.fill(0));
    };
    step(run, "a second member, with an older topology", &join(&group, "b", &[reading("0", &[&topic.name])]));
    let smaller = run.step_of("the first must give up a task", &beat(&group, "a", 2), only_counts);
    step(run, "the second still waits", &beat(&group, "b", 3));
    let kept = &smaller.active_tasks.expect("it gets its tasks")[0].partitions;
    step(run, "the first has given it up", &running(beat(&group, "a", 2), kept));
    step(run, "it repeats that", &running(beat(&group, "a", 2), kept));
    run.step_of("the second gets the task", &beat(&group, "b", 3), only_counts);
}

/// A topology that repartitions a topic and counts.
fn counting(run: &Run, name: &str, source: &TopicName) -> Vec<Subtopology> {
    let repartition = run.name(&format!("{name}-repartition"));
    let changelog = internal(&run.name(&format!("{name}-changelog")));
    let changelog = changelog.with_replication_factor(-1).with_topic_configs(vec![pair("cleanup.policy", "compact")]);
    vec![
        reading("0", &[source]).with_repartition_sink_topics(vec![repartition.clone()]),
        reading("1", &[])
            .with_repartition_source_topics(vec![internal(&repartition)])
            .with_state_changelog_topics(vec![changelog]),
    ]
}

pub fn topologies(run: &mut Run) {
    let (first, two) = prepare(run, "two", 2);
    let (_, three) = prepare(run, "three", 3);
    let mut parts = counting(run, "count", &two.name);
    // One missing topic, because Apache Kafka names several in the order of a hash table.
    run.topic("count-repartition", 2, &[]);
    wait_for_topics(run, &first, &[&run.name("count-repartition")]);
    step(run, "a missing changelog", &join(&first, "a", &parts));
    let changelog = run.created("count-changelog");
    let has_tasks = |answer: &StreamsGroupHeartbeatResponse| answer.active_tasks.is_some();
    run.step_until("once it exists", || beat(&first, "a", 2), has_tasks, timeless);
    run.read("its settings", &describe_settings(&changelog.name, &["cleanup.policy"]), 4);

    let both = [&two.name, &three.name];
    let joined = |sources: &[i16], repartitioned: &[i16]| {
        vec![
            CopartitionGroup::default()
                .with_source_topics(sources.into())
                .with_repartition_source_topics(repartitioned.into()),
        ]
    };
    let fixed = run.name("fixed");
    let with_fixed =
        reading("0", &[&two.name]).with_repartition_source_topics(vec![internal(&fixed).with_partitions(5)]);
    let with_changelog = |topic| reading("0", &[&two.name]).with_state_changelog_topics(vec![topic]);
    let unknown: Vec<TopicName> = (1..=5).map(|number| run.name(&format!("unknown-{number}"))).collect();
    parts[0] = reading("0", &[&two.name]);
    let looping = reading("0", &[]).with_repartition_source_topics(vec![internal(&fixed)]);
    let cases = [
        ("missing sources", vec![reading("0", &unknown.iter().collect::<Vec<_>>())]),
        ("sources of different sizes", vec![reading("0", &both)]),
        ("a join of different sizes", vec![reading("0", &both).with_copartition_groups(joined(&[0, 1], &[]))]),
        ("a join with a fixed topic", vec![with_fixed.with_copartition_groups(joined(&[0], &[0]))]),
        ("a changelog of another size", vec![with_changelog(internal(&three.name))]),
        ("a changelog with a size", vec![with_changelog(internal(&fixed).with_partitions(2))]),
        ("a repartition topic that nothing writes", parts),
        ("a loop", vec![looping.with_repartition_sink_topics(vec![fixed.clone()])]),
        ("no sources", vec![reading("0", &[])]),
        ("no subtopologies", Vec::new()),
        ("a regular expression", vec![reading("0", &[]).with_source_topic_regex(vec![text("t.*")])]),
        ("an invalid name", vec![reading("0", &[&topic_name("a b")])]),
        ("an internal topic of the broker", vec![reading("0", &[&topic_name("__consumer_offsets")])]),
    ];
    for (number, (name, parts)) in cases.into_iter().enumerate() {
        let group = group(run, &format!("case-{number}"));
        wait_for_topics(run, &group, &both);
        step(run, name, &join(&group, "a", &parts));
    }
}

fn ask(groups: &[&GroupId]) -> StreamsGroupDescribeRequest {
    StreamsGroupDescribeRequest::default().with_group_ids(groups.iter().copied().cloned().collect())
}

pub fn describe(run: &mut Run) {
    let (described, topic) = prepare(run, "first", 2);
    let parts = counting(run, "count", &topic.name);
    let internal = ["count-repartition", "count-changelog"].map(|name| run.topic(name, 2, &[]).name);
    wait_for_topics(run, &described, &[&internal[0], &internal[1]]);
    let offset = TaskOffset::default().with_subtopology_id(text("1")).with_partition(1).with_offset(7);
    let request = join(&described, "a", &parts)
        .with_rack_id(Some(text("here")))
        .with_user_endpoint(Some(Endpoint::default().with_host(text("here")).with_port(80)))
        .with_client_tags(Some(vec![pair("zone", "west")]))
        .with_task_offsets(Some(vec![offset]));
    // Apache Kafka forgets what it does not store of a group's first heartbeat, and shows that of a later one only with a new record.
    run.call(&request.clone().with_rack_id(None), 1);
    run.call(&request, 1);
    run.step("a group", &ask(&[&described]));
    run.step("with authorized operations", &ask(&[&described]).with_include_authorized_operations(true));
    run.step_of("with its graph", &ask(&[&described]).with_include_topology_description(run.version() > 0), |answer| {
        answer.groups[0].members.clear();
        answer.groups[0].topology = None;
    });
    let waiting = group(run, "waiting");
    run.call(&join(&waiting, "a", &counting(run, "waiting", &run.name("unknown"))), 1);
    run.step("a group that is not ready", &ask(&[&waiting]));
    let (classic, _) = stable(run, "classic");
    run.step("a classic group", &ask(&[&classic]));
    run.step("a group that does not exist", &ask(&[&GroupId(run.name("unknown").0)]));
    run.step("a group without a name", &ask(&[&GroupId(text(""))]));
    run.read("as a classic group", &DescribeGroupsRequest::default().with_groups(vec![described.clone()]), 6);
    run.read(
        "as a consumer group",
        &ConsumerGroupDescribeRequest::default().with_group_ids(vec![described.clone()]),
        1,
    );
    let mut listed = run.call(&ListGroupsRequest::default().with_types_filter(vec![text("Streams")]), 5);
    listed.groups.retain(|group| [&described, &waiting].contains(&&group.group_id));
    run.record("in the list", &listed);
    offsets(run, &described, &topic);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![described.clone()]);
    run.read("deleted with a member", &delete, 2);
    run.call(&beat(&described, "a", -1), 1);
    run.step("an empty group", &ask(&[&described]));
    run.read("an administrator commits in the empty group", &commit_request(&described, &topic, 1), 9);
    run.read("deleted", &delete, 2);
    run.step("afterwards", &ask(&[&described]));
}

/// The offsets of a group whose member `a` has run all tasks since epoch 2.
fn offsets(run: &mut Run, group: &GroupId, topic: &Topic) {
    let commit = |member: &str, epoch| {
        commit_request(group, topic, 5).with_member_id(text(member)).with_generation_id_or_member_epoch(epoch)
    };
    run.read("a commit", &commit("a", 2), 9);
    run.read("a commit in an old version", &commit("a", 2), 8);
    run.read("a commit from before the task", &commit("a", 1), 9);
    run.read("a commit in a future epoch", &commit("a", 3), 9);
    run.read("an administrator commits", &commit("", -1), 9);
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topics = vec![OffsetDeleteRequestTopic::default().with_name(topic.name.clone()).with_partitions(partitions)];
    run.read(
        "the offset is deleted",
        &OffsetDeleteRequest::default().with_group_id(group.clone()).with_topics(topics),
        0,
    );
}

fn description(group: GroupId) -> StreamsGroupTopologyDescriptionUpdateRequest {
    StreamsGroupTopologyDescriptionUpdateRequest::default().with_group_id(group).with_member_id(text("a"))
}

pub fn update_description(run: &mut Run) {
    let group = group(run, "first");
    run.step("without a plug-in", &description(group));
}

pub fn guarded_heartbeat(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let open = &topics[2].name;
    for name in EXISTING {
        let group = group(run, name);
        wait_for_topics(run, &group, &[open]);
        step(run, name, &join(&group, "a", &[reading("0", &[open])]));
    }
    for name in ["hidden", "seen-missing"] {
        let group = group(run, &format!("open-of-{name}"));
        wait_for_topics(run, &group, &[open]);
        let subtopology = reading("0", &[open]).with_state_changelog_topics(vec![internal(&run.name(name))]);
        step(run, &format!("changelog {name}"), &join(&group, "a", &[subtopology]));
    }
}

pub fn guarded_describe(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    for (name, topic) in EXISTING.map(|name| (name, &topics[2])).into_iter().chain([("open-of-hidden", &topics[0])]) {
        let group = group(run, name);
        wait_for_topics(run, &group, &[&topic.name]);
        run.call(&join(&group, "a", &[reading("0", &[&topic.name])]), 1);
        run.step(name, &ask(&[&group]).with_include_authorized_operations(true));
    }
}

pub fn guarded_update_description(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        run.step(name, &description(GroupId(run.name(name).0)));
    }
}
