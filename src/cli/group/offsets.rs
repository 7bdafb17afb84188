//! The commands of `klamm group` that read and change committed offsets.

use super::offsets_file;
use crate::client::admin::Group;
use crate::client::{Cluster, Isolation, OffsetSpec, Partition};
use crate::connection::suggestions::similar_group;
use crate::input::position::{Position, offsets_at, parse_position};
use crate::input::previewed::PreviewedTopics;
use crate::output::group_lag::check_exists;
use crate::output::{Output, Table, cells, report_done};
use crate::tools::{losses, reset};
use crate::types::GroupKind;
use crate::types::text::{counted, plural};
use crate::{Confirmation, Failure, printable, usage};
use klamm_config::{read_standard_input, read_text};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;

/// Options of the commands that set offsets.
#[derive(clap::Args, Clone, Copy, Debug)]
pub struct ResetOptions {
    /// Create the group as a share group if it does not exist.
    #[arg(long)]
    share: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// A group with its committed offsets, or with its start offsets if it is a share group.
async fn offsets_of(cluster: &Cluster, id: &str) -> Result<(Group, BTreeMap<Partition, i64>), Failure> {
    let admin = cluster.admin();
    let group = admin.find_group(id).await?;
    let offsets = admin.group_offsets(&group).await?;
    Ok((group, offsets))
}

/// The partitions that `TOPIC` or `TOPIC:0,2` selects.
async fn partitions_of(cluster: &mut Cluster, topics: &[String]) -> Result<Vec<Partition>, Failure> {
    let mut partitions = Vec::new();
    for wanted in topics {
        let (topic, indexes) = wanted.split_once(':').map_or((wanted.as_str(), None), |(t, list)| (t, Some(list)));
        let found = cluster.current_topic(topic).await?;
        let existing: Vec<i32> = found.partitions.iter().map(|partition| partition.partition_index).collect();
        let indexes: Vec<i32> = match indexes {
            None => existing,
            Some(list) => list
                .split(',')
                .map(|index| index.trim().parse().ok().filter(|index| existing.contains(index)))
                .collect::<Option<_>>()
                .ok_or_else(|| {
                    usage(format!("'{wanted}': topic {topic} has partitions 0 to {}", existing.len() - 1))
                })?,
        };
        partitions.extend(indexes.into_iter().map(|index| (topic.to_owned(), index)));
    }
    Ok(partitions)
}

/// The partitions that a reset without `--topic` selects.
async fn default_partitions(
    cluster: &mut Cluster,
    committed: BTreeSet<Partition>,
    position: Position,
) -> Result<Vec<Partition>, Failure> {
    let mut counts = BTreeMap::new();
    for topic in BTreeSet::from_iter(committed.iter().map(|(topic, _)| topic)) {
        counts.insert(topic.clone(), cluster.current_topic(topic).await?.partitions.len());
    }
    Ok(Vec::from_iter(reset::partitions(&committed, position, |topic| counts[topic])))
}

pub(crate) async fn seek(
    cluster: &mut Cluster,
    output: Output,
    group: &str,
    to: &str,
    topics: &[String],
    options: ResetOptions,
) -> Result<(), Failure> {
    let (_, committed) = offsets_of(cluster, group).await?;
    if committed.is_empty() && topics.is_empty() {
        let similar = similar_group(cluster, group).await.map(|similar| format!("; {similar}")).unwrap_or_default();
        return Err(usage(format!("group {group} has no committed offsets: select partitions with --topic{similar}")));
    }
    let to = to.trim();
    let position =
        match to.strip_prefix("stored").filter(|distance| !distance.is_empty()).or(to.starts_with('+').then_some(to)) {
            None => parse_position(to).map_err(usage)?,
            Some(distance) => {
                let distance = distance.parse();
                Position::Committed(distance.map_err(|_| usage(format!("'{to}': expected +N, stored+N or stored-N")))?)
            }
        };
    let partitions = match topics {
        [] => default_partitions(cluster, committed.keys().cloned().collect(), position).await?,
        topics => partitions_of(cluster, topics).await?,
    };
    let isolation = match position {
        // A group that reads uncommitted records can be beyond an open transaction.
        Position::Offset(_) | Position::Committed(_) => Isolation::ReadUncommitted,
        Position::Spec(_) | Position::BeforeEnd(_) => cluster.settings().isolation,
    };
    let targets = cluster.admin().offsets_at(&partitions, position, &committed, isolation).await?;
    reset(cluster, output, group, &targets, options).await
}

pub(super) async fn export(
    cluster: &mut Cluster,
    output: Output,
    group: &str,
    topics: &[String],
) -> Result<(), Failure> {
    let (_, mut committed) = offsets_of(cluster, group).await?;
    if !topics.is_empty() {
        let wanted = BTreeSet::from_iter(partitions_of(cluster, topics).await?);
        committed.retain(|partition, _| wanted.contains(partition));
    }
    if committed.is_empty() {
        check_exists(&cluster.admin(), group).await?;
        return Err(usage(format!("group {group} has no committed offsets to export")));
    }
    if !output.is_json() {
        return Ok(io::stdout().write_all(offsets_file::format(&committed).as_bytes())?);
    }
    let mut table = Table::new(&["topic", "partition", "offset"]);
    committed.into_iter().for_each(|((topic, index), offset)| table.row(cells![topic, index, offset]));
    output.print(&table)
}

pub(super) async fn import(
    cluster: &mut Cluster,
    output: Output,
    group: &str,
    file: &Path,
    options: ResetOptions,
) -> Result<(), Failure> {
    let text = if file == Path::new("-") { read_standard_input() } else { read_text(file) };
    let parsed = offsets_file::parse(&text.map_err(|error| usage(error.to_string()))?, group);
    let mut targets = parsed.map_err(|reason| usage(format!("{}: {reason}", file.display())))?;
    let partitions: Vec<Partition> = targets.keys().cloned().collect();
    let starts = offsets_at(cluster, &partitions, Position::Spec(OffsetSpec::Start)).await?;
    // A group that reads uncommitted records can be beyond an open transaction.
    let ends = partitions.into_iter().map(|partition| (partition, OffsetSpec::End));
    let ends = cluster.offsets(ends, Isolation::ReadUncommitted).await?;
    for (partition @ (topic, index), offset) in &mut targets {
        let (Some(start), Some(end)) = (starts.get(partition), ends.get(partition)) else { continue };
        let nearest = (*offset).min(*end).max(*start);
        if nearest != *offset {
            eprintln!("klamm: {topic}-{index} has offsets {start} to {end}, so {offset} becomes {nearest}");
            *offset = nearest;
        }
    }
    reset(cluster, output, group, &targets, options).await
}

/// Shows the changes, and commits them after a confirmation.
async fn reset(
    cluster: &mut Cluster,
    output: Output,
    group: &str,
    targets: &BTreeMap<Partition, i64>,
    options: ResetOptions,
) -> Result<(), Failure> {
    let (found, committed) = offsets_of(cluster, group).await?;
    let topics: BTreeSet<&str> = targets.keys().map(|(topic, _)| topic.as_str()).collect();
    let previewed = PreviewedTopics::look_up(cluster, Vec::from_iter(topics)).await?;
    let is_share_group = options.share || found.kind == GroupKind::Share;
    let members = found.members.len();
    if members > 0 {
        eprintln!(
            "klamm: group {} has {}; a reset fails until they have stopped",
            printable(group),
            counted(members, "member")
        );
    }
    let mut table = Table::new(&["topic", "partition", "from", "to"]);
    for ((topic, index), target) in targets {
        let from = committed.get(&(topic.clone(), *index)).copied();
        table.row(cells![topic.clone(), *index, from, *target]);
    }
    output.print(&table)?;
    let mut preview = format!("This resets the committed offsets of group {}.", printable(group));
    if !is_share_group && committed.is_empty() && members == 0 {
        preview += " It has none yet, and will be a consumer group; for a share group, add --share.";
    }
    if options.confirmation.confirm(&preview, "Reset these offsets?")? {
        previewed.check_unchanged(cluster).await?;
        if is_share_group {
            cluster.admin().reset_start_offsets(group, targets).await?;
        } else {
            cluster.admin().reset_committed(group, targets).await?;
        }
        report_done(format_args!("reset the offsets of group {group} in {}", counted(targets.len(), "partition")));
    }
    Ok(())
}

pub(super) async fn delete_offsets(
    cluster: &mut Cluster,
    group: &str,
    topics: &[String],
    confirmation: Confirmation,
) -> Result<(), Failure> {
    let partitions = partitions_of(cluster, topics).await?;
    let (found, committed) = offsets_of(cluster, group).await?;
    if found.kind == GroupKind::Share
        && let Some(topic) = topics.iter().find(|topic| topic.contains(':'))
    {
        return Err(usage(format!("'{topic}': a share group's offsets can only be deleted for whole topics")));
    }
    let count = partitions.iter().filter(|partition| committed.contains_key(*partition)).count();
    let mut preview = format!(
        "This deletes the committed offsets of group {} for {}.\n",
        printable(group),
        plural(count, "partition")
    );
    preview.extend(losses::for_group(group));
    if !confirmation.confirm(&preview, "Delete these offsets?")? {
        return Ok(());
    }
    match found.kind {
        GroupKind::Classic | GroupKind::Consumer | GroupKind::Streams => {
            cluster.admin().delete_committed(group, &partitions).await?
        }
        GroupKind::Share => cluster.admin().delete_start_offsets(group, topics).await?,
    }
    report_done(format_args!("deleted the offsets of group {group} in {}", counted(count, "partition")));
    Ok(())
}
