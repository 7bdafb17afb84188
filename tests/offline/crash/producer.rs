//! An idempotent producer that continues after its broker restarts, and checks that compare the log with the acknowledgements.
//!
//! * Batches have 100 B to 200 KB, or up to 3 KB if the test asks for it. They go to all partitions of a topic, with five requests in
//!   flight.
//! * The producer retries a batch without a response first, with the same sequence.
//! * Records are numbered for each producer and partition.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};

use kafka_protocol::messages::ProduceResponse;

use crate::support::batch::{Batch, Stored};
use crate::support::random::Random;
use crate::support::raw::{Client, decode_response};
use crate::support::requests::{self, Topic};

const IN_FLIGHT_MAX: usize = 5;
const VERSION: i16 = 9;
/// Limits a run to this many bytes, so that fast machines do not fill the disk.
const BYTES_PER_RUN_MAX: u64 = 6 << 20;
const NOT_LEADER: i16 = 6;

/// A batch for one partition. The numbers of its records are their sequences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    pub producer_id: i64,
    pub partition: i32,
    pub first: i32,
    pub count: i32,
    record_bytes: usize,
}

impl Sent {
    fn value(&self, number: i32) -> String {
        let mut value = format!("{}/{}/{number}/", self.producer_id, self.partition);
        value.extend(std::iter::repeat_n('x', self.record_bytes));
        value
    }

    fn batch(&self) -> Batch {
        let values: Vec<String> = (self.first..self.first + self.count).map(|number| self.value(number)).collect();
        Batch::of(&values.iter().map(String::as_str).collect::<Vec<_>>()).by(self.producer_id, 0, self.first)
    }

    /// Whether the stored batch is this one, at this offset.
    fn is(&self, stored: &Stored, base_offset: i64) -> bool {
        let expected = (0..self.count).map(|i| (base_offset + i64::from(i), self.value(self.first + i)));
        (stored.producer_id, stored.base_sequence) == (self.producer_id, self.first)
            && stored.base_offset == base_offset
            && stored.values.iter().cloned().eq(expected)
    }
}

/// An idempotent producer of one topic.
#[derive(Debug)]
pub struct Producer {
    id: i64,
    acks: i16,
    random: Random,
    /// The largest batches have about 100 B · 2^doublings.
    doublings: u64,
    /// The next record number of each partition.
    next: Vec<i32>,
    /// Batches without a response, oldest first.
    unanswered: VecDeque<Sent>,
    /// Acknowledged batches with their base offsets.
    acknowledged: Vec<(i64, Sent)>,
}

impl Producer {
    /// Creates a producer with an ID from the broker behind `client`.
    pub fn new(client: &mut Client, partitions: usize, acks: i16, seed: u64) -> Producer {
        let id = requests::new_producer(client);
        let (next, random) = (vec![0; partitions], Random::new(seed, 0));
        let (unanswered, acknowledged) = (VecDeque::new(), Vec::new());
        Producer { id, acks, random, doublings: 11, next, unanswered, acknowledged }
    }

    /// Limits batches to 3 KB.
    pub fn of_small_batches(mut self) -> Producer {
        self.doublings = 5;
        self
    }

    /// Produces until the broker is killed, or until `finish` is set and all batches are acknowledged. Returns true in the second case.
    pub fn run(&mut self, address: &str, topic: &Topic, finish: &AtomicBool) -> bool {
        let Some(mut client) = Client::connect_unless_killed(address) else { return false };
        let (mut in_flight, mut bytes) = (0, 0);
        loop {
            while in_flight < IN_FLIGHT_MAX {
                if in_flight == self.unanswered.len() {
                    if finish.load(Ordering::Relaxed) || bytes > BYTES_PER_RUN_MAX {
                        break;
                    }
                    let sent = self.next_batch();
                    self.unanswered.push_back(sent);
                }
                let records = self.unanswered[in_flight].batch().build();
                bytes += records.len() as u64;
                let partition = self.unanswered[in_flight].partition;
                let request = requests::produce_request(VERSION, topic, &[(partition, records)]).with_acks(self.acks);
                let frame = client.frame(&request, VERSION);
                client.send_bytes_that_may_be_refused(&frame);
                in_flight += 1;
            }
            if in_flight == 0 {
                if finish.load(Ordering::Relaxed) {
                    return true;
                }
                // The limit of this run is reached: wait until the broker is killed, like an idle client.
                return client.receive_frame_that_may_be_cut().is_some();
            }
            let Some(frame) = client.receive_frame_that_may_be_cut() else { return false };
            let (_, response) = decode_response::<ProduceResponse>(frame, VERSION);
            if !self.handle_response(&response) {
                return false;
            }
            in_flight -= 1;
        }
    }

