//! A leader with two followers: its high watermark, and its proposals for the ISR.

use super::*;
use crate::config::LogConfig;
use crate::hosted::Background;
use crate::maintenance::flushes::FlushQueue;
use crate::metadata;
use crate::peers::{LinkFaults, Missing};
use crate::record::{BatchBuilder, BatchInfo};
use crate::replicas::follower_state::{IsrChange, IsrChangeResult};
use crate::runtime::{Clock, ReadMode};
use crate::storage::{DataDirectory, LeaderBatch};
use crate::tests::registration;
use crate::types::{BrokerEpoch, PartitionEpoch, PartitionIndex, TimestampMs, TopicId, TopicName};
use crate::{Acks, IsrCriteria, Minimum, Remedy, Replica};

const EPOCH: BrokerEpoch = BrokerEpoch(70);

/// A partition with replicas on brokers 1 to 3, led by broker 1.
fn metadata(isr: &[i32], partition_epoch: i32) -> metadata::PartitionRegistration {
    let registration = registration(4, &[1, 2, 3], isr);
    metadata::PartitionRegistration {
        leader: Some(BrokerId(1)),
        partition_epoch: PartitionEpoch(partition_epoch),
        ..registration
    }
}

/// A partition that broker 1 leads, with `min.insync.replicas=2`.
fn led(isr: &[i32]) -> (tempfile::TempDir, DataDirectory, Arc<Partition>) {
    let root = tempfile::tempdir().unwrap();
    let directory = DataDirectory::open(root.path(), BrokerId(1)).unwrap();
    let name = TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(0) };
    let (id, config) = (TopicId::random(), LogConfig { insync_replicas_min: 2, ..LogConfig::default() });
    let log = directory.open_log(&name, id, config, &Clock::system()).unwrap();
    let background = Background {
        flushes: Arc::new(FlushQueue::new(None)),
        rounds: None,
        recovery_points: Arc::default(),
        deletions: Arc::default(),
        isr: Arc::default(),
        availability: Arc::default(),
        chores: Arc::default(),
        damage: Arc::default(),
    };
    let partition = Partition::new(name, id, log, background.into(), &metadata(isr, 0), BrokerId(1)).unwrap();
    allow(&partition, &[2, 3], Duration::from_secs(30));
    (root, directory, Arc::new(partition))
}

/// Lets these brokers join the ISR.
fn allow(partition: &Partition, eligible: &[i32], lag_max: Duration) {
    let eligible = eligible.iter().map(|id| (BrokerId(*id), EPOCH)).collect();
    partition.background.isr.set_criteria(IsrCriteria { lag_max, eligible });
    partition.recheck_high_watermark();
}

fn append(partition: &Arc<Partition>, acks: Acks) -> Result<(), crate::AppendError> {
    let bytes = BatchBuilder::new(Offset(0)).append(TimestampMs(5), None, Some(b"x"), &[]).build();
    let batch = LeaderBatch::new(&bytes[..], BatchInfo::parse_header(&bytes).unwrap());
    partition.append_as_leader(&mut [batch], acks, TimestampMs(5))
}

fn fetch(partition: &Arc<Partition>, id: i32, from: i64) -> Result<ReadOutcome, ReadError> {
    let read = Read {
        from: Offset(from),
        current_epoch: Some(LeaderEpoch(4)),
        last_fetched_epoch: None,
        replica: Replica::Leader,
        bound: Bound::LogEnd,
        bytes_max: 1 << 20,
        minimum: Minimum::OneBatch,
        read_mode: ReadMode::Disk,
    };
    let fetcher = Fetcher { id: BrokerId(id), epoch: Some(EPOCH) };
    partition.read_for_follower(&read, fetcher, Offset::ZERO)
}

fn high_watermark(partition: &Partition) -> i64 {
    partition.positions().high_watermark.offset.0
}

