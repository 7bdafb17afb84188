//! The records of consumer groups in `__consumer_offsets`, with the same bytes as in Kafka.
//!
//! The keys are in the table of [`schema`](crate::group::schema).
//!
//! Source: `group-coordinator/src/main/resources/common/message/ConsumerGroup*.json` of Kafka 4.3.

use super::assignment::{Assigned, CurrentAssignment, MemberState};
use crate::group::classic::Protocol;
use crate::group::modern::{GroupMetadata, Partitions, TargetMetadata};
use crate::runtime::record_table::{EmptyIsNull, UnreadTags, Value, Versions};
use crate::types::{MemberEpoch, MemberId, PartitionIndex, TimestampMs, TopicId};
use crate::wire::codec::{DecodeError, Field, Format, Nullable, Reader, Writer, layouts};
use bytes::{BufMut, Bytes};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// A record of a consumer group. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum ConsumerGroupRecord {
    Group(Option<GroupMetadata>),
    /// Whether the log contains the partition metadata that Kafka 4.0 stored.
    Topics(bool),
    Member(MemberId, Option<Arc<Subscription>>),
    TargetEpoch(Option<TargetMetadata>),
    /// The target assignment of a member.
    Target(MemberId, Option<Arc<Partitions>>),
    /// The current assignment of a member.
    Current(MemberId, Option<CurrentAssignment>),
    Expression(Arc<str>, Option<ResolvedExpression>),
}

/// A member's client, and what it subscribes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The instance id of a static member.
    pub instance: Option<Arc<str>>,
    pub rack: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub subscribed: SubscribedTopics,
    /// How long the member may take to revoke partitions.
    pub rebalance_timeout: Duration,
    /// The assignor that the member prefers.
    pub assignor: Option<Arc<str>>,
    /// Set if the member uses the classic protocol.
    pub classic: Option<ClassicMember>,
}

/// The topics that a member subscribes to. Members with equal subscriptions share them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubscribedTopics {
    /// The names of topics, which need not exist.
    pub topics: Arc<BTreeSet<Arc<str>>>,
    /// A regular expression for more topics. It matches whole names.
    pub expression: Option<Arc<str>>,
}

/// What a member sent in JoinGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMember {
    pub session_timeout: Duration,
    pub protocols: Vec<Protocol>,
}

/// The topics that a regular expression matched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedExpression {
    pub topics: BTreeSet<Arc<str>>,
    /// The metadata offset at which the expression was resolved.
    pub version: i64,
    pub at: TimestampMs,
}

impl ClassicMember {
    /// The member's metadata for a protocol.
    pub(crate) fn metadata_of(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols.iter().find(|known| &*known.name == protocol).map(|known| &known.metadata)
    }
}

/// Tombstones for all records of a member.
pub(super) fn member_tombstones(id: &MemberId) -> [ConsumerGroupRecord; 3] {
    [
        ConsumerGroupRecord::Current(id.clone(), None),
        ConsumerGroupRecord::Target(id.clone(), None),
        ConsumerGroupRecord::Member(id.clone(), None),
    ]
}

impl ConsumerGroupRecord {
    pub fn is_tombstone(&self) -> bool {
        match self {
            ConsumerGroupRecord::Group(value) => value.is_none(),
            ConsumerGroupRecord::Topics(exists) => !exists,
            ConsumerGroupRecord::Member(_, value) => value.is_none(),
            ConsumerGroupRecord::TargetEpoch(value) => value.is_none(),
            ConsumerGroupRecord::Target(_, value) => value.is_none(),
            ConsumerGroupRecord::Current(_, value) => value.is_none(),
            ConsumerGroupRecord::Expression(_, value) => value.is_none(),
        }
    }
}

layouts! {
    struct GroupMetadata { epoch; } tagged { 0 => topics_hash; }
    struct ResolvedExpression { topics; version; at; } tagged {}

    struct Subscription {
        instance as EmptyIsNull;
        rack as EmptyIsNull;
        client_id;
        client_host;
        subscribed;
        rebalance_timeout;
        assignor as EmptyIsNull;
    } tagged {
        0 => classic;
    }
    struct SubscribedTopics { topics; expression as EmptyIsNull; }
    struct ClassicMember { session_timeout; protocols; [UnreadTags]; }
    struct Protocol { name; metadata; } tagged {}
}

impl Nullable for ClassicMember {
    fn read_nullable(reader: &mut Reader<'_>) -> Result<Option<Self>, DecodeError> {
        // Kafka writes a zero if the member does not use the classic protocol.
        if reader.int8("a classic member")? > 0 { reader.read().map(Some) } else { Ok(None) }
    }
}

/// The value of [`ConsumerGroupRecord::Topics`], whose content is ignored.
impl Value for bool {
    fn decode(value: Option<&[u8]>, _: Versions) -> Result<bool, DecodeError> {
        Ok(value.is_some())
    }

    fn encode(&self, _: Format) -> Option<Vec<u8>> {
        // Version 0, no topics and no tagged fields.
        self.then(|| vec![0, 0, 1, 0])
    }
}

impl Field for CurrentAssignment {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let epoch = reader.read()?;
        let previous = reader.read()?;
        let state = MemberState::from_code(reader.read()?);
        let assigned = read_assigned(reader, epoch)?;
        let revoking = read_assigned(reader, epoch)?;
        reader.skip_tagged_fields("an assignment")?;
        Ok(CurrentAssignment { epoch, previous, state, assigned, revoking })
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.write(&self.epoch);
        writer.write(&self.previous);
        writer.write(&self.state.code());
        write_assigned(writer, &self.assigned);
        write_assigned(writer, &self.revoking);
        writer.no_tagged_fields();
    }
}

/// Tag 0 of a topic has the epochs in which the member got the partitions. Partitions without one get `epoch`.
fn read_assigned(reader: &mut Reader<'_>, epoch: MemberEpoch) -> Result<Assigned, DecodeError> {
    let mut assigned = Assigned::new();
    for _ in 0..reader.length("the topics")? {
        let topic: TopicId = reader.read()?;
        let partitions: Vec<PartitionIndex> = reader.read()?;
        let mut epochs: Vec<MemberEpoch> = Vec::new();
        for _ in 0..reader.tagged_field_count("a topic")? {
            if let (0, mut content) = reader.tagged_field("a topic")? {
                epochs = content.read()?;
            }
        }
        epochs.resize(partitions.len(), epoch);
        assigned.insert(topic, partitions.into_iter().zip(epochs).collect());
    }
    Ok(assigned)
}

fn write_assigned(writer: &mut Writer<'_, impl BufMut>, assigned: &Assigned) {
    writer.length(assigned.len());
    for (topic, partitions) in assigned {
        writer.write(topic);
        writer.array(partitions.keys());
        writer.tagged_fields(1);
        writer.tagged_field(0, |content| content.array(partitions.values()));
    }
}

#[cfg(test)]
mod tests;
