//! The commands of `klamm group` that read and change committed offsets.

use super::group_lag::{GroupKind, check_exists, offsets_of};
use super::output::{Output, Table, report_done};
use super::position::{Position, offsets_at};
use super::{Confirmation, Failure, group_members, offsets_file, share_group, usage};
use crate::cli::printable;
use crate::cli::units::{counted, plural};
use crate::client::{
    Cluster, Committer, Destination, Error, Isolation, OffsetSpec, Partition, Refused, check, text, topic_name,
};
use crate::config::read_text;
use crate::wire::ErrorCode;
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::{GroupId, OffsetDeleteRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::path::Path;

/// Options of the commands that set offsets.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(in crate::cli) struct ResetOptions {
    /// Create the group as a share group if it does not exist.
    #[arg(long)]
    share: bool,
    #[command(flatten)]
    confirmation: Confirmation,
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

pub(super) async fn seek(
    cluster: &mut Cluster,
    output: Output,
    group: &str,
    to: &str,
    topics: &[String],
    options: ResetOptions,
) -> Result<(), Failure> {
    let (_, committed) = offsets_of(cluster, group).await?;
    let partitions = match topics {
        [] => committed.keys().cloned().collect(),
        topics => partitions_of(cluster, topics).await?,
    };
    if partitions.is_empty() {
        return Err(usage(format!("group {group} has no committed offsets: select partitions with --topic")));
    }
    let position = match to.strip_prefix("stored").filter(|distance| !distance.is_empty()) {
        None => Position::parse(to).map_err(usage)?,
        Some(distance) => {
            let distance = distance.parse();
            Position::Committed(distance.map_err(|_| usage(format!("'{to}': expected stored+N or stored-N")))?)
        }
    };
    let targets = match position {
        Position::Committed(distance) => {
            let starts = offsets_at(cluster, &partitions, Position::Spec(OffsetSpec::Start)).await?;
            let ends = offsets_at(cluster, &partitions, Position::Spec(OffsetSpec::End)).await?;
            let target = |partition: Partition| {
                let (start, end) = (starts[&partition], ends[&partition]);
                let from = committed.get(&partition).copied().unwrap_or(start);
                (partition, (from + distance).clamp(start, end.max(start)))
            };
            partitions.into_iter().map(target).collect()
        }
        position => offsets_at(cluster, &partitions, position).await?,
    };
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
        check_exists(cluster, group).await?;
        return Err(usage(format!("group {group} has no committed offsets to export")));
    }
    if !output.is_json() {
        return Ok(io::stdout().write_all(offsets_file::format(&committed).as_bytes())?);
    }
    let mut table = Table::new(&["topic", "partition", "offset"]);
    committed.into_iter().for_each(|((topic, index), offset)| table.row([topic.into(), index.into(), offset.into()]));
    output.print(&table)
}

pub(super) async fn import(
    cluster: &mut Cluster,
    output: Output,
    group: &str,
    file: &Path,
    options: ResetOptions,
) -> Result<(), Failure> {
    let text = read_text(if file == Path::new("-") { Path::new("/dev/stdin") } else { file });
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
    let (kind, committed) = offsets_of(cluster, group).await?;
    let kind = if options.share { GroupKind::Share } else { kind };
    let members = match kind {
        GroupKind::Consumer => group_members::consumers(cluster, group).await?.len(),
        GroupKind::Share => share_group::described(cluster, group).await.map_or(0, |found| found.members.len()),
    };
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
        table.row([topic.clone().into(), (*index).into(), from.into(), (*target).into()]);
    }
    output.print(&table)?;
    let mut preview = format!("This resets the committed offsets of group {}.", printable(group));
    if kind == GroupKind::Consumer && committed.is_empty() && members == 0 {
        preview += " It has none yet, and will be a consumer group; for a share group, add --share.";
    }
    if options.confirmation.confirm(&preview, "Reset these offsets?")? {
        match kind {
            GroupKind::Consumer => commit(cluster, group, targets).await?,
            GroupKind::Share => share_group::reset(cluster, group, targets).await?,
        }
        report_done(format_args!("reset the offsets of group {group} in {}", counted(targets.len(), "partition")));
    }
    Ok(())
}

async fn commit(cluster: &mut Cluster, group: &str, targets: &BTreeMap<Partition, i64>) -> Result<(), Failure> {
    match cluster.commit(group, Committer::ADMINISTRATOR, targets).await {
        // Kafka's name for this refusal does not say what is wrong.
        Err(Error::Refused(refused)) if refused.code == ErrorCode::UnknownMemberId.code() => {
            let message = Some("the group has members. Stop its consumers first".to_owned());
            Err(Error::from(Refused { message, ..refused }).into())
        }
        committed => Ok(committed?),
    }
}

pub(super) async fn delete_offsets(
    cluster: &mut Cluster,
    group: &str,
    topics: &[String],
    confirmation: Confirmation,
) -> Result<(), Failure> {
    let partitions = partitions_of(cluster, topics).await?;
    let (kind, committed) = offsets_of(cluster, group).await?;
    if kind == GroupKind::Share {
        share_group::check_whole_topics(topics)?;
    }
    let count = partitions.iter().filter(|partition| committed.contains_key(*partition)).count();
    let preview =
        format!("This deletes the committed offsets of group {} for {}.", printable(group), plural(count, "partition"));
    if !confirmation.confirm(&preview, "Delete these offsets?")? {
        return Ok(());
    }
    match kind {
        GroupKind::Consumer => delete_committed(cluster, group, &partitions).await?,
        GroupKind::Share => share_group::delete_offsets(cluster, group, topics).await?,
    }
    report_done(format_args!("deleted the offsets of group {group} in {}", counted(count, "partition")));
    Ok(())
}

async fn delete_committed(cluster: &mut Cluster, group: &str, partitions: &[Partition]) -> Result<(), Failure> {
    let mut by_topic: BTreeMap<&str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
    for (topic, index) in partitions {
        let partition = OffsetDeleteRequestPartition::default().with_partition_index(*index);
        by_topic.entry(topic).or_default().push(partition);
    }
    let topics = by_topic
        .into_iter()
        .map(|(name, parts)| OffsetDeleteRequestTopic::default().with_name(topic_name(name)).with_partitions(parts));
    let request = OffsetDeleteRequest::default().with_group_id(GroupId(text(group))).with_topics(topics.collect());
    let response = cluster.ask(Destination::Group(group), |_| request).await?;
    check(response.error_code, None, format!("group {group}"))?;
    for topic in response.topics {
        for partition in topic.partitions {
            check(
                partition.error_code,
                None,
                format!("{}-{} of {group}", topic.name.as_str(), partition.partition_index),
            )?;
        }
    }
    Ok(())
}
