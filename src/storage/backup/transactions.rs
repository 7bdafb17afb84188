//! Keeps the transactions in a backup whole.
//!
//! A marker follows a decision in `__transaction_state`, which follows all records of the transaction. So if that topic does not change
//! during a pass, the copy has all records of each decided transaction, and no marker of another. The passes repeat until that happens.
//!
//! A [signal](super::signals) asks the broker to pause its transactions. Nothing relies on the answer.

use super::PAUSE;
use super::partitions::CopiedPartitions;
use super::signals::BackupSignal;
use crate::Error;
use std::path::Path;
use std::time::{Duration, Instant};

/// The next pass is likely to fit into a pause.
const QUICK_PASS: Duration = Duration::from_millis(500);
/// Enough for three pauses of the broker.
const WAIT_MAX: Duration = Duration::from_secs(45);

/// Repeats the passes. Returns whether one has seen no change of a transaction.
pub(super) fn catch_up(copy: &mut CopiedPartitions<'_>, from: &Path) -> Result<bool, Error> {
    let mut request = BackupSignal::open(from).ok();
    let mut previous = Duration::MAX;
    let mut waiting_since = None;
    while !copy.has_current_transactions()? {
        if waiting_since.is_some_and(|since: Instant| since.elapsed() > WAIT_MAX) {
            return Ok(false);
        }
        if waiting_since.is_some() {
            request.iter_mut().for_each(BackupSignal::raise);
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
