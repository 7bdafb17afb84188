//! ListOffsets (key 2), versions 1–11.
//!
//! Returns the offset for a timestamp, or for one of these special values:
//!
//! | timestamp | from version | offset |
//! |---:|---:|---|
//! | −1 | 1 | latest; from version 2 on, the last stable offset for `read_committed` |
//! | −2 | 1 | earliest |
//! | −3 | 7 | of the record with the largest timestamp |
//! | −4 | 8 | earliest on the local disk |
//! | −5 | 9 | last in the bucket; −1 without any |
//! | −6 | 11 | earliest that is still to be uploaded; −1 without tiering |
//!
//! Versions:
//! * 4: leader epochs
//! * 10: timeout for searches in the bucket
//!
//! Source: `KafkaApis.handleListOffsetRequest`, `UnifiedLog.fetchOffsetByTimestamp`.

use crate::api::errors::{lookup_error, read_error};
use crate::api::{Call, Services};
use crate::partition::{Bound, Partition, ReadError, Replica, TimestampOffset};
use crate::runtime::on_blocking_pool;
use crate::security::{Operation, Resource};
use crate::types::{LeaderEpoch, PartitionIndex, TimestampMs};
use crate::wire::ErrorCode;
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;
const READ_COMMITTED: i8 = 1;
/// The first version whose clients understand OFFSET_NOT_AVAILABLE.
const VERSION_OFFSET_NOT_AVAILABLE: i16 = 5;
const CONSUMER: i32 = -1;
/// The replica id of a client that may also ask a follower.
const DEBUGGING_CONSUMER: i32 = -2;
const TIMEOUT_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// What applies to all partitions of a request.
#[derive(Clone, Copy)]
struct Query {
    version: i16,
    bound: Bound,
    replica: Replica,
    /// The end of the wait for the bucket.
    deadline: Instant,
}

/// The position whose offset a client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Point {
    Latest,
    Earliest,
    MaxTimestamp,
    EarliestLocal,
    LatestTiered,
    PendingUpload,
    Time(TimestampMs),
}

impl Point {
    fn from_timestamp(timestamp: i64, version: i16) -> Option<Point> {
        match timestamp {
            LATEST => Some(Point::Latest),
            EARLIEST => Some(Point::Earliest),
            MAX_TIMESTAMP if version >= 7 => Some(Point::MaxTimestamp),
            EARLIEST_LOCAL if version >= 8 => Some(Point::EarliestLocal),
            LATEST_TIERED if version >= 9 => Some(Point::LatestTiered),
            EARLIEST_PENDING_UPLOAD if version >= 11 => Some(Point::PendingUpload),
            0.. => Some(Point::Time(TimestampMs(timestamp))),
            _ => None,
        }
    }
}

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: ListOffsetsRequest) -> ListOffsetsResponse {
    // Followers and debugging consumers also see the records that other brokers have not copied yet.
    let bound = if request.replica_id.0 != CONSUMER {
        Bound::LogEnd
    } else if request.isolation_level == READ_COMMITTED && call.version >= 2 {
        Bound::LastStable
    } else {
        Bound::HighWatermark
    };
    let replica = if request.replica_id.0 == DEBUGGING_CONSUMER { Replica::Any } else { Replica::Leader };
    let query = Query { version: call.version, bound, replica, deadline: Instant::now() };
    let mut downloading = Vec::new();
    let duplicates = duplicate_partitions(&request);
    let mut rejected = HashSet::new();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let name = topic.name.as_str();
        let allowed = call.authorize(Operation::Describe, Resource::Topic(name));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for wanted in &topic.partitions {
            let is_named_twice =
                allowed.is_ok() && !duplicates.is_empty() && duplicates.contains(&(name, wanted.partition_index));
            if is_named_twice && !rejected.insert((name, wanted.partition_index)) {
                continue;
            }
            let found = if is_named_twice {
                Err(ErrorCode::InvalidRequest)
            } else if let Err(code) = allowed {
                Err(code)
            } else {
                find(services, name, wanted, query).await
            };
            if found == Err(ErrorCode::NotLeaderOrFollower)
                && let Ok(partition) = services.partitions.find(name, PartitionIndex(wanted.partition_index))
            {
                call.client.refuse_without_proof(&partition);
            }
            if found == Err(ErrorCode::RequestTimedOut) {
                downloading.push((topics.len(), partitions.len(), name, wanted));
            }
            partitions.push(answer(wanted.partition_index, call.version, found));
        }
        topics.push(ListOffsetsTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions));
    }
    if !downloading.is_empty() {
        // Their downloads have all begun, and end in any order.
        let query = Query { deadline: query.deadline + timeout(services, &request), ..query };
        let searches: Vec<_> =
            downloading.iter().map(|(.., name, wanted)| find(services, name, wanted, query)).collect();
        let results = futures_util::future::join_all(searches).await;
        for ((topic, at, _, wanted), found) in downloading.iter().zip(results) {
            topics[*topic].partitions[*at] = answer(wanted.partition_index, call.version, found);
        }
    }
    ListOffsetsResponse::default().with_topics(topics)
}

