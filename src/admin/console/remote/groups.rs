//! The groups that other brokers coordinate. All public functions block the calling thread.
//!
//! Invariant: the number of requests depends on the number of brokers, not on the number of groups.

use super::{
    ANY_NAME, CHANGE_TIMEOUT, check, collect, coordinators, is_denial, leader, partition_of, partitions_of, send,
    send_within,
};
use crate::admin::console::groups::{Description, Member, Position, SHARE_STATES_TIMEOUT};
use crate::admin::console::visit::Visit;
use crate::admin::problem::Problem;
use crate::client::{text, topic_name};
use crate::coordinator::{Commit, GroupKind, OFFSETS_TOPIC};
use crate::types::{BrokerId, GroupId, Offset, TopicId, TopicPartition};
use crate::wire::messages::DescribeShareGroupOffsetsRequest;
use crate::wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use crate::wire::share_status::{STATUS_TAG, ShareStatus};
use crate::wire::{NONE, assigned_partitions};
use axum::http::StatusCode;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, GroupId as WireId, ListGroupsRequest,
    OffsetCommitRequest, OffsetFetchRequest, ShareGroupDescribeRequest,
};
use std::collections::{BTreeSet, HashMap};
use tokio::time::timeout;

/// Stands for the missing coordinator among the brokers that a page could not ask.
const NO_BROKER: BrokerId = BrokerId(-1);
const KINDS: [GroupKind; 3] = [GroupKind::Classic, GroupKind::Consumer, GroupKind::Share];
const STATES: [&str; 6] = ["Empty", "Stable", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"];

/// The coordinator of a group, if that is another broker.
pub(in crate::admin::console) fn coordinator(visit: &Visit, id: &GroupId) -> Option<BrokerId> {
    leader(visit, OFFSETS_TOPIC, visit.services().groups.partition_of(id)?)
}

/// Checks that the partition that stores a group has a leader. Without one, it is unknown whether the group exists.
pub(in crate::admin::console) fn check_coordinator(visit: &Visit, id: &GroupId) -> Result<(), Problem> {
    let image = visit.services().image();
    let Some(index) = visit.services().groups.partition_of(id) else { return Ok(()) };
    let partition = image.topic(OFFSETS_TOPIC).and_then(|topic| topic.partition(index));
    if partition.is_none_or(|partition| partition.leader.is_some()) {
        return Ok(());
    }
    let sentence = format!("Group {id} is stored in {OFFSETS_TOPIC}-{}, which has no leader. See Overview.", index.0);
    Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, sentence))
}

/// The names of all groups.
pub(in crate::admin::console) fn names(visit: &Visit) -> Vec<GroupId> {
    collect(visit, coordinators(visit, OFFSETS_TOPIC), async |broker| {
        Ok(list(visit, broker).await?.into_iter().map(|(id, _)| id.as_str().into()).collect())
    })
}

/// All groups whose names are wanted.
pub(in crate::admin::console) fn all(visit: &Visit, is_wanted: &dyn Fn(&str) -> bool) -> Vec<Description> {
    let image = visit.services().image();
    if image.topic(OFFSETS_TOPIC).is_some_and(|topic| topic.partitions.iter().any(|of| of.leader.is_none())) {
        let sentence = format!("Groups may be missing, because partitions of {OFFSETS_TOPIC} have no leader.");
        visit.failed_brokers.lock().insert(NO_BROKER, Problem::new(StatusCode::SERVICE_UNAVAILABLE, sentence));
    }
    collect(visit, coordinators(visit, OFFSETS_TOPIC), async |broker| describe(visit, broker, is_wanted).await)
}

/// One group, if it exists.
pub(in crate::admin::console) fn one(
    visit: &Visit,
    broker: BrokerId,
    id: &str,
) -> Result<Option<Description>, Problem> {
    Ok(visit.wait(describe(visit, broker, &|name| name == id))?.pop())
}

async fn list(visit: &Visit, broker: BrokerId) -> Result<Vec<(WireId, GroupKind)>, Problem> {
    if visit.services().authorizer.is_on() {
        let any =
            send(visit, broker, DescribeGroupsRequest::default().with_groups(vec![WireId(text(ANY_NAME))])).await?;
        any.groups.iter().filter(|of| is_denial(of.error_code)).try_for_each(|of| check(broker, of.error_code))?;
    }
    let response = send(visit, broker, ListGroupsRequest::default()).await?;
    check(broker, response.error_code)?;
    let kind = |name: &str| KINDS.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name));
    Ok(response.groups.into_iter().filter_map(|group| Some((group.group_id, kind(&group.group_type)?))).collect())
}

