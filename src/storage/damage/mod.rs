//! Damage inside the segments of an open log: finds it, and keeps readers away from it.
//!
//! Invariants:
//! * a read ends before known damage, and one that begins in it fails;
//! * `klamm.damaged` lists the damaged segments, which are checked again before the log opens.
//!
//! `partition` schedules the checks. A [`survey`] plans the repair, and a [`selection`] takes a good copy from a source. [`repair`]
//! overwrites the damage if the copy fits in its place, [`replace`] writes new segments otherwise, and [`skip`] gives up the rest.

pub(crate) mod download;
pub(crate) mod exchange;
pub(crate) mod files;
pub(crate) mod gaps;
mod remains;
mod repair;
mod replace;
pub(crate) mod scanner;
pub(crate) mod selection;
pub(crate) mod skip;
pub(crate) mod survey;
#[cfg(test)]
pub(crate) mod tests;
mod transactions;

use crate::log::segment_list::index_of;
use crate::runtime::logging::{error, warn};
use crate::segment::{self, Segment};
use crate::types::{Offset, TopicPartition};
use crate::{Error, Log, checkpoint};
use parking_lot::Mutex;
use scanner::{Scanned, Scanner, Span};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) const FILE_NAME: &str = "klamm.damaged";

/// Batches that are damaged or missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    segment: Offset,
    span: Span,
}

impl Damage {
    /// The offsets of their records.
    pub fn offsets(&self) -> Range<Offset> {
        self.span.offsets.clone()
    }

    /// The space that they take.
    pub fn size_bytes(&self) -> u64 {
        self.span.bytes.end - self.span.bytes.start
    }
}

#[derive(Debug, Default)]
pub(crate) struct KnownDamage {
    exists: AtomicBool,
    /// In the order of the offsets.
    all: Mutex<Vec<Damage>>,
    /// Where a read has missed records. It may have begun in an earlier segment.
    suspect: Mutex<Option<Offset>>,
}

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

    /// The known damage, in the order of the offsets. Deleted records count while their segment has others, because the cleaner and the
    /// index must read past them.
    pub fn damage(&self) -> Vec<Damage> {
        let segments = self.segments.load();
        let first = segments[index_of(&segments, self.local_start())].base_offset;
        self.damage.all.lock().iter().filter(|damage| damage.segment >= first).cloned().collect()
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
        let listed = checkpoint::read_or_empty(&self.directory().join(FILE_NAME))?;
        for base in String::from_utf8_lossy(&listed).lines().filter_map(|line| line.parse().ok()) {
            self.check_segment(Offset(base))?;
        }
        self.save_damage();
        Ok(())
    }

    #[inline]
    pub(crate) fn may_have_damage(&self) -> bool {
        self.damage.exists.load(Ordering::Relaxed)
    }

    /// The bytes of a segment around an offset that have no known damage.
    #[cold]
    pub(crate) fn intact_part(&self, segment: &Segment, offset: Offset) -> Result<Range<u64>, Error> {
        let all = self.damage.all.lock();
        let (before, after) = all.split_at(all.partition_point(|damage| damage.span.offsets.end <= offset));
        let is_here = |damage: &&Damage| damage.segment == segment.base_offset;
        let next = after.first().filter(is_here).map(|damage| &damage.span);
        if let Some(Span { offsets, .. }) = next.filter(|span| span.offsets.start <= offset.max(segment.base_offset)) {
            let what = format!(
                "offsets {} to {} are damaged; run `klamm cluster health`",
                offsets.start,
                offsets.end.plus(-1)
            );
            return Err(Error::Corrupt { path: segment.path(&self.directory(), segment::LOG), what });
        }
        Ok(before.last().filter(is_here).map_or(0, |damage| damage.span.bytes.end)
            ..next.map_or(u64::MAX, |span| span.bytes.start))
    }

    /// Drops the damage of segments that compaction has replaced, which has then removed the damaged records.
    pub(crate) fn remove_damage_of(&self, replaced: &[Arc<Segment>]) {
        self.damage.all.lock().retain(|damage| replaced.iter().all(|segment| segment.base_offset != damage.segment));
    }

    /// Replaces the known damage of one segment, unless the check has found none: the page cache may differ from the disk.
    fn add_damage(&self, found: &[Damage]) {
        let Some(first) = found.first() else { return };
        let mut all = self.damage.all.lock();
        let place = all.partition_point(|one| one.segment < first.segment)
            ..all.partition_point(|one| one.segment <= first.segment);
        if all[place.clone()] == *found {
            return;
        }
        all.splice(place, found.iter().cloned());
        drop(all);
        self.save_damage();
        let TopicPartition { topic, partition } = &self.topic_partition;
        let path = segment::file_path(&self.directory(), first.segment, segment::LOG);
        error!(
            %topic, %partition, offset = %first.span.offsets.start, count = found.len(), path = %path.display(),
            "found damaged records; check the disk, and run `klamm cluster health`"
        );
    }

    fn save_damage(&self) {
        let mut lines: Vec<_> = self.damage.all.lock().iter().map(|damage| format!("{}\n", damage.segment)).collect();
        lines.dedup();
        self.damage.exists.store(!lines.is_empty(), Ordering::Relaxed);
        let (disk, path) = (&self.shared.disk, self.directory().join(FILE_NAME));
        let saved = if lines.is_empty() {
            checkpoint::remove(disk, &path)
        } else {
            checkpoint::replace(disk, &path, lines.concat().as_bytes())
        };
        if let Err(error) = saved {
            warn!(%error, "could not record which segments are damaged; after a restart, the next check finds them");
        }
    }
}
