//! Writes to the end of the active segment: frequent small appends through its memory map, all others with `pwritev`.
//!
//! Invariants:
//! * space in the file is allocated before it is used, so that a full disk is an error here and not a signal during a store;
//! * users' records only take disk space that the [`DiskReserve`](crate::space::disk_reserve::DiskReserve) has granted. Markers
//!   may take more, because an open transaction holds up consumers and retention;
//! * `end` moves only after all bytes of a write are in the file. After a failed write, the file is cut there if the disk was full;
//!   otherwise the caller takes the log offline;
//! * bytes are readable after [`Writer::publish`];
//! * a small append makes only its own blocks dirty, unless many others share its sync: see [`Pace`].
//!
//! On file systems without preallocation there is no memory map, and positioned writes extend the file.
//!
//! Appends allocate disk space in steps of up to 64 MiB. Other producers to the same partition wait during an
//! allocation, which takes longer while the file system is busy writing.

use crate::Allocation;
use crate::runtime::logging::info;
use crate::runtime::{Disk, cannot_allocate, is_disk_full};
use crate::segment::Segment;
use crate::segment::map::MapWriter;
use crate::segment::shared::Shared;
use crate::space::disk_reserve::Grant;
use crate::types::TimestampMs;
use std::fs::File;
use std::io::{self, IoSlice};
use std::sync::{Arc, Weak};

/// The first preallocation; later ones double the file. On a full disk, a stop needs its rest for the indexes and the snapshot.
const CHUNK_BYTES_MIN: u64 = 64 << 10;
const CHUNK_BYTES_MAX: u64 = 64 << 20;

/// The largest page of the cache.
const PAGE_BYTES_MAX: u64 = 2 << 20;
/// After this many small appends without a sync, even a small segment is mapped.
const BUSY_APPENDS: u32 = 32;

/// If the pieces of a write are smaller than this on average, they are copied into one buffer first: the kernel spends 30 ns on each.
const PIECE_BYTES_MIN: usize = 512;

/// Writes are padded with zeros once the segment is this many times as long as the padding, so that small topics stay small.
const LENGTH_PER_FILL: u64 = 16;

/// The largest padding, see [`Tuning::fill_bytes`](crate::Tuning::fill_bytes).
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// A log that has had no small append for this long is not busy, whatever happened before.
const PAUSE_MS: u64 = 100;

/// The kind of log that is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Records of users, which must not use the disk reserve.
    Users,
    /// Records of the broker itself.
    Internal,
}

#[derive(Debug)]
pub(crate) struct Writer {
    disk: Disk,
    /// The segment owns the file, and may have to close it. The map and the allocation outlast that.
    file: Weak<File>,
    /// The position after the last stored byte.
    end: u64,
    /// The length of the file; `None` if the file system cannot preallocate.
    allocated: Option<u64>,
    /// The position after the last written byte, including padding.
    filled: u64,
    map: MapState,
    /// Readers have the map.
    is_map_published: bool,
    pace: Pace,
    origin: Origin,
    shared: Arc<Shared>,
}

#[derive(Debug)]
enum MapState {
    /// The segment is small. Mapping it could cost up to 2 MiB of memory.
    NotYet,
    Mapped(MapWriter),
    Refused,
}

/// When an append happens.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) time: TimestampMs,
    /// The number of syncs that the log has completed.
    pub(crate) syncs: u64,
}

/// Counts the small appends between two syncs.
///
/// After a store through the map, a sync writes the whole page of the cache. That may be a large one, which a read or a large write has
/// left at the end of the log. After `pwritev`, a sync writes only the changed blocks.
#[derive(Debug)]
struct Pace {
    last: Moment,
    appends: u32,
    /// The interval before the last sync had enough appends, and no pause has followed it.
    was_busy: bool,
}

impl Pace {
    fn new() -> Pace {
        Pace { last: Moment { time: TimestampMs(0), syncs: 0 }, appends: 0, was_busy: false }
    }

    /// Counts an append. Returns whether at least `enough` others share its sync, or have shared the previous one.
    #[inline(always)]
    fn record_append(&mut self, now: Moment, enough: u32) -> bool {
        if now.syncs != self.last.syncs {
            self.was_busy = self.appends >= enough && now.time.0.abs_diff(self.last.time.0) < PAUSE_MS;
            self.appends = 0;
        }
        self.last = now;
        self.appends = self.appends.saturating_add(1);
        self.was_busy || self.appends > enough
    }
}