    fn next_batch(&mut self) -> Sent {
        let partition = self.random.below(self.next.len() as u64) as usize;
        let count = 1 + self.random.below(5);
        // Each order of magnitude is equally likely.
        let size = 100 << self.random.below(self.doublings);
        let record_bytes = (size + self.random.below(size)) as usize / count as usize;
        let first = self.next[partition];
        self.next[partition] += count;
        Sent { producer_id: self.id, partition: partition as i32, first, count, record_bytes }
    }

    /// Handles the response to the oldest batch. Returns false if the producer must retry it.
    fn handle_response(&mut self, response: &ProduceResponse) -> bool {
        let answer = &response.responses[0].partition_responses[0];
        if answer.error_code == NOT_LEADER {
            return false;
        }
        let sent = self.unanswered.pop_front().expect("an answer has a request");
        assert_eq!(answer.error_code, 0, "producer {}: {sent:?}: {answer:?}", self.id);
        assert_eq!(answer.index, sent.partition);
        self.acknowledged.push((answer.base_offset, sent));
        true
    }
}

/// Runs all producers concurrently until each has finished or lost its broker. `strike` runs meanwhile and may kill the broker.
pub fn run_all(producers: &mut [Producer], address: &str, topic: &Topic, finish: &AtomicBool, strike: impl FnOnce()) {
    std::thread::scope(|scope| {
        for producer in producers {
            scope.spawn(|| producer.run(address, topic, finish));
        }
        strike();
    });
}

/// Retries all batches without a response, and sends no new ones.
pub fn settle(producers: &mut [Producer], address: &str, topic: &Topic) {
    run_all(producers, address, topic, &AtomicBool::new(true), || {});
    assert!(producers.iter().all(|producer| producer.unanswered.is_empty()), "batches without a response remain");
}

/// The number of acknowledged batches and their bytes.
pub fn acknowledged(producers: &[Producer]) -> (usize, usize) {
    let batches = producers.iter().flat_map(|producer| &producer.acknowledged);
    batches.fold((0, 0), |(count, bytes), (_, sent)| (count + 1, bytes + sent.count as usize * sent.record_bytes))
}

/// Reads the partitions from these offsets and advances the offsets. Every acknowledged batch must be at its offset, and every other batch
/// must be one without a response.
pub fn check_acknowledged(producers: &[Producer], address: &str, topic: &Topic, from: &mut [i64]) {
    let mut client = Client::connect(address);
    for (partition, from) in (0..).zip(from) {
        let mut expected: BTreeMap<i64, &Sent> = (producers.iter().flat_map(|producer| &producer.acknowledged))
            .filter(|(offset, sent)| sent.partition == partition && *offset >= *from)
            .map(|(offset, sent)| (*offset, sent))
            .collect();
        let mut next = *from;
        let mut is_settled = true;
        loop {
            let found = requests::fetch(&mut client, 12, topic, partition, next);
            assert_eq!(found.error_code, 0);
            let batches = requests::batches(&found);
            if batches.is_empty() {
                assert_eq!(found.high_watermark, next, "records below the high watermark are missing");
                break;
            }
            for stored in batches {
                assert_eq!(stored.base_offset, next, "a gap between batches");
                next += i64::from(stored.last_offset_delta) + 1;
                match expected.remove(&stored.base_offset) {
                    Some(sent) => assert!(sent.is(&stored, stored.base_offset), "{sent:?} expected, found {stored:?}"),
                    None => {
                        is_settled = false;
                        let unanswered = producers.iter().flat_map(|producer| &producer.unanswered);
                        let known = unanswered
                            .into_iter()
                            .any(|sent| sent.partition == partition && sent.is(&stored, stored.base_offset));
                        assert!(known, "an unknown or duplicate batch: {stored:?}");
                    }
                }
                if is_settled {
                    *from = next;
                }
            }
        }
        assert!(expected.is_empty(), "acknowledged batches missing in partition {partition}: {expected:?}");
    }
}
