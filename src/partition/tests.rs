//! Replicas whose clock or metadata is wrong.

use super::*;
use crate::config::BrokerConfig;
use crate::metadata::PartitionRegistration;
use crate::record::BatchBuilder;
use crate::runtime::Clock;
use crate::storage::DataDirectory;
use crate::types::{
    BrokerId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, TimestampMs, TopicId, TopicName, TopicPartition,
};
use std::sync::Arc;

const LOCAL: BrokerId = BrokerId(1);
const NOW: TimestampMs = TimestampMs(1_795_500_000_000);
const NEXT_YEAR: TimestampMs = TimestampMs(NOW.0 + 365 * 24 * 60 * 60_000);

/// All replicas are in sync, and the first one leads.
fn state(epoch: i32, replicas: &[i32]) -> PartitionRegistration {
    let ids = || replicas.iter().copied().map(BrokerId);
    PartitionRegistration {
        replicas: ids().collect(),
        isr: ids().collect(),
        leader: ids().next(),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(epoch),
        placement: Arc::default(),
    }
}

/// A batch of one record for each epoch, from offset 0 on.
fn batches(epochs: &[i32]) -> Vec<u8> {
    let mut records = Vec::new();
    for (offset, epoch) in (0..).zip(epochs) {
        let mut builder = BatchBuilder::new(Offset(offset)).leader_epoch(LeaderEpoch(*epoch));
        records.extend_from_slice(&builder.append(NOW, None, Some(b"x"), &[]).build());
    }
    records
}

/// A follower of epoch 4 with two committed records, of the epochs 2 and 4.
fn follower() -> (tempfile::TempDir, Arc<Partition>) {
    let root = tempfile::tempdir().unwrap();
    let clock = Clock::manual(NOW);
    let directory = DataDirectory::open(root.path(), LOCAL).unwrap();
    let name = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(0) };
    let id = TopicId::random();
    let config = BrokerConfig::default();
    let log = directory.open_log(&name, id, config.log.clone(), &clock).unwrap();
    let background = PartitionManager::new(Arc::new(config), directory, clock).background;
    let partition = Arc::new(Partition::new(name, id, log, background, &state(4, &[2, 1]), LOCAL).unwrap());
    let fetched = FetchedRecords { records: &batches(&[2, 4]), high_watermark: Offset(2), log_start: Offset(0) };
    partition.append_as_follower(LeaderEpoch(4), fetched, NOW).unwrap();
    (root, partition)
}

#[test]
fn a_follower_deletes_by_age_only_what_its_leader_has_deleted() {
    let (_root, partition) = follower();
    for leader_start in [0, 1, 2].map(Offset) {
        partition.follow_log_start(leader_start);
        partition.delete_old_segments(NEXT_YEAR).unwrap();
        assert_eq!(partition.log_start(), leader_start);
    }
    assert_eq!(partition.size_bytes(), 0, "the active segment is deleted too");
}

#[test]
fn a_leader_deletes_by_age_unless_it_was_replaced() {
    let (_root, partition) = follower();
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    for (newer_epoch, log_start) in [(Some(LeaderEpoch(6)), 0), (None, 2)] {
        partition.set_newer_epoch(newer_epoch);
        partition.delete_old_segments(NEXT_YEAR).unwrap();
        assert_eq!(partition.log_start(), Offset(log_start));
    }
}
