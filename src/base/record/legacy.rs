//! Converts the message formats v0 and v1, from before Kafka 0.11, to record batches. Mirrors meet them in old logs.
//!
//! A message has an offset, a length, a CRC-32, the magic, attributes, in v1 a timestamp, a key and a value. The value of a compressed
//! one is a list of messages (KIP-31, KIP-32).
//!
//! Invariants: each record keeps its offset. Uncompressed messages share a batch, so that the log does not outgrow its `retention.bytes`.

use super::framing::descriptor_checksum;
use super::{BatchBuilder, Compression, DECOMPRESSED_BYTES_MAX, HEADER_BYTES, stamp};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use bytes::Buf;
use std::io::Read;

/// The same in all formats.
const MAGIC_POSITION: usize = 16;
const LENGTH_END: usize = 12;
const BATCH_BYTES: usize = 16 << 10;
const CODEC_BITS: u8 = 0b111;
const LOG_APPEND_TIME: u8 = 0b1000;

struct Message<'a> {
    offset: i64,
    magic: u8,
    attributes: u8,
    timestamp: TimestampMs,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

/// The size that the first message declares; `None` unless it has an old format.
pub fn message_size(bytes: &[u8]) -> Option<usize> {
    bytes.get(MAGIC_POSITION).filter(|magic| **magic < 2)?;
    Some(LENGTH_END.saturating_add((&bytes[8..]).get_u32() as usize))
}

/// Takes at least one message, and returns the batch with their records; `None` if the first is damaged.
pub fn convert(bytes: &mut &[u8], epoch: LeaderEpoch) -> Option<Vec<u8>> {
    let outer = Message::take(bytes)?;
    let codec = Compression::from_id(outer.attributes & CODEC_BITS)?;
    let mut builder = BatchBuilder::new(Offset::ZERO).compression(codec);
    let base_offset = if codec == Compression::None {
        append_following(&mut builder, &outer, bytes);
        outer.offset
    } else {
        let (first, last) = append_all(&mut builder, &outer.decompress(codec)?)?;
        // In v1, the inner offsets are relative, and the outer one is that of the last record.
        if outer.magic == 0 { first } else { outer.offset.checked_sub(last - first)? }
    };
    let built = builder.build();
    let mut batch = Vec::with_capacity(built.len());
    stamp(&mut batch, &built, Offset(base_offset), epoch, outer.append_time());
    batch.extend_from_slice(&built[HEADER_BYTES..]);
    Some(batch)
}

/// Appends an uncompressed message, and takes those after it that fit its batch.
fn append_following(builder: &mut BatchBuilder, first: &Message<'_>, bytes: &mut &[u8]) {
    builder.append(first.timestamp, first.key, first.value, &[]);
    let (mut rest, mut last_delta) = (*bytes, 0);
    while message_size(rest).is_some_and(|size| builder.records_bytes() + size <= BATCH_BYTES)
        && let Some(next) = Message::take(&mut rest)
        && (next.magic, next.attributes, next.append_time()) == (first.magic, first.attributes, first.append_time())
        && let Ok(delta) = i32::try_from(next.offset.saturating_sub(first.offset))
        && delta > last_delta
    {
        builder.skip_to(delta);
        builder.append(next.timestamp, next.key, next.value, &[]);
        (*bytes, last_delta) = (rest, delta);
    }
}

/// Returns the first and the last offset. Compaction may have left gaps between them.
fn append_all(builder: &mut BatchBuilder, mut messages: &[u8]) -> Option<(i64, i64)> {
    let mut span = None;
    while !messages.is_empty() {
        let message = Message::take(&mut messages)?;
        let (first, last) = span.unwrap_or((message.offset, -1));
        if message.offset <= last || message.attributes & CODEC_BITS != 0 {
            return None;
        }
        builder.skip_to(i32::try_from(message.offset - first).ok()?);
        builder.append(message.timestamp, message.key, message.value, &[]);
        span = Some((first, message.offset));
    }
    span
}

