//! Counts the stored records that break a contract with the action `report`.
//!
//! Their schema may just have been registered at another broker. The producer must not wait for that, so a copy of its batch does, and
//! is checked again if the schemas have changed meanwhile.
//!
//! Invariant: the copies take at most [`BYTES_MAX`]. Beyond that, batches are counted at once, by the schemas that are known.

use super::findings::Sender;
use super::{Inspection, READ_TIMEOUT};
use crate::api::Services;
use crate::config::Contract;
use crate::record::{BatchView, DECOMPRESSED_BYTES_MAX};
use crate::runtime::on_blocking_pool;
use crate::types::TopicPartition;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;
use tokio::time::Instant;

const BYTES_MAX: usize = 8 << 20;
/// An estimate of what a batch takes beside its bytes.
const OVERHEAD_BYTES: usize = 1024;

/// A stored batch that has not passed its contract.
#[derive(Debug)]
pub(crate) struct Suspect {
    pub(crate) partition: TopicPartition,
    pub(crate) base_offset: i64,
    pub(crate) settings: Contract,
    pub(crate) sender: Sender,
    /// `None` if the schemas had not been read yet.
    pub(crate) inspection: Option<Inspection>,
}

#[derive(Debug, Default)]
pub(super) struct Suspects {
    waiting: Mutex<Waiting>,
    added: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    batches: Vec<(Suspect, Vec<u8>)>,
    bytes: usize,
}

impl Services {
    pub(crate) fn report_later(&self, suspect: Suspect, batch: &[u8]) {
        let Suspects { waiting, added } = &self.contracts.suspects;
        let mut waiting = waiting.lock();
        let bytes = waiting.bytes + OVERHEAD_BYTES + batch.len();
        if bytes > BYTES_MAX {
            drop(waiting);
            return self.report(&suspect);
        }
        waiting.bytes = bytes;
        waiting.batches.push((suspect, batch.to_vec()));
        added.notify_one();
    }

    /// Counts the breaches in the batches that wait. Runs until the broker stops.
    pub async fn report_breaches(self: Arc<Self>) {
        let Suspects { waiting, added } = &self.contracts.suspects;
        loop {
            added.notified().await;
            let batches = std::mem::take(&mut waiting.lock().batches);
            let bytes: usize = batches.iter().map(|(_, batch)| OVERHEAD_BYTES + batch.len()).sum();
            self.contracts.refresh(Instant::now() + READ_TIMEOUT).await;
            let services = self.clone();
            on_blocking_pool(move || batches.into_iter().for_each(|(one, batch)| services.confirm(one, &batch))).await;
            waiting.lock().bytes -= bytes;
        }
    }

    fn confirm(&self, mut suspect: Suspect, batch: &[u8]) {
        let Some(contract) = self.contracts.find(&suspect.partition.topic, suspect.settings) else { return };
        if suspect.inspection.as_ref().is_none_or(|earlier| !Arc::ptr_eq(&earlier.contract, &contract)) {
            let inspection = Inspection::new(contract);
            let records = BatchView::parse(batch).and_then(|batch| batch.records(DECOMPRESSED_BYTES_MAX));
            let mut records = records.expect("the batch was validated");
            while let Some(Ok(record)) = records.next_record() {
                inspection.check(record.offset_delta, &record);
            }
            suspect.inspection = Some(inspection);
        }
        self.report(&suspect);
    }

    fn report(&self, Suspect { partition, base_offset, sender, inspection, .. }: &Suspect) {
        if let Some(inspection) = inspection {
            self.record_breaches(&partition.topic, sender, inspection, Some((partition, *base_offset)));
        }
    }
}
