//! A streams group (KIP-1071): the members are the threads of a Kafka Streams application, and the coordinator assigns their tasks.
//!
//! The first member brings the [topology]. With the metadata, it determines the internal [topics] and the [tasks]. Epochs and the
//! [steps](assignment) towards a target assignment are those of a consumer group.
//!
//! Invariants, beside those of a [`ModernGroup`]:
//! * A task is active on at most one member, and the members of one process have at most one copy of it.
//! * The target assignment has no tasks unless all topics of the topology exist, with the right numbers of partitions.
//!
//! Called by [`Groups`](super::shard::Groups), one operation at a time.
//!
//! Source: KIP-1071; `StreamsGroup`, and `GroupMetadataManager.streamsGroupHeartbeat`.

mod assignment;
mod assignor;
mod commit;
mod departures;
mod describe;
mod endpoints;
mod heartbeat;
mod leave;
mod member;
mod message;
pub mod record;
mod requester;
mod status;
mod target;
mod tasks;
#[cfg(test)]
mod tests;
mod topics;
mod topology;

pub use describe::{DescribedStreamsGroup, DescribedStreamsMember};
pub use member::UserEndpoint;
pub use message::{EndpointPartitions, StreamsHeartbeat, StreamsReply};
pub use status::StatusCode;
pub use tasks::{TASKS_MAX, TaskId, TaskOffsets, Tasks, by_subtopology};
pub use topology::{CopartitionGroup, InternalTopic, Subtopology, Topology};

pub use commit::Committer;
pub use message::{StreamsCompletion, StreamsGroupContext};

use super::modern::{GroupMetadata, ModernGroup, Variant};
use crate::metadata::ClusterImage;
use crate::types::{MemberEpoch, MemberId};
use assignment::CurrentAssignment;
use departures::Departures;
use member::{MemberMetadata, StreamsMember};
use record::{StreamsGroupMetadata, StreamsGroupRecord};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::time::Instant;
use topics::ConfiguredTopology;

/// The protocol type of streams groups.
pub(crate) const STREAMS: &str = "streams";
/// The name of the only assignor.
pub const STREAMS_ASSIGNOR: &str = "sticky";

pub type StreamsGroup = ModernGroup<Streams>;

/// The state that only streams groups have.
#[derive(Debug, Default)]
pub struct Streams {
    stored: StreamsGroupMetadata,
    topology: Arc<Topology>,
    /// The ids of static members by instance id.
    static_members: HashMap<Arc<str>, MemberId>,
    /// The members that have or are revoking a copy of a task, active or standby.
    holders: HashMap<TaskId, Vec<MemberId>>,
    /// The sum of [`StreamsMember::endpoint_hash`] over all members.
    endpoints_hash: u64,
    /// The topology with the newest metadata that a heartbeat has seen. Like the following fields, it is not stored.
    configured: Option<Arc<ConfiguredTopology>>,
    /// The end of the initial rebalance delay.
    delayed_until: Option<Instant>,
    /// The member that has asked the whole application to stop.
    shutdown_by: Option<MemberId>,
    /// Why the last attempt to create internal topics failed.
    creation_error: Option<String>,
    departures: Departures,
}

impl Variant for Streams {
    const NAME: &'static str = STREAMS;
    const FIRST_EPOCH: MemberEpoch = MemberEpoch(1);
    type Member = StreamsMember;
}

impl StreamsGroup {
    pub fn apply(&mut self, record: StreamsGroupRecord, now: Instant) {
        match record {
            StreamsGroupRecord::Group(stored) => {
                let base = stored
                    .as_ref()
                    .map(|stored| GroupMetadata { epoch: stored.epoch, topics_hash: stored.topics_hash });
                self.apply_metadata(base);
                self.variant.stored = stored.unwrap_or_default();
            }
            StreamsGroupRecord::Topology(topology) => {
                self.variant.topology = topology.unwrap_or_default();
                self.variant.configured = None;
            }
            StreamsGroupRecord::TargetEpoch(target) => self.apply_target(target),
            StreamsGroupRecord::Member(id, Some(metadata)) => self.put_metadata(id, metadata, now),
            StreamsGroupRecord::Member(id, None) => self.remove(&id, now),
            StreamsGroupRecord::Target(id, Some(target)) => self.member_or_insert(id, now).target = Some(target),
            StreamsGroupRecord::Current(id, Some(current)) => self.put_current(id, current, now),
            StreamsGroupRecord::Target(id, None) => {
                if let Some(member) = self.members.get_mut(&id)
                    && let Some(target) = member.target.take()
                {
                    self.variant.departures.record_leave(&member.metadata.process, &target.active, now);
                }
            }
            StreamsGroupRecord::Current(id, None) => {
                if self.members.contains_key(&id) {
                    self.put_current(id, CurrentAssignment::default(), now);
                }
            }
        }
    }

