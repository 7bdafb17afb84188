//! The age of a segment according to its batches, without its time index.
//!
//! Invariants:
//! * the batches that this process has appended were dated then, and are not read again;
//! * the inherited batches, which the segment had when its log was opened, are read at most once: their headers, and the records of those
//!   that [need dating](crate::record::BatchInfo::needs_dating) or may hide a recent record.
//!
//! `log::age` decides when a segment is read.

use crate::Error;
use crate::record::{BatchInfo, is_long_before};
use crate::segment::headers::Headers;
use crate::segment::index::{Index, IndexProgress};
use crate::types::{Offset, TimestampMs};
use parking_lot::Mutex;
use std::fs::File;
use std::sync::OnceLock;

/// The distance between the entries of [`Inherited::times`], which stay in memory.
const INTERVAL_BYTES: u32 = 1 << 20;

/// What is certain about the timestamps of a segment.
#[derive(Debug, Default)]
pub(crate) struct Age {
    /// The size of the inherited batches.
    inherited_bytes: u64,
    inherited: OnceLock<Box<Inherited>>,
    /// Held while they are read, so that concurrent searches share the work.
    reading: Mutex<()>,
    /// The largest timestamp of a segment that this process has closed or compacted.
    at_close: OnceLock<(TimestampMs, Offset)>,
}

/// The timestamps of the inherited batches.
#[derive(Debug)]
pub(crate) struct Inherited {
    /// The largest one, and the last offset of its batch.
    pub(crate) largest: (TimestampMs, Offset),
    /// Damage hides some batches, which may be later.
    pub(crate) is_damaged: bool,
    /// Replaces the time index if a header is too early: the index may have been built from that header.
    times: Option<Index>,
}

impl Age {
    /// The age of a segment that was found with this size.
    pub(super) fn inherited(inherited_bytes: u64) -> Age {
        Age { inherited_bytes, ..Age::default() }
    }

    /// The age of a segment that this process has written as a whole.
    pub(super) fn written(largest: (TimestampMs, Offset)) -> Age {
        Age { at_close: largest.into(), ..Age::default() }
    }

    /// Records the largest timestamp of the active segment before its index leaves the memory.
    pub(crate) fn record_close(&self, largest: (TimestampMs, Offset)) {
        self.at_close.get_or_init(|| largest);
    }

    pub(crate) fn at_close(&self) -> Option<(TimestampMs, Offset)> {
        self.at_close.get().copied()
    }

    pub(crate) fn inherited_bytes(&self) -> u64 {
        self.inherited_bytes
    }

    /// The inherited batches, if they were read.
    pub(crate) fn known(&self) -> Option<&Inherited> {
        self.inherited.get().map(Box::as_ref)
    }

    /// Whether no batch is left to read.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.inherited_bytes == 0 || self.known().is_some()
    }

    /// Whether it is certain that the time index was built from the right timestamps.
    pub(crate) fn was_indexed_correctly(&self) -> bool {
        self.inherited_bytes == 0 || self.known().is_some_and(|known| known.times.is_none() && !known.is_damaged)
    }

    /// Whether some header is known to be earlier than its records.
    pub(crate) fn has_early_header(&self) -> bool {
        self.known().is_some_and(|known| known.times.is_some())
    }

    /// The relative offset at which a search for `at` starts, if the time index cannot be used for it.
    pub(crate) fn relative_before(&self, at: TimestampMs) -> Option<u32> {
        let known = self.known().filter(|known| known.largest.0 >= at)?;
        known.times.as_ref().map(|times| times.relative_before(at))
    }

    /// Calls `read` unless the age is confirmed, and keeps its result.
    pub(crate) fn confirm(&self, read: impl FnOnce() -> Result<Inherited, Error>) -> Result<(), Error> {
        let _reading = self.reading.lock();
        if !self.is_confirmed() {
            let inherited = read()?;
            self.inherited.get_or_init(|| Box::new(inherited));
        }
        Ok(())
    }
}

impl Inherited {
    /// Reads the batches below `end` in the segment that begins at `base_offset`. A failed read counts as damage, so that a bad sector does
    /// not end retention.
    ///
    /// `written` is when an imported segment was last written. If all headers are much older, they may hide a recent record.
    pub(crate) fn read(file: &File, base_offset: Offset, end: u64, written: Option<TimestampMs>) -> Inherited {
        let by_headers = Inherited::read_batches(file, base_offset, end, None);
        match written.filter(|written| is_long_before(by_headers.largest.0, *written)) {
            Some(written) => Inherited::read_batches(file, base_offset, end, Some(written)),
            None => by_headers,
        }
    }

    /// With `written`, also reads the records of the batches that may hide one of that time.
    fn read_batches(file: &File, base_offset: Offset, end: u64, written: Option<TimestampMs>) -> Inherited {
        let mut headers = Headers::new(file, None, 0, end).undated();
        let mut progress = IndexProgress::new(base_offset);
        let mut times = Index::default();
        let mut has_early_header = false;
        let mut newest: Option<(u64, BatchInfo)> = None;
        let is_damaged = loop {
            let (position, stored) = match headers.next() {
                Ok(Some(next)) => next,
                Ok(None) => break false,
                Err(_) => break true,
            };
            let dated = if written.is_some_and(|written| stored.may_hide_recent_records(written)) {
                headers.date_by_records(position, &stored)
            } else {
                headers.date(position, &stored)
            };
            let Ok(batch) = dated else { break true };
            has_early_header |= batch.max_timestamp != stored.max_timestamp;
            let before = progress.largest;
            if progress.observe(&batch, INTERVAL_BYTES) {
                times.push_time(base_offset, progress.largest);
            }
            if progress.largest != before {
                newest = Some((position, stored));
            }
        };
        // A flipped bit in a header must not keep the segment for centuries.
        if newest.is_some_and(|(position, batch)| !headers.is_intact(position, &batch)) {
            return Inherited { largest: IndexProgress::new(base_offset).largest, is_damaged: true, times: None };
        }
        Inherited { largest: progress.largest, is_damaged, times: has_early_header.then_some(times) }
    }
}