#[test]
fn the_high_watermark_is_the_smallest_log_end_in_the_isr() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::All).unwrap();
    append(&partition, Acks::All).unwrap();
    assert_eq!(high_watermark(&partition), 0);
    fetch(&partition, 3, 2).unwrap();
    assert_eq!(high_watermark(&partition), 0, "broker 3 is not in the ISR");
    fetch(&partition, 2, 1).unwrap();
    assert_eq!(high_watermark(&partition), 1);
    fetch(&partition, 2, 2).unwrap();
    assert_eq!(high_watermark(&partition), 2);
    assert!(matches!(fetch(&partition, 9, 0), Err(ReadError::UnknownEpoch)), "broker 9 is not a replica");
}

#[test]
fn a_follower_gets_the_high_watermark_and_the_last_stable_offset_that_its_fetch_has_advanced() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::All).unwrap();
    let Ok(ReadOutcome::Records(read)) = fetch(&partition, 2, 1) else { panic!("the fetch succeeds") };
    assert_eq!((read.positions.high_watermark.offset, read.positions.last_stable.offset), (Offset(1), Offset(1)));
}

#[test]
fn without_min_insync_replicas_no_record_is_committed_kip_966() {
    let (_root, _directory, partition) = led(&[1]);
    assert!(append(&partition, Acks::All).is_err());
    append(&partition, Acks::Leader).unwrap();
    assert_eq!(high_watermark(&partition), 0);
}

/// Proposes the third replica, which has all records, for the ISR. Then the others get one more record.
fn propose_the_third(partition: &Arc<Partition>) -> IsrChange {
    append(partition, Acks::All).unwrap();
    fetch(partition, 2, 1).unwrap();
    assert_eq!(partition.isr_change(), None, "the third has not fetched");
    fetch(partition, 3, 1).unwrap();
    let change = partition.isr_change().unwrap();
    assert_eq!(change.isr, [(BrokerId(1), None), (BrokerId(2), Some(EPOCH)), (BrokerId(3), Some(EPOCH))]);
    assert_eq!(partition.isr_change(), None, "one proposal at a time");
    // The high watermark waits for the third only if it may be in the ISR by now.
    allow(partition, &[], Duration::ZERO);
    append(partition, Acks::All).unwrap();
    fetch(partition, 2, 2).unwrap();
    assert_eq!(high_watermark(partition), 1);
    change
}

#[test]
fn a_rejected_replica_no_longer_delays_the_high_watermark() {
    let (_root, _directory, partition) = led(&[1, 2]);
    let change = propose_the_third(&partition);
    partition.complete_isr_change(&change, IsrChangeResult::NotApplied);
    assert_eq!(high_watermark(&partition), 2);
}

#[test]
fn after_a_lost_response_a_proposed_replica_delays_the_high_watermark_until_new_metadata() {
    let (_root, _directory, partition) = led(&[1, 2]);
    let change = propose_the_third(&partition);
    partition.complete_isr_change(&change, IsrChangeResult::Unknown);
    assert_eq!(high_watermark(&partition), 1);
    assert_eq!(partition.isr_change().as_ref(), Some(&change), "the same change is proposed again");
    partition.complete_isr_change(&change, IsrChangeResult::Outdated);
    assert_eq!(high_watermark(&partition), 1);
    assert_eq!(partition.isr_change(), None, "the local metadata is old");
    partition.apply_metadata(&metadata(&[1, 2], 1), BrokerId(1)).unwrap();
    assert_eq!(high_watermark(&partition), 2);
}

#[test]
fn the_high_watermark_waits_for_a_caught_up_follower_that_may_join() {
    let (_root, _directory, partition) = led(&[1, 2]);
    let append_to_both = |end: i64| {
        append(&partition, Acks::All).unwrap();
        fetch(&partition, 2, end).unwrap();
    };
    append_to_both(1);
    append_to_both(2);
    fetch(&partition, 3, 0).unwrap();
    append_to_both(3);
    assert_eq!(high_watermark(&partition), 3, "the third is far behind");
    // The third replica now has the records that existed at its previous fetch. Under load, it never gets closer.
    fetch(&partition, 3, 2).unwrap();
    append_to_both(4);
    assert_eq!(high_watermark(&partition), 3);
    assert_eq!(partition.isr_change(), None);
    fetch(&partition, 3, 3).unwrap();
    append_to_both(5);
    let change = partition.isr_change().unwrap();
    assert_eq!(change.isr.last(), Some(&(BrokerId(3), Some(EPOCH))));
}

