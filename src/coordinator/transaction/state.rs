//! The state machine of a transactional id.
//!
//! ```text
//!          add partitions               commit or abort           markers are written
//!   Empty ──────────────► Ongoing ─────────────────────► Prepare… ────────────────────► Complete…
//!     ▲                      ▲                                                            │  │
//!     │                      └────────────────── add partitions ──────────────────────────┘  │
//!     └───────────────────────────────── InitProducerId ─────────────────────────────────────┘
//! ```
//!
//! Invariant: there is no I/O and no clock. Each function returns the next state and changes nothing.
//!
//! In the second protocol (KIP-890), each transaction has its own epoch. The coordinator increases it when the transaction ends, before the
//! markers are written, so late batches cannot become part of the next transaction.
//!
//! Source: `TransactionMetadata`, `TransactionCoordinator`.

use super::error::TransactionError;
use crate::record::TransactionEnd;
use crate::types::{ProducerEpoch, ProducerId, ProducerIdAndEpoch, TimestampMs, TopicPartition};
use std::collections::BTreeSet;

/// The transaction protocol of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionProtocol {
    /// The client adds partitions to its transactions. The epoch changes with InitProducerId.
    V1,
    /// The first write adds a partition, and each transaction has its own epoch (KIP-890).
    V2,
}

impl TransactionProtocol {
    pub(super) fn level(self) -> i16 {
        match self {
            TransactionProtocol::V1 => 0,
            TransactionProtocol::V2 => 2,
        }
    }

    pub(super) fn from_level(level: i16) -> TransactionProtocol {
        if level >= 2 { TransactionProtocol::V2 } else { TransactionProtocol::V1 }
    }
}

/// The state of a transaction, with its code in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// The producer has not written anything yet.
    Empty = 0,
    /// The transaction is open and has partitions.
    Ongoing = 1,
    /// The transaction is committed. Its markers are being written.
    PrepareCommit = 2,
    /// The transaction is aborted. Its markers are being written.
    PrepareAbort = 3,
    /// The transaction is committed, and all markers are written.
    CompleteCommit = 4,
    /// The transaction is aborted, and all markers are written.
    CompleteAbort = 5,
}

impl TransactionState {
    /// All states.
    pub const ALL: [TransactionState; 6] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
        TransactionState::CompleteCommit,
        TransactionState::CompleteAbort,
    ];

    pub(super) fn from_code(code: i8) -> Option<TransactionState> {
        TransactionState::ALL.into_iter().find(|state| *state as i8 == code)
    }

    /// Kafka's name of the state.
    pub fn name(self) -> &'static str {
        match self {
            TransactionState::Empty => "Empty",
            TransactionState::Ongoing => "Ongoing",
            TransactionState::PrepareCommit => "PrepareCommit",
            TransactionState::PrepareAbort => "PrepareAbort",
            TransactionState::CompleteCommit => "CompleteCommit",
            TransactionState::CompleteAbort => "CompleteAbort",
        }
    }

    /// The state with Kafka's name.
    pub fn named(name: &str) -> Option<TransactionState> {
        TransactionState::ALL.into_iter().find(|state| state.name() == name)
    }

    /// The decision, while the markers are being written.
    pub(super) fn ending(self) -> Option<TransactionEnd> {
        match self {
            TransactionState::PrepareCommit => Some(TransactionEnd::Commit),
            TransactionState::PrepareAbort => Some(TransactionEnd::Abort),
            TransactionState::Empty
            | TransactionState::Ongoing
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort => None,
        }
    }
}

/// The state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer that may write.
    pub producer: ProducerIdAndEpoch,
    /// The previous epoch, which identifies a repeated request; −1 if none is accepted. It is not stored, as in Kafka.
    pub(super) last_epoch: ProducerEpoch,
    /// The previous producer id.
    pub(super) previous_id: ProducerId,
    /// The producer id after the current end of the transaction, if the epochs of this one are exhausted.
    pub(super) next_id: ProducerId,
    /// The transaction is aborted after this time.
    pub timeout_ms: i32,
    /// The state of the transaction.
    pub state: TransactionState,
    /// The partitions of the transaction.
    pub partitions: BTreeSet<TopicPartition>,
    /// When the first partition was added; −1 if there is none.
    pub started_at: TimestampMs,
    /// When the state last changed.
    pub(super) updated_at: TimestampMs,
    /// The protocol of the client.
    pub(super) protocol: TransactionProtocol,
}

/// The outcome of InitProducerId.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BeginOutcome {
    /// The next state. Its producer may begin transactions.
    Ready(Transaction),
    /// An open transaction, which must be aborted first.
    Ongoing(Transaction),
}

/// The outcome of EndTxn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EndOutcome {
    /// The next state. Its markers must be written.
    Prepared(Transaction),
    /// The transaction has already ended. The response to the first request was lost.
    Already(ProducerIdAndEpoch),
}

