//! `__cluster_metadata-0`: the metadata log in Kafka's format, as segments of record batches beside its snapshots.
//!
//! Invariants:
//! * a synced append is one write and one `fdatasync`, and completes before the next one begins, so a crash can damage only the last batch.
//!   An invalid batch at the end is cut off. If a valid one follows it, or it was [synced](synced_end), the log cannot be opened;
//! * batches that are not known to be synced are written again when the log is opened: they may be only in the page cache;
//! * reading changes nothing, so that a start that fails elsewhere leaves the log as it was;
//! * after a failed write or sync, nothing more is written. A full disk is detected before an append ([`MetadataLog::reserve`]);
//! * a segment is deleted only if the newest snapshot contains its records. Segments below the snapshot may be missing.
//!
//! `kraft::quorum` writes the log of a controller, `kraft` the part of a cluster's log that the controllers have committed. Kafka rebuilds the
//! index files that this log lacks. Source: `KafkaRaftLog`, `Snapshots`.

pub(super) mod directory;
pub(super) mod quorum_state;
pub(super) mod snapshots;
pub(super) mod synced_end;

use crate::layout::partition_directory;
use crate::layout::partition_directory::METADATA;
use crate::metadata_log::snapshots::MetadataSnapshots;
use crate::metadata_log::synced_end::SyncedEndFile;
use crate::record::BatchView;
use crate::runtime::logging::warn;
use crate::runtime::{Disk, cannot_allocate, is_disk_full};
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch, TopicId};
use crate::{Error, checkpoint, segment};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// Ends the names of files that were about to replace others, or to be created.
const TEMPORARY: &str = ".tmp";
const TOPIC_ID: TopicId = TopicId(Uuid::from_u128(1));
const BEGINNING: OffsetAndEpoch = OffsetAndEpoch { offset: Offset::ZERO, epoch: LeaderEpoch(0) };
/// How many bytes are reserved beyond those that are needed, so that few appends reserve any.
const RESERVE_BYTES: u64 = 256 << 10;

/// A metadata log that was read.
#[derive(Debug)]
pub struct StoredMetadata {
    directory: PathBuf,
    /// The newest snapshot, with the position at which it ends.
    pub snapshot: Option<(OffsetAndEpoch, Vec<u8>)>,
    /// The valid batches after the snapshot.
    pub batches: Vec<u8>,
    /// The position after the last valid batch.
    pub end: OffsetAndEpoch,
    segments: Vec<Offset>,
    /// The offset up to which the log is certainly on disk, and its position in the last segment.
    synced_end: Offset,
    synced_bytes: u64,
    /// The length of the valid part of the last segment, and that of its file.
    valid_bytes: u64,
    file_bytes: u64,
}

/// An open metadata log.
#[derive(Debug)]
pub struct MetadataLog {
    disk: Disk,
    directory: PathBuf,
    /// The base offsets of the segments. Batches are appended to the last one.
    segments: Vec<Offset>,
    active: File,
    active_bytes: u64,
    /// Blocks are reserved up to this position of the active segment.
    reserved_to: u64,
    end: OffsetAndEpoch,
    synced_end: SyncedEndFile,
    is_broken: bool,
}

