//! Which reads check whether data is in memory, which need that, and how often the disk is read.

use super::*;
use crate::runtime::{DiskWatcher, ReadMode, not_in_memory};
use std::fs::File;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A disk whose page cache is empty. Counts the reads from the disk.
#[derive(Debug, Default)]
struct Uncached(AtomicUsize);

impl DiskWatcher for Uncached {
    fn reads(&self, _: &File, _: Range<u64>, read_mode: ReadMode) -> std::io::Result<()> {
        match read_mode {
            ReadMode::Memory => Err(not_in_memory()),
            ReadMode::Disk => {
                self.0.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
        }
    }
}

/// Counts the reads from memory, and the checks whether data is there.
#[derive(Debug, Default)]
struct Cached(AtomicUsize);

impl DiskWatcher for Cached {
    fn reads(&self, _: &File, _: Range<u64>, read_mode: ReadMode) -> std::io::Result<()> {
        assert_eq!(read_mode, ReadMode::Memory);
        self.0.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

fn open<W: DiskWatcher + Default + 'static>(disk: &Disk) -> (DataDirectory, Log, Arc<W>) {
    let watcher = Arc::new(W::default());
    let directory = disk.open_watched(watcher.clone()).unwrap();
    let log = disk.open_log(&directory).unwrap();
    (directory, log, watcher)
}

#[test]
fn synced_records_of_a_map_are_checked_once_whatever_their_size() {
    let disk = Disk::mapped(1 << 20);
    let (_directory, log, watcher) = open::<Cached>(&disk);
    (0..20).for_each(|_| drop(append(&log, &[batch(1, 100)])));
    append(&log, &[batch(1, 100_000)]);
    log.flush().unwrap();
    for (from, bytes_max) in [(5, 1), (5, 1000), (5, 1 << 20), (20, 1)] {
        let before = watcher.0.load(Ordering::Relaxed);
        let read = log.read_from_memory(Offset(from), bytes_max, Bound::LogEnd, Minimum::OneBatch).unwrap();
        let slice = read.expect("it was just written").slice.expect("there are batches");
        let is_checked_again = match (&slice, bytes_max) {
            // The batch is longer than the checked range.
            (Slice::File(slice), 1) => slice.present_bytes() == slice.length,
            (Slice::File(slice), _) => slice.present_bytes() < slice.length,
            (Slice::Memory(_), _) => false,
        };
        let checks = watcher.0.load(Ordering::Relaxed) - before;
        assert_eq!(checks, 1 + usize::from(is_checked_again), "{from} {bytes_max}");
    }
}

#[test]
fn unsynced_records_are_read_without_a_check_and_synced_ones_only_if_they_are_in_memory() {
    let disk = Disk::mapped(1 << 20);
    let (_directory, log, watcher) = open::<Uncached>(&disk);
    append(&log, &[batch(1, 100)]);
    append(&log, &[batch(1, 100_000)]);
    let from_memory = |from| {
        let read = log.read_from_memory(Offset(from), 1000, Bound::LogEnd, Minimum::OneBatch).unwrap();
        read.map(|read| read.slice.expect("there is a batch"))
    };
    let (small, large) = (from_memory(0).unwrap(), from_memory(1).unwrap());
    assert_eq!(bytes_of(&small).len(), batch(1, 100).len());
    let Slice::File(large) = large else { panic!("large slices are ranges of the file") };
    assert_eq!(large.present_bytes(), large.length);
    log.flush().unwrap();
    assert!(from_memory(0).is_none(), "its header must be read");
    let Some(Slice::File(large)) = from_memory(1) else { panic!("the last read ended there, so no header is read") };
    assert_eq!(large.present_bytes(), 0);
    assert_eq!(watcher.0.load(Ordering::Relaxed), 0);
    append(&log, &[batch(1, 100)]);
    assert!(from_memory(2).is_some(), "it is not synced");
}

#[test]
fn a_read_from_the_disk_returns_bytes_in_memory_or_a_range_that_may_not_be() {
    let disk = Disk::mapped(1 << 20);
    let (_directory, log, watcher) = open::<Uncached>(&disk);
    append(&log, &[batch(1, 100)]);
    append(&log, &[batch(1, 100_000)]);
    log.flush().unwrap();
    let read = |from| log.read(Offset(from), 1000, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap();
    let small = read(0);
    assert_eq!(watcher.0.load(Ordering::Relaxed), 1, "only the records: the header is in the map");
    assert!(matches!(small, Slice::Memory(_)));
    let Slice::File(large) = read(1) else { panic!("large slices are ranges of the file") };
    assert_eq!((large.present_bytes(), large.bring_in().unwrap()), (0, large.length));
}

#[test]
fn a_closed_segment_is_opened_only_by_reads_that_may_wait_for_the_disk() {
    let disk = Disk::new(500);
    let (_directory, log) = disk.open();
    (0..3).for_each(|_| drop(append(&log, &[batch(1, 300)])));
    let from_memory = || log.read_from_memory(Offset(0), 1000, Bound::LogEnd, Minimum::OneBatch).unwrap();
    assert!(from_memory().is_none());
    log.read(Offset(0), 1000, Bound::LogEnd, Minimum::OneBatch).unwrap();
    assert!(from_memory().is_some(), "it is open now");
}

#[test]
fn a_consumer_that_continues_after_its_last_read_needs_no_search() {
    let disk = Disk::new(200_000);
    let (_directory, log, watcher) = open::<Uncached>(&disk);
    (0..300).for_each(|_| drop(append(&log, &[batch(1, 1000)])));
    let reads_of = |from: i64| {
        let before = watcher.0.load(Ordering::Relaxed);
        let slice = log.read(Offset(from), 20_000, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap();
        let batches = whole_batches(&bytes_of(&slice));
        assert_eq!(batches[0].base_offset, Offset(from));
        (batches.last().unwrap().last_offset().0 + 1, watcher.0.load(Ordering::Relaxed) - before)
    };
    let (second, searched) = reads_of(0);
    let (third, continued) = reads_of(second);
    assert_eq!((searched, continued), (4, 2), "an index and headers, for the start and for the end");
    let (_, other) = reads_of(50);
    assert_eq!(other, searched, "another consumer searches");
    assert_eq!(reads_of(third).1, searched, "so does the first one, because the other has read since");
}
