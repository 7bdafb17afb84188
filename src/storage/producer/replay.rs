//! The state of producers and transactions that follows from a sequence of batches outside a log.

use crate::Error;
use crate::producer::producers::{ProducerState, Producers};
use crate::producer::snapshot;
use crate::record::{BatchView, EndMarker, Malformed, TransactionEnd};
use crate::types::{Offset, ProducerEpoch, ProducerId, TimestampMs};
use std::path::Path;
use std::time::Duration;

/// The producers after the batches that were applied.
#[derive(Clone, Debug, Default)]
pub struct ProducerReplay(pub(crate) Producers);

impl ProducerReplay {
    /// Continues after a snapshot in Kafka's format.
    pub fn from_snapshot(bytes: &[u8]) -> Result<ProducerReplay, Error> {
        snapshot::decode(bytes, Path::new("the producer snapshot")).map(ProducerReplay)
    }

    /// Continues with only these [`open`](Self::open) transactions.
    pub fn from_open(open: &[(ProducerId, ProducerEpoch, Offset)]) -> ProducerReplay {
        let mut producers = Producers::default();
        for (id, epoch, first) in open {
            producers.entries.entry(*id).or_insert(ProducerState::new(*epoch)).transaction_start = Some(*first);
        }
        ProducerReplay(producers)
    }

    /// Applies the next batch. Returns the first offset of the transaction that it aborts.
    pub fn apply(&mut self, batch: &BatchView<'_>) -> Result<Option<Offset>, Malformed> {
        let Some(marker) = EndMarker::read(batch)? else {
            self.0.replay(&batch.dated());
            return Ok(None);
        };
        let first = self.0.entries.get(&marker.producer_id).and_then(|entry| entry.transaction_start);
        self.0.replay(batch.info());
        self.0.record_coordinator_epoch(&marker);
        Ok(first.filter(|_| marker.end == TransactionEnd::Abort))
    }

    /// The open transactions, each with its first offset.
    pub fn open(&self) -> Vec<(ProducerId, ProducerEpoch, Offset)> {
        let entries = self.0.entries.iter();
        let mut open: Vec<_> =
            entries.filter_map(|(id, entry)| Some((*id, entry.epoch, entry.transaction_start?))).collect();
        open.sort_unstable();
        open
    }

    /// Removes the producers that wrote nothing for `age_max`.
    pub fn expire(&mut self, now: TimestampMs, age_max: Duration) {
        self.0.expire(now, age_max);
    }

    pub fn to_snapshot(&self) -> Vec<u8> {
        snapshot::encode(&self.0)
    }
}
