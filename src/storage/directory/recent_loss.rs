//! The times of files which show that consumers may have read records that are lost now.
//!
//! * `klamm.loss` is empty, and has the time of the last start after a power failure or a restore. Such a consumer can commit its position
//!   much later, so a restart must not end the check of commits.
//! * A pause since the last write may be a return to a snapshot. It ends only when the broker has acted on it, so a start that fails does
//!   not hide it, and a crash does not repeat it.

use super::checkpoint_files::HIGH_WATERMARKS;
use super::startup_reserve::RESERVE_BYTES;
use super::{DataDirectory, boot, modified};
use crate::types::TimestampMs;
use crate::{Error, checkpoint};
use std::fs::File;
use std::time::{Duration, UNIX_EPOCH};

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

    /// Sets the times that [`last_written`](Self::last_written) takes after a crash. These files are replaced only if they change.
    pub fn end_pause(&self, now: TimestampMs) {
        let time = UNIX_EPOCH + Duration::from_millis(now.0.max(0).unsigned_abs());
        for name in [HIGH_WATERMARKS, boot::FILE_NAME] {
            // After a failure, the next start may count the pause again, which does no harm.
            let _ = File::options().write(true).open(self.path.join(name)).and_then(|file| file.set_modified(time));
        }
    }

    pub(super) fn follows_loss(&self) -> bool {
        self.last_written.is_some() && (self.provenance.may_lack_records() || self.provenance.is_restored())
    }
}
