//! Evicts large files from the page cache before they are deleted.
//!
//! The kernel takes a third of a second to free the pages of 1 GiB, and does not yield the processor meanwhile: other threads
//! on that processor would wait for tens of milliseconds. So the pages are evicted in small steps first.

use crate::system::evict_from_page_cache;
use std::fs::{self, File};
use std::path::Path;
use std::thread;
use std::time::Duration;

/// Evicted at once, which takes half a millisecond at most; after a pause of the same length the next step follows. This is the largest
/// unit of the page cache: if only a part of a unit is to be evicted, the kernel keeps all of it.
const STEP_BYTES: u64 = 2 << 20;
const STEP_PAUSE: Duration = Duration::from_micros(500);

/// Evicts all files of a directory from the page cache. Blocks, with pauses.
pub fn evict_directory_from_page_cache(directory: &Path) {
    // An unreadable directory is reported when it is to be deleted.
    let Ok(entries) = fs::read_dir(directory) else { return };
    entries.flatten().for_each(|entry| evict_path(&entry.path()));
}

/// Evicts the file at `path` from the page cache, if it can be opened. Blocks, with pauses.
pub(super) fn evict_path(path: &Path) {
    if let Ok(file) = File::open(path) {
        evict_file(&file);
    }
}

/// Evicts a file from the page cache. Readers get it from the disk again. Blocks, with pauses.
pub(super) fn evict_file(file: &File) {
    let length = file.metadata().map_or(0, |found| found.len());
    if length <= STEP_BYTES {
        return;
    }
    for position in (0..length).step_by(STEP_BYTES as usize) {
        evict_from_page_cache(file, position, STEP_BYTES);
        thread::sleep(STEP_PAUSE);
    }
}
