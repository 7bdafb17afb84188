//! The start offsets of share groups (KIP-932), and the status of their records, which only Klamm's brokers report.

use super::{Admin, Partial, ask_each, by_topic, is_transient, topic_partition};
use crate::types::{GroupId, Offset, TopicPartition};
use crate::wire::extensions::SHARE_STATUS_TAG;
use crate::wire::share_status::ShareStatus;
use crate::{Destination, Error, Partition, check, text, topic_name};
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::{
    self, AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
};
use std::collections::{BTreeMap, HashMap};

/// What the leaders report for the partitions of a group. While no member fetches one, its status has only totals, and the start offset −1.
pub type ShareStatuses = BTreeMap<TopicPartition, ShareStatus>;

/// Where a share group is in a partition.
pub struct SharePosition {
    /// The first offset that is not finished.
    pub start: Option<Offset>,
    /// The number of unfinished records. Old brokers lack it.
    pub unfinished: Option<i64>,
    /// The position is unknown because of an error, for example while its share coordinator is down.
    pub has_failed: bool,
}

/// The positions of a group, as far as they are known.
#[derive(Default)]
pub(super) struct SharePositions {
    pub(super) partitions: BTreeMap<TopicPartition, SharePosition>,
    /// The first error, of the group or of a partition.
    error: Option<Error>,
}

impl SharePositions {
    /// The positions, also if some are unavailable for now. Fails after any other error.
    pub(super) fn available(self) -> Result<BTreeMap<TopicPartition, SharePosition>, Error> {
        match self.error {
            Some(error) if self.partitions.is_empty() || !is_transient(&error) => Err(error),
            _ => Ok(self.partitions),
        }
    }
}

impl Admin {
    /// The position of a share group in each of its partitions.
    pub async fn share_positions(&self, group: &str) -> Result<BTreeMap<TopicPartition, SharePosition>, Error> {
        let mut groups = self.fetch_share_positions(Destination::Group(group), &[group.into()]).await?;
        let positions = groups.remove(group).unwrap_or_default();
        positions.error.map_or(Ok(positions.partitions), Err)
    }

    /// The positions of several groups, with one request.
    pub(super) async fn fetch_share_positions(
        &self,
        coordinator: Destination<'_>,
        ids: &[GroupId],
    ) -> Result<HashMap<GroupId, SharePositions>, Error> {
        let mut groups = HashMap::new();
        for group in self.ask(coordinator, |_| positions_request(ids)).await?.groups {
            let id = GroupId::from(group.group_id.as_str());
            let mut result = check(group.error_code, group.error_message.as_deref(), format!("group {id}"));
            let mut partitions = BTreeMap::new();
            for topic in group.topics {
                for found in topic.partitions {
                    let Some(name) = topic_partition(&topic.topic_name, found.partition_index) else { continue };
                    let what = format!("{name} of group {id}");
                    result = result.and(check(found.error_code, found.error_message.as_deref(), what));
                    let start = (found.start_offset >= 0).then_some(Offset(found.start_offset));
                    let unfinished = (found.lag >= 0).then_some(found.lag);
                    partitions.insert(name, SharePosition { start, unfinished, has_failed: found.error_code != 0 });
                }
            }
            groups.insert(id, SharePositions { partitions, error: result.err() });
        }
        Ok(groups)
    }

    /// The statuses of a group's partitions. Those on Apache Kafka and on brokers that are down are missing.
    pub async fn share_statuses(&self, group: &str) -> ShareStatuses {
        let mut groups = self.share_statuses_at(self.router.brokers(), &[group.into()]).await.found;
        groups.remove(group).unwrap_or_default()
    }

    /// The statuses of these groups in the partitions that these brokers lead.
    pub async fn share_statuses_at(
        &self,
        leaders: Vec<i32>,
        ids: &[GroupId],
    ) -> Partial<HashMap<GroupId, ShareStatuses>> {
        let Partial { found, errors } = ask_each(leaders, |leader| self.fetch_statuses(leader, ids)).await;
        let mut groups: HashMap<GroupId, ShareStatuses> = HashMap::new();
        for (id, statuses) in found {
            groups.entry(id).or_default().extend(statuses);
        }
        Partial { found: groups, errors }
    }

