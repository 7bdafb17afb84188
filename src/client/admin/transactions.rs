//! Lists, describes and aborts transactions at their coordinators.

use super::{ANY_NAME, Admin, Partial, ask_each, follow_moves, partition_key, topic_partitions};
use crate::types::{ProducerEpoch, ProducerId, TimestampMs, TopicPartition, TransactionalId};
use crate::wire::ErrorCode;
use crate::{Destination, Error, Partition, check, text};
use kafka_protocol::messages::describe_transactions_response::TransactionState;
use kafka_protocol::messages::{self, DescribeTransactionsRequest, InitProducerIdRequest, ListTransactionsRequest};
use std::time::Duration;

const ONGOING: &str = "Ongoing";
/// The states in which a transaction blocks consumers that read committed records.
pub const OPEN_STATES: [&str; 3] = [ONGOING, "PrepareCommit", "PrepareAbort"];

/// A transactional ID in a list.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedTransaction {
    pub id: TransactionalId,
    pub producer_id: ProducerId,
    pub state: String,
}

/// A transactional ID with its latest transaction.
pub struct Transaction {
    pub id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub state: String,
    pub started_at: Option<TimestampMs>,
    pub timeout_ms: i32,
    /// The partitions of the open transaction.
    pub partitions: Vec<TopicPartition>,
}

impl Transaction {
    /// Whether the producer has neither committed nor aborted the transaction.
    pub fn is_ongoing(&self) -> bool {
        self.state == ONGOING
    }

    /// Whether this is the producer's transaction, and its coordinator has yet to end it in the partition. After a restore, the partition
    /// can have a later epoch of the producer, and then refuses the coordinator's marker. So the partition must be asked first.
    pub fn covers(&self, producer_id: i64, producer_epoch: i32, partition: &Partition) -> bool {
        self.producer_id.0 == producer_id
            && i32::from(self.producer_epoch.0) >= producer_epoch
            && (self.state != "Ongoing" || i32::from(self.producer_epoch.0) == producer_epoch)
            && self.partitions.iter().any(|own| partition_key(own) == *partition)
    }

    /// How long the transaction has been open; `None` if none is open.
    pub fn open_for(&self, now: TimestampMs) -> Option<Duration> {
        let started_at = self.started_at.filter(|_| OPEN_STATES.contains(&self.state.as_str()))?;
        Some(Duration::from_millis(u64::try_from(now.0.saturating_sub(started_at.0)).unwrap_or(0)))
    }
}

impl Admin {
    /// The transactional IDs of all brokers, ordered by name.
    pub async fn all_transactions(&self) -> Result<Vec<ListedTransaction>, Error> {
        let mut all = ask_each(self.router.brokers(), |broker| self.list_transactions(broker, &[])).await.complete()?;
        all.sort_unstable();
        Ok(all)
    }

    /// The transactions that are open at the coordinators of all brokers.
    pub async fn coordinated_transactions(&self) -> Partial<Vec<Transaction>> {
        let open_at = |broker: i32| follow_moves(move || Box::pin(self.transactions_at(broker, &OPEN_STATES)));
        ask_each(self.router.brokers(), open_at).await
    }

