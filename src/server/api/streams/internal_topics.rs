//! Creates the repartition topics and changelogs of a streams group, with the permissions and the quota of a member.
//!
//! Source: `KafkaApis.handleStreamsGroupHeartbeat`, `AutoTopicCreationManager.createStreamsInternalTopics`.

use crate::api::{Call, Services, mutation_quota};
use crate::coordinator::InternalTopic;
use crate::kraft::controller::{NewTopic, TopicError};
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::types::GroupId;

/// The number of topics that an error names.
const NAMED_TOPICS_MAX: usize = 3;

/// Creates the topics, and waits until this broker's metadata has them.
///
/// # Errors
/// A sentence for the status of the heartbeat.
pub(super) async fn create(
    services: &Services,
    call: &Call<'_>,
    group: &GroupId,
    topics: &[InternalTopic],
) -> Result<(), String> {
    if !call.allows(Operation::Create, Resource::Cluster) {
        let names = topics.iter().map(|topic| topic.name.to_string());
        let forbidden: Vec<String> =
            names.filter(|name| !call.allows(Operation::Create, Resource::Topic(name))).collect();
        if !forbidden.is_empty() {
            return Err(format!("Unauthorized to CREATE on topics {}.", listed(&forbidden)));
        }
    }
    let mut quota = mutation_quota(services, call, 0);
    let new = topics.iter().map(new_topic).collect();
    let created = services.membership.create_topics_for(&call.requester(), new, &mut quota).await;
    let created = created.map_err(|error| format!("Creation failed: {error}."))?;
    let mut failures = Vec::new();
    for (name, result) in created.reply {
        match result {
            Ok(topic) => {
                let partitions = topic.partitions.len();
                info!(%group, topic = name, partitions, client_id = call.client_id, principal = %call.client.principal, user = call.client.user(), "created internal topic of a streams group");
            }
            // Another member has created it at the same time.
            Err(TopicError::TopicAlreadyExists(_)) => {}
            Err(error) => failures.push(format!("{name} ({error})")),
        }
    }
    services.partitions.wait_applied(created.end).await;
    if failures.is_empty() { Ok(()) } else { Err(format!("Creation failed: {}.", listed(&failures))) }
}

fn new_topic(topic: &InternalTopic) -> NewTopic {
    NewTopic {
        name: topic.name.to_string(),
        partitions: Some(topic.partitions),
        replication_factor: Some(topic.replication_factor).filter(|factor| !matches!(factor, 0 | -1)),
        configs: topic.configs.iter().map(|(name, value)| (name.to_string(), Some(value.to_string()))).collect(),
        ..NewTopic::default()
    }
}

fn listed(items: &[String]) -> String {
    match items.split_at_checked(NAMED_TOPICS_MAX) {
        Some((first, others)) if !others.is_empty() => format!("{} and {} more", first.join(", "), others.len()),
        _ => items.join(", "),
    }
}