#[tokio::test(start_paused = true)]
async fn fetches_of_the_isr_end_the_wait_for_a_follower_that_does_not_join() {
    let (_root, _directory, partition) = led(&[1, 2]);
    fetch(&partition, 3, 0).unwrap();
    append(&partition, Acks::All).unwrap();
    fetch(&partition, 2, 1).unwrap();
    assert_eq!((high_watermark(&partition), partition.needs_fetches_of(BrokerId(2))), (0, true));
    tokio::time::advance(JOINING_PAUSE_MAX * 2).await;
    fetch(&partition, 2, 1).unwrap();
    assert_eq!((high_watermark(&partition), partition.needs_fetches_of(BrokerId(2))), (1, false));
    assert!(partition.needs_fetches_of(BrokerId(3)));
}

#[test]
fn the_high_watermark_does_not_wait_for_a_follower_that_is_fenced_or_slow() {
    for (eligible, lag_max) in [(&[2][..], Duration::from_secs(30)), (&[2, 3], Duration::ZERO)] {
        let (_root, _directory, partition) = led(&[1, 2]);
        append(&partition, Acks::All).unwrap();
        fetch(&partition, 3, 1).unwrap();
        append(&partition, Acks::All).unwrap();
        fetch(&partition, 2, 2).unwrap();
        assert_eq!(high_watermark(&partition), 1);
        allow(&partition, eligible, lag_max);
        assert_eq!(high_watermark(&partition), 2);
    }
}

#[test]
fn only_a_fetch_brings_a_follower_back_into_the_isr() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::All).unwrap();
    fetch(&partition, 2, 1).unwrap();
    append(&partition, Acks::Leader).unwrap();
    // Without `min.insync.replicas`, the high watermark stays at the follower's log end.
    partition.apply_metadata(&metadata(&[1], 1), BrokerId(1)).unwrap();
    assert_eq!((high_watermark(&partition), partition.isr_change()), (1, None));
    fetch(&partition, 2, 1).unwrap();
    let change = partition.isr_change().unwrap();
    partition.complete_isr_change(&change, IsrChangeResult::NotApplied);
    assert_eq!(partition.isr_change(), None, "each proposal needs its own fetch");
}

#[test]
fn a_former_leader_fetches_with_the_epoch_of_its_last_record() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::All).unwrap();
    for (leader, epoch) in [(1, 5), (2, 6)] {
        let (leader, leader_epoch) = (Some(BrokerId(leader)), LeaderEpoch(epoch));
        let elected = metadata::PartitionRegistration { leader, leader_epoch, ..metadata(&[1, 2], epoch) };
        partition.apply_metadata(&elected, BrokerId(1)).unwrap();
    }
    assert_eq!(partition.fetch_state(BrokerId(1)).unwrap().last_epoch, Some(LeaderEpoch(4)), "epoch 5 has no records");
}

/// Lets both followers copy two records, and deletes the first one on the leader.
fn delete_the_first(directory: &DataDirectory, partition: &Arc<Partition>) {
    (0..2).for_each(|_| append(partition, Acks::All).unwrap());
    [2, 3].into_iter().for_each(|id| drop(fetch(partition, id, 2).unwrap()));
    partition.delete_records(Some(Offset(1))).unwrap();
    assert!(partition.commit_deletion(Offset(1)).is_err(), "the leader has not saved it");
    directory.save_log_starts(&[(&**partition.log(), Offset(1))]).unwrap();
}

fn fetch_having(partition: &Arc<Partition>, id: i32, has: Range<i64>) {
    let (fetcher, log_end) = (Fetcher { id: BrokerId(id), epoch: Some(EPOCH) }, partition.positions().log_end.offset);
    assert!(partition.handle_fetch(fetcher, Offset(has.start)..Offset(has.end), log_end, None));
}

