//! Reassignments of partitions to other brokers.
//!
//! While one is in progress, the replicas are the new ones, followed by those that will be removed. It ends with the AlterPartition
//! request that brings the last new replica into the ISR.
//!
//! Neither a move nor its cancellation removes a replica that the partition needs for `min.insync.replicas`. A move
//! waits until enough target replicas are in sync.
//!
//! If the replicas that stay in sync are on one machine, both also wait until one of them reports that it has synced its log.
//! Meanwhile, a cancellation is a move that removes the new replicas.
//!
//! If no original replica is in sync, a cancellation is an unclean election, and running brokers set the removed
//! replicas aside. The controller compares the logs of the running original replicas, if eligible leader replicas are
//! enabled and all original replicas are on registered brokers that report their logs. Otherwise, it elects the first
//! original replica that is eligible, or else the first in the list.
//!
//! Source: `ReplicationControlManager.alterPartitionReassignments`, `PartitionReassignmentRevert` (KIP-455).

use super::ClusterSettings;
use super::changes::Changes;
use super::partition_change::{Election, PartitionChange, drops_needed_copy};
use super::request_error::{PartitionErrors, RequestError};
use crate::client::topic_name;
use crate::controller::Decision;
use crate::controller::topic::check_assignment;
use crate::metadata::records::LeaderRecoveryState;
use crate::metadata::{Broker, ClusterImage, PartitionRegistration, Topic};
use crate::types::{BrokerId, PartitionEpoch, PartitionIndex, QUOTED_BYTES_MAX, TopicId, shortened};
use crate::wire::ErrorCode;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{self, AlterPartitionReassignmentsRequest, ListPartitionReassignmentsRequest};
use std::collections::BTreeSet;

pub(super) fn decide(
    image: &ClusterImage,
    settings: &ClusterSettings,
    request: &AlterPartitionReassignmentsRequest,
) -> Decision<Vec<ReassignableTopicResponse>> {
    let mut changes = Changes::new(image, settings);
    let mut errors = PartitionErrors::default();
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|wanted| {
            let target = wanted.replicas.as_ref().map(|target| target.iter().map(|id| BrokerId(id.0)).collect());
            let may_change_factor = request.allow_replication_factor_change;
            let altered =
                find(&changes, topic.name.as_str(), wanted.partition_index).and_then(|(topic, index)| match target {
                    Some(target) => reassign(&mut changes, topic, index, target, may_change_factor),
                    None => cancel(&mut changes, topic, index),
                });
            let (code, text) = errors.code_and_message(altered);
            let answer = ReassignablePartitionResponse::default().with_partition_index(wanted.partition_index);
            answer.with_error_code(code).with_error_message(text)
        });
        let partitions = partitions.collect();
        ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
    });
    let topics = topics.collect();
    changes.with_reply(topics)
}

/// Ends the reassignments that have waited for the disk of `broker`, which has synced its replicas in these partition epochs.
pub(super) fn decide_synced(
    image: &ClusterImage,
    settings: &ClusterSettings,
    broker: BrokerId,
    synced: &[(TopicId, PartitionIndex, PartitionEpoch)],
) -> Decision<()> {
    let mut changes = Changes::new(image, settings);
    for (id, index, epoch) in synced {
        if let Some(topic) = image.topic_by_id(*id)
            && changes.partition(topic, *index).is_some_and(|partition| partition.partition_epoch == *epoch)
        {
            changes.change(topic, *index, &PartitionChange { synced: Some(broker), ..PartitionChange::default() });
        }
    }
    changes.with_reply(())
}

fn find<'a>(changes: &Changes<'a>, name: &str, index: i32) -> Result<(&'a Topic, PartitionIndex), RequestError> {
    let unknown = |text: String| RequestError::new(ErrorCode::UnknownTopicOrPartition, text);
    let topic = changes.image().topic(name);
    let topic =
        topic.ok_or_else(|| unknown(format!("Unable to find a topic named {}.", shortened(name, QUOTED_BYTES_MAX))))?;
    match topic.partition(PartitionIndex(index)) {
        Some(_) => Ok((topic, PartitionIndex(index))),
        None => Err(unknown(format!("Unable to find partition {name}:{index}."))),
    }
}