impl StoredMetadata {
    /// Whether a directory contains files that belong to a log, although it has none. A first start that was interrupted leaves no such files.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn has_remains(directory: &Path) -> Result<bool, Error> {
        let names = partition_directory::names(directory)?.unwrap_or_default();
        Ok(names.iter().any(|name| name != ".lock" && !name.ends_with(TEMPORARY)))
    }

    /// Reads the log in a directory, which need not exist. Changes nothing.
    ///
    /// # Errors
    /// The log is damaged, or cannot be read.
    pub fn read(directory: &Path) -> Result<StoredMetadata, Error> {
        let names = partition_directory::names(directory)?.unwrap_or_default();
        // First, because a running node may append.
        let synced_end = synced_end::read(directory)?;
        let snapshot = snapshots::newest(directory, &names)?;
        let begin = snapshot.as_ref().map_or(BEGINNING, |(end, _)| *end);
        let mut segments: Vec<_> =
            names.iter().filter_map(|name| segment::parse_file_name(name, segment::LOG)).collect();
        segments.sort_unstable();
        let contained = segments.partition_point(|base| *base <= begin.offset);
        if let (0, Some(first)) = (contained, segments.first()) {
            let what = format!("the log begins at offset {first}, after the newest snapshot ends");
            return Err(Error::MetadataDamaged { path: directory.to_owned(), position: 0, what });
        }
        let segments = segments.split_off(contained.saturating_sub(1));
        let mut stored = StoredMetadata {
            directory: directory.to_owned(),
            snapshot,
            batches: Vec::new(),
            end: begin,
            segments: Vec::new(),
            synced_end,
            synced_bytes: 0,
            valid_bytes: 0,
            file_bytes: 0,
        };
        let mut next = segments.first().copied().unwrap_or(begin.offset);
        for (place, base) in segments.iter().enumerate() {
            let path = segment::file_path(directory, *base, segment::LOG);
            if *base != next {
                let what = format!("the previous segment ends at offset {next}");
                return Err(Error::MetadataDamaged { path, position: 0, what });
            }
            next = stored.read_segment(&path, *base, place + 1 == segments.len())?;
        }
        if stored.end.offset < synced_end {
            let what = format!(
                "it ends at offset {}, but it had reached offset {synced_end} according to {}",
                stored.end.offset,
                synced_end::FILE_NAME
            );
            return Err(Error::MetadataDamaged { path: directory.to_owned(), position: stored.valid_bytes, what });
        }
        // Segments that end before the snapshot are left over from a log that it has replaced.
        if next >= begin.offset {
            stored.segments = segments;
        }
        Ok(stored)
    }

    /// Checks that the log does not end with an invalid batch, as only a crash may leave it.
    ///
    /// # Errors
    /// It does.
    pub fn expect_complete(&self) -> Result<(), Error> {
        if self.valid_bytes == self.file_bytes {
            return Ok(());
        }
        let what = "it ends with an invalid record batch".into();
        Err(Error::MetadataDamaged { path: self.directory.clone(), position: self.valid_bytes, what })
    }

    /// Removes everything from the directory of a log, for a new one.
    ///
    /// # Errors
    /// The directory cannot be read or changed.
    pub fn replace(disk: &Disk, directory: &Path) -> Result<StoredMetadata, Error> {
        if directory.exists() {
            disk.remove_folder(directory).map_err(Error::io("remove", directory))?;
        }
        StoredMetadata::read(directory)
    }

    /// Reads a segment and returns the offset at which it ends. Only the last one may end with an invalid batch.
    fn read_segment(&mut self, path: &Path, base: Offset, is_last: bool) -> Result<Offset, Error> {
        let bytes = fs::read(path).map_err(Error::io("read", path))?;
        let (mut at, mut next) = (0, base);
        self.synced_bytes = 0;
        while let Some(batch) = valid_batch(&bytes[at..], next) {
            let end = OffsetAndEpoch { offset: batch.info().next_offset(), epoch: batch.info().leader_epoch };
            if end.offset > self.end.offset {
                self.batches.extend_from_slice(batch.bytes());
                self.end = end;
            }
            (at, next) = (at + batch.bytes().len(), end.offset);
            if next <= self.synced_end {
                self.synced_bytes = at as u64;
            }
        }
        if at < bytes.len() && (!is_last || has_batch_after(&bytes[at..], next)) {
            let what = "it has an invalid record batch, followed by valid ones".into();
            return Err(Error::MetadataDamaged { path: path.to_owned(), position: at as u64, what });
        }
        (self.valid_bytes, self.file_bytes) = (at as u64, bytes.len() as u64);
        Ok(next)
    }

    /// Opens the log for appends, and its snapshots. Creates it if it does not exist, and removes what a crash left incomplete.
    ///
    /// # Errors
    /// The files cannot be changed.
    pub fn open(self, disk: Disk) -> Result<(MetadataLog, MetadataSnapshots), Error> {
        let StoredMetadata {
            directory, snapshot, end, mut segments, synced_bytes, mut valid_bytes, file_bytes, ..
        } = self;
        disk.create_folders(&directory).map_err(Error::io("create", &directory))?;
        remove_temporary(&disk, &directory)?;
        if !directory.join(METADATA).exists() {
            partition_directory::write_topic_id(&disk, &directory, TOPIC_ID)?;
        }
        let active = match segments.last() {
            Some(base) => {
                let path = segment::file_path(&directory, *base, segment::LOG);
                let active = disk.open(&path).map_err(Error::io("open", &path))?;
                disk.write_again(&active, synced_bytes..valid_bytes).map_err(Error::io("write", &path))?;
                if valid_bytes < file_bytes {
                    let bytes = file_bytes - valid_bytes;
                    warn!(path = %path.display(), bytes, "cut off an incomplete batch of the metadata log");
                    let cut = disk.set_length(&active, valid_bytes).and_then(|()| disk.sync_data(&active));
                    cut.map_err(Error::io("cut", &path))?;
                }
                active
            }
            None => {
                segments.push(end.offset);
                valid_bytes = 0;
                create_segment(&disk, &directory, end.offset)?
            }
        };
        let snapshots = MetadataSnapshots::open(disk.clone(), &directory, snapshot.map(|(end, _)| end))?;
        let log = MetadataLog {
            disk,
            directory,
            segments,
            active,
            active_bytes: valid_bytes,
            reserved_to: 0,
            end,
            synced_end: SyncedEndFile::default(),
            is_broken: false,
        };
        log.remove_foreign_segments()?;
        Ok((log, snapshots))
    }
}

