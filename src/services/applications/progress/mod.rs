//! Observes for how long the members of groups have made no progress although they could.
//!
//! The times of commits and records cannot show that. An idle topic has old commits, and a producer chooses its timestamps.
//!
//! Invariant: a group whose commits advance in each partition with records causes no request.

mod watched;

use super::lost_member;
use super::query::{Losses, Next, Wait};
use crate::client::admin::{Admin, GroupLag, partition_key};
use crate::client::{Destination, Error, Isolation, OffsetSpec, Partition};
use crate::coordinator::{GroupCoordinator, Loss};
use crate::types::{GroupId, GroupKind, TimestampMs};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use watched::{Look, Observation, Owner, POLL_INTERVAL_MS_DEFAULT, Unread, Watched};

const QUOTA_WAIT: Duration = Duration::from_millis(500);
/// The members that must have crashed or exceeded their interval, while a commit has not advanced, for an alarm.
const FAILURES_MIN: usize = 2;
/// The same for members that have left soon after joining. A deployment or a short job does that too.
const BRIEF_STAYS_MIN: usize = 4;

/// The groups that have members, and those with uncommitted records that lately had some.
#[derive(Debug, Default)]
pub struct Progress(Mutex<HashMap<GroupId, Watched>>);

impl Progress {
    /// Compares the lag of groups with that at their last observation. `now` is a steady time.
    pub async fn observe(&self, admin: &Admin, coordinator: &GroupCoordinator, groups: &[GroupLag], now: TimestampMs) {
        let admin = admin.with_quota_wait(QUOTA_WAIT);
        self.0.lock().retain(|_, watched| watched.is_kept(now));
        // A member that fails at its start can come and go between two observations.
        let (with_losses, loss_count) = (coordinator.groups_with_losses(), coordinator.loss_count());
        for lag in groups.iter().filter(|group| group.kind != GroupKind::Share) {
            let is_active = lag.members > 0 || with_losses.contains(&lag.id);
            let unchecked = match self.0.lock().get(&lag.id) {
                Some(watched) => watched.unchecked(lag),
                None if is_active => None,
                None => continue,
            };
            let look = match unchecked {
                // After an error, the next observation tries again.
                Some(unchecked) => look_at(&admin, coordinator, &lag.id, unchecked).await.ok(),
                None => None,
            };
            let mut all = self.0.lock();
            let watched = all.entry(lag.id.clone()).or_default();
            watched.add(&Observation { lag, look, is_active, loss_count, now });
            if lag.members == 0 && !watched.has_uncommitted_records() {
                all.remove(&lag.id);
            }
        }
    }

    /// Whether a group had uncommitted records at its last observation.
    pub fn is_watching(&self, group: &GroupId) -> bool {
        self.0.lock().get(group).is_some_and(Watched::has_uncommitted_records)
    }

    /// The groups for which that holds.
    pub fn watched_groups(&self) -> Vec<GroupId> {
        self.0
            .lock()
            .iter()
            .filter(|(_, watched)| watched.has_uncommitted_records())
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// The partitions in which a group has not advanced between two observations. `losses` are those of the group.
    pub fn waits(&self, group: &GroupId, losses: &[Loss]) -> Vec<Wait> {
        self.0.lock().get(group).map(|watched| watched.waits(|count| losses_since(losses, count))).unwrap_or_default()
    }
}

/// The members that were lost after the coordinator had counted so many, if they are enough for an alarm.
fn losses_since(losses: &[Loss], count_before: u64) -> Option<Losses> {
    let later = &losses[losses.partition_point(|loss| loss.number <= count_before)..];
    let failures = later.iter().filter(|loss| !loss.is_brief).count();
    let last = later.last().filter(|_| failures >= FAILURES_MIN || later.len() >= BRIEF_STAYS_MIN)?;
    Some(Losses { count: later.len(), last: lost_member(last.member.clone()) })
}

/// Finds out who has the partitions of a group, and what lies in these ranges.
async fn look_at(
    admin: &Admin,
    coordinator: &GroupCoordinator,
    id: &GroupId,
    unchecked: BTreeMap<Partition, Range<i64>>,
) -> Result<Look, Error> {
    let group = admin.describe_group(id.as_str()).await?;
    // Consumers state their max.poll.interval.ms as the time that they need for a rebalance, which no request describes.
    let described = coordinator.describe(id).ok().flatten().map(|found| found.members).unwrap_or_default();
    let intervals = HashMap::<_, _>::from_iter(described.iter().map(|one| (one.id.as_str(), one.rebalance_timeout)));
    let mut look = Look { is_stable: group.state == "Stable", ..Look::default() };
    for member in group.members {
        let interval_ms =
            intervals.get(member.id.as_str()).map_or(POLL_INTERVAL_MS_DEFAULT, |one| one.as_millis() as u64);
        let owner = Arc::new(Owner { id: member.id.clone(), client_id: member.client_id, interval_ms });
        look.owners.extend(member.partitions.iter().map(|partition| (partition_key(partition), owner.clone())));
        look.members.insert(member.id);
    }
    let unchecked = BTreeMap::from_iter(unchecked.into_iter().filter(|(partition, _)| look.may_read(partition)));
    if !unchecked.is_empty() {
        look.unread = check(admin, unchecked).await?;
    }
    Ok(look)
}

/// Finds out what lies in these ranges of offsets.
async fn check(admin: &Admin, ranges: BTreeMap<Partition, Range<i64>>) -> Result<HashMap<Partition, Unread>, Error> {
    let ends = Vec::from_iter(ranges.keys().map(|partition| (partition.clone(), OffsetSpec::End)));
    let stable_ends = admin.offsets(ends, Isolation::ReadCommitted).await?;
    let stable_end = |partition: &Partition| stable_ends.get(partition).copied().unwrap_or(0);
    let stable = ranges.iter().map(|(name, range)| (name.clone(), range.start..range.end.min(stable_end(name))));
    let records = admin.first_records(stable.collect()).await?;
    let mut found = HashMap::new();
    for (partition, range) in ranges {
        let unread = if records.contains_key(&partition) {
            Unread::Found(Next::Record)
        } else if stable_end(&partition) < range.end {
            open_transaction(admin, &partition).await?
        } else {
            Unread::OnlyMarkers
        };
        found.insert(partition, unread);
    }
    Ok(found)
}

/// The oldest open transaction of a partition.
async fn open_transaction(admin: &Admin, partition: &Partition) -> Result<Unread, Error> {
    let leader = admin.router().find(Destination::Leader(&partition.0, partition.1)).await?;
    let oldest = admin.open_transactions(leader, partition).await?.into_iter().min_by_key(|open| open.first_offset);
    let oldest = oldest.ok_or_else(|| Error::Usage("the transaction has just ended".into()))?;
    Ok(Unread::Found(Next::Transaction { first_offset: oldest.first_offset, producer_id: oldest.producer_id }))
}
