//! `klamm cluster rebalance`: plans moves of replicas, shows what they cost, and carries them out within a throttle.
//!
//! Invariant: the command keeps no state. If it is interrupted, the moves continue, and the next run waits for them and removes the throttle.

use super::moves::{self, CHANGES_PER_REQUEST, Targets};
use super::{nodes, throttle};
use crate::client::{Cluster, Destination, Error, Partition, check, topic_name};
use crate::output::{Output, Table, cells};
use crate::tools::balance::{Goals, Move, Overview, plan};
use crate::types::parse_duration;
use crate::types::text::{compact_duration, decimal_bytes, plural};
use crate::{Confirmation, FAILED, Failure, usage};
use bytesize::ByteSize;
use clap::Args;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{DescribeClusterRequest, ElectLeadersRequest};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time between the two readings from which the load is computed.
const SAMPLE_TIME: Duration = Duration::from_secs(1);

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Move all replicas away from this broker, and cancel moves to it [repeatable]
    #[arg(long, value_name = "ID")]
    drain: Vec<i32>,
    /// Give each partition at least this many replicas.
    #[arg(long, value_name = "COUNT")]
    replicas: Option<u16>,
    /// Throttle the copying to this many bytes per second on each broker.
    #[arg(long, value_name = "SIZE", default_value = "50MB")]
    throttle: ByteSize,
    /// Move at most this much existing data per run, and exit with 1 if that leaves --drain or --replicas unfinished.
    #[arg(long, value_name = "SIZE")]
    max_bytes: Option<ByteSize>,
    /// Rebalance repeatedly, with this pause between runs, such as 1h; needs --yes.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "yes")]
    every: Option<Duration>,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    if arguments.throttle.0 == 0 {
        return Err(usage("--throttle must be more than 0"));
    }
    let Some(interval) = arguments.every else {
        return once(cluster, arguments, output).await;
    };
    loop {
        if let Err(failure) = once(cluster, arguments, output).await {
            eprintln!("klamm: {failure}. Trying again in {}", compact_duration(interval));
        }
        sleep(interval).await;
    }
}

async fn once(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    check_drained(cluster, &arguments.drain).await?;
    let Some(awaited) = end_earlier_moves(cluster, arguments).await? else {
        return Ok(ExitCode::SUCCESS);
    };
    let overview = sample(cluster).await?;
    // A new plan would start the cancelled moves again. During the sample, the brokers have had time to apply a cancellation.
    if report_abandoned(cluster, &awaited).await? {
        return Ok(ExitCode::from(FAILED));
    }
    let moves = checked_plan(&overview, arguments)?;
    let throttled =
        throttle::throttled_topics(cluster, overview.partitions.keys().map(|(topic, _)| topic.as_str())).await?;
    let has_other_leaders = overview.partitions.values().any(|one| one.replicas.first() != Some(&one.leader));
    if !moves.is_empty() || output.is_json() {
        output.print(&table(&moves))?;
    }
    if moves.is_empty() && throttled.is_empty() && !has_other_leaders {
        return Ok(report_end(&overview, &moves, arguments, "nothing to move"));
    }
    let count = plural(moves.len(), "partition");
    let cost = cost(&overview, &moves, arguments.throttle);
    let preview = format!("This moves {count}, and elects the preferred leader of every partition. {cost}");
    if !arguments.confirmation.confirm(&preview, "Rebalance the cluster?")? {
        return Ok(ExitCode::SUCCESS);
    }
    carry_out(cluster, &moves, throttled, arguments.throttle).await?;
    elect_preferred_leaders(cluster, &overview.partitions.keys().collect::<Vec<_>>()).await?;
    let targets = moves.iter().map(|one| (one.partition.clone(), one.to.clone())).collect();
    if report_abandoned(cluster, &targets).await? {
        return Ok(ExitCode::from(FAILED));
    }
    Ok(report_end(&overview, &moves, arguments, "done; `klamm cluster` shows the result"))
}

