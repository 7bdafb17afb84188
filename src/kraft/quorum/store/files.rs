//! Reads and opens the files of the quorum. Nothing changes before all of them were checked.

use super::committed_log::CommittedLog;
use super::leaders::TermLeaders;
use super::log_store::{Log, LogStore, StoredEntry, read_entries};
use super::state_machine::{State, StateMachine};
use crate::metadata::{Published, Replay};
use crate::quorum::QuorumConfig;
use crate::quorum::engine::{LogId, Retention, StoredMembership, Vote, node_id, vote_for};
use crate::quorum::error::Error;
use crate::quorum::settings::PeerSettings;
use crate::quorum::supervision::Failure;
use crate::storage::{self, MetadataOwner, QuorumStateFile, StoredMetadata};
use crate::types::BrokerId;
use openraft::entry::RaftEntry;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

/// The files of a quorum, read but not changed.
pub(in crate::quorum) struct OpenedFiles {
    pub(in crate::quorum) leaders: TermLeaders,
    pub(in crate::quorum) stored: StoredMetadata,
    pub(in crate::quorum) state: QuorumStateFile,
    /// Whether `quorum-state` is missing or damaged.
    is_state_lost: bool,
    pub(in crate::quorum) vote: Option<Vote>,
    pub(in crate::quorum) voters: Vec<BrokerId>,
    pub(in crate::quorum) snapshot: State,
    pub(in crate::quorum) entries: BTreeMap<u64, StoredEntry>,
}

impl OpenedFiles {
    /// Applies all entries to the state of the snapshot, committed or not.
    pub(in crate::quorum) fn apply_entries(&mut self) -> Result<(), Error> {
        for stored in self.entries.values() {
            self.snapshot.apply(&stored.entry, self.leaders.appender(&stored.entry.log_id))?;
        }
        Ok(())
    }
}

/// Reads the files of a quorum, and checks that they belong together.
pub(in crate::quorum) fn read_files(path: &Path, config: &QuorumConfig) -> Result<OpenedFiles, Error> {
    let files = read_files_unchecked(path, config)?;
    if files.is_state_lost && files.voters.len() > 1 {
        return Err(Error::VoteLost { path: path.to_owned() });
    }
    Ok(files)
}

/// As [`read_files`], also for one of several voters that has lost its vote.
pub(in crate::quorum) fn read_files_unchecked(path: &Path, config: &QuorumConfig) -> Result<OpenedFiles, Error> {
    let state = read_state(path)?;
    let stored = StoredMetadata::read(path)?;
    let owner = state.as_ref().and_then(|state| state.klamm.as_ref());
    if let Some(owner) = owner {
        config.check_owner(path, (&owner.cluster_id, owner.node_id))?;
        if stored.end.offset < owner.log_end {
            let what = format!("it ends at offset {}, but it had reached offset {}", stored.end.offset, owner.log_end);
            return Err(storage::Error::MetadataDamaged { path: path.to_owned(), position: 0, what }.into());
        }
    }
    let new = Replay::new(config.cluster_id.clone());
    let snapshot = match &stored.snapshot {
        Some((end, snapshot)) => State::restore(new, *end, snapshot)?,
        None => State { replay: new, applied: None, membership: StoredMembership::default(), ending: None },
    };
    let leaders = TermLeaders::default();
    let entries = read_entries(&stored.batches, snapshot.applied, &leaders)?;
    let last = entries.last_key_value().map(|(_, stored)| stored.entry.log_id).or(snapshot.applied);
    let members = entries.values().rev().find_map(|stored| stored.entry.get_membership());
    let voters: Vec<_> =
        members.as_ref().unwrap_or(snapshot.membership.membership()).voter_ids().map(node_id).collect();
    let is_state_lost = state.is_none();
    let vote = vote(state.as_ref(), last);
    let owner = MetadataOwner::new(config.cluster_id.clone(), config.node_id, true);
    let state = state.unwrap_or_else(|| QuorumStateFile::new(owner));
    Ok(OpenedFiles { leaders, stored, state, is_state_lost, vote, voters, snapshot, entries })
}

/// The state in the directory; `None` also if it is damaged, because the log has the epoch of the last election.
pub(in crate::quorum) fn read_state(path: &Path) -> Result<Option<QuorumStateFile>, Error> {
    match QuorumStateFile::read(path) {
        Err(error @ storage::Error::Corrupt { .. }) => {
            crate::runtime::logging::warn!(%error, "ignoring the damaged state of the metadata quorum");
            Ok(None)
        }
        other => Ok(other?),
    }
}

/// The vote to start with. If a single voter has lost it, the last entry has the term.
fn vote(state: Option<&QuorumStateFile>, last: Option<LogId>) -> Option<Vote> {
    let saved = state.map_or(0, |state| u64::try_from(state.leader_epoch).unwrap_or(0));
    let term = saved.max(last.map_or(0, |last| last.leader_id.term));
    // The first entry, with the voters, precedes all elections.
    (term > 0).then(|| vote_for(term, state.and_then(|state| u64::try_from(state.voted_id).ok())))
}

/// Opens the files. Also returns the size of the entries since the last snapshot.
pub(in crate::quorum) fn open_files(
    path: &Path,
    config: &QuorumConfig,
    (retention, peers): (Retention, &PeerSettings),
    failure: &Failure,
) -> Result<(StateMachine, LogStore, Arc<AtomicU64>), Error> {
    let OpenedFiles { leaders, stored, state, vote, voters, snapshot, entries, .. } = read_files(path, config)?;
    let has_others = voters.iter().any(|id| *id != config.node_id);
    if has_others && peers.endpoints.is_empty() {
        return Err(Error::NoListener(voters.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")));
    }
    let io_error = |operation| move |source| storage::Error::Io { operation, path: path.to_owned(), source };
    config.disk.create_folders(path).map_err(io_error("create"))?;
    state.write(&config.disk, path)?;
    let (mut stored, snapshots) = stored.open(config.disk.clone())?;
    if has_others {
        // The previous process may have been killed between a write and its sync, and this one acknowledges all that it has read.
        stored.sync().map_err(io_error("sync"))?;
    }
    let (snapshots, purged) = (Arc::new(snapshots), snapshot.applied);
    let grown_bytes = Arc::new(AtomicU64::new(stored.active_bytes()));
    let log = Log {
        stored,
        snapshots: snapshots.clone(),
        state,
        leaders: leaders.clone(),
        next_index: purged.map_or(0, |purged| purged.index + 1) + entries.len() as u64,
        entries,
        purged,
        vote,
        is_full: false,
        waits_until: None,
        grown_bytes: grown_bytes.clone(),
    };
    let (log, image) = (LogStore::new(log, failure.lifeline("metadata log")), snapshot.replay.image());
    let state_machine = StateMachine {
        leaders,
        published: Arc::new(Published::new(Arc::new(image.clone()))),
        ending: Arc::new(snapshot.ending.map_or_else(OnceLock::new, OnceLock::from)),
        log: log.handle(),
        snapshots,
        is_in_background: retention.is_in_background,
        committed: (!peers.endpoints.is_empty()).then(|| Arc::new(CommittedLog::new(image.position))),
        state: snapshot,
        failure: failure.clone(),
        _lifeline: failure.lifeline("metadata state machine"),
    };
    Ok((state_machine, log, grown_bytes))
}
