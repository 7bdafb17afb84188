//! The assignor `range`: every subscriber of a topic gets consecutive partitions.
//!
//! * If the partitions do not divide evenly, the first subscribers get one more. If there are too few, only the first subscribers get one.
//! * Static members come first, ordered by instance id. A restart changes their member ids, but moves no partition.
//! * Members with equal subscriptions get the same partition numbers of topics with equally many partitions, so they can join them.
//!
//! Source: `RangeAssignor`, which returns the same assignments.

use super::cohorts::{Cohorts, Topic};
use super::{Partitions, Subscriber};
use crate::types::{MemberId, PartitionIndex, TopicId};
use std::collections::{BTreeMap, HashMap};

/// See [`Assignor::assign`](super::Assignor::assign).
pub(super) fn assign(
    members: &BTreeMap<MemberId, Subscriber>,
    partition_counts: &HashMap<TopicId, i32>,
) -> BTreeMap<MemberId, Partitions> {
    let Cohorts { topics, mut cohorts, member_cohorts, .. } = Cohorts::new(members, partition_counts);
    let mut rests: Vec<Rest> = topics.iter().map(Rest::all).collect();
    let mut in_order: Vec<_> = members.iter().zip(member_cohorts).collect();
    in_order.sort_by_key(|((id, member), _)| (member.instance.is_none(), &member.instance, *id));
    let mut assignment = BTreeMap::new();
    for ((id, _), cohort) in in_order {
        let mut owned = Partitions::new();
        // Topics without free partitions are dropped, so later members of the cohort skip them.
        cohorts[cohort].topics.retain(|&topic| {
            let part = rests[topic].take();
            if !part.is_empty() {
                owned.insert(topics[topic].id, part.map(PartitionIndex).collect());
            }
            rests[topic].partitions > 0
        });
        assignment.insert(id.clone(), owned);
    }
    assignment
}

/// The free partitions of a topic, and the subscribers that have not got theirs yet.
struct Rest {
    next: i32,
    partitions: i32,
    subscribers: i32,
}

impl Rest {
    fn all(topic: &Topic) -> Rest {
        let subscribers = i32::try_from(topic.subscribers).unwrap_or(i32::MAX);
        Rest { next: 0, partitions: topic.partitions, subscribers }
    }

    /// Takes the partitions of the next subscriber.
    fn take(&mut self) -> std::ops::Range<i32> {
        let is_uneven = self.partitions % self.subscribers != 0;
        let part = self.partitions / self.subscribers + i32::from(is_uneven);
        let start = self.next;
        self.next += part;
        self.partitions -= part;
        self.subscribers -= 1;
        start..self.next
    }
}
