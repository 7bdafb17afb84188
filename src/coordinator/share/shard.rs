//! The share partitions whose state is in one partition of `__share_group_state`.
//!
//! Invariants:
//! * There is no I/O. An operation returns records, and [`apply`](Shard::apply) changes the state when they are in the log.
//! * A write with an older leader epoch or state epoch is refused.
//! * A start offset moves backwards only with a new initialization, also in the records.
//!
//! Source: `ShareCoordinatorShard`.

use super::error::StateError;
use super::schema::{StateContent, StateRecord};
use super::state::{Delivery, ShareKey, ShareState, combine, joined};
use crate::metadata::ClusterImage;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::{Now, Shard};
use crate::types::{LeaderEpoch, Offset, ProducerId, SHARE_STATE_TOPIC, TimestampMs};
use rangemap::RangeMap;
use std::collections::HashMap;
use tokio::time::Instant;

/// A state with more ranges gets no snapshot, which must fit into a segment. Its updates stay in the log until it has shrunk.
const SNAPSHOT_RANGES_MAX: usize = 500_000;

type Decided<T> = Result<CoordinatorResult<StateRecord, T>, StateError>;

#[derive(Debug, Default)]
pub(super) struct ShareStates {
    states: HashMap<ShareKey, Stored>,
    /// Whether the log has records that snapshots would make unnecessary.
    has_history: bool,
}

#[derive(Clone, Debug)]
struct Stored {
    snapshot_epoch: i32,
    created_at: TimestampMs,
    /// The state without its ranges.
    summary: ShareState,
    ranges: RangeMap<Offset, Delivery>,
    /// The updates since the last snapshot.
    updates: usize,
}

impl Shard for ShareStates {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;
    type Id = ShareKey;
    type Record = StateRecord;

    fn apply(&mut self, StateRecord { key, content }: StateRecord, _: Option<ProducerId>, _: Now) {
        self.has_history = true;
        match content {
            StateContent::Snapshot { snapshot_epoch, created_at, mut state, .. } => {
                let ranges = state.ranges.drain(..).collect();
                state.ranges.shrink_to_fit();
                self.states.insert(key, Stored { snapshot_epoch, created_at, summary: state, ranges, updates: 0 });
            }
            StateContent::Update { change, .. } => {
                // If its snapshot was pruned, a later one follows.
                if let Some(stored) = self.states.get_mut(&key) {
                    stored.update(change);
                }
            }
            StateContent::Deletion => drop(self.states.remove(&key)),
        }
    }

    fn ids(&self) -> Vec<ShareKey> {
        self.states.keys().cloned().collect()
    }

    fn next_deadline(&mut self, _: &ShareKey) -> Option<Instant> {
        None
    }
}

impl ShareStates {
    /// Replaces the state by an empty one with this start offset.
    pub(super) fn initialize(&self, key: &ShareKey, state_epoch: i32, start: Option<Offset>, now: Now) -> Decided<()> {
        let before = self.states.get(key);
        if before.is_some_and(|before| before.summary.state_epoch > state_epoch) {
            return Err(StateError::FencedStateEpoch);
        }
        let finished = if start.is_some() { 0 } else { -1 };
        let leader_epoch = before.map_or(LeaderEpoch(0), |before| before.summary.leader_epoch);
        let content = StateContent::Snapshot {
            snapshot_epoch: before.map_or(0, |before| before.snapshot_epoch.wrapping_add(1)),
            created_at: now.time,
            written_at: now.time,
            state: ShareState { state_epoch, leader_epoch, start, finished, ranges: Vec::new(), log_epoch: None },
        };
        Ok(CoordinatorResult::new(vec![StateRecord { key: key.clone(), content }], ()))
    }

    /// Returns the state to the leader with this epoch, and fences earlier leaders.
    pub(super) fn read_as_leader(&self, key: &ShareKey, leader_epoch: LeaderEpoch) -> Decided<ShareState> {
        let stored = self.states.get(key).ok_or(StateError::Uninitialized)?;
        if leader_epoch < stored.summary.leader_epoch {
            return Err(StateError::FencedLeaderEpoch);
        }
        let change = ShareState { leader_epoch, ..stored.summary.clone() };
        let ranges = stored.ranges.iter().map(|(offsets, delivery)| (offsets.clone(), *delivery)).collect();
        let state = ShareState { ranges, ..change.clone() };
        let content = StateContent::Update { snapshot_epoch: stored.snapshot_epoch, change };
        let record = (leader_epoch > stored.summary.leader_epoch).then(|| StateRecord { key: key.clone(), content });
        Ok(CoordinatorResult::new(record.into_iter().collect(), state))
    }

