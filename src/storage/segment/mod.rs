//! One segment of a log, as its readers see it, and the names of its files.
//!
//! Invariants:
//! * bytes below `end` are whole batches and never change; `end` rises after they are stored;
//! * the newest index entries are in memory while the segment is active. The [older ones](unloaded), and those of a closed segment, are
//!   only in its files;
//! * a segment has its own file descriptor while it is in use as the active one or has unsynced bytes, so that a failed sync is reported
//!   there. [`OwnFiles`](own_files::OwnFiles) limits their number. Closed segments are read through the bounded
//!   [`FileCache`](file_cache::FileCache);
//! * the files of a closed segment are opened by name, under the lock of its index. Before the names refer to another segment, the old one
//!   opens its file and loads its index ([`Segment::keep_readable`]).
//!
//! Deleting segments takes about half a second per GiB in the page cache. Their pages are freed in steps of 2 MiB, to
//! avoid delaying clients.

pub(super) mod age;
mod closed_index;
pub(super) mod crc_reader;
pub(super) mod file_cache;
pub(super) mod gaps;
pub(super) mod headers;
pub(super) mod index;
pub(super) mod index_checksums;
pub(super) mod index_files;
mod map;
pub(super) mod own_files;
pub(super) mod scanner;
mod segment_index;
pub(super) mod shared;
pub(super) mod stored;
mod unloaded;
pub(super) mod writer;

use crate::record::BatchInfo;
use crate::runtime::{DiskRwLock, ReadMode, not_in_memory};
use crate::segment::age::Age;
use crate::segment::file_cache::OpenSegment;
use crate::segment::index::{Index, IndexProgress};
use crate::segment::index_checksums::IndexChecksums;
use crate::segment::map::Map;
use crate::segment::shared::Shared;
use crate::types::{Offset, TimestampMs};
use crate::valid_offset::is_valid_offset;
use crate::{Error, system};
use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

/// The extensions of a segment's files.
pub(super) const LOG: &str = "log";
pub(super) const INDEX: &str = "index";
pub(super) const TIME_INDEX: &str = "timeindex";
pub(super) const SNAPSHOT: &str = "snapshot";
/// The aborted transactions.
pub(super) const TRANSACTION_INDEX: &str = "txnindex";
/// The files that can be derived from a segment's batches.
pub(super) const INDEX_ENDINGS: [&str; 3] = [INDEX, TIME_INDEX, TRANSACTION_INDEX];
/// All files of a segment.
pub(super) const ENDINGS: [&str; 5] = [LOG, INDEX, TIME_INDEX, TRANSACTION_INDEX, SNAPSHOT];
/// Appended to the name of a file that no longer belongs to the log.
pub(super) const DELETED: &str = ".deleted";
/// Appended to the names of files that recovery cut off a damaged log.
pub(super) const LOST: &str = ".lost";

/// Measured at 50 MB/s: the p99 of a round is 0.5 ms with these steps, 1.3 ms with 1 MiB, and 68 ms with one sync for 64 MiB.
const WRITE_BACK_BYTES: u64 = 256 << 10;

/// The path of a file of the segment at `base_offset` (`LogFileUtils.filenamePrefixFromOffset`).
pub(super) fn file_path(directory: &Path, base_offset: Offset, ending: &str) -> PathBuf {
    directory.join(format!("{:020}.{ending}", base_offset.0))
}

/// The offset in a file name with this extension.
pub(super) fn parse_file_name(name: &str, ending: &str) -> Option<Offset> {
    let digits = name.strip_suffix(ending)?.strip_suffix('.')?;
    let all_digits = digits.len() == 20 && digits.bytes().all(|b| b.is_ascii_digit());
    all_digits.then(|| digits.parse().ok()).flatten().map(Offset).filter(|offset| is_valid_offset(*offset))
}

/// The largest timestamp of a closed segment that has not been looked up since the start.
const UNKNOWN: i64 = i64::MIN;

