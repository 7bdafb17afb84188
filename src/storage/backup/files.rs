//! Copies the files of a log as they are at one moment, and brings such a copy up to date.
//!
//! Invariant: all files are opened before the first one is read, and opened again if a file was added, removed or replaced meanwhile. So
//! retention and the cleaner may continue.

use super::PAUSE;
use super::segment_end::SegmentEnd;
use crate::damage::exchange;
use crate::directory_files::properties;
use crate::layout::partition_directory;
use crate::metadata_log::synced_end;
use crate::record::BatchInfo;
use crate::runtime::{Disk, is_disk_full};
use crate::segment::headers::Headers;
use crate::system::{self, FileStatus};
use crate::types::{Offset, TimestampMs};
use crate::{Error, checkpoint, segment};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

/// Segments are replaced by a few renames, and added by the creation of one file, so few attempts coincide with that.
const TRIES_MAX: u32 = 1000;

/// Files that belong to neither a log nor the metadata log, and one that changes in place and is copied separately.
const LEFT_OUT: [&str; 5] = [segment::DELETED, segment::LOST, ".tmp", ".lock", synced_end::FILE_NAME];

/// The files of a log at one moment, sorted by name.
pub(super) struct OpenFiles {
    directory: PathBuf,
    files: Vec<OpenFile>,
}

struct OpenFile {
    name: String,
    file: File,
    status: FileStatus,
}

/// What the copy of a log contains.
#[derive(Default)]
pub(super) struct CopiedFiles {
    /// Sorted by name.
    files: Vec<CopiedFile>,
    /// The place of the active segment in `files`, and its end.
    active: Option<(usize, SegmentEnd)>,
}

struct CopiedFile {
    name: String,
    original: FileStatus,
    bytes: u64,
}

impl OpenFiles {
    /// Calls `on_opened` at the moment that the files show. `None` if the directory does not exist.
    pub(super) fn open(
        directory: &Path,
        mut on_opened: impl FnMut() -> Result<(), Error>,
    ) -> Result<Option<OpenFiles>, Error> {
        for _ in 0..TRIES_MAX {
            let Some(names) = names_of(directory)? else { return Ok(None) };
            if let Some(files) = open_all(directory, &names)? {
                on_opened()?;
                if is_unchanged(directory, &names, &files)? {
                    return Ok(Some(OpenFiles { directory: directory.into(), files }));
                }
            }
            std::thread::sleep(PAUSE);
        }
        Err(Error::io("copy", directory)(io::Error::new(io::ErrorKind::TimedOut, "its files keep changing")))
    }

    /// Whether a batch that is newer than `since` meets a condition. The search in a segment ends at damage.
    pub(super) fn has_batch(&self, since: TimestampMs, is_wanted: impl Fn(&BatchInfo) -> bool) -> bool {
        let is_recent = |one: &&OpenFile| one.status.modified_at / 1_000_000 >= since.0.into();
        self.files.iter().rev().filter(|one| one.is_segment()).filter(is_recent).any(|one| {
            let mut headers = Headers::new(&one.file, None, 0, one.status.bytes).undated();
            let mut batches = std::iter::from_fn(|| headers.next().ok().flatten());
            batches.any(|(_, batch)| batch.max_timestamp > since && is_wanted(&batch))
        })
    }

    /// Copies files that no longer change, with their damage. Returns their size.
    pub(super) fn copy_whole(self, to: &Path) -> Result<u64, Error> {
        let copy = |one: &OpenFile| {
            let target = to.join(&one.name);
            copy_range(&one.file, &target, 0, u64::MAX).map_err(Error::io("write", &target))
        };
        self.files.iter().map(copy).sum()
    }

    /// Copies whatever differs from the `earlier` copy in the directory `to`.
    pub(super) fn copy(self, disk: &Disk, to: &Path, earlier: &CopiedFiles) -> Result<CopiedFiles, Error> {
        for copied in &earlier.files {
            if self.files.binary_search_by_key(&&copied.name, |one| &one.name).is_err() {
                checkpoint::remove(disk, &to.join(&copied.name))?;
            }
        }
        let active = self.files.iter().rposition(OpenFile::is_segment);
        let mut copy = CopiedFiles { files: Vec::with_capacity(self.files.len()), active: None };
        for (place, one) in self.files.into_iter().enumerate() {
            let (path, target) = (self.directory.join(&one.name), to.join(&one.name));
            let start = earlier.reusable_bytes(&one);
            let bytes = if Some(place) == active {
                let end = SegmentEnd::find(&one.file, &path, start)?;
                copy.active = Some((place, end));
                copy_range(&one.file, &target, start, end.bytes())
            } else if start > 0 && start == one.status.bytes {
                Ok(start)
            } else {
                copy_range(&one.file, &target, start, u64::MAX)
            };
            let bytes = bytes.map_err(|error| {
                if is_disk_full(&error) { Error::io("write", &target)(error) } else { Error::io("copy", &path)(error) }
            })?;
            copy.files.push(CopiedFile { name: one.name, original: one.status, bytes });
        }
        Ok(copy)
    }
}