    /// Stores a change: as an update, or in a snapshot after `updates_max` of them.
    pub(super) fn write(&self, key: &ShareKey, mut change: ShareState, updates_max: usize, now: Now) -> Decided<()> {
        let stored = self.states.get(key).ok_or(StateError::Uninitialized)?;
        if change.leader_epoch < stored.summary.leader_epoch {
            return Err(StateError::FencedLeaderEpoch);
        }
        if change.state_epoch < stored.summary.state_epoch {
            return Err(StateError::FencedStateEpoch);
        }
        // Apache Kafka's writes can overtake each other, and its coordinator takes the start offset of the last record in the log.
        if change.start < stored.summary.start {
            (change.start, change.finished) = (stored.summary.start, stored.summary.finished);
        }
        // A large state takes more updates, so that snapshots cost no more than they do.
        let ranges = stored.ranges.len();
        let content = if stored.updates >= updates_max.max(ranges / 16) && ranges <= SNAPSHOT_RANGES_MAX {
            let mut changed = stored.clone();
            changed.update(change);
            changed.snapshot(now)
        } else {
            StateContent::Update { snapshot_epoch: stored.snapshot_epoch, change }
        };
        Ok(CoordinatorResult::new(vec![StateRecord { key: key.clone(), content }], ()))
    }

    /// Deletes the state, if there is one.
    pub(super) fn delete(&self, key: &ShareKey) -> Decided<()> {
        let record =
            self.states.contains_key(key).then(|| StateRecord { key: key.clone(), content: StateContent::Deletion });
        Ok(CoordinatorResult::new(record.into_iter().collect(), ()))
    }

    /// The state without its ranges; `None` if it is not initialized.
    pub(super) fn summary(&self, key: &ShareKey) -> Option<ShareState> {
        self.states.get(key).map(|stored| stored.summary.clone())
    }

    /// Records that make all earlier ones unnecessary: a snapshot of each state, or its deletion if its topic was deleted. Returns `None`
    /// if they would not shorten the log, or if a state is too large.
    pub(super) fn snapshots(&self, image: &ClusterImage, now: Now) -> Option<Vec<StateRecord>> {
        let is_deleted = |key: &ShareKey| image.topic_by_id(key.topic).is_none();
        let is_useful = self.has_history || self.states.keys().any(is_deleted);
        let fits =
            self.states.iter().all(|(key, stored)| stored.ranges.len() <= SNAPSHOT_RANGES_MAX || is_deleted(key));
        let record = |(key, stored): (&ShareKey, &Stored)| StateRecord {
            key: key.clone(),
            content: if is_deleted(key) { StateContent::Deletion } else { stored.snapshot(now) },
        };
        (is_useful && fits).then(|| self.states.iter().map(record).collect())
    }

    /// Records that the log ends with the records of [`snapshots`](ShareStates::snapshots).
    pub(super) fn mark_pruned(&mut self) {
        self.has_history = false;
    }
}

impl Stored {
    fn update(&mut self, change: ShareState) {
        self.updates += 1;
        self.summary.leader_epoch = self.summary.leader_epoch.max(change.leader_epoch);
        self.summary.log_epoch = change.log_epoch;
        if change.start >= self.summary.start {
            (self.summary.start, self.summary.finished) = (change.start, change.finished);
        }
        combine(&mut self.ranges, change.ranges);
        if let (Some(start), Some((first, _))) = (self.summary.start, self.ranges.first_range_value())
            && first.start < start
        {
            self.ranges.remove(first.start..start);
        }
    }

    fn snapshot(&self, now: Now) -> StateContent {
        StateContent::Snapshot {
            snapshot_epoch: self.snapshot_epoch.wrapping_add(1),
            created_at: self.created_at,
            written_at: now.time,
            state: ShareState { ranges: joined(&self.ranges), ..self.summary.clone() },
        }
    }
}
