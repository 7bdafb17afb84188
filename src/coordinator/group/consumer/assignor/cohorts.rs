//! Groups members by equal subscriptions, so the topics of a subscription are processed once and not for each member.
//!
//! Topics, cohorts and members are represented by their indexes.

use super::Subscriber;
use crate::types::{MemberId, TopicId};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

/// The members and topics of a group.
pub(super) struct Cohorts {
    /// The existing topics with at least one subscriber.
    pub topics: Vec<Topic>,
    pub cohorts: Vec<Cohort>,
    /// The cohort of each member.
    pub member_cohorts: Vec<usize>,
    pub topic_numbers: HashMap<TopicId, usize>,
}

pub(super) struct Topic {
    pub id: TopicId,
    pub partitions: i32,
    /// The number of members that subscribe to the topic.
    pub subscribers: usize,
}

/// Members that subscribe to the same topics.
pub(super) struct Cohort {
    pub members: Vec<usize>,
    pub topics: Vec<usize>,
}

impl Cohorts {
    pub fn new(members: &BTreeMap<MemberId, Subscriber>, partition_counts: &HashMap<TopicId, i32>) -> Cohorts {
        let topics = Vec::new();
        let cohorts = Vec::new();
        let member_cohorts = Vec::with_capacity(members.len());
        let mut found = Cohorts { topics, cohorts, member_cohorts, topic_numbers: HashMap::new() };
        let mut numbers = HashMap::new();
        // Most members share their set of topics with others. Comparing addresses first avoids comparing the sets.
        let mut numbers_by_address = HashMap::new();
        for (member, Subscriber { topics, .. }) in members.values().enumerate() {
            let cohort = *numbers_by_address
                .entry(Arc::as_ptr(topics))
                .or_insert_with(|| *numbers.entry(&**topics).or_insert_with(|| found.add(topics, partition_counts)));
            found.cohorts[cohort].members.push(member);
            found.member_cohorts.push(cohort);
        }
        for Cohort { members, topics } in &found.cohorts {
            for &topic in topics {
                found.topics[topic].subscribers += members.len();
            }
        }
        found
    }

    fn add(&mut self, subscribed: &BTreeSet<TopicId>, partition_counts: &HashMap<TopicId, i32>) -> usize {
        let number = |id: &TopicId| {
            let partitions = *partition_counts.get(id)?;
            Some(*self.topic_numbers.entry(*id).or_insert_with(|| {
                self.topics.push(Topic { id: *id, partitions, subscribers: 0 });
                self.topics.len() - 1
            }))
        };
        let topics = subscribed.iter().filter_map(number).collect();
        self.cohorts.push(Cohort { members: Vec::new(), topics });
        self.cohorts.len() - 1
    }
}
