//! The requests with which a node reads the metadata log of a controller: Fetch and FetchSnapshot (KIP-595, KIP-630).

use crate::client::{Connection, Error, check, text, topic_name};
use crate::types::{BrokerId, ClusterId, OffsetAndEpoch};
use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::SnapshotId;
use kafka_protocol::messages::fetch_snapshot_request::{self, PartitionSnapshot, TopicSnapshot};
use kafka_protocol::messages::{self, FetchRequest, FetchResponse, FetchSnapshotRequest};
use uuid::Uuid;

const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_TOPIC_ID: Uuid = Uuid::from_u128(1);
/// How long a controller may wait for new records before it responds.
const FETCH_WAIT_MS: i32 = 500;
const FETCH_BYTES: i32 = 8 << 20;
const PIECE_BYTES: i32 = 1 << 20;

/// A replica of the metadata log, as it identifies itself to the controllers.
#[derive(Clone, Debug)]
pub struct LogReader {
    /// Its node id.
    pub node_id: BrokerId,
    /// Its cluster.
    pub cluster_id: ClusterId,
    /// Its log directory.
    pub directory_id: Uuid,
}

impl LogReader {
    /// Fetches from a position. For a voter, this acknowledges all earlier records. `epoch` and `high_watermark` are the highest known.
    ///
    /// # Errors
    /// The controller does not respond.
    pub async fn fetch(
        &self,
        connection: &mut Connection,
        from: OffsetAndEpoch,
        (epoch, high_watermark): (i32, i64),
    ) -> Result<FetchResponse, Error> {
        let partition = FetchPartition::default()
            .with_current_leader_epoch(epoch)
            .with_fetch_offset(from.offset.0)
            .with_last_fetched_epoch(from.epoch.0)
            .with_log_start_offset(0)
            .with_partition_max_bytes(FETCH_BYTES)
            .with_replica_directory_id(self.directory_id)
            // The controller responds at once if its high watermark is higher. Otherwise commits would arrive up to half a second late.
            .with_high_watermark(high_watermark);
        let topic = FetchTopic::default()
            .with_topic(topic_name(METADATA_TOPIC))
            .with_topic_id(METADATA_TOPIC_ID)
            .with_partitions(vec![partition]);
        let node_id = messages::BrokerId(self.node_id.0);
        let request = |version| {
            let request = FetchRequest::default()
                .with_cluster_id(Some(text(&self.cluster_id.0)))
                .with_max_wait_ms(FETCH_WAIT_MS)
                .with_max_bytes(FETCH_BYTES)
                .with_topics(vec![topic]);
            match version {
                ..15 => request.with_replica_id(node_id),
                15.. => request.with_replica_state(ReplicaState::default().with_replica_id(node_id)),
            }
        };
        connection.ask(request).await
    }

    /// Downloads a snapshot in pieces, which may end in the middle of a record.
    ///
    /// # Errors
    /// The controller does not respond, or no longer has the snapshot.
    pub async fn fetch_snapshot(
        &self,
        connection: &mut Connection,
        id: &SnapshotId,
        epoch: i32,
    ) -> Result<Bytes, Error> {
        let mut bytes = Vec::new();
        loop {
            let snapshot =
                fetch_snapshot_request::SnapshotId::default().with_end_offset(id.end_offset).with_epoch(id.epoch);
            let partition = PartitionSnapshot::default()
                .with_current_leader_epoch(epoch)
                .with_snapshot_id(snapshot)
                .with_position(i64::try_from(bytes.len()).unwrap_or(i64::MAX))
                .with_replica_directory_id(self.directory_id);
            let topic = TopicSnapshot::default().with_name(topic_name(METADATA_TOPIC)).with_partitions(vec![partition]);
            let request = FetchSnapshotRequest::default()
                .with_cluster_id(Some(text(&self.cluster_id.0)))
                .with_replica_id(messages::BrokerId(self.node_id.0))
                .with_max_bytes(PIECE_BYTES)
                .with_topics(vec![topic]);
            let response = connection.ask(|_| request).await?;
            // The snapshot may have been replaced meanwhile. The next fetch names the new one.
            check(response.error_code, None, "metadata snapshot")?;
            let piece = response.topics.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
            let piece = piece.ok_or_else(|| Error::Unreadable {
                address: connection.address().to_owned(),
                reason: "the snapshot is missing".into(),
            })?;
            check(piece.error_code, None, "metadata snapshot")?;
            bytes.extend_from_slice(&piece.unaligned_records);
            let is_whole = i64::try_from(bytes.len()).unwrap_or(i64::MAX) >= piece.size;
            if is_whole || piece.unaligned_records.is_empty() {
                return Ok(bytes.into());
            }
        }
    }
}
