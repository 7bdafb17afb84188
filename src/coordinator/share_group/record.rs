//! The records of share groups in `__consumer_offsets`, byte by byte as Kafka writes them.
//!
//! A key begins with its type (2), followed by the group and the member. All values have version 0, compact lengths and tagged fields
//! (KIP-482).
//!
//! | key | names | value |
//! |---|---|---|
//! | 10 | group, member | rack, client id, client host, topics; tag 10000, which only Klamm writes: the ids (16 each) of the older topics |
//! | 11 | group | epoch (4), hash of the group's topics (8) |
//! | 12 | group | epoch of the target assignment (4); tag 0: when it was made (8) |
//! | 13 | group, member | target assignment: topics, each with an id (16) and partitions (4 each) |
//! | 14 | group, member | epoch (4), previous epoch (4), state (1), assigned partitions: as 13 |
//! | 15 | group | topics whose state is being initialized, and those whose state is, each with id (16), name and partitions; topics whose state is being deleted, each with id (16) and name |
//!
//! Invariant: no input panics or allocates more than its own size.
//!
//! Source: `group-coordinator/src/main/resources/common/message/ShareGroup*.json` of Kafka 4.4.

use crate::coordinator::consumer_group::record::{
    put_numbers, put_partitions, put_target_epoch, read_names, read_partitions, read_target, read_target_epoch,
};
use crate::coordinator::fields::{
    Fields, MalformedRecord, put_compact_count, put_compact_text, put_tagged_field, put_text,
};
use crate::coordinator::modern_group::{GroupMetadata, Partitions, TargetMetadata};
use crate::types::{GroupId, MemberEpoch, MemberId, PartitionIndex, TopicId};
use bytes::{Buf, BufMut};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const KEY_MEMBER: i16 = 10;
const KEY_GROUP: i16 = 11;
const KEY_TARGET_EPOCH: i16 = 12;
const KEY_TARGET: i16 = 13;
const KEY_CURRENT: i16 = 14;
const KEY_STATES: i16 = 15;
const VALUE: i16 = 0;
const TAG_OLDER_TOPICS: u32 = 10_000;
/// The state of every member: it never has to revoke partitions.
const STABLE: i8 = 0;

/// A record of a share group. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::coordinator) enum ShareGroupRecord {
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
pub(in crate::coordinator) struct ShareAssignment {
    pub epoch: MemberEpoch,
    /// The epoch before, which the member still has if a response was lost.
    pub previous: MemberEpoch,
    pub partitions: Arc<Partitions>,
}

/// Partitions by topic, with the topic's name.
pub(in crate::coordinator) type NamedPartitions = BTreeMap<TopicId, (Arc<str>, BTreeSet<PartitionIndex>)>;

/// The partitions for which the share coordinators have a state of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::coordinator) struct PartitionStates {
    /// They may have a state.
    pub initializing: NamedPartitions,
    /// They have one. Only these are assigned.
    pub initialized: NamedPartitions,
    /// Topics whose partitions may still have one.
    pub deleting: BTreeMap<TopicId, Arc<str>>,
}

impl ShareGroupRecord {
    pub(in crate::coordinator) fn is_tombstone(&self) -> bool {
        match self {
            ShareGroupRecord::Member(_, value) => value.is_none(),
            ShareGroupRecord::Group(value) => value.is_none(),
            ShareGroupRecord::TargetEpoch(value) => value.is_none(),
            ShareGroupRecord::Target(_, value) => value.is_none(),
            ShareGroupRecord::Current(_, value) => value.is_none(),
            ShareGroupRecord::States(value) => value.is_none(),
        }
    }

    pub(in crate::coordinator) fn key(&self, group: &GroupId, key: &mut Vec<u8>) {
        let (kind, member) = match self {
            ShareGroupRecord::Member(member, _) => (KEY_MEMBER, Some(member)),
            ShareGroupRecord::Group(_) => (KEY_GROUP, None),
            ShareGroupRecord::TargetEpoch(_) => (KEY_TARGET_EPOCH, None),
            ShareGroupRecord::Target(member, _) => (KEY_TARGET, Some(member)),
            ShareGroupRecord::Current(member, _) => (KEY_CURRENT, Some(member)),
            ShareGroupRecord::States(_) => (KEY_STATES, None),
        };
        key.put_i16(kind);
        put_text(key, group.as_str());
        member.into_iter().for_each(|member| put_text(key, member.as_str()));
    }

