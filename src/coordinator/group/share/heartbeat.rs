//! ShareGroupHeartbeat: members join, stay and leave, and get their partitions.
//!
//! Invariant: the group epoch increases when members, their subscriptions or the partitions that can be assigned change. The target
//! assignment follows in the same operation.

use super::record::{ShareAssignment, ShareGroupRecord, ShareSubscription};
use super::{ShareGroup, ShareGroupContext, ShareMember, assignor};
use crate::group::error::DetailedGroupError;
use crate::group::modern::{GroupMetadata, HeartbeatReply, Partitions, TargetMetadata, hash_topics};
use crate::types::{MemberEpoch, MemberId, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A ShareGroupHeartbeat request.
#[derive(Clone, Debug)]
pub struct ShareHeartbeat {
    /// The member id, which the client has chosen.
    pub member_id: MemberId,
    /// [`MemberEpoch::FIRST`] to join, [`MemberEpoch::LEFT`] to leave, otherwise the last epoch that the member has received.
    pub epoch: MemberEpoch,
    /// The client's rack; `None` if it has not changed.
    pub rack: Option<Arc<str>>,
    /// The names of the topics that the member subscribes to; `None` if they have not changed.
    pub topics: Option<BTreeSet<Arc<str>>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation: `/127.0.0.1`.
    pub client_host: Arc<str>,
}

/// The members after an operation, with their subscriptions.
type Subscriptions<'a> = BTreeMap<&'a MemberId, &'a ShareSubscription>;

impl ShareGroup {
    /// Decides what a heartbeat changes.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group, or the group is full.
    pub fn heartbeat(
        &self,
        request: &ShareHeartbeat,
        cx: &ShareGroupContext<'_>,
    ) -> Result<(Vec<ShareGroupRecord>, HeartbeatReply), DetailedGroupError> {
        let id = &request.member_id;
        let member = self.admit(request, cx)?;
        if request.epoch == MemberEpoch::LEFT {
            let records = self.remove_members(std::slice::from_ref(id), cx);
            return Ok((records, HeartbeatReply::left(id, MemberEpoch::LEFT)));
        }
        let before = member.map(|member| &*member.subscription);
        let topics = request.topics.clone().or_else(|| Some(before?.topics.clone())).unwrap_or_default();
        let existing = topics.iter().filter_map(|name| cx.image.topic(name));
        let older = existing.filter(|topic| before.is_none_or(|before| !before.precedes(topic)));
        let subscription = Arc::new(ShareSubscription {
            rack: request.rack.clone().or_else(|| before?.rack.clone()),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            older_topics: Some(older.map(|topic| topic.id).collect()),
            topics,
        });
        let mut records = Vec::new();
        if before != Some(&subscription) {
            records.push(ShareGroupRecord::Member(id.clone(), Some(subscription.clone())));
        }
        let mut members = self.subscriptions();
        members.insert(id, &subscription);
        let has_changed = before.is_none_or(|before| before.topics != subscription.topics);
        let (epoch, mut targets) = match self.reassign(&members, has_changed, cx, &mut records) {
            Some(reassigned) => reassigned,
            None => (self.target.epoch, BTreeMap::new()),
        };
        let partitions = targets.remove(id).or_else(|| Some(member?.target.clone())).unwrap_or_default();
        let current = member.and_then(|member| member.current.as_ref());
        if current.is_none_or(|current| current.epoch != epoch || current.partitions != partitions) {
            let assignment = ShareAssignment { epoch, previous: request.epoch, partitions: partitions.clone() };
            records.push(ShareGroupRecord::Current(id.clone(), Some(assignment)));
        }
        // A member with the previous epoch has missed the response with its assignment.
        let has_assignment =
            current.is_some_and(|current| current.epoch == request.epoch && current.partitions == partitions);
        let assignment = (!has_assignment || request.topics.is_some()).then(|| Partitions::clone(&partitions));
        let interval = cx.settings.heartbeat_interval;
        Ok((records, HeartbeatReply { member_id: id.clone(), epoch, interval, assignment }))
    }

    /// The member that sent a heartbeat; `None` if it joins for the first time.
    fn admit(
        &self,
        request: &ShareHeartbeat,
        cx: &ShareGroupContext<'_>,
    ) -> Result<Option<&ShareMember>, DetailedGroupError> {
        let sent = request.epoch;
        if sent == MemberEpoch::FIRST {
            return self.admit_member(&request.member_id, cx.size_max);
        }
        let member = self.find_member(&request.member_id)?;
        let Some(ShareAssignment { epoch, previous, .. }) = member.current else { return Ok(Some(member)) };
        if [MemberEpoch::LEFT, epoch, previous].contains(&sent) {
            return Ok(Some(member));
        }
        let detail = if sent > epoch {
            String::new()
        } else {
            format!(", and it does not match the previous member epoch ({previous})")
        };
        Err(Self::fenced_epoch_error(sent, epoch, &detail))
    }

    /// The records that remove members and give their partitions to the others.
    pub(super) fn remove_members(&self, removed: &[MemberId], cx: &ShareGroupContext<'_>) -> Vec<ShareGroupRecord> {
        let mut records = Vec::new();
        let mut members = self.subscriptions();
        for id in removed {
            members.remove(id);
            records.push(ShareGroupRecord::Current(id.clone(), None));
            records.push(ShareGroupRecord::Target(id.clone(), None));
            records.push(ShareGroupRecord::Member(id.clone(), None));
        }
        self.reassign(&members, true, cx, &mut records);
        records
    }

    fn subscriptions(&self) -> Subscriptions<'_> {
        self.members.iter().map(|(id, member)| (id, &*member.subscription)).collect()
    }

    /// Adds the records of a new epoch, if the members or the partitions have changed. Returns the epoch and the targets that change.
    fn reassign(
        &self,
        members: &Subscriptions<'_>,
        has_changed: bool,
        cx: &ShareGroupContext<'_>,
        records: &mut Vec<ShareGroupRecord>,
    ) -> Option<(MemberEpoch, BTreeMap<MemberId, Arc<Partitions>>)> {
        let name = |id: TopicId| cx.image.topic_by_id(id).map(|topic| topic.name.as_str());
        let is_subscribed =
            |id: TopicId| name(id).is_some_and(|name| members.values().any(|member| member.topics.contains(name)));
        let assignable = || self.variant.states.initialized.iter().filter(|(id, _)| is_subscribed(**id));
        let count = |indexes: &BTreeSet<_>| i32::try_from(indexes.len()).unwrap_or(i32::MAX);
        let topics_hash = hash_topics(&assignable().map(|(id, (_, indexes))| (*id, count(indexes))).collect());
        if !has_changed && topics_hash == self.topics_hash && self.target.epoch == self.epoch {
            return None;
        }
        let epoch = self.epoch.next();
        records.push(ShareGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash })));
        let none = Partitions::new();
        let before: Vec<&Partitions> =
            members.keys().map(|id| self.members.get(*id).map_or(&none, |member| &member.target)).collect();
        let subscribers = |id| {
            let subscribes = |member: &ShareSubscription| name(id).is_some_and(|name| member.topics.contains(name));
            members.values().zip(0..).filter(|(member, _)| subscribes(member)).map(|(_, at)| at).collect()
        };
        let partitions = assignable().map(|(id, (_, indexes))| (*id, indexes.clone())).collect();
        let mut targets = BTreeMap::new();
        for ((id, before), after) in
            members.keys().zip(&before).zip(assignor::assign(&partitions, &before, subscribers))
        {
            if **before != after || !self.members.contains_key(*id) {
                let after = Arc::new(after);
                records.push(ShareGroupRecord::Target((*id).clone(), Some(after.clone())));
                targets.insert((*id).clone(), after);
            }
        }
        records.push(ShareGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: cx.now.time })));
        Some((epoch, targets))
    }
}
