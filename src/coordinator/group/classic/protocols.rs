//! Selection of the group's protocol, and the topics that its consumers subscribe to.

use super::member::Member;
use super::{CONSUMERS, ClassicGroup, GroupState, JoinRequest};
use crate::types::MemberId;
use crate::wire::subscription_topics;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

impl ClassicGroup {
    /// Whether a client has a protocol in common with all members.
    pub(super) fn supports(&self, request: &JoinRequest) -> bool {
        if self.state == GroupState::Empty {
            return !request.protocol_type.is_empty() && !request.protocols.is_empty();
        }
        self.protocol_type.as_ref() == Some(&request.protocol_type)
            && request.protocols.iter().any(|protocol| self.is_common(&protocol.name))
    }

    fn is_common(&self, protocol: &str) -> bool {
        self.members.values().all(|member| member.supports(protocol))
    }

    /// The protocol that most members prefer.
    pub(super) fn select_protocol(&self) -> Option<Arc<str>> {
        select(&self.members.values().collect::<Vec<_>>())
    }

    /// The protocol that most members prefer if `new` replaces one of them.
    pub(super) fn select_protocol_with(&self, replaced: &MemberId, new: &Member) -> Option<Arc<str>> {
        select(
            &self.members.values().map(|member| if member.id == *replaced { new } else { member }).collect::<Vec<_>>(),
        )
    }

    /// The topics that consumers subscribe to; `None` if they cannot be determined.
    pub(super) fn subscribed_topics(&self) -> Option<HashSet<String>> {
        if self.protocol_type.as_deref() != Some(CONSUMERS) {
            return None;
        }
        if self.members.is_empty() {
            return Some(HashSet::new());
        }
        let protocol = self.protocol.as_deref()?;
        let topics = |member: &Member| subscription_topics(&member.metadata(Some(protocol)));
        let by_member: Option<Vec<Vec<String>>> = self.members.values().map(topics).collect();
        Some(by_member?.into_iter().flatten().collect())
    }

    /// The same, also during a rebalance. A consumer names its topics in each of its protocols, so this needs no selected one.
    pub(crate) fn topics_of_members(&self) -> Option<BTreeSet<String>> {
        let mut topics = BTreeSet::new();
        for member in self.members.values() {
            topics.extend(subscription_topics(&member.protocols.first()?.metadata)?);
        }
        Some(topics)
    }
}

/// Each member votes for its first protocol that all members support. In a tie, the one that the first member prefers wins.
fn select(members: &[&Member]) -> Option<Arc<str>> {
    let is_common = |name: &str| members.iter().all(|member| member.supports(name));
    let names = members.first()?.protocols.iter().map(|protocol| &protocol.name);
    let common: Vec<&Arc<str>> = names.filter(|name| is_common(name)).collect();
    let mut votes = vec![0; common.len()];
    for member in members {
        let vote = member.protocols.iter().find_map(|own| common.iter().position(|name| **name == own.name));
        votes[vote?] += 1;
    }
    let most = votes.iter().max()?;
    votes.iter().position(|count| count == most).map(|at| common[at].clone())
}
