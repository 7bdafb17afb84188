//! Conversion between classic groups and consumer groups while they run (`group.consumer.migration.policy`).
//!
//! The first member with the consumer protocol upgrades a classic group. When the last one leaves, the group is downgraded.
//!
//! All members keep their partitions: the last assignment becomes the target and the current assignment. If a member reports a partition
//! that is assigned to no member, that partition counts as being revoked.
//!
//! Source: `ConsumerGroup.fromClassicGroup`, `ClassicGroup.fromConsumerGroup`.

use super::assignment::{Assigned, CurrentAssignment, MemberState};
use super::member::ConsumerMember;
use super::record::{ClassicMember, ConsumerGroupRecord, SubscribedTopics, Subscription};
use super::{ConsumerGroup, ConsumerGroupContext};
use crate::group::classic::{CONSUMERS, ClassicGroup, StoredGroup, StoredMember};
use crate::group::consumer_protocol::{partitions_by_id, read_assignment, read_subscription};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::{GroupMetadata, Partitions, TargetMetadata};
use crate::types::{Generation, GroupId, MemberEpoch, MemberId, PartitionIndex, TimestampMs, TopicId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Assignors of classic clients that the coordinator can replace, even if they add data of their own to an assignment, as
/// `cooperative-sticky` of librdkafka does. Kafka refuses to upgrade such a group, and the new client fails.
const KNOWN_ASSIGNORS: [&str; 4] = ["cooperative-sticky", "range", "roundrobin", "sticky"];

/// The records that make a classic group a consumer group.
///
/// # Errors
/// The group cannot be upgraded.
pub fn upgrade(
    id: &GroupId,
    from: &ClassicGroup,
    cx: &ConsumerGroupContext<'_>,
) -> Result<Vec<ConsumerGroupRecord>, DetailedGroupError> {
    let refused = |reason: &str| {
        let message = format!("Cannot upgrade classic group {id} to consumer group because {reason}.");
        Err(DetailedGroupError::new(GroupError::UnknownGroup, message))
    };
    if !cx.config.migration.allows_upgrade() || from.protocol_type() != Some(CONSUMERS) {
        return Err(ConsumerGroup::other_kind_error(id));
    }
    if from.member_count() > cx.config.size_max as usize {
        return refused("it has too many members");
    }
    let epoch = MemberEpoch(from.generation().0);
    let mut records = vec![
        ConsumerGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash: 0 })),
        ConsumerGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: TimestampMs(0) })),
    ];
    let is_known = from.protocol().is_some_and(|name| KNOWN_ASSIGNORS.contains(&name));
    let mut members = Vec::new();
    let mut taken = BTreeSet::new();
    for (member, protocols) in from.members_to_upgrade() {
        let subscription = read_subscription(&member.subscription);
        let assignment = read_assignment(&member.assignment);
        let (Ok(subscription), Ok((assigned, has_own_data))) = (subscription, assignment) else {
            return refused("a member's subscription or assignment cannot be read");
        };
        if has_own_data && !is_known {
            return refused(
                "an unsupported custom assignor is in use. Please refer to the documentation or switch to a default \
                 assignor before re-attempting the upgrade",
            );
        }
        let target = partitions_by_id(&assigned, cx.image);
        taken.extend(each(&target));
        members.push((member, protocols, subscription, target));
    }
    for (member, protocols, subscription, target) in members {
        let assigned = assigned_since(epoch, each(&target));
        let owned = partitions_by_id(&subscription.owned, cx.image);
        let revoking = assigned_since(epoch, each(&owned).filter(|partition| taken.insert(*partition)));
        let subscription = Subscription {
            instance: member.instance_id,
            rack: subscription.rack,
            client_id: member.client_id,
            client_host: member.client_host,
            subscribed: SubscribedTopics { topics: Arc::new(subscription.topics), expression: None },
            rebalance_timeout: member.rebalance_timeout,
            assignor: None,
            classic: Some(ClassicMember { session_timeout: member.session_timeout, protocols }),
        };
        let state = if revoking.is_empty() { MemberState::Stable } else { MemberState::Revoking };
        let current = CurrentAssignment { epoch, previous: epoch, state, assigned, revoking };
        records.push(ConsumerGroupRecord::Member(member.id.clone(), Some(Arc::new(subscription))));
        records.push(ConsumerGroupRecord::Target(member.id.clone(), Some(Arc::new(target))));
        records.push(ConsumerGroupRecord::Current(member.id, Some(current)));
    }
    Ok(records)
}

fn assigned_since(epoch: MemberEpoch, partitions: impl Iterator<Item = (TopicId, PartitionIndex)>) -> Assigned {
    let mut assigned = Assigned::new();
    for (topic, index) in partitions {
        assigned.entry(topic).or_default().insert(index, epoch);
    }
    assigned
}

fn each(partitions: &Partitions) -> impl Iterator<Item = (TopicId, PartitionIndex)> {
    partitions.iter().flat_map(|(topic, partitions)| partitions.iter().map(|index| (*topic, *index)))
}

impl ConsumerGroup {
    /// The classic group that replaces this one without the members in `removed`; `None` if it stays a consumer group.
    pub(super) fn downgrade(&self, removed: &[MemberId], cx: &ConsumerGroupContext<'_>) -> Option<StoredGroup> {
        let left: Vec<_> = self.members.iter().filter(|(id, _)| !removed.contains(id)).collect();
        let is_classic = !left.is_empty() && left.iter().all(|(_, member)| member.classic().is_some());
        if !is_classic || !cx.config.migration.allows_downgrade() {
            return None;
        }
        let first = left[0].1.classic()?;
        let is_common = |name: &str| {
            left.iter().filter_map(|(_, member)| member.classic()).all(|classic| classic.metadata_of(name).is_some())
        };
        let protocol = first.protocols.iter().map(|protocol| &protocol.name).find(|name| is_common(name))?.clone();
        let stored = |(id, member): &(&MemberId, &ConsumerMember)| {
            let subscription = member.subscription.as_ref()?;
            let classic = member.classic()?;
            let metadata = classic.metadata_of(&protocol)?.clone();
            Some(StoredMember {
                id: (*id).clone(),
                instance_id: subscription.instance.clone(),
                client_id: subscription.client_id.clone(),
                client_host: subscription.client_host.clone(),
                rebalance_timeout: subscription.rebalance_timeout,
                session_timeout: classic.session_timeout,
                assignment: self.classic_assignment(member, &metadata, cx.image),
                subscription: metadata,
            })
        };
        Some(StoredGroup {
            protocol_type: Some(CONSUMERS.into()),
            generation: Generation(self.epoch.0),
            leader: Some(left[0].0.clone()),
            state_since: cx.now.time,
            members: left.iter().filter_map(stored).collect(),
            protocol: Some(protocol),
        })
    }
}
