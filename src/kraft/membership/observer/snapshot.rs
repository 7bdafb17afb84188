//! Loads snapshots of the metadata (KIP-630).

use super::Observer;
use super::error::FetchFailure;
use crate::client::Connection;
use crate::runtime::logging::info;
use crate::runtime::on_blocking_pool;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch};
use kafka_protocol::messages::fetch_response::SnapshotId;

impl Observer {
    /// Replaces the image by that of a snapshot.
    pub(super) async fn load_snapshot(
        &mut self,
        connection: &mut Connection,
        id: &SnapshotId,
    ) -> Result<(), FetchFailure> {
        let end = OffsetAndEpoch { offset: Offset(id.end_offset), epoch: LeaderEpoch(id.epoch) };
        if end.offset < self.tail.committed().offset {
            let found = format!("their newest snapshot ends at offset {}", end.offset);
            return Err(self.older_log(self.tail.end(), found));
        }
        let bytes = self.identity.fetch_snapshot(connection, id, self.epoch).await?;
        info!(offset = %end.offset, bytes = bytes.len(), "loaded a metadata snapshot");
        self.reset(end);
        let mut replay = self.replay.clone();
        let snapshot = bytes.clone();
        self.replay = on_blocking_pool(move || replay.snapshot(end, &snapshot).map(|()| replay)).await?;
        self.high_watermark = self.high_watermark.max(end.offset.0);
        self.stored.restart(end, bytes).await;
        let changed = self.replay.changed_image();
        self.publish(changed)
    }
}
