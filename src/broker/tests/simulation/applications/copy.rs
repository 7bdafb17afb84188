//! An exactly-once copy. Its input is the numbers from 0 on, and its position there is the number that it commits in each transaction.
//!
//! It sometimes aborts or crashes, and then continues at the committed offset. So the committed output must be 0, 1, 2 and so on.

use super::OUTPUT;
use super::connections::{Connections, Failure};
use super::position::{Position, committed_number};
use super::requests::{self, COPY, OFFSET_FETCH_VERSION};
use crate::client::text;
use crate::coordinator::transaction::TransactionProtocol;
use crate::record::{BatchBuilder, BatchView, TransactionEnd};
use crate::tests::simulation::records;
use crate::tests::simulation::world::{TIMEOUT, World};
use crate::types::{
    OFFSETS_TOPIC, Offset, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Sequence, TRANSACTIONS_TOPIC, TimestampMs,
};
use crate::wire::ErrorCode;
use std::sync::Arc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

const INIT_VERSION: i16 = 4;
const ADD_VERSION: i16 = 3;
const FETCH_VERSION: i16 = 12;

struct Copier {
    world: Arc<World>,
    connections: Connections,
    producer: ProducerIdAndEpoch,
    sequence: i32,
    /// Whether an abandoned InitProducerId may still fence the producer.
    may_be_fenced: bool,
    /// The position after the last transaction that is known to be committed.
    committed: i64,
    /// The position after a later one whose commit has no known result.
    in_doubt: Option<i64>,
    /// The next offset of the output to check.
    read_offset: i64,
    /// The number that the next committed record must have.
    expected: i64,
}

/// Copies until it has committed a transaction in the last round, and has read all its output.
pub(super) async fn run(world: Arc<World>, last_round: CancellationToken) {
    let mut copier = Copier {
        world: world.clone(),
        connections: Connections::new(world.clone()),
        producer: ProducerIdAndEpoch::NONE,
        sequence: 0,
        may_be_fenced: false,
        committed: 0,
        in_doubt: None,
        read_offset: 0,
        expected: 0,
    };
    loop {
        match copier.run_until_crash(&last_round).await {
            Ok(Exit::Finished) => return,
            Ok(Exit::Crashed) => world.record(format_args!("the copy crashes")),
            Err(failure) => copier.check_failure(&failure),
        }
        sleep(world.pause("copy restarts", TIMEOUT / 4)).await;
    }
}

enum Exit {
    Finished,
    Crashed,
}

impl Copier {
    async fn run_until_crash(&mut self, last_round: &CancellationToken) -> Result<Exit, Failure> {
        let world = self.world.clone();
        let abandoned = self.connections.abandoned;
        let response = self.connections.ask(TRANSACTIONS_TOPIC, INIT_VERSION, requests::init_producer()).await?;
        self.may_be_fenced |= self.connections.abandoned > abandoned;
        self.set_producer(response.producer_id.0, response.producer_epoch);
        self.rewind().await?;
        while !last_round.is_cancelled() {
            let end = if world.below("aborts", 4) == 0 { TransactionEnd::Abort } else { TransactionEnd::Commit };
            if world.below("crashes", 8) == 0 {
                timeout(world.pause("crash", TIMEOUT / 2), self.transact(end)).await.unwrap_or(Ok(()))?;
                return Ok(Exit::Crashed);
            }
            self.transact(end).await?;
            if end == TransactionEnd::Abort || world.below("rebalance", 2) == 0 {
                self.rewind().await?;
                self.read_output().await?;
            }
        }
        self.transact(TransactionEnd::Commit).await?;
        self.rewind().await?;
        let end = self.read_output().await?;
        while self.expected < self.committed || self.read_offset < end {
            self.read_output().await?;
        }
        Ok(Exit::Finished)
    }

