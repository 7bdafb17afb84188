//! The records of `__consumer_offsets`, byte by byte as Kafka writes them.
//!
//! A key begins with its type, a value with its version. Numbers are big-endian. Text and bytes follow their length (2 and 4 bytes), where
//! −1 is null.
//!
//! | key | fields | written value version | fields |
//! |---|---|---|---|
//! | 1 (0 is read too) | group, topic, partition (4) | 3 | offset (8), leader epoch (4), metadata, time of the commit (8) |
//! | the same | the same | 1, if the client sets an expiry time | offset (8), metadata, time of the commit (8), expiry time (8) |
//! | 2 | group | 3 | protocol type, generation (4), protocol or null, leader or null, time of the state (8), members (4, then each) |
//!
//! A member: id, instance id or null, client id, client host, rebalance and session timeout in milliseconds (4, 4), subscription,
//! assignment. A record without a value is a tombstone. Values of all versions of Kafka 4.1 (0 to 4) can be read. [Consumer
//! groups](super::consumer_group::record) and [share groups](super::share_group::record) have records of their own. Records of other group types are skipped.
//!
//! Invariant: no input panics or allocates more than its own size.
//!
//! Source: `group-coordinator/src/main/resources/common/message/*.json`, `GroupCoordinatorRecordHelpers`.

use super::consumer_group::record::ConsumerGroupRecord;
use super::fields::{Fields, MalformedRecord, length, milliseconds, put_nullable_text, put_text};
use super::shard::LogRecord;
use super::share_group::record::ShareGroupRecord;
use crate::types::{Generation, GroupId, LeaderEpoch, MemberId, Offset, PartitionIndex, TimestampMs, TopicName};
use bytes::{Buf, BufMut, Bytes};
use std::sync::Arc;
use std::time::Duration;

const KEY_OFFSET: i16 = 1;
const KEY_GROUP: i16 = 2;
const VALUE_OFFSET: i16 = 3;
const VALUE_OFFSET_WITH_END: i16 = 1;
const VALUE_GROUP: i16 = 3;
/// The highest version, and the first that is flexible.
const VALUE_FLEXIBLE: i16 = 4;

/// A record of `__consumer_offsets`. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Record {
    Offset {
        group: GroupId,
        topic: TopicName,
        partition: PartitionIndex,
        committed: Option<CommittedOffset>,
    },
    /// A classic group.
    Group {
        group: GroupId,
        stored: Option<StoredGroup>,
    },
    /// A part of a consumer group.
    Consumer {
        group: GroupId,
        record: ConsumerGroupRecord,
    },
    /// A part of a share group.
    Share {
        group: GroupId,
        record: ShareGroupRecord,
    },
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record that the group will read.
    pub offset: Offset,
    /// The leader epoch of the last record that the group has read, if the client sent it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The client's metadata.
    pub metadata: Box<str>,
    /// When it was committed.
    pub committed_at: TimestampMs,
    /// When the offset expires, if the client set a retention time (OffsetCommit up to version 4).
    pub expires_at: Option<TimestampMs>,
}

/// A classic group as the log stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredGroup {
    /// `consumer` for consumers; `None` if the group never had a member.
    pub protocol_type: Option<Arc<str>>,
    pub generation: Generation,
    /// The protocol by which the leader assigns partitions.
    pub protocol: Option<Arc<str>>,
    pub leader: Option<MemberId>,
    pub state_since: TimestampMs,
    pub members: Vec<StoredMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredMember {
    pub id: MemberId,
    pub instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub rebalance_timeout: Duration,
    pub session_timeout: Duration,
    pub subscription: Bytes,
    pub assignment: Bytes,
}

/// The initial capacity of keys and offset values; most need no more.
const CAPACITY_BYTES: usize = 96;

impl LogRecord for Record {
    fn key(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(CAPACITY_BYTES);
        match self {
            Record::Offset { group, topic, partition, .. } => {
                key.put_i16(KEY_OFFSET);
                put_text(&mut key, group.as_str());
                put_text(&mut key, topic.as_str());
                key.put_i32(partition.0);
            }
            Record::Group { group, .. } => {
                key.put_i16(KEY_GROUP);
                put_text(&mut key, group.as_str());
            }
            Record::Consumer { group, record } => record.key(group, &mut key),
            Record::Share { group, record } => record.key(group, &mut key),
        }
        key
    }

    fn value(&self) -> Option<Vec<u8>> {
        match self {
            Record::Offset { committed, .. } => committed.as_ref().map(offset_value),
            Record::Group { stored, .. } => stored.as_ref().map(group_value),
            Record::Consumer { record, .. } => record.value(),
            Record::Share { record, .. } => record.value(),
        }
    }
}

impl Record {
    /// Wraps the records of a consumer group.
    pub(super) fn of_consumer_group(
        id: &GroupId,
        records: impl IntoIterator<Item = ConsumerGroupRecord>,
    ) -> Vec<Record> {
        records.into_iter().map(|record| Record::Consumer { group: id.clone(), record }).collect()
    }

    /// Wraps the records of a share group.
    pub(super) fn of_share_group(id: &GroupId, records: impl IntoIterator<Item = ShareGroupRecord>) -> Vec<Record> {
        records.into_iter().map(|record| Record::Share { group: id.clone(), record }).collect()
    }

