//! Reads records at given offsets, and deletes records.

use super::offsets::brokers_for;
use super::{Admin, LeaderIds, Partial, ask_each, by_topic};
use crate::record::BatchInfo;
use crate::wire::ErrorCode;
use crate::wire::extensions::INTERNAL_READ_TAG;
use crate::{Chunk, Destination, Error, Isolation, Partition, check};
use bytes::Bytes;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::AbortedTransaction;
use kafka_protocol::messages::{BrokerId, DeleteRecordsRequest, FetchRequest, FetchResponse};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RESPONSE_BYTES_MAX: i32 = 32 << 20;
const DOWNLOAD_WAIT_MS: i32 = 500;
const THROTTLE_PAUSE_MIN: Duration = Duration::from_millis(50);

/// A read from one partition.
#[derive(Clone, Copy)]
pub struct BatchRead<'a> {
    pub partition: &'a Partition,
    pub offset: i64,
    /// The first batch may exceed this.
    pub bytes_max: i32,
    pub isolation: Isolation,
}

/// The result of a read.
#[derive(Default)]
pub struct Batches {
    /// Whole batches, which are not verified.
    pub bytes: Bytes,
    /// The aborted transactions in them, if the read ended at the last stable offset.
    pub aborted: Vec<AbortedTransaction>,
}

impl Admin {
    /// The records from an offset on. `None` if the partition or the offset does not exist, and with [`Isolation::ReadCommitted`] also
    /// from the first open transaction on. Fails if the partition has no leader.
    ///
    /// Tries the last known leader first. A lookup transfers the metadata of the whole topic, so one for each partition would take
    /// quadratic time.
    pub async fn fetch_at(&self, read: BatchRead<'_>) -> Result<Option<Chunk>, Error> {
        let known = self.last_leaders.lock().get(read.partition).copied();
        if let Some(leader @ 0..) = known {
            match self.fetch_chunk(leader, read).await {
                Err(error) if error.error_code() != Some(ErrorCode::ThrottlingQuotaExceeded) => {}
                found => return found,
            }
        }
        let Some(leader) = self.leader(read.partition).await? else { return Ok(None) };
        self.fetch_chunk(leader, read).await
    }

    async fn fetch_chunk(&self, leader: i32, read: BatchRead<'_>) -> Result<Option<Chunk>, Error> {
        let Batches { bytes, aborted } = self.fetch_batches(leader, read).await?;
        if bytes.is_empty() {
            return Ok(None);
        }
        Ok(Some(Chunk::new(read.partition.clone(), read.offset, bytes, aborted, read.isolation)?))
    }

    /// At least one batch from an offset on. There are none at the end of the partition, or if the offset was deleted.
    pub async fn fetch_batches(&self, leader: i32, read: BatchRead<'_>) -> Result<Batches, Error> {
        let request = fetch_request([(read.partition, read.offset)].into_iter(), read.bytes_max, read.isolation);
        let response = self.fetch_with_patience(leader, request.clone(), self.router.timeout()).await?;
        let what = format!("could not read {}-{}", read.partition.0, read.partition.1);
        if withholds_records(&request, &response) {
            check(ErrorCode::RequestTimedOut.code(), Some("the records have not arrived from tiered storage"), &what)?;
        }
        check(response.error_code, None, &what)?;
        let found = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let Some(found) = found.filter(|found| found.error_code != ErrorCode::OffsetOutOfRange.code()) else {
            return Ok(Batches::default());
        };
        check(found.error_code, None, what)?;
        let bytes = found.records.unwrap_or_default();
        let aborted = found.aborted_transactions.unwrap_or_default();
        Ok(Batches { bytes: bytes.slice_ref(without_partial_batch(&bytes)), aborted })
    }

    /// Repeats a request for a time while the broker downloads its records from tiered storage.
    pub(super) async fn fetch_with_patience(
        &self,
        leader: i32,
        mut request: FetchRequest,
        patience: Duration,
    ) -> Result<FetchResponse, Error> {
        let since = Instant::now();
        loop {
            let response = self.fetch_within_quota(leader, request.clone()).await?;
            if !withholds_records(&request, &response) || since.elapsed() >= patience {
                return Ok(response);
            }
            request = request.with_min_bytes(1).with_max_wait_ms(DOWNLOAD_WAIT_MS);
        }
    }

