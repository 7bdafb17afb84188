//! Fetches, commits and deletes the offsets of classic and consumer groups.

use super::{Admin, by_topic, follow_moves, is_transient};
use crate::types::GroupId;
use crate::wire::ErrorCode;
use crate::wire::extensions::{GROUP_TOPICS_TAG, GroupTopics, json};
use crate::{Destination, Error, Partition, Refused, check, text, topic_name};
use bytes::Bytes;
use futures_util::future::join_all;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    self, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetFetchResponse,
};
use kafka_protocol::protocol::StrBytes;
use std::collections::{BTreeMap, HashMap};

const VERSION_MANY_GROUPS: i16 = 8;
const VERSION_RESPONSE_ERROR: i16 = 2;
const GROUPS_PER_REQUEST: usize = 200;
/// Each needs a connection.
const REQUESTS_AT_ONCE: usize = 4;

/// The committed offsets of a group, each with its metadata.
pub type Commits = BTreeMap<Partition, (i64, String)>;

/// The member and generation in whose name offsets are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committer<'a> {
    pub member: &'a str,
    pub generation: i32,
}

impl Committer<'_> {
    /// A commit without a member, for administrators. The coordinator accepts it only while the group has no members.
    pub const ADMINISTRATOR: Committer<'static> = Committer { member: "", generation: -1 };
}

impl Admin {
    /// All committed offsets of a group. Waits for a coordinator that is starting or moving.
    pub async fn committed(&self, group: &str) -> Result<BTreeMap<Partition, i64>, Error> {
        let commits = self.committed_with_metadata(group).await?;
        Ok(commits.into_iter().map(|(partition, (offset, _))| (partition, offset)).collect())
    }

    /// Like [`committed`](Admin::committed), with the metadata of each offset.
    pub async fn committed_with_metadata(&self, group: &str) -> Result<Commits, Error> {
        let ids = [GroupId::from(group)];
        let fetch = || self.fetch_commits(Destination::Group(group), &ids);
        Ok(self.router.retry(fetch, is_transient).await?.remove(group).unwrap_or_default())
    }

    /// The committed offsets of these partitions, as a consumer gets them. Unlike a listing, this waits while one may lie beyond lost records.
    pub async fn starts_of_group(
        &self,
        group: &str,
        partitions: &[Partition],
    ) -> Result<BTreeMap<Partition, i64>, Error> {
        let topics = by_topic(
            partitions.iter().map(|partition| (partition, ())),
            |index, ()| index,
            |name, indexes| OffsetFetchRequestTopic::default().with_name(name).with_partition_indexes(indexes),
        );
        let request =
            OffsetFetchRequest::default().with_group_id(messages::GroupId(text(group))).with_topics(Some(topics));
        let fetch = || async {
            let response =
                self.router.ask_in_version(Destination::Group(group), VERSION_RESPONSE_ERROR, request.clone()).await?;
            check(response.error_code, None, format!("group {group}")).map(|()| response)
        };
        let response = self.router.retry(fetch, is_transient).await?;
        let mut starts = BTreeMap::new();
        for topic in response.topics {
            for found in topic.partitions {
                let partition = (topic.name.to_string(), found.partition_index);
                check(found.error_code, None, format!("{}-{} of group {group}", partition.0, partition.1))?;
                starts.extend((found.committed_offset >= 0).then_some((partition, found.committed_offset)));
            }
        }
        Ok(starts)
    }

