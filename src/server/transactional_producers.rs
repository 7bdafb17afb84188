//! The clients that have begun transactions in the partitions that this broker leads.
//!
//! A log stores only the producer id of an open transaction. An operator needs the client, also after it has crashed.
//!
//! Invariants:
//! * memory is bounded: producer ids share a fixed number of slots. Ids are allocated in sequence, so recent ones rarely displace each other;
//! * only the first request of a transaction in a partition takes the lock, and only a new client allocates.

use crate::types::{ProducerId, QUOTED_BYTES_MAX, shortened};
use klamm_services::applications::clients::NamedClient;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;

const SLOTS: i64 = 4093;

/// The client of each producer id, by its slot.
#[derive(Default)]
pub(crate) struct TransactionalProducers(Mutex<HashMap<i64, Entry>>);

struct Entry {
    producer: ProducerId,
    client_id: Box<str>,
    host: IpAddr,
}

impl TransactionalProducers {
    /// Records a client whose transaction the coordinator has verified.
    pub(crate) fn record(&self, producer: ProducerId, client_id: &str, host: IpAddr) {
        let client_id = shortened(client_id, QUOTED_BYTES_MAX);
        let is_same = |known: &Entry| (known.producer, &*known.client_id, known.host) == (producer, client_id, host);
        let mut slots = self.0.lock();
        if !slots.get(&slot(producer)).is_some_and(is_same) {
            slots.insert(slot(producer), Entry { producer, client_id: client_id.into(), host });
        }
    }

    /// The client that last began a transaction with this producer id.
    pub(crate) fn find(&self, producer: ProducerId) -> Option<NamedClient> {
        let slots = self.0.lock();
        let entry = slots.get(&slot(producer)).filter(|entry| entry.producer == producer)?;
        Some(NamedClient::new(&entry.client_id, entry.host))
    }
}

fn slot(producer: ProducerId) -> i64 {
    producer.0.rem_euclid(SLOTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_is_never_given_the_client_of_another_one() {
        let producers = TransactionalProducers::default();
        let record = |id, client_id| producers.record(ProducerId(id), client_id, IpAddr::from([10, 0, 0, 1]));
        let find = |id| producers.find(ProducerId(id)).map(|client| client.to_string());
        record(1, "old");
        record(1, "restarted");
        assert_eq!(find(1).as_deref(), Some("restarted at 10.0.0.1"));
        record(1 + SLOTS, "other");
        assert_eq!((find(1), producers.0.lock().len()), (None, 1));
    }
}
