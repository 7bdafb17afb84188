//! Separate values for each thread, to avoid contention.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{LazyLock, OnceLock};
use std::thread::available_parallelism;

/// The maximum number of values.
const STRIPES_MAX: usize = 64;

static THREADS: AtomicUsize = AtomicUsize::new(0);

/// The number of values: twice the number of cores, because a thread that blocks hands its tasks to another one. Linux needs several files to
/// find it out, which is too slow for each partition.
static STRIPES: LazyLock<usize> = LazyLock::new(|| {
    available_parallelism().map_or(1, usize::from).saturating_mul(2).next_power_of_two().min(STRIPES_MAX)
});

thread_local! {
    static NUMBER: usize = THREADS.fetch_add(1, Relaxed);
}

/// A value for each thread, up to twice the number of cores. Each is created on first use; further threads share them.
#[derive(Debug)]
pub struct PerThread<T>(Box<[OnceLock<Box<T>>]>);

impl<T: Default> PerThread<T> {
    /// The value of the current thread.
    #[inline]
    pub fn mine(&self) -> &T {
        // The number of values is a power of two.
        let number = NUMBER.with(|number| *number) & (self.0.len() - 1);
        self.0[number].get_or_init(Box::default)
    }

    /// All values that were used.
    pub fn all(&self) -> impl Iterator<Item = &T> {
        self.0.iter().filter_map(|value| value.get().map(AsRef::as_ref))
    }
}

impl<T> Default for PerThread<T> {
    fn default() -> Self {
        PerThread((0..*STRIPES).map(|_| OnceLock::new()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::metrics::Counter;

    #[test]
    fn counts_of_all_threads_add_up() {
        let counters = PerThread::<Counter>::default();
        std::thread::scope(|scope| {
            for _ in 0..200 {
                scope.spawn(|| (0..100).for_each(|_| counters.mine().add(1)));
            }
        });
        assert_eq!(counters.all().map(Counter::get).sum::<u64>(), 20_000);
    }
}
