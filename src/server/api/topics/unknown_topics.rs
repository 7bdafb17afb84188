//! Records which clients want topics that do not exist, and answers the queries about them.
//!
//! Invariant: a reply has only topics that still do not exist, and only names that the asking client may describe.

use crate::api::{Call, Services};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, GroupKind, TopicName, is_internal};
use crate::wire::subscription_topics;
use kafka_protocol::messages::JoinGroupRequest;
use klamm_services::applications::clients::{NamedClient, UnknownTopic};
use std::cell::LazyCell;
use std::collections::{BTreeSet, HashSet};

/// The software name in the ApiVersions requests of Klamm's commands, nodes and mirrors.
const OWN_SOFTWARE: &str = "klamm";
/// The protocol type of classic groups whose members subscribe to topics.
const CONSUMERS: &str = "consumer";
/// A diagnosis names only a few, so a reply needs no more of one group.
const SUBSCRIPTIONS_MAX: usize = 32;

/// Records a Metadata request for a topic that does not exist.
#[cold]
pub(super) fn record_request(services: &Services, call: &Call<'_>, topic: &str) {
    // Klamm's tools print the error, or wait for the topic on purpose.
    let is_own = call.client.software.lock().as_ref().is_some_and(|software| software.name == OWN_SOFTWARE);
    if let Some(refusals) = &call.client.refusals
        && !is_own
    {
        let client_id = call.client_id.unwrap_or_default();
        refusals.unknown_topics.record_request(topic, client_id, call.client.peer, services.clock.steady());
    }
}

/// Records the unknown topics in a subscription. Members send one only when they join, reconnect or change it.
pub(crate) fn record_subscription<'a>(
    services: &Services,
    call: &Call<'_>,
    group: &GroupId,
    topics: impl Iterator<Item = &'a str>,
) {
    for topic in topics.filter(|topic| is_unknown(services, topic)) {
        let now = services.clock.steady();
        services.refusals.unknown_topics.record_subscription(topic, group.as_str(), call.client.peer, now);
    }
}

/// The same for a member with the classic protocol. It has the same topics for each assignor.
pub(crate) fn record_join(services: &Services, call: &Call<'_>, group: &GroupId, request: &JoinGroupRequest) {
    let protocol = request.protocols.first().filter(|_| request.protocol_type.as_str() == CONSUMERS);
    let topics = protocol.and_then(|protocol| subscription_topics(&protocol.metadata)).unwrap_or_default();
    record_subscription(services, call, group, topics.iter().map(String::as_str));
}

/// The unknown topics that clients have wanted for longer than a wait for their creation takes.
pub(crate) fn persistent(services: &Services, call: &Call<'_>) -> Vec<UnknownTopic> {
    let (recorded, now) = (&services.refusals.unknown_topics, services.clock.steady());
    let mut found = Vec::new();
    for (group, mut topics) in recorded.subscribed(now) {
        topics.retain(|topic| is_unknown(services, topic));
        if !topics.is_empty() && call.allows(Operation::Describe, Resource::Group(&group)) {
            found.extend(of_group(services, call, &group).into_iter().filter(|one| topics.contains(&one.topic)));
        }
    }
    // The clients outside of groups are as confidential as the list of connections. Consoles ask as brokers.
    if [Operation::Describe, Operation::ClusterAction].into_iter().any(|right| call.allows(right, Resource::Cluster)) {
        let peers = LazyCell::new(|| services.clients.all().iter().map(|client| client.peer).collect::<HashSet<_>>());
        let requested = recorded.requested(|peer| peers.contains(&peer), now);
        found.extend(requested.into_iter().filter(|one| is_reportable(services, call, &one.topic)));
    }
    found
}

/// The unknown topics that the members of a group subscribe to now. Empty unless this broker is its coordinator.
pub(crate) fn of_group(services: &Services, call: &Call<'_>, group: &str) -> Vec<UnknownTopic> {
    let mut found = BTreeSet::new();
    visit_subscriptions(services, &group.into(), |topic, client_id, host| {
        if found.len() < SUBSCRIPTIONS_MAX && is_reportable(services, call, topic) {
            let client = NamedClient::new(client_id, host.trim_start_matches('/'));
            found.insert(UnknownTopic { topic: topic.to_owned(), client, group: Some(group.to_owned()) });
        }
    });
    found.into_iter().collect()
}

/// Calls `visit` with each topic that a member names, and with the member's client id and host.
fn visit_subscriptions(services: &Services, id: &GroupId, mut visit: impl FnMut(&str, &str, &str)) {
    let Ok(Some(group)) = services.groups.describe(id) else { return };
    match group.kind {
        GroupKind::Classic if group.protocol_type == CONSUMERS => {
            for member in &group.members {
                let topics = subscription_topics(&member.metadata).unwrap_or_default();
                topics.iter().for_each(|topic| visit(topic, &member.client_id, &member.client_host));
            }
        }
        GroupKind::Consumer => {
            let Ok(Some(group)) = services.groups.describe_consumer_group(id) else { return };
            for member in &group.members {
                member.topics.iter().for_each(|topic| visit(topic, &member.client_id, &member.client_host));
            }
        }
        GroupKind::Share => {
            let Ok(group) = services.groups.describe_share_group(id) else { return };
            for member in group.members.iter().map(|member| &member.subscription) {
                member.topics.iter().for_each(|topic| visit(topic, &member.client_id, &member.client_host));
            }
        }
        // Other classic groups, such as those of Kafka Connect, have no topics. The status of a streams group names its missing ones.
        GroupKind::Classic | GroupKind::Streams => {}
    }
}

fn is_reportable(services: &Services, call: &Call<'_>, topic: &str) -> bool {
    is_unknown(services, topic) && call.allows(Operation::Describe, Resource::Topic(topic))
}

/// Whether a topic is missing although a user could create it. Coordinators and mirrors create their own topics.
fn is_unknown(services: &Services, topic: &str) -> bool {
    services.image().topic(topic).is_none()
        && TopicName::new(topic).is_ok()
        && !is_internal(topic)
        && !services.mirrors.expects_topic(topic)
}
