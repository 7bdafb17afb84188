//! Frees the memory and the blocks of large files in small steps, before they are deleted.
//!
//! The kernel takes a third of a second to free the pages of 1 GiB, and does not yield the processor meanwhile. Discarding its blocks
//! holds up syncs for as long.
//!
//! Invariants:
//! * a file is shortened only if nobody else can read it, and its old name cannot return;
//! * that pauses only while requests wait for syncs, and only while it frees more than is being written.

use crate::runtime::Disk;
use crate::system::{evict_from_page_cache, is_used_only_here};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::thread;
use std::time::Duration;

/// Evicted at once, which takes half a millisecond at most; after a pause of the same length the next step follows. This is the largest
/// unit of the page cache: if only a part of a unit is to be evicted, the kernel keeps all of it.
const STEP_BYTES: u64 = 2 << 20;
const STEP_PAUSE: Duration = Duration::from_micros(500);
/// A disk with a limit on its throughput counts discarded blocks too.
const SHORTENING_PAUSE: Duration = Duration::from_millis(8);

/// Prepares the deletion of a removed log's file or directory. Blocks, with pauses.
pub fn free_in_steps(disk: &Disk, removed: &Path) {
    // What cannot be read is reported when it is to be deleted.
    let paths = match fs::read_dir(removed) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(_) => vec![removed.to_owned()],
    };
    for path in paths.iter().filter(|path| path.metadata().is_ok_and(|found| found.len() > STEP_BYTES)) {
        // The target of a link is kept.
        if disk.sync_times().is_awaited() && !removed.is_symlink() && !path.is_symlink() {
            let _ = shorten(disk, path, removed.parent().unwrap_or(removed));
        }
        File::open(path).iter().for_each(evict_file);
    }
}

fn shorten(disk: &Disk, path: &Path, renamed_in: &Path) -> io::Result<()> {
    let file = disk.open(path)?;
    if !is_used_only_here(&file) {
        return Ok(());
    }
    disk.sync_folder(renamed_in)?;
    let free_before = disk.space(path)?.free_bytes;
    let steps = (0..file.metadata()?.len().div_ceil(STEP_BYTES)).rev();
    for step in steps.take_while(|_| disk.sync_times().is_awaited()) {
        disk.set_length(&file, step * STEP_BYTES)?;
        thread::sleep(if disk.space(path)?.free_bytes > free_before { SHORTENING_PAUSE } else { STEP_PAUSE });
    }
    Ok(())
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
