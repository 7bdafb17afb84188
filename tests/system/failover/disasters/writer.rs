//! An idempotent producer for one partition, with up to five requests in flight. It repeats each batch until it is acknowledged.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ProduceResponse;

use super::records::{Placed, RECORDS_PER_BATCH, Records};
use super::site::{IDS, REQUEST_TIMEOUT, Site};
use crate::support::batch::Batch;
use crate::support::raw::{Client, decode_response};
use crate::support::requests::{Topic, metadata_request, produce_request, topic_name};

const IN_FLIGHT_MAX: u64 = 5;
/// Between two bursts of requests.
const PAUSE: Duration = Duration::from_millis(150);
const PRODUCER_ID: i64 = 1_000_000;
const VERSION: i16 = 9;

pub struct Writer {
    pub topic: &'static str,
    pub index: i32,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    state: Mutex<State>,
    bursts: AtomicU64,
    /// A copy that can be read while the writer waits for a response.
    last_error: Mutex<String>,
    is_over: AtomicBool,
}

pub struct State {
    pub records: Records,
    pub site: Site,
    pub producer_epoch: i16,
    last_error: String,
    topic: Topic,
    index: i32,
    sequence: i32,
    /// The batches of this burst that are not acknowledged yet, with their numbers.
    pending: Vec<(u64, Bytes)>,
    leader: Option<Client>,
    lookups: usize,
}

impl Writer {
    /// Continues after these records, with a producer epoch that the partition has not seen.
    pub fn start(site: Site, (topic, index): (&'static str, i32), records: Records, producer_epoch: i16) -> Writer {
        let state = Mutex::new(State {
            records,
            site,
            producer_epoch,
            last_error: String::new(),
            topic: Topic { name: topic_name(topic), id: Default::default() },
            index,
            sequence: 0,
            pending: Vec::new(),
            leader: None,
            lookups: 0,
        });
        let shared = Arc::new(Shared { state, bursts: 0.into(), last_error: Mutex::default(), is_over: false.into() });
        let own = shared.clone();
        let thread = std::thread::spawn(move || {
            for attempt in (0..).take_while(|_| !own.is_over.load(Relaxed)) {
                let mut state = own.lock();
                own.bursts.fetch_add(state.write(1 + attempt % IN_FLIGHT_MAX).into(), Relaxed);
                own.last_error.lock().expect("no thread panics with the lock").clone_from(&state.last_error);
                drop(state);
                std::thread::sleep(PAUSE);
            }
        });
        Writer { topic, index, shared, thread: Some(thread) }
    }

    /// The name of the partition, and of its folder.
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.index)
    }

    /// Waits for the responses that are due. The writer continues when the guard is dropped.
    pub fn pause(&self) -> MutexGuard<'_, State> {
        self.shared.lock()
    }

    /// The number of bursts that were acknowledged completely.
    pub fn bursts(&self) -> u64 {
        self.shared.bursts.load(Relaxed)
    }

    /// The last error, or the last leader that the writer was sent to.
    pub fn last_error(&self) -> String {
        self.shared.last_error.lock().expect("no thread panics with the lock").clone()
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Sends the rest of the last burst, or else so many new batches. Returns whether all were acknowledged.
    fn write(&mut self, batches: u64) -> bool {
        if self.pending.is_empty() {
            (0..batches).for_each(|_| self.add_batch());
        }
        let leader = self.leader.take().or_else(|| self.connect());
        self.leader = leader.and_then(|leader| self.send_pending(leader));
        self.leader.is_some()
    }

    fn add_batch(&mut self) {
        let value = self.records.next.to_string();
        let batch = Batch::of(&[value.as_str(); RECORDS_PER_BATCH as usize]);
        self.pending.push((self.records.next, batch.by(PRODUCER_ID, self.producer_epoch, self.sequence).build()));
        self.records.next += 1;
        self.sequence += RECORDS_PER_BATCH as i32;
    }

    /// Asks the next node for the leader, and connects to the address that it names.
    fn connect(&mut self) -> Option<Client> {
        self.lookups += 1;
        let guide = IDS[self.lookups % IDS.len()];
        let found = self.site.ask(guide, &metadata_request(&[&self.topic.name]), 12)?;
        let partition = found.topics[0].partitions.iter().find(|partition| partition.partition_index == self.index)?;
        self.last_error =
            format!("node {guide} names leader {:?} and ISR {:?}", partition.leader_id, partition.isr_nodes);
        let leader = found.brokers.iter().find(|broker| broker.node_id == partition.leader_id)?;
        Client::connect_within(&format!("{}:{}", leader.host, leader.port), REQUEST_TIMEOUT)
    }

    /// Returns the connection if all batches were acknowledged.
    fn send_pending(&mut self, mut leader: Client) -> Option<Client> {
        let sent = self.pending.clone();
        for (_, batch) in &sent {
            let request = produce_request(VERSION, &self.topic, &[(self.index, batch.clone())]);
            let frame = leader.frame(&request, VERSION);
            leader.send_bytes_that_may_be_refused(&frame);
        }
        for (number, _) in sent {
            let (_, response) = decode_response::<ProduceResponse>(leader.receive_frame_that_may_be_cut()?, VERSION);
            let result = &response.responses[0].partition_responses[0];
            match ResponseError::try_from_code(result.error_code) {
                None => {
                    self.records.acknowledged.insert(Placed { offset: result.base_offset, number });
                    self.pending.retain(|(other, _)| *other != number);
                }
                // The log lacks earlier batches. Whether it may is decided by the comparison at the end of the round.
                Some(ResponseError::OutOfOrderSequenceNumber) if self.pending[0].0 == number => {
                    self.pending.clear();
                    self.producer_epoch += 1;
                    self.sequence = 0;
                    return None;
                }
                Some(error) => self.last_error = format!("{error:?}"),
            }
        }
        self.pending.is_empty().then_some(leader)
    }
}
