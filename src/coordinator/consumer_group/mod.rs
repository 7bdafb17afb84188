//! A group of the consumer protocol (KIP-848): the coordinator assigns partitions, and each member adopts its assignment at its own pace.
//!
//! When members, their subscriptions or the partitions of their topics change, the group epoch increases and the coordinator computes a
//! target assignment for it. With each heartbeat a member takes the next [step](assignment) towards its target. When it reaches the
//! target, it is in the epoch of the target, too.
//!
//! Invariants:
//! * There is no I/O and no clock. An operation gets the time and the metadata in a [`ConsumerGroupContext`], and returns records.
//! * Stored state changes only in [`ConsumerGroup::apply`]. Sessions and acknowledgements are not stored.
//! * A partition has one reader: a member gets it only when no other member owns or is revoking it.
//! * A repeated request gets the same reply as the first one, whose response may have been lost.
//! * [`ConsumerGroup::due`] is never later than the first deadline.
//!
//! Called by [`Groups`](super::group_shard::Groups), one operation at a time.
//!
//! Source: KIP-848; `ConsumerGroup`, and `GroupMetadataManager.consumerGroupHeartbeat`.

mod assignment;
pub(super) mod assignor;
mod classic;
mod commit;
mod convert;
mod describe;
mod draft;
mod heartbeat;
mod leave;
mod member;
mod message;
pub(super) mod record;
#[cfg(test)]
mod tests;

pub use describe::{DescribedConsumer, DescribedConsumerGroup};
pub use message::{HeartbeatAction, HeartbeatReply, HeartbeatRequest};

pub(super) use commit::Admitted;
pub(super) use convert::upgrade;
pub(super) use draft::hash_of;
pub(super) use member::AssignmentAck;
pub(super) use message::ConsumerGroupContext;

use crate::metadata::ClusterImage;
use crate::types::{GroupId, MemberEpoch, MemberId, Offset, PartitionIndex, TimestampMs, TopicId, TopicName};
use assignment::CurrentAssignment;
use member::Member;
use record::{ConsumerGroupRecord, GroupMetadata, ResolvedExpression, SubscribedTopics, Subscription, TargetMetadata};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::time::Instant;

#[derive(Debug)]
pub(super) struct ConsumerGroup {
    id: GroupId,
    epoch: MemberEpoch,
    /// A hash of the existing topics that members subscribe to.
    topics_hash: i64,
    target: TargetMetadata,
    members: BTreeMap<MemberId, Member>,
    /// The ids of static members by instance id.
    static_members: HashMap<Arc<str>, MemberId>,
    /// The member that owns or is revoking a partition.
    readers: HashMap<(TopicId, PartitionIndex), MemberId>,
    /// The distinct subscriptions, and how many members have each.
    subscribed: BTreeMap<SubscribedTopics, usize>,
    /// In how many of `subscribed` a topic is named.
    topics: HashMap<Arc<str>, usize>,
    expressions: BTreeMap<Arc<str>, ResolvedExpression>,
    /// The log contains a record of Kafka 4.0 about the group's topics.
    has_topics_record: bool,
    /// The index of the metadata for which `topics_hash` is known to be right.
    seen_metadata: Option<Offset>,
    /// The topic names with which `expressions` were resolved.
    seen_names: Option<Arc<BTreeMap<TopicId, TopicName>>>,
    due: Option<Instant>,
}

const NO_METADATA: GroupMetadata = GroupMetadata { epoch: MemberEpoch::FIRST, topics_hash: 0 };
const NO_TARGET: TargetMetadata = TargetMetadata { epoch: MemberEpoch::FIRST, made_at: TimestampMs(0) };

impl ConsumerGroup {
    pub(super) fn new(id: GroupId) -> ConsumerGroup {
        ConsumerGroup {
            id,
            epoch: NO_METADATA.epoch,
            topics_hash: NO_METADATA.topics_hash,
            target: NO_TARGET,
            members: BTreeMap::new(),
            static_members: HashMap::new(),
            readers: HashMap::new(),
            subscribed: BTreeMap::new(),
            topics: HashMap::new(),
            expressions: BTreeMap::new(),
            has_topics_record: false,
            seen_metadata: None,
            seen_names: None,
            due: None,
        }
    }

