//! Observes for how long groups have not advanced although they could.
//!
//! The times of commits and records cannot show that. An idle topic has old commits, and a producer chooses its timestamps.
//!
//! Invariants:
//! * a stall counts from an observation at which the group had members, and the same record was already readable;
//! * a group that was stuck stays so without members, because a consumer that hangs leaves its group after `max.poll.interval.ms`;
//! * a group that advances between two observations causes no request, and one that is stuck causes them only once.

use super::query::{ABANDONED_MS, Next, STUCK_MS, Stall};
use crate::client::admin::{Admin, GroupLag, ONLY_MARKERS, partition_key};
use crate::client::{Destination, Error, Isolation, OffsetSpec, Partition};
use crate::types::{GroupId, GroupKind, TimestampMs};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

/// The time of a stall continues while a consumer restarts. After a longer absence, it starts again.
const ABSENCE_MS_MAX: i64 = 60_000;
/// After this time without an observation, a group may have been deleted, or stopped and started again. It also replaces
/// [`ABSENCE_MS_MAX`] for a group that is stuck already: Kubernetes waits up to five minutes between two starts.
const KEPT_MS: i64 = 600_000;
const QUOTA_WAIT: Duration = Duration::from_millis(500);

/// The positions of the groups that have members and unread records.
#[derive(Debug, Default)]
pub struct Progress(Mutex<HashMap<GroupId, Watched>>);

#[derive(Debug)]
struct Watched {
    positions: BTreeMap<Partition, Position>,
    observed_at: TimestampMs,
    /// The last observation at which it had members.
    present_at: TimestampMs,
    /// Since when it has had no members.
    absent_since: Option<TimestampMs>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    committed: i64,
    /// The end of the partition at `since`.
    end: i64,
    since: TimestampMs,
    unread: Unread,
}

/// What lies between the committed offset and that end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Unread {
    Unchecked,
    OnlyMarkers,
    Found(Next),
}

impl Progress {
    /// Compares the lag of groups with that at their last observation. `now` is a steady time.
    pub async fn observe(&self, admin: &Admin, groups: &[GroupLag], now: TimestampMs) {
        let admin = admin.with_quota_wait(QUOTA_WAIT);
        let groups = groups.iter().filter(|group| group.kind != GroupKind::Share);
        let doubtful = Vec::from_iter(groups.map(|group| (&group.id, self.update(group, now))));
        self.0.lock().retain(|_, watched| watched.is_kept(now));
        for (id, positions) in doubtful.into_iter().filter(|(_, positions)| !positions.is_empty()) {
            // After an error, the next observation tries again.
            let Ok(checked) = check(&admin, id, &positions, now).await else { continue };
            let mut all = self.0.lock();
            for (partition, position) in checked {
                let current = all.get_mut(id).and_then(|watched| watched.positions.get_mut(&partition));
                if let Some(current) = current.filter(|current| **current == positions[&partition]) {
                    *current = position;
                }
            }
        }
    }

    /// Whether a group had unread records and members at a recent observation, or was stuck.
    pub fn is_watching(&self, group: &GroupId) -> bool {
        self.0.lock().contains_key(group)
    }

    /// The partitions in which a group has not advanced between two observations.
    pub fn stalls(&self, group: &GroupId, now: TimestampMs) -> Vec<Stall> {
        self.0.lock().get(group).map(|watched| watched.stalls(now).collect()).unwrap_or_default()
    }

    /// The groups that have not advanced for a minute although they had members.
    pub fn stalled_groups(&self, now: TimestampMs) -> Vec<GroupId> {
        let is_stalled = |watched: &Watched| watched.stalls(now).any(|one| one.for_ms >= STUCK_MS);
        self.0.lock().iter().filter(|(_, watched)| is_stalled(watched)).map(|(id, _)| id.clone()).collect()
    }

    /// Stores the positions of a group. Returns those that are unchanged, and whose unread records must be checked.
    fn update(&self, group: &GroupLag, now: TimestampMs) -> BTreeMap<Partition, Position> {
        let mut doubtful = BTreeMap::new();
        let mut all = self.0.lock();
        let before = all.remove(&group.id).filter(|watched| watched.is_kept(now));
        if group.members == 0 {
            all.extend(
                before.and_then(|watched| watched.without_members(group, now)).map(|one| (group.id.clone(), one)),
            );
            return doubtful;
        }
        let before = before.filter(|watched| now.0 - watched.present_at.0 < KEPT_MS);
        let mut positions = BTreeMap::new();
        // Without a commit, a consumer may have started at the end.
        for lag in
            group.partitions.iter().filter(|lag| lag.committed.is_some() && lag.unread_since != Some(ONLY_MARKERS))
        {
            let Some(unread) = lag.unread() else { continue };
            let partition = partition_key(&lag.partition);
            let new = Position { committed: unread.start.0, end: unread.end.0, since: now, unread: Unread::Unchecked };
            let known = before.as_ref().and_then(|watched| watched.positions.get(&partition)).filter(|known| {
                known.committed == new.committed && (known.unread != Unread::OnlyMarkers || known.end == new.end)
            });
            let needs_check = |known: &&Position| match known.unread {
                Unread::Unchecked | Unread::Found(Next::Transaction { .. }) => true,
                Unread::OnlyMarkers | Unread::Found(Next::Record(_)) => false,
            };
            doubtful.extend(known.filter(needs_check).map(|known| (partition.clone(), *known)));
            positions.insert(partition, known.copied().unwrap_or(new));
        }
        if !positions.is_empty() {
            all.insert(group.id.clone(), Watched { positions, observed_at: now, present_at: now, absent_since: None });
        }
        doubtful
    }
}