#[test]
fn a_deletion_waits_for_live_followers_and_others_need_it_to_join_the_isr() {
    let (_root, directory, partition) = led(&[1, 2]);
    delete_the_first(&directory, &partition);
    assert_eq!(partition.commit_deletion(Offset(1)), Ok(false));
    fetch_having(&partition, 2, 1..2);
    assert_eq!(partition.commit_deletion(Offset(1)), Ok(false), "the third is alive");
    allow(&partition, &[2], Duration::from_secs(30));
    assert_eq!(partition.commit_deletion(Offset(1)), Ok(true));
    allow(&partition, &[2, 3], Duration::from_secs(30));
    assert_eq!(partition.isr_change(), None);
    fetch_having(&partition, 3, 0..2);
    assert_eq!(partition.isr_change(), None);
    fetch_having(&partition, 3, 1..2);
    assert_eq!(partition.isr_change().unwrap().isr.len(), 3);
}

#[test]
fn a_deletion_waits_for_dead_followers_that_can_be_elected() {
    let (_root, directory, partition) = led(&[1, 2]);
    delete_the_first(&directory, &partition);
    allow(&partition, &[], Duration::from_secs(30));
    assert_eq!(partition.commit_deletion(Offset(1)), Ok(false), "the second is in the ISR");
    partition.apply_metadata(&metadata(&[1], 1), BrokerId(1)).unwrap();
    assert_eq!(partition.commit_deletion(Offset(1)), Ok(false), "the second is an eligible leader");
}

#[test]
fn tombstones_are_kept_only_for_a_follower_that_copies_the_whole_log() {
    let (_root, _directory, partition) = led(&[1, 2]);
    (0..3).for_each(|_| append(&partition, Acks::All).unwrap());
    fetch(&partition, 2, 3).unwrap();
    for (from, kept) in [(1, None), (0, Some(0)), (2, Some(2)), (3, None)] {
        fetch(&partition, 3, from).unwrap();
        assert_eq!(partition.full_copy_end(), kept.map(Offset), "after a fetch from {from}");
    }
}

#[test]
fn the_high_watermark_does_not_wait_for_a_follower_that_has_left_the_isr_while_caught_up() {
    let (_root, _directory, partition) = led(&[1, 2, 3]);
    fetch(&partition, 3, 0).unwrap();
    append(&partition, Acks::All).unwrap();
    fetch(&partition, 2, 1).unwrap();
    partition.apply_metadata(&metadata(&[1, 2], 1), BrokerId(1)).unwrap();
    assert_eq!(high_watermark(&partition), 1);
}

#[test]
fn a_replaced_leader_acknowledges_and_serves_nothing() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::Leader).unwrap();
    assert!(partition.is_acknowledged(Offset(1), Acks::Leader));
    partition.set_newer_epoch(Some(LeaderEpoch(5)));
    assert!(!partition.is_acknowledged(Offset(1), Acks::Leader));
    assert!(matches!(append(&partition, Acks::Leader), Err(crate::AppendError::NotLeader)));
    assert!(matches!(fetch(&partition, 2, 0), Err(ReadError::NotLeader)));
    let elected_again = metadata::PartitionRegistration { leader_epoch: LeaderEpoch(6), ..metadata(&[1, 2], 2) };
    partition.apply_metadata(&elected_again, BrokerId(1)).unwrap();
    append(&partition, Acks::Leader).unwrap();
}

#[test]
fn on_a_full_disk_a_replica_that_the_minimum_needs_leaves_only_once_or_if_it_lacks_records() {
    let (_root, _directory, partition) = led(&[1, 2, 3]);
    let must_leave = |isr: &[i32], local: i32, first_epoch: i32| {
        let leadership = Leadership::new(&metadata(isr, 0), BrokerId(local));
        partition.must_leave_isr(&leadership, BrokerId(local), LeaderEpoch(first_epoch))
    };
    assert!(must_leave(&[1, 2, 3], 1, 3) && must_leave(&[1, 2, 3], 2, 3));
    assert!(must_leave(&[1, 2], 1, 4));
    assert!(!must_leave(&[1, 2], 1, 3), "the leadership has come back");
    assert!(!must_leave(&[1], 1, 4), "consumers need the last one");
    assert!(!must_leave(&[1, 2], 2, 4));
    partition.refused_in.set(LeaderEpoch(4));
    assert!(must_leave(&[1, 2], 2, 4));
}

