//! Chooses the groups that get metrics and a history. An application with a random group id leaves a group behind at each start.
//!
//! Invariant: no number of such groups displaces one that is in use, or that has just lost its consumers after running for a while.

use crate::coordinator::ListedGroup;
use crate::types::TimestampMs;
use std::cmp::Reverse;

/// The other groups without members that are monitored.
const IDLE_GROUPS_MAX: usize = 200;
/// A group that was active for this long counts as in use for [`IN_USE_MS`] afterwards. Flink and Spark commit without members.
const ESTABLISHED_MS: i64 = 10 * 60_000;
/// Longer than the lag alert takes to fire.
const IN_USE_MS: i64 = 60 * 60_000;

/// Returns the monitored groups, and the others.
pub(super) fn split(groups: Vec<ListedGroup>, now: TimestampMs) -> (Vec<ListedGroup>, Vec<ListedGroup>) {
    let (mut monitored, mut idle): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| is_in_use(group, now));
    // One that has had members beats a flood of mere commits.
    let had_members = |group: &ListedGroup| i64::from(!group.protocol_type.is_empty());
    idle.sort_by_key(|group| Reverse(group.activity.last.0.saturating_add(had_members(group) * IN_USE_MS)));
    monitored.extend(idle.drain(..idle.len().min(IDLE_GROUPS_MAX)));
    (monitored, idle)
}

fn is_in_use(ListedGroup { members, activity, .. }: &ListedGroup, now: TimestampMs) -> bool {
    let is_established = activity.last.0.saturating_sub(activity.first.0) >= ESTABLISHED_MS;
    *members > 0 || (is_established && now.0.saturating_sub(activity.last.0) < IN_USE_MS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::{Activity, GroupKind};

    /// A group that was active between these minutes.
    fn group(id: &str, protocol_type: &str, members: usize, (first, last): (i64, i64)) -> ListedGroup {
        let activity = Activity { first: TimestampMs(first * 60_000), last: TimestampMs(last * 60_000) };
        let protocol_type = protocol_type.into();
        ListedGroup { id: id.into(), kind: GroupKind::Classic, protocol_type, state: "", members, activity }
    }

    #[test]
    fn a_flood_of_groups_displaces_only_those_that_nobody_uses() {
        for flood_type in ["", "consumer"] {
            let mut groups = vec![
                group("quiet", "consumer", 1, (0, 0)),
                group("flink", "", 0, (0, 999)),
                group("died", "consumer", 0, (0, 950)),
                group("died-young", "consumer", 0, (990, 991)),
                group("gone", "consumer", 0, (0, 900)),
            ];
            groups.extend((0..1000).map(|at| group(&at.to_string(), flood_type, 0, (1000, 1000))));
            let (monitored, left_out) = split(groups, TimestampMs(1000 * 60_000));
            let has = |id: &str| monitored.iter().any(|group| group.id.as_str() == id);
            assert!(has("quiet") && has("flink") && has("died") && !has("gone"));
            assert_eq!(has("died-young"), flood_type.is_empty());
            assert_eq!((monitored.len(), left_out.len()), (3 + IDLE_GROUPS_MAX, 1002 - IDLE_GROUPS_MAX));
        }
    }
}
