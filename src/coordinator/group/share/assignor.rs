//! Distributes the partitions of a share group (Kafka's assignor `simple`).
//!
//! Topics with the same subscribers are distributed together. With M members and P partitions, each partition goes to ⌈M/P⌉ members.
//!
//! Invariants: every partition has a member, every subscriber has a partition, and members keep their partitions as far as their share
//! allows.

use crate::group::modern::Partitions;
use crate::types::{PartitionIndex, TopicId};
use std::collections::{BTreeMap, BTreeSet, HashMap};

type TopicAndIndex = (TopicId, PartitionIndex);

/// Computes the partitions of each member. `before` has their previous ones, and `subscribers` the positions in it of those that
/// subscribe to a topic.
pub(super) fn assign(
    partitions: &Partitions,
    before: &[&Partitions],
    subscribers: impl Fn(TopicId) -> Vec<usize>,
) -> Vec<Partitions> {
    let mut cohorts: BTreeMap<Vec<usize>, Vec<TopicAndIndex>> = BTreeMap::new();
    for (topic, indexes) in partitions.iter().filter(|(_, indexes)| !indexes.is_empty()) {
        cohorts.entry(subscribers(*topic)).or_default().extend(indexes.iter().map(|index| (*topic, *index)));
    }
    let mut assigned = vec![Partitions::new(); before.len()];
    for (members, partitions) in cohorts.iter().filter(|(members, _)| !members.is_empty()) {
        for ((topic, index), holders) in partitions.iter().zip(distribute(members, partitions, before)) {
            for member in holders {
                assigned[member].entry(*topic).or_default().insert(*index);
            }
        }
    }
    assigned
}

/// Returns the members of each partition.
fn distribute(members: &[usize], partitions: &[TopicAndIndex], before: &[&Partitions]) -> Vec<Vec<usize>> {
    let sharing = members.len().div_ceil(partitions.len());
    let places = sharing * partitions.len();
    let share = places / members.len();
    let mut larger_shares = places % members.len();
    let position: HashMap<TopicAndIndex, usize> = partitions.iter().copied().zip(0..).collect();
    let mut holders = vec![Vec::new(); partitions.len()];
    let mut by_load = BTreeSet::new();
    for &member in members {
        let owned = before[member].iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index)));
        let mut load = 0;
        let load_max = share + usize::from(larger_shares > 0);
        for &at in owned.filter_map(|partition| position.get(&partition)) {
            if load < load_max && holders[at].len() < sharing {
                holders[at].push(member);
                load += 1;
            }
        }
        larger_shares -= usize::from(load > share);
        by_load.insert((load, member));
    }
    for holders in &mut holders {
        let chosen = by_load.iter().filter(|(_, member)| !holders.contains(member)).take(sharing - holders.len());
        for (load, member) in chosen.copied().collect::<Vec<_>>() {
            by_load.remove(&(load, member));
            by_load.insert((load + 1, member));
            holders.push(member);
        }
    }
    holders
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn count(partitions: &Partitions) -> usize {
        partitions.values().map(BTreeSet::len).sum()
    }

    proptest! {
        #[test]
        fn members_that_come_and_go_share_all_partitions_evenly(total in 1..40i32, sizes in prop::collection::vec(1..30usize, 1..6)) {
            let partitions = Partitions::from([(TopicId::random(), (0..total).map(PartitionIndex).collect())]);
            let mut assigned = Vec::new();
            for members in sizes {
                assigned.resize(members, Partitions::new());
                let again = |before: &[Partitions]| assign(&partitions, &before.iter().collect::<Vec<_>>(), |_| (0..members).collect());
                assigned = again(&assigned);
                for index in (0..total).map(PartitionIndex) {
                    let holders = assigned.iter().filter(|owned| owned.values().any(|indexes| indexes.contains(&index)));
                    prop_assert_eq!(holders.count(), members.div_ceil(total as usize));
                }
                let least = assigned.iter().map(count).min().unwrap();
                let most = assigned.iter().map(count).max().unwrap();
                prop_assert!(least >= 1 && most <= least + 1, "{least} to {most}");
                prop_assert_eq!(&again(&assigned), &assigned, "nothing moves without a reason");
            }
        }
    }
}
