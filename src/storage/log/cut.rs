//! Removes the end of a log from its files, or moves it to another directory.
//!
//! Invariants:
//! * records that are set aside are on disk in their new place before they leave the log;
//! * the log is shortened from its end, so that a crash leaves a log without a hole;
//! * a file is never shortened while it may be read through a memory map: zeros replace the truncated bytes.
//!
//! Called by the data directory, which opens the log again afterwards.

use crate::log::Log;
use crate::log::segment_list::index_of;
use crate::runtime::Disk;
use crate::segment::headers::Headers;
use crate::segment::{self, Segment};
use crate::set_aside::copy_part;
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;

/// Where a log is truncated.
#[derive(Clone, Debug)]
pub(crate) struct Cut {
    /// The new log end.
    pub(crate) end: Offset,
    /// The segment with the new log end, and the part of its file that is removed.
    segment: Offset,
    bytes: Range<u64>,
}

impl Cut {
    /// Finds the start of the batch that holds `to` or follows it. No segment may be removed or replaced while the result is used.
    pub(crate) fn find(log: &Log, to: Offset) -> Result<Cut, Error> {
        let segments = log.segments.load_full();
        let segment: &Segment = &segments[index_of(&segments, to)];
        let path = segment.path(&log.directory(), segment::LOG);
        let file = File::open(&path).map_err(Error::io("open", &path))?;
        let mut headers = Headers::new(&file, None, 0, segment.end()).undated();
        let mut cut = Cut { end: segment.base_offset, segment: segment.base_offset, bytes: 0..segment.end() };
        while let Some((position, batch)) = headers.next().map_err(|fault| fault.at(&path))? {
            if batch.next_offset() > to {
                break;
            }
            cut.end = batch.next_offset();
            cut.bytes.start = position + u64::from(batch.size_bytes);
        }
        Ok(cut)
    }

    /// Copies the part of a segment that [`apply`](Cut::apply) overwrites to a segment file in `aside`.
    pub(crate) fn copy_to(&self, disk: &Disk, log: &Log, aside: &Path) -> Result<(), Error> {
        if self.bytes.is_empty() {
            return Ok(());
        }
        let from = segment::file_path(&log.directory(), self.segment, segment::LOG);
        copy_part(disk, &from, self.bytes.clone(), &segment::file_path(aside, self.end, segment::LOG))
    }

    /// Removes everything after the new log end. Later segments are moved to `aside`, or deleted. The log must be offline.
    pub(crate) fn apply(&self, disk: &Disk, log: &Log, aside: Option<&Path>) -> Result<(), Error> {
        let (directory, segments) = (log.directory(), log.segments.load_full());
        let later = &segments[index_of(&segments, self.segment) + 1..];
        for segment in later.iter().rev() {
            let path = segment.path(&directory, segment::LOG);
            match aside.filter(|_| segment.end() > 0) {
                Some(aside) => {
                    disk.rename(&path, &segment.path(aside, segment::LOG)).map_err(Error::io("rename", &path))?;
                }
                None => checkpoint::remove(disk, &path)?,
            }
        }
        aside.map_or(Ok(()), |aside| checkpoint::sync_directory(disk, aside))?;
        if !later.is_empty() {
            // A power failure must not bring them back behind new records.
            checkpoint::sync_directory(disk, &directory)?;
        }
        let path = segment::file_path(&directory, self.segment, segment::LOG);
        let file = disk.open(&path).map_err(Error::io("open", &path))?;
        write_zeros(disk, &file, &self.bytes).map_err(Error::io("write", &path))?;
        disk.sync_data(&file).map_err(Error::io("sync", &path))
    }
}

fn write_zeros(disk: &Disk, file: &File, range: &Range<u64>) -> io::Result<()> {
    static ZEROS: [u8; 256 << 10] = [0; 256 << 10];
    let mut end = range.end;
    while end > range.start {
        let bytes = (end - range.start).min(ZEROS.len() as u64);
        end -= bytes;
        disk.write_at(file, &ZEROS[..bytes as usize], end)?;
    }
    Ok(())
}
