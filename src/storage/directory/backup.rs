//! Copies a data directory while a broker may be using it. A broker that starts with the copy recovers it as after a machine failure.
//!
//! Invariants:
//! * the original directory is not changed, and its broker is not involved;
//! * the copy of each partition has the state of one moment, whatever retention and the cleaner do: all files are opened before the first
//!   one is read, and opened again if a file was added, removed or replaced meanwhile;
//! * the checkpoints are read at that moment, too, so that they match the files: everything below the recovery point is copied, and offsets
//!   are missing only below it;
//! * the copy has all records that were acknowledged when it began, because these are in the page cache or in the journal;
//! * the copy has a journal only for entries whose segments are missing;
//! * committed offsets are copied before the records they refer to, and the metadata last. So no group is ahead of its topic in the copy,
//!   and no partition is unknown;
//! * an incomplete copy has neither `meta.properties` nor a metadata log, from which a broker would recreate that file.
//!
//! Called by the command line. A plain file copy guarantees none of this: the cleaner may move a record from a segment that was not copied
//! yet to one that was.

use crate::directory::boot::{self, BootRecord};
use crate::directory::checkpoint_files::{self, CheckpointFiles, LogStartsFile};
use crate::directory::partition_directory::{self, CLUSTER_METADATA};
use crate::directory::properties::{FILE_NAME, FormattedBy, MetaProperties};
use crate::directory::unreplayed::needed_journal;
use crate::metadata_log::{directory, synced_end};
use crate::recovery::tail::{self, Tail};
use crate::runtime::Disk;
use crate::segment::headers::{Fault, Headers};
use crate::system::{self, FileStatus};
use crate::types::{BrokerId, ClusterId, IsoTime, TopicPartition};
use crate::{Error, segment};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Segments are replaced by a few renames, and added by the creation of one file, so few attempts coincide with that.
const TRIES_MAX: u32 = 1000;
const PAUSE: Duration = Duration::from_millis(5);

/// Files that belong to neither a log nor the metadata log, and one that changes in place and could be ahead of the copy.
const LEFT_OUT: [&str; 5] = [segment::DELETED, segment::LOST, ".tmp", ".lock", synced_end::FILE_NAME];

/// The directory of the metadata log until the copy is complete.
const UNFINISHED_METADATA: &str = "unfinished-backup";

/// The result of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The cluster that the directory belongs to.
    pub cluster_id: ClusterId,
    /// The node that the directory belongs to.
    pub node_id: BrokerId,
    /// The number of partitions.
    pub partitions: usize,
    /// The total size of all files.
    pub bytes: u64,
}

