//! Reads batches from the log for a share partition, and finds out what its window must know about them.
//!
//! Invariants:
//! * worker threads read only from memory;
//! * records are unpacked only for groups with delays or order per key, and in batches from which compaction has removed some.

use super::ShareError;
use super::window::{AcquiredRange, Candidate};
use crate::config::RecordSelection;
use crate::partition::{Bound, Partition, Read, ReadOutcome, Slice};
use crate::record::{BatchView, Compacted, DECOMPRESSED_BYTES_MAX, Malformed, RecordAction, RecordView, compact};
use crate::runtime::{BlockingPermits, ReadMode};
use crate::types::{Offset, ProducerId, TimestampMs};
use bytes::Bytes;
use siphasher::sip::SipHasher13;
use std::collections::HashSet;
use std::ops::Range;

const AT_ONCE: TimestampMs = TimestampMs(0);
/// A time in 1973. Smaller numbers are seconds, or delays.
const DELIVERY_TIME_MIN: i64 = 100_000_000_000;

/// The result of a read.
#[derive(Debug)]
pub(super) struct Batches {
    /// Whole batches in ascending order.
    pub all: Vec<Batch>,
    /// The bytes of all of them.
    pub bytes: Bytes,
    /// Where the read had to end. If there are no batches, the log has none below this.
    pub bound: Offset,
}

/// A batch of the log.
#[derive(Clone, Debug)]
pub(super) struct Batch {
    pub offsets: Range<Offset>,
    /// Its position in [`Batches::bytes`].
    pub position: Range<usize>,
    /// False for control batches, aborted ones, and those that compaction has emptied.
    pub has_records: bool,
    /// Whether compaction has removed some of its records.
    pub has_gaps: bool,
    pub max_timestamp: TimestampMs,
}

/// The records of a batch, as far as they determine when they may be delivered.
#[derive(Debug, Default)]
pub(super) struct Candidates {
    /// In ascending order.
    pub all: Vec<Candidate>,
    /// The records whose header has no valid delivery time.
    pub invalid_times: Vec<Offset>,
}

/// Reads at least one batch from an offset, unless there is none below the bound.
pub(super) async fn read(
    partition: &Partition,
    (from, bound): (Offset, Bound),
    bytes_max: usize,
    cold_reads: &BlockingPermits,
) -> Result<Batches, ShareError> {
    let attempt = |read_mode| try_read(partition, &Read { bound, read_mode, ..Read::own(from, bytes_max) });
    match attempt(ReadMode::Memory)? {
        Some(batches) => Ok(batches),
        None => Ok(cold_reads
            .take()
            .await
            .run_blocking(|| attempt(ReadMode::Disk))?
            .expect("a read from the disk finds all data")),
    }
}

/// Returns `None` if the data is not in memory, and the read must not block.
fn try_read(partition: &Partition, read: &Read) -> Result<Option<Batches>, ShareError> {
    let ReadOutcome::Records(found) = partition.read(read)? else { return Ok(None) };
    let bytes = match found.slice {
        Some(Slice::Memory(bytes)) => bytes,
        Some(Slice::File(slice)) if read.read_mode == ReadMode::Memory && slice.present_bytes() < slice.length => {
            return Ok(None);
        }
        Some(slice) => {
            let mut bytes = Vec::new();
            slice.read_into(&mut bytes).map_err(|error| ShareError::Unreadable(error.to_string()))?;
            bytes.into()
        }
        None => Bytes::new(),
    };
    let all = split(&bytes, &found.aborted).map_err(|error| ShareError::Unreadable(error.to_string()))?;
    Ok(Some(Batches { all, bytes, bound: found.positions.bound(read.bound).offset }))
}

