//! The transactional ids of one partition of `__transaction_state`.

use super::schema::TransactionRecord;
use super::state::{Transaction, TransactionProtocol, TransactionState};
use crate::runtime::shard::{JavaHash, Now, Shard};
use crate::types::{ProducerId, ProducerIdAndEpoch, TRANSACTIONS_TOPIC, TimestampMs, TransactionalId};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub struct Transactions {
    by_id: HashMap<TransactionalId, Entry>,
    /// The ids whose transactions an earlier coordinator has decided, but not completed.
    inherited: Vec<TransactionalId>,
}

#[derive(Debug)]
struct Entry {
    transaction: Transaction,
    /// The timeout of an open transaction.
    deadline: Option<Deadline>,
    /// When this broker learned that the open transaction has begun.
    known_since: Instant,
}

impl Entry {
    fn is_unused(&self, since: i64) -> bool {
        let is_idle = matches!(
            self.transaction.state,
            TransactionState::Empty | TransactionState::CompleteCommit | TransactionState::CompleteAbort
        );
        is_idle && self.transaction.updated_at.0 <= since
    }
}

#[derive(Clone, Copy, Debug)]
struct Deadline {
    at: Instant,
    /// Whether [`Shard::next_deadline`] has returned it.
    is_reported: bool,
}

/// A transactional id as ListTransactions shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTransaction {
    /// The transactional id.
    pub id: TransactionalId,
    /// The producer that uses the id.
    pub producer: ProducerIdAndEpoch,
    /// The state of its transaction.
    pub state: TransactionState,
    /// When the open transaction began.
    pub started_at: Option<TimestampMs>,
}

impl JavaHash for TransactionalId {
    fn java_hash(&self) -> i32 {
        TransactionalId::java_hash(self)
    }
}

impl Shard for Transactions {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    type Id = TransactionalId;
    type Record = TransactionRecord;

    fn apply(&mut self, record: TransactionRecord, _producer: Option<ProducerId>, now: Now) {
        let TransactionRecord { id, transaction } = record;
        let Some(transaction) = transaction else { return drop(self.by_id.remove(&id)) };
        let known = self.by_id.get(&id).filter(|known| {
            known.transaction.state == TransactionState::Ongoing
                && known.transaction.started_at == transaction.started_at
        });
        let deadline = transaction.expires_at().map(|at| match known.and_then(|known| known.deadline) {
            // A change of an open transaction does not extend its timeout.
            Some(deadline) => deadline,
            None => {
                let left = u64::try_from(at.0.saturating_sub(now.time.0)).unwrap_or(0);
                Deadline { at: now.instant + Duration::from_millis(left), is_reported: false }
            }
        });
        let known_since = known.map_or(now.instant, |known| known.known_since);
        self.by_id.insert(id, Entry { transaction, deadline, known_since });
    }

    fn take_over(&mut self, _now: Now) {
        let ending = self.by_id.iter().filter(|(_, entry)| entry.transaction.state.ending().is_some());
        self.inherited = ending.map(|(id, _)| id.clone()).collect();
    }

    fn ids(&self) -> Vec<TransactionalId> {
        self.by_id.keys().cloned().collect()
    }

    fn next_deadline(&mut self, id: &TransactionalId) -> Option<Instant> {
        let deadline = self.by_id.get_mut(id)?.deadline.as_mut()?;
        (!std::mem::replace(&mut deadline.is_reported, true)).then_some(deadline.at)
    }
}

impl Transactions {
    pub(super) fn get(&self, id: &TransactionalId) -> Option<&Transaction> {
        self.by_id.get(id).map(|entry| &entry.transaction)
    }

    /// Whether a transaction without an epoch of its own may have begun after this time.
    pub(super) fn may_have_begun_after(&self, id: &TransactionalId, time: Instant) -> bool {
        let entry = self.by_id.get(id);
        entry.is_some_and(|entry| entry.transaction.protocol == TransactionProtocol::V1 && entry.known_since > time)
    }

    /// Whether a commit may have only some of its markers.
    pub(super) fn is_committing(&self) -> bool {
        self.by_id.values().any(|entry| entry.transaction.state == TransactionState::PrepareCommit)
    }

    /// The transaction, if it has timed out or its producer is fenced.
    pub(super) fn expired(
        &self,
        id: &TransactionalId,
        now: Instant,
        is_fenced: impl Fn(ProducerId) -> bool,
    ) -> Option<&Transaction> {
        let Entry { transaction, deadline, .. } = self.by_id.get(id)?;
        deadline.filter(|deadline| deadline.at <= now || is_fenced(transaction.producer.id)).map(|_| transaction)
    }

    /// The ids that have an open transaction of one of these producers.
    pub(super) fn open(&self, is_selected: impl Fn(ProducerId) -> bool) -> Vec<TransactionalId> {
        let open = self.by_id.iter().filter(|(_, entry)| entry.transaction.state == TransactionState::Ongoing);
        open.filter(|(_, entry)| is_selected(entry.transaction.producer.id)).map(|(id, _)| id.clone()).collect()
    }

    /// The ids whose transactions were decided, but not completed, when the shard was loaded. Later decisions complete themselves.
    pub(super) fn inherited(&self) -> Vec<TransactionalId> {
        self.inherited.clone()
    }

    /// The transactional ids and their states by producer. A transaction that ends with a new producer id is also listed under that id, as
    /// completed, because the producer may have used it already.
    pub(super) fn by_producer(&self) -> Vec<(ProducerId, (TransactionalId, Transaction))> {
        let mut all = Vec::new();
        for (id, Entry { transaction, .. }) in &self.by_id {
            all.push((transaction.producer.id, (id.clone(), transaction.clone())));
            if transaction.next_id != ProducerId::NONE
                && let Some(completed) = transaction.completed(transaction.updated_at)
            {
                all.push((transaction.next_id, (id.clone(), completed)));
            }
        }
        all
    }

    pub(super) fn list(&self) -> Vec<ListedTransaction> {
        let list = |(id, Entry { transaction, .. }): (&TransactionalId, &Entry)| ListedTransaction {
            id: id.clone(),
            producer: transaction.producer,
            state: transaction.state,
            started_at: Some(transaction.started_at).filter(|at| *at != TimestampMs::NONE),
        };
        self.by_id.iter().map(list).collect()
    }

    /// The ids without an open transaction that have not changed since then.
    pub(super) fn unused(&self, since: i64) -> Vec<TransactionalId> {
        self.by_id.iter().filter(|(_, entry)| entry.is_unused(since)).map(|(id, _)| id.clone()).collect()
    }

    pub(super) fn is_unused(&self, id: &TransactionalId, since: i64) -> bool {
        self.by_id.get(id).is_some_and(|entry| entry.is_unused(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transaction::state::{BeginOutcome, begin};

    #[test]
    fn a_transaction_that_ends_with_a_new_producer_id_is_found_under_both() {
        let (old, new) = (ProducerId(1), ProducerId(2));
        let Ok(BeginOutcome::Ready(empty)) = begin(None, 1000, None, Some(old), TimestampMs(0)) else {
            panic!("a new id has no open transaction");
        };
        let transaction = Transaction { state: TransactionState::PrepareAbort, next_id: new, ..empty };
        let mut shard = Transactions::default();
        shard.by_id.insert("x".into(), Entry { transaction, deadline: None, known_since: Instant::now() });
        let found: Vec<_> = shard.by_producer().into_iter().map(|(id, (_, known))| (id, known.state)).collect();
        assert_eq!(found, [(old, TransactionState::PrepareAbort), (new, TransactionState::CompleteAbort)]);
    }
}
