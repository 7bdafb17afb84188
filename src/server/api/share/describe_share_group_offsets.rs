//! DescribeShareGroupOffsets (key 90), versions 0–1 (KIP-932).
//!
//! Returns the start offsets of share groups, for the named partitions or for all that have a state and that the client may describe.
//! With Klamm's tagged field it returns [what this broker knows as a leader](crate::wire::share_status) instead.
//!
//! Versions:
//! * 1: lag (KIP-1226)
//!
//! Source: `KafkaApis.handleDescribeShareGroupOffsetsRequest`, `GroupCoordinatorService.describeShareGroupOffsets`.

use super::lag::{SharePosition, share_positions};
use super::{Refusal, check_enabled, code_and_message, group_refusal, plain, standard, state_error};
use crate::api::names::{limit_repeats, wire_name};
use crate::api::{Call, Services};
use crate::coordinator::GroupError;
use crate::coordinator::share::StateError;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, LeaderEpoch, PartitionIndex};
use crate::wire::ErrorCode;
use crate::wire::extensions::SHARE_STATUS_TAG;
use crate::wire::share_status::ShareStatus;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestTopic as WantedTopic;
use kafka_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as Group, DescribeShareGroupOffsetsResponsePartition as Partition,
    DescribeShareGroupOffsetsResponseTopic as Topic,
};
use kafka_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use std::collections::BTreeMap;

const UNKNOWN: SharePosition = SharePosition { start: None, leader_epoch: LeaderEpoch(0), lag: None };

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let wants_status = request.unknown_tagged_fields.contains_key(&SHARE_STATUS_TAG);
    let mut groups = Vec::with_capacity(request.groups.len());
    for group in
        limit_repeats(request.groups, |group| (wants_status || group.topics.is_none()).then(|| group.group_id.clone()))
    {
        let id = GroupId::from(group.group_id.as_str());
        let outcome = match check(services, call, &id) {
            Ok(()) if wants_status => Ok(statuses(services, call, &id)),
            // Boxed to keep the tasks of all connections small.
            Ok(()) => Box::pin(describe(services, call, &id, group.topics)).await,
            Err(refusal) => Err(refusal),
        };
        let (code, message) = code_and_message(&outcome);
        let described = Group::default().with_group_id(group.group_id).with_topics(outcome.unwrap_or_default());
        groups.push(described.with_error_code(code).with_error_message(message));
    }
    DescribeShareGroupOffsetsResponse::default().with_groups(groups)
}

fn check(services: &Services, call: &Call<'_>, id: &GroupId) -> Result<(), Refusal> {
    check_enabled(services)?;
    call.authorize(Operation::Describe, Resource::Group(id.as_str())).map_err(plain)?;
    if id.as_str().is_empty() { Err(plain(ErrorCode::InvalidGroupId)) } else { Ok(()) }
}

async fn describe(
    services: &Services,
    call: &Call<'_>,
    id: &GroupId,
    wanted: Option<Vec<WantedTopic>>,
) -> Result<Vec<Topic>, Refusal> {
    let image = services.image();
    let may_see = |name: &str| call.allows(Operation::Describe, Resource::Topic(name));
    let wanted = match wanted {
        Some(wanted) => wanted,
        None => {
            let partitions = match services.groups.describe_share_group(id) {
                Err(refusal) if refusal.error == GroupError::UnknownGroup => BTreeMap::new(),
                group => group.map_err(group_refusal)?.partitions,
            };
            let named = partitions
                .into_iter()
                .filter_map(|(id, indexes)| Some((image.topic_by_id(id)?.name.as_str(), indexes)));
            let topics = named.filter(|(name, _)| may_see(name)).map(|(name, indexes)| {
                WantedTopic::default()
                    .with_topic_name(wire_name(name))
                    .with_partitions(indexes.iter().map(|index| index.0).collect())
            });
            topics.collect()
        }
    };
    let mut topics = Vec::with_capacity(wanted.len());
    for WantedTopic { topic_name, partitions: indexes, .. } in wanted {
        let topic = image.topic(&topic_name).filter(|_| may_see(&topic_name));
        let positions: Vec<Result<SharePosition, Refusal>> = match topic {
            Some(topic) => {
                let ids = indexes.iter().map(|index| (topic.id, PartitionIndex(*index))).collect();
                share_positions(services, id, ids)
                    .await
                    .into_iter()
                    .map(|position| position.or_else(unless_unknown))
                    .collect()
            }
            None if may_see(&topic_name) => vec![Ok(UNKNOWN); indexes.len()],
            None => {
                vec![Err(standard(ErrorCode::TopicAuthorizationFailed)); indexes.len()]
            }
        };
        let described = Topic::default()
            .with_topic_name(topic_name)
            .with_topic_id(topic.map(|topic| topic.id.0).unwrap_or_default());
        topics.push(described.with_partitions(indexes.into_iter().zip(positions).map(partition).collect()));
    }
    Ok(topics)
}

/// A partition that does not exist has no start offset, which is no error.
fn unless_unknown(error: StateError) -> Result<SharePosition, Refusal> {
    if error == StateError::UnknownPartition { Ok(UNKNOWN) } else { Err((state_error(error), Some(error.to_string()))) }
}

fn partition((index, outcome): (i32, Result<SharePosition, Refusal>)) -> Partition {
    let (code, message) = code_and_message(&outcome);
    let SharePosition { start, leader_epoch, lag } = outcome.unwrap_or(UNKNOWN);
    Partition::default()
        .with_partition_index(index)
        .with_start_offset(start.map_or(-1, |start| start.0))
        .with_leader_epoch(leader_epoch.0)
        .with_lag(lag.unwrap_or(-1))
        .with_error_code(code)
        .with_error_message(message)
}

/// The status of the group's partitions that this broker leads. Those without a window have only their totals, and no start offset.
fn statuses(services: &Services, call: &Call<'_>, id: &GroupId) -> Vec<Topic> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for led in services.shares.led(Some(id)) {
        if call.allows(Operation::Describe, Resource::Topic(led.partition.topic.as_str())) {
            let status = led.status.unwrap_or(ShareStatus {
                start_offset: -1,
                lag: -1,
                totals: led.totals,
                ..ShareStatus::default()
            });
            let described = Partition::default()
                .with_partition_index(led.partition.partition.0)
                .with_start_offset(status.start_offset);
            let json = serde_json::to_vec(&status).expect("a status has only numbers and text");
            topics
                .entry(led.partition.topic)
                .or_default()
                .push(described.with_lag(status.lag).with_unknown_tagged_field(SHARE_STATUS_TAG, json.into()));
        }
    }
    topics
        .into_iter()
        .map(|(name, partitions)| {
            Topic::default().with_topic_name(wire_name(name.as_str())).with_partitions(partitions)
        })
        .collect()
}
