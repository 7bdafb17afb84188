//! A follower of an internal topic, whose state is the list of its keys.

use super::*;
use crate::metadata::{ClusterImage, PartitionRegistration, Topic, topic_records};
use crate::partition::{FetchedRecords, FollowerTruncation, Truncation};
use crate::record::BatchBuilder;
use crate::runtime::shard::LogRecord;
use crate::types::{BrokerId, ClusterId, GroupId, Offset, PartitionEpoch, ProducerId, TimestampMs, TopicId, TopicName};
use crate::wire::codec::DecodeError;
use klamm_base::runtime::Clock;

const LOCAL: BrokerId = BrokerId(1);
const OTHER: BrokerId = BrokerId(2);
const NOW: TimestampMs = TimestampMs(1_795_500_000_000);

#[derive(Debug, Default)]
struct Keys(String);

impl LogRecord for char {
    fn read(key: &[u8], _: Option<&[u8]>) -> Result<Option<char>, DecodeError> {
        Ok(Some(key[0].into()))
    }

    fn key(&self) -> Vec<u8> {
        self.to_string().into()
    }

    fn value(&self) -> Option<Vec<u8>> {
        None
    }
}

impl Shard for Keys {
    const TOPIC: &'static str = "keys";
    type Id = GroupId;
    type Record = char;

    fn apply(&mut self, key: char, _: Option<ProducerId>, _: Now) {
        self.0.push(key);
    }

    fn ids(&self) -> Vec<GroupId> {
        Vec::new()
    }

    fn next_deadline(&mut self, _: &GroupId) -> Option<Instant> {
        None
    }
}

struct Follower {
    partitions: PartitionManager,
    standbys: Standbys<Keys>,
    _root: tempfile::TempDir,
}

impl Follower {
    fn new() -> Follower {
        let root = tempfile::tempdir().unwrap();
        let partitions = PartitionManager::for_test(root.path(), LOCAL, Clock::manual(NOW));
        let follower = Follower { partitions, standbys: Standbys::default(), _root: root };
        follower.elect(0, &[OTHER, LOCAL]);
        follower
    }

    /// The first member of the ISR leads.
    fn elect(&self, epoch: i32, isr: &[BrokerId]) {
        let partition = PartitionRegistration {
            replicas: [OTHER, LOCAL].into(),
            isr: isr.into(),
            leader: Some(isr[0]),
            leader_epoch: LeaderEpoch(epoch),
            partition_epoch: PartitionEpoch(epoch),
            placement: Arc::default(),
        };
        let topic = Topic {
            name: TopicName::new(Keys::TOPIC).unwrap(),
            id: TopicId(uuid::Uuid::from_u128(7)),
            created_at: NOW,
            partitions: vec![partition],
            configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
        };
        let mut image = ClusterImage::new(ClusterId::random());
        image.apply(NOW, &Vec::from_iter(topic_records(&topic))).unwrap();
        self.partitions.apply(&image);
    }

    fn partition(&self) -> Arc<Partition> {
        self.partitions.find(Keys::TOPIC, PartitionIndex(0)).unwrap()
    }

    /// Appends a batch for each key, from this offset on.
    fn copy(&self, from: i64, keys: &str, high_watermark: i64) {
        let partition = self.partition();
        let epoch = partition.leadership().epoch;
        let mut records = Vec::new();
        for (offset, key) in (from..).zip(keys.bytes()) {
            let mut builder = BatchBuilder::new(Offset(offset)).leader_epoch(epoch);
            records.extend_from_slice(&builder.append(NOW, Some(&[key]), None, &[]).build());
        }
        let fetched =
            FetchedRecords { records: &records, high_watermark: Offset(high_watermark), log_start: Offset(0) };
        partition.append_as_follower(epoch, fetched, NOW).unwrap();
    }

    async fn catch_up(&self) -> usize {
        self.standbys.catch_up(&self.partitions).await
    }

    /// Becomes the leader. Returns the state, and the offset from which the log had to be read.
    fn lead(&self) -> (String, i64) {
        self.elect(9, &[LOCAL, OTHER]);
        let partition = self.partition();
        let now = Now { instant: Instant::now(), time: NOW };
        let replayed = shard_log::load(&partition, Bound::LogEnd, self.standbys.take(&partition), now).unwrap();
        (replayed.shard.0, replayed.read_from.0)
    }
}

#[tokio::test]
async fn a_new_leader_reads_only_the_records_that_were_not_committed_in_its_last_round() {
    let follower = Follower::new();
    follower.copy(0, "abc", 2);
    follower.catch_up().await;
    follower.elect(1, &[OTHER, LOCAL]);
    follower.copy(3, "de", 4);
    follower.catch_up().await;
    assert_eq!(follower.lead(), ("abcde".into(), 4));
    assert_eq!(follower.catch_up().await, 0);
    assert!(follower.standbys.0.lock().is_empty());
}

#[tokio::test]
async fn the_state_is_dropped_with_a_truncation() {
    let follower = Follower::new();
    follower.copy(0, "abc", 3);
    follower.catch_up().await;
    // An unclean election.
    follower.elect(2, &[OTHER]);
    let truncation = Truncation::To { end: Offset(1), leader_start: Offset(0) };
    let truncation = FollowerTruncation { partition: follower.partition(), epoch: LeaderEpoch(2), truncation };
    assert!(follower.partitions.truncate_followers(&[truncation]).is_empty());
    follower.copy(1, "xyz", 4);
    assert_eq!(follower.lead(), ("axyz".into(), 0));
}

#[tokio::test]
async fn the_state_is_dropped_if_a_tombstone_may_have_been_compacted_or_deleted() {
    let compacted = Follower::new();
    compacted.copy(0, "ab", 2);
    compacted.catch_up().await;
    compacted.partitions.allow_gaps(&[compacted.partition()]).unwrap();
    compacted.copy(3, "d", 4);
    assert_eq!(compacted.lead(), ("abd".into(), 0));

    let deleted = Follower::new();
    deleted.copy(0, "ab", 2);
    deleted.catch_up().await;
    deleted.copy(2, "cd", 4);
    deleted.partition().follow_log_start(Offset(3));
    assert_eq!(deleted.lead(), ("d".into(), 3));
}

#[tokio::test]
async fn a_replica_outside_the_isr_loads_nothing() {
    let follower = Follower::new();
    follower.elect(1, &[OTHER]);
    follower.copy(0, "ab", 2);
    assert_eq!(follower.catch_up().await, 0);
    assert_eq!(follower.lead(), ("ab".into(), 0));
}
