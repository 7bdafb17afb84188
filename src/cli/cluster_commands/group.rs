//! `klamm group`: lists and describes consumer groups, resets, exports, imports and deletes their committed offsets.

use super::group_lag::{PartitionLag, add_seconds_if_allowed, groups, lags_of};
use super::group_offsets::{delete_offsets, export, import, seek};
use super::output::{Output, Table, named, report_done};
use super::{ClusterCommand, Confirmation, Failure, usage, with_cluster};
use crate::client::{Cluster, Destination, Partition, check, text};
use crate::wire::assigned_partitions;
use clap::Subcommand;
use kafka_protocol::messages::consumer_group_describe_response;
use kafka_protocol::messages::describe_groups_response::DescribedGroupMember;
use kafka_protocol::messages::{ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, GroupId};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

/// The state that DescribeGroups returns for a group that does not exist or does not use the classic protocol.
const DEAD: &str = "Dead";

/// The subcommands of `klamm group`.
#[derive(Subcommand, Clone, Debug)]
pub(in crate::cli) enum Command {
    /// List consumer groups.
    #[command(visible_alias = "ls")]
    List,
    /// Show the members of a group, their partitions and their lag.
    #[command(visible_alias = "show", aliases = ["info", "get"])]
    Describe {
        /// Group to describe.
        group: String,
    },
    /// Reset the committed offsets of a group without members.
    #[command(
        after_help = "POSITION is start, end, an offset, -10 (the last ten), @2026-12-24T18:30 (UTC), '@15min ago', or
stored+10 and stored-10 (relative to the committed offset). Without --topic, the command resets all
partitions that have a committed offset.

Examples:
  klamm group seek billing --to start -t orders --dry-run
  klamm group seek billing --to @2026-12-24T18:30 --dry-run
  klamm group seek billing --to stored-100 --yes"
    )]
    #[command(visible_alias = "reset", alias = "reset-offsets")]
    Seek {
        /// Group to reset.
        group: String,
        /// Set the offsets to this position.
        #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
        to: String,
        /// Reset only TOPIC, or TOPIC:0,2 for single partitions [repeatable]
        #[arg(short, long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Print the committed offsets of a group, as TOPIC,PARTITION,OFFSET in each line.
    #[command(after_help = "Example:\n  klamm group export billing > billing.csv")]
    Export {
        /// Group whose offsets to print.
        group: String,
        /// Print only those of TOPIC, or TOPIC:0,2 for single partitions [repeatable]
        #[arg(short, long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
    },
    /// Set the committed offsets of a group without members to those in a file.
    #[command(
        after_help = "The file is from `klamm group export` or `kafka-consumer-groups.sh --export`. The group need not
exist. An offset outside of its partition becomes the start or the end, with a warning.

Example:
  klamm group export billing | klamm group import billing-v2 - --yes"
    )]
    Import {
        /// Group to reset.
        group: String,
        /// File with the offsets, or - for standard input.
        file: PathBuf,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Delete groups without members, with their committed offsets.
    #[command(visible_alias = "rm", aliases = ["remove", "del"])]
    Delete {
        /// Groups to delete.
        #[arg(required = true, value_name = "GROUP")]
        groups: Vec<String>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Delete the committed offsets of a group for topics that it no longer reads.
    #[command(alias = "delete-offsets")]
    OffsetDelete {
        /// Group whose offsets to delete.
        group: String,
        /// Delete the offsets for TOPIC, or TOPIC:0,2 for single partitions [repeatable]
        #[arg(short, long = "topic", value_name = "TOPIC", required = true)]
        topics: Vec<String>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(in crate::cli) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List => list(cluster, output).await?,
            Command::Describe { group } => describe(cluster, output, group).await?,
            Command::Seek { group, to, topics, confirmation } => {
                seek(cluster, output, group, to, topics, *confirmation).await?
            }
            Command::Export { group, topics } => export(cluster, output, group, topics).await?,
            Command::Import { group, file, confirmation } => {
                import(cluster, output, group, file, *confirmation).await?
            }
            Command::Delete { groups, confirmation } => delete(cluster, groups, *confirmation).await?,
            Command::OffsetDelete { group, topics, confirmation } => {
                delete_offsets(cluster, group, topics, *confirmation).await?
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(cluster: &mut Cluster, output: Output) -> Result<(), Failure> {
    let mut table = Table::new(&["group", "state", "kind"]);
    for (name, (state, kind)) in groups(cluster).await? {
        table.row([name.into(), state.into(), kind.into()]);
    }
    output.print(&table)
}

/// A group of the classic or the consumer protocol.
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

async fn describe(cluster: &mut Cluster, output: Output, name: &str) -> Result<(), Failure> {
    let found = described(cluster, name).await?;
    let mut group = Table::new(&["group", "state", "assignor", "members"]);
    group.row([name.into(), found.state.into(), found.assignor.into(), found.members.len().into()]);
    let mut owners: BTreeMap<Partition, String> = BTreeMap::new();
    let mut members = Table::new(&["member", "client", "host", "partitions"]);
    for member in &found.members {
        let Member { id, client, host, partitions } = member;
        members.row([id.clone().into(), client.clone().into(), host.clone().into(), partitions.len().into()]);
        owners.extend(partitions.iter().map(|partition| (partition.clone(), client.clone())));
    }
    let mut partitions = Table::new(&["topic", "partition", "committed", "end", "lag", "client"]);
    let mut lags = lags_of(cluster, name).await?;
    // Include partitions that are assigned to a member but have no committed offset.
    for partition in owners
        .keys()
        .filter(|partition| !lags.iter().any(|lag| lag.partition == **partition))
        .cloned()
        .collect::<Vec<_>>()
    {
        lags.push(PartitionLag { partition, committed: None, end: None, seconds: None });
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

async fn delete(cluster: &mut Cluster, groups: &[String], confirmation: Confirmation) -> Result<(), Failure> {
    let mut preview = String::from("This deletes groups with their committed offsets:\n");
    for group in groups {
        preview += &format!("  {group}: offsets of {} partitions\n", cluster.committed(group).await?.len());
    }
    if !confirmation.confirm(&preview, "Delete these groups?")? {
        return Ok(());
    }
    for group in groups {
        let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(text(group))]);
        for result in cluster.ask(Destination::Group(group), |_| request).await?.results {
            check(result.error_code, None, format!("group {group}"))?;
        }
    }
    report_done(format_args!("deleted {}", named("group", groups)));
    Ok(())
}