/// Starts moves and waits for them. Afterwards, neither their topics nor those that were `throttled` before have a throttle.
pub(super) async fn carry_out(
    cluster: &mut Cluster,
    moves: &[Move],
    mut throttled: BTreeSet<String>,
    rate: ByteSize,
) -> Result<(), Failure> {
    throttled.extend(moves.iter().filter(|one| one.bytes > 0).map(|one| one.partition.0.clone()));
    throttle::set(cluster, &throttled, Some(rate)).await?;
    moves::start(cluster, moves).await?;
    moves::wait(cluster).await?;
    throttle::set(cluster, &throttled, None).await
}

/// Reports ended moves that have not reached their targets. Returns whether there are any.
pub(super) async fn report_abandoned(cluster: &mut Cluster, targets: &Targets) -> Result<bool, Error> {
    let count = moves::count_abandoned(cluster, targets).await?;
    if count > 0 {
        eprintln!("klamm: another command has cancelled or replaced {}", plural(count, "move"));
    }
    Ok(count > 0)
}

/// Prints `success`, unless the moves leave a goal open. A broker that still has replicas must not look drained.
fn report_end(overview: &Overview, moves: &[Move], arguments: &Arguments, success: &str) -> ExitCode {
    let is_open = |replicas: &[i32]| {
        replicas.len() < arguments.replicas.unwrap_or(0).into()
            || replicas.iter().any(|id| arguments.drain.contains(id))
    };
    let before = overview.partitions.values().filter(|one| is_open(&one.replicas)).count();
    let left = before - moves.iter().filter(|one| is_open(&one.from) && !is_open(&one.to)).count();
    if left == 0 {
        eprintln!("{success}");
        return ExitCode::SUCCESS;
    }
    let advice = if left < before { "Run the command again" } else { "Raise --max-bytes" };
    eprintln!("klamm: {} must still move. {advice}", plural(left, "partition"));
    ExitCode::from(FAILED)
}

