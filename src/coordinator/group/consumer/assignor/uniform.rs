//! The assignor `uniform`: all members get the same number of partitions, and as few as possible move.
//!
//! 1. Members keep the partitions of topics that they still subscribe to.
//! 2. Free partitions go to the subscriber with the fewest, topic by topic. Topics with the most partitions for each subscriber come first,
//!    because they leave the least choice.
//! 3. [`balance`](super::balance) moves partitions from members that have too many.
//!
//! Kafka has two algorithms, for equal and for different subscriptions. The second one may stop before the group is balanced. This
//! algorithm handles both cases.
//!
//! Source: `UniformAssignor`, `UniformHomogeneousAssignmentBuilder`, `UniformHeterogeneousAssignmentBuilder`.

use super::cohorts::Cohorts;
use super::{Partitions, Subscriber};
use crate::types::{MemberId, PartitionIndex, TopicId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};

/// A group while its partitions are distributed. The indexes of topics, cohorts and members are those of [`Cohorts`].
pub(super) struct Group {
    pub members: Vec<Member>,
    pub cohorts: Vec<Cohort>,
    pub topics: Vec<Topic>,
}

/// A member and its partitions.
pub(super) struct Member {
    pub cohort: usize,
    /// The number of partitions.
    pub load: usize,
    /// The partitions by topic. Those that the member had before come first, because the last one is given away first.
    pub held: BTreeMap<usize, Vec<PartitionIndex>>,
}

/// Members that subscribe to the same topics.
pub(super) struct Cohort {
    pub members: Vec<usize>,
    by_load: ByLoad,
}

pub(super) struct Topic {
    /// The cohorts that subscribe to the topic, by the smallest load of a member.
    by_load: ByLoad,
    /// For each partition, whether it has an owner.
    taken: Vec<bool>,
}

/// Indexes by load, the smallest load first. A load that has grown since is corrected when it reaches the top.
type ByLoad = BinaryHeap<Reverse<(usize, usize)>>;

/// See [`Assignor::assign`](super::Assignor::assign).
pub(super) fn assign(
    members: &BTreeMap<MemberId, Subscriber>,
    partition_counts: &HashMap<TopicId, i32>,
) -> BTreeMap<MemberId, Partitions> {
    let cohorts = Cohorts::new(members, partition_counts);
    let mut group = Group::new(&cohorts);
    for (number, member) in members.values().enumerate() {
        for (topic, owned) in member.owned.iter().filter(|(topic, _)| member.topics.contains(topic)) {
            if let Some(&topic) = cohorts.topic_numbers.get(topic) {
                group.keep(number, topic, owned);
            }
        }
    }
    let mut order: Vec<usize> = (0..cohorts.topics.len()).collect();
    order.sort_by_cached_key(|&topic| {
        let topic = &cohorts.topics[topic];
        let partitions_each = (i64::from(topic.partitions) << 32) / topic.subscribers as i64;
        (Reverse(partitions_each), topic.subscribers, topic.id)
    });
    for topic in order {
        group.distribute_rest(topic);
    }
    group.balance();
    let partitions = |member: Member| {
        let with_id = |(topic, held): (usize, Vec<_>)| (cohorts.topics[topic].id, BTreeSet::from_iter(held));
        member.held.into_iter().filter(|(_, held)| !held.is_empty()).map(with_id).collect()
    };
    members.keys().cloned().zip(group.members.into_iter().map(partitions)).collect()
}

impl Group {
    /// Creates a group in which no partition has an owner.
    fn new(found: &Cohorts) -> Group {
        let with_nothing = |numbers: &[usize]| numbers.iter().map(|&number| Reverse((0, number))).collect();
        let mut subscribers = vec![Vec::new(); found.topics.len()];
        for (number, cohort) in found.cohorts.iter().enumerate() {
            cohort.topics.iter().for_each(|&topic| subscribers[topic].push(number));
        }
        let topic = |(topic, subscribers): (&super::cohorts::Topic, Vec<usize>)| Topic {
            by_load: with_nothing(&subscribers),
            taken: vec![false; usize::try_from(topic.partitions).unwrap_or(0)],
        };
        let cohort = |cohort: &super::cohorts::Cohort| Cohort {
            by_load: with_nothing(&cohort.members),
            members: cohort.members.clone(),
        };
        Group {
            members: found
                .member_cohorts
                .iter()
                .map(|&cohort| Member { cohort, load: 0, held: BTreeMap::new() })
                .collect(),
            cohorts: found.cohorts.iter().map(cohort).collect(),
            topics: found.topics.iter().zip(subscribers).map(topic).collect(),
        }
    }

    /// Assigns a member the partitions that it owned, unless they no longer exist or have another owner.
    fn keep(&mut self, member: usize, topic: usize, owned: &BTreeSet<PartitionIndex>) {
        for &partition in owned {
            let at = usize::try_from(partition.0).ok();
            let taken = at.and_then(|at| self.topics[topic].taken.get_mut(at));
            if taken.is_some_and(|taken| !std::mem::replace(taken, true)) {
                self.give(member, topic, partition);
            }
        }
    }

    /// Assigns the free partitions of a topic to the subscribers with the fewest partitions.
    fn distribute_rest(&mut self, topic: usize) {
        let taken = std::mem::take(&mut self.topics[topic].taken);
        for (partition, _) in (0..).map(PartitionIndex).zip(taken).filter(|(_, taken)| !taken) {
            let (_, member) = self.lightest(topic);
            self.give(member, topic, partition);
        }
    }

    /// Assigns a partition to a member.
    pub fn give(&mut self, member: usize, topic: usize, partition: PartitionIndex) {
        self.members[member].load += 1;
        self.members[member].held.entry(topic).or_default().push(partition);
    }

    /// The smallest load of a subscriber of a topic, and the subscriber.
    ///
    /// Between calls, loads may grow, or fall to a value that is not the smallest.
    pub fn lightest(&mut self, topic: usize) -> (usize, usize) {
        let Group { members, cohorts, topics } = self;
        let in_cohort = |cohort: usize| top(&mut cohorts[cohort].by_load, |member| (members[member].load, member));
        top(&mut topics[topic].by_load, in_cohort)
    }

    /// The cohorts that subscribe to a topic.
    pub fn subscribers(&self, topic: usize) -> impl Iterator<Item = usize> {
        self.topics[topic].by_load.iter().map(|&Reverse((_, cohort))| cohort)
    }
}

/// Corrects the loads at the top until the smallest one is there. `now` returns the current load of an index and the member that has it.
fn top(by_load: &mut ByLoad, mut now: impl FnMut(usize) -> (usize, usize)) -> (usize, usize) {
    loop {
        let mut top = by_load.peek_mut().expect("every topic has a subscriber");
        let Reverse((known, number)) = *top;
        let found = now(number);
        if found.0 <= known {
            return found;
        }
        *top = Reverse((found.0, number));
    }
}
