//! Replicas whose clock or metadata is wrong.

use super::*;
use crate::config::{BrokerConfig, LogConfig};
use crate::metadata::{PartitionRegistration, Placement};
use crate::record::{BatchBuilder, BatchInfo};
use crate::runtime::Clock;
use crate::storage::{Cleanable, DataDirectory};
use crate::types::{
    BrokerId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, TimestampMs, TopicId, TopicName, TopicPartition,
};
use std::sync::Arc;

const LOCAL: BrokerId = BrokerId(1);
const NOW: TimestampMs = TimestampMs(1_795_500_000_000);
const NEXT_YEAR: TimestampMs = TimestampMs(NOW.0 + 365 * 24 * 60 * 60_000);

/// The first member of the ISR leads.
pub(super) fn registration(epoch: i32, replicas: &[i32], isr: &[i32]) -> PartitionRegistration {
    let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
    PartitionRegistration {
        replicas: ids(replicas),
        isr: ids(isr),
        leader: isr.first().copied().map(BrokerId),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(epoch),
        placement: Arc::default(),
    }
}

/// All replicas are in sync, and the first one leads.
fn state(epoch: i32, replicas: &[i32]) -> PartitionRegistration {
    registration(epoch, replicas, replicas)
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
fn another_replicas_deletion_is_repeated_only_as_far_as_the_logs_are_equal() {
    for (start, last_epoch, expected) in [(1, 4, 1), (9, 4, 2), (9, 2, 1), (9, 3, 0), (9, 1, 0), (9, 5, 0), (9, -1, 0)]
    {
        let (_root, partition) = follower();
        partition.repeat_deletion(Offset(start), LeaderEpoch(last_epoch)).unwrap();
        assert_eq!(partition.log_start(), Offset(expected), "start {start}, epoch {last_epoch}");
    }
}

#[test]
fn only_the_leader_raises_the_requested_start_of_a_follower() {
    let (_root, partition) = follower();
    partition.log().lock().set_config(LogConfig { retention_bytes: Some(0), ..BrokerConfig::default().log });
    partition.delete_old_segments(NOW, Some(Cleanable::all(partition.config().clone()))).unwrap();
    assert_eq!((partition.log_start(), partition.requested_start()), (Offset(2), Offset(0)));
    assert!(!partition.has_unsaved_log_start());
    partition.follow_log_start(Offset(1));
    assert_eq!((partition.log_start(), partition.requested_start()), (Offset(2), Offset(1)));
    assert!(partition.has_unsaved_log_start());
}

#[test]
fn a_follower_deletes_by_age_only_what_its_leader_has_deleted() {
    let (_root, partition) = follower();
    for leader_start in [0, 1, 2].map(Offset) {
        partition.follow_log_start(leader_start);
        partition.delete_old_segments(NEXT_YEAR, Some(Cleanable::all(partition.config().clone()))).unwrap();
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
        partition.delete_old_segments(NEXT_YEAR, Some(Cleanable::all(partition.config().clone()))).unwrap();
        assert_eq!(partition.log_start(), Offset(log_start));
    }
}

#[test]
fn an_eligible_replica_whose_records_have_all_expired_keeps_its_end() {
    let (_root, partition) = follower();
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    partition.delete_old_segments(NEXT_YEAR, Some(Cleanable::all(partition.config().clone()))).unwrap();
    let outside_isr = |epoch, eligible| PartitionRegistration {
        isr: state(epoch, &[2]).isr,
        placement: Arc::new(Placement { eligible, ..Placement::default() }),
        ..state(epoch, &[2, 1])
    };
    let last_epoch = || partition.fetch_state(LOCAL).unwrap().last_epoch;
    partition.apply_metadata(&outside_isr(7, vec![LOCAL]), LOCAL).unwrap();
    assert_eq!(last_epoch(), None, "the leader lacks epoch 5, and would report a divergence");
    assert!(!partition.needs_leader_start());
    partition.apply_metadata(&outside_isr(7, Vec::new()), LOCAL).unwrap();
    assert_eq!(last_epoch(), None, "the leader may have proposed it for the ISR after an earlier fetch");
    assert!(!partition.may_lose_its_end());
    partition.apply_metadata(&outside_isr(9, Vec::new()), LOCAL).unwrap();
    assert_eq!(last_epoch(), Some(LeaderEpoch(5)), "the election may have been unclean");
    assert!(partition.may_lose_its_end(), "it must wait for the registration of its broker");
}

#[test]
fn a_replica_that_can_be_elected_keeps_its_start_when_all_its_records_are_truncated() {
    let (_root, partition) = follower();
    partition.follow_log_start(Offset(2));
    let start = |end| partition.start_after_truncation(Offset(end), Offset(0));
    assert_eq!(start(2), Offset(2), "it is in the ISR");
    assert_eq!(start(1), Offset(0), "the leader lacks committed records");
    for (epoch, eligible, expected) in [(5, vec![LOCAL], 2), (6, Vec::new(), 0)] {
        let placement = Arc::new(Placement { eligible, ..Placement::default() });
        let outside_isr = PartitionRegistration { isr: state(epoch, &[2]).isr, placement, ..state(epoch, &[2, 1]) };
        partition.apply_metadata(&outside_isr, LOCAL).unwrap();
        assert_eq!(start(2), Offset(expected));
    }
}

fn append(partition: &Arc<Partition>) -> Result<(), AppendError> {
    let bytes = batches(&[0]);
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    partition.append_as_leader(&mut [batch], Acks::Leader, NOW)
}

/// Only a new process can meet older metadata.
fn restart_with(partition: &Partition, metadata: &PartitionRegistration) {
    partition.set_leadership(crate::Leadership::unknown());
    partition.apply_metadata(metadata, LOCAL).unwrap();
}

#[test]
fn a_leader_in_an_earlier_epoch_than_its_log_serves_nothing_until_it_gets_a_later_one() {
    let (_root, partition) = follower();
    restart_with(&partition, &state(3, &[1, 2]));
    assert!(matches!(append(&partition), Err(AppendError::NotLeader)));
    assert!(matches!(partition.read(&Read::own(Offset(0), 100)), Err(ReadError::NotLeader)));
    assert_eq!(partition.isr_change(), None);
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    assert_eq!(partition.last_record_epoch(), Some(LeaderEpoch(4)));
    append(&partition).unwrap();
}

#[test]
fn a_conditional_append_tells_another_end_from_another_leader() {
    let (_root, partition) = follower();
    let bytes = batches(&[0]);
    let append_at = |end| {
        let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
        partition.append_at(Offset(end), &mut [batch], NOW)
    };
    assert!(matches!(append_at(2), Err(AppendError::NotLeader)));
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    assert!(matches!(append_at(1), Err(AppendError::EndsElsewhere)));
    append_at(2).unwrap();
}

#[test]
fn a_writer_from_an_earlier_epoch_appends_nothing_although_the_leader_is_the_same() {
    let (_root, partition) = follower();
    let bytes = batches(&[0]);
    for (epoch, is_accepted) in [(5, true), (6, false)] {
        partition.apply_metadata(&state(epoch, &[1, 2]), LOCAL).unwrap();
        let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
        let appended = partition.append_in_epoch(Some(LeaderEpoch(5)), &mut [batch], Acks::All, NOW);
        assert_eq!((appended.is_ok(), partition.positions().log_end.offset), (is_accepted, Offset(3)));
    }
}

#[test]
fn a_lower_min_insync_replicas_commits_records_only_if_the_broker_still_leads() {
    let requiring = |insync_replicas_min| Arc::new(LogConfig { insync_replicas_min, ..LogConfig::default() });
    let alone = |epoch, replicas: [i32; 2]| PartitionRegistration {
        isr: state(epoch, &replicas[..1]).isr,
        ..state(epoch, &replicas)
    };
    for (next, is_committed) in [(alone(5, [1, 2]), true), (alone(6, [2, 1]), false)] {
        let (_root, partition) = follower();
        partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
        append(&partition).unwrap();
        partition.apply_config_and_metadata(requiring(2), &alone(5, [1, 2]), LOCAL).unwrap();
        assert!(!partition.is_acknowledged(Offset(3), Acks::All));
        partition.apply_config_and_metadata(requiring(1), &next, LOCAL).unwrap();
        assert_eq!(partition.is_acknowledged(Offset(3), Acks::All), is_committed);
    }
}

#[test]
fn the_only_replica_leads_in_any_epoch() {
    let (_root, partition) = follower();
    restart_with(&partition, &state(3, &[1]));
    append(&partition).unwrap();
}

#[test]
fn a_later_epoch_that_the_last_batch_does_not_have_stops_no_leader() {
    let (_root, partition) = follower();
    let records = batches(&[2, 4, 9, 4]);
    partition.log().lock().append_as_follower(&records[records.len() / 2..], NOW).unwrap();
    assert_eq!(partition.last_record_epoch(), Some(LeaderEpoch(9)));
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    append(&partition).unwrap();
}

#[test]
fn a_leader_stops_while_a_follower_in_the_isr_has_a_later_epoch() {
    let (_root, partition) = follower();
    let fetch = |id| {
        let (current_epoch, last_fetched_epoch) = (Some(LeaderEpoch(5)), Some(LeaderEpoch(6)));
        let read = Read { current_epoch, last_fetched_epoch, ..Read::own(Offset(2), 100) };
        partition.read_for_follower(&read, Fetcher { id: BrokerId(id), epoch: None }, Offset(0)).unwrap_err();
    };
    let with_isr = |isr: &[i32]| PartitionRegistration { isr: state(5, isr).isr, ..state(5, &[1, 2, 3]) };
    partition.apply_metadata(&with_isr(&[1, 2]), LOCAL).unwrap();
    fetch(3);
    append(&partition).unwrap();
    fetch(2);
    assert!(matches!(append(&partition), Err(AppendError::NotLeader)));
    partition.apply_metadata(&with_isr(&[1]), LOCAL).unwrap();
    append(&partition).unwrap();
}

#[test]
fn a_response_that_changes_to_another_epoch_than_the_leaders_may_be_of_another_branch() {
    let branch = |last_epoch: Option<i32>, epochs: &[i32]| {
        let last_epoch = last_epoch.map(LeaderEpoch);
        let from =
            FetchState { leader: BrokerId(2), epoch: LeaderEpoch(4), end: Offset(0), last_epoch, log_start: Offset(0) };
        FetchedRecords { records: &batches(epochs), high_watermark: Offset(0), log_start: Offset(0) }.branch(&from)
    };
    assert_eq!(branch(Some(4), &[4, 4]), Branch::Leaders);
    assert_eq!(branch(Some(2), &[2, 4]), Branch::Leaders);
    assert_eq!(branch(None, &[2, 2]), Branch::Leaders);
    assert_eq!(branch(Some(2), &[2, 3]), Branch::Uncertain);
    assert_eq!(branch(Some(2), &[3, 4]), Branch::Uncertain);
    assert_eq!(branch(None, &[4, 3]), Branch::Uncertain);
    assert_eq!(branch(Some(2), &[3, 5]), Branch::Later);
}

#[test]
fn a_response_for_a_removed_replica_is_no_error() {
    let (_root, partition) = follower();
    partition.deactivate();
    let fetched = FetchedRecords { records: &batches(&[4]), high_watermark: Offset(2), log_start: Offset(0) };
    partition.append_as_follower(LeaderEpoch(4), fetched, NOW).unwrap();
}

#[test]
fn a_moved_replica_is_kept_if_it_has_a_later_epoch_than_the_metadata() {
    let (_root, partition) = follower();
    assert!(partition.matches_after(&state(5, &[2])));
    restart_with(&partition, &state(1, &[2, 1]));
    assert!(!partition.matches_after(&state(2, &[2])));
}

#[test]
fn a_replica_in_sync_is_kept_if_its_removal_leaves_fewer_than_min_insync_replicas() {
    let (_root, partition) = follower();
    let config = Arc::new(LogConfig { insync_replicas_min: 2, ..LogConfig::default() });
    let moving = |isr: &[i32], eligible| PartitionRegistration {
        isr: state(4, isr).isr,
        placement: Arc::new(Placement { adding: vec![LOCAL], eligible, ..Placement::default() }),
        ..state(4, &[2, 1, 3])
    };
    let cancelled = PartitionRegistration { isr: state(5, &[2]).isr, ..state(5, &[2, 3]) };
    for (before, is_redundant) in
        [(moving(&[2, 1], Vec::new()), false), (moving(&[2], vec![LOCAL]), false), (moving(&[2], Vec::new()), true)]
    {
        partition.apply_config_and_metadata(config.clone(), &before, LOCAL).unwrap();
        assert_eq!(partition.is_redundant_after(&cancelled, LOCAL), is_redundant);
        assert!(partition.is_redundant_after(&state(5, &[2, 3]), LOCAL));
        assert!(partition.is_redundant_after(&state(5, &[2]), LOCAL), "one replica is all that the partition has");
    }
}

fn saved_epochs(root: &tempfile::TempDir) -> Vec<String> {
    let text = std::fs::read_to_string(root.path().join("orders-0/leader-epoch-checkpoint")).unwrap();
    text.lines().skip(2).map(str::to_owned).collect()
}

#[test]
fn an_election_leaves_the_file_of_the_epochs_to_the_first_append() {
    let (root, partition) = follower();
    // The second one changes only the ISR, and the third one drops an epoch without records.
    for elected in [state(5, &[1, 2]), registration(5, &[1, 2], &[1]), state(6, &[1, 2])] {
        partition.apply_metadata(&elected, LOCAL).unwrap();
        assert_eq!(partition.log().end_offset_for_epoch(LeaderEpoch(4)), Some((LeaderEpoch(4), Offset(2))));
        assert_eq!(saved_epochs(&root), ["2 0", "4 1"]);
    }
    let bytes = batches(&[0]);
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    partition.append_as_leader(&mut [batch], Acks::Leader, NOW).unwrap();
    assert_eq!(saved_epochs(&root), ["2 0", "4 1", "6 2"]);
}

#[test]
fn an_epoch_without_records_never_reaches_the_file_of_a_later_follower() {
    let (root, partition) = follower();
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    partition.apply_metadata(&state(6, &[2, 1]), LOCAL).unwrap();
    let records = &batches(&[2, 4, 6])[batches(&[2, 4]).len()..];
    let fetched = FetchedRecords { records, high_watermark: Offset(3), log_start: Offset(0) };
    partition.append_as_follower(LeaderEpoch(6), fetched, NOW).unwrap();
    assert_eq!(saved_epochs(&root), ["2 0", "4 1", "6 2"]);
}

#[test]
fn the_epoch_of_a_leader_whose_records_were_all_deleted_is_saved_at_once() {
    let (root, partition) = follower();
    partition.apply_metadata(&state(5, &[1, 2]), LOCAL).unwrap();
    partition.delete_records(None).unwrap();
    assert_eq!(saved_epochs(&root), ["5 2"]);
    partition.apply_metadata(&state(6, &[1, 2]), LOCAL).unwrap();
    assert_eq!(saved_epochs(&root), ["6 2"]);
}

#[test]
fn a_late_response_of_a_mirrors_source_is_not_appended() {
    let (_root, partition) = follower();
    let set_state = |state: &str| {
        let configs = [("mirror.name".to_owned(), "prod".to_owned()), ("mirror.state".to_owned(), state.to_owned())];
        partition.set_config(Arc::new(BrokerConfig::default().log.with_mirror(&configs.into())));
    };
    let append = |epoch, end| {
        let batch = BatchBuilder::new(Offset(end)).leader_epoch(LeaderEpoch(4)).append(NOW, None, None, &[]).build();
        partition.append_mirrored(LeaderEpoch(epoch), Offset(end), &batch, NOW).unwrap()
    };
    set_state("copying");
    partition.apply_metadata(&state(100, &[1]), LOCAL).unwrap();
    assert_eq!([append(99, 2), append(100, 1), append(100, 2)], [false, false, true]);
    set_state("promoted");
    partition.apply_metadata(&state(100, &[1]), LOCAL).unwrap();
    assert!(!append(100, 3));
}

#[test]
fn a_round_of_retention_keeps_the_settings_with_which_it_began() {
    let (_root, partition) = follower();
    let cleanable = Cleanable::all(partition.config().clone());
    partition.log().lock().set_config(LogConfig { retention_bytes: Some(0), ..BrokerConfig::default().log });
    for cleanable in [Some(cleanable), None] {
        assert_eq!(partition.delete_old_segments(NOW, cleanable).unwrap(), 0);
    }
}
