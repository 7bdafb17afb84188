//! A group of the consumer protocol (KIP-848): the coordinator assigns partitions, and each member adopts its assignment at its own pace.
//!
//! When members, their subscriptions or the partitions of their topics change, the group epoch increases and the coordinator computes a
//! target assignment for it. With each heartbeat a member takes the next [step](assignment) towards its target. When it reaches the
//! target, it gets the target's epoch.
//!
//! Invariants, beside those of a [`ModernGroup`]:
//! * A partition has one reader: a member gets it only when no other member owns or is revoking it.
//! * A repeated request gets the same reply as the first one, whose response may have been lost.
//!
//! Called by [`Groups`](super::shard::Groups), one operation at a time.
//!
//! Source: KIP-848; `ConsumerGroup`, and `GroupMetadataManager.consumerGroupHeartbeat`.

mod assignment;
mod assignor;
mod classic;
mod commit;
mod completion;
mod convert;
mod delivery;
mod describe;
mod draft;
mod heartbeat;
mod leave;
mod member;
mod message;
pub mod record;
#[cfg(test)]
mod tests;

pub use describe::{DescribedConsumer, DescribedConsumerGroup};
pub use message::HeartbeatRequest;

pub use commit::Committer;
pub use completion::{ConsumerGroupCompletion, ConsumerGroupResult, SessionRenewal};
pub use convert::upgrade;
pub use message::ConsumerGroupContext;

use super::modern::{ModernGroup, Variant};
use crate::metadata::{Acls, ClusterImage, TopicNames};
use crate::types::{MemberEpoch, MemberId, Offset, PartitionIndex, TopicId};
use assignment::CurrentAssignment;
use completion::Resolved;
use delivery::{DeliveryEvent, Receipt};
use member::ConsumerMember;
use record::{ConsumerGroupRecord, ResolvedExpression, SubscribedTopics, Subscription};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use tokio::time::Instant;

pub type ConsumerGroup = ModernGroup<Consumer>;

/// The state that only consumer groups have.
#[derive(Debug, Default)]
pub struct Consumer {
    /// The ids of static members by instance id.
    static_members: HashMap<Arc<str>, MemberId>,
    /// The member that owns or is revoking a partition.
    readers: HashMap<(TopicId, PartitionIndex), MemberId>,
    /// The distinct subscriptions, and how many members have each.
    subscribed: BTreeMap<SubscribedTopics, usize>,
    /// For each topic, the number of subscriptions in `subscribed` that name it.
    topics: HashMap<Arc<str>, usize>,
    expressions: BTreeMap<Arc<str>, ResolvedExpression>,
    /// For each topic, the number of `expressions` that match it.
    matched: HashMap<Arc<str>, usize>,
    /// Whether the log has the record in which Kafka 4.0 stored the group's topics.
    has_topics_record: bool,
    /// The metadata offset at which `topics_hash` was last checked.
    seen_metadata: Option<Offset>,
    /// The topic names and the ACLs with which all `expressions` were resolved.
    resolved_with: Option<(Weak<TopicNames>, Weak<Acls>)>,
}

impl Variant for Consumer {
    const NAME: &'static str = "consumer";
    const FIRST_EPOCH: MemberEpoch = MemberEpoch::FIRST;
    type Member = ConsumerMember;
}

impl ConsumerGroup {
    pub fn apply(&mut self, record: ConsumerGroupRecord, now: Instant) {
        match record {
            ConsumerGroupRecord::Group(metadata) => self.apply_metadata(metadata),
            ConsumerGroupRecord::Topics(exists) => self.variant.has_topics_record = exists,
            ConsumerGroupRecord::TargetEpoch(target) => self.apply_target(target),
            ConsumerGroupRecord::Expression(expression, resolved) => self.variant.put_expression(expression, resolved),
            ConsumerGroupRecord::Member(id, Some(subscription)) => self.put_subscription(id, subscription, now),
            ConsumerGroupRecord::Member(id, None) => self.remove(&id),
            ConsumerGroupRecord::Target(id, Some(target)) => self.member_or_insert(id, now).target = Some(target),
            ConsumerGroupRecord::Current(id, Some(current)) => self.put_current(id, current, now),
            ConsumerGroupRecord::Target(id, None) => {
                if let Some(member) = self.members.get_mut(&id) {
                    member.target = None;
                }
            }
            ConsumerGroupRecord::Current(id, None) => {
                if self.members.contains_key(&id) {
                    self.put_current(id, CurrentAssignment::default(), now);
                }
            }
        }
    }

