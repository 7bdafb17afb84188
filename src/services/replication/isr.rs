//! Proposes changes of the ISR to the controllers: caught-up followers join it, and slow ones leave.

use super::Replication;
use crate::kraft::membership::ControllerUnavailable;
use crate::metadata::ClusterImage;
use crate::partition::{IsrChange, IsrChangeResult, IsrCriteria, Partition};
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{RepeatedErrors, take_current};
use crate::types::{PartitionIndex, TopicId, TopicPartition};
use crate::wire::{ErrorCode, name_of};
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::alter_partition_response::PartitionData as PartitionResult;
use kafka_protocol::messages::{AlterPartitionRequest, BrokerId};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::{Duration, sleep, sleep_until};

const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The pause before changes with an unknown result are proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Replication {
    /// Maintains the ISRs of the partitions led here until the broker stops.
    pub(super) async fn keep_in_sync(self: Arc<Self>) {
        let mut images = self.member.subscribe();
        self.partitions.set_isr_criteria(criteria(take_current(&mut images).as_ref(), self.cluster.replicas.lag_max));
        tokio::join!(self.follow_brokers(images), self.propose_changes());
    }

    async fn follow_brokers(&self, mut images: watch::Receiver<Arc<ClusterImage>>) {
        while images.changed().await.is_ok() {
            let image = take_current(&mut images);
            self.partitions.set_isr_criteria(criteria(&image, self.cluster.replicas.lag_max));
        }
    }

    async fn propose_changes(&self) {
        let interval = (self.cluster.replicas.lag_max / 2).max(INTERVAL_MIN);
        let mut next = tokio::time::Instant::now() + interval;
        let mut repeated_errors = RepeatedErrors::default();
        loop {
            let partitions = tokio::select! {
                biased;
                () = sleep_until(next) => {
                    next = tokio::time::Instant::now() + interval;
                    self.partitions.partitions_with_lag()
                }
                partitions = self.partitions.partitions_to_sync() => partitions,
            };
            let changes = partitions.into_iter().filter_map(|partition| {
                let change = partition.isr_change()?;
                Some((partition, change))
            });
            let changes: Vec<_> = changes.collect();
            if changes.is_empty() {
                continue;
            }
            match self.propose(&changes).await {
                Ok(()) => repeated_errors.end(),
                Err(error) => {
                    if repeated_errors.is_new(&error) {
                        warn!(error, "could not change the ISRs of partitions led by this broker; retrying");
                    }
                    changes.iter().for_each(|(partition, change)| {
                        partition.complete_isr_change(change, IsrChangeResult::Unknown)
                    });
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Sends changes to the active controller and handles the result of each.
    async fn propose(&self, changes: &[(Arc<Partition>, IsrChange)]) -> Result<(), String> {
        let response =
            self.member.alter_partitions(request(changes)).await.map_err(|ControllerUnavailable(reason)| reason)?;
        if response.error_code != 0 {
            return Err(format!("the active controller returned {}", name_of(response.error_code)));
        }
        let results = response.topics.into_iter().flat_map(|topic| {
            let id = TopicId(topic.topic_id);
            topic.partitions.into_iter().map(move |found| ((id, PartitionIndex(found.partition_index)), found))
        });
        let results: HashMap<_, _> = results.collect();
        let (mut is_retried, mut changed) = (false, BTreeMap::<_, Vec<i32>>::new());
        for (partition, change) in changes {
            let found = results.get(&(change.topic, change.index));
            let result = change_result(change, found);
            let isr: Vec<i32> = change.isr.iter().map(|(id, _)| id.0).collect();
            let TopicPartition { topic, partition: index } = partition.topic_partition();
            if result == IsrChangeResult::Changed && change.removes_silent {
                // `links` logs one line for all partitions.
                debug!(%topic, partition = %index, ?isr, "ISR changed");
            } else if result == IsrChangeResult::Changed {
                changed.entry((topic, isr)).or_default().push(index.0);
            } else {
                let error = found.map(|found| name_of(found.error_code));
                debug!(%topic, partition = %index, ?isr, error, ?result, "the active controller did not change the ISR");
            }
            is_retried |= result == IsrChangeResult::Unknown;
            partition.complete_isr_change(change, result);
        }
        for ((topic, isr), partitions) in changed {
            match partitions[..] {
                [partition] => info!(%topic, partition, ?isr, "ISR changed"),
                _ => info!(%topic, ?partitions, ?isr, "ISR changed"),
            }
        }
        if is_retried {
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }
}

/// Which followers may be in an ISR.
fn criteria(image: &ClusterImage, lag_max: Duration) -> IsrCriteria {
    let eligible = image.brokers.values().filter(|broker| broker.is_active());
    IsrCriteria { lag_max, eligible: eligible.map(|broker| (broker.id, broker.epoch)).collect() }
}

/// The result of one change (`Partition.handleAlterPartitionError`). The request may be a repetition after a lost response, so that only
/// two errors prove that the change was never applied.
fn change_result(change: &IsrChange, found: Option<&PartitionResult>) -> IsrChangeResult {
    let Some(found) = found else { return IsrChangeResult::Unknown };
    match found.error_code.err() {
        None if found.partition_epoch > change.partition_epoch.0 => IsrChangeResult::Changed,
        None => IsrChangeResult::Outdated,
        Some(ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica) => IsrChangeResult::NotApplied,
        Some(
            ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::InvalidUpdateVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::NewLeaderElected,
        ) => IsrChangeResult::Outdated,
        Some(_) => IsrChangeResult::Unknown,
    }
}

fn request(changes: &[(Arc<Partition>, IsrChange)]) -> AlterPartitionRequest {
    let mut topics: BTreeMap<TopicId, Vec<PartitionData>> = BTreeMap::new();
    for (_, change) in changes {
        let isr = change.isr.iter().map(|(id, epoch)| {
            let epoch = epoch.map_or(-1, |epoch| epoch.0);
            BrokerState::default().with_broker_id(BrokerId(id.0)).with_broker_epoch(epoch)
        });
        let partition = PartitionData::default()
            .with_partition_index(change.index.0)
            .with_leader_epoch(change.leader_epoch.0)
            .with_new_isr_with_epochs(isr.collect())
            .with_partition_epoch(change.partition_epoch.0);
        topics.entry(change.topic).or_default().push(partition);
    }
    let topics =
        topics.into_iter().map(|(id, partitions)| TopicData::default().with_topic_id(id.0).with_partitions(partitions));
    AlterPartitionRequest::default().with_topics(topics.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{self, LeaderEpoch, PartitionEpoch};

    #[test]
    fn only_two_errors_mean_that_the_isr_did_not_change() {
        let change = IsrChange {
            topic: TopicId::random(),
            index: PartitionIndex(0),
            leader_epoch: LeaderEpoch(1),
            partition_epoch: PartitionEpoch(5),
            isr_before: 1,
            isr: vec![(types::BrokerId(1), None), (types::BrokerId(2), None)],
            removes_silent: false,
        };
        let result =
            |error: ErrorCode| change_result(&change, Some(&PartitionResult::default().with_error_code(error.code())));
        assert_eq!(result(ErrorCode::OperationNotAttempted), IsrChangeResult::NotApplied);
        assert_eq!(result(ErrorCode::IneligibleReplica), IsrChangeResult::NotApplied);
        assert_eq!(result(ErrorCode::InvalidUpdateVersion), IsrChangeResult::Outdated);
        assert_eq!(result(ErrorCode::NewLeaderElected), IsrChangeResult::Outdated);
        assert_eq!(result(ErrorCode::NotController), IsrChangeResult::Unknown);
        assert_eq!(result(ErrorCode::UnknownServerError), IsrChangeResult::Unknown);
        assert_eq!(change_result(&change, None), IsrChangeResult::Unknown);
        let changed =
            |epoch: i32| change_result(&change, Some(&PartitionResult::default().with_partition_epoch(epoch)));
        assert_eq!(changed(6), IsrChangeResult::Changed);
        assert_eq!(changed(5), IsrChangeResult::Outdated);
    }
}