static NEXT_KEY: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) base_offset: Offset,
    /// The bytes appended to the log before this segment, counted as in [`Position`](super::Position). For a compacted segment, the value
    /// that makes it end where the next one begins.
    pub(super) base_bytes: u64,
    /// Identifies the segment in the file cache.
    pub(super) key: u64,
    end: AtomicU64,
    /// A compacted segment lies completely below the bounds of all readers, even if their bounds are older than the compaction.
    is_compacted: bool,
    /// The value of `end` before the last sync.
    synced_end: AtomicU64,
    written_back_end: AtomicU64,
    /// The file was trimmed, and a power cut could undo that.
    has_unsynced_length: AtomicBool,
    file: ArcSwapOption<File>,
    /// The file of a segment that has lost its name.
    kept_file: ArcSwapOption<File>,
    map: ArcSwapOption<Map>,
    index: DiskRwLock<Option<Index>>,
    /// What the index files are known to begin with.
    checksums: Mutex<IndexChecksums>,
    largest_timestamp: AtomicI64,
    largest_timestamp_offset: AtomicI64,
    pub(super) age: Age,
    /// The gap before the next segment has been checked, and is not damage.
    pub(super) is_end_checked: AtomicBool,
    /// The batch after the last returned slice, and its position. A consumer usually continues there.
    next_batch: Mutex<Option<(u64, BatchInfo)>>,
}

impl Segment {
    /// A closed segment of `end` bytes that has not been read yet.
    pub(super) fn closed(base_offset: Offset, base_bytes: u64, end: u64) -> Segment {
        Segment {
            base_offset,
            base_bytes,
            key: NEXT_KEY.fetch_add(1, Ordering::Relaxed),
            end: AtomicU64::new(end),
            is_compacted: false,
            synced_end: AtomicU64::new(end),
            written_back_end: AtomicU64::new(0),
            has_unsynced_length: AtomicBool::new(false),
            file: ArcSwapOption::empty(),
            kept_file: ArcSwapOption::empty(),
            map: ArcSwapOption::empty(),
            index: DiskRwLock::new(None),
            checksums: Mutex::default(),
            is_end_checked: AtomicBool::new(false),
            largest_timestamp: AtomicI64::new(UNKNOWN),
            largest_timestamp_offset: AtomicI64::new(base_offset.0),
            age: Age::inherited(end),
            next_batch: Mutex::new(None),
        }
    }

    /// The result of compacting closed segments. The next segment begins at `next_base_bytes`.
    pub(super) fn compacted(base_offset: Offset, next_base_bytes: u64, end: u64, progress: &IndexProgress) -> Segment {
        // A compacted segment can be larger than the old ones only by the delete horizons, and only at the start of a log.
        let base_bytes = next_base_bytes.saturating_sub(end);
        let age = Age::written(progress.largest);
        let segment = Segment { is_compacted: true, age, ..Segment::closed(base_offset, base_bytes, end) };
        segment.set_largest(progress.largest);
        segment
    }

    /// The active segment with its current index.
    pub(super) fn active(
        base_offset: Offset,
        base_bytes: u64,
        end: u64,
        index: Index,
        progress: &IndexProgress,
    ) -> Segment {
        let segment = Segment::closed(base_offset, base_bytes, end);
        *segment.index.write() = Some(index);
        segment.set_largest(progress.largest);
        segment
    }

    /// The number of bytes in the segment.
    pub(super) fn end(&self) -> u64 {
        self.end.load(Ordering::Acquire)
    }

    /// Publishes the bytes below `end`, which must be stored.
    pub(super) fn set_end(&self, end: u64) {
        self.end.store(end, Ordering::Release);
    }

    /// The number of bytes in the segment below a bound of the log, also counted in bytes.
    pub(super) fn end_below(&self, bound_bytes: u64) -> u64 {
        // The bound may be older than the compaction, which changed the byte counts.
        if self.is_compacted { self.end() } else { bound_bytes.saturating_sub(self.base_bytes).min(self.end()) }
    }

