//! The end of a leader epoch (OffsetForLeaderEpoch), which shows whether a log has lost records that were read in that epoch.

use super::{Error, check, topic_name};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

/// The request to the leader of one partition.
pub fn epoch_end_request(topic: &str, partition: i32, leader_epoch: i32) -> OffsetForLeaderEpochRequest {
    let partition = OffsetForLeaderPartition::default().with_partition(partition).with_leader_epoch(leader_epoch);
    let topic = OffsetForLeaderTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
    OffsetForLeaderEpochRequest::default().with_topics(vec![topic])
}

/// The offset in the response to [`epoch_end_request`]; `None` if the leader does not know the epoch.
///
/// # Errors
/// The broker has refused the request, for example because it is not the leader.
pub fn epoch_end(response: &OffsetForLeaderEpochResponse) -> Result<Option<i64>, Error> {
    let Some(topic) = response.topics.first() else { return Ok(None) };
    let Some(found) = topic.partitions.first() else { return Ok(None) };
    check(found.error_code, None, format!("{}-{}", topic.topic.as_str(), found.partition))?;
    Ok(Some(found.end_offset).filter(|end| *end >= 0))
}