impl Writer {
    /// Continues at `end`, which is also the length of the file.
    pub(crate) fn new(file: &Arc<File>, end: u64, origin: Origin, shared: &Arc<Shared>) -> Writer {
        let (allocated, map) = match shared.tuning.allocation {
            Allocation::Ahead => (Some(end), MapState::NotYet),
            Allocation::Never => (None, MapState::Refused),
        };
        let (disk, file, shared) = (shared.disk.clone(), Arc::downgrade(file), shared.clone());
        Writer {
            disk,
            file,
            end,
            allocated,
            filled: end,
            map,
            is_map_published: false,
            pace: Pace::new(),
            origin,
            shared,
        }
    }

    /// The file that the other functions need; `None` if it has been closed.
    #[inline(always)]
    pub(crate) fn file(&self) -> Option<Arc<File>> {
        self.file.upgrade()
    }

    /// Continues with another descriptor of the same file.
    pub(crate) fn set_file(&mut self, file: &Arc<File>) {
        self.file = Arc::downgrade(file);
    }

    /// Allocates space for `bytes` more, in a segment that will have at most `segment_bytes`.
    ///
    /// # Errors
    /// The disk is full or failed. Nothing was written.
    #[inline(always)]
    pub(crate) fn reserve(&mut self, file: &File, bytes: u64, segment_bytes: u64, now: TimestampMs) -> io::Result<()> {
        let needed = self.end + bytes;
        let Some(allocated) = self.allocated else {
            // Without preallocation, the previous write succeeded in taking its space.
            let grant = self.request(bytes, bytes, now)?;
            grant.inspect(|grant| self.shared.disk_reserve.record_allocation(*grant));
            self.shared.disk_reserve.size_limit().record_growth(bytes);
            return Ok(());
        };
        if needed > allocated {
            let chunk = allocated.clamp(CHUNK_BYTES_MIN, CHUNK_BYTES_MAX);
            let ahead = allocated + chunk.min(self.shared.disk_reserve.size_limit().ahead_bytes_max(segment_bytes));
            let target = ahead.min(segment_bytes).max(needed);
            let grant = self.request(needed - allocated, target - allocated, now)?;
            let target = grant.map_or(target, |grant| allocated + grant.bytes);
            let result = match self.allocate(file, allocated, target) {
                Err(e) if is_disk_full(&e) && target > needed => self.allocate(file, allocated, needed),
                other => other,
            };
            match result {
                Ok(()) => drop(grant.inspect(|grant| self.shared.disk_reserve.record_allocation(*grant))),
                Err(e) if cannot_allocate(&e) => self.give_up_allocating(),
                Err(error) => {
                    if is_disk_full(&error) {
                        self.shared.disk_reserve.record_rejection(needed - allocated, now);
                    }
                    return Err(error);
                }
            }
        }
        self.map_when_worthwhile(file, segment_bytes);
        Ok(())
    }

    /// Allocates exactly `bytes` more, even from the reserve.
    ///
    /// # Errors
    /// As [`reserve`](Writer::reserve).
    pub(crate) fn take_from_reserve(&mut self, file: &File, bytes: u64) -> io::Result<()> {
        match self.allocated {
            Some(allocated) if allocated < self.end + bytes => self.allocate(file, allocated, self.end + bytes),
            Some(_) | None => Ok(()),
        }
    }

    fn request(&self, needed: u64, wanted: u64, now: TimestampMs) -> io::Result<Option<Grant>> {
        match self.origin {
            Origin::Users => self.shared.disk_reserve.request(needed, wanted, now).map(Some),
            Origin::Internal => Ok(None),
        }
    }

    fn allocate(&mut self, file: &File, from: u64, to: u64) -> io::Result<()> {
        self.disk.allocate(file, from, to)?;
        self.shared.disk_reserve.size_limit().record_growth(to - from);
        self.allocated = Some(to);
        if let MapState::Mapped(map) = &mut self.map
            && map.set_allocated(file, to).is_err()
        {
            self.map = MapState::Refused;
        }
        Ok(())
    }

    fn give_up_allocating(&mut self) {
        info!("file system cannot preallocate; appends use positioned writes, without a memory map");
        self.allocated = None;
        self.map = MapState::Refused;
    }

    /// Maps the file once, with the full length that it can reach. Readers hold slices of the map, so it is never replaced.
    fn map_when_worthwhile(&mut self, file: &File, segment_bytes: u64) {
        let Some(allocated) = self.allocated else { return };
        if matches!(self.map, MapState::NotYet)
            && (self.end >= self.shared.tuning.map_from_bytes || self.pace.appends > BUSY_APPENDS)
        {
            let length = segment_bytes.max(allocated);
            self.map = match MapWriter::new(file, length, self.end, allocated) {
                Ok(Some(map)) => MapState::Mapped(map),
                Ok(None) | Err(_) => MapState::Refused,
            };
        }
    }