    pub(in crate::coordinator) fn value(&self) -> Option<Vec<u8>> {
        let mut value = VALUE.to_be_bytes().to_vec();
        match self {
            ShareGroupRecord::Member(_, subscription) => {
                let ShareSubscription { rack, client_id, client_host, topics, older_topics } =
                    subscription.as_deref()?;
                put_compact_text(&mut value, rack.as_deref());
                put_compact_text(&mut value, Some(client_id));
                put_compact_text(&mut value, Some(client_host));
                put_compact_count(&mut value, topics.len());
                topics.iter().for_each(|topic| put_compact_text(&mut value, Some(topic)));
                let ids =
                    older_topics.as_ref().map(|ids| ids.iter().flat_map(|id| id.0.into_bytes()).collect::<Vec<u8>>());
                put_tagged_field(&mut value, TAG_OLDER_TOPICS, ids.as_deref());
                return Some(value);
            }
            ShareGroupRecord::Group(group) => {
                let GroupMetadata { epoch, topics_hash } = (*group)?;
                value.put_i32(epoch.0);
                value.put_i64(topics_hash);
            }
            ShareGroupRecord::TargetEpoch(target) => {
                put_target_epoch(&mut value, (*target)?);
                return Some(value);
            }
            ShareGroupRecord::Target(_, partitions) => put_partitions(&mut value, partitions.as_deref()?),
            ShareGroupRecord::Current(_, current) => {
                let current = current.as_ref()?;
                value.put_i32(current.epoch.0);
                value.put_i32(current.previous.0);
                value.put_i8(STABLE);
                put_partitions(&mut value, &current.partitions);
            }
            ShareGroupRecord::States(states) => put_states(&mut value, states.as_ref()?),
        }
        value.put_u8(0);
        Some(value)
    }

    /// Reads a record and the group that it belongs to. Returns `None` for keys of other types.
    pub(in crate::coordinator) fn read(
        kind: i16,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<(GroupId, ShareGroupRecord)>, MalformedRecord> {
        if !matches!(kind, KEY_MEMBER..=KEY_STATES) {
            return Ok(None);
        }
        let mut names = Fields { bytes: key, is_flexible: false };
        let group = GroupId::from(names.text()?);
        let record = match kind {
            KEY_MEMBER => ShareGroupRecord::Member(names.text()?.into(), value.map(read_subscription).transpose()?),
            KEY_GROUP => ShareGroupRecord::Group(value.map(read_group).transpose()?),
            KEY_TARGET_EPOCH => ShareGroupRecord::TargetEpoch(value.map(read_target_epoch).transpose()?),
            KEY_TARGET => ShareGroupRecord::Target(names.text()?.into(), value.map(read_target).transpose()?),
            KEY_CURRENT => ShareGroupRecord::Current(names.text()?.into(), value.map(read_current).transpose()?),
            _ => ShareGroupRecord::States(value.map(read_states).transpose()?),
        };
        Ok(Some((group, record)))
    }
}

fn put_states(out: &mut Vec<u8>, states: &PartitionStates) {
    for topics in [&states.initializing, &states.initialized] {
        put_compact_count(out, topics.len());
        for (id, (name, partitions)) in topics {
            out.put_slice(id.0.as_bytes());
            put_compact_text(out, Some(name));
            put_numbers(out, partitions.iter().map(|index| index.0));
            out.put_u8(0);
        }
    }
    put_compact_count(out, states.deleting.len());
    for (id, name) in &states.deleting {
        out.put_slice(id.0.as_bytes());
        put_compact_text(out, Some(name));
        out.put_u8(0);
    }
}

fn read_subscription(value: &[u8]) -> Result<Arc<ShareSubscription>, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let rack = fields.nullable_text()?.map(Arc::from);
    let (client_id, client_host) = (fields.text()?.into(), fields.text()?.into());
    let topics = read_names(&mut fields)?;
    let mut older_topics = None;
    fields.tagged_fields(|tag, content| {
        if tag == i64::from(TAG_OLDER_TOPICS) {
            older_topics = Some(content.as_chunks().0.iter().map(|id| TopicId(uuid::Uuid::from_bytes(*id))).collect());
        }
        Ok(())
    })?;
    Ok(Arc::new(ShareSubscription { rack, client_id, client_host, topics, older_topics }))
}

fn read_group(value: &[u8]) -> Result<GroupMetadata, MalformedRecord> {
    let mut bytes = Fields::flexible(value)?.bytes;
    Ok(GroupMetadata { epoch: MemberEpoch(bytes.try_get_i32()?), topics_hash: bytes.try_get_i64()? })
}

fn read_current(value: &[u8]) -> Result<ShareAssignment, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let (epoch, previous) = (MemberEpoch(fields.bytes.try_get_i32()?), MemberEpoch(fields.bytes.try_get_i32()?));
    let _state = fields.bytes.try_get_i8()?;
    Ok(ShareAssignment { epoch, previous, partitions: Arc::new(read_partitions(&mut fields)?) })
}

fn read_states(value: &[u8]) -> Result<PartitionStates, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let mut states = PartitionStates::default();
    for topics in [&mut states.initializing, &mut states.initialized] {
        for _ in 0..fields.count()? {
            let (id, name) = (TopicId(fields.uuid()?), fields.text()?.into());
            topics.insert(id, (name, fields.numbers()?.into_iter().map(PartitionIndex).collect()));
            fields.skip_tagged_fields()?;
        }
    }
    for _ in 0..fields.count()? {
        states.deleting.insert(TopicId(fields.uuid()?), fields.text()?.into());
        fields.skip_tagged_fields()?;
    }
    Ok(states)
}
