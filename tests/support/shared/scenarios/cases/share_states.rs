//! The share coordinator: how brokers find it, and the states that they store there.

use std::fmt::Debug;

use kafka_protocol::messages::{FindCoordinatorRequest, GroupId};
use kafka_protocol::protocol::Request;

use crate::scenarios::scenario::Run;
use crate::support::queues::share_requests::StateKeys;
use crate::support::requests::{Topic, text};

const AVAILABLE: i8 = 0;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

/// Creates a topic that keeps its records in one segment, and waits until the coordinators can use it.
pub fn queue(run: &mut Run, name: &str, partitions: i32) -> Topic {
    let topic = run.topic(name, partitions, &[("retention.ms", "-1"), ("segment.ms", "9000000000000")]);
    run.wait_for_changes();
    wait_for_coordinator(run, &topic);
    topic
}

/// Waits until the share coordinator has loaded its only partition, and has this topic in its metadata.
pub fn wait_for_coordinator(run: &mut Run, topic: &Topic) {
    let keys = StateKeys::new(&GroupId(run.name("early").0), topic, &[0]);
    run.call_until(&keys.find_coordinator(), 6, |answer| answer.coordinators[0].error_code == 0);
    run.call_until(&keys.summary(), 0, |answer| answer.results[0].partitions[0].error_code == 0);
}

/// Returns partition 0 of a new group, whose state has epoch 5 and this start offset.
pub fn initialized(run: &mut Run, name: &str, topic: &Topic, start: i64) -> StateKeys {
    let keys = StateKeys::new(&GroupId(run.name(name).0), topic, &[0]);
    assert_eq!(run.call(&keys.initialize(5, start), 0).results[0].partitions[0].error_code, 0);
    keys
}

/// The steps that all five APIs have in common.
fn other_partitions<R: Request>(run: &mut Run, topic: &Topic, request: impl Fn(&StateKeys) -> R)
where
    R::Response: Debug + Clone,
{
    let (group, unknown) = (GroupId(run.name("other").0), run.unknown());
    for (step, keys) in [
        ("partitions without a state", StateKeys::new(&group, topic, &[0, 1])),
        ("an unknown partition", StateKeys::new(&group, topic, &[7])),
        ("a negative partition", StateKeys::new(&group, topic, &[-1])),
        ("an unknown topic", StateKeys::new(&group, &unknown, &[0])),
        ("no partitions", StateKeys::new(&group, topic, &[])),
        ("no topics", StateKeys { group: group.clone(), topics: Vec::new() }),
        ("a group without a name", StateKeys::new(&GroupId(text("")), topic, &[0])),
    ] {
        run.step(step, &request(&keys));
    }
}

pub fn find_coordinator(run: &mut Run) {
    if run.version() < 1 {
        return;
    }
    let (topic, unknown) = (queue(run, "queue", 1), run.unknown());
    let find = |group: GroupId, topic: &Topic| StateKeys::new(&group, topic, &[0]).find_coordinator();
    let valid = find(GroupId(run.name("group").0), &topic);
    let key = valid.coordinator_keys[0].clone();
    if run.version() < 4 {
        run.step("a share partition", &FindCoordinatorRequest::default().with_key_type(2).with_key(key));
        return;
    }
    run.step("a share partition", &valid);
    if run.version() < 6 {
        return;
    }
    run.step("an unknown topic", &find(GroupId(run.name("group").0), &unknown));
    run.step("a group with a colon", &find(GroupId(run.name("a:b").0), &topic));
    run.step("a group without a name", &find(GroupId(text("")), &topic));
    let start = key.strip_suffix(":0").expect("the key ends with its partition");
    for (step, key) in [
        ("only a group", "group".to_owned()),
        ("no partition", start.to_owned()),
        ("a partition that is not a number", format!("{start}:one")),
        ("a negative partition", format!("{start}:-1")),
        ("a topic's name instead of its id", "group:queue:0".to_owned()),
    ] {
        run.step(step, &valid.clone().with_coordinator_keys(vec![text(&key)]));
    }
}

