//! Heartbeats: members join, change their subscriptions, and reconcile their assignments.
//!
//! If a response was lost, the member repeats its request with the previous epoch. Kafka may fence that member. Klamm accepts the request,
//! even if it does not list the member's partitions, and sends the assignment again.
//!
//! Source: `GroupMetadataManager.consumerGroupHeartbeat`.

use super::assignment::{CurrentAssignment, MemberState, Reconciliation};
use super::completion::{ConsumerGroupCompletion, ConsumerGroupResult, Resolved, SessionRenewal};
use super::delivery::{Delivery, DeliveryEvent, MemberReport};
use super::draft::{Changed, Draft};
use super::member::ConsumerMember;
use super::record::{
    ClassicMember, ConsumerGroupRecord, ResolvedExpression, SubscribedTopics, Subscription, member_tombstones,
};
use super::{ConsumerGroup, ConsumerGroupContext, HeartbeatRequest};
use crate::group::error::DetailedGroupError;
use crate::group::modern::{
    GroupMetadata, HeartbeatAction, HeartbeatReply, Partitions, WAITING_HEARTBEATS, check_instance, hash_topics,
    unreleased_instance_error,
};
use crate::runtime::result::CoordinatorResult;
use crate::types::{MemberEpoch, MemberId, TopicId};
use klamm_base::runtime::logging::{debug, info};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The member that sends a request.
pub(super) struct Requester<'a> {
    pub(super) id: MemberId,
    /// The previous id of a static member that has returned with a new one.
    pub(super) former: Option<&'a MemberId>,
    /// The state of the member; `None` if it is new.
    pub(super) known: Option<&'a ConsumerMember>,
}

impl ConsumerGroup {
    /// Decides what a heartbeat changes.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub fn heartbeat(
        &self,
        request: &HeartbeatRequest,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<ConsumerGroupResult<HeartbeatReply>, DetailedGroupError> {
        match request.action {
            HeartbeatAction::Join => {
                self.update_member(request, MemberEpoch::FIRST, self.find_joining(request, None, cx)?, None, cx)
            }
            HeartbeatAction::Stay(epoch) => {
                self.update_member(request, epoch, self.find_staying(request, epoch)?, None, cx)
            }
            HeartbeatAction::Leave => self.leave(request, cx),
            HeartbeatAction::LeaveForNow => self.leave_for_now(request),
        }
    }

    pub(super) fn find_joining(
        &self,
        request: &HeartbeatRequest,
        classic: Option<&ClassicMember>,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<Requester<'_>, DetailedGroupError> {
        let id = if request.member_id.is_some() {
            request.member_id.clone()
        } else {
            MemberId::from(Uuid::new_v4().to_string().as_str())
        };
        let known = request.instance.as_ref().and_then(|instance| self.variant.static_members.get(instance));
        let former = known.filter(|known| **known != id);
        if let Some((former, known)) = former.and_then(|former| self.members.get_key_value(former)) {
            let is_classic = classic.is_some() || known.classic().is_some();
            if known.current.epoch != MemberEpoch::AWAY && !is_classic {
                return Err(unreleased_instance_error(&id, request.instance.as_deref().unwrap_or_default(), former));
            }
            info!(group = %self.id, member = %id, previous_member = %former, "static member returned");
            return Ok(Requester { id, former: Some(former), known: Some(known) });
        }
        let known = self.admit_member(&id, cx.config.size_max)?;
        Ok(Requester { id, former: None, known })
    }

