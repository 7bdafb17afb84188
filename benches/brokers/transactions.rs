//! Small transactions of many producers at a fixed pace: their CPU time in the broker, and the latency of commits.
//!
//! They use the protocol of KIP-890: the first batch adds the partition, and EndTxn returns the next epoch.

use crate::Result;
use crate::admin::{Admin, decode, frame};
use crate::link::{self, Link};
use crate::peer::{Peer, Served};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    EndTxnRequest, EndTxnResponse, FindCoordinatorRequest, InitProducerIdRequest, ProduceRequest, ProduceResponse,
    ProducerId, TopicName, TransactionalId,
};
use kafka_protocol::protocol::StrBytes;
use klamm::internal::record::BatchBuilder;
use klamm::internal::types::{self, Offset, ProducerEpoch, Sequence, TimestampMs};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const PRODUCE_VERSION: i16 = 12;
const END_VERSION: i16 = 5;
const TRANSACTIONAL_ID: i8 = 1;
const RECORD: &[u8] = &[b'x'; 100];
const BEGINS_WITHIN: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(1);
/// The delay of the Java producer before it retries because the previous transaction is still ending.
const BACKOFF: Duration = Duration::from_millis(20);
/// Retriable errors: the coordinator is being created or loaded, or the previous transaction is still ending (reported as such, or as
/// NOT_ENOUGH_REPLICAS).
const RETRIABLE: [i16; 5] = [14, 15, 16, 19, 51];
/// Leaves out the creation of the internal topic.
const WARM_UP: Duration = Duration::from_secs(1);

/// The state of a writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriterState {
    /// Idle until the next write or retry.
    IdleUntil(Instant),
    Writing,
    /// Waiting for the response to a commit sent at this time.
    Committing(Instant),
}

struct Writer {
    /// The connection of the current request: to the leader, or during a commit to the coordinator.
    link: Link,
    /// The other one, if they are different nodes.
    other_link: Option<Link>,
    name: TransactionalId,
    id: ProducerId,
    epoch: i16,
    topic: TopicName,
    partition: i32,
    /// When the next transaction is due.
    due_at: Instant,
    state: WriterState,
}

impl Writer {
    fn new(peer: &Peer, topic: &str, partition: i32, due_at: Instant) -> Result<Writer> {
        let name = TransactionalId(StrBytes::from_string(format!("{topic}-{partition}")));
        let mut admin = Admin::connect(peer.address)?;
        let find = FindCoordinatorRequest::default().with_key(name.0.clone()).with_key_type(TRANSACTIONAL_ID);
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(name.clone()))
            .with_transaction_timeout_ms(60_000)
            .with_producer_id(ProducerId(-1))
            .with_producer_epoch(-1);
        retry(|| Ok(admin.call(&find, 2)?.error_code))?;
        let port = admin.call(&find, 2)?.port;
        let coordinator = peer.others.iter().find(|node| i32::from(node.address.port()) == port);
        let other_link = coordinator.map(Peer::connect).transpose()?;
        let mut admin = Admin::connect(coordinator.unwrap_or(peer).address)?;
        let (mut id, mut epoch) = (ProducerId(-1), -1);
        retry(|| {
            let begun = admin.call(&init, 4)?;
            (id, epoch) = (begun.producer_id, begun.producer_epoch);
            Ok(begun.error_code)
        })?;
        let (link, topic) = (peer.connect()?, TopicName(StrBytes::from_string(topic.into())));
        Ok(Writer {
            link,
            other_link,
            name,
            id,
            epoch,
            topic,
            partition,
            due_at,
            state: WriterState::IdleUntil(due_at),
        })
    }

    fn write(&mut self) -> Result<()> {
        let now =
            SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is later than 1970").as_millis() as i64;
        let mut batch = BatchBuilder::new(Offset(0))
            .producer(types::ProducerId(self.id.0), ProducerEpoch(self.epoch), Sequence(0))
            .transactional();
        batch.append(TimestampMs(now), None, Some(RECORD), &[]);
        let partition = PartitionProduceData::default().with_index(self.partition).with_records(Some(batch.build()));
        let topic = TopicProduceData::default().with_name(self.topic.clone()).with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(self.name.clone()))
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![topic]);
        self.state = WriterState::Writing;
        self.link.send(&frame(&request, PRODUCE_VERSION)?)
    }

    fn commit(&mut self) -> Result<()> {
        let request = EndTxnRequest::default()
            .with_transactional_id(self.name.clone())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_committed(true);
        self.state = WriterState::Committing(Instant::now());
        self.switch_link();
        self.link.send(&frame(&request, END_VERSION)?)
    }

    fn switch_link(&mut self) {
        if let Some(other) = &mut self.other_link {
            std::mem::swap(&mut self.link, other);
        }
    }

    /// Handles a response. Returns the latency if it belongs to a commit.
    fn handle_response(&mut self, answer: &[u8], interval: Duration) -> Result<Option<Duration>> {
        match self.state {
            WriterState::IdleUntil(_) => Err("a response without a request".into()),
            WriterState::Writing => {
                let written: ProduceResponse = decode(answer, PRODUCE_VERSION)?;
                let partition = written.responses.first().and_then(|topic| topic.partition_responses.first());
                match partition.ok_or("no partition in the response")?.error_code {
                    0 => self.commit()?,
                    code if RETRIABLE.contains(&code) => self.state = WriterState::IdleUntil(Instant::now() + BACKOFF),
                    code => return Err(format!("Produce failed with error {code}").into()),
                }
                Ok(None)
            }
            WriterState::Committing(since) => {
                let ended: EndTxnResponse = decode(answer, END_VERSION)?;
                if ended.error_code != 0 {
                    return Err(format!("EndTxn failed with error {}", ended.error_code).into());
                }
                (self.id, self.epoch) = (ended.producer_id, ended.producer_epoch);
                self.due_at += interval;
                self.switch_link();
                self.state = WriterState::IdleUntil(self.due_at);
                Ok(Some(since.elapsed()))
            }
        }
    }
}

