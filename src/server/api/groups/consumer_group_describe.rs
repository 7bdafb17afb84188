//! ConsumerGroupDescribe (key 69), versions 0–1 (KIP-848).
//!
//! Returns the state, epochs and members of groups with the consumer protocol. Other groups are GROUP_ID_NOT_FOUND, on which clients try
//! DescribeGroups. A client that may not describe all topics of a group gets no details.
//!
//! Versions:
//! * 1: the protocol of each member (KIP-1099)
//!
//! Source: `KafkaApis.handleConsumerGroupDescribe`, `ConsumerGroup.asDescribedGroup`.

use super::conversions::{is_consumer_protocol_served, text};
use crate::api::errors::{ApiError, group_error};
use crate::api::names::{limit_repeats, wire_name};
use crate::api::{Call, Services};
use crate::coordinator::{DescribedConsumer, DescribedConsumerGroup};
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use kafka_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};

const VERSION_MEMBER_TYPE: i16 = 1;
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;
/// The bit field of authorized operations if the request does not ask for them.
const OPERATIONS_NOT_REQUESTED: i32 = i32::MIN;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for id in limit_repeats(request.group_ids, |id| Some(id.clone())) {
        let described = describe(services, call, id.as_str()).unwrap_or_else(|(code, message)| {
            DescribedGroup::default().with_error_code(code.code()).with_error_message(message.map(|text| text.into()))
        });
        let operations = match request.include_authorized_operations && described.error_code == 0 {
            true => call.authorized_operations(Resource::Group(id.as_str())),
            false => OPERATIONS_NOT_REQUESTED,
        };
        groups.push(described.with_group_id(id).with_authorized_operations(operations));
    }
    ConsumerGroupDescribeResponse::default().with_groups(groups)
}

fn describe(services: &Services, call: &Call<'_>, id: &str) -> Result<DescribedGroup, ApiError<Option<String>>> {
    if !is_consumer_protocol_served(services) {
        return Err((ErrorCode::UnsupportedVersion, None));
    }
    call.authorize(Operation::Describe, Resource::Group(id)).map_err(|code| (code, None))?;
    if id.is_empty() {
        return Err((ErrorCode::InvalidGroupId, None));
    }
    let found =
        services.groups.describe_consumer_group(&GroupId::from(id)).map_err(|error| (group_error(error), None))?;
    let Some(group) = found else {
        let is_there = services.groups.describe(&GroupId::from(id)).is_ok_and(|found| found.is_some());
        let reason = if is_there { "is not a consumer group" } else { "not found" };
        return Err((ErrorCode::GroupIdNotFound, Some(format!("Group {id} {reason}."))));
    };
    let image = services.image();
    if !may_see(call, &image, &group) {
        let message = "The group has described topic(s) that the client is not authorized to describe.";
        return Err((ErrorCode::TopicAuthorizationFailed, Some(message.into())));
    }
    let members = group.members.into_iter().map(|one| member(call.version, &image, one));
    Ok(DescribedGroup::default()
        .with_group_state(StrBytes::from_static_str(group.state))
        .with_group_epoch(group.epoch.0)
        .with_assignment_epoch(group.target_epoch.0)
        .with_assignor_name(StrBytes::from_static_str(group.assignor))
        .with_members(members.collect()))
}

/// Whether the client may describe all topics that members subscribe to or are assigned.
fn may_see(call: &Call<'_>, image: &ClusterImage, group: &DescribedConsumerGroup) -> bool {
    let assigned = group.members.iter().flat_map(|member| member.assigned.keys().chain(member.target.keys()));
    let ids: BTreeSet<&TopicId> = assigned.collect();
    let names = ids.into_iter().filter_map(|id| image.topic_by_id(*id)).map(|topic| topic.name.as_str());
    let wanted = group.members.iter().flat_map(|member| member.topics.iter().map(|topic| &**topic));
    let names: BTreeSet<&str> = names.chain(wanted).collect();
    names.into_iter().all(|name| call.authorize(Operation::Describe, Resource::Topic(name)).is_ok())
}

fn member(version: i16, image: &ClusterImage, member: DescribedConsumer) -> Member {
    let described = Member::default()
        .with_member_id(text(member.id.as_str()))
        .with_instance_id(member.instance.as_deref().map(text))
        .with_rack_id(member.rack.as_deref().map(text))
        .with_member_epoch(member.epoch.0)
        .with_client_id(text(&member.client_id))
        .with_client_host(text(&member.client_host))
        .with_subscribed_topic_names(member.topics.iter().map(|topic| wire_name(topic)).collect())
        .with_subscribed_topic_regex(Some(text(member.expression.as_deref().unwrap_or_default())))
        .with_assignment(assignment(image, &member.assigned))
        .with_target_assignment(assignment(image, &member.target));
    match version {
        ..VERSION_MEMBER_TYPE => described,
        _ => described.with_member_type(if member.is_classic { CLASSIC_MEMBER } else { CONSUMER_MEMBER }),
    }
}

/// Converts an assignment. Leaves out topics that were deleted.
fn assignment(image: &ClusterImage, partitions: &BTreeMap<TopicId, BTreeSet<PartitionIndex>>) -> Assignment {
    let named = partitions.iter().filter_map(|(id, partitions)| Some((image.topic_by_id(*id)?, partitions)));
    let topics = named.map(|(topic, partitions)| {
        TopicPartitions::default()
            .with_topic_id(topic.id.0)
            .with_topic_name(wire_name(topic.name.as_str()))
            .with_partitions(partitions.iter().map(|index| index.0).collect())
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
