//! Transfers between bank accounts under `kill -9`: each account is a partition, each transfer a transaction, and the total must stay zero.
//!
//! A transfer locks both accounts until it has ended. An audit locks all accounts and reads committed records only.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::TransactionalId;

use super::anomalies::{End, Transaction, View, anomalies};
use super::{rounds, wait_until};
use crate::support::StopOnDrop;
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, batches, committed_values, fetch_request, new_name, produce_request, the_partition,
};
use crate::support::transactions::{END_BUMPS, PRODUCE_ADDS, Transactor, find_coordinator, init, partitions};

const ACCOUNTS: usize = 6;
const PRODUCERS: usize = 4;
const ROUNDS: usize = 4;
const KILL_WITHIN_MS: u64 = 600;
const MINUTE: i32 = 60_000;

struct Bank {
    address: String,
    topic: Topic,
    accounts: Vec<Mutex<()>>,
    /// Indexed by the transfer's number, which its records contain.
    history: Mutex<Vec<Transaction>>,
    is_closing: AtomicBool,
}

/// A transactional producer with its connection.
struct TransferProducer {
    client: Client,
    producer: Transactor,
    sequences: [i32; ACCOUNTS],
}

impl TransferProducer {
    /// Initializes the producer, which ends its previous transaction. Retries while the broker is down.
    fn begin(address: &str, name: &TransactionalId) -> TransferProducer {
        let mut sender = None;
        wait_until("a producer is initialized", || {
            sender = TransferProducer::try_to_begin(address, name);
            sender.is_some()
        });
        sender.expect("the producer is initialized")
    }

    fn try_to_begin(address: &str, name: &TransactionalId) -> Option<TransferProducer> {
        let mut client = Client::connect_unless_killed(address)?;
        let found = client.call_unless_killed(&find_coordinator(name), 3)?;
        let begun = client.call_unless_killed(&init(name, MINUTE), 4).filter(|_| found.error_code == 0)?;
        let producer = Transactor { name: name.clone(), id: begun.producer_id, epoch: begun.producer_epoch };
        (begun.error_code == 0).then_some(TransferProducer { client, producer, sequences: [0; ACCOUNTS] })
    }

    /// Writes these amounts and ends the transaction. Returns `None` if the broker was killed or is starting.
    fn transfer(&mut self, topic: &Topic, number: usize, transaction: &Transaction, is_new: bool) -> Option<End> {
        let (produce, end) = if is_new { (PRODUCE_ADDS + 1, END_BUMPS) } else { (PRODUCE_ADDS - 1, END_BUMPS - 1) };
        for (account, amounts) in &transaction.writes {
            let partition = *account as i32;
            if !is_new {
                let added =
                    self.client.call_unless_killed(&self.producer.add(3, vec![partitions(topic, &[partition])]), 3)?;
                let code = added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code;
                accept(code)?;
            }
            for amount in amounts {
                let sequence = &mut self.sequences[*account];
                let batch = Batch::of(&[&format!("{number} {amount}")]).with_attributes(TRANSACTIONAL);
                let batch = batch.by(self.producer.id.0, self.producer.epoch, *sequence).build();
                *sequence += 1;
                let request = produce_request(produce, topic, &[(partition, batch)]);
                let request = request.with_transactional_id(Some(self.producer.name.clone()));
                let written = self.client.call_unless_killed(&request, produce)?;
                accept(written.responses[0].partition_responses[0].error_code)?;
            }
        }
        let is_committed = transaction.end == End::Committed;
        let ended = self.client.call_unless_killed(&self.producer.end(is_committed), end)?;
        accept(ended.error_code)?;
        if is_new {
            (self.producer.id, self.producer.epoch) = (ended.producer_id, ended.producer_epoch);
            self.sequences = [0; ACCOUNTS];
        }
        Some(transaction.end)
    }
}

/// Returns `None` for errors of a broker that is still starting, as if it were down.
fn accept(code: i16) -> Option<()> {
    let later = [
        ResponseError::NotLeaderOrFollower,
        ResponseError::NotCoordinator,
        ResponseError::CoordinatorNotAvailable,
        ResponseError::CoordinatorLoadInProgress,
        ResponseError::ConcurrentTransactions,
        ResponseError::NotEnoughReplicas,
    ];
    assert!(code == 0 || later.iter().any(|error| error.code() == code), "error {code}");
    (code == 0).then_some(())
}

