//! Asks a leader for the start and the end of its logs, which also shows that it still leads.
//!
//! Source: `AbstractFetcherThread.fetchOffsetAndTruncate`, `RemoteLeaderEndPoint`.

use super::stalls::Cause;
use crate::client::{Connection, Error, topic_name};
use crate::partition::{FetchState, Truncation};
use crate::types::{BrokerId, LeaderEpoch, Offset, TopicPartition};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{self, ListOffsetsRequest};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

/// Not the local start: a follower that began there would lose the records in the bucket when it leads.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
const CONSUMER: BrokerId = BrokerId(-1);
const READ_COMMITTED: i8 = 1;

/// The offsets in the leader's log of each partition, in the same order.
pub(super) async fn ask(
    connection: &mut Connection,
    follower: BrokerId,
    partitions: &[(&TopicPartition, LeaderEpoch)],
) -> Result<Vec<Result<Range<Offset>, ErrorCode>>, Error> {
    let starts = starts(connection, follower, partitions).await?;
    let ends = ask_all(connection, follower, partitions, LATEST).await?;
    Ok(starts.into_iter().zip(ends).map(|(start, end)| Ok(start?..end?)).collect())
}

/// The start of the leader's log of each partition, in the same order.
pub(super) async fn starts(
    connection: &mut Connection,
    follower: BrokerId,
    partitions: &[(&TopicPartition, LeaderEpoch)],
) -> Result<Vec<Result<Offset, ErrorCode>>, Error> {
    ask_all(connection, follower, partitions, EARLIEST).await
}

/// The last stable offset of each partition, in the same order. Only a consumer can ask for it.
pub(super) async fn stable_ends(
    connection: &mut Connection,
    partitions: &[(&TopicPartition, LeaderEpoch)],
) -> Result<Vec<Option<Offset>>, Error> {
    let queries = partitions.iter().map(|&(partition, epoch)| OffsetQuery { partition, epoch, timestamp: LATEST });
    let request = request_of(CONSUMER).with_isolation_level(READ_COMMITTED);
    let ends = send(connection, request, &Vec::from_iter(queries)).await?;
    Ok(ends.into_iter().map(|end| end.ok().flatten()).collect())
}

/// How a follower whose fetch was out of range gets back into the `offsets` of the leader's log.
pub(super) fn truncation(from: &FetchState, offsets: Range<Offset>) -> Result<Truncation, Cause> {
    if from.end < offsets.start {
        Ok(Truncation::FullyAndStartAt(offsets.start))
    } else if from.last_epoch > Some(from.epoch) {
        // This leader was replaced long ago, and its log proves nothing.
        Err(Cause::LaterEpoch)
    } else if offsets.end < from.end {
        Ok(Truncation::To { end: offsets.end, leader_start: offsets.start })
    } else {
        // The leader's log may have grown since the fetch.
        Err(Cause::Refused(ErrorCode::OffsetOutOfRange))
    }
}

async fn ask_all(
    connection: &mut Connection,
    follower: BrokerId,
    partitions: &[(&TopicPartition, LeaderEpoch)],
    timestamp: i64,
) -> Result<Vec<Result<Offset, ErrorCode>>, Error> {
    let queries: Vec<_> =
        partitions.iter().map(|&(partition, epoch)| OffsetQuery { partition, epoch, timestamp }).collect();
    let offsets = list_offsets(connection, follower, &queries).await?;
    Ok(offsets.into_iter().map(|offset| offset?.ok_or(ErrorCode::OffsetNotAvailable)).collect())
}

/// An offset to look up at the leader of an epoch.
pub struct OffsetQuery<'a> {
    pub partition: &'a TopicPartition,
    pub epoch: LeaderEpoch,
    /// A time, or a special value of ListOffsets.
    pub timestamp: i64,
}

/// The result of each query, in the same order; `None` if no record is that new. `follower` is −1 for a consumer.
pub async fn list_offsets(
    connection: &mut Connection,
    follower: BrokerId,
    queries: &[OffsetQuery<'_>],
) -> Result<Vec<Result<Option<Offset>, ErrorCode>>, Error> {
    send(connection, request_of(follower), queries).await
}

fn request_of(follower: BrokerId) -> ListOffsetsRequest {
    ListOffsetsRequest::default().with_replica_id(messages::BrokerId(follower.0))
}

async fn send(
    connection: &mut Connection,
    mut request: ListOffsetsRequest,
    queries: &[OffsetQuery<'_>],
) -> Result<Vec<Result<Option<Offset>, ErrorCode>>, Error> {
    let mut topics: BTreeMap<&str, Vec<ListOffsetsPartition>> = BTreeMap::new();
    for &OffsetQuery { partition: name, epoch, timestamp } in queries {
        let partition = ListOffsetsPartition::default().with_partition_index(name.partition.0);
        let partition = partition.with_current_leader_epoch(epoch.0).with_timestamp(timestamp);
        topics.entry(name.topic.as_str()).or_default().push(partition);
    }
    for (name, partitions) in topics {
        request.topics.push(ListOffsetsTopic::default().with_name(topic_name(name)).with_partitions(partitions));
    }
    let response = connection.ask(|_| request).await?;
    let mut found = HashMap::new();
    for topic in &response.topics {
        for partition in &topic.partitions {
            let offset = match partition.error_code.err() {
                Some(code) => Err(code),
                None => Ok((partition.offset >= 0).then_some(Offset(partition.offset))),
            };
            found.insert((topic.name.as_str(), partition.partition_index), offset);
        }
    }
    let offsets = queries
        .iter()
        .map(|query| query.partition)
        .map(|name| found.get(&(name.topic.as_str(), name.partition.0)).copied());
    Ok(offsets.map(|offset| offset.unwrap_or(Err(ErrorCode::UnknownTopicOrPartition))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_behind_or_ahead_of_its_leader_gets_back_into_range() {
        let from = |end, last_epoch: Option<i32>| FetchState {
            leader: BrokerId(1),
            epoch: LeaderEpoch(4),
            end: Offset(end),
            last_epoch: last_epoch.map(LeaderEpoch),
            log_start: Offset(0),
        };
        let truncation = |from| truncation(&from, Offset(10)..Offset(20)).ok();
        assert_eq!(truncation(from(9, Some(3))), Some(Truncation::FullyAndStartAt(Offset(10))));
        assert_eq!(truncation(from(21, None)), Some(Truncation::To { end: Offset(20), leader_start: Offset(10) }));
        assert_eq!(truncation(from(20, None)), None);
        assert_eq!(truncation(from(21, Some(5))), None, "the follower has records of a later leader");
    }
}