#[test]
fn a_follower_that_leaves_the_isr_for_a_full_disk_does_not_fetch() {
    let (_root, _directory, partition) = led(&[1, 2]);
    assert!(!partition.waits_for_space(BrokerId(3)));
    partition.background.availability.is_full.store(true, std::sync::atomic::Ordering::Relaxed);
    assert!(partition.waits_for_space(BrokerId(3)), "the others are enough");
    assert!(!partition.waits_for_space(BrokerId(2)));
    partition.refused_in.set(LeaderEpoch(4));
    assert!(partition.waits_for_space(BrokerId(2)), "each fetch would bring it back into the ISR");
}

#[test]
fn a_fetch_whose_read_has_outlasted_its_epoch_commits_nothing() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::All).unwrap();
    let elected_again = metadata::PartitionRegistration { leader_epoch: LeaderEpoch(6), ..metadata(&[1, 2], 2) };
    partition.apply_metadata(&elected_again, BrokerId(1)).unwrap();
    let fetcher = Fetcher { id: BrokerId(2), epoch: Some(EPOCH) };
    partition.handle_fetch(fetcher, Offset(0)..Offset(1), Offset(1), Some(LeaderEpoch(4)));
    assert_eq!(high_watermark(&partition), 0);
}

#[test]
fn a_fenced_follower_is_not_proposed() {
    let (_root, _directory, partition) = led(&[1, 2]);
    allow(&partition, &[2], Duration::from_secs(30));
    fetch(&partition, 3, 0).unwrap();
    assert_eq!(partition.isr_change(), None);
}

#[test]
fn a_slow_replica_delays_the_high_watermark_until_it_is_removed_from_the_isr() {
    let (_root, _directory, partition) = led(&[1, 2, 3]);
    append(&partition, Acks::All).unwrap();
    fetch(&partition, 2, 1).unwrap();
    assert_eq!(partition.isr_change(), None);
    allow(&partition, &[2, 3], Duration::ZERO);
    let change = partition.isr_change().unwrap();
    assert_eq!(change.isr.iter().map(|(id, _)| id.0).collect::<Vec<_>>(), [1, 2]);
    partition.complete_isr_change(&change, IsrChangeResult::Changed);
    assert_eq!(high_watermark(&partition), 0);
    partition.apply_metadata(&metadata(&[1, 2], 1), BrokerId(1)).unwrap();
    assert_eq!(high_watermark(&partition), 1);
}

#[tokio::test(start_paused = true)]
async fn after_an_idle_time_a_follower_lags_only_from_the_last_fetch_of_its_session() {
    for has_read_the_record in [false, true] {
        let (_root, _directory, partition) = led(&[1, 2, 3]);
        [2, 3].iter().for_each(|id| drop(fetch(&partition, *id, 0).unwrap()));
        let continue_session = async || {
            tokio::time::advance(Duration::from_secs(100)).await;
            partition.background.isr.fetches.record_session(BrokerId(2));
        };
        continue_session().await;
        append(&partition, Acks::All).unwrap();
        if has_read_the_record {
            fetch(&partition, 2, 0).unwrap();
        }
        let change = partition.isr_change().unwrap();
        assert_eq!(Vec::from_iter(change.isr.iter().map(|(id, _)| *id)), ids(&[1, 2]), "broker 3 has stopped");
        partition.complete_isr_change(&change, IsrChangeResult::NotApplied);
        continue_session().await;
        assert_eq!(partition.isr_change().unwrap().isr.len(), 1, "broker 2 fetches only other partitions");
    }
}

fn ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn silent(brokers: &[i32], missing: Missing) -> LinkFaults {
    LinkFaults { silent: ids(brokers).into_iter().map(|id| (id, missing)).collect(), ..LinkFaults::default() }
}

