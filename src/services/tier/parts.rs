//! Describes batches as the next part of a manifest, and decides which small parts to merge. No I/O.

use crate::remote::{Folder, Manifest, Part, batches};
use crate::storage::ProducerReplay;
use crate::tier::context::elapsed;
use crate::tier::failure::Failure;
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use std::borrow::BorrowMut;
use std::time::Duration;

/// The parts of one partition that travel at once.
pub(super) const UPLOADS_AT_ONCE: usize = 4;
/// A merge costs a read of each part, and one write.
const MERGED_PARTS_MIN: usize = 16;
/// A larger part is only merged with at least half as many bytes, so that no record is written again and again.
const SMALL_BYTES: u64 = 64 << 10;

/// A manifest that gets new parts.
pub(super) struct Appending<M = Manifest> {
    pub(super) manifest: M,
    pub(super) producers: ProducerReplay,
}

pub(super) struct Added {
    pub(super) name: String,
    /// Compaction has removed records from it.
    pub(super) has_gaps: bool,
}

/// The size of the batches that end at or below an offset. Damage counts, so that it is found.
pub(super) fn whole_batches(bytes: &[u8], end: Offset) -> usize {
    let mut length = 0;
    for batch in batches(bytes) {
        match batch {
            Ok(batch) if batch.info().next_offset() > end => break,
            Ok(batch) => length += batch.bytes().len(),
            Err(_) => return bytes.len(),
        }
    }
    length
}

impl<M: BorrowMut<Manifest>> Appending<M> {
    /// Checks at least one batch, and adds them as a part.
    pub(super) fn add(&mut self, bytes: &[u8], now: TimestampMs) -> Result<Added, Failure> {
        let manifest: &mut Manifest = self.manifest.borrow_mut();
        let producers = &mut self.producers;
        let mut part = Part {
            name: String::new(),
            start: manifest.end,
            end: manifest.end,
            bytes: bytes.len() as u64,
            crc32c: crc32c::crc32c(bytes),
            max_timestamp: TimestampMs::NONE,
            is_dated: true,
            is_bridge: false,
            has_undecided: false,
            uploaded: (now, now),
            open: producers.open(),
            aborted: Vec::new(),
        };
        let mut has_gaps = false;
        let mut last = None;
        for batch in batches(bytes) {
            let batch = batch.ok().filter(|batch| batch.verify_crc() && batch.info().next_offset() > part.end);
            let batch = batch.ok_or(Failure::DamagedBatch(part.end))?;
            let info = batch.info();
            let aborted = producers.apply(&batch).map_err(|_| Failure::DamagedBatch(part.end))?;
            part.aborted.extend(aborted.map(|first| (info.producer_id, first, info.base_offset)));
            if info.attributes.is_control() && aborted.is_none() {
                manifest.commits_end = Some(info.next_offset());
            }
            if info.leader_epoch > manifest.epochs.last().map_or(LeaderEpoch::NONE, |last| last.0) {
                manifest.epochs.push((info.leader_epoch, info.base_offset.max(part.end)));
            }
            has_gaps |= info.base_offset > part.end || info.record_count <= info.last_offset_delta;
            part.max_timestamp = part.max_timestamp.max(batch.dated().max_timestamp);
            part.end = info.next_offset();
            last = Some(*info);
        }
        let name = Folder::new_part_name(part.start..part.end, now);
        manifest.end = part.end;
        manifest.set_last_batch(last);
        manifest.tail.push(Part { name: name.clone(), ..part });
        Ok(Added { name, has_gaps })
    }

    pub(super) fn finish(mut self) -> M {
        self.manifest.borrow_mut().set_producers(&self.producers);
        self.manifest
    }
}

/// The last parts of a tail, if they should become one. Retention deletes whole parts, so their size and their time span are limited.
pub(super) fn to_merge(tail: &[Part], bytes_max: u64, span_max: Duration) -> Option<&[Part]> {
    let last = tail.last()?;
    let mut bytes = 0;
    let fitting = tail.iter().rev().take_while(|part| {
        let is_comparable = bytes == 0 || part.bytes <= SMALL_BYTES.max(2 * bytes);
        bytes += part.bytes;
        is_comparable && bytes <= bytes_max && elapsed(part.uploaded.0, last.uploaded.1) <= span_max
    });
    let (count, bytes) = fitting.fold((0, 0), |(count, bytes), part| (count + 1, bytes + part.bytes));
    // The next part would not fit, or the last one has left no room for the first.
    let is_before = |part: &Part| part.bytes <= bytes_max / 2 && bytes + part.bytes > bytes_max;
    let is_full =
        count > 1 && (bytes + last.bytes > bytes_max || tail[..tail.len() - count].last().is_some_and(is_before));
    (count >= MERGED_PARTS_MIN || is_full).then(|| &tail[tail.len() - count..])
}

/// The description of the concatenation of parts.
pub(super) fn merged(parts: &[Part]) -> Part {
    let mut whole = parts[0].clone();
    for part in &parts[1..] {
        whole.end = part.end;
        whole.bytes += part.bytes;
        whole.crc32c = crc32c::crc32c_combine(whole.crc32c, part.crc32c, part.bytes as usize);
        whole.max_timestamp = whole.max_timestamp.max(part.max_timestamp);
        whole.is_dated &= part.is_dated;
        whole.uploaded.1 = part.uploaded.1;
        whole.aborted.extend_from_slice(&part.aborted);
    }
    Part { name: Folder::new_part_name(whole.start..whole.end, whole.uploaded.1), ..whole }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::PART_BYTES;

    #[test]
    fn a_day_of_small_backups_leaves_few_parts_and_few_rewrites() {
        for bytes in [100, 10_000, 200_000, 600_000, 3_000_000] {
            let mut tail: Vec<Part> = Vec::new();
            let mut rewritten = 0;
            for minute in 0..1440 {
                let at = TimestampMs(minute * 60_000);
                let start = Offset(minute);
                tail.push(Part {
                    name: String::new(),
                    start,
                    end: start.plus(1),
                    bytes,
                    crc32c: 0,
                    max_timestamp: at,
                    is_dated: true,
                    is_bridge: false,
                    has_undecided: false,
                    uploaded: (at, at),
                    open: Vec::new(),
                    aborted: Vec::new(),
                });
                if let Some(count) = to_merge(&tail, PART_BYTES, Duration::MAX).map(<[Part]>::len) {
                    let whole = merged(&tail.split_off(tail.len() - count));
                    rewritten += whole.bytes;
                    tail.push(whole);
                }
            }
            assert!(bytes > 200_000 || tail.len() < 70, "{bytes}: {} parts", tail.len());
            assert!((tail.len() as u64) < 40 + 1440 * bytes / (PART_BYTES / 2), "{bytes}: {} parts", tail.len());
            assert!(rewritten < 8 * 1440 * bytes + 100 * SMALL_BYTES, "{bytes}: {rewritten} bytes");
        }
    }
}
