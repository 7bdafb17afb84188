//! The records of consumer groups in `__consumer_offsets`, byte by byte as Kafka writes them.
//!
//! A key begins with its type (2), followed by the group and other names. All values have version 0, compact lengths and tagged fields
//! (KIP-482).
//!
//! | key | names | value |
//! |---|---|---|
//! | 3 | group | epoch (4); tag 0: hash of the group's topics (8) |
//! | 4 | group | topics, as Kafka 4.0 stored them; only tombstones are written |
//! | 5 | group, member | instance id, rack, client id, client host, topics, regular expression, rebalance timeout (4), assignor; tag 0: 1, session timeout (4), protocols, each with a name and bytes |
//! | 6 | group | epoch of the target assignment (4); tag 0: when it was made (8) |
//! | 7 | group, member | target assignment: topics, each with an id (16) and partitions (4 each) |
//! | 8 | group, member | epoch (4), previous epoch (4), state (1), assigned partitions, partitions to revoke: as 7; tag 0 of a topic: the epochs in which the member got the partitions (4 each) |
//! | 16 | group, regular expression | names of topics, version of the metadata (8), when it was resolved (8) |
//!
//! Invariant: no input panics or allocates more than its own size.
//!
//! Source: `group-coordinator/src/main/resources/common/message/ConsumerGroup*.json` of Kafka 4.3.

use super::assignment::{Assigned, CurrentAssignment, MemberState};
use crate::coordinator::classic_group::Protocol;
use crate::coordinator::fields::{
    Fields, MalformedRecord, milliseconds, put_compact_count, put_compact_text, put_tagged_field, put_text,
};
use crate::coordinator::modern_group::{GroupMetadata, Partitions, TargetMetadata};
use crate::types::{GroupId, MemberEpoch, MemberId, PartitionIndex, TimestampMs, TopicId};
use bytes::{Buf, BufMut, Bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const KEY_GROUP: i16 = 3;
const KEY_TOPICS: i16 = 4;
const KEY_MEMBER: i16 = 5;
const KEY_TARGET_EPOCH: i16 = 6;
const KEY_TARGET: i16 = 7;
const KEY_CURRENT: i16 = 8;
const KEY_EXPRESSION: i16 = 16;
const VALUE: i16 = 0;

/// A record of a consumer group. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::coordinator) enum ConsumerGroupRecord {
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
pub(in crate::coordinator) struct Subscription {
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
pub(in crate::coordinator) struct SubscribedTopics {
    /// The names of topics, which need not exist.
    pub topics: Arc<BTreeSet<Arc<str>>>,
    /// A regular expression for more topics. It matches whole names.
    pub expression: Option<Arc<str>>,
}

/// What a member sent in JoinGroup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator) struct ClassicMember {
    pub session_timeout: Duration,
    pub protocols: Vec<Protocol>,
}

/// The topics that a regular expression matched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator) struct ResolvedExpression {
    pub topics: BTreeSet<Arc<str>>,
    /// The index of the metadata.
    pub version: i64,
    pub at: TimestampMs,
}