    /// Repeats a request while the client exceeds its quota. Such a response has no topics and no error, as if the records were gone.
    /// Fails if the throttling outlasts `quota_wait`.
    async fn fetch_within_quota(&self, leader: i32, mut request: FetchRequest) -> Result<FetchResponse, Error> {
        if self.router.is_internal {
            request.unknown_tagged_fields.insert(INTERNAL_READ_TAG, Bytes::new());
        }
        let since = Instant::now();
        loop {
            let attempt = request.clone();
            let response = self.ask(Destination::Broker(leader), |_| attempt).await?;
            if response.error_code != 0 || !response.responses.is_empty() {
                return Ok(response);
            }
            let pause = Duration::from_millis(u64::try_from(response.throttle_time_ms).unwrap_or(0));
            let pause = pause.max(THROTTLE_PAUSE_MIN);
            if since.elapsed() + pause >= self.quota_wait.unwrap_or_else(|| self.router.timeout()) {
                let what = format!("could not read from broker {leader}");
                check(ErrorCode::ThrottlingQuotaExceeded.code(), Some("a quota of this client is too low"), what)?;
            }
            sleep(pause).await;
        }
    }

    /// Deletes the records before an offset in each partition; −1 stands for the end. A leader waits for its replicas
    /// for at most `timeout_ms`. If a partition has no leader, nothing is deleted.
    pub async fn delete_records(
        &self,
        before: &BTreeMap<Partition, i64>,
        leaders: &LeaderIds,
        timeout_ms: i32,
    ) -> Partial<Vec<()>> {
        if let Some((topic, index)) = before.keys().find(|partition| leaders.get(*partition).is_none_or(|id| *id < 0)) {
            return Partial { found: Vec::new(), errors: BTreeMap::from([(-1, Error::no_leader(topic, *index))]) };
        }
        let delete = |leader| async move {
            let topics = by_topic(
                before.iter().filter(|(partition, _)| leaders.get(*partition) == Some(&leader)),
                |index, offset| DeleteRecordsPartition::default().with_partition_index(index).with_offset(*offset),
                |name, partitions| DeleteRecordsTopic::default().with_name(name).with_partitions(partitions),
            );
            let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
            for topic in self.ask(Destination::Broker(leader), |_| request).await?.topics {
                for result in topic.partitions {
                    // The response has no message.
                    let hint = (result.error_code == ErrorCode::PolicyViolation.code())
                        .then_some("the topic's cleanup.policy lacks `delete`, or it follows the source of a mirror");
                    check(result.error_code, hint, format!("{}-{}", topic.name.as_str(), result.partition_index))?;
                }
            }
            Ok(Vec::new())
        };
        ask_each(brokers_for(before, leaders), delete).await
    }
}

/// Whether a response has neither records nor errors, although a partition has records at the requested offset.
fn withholds_records(request: &FetchRequest, response: &FetchResponse) -> bool {
    let mut ends = HashMap::new();
    for topic in &response.responses {
        for found in &topic.partitions {
            if found.error_code != 0 || found.records.as_ref().is_some_and(|records| !records.is_empty()) {
                return false;
            }
            let end = if request.isolation_level == 0 { found.high_watermark } else { found.last_stable_offset };
            ends.insert((&topic.topic, found.partition_index), end);
        }
    }
    request.topics.iter().any(|topic| {
        topic
            .partitions
            .iter()
            .any(|wanted| ends.get(&(&topic.topic, wanted.partition)).is_some_and(|end| wanted.fetch_offset < *end))
    })
}

/// A request that does not wait for records.
pub fn fetch_request<'a>(
    offsets: impl Iterator<Item = (&'a Partition, i64)>,
    partition_bytes: i32,
    isolation: Isolation,
) -> FetchRequest {
    let partition = |index, offset| {
        let partition = FetchPartition::default().with_partition(index).with_fetch_offset(offset);
        partition.with_partition_max_bytes(partition_bytes)
    };
    let topic = |name, partitions| FetchTopic::default().with_topic(name).with_partitions(partitions);
    let request = FetchRequest::default().with_replica_id(BrokerId(-1)).with_max_bytes(RESPONSE_BYTES_MAX);
    request
        .with_isolation_level(i8::from(isolation == Isolation::ReadCommitted))
        .with_topics(by_topic(offsets, partition, topic))
}

/// Apache Kafka cuts the last batch of a response at the limit of bytes. The first batch is never cut.
fn without_partial_batch(bytes: &[u8]) -> &[u8] {
    let mut end = 0;
    while let Ok(batch) = BatchInfo::parse_header(&bytes[end..])
        && batch.size_bytes as usize <= bytes.len() - end
    {
        end += batch.size_bytes as usize;
    }
    if end == 0 { bytes } else { &bytes[..end] }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::{Offset, TimestampMs};

    #[test]
    fn a_batch_that_was_cut_off_is_dropped() {
        let batch = BatchBuilder::new(Offset::ZERO).append(TimestampMs(1), None, Some(b"value"), &[]).build();
        let two = [&batch[..], &batch[..]].concat();
        for length in batch.len()..two.len() {
            assert_eq!(without_partial_batch(&two[..length]), &batch[..]);
        }
        assert_eq!(without_partial_batch(&two), two);
    }
}