fn retry(mut ask: impl FnMut() -> Result<i16>) -> Result<()> {
    let deadline = Instant::now() + BEGINS_WITHIN;
    loop {
        match ask()? {
            0 => return Ok(()),
            code if !RETRIABLE.contains(&code) || Instant::now() > deadline => {
                return Err(format!("error {code}").into());
            }
            _ => std::thread::sleep(PAUSE),
        }
    }
}

/// Runs `per_second` transactions in total, with one partition for each producer. Returns their cost and the sorted commit latencies in
/// microseconds.
pub fn run(peer: &Peer, topic: &str, producers: usize, per_second: u32, time: Duration) -> Result<(Served, Vec<u32>)> {
    let interval = Duration::from_secs(1) * u32::try_from(producers)? / per_second;
    let mut writers = (0..producers)
        .map(|at| Writer::new(peer, topic, at as i32, Instant::now()))
        .collect::<Result<Vec<Writer>>>()?;
    let begun = Instant::now();
    for (at, writer) in (0..).zip(&mut writers) {
        writer.due_at = begun + interval * at / producers as u32;
        writer.state = WriterState::IdleUntil(writer.due_at);
    }
    let (mut measured, mut commits, mut ready) = (None, Vec::new(), Vec::new());
    while begun.elapsed() < WARM_UP + time {
        if measured.is_none() && begun.elapsed() > WARM_UP {
            measured = Some((Instant::now(), peer.processor_time()?));
        }
        let now = Instant::now();
        let mut next = begun + WARM_UP + time;
        for writer in &mut writers {
            match writer.state {
                WriterState::IdleUntil(then) if then <= now => writer.write()?,
                WriterState::IdleUntil(then) => next = next.min(then),
                WriterState::Writing | WriterState::Committing(_) => {}
            }
        }
        let timeout = next.saturating_duration_since(Instant::now());
        link::wait(writers.iter().map(|writer| &writer.link), Some(timeout), &mut ready)?;
        for at in &ready {
            let writer = &mut writers[*at];
            writer.link.fill()?;
            while let Some(answer) = writer.link.next_frame() {
                let answer = writer.link.bytes(answer).to_vec();
                let committed = writer.handle_response(&answer, interval)?;
                commits.extend(committed.filter(|_| measured.is_some()).map(|took| took.as_micros() as u32));
            }
        }
    }
    let (since, processor_time) = measured.ok_or("nothing was measured")?;
    let (time, processor_time) = (since.elapsed(), peer.processor_time()? - processor_time);
    if commits.is_empty() {
        return Err("no transaction was committed".into());
    }
    commits.sort_unstable();
    Ok((Served { requests: commits.len() as u64, bytes: 0, time, processor_time }, commits))
}