    /// Applies a record. A new member makes the group due now, and [`expire`](ConsumerGroup::expire) begins its session.
    pub(super) fn apply(&mut self, record: ConsumerGroupRecord, now: Instant) {
        match record {
            ConsumerGroupRecord::Group(metadata) => {
                GroupMetadata { epoch: self.epoch, topics_hash: self.topics_hash } = metadata.unwrap_or(NO_METADATA);
            }
            ConsumerGroupRecord::Topics(exists) => self.has_topics_record = exists,
            ConsumerGroupRecord::TargetEpoch(target) => self.target = target.unwrap_or(NO_TARGET),
            ConsumerGroupRecord::Expression(expression, Some(resolved)) => {
                self.expressions.insert(expression, resolved);
            }
            ConsumerGroupRecord::Expression(expression, None) => {
                self.expressions.remove(&expression);
            }
            ConsumerGroupRecord::Member(id, Some(subscription)) => self.put_subscription(id, subscription, now),
            ConsumerGroupRecord::Member(id, None) => self.remove(&id),
            ConsumerGroupRecord::Target(id, Some(target)) => self.member(id, now).target = Some(target),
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

    /// The member with this id, which is created if it does not exist.
    fn member(&mut self, id: MemberId, now: Instant) -> &mut Member {
        if !self.members.contains_key(&id) {
            self.schedule(now);
        }
        self.members.entry(id).or_default()
    }

    fn put_subscription(&mut self, id: MemberId, subscription: Arc<Subscription>, now: Instant) {
        if let Some(instance) = &subscription.instance {
            self.static_members.insert(instance.clone(), id.clone());
        }
        self.add_subscriber(&subscription.subscribed);
        if let Some(before) = self.member(id, now).subscription.replace(subscription) {
            self.remove_subscriber(&before.subscribed);
        }
    }

    fn put_current(&mut self, id: MemberId, current: CurrentAssignment, now: Instant) {
        let member = self.member(id.clone(), now);
        let before = std::mem::replace(&mut member.current, current);
        let is_revoking = !member.current.revoking.is_empty();
        let timeout = member.subscription.as_ref().map(|subscription| subscription.rebalance_timeout);
        member.revokes_by = timeout.filter(|_| is_revoking).map(|timeout| now + timeout);
        let (revokes_by, held) = (member.revokes_by, member.current.held().collect::<Vec<_>>());
        self.release(&id, &before);
        self.readers.extend(held.into_iter().map(|partition| (partition, id.clone())));
        revokes_by.into_iter().for_each(|at| self.schedule(at));
    }

    fn release(&mut self, id: &MemberId, current: &CurrentAssignment) {
        for partition in current.held() {
            if self.readers.get(&partition) == Some(id) {
                self.readers.remove(&partition);
            }
        }
    }

    fn remove(&mut self, id: &MemberId) {
        let Some(member) = self.members.remove(id) else { return };
        self.release(id, &member.current);
        let Some(subscription) = member.subscription else { return };
        if let Some(instance) = &subscription.instance
            && self.static_members.get(instance) == Some(id)
        {
            self.static_members.remove(instance);
        }
        self.remove_subscriber(&subscription.subscribed);
    }

    fn add_subscriber(&mut self, subscribed: &SubscribedTopics) {
        if let Some(count) = self.subscribed.get_mut(subscribed) {
            *count += 1;
            return;
        }
        self.subscribed.insert(subscribed.clone(), 1);
        subscribed.topics.iter().for_each(|topic| *self.topics.entry(topic.clone()).or_default() += 1);
    }

    fn remove_subscriber(&mut self, subscribed: &SubscribedTopics) {
        let Some(count) = self.subscribed.get_mut(subscribed) else { return };
        *count -= 1;
        if *count > 0 {
            return;
        }
        self.subscribed.remove(subscribed);
        for topic in subscribed.topics.iter() {
            if let Some(count) = self.topics.get_mut(topic) {
                *count -= 1;
                if *count == 0 {
                    self.topics.remove(topic);
                }
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(super) fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Whether members subscribe to a topic, by name or by a regular expression.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        self.topics.contains_key(topic) || self.expressions.values().any(|resolved| resolved.topics.contains(topic))
    }

    /// Tombstones for all records of a group without members.
    pub(super) fn tombstones(&self) -> Vec<ConsumerGroupRecord> {
        let mut records: Vec<ConsumerGroupRecord> = self
            .expressions
            .keys()
            .map(|expression| ConsumerGroupRecord::Expression(expression.clone(), None))
            .collect();
        records.push(ConsumerGroupRecord::TargetEpoch(None));
        if self.has_topics_record {
            records.push(ConsumerGroupRecord::Topics(false));
        }
        records.push(ConsumerGroupRecord::Group(None));
        records
    }

    /// When [`expire`](ConsumerGroup::expire) must be called, at the latest.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    fn schedule(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    /// Renews the session of a member, after the records of its request have been applied.
    pub(super) fn renew_session(&mut self, id: &MemberId, ack: AssignmentAck, cx: &ConsumerGroupContext<'_>) {
        if let Some(member) = self.members.get_mut(id) {
            let expires_at = cx.now.instant + member.session_timeout(&cx.times);
            if member.current.revoking.is_empty() {
                member.revokes_by = None;
            }
            member.expires_at = Some(expires_at);
            member.ack = ack;
            let is_classic = member.classic().is_some();
            self.schedule(expires_at);
            if is_classic && self.members.values().all(|member| member.classic().is_some()) {
                // The last member with the consumer protocol was a static one, and has returned with the classic protocol.
                self.schedule(cx.now.instant);
            }
        }
    }

    /// Records that an operation has compared the group's topics with the metadata. Later ones skip that until the metadata changes.
    pub(super) fn follow_metadata(&mut self, cx: &ConsumerGroupContext<'_>) {
        self.seen_metadata = self.seen_metadata.max(Some(cx.image.position.offset));
        let is_resolved = |expression| cx.resolved.iter().any(|(resolved, _)| resolved == expression);
        if !self.expressions.is_empty() && self.expressions.keys().all(is_resolved) {
            self.seen_names = Some(cx.image.names().clone());
        }
    }

    /// The regular expressions that must be resolved before a heartbeat, including its own one.
    pub(super) fn unresolved(&self, new: Option<&Arc<str>>, image: &ClusterImage) -> Vec<Arc<str>> {
        let new = new.filter(|new| !new.is_empty());
        let is_up_to_date = self.seen_names.as_ref().is_some_and(|seen| Arc::ptr_eq(seen, image.names()));
        let known = self.expressions.keys().filter(|known| !is_up_to_date && Some(*known) != new);
        let new = new.filter(|new| !is_up_to_date || !self.expressions.contains_key(*new));
        known.chain(new).cloned().collect()
    }
}
