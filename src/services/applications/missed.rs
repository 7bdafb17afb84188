//! Notices when records are removed that a group has not read. Runs only on a broker with `max_size`.
//!
//! Invariants:
//! * groups are checked right after each round of `max_size`, because a consumer soon resets its offset, and hides the loss;
//! * a group without members counts only in topics that `max_size` has shortened. Retention passes the commits of every abandoned group.

use super::query::shortened_topics;
use crate::client::admin::{Admin, partition_key};
use crate::coordinator::{GroupCoordinator, ListedGroup};
use crate::partition::PartitionManager;
use crate::runtime::logging::warn;
use crate::runtime::on_blocking_pool;
use crate::types::{GroupId, GroupKind, Offset, TimestampMs, TopicName, TopicPartition};
use crate::wire::assigned_partitions;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const CHECK_PAUSE: Duration = Duration::from_secs(1);
/// Other brokers remove records too.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long a loss is reported after it was last seen.
const REPORTED_MS: i64 = 3_600_000;

/// The losses of the last hour.
#[derive(Debug, Default)]
pub struct MissedRecords(Mutex<HashMap<(GroupId, TopicName), Loss>>);

/// A group has missed records of a topic.
#[derive(Clone, Debug)]
pub struct Loss {
    pub group: GroupId,
    pub topic: TopicName,
    /// Whether `max_size` has shortened the topic. Otherwise the cause is unknown: the broker that has done so may be down.
    pub is_shortened: bool,
    /// When the group was last active.
    active_at: TimestampMs,
    seen_at: TimestampMs,
}

/// A commit that a loss would pass.
struct Position {
    group: GroupId,
    active_at: TimestampMs,
    partition: TopicPartition,
    committed: Offset,
}

impl MissedRecords {
    /// The losses of the last hour, first those of the groups that were active last.
    pub fn recent(&self, now: TimestampMs) -> Vec<Loss> {
        let mut all = self.0.lock();
        all.retain(|_, loss| now.0.saturating_sub(loss.seen_at.0) < REPORTED_MS);
        let mut losses = Vec::from_iter(all.values().cloned());
        losses.sort_by_cached_key(|loss| (Reverse(loss.active_at), loss.group.clone(), loss.topic.clone()));
        losses
    }

    /// Watches the groups that this broker coordinates. Never returns.
    pub async fn watch(&self, groups: Arc<GroupCoordinator>, partitions: Arc<PartitionManager>, admin: Admin) {
        let mut rounds = partitions.subscribe_size_report();
        loop {
            let _ = timeout(CHECK_INTERVAL, rounds.changed()).await;
            let shortened = Arc::new(shortened_topics(&admin).await);
            let (coordinator, topics, now) = (groups.clone(), shortened.clone(), partitions.now());
            let positions = on_blocking_pool(move || read_positions(&coordinator, &topics, now)).await;
            self.remove_deleted_groups(&groups, now);
            // A round reports its topics only after it has shortened them.
            self.0.lock().values_mut().for_each(|loss| loss.is_shortened |= shortened.contains(loss.topic.as_str()));
            self.check(&admin, positions, &shortened, now).await;
            sleep(CHECK_PAUSE).await;
        }
    }

    /// Deleting a group that nobody needs ends its finding.
    fn remove_deleted_groups(&self, groups: &GroupCoordinator, now: TimestampMs) {
        for loss in self.recent(now).into_iter().filter(|loss| matches!(groups.describe(&loss.group), Ok(None))) {
            self.0.lock().remove(&(loss.group, loss.topic));
        }
    }

    async fn check(&self, admin: &Admin, positions: Vec<Position>, shortened: &BTreeSet<String>, now: TimestampMs) {
        let wanted = Vec::from_iter(positions.iter().map(|position| partition_key(&position.partition)));
        let starts = admin.known_starts(wanted).await;
        for Position { group, active_at, partition, committed } in positions {
            // Many clients do not commit past the marker that ends a transaction.
            let Some(start) = starts.get(&partition_key(&partition)).filter(|start| committed.0 < *start - 1) else {
                continue;
            };
            let TopicPartition { topic, partition } = partition;
            let is_shortened = shortened.contains(topic.as_str());
            let loss = Loss { group: group.clone(), topic: topic.clone(), is_shortened, active_at, seen_at: now };
            if self.0.lock().insert((group.clone(), topic.clone()), loss).is_none() {
                warn!(
                    %group, %topic, %partition, offset = %committed, log_start = start,
                    "records were deleted before a group had read them; `klamm cluster health` names the cause"
                );
            }
        }
    }
}

/// The commits in the partitions that members have now. For a group without members, those in the `shortened` topics.
fn read_positions(groups: &GroupCoordinator, shortened: &BTreeSet<String>, now: TimestampMs) -> Vec<Position> {
    let mut positions = Vec::new();
    let listed = groups.list().unwrap_or_default();
    for group in listed.iter().filter(|group| group.members > 0 || !shortened.is_empty()) {
        let Ok((_, offsets)) = groups.summary(&group.id) else { continue };
        let assigned = (group.members > 0).then(|| assigned_to(groups, group));
        let active_at = if group.members > 0 { now } else { group.activity.last };
        for (topic, commits) in &offsets {
            // In a response to OffsetFetch, a negative offset stands for no commit.
            for (index, commit) in commits.iter().filter(|(_, commit)| commit.offset.0 >= 0) {
                let partition = TopicPartition { topic: topic.clone(), partition: *index };
                if assigned.as_ref().map_or_else(|| shortened.contains(topic.as_str()), |all| all.contains(&partition))
                {
                    positions.push(Position {
                        group: group.id.clone(),
                        active_at,
                        partition,
                        committed: commit.offset,
                    });
                }
            }
        }
    }
    positions
}

fn assigned_to(groups: &GroupCoordinator, group: &ListedGroup) -> HashSet<TopicPartition> {
    let members = groups.describe(&group.id).ok().flatten().map(|found| found.members).unwrap_or_default();
    let mut assigned = HashSet::from_iter(members.iter().flat_map(|member| assigned_partitions(&member.assignment)));
    if group.kind == GroupKind::Streams {
        assigned.extend(groups.partitions_of_tasks(&group.id));
    }
    assigned
}