fn timeout(services: &Services, request: &ListOffsetsRequest) -> Duration {
    match u64::try_from(request.timeout_ms) {
        Ok(milliseconds @ 1..) => Duration::from_millis(milliseconds),
        _ => services.partitions.config().tier_limits().search_timeout.min(TIMEOUT_MAX),
    }
}

/// The partitions that the request names more than once.
fn duplicate_partitions(request: &ListOffsetsRequest) -> HashSet<(&str, i32)> {
    // Hashes each topic name once, however many partitions the topic has.
    let mut by_topic: HashMap<&str, HashSet<i32>> = HashMap::new();
    let mut duplicates = HashSet::new();
    for topic in &request.topics {
        let seen = by_topic.entry(topic.name.as_str()).or_default();
        let repeated = topic.partitions.iter().map(|p| p.partition_index).filter(|index| !seen.insert(*index));
        duplicates.extend(repeated.map(|index| (topic.name.as_str(), index)));
    }
    duplicates
}

fn answer(index: i32, version: i16, found: Result<Option<TimestampOffset>, ErrorCode>) -> ListOffsetsPartitionResponse {
    let answer = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match found {
        Ok(None) => answer,
        Ok(Some(found)) => {
            let epoch = found.epoch.filter(|_| version >= 4).unwrap_or(LeaderEpoch::NONE);
            answer.with_offset(found.offset.0).with_timestamp(found.timestamp.0).with_leader_epoch(epoch.0)
        }
        Err(code) => answer.with_error_code(code.code()),
    }
}

async fn find(
    services: &Services,
    topic: &str,
    wanted: &ListOffsetsPartition,
    Query { version, bound, replica, deadline }: Query,
) -> Result<Option<TimestampOffset>, ErrorCode> {
    let point = Point::from_timestamp(wanted.timestamp, version).ok_or(ErrorCode::UnsupportedVersion)?;
    let partition = services.partitions.find(topic, PartitionIndex(wanted.partition_index)).map_err(lookup_error)?;
    let epoch = LeaderEpoch(wanted.current_leader_epoch);
    let epoch = (version >= 4 && epoch != LeaderEpoch::NONE).then_some(epoch);
    let found = match point {
        Point::Latest => partition.latest(bound, replica, epoch).map(Some),
        Point::Earliest => partition.earliest(replica, epoch).map(Some),
        Point::EarliestLocal => {
            partition.earliest(replica, epoch).map(|_| Some(partition.with_epoch(partition.local_start())))
        }
        Point::LatestTiered | Point::PendingUpload => partition.earliest(replica, epoch).and_then(|earliest| {
            let offset =
                partition.tiered_end()?.map(|end| if point == Point::LatestTiered { end.plus(-1) } else { end });
            Ok(offset.filter(|offset| *offset >= earliest.offset).map(|offset| partition.with_epoch(offset)))
        }),
        Point::MaxTimestamp | Point::Time(_) => {
            partition.with_downloads(deadline, || search(partition.clone(), point, bound, replica, epoch)).await
        }
    };
    found.map_err(|e| match read_error(&e) {
        ErrorCode::OffsetNotAvailable if version < VERSION_OFFSET_NOT_AVAILABLE => ErrorCode::LeaderNotAvailable,
        code => code,
    })
}

/// Searches by timestamp on a blocking thread, because this reads and decompresses batches, possibly from a cold disk.
async fn search(
    partition: Arc<Partition>,
    point: Point,
    bound: Bound,
    replica: Replica,
    epoch: Option<LeaderEpoch>,
) -> Result<Option<TimestampOffset>, ReadError> {
    let search = move || match point {
        Point::Time(at) => partition.offset_for_timestamp(at, bound, replica, epoch),
        _ => partition.offset_of_max_timestamp(replica, epoch),
    };
    on_blocking_pool(search).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_special_timestamp_is_valid_only_from_its_version_on() {
        assert_eq!(Point::from_timestamp(MAX_TIMESTAMP, 6), None);
        assert_eq!(Point::from_timestamp(MAX_TIMESTAMP, 7), Some(Point::MaxTimestamp));
        assert_eq!(Point::from_timestamp(EARLIEST_LOCAL, 7), None);
        assert_eq!(Point::from_timestamp(EARLIEST_LOCAL, 8), Some(Point::EarliestLocal));
        assert_eq!(Point::from_timestamp(LATEST_TIERED, 8), None);
        assert_eq!(Point::from_timestamp(EARLIEST_PENDING_UPLOAD, 10), None);
        assert_eq!(Point::from_timestamp(EARLIEST_PENDING_UPLOAD, 11), Some(Point::PendingUpload));
        assert_eq!(Point::from_timestamp(-7, 11), None);
        assert_eq!(Point::from_timestamp(0, 1), Some(Point::Time(TimestampMs(0))));
    }
}
