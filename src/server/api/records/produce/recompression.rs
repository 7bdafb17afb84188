//! Where produced batches are recompressed or checked against a contract, and how many at a time.
//!
//! Invariants:
//! * a worker thread recompresses only uncompressed batches, 16 KiB for each run of requests, so that other connections wait for a
//!   few milliseconds at most even at the slowest compression level. The cost of a compressed batch is not known in advance;
//! * everything else is recompressed on a blocking thread (see [`BlockingPermits`](crate::runtime::BlockingPermits)). There is at most one permit for each processor: this
//!   bounds the memory, and leaves the workers at least half of the processor time;
//! * requests of a connection stay in order, because the same call checks, recompresses and appends them.
//!
//! The worker's share is worth its code: with all batches on blocking threads, a single 100-byte record costs the broker 1.2 to
//! 2.5 times the processor time, and a 1 KB record is acknowledged after 200 µs instead of 140 µs (`compression.type=lz4`).

/// How many uncompressed bytes a run recompresses on a worker thread: the default `batch.size` of the Java producer.
const WORKER_BYTES_MAX: usize = 16 << 10;

/// How much a run of requests may still recompress on its thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allowance {
    /// On a worker thread, so many uncompressed bytes.
    Worker { left_bytes: usize },
    /// On a blocking thread, any batch.
    BlockingThread,
    /// The same, also for a contract whose checks have been slow.
    SlowContract,
}

impl Allowance {
    /// The allowance of a run that begins on a worker thread.
    pub(super) const WORKER: Allowance = Allowance::Worker { left_bytes: WORKER_BYTES_MAX };

    /// Takes a batch from the allowance and returns whether it may be recompressed here. `plain_bytes` is `None` for a compressed
    /// batch, which may have any size once it is decompressed.
    pub(super) fn take(&mut self, plain_bytes: Option<usize>) -> bool {
        match (self, plain_bytes) {
            (Allowance::BlockingThread | Allowance::SlowContract, _) => true,
            (Allowance::Worker { left_bytes }, Some(bytes)) if bytes <= *left_bytes => {
                *left_bytes -= bytes;
                true
            }
            (Allowance::Worker { .. }, _) => false,
        }
    }
}