    fn put_metadata(&mut self, id: MemberId, metadata: Arc<MemberMetadata>, now: Instant) {
        self.variant.departures.record_join(&metadata.process, now);
        if let Some(instance) = &metadata.instance {
            self.variant.static_members.insert(instance.clone(), id.clone());
        }
        let member = self.member_or_insert(id, now);
        let before = member.endpoint_hash();
        member.metadata = metadata;
        let after = member.endpoint_hash();
        self.variant.replace_endpoint_hash(before, after);
    }

    fn put_current(&mut self, id: MemberId, current: CurrentAssignment, now: Instant) {
        let held: Vec<TaskId> = current.held().cloned().collect();
        let member = self.member_or_insert(id.clone(), now);
        let hash_before = member.endpoint_hash();
        let before = std::mem::replace(&mut member.current, current);
        member.restart_revocation(now);
        let revokes_by = member.revokes_by;
        let hash_after = member.endpoint_hash();
        self.variant.replace_endpoint_hash(hash_before, hash_after);
        before.held().for_each(|task| self.variant.release(task, &id));
        held.into_iter().for_each(|task| self.variant.holders.entry(task).or_default().push(id.clone()));
        if let Some(at) = revokes_by {
            self.schedule(at);
        }
    }

    fn remove(&mut self, id: &MemberId, now: Instant) {
        if !self.members.contains_key(id) {
            return;
        }
        self.put_current(id.clone(), CurrentAssignment::default(), now);
        let Some(member) = self.members.remove(id) else { return };
        self.variant.replace_endpoint_hash(member.endpoint_hash(), 0);
        if let Some(instance) = &member.metadata.instance
            && self.variant.static_members.get(instance) == Some(id)
        {
            self.variant.static_members.remove(instance);
        }
        if self.members.is_empty() {
            self.variant.shutdown_by = None;
        }
    }

    /// Gives the members that must revoke tasks their whole rebalance timeout from now on.
    pub(crate) fn restart_revocations(&mut self, now: Instant) {
        self.members.values_mut().for_each(|member| member.restart_revocation(now));
    }

    /// Ends a member's request after its records have been applied.
    pub fn complete(&mut self, completion: StreamsCompletion, cx: &StreamsGroupContext<'_>) {
        let StreamsCompletion { member: id, has_joined, offsets, end_offsets, configured, delayed_until, shuts_down } =
            completion;
        if shuts_down && !self.members.is_empty() {
            self.variant.shutdown_by.get_or_insert_with(|| id.clone());
        }
        if let Some(configured) = configured {
            if configured.missing.is_empty() {
                self.variant.creation_error = None;
            }
            self.variant.configured = Some(configured);
            self.variant.delayed_until = delayed_until;
        }
        let Some(member) = self.members.get_mut(&id) else { return };
        let expires_at = cx.now.instant + cx.settings.session_timeout;
        member.expires_at = Some(expires_at);
        if has_joined {
            member.joined_at = Some(cx.now.instant);
        }
        if let Some(offsets) = offsets {
            member.offsets = offsets;
        }
        if let Some(end_offsets) = end_offsets {
            member.end_offsets = end_offsets;
        }
        self.schedule(expires_at);
    }

    /// Notes why internal topics could not be created. Returns whether the reason has changed.
    pub(crate) fn set_creation_error(&mut self, error: &str) -> bool {
        self.variant.creation_error.replace(error.to_owned()).is_none_or(|before| before != error)
    }

    /// The group's topology, configured for this metadata unless a newer result is cached.
    fn configured(&self, image: &ClusterImage) -> Result<Arc<ConfiguredTopology>, topics::InvalidTopology> {
        match &self.variant.configured {
            Some(known) if known.metadata_offset >= image.position.offset => Ok(known.clone()),
            _ => topics::configure(&self.variant.topology, image).map(Arc::new),
        }
    }

    /// Whether the group has members, and their topology reads a topic.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        !self.members.is_empty() && self.reader(topic).is_some()
    }

    /// Tombstones for all records of a group without members, in the order that Apache Kafka requires.
    pub(super) fn tombstones() -> [StreamsGroupRecord; 3] {
        [StreamsGroupRecord::TargetEpoch(None), StreamsGroupRecord::Group(None), StreamsGroupRecord::Topology(None)]
    }
}

impl Streams {
    fn release(&mut self, task: &TaskId, id: &MemberId) {
        let Some(holders) = self.holders.get_mut(task) else { return };
        holders.retain(|holder| holder != id);
        if holders.is_empty() {
            self.holders.remove(task);
        }
    }

    fn replace_endpoint_hash(&mut self, before: u64, after: u64) {
        self.endpoints_hash = self.endpoints_hash.wrapping_sub(before).wrapping_add(after);
    }
}