    /// The topics in which an open transaction may replace a committed offset of a group.
    ///
    /// A first offset is found only if its topic is `named`, with its number of partitions.
    pub async fn unstable_topics(
        &self,
        coordinator: i32,
        group: &str,
        named: Option<&[(&str, i32)]>,
    ) -> Result<Vec<String>, Error> {
        let request = |version| {
            let mut request = fetch_request(&[group.into()], version).with_require_stable(true);
            let named = named.map(|all| all.iter().map(|(name, count)| (topic_name(name), Vec::from_iter(0..*count))));
            if let Some(group) = request.groups.first_mut() {
                let topic =
                    |(name, all)| OffsetFetchRequestTopics::default().with_name(name).with_partition_indexes(all);
                group.topics = named.map(|all| all.map(topic).collect());
            } else {
                let topic =
                    |(name, all)| OffsetFetchRequestTopic::default().with_name(name).with_partition_indexes(all);
                request.topics = named.map(|all| all.map(topic).collect());
            }
            request
        };
        let response = self.ask(Destination::Broker(coordinator), request).await?;
        check(
            response.groups.first().map_or(response.error_code, |one| one.error_code),
            None,
            format!("group {group}"),
        )?;
        let old =
            response.topics.iter().flat_map(|topic| topic.partitions.iter().map(|one| (&topic.name, one.error_code)));
        let new = response.groups.iter().flat_map(|one| &one.topics);
        let all = old.chain(new.flat_map(|topic| topic.partitions.iter().map(|one| (&topic.name, one.error_code))));
        Ok(all
            .filter(|(_, code)| *code == ErrorCode::UnstableOffsetCommit.code())
            .map(|(name, _)| name.to_string())
            .collect())
    }

    /// The committed offsets of many groups with one coordinator. A group that fails does not hide the others.
    pub async fn commits_of_each(&self, coordinator: i32, ids: &[GroupId]) -> Vec<(GroupId, Result<Commits, Error>)> {
        let to = Destination::Broker(coordinator);
        let mut found = Vec::new();
        for some in ids.chunks(GROUPS_PER_REQUEST) {
            let together = self.fetch_commits(to, some).await.unwrap_or_default();
            let others: Vec<&[GroupId]> = some.chunks(1).filter(|one| !together.contains_key(&one[0])).collect();
            found.extend(together.into_iter().map(|(id, commits)| (id, Ok(commits))));
            for few in others.chunks(REQUESTS_AT_ONCE) {
                let requests: Vec<_> = few.iter().map(|one| self.fetch_commits(to, one)).collect();
                for (one, result) in few.iter().zip(join_all(requests).await) {
                    found.push((one[0].clone(), result.map(|mut groups| groups.remove(&one[0]).unwrap_or_default())));
                }
            }
        }
        found
    }

    /// The committed offsets of at least one group, with one request. Brokers before Kafka 3.0 return only those of the first.
    pub(super) async fn fetch_commits(
        &self,
        coordinator: Destination<'_>,
        ids: &[GroupId],
    ) -> Result<HashMap<GroupId, Commits>, Error> {
        let response = self.ask(coordinator, |version| fetch_request(ids, version)).await?;
        read_commits(response, &ids[0])
    }

    /// Like [`fetch_commits`](Admin::fetch_commits), with the topics of those groups for which the coordinator reports them.
    pub(super) async fn fetch_commits_and_topics(
        &self,
        coordinator: Destination<'_>,
        ids: &[GroupId],
    ) -> Result<(HashMap<GroupId, Commits>, HashMap<GroupId, GroupTopics>), Error> {
        let request = |version| {
            let mut request = fetch_request(ids, version);
            for group in &mut request.groups {
                group.unknown_tagged_fields.insert(GROUP_TOPICS_TAG, Bytes::new());
            }
            request
        };
        let response = self.ask(coordinator, request).await?;
        let topics = response.groups.iter().filter_map(|group| {
            let topics = json::decode(&group.unknown_tagged_fields, GROUP_TOPICS_TAG)?;
            Some((GroupId::from(group.group_id.as_str()), topics))
        });
        let topics: HashMap<GroupId, GroupTopics> = topics.collect();
        Ok((read_commits(response, &ids[0])?, topics))
    }

    /// Commits offsets for a group.
    pub async fn commit(
        &self,
        group: &str,
        claim: Committer<'_>,
        offsets: &BTreeMap<Partition, i64>,
    ) -> Result<(), Error> {
        let commits = offsets.iter().map(|(partition, offset)| (partition.clone(), (*offset, String::new()))).collect();
        self.commit_with_metadata(group, claim, &commits).await
    }

    /// Like [`commit`](Admin::commit), with metadata for each offset.
    pub async fn commit_with_metadata(
        &self,
        group: &str,
        claim: Committer<'_>,
        commits: &Commits,
    ) -> Result<(), Error> {
        let request = commit_request(group, claim, commits);
        for topic in self.ask(Destination::Group(group), |_| request).await?.topics {
            for partition in topic.partitions {
                let what = format!("{}-{} of group {group}", topic.name.as_str(), partition.partition_index);
                check(partition.error_code, None, what)?;
            }
        }
        Ok(())
    }

