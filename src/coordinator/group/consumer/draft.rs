//! A group as it would be after a change: the topics that its members subscribe to, and the target assignment.
//!
//! Source: `TargetAssignmentBuilder`, `ModernGroup.computeSubscribedTopicNames`.

use super::assignor::{Assignor, Subscriber};
use super::message::ConsumerGroupContext;
use super::record::{ConsumerGroupRecord, ResolvedExpression, SubscribedTopics, Subscription};
use super::{Consumer, ConsumerGroup};
use crate::group::modern::{Partitions, TargetMetadata};
use crate::metadata::ClusterImage;
use crate::types::{MemberEpoch, MemberId, TopicId};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// A member that is new or has changed.
#[derive(Clone, Copy)]
pub(super) struct Changed<'a> {
    pub(super) id: &'a MemberId,
    pub(super) subscription: &'a Arc<Subscription>,
    /// The previous target assignment of the member.
    pub(super) target: Option<&'a Arc<Partitions>>,
}

/// A group and its changes.
pub(super) struct Draft<'a> {
    pub(super) group: &'a ConsumerGroup,
    pub(super) changed: Option<Changed<'a>>,
    /// Members that are removed.
    pub(super) removed: &'a [MemberId],
    /// Regular expressions that have just been resolved.
    pub(super) resolved: &'a [(Arc<str>, ResolvedExpression)],
}

impl<'a> Draft<'a> {
    fn is_unchanged(&self, id: &MemberId) -> bool {
        self.changed.is_none_or(|changed| changed.id != id) && !self.removed.contains(id)
    }

