//! Checks all records of a request against a contract that rejects, before the first is stored.
//!
//! Invariant: a record is refused only by schemas that were read after it had arrived, as with Kafka's protocol.

use super::CLIENT_ID;
use super::error::{BadRecord, Refusal};
use super::records::Entry;
use super::store::Write;
use crate::config::Contract;
use crate::record::{Headers, RecordView};
use crate::server::contracts::{Inspection, Knowledge, READ_TIMEOUT, Sender, TopicContract};
use std::sync::Arc;
use tokio::time::Instant;

impl Write<'_> {
    /// `is_large` keeps the check off the workers.
    ///
    /// # Errors
    /// A record breaks the contract and may not be skipped, or `_schemas` is unavailable.
    pub(super) async fn check_contract(
        &self,
        settings: Contract,
        records: &mut [Entry],
        is_large: bool,
        skips_invalid: bool,
    ) -> Result<(), Refusal> {
        let contracts = &self.services.contracts;
        let known = contracts.find(&self.topic.name, settings);
        let mut earlier = None;
        if let Some(contract) = known {
            let (inspection, positions) = self.inspect(contract.clone(), records, is_large).await;
            if positions.is_empty() {
                return Ok(());
            }
            earlier = Some((contract, inspection, positions));
        }
        let is_fresh = contracts.refresh(Instant::now() + READ_TIMEOUT).await == Knowledge::Fresh;
        let contract = contracts.find(&self.topic.name, settings).filter(|_| is_fresh).ok_or_else(|| {
            Refusal::unavailable("Could not check the topic's contract, because _schemas is unavailable. Try again.")
        })?;
        let (inspection, positions) = match earlier.filter(|(earlier, ..)| Arc::ptr_eq(earlier, &contract)) {
            Some((_, inspection, positions)) => (inspection, positions),
            None => self.inspect(contract, records, is_large).await,
        };
        self.services.record_breaches(&self.topic.name, &Sender::new(&self.client, Some(CLIENT_ID)), &inspection, None);
        let found = inspection.found();
        if !skips_invalid && !positions.is_empty() {
            let listed =
                found.listed.iter().map(|(record, message)| BadRecord { record: *record, message: message.clone() });
            return Err(Refusal::broken_contract(found.summary(), listed.collect()));
        }
        let mut messages = found.listed.iter().map(|(_, message)| message.as_str());
        for at in positions {
            let message = messages.next().unwrap_or("it breaks the contract");
            records[at].skipped_for = Some(Box::new(Refusal::broken_contract(message.into(), Vec::new())));
        }
        Ok(())
    }

    async fn inspect(
        &self,
        contract: Arc<TopicContract>,
        records: &[Entry],
        is_large: bool,
    ) -> (Inspection, Vec<usize>) {
        let permit = match contract.is_slow() {
            true => Some(self.services.contracts.slow_checks.take().await),
            false if is_large => Some(self.services.recompression.take().await),
            false => None,
        };
        let check = || {
            let (inspection, mut encoded) = (Inspection::new(contract), Vec::new());
            let headers = Headers::written(&self.raw_headers(), &mut encoded);
            let breaks = |(at, record): &(usize, &Entry)| {
                let (key, value) = (record.key.as_deref(), record.value.as_deref());
                let view = RecordView { offset_delta: 0, timestamp_delta: 0, key, value, headers };
                record.skipped_for.is_none() && !inspection.check(*at as i32, &view)
            };
            let positions = records.iter().enumerate().filter(breaks).map(|(at, _)| at).collect();
            inspection.finish();
            (inspection, positions)
        };
        match permit {
            Some(permit) => permit.run_blocking(check),
            None => check(),
        }
    }
}
