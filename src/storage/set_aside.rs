//! Names, lists, reads and removes the records that were set aside: directories that end in `-stray`, and files that end in `.lost`.

use crate::checksums::Checksums;
use crate::epochs;
use crate::epochs::EpochStart;
use crate::layout::partition_directory;
use crate::layout::partition_directory::TIERED;
use crate::layout::partition_directory::{CLUSTER_METADATA, PENDING, STRAY, TRUNCATED, UNCOMMITTED};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::runtime::Disk;
use crate::segment::gaps;
use crate::segment::scanner::{Scanned, Scanner, Span};
use crate::segment::stored::{last_batch, segment_files};
use crate::system::FileExt;
use crate::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition};
use crate::{Error, checkpoint, segment};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};

const CHUNK_BYTES: usize = 1 << 20;
/// A read that selects few batches returns after scanning this much.
const SCANNED_BYTES_MAX: u64 = 64 << 20;
/// A longer name of a topic may not fit into that of the directory, which then has it in [`TOPIC_FILE`].
const UNCUT_NAME_BYTES_MAX: usize = 190;
const TOPIC_FILE: &str = "klamm.topic";

/// Why records were set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetAsideKind {
    /// Their partition may lack them, although they were acknowledged.
    Missing,
    /// They were not replicated before a failover.
    Uncommitted,
    /// They are a replica that was moved, deleted or copied again.
    Spare,
    /// They were cut from a damaged log.
    Damaged,
}

/// A directory or file with records of one partition.
#[derive(Clone, Debug)]
pub struct SetAside {
    /// Its path inside the data directory.
    pub name: String,
    /// The partition.
    pub partition: TopicPartition,
    /// Why it exists.
    pub kind: SetAsideKind,
    path: PathBuf,
}

/// Whole, intact batches.
#[derive(Debug, Default)]
pub struct SetAsideChunk {
    /// Their bytes.
    pub batches: Vec<u8>,
    /// The offsets of the damage that was left out. They may include intact ones.
    pub damaged: Vec<Range<Offset>>,
    /// The number of a file and a position in it, at which the next read continues.
    pub next: Option<(usize, u64)>,
}

impl SetAside {
    /// The directories. Blocks on the disk.
    ///
    /// # Errors
    /// The data directory cannot be read.
    pub fn directories(data: &Path) -> Result<Vec<SetAside>, Error> {
        Ok(partition_directory::sorted_names(data)?.iter().filter_map(|name| SetAside::parse(data, name)).collect())
    }

