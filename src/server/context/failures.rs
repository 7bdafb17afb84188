//! Counts the errors in responses, by API and error code.
//!
//! Invariants: a response without an error takes no lock; one with an error takes the lock of its own thread, for which only a reader
//! of the metrics contends. Each partition, topic or group of a response counts separately.
//!
//! Source: `RequestChannel.updateErrorMetrics`, `AbstractResponse.errorCounts`.

use crate::runtime::metrics::PerThread;
use crate::wire::{ApiKey, NONE};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The errors in responses since the broker started.
#[derive(Debug, Default)]
pub struct Failures(PerThread<Mutex<BTreeMap<(ApiKey, i16), u64>>>);

impl Failures {
    /// Counts an error code of a response. Ignores 0.
    #[inline]
    pub fn record(&self, api: ApiKey, code: i16) {
        if code != NONE {
            self.count(api, code);
        }
    }

    #[cold]
    fn count(&self, api: ApiKey, code: i16) {
        *self.0.mine().lock().entry((api, code)).or_default() += 1;
    }

    /// How often each error occurred.
    pub fn read(&self) -> BTreeMap<(ApiKey, i16), u64> {
        let mut all = BTreeMap::new();
        for of_thread in self.0.all() {
            of_thread.lock().iter().for_each(|(error, count)| *all.entry(*error).or_default() += count);
        }
        all
    }
}