/// Checks that the brokers to drain are registered or have replicas, so that a mistyped ID does not look like an empty broker.
async fn check_drained(cluster: &mut Cluster, drained: &[i32]) -> Result<(), Failure> {
    if drained.is_empty() {
        return Ok(());
    }
    let partitions = nodes::partition_states(cluster.metadata(None).await?.topics);
    let mut known: BTreeSet<i32> = partitions.into_values().flat_map(|one| one.replicas).collect();
    known.extend(cluster.brokers());
    let with_fenced = |version| DescribeClusterRequest::default().with_include_fenced_brokers(version >= 2);
    match cluster.ask(Destination::AnyBroker, with_fenced).await {
        Ok(described) => known.extend(described.brokers.iter().map(|broker| broker.broker_id.0)),
        Err(Error::Unsupported { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    match drained.iter().find(|id| !known.contains(id)) {
        Some(id) => Err(usage(format!("the cluster has no broker {id}; `klamm cluster` lists its nodes"))),
        None => Ok(()),
    }
}

/// Cancels the moves to drained brokers, which may never end, and waits for the others. Returns their targets, or `None` if the user
/// declines.
async fn end_earlier_moves(cluster: &mut Cluster, arguments: &Arguments) -> Result<Option<Targets>, Failure> {
    let is_unwanted = |one: &moves::Ongoing| one.adding.iter().any(|id| arguments.drain.contains(id));
    let (unwanted, others): (Vec<_>, Vec<_>) = moves::list(cluster).await?.into_iter().partition(is_unwanted);
    if !unwanted.is_empty()
        && let Some(name) = moves::find_unclean(cluster, &unwanted).await?.first()
    {
        return Err(usage(format!(
            "cannot cancel the move of {name} to a drained broker without losing records: no earlier replica is in sync. Start its \
             broker, or give the records up with `klamm cluster cancel-moves`"
        )));
    }
    if !unwanted.is_empty() && !moves::cancel(cluster, &unwanted, arguments.confirmation).await? {
        return Ok(None);
    }
    if !others.is_empty() {
        eprintln!("waiting for earlier moves");
        moves::wait(cluster).await?;
    }
    Ok(Some(others.iter().map(moves::Ongoing::target).collect()))
}

/// Partitions whose preferred replica cannot lead now keep their leader.
async fn elect_preferred_leaders(cluster: &mut Cluster, partitions: &[&Partition]) -> Result<(), Failure> {
    for some in partitions.chunks(CHANGES_PER_REQUEST) {
        let topics = some.chunk_by(|one, two| one.0 == two.0).map(|same_topic| {
            let indexes = same_topic.iter().map(|partition| partition.1).collect();
            TopicPartitions::default().with_topic(topic_name(&same_topic[0].0)).with_partitions(indexes)
        });
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(topics.collect()));
        let elected = cluster.ask(Destination::AnyBroker, |_| request).await?;
        check(elected.error_code, None, "could not elect the preferred leaders")?;
    }
    Ok(())
}

/// Reads the cluster, and how fast each partition grows.
pub(super) async fn sample(cluster: &mut Cluster) -> Result<Overview, Failure> {
    let since = Instant::now();
    let before = nodes::partitions(cluster).await?;
    sleep(SAMPLE_TIME).await;
    let seconds = since.elapsed().as_secs_f64();
    let mut overview = nodes::overview(cluster).await?;
    for (name, partition) in &mut overview.partitions {
        let grown = before.partitions.get(name).map_or(0, |before| partition.bytes().saturating_sub(before.bytes()));
        partition.bytes_per_second = (grown as f64 / seconds) as u64;
    }
    Ok(overview)
}

fn checked_plan(overview: &Overview, arguments: &Arguments) -> Result<Vec<Move>, Failure> {
    let drained = arguments.drain.iter().copied().collect();
    let replicas_min = arguments.replicas.unwrap_or(0).into();
    let goals = Goals { drained, replicas_min, bytes_max: arguments.max_bytes.map(|size| size.0) };
    let moves = plan(overview, &goals).map_err(usage)?;
    check_writable(overview, &moves).map(|()| moves)
}

/// Fails if a topic would reject writes during these moves.
pub(super) fn check_writable(overview: &Overview, moves: &[Move]) -> Result<(), Failure> {
    // `min.insync.replicas` is capped by the number of replicas, and a move raises that number at its start.
    let blocked =
        moves.iter().filter(|one| one.bytes > 0 && overview.partitions[&one.partition].min_isr > one.from.len());
    let topics: BTreeSet<(&str, usize)> = blocked.map(|one| (one.partition.0.as_str(), one.from.len())).collect();
    let Some((topic, replicas)) = topics.first() else { return Ok(()) };
    let others: BTreeSet<&str> = topics.iter().map(|(other, _)| *other).filter(|other| other != topic).collect();
    let more = match Vec::from_iter(others)[..] {
        [] => String::new(),
        [other] => format!(". The same applies to {other}"),
        ref others => format!(". The same applies to {} more topics", others.len()),
    };
    Err(usage(format!(
        "topic {topic} would reject writes with acks=all while it is copied: lower its min.insync.replicas first, with \
         klamm config set topic {topic} min.insync.replicas={replicas}{more}"
    )))
}

pub(super) fn table(moves: &[Move]) -> Table {
    let mut table = Table::new(&["topic", "partition", "from", "to", "bytes"]);
    for Move { partition: (topic, index), from, to, bytes } in moves.iter().cloned() {
        table.row(cells![topic, index, from, to, bytes]);
    }
    table
}

/// The busiest sender or receiver determines the time.
pub(super) fn cost(overview: &Overview, moves: &[Move], throttle: ByteSize) -> String {
    let traffic = |id: &i32| {
        let partition = |one: &Move| &overview.partitions[&one.partition];
        let sent: u64 = moves.iter().filter(|one| partition(one).leader == *id).map(|one| one.bytes).sum();
        let received = moves.iter().filter(|one| one.to.contains(id) && !one.from.contains(id));
        sent.max(received.map(|one| partition(one).bytes()).sum())
    };
    let seconds = overview.brokers.keys().map(traffic).max().unwrap_or(0).div_ceil(throttle.0);
    format!(
        "Copying {} at {}/s takes about {}.",
        decimal_bytes(moves.iter().map(|one| one.bytes).sum()),
        decimal_bytes(throttle.0),
        compact_duration(Duration::from_secs(seconds))
    )
}
