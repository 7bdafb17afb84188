//! `klamm topic set-replicas`: changes the number of replicas of one topic, with the placement and the throttle of `rebalance`.
//!
//! Invariant: the command keeps no state. If it is interrupted, the moves continue, and the next run waits for them and removes the throttle.

use super::rebalance::{carry_out, check_writable, cost, report_abandoned, sample, table};
use super::{moves, throttle};
use crate::client::Cluster;
use crate::output::{Output, report_done};
use crate::tools::balance::{Move, Overview, plan_replicas};
use crate::types::text::plural;
use crate::{Confirmation, FAILED, Failure, usage};
use bytesize::ByteSize;
use clap::Args;
use std::process::ExitCode;

#[derive(Args, Clone, Debug)]
pub(crate) struct Arguments {
    /// Topic to change.
    topic: String,
    /// Set the new replication factor.
    #[arg(short, long, alias = "replication-factor", value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replicas: u16,
    /// Throttle the copying to this many bytes per second on each broker.
    #[arg(long, value_name = "SIZE", default_value = "50MB")]
    throttle: ByteSize,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(crate) async fn run(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    let Arguments { topic, replicas, throttle: rate, confirmation } = arguments;
    if rate.0 == 0 {
        return Err(usage("--throttle must be more than 0"));
    }
    cluster.current_topic(topic).await?;
    // The brokers have one rate for all moves.
    if !moves::list(cluster).await?.is_empty() {
        eprintln!("waiting for earlier moves");
        moves::wait(cluster).await?;
    }
    let overview = sample(cluster).await?;
    let moves = plan_replicas(&overview, topic, (*replicas).into()).map_err(usage)?;
    check_writable(&overview, &moves)?;
    if !moves.is_empty() || output.is_json() {
        output.print(&table(&moves))?;
    }
    let throttled = throttle::throttled_topics(cluster, [topic.as_str()].into_iter()).await?;
    if !(moves.is_empty() && throttled.is_empty()) {
        if !confirmation.confirm(&preview(&overview, &moves, arguments), "Change the replicas?")? {
            return Ok(ExitCode::SUCCESS);
        }
        carry_out(cluster, &moves, throttled, *rate).await?;
        let targets = moves.into_iter().map(|one| (one.partition, one.to)).collect();
        if report_abandoned(cluster, &targets).await? {
            return Ok(ExitCode::from(FAILED));
        }
    }
    report_done(format_args!("each partition of {topic} has {}", plural(*replicas, "replica")));
    Ok(ExitCode::SUCCESS)
}

fn preview(overview: &Overview, moves: &[Move], arguments: &Arguments) -> String {
    let added: usize = moves.iter().map(|one| one.to.len().saturating_sub(one.from.len())).sum();
    let removed: usize = moves.iter().map(|one| one.from.len().saturating_sub(one.to.len())).sum();
    let mut sentences = Vec::new();
    if added > 0 {
        sentences.push(format!(
            "This adds {}. {}",
            plural(added, "replica"),
            cost(overview, moves, arguments.throttle)
        ));
    }
    if removed > 0 {
        sentences.push(format!("This deletes {}, so the topic survives fewer failures.", plural(removed, "replica")));
    }
    let required = moves.iter().map(|one| overview.partitions[&one.partition].min_isr).max().unwrap_or(0);
    if required >= arguments.replicas.into() && arguments.replicas > 1 {
        sentences
            .push(format!("With min.insync.replicas={required}, writes with acks=all fail while one replica is down."));
    }
    if moves.is_empty() {
        sentences.push("This removes the throttle of an earlier run.".into());
    }
    sentences.join(" ")
}