/// Copies the data directory `from` to `to`, which must be new or empty. The copy records the time `now`.
///
/// # Errors
/// `from` does not belong to Klamm, `to` is not empty, or a file cannot be read or written. The incomplete copy then stays.
pub fn back_up(from: &Path, to: &Path, now: SystemTime) -> Result<Backup, Error> {
    let refuse = |why: &str| Error::NoBackup { from: from.into(), to: to.into(), why: why.into() };
    let meta = MetaProperties::read(&from.join(FILE_NAME))?;
    let meta = meta.filter(|meta| meta.formatted_by == FormattedBy::Us);
    let meta = meta.ok_or_else(|| refuse("the source is not a data directory of Klamm"))?;
    if let Some(name) = broken_link(from) {
        return Err(refuse(&format!("the directory of {name} is a link whose target is missing")));
    }
    let disk = Disk::system();
    // If a directory does not exist yet, its nearest existing parent counts.
    let resolved = |path: &Path| path.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();
    if resolved(&std::path::absolute(to).map_err(Error::io("find", to))?).starts_with(resolved(from)) {
        return Err(refuse("the target is inside the source"));
    }
    if !to.exists() {
        disk.create_folders(to).map_err(Error::io("create", to))?;
        // The owner of a directory can change its mode, unless the file system has no modes.
        let _ = system::restrict_like(to, from);
    }
    if fs::read_dir(to).map_err(Error::io("list", to))?.next().is_some() {
        return Err(refuse("the target is not empty"));
    }
    let (from, to) = (&system::literal_path(from), &system::literal_path(to));
    // Read first, because a broker that starts removes it. An error comes later: a broker would accept an empty copy.
    let journal = needed_journal(from);
    let mut copying = Copying {
        disk: &disk,
        from,
        to,
        checkpoints: CheckpointCache::default(),
        copied: CheckpointFiles::default(),
        bytes: 0,
    };
    let mut count = 0;
    for is_internal in [true, false] {
        // List the directories again: the copied offsets and transactions may refer to the first records of a partition.
        let names = partition_directory::directories(from)?.into_iter().filter(|name| name != CLUSTER_METADATA);
        let partitions = BTreeSet::from_iter(names.filter_map(|name| partition_directory::parse_directory_name(&name)));
        for partition in partitions.iter().filter(|partition| partition.topic.is_internal() == is_internal) {
            count += usize::from(copying.partition(partition)?);
        }
    }
    // A journal without this mark shows the next start that an earlier version has changed the segments.
    let may_have_journal = journal?.write_to_backup(&disk, to)? && meta.may_have_journal;
    let metadata = directory::find(from)?.join(CLUSTER_METADATA);
    let unfinished = to.join(UNFINISHED_METADATA);
    copying
        .copy_directory(&metadata, &unfinished, |_| Ok(()))?
        .ok_or_else(|| refuse("the source has no metadata log"))?;
    let Copying { copied, bytes, .. } = copying;
    CheckpointFiles::default().replace(&disk, copied, to)?;
    let failed = BootRecord::read(&from.join(boot::FILE_NAME))?.map(|boot| boot.failed).unwrap_or_default();
    let time = IsoTime::format_utc(now, 0);
    BootRecord::for_backup(time, failed).write(&disk, &to.join(boot::FILE_NAME))?;
    system::sync_tree(to).map_err(Error::io("sync", to))?;
    disk.rename(&unfinished, &to.join(CLUSTER_METADATA)).map_err(Error::io("rename", &unfinished))?;
    let (cluster_id, node_id) = (meta.cluster_id.clone(), meta.node_id);
    MetaProperties { may_have_journal, ..meta }.write(&disk, &to.join(FILE_NAME))?;
    Ok(Backup { cluster_id, node_id, partitions: count, bytes })
}

/// A partition whose directory is a link that leads nowhere, as when its disk is not mounted.
fn broken_link(directory: &Path) -> Option<TopicPartition> {
    let links =
        fs::read_dir(directory).ok()?.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
    let mut broken = links.filter(|link| !link.path().exists());
    broken.find_map(|link| partition_directory::parse_directory_name(link.file_name().to_str()?))
}

struct Copying<'a> {
    disk: &'a Disk,
    from: &'a Path,
    to: &'a Path,
    checkpoints: CheckpointCache,
    /// The checkpoints of the copy.
    copied: CheckpointFiles,
    bytes: u64,
}

/// An open file in a directory.
struct Opened {
    name: String,
    file: File,
    /// The inode number.
    number: u64,
}