    /// The subscriptions that only the changed and removed members have had.
    fn dropped(&self) -> BTreeSet<&'a SubscribedTopics> {
        let mut removed: BTreeMap<&SubscribedTopics, usize> = BTreeMap::new();
        let changed = self.changed.map(|changed| changed.id);
        for id in self.removed.iter().chain(changed) {
            let subscription = self.group.members.get(id).and_then(|member| member.subscription.as_ref());
            if let Some(subscription) = subscription {
                *removed.entry(&subscription.subscribed).or_default() += 1;
            }
        }
        removed.retain(|subscribed, removed| self.group.variant.subscribed.get(subscribed) <= Some(removed));
        removed.into_keys().collect()
    }

    /// The distinct subscriptions of all members.
    fn subscribed(&self) -> Vec<&'a SubscribedTopics> {
        let dropped = self.dropped();
        let left = self.group.variant.subscribed.keys().filter(|subscribed| !dropped.contains(subscribed));
        left.chain(self.changed.map(|changed| &changed.subscription.subscribed)).collect()
    }

    /// The regular expressions of all members.
    fn expressions(&self) -> HashSet<&'a Arc<str>> {
        self.subscribed().into_iter().filter_map(|subscribed| subscribed.expression.as_ref()).collect()
    }

    /// The names of the topics that match a regular expression.
    fn matching_topics(&self, expression: &Arc<str>) -> Option<&'a BTreeSet<Arc<str>>> {
        let new = self.resolved.iter().find(|(known, _)| known == expression);
        let resolved = new.map(|(_, resolved)| resolved).or_else(|| self.group.variant.expressions.get(expression));
        resolved.map(|resolved| &resolved.topics)
    }

    /// The existing topics of a subscription, with their numbers of partitions.
    pub(super) fn subscribed_topics(
        &self,
        subscribed: &'a SubscribedTopics,
        image: &ClusterImage,
    ) -> BTreeMap<TopicId, i32> {
        let matched = subscribed.expression.as_ref().and_then(|expression| self.matching_topics(expression));
        let names = subscribed.topics.iter().chain(matched.into_iter().flatten());
        let found = names.filter_map(|name| image.topic(name));
        found.map(|topic| (topic.id, topic.partition_count())).collect()
    }

    /// The existing topics of all subscriptions, with their numbers of partitions.
    ///
    /// It starts from the group's counts, so that a topic costs the same however many subscriptions have it.
    pub(super) fn topics(&self, image: &ClusterImage) -> BTreeMap<TopicId, i32> {
        let Consumer { topics, expressions, matched, .. } = &self.group.variant;
        let named = remaining(topics, self.dropped().into_iter().map(|subscribed| &*subscribed.topics));
        let newly_named = self.changed.into_iter().flat_map(|changed| changed.subscription.subscribed.topics.iter());
        let used = self.expressions();
        let resolved = HashSet::<_>::from_iter(self.resolved.iter().map(|(expression, _)| expression));
        let outdated = expressions.iter().filter(|(known, _)| !used.contains(known) || resolved.contains(known));
        let matched = remaining(matched, outdated.map(|(_, resolved)| &resolved.topics));
        let newly_matched = self.resolved.iter().filter(|(expression, _)| used.contains(expression));
        let names = named.chain(newly_named).chain(matched).chain(newly_matched.flat_map(|(_, new)| &new.topics));
        let found = names.filter_map(|name| image.topic(name));
        let found = BTreeMap::from_iter(found.map(|topic| (topic.id, topic.partition_count())));
        #[cfg(test)]
        assert_eq!(
            found,
            BTreeMap::from_iter(self.subscribed().into_iter().flat_map(|one| self.subscribed_topics(one, image)))
        );
        found
    }

    /// Tombstones for the regular expressions that members no longer use.
    pub(super) fn unused_expressions(&self) -> Vec<ConsumerGroupRecord> {
        let expressions = &self.group.variant.expressions;
        if expressions.is_empty() {
            return Vec::new();
        }
        let used = self.expressions();
        let unused = expressions.keys().filter(|expression| !used.contains(expression));
        unused.map(|expression| ConsumerGroupRecord::Expression(expression.clone(), None)).collect()
    }

    /// The assignor that most members prefer. In a tie, the order of the setting decides.
    pub(super) fn assignor(&self, assignors: &[String]) -> Assignor {
        let subscriptions = self.members().map(|member| member.subscription);
        let mut votes = vec![0; assignors.len()];
        for assignor in subscriptions.filter_map(|subscription| subscription.assignor.as_deref()) {
            if let Some(at) = assignors.iter().position(|name| name == assignor) {
                votes[at] += 1;
            }
        }
        let most = votes.iter().max();
        let best = votes.iter().position(|count| Some(count) == most);
        best.and_then(|at| Assignor::named(&assignors[at])).unwrap_or(Assignor::Uniform)
    }

    /// Whether the change makes another assignor the preferred one.
    pub(super) fn changes_assignor(&self, cx: &ConsumerGroupContext<'_>) -> bool {
        let before = Draft { changed: None, removed: &[], ..*self };
        before.assignor(&cx.config.assignors) != self.assignor(&cx.config.assignors)
    }

    fn members(&self) -> impl Iterator<Item = Changed<'a>> {
        let unchanged = self.group.members.iter().filter(|(id, _)| self.is_unchanged(id));
        let unchanged = unchanged.filter_map(|(id, member)| {
            Some(Changed { id, subscription: member.subscription.as_ref()?, target: member.target.as_ref() })
        });
        unchanged.chain(self.changed)
    }

    /// Computes a target assignment. Returns the records for the changes, and the changed member's partitions.
    pub(super) fn assign(
        &self,
        epoch: MemberEpoch,
        topics: &BTreeMap<TopicId, i32>,
        cx: &ConsumerGroupContext<'_>,
    ) -> (Vec<ConsumerGroupRecord>, Arc<Partitions>) {
        // Members with equal subscriptions share one set, which the assignors exploit.
        let mut sets: BTreeMap<&SubscribedTopics, Arc<BTreeSet<TopicId>>> = BTreeMap::new();
        for subscribed in self.subscribed() {
            let topics = || Arc::new(self.subscribed_topics(subscribed, cx.image).into_keys().collect());
            sets.entry(subscribed).or_insert_with(topics);
        }
        let subscriber = |Changed { id, subscription, target }: Changed<'_>| {
            let owned = target.map(|target| Partitions::clone(target)).unwrap_or_default();
            let topics = sets.get(&subscription.subscribed).cloned().unwrap_or_default();
            (id.clone(), Subscriber { instance: subscription.instance.clone(), topics, owned })
        };
        let subscribers: BTreeMap<MemberId, Subscriber> = self.members().map(subscriber).collect();
        let counts: HashMap<TopicId, i32> = topics.iter().map(|(id, count)| (*id, *count)).collect();
        let mut assignment = self.assignor(&cx.config.assignors).assign(&subscribers, &counts);
        let mut records = Vec::new();
        let mut own = Arc::default();
        for Changed { id, target: before, .. } in self.members() {
            let target = Arc::new(assignment.remove(id).unwrap_or_default());
            if self.changed.is_some_and(|changed| changed.id == id) {
                own = target.clone();
            }
            if before.is_none_or(|before| *before != target) {
                records.push(ConsumerGroupRecord::Target(id.clone(), Some(target)));
            }
        }
        records.push(ConsumerGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: cx.now.time })));
        (records, own)
    }
}

/// The counted topics that are left without these sets.
fn remaining<'a>(
    counts: &'a HashMap<Arc<str>, usize>,
    removed: impl Iterator<Item = &'a BTreeSet<Arc<str>>>,
) -> impl Iterator<Item = &'a Arc<str>> {
    let mut removals = HashMap::<_, usize>::new();
    removed.flatten().for_each(|topic| *removals.entry(topic).or_default() += 1);
    counts
        .iter()
        .filter(move |(topic, count)| removals.get(topic).is_none_or(|removals| removals < count))
        .map(|(topic, _)| topic)
}
