//! Share groups (KIP-932) in `klamm group` and `klamm lag`: their members, their start offsets, and what Klamm's brokers add.

use super::output::Table;
use super::{Failure, usage};
use crate::cli::units;
use crate::client::{Cluster, Destination, Partition, check, text, topic_name};
use crate::wire::messages::DescribeShareGroupOffsetsRequest;
use crate::wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use crate::wire::share_status::{STATUS_TAG, ShareStatus};
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::share_group_describe_response::DescribedGroup;
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, GroupId, ShareGroupDescribeRequest,
};
use std::collections::BTreeMap;

/// The first offset that a group has not finished in a partition, and the number of unfinished records. Old brokers lack the number.
#[derive(Clone, Copy, Debug)]
pub(super) struct SharePosition {
    pub(super) start: Option<i64>,
    pub(super) lag: Option<i64>,
}

/// `None` if there is no share group with this name, or if the broker has no share groups.
pub(super) async fn described(cluster: &mut Cluster, group: &str) -> Option<DescribedGroup> {
    let request = ShareGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(group))]);
    let response = cluster.ask(Destination::Group(group), |_| request).await.ok()?;
    response.groups.into_iter().next().filter(|found| found.error_code == 0)
}

fn offsets_request(group: &str) -> DescribeShareGroupOffsetsRequest {
    let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId(text(group)));
    DescribeShareGroupOffsetsRequest::default().with_groups(vec![group.with_topics(None)])
}

pub(super) async fn positions(
    cluster: &mut Cluster,
    group: &str,
) -> Result<BTreeMap<Partition, SharePosition>, Failure> {
    let mut positions = BTreeMap::new();
    for found in cluster.ask(Destination::Group(group), |_| offsets_request(group)).await?.groups {
        check(found.error_code, found.error_message.as_deref(), format!("group {group}"))?;
        for topic in found.topics {
            for partition in topic.partitions {
                let key = (topic.topic_name.to_string(), partition.partition_index);
                check(
                    partition.error_code,
                    partition.error_message.as_deref(),
                    format!("{}-{} of group {group}", key.0, key.1),
                )?;
                let [start, lag] =
                    [partition.start_offset, partition.lag].map(|number| (number >= 0).then_some(number));
                positions.insert(key, SharePosition { start, lag });
            }
        }
    }
    Ok(positions)
}

/// What the leaders know about the group's partitions. Those of Apache Kafka and of brokers that are down are missing.
pub(super) async fn statuses(cluster: &mut Cluster, group: &str) -> BTreeMap<Partition, ShareStatus> {
    let mut statuses = BTreeMap::new();
    for broker in cluster.brokers() {
        let request = offsets_request(group).with_unknown_tagged_field(STATUS_TAG, Default::default());
        let Ok(response) = cluster.ask(Destination::Broker(broker), |_| request).await else { continue };
        for topic in response.groups.into_iter().flat_map(|group| group.topics) {
            statuses.extend(topic.partitions.iter().filter_map(|partition| {
                let status = serde_json::from_slice(partition.unknown_tagged_fields.get(&STATUS_TAG)?).ok()?;
                Some(((topic.topic_name.to_string(), partition.partition_index), status))
            }));
        }
    }
    statuses
}

/// Adds the numbers of Klamm's brokers to a table. Each row has the sums of its statuses.
pub(super) fn add_columns(table: &mut Table, rows: &[Vec<&ShareStatus>]) {
    let mut add = |name, number: fn(&ShareStatus) -> u64| {
        table.column(
            name,
            rows.iter().map(|row| row.iter().map(|status| number(status)).reduce(u64::saturating_add).into()),
        );
    };
    add("in flight", |status| status.in_flight.max(0) as u64);
    add("waiting", |status| status.waiting.max(0) as u64);
    add("redelivered", |status| status.totals.redelivered);
    add("dead letters", |status| status.totals.dead_letters);
}

/// Why the oldest record of a partition is not finished, and what else needs attention.
pub(super) fn explain(status: &ShareStatus, now_ms: i64) -> Option<String> {
    let due = status.next_due_ms.and_then(|due| u64::try_from(due - now_ms).ok()).map(std::time::Duration::from_millis);
    let parts = [
        status.oldest.as_ref().map(ToString::to_string),
        due.map(|wait| format!("the next waiting record is due in {}", units::time(wait))),
        status.dead_letter_error.clone(),
        status.delay_exceeds_retention.then(|| "retention can delete a delayed record before it is due".to_owned()),
    ];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
}

/// Sets start offsets. All records from there on are delivered again.
pub(super) async fn reset(
    cluster: &mut Cluster,
    group: &str,
    starts: &BTreeMap<Partition, i64>,
) -> Result<(), Failure> {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for ((topic, index), start) in starts {
        let partition = AlterShareGroupOffsetsRequestPartition::default().with_partition_index(*index);
        topics.entry(topic).or_default().push(partition.with_start_offset(*start));
    }
    let topic = |(name, partitions)| {
        AlterShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(name)).with_partitions(partitions)
    };
    let request = AlterShareGroupOffsetsRequest::default().with_group_id(GroupId(text(group)));
    let request = request.with_topics(topics.into_iter().map(topic).collect());
    let response = cluster.ask(Destination::Group(group), |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), format!("group {group}"))?;
    for topic in response.responses {
        for partition in topic.partitions {
            let what = format!("{}-{} of group {group}", topic.topic_name.as_str(), partition.partition_index);
            check(partition.error_code, partition.error_message.as_deref(), what)?;
        }
    }
    Ok(())
}

/// Refuses single partitions, because the protocol deletes the start offsets of whole topics.
pub(super) fn check_whole_topics(topics: &[String]) -> Result<(), Failure> {
    match topics.iter().find(|topic| topic.contains(':')) {
        Some(topic) => Err(usage(format!("'{topic}': a share group's offsets can only be deleted for whole topics"))),
        None => Ok(()),
    }
}

pub(super) async fn delete_offsets(cluster: &mut Cluster, group: &str, topics: &[String]) -> Result<(), Failure> {
    let topics =
        topics.iter().map(|name| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(name)));
    let request =
        DeleteShareGroupOffsetsRequest::default().with_group_id(GroupId(text(group))).with_topics(topics.collect());
    let response = cluster.ask(Destination::Group(group), |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), format!("group {group}"))?;
    for topic in response.responses {
        check(
            topic.error_code,
            topic.error_message.as_deref(),
            format!("{} of group {group}", topic.topic_name.as_str()),
        )?;
    }
    Ok(())
}
