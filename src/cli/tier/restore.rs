//! `klamm restore`: builds a data directory from a bucket, lists its topics, or brings one back.

use super::undo::Undo;
use crate::client::Cluster;
use crate::input::position::parse_time;
use crate::output::{Output, Table, cells};
use crate::remote::Store;
use crate::runtime::Clock;
use crate::types::text::bytes;
use crate::types::{BrokerId, IsoTime, TimestampMs};
use crate::{ConnectionOptions, Failure, printable, run_to_end, usage, with_cluster};
use clap::Args;
use klamm_services::tier::query::gather;
use klamm_services::tier::restore::catalog::{Catalog, Extent};
use klamm_services::tier::restore::topic::Selection;
use klamm_services::tier::restore::{Restore, Restored, State};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Args, Clone, Debug)]
pub(crate) struct Arguments {
    /// URL of the bucket, such as s3://bucket/prefix. The command does not change the bucket [default with --topic or --list: the cluster's]
    #[arg(required_unless_present_any = ["topic", "list"])]
    url: Option<String>,
    /// New data directory, which must be empty or not exist. An interrupted restore continues there.
    #[arg(required_unless_present_any = ["topic", "list"], conflicts_with_all = ["topic", "list"])]
    directory: Option<PathBuf>,
    /// List the topics in the bucket, also deleted ones.
    #[arg(long, conflicts_with_all = ["topic", "node_id", "before_claim", "tiered", "without"])]
    list: bool,
    /// Bring this topic back into the running cluster. The value can also be an ID from the list.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["node_id", "before_claim", "tiered", "without"])]
    topic: Option<String>,
    /// Restore the topic as of its last backup before this time, such as 2026-12-24T18:30 or 15min.
    #[arg(long, value_name = "TIME", conflicts_with_all = ["directory", "list", "newest", "set_aside"], value_parser = parse_time)]
    at: Option<i64>,
    /// Give the restored topic another name.
    #[arg(long = "as", value_name = "NEW", conflicts_with_all = ["directory", "list"])]
    new_name: Option<String>,
    /// Node ID of the broker.
    #[arg(long, value_name = "ID", default_value_t = 1, value_parser = clap::value_parser!(i32).range(0..))]
    node_id: i32,
    /// Skip data that is missing or damaged in the bucket, and list the losses.
    #[arg(long)]
    partial: bool,
    /// If the cluster lost records that the bucket still has, restore each affected partition as it was before its last such loss.
    #[arg(long)]
    set_aside: bool,
    /// Restore the cluster as it was before the last `klamm tier claim`; with =N, before the last N claims.
    #[arg(long, value_name = "N", num_args = 0..=1, require_equals = true, default_missing_value = "1", conflicts_with = "set_aside")]
    before_claim: Option<usize>,
    /// Also restore what was uploaded after the last consistent cut. Transactions can be incomplete, and groups ahead of their output.
    #[arg(long, conflicts_with_all = ["set_aside", "before_claim"])]
    newest: bool,
    /// Tier all topics that are not compacted, so that their records stay in the bucket.
    #[arg(long)]
    tiered: bool,
    /// Leave a topic out. The option can be repeated.
    #[arg(long, value_name = "TOPIC")]
    without: Vec<String>,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    match (&arguments.url, &arguments.directory) {
        (Some(url), Some(directory)) => {
            crate::serve::raise_descriptor_limit();
            crate::owner::warn_root(directory);
            run_to_end(restore(url, directory, arguments))
        }
        (Some(url), None) if arguments.list => run_to_end(list(url, arguments.output)),
        _ => with_cluster(&arguments.connection, async |cluster| use_cluster(cluster, arguments).await),
    }
}

impl Arguments {
    fn state(&self) -> State {
        match self.before_claim {
            Some(count) => State::BeforeClaim(count),
            None if self.set_aside => State::SetAside,
            None if self.newest => State::Newest,
            None => State::Current,
        }
    }
}

