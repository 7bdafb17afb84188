//! Requests to share groups (KIP-932): heartbeats, and changes of start offsets.
//!
//! Invariants:
//! * the states of one group's partitions are changed by one request at a time. Otherwise a late initialization could reset a partition that
//!   members already read;
//! * a member that joins gets its partitions in the first response: their states are initialized while it waits.

use super::modern::{HeartbeatReply, Partitions};
use super::schema::Record;
use super::shard::Groups;
use super::share::record::ShareGroupRecord;
use super::share::{DescribedShareGroup, ShareGroup, ShareGroupContext, ShareHeartbeat};
use crate::config::{LogConfig, RecordSelection};
use crate::metadata::ClusterImage;
use crate::runtime::Done;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard_log::Writer;
use crate::share::{ShareKey, ShareState, StateError, StateStore};
use crate::types::{GroupId, MemberEpoch, Offset, PartitionIndex, TopicId};
use crate::{DetailedGroupError, GroupCoordinator, GroupError, Unavailable};
use futures_util::{StreamExt, stream};
use klamm_base::runtime::logging::warn;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::MutexGuard;

/// The heartbeat interval of a member that waits for the states of its partitions.
const INTERVAL_WHILE_INITIALIZING: Duration = Duration::from_millis(500);
/// How many requests to share coordinators an operation has in flight.
const CHANGES_AT_ONCE_MAX: usize = 16;

/// The outcome for each partition of a request.
pub type StateOutcomes = BTreeMap<(TopicId, PartitionIndex), Result<(), StateError>>;

impl GroupCoordinator {
    /// Handles a ShareGroupHeartbeat. `create_topic` creates `__share_group_state` if it is needed, and returns whether it exists.
    ///
    /// # Errors
    /// The member is not, or no longer, in the group.
    pub async fn share_group_heartbeat(
        &self,
        group: &GroupId,
        request: ShareHeartbeat,
        states: &StateStore,
        create_topic: impl Future<Output = bool>,
    ) -> Result<HeartbeatReply, DetailedGroupError> {
        let (mut reply, mut missing) = self.update_share_member(group, &request).await?;
        if !missing.is_empty() && create_topic.await && self.initialize_missing(group, &request, states).await? {
            let again = ShareHeartbeat { epoch: reply.epoch, ..request };
            let (second, still_missing) = self.update_share_member(group, &again).await?;
            reply = HeartbeatReply { assignment: second.assignment.or(reply.assignment), ..second };
            missing = still_missing;
        }
        if !missing.is_empty() {
            reply.interval = reply.interval.min(INTERVAL_WHILE_INITIALIZING);
        }
        Ok(reply)
    }

    /// Runs a heartbeat. Also returns the partitions of the member's topics that have no state.
    async fn update_share_member(
        &self,
        group: &GroupId,
        request: &ShareHeartbeat,
    ) -> Result<(HeartbeatReply, Partitions), DetailedGroupError> {
        let slot = self.runtime.loaded_slot(group).await?;
        let image = self.images.load_full();
        let settings = self.runtime.partitions().config().share_group(image.group_configs.get(group.as_str()));
        let Done { value, end } = self.runtime.run(&slot, Some(group), |shard, log, now| {
            let cx =
                ShareGroupContext { now, image: &image, settings: &settings, size_max: self.config.share.size_max };
            let (records, reply) = shard.share_group_heartbeat(group, request, &cx)?;
            log.append_and_apply(shard, records, Writer::Coordinator)?;
            let found = shard.share_group_mut(group).ok_or(GroupError::UnknownGroup)?;
            found.renew_session(&request.member_id, &cx);
            Ok::<_, DetailedGroupError>((reply, found.uninitialized(&request.member_id, &image)))
        })?;
        self.runtime.wait_until_replicated(&slot, end).await?;
        let is_member = request.epoch != MemberEpoch::FIRST;
        value.map_err(|detailed| DetailedGroupError {
            error: if is_member { self.unknown_group(detailed.error) } else { detailed.error },
            ..detailed
        })
    }

    /// Initializes the states that a member's partitions lack. Returns whether the member may get more partitions now.
    async fn initialize_missing(
        &self,
        group: &GroupId,
        request: &ShareHeartbeat,
        states: &StateStore,
    ) -> Result<bool, DetailedGroupError> {
        // The heartbeat must be answered even if another request waits for a share coordinator.
        let Ok(_guard) = tokio::time::timeout(INTERVAL_WHILE_INITIALIZING, self.lock_share_states(group)).await else {
            return Ok(false);
        };
        let image = self.images.load_full();
        let begun = self.change_share_group(group, |shard| {
            let found = shard.existing_share_group(group)?;
            let missing = found.uninitialized(&request.member_id, &image);
            let (records, epoch) =
                if missing.is_empty() { Default::default() } else { found.begin_initialization(&missing, &image) };
            let added = found.added(&missing, &image);
            Ok((records, (missing, added, epoch)))
        });
        let (missing, added, epoch) = begun.await?;
        let initialize = |key: ShareKey| {
            // Producers write to an added partition before the group has it, so `share.auto.offset.reset` would skip records.
            let is_added = added.get(&key.topic).is_some_and(|indexes| indexes.contains(&key.partition));
            async move { states.initialize(&key, epoch, is_added.then_some(Offset::ZERO)).await }
        };
        let outcomes = self.initialize_states(group, &missing, initialize).await?;
        if let Some(error) = outcomes.values().find_map(|outcome| outcome.err()) {
            warn!(%group, %error, "could not initialize the state of a share group; its members try again");
        }
        Ok(true)
    }

