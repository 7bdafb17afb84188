//! StreamsGroupDescribe (key 89), versions 0–1 (KIP-1071).
//!
//! Returns the state, topology and members of streams groups. A client that may not describe all topics of a group gets no details.
//! Klamm adds a tagged field that says why a group is not ready.
//!
//! Versions:
//! * 1: the name of the assignor (KIP-1357); the graph of processors (KIP-1331), which Klamm never stores
//!
//! Source: `KafkaApis.handleStreamsGroupDescribe`, `StreamsGroup.asDescribedGroup`.

use super::is_served;
use crate::api::errors::{ApiError, group_error};
use crate::api::groups::conversions::text;
use crate::api::names::{limit_repeats, wire_name};
use crate::api::{Call, Services};
use crate::coordinator::{
    DescribedStreamsMember, DetailedGroupError, GroupError, InternalTopic, STREAMS_ASSIGNOR, Subtopology, TaskId,
    TaskOffsets, Tasks, UserEndpoint, by_subtopology,
};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, PartitionIndex};
use crate::wire::ErrorCode;
use crate::wire::extensions::STREAMS_OBSTACLE_TAG;
use kafka_protocol::messages::streams_group_describe_response::{
    self as response, Assignment, DescribedGroup, Endpoint, KeyValue, Member, TaskIds, TaskOffset, TopicInfo,
};
use kafka_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The status for a requested graph of processors, which Klamm never stores.
const DESCRIPTION_NOT_STORED: i8 = 1;

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let mut groups = Vec::with_capacity(request.group_ids.len());
    for id in limit_repeats(request.group_ids, |id| Some(id.clone())) {
        let mut described = describe(services, call, id.as_str()).unwrap_or_else(|(code, message)| {
            DescribedGroup::default().with_error_code(code.code()).with_error_message(message.map(|text| text.into()))
        });
        if described.error_code == 0 && request.include_authorized_operations {
            described.authorized_operations = call.authorized_operations(Resource::Group(id.as_str()));
        }
        if described.error_code == 0 && request.include_topology_description {
            described.topology_description_status = DESCRIPTION_NOT_STORED;
        }
        groups.push(described.with_group_id(id));
    }
    StreamsGroupDescribeResponse::default().with_groups(groups)
}

fn describe(services: &Services, call: &Call<'_>, id: &str) -> Result<DescribedGroup, ApiError<Option<String>>> {
    if !is_served(services) {
        return Err((ErrorCode::UnsupportedVersion, None));
    }
    call.authorize(Operation::Describe, Resource::Group(id)).map_err(|code| (code, None))?;
    if id.is_empty() {
        return Err((ErrorCode::InvalidGroupId, None));
    }
    let refused = |DetailedGroupError { error, message }| {
        (group_error(error), (error == GroupError::UnknownGroup).then_some(message))
    };
    let group = services.groups.describe_streams_group(&GroupId::from(id)).map_err(refused)?;
    if !group.topology.topics().all(|name| call.allows(Operation::Describe, Resource::Topic(name))) {
        let message = "The described group uses topics that the client is not authorized to describe.";
        return Err((ErrorCode::TopicAuthorizationFailed, Some(message.into())));
    }
    let subtopologies = group.topology.subtopologies.iter().map(subtopology).collect();
    let topology =
        response::Topology::default().with_epoch(group.topology.epoch).with_subtopologies(Some(subtopologies));
    let mut described = DescribedGroup::default()
        .with_group_state(StrBytes::from_static_str(group.state))
        .with_group_epoch(group.epoch.0)
        .with_assignment_epoch(group.target_epoch.0)
        .with_assignor_name(Some(StrBytes::from_static_str(STREAMS_ASSIGNOR)))
        .with_topology(Some(topology))
        .with_members(group.members.iter().map(member).collect());
    described.unknown_tagged_fields.extend(group.obstacle.map(|reason| (STREAMS_OBSTACLE_TAG, reason.into())));
    Ok(described)
}

fn subtopology(subtopology: &Subtopology) -> response::Subtopology {
    let names = |names: &[Arc<str>]| names.iter().map(|name| wire_name(name)).collect();
    let internal = |topic: &InternalTopic| {
        TopicInfo::default()
            .with_name(wire_name(&topic.name))
            .with_partitions(topic.partitions)
            .with_replication_factor(topic.replication_factor)
            .with_topic_configs(pairs(&topic.configs))
    };
    response::Subtopology::default()
        .with_subtopology_id(text(&subtopology.id))
        .with_source_topics(names(&subtopology.sources))
        .with_repartition_sink_topics(names(&subtopology.repartition_sinks))
        .with_state_changelog_topics(subtopology.changelogs.iter().map(internal).collect())
        .with_repartition_source_topics(subtopology.repartition_sources.iter().map(internal).collect())
}

fn member(member: &DescribedStreamsMember) -> Member {
    let metadata = &member.metadata;
    let endpoint =
        |UserEndpoint { host, port }: &UserEndpoint| Endpoint::default().with_host(text(host)).with_port(*port);
    Member::default()
        .with_member_id(text(member.id.as_str()))
        .with_member_epoch(member.epoch.0)
        .with_instance_id(metadata.instance.as_deref().map(text))
        .with_rack_id(metadata.rack.as_deref().map(text))
        .with_client_id(text(&metadata.client_id))
        .with_client_host(text(&metadata.client_host))
        .with_topology_epoch(metadata.topology_epoch)
        .with_process_id(text(&metadata.process))
        .with_user_endpoint(metadata.endpoint.as_ref().map(endpoint))
        .with_client_tags(pairs(&metadata.tags))
        .with_task_offsets(task_offsets(&member.offsets))
        .with_task_end_offsets(task_offsets(&member.end_offsets))
        .with_assignment(assignment(&member.assigned))
        .with_target_assignment(assignment(&member.target))
}

fn pairs(pairs: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<KeyValue> {
    pairs.iter().map(|(key, value)| KeyValue::default().with_key(text(key)).with_value(text(value))).collect()
}

fn task_offsets(offsets: &TaskOffsets) -> Vec<TaskOffset> {
    let entry = |(task, offset): (&TaskId, &i64)| {
        let entry = TaskOffset::default().with_subtopology_id(text(&task.subtopology));
        entry.with_partition(task.partition.0).with_offset(*offset)
    };
    offsets.iter().map(entry).collect()
}

fn assignment(tasks: &Tasks) -> Assignment {
    let list = |(subtopology, partitions): (&Arc<str>, Vec<PartitionIndex>)| {
        let partitions = partitions.into_iter().map(|index| index.0).collect();
        TaskIds::default().with_subtopology_id(text(subtopology)).with_partitions(partitions)
    };
    let lists = |tasks: &BTreeSet<TaskId>| by_subtopology(tasks).into_iter().map(list).collect();
    Assignment::default().with_active_tasks(lists(&tasks.active)).with_standby_tasks(lists(&tasks.standby))
}