async fn use_cluster(cluster: &mut Cluster, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let metadata = cluster.metadata(None).await?;
    let url = match &arguments.url {
        Some(url) => url.clone(),
        None => gather(&cluster.router()).await?.url,
    };
    let Some(name) = &arguments.topic else { return list(&url, arguments.output).await };
    let catalog = Catalog::read(&Store::open_for_command(&url)?).await?;
    let at = arguments.at.map(TimestampMs);
    let now = Some(Clock::system().now());
    if at > now {
        return Err(usage(format!(
            "--at is in the future. Times are in UTC, where it is {}",
            time(now).unwrap_or_default()
        )));
    }
    let topic = catalog.find(name, at)?;
    let exists = metadata.topics.iter().any(|one| one.topic_id == topic.topic_id.0);
    let stored =
        catalog.plan(Selection { topic, at, exists, state: arguments.state(), is_partial: arguments.partial }).await?;
    let name = arguments.new_name.as_deref().unwrap_or(topic.topic.as_str());
    if let Some(at) = time(at) {
        eprintln!("klamm: restoring the last backup before --at {at}");
    }
    eprintln!(
        "klamm: the backup is complete until {}",
        time(stored.complete_at).as_deref().unwrap_or("an unknown time")
    );
    Undo { name, stored }.run(cluster, arguments.output).await
}

async fn list(url: &str, output: Output) -> Result<ExitCode, Failure> {
    let catalog = Catalog::read(&Store::open_for_command(url)?).await?;
    let mut table = Table::new(&[
        "topic",
        "id",
        "deleted at",
        "partitions",
        "offsets",
        "deleted offsets",
        "deleted since",
        "bytes",
        "newest record",
    ]);
    for topic in &catalog.topics {
        let Extent { partitions, offsets, trimmed, trimmed_at, bytes, newest } = catalog.extent(topic.topic_id).await?;
        let (id, deleted_at) = (topic.topic_id.to_string(), catalog.deleted_at(topic.topic_id));
        table.row(cells![
            topic.topic.as_str(),
            id,
            time(deleted_at),
            partitions,
            offsets,
            trimmed,
            time(trimmed_at),
            bytes,
            time(newest)
        ]);
    }
    output.print(&table)?;
    Ok(ExitCode::SUCCESS)
}

async fn restore(url: &str, directory: &Path, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let Arguments { node_id, partial, tiered, without, output, .. } = arguments;
    let restore = Restore {
        store: &Store::open_for_command(url)?,
        path: directory,
        node_id: BrokerId(*node_id),
        is_partial: *partial,
        tiers_all: *tiered,
        without,
        announce: &|needed, free| eprintln!("klamm: the restore needs {}; the disk has {}", bytes(needed), bytes(free)),
        state: arguments.state(),
    };
    let Restored { topics, losses, notes } = restore.run().await?;
    let mut table = Table::new(&["topic", "partitions", "offsets", "local bytes", "newest record", "complete until"]);
    for topic in topics {
        table.row(cells![
            topic.name.as_str(),
            topic.partitions,
            topic.offsets,
            topic.local_bytes,
            time(topic.newest),
            time(topic.complete_at)
        ]);
    }
    let mut lost = Table::new(&["left out"]);
    losses.into_iter().for_each(|loss| lost.row(cells![loss]));
    output.print_all(&[("topics", table), ("losses", lost)])?;
    notes.iter().for_each(|note| eprintln!("klamm: {}", printable(note)));
    eprintln!(
        "klamm: restored node {node_id}. Start it with this url and backup = true in [tier]. It only reads the bucket until `klamm tier \
         claim`. Further nodes join it with empty directories"
    );
    Ok(ExitCode::SUCCESS)
}

fn time(at: Option<TimestampMs>) -> Option<String> {
    IsoTime::format(i128::from(at.filter(|at| at.0 >= 0)?.0) * 1_000_000, 3).map(|time| time + "Z")
}