impl Bank {
    /// Runs transfers until the bank closes, with the protocol of KIP-890 or the older one.
    fn run_transfers(&self, is_new: bool, mut random: Random) {
        let name = TransactionalId(new_name().0);
        let mut sender = TransferProducer::begin(&self.address, &name);
        while !self.is_closing.load(Ordering::Relaxed) {
            let from = random.below(ACCOUNTS - 1);
            let to = from + 1 + random.below(ACCOUNTS - 1 - from);
            let _held = (self.accounts[from].lock().unwrap(), self.accounts[to].lock().unwrap());
            let amount = 1 + random.below(100_i64);
            let (out, back) = if random.one_in(2) { (-amount, amount) } else { (amount, -amount) };
            let writes = BTreeMap::from([(from, vec![out, 7 * out]), (to, vec![back, 7 * back])]);
            let end = if random.one_in(4) { End::Aborted } else { End::Committed };
            let transaction = Transaction { writes, end };
            let number = {
                let mut history = self.history.lock().unwrap();
                history.push(Transaction { end: End::Unknown, ..transaction.clone() });
                history.len() - 1
            };
            match sender.transfer(&self.topic, number, &transaction, is_new) {
                Some(end) => self.history.lock().unwrap()[number].end = end,
                // End the transaction before the accounts are unlocked.
                None => sender = TransferProducer::begin(&self.address, &name),
            }
        }
    }

    /// Reads all accounts. Returns `None` if the broker was killed.
    fn read(&self) -> Option<View> {
        let mut client = Client::connect_unless_killed(&self.address)?;
        let mut view = View::new();
        for account in 0..ACCOUNTS {
            let (mut next, mut records) = (0, Vec::new());
            loop {
                let request = fetch_request(12, &self.topic, &[(account as i32, next)]).with_isolation_level(1);
                let read = the_partition(client.call_unless_killed(&request, 12)?, 12, &self.topic);
                accept(read.error_code)?;
                records.extend(committed_values(&read).iter().map(|value| {
                    let (number, amount) = value.split_once(' ').expect("a value has two numbers");
                    (number.parse().expect("a number"), amount.parse::<i64>().expect("a number"))
                }));
                let Some(last) = batches(&read).pop() else {
                    assert_eq!(read.last_stable_offset, read.high_watermark, "every transfer has ended");
                    break;
                };
                next = last.base_offset + i64::from(last.last_offset_delta) + 1;
            }
            view.push(records);
        }
        Some(view)
    }

    /// Checks the total of all accounts, with transfers locked out. Returns false if the broker was killed.
    fn audit(&self) -> bool {
        let _held: Vec<_> = self.accounts.iter().map(|account| account.lock().unwrap()).collect();
        let Some(view) = self.read() else { return false };
        let sum: i64 = view.iter().flatten().map(|(_, amount)| amount).sum();
        assert_eq!(sum, 0, "the total is not zero");
        true
    }
}

#[test]
fn transactions_keep_the_total_through_kills_at_random_moments() {
    let mut random = Random::seeded();
    let mut broker = Broker::start_ours(&[]);
    let mut client = Client::connect(broker.address());
    let bank = Bank {
        address: broker.address().to_owned(),
        topic: Topic::create(&mut client, ACCOUNTS as i32, &[("segment.bytes", "1048576")]),
        accounts: (0..ACCOUNTS).map(|_| Mutex::new(())).collect(),
        history: Mutex::default(),
        is_closing: AtomicBool::new(false),
    };
    let audits = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let running = StopOnDrop(&bank.is_closing);
        for sender in 0..PRODUCERS {
            let random = Random::new(random.next(), 0);
            let bank = &bank;
            scope.spawn(move || bank.run_transfers(sender % 2 == 0, random));
        }
        let auditing = scope.spawn(|| {
            while !bank.is_closing.load(Ordering::Relaxed) {
                audits.fetch_add(usize::from(bank.audit()), Ordering::Relaxed);
                std::thread::sleep(std::time::Duration::from_millis(20));
            }
        });
        for _ in 0..rounds(ROUNDS) {
            std::thread::sleep(random.milliseconds(KILL_WITHIN_MS));
            broker.kill();
            broker.start_again_in_place();
        }
        std::thread::sleep(random.milliseconds(KILL_WITHIN_MS));
        // On a busy machine, the kills can leave no time for them.
        wait_until("a transfer has committed, and an audit has ended", || {
            let has_commit = bank.history.lock().unwrap().iter().any(|transaction| transaction.end == End::Committed);
            has_commit && audits.load(Ordering::Relaxed) > 0
        });
        drop(running);
        auditing.join().expect("all audits succeed");
    });
    let history = bank.history.lock().unwrap();
    let view = bank.read().expect("the broker runs");
    assert_eq!(anomalies(&history, &view), [].into());
    let count = |end| history.iter().filter(|transaction| transaction.end == end).count();
    let (committed, aborted, unknown) = (count(End::Committed), count(End::Aborted), count(End::Unknown));
    let audits = audits.into_inner();
    println!("{committed} transfers committed, {aborted} aborted, {unknown} interrupted; {audits} audits");
}