/// Begins a reassignment. It completes at once if nothing has to be copied or synced.
fn reassign<'a>(
    changes: &mut Changes<'a>,
    topic: &'a Topic,
    index: PartitionIndex,
    target: Vec<BrokerId>,
    may_change_factor: bool,
) -> Result<(), RequestError> {
    let Some(partition) = changes.partition(topic, index) else { return Ok(()) };
    check_target(changes.image(), partition, &target)?;
    let factor = partition.replicas.len() - partition.placement.removing.len();
    if !may_change_factor && factor != target.len() {
        let text = format!("The replication factor is changed from {factor} to {}", target.len());
        return Err(RequestError::new(ErrorCode::InvalidReplicationFactor, text));
    }
    let change = move_to(partition, &target);
    changes.change(topic, index, &change);
    Ok(())
}

fn move_to(partition: &PartitionRegistration, target: &[BrokerId]) -> PartitionChange {
    // Replicas that an earlier reassignment has added stay in the list, so that a cancellation returns to the original ones.
    let (current, added) = (&partition.replicas, &partition.placement.adding);
    let is_new = |id: &&BrokerId| !current.contains(id);
    let adding: BTreeSet<BrokerId> = target.iter().filter(is_new).chain(added).copied().collect();
    let removing: BTreeSet<BrokerId> = current.iter().filter(|id| !target.contains(id)).copied().collect();
    let (adding, removing): (Vec<_>, Vec<_>) = (adding.into_iter().collect(), removing.into_iter().collect());
    let replicas = Some([target, &removing].concat());
    let (adding, removing) = (Some(adding), Some(removing));
    PartitionChange { replicas, adding, removing, ..PartitionChange::default() }
}

/// A reassignment in progress may keep earlier replicas on unregistered brokers, as its cancellation would. Kafka refuses that.
fn check_target(
    image: &ClusterImage,
    partition: &PartitionRegistration,
    target: &[BrokerId],
) -> Result<(), RequestError> {
    let is_registered = |id: &BrokerId| image.brokers.contains_key(id);
    let may_keep = is_in_progress(partition) && target.iter().any(is_registered);
    let mut missing = BTreeSet::new();
    let mut checked = Vec::new();
    for id in target {
        let is_earlier = partition.replicas.contains(id) && !partition.placement.adding.contains(id);
        let is_kept = may_keep && is_earlier && !is_registered(id) && missing.insert(*id);
        if !is_kept {
            checked.push(id.0);
        }
    }
    check_assignment(image, &checked, checked.len())?;
    Ok(())
}