    async fn fetch_statuses(&self, leader: i32, ids: &[GroupId]) -> Result<Vec<(GroupId, ShareStatuses)>, Error> {
        let request = positions_request(ids).with_unknown_tagged_field(SHARE_STATUS_TAG, Default::default());
        let mut groups = Vec::new();
        for group in self.ask(Destination::Broker(leader), |_| request).await?.groups {
            let mut statuses = ShareStatuses::new();
            for topic in group.topics {
                statuses.extend(topic.partitions.iter().filter_map(|found| {
                    let status = serde_json::from_slice(found.unknown_tagged_fields.get(&SHARE_STATUS_TAG)?).ok()?;
                    Some((topic_partition(&topic.topic_name, found.partition_index)?, status))
                }));
            }
            groups.push((group.group_id.as_str().into(), statuses));
        }
        Ok(groups)
    }

    /// Sets the start offsets of a group without members. All records from there on are delivered again.
    pub async fn reset_start_offsets(&self, group: &str, starts: &BTreeMap<Partition, i64>) -> Result<(), Error> {
        let partition = |index, start: &i64| {
            AlterShareGroupOffsetsRequestPartition::default().with_partition_index(index).with_start_offset(*start)
        };
        let topic = |name, partitions| {
            AlterShareGroupOffsetsRequestTopic::default().with_topic_name(name).with_partitions(partitions)
        };
        let request = AlterShareGroupOffsetsRequest::default()
            .with_group_id(messages::GroupId(text(group)))
            .with_topics(by_topic(starts, partition, topic));
        let response = self.ask(Destination::Group(group), |_| request).await?;
        check(response.error_code, response.error_message.as_deref(), format!("group {group}"))?;
        for topic in response.responses {
            for partition in topic.partitions {
                let what = format!("{}-{} of group {group}", topic.topic_name.as_str(), partition.partition_index);
                check(partition.error_code, partition.error_message.as_deref(), what)?;
            }
        }
        Ok(())
    }

    /// Deletes the start offsets of a group in whole topics.
    pub async fn delete_start_offsets(&self, group: &str, topics: &[String]) -> Result<(), Error> {
        let topic = |name: &String| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(name));
        let request = DeleteShareGroupOffsetsRequest::default()
            .with_group_id(messages::GroupId(text(group)))
            .with_topics(topics.iter().map(topic).collect());
        let response = self.ask(Destination::Group(group), |_| request).await?;
        check(response.error_code, response.error_message.as_deref(), format!("group {group}"))?;
        for topic in response.responses {
            let what = format!("{} of group {group}", topic.topic_name.as_str());
            check(topic.error_code, topic.error_message.as_deref(), what)?;
        }
        Ok(())
    }
}

fn positions_request(ids: &[GroupId]) -> DescribeShareGroupOffsetsRequest {
    let groups = ids.iter().map(|id| {
        let id = messages::GroupId(text(id.as_str()));
        DescribeShareGroupOffsetsRequestGroup::default().with_group_id(id).with_topics(None)
    });
    DescribeShareGroupOffsetsRequest::default().with_groups(groups.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::ErrorCode;

    #[test]
    fn only_a_transient_error_of_a_partition_leaves_the_positions_available() {
        let is_available = |code: ErrorCode, count: i32| {
            let position = |index| {
                let unknown = SharePosition { start: None, unfinished: None, has_failed: true };
                (topic_partition("t", index).unwrap(), unknown)
            };
            let error = check(code.code(), None, "group g").err();
            SharePositions { partitions: (0..count).map(position).collect(), error }.available().is_ok()
        };
        assert!(is_available(ErrorCode::NotCoordinator, 1));
        assert!(!is_available(ErrorCode::NotCoordinator, 0));
        assert!(!is_available(ErrorCode::TopicAuthorizationFailed, 1));
    }
}