    /// Reads a record. Returns `None` if it belongs to an unknown type of group.
    pub(super) fn read(mut key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, MalformedRecord> {
        match key.try_get_i16()? {
            0 | KEY_OFFSET => {
                let mut fields = Fields { bytes: key, is_flexible: false };
                let group = GroupId::from(fields.text()?);
                let topic = TopicName::new(fields.text()?).map_err(|_| MalformedRecord("a topic name is not valid"))?;
                let partition = PartitionIndex(fields.bytes.try_get_i32()?);
                let committed = value.map(read_offset).transpose()?;
                Ok(Some(Record::Offset { group, topic, partition, committed }))
            }
            KEY_GROUP => {
                let group = GroupId::from(Fields { bytes: key, is_flexible: false }.text()?);
                Ok(Some(Record::Group { group, stored: value.map(read_group).transpose()? }))
            }
            kind => {
                if let Some((group, record)) = ShareGroupRecord::read(kind, key, value)? {
                    return Ok(Some(Record::Share { group, record }));
                }
                let read = ConsumerGroupRecord::read(kind, key, value)?;
                Ok(read.map(|(group, record)| Record::Consumer { group, record }))
            }
        }
    }
}

fn offset_value(committed: &CommittedOffset) -> Vec<u8> {
    let mut value = Vec::with_capacity(CAPACITY_BYTES);
    value.put_i16(if committed.expires_at.is_some() { VALUE_OFFSET_WITH_END } else { VALUE_OFFSET });
    value.put_i64(committed.offset.0);
    if committed.expires_at.is_none() {
        value.put_i32(committed.leader_epoch.unwrap_or(LeaderEpoch::NONE).0);
    }
    put_text(&mut value, &committed.metadata);
    value.put_i64(committed.committed_at.0);
    if let Some(expires_at) = committed.expires_at {
        value.put_i64(expires_at.0);
    }
    value
}

fn read_offset(mut value: &[u8]) -> Result<CommittedOffset, MalformedRecord> {
    let version = value.try_get_i16()?;
    let mut fields = Fields::of(value, version, VALUE_FLEXIBLE, VALUE_FLEXIBLE)?;
    let offset = Offset(fields.bytes.try_get_i64()?);
    let leader_epoch = if version >= 3 { Some(LeaderEpoch(fields.bytes.try_get_i32()?)) } else { None };
    let metadata = fields.text()?.into();
    let committed_at = TimestampMs(fields.bytes.try_get_i64()?);
    let expires_at = if version == 1 { Some(TimestampMs(fields.bytes.try_get_i64()?)) } else { None };
    Ok(CommittedOffset {
        offset,
        leader_epoch: leader_epoch.filter(|epoch| *epoch != LeaderEpoch::NONE),
        metadata,
        committed_at,
        expires_at: expires_at.filter(|at| *at != TimestampMs::NONE),
    })
}

fn group_value(group: &StoredGroup) -> Vec<u8> {
    let mut value = Vec::new();
    value.put_i16(VALUE_GROUP);
    put_text(&mut value, group.protocol_type.as_deref().unwrap_or_default());
    value.put_i32(group.generation.0);
    put_nullable_text(&mut value, group.protocol.as_deref());
    put_nullable_text(&mut value, group.leader.as_ref().map(MemberId::as_str));
    value.put_i64(group.state_since.0);
    value.put_i32(length(group.members.len()));
    for member in &group.members {
        put_text(&mut value, member.id.as_str());
        put_nullable_text(&mut value, member.instance_id.as_deref());
        put_text(&mut value, &member.client_id);
        put_text(&mut value, &member.client_host);
        value.put_i32(milliseconds(member.rebalance_timeout));
        value.put_i32(milliseconds(member.session_timeout));
        for bytes in [&member.subscription, &member.assignment] {
            value.put_i32(length(bytes.len()));
            value.put_slice(bytes);
        }
    }
    value
}

fn read_group(mut value: &[u8]) -> Result<StoredGroup, MalformedRecord> {
    let version = value.try_get_i16()?;
    let mut fields = Fields::of(value, version, VALUE_FLEXIBLE, VALUE_FLEXIBLE)?;
    let protocol_type = Some(fields.text()?).filter(|text| !text.is_empty()).map(Arc::from);
    let generation = Generation(fields.bytes.try_get_i32()?);
    let protocol = fields.nullable_text()?.map(Arc::from);
    let leader = fields.nullable_text()?.map(MemberId::from);
    let state_since = if version >= 2 { TimestampMs(fields.bytes.try_get_i64()?) } else { TimestampMs::NONE };
    let mut members = Vec::new();
    for _ in 0..fields.count()? {
        members.push(read_member(&mut fields, version)?);
    }
    Ok(StoredGroup { protocol_type, generation, protocol, leader, state_since, members })
}

fn read_member(fields: &mut Fields<'_>, version: i16) -> Result<StoredMember, MalformedRecord> {
    let id = MemberId::from(fields.text()?);
    let instance_id = if version >= 3 { fields.nullable_text()?.map(Arc::from) } else { None };
    let client_id = fields.text()?.into();
    let client_host = fields.text()?.into();
    let rebalance_timeout = if version >= 1 { Some(fields.duration()?) } else { None };
    let session_timeout = fields.duration()?;
    let subscription = Bytes::copy_from_slice(fields.sized()?);
    let assignment = Bytes::copy_from_slice(fields.sized()?);
    fields.skip_tagged_fields()?;
    Ok(StoredMember {
        id,
        instance_id,
        client_id,
        client_host,
        rebalance_timeout: rebalance_timeout.unwrap_or(session_timeout),
        session_timeout,
        subscription,
        assignment,
    })
}

#[cfg(test)]
mod tests;
