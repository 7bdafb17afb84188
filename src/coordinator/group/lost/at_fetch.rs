//! Lowers the offsets that a client fetches, with the help of their partitions' leaders.
//!
//! If all replicas of a partition lose power, it spends a leader epoch without a leader, and the next epoch begins where the surviving
//! records end. Each commit therefore stores the partition's epoch. Two epochs later, its offset is returned only up to the end that the
//! leader reports for the epoch in between.
//!
//! Invariants:
//! * nothing is written, so the result does not depend on who is first: the producers, the coordinator or another failure;
//! * an ordinary failover takes one epoch. So it lowers no offset, even one that was committed before its metadata arrived here;
//! * without a leader, an offset is unconfirmed for as long as that lasts.

use super::own_partition;
use crate::GroupCoordinator;
use crate::client::{Destination, Router, text};
use crate::config::SyncMode;
use crate::group::schema::CommittedOffset;
use crate::metadata::ClusterImage;
use crate::partition::LookupError;
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex};
use futures_util::future::join_all;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{OffsetForLeaderEpochRequest, TopicName};
use klamm_base::runtime::logging::warn;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, timeout};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

type PartitionName = (String, PartitionIndex);

/// The purpose for which a client fetches offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReader {
    /// It may start to read at them.
    Consumer,
    /// It lists them, and gets unconfirmed ones too.
    Tool,
}

/// What an offset needs before a consumer may start at it.
enum Check {
    Nothing,
    OnlineLog,
    Response(BrokerId, EpochQuery),
}

#[derive(Clone, Copy)]
struct EpochQuery {
    after_commit: LeaderEpoch,
    current: LeaderEpoch,
}

impl GroupCoordinator {
    /// Lowers the offsets, each with its topic and partition, that lie beyond records which all replicas have lost. Returns the
    /// partitions for which that is unknown, and in which no consumer may start therefore.
    pub async fn lower_to_surviving_records(
        &self,
        router: &Router,
        offsets: Vec<(&str, PartitionIndex, &mut CommittedOffset)>,
        reader: OffsetReader,
    ) -> BTreeSet<PartitionName> {
        // An operator who accepts the losses of a power failure keeps the availability of Apache Kafka.
        let withholds =
            reader == OffsetReader::Consumer && self.runtime.partitions().config().storage.sync != SyncMode::Background;
        let image = self.images.load_full();
        let mut unconfirmed = BTreeSet::new();
        let mut queries = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (topic, index, committed) in &offsets {
            let name = || ((*topic).to_owned(), *index);
            match self.needed_check(&image, topic, *index, committed) {
                Check::OnlineLog if withholds => self.warn_of_offline(topic, *index),
                Check::Response(leader, query) if withholds || query.may_follow_loss() => {
                    queries.entry(leader).or_default().insert(name(), query);
                }
                Check::Nothing | Check::OnlineLog | Check::Response(..) => continue,
            }
            unconfirmed.insert(name());
        }
        if !queries.is_empty() {
            let responses = join_all(queries.iter().map(|(leader, queries)| surviving_ends(router, *leader, queries)));
            let ends: BTreeMap<_, _> = responses.await.into_iter().flatten().collect();
            unconfirmed.retain(|name| !ends.contains_key(name));
            for (topic, index, committed) in offsets {
                let end = ends.get(&(topic.to_owned(), index)).copied().flatten();
                if let Some(end) = end.filter(|end| *end < committed.offset) {
                    *committed = committed.lowered_to(end);
                }
            }
        }
        if withholds { unconfirmed } else { BTreeSet::new() }
    }

    fn needed_check(
        &self,
        image: &ClusterImage,
        topic: &str,
        index: PartitionIndex,
        committed: &CommittedOffset,
    ) -> Check {
        let can_be_lowered = committed.offset > Offset::ZERO && !committed.was_beyond_end;
        let Some(partition) = own_partition(image, topic, index).filter(|_| can_be_lowered) else {
            return Check::Nothing;
        };
        let hosted = self.runtime.partitions();
        if partition.replicas.len() == 1 && matches!(hosted.find(topic, index), Err(LookupError::Offline)) {
            return Check::OnlineLog;
        }
        let Some(epoch) = committed.committed_in else { return Check::Nothing };
        let Some(leader) = partition.leader else { return Check::OnlineLog };
        let query =
            EpochQuery { after_commit: LeaderEpoch(epoch.0.saturating_add(1)), current: partition.leader_epoch };
        // A leader that has lost power stays in the metadata until it is fenced.
        let has_all_records = partition.isr.contains(&hosted.config().node_id) && !hosted.may_have_lost_records();
        if query.may_follow_loss() || !has_all_records { Check::Response(leader, query) } else { Check::Nothing }
    }

    /// Allows one warning a minute, because clients repeat their requests.
    pub(super) fn may_warn_of_loss(&self) -> bool {
        let mut warned_at = self.warned_of_loss_at.lock();
        let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
        if is_due {
            *warned_at = Some(Instant::now());
        }
        is_due
    }

    fn warn_of_offline(&self, topic: &str, partition: PartitionIndex) {
        if self.may_warn_of_loss() {
            warn!(
                topic, %partition,
                "consumers cannot start while their partition is offline, because it may have lost records that they have read; \
                 bring it online, or delete their offsets for it"
            );
        }
    }
}

impl EpochQuery {
    fn may_follow_loss(self) -> bool {
        self.current > self.after_commit
    }
}

/// The partitions for which a leader responds, with the end of the records from before a possible loss.
async fn surviving_ends(
    router: &Router,
    leader: BrokerId,
    queries: &BTreeMap<PartitionName, EpochQuery>,
) -> Vec<(PartitionName, Option<Offset>)> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for ((topic, index), query) in queries {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(index.0)
            .with_leader_epoch(query.after_commit.min(query.current).0)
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
        for found in topic.partitions.iter().filter(|found| found.error_code == 0) {
            let name = (topic.topic.to_string(), PartitionIndex(found.partition));
            let is_bound = found.end_offset >= 0 && queries.get(&name).is_some_and(|query| query.may_follow_loss());
            ends.push((name, is_bound.then_some(Offset(found.end_offset))));
        }
    }
    ends
}
