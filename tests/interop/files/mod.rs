//! Exchange of data files with Apache Kafka: its programs read Klamm's files, and data directories move in both directions.
//!
//! `workload.rs` fills a Klamm broker with everything that a log can contain, and keeps the expected records.

mod compaction;
mod dump_log;
mod members;
mod release;
mod workload;

use std::path::{Path, PathBuf};

use crate::support::wait_until;

/// The files in a directory with this extension, sorted by name.
fn files_in(folder: &Path, ending: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("the folder can be listed");
    let paths = entries.map(|entry| entry.expect("the folder can be listed").path());
    let mut files: Vec<_> = paths.filter(|path| path.extension().is_some_and(|found| found == ending)).collect();
    files.sort();
    files
}