    /// The directories and the files. Reads the directory of each partition.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn all(data: &Path) -> Result<Vec<SetAside>, Error> {
        let mut all = SetAside::directories(data)?;
        let directories = partition_directory::directories(data)?;
        for directory in directories.iter().filter(|name| partition_directory::parse_directory_name(name).is_some()) {
            let files = partition_directory::names(&data.join(directory))?.unwrap_or_default();
            let lost = files.iter().filter(|file| file.ends_with(segment::LOST));
            all.extend(lost.filter_map(|file| SetAside::parse(data, &format!("{directory}/{file}"))));
        }
        Ok(all)
    }

    /// `None` unless Klamm gives such names. They come from clients too, and must not reach other files.
    pub fn parse(data: &Path, name: &str) -> Option<SetAside> {
        let (partition, rest, kind) = match name.split_once('/') {
            Some((partition, file)) => (partition, file.strip_suffix(segment::LOST)?, SetAsideKind::Damaged),
            None => {
                let (partition, rest) = name.rsplit_once('.')?;
                let kinds = [
                    (TRUNCATED, SetAsideKind::Missing),
                    (UNCOMMITTED, SetAsideKind::Uncommitted),
                    (PENDING, SetAsideKind::Spare),
                    (STRAY, SetAsideKind::Spare),
                ];
                kinds.into_iter().find_map(|(suffix, kind)| Some((partition, rest.strip_suffix(suffix)?, kind)))?
            }
        };
        let is_valid =
            partition != CLUSTER_METADATA && rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'.');
        let mut partition = partition_directory::parse_directory_name(partition).filter(|_| is_valid)?;
        if partition.topic.as_str().len() > UNCUT_NAME_BYTES_MAX {
            let whole = std::fs::read_to_string(data.join(name).join(TOPIC_FILE)).unwrap_or_default();
            partition.topic = TopicName::new(&whole).unwrap_or(partition.topic);
        }
        Some(SetAside { name: name.into(), partition, kind, path: data.join(name) })
    }

    /// The same records, even if they have become spare since they were listed.
    #[must_use]
    pub fn current(self) -> SetAside {
        let spare = self.spare_name().filter(|name| self.path.with_file_name(name).exists());
        spare.and_then(|name| SetAside::parse(self.path.parent()?, &name)).unwrap_or(self)
    }

    /// The id of its topic.
    pub fn topic_id(&self) -> Option<TopicId> {
        let directory = if self.kind == SetAsideKind::Damaged { self.path.parent()? } else { &self.path };
        partition_directory::read_topic_id(directory).ok()?
    }

    /// The offsets of its records that nobody has deleted, and the size of its files.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn extent(&self) -> Result<(Range<Offset>, u64), Error> {
        let files = segment_files(&self.path)?;
        let bytes = files.iter().filter_map(|(_, path)| path.metadata().ok()).map(|file| file.len()).sum();
        let start = files.first().map_or(Offset::ZERO, |(base, _)| *base).max(self.deleted_end());
        Ok((start..last_batch(&files)?.map_or(start, |last| last.next_offset().max(start)), bytes))
    }

    /// The offset below which its records were deleted: both its leader epochs and their copy begin there or later.
    pub fn deleted_end(&self) -> Offset {
        let start = |epochs: &[EpochStart]| epochs.first().map(|first| first.start);
        let copied = Checksums::read(&self.path).ok().flatten().map(|copy| start(&copy.epochs).unwrap_or(copy.end));
        start(&self.epochs()).min(copied).unwrap_or(Offset::ZERO)
    }

    /// The leader epoch of one of its batches, if its list of epochs confirms it.
    pub fn confirmed_epoch(&self, batch: &BatchInfo) -> Option<LeaderEpoch> {
        epochs::epoch_at(&self.epochs(), batch.last_offset()).filter(|listed| *listed == batch.leader_epoch)
    }

    fn epochs(&self) -> Vec<EpochStart> {
        epochs::read_entries(&self.path.join(epochs::FILE_NAME)).unwrap_or_default()
    }

    /// The header of its last intact batch.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn last_batch(&self) -> Result<Option<BatchInfo>, Error> {
        last_batch(&segment_files(&self.path)?)
    }

    /// Reads the wanted batches from a [place](SetAsideChunk::next) on. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn read(
        &self,
        (file, position): (usize, u64),
        is_wanted: impl Fn(&BatchInfo) -> bool,
    ) -> Result<SetAsideChunk, Error> {
        let mut chunk = SetAsideChunk::default();
        let files = segment_files(&self.path)?;
        let Some((base, path)) = files.get(file) else { return Ok(chunk) };
        let mut scanner = Scanner::open(path, *base)?;
        scanner.bytes.start = position;
        let listed = self.epochs();
        let end = files.get(file + 1).map_or(Offset(i64::MAX), |(next, _)| *next);
        if file == 0 && files.len() > 1 && scanner.bytes.end == 0 && !gaps::exist(&self.path) {
            // Recovery has found nothing of these records.
            chunk.damaged.push(*base..end);
        }
        while let Some(scanned) = scanner.next()? {
            match scanned {
                Scanned::Batch(bytes, batch) if is_wanted(&batch) => {
                    // If either is damaged, the later epoch could make the records pass for those of a later leader.
                    let leader_epoch = epochs::epoch_at(&listed, batch.last_offset())
                        .map_or(batch.leader_epoch, |listed| listed.min(batch.leader_epoch));
                    chunk.batches.extend(BatchInfo { leader_epoch, ..batch }.to_header());
                    scanner.read(bytes.start + HEADER_BYTES as u64..bytes.end, |piece| chunk.batches.extend(piece))?;
                }
                Scanned::Batch(..) => {}
                Scanned::Damage(Span { offsets, .. }) if !offsets.is_empty() => chunk.damaged.push(offsets),
                Scanned::Damage(Span { bytes, offsets }) => {
                    chunk.damaged.extend(scanner.has_contents(bytes)?.then_some(offsets.start..end));
                }
            }
            if chunk.batches.len() >= CHUNK_BYTES || scanner.bytes.start - position >= SCANNED_BYTES_MAX {
                break;
            }
        }
        chunk.next = Some(if scanner.bytes.is_empty() { (file + 1, 0) } else { (file, scanner.bytes.start) });
        Ok(chunk)
    }

    /// Keeps it, but no longer as [missing](SetAsideKind::Missing). Blocks on the disk.
    ///
    /// # Errors
    /// It cannot be renamed.
    pub fn keep_as_spare(&self, disk: &Disk) -> Result<(), Error> {
        let Some(name) = self.spare_name() else { return Ok(()) };
        disk.rename(&self.path, &self.path.with_file_name(name)).map_err(Error::io("rename", &self.path))?;
        self.sync_name(disk)
    }

    /// Whether it is spare only if the remaining replicas last until it is replaced.
    pub fn is_pending(&self) -> bool {
        self.name.ends_with(PENDING)
    }

    /// Makes a pending replica missing if it ends before an unclean election, or else spare if it `is_replaced`. Blocks on the disk.
    ///
    /// # Errors
    /// It cannot be renamed.
    pub fn settle(&self, disk: &Disk, unclean_epoch: Option<LeaderEpoch>, is_replaced: bool) -> Result<(), Error> {
        let suffix = suffix_for(&self.path, unclean_epoch, if is_replaced { STRAY } else { PENDING });
        let Some(stem) = self.name.strip_suffix(PENDING).filter(|_| suffix != PENDING) else { return Ok(()) };
        match disk.rename(&self.path, &self.path.with_file_name(format!("{stem}{suffix}"))) {
            // Another thread has settled it.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            other => other.map_err(Error::io("rename", &self.path)),
        }
    }

    fn spare_name(&self) -> Option<String> {
        self.name.strip_suffix(TRUNCATED).or(self.name.strip_suffix(PENDING)).map(|stem| format!("{stem}{STRAY}"))
    }

    /// Deletes it, if it exists. Blocks on the disk.
    ///
    /// # Errors
    /// It cannot be deleted.
    pub fn remove(&self, disk: &Disk) -> Result<(), Error> {
        if self.path.is_dir() && !self.path.is_symlink() {
            disk.remove_folder(&self.path).map_err(Error::io("remove", &self.path))?;
        } else {
            checkpoint::remove(disk, &self.path)?;
        }
        self.sync_name(disk)
    }

    /// Otherwise a power failure would bring its alarm back.
    fn sync_name(&self, disk: &Disk) -> Result<(), Error> {
        self.path
            .parent()
            .filter(|parent| parent.exists())
            .map_or(Ok(()), |parent| checkpoint::sync_directory(disk, parent))
    }
}

