//! StreamsGroupHeartbeat (key 88), versions 0–1 (KIP-1071).
//!
//! The threads of a Kafka Streams application use it to join and leave, to extend their session, and to get their tasks. A heartbeat also
//! creates the internal topics that are missing.
//!
//! Versions:
//! * 1: the status MISSING_CLIENT_TAGS; the acceptable recovery lag has 64 bits
//!
//! Source: `KafkaApis.handleStreamsGroupHeartbeat`.

use super::validation::{self, UNCHANGED};
use super::{internal_topics, is_served};
use crate::api::errors::{ApiError, group_error};
use crate::api::groups::conversions::{owned, text};
use crate::api::names::wire_name;
use crate::api::response::milliseconds;
use crate::api::{Call, Services};
use crate::coordinator::{
    CopartitionGroup, DetailedGroupError, EndpointPartitions, HeartbeatAction, InternalTopic, StatusCode,
    StreamsHeartbeat, StreamsReply, Subtopology, TaskId, TaskOffsets, Tasks, Topology, UserEndpoint, by_subtopology,
};
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, MemberEpoch, MemberId, PartitionIndex, shortened};
use crate::wire::ErrorCode;
use kafka_protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TopicName, streams_group_heartbeat_request as request,
    streams_group_heartbeat_response as response,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const VERSION_CLIENT_TAGS: i16 = 1;
/// Kafka's default of the lag up to which a warm-up task has caught up. Klamm assigns no such tasks.
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;

/// The maximum length of a status, which may quote the client's input. Clients reject strings above 32,767 bytes.
const DETAIL_BYTES_MAX: usize = 4000;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: StreamsGroupHeartbeatRequest,
) -> StreamsGroupHeartbeatResponse {
    respond(services, call, &request).await.unwrap_or_else(|(code, message)| {
        if matches!(code, ErrorCode::StreamsInvalidTopology | ErrorCode::UnsupportedVersion) {
            let reason = message.as_deref().unwrap_or(
                "streams groups are disabled; upgrade the feature streams.version to 1, and list streams in \
                 group.coordinator.rebalance.protocols",
            );
            info!(group = %request.group_id.0, client_id = call.client_id, reason, "refused a member of a streams group");
        }
        StreamsGroupHeartbeatResponse::default()
            .with_error_code(code.code())
            .with_error_message(message.map(|message| text(&message)))
    })
}

async fn respond(
    services: &Services,
    call: &Call<'_>,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<StreamsGroupHeartbeatResponse, ApiError<Option<String>>> {
    if !is_served(services) {
        return Err((ErrorCode::UnsupportedVersion, None));
    }
    let group = GroupId::from(request.group_id.as_str());
    call.authorize(Operation::Read, Resource::Group(group.as_str())).map_err(|code| (code, None))?;
    let topology = request.topology.as_ref().map(topology);
    topology.iter().try_for_each(|topology| validation::check_topics(call, topology))?;
    validation::check(request, topology.as_ref()).map_err(|(code, message)| (code, Some(message)))?;
    let refused = |DetailedGroupError { error, message }| (group_error(error), Some(message));
    let heartbeat = heartbeat(call, request, topology);
    let mut reply = services.groups.streams_group_heartbeat(&group, &heartbeat).await.map_err(refused)?;
    let settings = services.settings().streams_group(services.image().group_configs.get(group.as_str()));
    if !reply.missing_topics.is_empty()
        && let Err(error) = Box::pin(internal_topics::create(services, call, &group, &reply.missing_topics)).await
    {
        let error = shortened(&error, DETAIL_BYTES_MAX);
        services.groups.report_creation_error(&group, error);
        let missing = reply.statuses.iter_mut().filter(|status| status.code == StatusCode::MissingInternalTopics);
        missing.for_each(|status| status.detail = format!("{}; {error}", status.detail));
        // Each heartbeat is another attempt.
        reply.interval = settings.heartbeat_interval;
    }
    Ok(response(call.version, reply, settings.task_offset_interval).with_member_id(request.member_id.clone()))
}

fn heartbeat(call: &Call<'_>, request: &StreamsGroupHeartbeatRequest, topology: Option<Topology>) -> StreamsHeartbeat {
    let standby = request.standby_tasks.iter().chain(&request.warmup_tasks).flatten();
    let tasks = |active: &Vec<request::TaskIds>| Tasks { active: task_set(active), standby: task_set(standby) };
    let endpoint = |endpoint: &request::Endpoint| UserEndpoint { host: (*endpoint.host).into(), port: endpoint.port };
    StreamsHeartbeat {
        member_id: MemberId::from(request.member_id.as_str()),
        action: HeartbeatAction::for_epoch(MemberEpoch(request.member_epoch)),
        instance: owned(&request.instance_id),
        rack: owned(&request.rack_id),
        rebalance_timeout: Some(request.rebalance_timeout_ms).filter(|time| *time != UNCHANGED).map(milliseconds),
        topology: topology.map(Arc::new),
        owned: request.active_tasks.as_ref().map(tasks),
        process: owned(&request.process_id),
        endpoint: request.user_endpoint.as_ref().map(endpoint),
        tags: request.client_tags.as_deref().map(pairs),
        offsets: request.task_offsets.as_deref().map(task_offsets),
        end_offsets: request.task_end_offsets.as_deref().map(task_offsets),
        shuts_down: request.shutdown_application,
        endpoints_epoch: request.endpoint_information_epoch,
        client_id: call.client_id.unwrap_or_default().into(),
        client_host: format!("/{}", call.client.host()).into(),
    }
}