impl MetadataLog {
    /// The position after the last batch.
    pub fn end(&self) -> OffsetAndEpoch {
        self.end
    }

    /// Whether a write or sync has failed. Only [`restart`](MetadataLog::restart) ends that.
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }

    /// The directory of the log.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The disk through which the log is changed.
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Makes sure that this many bytes can be appended.
    ///
    /// # Errors
    /// The disk is full. Nothing has changed.
    pub fn reserve(&mut self, bytes: u64) -> io::Result<()> {
        if self.active_bytes.saturating_add(bytes) <= self.reserved_to {
            return Ok(());
        }
        match self.reserve_exactly(bytes.saturating_add(RESERVE_BYTES)) {
            Err(error) if is_disk_full(&error) => self.reserve_exactly(bytes),
            other => other,
        }
    }

    fn reserve_exactly(&mut self, bytes: u64) -> io::Result<()> {
        match self.disk.reserve(&self.active, self.active_bytes, bytes) {
            Ok(()) => self.reserved_to = self.active_bytes + bytes,
            // A full disk is then detected by the write.
            Err(error) if cannot_allocate(&error) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Appends whole batches, which end at `end`, and makes them durable.
    ///
    /// # Errors
    /// A write or sync failed, now or earlier.
    pub fn append(&mut self, batches: &[u8], end: OffsetAndEpoch) -> io::Result<()> {
        self.append_unsynced(batches, end)?;
        self.sync()
    }

    /// As [`append`](MetadataLog::append), but the batches may be lost with the machine.
    ///
    /// # Errors
    /// As [`append`](MetadataLog::append).
    pub fn append_unsynced(&mut self, batches: &[u8], end: OffsetAndEpoch) -> io::Result<()> {
        self.change(|log| {
            log.disk.write_at(&log.active, batches, log.active_bytes)?;
            log.active_bytes += batches.len() as u64;
            log.end = end;
            Ok(())
        })
    }

    /// Makes all batches durable.
    ///
    /// # Errors
    /// As [`append`](MetadataLog::append).
    pub fn sync(&mut self) -> io::Result<()> {
        self.change(|log| log.disk.sync_data(&log.active))?;
        if let Err(error) = self.synced_end.write(&self.disk, &self.directory, self.end.offset) {
            warn!(%error, "could not record the end of the metadata log");
        }
        Ok(())
    }

    /// Removes all batches from the one that begins at `to.offset`.
    ///
    /// # Errors
    /// As [`append`](MetadataLog::append).
    pub fn truncate(&mut self, to: OffsetAndEpoch) -> io::Result<()> {
        self.change(|log| {
            log.synced_end.remove(&log.disk, &log.directory)?;
            while log.segments.len() > 1 && log.segments.last().is_some_and(|base| *base > to.offset) {
                let base = log.segments.pop().expect("there are several");
                log.disk.remove_file(&segment::file_path(&log.directory, base, segment::LOG))?;
                // After a power failure, the segment must not follow one that was shortened.
                log.disk.sync_folder(&log.directory)?;
            }
            let base = *log.segments.last().expect("a log has a segment");
            let path = segment::file_path(&log.directory, base, segment::LOG);
            log.active = log.disk.open(&path)?;
            let (bytes, mut at) = (fs::read(&path)?, 0);
            while let Ok(batch) = BatchView::parse(&bytes[at..])
                && batch.info().base_offset < to.offset
            {
                at += batch.bytes().len();
            }
            log.disk.set_length(&log.active, at as u64)?;
            log.disk.sync_data(&log.active)?;
            (log.active_bytes, log.reserved_to, log.end) = (at as u64, 0, to);
            Ok(())
        })
    }

    /// Deletes the segments below a snapshot that ends at `snapshot`. Later batches go to a new segment, so that the next snapshot can
    /// delete this one. If the disk is full, the log stays as it is.
    ///
    /// # Errors
    /// As [`append`](MetadataLog::append).
    pub fn delete_old_segments(&mut self, snapshot: Offset) -> io::Result<()> {
        if self.active_bytes > 0 {
            match create_segment(&self.disk, &self.directory, self.end.offset) {
                Ok(file) => {
                    (self.active, self.active_bytes, self.reserved_to) = (file, 0, 0);
                    self.segments.push(self.end.offset);
                }
                Err(error) if error.is_disk_full() => {
                    warn!(%error, "disk full; the metadata log keeps its old segments");
                    return Ok(());
                }
                Err(error) => return self.change(|_| Err(io::Error::other(error.to_string()))),
            }
        }
        while let [oldest, next, ..] = self.segments[..]
            && next <= snapshot
        {
            self.change(|log| log.disk.remove_file(&segment::file_path(&log.directory, oldest, segment::LOG)))?;
            self.segments.remove(0);
        }
        Ok(())
    }

    /// Removes all batches, after a snapshot of another log was saved. The log continues where that ends.
    ///
    /// # Errors
    /// A file cannot be created or removed.
    pub fn restart(&mut self, snapshot: OffsetAndEpoch) -> Result<(), Error> {
        self.synced_end.remove(&self.disk, &self.directory).map_err(Error::io("change", &self.directory))?;
        self.active = create_segment(&self.disk, &self.directory, snapshot.offset)?;
        self.segments = vec![snapshot.offset];
        (self.active_bytes, self.reserved_to, self.end, self.is_broken) = (0, 0, snapshot, false);
        self.remove_foreign_segments()
    }

    /// The size of the batches that were appended since the last call of [`delete_old_segments`](MetadataLog::delete_old_segments).
    pub fn active_bytes(&self) -> u64 {
        self.active_bytes
    }

    /// Removes segments that do not belong to the log.
    fn remove_foreign_segments(&self) -> Result<(), Error> {
        for name in partition_directory::names(&self.directory)?.unwrap_or_default() {
            if segment::parse_file_name(&name, segment::LOG).is_some_and(|base| !self.segments.contains(&base)) {
                checkpoint::remove(&self.disk, &self.directory.join(name))?;
            }
        }
        Ok(())
    }

    fn change(&mut self, change: impl FnOnce(&mut MetadataLog) -> io::Result<()>) -> io::Result<()> {
        if self.is_broken {
            return Err(io::Error::other("an earlier write to the metadata log failed"));
        }
        let changed = change(self);
        self.is_broken = changed.is_err();
        changed
    }
}

fn remove_temporary(disk: &Disk, directory: &Path) -> Result<(), Error> {
    for name in
        partition_directory::names(directory)?.unwrap_or_default().iter().filter(|name| name.ends_with(TEMPORARY))
    {
        checkpoint::remove(disk, &directory.join(name))?;
    }
    Ok(())
}

fn create_segment(disk: &Disk, directory: &Path, base: Offset) -> Result<File, Error> {
    let path = segment::file_path(directory, base, segment::LOG);
    let file = disk.create(&path).map_err(Error::io("create", &path))?;
    checkpoint::sync_directory(disk, directory)?;
    Ok(file)
}

/// The batch at the front, if it is valid and continues the log.
fn valid_batch(bytes: &[u8], base: Offset) -> Option<BatchView<'_>> {
    let batch = BatchView::parse(bytes).ok()?;
    let (info, is_valid) = (*batch.info(), batch.verify_crc());
    (is_valid && info.base_offset == base && info.last_offset_delta >= 0).then_some(batch)
}

/// Whether a valid batch of a later offset begins anywhere after the first byte.
fn has_batch_after(bytes: &[u8], base: Offset) -> bool {
    (1..bytes.len()).any(|at| {
        BatchView::parse(&bytes[at..]).is_ok_and(|batch| batch.info().base_offset > base && batch.verify_crc())
    })
}