/// A group that is deleted or converted between two requests is left out.
async fn describe(
    visit: &Visit,
    broker: BrokerId,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Result<Vec<Description>, Problem> {
    let (listed, mut groups) = (list(visit, broker).await?, Vec::new());
    for kind in KINDS {
        let ids = listed.iter().filter(|(id, of)| *of == kind && is_wanted(id)).map(|(id, _)| id.clone());
        let ids: Vec<WireId> = ids.collect();
        let (mut positions, described) = match kind {
            _ if ids.is_empty() => continue,
            GroupKind::Classic => (offsets(visit, broker, &ids).await?, classic_groups(visit, broker, ids).await?),
            GroupKind::Consumer => (offsets(visit, broker, &ids).await?, consumer_groups(visit, broker, ids).await?),
            GroupKind::Share => (start_offsets(visit, broker, &ids).await?, share_groups(visit, broker, ids).await?),
        };
        groups.extend(described.into_iter().map(|group| {
            let positions = positions.remove(&group.id).unwrap_or_default();
            Description { positions, ..group }
        }));
    }
    Ok(groups)
}

fn description(id: &str, kind: GroupKind, (state, assignor): (&str, &str), members: Vec<Member>) -> Description {
    let state = STATES.into_iter().find(|known| *known == state).unwrap_or("Unknown");
    Description { id: id.into(), kind, state, assignor: assignor.into(), members, positions: Vec::new() }
}

async fn classic_groups(visit: &Visit, broker: BrokerId, ids: Vec<WireId>) -> Result<Vec<Description>, Problem> {
    let found = send(visit, broker, DescribeGroupsRequest::default().with_groups(ids)).await?.groups;
    let groups = found.iter().filter(|group| group.error_code == NONE).map(|group| {
        let members = group.members.iter().map(|of| Member {
            instance_id: of.group_instance_id.as_deref().map(str::to_owned),
            ..Member::new(&of.member_id, &of.client_id, &of.client_host, assigned_partitions(&of.member_assignment))
        });
        description(&group.group_id, GroupKind::Classic, (&group.group_state, &group.protocol_data), members.collect())
    });
    Ok(groups.collect())
}

async fn consumer_groups(visit: &Visit, broker: BrokerId, ids: Vec<WireId>) -> Result<Vec<Description>, Problem> {
    let found = send(visit, broker, ConsumerGroupDescribeRequest::default().with_group_ids(ids)).await?.groups;
    let groups = found.iter().filter(|group| group.error_code == NONE).map(|group| {
        let members = group.members.iter().map(|of| {
            let topics = of.assignment.topic_partitions.iter();
            let partitions = topics.flat_map(|topic| partitions_of(&topic.topic_name, &topic.partitions)).collect();
            let instance_id = of.instance_id.as_deref().map(str::to_owned);
            Member { instance_id, ..Member::new(&of.member_id, &of.client_id, &of.client_host, partitions) }
        });
        description(&group.group_id, GroupKind::Consumer, (&group.group_state, &group.assignor_name), members.collect())
    });
    Ok(groups.collect())
}

async fn share_groups(visit: &Visit, broker: BrokerId, ids: Vec<WireId>) -> Result<Vec<Description>, Problem> {
    let found = send(visit, broker, ShareGroupDescribeRequest::default().with_group_ids(ids)).await?.groups;
    let groups = found.iter().filter(|group| group.error_code == NONE).map(|group| {
        let members = group.members.iter().map(|of| {
            let topics = of.assignment.topic_partitions.iter();
            let partitions = topics.flat_map(|topic| partitions_of(&topic.topic_name, &topic.partitions));
            Member::new(&of.member_id, &of.client_id, &of.client_host, partitions.collect())
        });
        description(&group.group_id, GroupKind::Share, (&group.group_state, &group.assignor_name), members.collect())
    });
    Ok(groups.collect())
}

/// The committed offsets of one group.
pub(in crate::admin::console) fn committed(
    visit: &Visit,
    broker: BrokerId,
    id: &GroupId,
) -> Result<Vec<Position>, Problem> {
    Ok(visit.wait(offsets(visit, broker, &[wire_id(id)]))?.remove(id).unwrap_or_default())
}

async fn offsets(visit: &Visit, broker: BrokerId, ids: &[WireId]) -> Result<HashMap<GroupId, Vec<Position>>, Problem> {
    let group = |id: &WireId| OffsetFetchRequestGroup::default().with_group_id(id.clone()).with_topics(None);
    let request = OffsetFetchRequest::default().with_groups(ids.iter().map(group).collect());
    let (image, mut groups) = (visit.services().image(), HashMap::<GroupId, Vec<Position>>::new());
    for group in send(visit, broker, request).await?.groups {
        check(broker, group.error_code)?;
        let positions = groups.entry(group.group_id.as_str().into()).or_default();
        for topic in group.topics {
            // From version 10 on, the response has only the topic's id.
            let name = image.topic_by_id(TopicId(topic.topic_id)).map_or(&**topic.name, |topic| topic.name.as_str());
            for found in topic.partitions.iter().filter(|found| found.committed_offset >= 0) {
                positions.extend(partition_of(name, found.partition_index).map(|partition| Position {
                    metadata: found.metadata.as_deref().unwrap_or_default().into(),
                    ..Position::new(partition, Some(Offset(found.committed_offset)))
                }));
            }
        }
        positions.sort_by(|a, b| a.partition.cmp(&b.partition));
    }
    Ok(groups)
}

fn start_offsets_request(ids: &[WireId]) -> DescribeShareGroupOffsetsRequest {
    let group =
        |id: &WireId| DescribeShareGroupOffsetsRequestGroup::default().with_group_id(id.clone()).with_topics(None);
    DescribeShareGroupOffsetsRequest::default().with_groups(ids.iter().map(group).collect())
}

async fn start_offsets(
    visit: &Visit,
    broker: BrokerId,
    ids: &[WireId],
) -> Result<HashMap<GroupId, Vec<Position>>, Problem> {
    let mut groups = HashMap::<GroupId, Vec<Position>>::new();
    // The broker may wait for a share coordinator that is down. The rest of its groups is still worth showing.
    let Ok(response) = timeout(SHARE_STATES_TIMEOUT, send(visit, broker, start_offsets_request(ids))).await else {
        return Ok(groups);
    };
    for group in response?.groups {
        let positions = groups.entry(group.group_id.as_str().into()).or_default();
        for topic in group.topics {
            for found in topic.partitions {
                let [start, lag] = [found.start_offset, found.lag].map(|number| (number >= 0).then_some(number));
                let name = partition_of(&topic.topic_name, found.partition_index);
                positions.extend(name.map(|name| Position { lag, ..Position::new(name, start.map(Offset)) }));
            }
        }
    }
    Ok(groups)
}

/// The status of the partitions of these share groups at their leaders. A leader that is Apache Kafka has none.
pub(in crate::admin::console) fn statuses(
    visit: &Visit,
    groups: &[Description],
) -> Vec<(GroupId, TopicPartition, ShareStatus)> {
    let partitions = groups.iter().flat_map(|group| &group.positions).map(|position| &position.partition);
    let leaders: BTreeSet<BrokerId> =
        partitions.filter_map(|of| leader(visit, of.topic.as_str(), of.partition)).collect();
    let ids: Vec<WireId> = groups.iter().map(|group| wire_id(&group.id)).collect();
    collect(visit, leaders, async |broker| {
        let request = start_offsets_request(&ids).with_unknown_tagged_field(STATUS_TAG, Default::default());
        let mut statuses = Vec::new();
        for group in send(visit, broker, request).await?.groups {
            for topic in group.topics {
                statuses.extend(topic.partitions.iter().filter_map(|found| {
                    let status = serde_json::from_slice(found.unknown_tagged_fields.get(&STATUS_TAG)?).ok()?;
                    let name = partition_of(&topic.topic_name, found.partition_index)?;
                    Some((group.group_id.as_str().into(), name, status))
                }));
            }
        }
        Ok(statuses)
    })
}

/// Commits offsets for a group without members.
pub(in crate::admin::console) fn commit(
    visit: &Visit,
    broker: BrokerId,
    id: &GroupId,
    commits: &[Commit],
) -> Result<(), Problem> {
    let image = visit.services().image();
    let topics = commits.chunk_by(|a, b| a.topic == b.topic).map(|commits| {
        let partitions = commits.iter().map(|Commit { partition, committed, .. }| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition.0)
                .with_committed_offset(committed.offset.0)
                .with_committed_metadata(Some(text(&committed.metadata)))
        });
        let name = commits[0].topic.as_str();
        let topic = OffsetCommitRequestTopic::default().with_name(topic_name(name));
        let id = image.topic(name).map(|topic| topic.id.0).unwrap_or_default();
        topic.with_topic_id(id).with_partitions(partitions.collect())
    });
    let request = OffsetCommitRequest::default().with_group_id(wire_id(id)).with_topics(topics.collect());
    let response = visit.wait(send_within(visit, broker, CHANGE_TIMEOUT, request))?;
    response.topics.iter().flat_map(|topic| &topic.partitions).try_for_each(|result| check(broker, result.error_code))
}

/// Deletes a group without members.
pub(in crate::admin::console) fn delete(visit: &Visit, broker: BrokerId, id: &GroupId) -> Result<(), Problem> {
    let request = DeleteGroupsRequest::default().with_groups_names(vec![wire_id(id)]);
    let response = visit.wait(send_within(visit, broker, CHANGE_TIMEOUT, request))?;
    response.results.iter().try_for_each(|result| check(broker, result.error_code))
}

fn wire_id(id: &GroupId) -> WireId {
    WireId(text(id.as_str()))
}