pub fn initialize(run: &mut Run) {
    let topic = queue(run, "queue", 2);
    let keys = StateKeys::new(&GroupId(run.name("group").0), &topic, &[0]);
    run.step("without a start offset", &keys.initialize(5, -1));
    run.read("its summary", &keys.summary(), 1);
    run.step("the same epoch", &keys.initialize(5, 3));
    run.step("an earlier epoch", &keys.initialize(4, 4));
    run.step("no epoch", &keys.initialize(-1, 4));
    run.read("the summary in between", &keys.summary(), 1);
    run.call(&keys.write((5, 2), 3, &[(4, 5, ACKNOWLEDGED, 1)]), 1);
    run.step("a later epoch", &keys.initialize(6, 1));
    run.read("the last summary", &keys.summary(), 1);
    run.read("the last state", &keys.read(2), 0);
    other_partitions(run, &topic, |keys| keys.initialize(1, 0));
}

pub fn read(run: &mut Run) {
    let topic = queue(run, "queue", 2);
    let keys = initialized(run, "group", &topic, -1);
    run.step("a new state", &keys.read(0));
    run.call(&keys.write((5, 0), 2, &[(2, 3, AVAILABLE, 2), (4, 5, ACKNOWLEDGED, 1), (8, 8, ARCHIVED, 5)]), 1);
    run.step("a later leader", &keys.read(3));
    run.step("the same leader", &keys.read(3));
    run.step("an earlier leader", &keys.read(2));
    run.step("no leader epoch", &keys.read(-1));
    run.read("a write of the earlier leader", &keys.write((5, 0), 9, &[]), 1);
    other_partitions(run, &topic, |keys| keys.read(0));
}

pub fn write(run: &mut Run) {
    let topic = queue(run, "queue", 2);
    let keys = initialized(run, "group", &topic, 0);
    run.step("ranges", &keys.write((5, 1), 0, &[(0, 9, AVAILABLE, 2), (10, 11, ARCHIVING, 1)]));
    run.step("a higher state", &keys.write((5, 1), 0, &[(2, 3, ACKNOWLEDGED, 2)]));
    run.step("a lower count", &keys.write((5, 1), 0, &[(5, 6, ARCHIVED, 1)]));
    run.step("a higher count", &keys.write((5, 1), 0, &[(8, 8, AVAILABLE, 3)]));
    run.read("the merged ranges", &keys.read(1), 0);
    run.step("a start offset inside a range", &keys.write((5, 1), 3, &[(12, 13, ACKNOWLEDGED, 1)]));
    run.read("its summary", &keys.summary(), 1);
    run.step("no start offset", &keys.write((5, 1), -1, &[]));
    run.step("an earlier leader", &keys.write((5, 0), 20, &[]));
    run.step("an earlier state", &keys.write((4, 1), 20, &[]));
    run.step("no leader epoch", &keys.write((5, -1), 20, &[]));
    run.step("no state epoch", &keys.write((-1, 1), 20, &[]));
    run.read("the last state", &keys.read(1), 0);
    let mut together = keys.write((5, 1), 3, &[]);
    let entry = |at| keys.write((5, 1), 3, &[(at, at, ACKNOWLEDGED, 1)]).topics[0].partitions.remove(0);
    together.topics[0].partitions = (20..26).map(entry).collect();
    run.step("six entries of a partition", &together);
    run.read("the state with all six", &keys.read(1), 0);
    other_partitions(run, &topic, |keys| keys.write((0, 0), 0, &[]));
}

pub fn delete(run: &mut Run) {
    let topic = queue(run, "queue", 2);
    let keys = initialized(run, "group", &topic, 3);
    run.step("a state", &keys.delete());
    run.step("again", &keys.delete());
    run.read("its summary", &keys.summary(), 1);
    run.read("an earlier epoch afterwards", &keys.initialize(1, 0), 0);
    other_partitions(run, &topic, StateKeys::delete);
}

pub fn read_summary(run: &mut Run) {
    let topic = queue(run, "queue", 2);
    let keys = initialized(run, "group", &topic, 3);
    run.step("a new state", &keys.summary());
    run.call(&keys.write((5, 2), 4, &[(4, 5, AVAILABLE, 1), (6, 8, ACKNOWLEDGED, 1)]), 1);
    run.step("finished records", &keys.summary());
    other_partitions(run, &topic, StateKeys::summary);
}