impl ClassicMember {
    /// The member's metadata for a protocol.
    pub(in crate::coordinator) fn metadata_of(&self, protocol: &str) -> Option<&Bytes> {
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
    pub(in crate::coordinator) fn is_tombstone(&self) -> bool {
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

    pub(in crate::coordinator) fn key(&self, group: &GroupId, key: &mut Vec<u8>) {
        let (kind, name) = match self {
            ConsumerGroupRecord::Group(_) => (KEY_GROUP, None),
            ConsumerGroupRecord::Topics(_) => (KEY_TOPICS, None),
            ConsumerGroupRecord::Member(member, _) => (KEY_MEMBER, Some(member.as_str())),
            ConsumerGroupRecord::TargetEpoch(_) => (KEY_TARGET_EPOCH, None),
            ConsumerGroupRecord::Target(member, _) => (KEY_TARGET, Some(member.as_str())),
            ConsumerGroupRecord::Current(member, _) => (KEY_CURRENT, Some(member.as_str())),
            ConsumerGroupRecord::Expression(expression, _) => (KEY_EXPRESSION, Some(&**expression)),
        };
        key.put_i16(kind);
        put_text(key, group.as_str());
        name.into_iter().for_each(|name| put_text(key, name));
    }

    pub(in crate::coordinator) fn value(&self) -> Option<Vec<u8>> {
        if self.is_tombstone() {
            return None;
        }
        let mut value = VALUE.to_be_bytes().to_vec();
        match self {
            ConsumerGroupRecord::Group(group) => {
                let GroupMetadata { epoch, topics_hash } = (*group)?;
                value.put_i32(epoch.0);
                put_number_unless_zero(&mut value, topics_hash);
            }
            ConsumerGroupRecord::Topics(_) => value.extend([1, 0]),
            ConsumerGroupRecord::Member(_, subscription) => put_subscription(&mut value, subscription.as_deref()?),
            ConsumerGroupRecord::TargetEpoch(target) => put_target_epoch(&mut value, (*target)?),
            ConsumerGroupRecord::Target(_, partitions) => {
                put_partitions(&mut value, partitions.as_deref()?);
                value.put_u8(0);
            }
            ConsumerGroupRecord::Current(_, current) => {
                let current = current.as_ref()?;
                value.put_i32(current.epoch.0);
                value.put_i32(current.previous.0);
                value.put_i8(current.state.code());
                put_assigned(&mut value, &current.assigned);
                put_assigned(&mut value, &current.revoking);
                value.put_u8(0);
            }
            ConsumerGroupRecord::Expression(_, resolved) => {
                let resolved = resolved.as_ref()?;
                put_compact_count(&mut value, resolved.topics.len());
                resolved.topics.iter().for_each(|topic| put_compact_text(&mut value, Some(topic)));
                value.put_i64(resolved.version);
                value.put_i64(resolved.at.0);
                value.put_u8(0);
            }
        }
        Some(value)
    }

    /// Reads a record and the group that it belongs to. Returns `None` for keys of other types.
    pub(in crate::coordinator) fn read(
        kind: i16,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<Option<(GroupId, ConsumerGroupRecord)>, MalformedRecord> {
        let mut names = Fields { bytes: key, is_flexible: false };
        if !matches!(kind, KEY_GROUP..=KEY_CURRENT | KEY_EXPRESSION) {
            return Ok(None);
        }
        let group = GroupId::from(names.text()?);
        let record = match kind {
            KEY_GROUP => ConsumerGroupRecord::Group(value.map(read_group).transpose()?),
            KEY_TOPICS => ConsumerGroupRecord::Topics(value.is_some()),
            KEY_MEMBER => ConsumerGroupRecord::Member(names.text()?.into(), value.map(read_subscription).transpose()?),
            KEY_TARGET_EPOCH => ConsumerGroupRecord::TargetEpoch(value.map(read_target_epoch).transpose()?),
            KEY_TARGET => ConsumerGroupRecord::Target(names.text()?.into(), value.map(read_target).transpose()?),
            KEY_CURRENT => ConsumerGroupRecord::Current(names.text()?.into(), value.map(read_current).transpose()?),
            _ => ConsumerGroupRecord::Expression(names.text()?.into(), value.map(read_resolved).transpose()?),
        };
        Ok(Some((group, record)))
    }
}

fn put_number_unless_zero(out: &mut Vec<u8>, number: i64) {
    let bytes = number.to_be_bytes();
    put_tagged_field(out, 0, (number != 0).then_some(&bytes));
}

pub(in crate::coordinator) fn put_target_epoch(out: &mut Vec<u8>, TargetMetadata { epoch, made_at }: TargetMetadata) {
    out.put_i32(epoch.0);
    put_number_unless_zero(out, made_at.0);
}

pub(in crate::coordinator) fn put_partitions(out: &mut Vec<u8>, partitions: &Partitions) {
    put_compact_count(out, partitions.len());
    for (topic, partitions) in partitions {
        out.put_slice(topic.0.as_bytes());
        put_numbers(out, partitions.iter().map(|index| index.0));
        out.put_u8(0);
    }
}

pub(in crate::coordinator) fn put_numbers(out: &mut Vec<u8>, numbers: impl ExactSizeIterator<Item = i32>) {
    put_compact_count(out, numbers.len());
    numbers.for_each(|number| out.put_i32(number));
}

fn put_assigned(out: &mut Vec<u8>, assigned: &Assigned) {
    put_compact_count(out, assigned.len());
    for (topic, partitions) in assigned {
        out.put_slice(topic.0.as_bytes());
        put_numbers(out, partitions.keys().map(|index| index.0));
        let mut since = Vec::new();
        put_numbers(&mut since, partitions.values().map(|epoch| epoch.0));
        put_tagged_field(out, 0, Some(&since));
    }
}

fn put_subscription(out: &mut Vec<u8>, subscription: &Subscription) {
    put_compact_text(out, subscription.instance.as_deref());
    put_compact_text(out, subscription.rack.as_deref());
    put_compact_text(out, Some(&subscription.client_id));
    put_compact_text(out, Some(&subscription.client_host));
    put_compact_count(out, subscription.subscribed.topics.len());
    subscription.subscribed.topics.iter().for_each(|topic| put_compact_text(out, Some(topic)));
    put_compact_text(out, subscription.subscribed.expression.as_deref());
    out.put_i32(milliseconds(subscription.rebalance_timeout));
    put_compact_text(out, subscription.assignor.as_deref());
    let classic = subscription.classic.as_ref().map(|classic| {
        let mut bytes = vec![1];
        bytes.put_i32(milliseconds(classic.session_timeout));
        put_compact_count(&mut bytes, classic.protocols.len());
        for protocol in &classic.protocols {
            put_compact_text(&mut bytes, Some(&protocol.name));
            put_compact_count(&mut bytes, protocol.metadata.len());
            bytes.put_slice(&protocol.metadata);
            bytes.put_u8(0);
        }
        bytes.put_u8(0);
        bytes
    });
    put_tagged_field(out, 0, classic.as_deref());
}

fn read_tagged_number(fields: &mut Fields<'_>) -> Result<i64, MalformedRecord> {
    let mut number = 0;
    fields.tagged_fields(|tag, mut bytes| {
        if tag == 0 {
            number = bytes.try_get_i64()?;
        }
        Ok(())
    })?;
    Ok(number)
}

fn read_group(value: &[u8]) -> Result<GroupMetadata, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let epoch = MemberEpoch(fields.bytes.try_get_i32()?);
    Ok(GroupMetadata { epoch, topics_hash: read_tagged_number(&mut fields)? })
}

pub(in crate::coordinator) fn read_target_epoch(value: &[u8]) -> Result<TargetMetadata, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let epoch = MemberEpoch(fields.bytes.try_get_i32()?);
    Ok(TargetMetadata { epoch, made_at: TimestampMs(read_tagged_number(&mut fields)?) })
}

pub(in crate::coordinator) fn read_target(value: &[u8]) -> Result<Arc<Partitions>, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let target = read_partitions(&mut fields)?;
    fields.skip_tagged_fields()?;
    Ok(Arc::new(target))
}

