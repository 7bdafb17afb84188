//! A share group under load while brokers fail, and the checks of what its members saw.
//!
//! Members accept, release and reject records of one partition, and reconnect to its current leader after any error.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kafka_protocol::messages::FindCoordinatorRequest;

use super::share_session::{ACCEPT, Acquired, ShareSession, VERSION, acquired, settings_request, start_request};
use crate::support::StopOnDrop;
use crate::support::batch::{self, Batch};
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch_request, metadata_request, produce_request, text};
use crate::support::{wait_until, wait_until_within};

pub const RELEASE: i8 = 2;
pub const REJECT: i8 = 3;
/// The header with the delivery time.
pub const DELIVER_AT: &str = "deliver-at";
/// The settings of a group with delays and order per key.
pub const SELECTING: [(&str, &str); 2] = [("share.delivery.time.header", DELIVER_AT), ("share.record.order", "key")];
const MEMBERS: u64 = 3;
const KEYS: u64 = 7;
/// How far the producer may be ahead of the members.
const BACKLOG_MAX: usize = 60;
const PATIENCE: Duration = Duration::from_secs(90);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is later than 1970");
    i64::try_from(since.as_millis()).expect("the time fits")
}

/// A batch of records, each with a key and a delivery time. The value repeats both.
pub fn timed_batch(records: &[(u64, i64)]) -> Batch {
    let values: Vec<String> = records.iter().map(|(key, due)| format!("{key} {due}")).collect();
    let mut batch = Batch::of(&values.iter().map(String::as_str).collect::<Vec<_>>());
    for (record, (key, due)) in batch.records.iter_mut().zip(records) {
        record.key = Some(key.to_string().into_bytes());
        record.headers = vec![(DELIVER_AT.into(), Some(due.to_string().into_bytes()))];
    }
    batch
}

/// Creates a share group with these settings that reads partition 0 of a topic from its start. Asks all brokers for its coordinator.
pub fn create_group(brokers: &[String], group: &str, topic: &Topic, settings: &[(&str, &str)]) {
    let mut client = Client::connect(&brokers[0]);
    wait_until("the settings are accepted", || {
        client.call(&settings_request(group, settings), 1).responses[0].error_code == 0
    });
    wait_until_within(PATIENCE, "the group has a start offset", || {
        client.call(&FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]), 4);
        brokers.iter().any(|broker| {
            let response = Client::connect(broker).call(&start_request(group, &topic.name, 1), 0);
            response.error_code == 0 && response.responses[0].partitions[0].error_code == 0
        })
    });
}

/// Connects to the leader of partition 0, and returns its address and epoch too.
fn leader(brokers: &[String], topic: &Topic) -> Option<(Client, String, i32)> {
    brokers.iter().find_map(|broker| {
        let metadata =
            Client::connect_unless_killed(broker)?.call_unless_killed(&metadata_request(&[&topic.name]), 12)?;
        let partition = metadata.topics[0].partitions.iter().find(|partition| partition.partition_index == 0)?;
        let found = metadata.brokers.iter().find(|broker| broker.node_id == partition.leader_id)?;
        let address = format!("{}:{}", &*found.host, found.port);
        Some((Client::connect_unless_killed(&address)?, address, partition.leader_epoch))
    })
}

/// A share group and the clients that use it.
pub struct Queue<'a> {
    pub brokers: &'a [String],
    pub group: &'a str,
    pub topic: &'a Topic,
    /// Its dead-letter topic, with one partition, into which records are copied.
    pub dead_letters: &'a Topic,
    /// Whether the group has the settings [`SELECTING`].
    pub is_selecting: bool,
}

/// What clients have seen, by offset.
#[derive(Default)]
pub struct Ledger {
    produced: BTreeSet<i64>,
    /// The value, and when the record first arrived.
    delivered: BTreeMap<i64, (String, Instant)>,
    /// A member has sent an acknowledgement that finishes the record.
    decided: BTreeSet<i64>,
    confirmed: BTreeMap<i64, Confirmation>,
    /// The offsets of each key that were delivered.
    by_key: BTreeMap<String, BTreeSet<i64>>,
    violations: Vec<String>,
}

/// The broker's answer to an acknowledgement that finishes a record.
struct Confirmation {
    at: Instant,
    is_rejected: bool,
    leader_epoch: i32,
}

