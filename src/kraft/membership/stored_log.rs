//! The committed part of the controllers' metadata log, as this broker stores it. The next process starts with it.
//!
//! Invariants:
//! * a change of the metadata is durable before it is published, so that no partition has a folder here because of metadata that the next
//!   process lacks. Such a process could not detect that the controllers have returned with an older log;
//! * if the disk is full, batches stay in memory until they can be stored;
//! * after a failed write or sync, the next change begins a new log with a snapshot, because the old one may lack any of its end.

use crate::metadata::{Replay, SnapshotWriter};
use crate::runtime::logging::{debug, warn};
use crate::runtime::{Disk, RepeatedErrors, on_blocking_pool, with_awaited_syncs};
use crate::storage::{self, MetadataLog, MetadataOwner, MetadataSnapshots, QuorumStateFile, StoredMetadata};
use crate::types::{OffsetAndEpoch, TimestampMs};
use bytes::Bytes;
use parking_lot::Mutex;
use std::path::Path;
use std::sync::Arc;

/// A snapshot replaces the log when it has this size (`metadata.log.max.record.bytes.between.snapshots`).
const LOG_BYTES_MAX: u64 = 20 << 20;

/// The stored log. Clones share it.
#[derive(Clone, Debug)]
pub struct StoredLog(Arc<Mutex<Files>>);

#[derive(Debug)]
struct Files {
    log: MetadataLog,
    snapshots: MetadataSnapshots,
    state: QuorumStateFile,
    /// Batches that are not stored yet, and the position after them.
    pending: Vec<u8>,
    end: OffsetAndEpoch,
    repeated_errors: RepeatedErrors,
}

impl StoredLog {
    /// Opens the log in a folder, and replays it into `new`. Replaces a log of Apache Kafka or of a controller, because that may end
    /// with records that were never committed.
    ///
    /// # Errors
    /// The files cannot be read or changed, or the log cannot be replayed.
    pub fn open(disk: &Disk, folder: &Path, owner: MetadataOwner, new: Replay) -> Result<(StoredLog, Replay), String> {
        let text = |error: storage::Error| error.to_string();
        let state = QuorumStateFile::read(folder).ok().flatten();
        let is_own = |found: &MetadataOwner| found.cluster_id == owner.cluster_id && !found.is_voter;
        let state = state.filter(|state| state.klamm.as_ref().is_some_and(is_own));
        let is_known = state.is_some();
        let stored = match StoredMetadata::read(folder) {
            Ok(stored) if is_known => stored,
            Ok(_) => StoredMetadata::replace(disk, folder).map_err(text)?,
            Err(error) => {
                warn!(%error, "ignoring the stored metadata; reading all of it from the controllers");
                StoredMetadata::replace(disk, folder).map_err(text)?
            }
        };
        let mut replay = new;
        if let Some((end, snapshot)) = &stored.snapshot {
            replay.snapshot(*end, snapshot).map_err(|error| error.to_string())?;
        }
        replay.batches(&stored.batches).map_err(|error| error.to_string())?;
        let (log, snapshots) = stored.open(disk.clone()).map_err(text)?;
        let state = state.unwrap_or_else(|| QuorumStateFile::new(owner));
        if !is_known {
            state.write(disk, folder).map_err(text)?;
        }
        let end = log.end();
        let pending = Vec::new();
        let repeated_errors = RepeatedErrors::default();
        Ok((StoredLog(Arc::new(Mutex::new(Files { log, snapshots, state, pending, end, repeated_errors }))), replay))
    }

    /// The position after the last batch.
    pub(super) fn end(&self) -> OffsetAndEpoch {
        self.0.lock().end
    }

    /// When the cluster of this log was founded, if a controller has reported that.
    pub(super) fn founded_at(&self) -> Option<TimestampMs> {
        let time = self.0.lock().state.klamm.as_ref()?.origin.founded_at;
        (time != 0).then_some(TimestampMs(time))
    }

    pub(super) async fn save_founded_at(&self, time: TimestampMs) {
        let files = self.0.clone();
        run(move || {
            let mut files = files.lock();
            files.state.klamm.iter_mut().for_each(|owner| owner.origin.founded_at = time.0);
            if let Err(error) = files.state.write(files.log.disk(), files.log.directory()) {
                warn!(%error, "could not store when the cluster was founded");
            }
        })
        .await;
    }

