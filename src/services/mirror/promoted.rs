//! Aborts the transactions that were open at the source when their topic was promoted. No coordinator here would ever end them.
//!
//! Invariant: every new leader of a promoted partition checks again, so neither a crash nor a failover leaves one open.

use super::copier::markers::abort_marker;
use super::local::LocalCluster;
use crate::metadata::ClusterImage;
use crate::partition::{MarkerError, Partition, TopicCursor};
use crate::runtime::logging::warn;
use crate::runtime::on_blocking_pool;
use crate::types::{TimestampMs, TopicPartition};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Runs until the partitions are closed.
pub(super) async fn abort_transactions(local: Arc<LocalCluster>) {
    let mut applied = local.partitions.subscribe_applied();
    let mut cursor = TopicCursor::default();
    loop {
        applied.mark_unchanged();
        let mut has_failed = false;
        for topic in local.partitions.changed_topics(&mut cursor).topics {
            let mirrored = topic.online_partitions().next().and_then(|partition| partition.config().mirrored.clone());
            if mirrored.is_none_or(|mirrored| mirrored.is_read_only()) {
                continue;
            }
            let id = topic.id;
            let image = local.membership.image();
            let now = local.now();
            let abort_all = move || topic.online_partitions().filter(|one| abort(one, &image, now).is_err()).count();
            if on_blocking_pool(abort_all).await > 0 {
                cursor.keep(id);
                has_failed = true;
            }
        }
        if has_failed {
            sleep(RETRY_PAUSE).await;
        } else if applied.changed().await.is_err() {
            return;
        }
    }
}

fn abort(log: &Arc<Partition>, image: &ClusterImage, now: TimestampMs) -> Result<(), MarkerError> {
    let Some(mirrored) = log.config().mirrored.clone().filter(|_| log.role().is_elected()) else { return Ok(()) };
    for producer in log.producers() {
        let Some(offset) = producer.transaction_start else { continue };
        let is_copied = match log.epoch_at(offset) {
            Some(epoch) => epoch < mirrored.first_epoch,
            None => !image.is_own_producer_id(producer.id),
        };
        if is_copied {
            log.append_marker(None, &abort_marker(&producer), now)?;
            let TopicPartition { topic, partition } = log.topic_partition();
            warn!(
                %topic, %partition, producer_id = %producer.id, %offset,
                "aborted a transaction that was open at the promotion; other partitions may have committed it"
            );
        }
    }
    Ok(())
}
