//! `klamm restore`: builds a data directory from a bucket.

use crate::output::{Output, Table, cells};
use crate::remote::Store;
use crate::types::{BrokerId, IsoTime, TimestampMs};
use crate::units::size;
use crate::{Failure, printable, run_to_end};
use clap::Args;
use klamm_services::tier::restore::{Restore, Restored, State};
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Clone, Debug)]
pub(crate) struct Arguments {
    /// URL of the bucket, such as s3://bucket/prefix. The command does not change the bucket.
    url: String,
    /// New data directory, which must be empty or not exist. An interrupted restore continues there.
    directory: PathBuf,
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
    output: Output,
}

pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    crate::serve::raise_descriptor_limit();
    crate::owner::warn_root(&arguments.directory);
    run_to_end(restore(arguments))
}

async fn restore(
    Arguments { url, directory, node_id, partial, set_aside, before_claim, newest, tiered, without, output }: &Arguments,
) -> Result<ExitCode, Failure> {
    let restore = Restore {
        store: &Store::open_for_command(url)?,
        path: directory,
        node_id: BrokerId(*node_id),
        is_partial: *partial,
        tiers_all: *tiered,
        without,
        announce: &|needed, free| eprintln!("klamm: the restore needs {}; the disk has {}", size(needed), size(free)),
        state: if let Some(count) = before_claim {
            State::BeforeClaim(*count)
        } else if *set_aside {
            State::SetAside
        } else if *newest {
            State::Newest
        } else {
            State::Current
        },
    };
    let Restored { topics, losses, notes } = restore.run().await?;
    let time = |at: Option<TimestampMs>| {
        IsoTime::format(i128::from(at.filter(|at| at.0 >= 0)?.0) * 1_000_000, 3).map(|time| time + "Z")
    };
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
