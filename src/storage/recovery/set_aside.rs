//! Sets the unusable end of a log aside after a machine failure, so that it can still be examined.
//!
//! Zeros look the same whether a write was unfinished or the disk has lost it. So intact batches after them may have been acknowledged, and
//! go to a [pending](crate::SetAside::is_pending) directory. Other data is kept in files that end in `.lost`. Whole segments are renamed;
//! the end of a segment is copied.
//!
//! Invariant: after an interruption, the next start can repeat the work, because it finds the same damage. Therefore the last segments are
//! set aside first, and the damaged one is cut last. If the whole log is set aside, the first segments go first.

use super::directory::Directory;
use crate::epochs;
use crate::layout::partition_directory::{METADATA, PENDING, unique_name};
use crate::segment::{self, Segment};
use crate::set_aside::{copy_part, free_name, keep_topic_name};
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// Sets aside the bytes between two positions of `segment`, and all segments after it. `offset` is the new log end. The caller then cuts
/// the segment.
pub(super) fn set_end_aside(
    directory: &Directory<'_>,
    segment: &Segment,
    (start, end): (u64, u64),
    offset: Offset,
    after: &[Arc<Segment>],
) -> Result<(), Error> {
    set_segments_aside(directory, after.iter().rev())?;
    if end > start {
        let to = free_name(&segment::file_path(directory.path, offset, segment::LOG));
        copy_part(directory.disk, &segment.path(directory.path, segment::LOG), start..end, &to)?;
    }
    Ok(())
}

/// The same into a new directory, which is returned.
pub(super) fn set_records_aside(
    directory: &Directory<'_>,
    name: &TopicPartition,
    (segment, part): (&Segment, Range<u64>),
    offset: Offset,
    after: &[Arc<Segment>],
) -> Result<PathBuf, Error> {
    let Directory { disk, path, .. } = *directory;
    let aside = path.with_file_name(unique_name(name, PENDING));
    disk.create_folder(&aside).map_err(Error::io("create", &aside))?;
    let copy = || {
        for file in [METADATA, epochs::FILE_NAME] {
            checkpoint::replace(disk, &aside.join(file), &checkpoint::read_or_empty(&path.join(file))?)?;
        }
        keep_topic_name(disk, &aside, &name.topic)?;
        copy_part(disk, &segment.path(path, segment::LOG), part, &segment::file_path(&aside, offset, segment::LOG))?;
        path.parent().map_or(Ok(()), |data| checkpoint::sync_directory(disk, data))
    };
    // The log still has all records, and the next attempt needs the space.
    copy().inspect_err(|_| _ = disk.remove_folder(&aside))?;
    for segment in after.iter().rev() {
        let [from, to] = [path, &aside].map(|folder| segment.path(folder, segment::LOG));
        match disk.rename(&from, &to) {
            // The partition's directory is a link.
            Err(error) if error.kind() == ErrorKind::CrossesDevices => copy_part(disk, &from, 0..segment.end(), &to)?,
            other => other.map_err(Error::io("rename", &from))?,
        }
    }
    checkpoint::sync_directory(disk, &aside)?;
    after.iter().rev().try_for_each(|segment| remove_files(directory, segment)).map(|()| aside)
}

/// Sets whole segments aside, one after the other.
pub(super) fn set_segments_aside<'a>(
    directory: &Directory<'_>,
    segments: impl Iterator<Item = &'a Arc<Segment>>,
) -> Result<(), Error> {
    for segment in segments {
        let path = segment.path(directory.path, segment::LOG);
        if segment.end() > 0 {
            let aside = free_name(&path);
            directory.disk.rename(&path, &aside).map_err(Error::io("rename", &path))?;
        }
        remove_files(directory, segment)?;
    }
    Ok(())
}

/// The other files of a segment can be rebuilt from the log file.
fn remove_files(directory: &Directory<'_>, segment: &Segment) -> Result<(), Error> {
    segment::ENDINGS
        .iter()
        .try_for_each(|ending| checkpoint::remove(directory.disk, &segment.path(directory.path, ending)))
}
