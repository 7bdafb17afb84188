//! The task with which a [`Reader`](super::Reader) fetches from one leader.
//!
//! Invariant: a partition leaves the task with the chunk that reaches its end, or with a message that says why.

use super::ReadOptions;
use crate::admin::fetch_request;
use crate::wire::ErrorCode;
use crate::wire::extensions::INTERNAL_READ_TAG;
use crate::{Chunk, Destination, Error, Isolation, Partition, Refused, Router};
use bytes::Bytes;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

const WAIT_MAX_MS: i32 = 500;
/// A transaction that holds records back for a shorter time is normal, and is not reported.
const QUIET_TIME: Duration = Duration::from_millis(400);

/// The offsets to read in each partition.
pub(super) type Ranges = HashMap<Partition, Range<i64>>;

/// A message to the reader.
#[derive(Debug)]
pub(super) enum Message {
    Read(Chunk),
    /// The broker no longer responds, or no longer leads these partitions.
    LeaderLost(Vec<Partition>),
    Failed(Vec<Partition>, Error),
    OpenTransaction(Partition, i64),
}

pub(super) struct Fetcher {
    router: Router,
    leader: i32,
    options: ReadOptions,
    ranges: Ranges,
    /// The first offset of the last transaction that held records back, and when to report it; `None` after the report.
    transactions: HashMap<Partition, (i64, Option<Instant>)>,
}

impl Fetcher {
    pub(super) fn new(router: Router, leader: i32, options: ReadOptions, ranges: Ranges) -> Fetcher {
        Fetcher { router, leader, options, ranges, transactions: HashMap::new() }
    }

    /// Fetches until the reader is dropped or no partition is left.
    pub(super) async fn run(mut self, messages: mpsc::Sender<Message>) {
        let mut idle_since = Instant::now();
        while !self.ranges.is_empty() {
            let offsets = self.ranges.iter().map(|(partition, range)| (partition, range.start));
            let request = fetch_request(offsets, self.options.partition_bytes, self.options.isolation);
            let Ok(response) = self.ask(request.with_max_wait_ms(WAIT_MAX_MS).with_min_bytes(1)).await else {
                let _ = messages.send(Message::LeaderLost(self.ranges.into_keys().collect())).await;
                return;
            };
            if response.responses.is_empty() && response.throttle_time_ms > 0 {
                sleep(Duration::from_millis(response.throttle_time_ms.unsigned_abs().into())).await;
                idle_since = Instant::now();
            }
            for topic in response.responses {
                for found in topic.partitions {
                    let partition = (topic.topic.to_string(), found.partition_index);
                    let Some(message) = self.receive(partition, found).await else { continue };
                    if messages.send(message).await.is_err() {
                        return;
                    }
                    idle_since = Instant::now();
                }
            }
            if idle_since.elapsed() > self.router.timeout() && self.ranges.values().all(|range| range.end != i64::MAX) {
                let _ = messages.send(self.withheld()).await;
                return;
            }
        }
    }

    async fn ask(&self, mut request: FetchRequest) -> Result<FetchResponse, Error> {
        if self.router.is_internal {
            request.unknown_tagged_fields.insert(INTERNAL_READ_TAG, Bytes::new());
        }
        self.router.ask(Destination::Broker(self.leader), |_| request).await
    }

    /// Handles the part of a response for one partition.
    async fn receive(&mut self, partition: Partition, found: PartitionData) -> Option<Message> {
        let Range { start: from, end } = self.ranges.get(&partition)?.clone();
        let message = match found.error_code.err() {
            None if found.records.as_ref().is_none_or(Bytes::is_empty) => {
                return self.lasting_transaction(partition, from, &found);
            }
            None => match self.chunk(&partition, from, found).await {
                Ok(chunk) => Message::Read(chunk?),
                Err(error @ Error::Damaged(_)) => Message::Failed(vec![partition.clone()], error),
                Err(_) => Message::LeaderLost(vec![partition.clone()]),
            },
            // Only a producer can repair a corrupt batch by a retry.
            Some(error) if error.is_retriable() && error != ErrorCode::CorruptMessage => {
                Message::LeaderLost(vec![partition.clone()])
            }
            Some(error) => {
                let what = format!("could not read {}-{} at offset {from}", partition.0, partition.1);
                Message::Failed(vec![partition.clone()], Refused { what, code: error.code(), message: None }.into())
            }
        };
        match &message {
            Message::Read(chunk) if chunk.next_offset < end => self.ranges.insert(partition, chunk.next_offset..end),
            _ => self.ranges.remove(&partition),
        };
        Some(message)
    }

    /// `None` if the fetch must be repeated.
    async fn chunk(&self, partition: &Partition, from: i64, found: PartitionData) -> Result<Option<Chunk>, Error> {
        let to_chunk = |found: PartitionData, isolation| {
            let aborted = found.aborted_transactions.unwrap_or_default();
            Chunk::new(partition.clone(), from, found.records.unwrap_or_default(), aborted, isolation)
        };
        let chunk = to_chunk(found, self.options.isolation)?;
        if !self.options.finds_outcomes || chunk.batches().all(|batch| batch.outcome.is_none()) {
            return Ok(Some(chunk));
        }
        // Only the response to a read of committed records lists the aborted transactions.
        let request =
            fetch_request([(partition, from)].into_iter(), self.options.partition_bytes, Isolation::ReadCommitted);
        let again = self.ask(request).await?.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let Some(again) = again.filter(|again| again.error_code == 0) else { return Ok(None) };
        if again.records.as_ref().is_none_or(Bytes::is_empty) {
            return Ok((again.last_stable_offset <= from).then_some(chunk));
        }
        Ok(Some(to_chunk(again, Isolation::ReadCommitted)?))
    }

    fn lasting_transaction(&mut self, partition: Partition, from: i64, found: &PartitionData) -> Option<Message> {
        let stable = found.last_stable_offset;
        let is_held_back = (0..=from).contains(&stable) && from < found.high_watermark;
        if self.options.isolation == Isolation::ReadUncommitted || !is_held_back {
            return None;
        }
        let now = Instant::now();
        let (first_offset, report_at) = self.transactions.entry(partition.clone()).or_insert((-1, None));
        if *first_offset != stable {
            *first_offset = stable;
            *report_at = Some(now + QUIET_TIME);
        }
        report_at.take_if(|at| *at <= now).map(|_| Message::OpenTransaction(partition, stable))
    }

    /// The message for ranges of which the leader has sent nothing, although they are below its end.
    fn withheld(self) -> Message {
        let refused = Refused {
            what: format!("could not read from broker {}", self.leader),
            code: ErrorCode::RequestTimedOut.code(),
            message: Some("the records have not arrived, for example from tiered storage".into()),
        };
        Message::Failed(self.ranges.into_keys().collect(), refused.into())
    }
}
