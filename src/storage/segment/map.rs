//! The memory map of an active segment: the only file with `unsafe` in this module.
//!
//! The `SAFETY` comments refer to these invariants by number:
//! 1. This process has locked the directory, and nothing shortens the file below `readable` while a [`Map`] exists.
//! 2. There is never a `&mut [u8]` into the map. Bytes are stored through a raw pointer.
//! 3. A map has one [`MapWriter`]. It stores only between `readable` and the end of the allocated file, and moves `readable` with `Release`
//!    after the bytes were stored.
//! 4. Readers load `readable` with `Acquire` and access nothing at or above it. The bytes below it never change.
//! 5. Nothing beyond the allocated end of the file is accessed, although the map is longer than the file.
//!
//! The number of maps per process is limited (`vm.max_map_count`). If there are too many, the caller uses positioned reads and writes.
//!
//! Each map takes `segment.bytes` of address space, not of memory.
//!
//! The map has no read-ahead (`MADV_RANDOM`), so its faults create pages of 4 KiB. Readers lose nothing: they use the
//! map only for bytes that are in memory.

#![allow(unsafe_code)]

use crate::system;
use bytes::Bytes;
use memmap2::{MmapOptions, MmapRaw};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A quarter of Linux's default `vm.max_map_count`.
const MAPS_MAX: usize = 16_384;

static MAPS: AtomicUsize = AtomicUsize::new(0);

/// The permission to have one map. Dropping it makes room for another one.
#[derive(Debug)]
struct Permit;

impl Permit {
    fn take() -> Option<Permit> {
        let more = |maps| (maps < MAPS_MAX).then_some(maps + 1);
        MAPS.try_update(Ordering::Relaxed, Ordering::Relaxed, more).ok().map(|_| Permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        MAPS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The read side of a mapped file.
#[derive(Debug)]
pub(crate) struct Map {
    raw: MmapRaw,
    /// Bytes below this position may be read and never change.
    readable: AtomicUsize,
    _permit: Permit,
}

impl Map {
    /// The published bytes in `range`; `None` if some of them are not published.
    pub(crate) fn bytes(&self, range: Range<u64>) -> Option<&[u8]> {
        let start = usize::try_from(range.start).ok()?;
        let end = usize::try_from(range.end).ok()?;
        if start > end || end > self.readable.load(Ordering::Acquire) {
            return None;
        }
        // SAFETY: `readable` lies inside the map and inside the file (1, 5); below it nothing is written (2, 3, 4). The
        // slice borrows `self`, which keeps the mapping.
        Some(unsafe { std::slice::from_raw_parts(self.raw.as_ptr().add(start), end - start) })
    }

    /// As [`bytes`](Self::bytes), but the result keeps the map alive.
    pub(crate) fn slice(self: &Arc<Map>, range: Range<u64>) -> Option<Bytes> {
        self.bytes(range.clone())?;
        Some(Bytes::from_owner(MapSlice { map: self.clone(), range }))
    }
}

struct MapSlice {
    map: Arc<Map>,
    range: Range<u64>,
}

impl AsRef<[u8]> for MapSlice {
    fn as_ref(&self) -> &[u8] {
        self.map.bytes(self.range.clone()).expect("the readable end never moves back")
    }
}

/// The write side of a mapped file.
#[derive(Debug)]
pub(crate) struct MapWriter {
    map: Arc<Map>,
    allocated: usize,
}

impl MapWriter {
    /// Maps `length` bytes of `file`. Those below `readable` are published, and those below `allocated` exist. Returns `None` if the
    /// process has too many maps.
    ///
    /// # Errors
    /// The operating system refuses to map the file, or the file is shorter than `allocated`.
    pub(crate) fn new(file: &File, length: u64, readable: u64, allocated: u64) -> io::Result<Option<MapWriter>> {
        let Some(permit) = Permit::take() else { return Ok(None) };
        let length = usize::try_from(length).map_err(io::Error::other)?;
        let raw = MmapOptions::new().len(length).map_raw(file)?;
        // Read-ahead builds pages of up to 2 MiB, and a store makes a whole page dirty. Readers use the map only for bytes in memory.
        system::disable_read_ahead(&raw)?;
        let map = Map { raw, readable: AtomicUsize::new(0), _permit: permit };
        let mut writer = MapWriter { map: Arc::new(map), allocated: 0 };
        writer.set_allocated(file, allocated)?;
        writer.publish(readable);
        Ok(Some(writer))
    }

    /// The read side.
    pub(crate) fn map(&self) -> &Arc<Map> {
        &self.map
    }

    /// Sets the allocated end of the file.
    ///
    /// # Errors
    /// The file is shorter than `to`.
    pub(super) fn set_allocated(&mut self, file: &File, to: u64) -> io::Result<()> {
        if file.metadata()?.len() < to {
            return Err(io::Error::other("the file is shorter than its allocation"));
        }
        self.allocated = usize::try_from(to).map_err(io::Error::other)?.min(self.map.raw.len());
        Ok(())
    }

    /// Whether the file is allocated up to `end`.
    pub(super) fn reaches(&self, end: u64) -> bool {
        end <= self.allocated as u64
    }

    /// Stores bytes that are not published yet.
    ///
    /// # Panics
    /// If the bytes would overwrite published ones or exceed the allocated file.
    pub(crate) fn store(&mut self, position: u64, bytes: &[u8]) {
        let readable = self.map.readable.load(Ordering::Relaxed) as u64;
        assert!(position >= readable && self.reaches(position + bytes.len() as u64), "stored outside the free space");
        // SAFETY: the target lies inside the map and the allocated file (5, just checked), at or above `readable`, where
        // no reference exists (2, 4); `&mut self` makes this the only writer (3). The source is borrowed, and cannot be
        // the target, since no slice of unpublished bytes exists.
        unsafe {
            let target = self.map.raw.as_mut_ptr().add(position as usize);
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), target, bytes.len());
        }
    }

    /// Publishes the bytes below `end`, which may have been stored through the map or written to the file.
    ///
    /// # Panics
    /// If the end moves back or exceeds the allocated file.
    pub(crate) fn publish(&mut self, end: u64) {
        let before = self.map.readable.load(Ordering::Relaxed) as u64;
        assert!(end >= before && self.reaches(end), "published outside the allocation");
        self.map.readable.store(end as usize, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapped(allocated: u64) -> (MapWriter, File) {
        let file = tempfile::tempfile().unwrap();
        file.set_len(allocated).unwrap();
        (MapWriter::new(&file, 1 << 20, 0, allocated).unwrap().unwrap(), file)
    }

    #[test]
    fn bytes_are_readable_once_published_and_outlive_the_writer() {
        let (mut writer, file) = mapped(4096);
        let map = writer.map().clone();
        writer.store(0, b"gorge");
        assert!(map.slice(0..5).is_none());
        writer.publish(5);
        let slice = map.slice(1..5).unwrap();
        file.set_len(5).unwrap();
        drop((writer, map, file));
        assert_eq!(slice.as_ref(), b"orge");
    }

    #[test]
    #[should_panic(expected = "stored outside the free space")]
    fn published_bytes_are_not_rewritten() {
        let (mut writer, _) = mapped(4096);
        writer.publish(10);
        writer.store(9, b"x");
    }

    #[test]
    #[should_panic(expected = "stored outside the free space")]
    fn nothing_is_stored_beyond_the_allocation() {
        mapped(4096).0.store(4090, b"seven by");
    }

    #[test]
    fn an_allocated_end_beyond_the_file_is_refused() {
        let (mut writer, file) = mapped(4096);
        assert!(writer.set_allocated(&file, 4097).is_err());
    }
}