/// `aborted` has the producers and first offsets of aborted transactions, in ascending order.
fn split(bytes: &[u8], aborted: &[(ProducerId, Offset)]) -> Result<Vec<Batch>, Malformed> {
    let mut batches = Vec::new();
    let mut at = 0;
    let mut aborted = aborted.iter().peekable();
    let mut aborting = HashSet::new();
    while at < bytes.len() {
        let info = *BatchView::parse(&bytes[at..])?.info();
        while let Some((producer, _)) = aborted.next_if(|(_, first)| *first <= info.last_offset()) {
            aborting.insert(*producer);
        }
        if info.attributes.is_control() {
            aborting.remove(&info.producer_id);
        }
        let is_aborted = info.attributes.is_transactional() && aborting.contains(&info.producer_id);
        let position = at..at + info.size_bytes as usize;
        at = position.end;
        batches.push(Batch {
            offsets: info.base_offset..info.next_offset(),
            position,
            has_records: info.record_count > 0 && !info.attributes.is_control() && !is_aborted,
            has_gaps: info.record_count <= info.last_offset_delta,
            max_timestamp: info.max_timestamp,
        });
    }
    Ok(batches)
}

impl Batches {
    /// A batch of these, to read its records.
    pub(super) fn view(&self, batch: &Batch) -> BatchView<'_> {
        BatchView::parse(&self.bytes[batch.position.clone()]).expect("the batch was parsed when it was read")
    }

    /// The keys and delivery times of a batch's records.
    pub(super) fn candidates(&self, batch: &Batch, selection: &RecordSelection) -> Result<Candidates, Malformed> {
        let mut records = self.view(batch).records(DECOMPRESSED_BYTES_MAX)?;
        let mut candidates = Candidates::default();
        while let Some(record) = records.next_record() {
            let record = record?;
            let offset = batch.offsets.start.plus(record.offset_delta.into());
            let header = selection.time_header.as_deref().and_then(|name| last_header(&record, name));
            let due = header.map_or(Some(AT_ONCE), delivery_time);
            if due.is_none() {
                candidates.invalid_times.push(offset);
            }
            candidates.all.push(Candidate {
                offset,
                key: record.key.filter(|_| selection.orders_by_key).map(|key| SipHasher13::new().hash(key)),
                due: due.unwrap_or(AT_ONCE),
            });
        }
        Ok(candidates)
    }

    /// A copy of a batch with only the acquired records, as compaction would leave it; `None` if it is damaged.
    pub(super) fn reduced(&self, batch: &Batch, acquired: &[AcquiredRange]) -> Option<Bytes> {
        let view = self.view(batch);
        let mut records = view.records(DECOMPRESSED_BYTES_MAX).ok()?;
        let mut actions = Vec::new();
        let mut acquired = acquired.iter().peekable();
        while let Some(record) = records.next_head() {
            let offset = batch.offsets.start.plus(record.ok()?.offset_delta.into());
            while acquired.next_if(|range| range.offsets.end <= offset).is_some() {}
            let is_acquired = acquired.peek().is_some_and(|range| range.offsets.contains(&offset));
            actions.push(if is_acquired { RecordAction::Retain } else { RecordAction::Remove });
        }
        match compact(&view, None, &actions).ok()? {
            Compacted::Part(bytes, _) => Some(bytes.into()),
            Compacted::Whole | Compacted::Nothing => None,
        }
    }
}

/// The value of a record's last header with this name, unless it is empty.
fn last_header<'a>(record: &RecordView<'a>, name: &str) -> Option<&'a [u8]> {
    let (_, value) = record.headers.filter(|(key, _)| *key == name.as_bytes()).last()?;
    value.filter(|value| !value.is_empty())
}

/// The time in a header; `None` unless it is 0 or a whole number of milliseconds since 1970.
fn delivery_time(value: &[u8]) -> Option<TimestampMs> {
    let time: i64 = std::str::from_utf8(value).ok()?.trim().parse().ok()?;
    (time == 0 || time >= DELIVERY_TIME_MIN).then_some(TimestampMs(time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_time_is_in_whole_milliseconds_since_1970() {
        assert_eq!(delivery_time(b" 1800000000000 "), Some(TimestampMs(1_800_000_000_000)));
        assert_eq!(delivery_time(b"0"), Some(AT_ONCE));
        for invalid in ["1800000000", "1800000000000.5", "2027-01-15T08:00:00Z", "60000", "-1"] {
            assert_eq!(delivery_time(invalid.as_bytes()), None, "{invalid}");
        }
    }
}
