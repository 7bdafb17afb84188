//! Which records wait for the disk with default settings.

use super::*;
use crate::config::BrokerConfig;
use crate::record::{BatchBuilder, BatchInfo, EndMarker, TransactionEnd};
use crate::replicas::machine::Machine;
use crate::runtime::Clock;
use crate::storage::{DataDirectory, LeaderBatch, Tuning};
use crate::tests::registration;
use crate::types::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, TopicId, TopicName,
    TopicPartition,
};
use crate::{Acks, FetchedRecords, PartitionManager};

const LOCAL: BrokerId = BrokerId(1);
const NOW: TimestampMs = TimestampMs(5);

/// All replicas are in sync, and the first one leads. No task syncs the partition.
fn hosted(topic: &str, replicas: &[i32]) -> (tempfile::TempDir, Arc<Partition>) {
    let root = tempfile::tempdir().unwrap();
    let clock = Clock::manual(NOW);
    let config = BrokerConfig::default();
    let directory = DataDirectory::open_tuned(root.path(), LOCAL, Tuning::for_broker(&config)).unwrap();
    let name = TopicPartition { topic: TopicName::new(topic).unwrap(), partition: PartitionIndex(0) };
    let id = TopicId::random();
    let log = directory.open_log(&name, id, config.log.clone(), &clock).unwrap();
    let background = PartitionManager::new(Arc::new(config), directory, clock).background;
    (root, Arc::new(Partition::new(name, id, log, background, &registration(4, replicas, replicas), LOCAL).unwrap()))
}

fn append(partition: &Arc<Partition>, acks: Acks) {
    let bytes = BatchBuilder::new(Offset(0)).append(NOW, None, Some(b"x"), &[]).build();
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    partition.append_as_leader(&mut [batch], acks, NOW).unwrap();
}

#[test]
fn acks_1_never_waits_and_is_readable_unless_an_unsynced_acks_all_precedes_it() {
    let (_root, partition) = hosted("orders", &[1]);
    [Acks::Leader, Acks::All, Acks::Leader].into_iter().for_each(|acks| append(&partition, acks));
    assert!(partition.is_acknowledged(Offset(3), Acks::Leader));
    assert!(!partition.is_acknowledged(Offset(2), Acks::All));
    assert_eq!(partition.log.high_watermark(), Offset(1));
    partition.sync().unwrap();
    append(&partition, Acks::Leader);
    assert_eq!(partition.log.high_watermark(), Offset(4));
}

#[test]
fn a_record_waits_for_the_disk_once_the_isr_has_shrunk_to_its_leader() {
    let (_root, partition) = hosted("orders", &[1, 2]);
    append(&partition, Acks::All);
    assert_eq!(partition.awaited_sync(), SyncNeed::NotDue);
    partition.apply_metadata(&registration(4, &[1, 2], &[1]), LOCAL).unwrap();
    assert_eq!((partition.awaited_sync(), partition.log.high_watermark()), (SyncNeed::Due, Offset(0)));
    // As a checkpoint of the journal does.
    partition.log.flush().unwrap();
    partition.sync().unwrap();
    assert_eq!(partition.log.high_watermark(), Offset(1));
}

/// Puts broker 2 on the machine of the local one.
fn share_machine(partition: &Partition) {
    let machine = Machine { local: LOCAL, brokers: vec![LOCAL, BrokerId(2)], are_logs_compared: true };
    partition.background.isr.machine.store(Some(Arc::new(machine)));
}

#[test]
fn a_record_waits_for_the_disk_once_the_isr_has_shrunk_to_one_machine() {
    let (_root, partition) = hosted("orders", &[1, 2, 3]);
    share_machine(&partition);
    append(&partition, Acks::All);
    assert_eq!(partition.awaited_sync(), SyncNeed::NotDue);
    partition.apply_metadata(&registration(4, &[1, 2, 3], &[1, 2]), LOCAL).unwrap();
    assert_eq!(partition.awaited_sync(), SyncNeed::Due);
    partition.sync().unwrap();
    append(&partition, Acks::Leader);
    assert_eq!(partition.awaited_sync(), SyncNeed::NotDue);
}

