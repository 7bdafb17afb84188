//! Refuses a dead-letter topic that its group reads, where each failure would cause another. Controllers check the other rules for these
//! topics, but have no access to groups.

use super::lag::BROKER_TIMEOUT;
use crate::client::text;
use crate::config::DEAD_LETTER_TOPIC;
use crate::coordinator::OFFSETS_TOPIC;
use crate::handlers::Services;
use crate::types::GroupId;
use crate::wire::messages::DescribeShareGroupOffsetsRequest;
use crate::wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;

/// Checks a new value of a group's setting. Accepts it if the group's coordinator is unavailable; the leader then holds failed records.
///
/// # Errors
/// The reason, and what to do.
pub(in crate::handlers) async fn check_dead_letter_topic(
    services: &Services,
    group: &str,
    (setting, value): (&str, &str),
) -> Result<(), String> {
    let topic = value.trim();
    if setting != DEAD_LETTER_TOPIC || reads(services, &group.into(), topic).await != Some(true) {
        return Ok(());
    }
    Err(format!(
        "Cannot write dead letters to {topic}: the group reads this topic, so each failure would cause another. Choose another \
         topic, or delete the group's offsets in this one."
    ))
}

async fn reads(services: &Services, group: &GroupId, topic: &str) -> Option<bool> {
    let image = services.image();
    let id = image.topic(topic)?.id;
    let coordinator = image.topic(OFFSETS_TOPIC)?.partition(services.groups.partition_of(group)?)?.leader?;
    if coordinator == services.config.node_id {
        return Some(services.groups.describe_share_group(group).ok()?.partitions.contains_key(&id));
    }
    let wanted = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(text(group.as_str()).into());
    let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![wanted.with_topics(None)]);
    let response = services.controller.member()?.send_to_broker(coordinator, BROKER_TIMEOUT, |_| request).await.ok()?;
    Some(response.groups.iter().flat_map(|group| &group.topics).any(|read| read.topic_id == id.0))
}