    /// Sets the start offsets of a share group without members. Creates the group if it does not exist.
    ///
    /// # Errors
    /// The group has members, or is of another kind.
    pub async fn alter_share_offsets(
        &self,
        group: &GroupId,
        starts: &BTreeMap<(TopicId, PartitionIndex), Offset>,
        states: &StateStore,
    ) -> Result<StateOutcomes, DetailedGroupError> {
        let _guard = self.lock_share_states(group).await;
        let image = self.images.load_full();
        let partitions = by_topic(starts.keys());
        let begun = self.change_share_group(group, |shard| {
            let new = ShareGroup::new(group.clone());
            Ok(without_members(shard.share_group(group)?.unwrap_or(&new))?.begin_reset(&partitions, &image))
        });
        let epoch = begun.await?;
        let initialize = |key: ShareKey| async move {
            let start = starts.get(&(key.topic, key.partition)).copied().filter(|start| start.0 >= 0);
            states.initialize(&key, epoch, start).await?;
            if let Some(start) = start.filter(|start| *start > Offset::ZERO) {
                self.store_log_epoch(&key, epoch, start, states).await;
            }
            Ok::<_, StateError>(())
        };
        self.initialize_states(group, &partitions, initialize).await
    }

    /// Stores the leader epoch to which a new start offset refers, so that a later leader notices if the log has lost records below it.
    /// The reset is valid without it.
    async fn store_log_epoch(&self, key: &ShareKey, state_epoch: i32, start: Offset, states: &StateStore) {
        let image = self.images.load_full();
        let partition = image.topic_by_id(key.topic).and_then(|topic| topic.partition(key.partition));
        let Some(leader_epoch) = partition.map(|partition| partition.leader_epoch) else { return };
        let state = ShareState {
            state_epoch,
            leader_epoch,
            start: Some(start),
            finished: 0,
            ranges: Vec::new(),
            log_epoch: Some(leader_epoch),
        };
        if let Err(error) = states.write(key, &state).await {
            warn!(group = %key.group, %error, "could not store the leader epoch of a share group's new start offset");
        }
    }

    /// Deletes the states of the chosen topics in a share group without members. Returns an outcome for the partitions that had one.
    ///
    /// # Errors
    /// The group has members, does not exist, or is of another kind.
    pub async fn delete_share_offsets(
        &self,
        group: &GroupId,
        is_chosen: impl Fn(TopicId) -> bool,
        states: &StateStore,
    ) -> Result<StateOutcomes, DetailedGroupError> {
        let _guard = self.lock_share_states(group).await;
        self.delete_states(group, is_chosen, states).await
    }

    /// Deletes a share group without members, with the states of its partitions.
    pub(super) async fn delete_share_group(
        &self,
        group: &GroupId,
        states: &StateStore,
    ) -> Result<(), DetailedGroupError> {
        let _guard = self.lock_share_states(group).await;
        if let Some(error) = self.delete_states(group, |_| true, states).await?.into_values().find_map(Result::err) {
            warn!(%group, %error, "could not delete the state of a share group; delete the group again");
            return Err(Unavailable::NotAvailable.into());
        }
        let delete = |shard: &Groups| {
            without_members(shard.existing_share_group(group)?).map(|_| (ShareGroup::tombstones().into(), ()))
        };
        self.change_share_group(group, delete).await
    }

    /// Describes a share group.
    ///
    /// # Errors
    /// The group does not exist or is of another kind, or this broker is not its coordinator.
    pub fn describe_share_group(&self, group: &GroupId) -> Result<DescribedShareGroup, DetailedGroupError> {
        let image = self.images.load_full();
        self.read(group, |shard, _| shard.existing_share_group(group).map(|found| found.describe(&image)))?
    }