pub(in crate::coordinator) fn read_partitions(fields: &mut Fields<'_>) -> Result<Partitions, MalformedRecord> {
    let mut target = Partitions::new();
    for _ in 0..fields.count()? {
        let topic = TopicId(fields.uuid()?);
        target.insert(topic, fields.numbers()?.into_iter().map(PartitionIndex).collect());
        fields.skip_tagged_fields()?;
    }
    Ok(target)
}

fn read_current(value: &[u8]) -> Result<CurrentAssignment, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let epoch = MemberEpoch(fields.bytes.try_get_i32()?);
    let previous = MemberEpoch(fields.bytes.try_get_i32()?);
    let state = MemberState::from_code(fields.bytes.try_get_i8()?);
    let assigned = read_assigned(&mut fields, epoch)?;
    let revoking = read_assigned(&mut fields, epoch)?;
    fields.skip_tagged_fields()?;
    Ok(CurrentAssignment { epoch, previous, state, assigned, revoking })
}

/// Partitions for which the value has no epoch of their own get `epoch`.
fn read_assigned(fields: &mut Fields<'_>, epoch: MemberEpoch) -> Result<Assigned, MalformedRecord> {
    let mut assigned = Assigned::new();
    for _ in 0..fields.count()? {
        let topic = TopicId(fields.uuid()?);
        let partitions = fields.numbers()?;
        let mut since = Vec::new();
        fields.tagged_fields(|tag, bytes| {
            if tag == 0 {
                since = Fields { bytes, is_flexible: true }.numbers()?;
            }
            Ok(())
        })?;
        let mut since = since.into_iter().map(MemberEpoch);
        let since_when = |index| (PartitionIndex(index), since.next().unwrap_or(epoch));
        assigned.insert(topic, partitions.into_iter().map(since_when).collect::<BTreeMap<_, _>>());
    }
    Ok(assigned)
}