    /// Records that the length of the file must be synced once the segment is closed, even if its bytes are on disk.
    pub(super) fn record_trim(&self) {
        self.has_unsynced_length.store(true, Ordering::Release);
    }

    pub(super) fn has_unsynced_length(&self) -> bool {
        self.has_unsynced_length.load(Ordering::Acquire)
    }

    /// Records a sync of the bytes below `end`.
    pub(super) fn record_sync(&self, end: u64) {
        self.synced_end.store(end, Ordering::Relaxed);
    }

    /// Begins to write the complete steps of unsynced bytes to the disk. In one piece, they would hold up the rounds of the journal.
    pub(super) fn write_back(&self) {
        let from = self.written_back_end.load(Ordering::Relaxed).max(self.synced_end.load(Ordering::Relaxed));
        let to = self.end() / WRITE_BACK_BYTES * WRITE_BACK_BYTES;
        if to > from
            && let Some(file) = self.own_file()
        {
            system::write_back(&file, from, to - from);
            self.written_back_end.store(to, Ordering::Relaxed);
        }
    }

    /// Records the sync of a closed segment, and drops its descriptor. The file cache then decides how long the file stays open.
    pub(super) fn record_last_sync(&self) {
        self.has_unsynced_length.store(false, Ordering::Release);
        self.file.store(None);
    }

    fn is_synced(&self) -> bool {
        self.synced_end.load(Ordering::Relaxed) >= self.end()
    }

    /// The descriptor that the bytes were written through, while the segment has it.
    pub(super) fn own_file(&self) -> Option<Arc<File>> {
        self.file.load_full().or_else(|| self.kept_file.load_full())
    }

    pub(super) fn set_map(&self, map: Option<Arc<Map>>) {
        self.map.store(map);
    }

    pub(super) fn map(&self) -> Option<Arc<Map>> {
        self.map.load_full()
    }

    /// The index in memory, which exists while the segment is active.
    pub(super) fn index(&self) -> &DiskRwLock<Option<Index>> {
        &self.index
    }

    pub(super) fn set_largest(&self, (timestamp, offset): (TimestampMs, Offset)) {
        self.largest_timestamp_offset.store(offset.0, Ordering::Relaxed);
        self.largest_timestamp.store(timestamp.0, Ordering::Relaxed);
    }

    /// The largest timestamp, and the last offset of its batch. [`TimestampMs::NONE`] if no record has a timestamp.
    pub(super) fn largest(&self, directory: &Path) -> Result<(TimestampMs, Offset), Error> {
        let is_unknown = || self.largest_timestamp.load(Ordering::Relaxed) == UNKNOWN;
        if is_unknown()
            && let _names = self.index.read()
            && is_unknown()
        {
            let path = self.path(directory, LOG);
            let file = File::open(&path).map_err(Error::io("open", &path))?;
            self.set_largest(self.load_index(&file, directory, u32::MAX)?.1.largest);
        }
        let timestamp = TimestampMs(self.largest_timestamp.load(Ordering::Relaxed));
        Ok((timestamp, Offset(self.largest_timestamp_offset.load(Ordering::Relaxed))))
    }

    /// Keeps a closed segment readable when its files are renamed or replaced.
    pub(super) fn keep_readable(&self, directory: &Path, interval_bytes: u32) -> Result<(), Error> {
        let path = self.path(directory, LOG);
        let file = File::open(&path).map_err(Error::io("open", &path))?;
        let (mut index, progress) = self.load_index(&file, directory, interval_bytes)?;
        index.push_time(self.base_offset, progress.largest);
        self.set_largest(progress.largest);
        self.kept_file.store(Some(Arc::new(file)));
        *self.index.write() = Some(index);
        Ok(())
    }

    /// Undoes [`keep_readable`](Segment::keep_readable), if the segment stays in its log.
    pub(super) fn release_kept(&self) {
        *self.index.write() = None;
        self.kept_file.store(None);
    }

    /// Whether the names of its files may belong to another segment.
    pub(super) fn is_replaced(&self) -> bool {
        self.kept_file.load().is_some()
    }

