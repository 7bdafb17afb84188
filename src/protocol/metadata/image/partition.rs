//! The effect of records on partitions.

use super::Inconsistent;
use crate::metadata::records::{LeaderRecoveryState, NewLeader, PartitionChangeRecord, PartitionRecord};
use crate::metadata::{PartitionRegistration, Placement, Topic};
use crate::types::LeaderEpoch;
use crate::types::PartitionIndex;
use std::sync::Arc;

/// Assignments repeat within a topic. A partition shares their memory with one of so many before it.
const SHARED_AMONG: usize = 32;

/// Creates or replaces a partition.
pub(super) fn put_partition(topic: &mut Topic, record: &PartitionRecord) -> Result<(), Inconsistent> {
    let mut partition = PartitionRegistration::from(record);
    let mut neighbours = topic.partitions.iter().rev().take(SHARED_AMONG);
    if let Some(same) =
        neighbours.find(|one| one.placement == partition.placement && one.replicas == partition.replicas)
    {
        (partition.placement, partition.replicas) = (same.placement.clone(), same.replicas.clone());
    } else if let Some(previous) = topic.partitions.last().filter(|previous| previous.placement == partition.placement)
    {
        partition.placement = previous.placement.clone();
    }
    check_partition(topic, record.partition, &partition)?;
    match usize::try_from(record.partition.0) {
        Ok(place) if place < topic.partitions.len() => topic.partitions[place] = partition,
        Ok(place) if place == topic.partitions.len() => topic.partitions.push(partition),
        _ => return Err(Inconsistent::PartitionGap(topic.name.clone(), record.partition)),
    }
    Ok(())
}

/// Changes a partition.
pub(super) fn change_partition(topic: &mut Topic, change: &PartitionChangeRecord) -> Result<(), Inconsistent> {
    let gap = || Inconsistent::PartitionGap(topic.name.clone(), change.partition);
    let mut partition = topic.partition(change.partition).cloned().ok_or_else(gap)?;
    change.apply(&mut partition)?;
    check_partition(topic, change.partition, &partition)?;
    topic.partitions[change.partition.0 as usize] = partition;
    Ok(())
}

fn check_partition(
    topic: &Topic,
    index: PartitionIndex,
    partition: &PartitionRegistration,
) -> Result<(), Inconsistent> {
    let in_sync = partition.isr.iter().all(|id| partition.replicas.contains(id));
    let led = partition.leader.is_none_or(|leader| partition.isr.contains(&leader));
    if !partition.replicas.is_empty() && in_sync && led {
        Ok(())
    } else {
        Err(Inconsistent::PartitionReplicas(topic.name.clone(), index))
    }
}

impl From<&PartitionRecord> for PartitionRegistration {
    fn from(record: &PartitionRecord) -> PartitionRegistration {
        let placement = Placement {
            directories: record.directories.clone(),
            adding: record.adding_replicas.clone(),
            removing: record.removing_replicas.clone(),
            eligible: record.eligible_leader_replicas.clone().unwrap_or_default(),
            last_eligible: record.last_known_elr.clone().unwrap_or_default(),
            is_recovering: record.leader_recovery_state == LeaderRecoveryState::Recovering,
            unclean_epoch: (record.unclean_epoch > 0).then_some(LeaderEpoch(record.unclean_epoch)),
        };
        PartitionRegistration {
            replicas: record.replicas.as_slice().into(),
            isr: record.isr.as_slice().into(),
            leader: record.leader,
            leader_epoch: record.leader_epoch,
            partition_epoch: record.partition_epoch,
            placement: Arc::new(placement),
        }
    }
}

impl PartitionChangeRecord {
    /// Changes the partition. The record has no epochs: each change increments the partition epoch, and each election the leader epoch,
    /// even if the leader stays the same.
    ///
    /// # Errors
    /// An epoch would overflow.
    pub fn apply(&self, partition: &mut PartitionRegistration) -> Result<(), Inconsistent> {
        let next = |epoch: i32| epoch.checked_add(1).ok_or(Inconsistent::Counter("an epoch"));
        partition.partition_epoch.0 = next(partition.partition_epoch.0)?;
        if let NewLeader::Elected(leader) = self.leader {
            partition.leader = leader;
            partition.leader_epoch.0 = next(partition.leader_epoch.0)?;
        }
        replace(&mut partition.isr, self.isr.as_deref().map(Arc::from));
        replace(&mut partition.replicas, self.replicas.as_deref().map(Arc::from));
        let mut placement = Placement::clone(&partition.placement);
        replace(&mut placement.removing, self.removing_replicas.clone());
        replace(&mut placement.adding, self.adding_replicas.clone());
        replace(&mut placement.eligible, self.eligible_leader_replicas.clone());
        replace(&mut placement.last_eligible, self.last_known_elr.clone());
        replace(&mut placement.directories, self.directories.clone());
        let is_recovering = self.leader_recovery_state.map(|state| state == LeaderRecoveryState::Recovering);
        replace(&mut placement.is_recovering, is_recovering);
        if is_recovering == Some(true) && self.leader != NewLeader::Unchanged {
            placement.unclean_epoch = Some(partition.leader_epoch);
        }
        if placement != *partition.placement {
            partition.placement = Arc::new(placement);
        }
        Ok(())
    }
}

fn replace<T>(old: &mut T, new: Option<T>) {
    if let Some(new) = new {
        *old = new;
    }
}