/// The remedy for these faults, and the ISR that the leader proposes.
fn with_faults(partition: &Arc<Partition>, faults: LinkFaults) -> (Option<Remedy>, Option<Vec<BrokerId>>) {
    partition.background.isr.link_faults.store(Arc::new(faults));
    let remedy = partition.remedy(&partition.followers().lock(), &partition.leadership());
    let change = partition.isr_change();
    change.iter().for_each(|change| partition.complete_isr_change(change, IsrChangeResult::NotApplied));
    (remedy, change.map(|change| change.isr.iter().map(|(id, _)| *id).collect()))
}

#[tokio::test(start_paused = true)]
async fn a_silent_follower_leaves_the_isr_unless_it_has_just_fetched() {
    let (_root, _directory, partition) = led(&[1, 2, 3]);
    fetch(&partition, 3, 0).unwrap();
    assert_eq!(with_faults(&partition, silent(&[3], Missing::Probes)), (None, None));
    tokio::time::advance(Duration::from_secs(4)).await;
    assert_eq!(with_faults(&partition, LinkFaults::default()), (None, None), "a busy follower still sends probes");
    let removed = (Some(Remedy::Remove(ids(&[3]))), Some(ids(&[1, 2])));
    assert_eq!(with_faults(&partition, silent(&[3], Missing::Probes)), removed);
    assert_eq!(with_faults(&partition, silent(&[3], Missing::Fetches)), removed);
    assert_eq!(with_faults(&partition, silent(&[2], Missing::Fetches)), (None, None), "it may be opening the log");
}

#[test]
fn a_leader_that_is_cut_off_gives_way_instead_of_shrinking_the_isr() {
    let (_root, _directory, partition) = led(&[1, 2, 3]);
    let faults = LinkFaults { is_cut_off: true, ..silent(&[3], Missing::Probes) };
    assert_eq!(with_faults(&partition, faults), (Some(Remedy::GiveWay(ids(&[2, 3]))), None));
}

#[test]
fn a_leader_that_cannot_connect_gives_way_if_the_others_can_commit_without_it() {
    for (isr, expected) in [(&[1, 2, 3][..], Some(Remedy::GiveWay(ids(&[2, 3])))), (&[1, 2], None)] {
        let (_root, _directory, partition) = led(isr);
        let faults = LinkFaults { cannot_connect: true, ..LinkFaults::default() };
        assert_eq!(with_faults(&partition, faults), (expected, None));
    }
}

#[test]
fn silence_does_not_shrink_the_isr_below_min_insync_replicas() {
    let (_root, _directory, partition) = led(&[1, 2]);
    assert_eq!(with_faults(&partition, silent(&[2], Missing::Probes)), (None, None));
    let one_way = LinkFaults { answering: [BrokerId(2)].into(), ..silent(&[2], Missing::Probes) };
    assert_eq!(with_faults(&partition, one_way), (Some(Remedy::GiveWay(ids(&[2]))), None));
}

#[test]
fn a_follower_that_is_held_back_delays_nothing_and_joins_only_if_it_is_needed() {
    let (_root, _directory, partition) = led(&[1, 2]);
    let held_back = |faults| LinkFaults { held_back: [BrokerId(3)].into(), ..faults };
    fetch(&partition, 3, 0).unwrap();
    assert_eq!(with_faults(&partition, held_back(LinkFaults::default())), (None, None));
    let moving = Leadership { adding: ids(&[3]), ..Leadership::clone(&partition.leadership()) };
    assert!(partition.admits(BrokerId(3), &moving), "a reassignment waits for it");
    append(&partition, Acks::All).unwrap();
    fetch(&partition, 2, 1).unwrap();
    assert_eq!(high_watermark(&partition), 1);
    fetch(&partition, 3, 1).unwrap();
    assert_eq!(with_faults(&partition, held_back(silent(&[2], Missing::Probes))).1, Some(ids(&[1, 2, 3])));
}

#[test]
fn silence_does_not_leave_one_of_three_replicas_to_acknowledge_alone() {
    let (_root, _directory, partition) = led(&[1, 2]);
    fetch(&partition, 3, 0).unwrap();
    let remedy = link_faults::remedy(&silent(&[2], Missing::Probes), &partition.followers().lock(), &ids(&[1, 2]), 1);
    assert_eq!(remedy, None);
}

mod roles;