    /// Stores committed batches. They have been applied to `replay`, of which a snapshot is written if the log has become too large.
    pub(super) async fn append(&self, batches: Vec<Bytes>, replay: &Replay, has_changes: bool) {
        let files = self.0.clone();
        let replay = replay.clone();
        run(move || {
            let mut files = files.lock();
            batches.iter().for_each(|batch| files.pending.extend_from_slice(batch));
            files.end = replay.image().position;
            let stored = if !files.log.is_broken() {
                files.write(has_changes).and_then(|()| files.shorten(&replay))
            } else if has_changes {
                files.begin_again(&replay)
            } else {
                return;
            };
            match stored {
                Ok(()) => files.repeated_errors.end(),
                Err(error) if files.repeated_errors.is_new(&error) => {
                    warn!(%error, "could not store the metadata of the cluster; keeping it in memory");
                }
                Err(error) => debug!(%error, "could not store the metadata of the cluster"),
            }
        })
        .await;
    }

    /// Replaces the log by a snapshot of the controllers.
    pub(super) async fn restart(&self, end: OffsetAndEpoch, snapshot: Bytes) {
        let files = self.0.clone();
        run(move || {
            let mut files = files.lock();
            files.pending.clear();
            files.end = end;
            let saved = files.snapshots.save(end, &snapshot);
            if let Err(error) = saved.and_then(|()| files.log.restart(end)) {
                warn!(%error, "could not store a metadata snapshot");
            }
        })
        .await;
    }
}

async fn run(work: impl FnOnce() + Send + 'static) {
    on_blocking_pool(|| with_awaited_syncs(work)).await;
}

impl Files {
    fn write(&mut self, must_sync: bool) -> Result<(), storage::Error> {
        let folder = self.log.directory().to_owned();
        let failed = |operation| move |source| storage::Error::Io { operation, path: folder, source };
        self.log.reserve(self.pending.len() as u64).map_err(failed.clone()("extend"))?;
        self.log.append_unsynced(&self.pending, self.end).map_err(failed.clone()("write"))?;
        self.pending.clear();
        if must_sync { self.log.sync().map_err(failed("sync")) } else { Ok(()) }
    }

    fn shorten(&mut self, replay: &Replay) -> Result<(), storage::Error> {
        if self.log.active_bytes() < LOG_BYTES_MAX {
            return Ok(());
        }
        self.save_snapshot(replay)?;
        let folder = self.log.directory().to_owned();
        let deleted = self.log.delete_old_segments(replay.image().position.offset);
        deleted.map_err(|source| storage::Error::Io { operation: "shorten", path: folder, source })
    }

    fn begin_again(&mut self, replay: &Replay) -> Result<(), storage::Error> {
        self.pending.clear();
        self.save_snapshot(replay)?;
        self.log.restart(self.end)
    }

    fn save_snapshot(&self, replay: &Replay) -> Result<(), storage::Error> {
        let end = replay.image().position;
        self.snapshots.save(end, &SnapshotWriter::write_replay(replay, end.epoch, &replay.quorum_records()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::records::{MetadataRecord, TopicRecord};
    use crate::record::BatchBuilder;
    use crate::runtime::{Change, DiskWatcher};
    use crate::types::{BrokerId, ClusterId, Offset, TimestampMs, TopicId, TopicName};
    use std::io;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[derive(Debug, Default)]
    struct Failing(AtomicBool);

    impl DiskWatcher for Failing {
        fn before(&self, change: &Change<'_>) -> io::Result<()> {
            let fails = self.0.load(Ordering::Relaxed) && matches!(change, Change::SyncFile(_));
            if fails { Err(io::Error::other("it has failed")) } else { Ok(()) }
        }
    }

    #[tokio::test]
    async fn after_a_failed_sync_a_snapshot_replaces_the_log() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Arc::new(Failing::default());
        let open = || {
            let cluster_id = ClusterId("cluster".into());
            let owner = MetadataOwner::new(cluster_id.clone(), BrokerId(1), false);
            StoredLog::open(&Disk::watched(disk.clone()), folder.path(), owner, Replay::new(cluster_id)).unwrap()
        };
        let (stored, mut replay) = open();
        for (offset, fails) in [(0, false), (1, true), (2, true), (3, false)] {
            disk.0.store(fails, Ordering::Relaxed);
            let mut batch = BatchBuilder::new(Offset(offset));
            let name = TopicName::new(&format!("t{offset}")).unwrap();
            let topic = MetadataRecord::from(TopicRecord { name, topic_id: TopicId::random() });
            batch.append(TimestampMs(0), None, Some(&topic.encode(29)), &[]);
            let batch = batch.build();
            replay.batches(&batch).unwrap();
            stored.append(vec![batch], &replay, true).await;
        }
        assert_eq!(open().1.image(), replay.image());
    }
}
