//! Ends the alarm for a replica that was set aside as missing, if its partition turns out to have all its records.
//!
//! After an unproven election, a damaged replica may have had more than the leader. Only its new copy shows whether it did.

use super::Replication;
use crate::partition::PartitionManager;
use crate::runtime::logging::{info, warn};
use crate::runtime::on_blocking_pool;
use crate::storage::{self, SetAside, SetAsideKind};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_secs(1);

impl Replication {
    /// Never returns.
    pub(super) async fn find_spares(self: Arc<Self>) {
        let (mut found, mut compared) = (self.partitions.subscribe_damage(), BTreeSet::new());
        loop {
            sleep(PAUSE).await;
            let partitions = self.partitions.clone();
            let must_wait;
            (must_wait, compared) = on_blocking_pool(move || (compare(&partitions, &mut compared), compared)).await;
            let report =
                |error: &_| warn!(%error, "could not compare records that were set aside with their partition");
            if !must_wait.inspect_err(report).unwrap_or(false) {
                let _ = found.changed().await;
            }
        }
    }
}

/// Compares each directory once. Returns whether one must wait for its replica.
fn compare(partitions: &PartitionManager, compared: &mut BTreeSet<String>) -> Result<bool, storage::Error> {
    let (config, hosted, mut must_wait) = (partitions.config(), partitions.hosted(), false);
    let mut all = SetAside::directories(&config.data_dir)?;
    all.retain(|aside| aside.kind == SetAsideKind::Missing && !compared.contains(&aside.name));
    for aside in all {
        let index = aside.partition.partition;
        let Some(topic) = aside.topic_id().and_then(|id| hosted.topic_by_id(id)) else { continue };
        let Some(replica) = topic.partition(index).ok().filter(|one| {
            let leadership = one.leadership();
            leadership.leader.is_some() && leadership.isr.contains(&config.node_id) && one.damage().is_empty()
        }) else {
            must_wait |= topic.log_health(index).is_some();
            continue;
        };
        let positions = replica.positions();
        if positions.high_watermark.offset < positions.log_end.offset.min(aside.extent()?.0.end) {
            must_wait = true;
        } else if compared.insert(aside.name.clone()) && replica.has_all_of(&aside)? {
            aside.keep_as_spare(partitions.disk())?;
            info!(path = aside.name, "the partition has all records that were set aside; they are spare");
        }
    }
    Ok(must_wait)
}
