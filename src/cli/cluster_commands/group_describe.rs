//! `klamm group describe`, for classic, consumer and share groups.

use super::group_lag::{PartitionLag, add_seconds_if_allowed, lags_of, report_gaps};
use super::group_members::{Member, described, described_share_group};
use super::output::{Output, Table};
use super::{Failure, position, share_group};
use crate::client::{Cluster, Partition};
use std::collections::BTreeMap;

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
    output.print_all(&[("group", group), ("members", members), ("partitions", partitions)])?;
    report_gaps(name, &lags);
    Ok(())
}