/// The last epoch. No producer gets it. The coordinator uses it to fence a producer whose epochs are exhausted.
const FENCE_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX);

fn is_exhausted(epoch: ProducerEpoch) -> bool {
    epoch.0 >= FENCE_EPOCH.0 - 1
}

/// Decides what InitProducerId changes. `expected` is the producer that the client has used so far, if it names one. `new_id` is an unused
/// producer id, which most requests do not need.
pub(super) fn begin(
    known: Option<&Transaction>,
    timeout_ms: i32,
    expected: Option<ProducerIdAndEpoch>,
    new_id: Option<ProducerId>,
    now: TimestampMs,
) -> Result<BeginOutcome, TransactionError> {
    let fresh = |producer, last_epoch, previous_id| Transaction {
        producer,
        last_epoch,
        previous_id,
        next_id: ProducerId::NONE,
        timeout_ms,
        state: TransactionState::Empty,
        partitions: BTreeSet::new(),
        started_at: TimestampMs::NONE,
        updated_at: now,
        protocol: TransactionProtocol::V1,
    };
    let Some(known) = known else {
        let id = new_id.ok_or(TransactionError::NeedsProducerId)?;
        return Ok(BeginOutcome::Ready(fresh(
            ProducerIdAndEpoch { id, epoch: ProducerEpoch(0) },
            ProducerEpoch::NONE,
            id,
        )));
    };
    expected.map_or(Ok(()), |expected| known.check_not_next(expected))?;
    let producer = known.producer;
    let is_successor = |expected: &ProducerIdAndEpoch| {
        expected.id == producer.id || expected.id == known.previous_id && is_exhausted(expected.epoch)
    };
    if expected.is_some_and(|expected| !is_successor(&expected)) {
        return Err(TransactionError::ProducerFenced);
    }
    match known.state {
        TransactionState::PrepareCommit | TransactionState::PrepareAbort => Err(TransactionError::Concurrent),
        TransactionState::Ongoing => Ok(BeginOutcome::Ongoing(known.clone())),
        TransactionState::Empty | TransactionState::CompleteCommit | TransactionState::CompleteAbort => {
            let epoch = producer.epoch;
            let is_last = |expected: ProducerIdAndEpoch| {
                expected.epoch == epoch || epoch == FENCE_EPOCH && expected.epoch == known.last_epoch
            };
            if is_exhausted(epoch) && expected.is_none_or(is_last) {
                let id = new_id.ok_or(TransactionError::NeedsProducerId)?;
                let last_epoch = expected.map_or(ProducerEpoch::NONE, |expected| expected.epoch);
                return Ok(BeginOutcome::Ready(fresh(
                    ProducerIdAndEpoch { id, epoch: ProducerEpoch(0) },
                    last_epoch,
                    producer.id,
                )));
            }
            let (next, last_epoch) = match expected {
                None => (producer.at(epoch.0 + 1), ProducerEpoch::NONE),
                Some(expected) if expected.epoch == epoch => (producer.at(epoch.0 + 1), epoch),
                // The response was lost. No other producer has begun since, because that would have cleared the last epoch.
                Some(expected) if expected.epoch == known.last_epoch => (producer, known.last_epoch),
                Some(_) => return Err(TransactionError::ProducerFenced),
            };
            Ok(BeginOutcome::Ready(fresh(next, last_epoch, producer.id)))
        }
    }
}

