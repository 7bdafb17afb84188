//! Reports to the active controller that the replicas which a reassignment leaves on this machine are on disk, so that it can end.
//!
//! Invariant: a report is repeated until the partition changes, because controllers do not store it.

use super::Replication;
use crate::partition::{RemainingReplicas, TopicCursor};
use crate::runtime::on_blocking_pool;
use crate::wire::extensions::{SYNCED_REPLICAS_TAG, json};
use kafka_protocol::messages::AlterPartitionRequest;
use std::sync::Arc;
use tokio::time::sleep;

/// Bounds the records of one decision of the controller.
const REPORTED_AT_ONCE_MAX: usize = 1000;

impl Replication {
    /// Syncs and reports such replicas until the broker stops.
    pub(super) async fn end_moves(self: Arc<Self>) {
        let mut applied = self.partitions.subscribe_applied();
        let mut cursor = TopicCursor::default();
        loop {
            applied.mark_unchanged();
            let remaining = self.partitions.remaining_replicas(&mut cursor);
            let must_repeat = remaining.is_some();
            if let Some(remaining) = remaining {
                self.sync_and_report(remaining).await;
            }
            tokio::select! {
                biased;
                changed = applied.changed() => if changed.is_err() { return },
                () = sleep(self.cluster.heartbeat_interval), if must_repeat => {}
            }
        }
    }

    async fn sync_and_report(&self, remaining: RemainingReplicas) {
        let synced = on_blocking_pool(move || remaining.sync()).await;
        for some in synced.chunks(REPORTED_AT_ONCE_MAX) {
            let field = json::encode(&some);
            let request = AlterPartitionRequest::default().with_unknown_tagged_field(SYNCED_REPLICAS_TAG, field);
            // Heartbeats log why no controller responds.
            let _ = self.member.alter_partitions(request).await;
        }
    }
}
