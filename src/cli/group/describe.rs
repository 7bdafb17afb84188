//! `klamm group describe`, for classic, consumer and share groups.

use crate::cli::Failure;
use crate::cli::input::position;
use crate::cli::output::group_lag::{add_times_if_allowed, report_gaps, seconds};
use crate::cli::output::{Output, Table, cells, share_group};
use crate::client::Cluster;
use crate::client::admin::{Group, GroupLag, ShareStatuses};
use crate::types::{GroupKind, TimestampMs};
use std::collections::HashMap;

pub(crate) async fn describe(cluster: &mut Cluster, output: Output, name: &str) -> Result<(), Failure> {
    let admin = cluster.admin();
    let group = admin.describe_group(name).await?;
    let mut about = Table::new(&["group", "state", "assignor", "members"]);
    about.row(cells![name, group.state.clone(), group.assignor.clone(), group.members.len()]);
    let mut lag = admin.lag(&group).await?;
    let mut partitions = partitions(&group, &lag);
    let statuses = if group.kind == GroupKind::Share { admin.share_statuses(name).await } else { ShareStatuses::new() };
    if output.is_for_people() {
        add_times_if_allowed(&admin, vec![&mut lag]).await?;
        let now = TimestampMs(position::now());
        partitions.column("lag seconds", lag.partitions.iter().map(|lag| seconds(lag, now).into()));
    }
    let mut oldest = None;
    if group.kind == GroupKind::Share {
        let rows: Vec<Vec<_>> = lag.partitions.iter().map(|lag| Vec::from_iter(statuses.get(&lag.partition))).collect();
        share_group::add_columns(&mut partitions, &rows);
        oldest = Some(("oldest records", oldest_records(&statuses)));
    }
    let mut tables = vec![("group", about), ("members", members(&group)), ("partitions", partitions)];
    tables.extend(oldest);
    output.print_all(&tables)?;
    report_gaps(&lag);
    Ok(())
}

fn members(group: &Group) -> Table {
    let mut table = Table::new(&["member", "client", "host", "partitions"]);
    for member in &group.members {
        table.row(cells![
            member.id.as_str(),
            member.client_id.as_str(),
            member.address.as_str(),
            member.partitions.len()
        ]);
    }
    table
}

fn partitions(group: &Group, lag: &GroupLag) -> Table {
    let mut table = match group.kind {
        GroupKind::Classic | GroupKind::Consumer => Table::new(&["topic", "partition", "committed", "end", "lag"]),
        GroupKind::Share => Table::new(&["topic", "partition", "start", "end", "lag"]),
    };
    for lag in &lag.partitions {
        table.row(cells![
            lag.partition.topic.as_str(),
            lag.partition.partition.0,
            lag.committed.map(|offset| offset.0),
            lag.end.map(|offset| offset.0),
            lag.records()
        ]);
    }
    if group.kind != GroupKind::Share {
        let mut owners = HashMap::new();
        for member in &group.members {
            owners.extend(member.partitions.iter().map(|partition| (partition, member.client_id.as_str())));
        }
        table.column("client", lag.partitions.iter().map(|lag| owners.get(&lag.partition).copied().into()));
    }
    table
}

/// The oldest unfinished record in each partition of a share group.
fn oldest_records(statuses: &ShareStatuses) -> Table {
    let mut table = Table::new(&["topic", "partition", "offset", "reason"]);
    for (name, status) in statuses {
        if let Some(reason) = share_group::explain(status, position::now()) {
            table.row(cells![name.topic.as_str(), name.partition.0, status.start_offset, reason]);
        }
    }
    table
}
