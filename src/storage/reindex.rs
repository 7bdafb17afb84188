//! Makes the next start rebuild the indexes of a log, for `klamm log reindex`.
//!
//! A broker notices by itself when an index differs from its checksum. This is for one that was already wrong when it got that checksum.

use crate::runtime::Disk;
use crate::{Error, checkpoint, checksums};
use std::path::Path;

/// Withdraws the checksums of the indexes in a partition's directory. No broker may use it meanwhile.
///
/// # Errors
/// The directory cannot be changed.
pub fn distrust_indexes(directory: &Path) -> Result<(), Error> {
    // An empty file counts as damaged. A missing one would not, in a directory that has yet to be imported.
    checkpoint::replace(&Disk::system(), &directory.join(checksums::FILE_NAME), &[])
}
