//! A fetch of a share consumer: acquires records from its partitions, or waits for some.

use super::partition::{AcquiredRecords, FetchBudget, SharePartition};
use super::{ShareConsumer, ShareError, SharePartitions};
use crate::partition::{FetchWait, Minimum, Partition, Read, ReadError, ReadOutcome};
use crate::runtime::ReadMode;
use crate::types::Offset;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The limits of a fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    /// How much it takes at most.
    pub budget: FetchBudget,
    /// How many bytes of new records it waits for.
    pub bytes_min: u32,
    /// When it ends even without records.
    pub deadline: Instant,
}

/// A fetch in the queues of its share partitions.
#[derive(Default)]
struct Waiter {
    woken: Arc<Notify>,
    shares: Vec<Arc<SharePartition>>,
}

impl SharePartitions {
    /// Acquires records, and waits until there are some, an error, or the deadline. Returns a result for each partition.
    pub async fn fetch(
        &self,
        consumer: &ShareConsumer,
        partitions: &[Arc<Partition>],
        limits: FetchLimits,
    ) -> Vec<Result<AcquiredRecords, ShareError>> {
        let mut shares = self.open(&consumer.group, partitions);
        if limits.bytes_min > 1 {
            wait_for_bytes(&shares.iter().flatten().cloned().collect::<Vec<_>>(), &limits).await;
        }
        let mut waiter: Option<Waiter> = None;
        loop {
            let mut budget = limits.budget;
            let mut results = Vec::with_capacity(shares.len());
            for share in &shares {
                results.push(match share {
                    Some(share) if share.partition.role().lacks_proof() => Err(ReadError::NotLeader.into()),
                    Some(_) if budget.records <= 0 => Ok(AcquiredRecords::default()),
                    Some(share) => share.acquire(&consumer.member, &mut budget).await,
                    None => Err(ReadError::NotLeader.into()),
                });
            }
            let has_news = results.iter().any(|result| result.as_ref().map_or(true, |found| !found.ranges.is_empty()));
            if has_news || partitions.is_empty() || limits.budget.records <= 0 || Instant::now() >= limits.deadline {
                return results;
            }
            if let Some(waiter) = &waiter
                && timeout_at(limits.deadline, waiter.woken.notified()).await.is_err()
            {
                return results;
            }
            // A share partition whose state could not be read reports that in the next round.
            if !shares.iter().flatten().any(|share| share.has_load_error()) {
                shares = self.open(&consumer.group, partitions);
            }
            let waiter = waiter.get_or_insert_default();
            waiter.shares = shares.iter().flatten().cloned().collect();
            waiter.shares.iter().for_each(|share| share.add_waiter(&waiter.woken));
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.shares.iter().for_each(|share| share.remove_waiter(&self.woken));
    }
}

/// Waits until the partitions have `bytes_min` from the first offsets that a fetch would read, or for the deadline.
async fn wait_for_bytes(shares: &[Arc<SharePartition>], limits: &FetchLimits) {
    let Some(bound) = shares.first().map(|share| share.bound(&share.settings()).0) else { return };
    let wait = FetchWait::register(shares.iter().map(|share| share.partition.clone()).collect(), bound);
    wait.begin_round(limits.bytes_min);
    let ready_bytes = |share: &Arc<SharePartition>| {
        let end = share.partition.positions().bound(bound).offset;
        let Some(wanted) = share.change(|window, _| window.wanted(Offset::ZERO, end))? else { return Some(0) };
        let read = Read { bound, minimum: Minimum::Nothing, read_mode: ReadMode::Memory, ..Read::own(wanted.start, 0) };
        let Ok(ReadOutcome::Records(found)) = share.partition.read(&read) else { return None };
        Some(found.available_bytes)
    };
    // If the bytes are unknown, the fetch does not wait for them.
    if let Some(bytes) = shares.iter().map(ready_bytes).sum::<Option<u64>>() {
        wait.wait_for_rest(bytes, limits.deadline).await;
    }
}
