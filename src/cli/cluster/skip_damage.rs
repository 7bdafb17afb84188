//! `klamm cluster skip-damage`: gives up damaged records of which neither a running replica nor the bucket has a good copy.
//!
//! Invariant: it changes one replica of a partition. The others are repaired from that one.

use super::health::{self, DamagedPartition};
use crate::client::Cluster;
use crate::storage::{UNKNOWN_END, UnknownOutcomes};
use crate::types::Offset;
use crate::types::text::plural;
use crate::{Confirmation, FAILED, Failure, fail, printable};
use clap::Args;
use klamm_services::recovery::query::Query;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

/// A broker reads a log that does not open as a whole.
const REWRITE_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Skip damage only in this topic.
    topic: Option<String>,
    /// Guess how transactions ended if the damage leaves that unknown. This can hide committed records, or show aborted ones.
    /// Also give up records of which another broker, the bucket or a mirror's source may have a copy.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub async fn run(cluster: &Cluster, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let mut damaged = health::damaged_partitions(cluster.settings()).await?;
    damaged.retain(|one| {
        !one.has_good_copy
            && one.successor.is_none()
            && arguments.topic.as_ref().is_none_or(|topic| *topic == one.partition.0)
    });
    if damaged.is_empty() {
        eprintln!("nothing to skip: no running broker has found damage without a good copy");
        return Ok(ExitCode::SUCCESS);
    }
    let preview: String = damaged.iter().map(describe).collect();
    if !arguments.confirmation.confirm(&preview, "Give up the records that have no copy?")? {
        return Ok(ExitCode::SUCCESS);
    }
    let mut settings = cluster.settings().clone();
    settings.timeout = REWRITE_TIMEOUT;
    let router = Cluster::connect(settings).await?.router();
    let unknown = if arguments.force { UnknownOutcomes::Guess } else { UnknownOutcomes::Refuse };
    let (mut code, mut has_skipped) = (ExitCode::SUCCESS, false);
    for DamagedPartition { partition, broker, absent, .. } in damaged {
        let name = format!("{}-{}", printable(&partition.0), partition.1);
        if let Some(id) = absent.first().filter(|_| !arguments.force) {
            code = fail(FAILED, format!("{name}: broker {id} may have a good copy. Start it, or add --force"));
            continue;
        }
        match Query::SkipDamage(partition, unknown).ask::<Vec<Range<Offset>>>(&router, broker).await {
            Ok(skipped) => {
                let count: i64 = skipped.iter().flatten().map(|offsets| offsets.end.0 - offsets.start.0).sum();
                let has_lost_end = skipped.iter().flatten().any(|offsets| offsets.end == UNKNOWN_END);
                let more =
                    if has_lost_end { ". The end of its log was lost, and may have had further records" } else { "" };
                println!("{name}: skipped {}{more}", plural(count, "offset"));
                has_skipped = true;
            }
            Err(error) => code = fail(FAILED, format!("{name}: {}", printable(error))),
        }
    }
    if has_skipped {
        eprintln!("{}", super::elect::AFTER_LOSS);
    }
    Ok(code)
}

fn describe(damaged: &DamagedPartition) -> String {
    let absent = damaged.absent.iter().map(|id| format!(" Broker {id} may have a good copy: start it first."));
    format!("{damaged}.{}\n", String::from_iter(absent))
}
