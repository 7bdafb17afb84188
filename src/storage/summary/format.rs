//! The bytes of one log's summary: big-endian numbers, and fields and lists after their lengths.

use super::Summary;
use crate::checksums::Checksums;
use crate::log::epochs::EpochStart;
use crate::producer::producers::{ProducerState, Producers, StoredBatch};
use crate::recovery::scan::ActiveSegment;
use crate::segment::index::{Index, IndexProgress, OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES, offset_entry, time_entry};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use bytes::{Buf, BufMut};

impl Summary {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        bytes.put_i64(self.log_start.0);
        bytes.put_i64(self.active_start.0);
        put_active(&mut bytes, &self.active);
        put_field(&mut bytes, self.checksums.format().as_bytes());
        bytes.put_u32(self.epochs.len() as u32);
        for EpochStart { epoch, start } in &self.epochs {
            bytes.put_i32(epoch.0);
            bytes.put_i64(start.0);
        }
        bytes.put_u32(self.producers.entries.len() as u32);
        self.producers.entries.iter().for_each(|(id, producer)| put_producer(&mut bytes, *id, producer));
        bytes
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Summary> {
        let rest = &mut bytes;
        let take_epoch = |rest: &mut &[u8]| {
            Some(EpochStart { epoch: LeaderEpoch(rest.try_get_i32().ok()?), start: take_offset(rest)? })
        };
        Some(Summary {
            log_start: take_offset(rest)?,
            active_start: take_offset(rest)?,
            active: take_active(rest)?,
            checksums: Checksums::parse(str::from_utf8(take_field(rest)?).ok()?)?,
            epochs: take_list(rest, take_epoch)?,
            producers: Producers { entries: take_list(rest, take_producer)? },
        })
    }
}

pub(super) fn put_field(bytes: &mut Vec<u8>, field: &[u8]) {
    bytes.put_u32(field.len() as u32);
    bytes.put_slice(field);
}

pub(super) fn take_field<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.try_get_u32().ok()?;
    rest.split_off(..length as usize)
}

fn put_active(bytes: &mut Vec<u8>, ActiveSegment { index, progress, first_timestamp, end }: &ActiveSegment) {
    bytes.put_u64(*end);
    index.to_bytes().iter().for_each(|file| put_field(bytes, file));
    bytes.put_u64(progress.bytes_since_entry);
    bytes.put_i64(progress.largest.0.0);
    bytes.put_i64(progress.largest.1.0);
    bytes.put_i64(progress.next_offset.0);
    bytes.put_i64(first_timestamp.unwrap_or(TimestampMs::NONE).0);
}

fn take_active(rest: &mut &[u8]) -> Option<ActiveSegment> {
    let end = rest.try_get_u64().ok()?;
    Some(ActiveSegment {
        end,
        index: Index {
            offsets: take_field(rest)?.chunks_exact(OFFSET_ENTRY_BYTES as usize).map(offset_entry).collect(),
            times: take_field(rest)?.chunks_exact(TIME_ENTRY_BYTES as usize).map(time_entry).collect(),
        },
        progress: IndexProgress {
            bytes_since_entry: rest.try_get_u64().ok()?,
            largest: (take_timestamp(rest)?, take_offset(rest)?),
            next_offset: take_offset(rest)?,
        },
        first_timestamp: Some(take_timestamp(rest)?).filter(|_| end > 0),
    })
}

/// Unlike a snapshot, this has all batches that the producer may send again.
fn put_producer(bytes: &mut Vec<u8>, id: ProducerId, producer: &ProducerState) {
    bytes.put_i64(id.0);
    bytes.put_i16(producer.epoch.0);
    bytes.put_i64(producer.last_timestamp.0);
    bytes.put_i32(producer.coordinator_epoch);
    bytes.put_i64(producer.transaction_start.map_or(-1, |start| start.0));
    bytes.put_u32(producer.batches.len() as u32);
    for batch in &producer.batches {
        bytes.put_i32(batch.base_sequence.0);
        bytes.put_i32(batch.last_sequence.0);
        bytes.put_i64(batch.base_offset.0);
        bytes.put_i64(batch.last_offset.0);
        bytes.put_i64(batch.timestamp.0);
    }
}

fn take_producer(rest: &mut &[u8]) -> Option<(ProducerId, ProducerState)> {
    let id = ProducerId(rest.try_get_i64().ok()?);
    let mut producer = ProducerState::new(ProducerEpoch(rest.try_get_i16().ok()?));
    producer.last_timestamp = take_timestamp(rest)?;
    producer.coordinator_epoch = rest.try_get_i32().ok()?;
    producer.transaction_start = Some(take_offset(rest)?).filter(|start| *start >= Offset::ZERO);
    producer.batches = take_list(rest, |rest| {
        Some(StoredBatch {
            base_sequence: Sequence(rest.try_get_i32().ok()?),
            last_sequence: Sequence(rest.try_get_i32().ok()?),
            base_offset: take_offset(rest)?,
            last_offset: take_offset(rest)?,
            timestamp: take_timestamp(rest)?,
        })
    })?;
    Some((id, producer))
}

fn take_list<T, L: FromIterator<T>>(rest: &mut &[u8], take: impl Fn(&mut &[u8]) -> Option<T>) -> Option<L> {
    (0..rest.try_get_u32().ok()?).map(|_| take(rest)).collect()
}

fn take_offset(rest: &mut &[u8]) -> Option<Offset> {
    rest.try_get_i64().ok().map(Offset)
}

fn take_timestamp(rest: &mut &[u8]) -> Option<TimestampMs> {
    rest.try_get_i64().ok().map(TimestampMs)
}
