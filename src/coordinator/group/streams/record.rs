//! The records of streams groups in `__consumer_offsets`, byte by byte as Kafka writes them.
//!
//! The keys are in the table of [`schema`](crate::group::schema).
//!
//! Source: `group-coordinator/src/main/resources/common/message/StreamsGroup*.json` of Kafka 4.4.

use super::assignment::{CurrentAssignment, MemberState};
use super::member::{MemberMetadata, UserEndpoint};
use super::tasks::{TaskId, Tasks, by_subtopology};
use super::topology::{CopartitionGroup, InternalTopic, Subtopology, Topology};
use crate::group::modern::TargetMetadata;
use crate::types::{MemberEpoch, MemberId, PartitionIndex};
use crate::wire::codec::{DecodeError, Field, Nullable, Reader, Writer, conversions, layouts};
use bytes::BufMut;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Stands for no epoch of a topology.
pub(super) const NO_TOPOLOGY_EPOCH: i32 = -1;

/// A record of a streams group. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsGroupRecord {
    Group(Option<StreamsGroupMetadata>),
    Topology(Option<Arc<Topology>>),
    Member(MemberId, Option<Arc<MemberMetadata>>),
    TargetEpoch(Option<TargetMetadata>),
    /// The target assignment of a member.
    Target(MemberId, Option<Arc<Tasks>>),
    /// The current assignment of a member.
    Current(MemberId, Option<CurrentAssignment>),
}

/// The value of the record that begins a group epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsGroupMetadata {
    pub epoch: MemberEpoch,
    /// A hash of the topics of the topology, and of their numbers of partitions.
    pub topics_hash: i64,
    /// The epoch of the topology if the group is ready.
    pub ready_topology_epoch: i32,
    /// The settings for the target assignment of this epoch.
    pub assignment_configs: BTreeMap<Arc<str>, Arc<str>>,
    /// The epoch of the topology whose description a plug-in of Apache Kafka has stored (KIP-1331). Klamm only preserves it.
    pub stored_description_epoch: i32,
    /// Likewise, one that the plug-in has refused.
    pub failed_description_epoch: i32,
}

impl Default for StreamsGroupMetadata {
    fn default() -> StreamsGroupMetadata {
        StreamsGroupMetadata {
            epoch: MemberEpoch::FIRST,
            topics_hash: 0,
            ready_topology_epoch: NO_TOPOLOGY_EPOCH,
            assignment_configs: BTreeMap::new(),
            stored_description_epoch: NO_TOPOLOGY_EPOCH,
            failed_description_epoch: NO_TOPOLOGY_EPOCH,
        }
    }
}

/// Tombstones for all records of a member.
pub(super) fn member_tombstones(id: &MemberId) -> [StreamsGroupRecord; 3] {
    [
        StreamsGroupRecord::Current(id.clone(), None),
        StreamsGroupRecord::Target(id.clone(), None),
        StreamsGroupRecord::Member(id.clone(), None),
    ]
}

impl StreamsGroupRecord {
    pub fn is_tombstone(&self) -> bool {
        match self {
            StreamsGroupRecord::Group(value) => value.is_none(),
            StreamsGroupRecord::Topology(value) => value.is_none(),
            StreamsGroupRecord::Member(_, value) => value.is_none(),
            StreamsGroupRecord::TargetEpoch(value) => value.is_none(),
            StreamsGroupRecord::Target(_, value) => value.is_none(),
            StreamsGroupRecord::Current(_, value) => value.is_none(),
        }
    }
}

layouts! {
    struct StreamsGroupMetadata { epoch; topics_hash; } tagged {
        0 => ready_topology_epoch = NO_TOPOLOGY_EPOCH;
        1 => assignment_configs;
        2 => stored_description_epoch = NO_TOPOLOGY_EPOCH;
        3 => failed_description_epoch = NO_TOPOLOGY_EPOCH;
    }

    struct MemberMetadata {
        instance;
        rack;
        client_id;
        client_host;
        rebalance_timeout;
        topology_epoch;
        process;
        endpoint;
        tags;
    } tagged {}
    struct UserEndpoint { host; port; } tagged {}

    struct Topology { epoch; subtopologies; } tagged {}
    struct Subtopology {
        id;
        sources;
        source_expressions;
        changelogs;
        repartition_sinks;
        repartition_sources;
        copartition_groups;
    } tagged {}
    struct InternalTopic { name; partitions; replication_factor; configs; } tagged {}
    struct CopartitionGroup { sources; source_expressions; repartition_sources; } tagged {}
}

