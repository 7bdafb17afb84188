//! The times of files which show that consumers may have read records that are lost now.
//!
//! * `klamm.loss` is empty, and has the time of the last start after a power failure or a restore. Such a consumer can commit its position
//!   much later, so a restart must not end the check of commits.
//! * A pause since the last write may be a return to a snapshot. It ends only when the broker has acted on it, so a start that fails does
//!   not hide it, and a crash does not repeat it.

use super::boot::Origin;
use super::startup_reserve::RESERVE_BYTES;
use super::{DataDirectory, boot, modified, partition_directory};
use crate::types::{TimestampMs, moment};
use crate::{Error, checkpoint};
use std::fs::File;
use std::path::Path;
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

    /// Lets the pause begin at the last change of the metadata log in `folder` if the files have lost their times, as in `cp -r`.
    pub fn date_by_metadata(&mut self, folder: &Path, changed_at: Option<TimestampMs>) {
        // This file is written before the first change, and never again.
        let created_at = modified(&folder.join(partition_directory::METADATA));
        self.dated_by_metadata = changed_at.filter(|_| created_at > changed_at);
    }

    /// When an earlier process last stopped, wrote a checkpoint, or [ended a pause](Self::end_pause); or when this backup was made.
    pub fn unused_since(&self) -> Option<TimestampMs> {
        if let Some(Origin::Backup(time, _)) = self.boot.lock().as_ref().map(|boot| &boot.origin)
            && let Some(made_at) = moment(time, TimestampMs(0))
        {
            return Some(made_at);
        }
        let by_files = self.last_written.max(modified(&self.path.join(boot::FILE_NAME)));
        by_files.into_iter().chain(self.dated_by_metadata).min()
    }

    /// Lets no later pause begin before `at`, by the time of `klamm.boot`.
    pub fn end_pause(&self, at: TimestampMs) {
        let time = UNIX_EPOCH + Duration::from_millis(at.0.max(0).unsigned_abs());
        // After a failure, the next start may count the pause again, which only takes more epochs.
        let _ =
            File::options().write(true).open(self.path.join(boot::FILE_NAME)).and_then(|file| file.set_modified(time));
    }

    pub(super) fn follows_loss(&self) -> bool {
        self.last_written.is_some() && (self.provenance.may_lack_records() || self.provenance.is_restored())
    }
}
