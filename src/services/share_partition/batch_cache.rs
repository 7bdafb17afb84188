//! Large batches whose records are delivered a few at a time, because they wait for their key or their time.
//!
//! Without the cache, each delivery would read and decompress the whole batch.
//!
//! Invariants:
//! * all share partitions of the broker share [`BYTES_MAX`]. The oldest batches are evicted first;
//! * a batch belongs to one share partition, and so to one leader epoch, in which the log is not truncated;
//! * a batch is used for at most [`LIFETIME`], so compaction takes effect.

use super::batches::{Batch, Batches};
use super::window::length;
use crate::record::UnpackedBatch;
use crate::types::Offset;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

const BYTES_MAX: usize = 64 << 20;
/// The limit for one batch, compressed or not.
const BATCH_BYTES_MAX: usize = 16 << 20;
/// Smaller batches are cheap to read again.
const RECORDS_MIN: i64 = 16;
const LIFETIME: Duration = Duration::from_secs(5);

/// Identifies a share partition in the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner(u64);

/// A batch and its records.
#[derive(Debug)]
pub(super) struct CachedBatch {
    /// A read of only this batch.
    pub read: Batches,
    pub records: UnpackedBatch,
    expires_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct BatchCache {
    owners: AtomicU64,
    entries: Mutex<Entries>,
}

#[derive(Debug, Default)]
struct Entries {
    /// By their first offsets.
    batches: BTreeMap<(Owner, Offset), Arc<CachedBatch>>,
    /// The keys of `batches`, oldest first.
    order: VecDeque<(Owner, Offset)>,
    bytes: usize,
}

impl BatchCache {
    pub(super) fn new_owner(&self) -> Owner {
        Owner(self.owners.fetch_add(1, Ordering::Relaxed))
    }

    /// The batch that contains an offset.
    pub(super) fn get(&self, owner: Owner, offset: Offset, now: Instant) -> Option<Arc<CachedBatch>> {
        let mut entries = self.entries.lock();
        entries.evict(now);
        let (_, found) = entries.batches.range((owner, Offset::ZERO)..=(owner, offset)).next_back()?;
        (offset < found.read.bound).then(|| found.clone())
    }

    /// Unpacks and adds a batch of a read. Returns `None` if it is too small or too large for the cache, or damaged.
    pub(super) fn add(&self, owner: Owner, read: &Batches, batch: &Batch, now: Instant) -> Option<Arc<CachedBatch>> {
        if length(&batch.offsets) < RECORDS_MIN || batch.position.len() > BATCH_BYTES_MAX {
            return None;
        }
        let records = UnpackedBatch::new(&read.view(batch), BATCH_BYTES_MAX).ok()?;
        // A slice would keep the whole read in memory.
        let bytes = Bytes::copy_from_slice(&read.bytes[batch.position.clone()]);
        let alone = Batch { position: 0..bytes.len(), ..batch.clone() };
        let read = Batches { all: vec![alone], bytes, bound: batch.offsets.end };
        let cached = Arc::new(CachedBatch { read, records, expires_at: now + LIFETIME });
        let key = (owner, batch.offsets.start);
        let mut entries = self.entries.lock();
        entries.bytes += cached.size_bytes();
        match entries.batches.insert(key, cached.clone()) {
            Some(replaced) => entries.bytes -= replaced.size_bytes(),
            None => entries.order.push_back(key),
        }
        entries.evict(now);
        Some(cached)
    }
}

impl Entries {
    fn evict(&mut self, now: Instant) {
        while let Some(key) = self.order.front().copied() {
            let oldest = &self.batches[&key];
            if self.bytes <= BYTES_MAX && now < oldest.expires_at {
                return;
            }
            self.bytes -= oldest.size_bytes();
            self.batches.remove(&key);
            self.order.pop_front();
        }
    }
}

impl CachedBatch {
    fn size_bytes(&self) -> usize {
        self.read.bytes.len() + self.records.size_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::TimestampMs;

    /// A read of a batch with 100 records.
    fn read(first: i64, value_bytes: usize) -> Batches {
        let mut builder = BatchBuilder::new(Offset(first));
        for _ in 0..100 {
            builder.append(TimestampMs(0), None, Some(&vec![0; value_bytes][..]), &[]);
        }
        let bytes = builder.build();
        let bound = Offset(first + 100);
        let batch = Batch {
            offsets: Offset(first)..bound,
            position: 0..bytes.len(),
            has_records: true,
            has_gaps: false,
            max_timestamp: TimestampMs(0),
        };
        Batches { all: vec![batch], bytes, bound }
    }

    #[test]
    fn a_batch_is_found_by_its_owner_and_offsets_until_it_expires() {
        let cache = BatchCache::default();
        let now = Instant::now();
        let owner = cache.new_owner();
        let other = cache.new_owner();
        let read = read(100, 1);
        cache.add(owner, &read, &read.all[0], now).unwrap();
        assert_eq!(
            [99, 100, 199, 200].map(|at| cache.get(owner, Offset(at), now).is_some()),
            [false, true, true, false]
        );
        assert!(cache.get(other, Offset(100), now).is_none());
        assert!(cache.get(owner, Offset(100), now + LIFETIME).is_none());
        assert_eq!(cache.entries.lock().bytes, 0);
    }

    #[test]
    fn the_oldest_batches_of_any_owner_make_room() {
        let cache = BatchCache::default();
        let now = Instant::now();
        let read = read(0, 100_000);
        let owners = [(); 4].map(|()| cache.new_owner());
        for owner in owners {
            cache.add(owner, &read, &read.all[0], now).unwrap();
        }
        assert_eq!(owners.map(|owner| cache.get(owner, Offset(0), now).is_some()), [false, true, true, true]);
    }
}
