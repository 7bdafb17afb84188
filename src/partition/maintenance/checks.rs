//! Checks segments for damage: all of them in a slow pass, and suspected ones at once.
//!
//! A pass takes the partitions by name. `klamm.checked` has its place, so that it continues after a restart; without the file, one begins.

use super::Maintenance;
use crate::hosted::Partition;
use crate::runtime::logging::debug;
use crate::runtime::on_blocking_pool;
use crate::types::{Offset, TimestampMs};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

const FILE_NAME: &str = "klamm.checked";
/// A start has the disk to itself for this long.
const START_DELAY: Duration = Duration::from_secs(60);
const PAUSE_MIN: Duration = Duration::from_millis(100);
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const STEP_BYTES: u64 = 1 << 20;

#[derive(Clone, Serialize, Deserialize)]
struct Pass {
    began: TimestampMs,
    /// The partition and the segment to check next; `None` if the pass is complete.
    next: Option<(String, Offset)>,
}

impl Maintenance {
    /// Never returns.
    pub(super) async fn check_suspects(self: Arc<Self>) {
        let reports = &self.partitions.background.damage;
        loop {
            reports.suspected.notified().await;
            for (name, offsets) in std::iter::from_fn(|| reports.suspects.lock().pop_first()) {
                let Ok(partition) = self.partitions.find(name.topic.as_str(), name.partition) else { continue };
                let mut next = Some(offsets.start);
                while let Some(offset) = next.filter(|offset| *offset < offsets.end) {
                    let checked = partition.clone();
                    next = on_blocking_pool(move || checked.check_segment(offset)).await;
                }
                if !partition.log().damage().is_empty() {
                    // The cleaner waits for the repair instead.
                    self.compaction.allow_again(&partition);
                }
                sleep(PAUSE_MIN).await;
            }
        }
    }

    /// Never returns.
    pub(super) async fn check_all_repeatedly(self: Arc<Self>) {
        let config = self.partitions.config();
        let Some(interval) = config.storage.check_interval else { return std::future::pending().await };
        sleep(START_DELAY.min(interval)).await;
        let read = move || serde_json::from_slice::<Pass>(&std::fs::read(config.data_dir.join(FILE_NAME)).ok()?).ok();
        let begin = || Pass { began: self.partitions.now(), next: Some((String::new(), Offset::ZERO)) };
        let mut pass = on_blocking_pool(read).await.unwrap_or_else(begin);
        loop {
            self.complete_pass(&pass).await;
            let age = Duration::from_millis(self.partitions.now().0.abs_diff(pass.began.0));
            sleep(interval.saturating_sub(age).max(PAUSE_MIN)).await;
            pass = begin();
        }
    }

    async fn complete_pass(&self, Pass { began, next }: &Pass) {
        let Some((first, first_offset)) = next else { return };
        // Names, because a pass takes days, and must not keep the files of deleted logs.
        let hosted = self.partitions.online().into_iter().map(|one| one.topic_partition().clone());
        let mut names: Vec<_> = hosted.map(|name| (name.to_string(), name)).filter(|(text, _)| text >= first).collect();
        names.sort_unstable();
        let mut saved_at = Instant::now();
        for (text, name) in names {
            let mut next = Some(if text == *first { *first_offset } else { Offset::ZERO });
            let mut end = None;
            while let Some(offset) = next
                && let Ok(partition) = self.partitions.find(name.topic.as_str(), name.partition)
                && offset.max(partition.local_start()) < *end.get_or_insert(partition.positions().log_end.offset)
            {
                if saved_at.elapsed() >= SAVE_INTERVAL {
                    self.save(Pass { began: *began, next: Some((text.clone(), offset)) }).await;
                    saved_at = Instant::now();
                }
                next = self.check_slowly(partition.clone(), offset).await;
                if partition.log().is_offline() && self.is_reopened(&partition).await {
                    next = Some(offset);
                }
            }
        }
        self.save(Pass { began: *began, next: None }).await;
    }

    /// Waits for a repair or a truncation that has closed this log. Returns whether another one has taken its place.
    async fn is_reopened(&self, closed: &Arc<Partition>) -> bool {
        let (partitions, name) = (self.partitions.clone(), closed.topic_partition());
        on_blocking_pool(move || drop(partitions.directory.lock())).await;
        self.partitions.find(name.topic.as_str(), name.partition).is_ok_and(|now| !Arc::ptr_eq(&now, closed))
    }

    /// Checks one segment, and returns where the next one begins.
    async fn check_slowly(&self, partition: Arc<Partition>, offset: Offset) -> Option<Offset> {
        let rate = self.partitions.config().storage.check_rate as f64;
        let log = partition.log().clone();
        let mut check = partition.complete_check(on_blocking_pool(move || log.begin_check(offset)).await)?;
        check.bypass_page_cache();
        loop {
            let (log, began, before) = (partition.log().clone(), Instant::now(), check.checked_bytes());
            let result;
            (result, check) = on_blocking_pool(move || (check.advance(&log, STEP_BYTES), check)).await;
            let is_done = partition.complete_check(result).unwrap_or(true);
            let bytes = STEP_BYTES.max(check.checked_bytes() - before);
            sleep_until(began + Duration::from_secs_f64(bytes as f64 / rate)).await;
            if is_done || partition.log().is_offline() {
                return check.next_segment;
            }
        }
    }

    async fn save(&self, pass: Pass) {
        let (disk, path) = (self.partitions.disk().clone(), self.partitions.config().data_dir.join(FILE_NAME));
        let write = move || disk.write_at(&disk.create(&path)?, &serde_json::to_vec(&pass)?, 0);
        if let Err(error) = on_blocking_pool(write).await {
            debug!(%error, "could not save the progress of the check for damage");
        }
    }
}
