//! The records of `__share_group_state`, byte by byte as Kafka writes them.
//!
//! Snapshots and updates both end with the ranges of a state and its tagged fields. Tag 0 is the number of finished records; Klamm adds the
//! field of `extension.rs`. A record without a value deletes the state.
//!
//! Source: `share-coordinator/src/main/resources/common/message/*.json` of Kafka 4.4.

use super::state::{ShareKey, ShareState, state_range};
use crate::runtime::record_table::{Value, Versions, record_table};
use crate::runtime::shard::LogRecord;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use crate::wire::codec::{DecodeError, Field, Format, RawTags, Reader, Writer, layouts};
use crate::wire::extensions::SHARE_STATE_TAG;
use bytes::Bytes;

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

record_table! {
    impl LogRecord for StateRecord {
        1: key(key), value(content as Update)
            => StateRecord { key, content } if matches!(content, StateContent::Update { .. });
        0: key(key), value(content as Snapshot) => StateRecord { key, content };
    }
}

layouts! {
    struct ShareKey { group; topic; partition; }
}

enum Snapshot {}

impl Value<Snapshot> for StateContent {
    fn decode(value: Option<&[u8]>, versions: Versions) -> Result<Self, DecodeError> {
        let Some(value) = value else { return Ok(StateContent::Deletion) };
        let mut reader = versions.reader(value)?;
        let snapshot_epoch = reader.read()?;
        let state_epoch = reader.read()?;
        let leader_epoch = reader.read()?;
        let start = reader.read()?;
        let created_at = reader.read()?;
        let written_at = reader.read()?;
        let state = ShareState { state_epoch, ..read_rest(&mut reader, leader_epoch, start)? };
        Ok(StateContent::Snapshot { snapshot_epoch, created_at, written_at, state })
    }

    fn encode(&self, format: Format) -> Option<Vec<u8>> {
        let StateContent::Snapshot { snapshot_epoch, created_at, written_at, state } = self else { return None };
        Some(encode_state(state, format, |writer| {
            writer.write(snapshot_epoch);
            writer.write(&state.state_epoch);
            writer.write(&state.leader_epoch);
            writer.write(&state.start);
            writer.write(created_at);
            writer.write(written_at);
        }))
    }
}

enum Update {}

impl Value<Update> for StateContent {
    fn decode(value: Option<&[u8]>, versions: Versions) -> Result<Self, DecodeError> {
        let Some(value) = value else { return Ok(StateContent::Deletion) };
        let mut reader = versions.reader(value)?;
        let snapshot_epoch = reader.read()?;
        let leader_epoch = reader.read()?;
        let start = reader.read()?;
        Ok(StateContent::Update { snapshot_epoch, change: read_rest(&mut reader, leader_epoch, start)? })
    }

    fn encode(&self, format: Format) -> Option<Vec<u8>> {
        let StateContent::Update { snapshot_epoch, change } = self else { return None };
        Some(encode_state(change, format, |writer| {
            writer.write(snapshot_epoch);
            writer.write(&change.leader_epoch);
            writer.write(&change.start);
        }))
    }
}

/// Reads the ranges and tagged fields of a state.
fn read_rest(
    reader: &mut Reader<'_>,
    leader_epoch: LeaderEpoch,
    start: Option<Offset>,
) -> Result<ShareState, DecodeError> {
    let mut ranges = Vec::new();
    for _ in 0..reader.length("the ranges")? {
        ranges.extend(state_range(reader.read()?, reader.read()?, reader.read()?, reader.read()?));
        reader.skip_tagged_fields("a range")?;
    }
    let mut state =
        ShareState { state_epoch: UNKNOWN, leader_epoch, start, finished: UNKNOWN, ranges, log_epoch: None };
    for _ in 0..reader.tagged_field_count("a state")? {
        let (tag, mut content) = reader.tagged_field("a state")?;
        match tag.cast_signed() {
            0 => state.finished = content.read()?,
            SHARE_STATE_TAG => state.read_extension(content.rest()),
            _ => {}
        }
    }
    Ok(state)
}

/// Encodes the version, the fields that `write_head` writes, and the ranges and tagged fields of a state.
fn encode_state(state: &ShareState, format: Format, write_head: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
    let mut value = Vec::with_capacity(64 + state.ranges.len() * RANGE_BYTES);
    let mut writer = Writer::new(&mut value, format);
    writer.int16(format.version);
    write_head(&mut writer);
    writer.length(state.ranges.len());
    for (offsets, delivery) in &state.ranges {
        writer.int64(offsets.start.0);
        writer.int64(offsets.end.0 - 1);
        writer.write(&delivery.state.code());
        writer.int16(delivery.count);
        writer.no_tagged_fields();
    }
    let mut tagged = state.extension();
    if state.finished != UNKNOWN {
        tagged.insert(0, Bytes::copy_from_slice(&state.finished.to_be_bytes()));
    }
    Field::<RawTags>::write(&tagged, &mut writer);
    value
}
