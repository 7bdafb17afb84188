//! Finds where the logs of a broker end, although their partitions have no leader.
//!
//! Kafka's protocol has no request for this. But any replica compares a consumer's last epoch with its own log (KIP-320): a fetch from
//! beyond the end returns where that epoch ends, or OFFSET_OUT_OF_RANGE if the log has only earlier epochs. A binary search finds the
//! latest one. No records are transferred, but the user needs Read on the topic.

use super::{Connection, Error, Refused, check, topic_name};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId};
use crate::wire::replica_logs::{LogEnd, ReplicaLog};
use crate::wire::{ErrorCode, NONE};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use std::collections::HashMap;
use std::ops::RangeInclusive;

/// The first version of Fetch with the last fetched epoch.
const VERSION_LAST_EPOCH: i16 = 12;

/// A partition without a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderlessPartition {
    /// The name of its topic.
    pub name: String,
    /// The id of its topic.
    pub topic: TopicId,
    /// Its number.
    pub index: PartitionIndex,
    /// Its leader epoch. A broker with other metadata returns an error.
    pub leader_epoch: LeaderEpoch,
}

/// The search in one log.
struct Search<'a> {
    partition: &'a LeaderlessPartition,
    /// The epochs that may be later than the latest one found so far.
    epochs: RangeInclusive<i32>,
    found: Result<ReplicaLog, Refused>,
}

impl Connection {
    /// The logs of these partitions at the connected `broker`, in the same order, with a broker epoch of −1.
    ///
    /// # Errors
    /// The broker does not respond. Errors of a single partition are in its result.
    pub async fn replica_logs(
        &mut self,
        broker: BrokerId,
        partitions: &[&LeaderlessPartition],
    ) -> Result<Vec<Result<ReplicaLog, Refused>>, Error> {
        let mut searches: Vec<Search<'_>> = partitions.iter().map(|partition| Search::new(partition, broker)).collect();
        loop {
            let mut open: Vec<&mut Search<'_>> = searches.iter_mut().filter(|search| search.is_open()).collect();
            if open.is_empty() {
                return Ok(searches.into_iter().map(|search| search.found).collect());
            }
            self.search_once(&mut open).await?;
        }
    }

    /// Halves the epochs of each search.
    async fn search_once(&mut self, searches: &mut [&mut Search<'_>]) -> Result<(), Error> {
        let topics = searches.chunk_by(|one, next| one.partition.topic == next.partition.topic).map(|of_topic| {
            let LeaderlessPartition { name, topic, .. } = of_topic[0].partition;
            let partitions = of_topic.iter().map(|search| search.request()).collect();
            FetchTopic::default().with_topic(topic_name(name)).with_topic_id(topic.0).with_partitions(partitions)
        });
        let request = FetchRequest::default().with_topics(topics.collect());
        let mut version = 0;
        let response = self.ask(|negotiated| {
            version = negotiated;
            request
        });
        let response = response.await?;
        if version < VERSION_LAST_EPOCH {
            return Err(Error::Unsupported { address: self.address().into(), api: "Fetch".into() });
        }
        check(response.error_code, None, "the ends of logs")?;
        // Depending on the version, a response has the names of topics or their ids.
        let mut results = HashMap::new();
        for topic in &response.responses {
            let key = |found: &PartitionData| (topic.topic.as_str(), topic.topic_id, found.partition_index);
            results.extend(topic.partitions.iter().map(|found| (key(found), found)));
        }
        for search in searches {
            let LeaderlessPartition { name, topic, index, .. } = search.partition;
            let by_name = results.get(&(name.as_str(), uuid::Uuid::nil(), index.0));
            search.narrow(by_name.or_else(|| results.get(&("", topic.0, index.0))).copied());
        }
        Ok(())
    }
}

impl<'a> Search<'a> {
    fn new(partition: &'a LeaderlessPartition, broker: BrokerId) -> Search<'a> {
        let empty = ReplicaLog {
            topic: partition.topic,
            index: partition.index,
            leader_epoch: partition.leader_epoch,
            broker,
            broker_epoch: BrokerEpoch(-1),
            start: Offset::ZERO,
            end: LogEnd::EMPTY,
            high_watermark: Offset::ZERO,
            requested_start: None,
        };
        Search { partition, epochs: 0..=partition.leader_epoch.0.clamp(0, i32::MAX - 1), found: Ok(empty) }
    }

    fn is_open(&self) -> bool {
        self.found.is_ok() && !self.epochs.is_empty()
    }

    fn middle(&self) -> i32 {
        self.epochs.start().midpoint(*self.epochs.end())
    }

    fn request(&self) -> FetchPartition {
        FetchPartition::default()
            .with_partition(self.partition.index.0)
            .with_current_leader_epoch(self.partition.leader_epoch.0)
            .with_fetch_offset(i64::MAX)
            .with_last_fetched_epoch(self.middle())
    }

    fn narrow(&mut self, result: Option<&PartitionData>) {
        let middle = self.middle();
        let Ok(log) = &mut self.found else { return };
        match result {
            Some(found) if found.error_code == NONE && found.diverging_epoch.end_offset >= 0 => {
                let diverging = &found.diverging_epoch;
                log.end = LogEnd { epoch: LeaderEpoch(diverging.epoch), offset: Offset(diverging.end_offset) };
                log.start = Offset(found.log_start_offset.max(0));
                log.high_watermark = Offset(found.high_watermark);
                self.epochs = middle + 1..=*self.epochs.end();
            }
            Some(found) if found.error_code == ErrorCode::OffsetOutOfRange.code() => {
                self.epochs = *self.epochs.start()..=middle - 1;
            }
            _ => {
                let code = result.map(|found| found.error_code).filter(|code| *code != NONE);
                let what = format!("the log of {}-{} on broker {}", self.partition.name, log.index, log.broker);
                let code = code.unwrap_or(ErrorCode::UnknownServerError.code());
                self.found = Err(Refused { what, code, message: None });
            }
        }
    }
}
