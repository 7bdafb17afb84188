//! `klamm.loss`, an empty file whose time is that of the last start after a power failure or a restore.
//!
//! A consumer that has read lost records can commit its position much later, so a restart must not end the check of commits.

use super::{DataDirectory, modified};
use crate::types::TimestampMs;
use crate::{Error, checkpoint};

pub(crate) const FILE_NAME: &str = "klamm.loss";
/// As long as a group keeps its offsets by default. The check ends, because clients that send wrong epochs read records again.
const RECENT_MS: u64 = 7 * 24 * 3_600_000;

impl DataDirectory {
    /// Whether this start, or one in the last week, may have lacked records that consumers had read.
    pub fn has_recent_loss(&self, now: TimestampMs) -> bool {
        self.follows_loss() || modified(&self.path.join(FILE_NAME)).is_some_and(|at| now.0.abs_diff(at.0) < RECENT_MS)
    }

    /// Tells later starts that records may have been lost now. The next sync of the directory makes that durable.
    ///
    /// # Errors
    /// The file cannot be created, although the disk has space.
    pub fn record_loss(&self) -> Result<(), Error> {
        match checkpoint::replace_unsynced(self.disk(), &self.path.join(FILE_NAME), b"") {
            Err(error) if error.is_disk_full() => Ok(()),
            other => other,
        }
    }

    pub(super) fn follows_loss(&self) -> bool {
        self.last_written.is_some() && (self.provenance.may_lack_records() || self.provenance.is_restored())
    }
}
