//! AssignReplicasToDirs: a broker reports in which directory it keeps a replica (KIP-858).
//!
//! Invariant: Klamm's brokers get a new directory for a replica only by joining its ISR (`changes.rs`), and so only after they have caught up,
//! or by an operator's election. Until then, the old directory can return.
//!
//! Source: `ReplicationControlManager.handleAssignReplicasToDirs`.

use super::ClusterSettings;
use super::changes::{BrokerEvent, Changes};
use super::heartbeat::check_epoch;
use super::partition_change::PartitionChange;
use super::request_error::RequestError;
use crate::controller::Decision;
use crate::metadata::{Broker, ClusterImage, Topic, directory_id};
use crate::types::{BrokerId, PartitionIndex, TopicId};
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::messages::AssignReplicasToDirsRequest;
use kafka_protocol::messages::assign_replicas_to_dirs_response::{DirectoryData, PartitionData, TopicData};
use uuid::Uuid;

pub(super) fn decide(
    image: &ClusterImage,
    settings: &ClusterSettings,
    request: &AssignReplicasToDirsRequest,
) -> Result<Decision<Vec<DirectoryData>>, RequestError> {
    let broker = check_epoch(image, BrokerId(request.broker_id.0), request.broker_epoch)?;
    let mut changes = Changes::new(image, settings);
    let directories = request.directories.iter().map(|directory| {
        let topics = directory.topics.iter().map(|wanted| {
            let topic = image.topic_by_id(TopicId(wanted.topic_id));
            let partitions = wanted.partitions.iter().map(|wanted| {
                let index = PartitionIndex(wanted.partition_index);
                let assigned = match topic {
                    Some(topic) => assign(&mut changes, broker, directory.id, (topic, index)),
                    None => Err(ErrorCode::UnknownTopicId),
                };
                let code = assigned.map_or_else(|code| code.code(), |()| NONE);
                PartitionData::default().with_partition_index(index.0).with_error_code(code)
            });
            TopicData::default().with_topic_id(wanted.topic_id).with_partitions(partitions.collect())
        });
        DirectoryData::default().with_id(directory.id).with_topics(topics.collect())
    });
    let directories = directories.collect();
    if request.directories.iter().any(|directory| !broker.has_online_directory(directory.id)) {
        // The directory went offline after the broker had chosen it. Klamm may replace such a log without a new registration.
        let event =
            if broker.reports_logs() { BrokerEvent::Crashed(broker.id) } else { BrokerEvent::Leaves(broker.id) };
        changes.update_leaders_and_isrs(event, |partition| {
            (partition.isr.contains(&broker.id) || partition.placement.eligible.contains(&broker.id))
                && partition.directory(broker.id).is_some_and(|directory| !broker.has_online_directory(directory))
        });
    }
    Ok(changes.with_reply(directories))
}

/// Assigns the failed logs of a broker to the directory that it is about to replace, so that the new one does not pass for their repair.
pub(super) fn locate_failed_logs(changes: &mut Changes<'_>, broker: &Broker) {
    let change =
        PartitionChange { directory: Some((broker.id, broker.default_directory())), ..PartitionChange::default() };
    for topic in changes.image().topics() {
        for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            if partition.directory(broker.id) == Some(directory_id::LOST) && !partition.isr.contains(&broker.id) {
                changes.change(topic, index, &change);
            }
        }
    }
}

fn assign<'a>(
    changes: &mut Changes<'a>,
    broker: &Broker,
    directory: Uuid,
    (topic, index): (&'a Topic, PartitionIndex),
) -> Result<(), ErrorCode> {
    let partition = changes.partition(topic, index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if !partition.replicas.contains(&broker.id) {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    if partition.has_replaced_directory(broker) {
        if broker.reports_logs() && !(partition.leader.is_some() && partition.isr.contains(&broker.id)) {
            return Ok(());
        }
        // Other brokers repeat the request.
        if partition.must_hold_back(broker.id, &changes.image().brokers) {
            return Err(ErrorCode::LeaderNotAvailable);
        }
    }
    let directory = Some((broker.id, directory));
    changes.change(topic, index, &PartitionChange { directory, ..PartitionChange::default() });
    Ok(())
}
