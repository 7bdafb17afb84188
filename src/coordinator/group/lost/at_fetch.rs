//! Lowers the offsets that a client fetches, with the help of their partitions' leaders.
//!
//! If all replicas of a partition lose power, it spends a leader epoch without a leader, and the next epoch begins where the surviving
//! records end. Each commit therefore stores the partition's epoch. Two epochs later, its offset is returned only up to the end that the
//! leader reports for the epoch in between.
//!
//! Invariants:
//! * nothing is written, so the result does not depend on who is first: the producers, the coordinator or another failure;
//! * an ordinary failover takes one epoch. So it lowers no offset, even one that was committed before its metadata arrived here;
//! * without a leader that responds, the stored offset is returned. Clients wait for all their offsets, so an error would stop their
//!   healthy partitions too.

use super::own_partition;
use crate::GroupCoordinator;
use crate::client::{Destination, Router, text};
use crate::group::schema::CommittedOffset;
use crate::metadata::ClusterImage;
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex};
use futures_util::future::join_all;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{OffsetForLeaderEpochRequest, TopicName};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

type PartitionName = (String, PartitionIndex);

#[derive(Clone, Copy)]
struct EpochQuery {
    after_commit: LeaderEpoch,
    current: LeaderEpoch,
}

impl GroupCoordinator {
    /// Lowers the offsets, each with its topic and partition, that lie beyond records which all replicas have lost.
    pub async fn lower_to_surviving_records(
        &self,
        router: &Router,
        offsets: Vec<(&str, PartitionIndex, &mut CommittedOffset)>,
    ) {
        let image = self.images.load_full();
        let mut queries = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (topic, index, committed) in &offsets {
            if let Some((leader, query)) = needed_query(&image, topic, *index, committed) {
                queries.entry(leader).or_default().insert(((*topic).to_owned(), *index), query);
            }
        }
        if queries.is_empty() {
            return;
        }
        let responses = join_all(queries.iter().map(|(leader, queries)| surviving_ends(router, *leader, queries)));
        let ends: BTreeMap<_, _> = responses.await.into_iter().flatten().collect();
        for (topic, index, committed) in offsets {
            if let Some(end) = ends.get(&(topic.to_owned(), index)).filter(|end| **end < committed.offset) {
                *committed = committed.lowered_to(*end);
            }
        }
    }
}

/// The leader to ask, if the partition may have lost records since a commit.
fn needed_query(
    image: &ClusterImage,
    topic: &str,
    index: PartitionIndex,
    committed: &CommittedOffset,
) -> Option<(BrokerId, EpochQuery)> {
    let can_be_lowered = committed.offset > Offset::ZERO && !committed.was_beyond_end;
    let partition = own_partition(image, topic, index).filter(|_| can_be_lowered)?;
    let after_commit = LeaderEpoch(committed.committed_in?.0.saturating_add(1));
    let query = EpochQuery { after_commit, current: partition.leader_epoch };
    (query.current > after_commit).then_some((partition.leader?, query))
}

/// The end of the records from before a possible loss, for the partitions for which a leader responds.
async fn surviving_ends(
    router: &Router,
    leader: BrokerId,
    queries: &BTreeMap<PartitionName, EpochQuery>,
) -> Vec<(PartitionName, Offset)> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for ((topic, index), query) in queries {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(index.0)
            .with_leader_epoch(query.after_commit.0)
            .with_current_leader_epoch(query.current.0);
        topics.entry(topic.as_str()).or_default().push(partition);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        OffsetForLeaderTopic::default().with_topic(TopicName(text(name))).with_partitions(partitions)
    });
    let request = OffsetForLeaderEpochRequest::default().with_topics(topics.collect());
    let response = timeout(RESPONSE_TIMEOUT, router.ask(Destination::Broker(leader.0), |_| request)).await;
    let Ok(Ok(response)) = response else { return Vec::new() };
    let mut ends = Vec::new();
    for topic in response.topics {
        for found in topic.partitions.iter().filter(|found| found.error_code == 0 && found.end_offset >= 0) {
            ends.push(((topic.topic.to_string(), PartitionIndex(found.partition)), Offset(found.end_offset)));
        }
    }
    ends
}
