//! `cluster.json`: which brokers may write to a bucket, and where its metadata is.

use super::document;
use super::error::Error;
use super::store::{CLUSTER_KEY, Condition, Store, Version};
use crate::types::{BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, TimestampMs, TopicId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// A random id, which stays for the life of the bucket.
    pub bucket_id: TopicId,
    pub cluster_id: ClusterId,
    /// Rises with each claim.
    pub generation: u32,
    /// The brokers that may write, each with the token that its data directory has.
    pub members: BTreeMap<BrokerId, TopicId>,
    pub written_at: TimestampMs,
    /// The time between two writes of a running broker.
    pub interval_ms: i64,
    /// Whether each writer since the last backup has had `backup = true`. Release 0.3.0 does not say.
    #[serde(default)]
    pub backs_up: bool,
    pub backup: Option<Backup>,
    /// The backups that claims have found, the oldest first.
    #[serde(default)]
    pub before_claims: Vec<Backup>,
    /// The topics that were deleted, and when that was noticed.
    pub deleted: BTreeMap<TopicId, TimestampMs>,
}

/// The snapshot of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    pub key: String,
    pub crc32c: u32,
    /// The generation that has written it, and its position in that cluster's metadata log.
    pub generation: u32,
    pub offset: Offset,
    pub epoch: LeaderEpoch,
    /// When it was last found to be current.
    pub checked_at: TimestampMs,
    /// All records that were committed before this time are in the bucket.
    pub complete_at: Option<TimestampMs>,
    pub cut: Option<Cut>,
}

/// The start and the end of each partition, by topic. No offset of a group is newer than the records there, and no transaction is
/// partly committed.
pub type Ends = BTreeMap<TopicId, Vec<(Offset, Offset)>>;

/// An object with [`Ends`], which all manifests have reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    pub key: String,
    /// When the ends were taken.
    pub at: TimestampMs,
    pub reached_at: TimestampMs,
}

impl Cut {
    pub async fn read(store: &Store, key: &str) -> Result<Ends, Error> {
        document::decode(key, &store.expect(key).await?)
    }

    pub fn encode(ends: &Ends) -> bytes::Bytes {
        document::encode(ends)
    }
}

impl ClusterRecord {
    pub async fn read(store: &Store) -> Result<Option<(ClusterRecord, Version)>, Error> {
        let Some((bytes, version)) = store.get(CLUSTER_KEY).await? else { return Ok(None) };
        Ok(Some((document::decode(CLUSTER_KEY, &bytes)?, version)))
    }

    /// The record of a bucket that must exist.
    pub async fn expect(store: &Store) -> Result<ClusterRecord, Error> {
        Ok(ClusterRecord::read(store).await?.ok_or(Error::NoBucket)?.0)
    }

    pub async fn write(&self, store: &Store, condition: Condition) -> Result<(), Error> {
        store.put(CLUSTER_KEY, document::encode(self), condition).await.map(drop)
    }

    /// Whether the brokers may have run without a backup after this one.
    pub fn has_outdated(&self, backup: &Backup) -> bool {
        backup.generation != self.generation
            || !(self.backs_up || self.is_within_pause(backup.checked_at, self.written_at))
    }

    /// Whether a running cluster may have written nothing between these two times.
    pub fn is_within_pause(&self, earlier: TimestampMs, later: TimestampMs) -> bool {
        later.0.saturating_sub(earlier.0) < self.interval_ms.saturating_mul(2).saturating_add(2000)
    }
}

impl Backup {
    pub fn position(&self) -> OffsetAndEpoch {
        OffsetAndEpoch { offset: self.offset, epoch: self.epoch }
    }
}
