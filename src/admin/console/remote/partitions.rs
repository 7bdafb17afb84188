//! Offsets and records of partitions, from their leaders. All functions block the calling thread.

use super::{CHANGE_TIMEOUT, check, collect, leader, partition_of, send, send_within};
use crate::admin::console::visit::Visit;
use crate::admin::leader_offsets::{self, EARLIEST, Indexes, LATEST};
use crate::admin::problem::Problem;
use crate::client::topic_name;
use crate::partition::Bound;
use crate::record::BatchInfo;
use crate::types::{BrokerId, Offset, ProducerId, TimestampMs, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use axum::http::StatusCode;
use bytes::Bytes;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, FetchRequest};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

/// The offsets that consumers can read in each of these partitions that another broker leads.
pub(in crate::admin::console) fn offsets<'a>(
    visit: &Visit,
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> HashMap<TopicPartition, Range<Offset>> {
    let mut by_leader: BTreeMap<BrokerId, Indexes<'_>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        if let Some(leader) = leader(visit, topic.as_str(), *partition) {
            by_leader.entry(leader).or_default().entry(topic).or_default().insert(partition.0);
        }
    }
    let found = collect(visit, by_leader.keys().copied(), async |leader| {
        let starts = list_offsets(visit, leader, &by_leader[&leader], EARLIEST).await?;
        let ends = list_offsets(visit, leader, &by_leader[&leader], LATEST).await?;
        Ok(starts
            .into_iter()
            .filter_map(|(name, start)| ends.get(&name).map(|end| (name, start..start.max(*end))))
            .collect())
    });
    found.into_iter().collect()
}

/// The offset of the first record with this timestamp or a later one; `None` if there is none.
pub(in crate::admin::console) fn offset_at(
    visit: &Visit,
    name: &TopicPartition,
    at: TimestampMs,
) -> Result<Option<Offset>, Problem> {
    let indexes = Indexes::from([(&name.topic, [name.partition.0].into())]);
    let found = visit.wait(list_offsets(visit, find_leader(visit, name)?, &indexes, at.0.max(0)))?;
    Ok(found.get(name).copied())
}

async fn list_offsets(
    visit: &Visit,
    leader: BrokerId,
    indexes: &Indexes<'_>,
    timestamp: i64,
) -> Result<HashMap<TopicPartition, Offset>, Problem> {
    let mut offsets = HashMap::new();
    for topic in send(visit, leader, leader_offsets::request(indexes, timestamp)).await?.topics {
        for found in topic.partitions {
            check(leader, found.error_code)?;
            let name = partition_of(&topic.name, found.partition_index).filter(|_| found.offset >= 0);
            offsets.extend(name.map(|name| (name, Offset(found.offset))));
        }
    }
    Ok(offsets)
}

/// The result of a read.
#[derive(Default)]
pub(in crate::admin::console) struct Batches {
    pub(in crate::admin::console) bytes: Vec<u8>,
    /// The producer and first offset of each aborted transaction in them, if the read ended at the last stable offset.
    pub(in crate::admin::console) aborted: Vec<(ProducerId, Offset)>,
}

/// Whole batches from an offset on, and at least one. There are none at the end of the partition, or if the offset was deleted.
pub(in crate::admin::console) fn fetch(
    visit: &Visit,
    name: &TopicPartition,
    from: Offset,
    bytes_max: usize,
    bound: Bound,
) -> Result<Batches, Problem> {
    let (leader, bytes_max) = (find_leader(visit, name)?, i32::try_from(bytes_max).unwrap_or(i32::MAX));
    let id = visit.services().image().topic(name.topic.as_str()).map(|topic| topic.id.0).unwrap_or_default();
    let partition = FetchPartition::default().with_partition(name.partition.0).with_fetch_offset(from.0);
    let topic = FetchTopic::default().with_topic_id(id);
    let topic = topic.with_partitions(vec![partition.with_partition_max_bytes(bytes_max)]);
    let request = FetchRequest::default().with_isolation_level(i8::from(matches!(bound, Bound::LastStable)));
    let response = visit.wait(send(visit, leader, request.with_topics(vec![topic])))?;
    check(leader, response.error_code)?;
    let found = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let Some(found) = found.filter(|found| found.error_code != ErrorCode::OffsetOutOfRange.code()) else {
        return Ok(Batches::default());
    };
    check(leader, found.error_code)?;
    let aborted = found.aborted_transactions.unwrap_or_default().into_iter();
    Ok(Batches {
        bytes: without_partial_batch(&found.records.unwrap_or_default()).to_vec(),
        aborted: aborted.map(|aborted| (ProducerId(aborted.producer_id.0), Offset(aborted.first_offset))).collect(),
    })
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

/// Appends a batch with `acks=all`, and returns its offset.
pub(in crate::admin::console) fn produce(visit: &Visit, name: &TopicPartition, batch: Bytes) -> Result<Offset, String> {
    let id = visit.services().image().topic(name.topic.as_str()).ok_or("the topic was deleted")?.id;
    let router = visit.services().router.with_timeout(CHANGE_TIMEOUT);
    visit.wait(router.produce(&name.topic, id, name.partition, batch)).map_err(|error| error.to_string())
}

/// Deletes all records of these partitions. Returns false if the topic's `cleanup.policy` forbids that.
pub(in crate::admin::console) fn delete_records(
    visit: &Visit,
    leader: BrokerId,
    topic: &TopicName,
    indexes: &[i32],
) -> Result<bool, Problem> {
    let partition = |index: &i32| DeleteRecordsPartition::default().with_partition_index(*index).with_offset(LATEST);
    let topic = DeleteRecordsTopic::default().with_name(topic_name(topic.as_str()));
    let topics = vec![topic.with_partitions(indexes.iter().map(partition).collect())];
    let request =
        DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(CHANGE_TIMEOUT.as_millis() as i32);
    let response = visit.wait(send_within(visit, leader, 2 * CHANGE_TIMEOUT, request))?;
    let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|result| result.error_code);
    if codes.clone().any(|code| code == ErrorCode::PolicyViolation.code()) {
        return Ok(false);
    }
    codes.try_for_each(|code| check(leader, code)).map(|()| true)
}

fn find_leader(visit: &Visit, name: &TopicPartition) -> Result<BrokerId, Problem> {
    leader(visit, name.topic.as_str(), name.partition).ok_or_else(|| {
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, format!("The leader of {name} has changed. Try again."))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;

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
