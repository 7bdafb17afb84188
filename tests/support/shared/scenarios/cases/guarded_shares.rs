//! The APIs of share groups on brokers with an authorizer, with the resources and permissions of `guarded.rs`.

use kafka_protocol::messages::{GroupId, ShareGroupDescribeRequest};

use super::groups::group;
use super::guarded::{EXISTING, create_topics_and_acls, on_cluster};
use super::share_groups::assigned;
use super::share_states::{initialized, wait_for_coordinator};
use crate::scenarios::scenario::Run;
use crate::support::acls::operation::CLUSTER_ACTION;
use crate::support::batch::Batch;
use crate::support::queues::share_requests::{self as requests, ACCEPT, ShareSession, StateKeys, join};
use crate::support::requests::{Topic, produce_request};

/// The position of the topic and the group for which everything is allowed.
const OPEN: usize = 2;

fn topics(run: &mut Run) -> Vec<Topic> {
    let topics = create_topics_and_acls(run);
    wait_for_coordinator(run, &topics[OPEN]);
    topics
}

/// Creates groups without members, which start at offset 0 of all existing topics.
fn groups(run: &mut Run, topics: &[Topic]) -> [GroupId; 4] {
    let existing: Vec<&Topic> = topics[..EXISTING.len()].iter().collect();
    EXISTING.map(|name| {
        let group = group(run, name);
        let answer = run.call(&requests::alter_offsets(&group, &existing, &[(0, 0)]), 0);
        assert!(answer.error_code == 0 && answer.responses.iter().all(|topic| topic.partitions[0].error_code == 0));
        group
    })
}

pub fn heartbeat(run: &mut Run) {
    let topics = topics(run);
    // The last topic does not exist, so that no response depends on when partitions are assigned.
    let allowed = topics.last().expect("there are topics");
    for name in EXISTING {
        let group = group(run, name);
        run.step(name, &join(&group, "a", &[allowed]));
    }
    for name in ["hidden", "hidden-missing", "seen-missing"] {
        let (group, topic) = (group(run, &format!("open-of-{name}")), run.name(name));
        let topic = topics.iter().find(|known| known.name == topic).expect("the topic is one of the run");
        run.step(&format!("topic {name}"), &join(&group, "a", &[allowed, topic]));
    }
}

pub fn describe(run: &mut Run) {
    let topics = topics(run);
    let mut groups = EXISTING.map(|name| assigned(run, name, &topics[OPEN])).to_vec();
    groups.push(assigned(run, "open-of-hidden", &topics[0]));
    let request = ShareGroupDescribeRequest::default().with_group_ids(groups);
    run.step("all", &request.with_include_authorized_operations(true));
}

/// Returns a session for each group on the open topic, and for the open group on each other topic. Each is in its own group, or has its
/// own topic, and can acquire one record.
fn sessions(run: &mut Run) -> Vec<(String, ShareSession)> {
    let topics = topics(run);
    for topic in &topics[..EXISTING.len()] {
        run.call(&produce_request(9, topic, &[(0, Batch::at(&["a"], 1_700_000_000_000).build())]), 9);
    }
    let mut sessions = Vec::new();
    for name in EXISTING {
        let group = initialized(run, name, &topics[OPEN], 0).group;
        sessions.push((name.to_owned(), ShareSession::new(&group, "a", &topics[OPEN])));
    }
    for (name, topic) in EXISTING.iter().zip(&topics) {
        let group = initialized(run, &format!("open-of-{name}"), topic, 0).group;
        sessions.push((format!("topic {name}"), ShareSession::new(&group, "a", topic)));
    }
    sessions
}

pub fn fetch(run: &mut Run) {
    for (step, mut session) in sessions(run) {
        let request = if step.ends_with("open") { session.wait() } else { session.fetch(&[]) };
        run.step(&step, &request);
        run.step(&format!("{step}: accepting"), &session.fetch(&[(0, 0, &[ACCEPT])]));
    }
}

pub fn acknowledge(run: &mut Run) {
    for (step, mut session) in sessions(run) {
        run.call(&session.wait(), 2);
        run.step(&step, &session.acknowledge(&[(0, 0, &[ACCEPT])]));
    }
}

pub fn describe_offsets(run: &mut Run) {
    let topics = topics(run);
    let groups = groups(run, &topics);
    run.step("all topics", &requests::describe_offsets(&groups.each_ref(), None, &[]));
    let named: Vec<&Topic> = topics.iter().collect();
    run.step("by name", &requests::describe_offsets(&[&groups[OPEN]], Some(&named), &[0]));
}

pub fn alter_offsets(run: &mut Run) {
    let topics = topics(run);
    let named: Vec<&Topic> = topics.iter().collect();
    for (name, group) in EXISTING.iter().zip(groups(run, &topics)) {
        run.step(name, &requests::alter_offsets(&group, &named, &[(0, 0)]));
    }
}

pub fn delete_offsets(run: &mut Run) {
    let topics = topics(run);
    let named: Vec<&Topic> = topics.iter().collect();
    for (name, group) in EXISTING.iter().zip(groups(run, &topics)) {
        run.step(name, &requests::delete_offsets(&group, &named));
    }
}

/// A share partition of a group and a topic for which the client has no permission: brokers need none.
fn keys(run: &mut Run) -> StateKeys {
    let topics = topics(run);
    initialized(run, "hidden", &topics[0], 0)
}

pub fn find_coordinator(run: &mut Run) {
    if run.version() >= 6 {
        let request = keys(run).find_coordinator();
        on_cluster(run, CLUSTER_ACTION, &request);
    }
}

pub fn initialize_state(run: &mut Run) {
    let request = keys(run).initialize(6, 0);
    on_cluster(run, CLUSTER_ACTION, &request);
}

pub fn read_state(run: &mut Run) {
    let request = keys(run).read(0);
    on_cluster(run, CLUSTER_ACTION, &request);
}

pub fn write_state(run: &mut Run) {
    let request = keys(run).write((5, 0), 1, &[]);
    on_cluster(run, CLUSTER_ACTION, &request);
}

pub fn delete_state(run: &mut Run) {
    let request = keys(run).delete();
    on_cluster(run, CLUSTER_ACTION, &request);
}

pub fn read_state_summary(run: &mut Run) {
    let request = keys(run).summary();
    on_cluster(run, CLUSTER_ACTION, &request);
}