    /// Restarts the rebalance timeout of each member that is revoking partitions.
    pub(crate) fn restart_revocations(&mut self, now: Instant) {
        for member in self.members.values_mut().filter(|member| member.revokes_by.is_some()) {
            member.revokes_by = member.subscription.as_ref().map(|subscription| now + subscription.rebalance_timeout);
        }
    }

    fn put_subscription(&mut self, id: MemberId, subscription: Arc<Subscription>, now: Instant) {
        if let Some(instance) = &subscription.instance {
            self.variant.static_members.insert(instance.clone(), id.clone());
        }
        self.variant.add_subscriber(&subscription.subscribed);
        if let Some(before) = self.member_or_insert(id, now).subscription.replace(subscription) {
            self.variant.remove_subscriber(&before.subscribed);
        }
    }

    fn put_current(&mut self, id: MemberId, current: CurrentAssignment, now: Instant) {
        let member = self.member_or_insert(id.clone(), now);
        let before = std::mem::replace(&mut member.current, current);
        let is_revoking = !member.current.revoking.is_empty();
        let timeout = member.subscription.as_ref().map(|subscription| subscription.rebalance_timeout);
        member.revokes_by = timeout.filter(|_| is_revoking).map(|timeout| now + timeout);
        let revokes_by = member.revokes_by;
        let held: Vec<_> = member.current.held().collect();
        self.release(&id, &before);
        self.variant.readers.extend(held.into_iter().map(|partition| (partition, id.clone())));
        if let Some(at) = revokes_by {
            self.schedule(at);
        }
    }

    fn release(&mut self, id: &MemberId, current: &CurrentAssignment) {
        for partition in current.held() {
            if self.variant.readers.get(&partition) == Some(id) {
                self.variant.readers.remove(&partition);
            }
        }
    }

    fn remove(&mut self, id: &MemberId) {
        let Some(member) = self.members.remove(id) else { return };
        self.release(id, &member.current);
        let Some(subscription) = member.subscription else { return };
        if let Some(instance) = &subscription.instance
            && self.variant.static_members.get(instance) == Some(id)
        {
            self.variant.static_members.remove(instance);
        }
        self.variant.remove_subscriber(&subscription.subscribed);
    }

