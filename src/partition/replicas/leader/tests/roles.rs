//! The role of a replica under each combination of conditions.

use super::*;
use crate::{Role, Suspension};
use std::sync::atomic::Ordering;

type Condition = fn(&Partition, &mut Leadership);

const LED_IN: LeaderEpoch = LeaderEpoch(4);
const FOLLOWS: Condition = |_, leadership| leadership.is_local = false;
const MIRRORS: Condition = |_, leadership| leadership.leads_mirror = true;
const ALONE: Condition = |_, leadership| leadership.replicas = [BrokerId(1)].into();
const AHEAD: Condition = |_, leadership| leadership.is_behind_logs = true;
const REPLACED: Condition = |partition, _| partition.set_newer_epoch(Some(LeaderEpoch(5)));
const CAUGHT_UP: Condition = |partition, _| partition.set_newer_epoch(Some(LED_IN));
const UNCONFIRMED: Condition =
    |partition, _| partition.background.availability.is_unconfirmed.store(true, Ordering::Relaxed);
const RESIGNED: Condition = |partition, _| _ = partition.ended_epoch.set(LED_IN);
const NO_LEASE: Condition = |partition, _| lease_from(partition, &[]);
const LEASE_OF_ISR: Condition = |partition, _| lease_from(partition, &[2]);
const LAST_IN_SYNC: Condition = |_, leadership| leadership.maximal_isr.truncate(1);
const THIRD_JOINS: Condition = |_, leadership| leadership.maximal_isr.push(BrokerId(3));
const THIRD_IS_ELIGIBLE: Condition = |_, leadership| leadership.eligible = [BrokerId(3)].into();

/// Ends the leases of the controllers, and of all brokers but these.
fn lease_from(partition: &Partition, brokers: &[i32]) {
    let proof = &partition.background.availability.proof;
    let end = |id| TimestampMs(proof.now().0 + if brokers.contains(&id) { 3_600_000 } else { 0 });
    proof.set(proof.now(), [2, 3].map(|id| (BrokerId(id), end(id))).into());
}

#[test]
fn each_combination_of_conditions_has_one_role_and_only_a_leader_appends() {
    let suspended = |reason| Role::Suspended(LED_IN, reason);
    let table: &[(&[Condition], Role)] = &[
        (&[], Role::Leader(LED_IN)),
        (&[CAUGHT_UP], Role::Leader(LED_IN)),
        (&[ALONE, UNCONFIRMED], Role::Leader(LED_IN)),
        (&[LEASE_OF_ISR], Role::Leader(LED_IN)),
        (&[NO_LEASE, ALONE], Role::Leader(LED_IN)),
        (&[NO_LEASE, LAST_IN_SYNC], Role::Leader(LED_IN)),
        (&[NO_LEASE], suspended(Suspension::NoProof)),
        (&[NO_LEASE, MIRRORS, UNCONFIRMED], suspended(Suspension::NoProof)),
        (&[LEASE_OF_ISR, THIRD_JOINS], suspended(Suspension::NoProof)),
        (&[LEASE_OF_ISR, THIRD_IS_ELIGIBLE], suspended(Suspension::NoProof)),
        (&[NO_LEASE, RESIGNED], suspended(Suspension::Replaced)),
        (&[MIRRORS], Role::MirrorLeader(LED_IN)),
        (&[FOLLOWS, REPLACED], Role::Follower),
        (&[UNCONFIRMED], suspended(Suspension::MetadataUnconfirmed)),
        (&[MIRRORS, REPLACED], suspended(Suspension::Replaced)),
        (&[UNCONFIRMED, REPLACED], suspended(Suspension::Replaced)),
        (&[REPLACED, AHEAD], suspended(Suspension::LogAheadOfMetadata)),
    ];
    for (row, (conditions, expected)) in table.iter().enumerate() {
        let (_root, _directory, partition) = led(&[1, 2]);
        let mut leadership = Leadership::clone(&partition.leadership());
        conditions.iter().for_each(|condition| condition(&partition, &mut leadership));
        // The conditions change single fields, which no metadata could.
        partition.leadership.store(leadership.into());
        assert_eq!(partition.role(), *expected, "row {row}");
        assert_eq!(append(&partition, Acks::Leader).is_ok(), *expected == Role::Leader(LED_IN), "row {row}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_proof_serves_committed_records_but_neither_acknowledges_nor_names_an_end() {
    let (_root, _directory, partition) = led(&[1, 2]);
    append(&partition, Acks::All).unwrap();
    fetch(&partition, 2, 1).unwrap();
    append(&partition, Acks::All).unwrap();
    lease_from(&partition, &[]);
    for acks in [Acks::Leader, Acks::All] {
        let waited = partition.wait_until_acknowledged(Offset(2), acks, Instant::now() + Duration::from_secs(9)).await;
        assert_eq!(waited, Err(crate::Unacknowledged::NotLeader));
    }
    assert!(
        matches!(partition.read(&Read::own(Offset(0), 100)), Ok(ReadOutcome::Records(read)) if read.slice.is_some())
    );
    assert!(partition.earliest(Replica::Leader, None).is_ok());
    assert!(matches!(partition.latest(Bound::HighWatermark, Replica::Leader, None), Err(ReadError::NotLeader)));
    assert!(matches!(partition.end_of_epoch(LeaderEpoch(5), None), Err(ReadError::NotLeader)));
    assert!(matches!(partition.delete_records(None), Err(ReadError::NotLeader)));
}