impl OpenFile {
    fn is_segment(&self) -> bool {
        segment::parse_file_name(&self.name, segment::LOG).is_some()
    }
}

impl CopiedFiles {
    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// The offset that the batches have reached, unless a repair is replacing them.
    pub(super) fn end(&self) -> Option<Offset> {
        let (place, end) = self.active.filter(|_| self.files.iter().all(|file| file.name != exchange::FILE_NAME))?;
        Some(end.offset(segment::parse_file_name(&self.files[place].name, segment::LOG)?))
    }

    /// Whether the log in the directory `original` certainly has no newer batch than the copy.
    pub(super) fn is_current(&self, original: &Path) -> bool {
        let ends_there = |(place, end): (usize, SegmentEnd)| {
            let copied = &self.files[place];
            let Ok(file) = File::open(original.join(&copied.name)) else { return false };
            FileStatus::of(&file)
                .is_ok_and(|now| now.number == copied.original.number && end.is_current(&file, now.bytes))
        };
        let are_copied = |names: Vec<String>| names.iter().eq(self.files.iter().map(|file| &file.name));
        self.active.is_none_or(ends_there) && names_of(original).ok().flatten().is_some_and(are_copied)
    }

    /// How much of the beginning of a file the copy has. The status does not show appends to preallocated space.
    fn reusable_bytes(&self, now: &OpenFile) -> u64 {
        let Ok(place) = self.files.binary_search_by_key(&&now.name, |file| &file.name) else { return 0 };
        let copied = &self.files[place];
        match self.active.filter(|(active, _)| *active == place) {
            Some((_, end)) if copied.original.number == now.status.number => end.resume_position(&now.file),
            None if copied.original == now.status && copied.bytes == now.status.bytes => copied.bytes,
            Some(_) | None => 0,
        }
    }
}

/// Creates a folder of the copy, for the users who can read the data directory `from`.
pub(super) fn create_folder(disk: &Disk, from: &Path, folder: &Path) -> Result<(), Error> {
    disk.create_folder(folder).map_err(Error::io("create", folder))?;
    // The owner of a directory can change its mode, unless the file system has no modes.
    let _ = system::restrict_like(folder, &from.join(properties::FILE_NAME));
    Ok(())
}

/// Replaces the target from `start` on. Returns its new length.
fn copy_range(mut source: &File, target: &Path, start: u64, end: u64) -> io::Result<u64> {
    let mut copy = File::options().write(true).create(true).truncate(false).open(target)?;
    source.seek(SeekFrom::Start(start))?;
    copy.seek(SeekFrom::Start(start))?;
    // The kernel copies the data. Some file systems share the blocks instead.
    let length = start + io::copy(&mut source.take(end.saturating_sub(start)), &mut copy)?;
    if copy.metadata()?.len() > length {
        copy.set_len(length)?;
    }
    Ok(length)
}

/// The sorted names of the files to copy.
fn names_of(directory: &Path) -> Result<Option<Vec<String>>, Error> {
    let names = partition_directory::names(directory)?;
    Ok(names.map(|mut names| {
        // Recovery completes the exchange in the copy.
        let is_exchanging = names.iter().any(|name| name == exchange::FILE_NAME);
        names.retain(|name| {
            (is_exchanging && name.ends_with(exchange::STAGED)) || !LEFT_OUT.iter().any(|ending| name.ends_with(ending))
        });
        names.sort_unstable();
        names
    }))
}

/// Opens all files. `None` if one of them no longer exists.
fn open_all(directory: &Path, names: &[String]) -> Result<Option<Vec<OpenFile>>, Error> {
    let mut files = Vec::new();
    for name in names {
        let path = directory.join(name);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(Error::io("open", &path))?,
        };
        let status = FileStatus::of(&file).map_err(Error::io("inspect", &path))?;
        files.push(OpenFile { name: name.clone(), file, status });
    }
    Ok(Some(files))
}

fn is_unchanged(directory: &Path, names: &[String], files: &[OpenFile]) -> Result<bool, Error> {
    if names_of(directory)?.as_deref() != Some(names) {
        return Ok(false);
    }
    // An inode number is not reused while the file is open.
    Ok(files
        .iter()
        .all(|file| FileStatus::at(&directory.join(&file.name)).is_ok_and(|found| found.number == file.status.number)))
}
