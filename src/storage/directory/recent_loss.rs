//! The times of files which show that consumers may have read records that are lost now.
//!
//! * `klamm.loss` is empty, and has the time of the last start after a power failure or a restore. Such a consumer can commit its position
//!   much later, so a restart must not end the check of commits.
//! * A pause may be a return to a snapshot. It begins no earlier than the last change of the metadata, and each start is such a change. So
//!   no time counts twice, and a copy that counts from that change passes all later pauses of its original.

use super::startup_reserve::RESERVE_BYTES;
use super::{DataDirectory, modified, partition_directory};
use crate::types::TimestampMs;
use crate::{Error, checkpoint};
use std::path::Path;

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

    /// Whether a start can afford writes that it does not need.
    pub fn has_spare_space(&self) -> bool {
        self.shared.disk_reserve.free_bytes() > RESERVE_BYTES
    }

    /// Since when another instance of this directory may have been pausing. Its metadata log is in `folder`, and last changed at
    /// `changed_at`.
    pub fn unused_since(
        &self,
        folder: &Path,
        changed_at: Option<TimestampMs>,
        now: TimestampMs,
    ) -> Option<TimestampMs> {
        // This file is written before the first change, and again only by a copy without times, such as `cp -r` over the originals.
        let created_at = modified(&folder.join(partition_directory::METADATA)).filter(|at| *at <= now);
        if self.provenance.is_restored() || created_at > changed_at {
            changed_at.or(self.last_written)
        } else {
            changed_at.max(self.last_written)
        }
    }

    pub(super) fn follows_loss(&self) -> bool {
        self.last_written.is_some() && (self.provenance.may_lack_records() || self.provenance.is_restored())
    }
}
