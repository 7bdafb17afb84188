//! Fetches and commits the offsets of consumer groups.

use super::Partition;
use super::{Cluster, Destination, Error, check, text, topic_name};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(50);
const VERSION_MANY_GROUPS: i16 = 8;

/// The member and generation in whose name offsets are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committer<'a> {
    /// The member ID.
    pub member: &'a str,
    /// The generation of the group.
    pub generation: i32,
}

impl Committer<'_> {
    /// A commit without a member, for administrators. The coordinator accepts it only while the group has no members.
    pub const ADMINISTRATOR: Committer<'static> = Committer { member: "", generation: -1 };
}

impl Cluster {
    /// Fetches all committed offsets of a group. Waits for a coordinator that is starting or moving, for at most the client's timeout.
    ///
    /// # Errors
    /// The coordinator refuses the request or does not respond.
    pub async fn committed(&mut self, group: &str) -> Result<BTreeMap<Partition, i64>, Error> {
        let committed = self.committed_with_metadata(group).await?;
        Ok(committed.into_iter().map(|(partition, (offset, _))| (partition, offset)).collect())
    }

    /// Like [`committed`](Cluster::committed), with the metadata of each offset.
    ///
    /// # Errors
    /// The coordinator refuses the request or does not respond.
    pub async fn committed_with_metadata(&mut self, group: &str) -> Result<BTreeMap<Partition, (i64, String)>, Error> {
        let deadline = Instant::now() + self.settings().timeout;
        loop {
            match self.fetch_committed(group).await {
                Err(error @ Error::Refused(_)) if error.is_retriable() && Instant::now() < deadline => {
                    sleep(RETRY_PAUSE).await
                }
                result => return result,
            }
        }
    }

    async fn fetch_committed(&mut self, group: &str) -> Result<BTreeMap<Partition, (i64, String)>, Error> {
        let id = GroupId(text(group));
        let request = |version| match version {
            ..VERSION_MANY_GROUPS => OffsetFetchRequest::default().with_group_id(id).with_topics(None),
            _ => {
                let group =
                    OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None).with_member_epoch(-1);
                OffsetFetchRequest::default().with_groups(vec![group])
            }
        };
        let response = self.ask(Destination::Group(group), request).await?;
        check(response.error_code, None, format!("group {group}"))?;
        let mut committed = BTreeMap::new();
        for topic in response.topics {
            let offsets = topic
                .partitions
                .into_iter()
                .map(|p| (p.partition_index, (p.committed_offset, p.metadata.unwrap_or_default().to_string())));
            committed.extend(offsets.map(|(index, offset)| ((topic.name.to_string(), index), offset)));
        }
        for group_response in response.groups {
            check(group_response.error_code, None, format!("group {group}"))?;
            for topic in group_response.topics {
                let offsets = topic
                    .partitions
                    .into_iter()
                    .map(|p| (p.partition_index, (p.committed_offset, p.metadata.unwrap_or_default().to_string())));
                committed.extend(offsets.map(|(index, offset)| ((topic.name.to_string(), index), offset)));
            }
        }
        committed.retain(|_, (offset, _)| *offset >= 0);
        Ok(committed)
    }

    /// Commits offsets for a group.
    ///
    /// # Errors
    /// The coordinator refuses one of them or does not respond.
    pub async fn commit(
        &mut self,
        group: &str,
        claim: Committer<'_>,
        offsets: &BTreeMap<Partition, i64>,
    ) -> Result<(), Error> {
        let offsets = offsets.iter().map(|(partition, offset)| (partition, *offset, String::new()));
        self.commit_with_metadata(group, claim, offsets.collect::<Vec<_>>()).await
    }

    /// Like [`commit`](Cluster::commit), with metadata for each offset.
    ///
    /// # Errors
    /// The coordinator refuses one of them or does not respond.
    pub async fn commit_with_metadata(
        &mut self,
        group: &str,
        claim: Committer<'_>,
        offsets: impl IntoIterator<Item = (&Partition, i64, String)>,
    ) -> Result<(), Error> {
        let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        for ((topic, partition), offset, metadata) in offsets {
            let committed = OffsetCommitRequestPartition::default()
                .with_partition_index(*partition)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(-1)
                .with_committed_metadata(Some(text(&metadata)));
            topics.entry(topic).or_default().push(committed);
        }
        let topics = topics.into_iter().map(|(name, parts)| {
            OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(parts)
        });
        let request = OffsetCommitRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_generation_id_or_member_epoch(claim.generation)
            .with_member_id(text(claim.member))
            .with_topics(topics.collect());
        for topic in self.ask(Destination::Group(group), |_| request).await?.topics {
            for partition in topic.partitions {
                let what = format!("{}-{} of group {group}", topic.name.as_str(), partition.partition_index);
                check(partition.error_code, None, what)?;
            }
        }
        Ok(())
    }
}
