//! The members of classic, consumer and share groups, with their partitions.

use super::{Failure, usage};
use crate::client::{Cluster, Destination, Error, Partition, check, text};
use crate::wire::assigned_partitions;
use kafka_protocol::messages::describe_groups_response::DescribedGroupMember;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId, consumer_group_describe_response,
    share_group_describe_response,
};

/// The state that DescribeGroups returns for a group that does not exist or does not use the classic protocol.
const DEAD: &str = "Dead";

/// A group of any kind.
pub(super) struct Described {
    pub(super) state: String,
    pub(super) assignor: String,
    pub(super) members: Vec<Member>,
}

pub(super) struct Member {
    pub(super) id: String,
    pub(super) client: String,
    pub(super) host: String,
    pub(super) partitions: Vec<Partition>,
}

pub(super) async fn described(cluster: &mut Cluster, group: &str) -> Result<Described, Failure> {
    let request = DescribeGroupsRequest::default().with_groups(vec![GroupId(text(group))]);
    let response = cluster.ask(Destination::Group(group), |_| request).await?;
    let found = response.groups.into_iter().next();
    let found = found.ok_or_else(|| usage(format!("the broker returned no description of group {group}")))?;
    if (found.error_code != 0 || found.group_state.as_str() == DEAD)
        && let Some(found) = described_consumer_group(cluster, group).await
    {
        return Ok(found);
    }
    check(found.error_code, found.error_message.as_deref(), format!("group {group}"))?;
    let member = |member: &DescribedGroupMember| Member {
        id: member.member_id.to_string(),
        client: member.client_id.to_string(),
        host: member.client_host.trim_start_matches('/').to_owned(),
        partitions: assigned_partitions(&member.member_assignment)
            .into_iter()
            .map(|one| (one.topic.to_string(), one.partition.0))
            .collect(),
    };
    Ok(Described {
        state: found.group_state.to_string(),
        assignor: found.protocol_data.to_string(),
        members: found.members.iter().map(member).collect(),
    })
}

/// Describes a group of the consumer protocol (KIP-848). `None` if there is none, or if the broker does not support the protocol.
async fn described_consumer_group(cluster: &mut Cluster, group: &str) -> Option<Described> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![GroupId(text(group))]);
    let response = cluster.ask(Destination::Group(group), |_| request).await.ok()?;
    let found = response.groups.into_iter().next().filter(|found| found.error_code == 0)?;
    let member = |member: &consumer_group_describe_response::Member| {
        let topics = member.assignment.topic_partitions.iter();
        let partitions = topics.flat_map(|topic| {
            topic.partitions.iter().map(|index| (topic.topic_name.as_str().to_owned(), *index)).collect::<Vec<_>>()
        });
        Member {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.trim_start_matches('/').to_owned(),
            partitions: partitions.collect(),
        }
    };
    Some(Described {
        state: found.group_state.to_string(),
        assignor: found.assignor_name.to_string(),
        members: found.members.iter().map(member).collect(),
    })
}

pub(super) fn described_share_group(found: share_group_describe_response::DescribedGroup) -> Described {
    let member = |member: share_group_describe_response::Member| {
        let topics = member.assignment.topic_partitions.iter();
        let partitions =
            topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_name.to_string(), *index)));
        Member {
            id: member.member_id.to_string(),
            client: member.client_id.to_string(),
            host: member.client_host.trim_start_matches('/').to_owned(),
            partitions: partitions.collect(),
        }
    };
    let (state, assignor) = (found.group_state.to_string(), found.assignor_name.to_string());
    Described { state, assignor, members: found.members.into_iter().map(member).collect() }
}

/// The members of a classic or consumer group. Empty if the broker refuses to describe it, as when it does not exist.
pub(super) async fn consumers(cluster: &mut Cluster, group: &str) -> Result<Vec<Member>, Failure> {
    match described(cluster, group).await {
        Ok(found) => Ok(found.members),
        Err(Failure::Client(Error::Refused(_))) => Ok(Vec::new()),
        Err(failure) => Err(failure),
    }
}
