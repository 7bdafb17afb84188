//! The records of share groups in `__consumer_offsets`, byte by byte as Kafka writes them.
//!
//! The keys are in the table of [`schema`](crate::group::schema).
//!
//! Source: `group-coordinator/src/main/resources/common/message/ShareGroup*.json` of Kafka 4.4.

use crate::group::modern::{GroupMetadata, Partitions, TargetMetadata};
use crate::runtime::record_table::UnreadTags;
use crate::types::{MemberEpoch, MemberId, PartitionIndex, TopicId};
use crate::wire::codec::{DecodeError, Field, Reader, Writer, layouts};
use bytes::BufMut;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The state of every member: it never has to revoke partitions.
const STABLE: i8 = 0;

/// A record of a share group. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareGroupRecord {
    Member(MemberId, Option<Arc<ShareSubscription>>),
    Group(Option<GroupMetadata>),
    TargetEpoch(Option<TargetMetadata>),
    Target(MemberId, Option<Arc<Partitions>>),
    Current(MemberId, Option<ShareAssignment>),
    States(Option<PartitionStates>),
}

/// A member's client, and the topics that it subscribes to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareSubscription {
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation: `/127.0.0.1`.
    pub client_host: Arc<str>,
    /// The names of topics, which need not exist.
    pub topics: BTreeSet<Arc<str>>,
    /// Those that existed before the member subscribed to their names; `None` in records of Kafka and of older versions.
    pub older_topics: Option<BTreeSet<TopicId>>,
}

/// The partitions that a member was last sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareAssignment {
    pub epoch: MemberEpoch,
    /// The epoch before, which the member still has if a response was lost.
    pub previous: MemberEpoch,
    pub partitions: Arc<Partitions>,
}

/// Partitions by topic, with the topic's name.
pub type NamedPartitions = BTreeMap<TopicId, (Arc<str>, BTreeSet<PartitionIndex>)>;

/// The partitions for which the share coordinators have a state of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionStates {
    /// They may have a state.
    pub initializing: NamedPartitions,
    /// They have one. Only these are assigned.
    pub initialized: NamedPartitions,
    /// Topics whose partitions may still have one.
    pub deleting: BTreeMap<TopicId, Arc<str>>,
}

impl ShareGroupRecord {
    pub fn is_tombstone(&self) -> bool {
        match self {
            ShareGroupRecord::Member(_, value) => value.is_none(),
            ShareGroupRecord::Group(value) => value.is_none(),
            ShareGroupRecord::TargetEpoch(value) => value.is_none(),
            ShareGroupRecord::Target(_, value) => value.is_none(),
            ShareGroupRecord::Current(_, value) => value.is_none(),
            ShareGroupRecord::States(value) => value.is_none(),
        }
    }
}

/// The encoding of [`GroupMetadata`] in share groups.
pub enum UntaggedHash {}

layouts! {
    struct GroupMetadata as UntaggedHash { epoch; topics_hash; [UnreadTags]; }
    /// Only Klamm writes the tagged field.
    struct ShareSubscription { rack; client_id; client_host; topics; } tagged { 10_000 => older_topics as BareIds; }
    struct ShareAssignment { epoch; previous; [STABLE]; partitions; [UnreadTags]; }
    struct PartitionStates { initializing; initialized; deleting; [UnreadTags]; }
}

/// Topic ids without a count, which fill a tagged field.
enum BareIds {}

impl Field<BareIds> for Option<BTreeSet<TopicId>> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Some(reader.rest().as_chunks().0.iter().map(|id| TopicId(uuid::Uuid::from_bytes(*id))).collect()))
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        self.iter().flatten().for_each(|id| writer.write(id));
    }
}
