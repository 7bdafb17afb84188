//! Power failures while consumers commit offsets. With `flush.messages=1` for `__consumer_offsets`, no acknowledged commit is lost.

use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest};

use super::broker::{InProcess, config};
use super::image::{self, Crash};
use super::recorder::Recorder;
use super::{memory_directory, rounds};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, set, text, topic_name};
use crate::support::wait_until;

const POINTS: usize = 60;
const COMMITS: i64 = 120;
const GROUPS: [&str; 3] = ["a", "b", "c"];
const SETTINGS: [&str; 2] = ["offsets.topic.num.partitions=2", "log.flush.offset.checkpoint.interval.ms=100"];

fn fetch_request(group: &str, topic: &Topic) -> OffsetFetchRequest {
    let of = OffsetFetchRequestTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0]);
    OffsetFetchRequest::default().with_group_id(GroupId(text(group))).with_topics(Some(vec![of]))
}

/// The committed offset of a group, or −1.
pub fn committed(client: &mut Client, group: &str, topic: &Topic) -> i64 {
    let request = fetch_request(group, topic);
    let mut offset = None;
    wait_until("the groups are loaded", || {
        let answer = client.call(&request, 5);
        offset = (answer.error_code == 0).then(|| answer.topics[0].partitions[0].committed_offset);
        offset.is_some()
    });
    offset.expect("the loop ends with an offset")
}

pub fn commit_request(group: &str, topic: &Topic, offset: i64) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let of = OffsetCommitRequestTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![of])
}

pub fn commit(client: &mut Client, group: &str, topic: &Topic, offset: i64) {
    let answer = client.call(&commit_request(group, topic, offset), 7);
    assert_eq!(answer.topics[0].partitions[0].error_code, 0);
}

#[test]
fn acknowledged_commits_survive_power_failures() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let broker = InProcess::start(config(root.path(), &SETTINGS), recorder.disk());
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    assert_eq!(client.call(&FindCoordinatorRequest::default().with_key(text(GROUPS[0])), 2).error_code, 0);
    set(&mut client, &Topic { name: topic_name("__consumer_offsets"), ..topic.clone() }, "flush.messages", Some("1"));
    // Acknowledged commits: the number of events then, the group and the offset.
    let mut acknowledged = Vec::new();
    for offset in 0..COMMITS {
        let group = offset as usize % GROUPS.len();
        commit(&mut client, GROUPS[group], &topic, offset);
        acknowledged.push((recorder.count(), group, offset));
    }
    broker.stop();
    let events = recorder.take();
    let first = acknowledged[0].0;
    for attempt in 0..rounds(1) * POINTS {
        let random = &mut Random::new(seed, 1 + attempt as u64);
        let at = first + random.below(events.len() + 1 - first);
        let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        image::make(&events[..at], events.get(at), Crash::PowerCut, random, image.path());
        let broker = InProcess::start(config(image.path(), &SETTINGS), klamm::internal::runtime::Disk::system());
        let mut client = Client::connect(broker.address());
        for (group, name) in GROUPS.iter().enumerate() {
            let guaranteed =
                acknowledged.iter().filter(|(since, of, _)| *since <= at && *of == group).map(|commit| commit.2).max();
            let found = committed(&mut client, name, &topic);
            assert!(
                found >= guaranteed.unwrap_or(-1),
                "crash {attempt} after event {at}: found {found}, expected {guaranteed:?}"
            );
            assert!(found < COMMITS);
        }
        broker.stop();
    }
}