impl Copying<'_> {
    /// Copies a partition. Returns whether it still existed.
    fn partition(&mut self, partition: &TopicPartition) -> Result<bool, Error> {
        let from = self.from;
        let mut checkpoints = std::mem::take(&mut self.checkpoints);
        let name = partition.to_string();
        let is_copied = self.copy_directory(&from.join(&name), &self.to.join(&name), |copied| {
            let now = checkpoints.now(from)?;
            if now.recovery_points.is_some() {
                copied.recovery_points.get_or_insert_default();
            }
            if now.log_starts_file == LogStartsFile::Lost {
                copied.log_starts_file = LogStartsFile::Lost;
            }
            copied.remove(partition);
            copied.copy_lines(partition, now);
            Ok(())
        });
        self.checkpoints = checkpoints;
        Ok(is_copied?.is_some())
    }

    /// Copies the files of a directory as they are at one moment, and calls `on_opened` at that moment. `None` if the directory does not exist.
    fn copy_directory(
        &mut self,
        from: &Path,
        to: &Path,
        mut on_opened: impl FnMut(&mut CheckpointFiles) -> Result<(), Error>,
    ) -> Result<Option<()>, Error> {
        let mut tries = 0;
        let files = loop {
            let Some(names) = names_of(from)? else { return Ok(None) };
            if let Some(files) = open_all(from, &names)? {
                on_opened(&mut self.copied)?;
                if is_unchanged(from, &names, &files)? {
                    break files;
                }
            }
            tries += 1;
            if tries == TRIES_MAX {
                let source = io::Error::new(io::ErrorKind::TimedOut, "its files keep changing");
                return Err(Error::io("copy", from)(source));
            }
            std::thread::sleep(PAUSE);
        };
        self.disk.create_folder(to).map_err(Error::io("create", to))?;
        let active = files.iter().filter_map(|file| segment::parse_file_name(&file.name, segment::LOG)).max();
        for Opened { name, file, .. } in &files {
            let path = from.join(name);
            let length = match segment::parse_file_name(name, segment::LOG) {
                Some(base) if Some(base) == active => end_of_batches(file, &path, length_of(file, &path)?)?,
                _ => u64::MAX,
            };
            let target = to.join(name);
            let mut copy = self.disk.create(&target).map_err(Error::io("create", &target))?;
            // `end_of_batches` may have moved the file position.
            let mut source = file;
            source.rewind().map_err(Error::io("read", &path))?;
            // The kernel copies the data. Some file systems share the blocks instead.
            self.bytes += io::copy(&mut source.take(length), &mut copy).map_err(Error::io("copy", &path))?;
        }
        Ok(Some(()))
    }
}

/// The sorted names of the files to copy.
fn names_of(directory: &Path) -> Result<Option<Vec<String>>, Error> {
    let names = partition_directory::names(directory)?;
    Ok(names.map(|mut names| {
        names.retain(|name| !LEFT_OUT.iter().any(|ending| name.ends_with(ending)));
        names.sort_unstable();
        names
    }))
}

/// Opens all files. `None` if one of them no longer exists.
fn open_all(directory: &Path, names: &[String]) -> Result<Option<Vec<Opened>>, Error> {
    let mut files = Vec::new();
    for name in names {
        let path = directory.join(name);
        let file = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(Error::io("open", &path))?,
        };
        let number = FileStatus::of(&file).map_err(Error::io("inspect", &path))?.number;
        files.push(Opened { name: name.clone(), file, number });
    }
    Ok(Some(files))
}

fn is_unchanged(directory: &Path, names: &[String], files: &[Opened]) -> Result<bool, Error> {
    if names_of(directory)?.as_deref() != Some(names) {
        return Ok(false);
    }
    // An inode number is not reused while the file is open.
    Ok(files
        .iter()
        .all(|file| FileStatus::at(&directory.join(&file.name)).is_ok_and(|found| found.number == file.number)))
}

/// The end of the last whole batch. After it there is preallocated space, or a batch that is being stored. If the log is damaged, the whole
/// file is copied.
fn end_of_batches(file: &File, path: &Path, mut length: u64) -> Result<u64, Error> {
    loop {
        match end_within(file, path, length) {
            // The broker rolled the segment during the scan and removed its preallocated space.
            Err(_) if length_of(file, path)? < length => length = length_of(file, path)?,
            result => return result,
        }
    }
}

fn length_of(file: &File, path: &Path) -> Result<u64, Error> {
    Ok(file.metadata().map_err(Error::io("inspect", path))?.len())
}