#[test]
fn a_follower_on_the_machine_of_its_leader_syncs_its_records_when_it_is_elected() {
    let (_root, partition) = hosted("orders", &[2, 1]);
    share_machine(&partition);
    let records = &BatchBuilder::new(Offset(0)).leader_epoch(LeaderEpoch(4)).append(NOW, None, None, &[]).build();
    let fetched = FetchedRecords { records, high_watermark: Offset(0), log_start: Offset(0) };
    partition.append_as_follower(LeaderEpoch(4), fetched, NOW).unwrap();
    assert_eq!(partition.awaited_sync(), SyncNeed::NotDue);
    partition.apply_metadata(&registration(5, &[1, 2], &[1, 2]), LOCAL).unwrap();
    assert_eq!(partition.awaited_sync(), SyncNeed::Due);
}

#[test]
fn only_a_leader_whose_uncommitted_records_could_lose_to_a_later_branch_syncs_at_its_election() {
    for (epoch, high_watermark, is_unconfirmed, is_synced) in
        [(6, 0, false, true), (5, 0, false, false), (6, 1, false, false), (6, 0, true, false)]
    {
        let (_root, partition) = hosted("orders", &[2, 1]);
        let records = &BatchBuilder::new(Offset(0)).leader_epoch(LeaderEpoch(4)).append(NOW, None, None, &[]).build();
        let fetched = FetchedRecords { records, high_watermark: Offset(high_watermark), log_start: Offset(0) };
        partition.append_as_follower(LeaderEpoch(4), fetched, NOW).unwrap();
        partition.background.availability.is_unconfirmed.store(is_unconfirmed, Ordering::Relaxed);
        partition.apply_metadata(&registration(epoch, &[2, 1], &[1, 2]), LOCAL).unwrap();
        assert_eq!(partition.log.synced() == Offset(1), is_synced);
        partition.apply_metadata(&registration(7, &[2, 1], &[]), LOCAL).unwrap();
        assert_eq!(partition.compared_epoch(), Some(LeaderEpoch(if is_synced { epoch } else { 4 })));
    }
}

#[test]
fn a_follower_syncs_only_transactions_and_their_state_before_it_fetches_again() {
    let plain = || BatchBuilder::new(Offset(0)).leader_epoch(LeaderEpoch(4));
    let transactional = plain().producer(ProducerId(7), ProducerEpoch(0), Sequence(0)).transactional();
    for (topic, mut batch, waits) in
        [("orders", plain(), false), ("orders", transactional, true), (TRANSACTIONS_TOPIC, plain(), true)]
    {
        let (_root, partition) = hosted(topic, &[2, 1]);
        let records = &batch.append(NOW, None, Some(b"x"), &[]).build();
        let fetched = FetchedRecords { records, high_watermark: Offset(0), log_start: Offset(0) };
        partition.append_as_follower(LeaderEpoch(4), fetched, NOW).unwrap();
        assert_eq!(partition.fetch_state(LOCAL).is_none(), waits, "{topic}");
        partition.sync().unwrap();
        assert!(partition.fetch_state(LOCAL).is_some());
    }
}

#[test]
fn nothing_waits_for_the_sync_of_a_marker_that_has_failed() {
    let (root, partition) = hosted("orders", &[2, 1]);
    let batch = BatchBuilder::new(Offset(0)).leader_epoch(LeaderEpoch(4)).transactional();
    let records = &batch.producer(ProducerId(7), ProducerEpoch(0), Sequence(0)).append(NOW, None, None, &[]).build();
    let fetched = FetchedRecords { records, high_watermark: Offset(0), log_start: Offset(0) };
    partition.append_as_follower(LeaderEpoch(4), fetched, NOW).unwrap();
    partition.apply_metadata(&registration(5, &[1, 2], &[1, 2]), LOCAL).unwrap();
    partition.sync().unwrap();
    std::fs::create_dir(root.path().join("orders-0/00000000000000000000.txnindex")).unwrap();
    let abort = EndMarker {
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(0),
        end: TransactionEnd::Abort,
        coordinator_epoch: 0,
        needs_new_epoch: false,
    };
    assert!(partition.append_marker(None, &abort, NOW).is_err() && partition.log.is_offline());
    assert_eq!(partition.apply_sync(partition.log.positions().log_end), SyncNeed::NotDue);
}