    /// Whether members subscribe to a topic, by name or by a regular expression.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.variant.topics.contains_key(topic) || self.variant.matched.contains_key(topic)
    }

    /// The topics that members subscribe to. One may be repeated.
    pub(super) fn topics_of_members(&self) -> impl Iterator<Item = &str> {
        self.variant.topics.keys().chain(self.variant.matched.keys()).map(|topic| &**topic)
    }

    /// Tombstones for all records of a group without members.
    pub(super) fn tombstones(&self) -> Vec<ConsumerGroupRecord> {
        let mut records: Vec<ConsumerGroupRecord> = self
            .variant
            .expressions
            .keys()
            .map(|expression| ConsumerGroupRecord::Expression(expression.clone(), None))
            .collect();
        records.push(ConsumerGroupRecord::TargetEpoch(None));
        if self.variant.has_topics_record {
            records.push(ConsumerGroupRecord::Topics(false));
        }
        records.push(ConsumerGroupRecord::Group(None));
        records
    }

    /// Completes a member's request after its records have been applied.
    pub fn complete(&mut self, renewal: SessionRenewal, cx: &ConsumerGroupContext<'_>) {
        match renewal {
            SessionRenewal::Heartbeat { member, delivery, waits, resolved } => {
                if let Some(member) = self.members.get_mut(&member) {
                    member.delivery = delivery;
                    member.waits = waits;
                }
                self.renew_session(&member, cx);
                self.follow_metadata(resolved, cx.image);
            }
            SessionRenewal::TemporaryLeave { member } => {
                if let Some(member) = self.members.get_mut(&member) {
                    member.delivery = member.delivery.after(DeliveryEvent::Changed(Receipt::Partitions));
                }
                self.renew_session(&member, cx);
            }
        }
    }

    fn renew_session(&mut self, id: &MemberId, cx: &ConsumerGroupContext<'_>) {
        if let Some(member) = self.members.get_mut(id) {
            let expires_at = cx.now.instant + member.session_timeout(&cx.times);
            if member.current.revoking.is_empty() {
                member.revokes_by = None;
            }
            member.expires_at = Some(expires_at);
            let is_classic = member.classic().is_some();
            self.schedule(expires_at);
            if is_classic && self.members.values().all(|member| member.classic().is_some()) {
                // The last member with the consumer protocol was a static one, and has returned with the classic protocol.
                self.schedule(cx.now.instant);
            }
        }
    }

    /// Records that an operation has compared the group's topics with the metadata. Later ones skip that until the metadata changes.
    fn follow_metadata(&mut self, resolved: Resolved, image: &ClusterImage) {
        self.variant.seen_metadata = self.variant.seen_metadata.max(Some(image.position.offset));
        match resolved {
            Resolved::All => {
                self.variant.resolved_with = Some((Arc::downgrade(image.names()), Arc::downgrade(&image.acls)));
            }
            // Another request has resolved the others meanwhile, with other metadata.
            Resolved::Some if !self.was_resolved_with(image) => self.variant.resolved_with = None,
            Resolved::Some | Resolved::None => {}
        }
    }

    fn was_resolved_with(&self, image: &ClusterImage) -> bool {
        self.variant.resolved_with.as_ref().is_some_and(|(names, acls)| {
            names.as_ptr() == Arc::as_ptr(image.names()) && acls.as_ptr() == Arc::as_ptr(&image.acls)
        })
    }

    /// The regular expressions to resolve before a heartbeat. `new` is the one in that heartbeat.
    pub(super) fn unresolved(&self, new: Option<&Arc<str>>, image: &ClusterImage) -> Vec<Arc<str>> {
        let new = new.filter(|new| !new.is_empty());
        let is_up_to_date = self.was_resolved_with(image);
        let known = self.variant.expressions.keys().filter(|known| !is_up_to_date && Some(*known) != new);
        let new = new.filter(|new| !is_up_to_date || !self.variant.expressions.contains_key(*new));
        known.chain(new).cloned().collect()
    }
}

impl Consumer {
    fn add_subscriber(&mut self, subscribed: &SubscribedTopics) {
        if let Some(count) = self.subscribed.get_mut(subscribed) {
            *count += 1;
            return;
        }
        self.subscribed.insert(subscribed.clone(), 1);
        count_in(&mut self.topics, &subscribed.topics);
    }

    fn remove_subscriber(&mut self, subscribed: &SubscribedTopics) {
        let Some(count) = self.subscribed.get_mut(subscribed) else { return };
        *count -= 1;
        if *count > 0 {
            return;
        }
        self.subscribed.remove(subscribed);
        count_out(&mut self.topics, &subscribed.topics);
    }

    fn put_expression(&mut self, expression: Arc<str>, resolved: Option<ResolvedExpression>) {
        if let Some(before) = self.expressions.remove(&expression) {
            count_out(&mut self.matched, &before.topics);
        }
        if let Some(resolved) = resolved {
            count_in(&mut self.matched, &resolved.topics);
            self.expressions.insert(expression, resolved);
        }
    }
}

fn count_in(counts: &mut HashMap<Arc<str>, usize>, topics: &BTreeSet<Arc<str>>) {
    topics.iter().for_each(|topic| *counts.entry(topic.clone()).or_default() += 1);
}

fn count_out(counts: &mut HashMap<Arc<str>, usize>, topics: &BTreeSet<Arc<str>>) {
    for topic in topics {
        if let Some(count) = counts.get_mut(topic) {
            *count -= 1;
            if *count == 0 {
                counts.remove(topic);
            }
        }
    }
}
