//! Reports the logs of partitions without a leader to the active controller, which elects the best one.
//!
//! Invariants:
//! * reports are repeated until the partition has a leader, because controllers keep them only in memory;
//! * a report says which later starts of other replicas its own logs have taken over, and the election waits for that;
//! * a broker also reports the logs of other replicas whose brokers cannot: those of Apache Kafka, and earlier versions of Klamm.
//!
//! Source: KIP-966, whose controller asks the brokers instead. That would need a login of the controllers at the brokers.

use super::Replication;
use crate::client::{Error, LeaderlessPartition};
use crate::kraft::membership::ClusterMembership;
use crate::metadata::{Broker, ClusterImage};
use crate::partition::{PartitionManager, TopicCursor};
use crate::runtime::logging::warn;
use crate::runtime::{RepeatedErrors, on_blocking_pool};
use crate::types::{BrokerId, LeaderEpoch, TopicPartition};
use crate::wire::ErrorCode;
use crate::wire::extensions::{COMPARED_TAG, REPLICA_LOGS_TAG};
use crate::wire::replica_logs::{LogEnd, ReplicaLog};
use kafka_protocol::messages::{AlterPartitionRequest, AlterPartitionResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How long another broker may take to describe its logs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

impl Replication {
    /// Reports logs until the broker stops.
    pub(super) async fn report_leaderless_logs(self: Arc<Self>) {
        let mut applied = self.partitions.subscribe_applied();
        let mut repeated_errors = RepeatedErrors::default();
        let (mut compared, mut cursor) = (Vec::new(), TopicCursor::default());
        loop {
            applied.mark_unchanged();
            let own = own_logs(&self.partitions, &mut cursor, &self.member);
            if own.is_empty() {
                repeated_errors.end();
            } else if let Some(later) = self.report(&own, &compared).await {
                compared = self.repeat_deletions(later).await;
                let others = self.other_logs(&own, &mut repeated_errors).await;
                if !others.is_empty() {
                    self.report(&others, &[]).await;
                }
            }
            tokio::select! {
                () = sleep(self.cluster.heartbeat_interval / 4), if !own.is_empty() => {}
                changed = applied.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Returns the [`later_starts`] of the response. Heartbeats log why no controller responds.
    async fn report(&self, logs: &[ReplicaLog], compared: &[ReplicaLog]) -> Option<Vec<ReplicaLog>> {
        later_starts(&self.member.alter_partitions(request(logs, compared)).await.ok()?)
    }

    /// Runs [`repeat_deletions`] on a thread that may block, and returns the logs.
    async fn repeat_deletions(&self, later: Vec<ReplicaLog>) -> Vec<ReplicaLog> {
        if later.is_empty() {
            return later;
        }
        let partitions = self.partitions.clone();
        let compared = on_blocking_pool(move || {
            repeat_deletions(&partitions, &later);
            later
        })
        .await;
        self.log_start_moved.notify_one();
        compared
    }

    /// The logs of the same partitions on the running brokers that do not report them.
    async fn other_logs(&self, own: &[ReplicaLog], repeated_errors: &mut RepeatedErrors) -> Vec<ReplicaLog> {
        let image = self.member.image();
        let mut logs = Vec::new();
        for (id, partitions) in unreported_replicas(&image, own) {
            let broker = &image.brokers[&id];
            for found in self.ask_for_logs(broker, &partitions).await.unwrap_or_else(|error| vec![Err(error)]) {
                match found {
                    Ok(log) => logs.push(ReplicaLog { broker_epoch: broker.epoch, ..log }),
                    Err(Error::Refused(refused)) if has_other_metadata(refused.code) => {}
                    Err(error) if repeated_errors.is_new(&format!("broker {id}")) => {
                        warn!(
                            broker = %id, %error,
                            "could not compare the logs of partitions without a leader; retrying. With an authorizer, this broker's user \
                             needs Read on the topics"
                        );
                    }
                    Err(_) => {}
                }
            }
        }
        logs
    }

    async fn ask_for_logs(
        &self,
        broker: &Broker,
        partitions: &[LeaderlessPartition],
    ) -> Result<Vec<Result<ReplicaLog, Error>>, Error> {
        let mut connection = self.member.connect(broker.id, RESPONSE_TIMEOUT).await?;
        let logs = connection.replica_logs(broker.id, &Vec::from_iter(partitions)).await?;
        Ok(logs.into_iter().map(|log| log.map_err(Error::Refused)).collect())
    }
}

/// The local logs of the partitions that have no leader, and may have other copies.
fn own_logs(partitions: &PartitionManager, cursor: &mut TopicCursor, member: &ClusterMembership) -> Vec<ReplicaLog> {
    let (broker, broker_epoch, image) = (member.membership().node_id, member.epoch(), member.image());
    let topics = partitions.changed_topics(cursor).topics;
    let logs = topics.iter().flat_map(|topic| topic.online_partitions()).filter_map(|partition| {
        let leadership = partition.leadership();
        let registered = || image.topic_by_id(partition.topic_id())?.partition(partition.topic_partition().partition);
        if leadership.leader.is_some() || (leadership.replicas.len() < 2 && !registered()?.awaits_copies()) {
            return None;
        }
        cursor.keep(partition.topic_id());
        let positions = partition.positions();
        let epoch = partition.compared_epoch().unwrap_or(LeaderEpoch::NONE);
        Some(ReplicaLog {
            topic: partition.topic_id(),
            index: partition.topic_partition().partition,
            leader_epoch: leadership.epoch,
            broker,
            broker_epoch,
            start: positions.log_start,
            end: LogEnd { epoch, offset: positions.log_end.offset },
            high_watermark: positions.high_watermark.offset,
            requested_start: Some(partition.requested_start()),
        })
    });
    logs.collect()
}

/// The request that reports these logs. It changes no ISR.
fn request(logs: &[ReplicaLog], compared: &[ReplicaLog]) -> AlterPartitionRequest {
    AlterPartitionRequest::default()
        .with_unknown_tagged_field(REPLICA_LOGS_TAG, ReplicaLog::encode(logs))
        .with_unknown_tagged_field(COMPARED_TAG, ReplicaLog::encode(compared))
}

/// The logs of other replicas that start after the reported ones; `None` if the controller has not read the report.
fn later_starts(response: &AlterPartitionResponse) -> Option<Vec<ReplicaLog>> {
    ReplicaLog::decode(response.unknown_tagged_fields.get(&REPLICA_LOGS_TAG)?)
}

/// Deletes from the local logs what these logs of other replicas have deleted. Blocks on the disk.
fn repeat_deletions(partitions: &PartitionManager, later: &[ReplicaLog]) {
    let hosted = partitions.hosted();
    for other in later {
        let local = hosted.topic_by_id(other.topic).and_then(|topic| topic.partition(other.index).ok());
        if let Some(local) = local.filter(|local| local.leadership().epoch == other.leader_epoch)
            && let Err(error) = local.repeat_deletion(other.deleted_below(), other.end.epoch)
        {
            let TopicPartition { topic, partition } = local.topic_partition();
            warn!(
                %topic, %partition, offset = %other.deleted_below(), %error,
                "could not delete records that another replica has deleted. If they return, repeat `klamm topic trim`"
            );
        }
    }
}

/// For each running broker that does not report its logs, the partitions that it shares with `own`.
fn unreported_replicas(image: &ClusterImage, own: &[ReplicaLog]) -> BTreeMap<BrokerId, Vec<LeaderlessPartition>> {
    let is_silent = |id: &&BrokerId| image.brokers.get(id).is_some_and(|one| one.is_active() && !one.reports_logs());
    let mut found: BTreeMap<BrokerId, Vec<LeaderlessPartition>> = BTreeMap::new();
    for log in own {
        let Some(topic) = image.topic_by_id(log.topic) else { continue };
        for id in topic.partition(log.index).into_iter().flat_map(|one| one.replicas.iter()).filter(is_silent) {
            let name = topic.name.to_string();
            let partition =
                LeaderlessPartition { name, topic: log.topic, index: log.index, leader_epoch: log.leader_epoch };
            found.entry(*id).or_default().push(partition);
        }
    }
    found
}

/// Whether an error only means that one of the two brokers has yet to apply the latest metadata.
fn has_other_metadata(code: i16) -> bool {
    [ErrorCode::UnknownLeaderEpoch, ErrorCode::FencedLeaderEpoch].iter().any(|transient| transient.code() == code)
}
