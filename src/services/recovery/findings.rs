//! Collects what only this broker can see, for the console and `klamm cluster health`.

use super::LocalData;
use super::query::{Findings, Obstacle, RestartObstacles, Room};
use super::spares::list_settled;
use crate::client::admin::partition_key;
use crate::health::certificates;
use crate::partition::{ActiveProducer, Partition, Suspension};
use crate::record::HEADER_BYTES;
use crate::runtime::SyncTimes;
use crate::storage;
use crate::types::Finding;
use std::sync::Arc;
use std::time::Duration;

/// Most transactions end sooner, so that their coordinators need not be asked.
const IDLE_MS_MIN: u64 = 10_000;

impl LocalData {
    /// Blocks on the disk.
    ///
    /// # Errors
    /// The data directory cannot be read.
    pub fn findings(&self) -> Result<Findings, storage::Error> {
        let config = self.partitions.config();
        let offsets = |one: Arc<Partition>| one.damage().iter().map(|damage| damage.offsets()).collect();
        let damaged = self.partitions.damaged().into_iter();
        let mut findings = Findings {
            damaged: damaged
                .map(|(name, online)| (partition_key(&name), online.map(offsets).unwrap_or_default()))
                .collect(),
            set_aside: list_settled(&self.partitions)?
                .into_iter()
                .map(|one| self.with_whole_name(one))
                .map(|one| (partition_key(&one.partition), one.kind))
                .collect(),
            has_bucket: config.tier.url.is_some(),
            wrong_clocks: self.clock.wrong_clocks(),
            without_controller_ms: self.without_controller.as_millis() as u64,
            slow_sync_ms: self.slow_sync().map(|time| time.as_millis() as u64),
            unreachable: self.unreachable.clone(),
            list: self.finding_list(),
            restart_obstacles: self.restart_obstacles(),
            ..Findings::default()
        };
        let is_full = self.partitions.lacks_space();
        let limit_bytes = self.partitions.size_report().map(|report| report.limit_bytes);
        let bytes = limit_bytes.or_else(|| Some(self.partitions.space().ok()?.total_bytes));
        findings.room = bytes.map(|bytes| Room { bytes, is_max_size: limit_bytes.is_some(), is_full });
        let shortened = self.partitions.shortened_topics().into_iter();
        findings.shortened = shortened.map(|(topic, reach)| (topic.to_string(), reach.as_secs())).collect();
        for partition in self.partitions.online() {
            let name = || partition_key(partition.topic_partition());
            let is_refused = partition.role().suspension() == Some(Suspension::LogAheadOfMetadata);
            findings.refused_leads.extend(is_refused.then(name));
            if partition.leadership().leader.is_none() {
                findings.copies.push((name(), partition.positions().log_end.offset));
                findings.has_new_directory |= self.has_new_directory(&partition);
            } else if partition.role().is_elected() {
                // Internal topics continue in the reserve.
                let full = (is_full && !partition.topic_partition().topic.is_internal()).then_some(Obstacle::DiskFull);
                findings.refusing.extend(full.or_else(|| obstacle(&partition)).map(|obstacle| (name(), obstacle)));
                findings.idle_transactions.extend(self.has_idle_transaction(&partition).then(name));
            }
        }
        Ok(findings)
    }

    /// [`Findings::list`]. Blocks on the disk.
    pub fn finding_list(&self) -> Vec<Finding> {
        let mut list = self.checks.run(&self.partitions, &self.image, &self.clock);
        list.extend(certificates::check_controllers(&self.controller_certificates, self.clock.now()));
        list.extend_from_slice(&self.of_services);
        list
    }

    /// Why a node could not rejoin the cluster after a restart.
    pub fn restart_obstacles(&self) -> RestartObstacles {
        let mut obstacles = self.checks.restart_obstacles(&self.partitions, &self.clock);
        obstacles.any_node.extend(certificates::controller_obstacles(&self.controller_certificates, self.clock.now()));
        obstacles
    }

    fn slow_sync(&self) -> Option<Duration> {
        let disk = self.partitions.disk();
        let awaited = disk.sync_times().awaited();
        if self.has_given_way { Some(disk.delay()) } else { (awaited > SyncTimes::FAULTY).then_some(awaited) }
    }

    fn has_idle_transaction(&self, partition: &Partition) -> bool {
        let is_idle = |producer: &ActiveProducer| {
            producer.transaction_start.is_some()
                && self.clock.now().0.abs_diff(producer.last_timestamp.0) >= IDLE_MS_MIN
        };
        // The coordinators of a mirror's transactions are at its source.
        partition.stable_end() < partition.positions().high_watermark.offset
            && !partition.config().is_read_only()
            && partition.producers().iter().any(is_idle)
    }
}

fn obstacle(partition: &Partition) -> Option<Obstacle> {
    match partition.role().suspension() {
        Some(Suspension::NoProof | Suspension::MetadataUnconfirmed) => Some(Obstacle::Unconfirmed),
        Some(Suspension::BehindBucket) => Some(Obstacle::BehindBucket),
        // Health finds these by itself.
        Some(Suspension::LogAheadOfMetadata | Suspension::Replaced | Suspension::DiskStuck) => None,
        None => (partition.config().message_bytes_max as usize <= HEADER_BYTES).then_some(Obstacle::SizeLimit),
    }
}
