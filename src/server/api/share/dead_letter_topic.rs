//! Refuses a dead-letter topic that its group reads, where each failure would cause another. Controllers check the other rules for these
//! topics, but have no access to groups.

use crate::api::Services;
use crate::client::{Destination, text};
use crate::config::DEAD_LETTER_TOPIC;
use kafka_protocol::messages::DescribeShareGroupOffsetsRequest;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;

/// Checks a new value of a group's setting. Accepts it if the group's coordinator is unavailable; the leader then holds failed records.
///
/// # Errors
/// The reason, and what to do.
pub(crate) async fn check_dead_letter_topic(
    services: &Services,
    group: &str,
    (setting, value): (&str, &str),
) -> Result<(), String> {
    let topic = value.trim();
    if setting != DEAD_LETTER_TOPIC || reads(services, group, topic).await != Some(true) {
        return Ok(());
    }
    Err(format!(
        "Cannot write dead letters to {topic}: the group reads this topic, so each failure would cause another. Choose another \
         topic, or delete the group's offsets in this one."
    ))
}

async fn reads(services: &Services, group: &str, topic: &str) -> Option<bool> {
    let id = services.image().topic(topic)?.id;
    let wanted = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(text(group).into());
    let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![wanted.with_topics(None)]);
    let response = services.router.ask(Destination::Group(group), |_| request).await.ok()?;
    Some(response.groups.iter().flat_map(|group| &group.topics).any(|read| read.topic_id == id.0))
}