    pub(super) fn path(&self, directory: &Path, ending: &str) -> PathBuf {
        file_path(directory, self.base_offset, ending)
    }

    /// The file and the index of a closed segment, from the file cache or newly opened. Index files that are missing, incomplete or wrong
    /// are rebuilt from the log.
    pub(super) fn open(
        &self,
        shared: &Shared,
        directory: &Path,
        interval_bytes: u32,
    ) -> Result<Arc<OpenSegment>, Error> {
        shared.files.get_or_open(self.key, || {
            let path = self.path(directory, LOG);
            let file = match self.own_file() {
                Some(file) => file,
                None => Arc::new(File::open(&path).map_err(Error::io("open", &path))?),
            };
            let index = self.repair_index_files(&shared.disk, &file, directory, interval_bytes)?;
            Ok(OpenSegment { file, index })
        })
    }

    /// Caches the batch after a returned slice, and its position.
    pub(super) fn cache_batch(&self, position: u64, batch: BatchInfo) {
        *self.next_batch.lock() = Some((position, batch));
    }

    /// The cached batch and its position, if it holds `offset`.
    pub(super) fn cached_batch(&self, offset: Offset) -> Option<(u64, BatchInfo)> {
        let cached = *self.next_batch.lock();
        cached.filter(|(_, batch)| (batch.base_offset..=batch.last_offset()).contains(&offset))
    }
}

/// How to access the bytes of a segment.
#[derive(Debug)]
pub(super) enum SegmentSource {
    Active { file: Arc<File>, map: Option<Arc<Map>> },
    Closed(Arc<OpenSegment>),
}

impl SegmentSource {
    pub(super) fn file(&self) -> &Arc<File> {
        match self {
            SegmentSource::Active { file, .. } => file,
            SegmentSource::Closed(open) => &open.file,
        }
    }

    pub(super) fn map(&self) -> Option<&Arc<Map>> {
        match self {
            SegmentSource::Active { map, .. } => map.as_ref(),
            SegmentSource::Closed(_) => None,
        }
    }
}

impl Segment {
    /// Opens what a read needs. With [`ReadMode::Disk`], this may wait for the disk to open files and check indexes.
    pub(super) fn source(
        self: &Arc<Self>,
        shared: &Shared,
        directory: &Path,
        interval_bytes: u32,
        read_mode: ReadMode,
    ) -> Result<SegmentSource, Error> {
        let not_open = || Error::io("open", &self.path(directory, LOG))(not_in_memory());
        let index = self.index.read();
        if index.is_none() {
            let open = match read_mode {
                ReadMode::Memory => shared.files.get(self.key).ok_or_else(not_open)?,
                ReadMode::Disk => self.open(shared, directory, interval_bytes)?,
            };
            return Ok(SegmentSource::Closed(open));
        }
        drop(index);
        let file = match self.own_file() {
            Some(file) => file,
            None if read_mode == ReadMode::Memory => return Err(not_open()),
            None => {
                // The appender may open the file at the same time. Both descriptors refer to the same file.
                let path = self.path(directory, LOG);
                let file = Arc::new(shared.own_files.open(|| File::open(&path)).map_err(Error::io("open", &path))?);
                shared.own_files.offer(self, file.clone());
                file
            }
        };
        Ok(SegmentSource::Active { file, map: self.map() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_kafkas() {
        let path = file_path(Path::new("/d/t-0"), Offset(42), LOG);
        assert_eq!(path, Path::new("/d/t-0/00000000000000000042.log"));
        assert_eq!(parse_file_name("00000000000000000042.log", LOG), Some(Offset(42)));
        assert_eq!(parse_file_name("42.log", LOG), None);
        assert_eq!(parse_file_name("00000000000000000042.log.deleted", LOG), None);
        assert_eq!(parse_file_name("0000000000000000004x.index", INDEX), None);
        assert_eq!(parse_file_name("99999999999999999999.log", LOG), None, "beyond any offset");
        assert_eq!(parse_file_name("09223372036854775807.log", LOG), None, "no offset could follow");
    }
}