fn read_subscription(value: &[u8]) -> Result<Arc<Subscription>, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let instance = fields.nullable_text()?.filter(|text| !text.is_empty()).map(Arc::from);
    let rack = fields.nullable_text()?.filter(|text| !text.is_empty()).map(Arc::from);
    let client_id = fields.text()?.into();
    let client_host = fields.text()?.into();
    let topics = Arc::new(read_names(&mut fields)?);
    let expression = fields.nullable_text()?.filter(|text| !text.is_empty()).map(Arc::from);
    let rebalance_timeout = fields.duration()?;
    let assignor = fields.nullable_text()?.filter(|text| !text.is_empty()).map(Arc::from);
    let mut classic = None;
    fields.tagged_fields(|tag, bytes| {
        if tag == 0 {
            classic = read_classic(bytes)?;
        }
        Ok(())
    })?;
    let subscribed = SubscribedTopics { topics, expression };
    Ok(Arc::new(Subscription {
        instance,
        rack,
        client_id,
        client_host,
        subscribed,
        rebalance_timeout,
        assignor,
        classic,
    }))
}

pub(in crate::coordinator) fn read_names(fields: &mut Fields<'_>) -> Result<BTreeSet<Arc<str>>, MalformedRecord> {
    let mut names = BTreeSet::new();
    for _ in 0..fields.count()? {
        names.insert(fields.text()?.into());
    }
    Ok(names)
}

fn read_classic(bytes: &[u8]) -> Result<Option<ClassicMember>, MalformedRecord> {
    let mut fields = Fields { bytes, is_flexible: true };
    // Kafka writes a zero if the member does not use the classic protocol.
    if fields.bytes.try_get_i8()? <= 0 {
        return Ok(None);
    }
    let session_timeout = fields.duration()?;
    let mut protocols = Vec::new();
    for _ in 0..fields.count()? {
        let name = fields.text()?.into();
        protocols.push(Protocol { name, metadata: Bytes::copy_from_slice(fields.sized()?) });
        fields.skip_tagged_fields()?;
    }
    Ok(Some(ClassicMember { session_timeout, protocols }))
}

fn read_resolved(value: &[u8]) -> Result<ResolvedExpression, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let topics = read_names(&mut fields)?;
    let version = fields.bytes.try_get_i64()?;
    let at = TimestampMs(fields.bytes.try_get_i64()?);
    fields.skip_tagged_fields()?;
    Ok(ResolvedExpression { topics, version, at })
}

#[cfg(test)]
mod tests;
