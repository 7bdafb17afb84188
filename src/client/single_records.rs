//! Records at given offsets, and their timestamps, which no other API returns.

use super::reader::Chunk;
use super::{Cluster, Destination, Error, Isolation, OffsetSpec, Partition, check, topic_name};
use crate::wire::ErrorCode;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest};
use std::collections::{BTreeMap, HashMap};
use std::ops::{ControlFlow, Range};

/// Enough for a batch of ordinary size. Later rounds ask for more.
const FIRST_PARTITION_BYTES: i32 = 32 << 10;
const PARTITION_BYTES_MAX: i32 = 1 << 20;
const RESPONSE_BYTES_MAX: i32 = 32 << 20;

impl Cluster {
    /// The batches from an offset on. `None` if the partition or the offset does not exist.
    ///
    /// # Errors
    /// The partition has no leader, or cannot be read.
    pub async fn fetch_at(&mut self, partition: &Partition, offset: i64) -> Result<Option<Chunk>, Error> {
        self.fetch_isolated_at(partition, offset, Isolation::ReadUncommitted).await
    }

    /// Like [`fetch_at`](Cluster::fetch_at). With [`Isolation::ReadCommitted`], also `None` from the first open transaction on.
    ///
    /// # Errors
    /// The partition has no leader, or cannot be read.
    pub async fn fetch_isolated_at(
        &mut self,
        partition: &Partition,
        offset: i64,
        isolation: Isolation,
    ) -> Result<Option<Chunk>, Error> {
        let (topic, index) = partition;
        let leader = match self.leaders([partition].into_iter()).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition.code()) => return Ok(None),
            leaders => leaders?.get(partition).copied(),
        };
        let Some(leader) = leader else { return Ok(None) };
        if leader < 0 {
            return Err(Error::no_leader(topic, *index));
        }
        let request = fetch_request([(partition, offset)].into_iter(), FIRST_PARTITION_BYTES)
            .with_isolation_level(i8::from(isolation == Isolation::ReadCommitted));
        let response = self.ask(Destination::Broker(leader), |_| request).await?;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let Some(data) = data.filter(|data| data.error_code != ErrorCode::OffsetOutOfRange.code()) else {
            return Ok(None);
        };
        check(data.error_code, None, format!("could not read {topic}-{index}"))?;
        let batches = data.records.filter(|batches| !batches.is_empty());
        let aborted = data.aborted_transactions.unwrap_or_default();
        let chunk = |batches| Chunk::new(partition.clone(), offset, batches, aborted, isolation);
        Ok(batches.map(chunk).transpose()?)
    }

    /// The timestamp of the first record in each range of offsets. A range without records, such as one with only the marker of a
    /// transaction, is missing in the result.
    ///
    /// # Errors
    /// A partition has no leader, or cannot be read.
    pub async fn first_timestamps(
        &mut self,
        mut ranges: BTreeMap<Partition, Range<i64>>,
    ) -> Result<HashMap<Partition, i64>, Error> {
        let mut found = HashMap::new();
        ranges.retain(|_, range| !range.is_empty());
        if ranges.is_empty() {
            return Ok(found);
        }
        let starts = ranges.keys().map(|partition| (partition.clone(), OffsetSpec::Start)).collect::<Vec<_>>();
        let starts = self.offsets(starts, Isolation::ReadUncommitted).await?;
        let leaders = self.leaders(ranges.keys()).await?;
        let mut by_leader: BTreeMap<i32, BTreeMap<Partition, Range<i64>>> = BTreeMap::new();
        for (partition, range) in ranges {
            let start = starts.get(&partition).map_or(range.start, |start| range.start.max(*start));
            let leader = leaders.get(&partition).copied().unwrap_or(-1);
            by_leader.entry(leader).or_default().insert(partition, start..range.end);
        }
        for (leader, mut ranges) in by_leader {
            let mut partition_bytes = FIRST_PARTITION_BYTES;
            // A response has at least one whole batch, unless no partition has any.
            while self.fetch_first(leader, &mut ranges, partition_bytes, &mut found).await? {
                partition_bytes = (partition_bytes * 8).min(PARTITION_BYTES_MAX);
            }
        }
        Ok(found)
    }

    /// Fetches once, and shortens the ranges by what it has read. Returns whether it has read anything.
    async fn fetch_first(
        &mut self,
        leader: i32,
        ranges: &mut BTreeMap<Partition, Range<i64>>,
        partition_bytes: i32,
        found: &mut HashMap<Partition, i64>,
    ) -> Result<bool, Error> {
        ranges.retain(|partition, range| !range.is_empty() && !found.contains_key(partition));
        if ranges.is_empty() {
            return Ok(false);
        }
        let request = fetch_request(ranges.iter().map(|(partition, range)| (partition, range.start)), partition_bytes);
        let mut has_read = false;
        for topic in self.ask(Destination::Broker(leader), |_| request).await?.responses {
            for data in topic.partitions {
                let partition = (topic.topic.to_string(), data.partition_index);
                check(data.error_code, None, format!("could not read {}-{}", partition.0, partition.1))?;
                let Some(range) = ranges.get_mut(&partition) else { continue };
                let batches = data.records.unwrap_or_default();
                let chunk = Chunk::new(partition.clone(), range.start, batches, Vec::new(), Isolation::ReadUncommitted);
                let Ok(chunk) = chunk else { continue };
                chunk.each(|offset, batch, record| {
                    found.extend(range.contains(&offset.0).then(|| (partition.clone(), record.timestamp(batch).0)));
                    ControlFlow::Break(())
                })?;
                (range.start, has_read) = (chunk.next_offset, true);
            }
        }
        Ok(has_read)
    }
}

/// A request that does not wait for records.
fn fetch_request<'a>(offsets: impl Iterator<Item = (&'a Partition, i64)>, partition_bytes: i32) -> FetchRequest {
    let mut topics: BTreeMap<&str, Vec<FetchPartition>> = BTreeMap::new();
    for ((topic, index), offset) in offsets {
        let asked = FetchPartition::default().with_partition(*index).with_fetch_offset(offset);
        topics.entry(topic).or_default().push(asked.with_partition_max_bytes(partition_bytes));
    }
    let topic = |(name, parts)| FetchTopic::default().with_topic(topic_name(name)).with_partitions(parts);
    let request = FetchRequest::default().with_replica_id(BrokerId(-1)).with_max_bytes(RESPONSE_BYTES_MAX);
    request.with_topics(topics.into_iter().map(topic).collect())
}
