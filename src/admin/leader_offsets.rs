//! Asks other brokers for offsets of the partitions that they lead.
//!
//! Called by the history, for the lag of groups, and by the console.

use super::lag::{GroupLag, PartitionLag};
use crate::client::topic_name;
use crate::kraft::ClusterMembership;
use crate::types::{BrokerId, Offset, TopicName};
use futures_util::future::join_all;
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

/// The numbers that stand for the high watermark and the log start offset in a request.
pub(super) const LATEST: i64 = -1;
pub(super) const EARLIEST: i64 = -2;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The partitions of each topic.
pub(super) type Indexes<'a> = BTreeMap<&'a TopicName, BTreeSet<i32>>;

/// The request for the offsets of these partitions at a timestamp.
pub(super) fn request(indexes: &Indexes<'_>, timestamp: i64) -> ListOffsetsRequest {
    let partition =
        |index: &i32| ListOffsetsPartition::default().with_partition_index(*index).with_timestamp(timestamp);
    let topics = indexes.iter().map(|(topic, indexes)| {
        let partitions = indexes.iter().map(partition).collect();
        ListOffsetsTopic::default().with_name(topic_name(topic.as_str())).with_partitions(partitions)
    });
    ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics.collect())
}

/// Adds the offsets that the lag needs of partitions without a replica on this broker. They stay unknown if their leader does not respond.
pub(super) async fn add_ends(member: &ClusterMembership, groups: &mut [GroupLag]) {
    add_offsets(member, groups, LATEST, |lag| Some(&mut lag.end)).await;
    add_offsets(member, groups, EARLIEST, |lag| lag.committed.is_none().then_some(&mut lag.start)).await;
}

/// Sets a field to the offset at a timestamp, in all partitions in which it is needed and unknown.
async fn add_offsets(
    member: &ClusterMembership,
    groups: &mut [GroupLag],
    timestamp: i64,
    field: fn(&mut PartitionLag) -> Option<&mut Option<Offset>>,
) {
    let mut unknown = Vec::new();
    for lag in groups.iter_mut().flat_map(|of| &mut of.partitions) {
        let name = lag.partition.clone();
        if let Some(offset) = field(lag).filter(|offset| offset.is_none()) {
            unknown.push((name, offset));
        }
    }
    let (image, mut by_leader) = (member.image(), BTreeMap::<BrokerId, Indexes<'_>>::new());
    for (name, _) in &unknown {
        if let Some(leader) = image.topic(name.topic.as_str()).and_then(|of| of.partition(name.partition)?.leader) {
            by_leader.entry(leader).or_default().entry(&name.topic).or_default().insert(name.partition.0);
        }
    }
    let requests =
        Vec::from_iter(by_leader.into_iter().map(|(leader, indexes)| (leader, request(&indexes, timestamp))));
    let ask = |(leader, request)| member.send_to_broker(leader, RESPONSE_TIMEOUT, move |_| request);
    let responses = join_all(Vec::from_iter(requests.into_iter().map(ask))).await;
    let mut offsets = HashMap::new();
    for topic in responses.iter().flatten().flat_map(|response| &response.topics) {
        let found = topic.partitions.iter().filter(|found| found.offset >= 0);
        offsets.extend(found.map(|found| ((topic.name.as_str(), found.partition_index), Offset(found.offset))));
    }
    for (name, offset) in &mut unknown {
        **offset = offsets.get(&(name.topic.as_str(), name.partition.0)).copied();
    }
}
