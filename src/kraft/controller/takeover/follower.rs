//! Follows the controllers of Apache Kafka on behalf of all of Klamm's.
//!
//! Invariant: a fetch acknowledges only batches that a majority of Klamm's controllers has stored.

use super::copy::LogCopy;
use crate::client::{Connection, Settings, address, check};
use crate::membership::{LogReader, unsupported_features_error};
use crate::metadata::records::MetadataRecord;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch};
use kafka_protocol::messages::fetch_response::PartitionData;
use std::collections::VecDeque;

/// Why a fetch has brought nothing.
#[derive(Debug, thiserror::Error)]
pub(super) enum FetchError {
    /// No leader has responded. The copy is unchanged.
    #[error("{0}")]
    NoLeader(String),
    /// The response cannot be stored. The copy must be read again.
    #[error("{0}")]
    Unusable(String),
}

impl From<crate::client::Error> for FetchError {
    fn from(error: crate::client::Error) -> FetchError {
        FetchError::NoLeader(error.to_string())
    }
}

pub(super) struct Follower {
    pub(super) copy: LogCopy,
    /// The highest epoch of Kafka's quorum.
    pub(super) epoch: i32,
    high_watermark: i64,
    reader: LogReader,
    settings: Settings,
    /// Kafka's controllers, the most promising first.
    addresses: VecDeque<String>,
    connection: Option<Connection>,
}

impl Follower {
    pub(super) fn new(copy: LogCopy, reader: LogReader, settings: Settings, addresses: &[String]) -> Follower {
        let (epoch, addresses) = (copy.end().epoch.0, addresses.iter().cloned().collect());
        Follower { copy, epoch, high_watermark: -1, reader, settings, addresses, connection: None }
    }

    /// Fetches once. The caller must commit the changes before the next call.
    pub(super) async fn fetch(&mut self) -> Result<Vec<MetadataRecord>, FetchError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let next = self.addresses[0].clone();
                self.addresses.rotate_left(1);
                Connection::open(&next, &self.settings).await?
            }
        };
        connection.use_topic_ids();
        let response = self.reader.fetch(&mut connection, self.copy.end(), (self.epoch, self.high_watermark)).await?;
        check(response.error_code, None, "metadata log")?;
        let found = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let found = found.ok_or_else(|| FetchError::NoLeader("the response lacks the metadata log".into()))?;
        self.epoch = self.epoch.max(found.current_leader.leader_epoch);
        if let Some(leader) = response.node_endpoints.first().filter(|_| found.error_code != 0) {
            let leader = address(&leader.host, leader.port);
            self.addresses.retain(|known| *known != leader);
            self.addresses.push_front(leader);
        }
        check(found.error_code, None, "metadata log")?;
        let changes = if found.snapshot_id.end_offset >= 0 {
            let snapshot = self.reader.fetch_snapshot(&mut connection, &found.snapshot_id, self.epoch).await?;
            self.copy.restart(position(found.snapshot_id.end_offset, found.snapshot_id.epoch), snapshot)
        } else if found.diverging_epoch.end_offset >= 0 {
            self.copy.truncate(position(found.diverging_epoch.end_offset, found.diverging_epoch.epoch))
        } else {
            self.append(found)
        };
        self.connection = Some(connection);
        changes.map_err(FetchError::Unusable)
    }

    fn append(&mut self, found: PartitionData) -> Result<Vec<MetadataRecord>, String> {
        self.high_watermark = found.high_watermark;
        let mut changes = self.copy.compact(Offset(found.high_watermark))?;
        changes.extend(self.copy.append(&found.records.unwrap_or_default())?);
        // A node that never catches up cannot be made a voter.
        let is_caught_up = self.copy.end().offset.0 >= found.high_watermark;
        unsupported_features_error(self.copy.replay.image()).filter(|_| is_caught_up).map_or(Ok(changes), Err)
    }
}

fn position(offset: i64, epoch: i32) -> OffsetAndEpoch {
    OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }
}
