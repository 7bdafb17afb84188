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
    pub fn note(&self, api: ApiKey, code: i16) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::api::response::AnyResponse;
    use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
    use kafka_protocol::messages::{HeartbeatResponse, MetadataResponse};

    #[test]
    fn each_part_of_a_response_counts_separately() {
        let partitions = [0, 5, 5].map(|code| MetadataResponsePartition::default().with_error_code(code));
        let topic = MetadataResponseTopic::default().with_error_code(3).with_partitions(partitions.to_vec());
        let failures = Failures::default();
        AnyResponse::Metadata(MetadataResponse::default().with_topics(vec![topic]))
            .each_code(|code| failures.note(ApiKey::Metadata, *code));
        AnyResponse::Heartbeat(HeartbeatResponse::default()).each_code(|code| failures.note(ApiKey::Heartbeat, *code));
        assert_eq!(failures.read(), BTreeMap::from([((ApiKey::Metadata, 3), 1), ((ApiKey::Metadata, 5), 2)]));
    }
}
