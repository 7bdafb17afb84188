//! How old a stored batch is. The max timestamp in its header is the answer, unless the header itself contradicts it.
//!
//! Invariants:
//! * dating never changes the bytes of a batch, and never lowers its max timestamp;
//! * a batch with a plausible header is decompressed only on request.
//!
//! sarama before 1.45.1 leaves the max timestamp at −1. Produce corrects that, but earlier releases stored compressed batches as they came,
//! and replicas and mirrors copy those byte for byte. Code that decides by age must therefore use a [dated](BatchView::dated) header.
//!
//! If all headers of an imported segment are more than a minute older than its file, Klamm reads the records of its compressed batches too
//! before it deletes or searches the segment. Among a bucket's parts without `is_dated`, a search by time also downloads those without a
//! timestamp, and those directly before the result.

use super::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX};
use crate::types::{TimestampMs, TimestampType};

/// Live records arrive within this time after their timestamp. A header that hides a record among them is wrong by less than that.
const DELAY_MS_MAX: i64 = 60_000;

/// Whether a timestamp is too old for a record that was produced live at `written`.
#[inline]
pub fn is_long_before(timestamp: TimestampMs, written: TimestampMs) -> bool {
    written.0.saturating_sub(timestamp.0) > DELAY_MS_MAX
}

impl BatchInfo {
    /// Whether the header looks right, but a record that is recent at `written` could hide behind it. Some clients, such as the `Conn` of
    /// kafka-go, send the time of the last record as the largest.
    #[inline]
    pub fn may_hide_recent_records(&self, written: TimestampMs) -> bool {
        is_long_before(self.max_timestamp, written)
            && self.record_count > 1
            && self.attributes.is_compressed()
            && self.attributes.timestamp_type() == TimestampType::CreateTime
    }

    /// Whether only the records can show how old the batch is: its max timestamp is before the base timestamp, or is missing although the
    /// records are compressed.
    #[inline]
    pub fn needs_dating(&self) -> bool {
        let is_missing = self.max_timestamp < TimestampMs(0) && self.attributes.is_compressed();
        (self.max_timestamp < self.base_timestamp || is_missing)
            && self.record_count > 0
            // Otherwise a broker has written the max timestamp.
            && self.attributes.timestamp_type() == TimestampType::CreateTime
            && !self.attributes.has_delete_horizon()
    }
}

impl BatchView<'_> {
    /// The header, with the largest timestamp of the records if its own is implausible. The CRC stays that of the stored bytes.
    #[inline]
    pub fn dated(&self) -> BatchInfo {
        if self.info().needs_dating() { self.dated_by_records() } else { *self.info() }
    }

    /// The same, even if the header is plausible.
    pub fn dated_by_records(&self) -> BatchInfo {
        let info = *self.info();
        // If the records cannot be read, the time of the first one is the best evidence.
        let newest = self.newest_timestamp().unwrap_or(info.base_timestamp);
        BatchInfo { max_timestamp: newest.max(info.max_timestamp), ..info }
    }

    /// The largest timestamp of the records; `None` if there are none, or the batch is damaged.
    pub fn newest_timestamp(&self) -> Option<TimestampMs> {
        if !self.verify_crc() {
            return None;
        }
        let mut records = self.records(DECOMPRESSED_BYTES_MAX).ok()?;
        let mut newest = None;
        while let Some(record) = records.next_record() {
            newest = newest.max(Some(record.ok()?.timestamp(self.info())));
        }
        newest
    }
}

/// The batch with another max timestamp in its header, as a faulty client sends it.
#[cfg(debug_assertions)]
pub fn with_max_timestamp(batch: &[u8], max_timestamp: TimestampMs) -> bytes::Bytes {
    let view = BatchView::parse(batch).unwrap();
    let mut info = BatchInfo { max_timestamp, ..*view.info() };
    info.crc = super::header::crc_of(&info.to_header(), view.payload());
    [&info.to_header()[..], view.payload()].concat().into()
}
