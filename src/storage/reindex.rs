//! Makes the next start rebuild the indexes of a log, for `klamm log reindex`.
//!
//! A broker notices by itself when an index differs from its checksum. This is for one that was already wrong when it got that checksum.

use crate::runtime::Disk;
use crate::{Error, checkpoint, checksums, log};
use std::path::Path;

/// Withdraws all records that vouch for the indexes in a partition's directory. No broker may use it meanwhile.
///
/// # Errors
/// The directory cannot be changed.
pub fn distrust_indexes(directory: &Path) -> Result<(), Error> {
    let disk = Disk::system();
    checkpoint::remove(&disk, &directory.join(log::age::FILE_NAME))?;
    // Without any file, the indexes of Kafka or of an earlier version would be taken as they are.
    checkpoint::replace(&disk, &directory.join(checksums::FILE_NAME), &[])
}
