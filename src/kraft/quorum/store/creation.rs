//! Creates a metadata log that begins with a snapshot.

use super::batches::{log_id, snapshot_header};
use crate::metadata::{ClusterImage, SnapshotWriter};
use crate::quorum::QuorumConfig;
use crate::quorum::engine::{Membership, SnapshotMeta, StoredMembership, Voter};
use crate::quorum::error::Error;
use crate::storage::{MetadataOwner, QuorumStateFile, StoredMetadata};
use crate::types::{LeaderEpoch, TimestampMs};
use std::collections::BTreeMap;
use std::path::Path;

/// Creates a log in an empty directory. It continues after the position of `image`, with a newer epoch than `epoch`. `index` is that of the
/// last entry in the snapshot.
pub(in crate::quorum) fn create(
    directory: &Path,
    config: &QuorumConfig,
    image: &ClusterImage,
    index: u64,
    epoch: LeaderEpoch,
) -> Result<(), Error> {
    let (id, voter) = (config.voter_id()?, Voter { directory_id: config.directory_id, endpoints: Vec::new() });
    let membership = Membership::from(BTreeMap::from([(id, voter)]));
    let last = log_id(index, u64::try_from(image.position.epoch.0).unwrap_or(0));
    let meta = SnapshotMeta { last_log_id: Some(last), last_membership: StoredMembership::new(Some(last), membership) };
    let time = TimestampMs(0);
    let snapshot = SnapshotWriter::write(image, image.position.epoch, time, &snapshot_header(&meta, time, None));
    let mut state = QuorumStateFile::new(MetadataOwner::new(config.cluster_id.clone(), config.node_id, true));
    state.vote(epoch.0, Some(config.node_id));
    let stored = StoredMetadata::read(directory)?;
    let (mut log, snapshots) = stored.open(config.disk.clone())?;
    state.write(&config.disk, directory)?;
    snapshots.save(image.position, &snapshot)?;
    Ok(log.restart(image.position)?)
}