/// Stores the name of the topic in a directory that is set aside, if the directory's own name may cut it.
pub(crate) fn keep_topic_name(disk: &Disk, directory: &Path, topic: &TopicName) -> Result<(), Error> {
    if topic.as_str().len() <= UNCUT_NAME_BYTES_MAX {
        return Ok(());
    }
    checkpoint::replace(disk, &directory.join(TOPIC_FILE), topic.as_str().as_bytes())
}

/// Lets the copy of a closed log's epochs confirm a deletion, before the log loses its line in the checkpoint.
pub(crate) fn confirm_deleted(disk: &Disk, directory: &Path, end: Offset) -> Result<(), Error> {
    let mut copy = Checksums::read(directory)?.unwrap_or_default();
    copy.epochs.drain(..copy.epochs.partition_point(|entry| entry.start <= end).saturating_sub(1));
    copy.epochs.iter_mut().for_each(|entry| entry.start = entry.start.max(end));
    copy.end = copy.end.max(end);
    copy.write(disk, directory)
}

/// The suffix with which a replica is set aside. Its partition may lack records of epochs before `unclean_epoch`.
pub(crate) fn suffix_for(
    directory: &Path,
    unclean_epoch: Option<LeaderEpoch>,
    otherwise: &'static str,
) -> &'static str {
    let is_tiered = || directory.join(TIERED).exists();
    let may_be_missing =
        |unclean| last_epoch(directory).map_or(true, |last| last.map_or_else(is_tiered, |last| last < unclean));
    if unclean_epoch.is_some_and(may_be_missing) { TRUNCATED } else { otherwise }
}

/// The leader epoch of the last intact batch in the directory of a partition.
pub(crate) fn last_epoch(directory: &Path) -> Result<Option<LeaderEpoch>, Error> {
    Ok(last_batch(&segment_files(directory)?)?.map(|batch| batch.leader_epoch))
}

/// Copies a part of a file to a new file durably, before it is cut off.
pub(crate) fn copy_part(disk: &Disk, from: &Path, part: Range<u64>, to: &Path) -> Result<(), Error> {
    let source = File::open(from).map_err(Error::io("open", from))?;
    let copy = disk.create(to).map_err(Error::io("create", to))?;
    let mut position = part.start;
    let mut block = Vec::new();
    while position < part.end {
        block.resize((CHUNK_BYTES as u64).min(part.end - position) as usize, 0);
        source.read_exact_at(&mut block, position).map_err(Error::io("read", from))?;
        disk.write_at(&copy, &block, position - part.start).map_err(Error::io("write", to))?;
        position += block.len() as u64;
    }
    disk.sync_data(&copy).map_err(Error::io("sync", to))
}

/// `NAME.lost`, or `NAME.1.lost` and so on if that exists.
pub(crate) fn free_name(path: &Path) -> PathBuf {
    let name = |middle: String| {
        let mut name = path.as_os_str().to_owned();
        name.push(middle + segment::LOST);
        PathBuf::from(name)
    };
    let numbered = (1_u32..).map(|number| format!(".{number}"));
    let names = std::iter::once(String::new()).chain(numbered).map(name);
    names.into_iter().find(|path| !path.exists()).expect("there are more numbers than files")
}