impl Queue<'_> {
    /// Runs the clients during `faults`, which gets a function that waits until more records are finished. Then lets them finish all records,
    /// and checks the history.
    pub fn run(&self, seed: u64, faults: impl FnOnce(&dyn Fn())) {
        self.run_with(seed, MEMBERS, None, faults);
    }

    /// Like [`Queue::run`], with a number of members and the address of a broker that is Apache Kafka.
    pub fn run_with(&self, seed: u64, members: u64, kafka: Option<&str>, faults: impl FnOnce(&dyn Fn())) {
        let (ledger, stops) = (Mutex::new(Ledger::default()), [AtomicBool::new(false), AtomicBool::new(false)]);
        let read = || ledger.lock().expect("no client panics");
        std::thread::scope(|scope| {
            let _stop = Vec::from_iter(stops.iter().map(StopOnDrop));
            let (ledger, [stop_producer, stop_members]) = (&ledger, &stops);
            let producer = scope
                .spawn(move || repeat(stop_producer, seed, 0, |random| self.produce(ledger, stop_producer, random)));
            for member in 1..=members {
                scope.spawn(move || {
                    repeat(stop_members, seed, member, |random| self.consume(ledger, stop_members, kafka, random))
                });
            }
            let progress = || {
                let before = read().confirmed.len();
                wait_until_within(PATIENCE, "records are finished", || read().confirmed.len() >= before + 100);
            };
            faults(&progress);
            progress();
            stop_producer.store(true, Ordering::Relaxed);
            producer.join().expect("the producer does not panic");
            wait_until_within(PATIENCE, "no record is skipped", || {
                let ledger = read();
                ledger.produced.is_subset(&ledger.decided)
            });
            // Apache Kafka writes dead letters without content while it loses a partition.
            self.expect_dead_letters(read().rejected(), kafka.is_some());
        });
        let ledger = read();
        assert_eq!(ledger.violations, [""; 0], "seed {seed}");
        println!("{} records, {} of them confirmed", ledger.decided.len(), ledger.confirmed.len());
    }

    /// Produces until there is an error.
    fn produce(&self, ledger: &Mutex<Ledger>, stop: &AtomicBool, random: &mut Random) -> Option<()> {
        let (mut client, ..) = leader(self.brokers, self.topic)?;
        while !stop.load(Ordering::Relaxed) && ledger.lock().ok()?.backlog() < BACKLOG_MAX {
            let records: Vec<_> =
                (0..=random.below(8)).map(|_| (random.below(KEYS), now_ms() + random.below(30))).collect();
            let request = produce_request(9, self.topic, &[(0, timed_batch(&records).build())]);
            let response = client.call_unless_killed(&request, 9)?.responses.remove(0).partition_responses.remove(0);
            (response.error_code == 0).then_some(())?;
            ledger.lock().ok()?.produced.extend((response.base_offset..).take(records.len()));
        }
        None
    }

    /// Consumes in one session, until there is an error.
    fn consume(
        &self,
        ledger: &Mutex<Ledger>,
        stop: &AtomicBool,
        kafka: Option<&str>,
        random: &mut Random,
    ) -> Option<()> {
        let (mut client, address, leader_epoch) = leader(self.brokers, self.topic)?;
        let (mut session, is_kafka) = (ShareSession::new(self.group, self.topic.id, [0]), kafka == Some(&address));
        let mut finishing: Vec<(i64, bool)> = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let request = session.fetch(1 + random.below(10), 50).with_share_acquire_mode(i8::from(random.one_in(2)));
            let asked_at = Instant::now();
            let response = client.call_unless_killed(&request, VERSION)?;
            let ranges = acquired(&response).ok()?;
            let batches = response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions)
                .flat_map(|one| batch::read(one.records.as_ref().expect("records are never null")));
            let values: BTreeMap<i64, String> = batches.flat_map(|batch| batch.values).collect();
            let mut ledger = ledger.lock().ok()?;
            for (offset, is_rejected) in finishing.drain(..) {
                ledger.confirmed.insert(offset, Confirmation { at: Instant::now(), is_rejected, leader_epoch });
            }
            let each = ranges
                .iter()
                .flat_map(|range| (range.first..=range.last).map(|at| Acquired { first: at, last: at, ..*range }));
            for Acquired { first: offset, .. } in each.clone() {
                // If a retry from its last leadership is fenced, Apache Kafka reads the state again, without a new epoch. It then misses the
                // acknowledgements that it is still writing. If a later leader delivers such a record, that is a violation.
                if is_kafka && ledger.confirmed.get(&offset).is_some_and(|one| one.leader_epoch == leader_epoch) {
                    ledger.confirmed.remove(&offset);
                }
                ledger.deliver(offset, &values[&offset], asked_at, self.is_selecting);
            }
            for one in each {
                let kind = match random.below(20) {
                    0..3 if one.deliveries < 3 => RELEASE,
                    3 => REJECT,
                    _ => ACCEPT,
                };
                session.acknowledge(one, kind);
                finishing.extend((kind != RELEASE).then_some((one.first, kind == REJECT)));
            }
            ledger.decided.extend(finishing.iter().map(|(offset, _)| offset));
        }
        None
    }

    fn expect_dead_letters(&self, mut missing: BTreeMap<i64, String>, may_be_empty: bool) {
        let mut next = 0;
        assert!(!missing.is_empty());
        wait_until_within(PATIENCE, "every rejected record has a dead letter", || {
            let request = fetch_request(12, self.dead_letters, &[(0, next)]);
            let response = leader(self.brokers, self.dead_letters)
                .and_then(|(mut client, ..)| client.call_unless_killed(&request, 12));
            let records = response.and_then(|mut response| response.responses.pop()?.partitions.pop()?.records);
            for batch in batch::read(&records.unwrap_or_default()) {
                for ((_, value), origin) in batch.values.iter().zip(origins(&batch.plain_records)) {
                    if missing.get(&origin) == Some(value) || may_be_empty {
                        missing.remove(&origin);
                    }
                }
                next = batch.base_offset + i64::from(batch.last_offset_delta) + 1;
            }
            missing.is_empty()
        });
    }
}

