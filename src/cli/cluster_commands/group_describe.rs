//! `klamm group describe`, for classic, consumer and share groups.

use super::group_lag::{PartitionLag, add_seconds_if_allowed, lags_of};
use super::output::{Output, Table};
use super::{Failure, position, share_group, usage};
use crate::client::{Cluster, Destination, Partition, check, text};
use crate::wire::assigned_partitions;
use kafka_protocol::messages::describe_groups_response::DescribedGroupMember;
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId, consumer_group_describe_response,
    share_group_describe_response,
};
use std::collections::{BTreeMap, BTreeSet};

/// The state that DescribeGroups returns for a group that does not exist or does not use the classic protocol.
const DEAD: &str = "Dead";

/// A group of any kind.
struct Described {
    state: String,
    assignor: String,
    members: Vec<Member>,
}

struct Member {
    id: String,
    client: String,
    host: String,
    partitions: Vec<Partition>,
}

async fn described(cluster: &mut Cluster, group: &str) -> Result<Described, Failure> {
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

fn described_share_group(found: share_group_describe_response::DescribedGroup) -> Described {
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

/// The partitions of a share group, and their oldest unfinished records.
async fn share_partitions(cluster: &mut Cluster, output: Output, group: &str) -> Result<(Table, Table), Failure> {
    let (mut lags, statuses) = (lags_of(cluster, group).await?, share_group::statuses(cluster, group).await);
    let mut partitions = Table::new(&["topic", "partition", "start", "end", "lag"]);
    for lag @ PartitionLag { partition: (topic, index), committed, end, .. } in &lags {
        partitions.row([
            topic.as_str().into(),
            (*index).into(),
            (*committed).into(),
            (*end).into(),
            lag.records().into(),
        ]);
    }
    if output.is_for_people() {
        add_seconds_if_allowed(cluster, &mut lags).await?;
        partitions.column("lag seconds", lags.iter().map(|lag| lag.seconds.into()));
    }
    let rows: Vec<Vec<_>> = lags.iter().map(|lag| statuses.get(&lag.partition).into_iter().collect()).collect();
    share_group::add_columns(&mut partitions, &rows);
    let mut oldest = Table::new(&["topic", "partition", "offset", "reason"]);
    for ((topic, index), status) in &statuses {
        if let Some(reason) = share_group::explain(status, position::now()) {
            oldest.row([topic.as_str().into(), (*index).into(), status.start_offset.into(), reason.into()]);
        }
    }
    Ok((partitions, oldest))
}

pub(super) async fn describe(cluster: &mut Cluster, output: Output, name: &str) -> Result<(), Failure> {
    let share = share_group::described(cluster, name).await.map(described_share_group);
    let is_share_group = share.is_some();
    let found = match share {
        Some(found) => found,
        None => described(cluster, name).await?,
    };
    let mut group = Table::new(&["group", "state", "assignor", "members"]);
    group.row([name.into(), found.state.into(), found.assignor.into(), found.members.len().into()]);
    let mut owners: BTreeMap<Partition, String> = BTreeMap::new();
    let mut members = Table::new(&["member", "client", "host", "partitions"]);
    for member in &found.members {
        let Member { id, client, host, partitions } = member;
        members.row([id.clone().into(), client.clone().into(), host.clone().into(), partitions.len().into()]);
        owners.extend(partitions.iter().map(|partition| (partition.clone(), client.clone())));
    }
    if is_share_group {
        let (partitions, oldest) = share_partitions(cluster, output, name).await?;
        return output.print_all(&[
            ("group", group),
            ("members", members),
            ("partitions", partitions),
            ("oldest records", oldest),
        ]);
    }
    let mut partitions = Table::new(&["topic", "partition", "committed", "end", "lag", "client"]);
    let mut lags = lags_of(cluster, name).await?;
    // Include partitions that are assigned to a member but have no committed offset.
    let committed: BTreeSet<Partition> = lags.iter().map(|lag| lag.partition.clone()).collect();
    for partition in owners.keys().filter(|partition| !committed.contains(*partition)).cloned() {
        lags.push(PartitionLag { partition, committed: None, end: None, seconds: None, share: None });
    }
    lags.sort_by(|a, b| a.partition.cmp(&b.partition));
    for lag in &lags {
        let owner = owners.get(&lag.partition).cloned();
        partitions.row([
            lag.partition.0.clone().into(),
            lag.partition.1.into(),
            lag.committed.into(),
            lag.end.into(),
            lag.records().into(),
            owner.into(),
        ]);
    }
    if output.is_for_people() {
        add_seconds_if_allowed(cluster, &mut lags).await?;
        partitions.column("lag seconds", lags.iter().map(|lag| lag.seconds.into()));
    }
    output.print_all(&[("group", group), ("members", members), ("partitions", partitions)])
}
