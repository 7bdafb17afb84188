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
use crate::quorum::engine::{Engine, Entry, LogId, Snapshot, SnapshotFile, SnapshotMeta, StoredMembership};
use crate::quorum::error::Error;
use crate::quorum::supervision::{Failure, Lifeline};
use crate::runtime::logging::warn;
use crate::storage::{self, MetadataSnapshots};
use crate::types::{BrokerId, OffsetAndEpoch};
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use std::io;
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
    fn to_snapshot(&self) -> Snapshot {
        let (image, time) = (self.replay.image(), self.replay.last_time());
        let meta = SnapshotMeta { last_log_id: self.applied, last_membership: self.membership.clone() };
        let epoch = self.applied.map_or(image.position.epoch, |applied| epoch_of(&applied));
        let bytes = SnapshotWriter::write_replay(&self.replay, epoch, &snapshot_header(&meta, time, self.ending));
        Snapshot { meta, snapshot: SnapshotFile { end: image.position, bytes } }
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
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.state.applied, self.state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Engine>>> + Unpin + OptionalSend,
    {
        let mut verdicts = Vec::new();
        while let Some((entry, responder)) = entries.try_next().await? {
            let has_ended = self.state.ending.is_some();
            let applied = self.state.apply(&entry, self.leaders.appender(&entry.log_id));
            let (verdict, batch) = applied.map_err(io::Error::other)?;
            verdicts.push((verdict, responder));
            if let Some(committed) = self.committed.as_ref().filter(|_| !has_ended) {
                committed.append(batch);
            }
        }
        if !verdicts.is_empty() {
            self.publish();
        }
        for (verdict, responder) in verdicts {
            if let Some(responder) = responder {
                responder.send(verdict);
            }
        }
        Ok(())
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

    async fn install_snapshot(&mut self, _: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let SnapshotFile { end, bytes } = snapshot;
        let new = Replay::new(self.state.replay.image().cluster_id.clone());
        let state = State::restore(new, end, &bytes).map_err(io::Error::other)?;
        let last = state.applied.expect("a restored state has an entry");
        self.log.install(&bytes, (last, end), self.state.replay.image().position).await?;
        self.state = state;
        if let Some(committed) = &self.committed {
            committed.restart(end);
        }
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let newest = self.snapshots.newest().map_err(io::Error::other)?;
        Ok(newest.and_then(|(end, bytes)| snapshot_of(end, bytes)))
    }
}

/// The snapshot that ends at this position. `None` if it has no position of openraft.
pub(in crate::quorum) fn snapshot_of(end: OffsetAndEpoch, bytes: Vec<u8>) -> Option<Snapshot> {
    let (last_log_id, last_membership, _) = snapshot_position(&bytes)?;
    let meta = SnapshotMeta { last_log_id: Some(last_log_id), last_membership };
    Some(Snapshot { meta, snapshot: SnapshotFile { end, bytes } })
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
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let previous = self.snapshots.end();
        loop {
            let (state, snapshots) = (self.state.clone(), self.snapshots.clone());
            let build = move || -> Result<Snapshot, storage::Error> {
                let built = state.to_snapshot();
                snapshots.save(built.snapshot.end, &built.snapshot.bytes)?;
                Ok(built)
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
                Err(error) => return Err(io::Error::other(error)),
            }
            tokio::time::sleep(DISK_FULL_PAUSE).await;
        }
    }
}
