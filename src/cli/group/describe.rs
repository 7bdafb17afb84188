//! `klamm group describe`, for groups of all kinds.

use crate::Failure;
use crate::client::Cluster;
use crate::client::admin::{DescribedLag, Group, GroupLag, ShareStatuses};
use crate::input::position;
use crate::output::group_lag::{Diagnosis, add_times_if_allowed, diagnoses, report, seconds};
use crate::output::{Output, Table, cells, share_group};
use crate::tools::diagnosis::{Detail, Weight};
use crate::types::{GroupKind, TimestampMs};
use std::collections::HashMap;

pub async fn describe(cluster: &mut Cluster, output: Output, name: &str) -> Result<(), Failure> {
    let admin = cluster.admin();
    let group = admin.describe_group(name).await?;
    let mut about = Table::new(&["group", "state", "assignor", "members"]);
    about.row(cells![name, group.state.clone(), group.assignor.clone(), group.members.len()]);
    if group.kind == GroupKind::Streams && !output.is_for_people() {
        about.column("not ready", [group.obstacle.as_deref().into()]);
    }
    let described = [DescribedLag { lag: admin.lag(&group).await?, group }];
    let Diagnosis { remarks, statuses } = diagnoses(&admin, &described, Detail::Hints).await.remove(0);
    let [DescribedLag { group, mut lag }] = described;
    let mut partitions = partitions(&group, &lag);
    if output.is_for_people() {
        add_times_if_allowed(&admin, lag.partitions.iter_mut().collect()).await?;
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
    tables.extend((group.kind == GroupKind::Streams).then(|| ("tasks", tasks(&group))));
    output.print_all(&tables)?;
    report(&lag, &remarks, |weight| weight != Weight::Summary || output.is_for_people());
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
        GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
            Table::new(&["topic", "partition", "committed", "end", "lag"])
        }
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

fn tasks(group: &Group) -> Table {
    let mut table = Table::new(&["task", "active", "standbys"]);
    let client_id = |at: &usize| group.members[*at].client_id.as_str();
    for task in &group.tasks {
        let standbys: Vec<&str> = task.standbys.iter().map(client_id).collect();
        table.row(cells![task.id.as_str(), task.active.as_ref().map(client_id), standbys]);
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
