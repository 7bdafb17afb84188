//! Finds and repairs damage inside segments. An open log [keeps its readers away](crate::log::known_damage) from what was found.
//!
//! `partition` schedules the checks. A [`survey`] plans the repair, and a [`selection`] takes a good copy from a source. [`repair`]
//! overwrites the damage if the copy fits in its place, [`replace`] writes new segments otherwise, and [`skip`] gives up the rest.

pub(crate) mod download;
pub(crate) mod exchange;
pub(crate) mod files;
mod remains;
mod repair;
mod replace;
pub(crate) mod selection;
pub(crate) mod skip;
pub(crate) mod survey;
#[cfg(test)]
pub(crate) mod tests;
mod transactions;

use crate::log::known_damage::{self, Damage};
use crate::log::segment_list::index_of;
use crate::segment::scanner::{Scanned, Scanner};
use crate::segment::{self, Segment};
use crate::types::Offset;
use crate::{Error, Log, checkpoint};
use std::sync::Arc;

/// The check of one segment.
#[derive(Debug)]
pub struct SegmentCheck {
    segment: Arc<Segment>,
    scanner: Scanner,
    found: Vec<Damage>,
    /// Where the next segment begins, if there is one.
    pub next_segment: Option<Offset>,
}

impl SegmentCheck {
    /// Reads from the disk itself, and leaves the page cache as it is.
    pub fn bypass_page_cache(&self) {
        self.scanner.bypass_page_cache();
    }

    /// How much of the segment it has read.
    pub fn checked_bytes(&self) -> u64 {
        self.scanner.bytes.start
    }

    /// Checks about so many bytes. Returns whether the check is complete, and the log has its result. Blocks on the disk.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn advance(&mut self, log: &Log, bytes: u64) -> Result<bool, Error> {
        let until = self.scanner.bytes.start.saturating_add(bytes);
        while let Some(scanned) = self.scanner.next()? {
            if let Scanned::Damage(span) = scanned
                && (!span.offsets.is_empty() || self.next_segment.is_some())
            {
                self.found.push(Damage { segment: self.segment.base_offset, span });
            }
            if self.scanner.bytes.start >= until {
                return Ok(false);
            }
        }
        let _removals = log.segments.lock_removals();
        // Otherwise the file may have changed during the check.
        if !log.is_offline() && log.segments.load().iter().any(|one| Arc::ptr_eq(one, &self.segment)) {
            log.add_damage(&self.found);
        }
        Ok(true)
    }
}

impl Log {
    /// Begins to check the segment with this offset, as far as it is written. Blocks on the disk.
    ///
    /// # Errors
    /// The log is offline, or the file cannot be opened.
    pub fn begin_check(&self, offset: Offset) -> Result<SegmentCheck, Error> {
        let _removals = self.segments.lock_removals();
        self.check_online()?;
        let log_end = self.positions().log_end;
        let segments = self.segments.load();
        let at = index_of(&segments, offset);
        let (segment, next_segment) = (segments[at].clone(), segments.get(at + 1).map(|next| next.base_offset));
        let mut scanner = Scanner::open(&segment.path(&self.directory(), segment::LOG), segment.base_offset)?;
        scanner.bytes.end = segment.end_below(log_end.bytes);
        scanner.end_offset = Some(next_segment.map_or(log_end.offset, |next| next.min(log_end.offset)));
        scanner.allow_gap_at_end(&self.directory(), self.cleaned())?;
        scanner.leader_epochs = self.epochs.read().entries().to_vec();
        scanner.epochs_end = log_end.offset;
        Ok(SegmentCheck { segment, scanner, found: Vec::new(), next_segment })
    }

    /// Checks the segment with this offset as readers get it, and one in which a read has missed records.
    /// Returns where the next one begins. Blocks on the disk.
    ///
    /// # Errors
    /// The log is offline, or the file cannot be read.
    pub fn check_segment(&self, offset: Offset) -> Result<Option<Offset>, Error> {
        if !self.has_files() {
            return Ok(None);
        }
        let suspect = self.damage.suspect.lock().take().filter(|suspect| *suspect != offset);
        if let Some(suspect) = suspect {
            self.begin_check(suspect)?.advance(self, u64::MAX)?;
        }
        let mut check = self.begin_check(offset)?;
        check.advance(self, u64::MAX).map(|_| check.next_segment)
    }

    /// Looks for lost segments before the cleaner's first round. Afterwards, they would look like its work. Blocks on the disk.
    ///
    /// # Errors
    /// Records are missing, the log is offline, or a file cannot be read.
    pub fn check_before_compaction(&self) -> Result<(), Error> {
        let end = if self.was_compacted() { Offset::ZERO } else { self.active_start() };
        let mut next = Some(self.first_base_offset());
        while let Some(offset) = next.filter(|offset| *offset < end) {
            next = self.check_segment(offset)?;
        }
        let Some(lost) = self.damage().into_iter().find(|damage| damage.span.bytes.is_empty()) else { return Ok(()) };
        let what = format!("the records from offset {} on are missing", lost.span.offsets.start);
        Err(Error::Corrupt { path: segment::file_path(&self.directory(), lost.segment, segment::LOG), what })
    }

    /// Builds the missing index files of closed segments. Blocks on the disk.
    pub fn complete_indexes(&self) {
        let (segments, directory) = (self.segments.load_full(), self.directory());
        for closed in segments[..segments.len() - 1].iter().filter(|one| !one.path(&directory, segment::INDEX).exists())
        {
            // Otherwise its first reader tries again.
            let _ = closed.open(&self.shared, &directory, self.config().index_interval_bytes);
        }
    }

    /// Takes the log offline, so that another replica's replaces it.
    pub fn give_up(&self) {
        self.take_offline(&"it is damaged, and will be copied again from the leader");
    }

    /// Checks the segments that were damaged when the log was last open.
    pub(crate) fn restore_damage(&self) -> Result<(), Error> {
        let listed = checkpoint::read_or_empty(&self.directory().join(known_damage::FILE_NAME))?;
        for base in String::from_utf8_lossy(&listed).lines().filter_map(|line| line.parse().ok()) {
            self.check_segment(Offset(base))?;
        }
        self.save_damage();
        Ok(())
    }
}
