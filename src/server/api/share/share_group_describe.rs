//! ShareGroupDescribe (key 77), version 1 (KIP-932).
//!
//! Returns the state, epochs and members of share groups. A client that may not describe all topics of a group gets no details.
//!
//! Source: `KafkaApis.handleShareGroupDescribe`, `ShareGroup.asDescribedGroup`.

use super::{Refusal, check_enabled, code_and_message, group_refusal, plain};
use crate::api::groups::conversions::text;
use crate::api::names::{limit_repeats, wire_name};
use crate::api::{Call, Services};
use crate::coordinator::{DescribedShareMember, SHARE_ASSIGNOR};
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use crate::wire::ErrorCode;
use kafka_protocol::messages::share_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use kafka_protocol::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use std::collections::BTreeSet;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let groups = limit_repeats(request.group_ids, |id| Some(id.clone())).into_iter().map(|id| {
        let outcome = describe(services, call, id.as_str());
        let (code, message) = code_and_message(&outcome);
        let mut group = outcome.unwrap_or_default().with_error_code(code).with_error_message(message);
        if request.include_authorized_operations && code == 0 {
            group.authorized_operations = call.authorized_operations(Resource::Group(id.as_str()));
        }
        group.with_group_id(id)
    });
    ShareGroupDescribeResponse::default().with_groups(groups.collect())
}

fn describe(services: &Services, call: &Call<'_>, id: &str) -> Result<DescribedGroup, Refusal> {
    check_enabled(services)?;
    call.authorize(Operation::Describe, Resource::Group(id)).map_err(plain)?;
    if id.is_empty() {
        return Err(plain(ErrorCode::InvalidGroupId));
    }
    let group = services.groups.describe_share_group(&id.into()).map_err(group_refusal)?;
    let topics: BTreeSet<&str> =
        group.members.iter().flat_map(|member| &member.subscription.topics).map(|topic| &**topic).collect();
    if !topics.into_iter().all(|topic| call.authorize(Operation::Describe, Resource::Topic(topic)).is_ok()) {
        let message = "The group has described topic(s) that the client is not authorized to describe.";
        return Err((ErrorCode::TopicAuthorizationFailed, Some(message.into())));
    }
    let image = services.image();
    Ok(DescribedGroup::default()
        .with_group_state(text(group.state))
        .with_group_epoch(group.epoch.0)
        .with_assignment_epoch(group.target_epoch.0)
        .with_assignor_name(text(SHARE_ASSIGNOR))
        .with_members(group.members.iter().map(|one| member(&image, one)).collect()))
}

fn member(
    image: &ClusterImage,
    DescribedShareMember { id, epoch, subscription, assigned }: &DescribedShareMember,
) -> Member {
    let existing = assigned.iter().filter_map(|(id, indexes)| Some((image.topic_by_id(*id)?, indexes)));
    let topics = existing.map(|(topic, indexes)| {
        TopicPartitions::default()
            .with_topic_id(topic.id.0)
            .with_topic_name(wire_name(topic.name.as_str()))
            .with_partitions(indexes.iter().map(|index| index.0).collect())
    });
    Member::default()
        .with_member_id(text(id.as_str()))
        .with_rack_id(subscription.rack.as_deref().map(text))
        .with_member_epoch(epoch.0)
        .with_client_id(text(&subscription.client_id))
        .with_client_host(text(&subscription.client_host))
        .with_subscribed_topic_names(subscription.topics.iter().map(|topic| wire_name(topic)).collect())
        .with_assignment(Assignment::default().with_topic_partitions(topics.collect()))
}
