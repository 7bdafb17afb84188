//! The space that a broker takes on the disk. The benchmark uses this file too.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The blocks of everything in a directory.
pub fn used_bytes(path: &Path) -> u64 {
    let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| Some((entry.metadata().ok()?, entry)));
    files.map(|(file, entry)| file.blocks() * 512 + if file.is_dir() { used_bytes(&entry.path()) } else { 0 }).sum()
}
