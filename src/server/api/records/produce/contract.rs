//! Checks the batches of a topic that has a contract.
//!
//! Invariants:
//! * with `reject`, a request with a bad record waits once for `_schemas`, and is checked again. If that topic is unavailable, or if a part
//!   of the request is appended already, the producer gets an error that it retries;
//! * a retry of a stored batch stays a duplicate, even if the contract has changed;
//! * with `report`, no request waits for `_schemas`, and only stored records are counted.

use super::blocked::Blocked;
use super::recompression::Allowance;
use super::run::{Run, Stopped, Unfit};
use crate::config::{Action, Contract};
use crate::contracts::{Inspection, Knowledge, READ_TIMEOUT, Sender, Suspect};
use crate::partition::{Acks, Outcome};
use crate::record::{self, BatchInfo, Compression, RecordObserver};
use crate::wire::produce::{self, Explanation, PartitionResponse};
use crate::wire::{ErrorCode, TopicRef};

impl<'a> Run<'a> {
    /// Checks one batch for the target, and queues it for appending.
    #[inline(never)]
    pub(super) fn check_with_contract(
        &mut self,
        (at, acks): (usize, Acks),
        bytes: &'a [u8],
        settings: Contract,
    ) -> Result<(), Unfit> {
        let partition = self.target_partition();
        let contract = self.services.contracts.find(&partition.topic_partition().topic, settings);
        let is_slow = contract.as_ref().is_some_and(|contract| contract.is_slow());
        // A request that is appended in part cannot wait. Its contract has become slow meanwhile.
        if is_slow && self.allowance != Allowance::SlowContract && !self.is_appended_in_part() {
            return Err(Unfit::Stopped(Stopped::Blocked(Blocked::SlowContract)));
        }
        let plain_bytes = (record::batch_codec(bytes) == Some(Compression::None)).then_some(bytes.len());
        // A look at the ids takes no longer than the rest of the validation.
        let is_cheap = plain_bytes.is_some() && !settings.key.content && !settings.value.content;
        if !is_cheap && !self.allowance.take(plain_bytes) {
            return Err(Unfit::Stopped(Stopped::TooLargeForWorker { at }));
        }
        let inspection = contract.map(Inspection::new);
        let (bytes, info) = self.validate(at, bytes, inspection.as_ref().map(|one| one as &dyn RecordObserver))?;
        let has_passed = inspection.as_ref().is_some_and(Inspection::finish);
        if !has_passed && settings.action == Action::Reject && !partition.is_duplicate(&info) {
            return Err(self.refuse(&info, inspection.as_ref()));
        }
        self.queue(at, acks, bytes, &info)?;
        if !has_passed && settings.action == Action::Report {
            let (partition, sender) =
                (partition.topic_partition().clone(), Sender::new(self.call.client, self.call.client_id));
            self.suspects
                .push((self.batches.len() - 1, Suspect { partition, base_offset: 0, settings, sender, inspection }));
        }
        Ok(())
    }

    /// `inspection` is `None` if the schemas have not been read yet.
    #[cold]
    fn refuse(&self, info: &BatchInfo, inspection: Option<&Inspection>) -> Unfit {
        let partition = self.target_partition();
        if self.knowledge.is_none() && !self.is_appended_in_part() {
            return Unfit::Stopped(self.wait_for_schemas());
        }
        let Some(inspection) = inspection.filter(|_| self.knowledge == Some(Knowledge::Fresh)) else {
            partition.postpone(info, self.now);
            let message =
                "Could not check the topic's contract, because _schemas is unavailable. See `klamm cluster health`.";
            return Unfit::rejected(ErrorCode::NotEnoughReplicas, Some(message.into()));
        };
        let sender = Sender::new(self.call.client, self.call.client_id);
        self.services.record_breaches(&partition.topic_partition().topic, &sender, inspection, None);
        let found = inspection.found();
        let record_errors = found.listed.iter().map(|(index, message)| (*index, Some(message.clone()))).collect();
        let explanation = Explanation { record_errors, message: Some(found.summary()), current_leader: None };
        let response = PartitionResponse::error(ErrorCode::InvalidRecord.code());
        Unfit::Rejected(PartitionResponse { explanation: Some(Box::new(explanation)), ..response }, None)
    }

    pub(super) fn wait_for_schemas(&self) -> Stopped {
        Stopped::Blocked(Blocked::Contract(self.call.received_at + READ_TIMEOUT))
    }

    /// Whether the contract of one of these partitions could still make their request wait. No part of it may be appended before.
    pub(super) fn may_wait_for_contract(&self, partitions: &[produce::Partition<'a>]) -> bool {
        let has_contract = |data: &produce::Partition<'a>| {
            let topic = match data.topic {
                TopicRef::Name(name) => self.hosted.topic(name),
                TopicRef::Id(id) => self.hosted.topic_by_id(id),
            };
            let partition = topic.and_then(|topic| topic.partition(crate::types::PartitionIndex(data.index)).ok());
            partition.and_then(|partition| partition.config().contract).is_some_and(|one| one.action == Action::Reject)
        };
        partitions.iter().any(has_contract)
    }

    /// Passes on the batches that were stored without having passed their contracts.
    #[cold]
    pub(super) fn report_suspects(&mut self) {
        for (position, suspect) in self.suspects.extract_if(.., |(position, _)| *position < self.appended) {
            let batch = &self.batches[position].batch;
            if let Outcome::Appended { base_offset, .. } = batch.outcome {
                self.services.report_later(Suspect { base_offset: base_offset.0, ..suspect }, &batch.bytes);
            }
        }
    }
}
