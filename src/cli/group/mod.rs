//! `klamm group`: lists and describes consumer and share groups, resets, exports, imports and deletes their committed offsets.

mod describe;
mod offsets;
mod offsets_file;

use super::connection::offline::{await_group_coordinators, check_coordinator, missing_groups};
use super::output::{Output, Table, cells, named, report_done};
use super::{ClusterCommand, Confirmation, Failure, printable, with_cluster};
use crate::client::Cluster;
use crate::tools::losses;
use crate::types::text::plural;
use clap::Subcommand;
use describe::describe;
use offsets::{ResetOptions, delete_offsets, export, import, seek};
use std::path::PathBuf;
use std::process::ExitCode;

/// The subcommands of `klamm group`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// List consumer and share groups.
    #[command(visible_alias = "ls")]
    List,
    /// Show the members of a group, their partitions, their lag and its cause.
    #[command(
        after_help = "For a share group, the command also shows how many records are in flight or waiting, and what holds
up the oldest unfinished record. Only Klamm's brokers report this.

For a share group, the output also has counts of redeliveries and dead letters. The partition's leader
keeps them in memory, so a restart or a change of leader resets them."
    )]
    #[command(visible_alias = "show", aliases = ["info", "get"])]
    Describe {
        /// Group to describe.
        group: String,
    },
    /// Reset the committed offsets of a group without members.
    #[command(
        after_help = "POSITION is start, end, an offset, -10 (ten before the end), @2026-12-24T18:30 (UTC), '@15min ago',
or +10 and stored-10 (relative to the committed offset).

Without --topic, the command resets all partitions of the topics in which the group has committed. A
relative position then applies only to partitions with a committed offset. A share group receives the
records from the new position onward, including those that it has already acknowledged.

Examples:
  klamm group seek billing --to start -t orders --dry-run
  klamm group seek billing --to @2026-12-24T18:30 --dry-run
  klamm group seek billing --to stored-100 --yes
  klamm group seek billing -t orders:0 --to +1 --dry-run  # skip one record"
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
        options: ResetOptions,
    },
    /// Print the committed offsets of a group, as TOPIC,PARTITION,OFFSET in each line.
    #[command(after_help = "Example:\n  klamm group export billing > billing.csv")]
    Export {
        /// Group whose offsets to print.
        group: String,
        /// Print only the offsets of TOPIC, or TOPIC:0,2 for single partitions [repeatable]
        #[arg(short, long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
    },
    /// Set a group's committed offsets from a file; the group must have no members.
    #[command(
        after_help = "The file is from `klamm group export` or `kafka-consumer-groups.sh --export`. The group need not
exist. An offset that is out of range is moved to the start or end of its partition, with a warning.

If a header names the columns topic, partition and offset, they can have any order, and further ones are
ignored. Of several groups, only the lines of this one count. Their column is named group, or is the first
of four, before topic, partition and offset.

Example:
  klamm group export billing | klamm group import billing-v2 - --yes"
    )]
    Import {
        /// Group to reset.
        group: String,
        /// File with the offsets, or - for standard input.
        file: PathBuf,
        #[command(flatten)]
        options: ResetOptions,
    },
    /// Delete empty groups and their committed offsets.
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

impl Command {
    /// The groups that the command names.
    fn groups(&self) -> &[String] {
        match self {
            Command::List => &[],
            Command::Delete { groups, .. } => groups,
            Command::Describe { group }
            | Command::Seek { group, .. }
            | Command::Export { group, .. }
            | Command::Import { group, .. }
            | Command::OffsetDelete { group, .. } => std::slice::from_ref(group),
        }
    }
}

pub(super) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    with_cluster(&arguments.connection, async |cluster| {
        for group in arguments.command.groups() {
            check_coordinator(cluster, group).await?;
        }
        match &arguments.command {
            Command::List => {
                await_group_coordinators(cluster).await?;
                list(cluster, output).await?;
                return Ok(missing_groups(cluster).await?.exit_code());
            }
            Command::Describe { group } => describe(cluster, output, group).await?,
            Command::Seek { group, to, topics, options } => seek(cluster, output, group, to, topics, *options).await?,
            Command::Export { group, topics } => export(cluster, output, group, topics).await?,
            Command::Import { group, file, options } => import(cluster, output, group, file, *options).await?,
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
    for (name, group) in cluster.admin().all_groups().await? {
        table.row(cells![name, group.state, group.protocol_type]);
    }
    output.print(&table)
}

async fn delete(cluster: &mut Cluster, groups: &[String], confirmation: Confirmation) -> Result<(), Failure> {
    let admin = cluster.admin();
    let mut preview = String::from("This deletes groups with their committed offsets:\n");
    for group in groups {
        let offsets = admin.group_offsets(&admin.find_group(group).await?).await?;
        let partitions = plural(offsets.len(), "partition");
        preview += &format!("  {}: offsets of {partitions}\n", printable(group));
    }
    preview.extend(groups.iter().find_map(|group| losses::for_group(group)));
    if !confirmation.confirm(&preview, "Delete these groups?")? {
        return Ok(());
    }
    for (done, group) in groups.iter().enumerate() {
        let deleted = admin.delete_group(group).await;
        if deleted.is_err() && done > 0 {
            eprintln!("klamm: deleted only {}", printable(groups[..done].join(", ")));
        }
        deleted?;
    }
    report_done(format_args!("deleted {}", named("group", groups)));
    Ok(())
}
