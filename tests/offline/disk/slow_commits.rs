//! A disk that blocks syncs of committed offsets. Requests for offsets and groups do not wait, unless they require stable offsets.

use std::io;
use std::sync::{Arc, Condvar, Mutex};

use kafka_protocol::ResponseError::{CoordinatorNotAvailable, NotCoordinator};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest,
};
use klamm::internal::runtime::{Change, Disk, DiskWatcher};

use super::broker::{InProcess, config};
use super::commits::{commit, commit_request};
use super::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::{Topic, set, text, topic_name};
use crate::support::wait_until;

const GROUP: &str = "g";
const SETTINGS: [&str; 2] = ["offsets.topic.num.partitions=1", "offsets.commit.timeout.ms=200"];

/// Blocks syncs of `__consumer_offsets` and of the journal while it is held.
#[derive(Debug, Default)]
struct BlockedSyncs {
    is_held: Mutex<bool>,
    released: Condvar,
}

impl BlockedSyncs {
    fn hold(&self, held: bool) {
        *self.is_held.lock().expect("no test panicked") = held;
        self.released.notify_all();
    }
}

impl DiskWatcher for BlockedSyncs {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if let Change::SyncFile(file) = change
            && let path = super::path_of(file)?
            && ["__consumer_offsets-0/", "klamm.journal."].iter().any(|name| path.to_string_lossy().contains(name))
        {
            let held = self.is_held.lock().expect("no test panicked");
            drop(self.released.wait_while(held, |held| *held).expect("no test panicked"));
        }
        Ok(())
    }
}

/// Fetches the offset of the only partition. Returns the error code and the offset; from version 8 on, those of the only group.
fn fetched(client: &mut Client, version: i16, topic: Option<&Topic>, stable: bool) -> (i16, Option<i64>) {
    let request = OffsetFetchRequest::default().with_require_stable(stable);
    if version < 8 {
        let of = |topic: &Topic| {
            OffsetFetchRequestTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0])
        };
        let topics = topic.map(|topic| vec![of(topic)]);
        let request = request.with_group_id(GroupId(text(GROUP))).with_topics(topics);
        let answer = client.call(&request, version);
        let partition = answer.topics.first().map(|topic| topic.partitions[0].clone());
        let code = partition.as_ref().map_or(0, |partition| partition.error_code).max(answer.error_code);
        return (code, partition.map(|partition| partition.committed_offset));
    }
    let of = |topic: &Topic| {
        OffsetFetchRequestTopics::default().with_name(topic.name.clone()).with_partition_indexes(vec![0])
    };
    let topics = topic.map(|topic| vec![of(topic)]);
    let group = OffsetFetchRequestGroup::default().with_group_id(GroupId(text(GROUP))).with_topics(topics);
    let answer = client.call(&request.with_groups(vec![group]), version).groups.remove(0);
    (answer.error_code, answer.topics.first().map(|topic| topic.partitions[0].committed_offset))
}

#[test]
fn offsets_can_be_fetched_during_a_blocked_sync_and_stable_ones_return_a_retriable_error() {
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let disk = Arc::new(BlockedSyncs::default());
    let broker = InProcess::start(config(root.path(), &SETTINGS), Disk::watched(disk.clone()));
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    assert_eq!(client.call(&FindCoordinatorRequest::default().with_key(text(GROUP)), 2).error_code, 0);
    set(&mut client, &Topic { name: topic_name("__consumer_offsets"), ..topic.clone() }, "flush.messages", Some("1"));
    commit(&mut client, GROUP, &topic, 5);

    disk.hold(true);
    let mut committer = Client::connect(broker.address());
    committer.send(&commit_request(GROUP, &topic, 6), 7);
    // Until the commit is appended, the previous offset is stable.
    wait_until("the commit waits", || fetched(&mut client, 7, Some(&topic), true) != (0, Some(5)));
    for version in 1..=9 {
        assert_eq!(fetched(&mut client, version, Some(&topic), false), (0, Some(5)), "version {version}");
        if version >= 2 {
            assert_eq!(fetched(&mut client, version, None, false), (0, Some(5)), "all partitions, version {version}");
        }
    }
    for version in 7..=9 {
        let (code, _) = fetched(&mut client, version, Some(&topic), true);
        assert_eq!(code, NotCoordinator.code(), "version {version}");
    }
    let described = client.call(&DescribeGroupsRequest::default().with_groups(vec![GroupId(text(GROUP))]), 5);
    assert_eq!((described.groups[0].error_code, described.groups[0].group_state.as_str()), (0, "Empty"));
    assert_eq!(client.call(&ListGroupsRequest::default(), 4).groups.len(), 1);
    let committed = committer.receive::<OffsetCommitRequest>(7);
    assert_eq!(committed.topics[0].partitions[0].error_code, CoordinatorNotAvailable.code());

    disk.hold(false);
    wait_until("the commit is synced", || fetched(&mut client, 7, Some(&topic), true) == (0, Some(6)));
    assert_eq!(fetched(&mut client, 7, None, false), (0, Some(6)));
    broker.stop();
}