impl Transaction {
    /// Whether the state machine has a step to this state. A decision is final, and the epochs of a producer id only rise.
    pub(super) fn may_follow(&self, known: Option<&Transaction>) -> bool {
        use TransactionState::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit};
        let Some(known) = known else { return self.state == Empty };
        let is_step = match known.state {
            Ongoing if self.state == Ongoing => (self.producer, self.started_at) == (known.producer, known.started_at),
            Ongoing => self.state.ending().is_some() && self.partitions.is_superset(&known.partitions),
            PrepareCommit => matches!(self.state, PrepareCommit | CompleteCommit),
            PrepareAbort => matches!(self.state, PrepareAbort | CompleteAbort),
            Empty | CompleteCommit | CompleteAbort => {
                self.state == known.state || matches!(self.state, Empty | Ongoing | PrepareAbort)
            }
        };
        let is_open = self.state == Ongoing || self.state.ending().is_some();
        let keeps_order = self.producer.id != known.producer.id || self.producer.epoch >= known.producer.epoch;
        is_step && keeps_order && (is_open || self.partitions.is_empty())
    }

    /// The same state with exhausted epochs, so that the next producer gets a new id; `None` while a transaction is open.
    pub(super) fn exhausted(&self) -> Option<Transaction> {
        let is_open = self.state == TransactionState::Ongoing || self.state.ending().is_some();
        (!is_open).then(|| Transaction { producer: self.producer.at(FENCE_EPOCH.0), ..self.clone() })
    }

    /// The response to EndTxn can give a producer its next id before the transaction is complete (KAFKA-18660). It must wait for that.
    fn check_not_next(&self, producer: ProducerIdAndEpoch) -> Result<(), TransactionError> {
        let is_next = self.next_id != ProducerId::NONE && self.next_id == producer.id;
        if is_next { Err(TransactionError::Concurrent) } else { Ok(()) }
    }

    fn check_producer(&self, producer: ProducerIdAndEpoch) -> Result<(), TransactionError> {
        self.check_not_next(producer)?;
        if self.producer.id != producer.id {
            return Err(TransactionError::InvalidProducerIdMapping);
        }
        if self.producer.epoch != producer.epoch {
            return Err(TransactionError::ProducerFenced);
        }
        Ok(())
    }

    fn check(&self, producer: ProducerIdAndEpoch) -> Result<(), TransactionError> {
        self.check_producer(producer)?;
        match self.state.ending() {
            Some(_) => Err(TransactionError::Concurrent),
            None => Ok(()),
        }
    }

    /// The transaction with more partitions; `None` if it has them already.
    pub(super) fn with_partitions(
        &self,
        producer: ProducerIdAndEpoch,
        partitions: &[TopicPartition],
        protocol: TransactionProtocol,
        now: TimestampMs,
    ) -> Result<Option<Transaction>, TransactionError> {
        self.check(producer)?;
        let is_ongoing = self.state == TransactionState::Ongoing;
        if is_ongoing && partitions.iter().all(|partition| self.partitions.contains(partition)) {
            return Ok(None);
        }
        let mut next = self.clone();
        next.partitions.extend(partitions.iter().cloned());
        next.previous_id = self.producer.id;
        (next.state, next.protocol, next.updated_at) = (TransactionState::Ongoing, protocol, now);
        next.started_at = if is_ongoing { self.started_at } else { now };
        Ok(Some(next))
    }

    /// Checks that a partition belongs to the transaction.
    pub(super) fn verify(
        &self,
        producer: ProducerIdAndEpoch,
        partition: &TopicPartition,
    ) -> Result<(), TransactionError> {
        self.check(producer)?;
        if self.partitions.contains(partition) { Ok(()) } else { Err(TransactionError::NotAdded) }
    }

    /// Decides what EndTxn changes.
    pub(super) fn ended(
        &self,
        producer: ProducerIdAndEpoch,
        end: TransactionEnd,
        protocol: TransactionProtocol,
        new_id: Option<ProducerId>,
        now: TimestampMs,
    ) -> Result<EndOutcome, TransactionError> {
        match protocol {
            TransactionProtocol::V1 => self.ended_v1(producer, end, now),
            TransactionProtocol::V2 => self.ended_v2(producer, end, new_id, now),
        }
    }

    fn ended_v1(
        &self,
        producer: ProducerIdAndEpoch,
        end: TransactionEnd,
        now: TimestampMs,
    ) -> Result<EndOutcome, TransactionError> {
        self.check_producer(producer)?;
        match (self.state, end) {
            (TransactionState::Ongoing, _) => {
                let protocol = TransactionProtocol::V1;
                Ok(EndOutcome::Prepared(Transaction {
                    protocol,
                    ..self.prepared(end, self.producer, self.last_epoch, now)
                }))
            }
            (TransactionState::CompleteCommit, TransactionEnd::Commit)
            | (TransactionState::CompleteAbort, TransactionEnd::Abort) => Ok(EndOutcome::Already(producer)),
            (TransactionState::PrepareCommit, TransactionEnd::Commit)
            | (TransactionState::PrepareAbort, TransactionEnd::Abort) => Err(TransactionError::Concurrent),
            _ => Err(TransactionError::InvalidState),
        }
    }

    /// A repeated request has the previous epoch. A request with the current epoch ends the next transaction.
    fn ended_v2(
        &self,
        producer: ProducerIdAndEpoch,
        end: TransactionEnd,
        new_id: Option<ProducerId>,
        now: TimestampMs,
    ) -> Result<EndOutcome, TransactionError> {
        self.check_not_next(producer)?;
        let current = self.producer.epoch;
        let is_new_id =
            self.previous_id == producer.id && producer.epoch.0 == i16::MAX - 1 && current == ProducerEpoch(0);
        let is_again = is_new_id || i32::from(current.0) == i32::from(producer.epoch.0) + 1;
        if self.producer.id != producer.id && !is_new_id {
            return Err(TransactionError::InvalidProducerIdMapping);
        }
        let is_current = producer.epoch == current;
        // A producer that timed out in its last epoch needs another id to continue.
        let needs_id = current == FENCE_EPOCH;
        let is_known = match self.state {
            TransactionState::Ongoing | TransactionState::Empty => is_current,
            TransactionState::PrepareCommit | TransactionState::PrepareAbort => is_again,
            TransactionState::CompleteCommit | TransactionState::CompleteAbort => is_again || is_current,
        };
        if !is_known {
            return Err(TransactionError::ProducerFenced);
        }
        let prepare = || {
            let next_id =
                if is_exhausted(current) { new_id.ok_or(TransactionError::NeedsProducerId)? } else { ProducerId::NONE };
            let prepared = self.prepared(end, self.producer.at(current.0.saturating_add(1)), producer.epoch, now);
            let started_at = if self.state == TransactionState::Ongoing { self.started_at } else { now };
            Ok(EndOutcome::Prepared(Transaction { next_id, started_at, ..prepared }))
        };
        match (self.state, end) {
            (TransactionState::Ongoing, _) | (TransactionState::Empty, TransactionEnd::Abort) => prepare(),
            (TransactionState::PrepareCommit, TransactionEnd::Commit)
            | (TransactionState::PrepareAbort, TransactionEnd::Abort) => Err(TransactionError::Concurrent),
            (TransactionState::CompleteCommit, TransactionEnd::Commit)
            | (TransactionState::CompleteAbort, TransactionEnd::Abort)
                if is_again && !needs_id =>
            {
                Ok(EndOutcome::Already(self.producer))
            }
            // A transaction without writes needs no markers, but its epoch ends.
            (TransactionState::CompleteCommit | TransactionState::CompleteAbort, TransactionEnd::Abort)
                if !is_again || needs_id =>
            {
                prepare()
            }
            _ => Err(TransactionError::InvalidState),
        }
    }

    fn prepared(
        &self,
        end: TransactionEnd,
        producer: ProducerIdAndEpoch,
        last_epoch: ProducerEpoch,
        now: TimestampMs,
    ) -> Transaction {
        let state = match end {
            TransactionEnd::Commit => TransactionState::PrepareCommit,
            TransactionEnd::Abort => TransactionState::PrepareAbort,
        };
        let previous_id = self.producer.id;
        let protocol = TransactionProtocol::V2;
        Transaction { producer, last_epoch, previous_id, state, protocol, updated_at: now, ..self.clone() }
    }

    /// The transaction after the coordinator has aborted it and fenced the producer with the next epoch.
    ///
    /// With the second protocol, the producer may still abort the transaction itself. It gets the new epoch and continues. This works only
    /// if the epoch increases once (KAFKA-19367).
    pub(super) fn fenced(&self, protocol: TransactionProtocol, now: TimestampMs) -> Transaction {
        let epoch = self.producer.epoch;
        let last_epoch = match protocol {
            TransactionProtocol::V1 => ProducerEpoch::NONE,
            TransactionProtocol::V2 => epoch,
        };
        let producer = self.producer.at(epoch.0.saturating_add(1));
        Transaction { protocol, ..self.prepared(TransactionEnd::Abort, producer, last_epoch, now) }
    }

    /// The transaction after all markers have been written; `None` if it is not ending.
    pub(super) fn completed(&self, now: TimestampMs) -> Option<Transaction> {
        let state = match self.state.ending()? {
            TransactionEnd::Commit => TransactionState::CompleteCommit,
            TransactionEnd::Abort => TransactionState::CompleteAbort,
        };
        let producer = match self.next_id {
            ProducerId::NONE => self.producer,
            id => ProducerIdAndEpoch { id, epoch: ProducerEpoch(0) },
        };
        Some(Transaction {
            producer,
            previous_id: self.producer.id,
            next_id: ProducerId::NONE,
            state,
            partitions: BTreeSet::new(),
            updated_at: now,
            ..self.clone()
        })
    }

    /// Whether the transaction is ending in an epoch in which it has written nothing. Records of that epoch belong to the next one.
    pub(super) fn ends_in_new_epoch(&self) -> bool {
        self.state.ending().is_some() && self.protocol == TransactionProtocol::V2 && self.producer.epoch != FENCE_EPOCH
    }

    /// Whether its markers must leave an open transaction of their epoch alone. Those of an abort end it: if the coordinator has lost that
    /// epoch, nothing else would, and the next commit would include the records.
    pub(super) fn commits_in_new_epoch(&self) -> bool {
        self.state == TransactionState::PrepareCommit && self.ends_in_new_epoch()
    }

    /// When an open transaction times out.
    pub(super) fn expires_at(&self) -> Option<TimestampMs> {
        (self.state == TransactionState::Ongoing)
            .then(|| TimestampMs(self.started_at.0.saturating_add(self.timeout_ms.into())))
    }
}

#[cfg(test)]
mod tests;
