//! The committed entries, applied to the cluster image that is published.
//!
//! Invariants:
//! * a proposal takes effect only at the offset that it was decided for, which means that no other change came between the decision and its
//!   place in the log;
//! * an entry that cannot be applied stops the broker: brokers that guess would diverge;
//! * an image is published before the proposals of its entries are answered.

use super::batches::{epoch_of, last_leader, snapshot_header, snapshot_position, to_batch};
use super::committed_log::CommittedLog;
use super::leaders::TermLeaders;
use super::log_store::LogHandle;
use crate::metadata::{Published, Replay, SnapshotWriter};
use crate::quorum::engine::{Ending, Proposal, Verdict};
use crate::quorum::engine::{
    Engine, Entry, LogId, Snapshot, SnapshotMeta, StorageError, StorageIOError, StoredMembership,
};
use crate::quorum::error::Error;
use crate::quorum::supervision::{Failure, Lifeline};
use crate::runtime::logging::warn;
use crate::storage::{self, MetadataSnapshots};
use crate::types::{BrokerId, OffsetAndEpoch};
use bytes::Bytes;
use openraft::storage::RaftStateMachine;
use openraft::{AnyError, EntryPayload, OptionalSend, RaftSnapshotBuilder};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The pause before a snapshot that found no disk space is tried again. The log grows meanwhile.
const DISK_FULL_PAUSE: Duration = Duration::from_secs(30);

/// The state machine for openraft.
pub(in crate::quorum) struct StateMachine {
    pub(in crate::quorum) leaders: TermLeaders,
    pub(in crate::quorum) state: State,
    pub(in crate::quorum) published: Arc<Published>,
    /// Set before the last image is published.
    pub(in crate::quorum) ending: Arc<OnceLock<Ending>>,
    pub(in crate::quorum) log: LogHandle,
    pub(in crate::quorum) snapshots: Arc<MetadataSnapshots>,
    /// Whether another thread writes snapshots.
    pub(in crate::quorum) is_in_background: bool,
    /// The log that other nodes fetch; `None` for a single broker.
    pub(in crate::quorum) committed: Option<Arc<CommittedLog>>,
    pub(in crate::quorum) failure: Failure,
    pub(in crate::quorum) _lifeline: Lifeline,
}

/// The state after an entry.
#[derive(Clone)]
pub(in crate::quorum) struct State {
    pub(in crate::quorum) replay: Replay,
    /// The last applied entry.
    pub(in crate::quorum) applied: Option<LogId>,
    pub(in crate::quorum) membership: StoredMembership,
    pub(in crate::quorum) ending: Option<Ending>,
}

impl State {
    /// The state in a snapshot, which ends at this position.
    pub(in crate::quorum) fn restore(new: Replay, end: OffsetAndEpoch, snapshot: &[u8]) -> Result<State, Error> {
        let mut replay = new;
        replay.snapshot(end, snapshot)?;
        let (applied, membership, ending) = snapshot_position(snapshot).ok_or(Error::NoEntry { offset: end.offset })?;
        Ok(State { replay, applied: Some(applied), membership, ending })
    }

    /// Applies the next entry, which `leader` has appended. Returns also its batch in the log.
    pub(in crate::quorum) fn apply(&mut self, entry: &Entry, leader: BrokerId) -> Result<(Verdict, Bytes), Error> {
        let at = self.replay.image().position.offset;
        let batch = to_batch(entry, at, leader);
        self.replay.batches(&batch)?;
        self.applied = Some(entry.log_id);
        let verdict = match &entry.payload {
            EntryPayload::Blank => Verdict::Internal,
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                Verdict::Internal
            }
            EntryPayload::Normal(Proposal { decided_on, .. }) if *decided_on == at => {
                let OffsetAndEpoch { offset, epoch } = self.replay.image().position;
                self.ending =
                    self.ending.or(last_leader(&batch).map(|leader| Ending { offset, epoch: epoch.0, leader }));
                Verdict::Applied(offset)
            }
            EntryPayload::Normal(_) => Verdict::Stale,
        };
        Ok((verdict, batch))
    }

    /// Writes a snapshot in Kafka's format.
    fn to_snapshot(&self) -> (SnapshotMeta, Vec<u8>) {
        let (image, time) = (self.replay.image(), self.replay.last_time());
        let meta = SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
            snapshot_id: format!("{}-{}", image.position.offset, image.position.epoch),
        };
        let epoch = self.applied.map_or(image.position.epoch, |applied| epoch_of(&applied));
        let snapshot = SnapshotWriter::write(image, epoch, time, &snapshot_header(&meta, time, self.ending));
        (meta, snapshot)
    }
}

impl StateMachine {
    fn publish(&self) {
        if let Some(ending) = self.state.ending {
            self.ending.get_or_init(|| ending);
        }
        self.published.publish_log_state(&self.state.replay);
        self.published.publish(Arc::new(self.state.replay.image().clone()));
    }
}