impl<'a> Message<'a> {
    fn take(bytes: &mut &'a [u8]) -> Option<Message<'a>> {
        let mut rest = bytes.split_off(..message_size(bytes)?)?;
        let offset = rest.try_get_i64().ok()?;
        let _length = rest.try_get_u32().ok()?;
        let stored_crc = rest.try_get_u32().ok()?;
        let mut crc = flate2::Crc::new();
        crc.update(rest);
        let [magic, attributes] = rest.try_get_u16().ok()?.to_be_bytes();
        let timestamp = if magic == 0 { TimestampMs::NONE } else { TimestampMs(rest.try_get_i64().ok()?) };
        let mut field = || match usize::try_from(rest.try_get_i32().ok()?) {
            Ok(length) => rest.split_off(..length).map(Some),
            Err(_) => Some(None),
        };
        let message = Message { offset, magic, attributes, timestamp, key: field()?, value: field()? };
        (crc.sum() == stored_crc).then_some(message)
    }

    fn append_time(&self) -> Option<TimestampMs> {
        (self.magic > 0 && self.attributes & LOG_APPEND_TIME != 0).then_some(self.timestamp)
    }

    fn decompress(&self, codec: Compression) -> Option<Vec<u8>> {
        let mut payload = self.value?.to_vec();
        if codec == Compression::Lz4 && self.magic == 0 {
            // Kafka computed this checksum over the wrong bytes (KIP-57).
            *payload.get_mut(6)? = descriptor_checksum(payload.get(4..6)?);
        }
        let mut plain = Vec::new();
        let reader = codec.open(&payload, DECOMPRESSED_BYTES_MAX).ok()??;
        reader.take(DECOMPRESSED_BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok()?;
        (plain.len() <= DECOMPRESSED_BYTES_MAX).then_some(plain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(offset: i64, magic: u8, codec: Compression, value: &[u8]) -> Vec<u8> {
        let timestamp = &7_i64.to_be_bytes()[..8 * usize::from(magic)];
        let length = |bytes: usize| (bytes as u32).to_be_bytes();
        let body = [&[magic, codec.id() as u8], timestamp, &[0xff; 4], &length(value.len()), value].concat();
        let mut crc = flate2::Crc::new();
        crc.update(&body);
        [&offset.to_be_bytes()[..], &length(body.len() + 4), &crc.sum().to_be_bytes(), &body].concat()
    }

    #[test]
    fn compacted_messages_keep_their_offsets_in_each_format_and_codec() {
        for (magic, offsets, time) in [(0, [102, 105], -1), (1, [2, 5], 7)] {
            for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4] {
                let inner = offsets.map(|offset| message(offset, magic, Compression::None, b"x")).concat();
                let mut expected = BatchBuilder::new(Offset(102)).compression(codec).leader_epoch(LeaderEpoch(0));
                expected.append(TimestampMs(time), None, Some(b"x"), &[]).skip_to(3);
                expected.append(TimestampMs(time), None, Some(b"x"), &[]);
                let outer = message(105, magic, codec, &codec.compress(&inner));
                assert_eq!(convert(&mut &outer[..], LeaderEpoch(0)).unwrap(), expected.build());
            }
        }
    }

    #[test]
    fn small_messages_do_not_grow() {
        let old = Vec::from_iter((0..5000).flat_map(|offset| message(2 * offset, 0, Compression::None, b"x")));
        let mut rest = &old[..];
        let new = Vec::from_iter(std::iter::from_fn(|| convert(&mut rest, LeaderEpoch(0))).flatten());
        let batches = Vec::from_iter(crate::record::BatchView::parse_all(&new).map(|batch| *batch.info()));
        assert_eq!(batches.iter().map(|batch| batch.record_count).sum::<i32>(), 5000);
        assert!(new.len() < old.len() && batches.last().unwrap().last_offset() == Offset(9998));
    }

    #[test]
    fn a_cut_or_changed_message_is_refused() {
        let whole = message(3, 1, Compression::None, b"value");
        assert!(convert(&mut &whole[..], LeaderEpoch(0)).is_some());
        for at in 8..whole.len() {
            let mut changed = whole.clone();
            changed[at] ^= 1;
            assert_eq!(
                [&changed, &whole[..at]].map(|mut bytes| convert(&mut bytes, LeaderEpoch(0))),
                [None, None],
                "{at}"
            );
        }
    }
}
