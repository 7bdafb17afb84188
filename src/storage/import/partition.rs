//! The steps of the conversion in the directory of one partition. Each does nothing if it was done before, or if there is no directory.

use crate::checksums::{self, Checksums};
use crate::layout::partition_directory::TIERED;
use crate::runtime::Disk;
use crate::types::Offset;
use crate::{Error, checkpoint};
use std::path::Path;

/// Has an offset, and the CRC-32C of its digits.
const DATED: &str = "klamm.dated";
const OBSOLETE: [&str; 2] = [DATED, "klamm.gaps.copy"];

/// The offset from which on `786935e6` has found all time indexes correct; `None` if that is unknown.
pub(super) fn dated_from(directory: &Path) -> Option<Offset> {
    let text = checkpoint::read_text(&directory.join(DATED)).ok()??;
    let (digits, crc) = text.trim_end().split_once(' ')?;
    let is_intact = u32::from_str_radix(crc, 16) == Ok(crc32c::crc32c(digits.as_bytes()));
    digits.parse().ok().filter(|_| is_intact).map(Offset)
}

/// Writes checksums that cover nothing, so that the indexes count as they are. Without the file, recovery would rebuild all of them.
/// An existing file stays: `klamm log reindex` leaves an empty one.
pub(super) fn trust_indexes(disk: &Disk, directory: &Path) -> Result<(), Error> {
    let path = directory.join(checksums::FILE_NAME);
    if path.exists() || !directory.exists() {
        return Ok(());
    }
    checkpoint::replace(disk, &path, Checksums::default().to_text().as_bytes())
}

/// Adds the checksum to `klamm.tiered`. Its line is the only one with a space.
pub(super) fn protect_tiered_start(disk: &Disk, directory: &Path) -> Result<(), Error> {
    let path = directory.join(TIERED);
    match String::from_utf8(checkpoint::read_or_empty(&path)?) {
        Ok(text) if text.ends_with('\n') && !text.contains(' ') => {
            checkpoint::replace(disk, &path, checkpoint::with_checksum(text).as_bytes())
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// They need no sync, because nothing reads those that a power failure brings back.
pub(super) fn remove_obsolete_files(disk: &Disk, directory: &Path) -> Result<(), Error> {
    OBSOLETE.iter().try_for_each(|name| checkpoint::remove(disk, &directory.join(name)))
}
