//! Keeps the readers of a log away from the damage that [`damage`](crate::damage) has found.
//!
//! Invariants:
//! * a read ends before known damage, and one that begins in it fails;
//! * `klamm.damaged` lists the damaged segments, which are checked again before the log opens.

use super::segment_list::index_of;
use crate::runtime::logging::{error, warn};
use crate::runtime::{ReadMode, not_in_memory};
use crate::segment::gaps::lacks_end;
use crate::segment::scanner::Span;
use crate::segment::{self, Segment};
use crate::types::{Offset, TopicPartition};
use crate::{Error, Log, Position, checkpoint};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) const FILE_NAME: &str = "klamm.damaged";

/// Batches that are damaged or missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub(crate) segment: Offset,
    pub(crate) span: Span,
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
    pub(crate) all: Mutex<Vec<Damage>>,
    /// Where a read has missed records. It may have begun in an earlier segment.
    pub(crate) suspect: Mutex<Option<Offset>>,
}

impl Log {
    /// The known damage, in the order of the offsets. Deleted records count while their segment has others, because the cleaner and the
    /// index must read past them.
    pub fn damage(&self) -> Vec<Damage> {
        let segments = self.segments.load();
        let first = segments[index_of(&segments, self.local_start())].base_offset;
        self.damage.all.lock().iter().filter(|damage| damage.segment >= first).cloned().collect()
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
    pub(crate) fn add_damage(&self, found: &[Damage]) {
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

    pub(crate) fn save_damage(&self) {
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

    /// Fails if a read would pass a gap at the end of a closed segment that counts as damage. Otherwise consumers
    /// would skip lost records, and followers and the bucket would copy the gap.
    #[cold]
    pub(super) fn check_gap(
        &self,
        segment: &Segment,
        gap: Range<Offset>,
        bound: Position,
        mode: ReadMode,
    ) -> Result<(), Error> {
        let (base, start) = (segment.base_offset, gap.start.max(segment.base_offset));
        if segment.is_end_checked.load(Ordering::Relaxed) || segment.end_below(bound.bytes) < segment.end() {
            return Ok(());
        }
        let (directory, path) = (self.directory(), segment.path(&self.directory(), segment::LOG));
        if mode == ReadMode::Memory {
            return Err(Error::io("read", &path)(not_in_memory()));
        }
        let is_missing = lacks_end(&directory, base..gap.end, self.cleaned())?;
        // The cleaner or retention may have replaced the segment, and the list of gaps with it.
        if is_missing && !segment.is_replaced() && self.segments.load().iter().any(|one| one.key == segment.key) {
            *self.damage.suspect.lock() = Some(start);
            return Err(Error::Corrupt { path, what: format!("the records from offset {start} on are missing") });
        }
        segment.is_end_checked.store(true, Ordering::Relaxed);
        Ok(())
    }
}
