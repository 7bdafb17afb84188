//! Requests of a transactional producer.

use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ProducerId,
    TransactionalId,
};

use super::batch::{Batch, TRANSACTIONAL};
use super::raw::Client;
use super::requests::{Topic, produce_request, text};
use super::wait_until;

/// The first versions of Produce, TxnOffsetCommit and EndTxn that implement part 2 of KIP-890.
pub const PRODUCE_ADDS: i16 = 12;
pub const COMMIT_ADDS: i16 = 5;
pub const END_BUMPS: i16 = 5;
/// From this version on, AddPartitionsToTxn can contain several transactions.
const ADD_SEVERAL: i16 = 4;

/// A transactional producer.
#[derive(Clone, Debug)]
pub struct Transactor {
    pub name: TransactionalId,
    pub id: ProducerId,
    pub epoch: i16,
}

impl Transactor {
    pub fn add(&self, version: i16, topics: Vec<AddPartitionsToTxnTopic>) -> AddPartitionsToTxnRequest {
        if version < ADD_SEVERAL {
            return AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(self.name.clone())
                .with_v3_and_below_producer_id(self.id)
                .with_v3_and_below_producer_epoch(self.epoch)
                .with_v3_and_below_topics(topics);
        }
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(self.name.clone())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_topics(topics);
        AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
    }

    pub fn end(&self, committed: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(self.name.clone())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_committed(committed)
    }
}

pub fn partitions(topic: &Topic, partitions: &[i32]) -> AddPartitionsToTxnTopic {
    AddPartitionsToTxnTopic::default().with_name(topic.name.clone()).with_partitions(partitions.to_vec())
}

/// Looks up the transaction coordinator, and creates its internal topic if necessary.
pub fn find_coordinator(name: &TransactionalId) -> FindCoordinatorRequest {
    FindCoordinatorRequest::default().with_key(name.0.clone()).with_key_type(1)
}

/// Initializes a producer without a previous ID or epoch.
pub fn init(name: &TransactionalId, timeout_ms: i32) -> InitProducerIdRequest {
    InitProducerIdRequest::default()
        .with_transactional_id(Some(name.clone()))
        .with_transaction_timeout_ms(timeout_ms)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1)
}

/// Writes the values "aborted", "committed" and "open" to partition 0, each in such a transaction. Returns their producer.
pub fn abort_commit_and_begin(client: &mut Client, topic: &Topic) -> Transactor {
    let name = TransactionalId(text("pay"));
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    let mut initialized = None;
    wait_until("the producer is initialized", || {
        initialized.insert(client.call(&init(&name, 60_000), 4)).error_code == 0
    });
    let initialized = initialized.unwrap();
    let producer = Transactor { name, id: initialized.producer_id, epoch: initialized.producer_epoch };
    for (sequence, (value, end)) in (0..).zip([("aborted", Some(false)), ("committed", Some(true)), ("open", None)]) {
        wait_until("the transaction has begun", || {
            let added = client.call(&producer.add(3, vec![partitions(topic, &[0])]), 3);
            added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
        });
        let batch = Batch::of(&[value]).by(producer.id.0, producer.epoch, sequence).with_attributes(TRANSACTIONAL);
        let mut request = produce_request(9, topic, &[(0, batch.build())]);
        request.transactional_id = Some(producer.name.clone());
        assert_eq!(client.call(&request, 9).responses[0].partition_responses[0].error_code, 0);
        if let Some(is_committed) = end {
            assert_eq!(client.call(&producer.end(is_committed), 3).error_code, 0);
        }
    }
    producer
}
