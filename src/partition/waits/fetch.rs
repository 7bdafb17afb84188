//! A fetch that waits until its partitions have enough new records.
//!
//! Invariants:
//! * the wait counts the missing bytes. Appends subtract what has become readable, and only the append that brings the count to zero wakes
//!   the fetch;
//! * the count is set before the partitions are read, so that a concurrent append is never missed. It may be counted twice, which costs
//!   another read;
//! * a [`FetchWait`] is registered with its partitions as long as it lives.

use super::MissingBytes;
use crate::hosted::Partition;
use crate::storage::Bound;
use std::sync::Arc;
use tokio::time::Instant;

/// A waiting fetch.
#[derive(Debug)]
pub struct FetchWait {
    missing: Arc<MissingBytes>,
    partitions: Vec<Arc<Partition>>,
}

impl FetchWait {
    /// Registers a wait for records of `partitions` below `bound`.
    pub fn register(partitions: Vec<Arc<Partition>>, bound: Bound) -> FetchWait {
        let missing = Arc::new(MissingBytes::default());
        missing.set(i64::MAX);
        for partition in &partitions {
            partition.waits().add(missing.clone(), bound);
        }
        FetchWait { missing, partitions }
    }

    /// Sets how many bytes the fetch needs. Must be called before the partitions are read.
    pub fn begin_round(&self, bytes: u32) {
        self.missing.set(i64::from(bytes.max(1)));
    }

    /// Waits for the missing bytes after the partitions were read and had `found_bytes`. Returns `false` at the deadline.
    pub async fn wait_for_rest(&self, found_bytes: u64, deadline: Instant) -> bool {
        self.missing.wait_for_rest(found_bytes, deadline).await
    }
}

impl Drop for FetchWait {
    fn drop(&mut self) {
        for partition in &self.partitions {
            partition.waits().remove(&self.missing);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::waits::Waits;
    use std::time::Duration;

    /// By how many bytes the high watermark and the last stable offset have advanced.
    fn by(high_watermark: u64, last_stable: u64) -> impl Fn(Bound) -> u64 {
        move |bound| if bound == Bound::LastStable { last_stable } else { high_watermark }
    }

    fn wait() -> FetchWait {
        FetchWait::register(Vec::new(), Bound::HighWatermark)
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(5)
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_when_no_bytes_are_missing() {
        let (wait, waits) = (wait(), Waits::default());
        waits.add(wait.missing.clone(), Bound::HighWatermark);
        wait.begin_round(100);
        waits.moved(by(60, 60));
        assert!(!wait.wait_for_rest(30, soon()).await);
        wait.begin_round(100);
        waits.moved(by(60, 0));
        assert!(wait.wait_for_rest(40, soon()).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_committed_fetch_ignores_records_of_open_transactions() {
        let (wait, waits) = (wait(), Waits::default());
        waits.add(wait.missing.clone(), Bound::LastStable);
        wait.begin_round(1);
        waits.moved(by(1000, 0));
        assert!(!wait.wait_for_rest(0, soon()).await);
        waits.moved(by(0, 1));
        assert!(wait.wait_for_rest(0, soon()).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_after_changes_other_than_appends() {
        let (wait, waits) = (wait(), Waits::default());
        waits.add(wait.missing.clone(), Bound::HighWatermark);
        wait.begin_round(1 << 20);
        waits.wake_all();
        assert!(wait.wait_for_rest(0, soon()).await);
        waits.remove(&wait.missing);
        assert_eq!(waits.count(), 0);
    }
}
