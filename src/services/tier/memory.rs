//! Limits the memory of uploads, so that those whose responses are lost do not hold up the others.

use crate::remote::{PART_BYTES, SMALL_UPLOAD_BYTES_MAX};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

const POOL_BYTES: u64 = 3 * PART_BYTES;
const STALLED_AFTER: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct UploadMemory {
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    stalled: Arc<Semaphore>,
}

impl UploadMemory {
    /// For large uploads of `bytes` together, which must be at least two parts. What exceeds a full pool is for stalled ones.
    pub(super) fn new(bytes: u64) -> UploadMemory {
        let (pool, large) = (|bytes| Arc::new(Semaphore::new(bytes as usize)), bytes.min(POOL_BYTES));
        UploadMemory { small: pool(PART_BYTES), large: pool(large), stalled: pool(bytes - large) }
    }

    pub(super) async fn reserve(&self, bytes: u64) -> OwnedSemaphorePermit {
        let pool = if bytes <= SMALL_UPLOAD_BYTES_MAX { &self.small } else { &self.large };
        pool.clone().acquire_many_owned(bytes.min(2 * PART_BYTES) as u32).await.expect("the semaphore is never closed")
    }

    /// Keeps a reservation during a transfer. If that takes long, its memory counts apart.
    pub(super) async fn hold<T>(&self, reserved: OwnedSemaphorePermit, transfer: impl Future<Output = T>) -> T {
        let give_way = async {
            sleep(STALLED_AFTER).await;
            let _stalled = self.stalled.acquire_many(reserved.num_permits() as u32).await;
            drop(reserved);
            std::future::pending().await
        };
        tokio::select! {
            biased;
            result = transfer => result,
            never = give_way => never,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, timeout};

    #[tokio::test(start_paused = true)]
    async fn uploads_that_hang_give_way_up_to_a_limit() {
        let (memory, since) = (UploadMemory::new(2 * POOL_BYTES), Instant::now());
        for _ in 0..6 {
            let (reserved, memory) = (memory.reserve(PART_BYTES).await, memory.clone());
            tokio::spawn(async move { memory.hold(reserved, std::future::pending::<()>()).await });
        }
        drop(memory.reserve(1000).await);
        assert_eq!(since.elapsed(), STALLED_AFTER);
        assert!(timeout(10 * STALLED_AFTER, memory.reserve(PART_BYTES)).await.is_err());
    }
}