impl Nullable for UserEndpoint {}

conversions! {
    MemberState => i8 {
        read(code) => match code {
            1 => MemberState::Stable,
            2 => MemberState::Revoking,
            _ => MemberState::Waiting,
        };
        write(state) => match state {
            MemberState::Stable => 1,
            MemberState::Revoking => 2,
            MemberState::Waiting => 3,
        };
    }
}

impl Field for Tasks {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (tasks, _) = read_tasks(reader, MemberEpoch::FIRST)?;
        Ok(tasks)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        write_tasks(writer, self, None);
    }
}

impl Field for CurrentAssignment {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let epoch = reader.read()?;
        let previous = reader.read()?;
        let state = reader.read()?;
        let (assigned, mut since) = read_tasks(reader, epoch)?;
        let (revoking, revoking_since) = read_tasks(reader, epoch)?;
        since.extend(revoking_since);
        reader.skip_tagged_fields("an assignment")?;
        Ok(CurrentAssignment { epoch, previous, state, assigned, revoking, since })
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.write(&self.epoch);
        writer.write(&self.previous);
        writer.write(&self.state);
        write_tasks(writer, &self.assigned, Some(&self.since));
        write_tasks(writer, &self.revoking, Some(&self.since));
        writer.no_tagged_fields();
    }
}

type Epochs = BTreeMap<TaskId, MemberEpoch>;

/// Reads the lists of active, standby and warm-up tasks. Also returns the epochs of the active ones, by default `epoch`.
fn read_tasks(reader: &mut Reader<'_>, epoch: MemberEpoch) -> Result<(Tasks, Epochs), DecodeError> {
    let active = read_list(reader, epoch)?;
    let standby = read_list(reader, epoch)?.into_keys().chain(read_list(reader, epoch)?.into_keys()).collect();
    Ok((Tasks { active: active.keys().cloned().collect(), standby }, active))
}

/// Tag 0 of a subtopology has the epochs in which the member got the tasks.
fn read_list(reader: &mut Reader<'_>, epoch: MemberEpoch) -> Result<Epochs, DecodeError> {
    let mut tasks = Epochs::new();
    for _ in 0..reader.length("the subtopologies")? {
        let subtopology: Arc<str> = reader.read()?;
        let partitions: Vec<PartitionIndex> = reader.read()?;
        let mut epochs: Vec<MemberEpoch> = Vec::new();
        for _ in 0..reader.tagged_field_count("a subtopology")? {
            if let (0, mut content) = reader.tagged_field("a subtopology")? {
                epochs = content.read()?;
            }
        }
        epochs.resize(partitions.len(), epoch);
        let ids = partitions.into_iter().map(|partition| TaskId { subtopology: subtopology.clone(), partition });
        tasks.extend(ids.zip(epochs));
    }
    Ok(tasks)
}

fn write_tasks(writer: &mut Writer<'_, impl BufMut>, tasks: &Tasks, since: Option<&Epochs>) {
    write_list(writer, &tasks.active, since);
    write_list(writer, &tasks.standby, None);
    write_list(writer, &BTreeSet::new(), None);
}

fn write_list(writer: &mut Writer<'_, impl BufMut>, tasks: &BTreeSet<TaskId>, since: Option<&Epochs>) {
    let lists = by_subtopology(tasks);
    let mut in_order = tasks.iter();
    writer.length(lists.len());
    for (subtopology, partitions) in lists {
        writer.write(subtopology);
        writer.write(&partitions);
        writer.tagged_fields(u32::from(since.is_some()));
        if let Some(since) = since {
            let epochs: Vec<MemberEpoch> = in_order.by_ref().take(partitions.len()).map(|task| since[task]).collect();
            writer.tagged_field(0, |content| content.write(&epochs));
        }
    }
}

#[cfg(test)]
mod tests;