    /// Writes the pieces, `bytes` in total, at the end.
    ///
    /// # Errors
    /// The write failed, perhaps partly. [`trim`](Writer::trim) removes what was written.
    #[inline(always)]
    pub(crate) fn store<'a>(
        &mut self,
        file: &File,
        pieces: impl Iterator<Item = &'a [u8]>,
        bytes: u64,
        now: Moment,
    ) -> io::Result<()> {
        let end = self.end + bytes;
        let is_frequent = self.is_small(bytes) && self.pace.record_append(now, self.appends_for_map());
        match &mut self.map {
            MapState::Mapped(map) if is_frequent && map.reaches(end) => {
                self.disk.store_by_map(file, pieces, self.end, |position, piece| map.store(position, piece))?;
            }
            _ => self.write(file, pieces, bytes)?,
        }
        self.end = end;
        Ok(())
    }

    /// How many small appends must share a sync. No page is larger than the file, so a small one needs fewer.
    #[inline(always)]
    fn appends_for_map(&self) -> u32 {
        let page_bytes = self.allocated.unwrap_or(0).clamp(CHUNK_BYTES_MIN, PAGE_BYTES_MAX);
        (u64::from(self.shared.tuning.map_from_appends) * page_bytes).div_ceil(PAGE_BYTES_MAX) as u32
    }

    fn is_small(&self, bytes: u64) -> bool {
        bytes < self.shared.tuning.map_below_bytes
    }

    fn write<'a>(&mut self, file: &File, pieces: impl Iterator<Item = &'a [u8]>, bytes: u64) -> io::Result<()> {
        let zeros = IoSlice::new(if self.is_small(bytes) { &[] } else { self.padding_after(self.end + bytes) });
        let mut slices = Vec::with_capacity(pieces.size_hint().1.unwrap_or(0) + 1);
        slices.extend(pieces.filter(|piece| !piece.is_empty()).map(IoSlice::new));
        let are_many = slices.len() > 2;
        if are_many && bytes < (slices.len() * PIECE_BYTES_MIN) as u64 {
            let mut together = Vec::with_capacity(bytes as usize);
            slices.iter().for_each(|piece| together.extend_from_slice(piece));
            return self.disk.write_slices_at(file, &mut [IoSlice::new(&together), zeros], self.end);
        }
        slices.push(zeros);
        self.disk.write_slices_at(file, &mut slices, self.end)
    }

    /// The padding to write after a large append that ends at `end`. With zeros where the next records will go, the kernel keeps the file in
    /// few large pages, and needs no journal to sync the next records.
    fn padding_after(&mut self, end: u64) -> &'static [u8] {
        let unit = self.shared.tuning.fill_bytes;
        match self.allocated {
            Some(allocated) if end > self.filled && end >= unit * LENGTH_PER_FILL => {
                self.filled = end.next_multiple_of(unit).min(allocated);
                &ZEROS[..(self.filled - end) as usize]
            }
            _ => &[],
        }
    }

    /// Makes the stored bytes visible to readers of the map.
    pub(crate) fn publish(&mut self, segment: &Segment) {
        match &mut self.map {
            MapState::Mapped(map) if map.reaches(self.end) => {
                map.publish(self.end);
                if !self.is_map_published {
                    segment.set_map(Some(map.map().clone()));
                    self.is_map_published = true;
                }
            }
            // The segment outgrew its map after `segment.bytes` was raised.
            MapState::Mapped(_) => {
                segment.set_map(None);
                self.map = MapState::Refused;
            }
            MapState::NotYet | MapState::Refused => {}
        }
    }

    /// Releases the space allocated beyond the end.
    pub(crate) fn trim(&mut self, file: &File) -> io::Result<()> {
        self.disk.set_length(file, self.end)?;
        self.filled = self.end;
        if self.allocated.is_some() {
            self.allocated = Some(self.end);
        }
        match &mut self.map {
            MapState::Mapped(map) => map.set_allocated(file, self.end),
            MapState::NotYet | MapState::Refused => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many of `count` appends may use the map.
    fn mapped(pace: &mut Pace, count: usize, time: i64, syncs: u64) -> usize {
        (0..count).filter(|_| pace.record_append(Moment { time: TimestampMs(time), syncs }, 64)).count()
    }

    #[test]
    fn only_appends_that_share_a_sync_with_many_others_use_the_map() {
        let pace = &mut Pace::new();
        assert!((0..200).all(|syncs| mapped(pace, 63, 0, syncs) == 0));
        assert_eq!(mapped(pace, 100, 0, 200), 36);
        assert_eq!(mapped(pace, 100, 1, 201), 100, "the log stays busy");
        assert_eq!(mapped(pace, 10, 2, 202), 10);
        assert_eq!(mapped(pace, 100, 3, 203), 36, "the previous sync had few appends");
        assert_eq!(mapped(pace, 1, 103, 204), 0, "after a pause");
    }
}
