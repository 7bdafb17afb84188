//! The records of `__share_group_state`, byte by byte as Kafka writes them.
//!
//! A key is its type (2), the group, the topic id (16) and the partition (4). Values have version 0, compact lengths and tagged fields
//! (KIP-482). Tag 0 is the number of finished records (4). Klamm adds the field of `extension.rs`.
//!
//! | key | value |
//! |---|---|
//! | 0, snapshot | snapshot epoch (4), state epoch (4), leader epoch (4), start offset (8), time of creation (8), time of writing (8), ranges |
//! | 1, update | snapshot epoch (4), leader epoch (4), start offset (8), ranges |
//!
//! A range is its first and last offset (8, 8), the state (1) and the delivery count (2). A snapshot without a value deletes the state.
//!
//! Invariant: no input panics or allocates more than its own size.
//!
//! Source: `share-coordinator/src/main/resources/common/message/*.json` of Kafka 4.4.

use super::extension::EXTENSION_TAG;
use super::state::{ShareKey, ShareState, StateRange, state_range};
use crate::coordinator::fields::{Fields, MalformedRecord, length, put_compact_count, put_text, put_varint};
use crate::coordinator::shard::LogRecord;
use crate::types::{LeaderEpoch, Offset, PartitionIndex, TimestampMs, TopicId};
use bytes::{Buf, BufMut, Bytes};

const KEY_SNAPSHOT: i16 = 0;
const KEY_UPDATE: i16 = 1;
const VALUE: i16 = 0;
const UNKNOWN: i32 = -1;
const RANGE_BYTES: usize = 20;

/// A record of `__share_group_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StateRecord {
    pub key: ShareKey,
    pub content: StateContent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StateContent {
    /// The whole state.
    Snapshot {
        snapshot_epoch: i32,
        created_at: TimestampMs,
        written_at: TimestampMs,
        state: ShareState,
    },
    /// A change since the snapshot with this epoch. Its state epoch is not stored.
    Update {
        snapshot_epoch: i32,
        change: ShareState,
    },
    Deletion,
}

impl LogRecord for StateRecord {
    fn key(&self) -> Vec<u8> {
        let ShareKey { group, topic, partition } = &self.key;
        let mut key = Vec::with_capacity(24 + group.as_str().len());
        key.put_i16(if matches!(self.content, StateContent::Update { .. }) { KEY_UPDATE } else { KEY_SNAPSHOT });
        put_text(&mut key, group.as_str());
        key.put_slice(topic.0.as_bytes());
        key.put_i32(partition.0);
        key
    }

    fn value(&self) -> Option<Vec<u8>> {
        let (snapshot_epoch, state, times) = match &self.content {
            StateContent::Snapshot { snapshot_epoch, created_at, written_at, state } => {
                (snapshot_epoch, state, Some([created_at, written_at]))
            }
            StateContent::Update { snapshot_epoch, change } => (snapshot_epoch, change, None),
            StateContent::Deletion => return None,
        };
        let mut value = Vec::with_capacity(64 + state.ranges.len() * RANGE_BYTES);
        value.put_i16(VALUE);
        value.put_i32(*snapshot_epoch);
        if times.is_some() {
            value.put_i32(state.state_epoch);
        }
        value.put_i32(state.leader_epoch.0);
        value.put_i64(state.start.map_or(-1, |start| start.0));
        times.into_iter().flatten().for_each(|time| value.put_i64(time.0));
        put_compact_count(&mut value, state.ranges.len());
        for (offsets, delivery) in &state.ranges {
            value.put_i64(offsets.start.0);
            value.put_i64(offsets.end.0 - 1);
            value.put_i8(delivery.state.code());
            value.put_i16(delivery.count);
            value.put_u8(0);
        }
        let mut tagged = state.extension();
        if state.finished != UNKNOWN {
            tagged.insert(0, Bytes::copy_from_slice(&state.finished.to_be_bytes()));
        }
        put_varint(&mut value, length(tagged.len()).unsigned_abs());
        for (tag, field) in tagged {
            put_varint(&mut value, tag.unsigned_abs());
            put_varint(&mut value, length(field.len()).unsigned_abs());
            value.put_slice(&field);
        }
        Some(value)
    }
}

impl StateRecord {
    /// Reads a record. Returns `None` if its key is of an unknown type.
    pub(super) fn read(mut key: &[u8], value: Option<&[u8]>) -> Result<Option<StateRecord>, MalformedRecord> {
        let kind = key.try_get_i16()?;
        if !matches!(kind, KEY_SNAPSHOT | KEY_UPDATE) {
            return Ok(None);
        }
        let mut names = Fields { bytes: key, is_flexible: false };
        let (group, topic) = (names.text()?.into(), TopicId(names.uuid()?));
        let key = ShareKey { group, topic, partition: PartitionIndex(names.bytes.try_get_i32()?) };
        let content = value.map_or(Ok(StateContent::Deletion), |value| read_content(kind, value))?;
        Ok(Some(StateRecord { key, content }))
    }
}

fn read_content(kind: i16, value: &[u8]) -> Result<StateContent, MalformedRecord> {
    let mut fields = Fields::flexible(value)?;
    let snapshot_epoch = fields.bytes.try_get_i32()?;
    let state_epoch = if kind == KEY_SNAPSHOT { fields.bytes.try_get_i32()? } else { UNKNOWN };
    let leader_epoch = LeaderEpoch(fields.bytes.try_get_i32()?);
    let start = Some(Offset(fields.bytes.try_get_i64()?)).filter(|start| start.0 >= 0);
    let times = match kind {
        KEY_SNAPSHOT => Some((TimestampMs(fields.bytes.try_get_i64()?), TimestampMs(fields.bytes.try_get_i64()?))),
        _ => None,
    };
    let ranges = read_ranges(&mut fields)?;
    let mut state = ShareState { state_epoch, leader_epoch, start, finished: UNKNOWN, ranges, log_epoch: None };
    fields.tagged_fields(|tag, mut bytes| {
        if tag == 0 {
            state.finished = bytes.try_get_i32()?;
        } else if tag == i64::from(EXTENSION_TAG) {
            state.read_extension(bytes);
        }
        Ok(())
    })?;
    Ok(match times {
        Some((created_at, written_at)) => StateContent::Snapshot { snapshot_epoch, created_at, written_at, state },
        None => StateContent::Update { snapshot_epoch, change: state },
    })
}

fn read_ranges(fields: &mut Fields<'_>) -> Result<Vec<StateRange>, MalformedRecord> {
    let mut ranges = Vec::new();
    for _ in 0..fields.count()? {
        let bytes = &mut fields.bytes;
        ranges.extend(state_range(
            bytes.try_get_i64()?,
            bytes.try_get_i64()?,
            bytes.try_get_i8()?,
            bytes.try_get_i16()?,
        ));
        fields.skip_tagged_fields()?;
    }
    Ok(ranges)
}