    /// Warns of the retention of their topics if groups of this coordinator have delayed records now, which they had not `before`.
    pub(super) fn report_new_delays(&self, before: &BTreeMap<String, BTreeMap<String, String>>, image: &ClusterImage) {
        let has_delays = |configs| RecordSelection::from_configs(configs).time_header.is_some();
        let new =
            image.group_configs.iter().filter(|(id, now)| has_delays(now) && !before.get(*id).is_some_and(has_delays));
        for (group, _) in new {
            let topics = self
                .describe_share_group(&group.as_str().into())
                .into_iter()
                .flat_map(|found| found.partitions.into_keys());
            for topic in topics.filter_map(|id| image.topic_by_id(id)) {
                let config = LogConfig::resolve(&topic.configs, &self.runtime.partitions().config());
                if let Some(retention) = config.ok().filter(|config| config.deletes).and_then(|config| config.retention)
                {
                    warn!(%group, topic = %topic.name, seconds = retention.as_secs(),
                        "records that are delayed for longer than retention.ms are deleted before their delivery");
                }
            }
        }
    }

    async fn lock_share_states(&self, group: &GroupId) -> MutexGuard<'_, ()> {
        self.share_state_locks[group.java_hash().unsigned_abs() as usize % self.share_state_locks.len()].lock().await
    }

    /// Appends and applies the records that `decide` returns, and waits until they are replicated.
    async fn change_share_group<T>(
        &self,
        group: &GroupId,
        decide: impl FnOnce(&Groups) -> Result<(Vec<ShareGroupRecord>, T), DetailedGroupError>,
    ) -> Result<T, DetailedGroupError> {
        let decide = |shard: &mut Groups, _| {
            decide(shard).map(|(records, reply)| CoordinatorResult::new(Record::for_share_group(group, records), reply))
        };
        self.runtime.update_and_replicate(group, decide).await
    }

    /// Initializes the states of marked partitions, and stores which of them have one.
    async fn initialize_states<F: Future<Output = Result<(), StateError>>>(
        &self,
        group: &GroupId,
        partitions: &Partitions,
        initialize: impl Fn(ShareKey) -> F,
    ) -> Result<StateOutcomes, DetailedGroupError> {
        let outcomes = change_each(group, partitions, initialize).await;
        let done = by_topic(outcomes.iter().filter(|(_, outcome)| outcome.is_ok()).map(|(partition, _)| partition));
        if !done.is_empty() {
            let image = self.images.load_full();
            let complete = |shard: &Groups| {
                Ok((vec![shard.existing_share_group(group)?.complete_initialization(&done, &image)], ()))
            };
            self.change_share_group(group, complete).await?;
        }
        Ok(outcomes)
    }

    async fn delete_states(
        &self,
        group: &GroupId,
        is_chosen: impl Fn(TopicId) -> bool,
        states: &StateStore,
    ) -> Result<StateOutcomes, DetailedGroupError> {
        let image = self.images.load_full();
        let begun = self.change_share_group(group, |shard| {
            let (record, partitions) =
                without_members(shard.existing_share_group(group)?)?.begin_deletion(is_chosen, &image);
            Ok((vec![record], partitions))
        });
        let partitions = begun.await?;
        let outcomes = change_each(group, &partitions, |key| async move { states.delete(&key).await }).await;
        let mut done: BTreeSet<TopicId> = partitions.into_keys().collect();
        for ((topic, _), _) in outcomes.iter().filter(|(_, outcome)| outcome.is_err()) {
            done.remove(topic);
        }
        self.change_share_group(group, |shard| {
            Ok((vec![shard.existing_share_group(group)?.complete_deletion(&done)], ()))
        })
        .await?;
        Ok(outcomes)
    }
}

fn without_members(group: &ShareGroup) -> Result<&ShareGroup, DetailedGroupError> {
    if !group.is_empty() {
        return Err(DetailedGroupError::new(GroupError::NotEmpty, "The group is not empty.".into()));
    }
    Ok(group)
}

fn by_topic<'a>(partitions: impl Iterator<Item = &'a (TopicId, PartitionIndex)>) -> Partitions {
    let mut topics = Partitions::new();
    for (topic, index) in partitions {
        topics.entry(*topic).or_default().insert(*index);
    }
    topics
}

/// Changes the state of each partition. Once a share coordinator is unavailable, the others are not tried: each would wait as long.
async fn change_each<F: Future<Output = Result<(), StateError>>>(
    group: &GroupId,
    partitions: &Partitions,
    change: impl Fn(ShareKey) -> F,
) -> StateOutcomes {
    let all: Vec<_> =
        partitions.iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index))).collect();
    let mut outcomes: StateOutcomes =
        all.iter().map(|partition| (*partition, Err(Unavailable::NotAvailable.into()))).collect();
    let change = |(topic, partition)| {
        let changed = change(ShareKey { group: group.clone(), topic, partition });
        async move { ((topic, partition), changed.await) }
    };
    let mut changes = stream::iter(all).map(change).buffer_unordered(CHANGES_AT_ONCE_MAX);
    while let Some((partition, outcome)) = changes.next().await {
        outcomes.insert(partition, outcome);
        if matches!(outcome, Err(StateError::Unavailable(_))) {
            break;
        }
    }
    outcomes
}
