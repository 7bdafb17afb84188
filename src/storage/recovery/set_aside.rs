//! Sets the unusable end of a log aside after a machine failure, so that it can still be examined.
//!
//! The data is kept in files that end in `.lost`, which neither Klamm nor Kafka reads or deletes. Whole segments are renamed; the end of a
//! segment is copied.
//!
//! Invariant: after an interruption, the next start can repeat the work, because it finds the same damage. Therefore the last segments are
//! set aside first, and the damaged one is cut last. If the whole log is set aside, the first segments go first.

use super::directory::Directory;
use crate::runtime::Disk;
use crate::segment::{self, Segment};
use crate::system::FileExt;
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::fs::File;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const BLOCK_BYTES: u64 = 1 << 20;

/// How much was set aside.
#[derive(Debug, Default)]
pub(super) struct Lost {
    pub(super) bytes: u64,
    pub(super) segments: usize,
}

/// Sets aside the bytes between two positions of `segment`, and all segments after it. `offset` is the new log end. The caller then cuts
/// the segment.
pub(super) fn set_end_aside(
    directory: &Directory<'_>,
    segment: &Segment,
    (start, end): (u64, u64),
    offset: Offset,
    after: &[Arc<Segment>],
) -> Result<Lost, Error> {
    let mut lost = Lost { bytes: end - start, segments: after.len() };
    lost.bytes += after.iter().map(|segment| segment.end()).sum::<u64>();
    set_segments_aside(directory, after.iter().rev())?;
    if end > start {
        let to = free_name(&segment::file_path(directory.path, offset, segment::LOG));
        copy_part(directory.disk, &segment.path(directory.path, segment::LOG), start..end, &to)?;
    }
    Ok(lost)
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
        // The other files can be rebuilt from the log file.
        segment::ENDINGS
            .iter()
            .try_for_each(|ending| checkpoint::remove(directory.disk, &segment.path(directory.path, ending)))?;
    }
    Ok(())
}

/// Copies a part of a file to a new file durably, before it is cut off.
pub(crate) fn copy_part(disk: &Disk, from: &Path, part: Range<u64>, to: &Path) -> Result<(), Error> {
    let source = File::open(from).map_err(Error::io("open", from))?;
    let copy = disk.create(to).map_err(Error::io("create", to))?;
    let mut position = part.start;
    let mut block = Vec::new();
    while position < part.end {
        block.resize(BLOCK_BYTES.min(part.end - position) as usize, 0);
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
