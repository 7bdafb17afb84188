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

#[test]
fn each_combination_of_conditions_has_one_role_and_only_a_leader_appends() {
    let suspended = |reason| Role::Suspended(LED_IN, reason);
    let table: &[(&[Condition], Role)] = &[
        (&[], Role::Leader(LED_IN)),
        (&[CAUGHT_UP], Role::Leader(LED_IN)),
        (&[ALONE, UNCONFIRMED], Role::Leader(LED_IN)),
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
        partition.set_leadership(leadership);
        assert_eq!(partition.role(), *expected, "row {row}");
        assert_eq!(append(&partition, Acks::Leader).is_ok(), *expected == Role::Leader(LED_IN), "row {row}");
    }
}