impl RaftStateMachine<Engine> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), StorageError> {
        Ok((self.state.applied, self.state.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Verdict>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut verdicts = Vec::new();
        for entry in entries {
            let has_ended = self.state.ending.is_some();
            let applied = self.state.apply(&entry, self.leaders.appender(&entry.log_id));
            let (verdict, batch) =
                applied.map_err(|error| StorageIOError::apply(entry.log_id, AnyError::new(&error)))?;
            verdicts.push(verdict);
            if let Some(committed) = self.committed.as_ref().filter(|_| !has_ended) {
                committed.append(batch);
            }
        }
        if !verdicts.is_empty() {
            self.publish();
        }
        Ok(verdicts)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let _lifeline = BuildLifeline(self.failure.clone());
        let (state, snapshots) = (Arc::new(self.state.clone()), self.snapshots.clone());
        SnapshotBuilder {
            state,
            snapshots,
            committed: self.committed.clone(),
            is_in_background: self.is_in_background,
            _lifeline,
        }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Vec<u8>>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: Box<Vec<u8>>) -> Result<(), StorageError> {
        let end = parse_id(&meta.snapshot_id).ok_or_else(|| {
            let error = AnyError::error("the id of the snapshot is not a position in the log");
            StorageIOError::read_snapshot(Some(meta.signature()), error)
        })?;
        let new = Replay::new(self.state.replay.image().cluster_id.clone());
        let state = State::restore(new, end, &snapshot)
            .map_err(|error| StorageIOError::read_snapshot(Some(meta.signature()), AnyError::new(&error)))?;
        let last = state.applied.expect("a restored state has an entry");
        let installed = self.log.install(&snapshot, (last, end), self.state.replay.image().position).await;
        installed.map_err(|error| StorageIOError::write_snapshot(Some(meta.signature()), AnyError::new(&error)))?;
        self.state = state;
        if let Some(committed) = &self.committed {
            committed.restart(end);
        }
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, StorageError> {
        let newest = self.snapshots.newest();
        let newest = newest.map_err(|error| StorageIOError::read_snapshot(None, AnyError::new(&error)))?;
        Ok(newest.and_then(|(end, snapshot)| snapshot_of(format!("{}-{}", end.offset, end.epoch), snapshot)))
    }
}

/// A snapshot with its id. `None` if it has no position of openraft, or the id is no position in the log.
pub(in crate::quorum) fn snapshot_of(snapshot_id: String, snapshot: Vec<u8>) -> Option<Snapshot> {
    parse_id(&snapshot_id)?;
    let (last_log_id, last_membership, _) = snapshot_position(&snapshot)?;
    let meta = SnapshotMeta { last_log_id: Some(last_log_id), last_membership, snapshot_id };
    Some(Snapshot { meta, snapshot: Box::new(snapshot) })
}

/// The position at which a snapshot with this id ends.
pub(in crate::quorum) fn parse_id(id: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = id.split_once('-')?;
    Some(OffsetAndEpoch {
        offset: crate::types::Offset(offset.parse().ok()?),
        epoch: crate::types::LeaderEpoch(epoch.parse().ok()?),
    })
}

/// Writes a snapshot of one moment while the state machine continues.
pub(in crate::quorum) struct SnapshotBuilder {
    state: Arc<State>,
    snapshots: Arc<MetadataSnapshots>,
    committed: Option<Arc<CommittedLog>>,
    is_in_background: bool,
    _lifeline: BuildLifeline,
}

/// Reports a panic while a snapshot is written as a failure: openraft would wait for the snapshot forever, and the log would grow.
struct BuildLifeline(Failure);

impl Drop for BuildLifeline {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.report("writing a metadata snapshot panicked");
        }
    }
}

impl RaftSnapshotBuilder<Engine> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot, StorageError> {
        let previous = self.snapshots.end();
        loop {
            let (state, snapshots) = (self.state.clone(), self.snapshots.clone());
            let build = move || -> Result<Snapshot, storage::Error> {
                let (meta, snapshot) = state.to_snapshot();
                snapshots.save(state.replay.image().position, &snapshot)?;
                Ok(Snapshot { meta, snapshot: Box::new(snapshot) })
            };
            let built = if self.is_in_background {
                tokio::task::spawn_blocking(build).await.expect("the build neither panicked nor was cancelled")
            } else {
                build()
            };
            match built {
                Ok(snapshot) => {
                    if let (Some(committed), Some(previous)) = (&self.committed, previous) {
                        committed.delete_before(previous.offset);
                    }
                    return Ok(snapshot);
                }
                Err(error) if error.is_disk_full() => warn!(%error, "disk full; could not write a metadata snapshot"),
                Err(error) => return Err(StorageIOError::write_snapshot(None, AnyError::new(&error)).into()),
            }
            tokio::time::sleep(DISK_FULL_PAUSE).await;
        }
    }
}
