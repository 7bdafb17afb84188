//! Finds out that this broker has been replaced as a leader although the controllers' metadata does not arrive, by asking other brokers.
//!
//! Invariants:
//! * other brokers are asked only while heartbeats fail or the disk is in trouble, and never by a process that has not reached a controller:
//!   its stored addresses may be those of the cluster from which its directory was copied;
//! * only a newer leader epoch counts. It shows clients the way, and stops a former leader in clusters without leases.

use super::Replication;
use crate::kraft::liveness::NewerLeaders;
use crate::kraft::membership::{BrokerState, ClusterMembership};
use crate::partition::PartitionManager;
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{DiskCondition, Watched};
use crate::types::{Offset, TopicPartition};
use futures_util::StreamExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ROUND_PAUSE: Duration = Duration::from_millis(500);
/// Each response has all partitions of the cluster, so the pause grows by this much for each of them.
const PAUSE_PER_PARTITION: Duration = Duration::from_micros(100);
/// An election that the controllers do not confirm within this time of contact has not happened in this cluster.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(30);

/// If the broker has opened its partitions with metadata from before its registration, they refuse records that other replicas need.
/// The returned future ends that when the controllers' metadata is applied.
pub fn await_confirmation(
    member: &ClusterMembership,
    partitions: &Arc<PartitionManager>,
) -> impl Future<Output = ()> + Send + use<> {
    if member.state() == BrokerState::Alone || partitions.subscribe_applied().current().0 <= member.epoch().0 {
        partitions.distrust_metadata();
    }
    let member = member.clone();
    let partitions = partitions.clone();
    async move {
        partitions.wait_applied(Offset(member.registered().await.0 + 1)).await;
        partitions.confirm_metadata();
        std::future::pending().await
    }
}

impl Replication {
    /// Looks for newer leaders until the broker stops.
    pub(super) async fn watch_leaders(self: Arc<Self>) {
        let mut newer = NewerLeaders::default();
        let mut asked_at = Instant::now();
        let mut is_applied = true;
        for round in 0..usize::MAX {
            sleep(ROUND_PAUSE).await;
            if self.member.time_since_heartbeat().is_none() {
                continue;
            }
            let has_contact = self.member.has_contact();
            let has_bad_disk =
                self.partitions.is_disk_full() || self.partitions.disk().condition() != DiskCondition::Responsive;
            if has_contact && !has_bad_disk && !newer.is_outdated() && is_applied {
                continue;
            }
            let image = self.member.image();
            let partitions: usize = image.topics().map(|topic| topic.partitions.len()).sum();
            let pause = PAUSE_PER_PARTITION.saturating_mul(u32::try_from(partitions).unwrap_or(u32::MAX));
            if has_contact && !has_bad_disk {
                newer.record_contact();
                if asked_at.elapsed() > CONFIRMED_WITHIN {
                    newer = NewerLeaders::default();
                }
            } else if asked_at.elapsed() >= pause {
                self.ask_other_brokers(round, &mut newer).await;
                asked_at = Instant::now();
            }
            is_applied = self.give_way(&mut newer);
        }
    }

    /// Asks a few brokers, others in each round, and acts on each response as it arrives.
    async fn ask_other_brokers(&self, round: usize, newer: &mut NewerLeaders) {
        let local = self.member.membership().node_id;
        let mut responses = self.prober.ask_for_leaders(round);
        while let Some(response) = responses.next().await {
            match response {
                Ok(response) => {
                    newer.add(&self.member.image(), local, &response);
                    self.give_way(newer);
                }
                Err(error) => debug!(%error, "could not ask another broker for the leaders"),
            }
        }
    }

    /// Publishes the newer leaders, and lets the partitions refuse their clients. Returns whether the partitions are up to date. They lag
    /// behind the image if the disk hangs.
    fn give_way(&self, newer: &mut NewerLeaders) -> bool {
        let image = self.member.image();
        let local = self.member.membership().node_id;
        newer.remove_known(&image);
        match (self.prober.health().set_newer_leaders(newer.clone()).is_outdated(), newer.is_outdated()) {
            (false, true) => {
                warn!("other brokers have newer metadata from the controllers; sending clients to the new leaders")
            }
            (true, false) => info!("this broker's metadata is up to date again"),
            _ => {}
        }
        let mut is_applied = true;
        for partition in self.partitions.online() {
            let TopicPartition { partition: index, .. } = *partition.topic_partition();
            let topic = partition.topic_id();
            let applied = partition.leadership().epoch;
            let in_image = image.topic_by_id(topic).and_then(|topic| topic.partition(index));
            let in_image = in_image.filter(|known| known.leader_epoch > applied && known.leader != Some(local));
            let reported = newer.after(topic, index, applied).map(|newer| newer.epoch);
            let epoch = reported.or(in_image.map(|known| known.leader_epoch));
            is_applied &= epoch.is_none();
            partition.set_newer_epoch(epoch);
        }
        is_applied
    }
}