fn end_within(file: &File, path: &Path, length: u64) -> Result<u64, Error> {
    let last_batch_from = |start| {
        let (mut headers, mut last) = (Headers::new(file, None, start, length), start..start);
        loop {
            match headers.next() {
                Ok(Some((position, batch))) => last = position..position + u64::from(batch.size_bytes),
                Ok(None) | Err(Fault::Broken { .. }) => return Ok(last),
                Err(fault @ Fault::Io(_)) => return Err(fault.at(path)),
            }
        }
    };
    let last = last_batch_from(0)?;
    let tail = tail::inspect(file, last.end, length).map_err(Error::io("read", path))?;
    // Batches appended during the scan look like damage. Leave them out, so that the backup does not chase a busy producer.
    let is_damaged = matches!(tail, Tail::Damaged { .. }) && last_batch_from(last.start)? == last;
    Ok(if is_damaged { u64::MAX } else { last.end })
}

/// The checkpoint files of the original directory. They are read again when one was replaced.
#[derive(Default)]
struct CheckpointCache {
    known: Option<(Vec<Option<FileStatus>>, CheckpointFiles)>,
}

impl CheckpointCache {
    fn now(&mut self, directory: &Path) -> Result<&CheckpointFiles, Error> {
        let names = [
            checkpoint_files::RECOVERY_POINTS,
            checkpoint_files::LOG_STARTS,
            checkpoint_files::HIGH_WATERMARKS,
            checkpoint_files::CLEANED,
        ];
        let identities: Vec<_> = names.iter().map(|name| FileStatus::at(&directory.join(name)).ok()).collect();
        if self.known.as_ref().is_none_or(|(known, _)| *known != identities) {
            self.known = Some((identities, CheckpointFiles::read(directory)?));
        }
        Ok(&self.known.as_ref().expect("it was just read").1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataDirectory;
    use crate::record::BatchBuilder;
    use crate::system::FileExt;
    use crate::types::{Offset, TimestampMs};

    #[test]
    fn a_segment_may_shrink_while_it_is_read_and_a_damaged_one_is_copied_whole() {
        let (file, path) = (tempfile::tempfile().unwrap(), Path::new("0.log"));
        let mut builder = BatchBuilder::new(Offset(0));
        builder.append(TimestampMs(1), None, Some(b"value"), &[]);
        let batch = builder.build();
        file.write_all_at(&batch, 0).unwrap();
        assert!(end_within(&file, path, 1 << 20).is_err());
        assert_eq!(end_of_batches(&file, path, 1 << 20).unwrap(), batch.len() as u64);

        file.set_len(1 << 20).unwrap();
        // After a gap, and with an offset that does not follow.
        for position in [4096, batch.len() as u64] {
            file.write_all_at(&batch, position).unwrap();
            assert_eq!(end_of_batches(&file, path, 1 << 20).unwrap(), u64::MAX);
        }
    }

    #[test]
    fn a_backup_needs_a_directory_of_its_own_and_a_refused_one_changes_nothing() {
        let root = tempfile::tempdir().unwrap();
        let (data, full) = (root.path().join("data"), root.path().join("full"));
        let mut directory = DataDirectory::open(&data, BrokerId(1)).unwrap();
        directory.format(&ClusterId::random()).unwrap();
        fs::create_dir(data.join(CLUSTER_METADATA)).unwrap();
        fs::write(data.join(CLUSTER_METADATA).join("log"), b"entries").unwrap();
        fs::create_dir(&full).unwrap();
        fs::write(full.join("x"), b"mine").unwrap();
        let back_up = |to: &Path| back_up(&data, to, SystemTime::UNIX_EPOCH).map_err(|error| error.to_string());
        let names = || fs::read_dir(&data).unwrap().count();
        let before = names();
        for (to, why) in
            [(data.join("a/b"), "is inside the source"), (data.clone(), "is inside the source"), (full, "is not empty")]
        {
            assert!(back_up(&to).unwrap_err().ends_with(why), "{}", to.display());
        }
        assert_eq!(names(), before);
        let copy = root.path().join("new/copy");
        assert_eq!(back_up(&copy).unwrap().cluster_id, *directory.cluster_id().unwrap());
        assert_eq!(fs::read(copy.join(CLUSTER_METADATA).join("log")).unwrap(), b"entries");
        assert!(fs::read_to_string(copy.join("klamm.boot")).unwrap().contains("backup 1970-01-01T00:00:00Z"));
    }
}
