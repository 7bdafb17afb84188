//! `klamm.metadata`: the position up to which a release before the stored metadata log had applied the log of the controllers.
//!
//! If the controllers have an older log now, topics that have data here may be missing in it. The broker detects this with the file, before
//! it follows them.
//!
//! It is a checkpoint file with one line: the offset of the next record, and the leader epoch of the previous record.

use crate::runtime::logging::warn;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch};
use crate::{Error, checkpoint};
use std::path::Path;

/// The name of the file.
pub(crate) const FILE_NAME: &str = "klamm.metadata";

/// Reads the position that an earlier process left in `directory`.
pub(crate) fn read(directory: &Path) -> Result<Option<OffsetAndEpoch>, Error> {
    match checkpoint::read_lines(&directory.join(FILE_NAME)) {
        Err(error @ Error::Corrupt { .. }) => {
            warn!(%error, "ignoring a damaged position in the metadata log");
            Ok(None)
        }
        other => Ok(other?.first().and_then(|line| parse(line))),
    }
}

fn parse(line: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = line.split_once(' ')?;
    Some(OffsetAndEpoch { offset: Offset(offset.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_position_is_read_and_a_damaged_file_is_ignored() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join(FILE_NAME);
        assert_eq!(read(root.path()).unwrap(), None);
        std::fs::write(&path, "0\n1\n56 3\n").unwrap();
        let applied = Some(OffsetAndEpoch { offset: Offset(56), epoch: LeaderEpoch(3) });
        assert_eq!(read(root.path()).unwrap(), applied);
        for damaged in ["", "x", "0\n1\n", "0\n1\n56\n", "0\n1\n56 x\n"] {
            std::fs::write(&path, damaged).unwrap();
            assert_eq!(read(root.path()).unwrap(), None, "{damaged:?}");
        }
    }
}
