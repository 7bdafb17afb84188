//! Measures the space that a data directory takes, by its blocks: preallocation counts, and so does every file that is not a log's.
//!
//! Files come and go meanwhile. One that cannot be read counts as empty.

use crate::layout::partition_directory::DELETE;
use crate::log::segment_limits::milliseconds;
use crate::segment::{self, DELETED, ENDINGS};
use crate::system::{allocated_bytes, created_at};
use crate::types::{Offset, TimestampMs};
use crate::{DiskReserve, Log};
use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// The unit in which common file systems allocate space.
const BLOCK_BYTES: u64 = 4096;

/// The space of a data directory.
#[derive(Debug, Default)]
pub struct DirectoryUsage {
    /// Everything but the `leaving_bytes`.
    pub bytes: u64,
    /// The files that wait for their deletion.
    pub leaving_bytes: u64,
    /// `max_size`.
    pub max_bytes: u64,
    /// What the disk has beyond its reserve; the largest number if that is unknown.
    pub free_bytes: u64,
    /// The size of the file system.
    pub disk_bytes: u64,
    /// The files of segments, by the name of their directory.
    files: HashMap<String, Vec<SegmentFile>>,
}

/// The space of a segment, with its indexes and snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentUsage {
    /// The offset after its last record.
    pub end: Offset,
    pub bytes: u64,
    /// When it got its last record. Producers choose the timestamps of records, so those cannot compare partitions.
    pub written_at: TimestampMs,
    pub is_active: bool,
}

#[derive(Debug)]
struct SegmentFile {
    offset: Offset,
    bytes: u64,
    /// [`TimestampMs::NONE`] unless it is a log file.
    written_at: TimestampMs,
    /// Only for a log file, and only on some file systems.
    created_at: Option<TimestampMs>,
}

impl DirectoryUsage {
    /// Measures a directory that has a limit. Blocks on the disk.
    pub fn measure(reserve: &DiskReserve) -> Option<DirectoryUsage> {
        let (path, max_bytes, disk_bytes) = reserve.begin_measurement()?;
        let free_bytes = reserve.known_free_bytes().unwrap_or(u64::MAX);
        let mut usage = DirectoryUsage { max_bytes, free_bytes, disk_bytes, ..DirectoryUsage::default() };
        usage.add(path, None);
        Some(usage)
    }

    /// The segments of a log, oldest first, and the bytes that are allocated beyond its end. An empty segment is left out.
    pub fn segments(&self, log: &Log) -> (Vec<SegmentUsage>, u64) {
        let (segments, log_end) = (log.segments.load_full(), log.positions().log_end.offset);
        let closed = segments.iter().skip(1).map(|next| (next.base_offset, false));
        let usage = |(end, is_active)| SegmentUsage { end, bytes: 0, written_at: TimestampMs::NONE, is_active };
        let mut all = Vec::from_iter(closed.chain([(log_end, true)]).map(usage));
        let files = self.files.get(&log.topic_partition().to_string()).map_or(&[][..], Vec::as_slice);
        let mut preallocated_bytes = 0;
        for file in files {
            if let Some(at) = segments.partition_point(|segment| segment.base_offset <= file.offset).checked_sub(1) {
                let is_active_log = all[at].is_active && file.written_at != TimestampMs::NONE;
                let filled = if is_active_log { segments[at].end().next_multiple_of(BLOCK_BYTES) } else { u64::MAX };
                preallocated_bytes += file.bytes.saturating_sub(filled);
                all[at].bytes += file.bytes.min(filled);
                all[at].written_at = all[at].written_at.max(file.written_at);
            }
        }
        // A recovery writes old records again. None of them is younger than the next segment.
        for (offset, created_at) in files.iter().filter_map(|file| Some((file.offset, file.created_at?))) {
            if let Ok(next @ 1..) = segments.binary_search_by_key(&offset, |segment| segment.base_offset) {
                all[next - 1].written_at = all[next - 1].written_at.min(created_at);
            }
        }
        // A segment without files was created after the measurement.
        let is_empty = segments.last().is_some_and(|active| active.end() == 0);
        all.truncate(all.len() - usize::from(is_empty));
        (all.into_iter().take_while(|segment| segment.written_at != TimestampMs::NONE).collect(), preallocated_bytes)
    }

    /// Adds the contents of the data directory, or of the directory `within` it.
    fn add(&mut self, path: &Path, within: Option<&str>) {
        let mut files = Vec::new();
        for entry in fs::read_dir(path).into_iter().flatten().flatten() {
            let Ok(found) = entry.metadata() else { continue };
            let (name, bytes) = (entry.file_name().to_string_lossy().into_owned(), allocated_bytes(&found));
            if name.ends_with(DELETED) || within.is_some_and(|directory| directory.ends_with(DELETE)) {
                self.leaving_bytes += bytes;
                continue;
            }
            self.bytes += bytes;
            if found.is_dir() {
                self.add(&entry.path(), Some(&name));
            } else if let Some(offset) = ENDINGS.iter().find_map(|ending| segment::parse_file_name(&name, ending)) {
                let is_log = name.ends_with(segment::LOG);
                let written_at =
                    if is_log { time(found.modified().ok()).unwrap_or(TimestampMs(0)) } else { TimestampMs::NONE };
                let created_at = is_log.then(|| time(created_at(&entry.path()))).flatten().filter(|at| at.0 > 0);
                files.push(SegmentFile { offset, bytes, written_at, created_at });
            }
        }
        if let Some(directory) = within {
            self.files.entry(directory.to_owned()).or_default().extend(files);
        }
    }
}

fn time(of_file: Option<SystemTime>) -> Option<TimestampMs> {
    Some(TimestampMs(milliseconds(of_file?.duration_since(UNIX_EPOCH).ok()?)))
}
