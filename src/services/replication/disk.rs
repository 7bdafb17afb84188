//! Reports a disk that hangs or is full to the controllers, so that other replicas take over.
//!
//! Invariant: such a replica has lost nothing. It leaves the ISR like a broker that stops, not like a lost directory, and so remains an
//! eligible leader replica (KIP-966). It returns by fetching.

use super::session::Key;
use super::{Replication, key};
use crate::kraft::membership::{DiskReport, IsrExit};
use crate::partition::LogHealth;
use crate::runtime::logging::warn;
use crate::runtime::{on_blocking_pool, take_current};
use crate::types::{LeaderEpoch, PartitionIndex};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// How often the free space is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The ISRs that this broker asks to leave, by their cause.
#[derive(Debug, Default)]
pub(super) struct Exits {
    for_disk: Vec<IsrExit>,
    pub(super) for_damage: Vec<IsrExit>,
    pub(super) for_links: Vec<IsrExit>,
    pub(super) for_slowness: Vec<IsrExit>,
}

impl Replication {
    /// Changes the ISRs that the heartbeats ask to leave.
    pub(super) fn report_exits(&self, change: impl FnOnce(&mut Exits)) {
        self.member.report_disk(|report| self.change_exits(report, change));
    }

    fn change_exits(&self, report: &mut DiskReport, change: impl FnOnce(&mut Exits)) {
        let mut exits = self.exits.lock();
        change(&mut exits);
        report.exits = exits
            .for_disk
            .iter()
            .chain(&exits.for_links)
            .chain(&exits.for_damage)
            .chain(&exits.for_slowness)
            .take(IsrExit::AT_ONCE_MAX)
            .copied()
            .collect();
    }

    /// Reports the disk until the broker stops.
    pub(super) async fn watch_disk(self: Arc<Self>) {
        // A check of the space may hang, too.
        tokio::join!(self.report_condition(), self.report_space(), self.probe_disk(), self.compare_disks());
    }

    async fn report_condition(&self) {
        let mut conditions = self.partitions.disk().subscribe_condition();
        conditions.mark_changed();
        while conditions.changed().await.is_ok() {
            let condition = take_current(&mut conditions);
            self.member.report_disk(|report| report.condition = condition);
        }
    }

    async fn report_space(&self) {
        // The first epoch in which each partition was led here since the disk became full.
        let mut first_epochs = HashMap::new();
        loop {
            let was_full = self.partitions.is_disk_full();
            let partitions = self.partitions.clone();
            on_blocking_pool(move || partitions.check_space()).await;
            let is_full = self.partitions.is_disk_full();
            if is_full && !was_full {
                warn!("disk is full; other replicas take over until there is space");
            }
            let mut exits = self.exits_of_unopened_logs();
            if is_full {
                exits.extend(self.exits_of_open_logs(&mut first_epochs));
            } else {
                first_epochs.clear();
            }
            self.member.report_disk(|report| {
                report.is_full = is_full;
                self.change_exits(report, |all| all.for_disk = exits);
            });
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn exits_of_open_logs(&self, first_epochs: &mut HashMap<Key, LeaderEpoch>) -> Vec<IsrExit> {
        let local = self.member.membership().node_id;
        let mut exits = Vec::new();
        for partition in self.partitions.online() {
            let ((topic, index), leadership) = (key(&partition), partition.leadership());
            let first_epoch = if partition.role().is_elected() {
                *first_epochs.entry((topic, index)).or_insert(leadership.epoch)
            } else {
                LeaderEpoch::NONE
            };
            if partition.must_leave_isr(&leadership, local, first_epoch) {
                exits.push(IsrExit { topic, index, partition_epoch: leadership.partition_epoch });
            }
        }
        exits
    }

    /// The exits of replicas whose logs could not be opened for lack of space.
    fn exits_of_unopened_logs(&self) -> Vec<IsrExit> {
        let image = self.member.image();
        let hosted = self.partitions.hosted();
        let local = self.member.membership().node_id;
        let mut exits = Vec::new();
        for here in hosted.topics().filter(|here| here.has_full_disk()) {
            let partitions = image.topic_by_id(here.id).into_iter().flat_map(|topic| &topic.partitions);
            for (index, partition) in (0..).map(PartitionIndex).zip(partitions) {
                let is_replaceable = partition.isr.len() > 1 && partition.isr.contains(&local);
                if is_replaceable && here.log_health(index) == Some(LogHealth::DiskFull) {
                    exits.push(IsrExit { topic: here.id, index, partition_epoch: partition.partition_epoch });
                }
            }
        }
        exits
    }
}