    fn set_producer(&mut self, id: i64, epoch: i16) {
        self.producer = ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(epoch) };
        self.sequence = 0;
    }

    /// Continues at the committed offset.
    async fn rewind(&mut self) -> Result<(), Failure> {
        let response = self.connections.ask(OFFSETS_TOPIC, OFFSET_FETCH_VERSION, requests::fetch_offset(COPY)).await?;
        let offset = committed_number(&self.world, &response).unwrap_or(0);
        let is_right = self.in_doubt.take() == Some(offset) || offset == self.committed;
        self.world
            .ledger
            .lock()
            .expect_response(is_right, || format!("the copy continues at {offset} instead of {}", self.committed));
        self.committed = offset;
        Ok(())
    }

    /// Copies one or two records, each in a batch of its own.
    async fn transact(&mut self, end: TransactionEnd) -> Result<(), Failure> {
        let Copier { producer, committed, .. } = *self;
        let protocol = self.world.plan.transactions;
        let (produce_version, version) = match protocol {
            TransactionProtocol::V1 => (10, 3),
            TransactionProtocol::V2 => (12, 5),
        };
        let position = committed + self.world.pick("copied", &[1, 2]);
        self.world.record(format_args!("{producer:?} copies {committed}..{position}, to {end:?}"));
        if protocol == TransactionProtocol::V1 {
            self.connections.ask(TRANSACTIONS_TOPIC, ADD_VERSION, requests::add_output(producer)).await?;
        }
        for number in committed..position {
            let mut batch = BatchBuilder::new(Offset::ZERO)
                .producer(producer.id, producer.epoch, Sequence(self.sequence))
                .transactional();
            batch.append(TimestampMs(self.world.now_ms()), Some(&[0]), Some(&number.to_be_bytes()), &[]);
            let request = requests::produce(batch.build()).with_transactional_id(Some(text(COPY).into()));
            self.connections.ask(OUTPUT, produce_version, request).await?;
            self.sequence += 1;
        }
        if protocol == TransactionProtocol::V1 {
            self.connections.ask(TRANSACTIONS_TOPIC, ADD_VERSION, requests::add_offsets(producer)).await?;
        }
        let commit = requests::commit_in_transaction(producer, Position::with_number(&self.world, position));
        self.connections.ask(OFFSETS_TOPIC, version, commit).await?;
        self.in_doubt = (end == TransactionEnd::Commit).then_some(position);
        let ended = self.connections.ask(TRANSACTIONS_TOPIC, version, requests::end_transaction(producer, end)).await?;
        self.committed = self.in_doubt.take().unwrap_or(committed);
        if protocol == TransactionProtocol::V2 {
            self.set_producer(ended.producer_id.0, ended.producer_epoch);
        }
        Ok(())
    }

    /// Checks the next records as a consumer with `read_committed`. Returns the high watermark.
    async fn read_output(&mut self) -> Result<i64, Failure> {
        let response = self.connections.ask(OUTPUT, FETCH_VERSION, requests::read_committed(self.read_offset)).await?;
        let partition = &response.responses[0].partitions[0];
        let mut aborted = partition.aborted_transactions.clone().unwrap_or_default();
        let mut rest = partition.records.as_deref().unwrap_or_default();
        while let Ok(batch) = BatchView::parse(rest) {
            let info = batch.info();
            rest = &rest[batch.bytes().len()..];
            self.read_offset = info.next_offset().0;
            let abort = aborted
                .iter()
                .position(|one| one.producer_id.0 == info.producer_id.0 && one.first_offset <= info.base_offset.0);
            match abort {
                Some(index) if info.attributes.is_control() => drop(aborted.remove(index)),
                None if info.attributes.is_transactional() && !info.attributes.is_control() => {
                    self.check_number(records::in_batches(batch.bytes())[&info.base_offset].value.unwrap());
                }
                Some(_) | None => {}
            }
        }
        Ok(partition.high_watermark)
    }

    fn check_number(&mut self, number: i64) {
        let Copier { expected, committed, .. } = *self;
        self.world.ledger.lock().expect_response(number == expected && number < committed, || {
            format!("the copy has {number} as record {expected} of {committed}")
        });
        self.expected = number + 1;
    }

    /// A coordinator whose clock has jumped may abort the transaction for its age, which fences the producer.
    fn check_failure(&self, Failure { node, api, error }: &Failure) {
        let mut ledger = self.world.ledger.lock();
        // With KIP-890, a commit in the epoch before that abort looks like a retry with another outcome.
        let is_late_commit = self.world.plan.transactions == TransactionProtocol::V2
            && self.in_doubt.is_some()
            && *error == ErrorCode::InvalidTxnState;
        let is_fenced = is_late_commit || matches!(error, ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch);
        let is_explained = is_fenced && (self.may_be_fenced || ledger.has_clock_jumped);
        ledger.expect_response(is_explained, || format!("node {node} ended the copy's {api:?} with {error:?}"));
    }
}