    /// The transactions of one broker that are in one of these states, or in any if there are none.
    pub async fn transactions_at(&self, broker: i32, states: &[&str]) -> Result<Vec<Transaction>, Error> {
        let listed = self.list_transactions(broker, states).await?;
        let ids: Vec<&str> = listed.iter().map(|listed| listed.id.as_str()).collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.describe_transactions(Destination::Broker(broker), &ids).await?.into_iter().flatten().collect())
    }

    /// Checks that a broker's list of transactions is complete, because the user may describe any transactional ID.
    pub async fn check_transaction_access(&self, broker: i32) -> Result<(), Error> {
        match self.describe_transactions(Destination::Broker(broker), &[ANY_NAME]).await?.pop() {
            Some(Err(error)) if error.error_code() == Some(ErrorCode::TransactionalIdAuthorizationFailed) => Err(error),
            _ => Ok(()),
        }
    }

    pub async fn describe_transaction(&self, id: &str) -> Result<Transaction, Error> {
        let found = self.describe_transactions(Destination::Transaction(id), &[id]).await?.pop();
        found.ok_or_else(|| Error::Usage(format!("the broker returned no description of transactional id {id}")))?
    }

    /// Aborts the transaction that began at this time, as a new producer with the same ID would. Returns false if it is not ongoing.
    pub async fn abort_transaction(&self, id: &str, started_at: Option<TimestampMs>) -> Result<bool, Error> {
        let found = match self.describe_transaction(id).await {
            Err(error) if error.error_code() == Some(ErrorCode::TransactionalIdNotFound) => return Ok(false),
            found => found?,
        };
        if !found.is_ongoing() || found.started_at != started_at {
            return Ok(false);
        }
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(messages::TransactionalId(text(id))))
            .with_transaction_timeout_ms(found.timeout_ms)
            .with_producer_id(messages::ProducerId(found.producer_id.0))
            .with_producer_epoch(found.producer_epoch.0);
        let code = self.ask(Destination::Transaction(id), |_| request).await?.error_code;
        // The coordinator reports the abort as a transaction in progress, after which a producer would try again.
        if code != ErrorCode::ConcurrentTransactions.code() {
            check(code, None, format!("transactional id {id}"))?;
        }
        Ok(true)
    }

    async fn list_transactions(&self, broker: i32, states: &[&str]) -> Result<Vec<ListedTransaction>, Error> {
        let states = states.iter().map(|state| text(state)).collect();
        let request = ListTransactionsRequest::default().with_state_filters(states);
        let response = self.ask(Destination::Broker(broker), |_| request).await?;
        check(response.error_code, None, format!("could not list transactions of broker {broker}"))?;
        let listed = response.transaction_states.iter().map(|listed| ListedTransaction {
            id: listed.transactional_id.as_str().into(),
            producer_id: ProducerId(listed.producer_id.0),
            state: listed.transaction_state.to_string(),
        });
        Ok(listed.collect())
    }

    async fn describe_transactions(
        &self,
        coordinator: Destination<'_>,
        ids: &[&str],
    ) -> Result<Vec<Result<Transaction, Error>>, Error> {
        let ids = ids.iter().map(|id| messages::TransactionalId(text(id))).collect();
        let request = DescribeTransactionsRequest::default().with_transactional_ids(ids);
        Ok(self.ask(coordinator, |_| request).await?.transaction_states.iter().map(transaction).collect())
    }
}

fn transaction(found: &TransactionState) -> Result<Transaction, Error> {
    let id = TransactionalId::from(found.transactional_id.as_str());
    check(found.error_code, None, format!("transactional id {id}"))?;
    Ok(Transaction {
        id,
        producer_id: ProducerId(found.producer_id.0),
        producer_epoch: ProducerEpoch(found.producer_epoch),
        state: found.transaction_state.to_string(),
        started_at: Some(TimestampMs(found.transaction_start_time_ms)).filter(|at| at.0 >= 0),
        timeout_ms: found.transaction_timeout_ms,
        partitions: found.topics.iter().flat_map(|topic| topic_partitions(&topic.topic, &topic.partitions)).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_covers_only_its_own_partitions() {
        let found = TransactionState::default().with_producer_id(messages::ProducerId(7));
        let open = Transaction { partitions: topic_partitions("t", &[1]), ..transaction(&found).unwrap() };
        let covers = |producer_id, index| open.covers(producer_id, 0, &("t".to_owned(), index));
        assert_eq!([covers(7, 1), covers(7, 0), covers(8, 1)], [true, false, false]);
    }

    #[test]
    fn a_transaction_covers_no_later_epoch() {
        let found = TransactionState::default().with_producer_id(messages::ProducerId(7)).with_producer_epoch(3);
        let open = Transaction { partitions: topic_partitions("t", &[1]), ..transaction(&found).unwrap() };
        let covered = [2, 3, 4].map(|epoch| open.covers(7, epoch, &("t".to_owned(), 1)));
        assert_eq!(covered, [true, true, false]);
    }

    #[test]
    fn transactions_that_ended_are_not_open() {
        let open_for = |state| {
            let found = TransactionState::default().with_transaction_state(text(state));
            transaction(&found.with_transaction_start_time_ms(1000)).unwrap().open_for(TimestampMs(3000))
        };
        for state in ["Ongoing", "PrepareCommit", "PrepareAbort"] {
            assert_eq!(open_for(state), Some(Duration::from_secs(2)), "{state}");
        }
        for state in ["Empty", "CompleteCommit", "CompleteAbort"] {
            assert_eq!(open_for(state), None, "{state}");
        }
    }
}
