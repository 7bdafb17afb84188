//! Checks a StreamsGroupHeartbeat independently of its group, in the same order and with the same messages as Kafka.
//!
//! Source: `KafkaApis.handleStreamsGroupHeartbeat`, `GroupCoordinatorService.throwIfStreamsGroupHeartbeatRequestIsInvalid`.

use crate::api::Call;
use crate::api::errors::ApiError;
use crate::coordinator::{TASKS_MAX, Topology};
use crate::security::{Operation, Resource};
use crate::types::{MemberEpoch, TopicName, is_internal, shortened};
use crate::wire::ErrorCode;
use kafka_protocol::messages::StreamsGroupHeartbeatRequest;
use std::collections::BTreeSet;

/// The rebalance timeout of a request that does not change it.
pub(super) const UNCHANGED: i32 = -1;
/// The longest id of a subtopology. Every task of a subtopology is compared and hashed with its id.
const ID_BYTES_MAX: usize = 255;
/// The number of topics that an error names.
const NAMED_TOPICS_MAX: usize = 10;

/// Checks the names of the topology's topics, and that the client may describe them.
pub(super) fn check_topics(call: &Call<'_>, topology: &Topology) -> Result<(), ApiError<Option<String>>> {
    let topics: BTreeSet<&str> = topology.topics().map(|name| &**name).collect();
    let those = |is_bad: fn(&str) -> bool| {
        let bad = topics.iter().filter(|name| is_bad(name)).take(NAMED_TOPICS_MAX);
        // A message must fit into a string of the protocol.
        let bad: Vec<&str> = bad.map(|name| shortened(name, 1000)).collect();
        (!bad.is_empty()).then(|| bad.join(","))
    };
    let invalid = |message| Err((ErrorCode::StreamsInvalidTopology, Some(message)));
    if let Some(names) = those(is_internal) {
        return invalid(format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited."));
    }
    if let Some(names) = those(|name| TopicName::new(name).is_err()) {
        return invalid(format!("Topic names {names} are not valid topic names."));
    }
    let authorize = |name: &&str| call.authorize(Operation::Describe, Resource::Topic(name));
    topics.iter().try_for_each(authorize).map_err(|code| (code, None))
}

/// Checks the other fields.
pub(super) fn check(request: &StreamsGroupHeartbeatRequest, topology: Option<&Topology>) -> Result<(), ApiError> {
    let invalid = |reason: &str| Err((ErrorCode::InvalidRequest, reason.to_owned()));
    let subtopologies = topology.map_or(&[][..], |topology| &topology.subtopologies);
    if subtopologies.iter().any(|subtopology| !subtopology.source_expressions.is_empty()) {
        return invalid("Regular expressions for source topics are not supported yet.");
    }
    for (name, text) in [
        ("MemberId", Some(&request.member_id)),
        ("GroupId", Some(&request.group_id.0)),
        ("InstanceId", request.instance_id.as_ref()),
        ("RackId", request.rack_id.as_ref()),
    ] {
        if text.is_some_and(|text| text.trim().is_empty()) {
            return invalid(&format!("{name} can't be empty."));
        }
    }
    let epoch = MemberEpoch(request.member_epoch);
    match epoch {
        MemberEpoch::FIRST => check_join(request, topology)?,
        MemberEpoch::AWAY if request.instance_id.is_none() => return invalid("InstanceId can't be null."),
        _ if epoch < MemberEpoch::AWAY => {
            return invalid(&format!("MemberEpoch is {epoch}, but must be greater than or equal to -2."));
        }
        _ => {}
    }
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    if lists.iter().any(|list| list.is_some() != lists[0].is_some()) {
        return invalid("If one task-type is non-null, all must be non-null.");
    }
    if epoch != MemberEpoch::FIRST && topology.is_some() {
        return invalid("Topology can only be provided when (re-)joining.");
    }
    let tasks = lists.into_iter().flatten().flatten();
    let offsets = [&request.task_offsets, &request.task_end_offsets];
    let ids = tasks.clone().map(|tasks| tasks.subtopology_id.len());
    let ids = ids.chain(offsets.into_iter().flatten().flatten().map(|offset| offset.subtopology_id.len()));
    if ids.chain(subtopologies.iter().map(|subtopology| subtopology.id.len())).any(|bytes| bytes > ID_BYTES_MAX) {
        return invalid(&format!("SubtopologyId can't be longer than {ID_BYTES_MAX} bytes."));
    }
    let task_count: usize = tasks.map(|tasks| tasks.partitions.len()).sum();
    if offsets.into_iter().flatten().map(Vec::len).chain([task_count]).any(|count| count > TASKS_MAX) {
        return invalid(&format!("A member can't have more than {TASKS_MAX} tasks."));
    }
    Ok(())
}

fn check_join(request: &StreamsGroupHeartbeatRequest, topology: Option<&Topology>) -> Result<(), ApiError> {
    let invalid = |reason: String| Err((ErrorCode::InvalidRequest, reason));
    if request.rebalance_timeout_ms == UNCHANGED {
        return invalid("RebalanceTimeoutMs must be provided in first request.".into());
    }
    for (name, list) in
        [("Active", &request.active_tasks), ("Standby", &request.standby_tasks), ("Warmup", &request.warmup_tasks)]
    {
        if list.as_ref().is_none_or(|list| !list.is_empty()) {
            return invalid(format!("{name}Tasks must be empty when (re-)joining."));
        }
    }
    let Some(topology) = topology else { return invalid("Topology must be non-null when (re-)joining.".into()) };
    let mut changelogs = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.changelogs);
    let Some(sized) = changelogs.find(|changelog| changelog.partitions != 0) else { return Ok(()) };
    let message = format!(
        "Changelog topic {} must have an undefined partition count, but it is set to {}.",
        sized.name, sized.partitions
    );
    Err((ErrorCode::StreamsInvalidTopology, message))
}
