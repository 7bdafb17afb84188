//! Descriptions of consumer groups for ConsumerGroupDescribe and DescribeGroups.

use super::ConsumerGroup;
use super::draft::Draft;
use super::member::ConsumerMember;
use super::record::Subscription;
use crate::group::classic::DescribedMember;
use crate::group::modern::Partitions;
use crate::metadata::ClusterImage;
use crate::types::{MemberEpoch, MemberId};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A consumer group as ConsumerGroupDescribe shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumerGroup {
    /// Kafka's name of the group's state.
    pub state: &'static str,
    /// The group epoch.
    pub epoch: MemberEpoch,
    /// The epoch of the target assignment.
    pub target_epoch: MemberEpoch,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// All members.
    pub members: Vec<DescribedConsumer>,
}

/// A member of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumer {
    /// The member id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// The member epoch.
    pub epoch: MemberEpoch,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address.
    pub client_host: Arc<str>,
    /// The names of the topics that the member subscribes to.
    pub topics: Arc<BTreeSet<Arc<str>>>,
    /// A regular expression for topics that the member subscribes to. It matches whole names.
    pub expression: Option<Arc<str>>,
    /// The partitions that the member may read.
    pub assigned: Partitions,
    /// The member's target assignment.
    pub target: Partitions,
    /// Whether the member uses the classic protocol.
    pub is_classic: bool,
}

impl ConsumerGroup {
    /// Kafka's name of the group's state.
    pub fn state(&self) -> &'static str {
        let is_reconciled = |member: &ConsumerMember| member.current.is_reconciled(self.target.epoch);
        if self.members.is_empty() {
            "Empty"
        } else if self.epoch > self.target.epoch {
            "Assigning"
        } else if self.members.values().all(is_reconciled) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    /// The name of the assignor for the next target assignment.
    pub fn assignor(&self, assignors: &[String]) -> &'static str {
        Draft { group: self, changed: None, removed: &[], resolved: &[] }.assignor(assignors).name()
    }

    /// The members as DescribeGroups shows them.
    pub(crate) fn described_members(&self, image: &ClusterImage) -> Vec<DescribedMember> {
        let describe = |(id, member): (&MemberId, &ConsumerMember)| {
            let subscription = member.subscription.as_ref()?;
            Some(DescribedMember {
                id: id.clone(),
                instance_id: subscription.instance.clone(),
                client_id: subscription.client_id.clone(),
                client_host: subscription.client_host.clone(),
                rebalance_timeout: subscription.rebalance_timeout,
                metadata: Bytes::new(),
                assignment: self.classic_assignment(member, &[], image),
            })
        };
        self.members.iter().filter_map(describe).collect()
    }

    /// Describes the group. `assignors` are those of the settings.
    pub fn describe(&self, assignors: &[String]) -> DescribedConsumerGroup {
        let member = |(id, member): (&MemberId, &ConsumerMember)| describe(id, member, member.subscription.as_deref()?);
        DescribedConsumerGroup {
            state: self.state(),
            epoch: self.epoch,
            target_epoch: self.target.epoch,
            assignor: self.assignor(assignors),
            members: self.members.iter().filter_map(member).collect(),
        }
    }
}

fn describe(id: &MemberId, member: &ConsumerMember, subscription: &Subscription) -> Option<DescribedConsumer> {
    Some(DescribedConsumer {
        id: id.clone(),
        instance: subscription.instance.clone(),
        rack: subscription.rack.clone(),
        epoch: member.current.epoch,
        client_id: subscription.client_id.clone(),
        client_host: subscription.client_host.clone(),
        topics: subscription.subscribed.topics.clone(),
        expression: subscription.subscribed.expression.clone(),
        assigned: member.current.partitions(),
        target: member.target.as_deref().cloned().unwrap_or_default(),
        is_classic: subscription.classic.is_some(),
    })
}