    fn find_staying(
        &self,
        request: &HeartbeatRequest,
        epoch: MemberEpoch,
    ) -> Result<Requester<'_>, DetailedGroupError> {
        let member = self.find(&request.member_id, request.instance.as_ref())?;
        let current = &member.current;
        // The response with the current epoch may have been lost.
        let is_previous = epoch == current.previous && request.owned.as_ref().is_none_or(|owned| current.holds(owned));
        if epoch > current.epoch || (epoch < current.epoch && !is_previous) {
            return Err(Self::fenced_epoch_error(epoch, current.epoch, ""));
        }
        Ok(Requester { id: request.member_id.clone(), former: None, known: Some(member) })
    }

    /// The member with this id and, if it is static, this instance id.
    pub(super) fn find(
        &self,
        id: &MemberId,
        instance: Option<&Arc<str>>,
    ) -> Result<&ConsumerMember, DetailedGroupError> {
        check_instance(&self.variant.static_members, id, instance)?;
        self.find_member(id)
    }

    /// Updates the member's subscription, then the target assignment if necessary, and then the member's current assignment. `epoch` is
    /// the one that the member has confirmed.
    pub(super) fn update_member(
        &self,
        request: &HeartbeatRequest,
        epoch: MemberEpoch,
        from: Requester<'_>,
        classic: Option<ClassicMember>,
        cx: &ConsumerGroupContext<'_>,
    ) -> Result<ConsumerGroupResult<HeartbeatReply>, DetailedGroupError> {
        let before = from.known.and_then(|known| known.subscription.as_ref());
        let subscription = self.subscription(request, before, classic);
        let is_new = from.known.is_none() || from.former.is_some();
        let has_new_topics = before
            .is_none_or(|before| !Arc::ptr_eq(before, &subscription) && before.subscribed != subscription.subscribed);
        let mut records = Vec::new();
        from.former.into_iter().for_each(|former| records.extend(member_tombstones(former)));
        if is_new || before != Some(&subscription) {
            records.push(ConsumerGroupRecord::Member(from.id.clone(), Some(subscription.clone())));
        }
        let target = from.known.and_then(|known| known.target.as_ref());
        if let (Some(_), Some(target)) = (from.former, target) {
            records.push(ConsumerGroupRecord::Target(from.id.clone(), Some(target.clone())));
        }
        let removed: Vec<MemberId> = from.former.into_iter().cloned().collect();
        let draft = Draft {
            group: self,
            changed: Some(Changed { id: &from.id, subscription: &subscription, target }),
            removed: &removed,
            resolved: cx.resolved,
        };
        let needs_assignment = has_new_topics
            || before.is_some_and(|before| before.assignor != subscription.assignor) && draft.changes_assignor(cx);
        let (target_epoch, target) = self.update_target(&draft, needs_assignment, cx, &mut records);

        let before = from.known.map(|known| &known.current);
        let joins = request.action == HeartbeatAction::Join;
        let owned = request.owned.as_ref();
        let report = MemberReport { epoch, owned };
        let would_miss_revocation = !joins && before.is_some_and(|before| before.looks_unchanged(epoch, owned));
        let current = match before {
            // A returning member keeps its partitions, but has not confirmed any epoch.
            Some(current) if from.former.is_some() => {
                let epoch = MemberEpoch::FIRST;
                Cow::Owned(CurrentAssignment { epoch, previous: epoch, ..current.clone() })
            }
            Some(current) if would_miss_revocation => Cow::Owned(current.without_revocation()),
            Some(current) => Cow::Borrowed(current),
            None => Cow::Owned(CurrentAssignment::default()),
        };
        let mut delivery = from.known.map_or_else(Delivery::default, |known| known.delivery);
        if from.former.is_some() || would_miss_revocation {
            delivery = delivery.after(DeliveryEvent::MayLackOne);
        } else if before.zip(owned).is_some_and(|(before, owned)| before.is_part_of(owned)) {
            delivery = delivery.after(DeliveryEvent::OwnsAll);
        }
        let mut waits = 0;
        let next = if current.is_reconciled(target_epoch) && !has_new_topics {
            current
        } else {
            let topics = draft.subscribed_topics(&subscription.subscribed, cx.image);
            let target = subscribed_part(&target, &topics);
            let (target, confirmed) = (&*target, epoch);
            let has_reported = delivery.owns_all();
            let to =
                Reconciliation { epoch: target_epoch, target, owned, confirmed, has_new_topics, joins, has_reported };
            let is_free = |topic, index| {
                let reader = self.variant.readers.get(&(topic, index));
                reader.is_none_or(|reader| *reader == from.id || Some(reader) == from.former)
            };
            let next = current.reconcile(&to, is_free);
            let begins_revocation = current.revoking.is_empty() && !next.revoking.is_empty();
            match from.known.filter(|_| begins_revocation && !joins) {
                Some(known) if !delivery.may_revoke(report, (&known.current, &next), known.waits) => {
                    waits = known.waits + 1;
                    current
                }
                _ => Cow::Owned(next),
            }
        };
        let has_changed = before.is_none_or(|before| *before != *next);
        let gets_partitions = if joins {
            owned.is_none_or(|owned| !next.is_part_of(owned))
        } else {
            has_changed && before.is_some_and(|before| next.has_more_than(before))
        };
        if gets_partitions {
            delivery = delivery.after(DeliveryEvent::MayLackOne);
        }
        let delivery = delivery.after_step(report, before, &next);
        let is_full_request = request.rebalance_timeout.is_some()
            && (request.topics.is_some() || request.expression.is_some())
            && request.owned.is_some();
        let is_waiting = match next.state {
            MemberState::Waiting => true,
            MemberState::Stable if next.epoch != target_epoch => true,
            MemberState::Stable | MemberState::Revoking | MemberState::Unknown => {
                target_epoch != self.epoch_after(&records)
            }
        };
        let interval = cx.times.heartbeat_interval;
        let sends_assignment = joins || is_full_request || delivery.awaited().is_some();
        let reply = HeartbeatReply {
            member_id: from.id.clone(),
            epoch: next.epoch,
            interval: if is_waiting { interval / WAITING_HEARTBEATS } else { interval },
            assignment: sends_assignment.then(|| next.partitions()),
        };
        if is_new || has_changed {
            debug!(group = %self.id, member = %from.id, member_epoch = %next.epoch, state = ?next.state, "updated member assignment");
            records.push(ConsumerGroupRecord::Current(from.id.clone(), Some(next.into_owned())));
        }
        let renewal = SessionRenewal::Heartbeat { member: from.id, delivery, waits, resolved: self.resolved(cx) };
        Ok(CoordinatorResult { records, reply, completion: ConsumerGroupCompletion::Renewal(renewal) })
    }

    fn resolved(&self, cx: &ConsumerGroupContext<'_>) -> Resolved {
        let known = cx.resolved.iter().filter(|(expression, _)| self.variant.expressions.contains_key(expression));
        if cx.resolved.is_empty() {
            Resolved::None
        } else if known.count() == self.variant.expressions.len() {
            Resolved::All
        } else {
            Resolved::Some
        }
    }

    /// The subscription after a request.
    fn subscription(
        &self,
        request: &HeartbeatRequest,
        before: Option<&Arc<Subscription>>,
        classic: Option<ClassicMember>,
    ) -> Arc<Subscription> {
        // Most heartbeats change nothing, so the subscriptions need not be compared.
        if let Some(before) = before.filter(|before| classic.is_none() && request.is_unchanged(before)) {
            return before.clone();
        }
        let topics = request.topics.as_ref().map(|topics| Arc::new(topics.clone()));
        let expression = match &request.expression {
            Some(expression) => Some(expression.clone()).filter(|expression| !expression.is_empty()),
            None => before.and_then(|before| before.subscribed.expression.clone()),
        };
        let topics = topics.or_else(|| Some(before?.subscribed.topics.clone())).unwrap_or_default();
        let subscribed = SubscribedTopics { topics, expression };
        // Members with equal subscriptions share them.
        let subscribed =
            self.variant.subscribed.get_key_value(&subscribed).map_or(subscribed, |(known, _)| known.clone());
        let or_before = |new: &Option<Arc<str>>, old: fn(&Subscription) -> &Option<Arc<str>>| {
            new.clone().or_else(|| old(before?).clone())
        };
        let subscription = Subscription {
            instance: or_before(&request.instance, |before| &before.instance),
            rack: or_before(&request.rack, |before| &before.rack),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            subscribed,
            rebalance_timeout: request
                .rebalance_timeout
                .or_else(|| Some(before?.rebalance_timeout))
                .unwrap_or_default(),
            assignor: or_before(&request.assignor, |before| &before.assignor),
            classic,
        };
        match before {
            Some(before) if **before == subscription => before.clone(),
            _ => Arc::new(subscription),
        }
    }

    /// Increases the group epoch if subscriptions, topics or the assignor have changed, and computes a new target assignment when it is
    /// due. Returns the epoch of the target assignment, and the requesting member's partitions in it.
    fn update_target(
        &self,
        draft: &Draft<'_>,
        needs_assignment: bool,
        cx: &ConsumerGroupContext<'_>,
        records: &mut Vec<ConsumerGroupRecord>,
    ) -> (MemberEpoch, Arc<Partitions>) {
        let mut epoch = self.epoch;
        let mut topics = None;
        let matches_others = |(expression, resolved): &&(Arc<str>, ResolvedExpression)| {
            self.variant.expressions.get(expression).is_none_or(|known| known.topics != resolved.topics)
        };
        let expressions: Vec<_> = cx.resolved.iter().filter(matches_others).collect();
        if needs_assignment || !expressions.is_empty() || self.variant.seen_metadata < Some(cx.image.position.offset) {
            let found = draft.topics(cx.image);
            let topics_hash = hash_topics(&found);
            if needs_assignment
                || !expressions.is_empty()
                || topics_hash != self.topics_hash
                || epoch == MemberEpoch::FIRST
            {
                let expressions = expressions.iter().map(|(name, resolved)| (name.clone(), Some(resolved.clone())));
                records.extend(expressions.map(|(name, resolved)| ConsumerGroupRecord::Expression(name, resolved)));
                records.extend(draft.unused_expressions());
                if epoch == MemberEpoch::FIRST
                    && draft
                        .changed
                        .is_some_and(|changed| changed.subscription.subscribed != SubscribedTopics::default())
                {
                    // Kafka increases the epoch of a new group twice: when the group is created and for the first subscription.
                    epoch = epoch.next();
                }
                epoch = epoch.next();
                records.push(ConsumerGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash })));
            }
            topics = Some(found);
        }
        let own = draft.changed.and_then(|changed| changed.target.cloned()).unwrap_or_default();
        // The interval lets one assignment cover several changes. The only member of a group gains nothing by waiting.
        let is_alone = draft.changed.is_some_and(|changed| {
            self.members.keys().all(|known| known == changed.id || draft.removed.contains(known))
        });
        let may_assign = is_alone || self.is_assignment_due(cx);
        if epoch == self.target.epoch || !may_assign {
            return (self.target.epoch, own);
        }
        let topics = topics.unwrap_or_else(|| draft.topics(cx.image));
        let (targets, own) = draft.assign(epoch, &topics, cx);
        info!(group = %self.id, group_epoch = %epoch, changed = targets.len() - 1, "computed a new target assignment");
        records.extend(targets);
        (epoch, own)
    }

    /// Whether the assignment interval has passed since the last target assignment.
    fn is_assignment_due(&self, cx: &ConsumerGroupContext<'_>) -> bool {
        cx.now.has_passed(cx.times.assignment_interval, self.target.made_at)
    }

    /// Whether the next heartbeat computes a target assignment.
    pub(super) fn may_assign(&self, cx: &ConsumerGroupContext<'_>) -> bool {
        self.epoch > self.target.epoch && self.is_assignment_due(cx)
    }

    /// The group epoch after these records.
    fn epoch_after(&self, records: &[ConsumerGroupRecord]) -> MemberEpoch {
        let epoch = |record: &ConsumerGroupRecord| match record {
            ConsumerGroupRecord::Group(Some(metadata)) => Some(metadata.epoch),
            _ => None,
        };
        records.iter().rev().find_map(epoch).unwrap_or(self.epoch)
    }
}

/// A target assignment without the topics that the member no longer subscribes to.
fn subscribed_part(target: &Arc<Partitions>, topics: &BTreeMap<TopicId, i32>) -> Arc<Partitions> {
    if target.keys().all(|topic| topics.contains_key(topic)) {
        return target.clone();
    }
    let subscribed = target.iter().filter(|(topic, _)| topics.contains_key(topic));
    Arc::new(subscribed.map(|(topic, partitions)| (*topic, partitions.clone())).collect())
}
