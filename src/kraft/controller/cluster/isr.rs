//! AlterPartition: a leader requests another ISR.
//!
//! Invariant: the order of the checks is part of the protocol. A broker that no longer leads must learn that before anything else.
//!
//! Source: `ReplicationControlManager.alterPartition`, `validateAlterPartitionData`.

use super::ClusterSettings;
use super::changes::Changes;
use super::heartbeat::check_epoch;
use super::partition_change::{PartitionChange, recovery_state};
use super::request_error::RequestError;
use crate::controller::Decision;
use crate::metadata::records::LeaderRecoveryState;
use crate::metadata::{ClusterImage, PartitionRegistration, Topic};
use crate::types::{BrokerId, PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::messages::alter_partition_request::{self, BrokerState};
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{self, AlterPartitionRequest};

pub(super) fn decide(
    image: &ClusterImage,
    settings: &ClusterSettings,
    request: &AlterPartitionRequest,
) -> Result<Decision<Vec<TopicData>>, RequestError> {
    let sender = check_epoch(image, BrokerId(request.broker_id.0), request.broker_epoch)?.id;
    let mut changes = Changes::new(image, settings);
    let topics = request.topics.iter().map(|wanted| {
        let topic = image.topic_by_id(TopicId(wanted.topic_id));
        let partitions = wanted.partitions.iter().map(|wanted| {
            let changed = match topic {
                Some(topic) => change_isr(&mut changes, sender, topic, wanted),
                None => Err(ErrorCode::UnknownTopicId),
            };
            let answer = PartitionData::default().with_partition_index(wanted.partition_index);
            match changed {
                Ok(partition) => describe(answer, &partition),
                Err(code) => answer.with_error_code(code.code()),
            }
        });
        TopicData::default().with_topic_id(wanted.topic_id).with_partitions(partitions.collect())
    });
    let topics = topics.collect();
    Ok(changes.with_reply(topics))
}

fn change_isr<'a>(
    changes: &mut Changes<'a>,
    sender: BrokerId,
    topic: &'a Topic,
    wanted: &alter_partition_request::PartitionData,
) -> Result<PartitionRegistration, ErrorCode> {
    let index = PartitionIndex(wanted.partition_index);
    let partition = changes.partition(topic, index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    // Version 2 has no broker epochs.
    let without_epoch = |id: &messages::BrokerId| BrokerState::default().with_broker_id(*id).with_broker_epoch(-1);
    let mut members = wanted.new_isr_with_epochs.clone();
    if members.is_empty() {
        members = wanted.new_isr.iter().map(without_epoch).collect();
    }
    let isr: Vec<BrokerId> = members.iter().map(|member| BrokerId(member.broker_id.0)).collect();
    check_epochs(partition, sender, wanted)?;
    let recovery = check_isr(partition, sender, &isr, wanted.leader_recovery_state)?;
    if !members.iter().all(|member| is_eligible(changes.image(), member)) {
        return Err(ErrorCode::IneligibleReplica);
    }
    let (isr, recovery, election) = (Some(isr), Some(recovery), changes.election(topic));
    changes.change(topic, index, &PartitionChange { isr, recovery, election, ..PartitionChange::default() });
    let partition = changes.partition(topic, index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    if partition.leader != Some(sender) {
        // The request completed a reassignment that removes the sender. The change takes effect all the same.
        return Err(ErrorCode::NewLeaderElected);
    }
    Ok(partition.clone())
}

fn check_epochs(
    partition: &PartitionRegistration,
    sender: BrokerId,
    wanted: &alter_partition_request::PartitionData,
) -> Result<(), ErrorCode> {
    let (leader_epoch, partition_epoch) = (partition.leader_epoch.0, partition.partition_epoch.0);
    if wanted.leader_epoch > leader_epoch || wanted.partition_epoch > partition_epoch {
        // The leader has newer metadata, so that another node must be the active controller.
        Err(ErrorCode::NotController)
    } else if wanted.leader_epoch < leader_epoch {
        Err(ErrorCode::FencedLeaderEpoch)
    } else if partition.leader != Some(sender) {
        Err(ErrorCode::InvalidRequest)
    } else if wanted.partition_epoch < partition_epoch {
        Err(ErrorCode::InvalidUpdateVersion)
    } else {
        Ok(())
    }
}

fn check_isr(
    partition: &PartitionRegistration,
    leader: BrokerId,
    isr: &[BrokerId],
    recovery: i8,
) -> Result<LeaderRecoveryState, ErrorCode> {
    let recovery = LeaderRecoveryState::from_code(recovery).ok_or(ErrorCode::InvalidRequest)?;
    let is_duplicate = |(place, id): (usize, &BrokerId)| isr[..place].contains(id);
    let are_replicas =
        isr.iter().all(|id| partition.replicas.contains(id)) && !isr.iter().enumerate().any(is_duplicate);
    // A leader that recovers from an unclean election is alone, and does not begin to recover by itself.
    let was_recovering = recovery_state(partition.placement.is_recovering) == LeaderRecoveryState::Recovering;
    let may_recover = recovery == LeaderRecoveryState::Recovered || was_recovering && isr.len() == 1;
    if are_replicas && isr.contains(&leader) && may_recover { Ok(recovery) } else { Err(ErrorCode::InvalidRequest) }
}

/// Whether a broker can join an ISR: the process that the leader has seen is active.
fn is_eligible(image: &ClusterImage, member: &BrokerState) -> bool {
    let registered = image.brokers.get(&BrokerId(member.broker_id.0));
    let is_same = |epoch: i64| member.broker_epoch == -1 || member.broker_epoch == epoch;
    registered.is_some_and(|broker| broker.is_active() && is_same(broker.epoch.0))
}

fn describe(answer: PartitionData, partition: &PartitionRegistration) -> PartitionData {
    answer
        .with_leader_id(messages::BrokerId(partition.leader.map_or(-1, |leader| leader.0)))
        .with_leader_epoch(partition.leader_epoch.0)
        .with_isr(partition.isr.iter().map(|id| messages::BrokerId(id.0)).collect())
        .with_leader_recovery_state(recovery_state(partition.placement.is_recovering).code())
        .with_partition_epoch(partition.partition_epoch.0)
}