/// Returns to the replicas before the reassignment.
fn cancel<'a>(changes: &mut Changes<'a>, topic: &'a Topic, index: PartitionIndex) -> Result<(), RequestError> {
    let Some(partition) = changes.partition(topic, index) else { return Ok(()) };
    if !is_in_progress(partition) {
        return Err(RequestError::new(ErrorCode::NoReassignmentInProgress, ""));
    }
    let is_original = |id: &&BrokerId| !partition.placement.adding.contains(id);
    let replicas: Vec<_> = partition.replicas.iter().filter(is_original).copied().collect();
    let mut isr: Vec<_> = partition.isr.iter().filter(is_original).copied().collect();
    let election = changes.election(topic);
    let drops_copy = drops_needed_copy(partition, &replicas, &isr, changes.min_insync_replicas(topic, partition));
    let mut recovery = None;
    if isr.is_empty() {
        // Only new replicas are in sync. An old one would lose records.
        if election != Election::Unclean {
            let text = format!(
                "Unable to revert partition assignment for {}:{index} because it would require an unclean leader election.",
                topic.name
            );
            return Err(RequestError::new(ErrorCode::InvalidReplicaAssignment, text));
        }
        if !can_compare_logs(changes, &replicas) {
            let eligible = replicas.iter().find(|id| partition.placement.eligible.contains(id));
            isr.extend(eligible.or(replicas.first()));
            // The election below takes a member of the new ISR, so it would count as clean.
            recovery = Some(LeaderRecoveryState::Recovering);
        }
    } else if drops_copy && has_registered_new_copy(changes.image(), partition) {
        let text = format!(
            "Unable to revert partition assignment for {}:{index} because its records would have fewer than min.insync.replicas \
             copies. Start the brokers of the earlier replicas, reassign it to the replicas that are in sync, or unregister the brokers \
             of new replicas that are gone for good.",
            topic.name
        );
        return Err(RequestError::new(ErrorCode::InvalidReplicaAssignment, text));
    } else if !drops_copy && partition.leader.is_some() && changes.share_machine(&isr) {
        let change = move_to(partition, &replicas);
        changes.change(topic, index, &change);
        return Ok(());
    }
    let (isr, replicas, adding, removing) = (Some(isr), Some(replicas), Some(Vec::new()), Some(Vec::new()));
    let change = PartitionChange { isr, replicas, adding, removing, recovery, election, ..PartitionChange::default() };
    changes.change(topic, index, &change);
    Ok(())
}

/// Whether a new replica has the committed records, on a broker that the operator has not given up.
fn has_registered_new_copy(image: &ClusterImage, partition: &PartitionRegistration) -> bool {
    let placement = &partition.placement;
    let mut copies = partition.isr.iter().chain(placement.eligible.iter());
    copies.any(|id| placement.adding.contains(id) && image.brokers.contains_key(id))
}

/// Whether a partition with these replicas can be left with an empty ISR, so that the one with the best log is elected.
fn can_compare_logs(changes: &Changes<'_>, replicas: &[BrokerId]) -> bool {
    let reports_logs = |id: &BrokerId| changes.image().brokers.get(id).is_some_and(Broker::reports_logs);
    changes.has_elr() && replicas.len() > 1 && replicas.iter().all(reports_logs)
}

fn is_in_progress(partition: &PartitionRegistration) -> bool {
    !partition.placement.adding.is_empty() || !partition.placement.removing.is_empty()
}

/// The reassignments in progress, of all topics or of the given partitions.
pub(super) fn list(image: &ClusterImage, request: &ListPartitionReassignmentsRequest) -> Vec<OngoingTopicReassignment> {
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| messages::BrokerId(id.0)).collect();
    let in_topic = |topic: &Topic, indexes: &mut dyn Iterator<Item = i32>| {
        let ongoing = indexes.filter_map(|index| {
            let partition = topic.partition(PartitionIndex(index)).filter(|partition| is_in_progress(partition))?;
            let ongoing = OngoingPartitionReassignment::default()
                .with_partition_index(index)
                .with_replicas(ids(&partition.replicas))
                .with_adding_replicas(ids(&partition.placement.adding))
                .with_removing_replicas(ids(&partition.placement.removing));
            Some(ongoing)
        });
        let name = topic_name(topic.name.as_str());
        OngoingTopicReassignment::default().with_name(name).with_partitions(ongoing.collect())
    };
    let mut topics: Vec<OngoingTopicReassignment> = match &request.topics {
        None => image.topics().map(|topic| in_topic(topic, &mut (0..).take(topic.partitions.len()))).collect(),
        Some(topics) => {
            let known = topics.iter().filter_map(|wanted| Some((image.topic(wanted.name.as_str())?, wanted)));
            known.map(|(topic, wanted)| in_topic(topic, &mut wanted.partition_indexes.iter().copied())).collect()
        }
    };
    topics.retain(|topic| !topic.partitions.is_empty());
    topics
}