impl Ledger {
    fn backlog(&self) -> usize {
        self.produced.len().saturating_sub(self.decided.len())
    }

    /// The records whose rejection was confirmed, with their values.
    fn rejected(&self) -> BTreeMap<i64, String> {
        let rejected = self.confirmed.iter().filter(|(_, one)| one.is_rejected);
        rejected.map(|(offset, _)| (*offset, self.delivered[offset].0.clone())).collect()
    }

    /// Checks a delivery in the response to a request that was sent at `asked_at`.
    fn deliver(&mut self, offset: i64, value: &str, asked_at: Instant, is_selecting: bool) {
        let (key, due) = value.split_once(' ').expect("the producer wrote a key and a time");
        let of_key = self.by_key.entry(key.into()).or_default();
        let checks = [
            (self.confirmed.get(&offset).is_some_and(|one| one.at < asked_at), "came back after it was finished"),
            (is_selecting && due.parse::<i64>().is_ok_and(|due| now_ms() < due), "came before its time"),
            (
                is_selecting && of_key.range(..offset).any(|earlier| !self.decided.contains(earlier)),
                "came while its key was in use",
            ),
            (
                is_selecting && of_key.range(offset + 1..).any(|later| self.delivered[later].1 < asked_at),
                "came after a later one with its key",
            ),
        ];
        self.violations.extend(checks.iter().filter(|(is_so, _)| *is_so).map(|(_, what)| format!("{offset} {what}")));
        of_key.insert(offset);
        self.delivered.entry(offset).or_insert((value.into(), Instant::now()));
    }
}

/// The offsets at which the dead letters of a batch have failed.
fn origins(records: &[u8]) -> impl Iterator<Item = i64> {
    const HEADER: &[u8] = b"__dlq.errors.offset";
    (0..records.len()).filter_map(|at| records[at..].strip_prefix(HEADER)).map(|value| {
        // A short length is one byte, in zigzag encoding.
        let digits = &value[1..=usize::from(value[0] / 2)];
        String::from_utf8_lossy(digits).parse().expect("the header has an offset")
    })
}

/// Repeats a client's work, with a pause after each error.
fn repeat(stop: &AtomicBool, seed: u64, stream: u64, work: impl Fn(&mut Random) -> Option<()>) {
    let random = &mut Random::new(seed, stream);
    while !stop.load(Ordering::Relaxed) {
        work(random);
        std::thread::sleep(RETRY_PAUSE);
    }
}

/// The settings of a group for [`Queue::run`].
pub fn settings(dead_letters: &Topic, is_selecting: bool) -> Vec<(&str, &str)> {
    let always = [
        ("errors.deadletterqueue.topic.name", dead_letters.name.as_str()),
        ("errors.deadletterqueue.copy.record.enable", "true"),
        ("share.delivery.count.limit", "10"),
    ];
    always.into_iter().chain(SELECTING.into_iter().filter(|_| is_selecting)).collect()
}