    /// Sets the committed offsets of a group without members.
    pub async fn reset_committed(&self, group: &str, offsets: &BTreeMap<Partition, i64>) -> Result<(), Error> {
        match follow_moves(|| Box::pin(self.commit(group, Committer::ADMINISTRATOR, offsets))).await {
            // Kafka's name for this error does not say what is wrong.
            Err(Error::Refused(refused)) if refused.code == ErrorCode::UnknownMemberId.code() => {
                let message = Some("the group has members. Stop its consumers first".to_owned());
                Err(Refused { message, ..refused }.into())
            }
            result => result,
        }
    }

    /// Deletes committed offsets in topics to which no member subscribes.
    pub async fn delete_committed(&self, group: &str, partitions: &[Partition]) -> Result<(), Error> {
        let topics = by_topic(
            partitions.iter().map(|partition| (partition, ())),
            |index, ()| OffsetDeleteRequestPartition::default().with_partition_index(index),
            |name, partitions| OffsetDeleteRequestTopic::default().with_name(name).with_partitions(partitions),
        );
        let request = OffsetDeleteRequest::default().with_group_id(messages::GroupId(text(group))).with_topics(topics);
        let response = self.ask(Destination::Group(group), |_| request).await?;
        check(response.error_code, None, format!("group {group}"))?;
        for topic in response.topics {
            for partition in topic.partitions {
                let what = format!("{}-{} of {group}", topic.name.as_str(), partition.partition_index);
                check(partition.error_code, None, what)?;
            }
        }
        Ok(())
    }
}

fn fetch_request(ids: &[GroupId], version: i16) -> OffsetFetchRequest {
    let wire_id = |id: &GroupId| messages::GroupId(text(id.as_str()));
    if version < VERSION_MANY_GROUPS {
        return OffsetFetchRequest::default().with_group_id(wire_id(&ids[0])).with_topics(None);
    }
    let group = |id| OffsetFetchRequestGroup::default().with_group_id(wire_id(id)).with_topics(None);
    OffsetFetchRequest::default().with_groups(ids.iter().map(group).collect())
}

/// The commits of each group. An old response names no group, and has those of the `first` one that was requested.
fn read_commits(response: OffsetFetchResponse, first: &GroupId) -> Result<HashMap<GroupId, Commits>, Error> {
    check(response.error_code, None, format!("group {first}"))?;
    let mut groups: HashMap<GroupId, Commits> = HashMap::new();
    for topic in response.topics {
        let commits = groups.entry(first.clone()).or_default();
        for found in topic.partitions {
            commits.extend(commit(&topic.name, found.partition_index, found.committed_offset, found.metadata));
        }
    }
    for group in response.groups {
        let id = GroupId::from(group.group_id.as_str());
        check(group.error_code, None, format!("group {id}"))?;
        let commits = groups.entry(id).or_default();
        for topic in group.topics {
            for found in topic.partitions {
                commits.extend(commit(&topic.name, found.partition_index, found.committed_offset, found.metadata));
            }
        }
    }
    Ok(groups)
}

/// An entry of [`Commits`]; `None` if the partition has no committed offset.
fn commit(topic: &str, index: i32, offset: i64, metadata: Option<StrBytes>) -> Option<(Partition, (i64, String))> {
    (offset >= 0).then(|| ((topic.to_owned(), index), (offset, metadata.unwrap_or_default().to_string())))
}

fn commit_request(group: &str, claim: Committer<'_>, commits: &Commits) -> OffsetCommitRequest {
    let partition = |index, (offset, metadata): &(i64, String)| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(index)
            .with_committed_offset(*offset)
            .with_committed_leader_epoch(-1)
            .with_committed_metadata(Some(text(metadata)))
    };
    let topic = |name, partitions| OffsetCommitRequestTopic::default().with_name(name).with_partitions(partitions);
    OffsetCommitRequest::default()
        .with_group_id(messages::GroupId(text(group)))
        .with_generation_id_or_member_epoch(claim.generation)
        .with_member_id(text(claim.member))
        .with_topics(by_topic(commits, partition, topic))
}