fn topology(topology: &request::Topology) -> Topology {
    let names = |names: &[TopicName]| names.iter().map(|name| name.as_str().into()).collect();
    let internal = |topic: &request::TopicInfo| InternalTopic {
        name: topic.name.as_str().into(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        configs: pairs(&topic.topic_configs),
    };
    let copartition_group = |group: &request::CopartitionGroup| CopartitionGroup {
        sources: group.source_topics.clone(),
        source_expressions: group.source_topic_regex.clone(),
        repartition_sources: group.repartition_source_topics.clone(),
    };
    let subtopology = |subtopology: &request::Subtopology| Subtopology {
        id: subtopology.subtopology_id.as_str().into(),
        sources: names(&subtopology.source_topics),
        source_expressions: subtopology.source_topic_regex.iter().map(|text| text.as_str().into()).collect(),
        changelogs: subtopology.state_changelog_topics.iter().map(internal).collect(),
        repartition_sinks: names(&subtopology.repartition_sink_topics),
        repartition_sources: subtopology.repartition_source_topics.iter().map(internal).collect(),
        copartition_groups: subtopology.copartition_groups.iter().map(copartition_group).collect(),
    };
    Topology { epoch: topology.epoch, subtopologies: topology.subtopologies.iter().map(subtopology).collect() }
}

fn pairs(pairs: &[request::KeyValue]) -> BTreeMap<Arc<str>, Arc<str>> {
    pairs.iter().map(|pair| (pair.key.as_str().into(), pair.value.as_str().into())).collect()
}

fn task_set<'a>(lists: impl IntoIterator<Item = &'a request::TaskIds>) -> BTreeSet<TaskId> {
    let mut tasks = BTreeSet::new();
    for list in lists {
        let subtopology: Arc<str> = list.subtopology_id.as_str().into();
        let task = |partition: &i32| TaskId { subtopology: subtopology.clone(), partition: PartitionIndex(*partition) };
        tasks.extend(list.partitions.iter().map(task));
    }
    tasks
}

fn task_offsets(offsets: &[request::TaskOffset]) -> TaskOffsets {
    let entry = |entry: &request::TaskOffset| {
        let subtopology = entry.subtopology_id.as_str().into();
        (TaskId { subtopology, partition: PartitionIndex(entry.partition) }, entry.offset)
    };
    Arc::new(offsets.iter().map(entry).collect())
}

fn response(version: i16, reply: StreamsReply, task_offset_interval: Duration) -> StreamsGroupHeartbeatResponse {
    let statuses = reply.statuses.into_iter();
    let statuses =
        statuses.filter(|status| version >= VERSION_CLIENT_TAGS || status.code != StatusCode::MissingClientTags);
    let statuses = statuses.map(|status| {
        response::Status::default()
            .with_status_code(status.code as i8)
            .with_status_detail(text(shortened(&status.detail, DETAIL_BYTES_MAX)))
    });
    let response =
        StreamsGroupHeartbeatResponse::default().with_member_epoch(reply.epoch.0).with_status(Some(statuses.collect()));
    if reply.epoch < MemberEpoch::FIRST {
        return response;
    }
    response
        .with_heartbeat_interval_ms(i32::try_from(reply.interval.as_millis()).unwrap_or(i32::MAX).max(1))
        .with_task_offset_interval_ms(i32::try_from(task_offset_interval.as_millis()).unwrap_or(i32::MAX))
        .with_acceptable_recovery_lag(ACCEPTABLE_RECOVERY_LAG)
        .with_active_tasks(reply.tasks.as_ref().map(|tasks| task_lists(&tasks.active)))
        .with_standby_tasks(reply.tasks.as_ref().map(|tasks| task_lists(&tasks.standby)))
        .with_warmup_tasks(reply.tasks.map(|_| Vec::new()))
        .with_endpoint_information_epoch(reply.endpoints_epoch)
        .with_partitions_by_user_endpoint(reply.endpoints.map(|all| all.iter().map(endpoint_partitions).collect()))
}

fn task_lists(tasks: &BTreeSet<TaskId>) -> Vec<response::TaskIds> {
    let list = |(subtopology, partitions): (&Arc<str>, Vec<PartitionIndex>)| {
        let partitions = partitions.into_iter().map(|index| index.0).collect();
        response::TaskIds::default().with_subtopology_id(text(subtopology)).with_partitions(partitions)
    };
    by_subtopology(tasks).into_iter().map(list).collect()
}

fn endpoint_partitions(entry: &EndpointPartitions) -> response::EndpointToPartitions {
    let topic = |(name, partitions): (&Arc<str>, &Vec<PartitionIndex>)| {
        let partitions = partitions.iter().map(|index| index.0).collect();
        response::TopicPartition::default().with_topic(wire_name(name)).with_partitions(partitions)
    };
    let UserEndpoint { host, port } = &entry.endpoint;
    response::EndpointToPartitions::default()
        .with_user_endpoint(response::Endpoint::default().with_host(text(host)).with_port(*port))
        .with_active_partitions(entry.active.iter().map(topic).collect())
        .with_standby_partitions(entry.standby.iter().map(topic).collect())
}
