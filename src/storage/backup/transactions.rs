//! Keeps the transactions in a backup whole.
//!
//! A marker follows a decision in `__transaction_state`, which follows all records of the transaction. So if that topic does not change
//! during a pass, the copy has all records of each decided transaction, and no marker of another. The passes repeat until that happens.
//!
//! With a shared lock on the data directory itself, which needs no right to write, a backup asks the broker to pause its transactions.
//! Nothing relies on the answer: an earlier version ignores the lock, and Windows has none.

use super::PAUSE;
use super::files::OpenFiles;
use super::partitions::{CopiedPartitions, Topics};
use crate::Error;
use crate::log::segment_limits::milliseconds;
use crate::types::TimestampMs;
use std::fs::{File, TryLockError};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The next pass is likely to fit into a pause.
const QUICK_PASS: Duration = Duration::from_millis(500);
/// Enough for three pauses of the broker.
const WAIT_MAX: Duration = Duration::from_secs(45);
/// The default of `transactional.id.expiration.ms`.
const RECENT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Whether a backup of this data directory waits for a pause in the transactions.
pub fn is_backup_waiting(directory: &Path) -> bool {
    let Ok(file) = File::open(directory) else { return false };
    // An exclusive lock is that of another program.
    let is_waiting = matches!(file.try_lock(), Err(TryLockError::WouldBlock)) && file.try_lock_shared().is_ok();
    // A forked child may share the descriptor.
    let _ = file.unlock();
    is_waiting
}

/// Repeats the passes. Returns whether one has seen no change of a transaction.
pub(super) fn catch_up(copy: &mut CopiedPartitions<'_>, from: &Path) -> Result<bool, Error> {
    let request = File::open(from).ok();
    let mut previous = Duration::MAX;
    let mut waiting_since = None;
    while !copy.has_current_transactions()? {
        if waiting_since.is_some_and(|since: Instant| since.elapsed() > WAIT_MAX) {
            return Ok(false);
        }
        if waiting_since.is_some() {
            // This fails while the broker checks for it.
            request.iter().for_each(|directory| _ = directory.try_lock_shared());
            std::thread::sleep(PAUSE);
        }
        let began = Instant::now();
        copy.make_pass()?;
        if !(QUICK_PASS..previous).contains(&began.elapsed()) {
            waiting_since.get_or_insert_with(Instant::now);
        }
        previous = began.elapsed();
    }
    Ok(true)
}

/// Whether a transactional producer was active in the week before `now`.
pub(super) fn are_in_use(directory: &Path, now: SystemTime) -> Result<bool, Error> {
    let since = TimestampMs(milliseconds(now.duration_since(UNIX_EPOCH + RECENT).unwrap_or_default()));
    for partition in Topics::Transactions.list(directory)? {
        if let Some(files) = OpenFiles::open(&directory.join(partition.to_string()), || Ok(()))?
            && files.last_timestamp()? > Some(since)
        {
            return Ok(true);
        }
    }
    Ok(false)
}