impl Watched {
    fn is_kept(&self, now: TimestampMs) -> bool {
        let is_stuck = self.positions.values().any(|position| self.was_stuck(position));
        let absence_ms_max = if is_stuck { ABANDONED_MS as i64 } else { ABSENCE_MS_MAX };
        now.0 - self.observed_at.0 < KEPT_MS && self.absent_since.is_none_or(|since| now.0 - since.0 <= absence_ms_max)
    }

    /// Whether the group was stuck at a record when it last had members.
    fn was_stuck(&self, position: &Position) -> bool {
        matches!(position.unread, Unread::Found(Next::Record(_)))
            && self.present_at.0 - position.since.0 >= STUCK_MS as i64
    }

    /// Keeps the positions that no commit or reset has changed. `None` if there is none.
    fn without_members(mut self, group: &GroupLag, now: TimestampMs) -> Option<Watched> {
        let committed =
            group.partitions.iter().filter_map(|lag| Some((partition_key(&lag.partition), lag.committed?.0)));
        let committed = HashMap::<Partition, i64>::from_iter(committed);
        self.positions.retain(|partition, position| committed.get(partition) == Some(&position.committed));
        self.observed_at = now;
        self.absent_since.get_or_insert(now);
        (!self.positions.is_empty()).then_some(self)
    }

    fn stalls(&self, now: TimestampMs) -> impl Iterator<Item = Stall> {
        let counted =
            self.positions.iter().filter(|(_, position)| self.absent_since.is_none() || self.was_stuck(position));
        counted.filter_map(move |(partition, position)| {
            let Unread::Found(next) = position.unread else { return None };
            let for_ms = u64::try_from(now.0 - position.since.0).unwrap_or(0);
            Some(Stall { partition: partition.clone(), committed: position.committed, for_ms, next })
        })
    }
}

/// Finds out what follows these positions.
async fn check(
    admin: &Admin,
    id: &GroupId,
    positions: &BTreeMap<Partition, Position>,
    now: TimestampMs,
) -> Result<Vec<(Partition, Position)>, Error> {
    let group = admin.describe_group(id.as_str()).await?;
    let assigned = BTreeSet::from_iter(group.members.iter().flat_map(|member| &member.partitions).map(partition_key));
    // A group keeps the offsets of topics that it no longer reads. During a rebalance, the assignment is unknown.
    let (read, others): (Vec<_>, Vec<_>) =
        positions.iter().partition(|(partition, _)| group.state != "Stable" || assigned.contains(*partition));
    let restarted = |position: &Position| Position { since: now, unread: Unread::Unchecked, ..*position };
    let mut checked = Vec::from_iter(others.into_iter().map(|(partition, at)| (partition.clone(), restarted(at))));
    if read.is_empty() {
        return Ok(checked);
    }
    let ends = Vec::from_iter(read.iter().map(|(partition, _)| ((*partition).clone(), OffsetSpec::End)));
    let stable_ends = admin.offsets(ends, Isolation::ReadCommitted).await?;
    let stable_end = |partition: &Partition| stable_ends.get(partition).copied().unwrap_or(0);
    let ranges = read.iter().map(|(name, at)| ((*name).clone(), at.committed..at.end.min(stable_end(name)))).collect();
    let records = admin.first_records(ranges).await?;
    for (partition, position) in read {
        let unread = match records.get(partition) {
            Some((offset, _)) => Unread::Found(Next::Record(*offset)),
            None if stable_end(partition) < position.end => open_transaction(admin, partition).await?,
            None => Unread::OnlyMarkers,
        };
        // The records of a transaction become readable only with its end.
        let is_same = position.unread == Unread::Unchecked || position.unread == unread;
        checked.push((
            partition.clone(),
            Position { since: if is_same { position.since } else { now }, unread, ..*position },
        ));
    }
    Ok(checked)
}

/// The oldest open transaction of a partition.
async fn open_transaction(admin: &Admin, partition: &Partition) -> Result<Unread, Error> {
    let leader = admin.router().find(Destination::Leader(&partition.0, partition.1)).await?;
    let oldest = admin.open_transactions(leader, partition).await?.into_iter().min_by_key(|open| open.first_offset);
    let oldest = oldest.ok_or_else(|| Error::Usage("the transaction has just ended".into()))?;
    Ok(Unread::Found(Next::Transaction { first_offset: oldest.first_offset, producer_id: oldest.producer_id }))
}
