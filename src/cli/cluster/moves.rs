//! Moves of partitions between brokers: starts them, waits for them, and cancels them (`klamm cluster cancel-moves`).

use super::elect::AFTER_LOSS;
use super::nodes::{partition_states, topic_setting};
use super::throttle;
use crate::client::{Cluster, Destination, Error, Partition, check, topic_name};
use crate::output::{Output, Table, cells};
use crate::tools::balance::{Move, PartitionState};
use crate::types::text::plural;
use crate::wire::ErrorCode;
use crate::{Confirmation, Failure, usage};
use clap::Args;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Controllers limit the size of a change.
pub(super) const CHANGES_PER_REQUEST: usize = 1000;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a broker may take to apply what the controllers have decided.
const METADATA_DELAY_MAX: Duration = Duration::from_secs(5);

#[derive(Args, Clone, Debug)]
pub struct CancelArguments {
    /// Cancel only moves that add a replica on this broker.
    #[arg(long, value_name = "ID")]
    to: Option<i32>,
    /// Cancel only moves of this topic.
    #[arg(short, long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Cancel only the move of this partition.
    #[arg(short, long, value_name = "NUMBER", requires = "topic")]
    partition: Option<i32>,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// The replicas that partitions have when their moves are complete.
pub(super) type Targets = BTreeMap<Partition, Vec<i32>>;

/// A move in progress.
#[derive(Clone, Debug)]
pub struct Ongoing {
    pub(crate) partition: Partition,
    /// The old and the new replicas.
    replicas: Vec<i32>,
    pub(super) adding: Vec<i32>,
    removing: Vec<i32>,
}

impl Ongoing {
    fn replicas_without(&self, others: &[i32]) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !others.contains(id)).collect()
    }

    /// The partition, and its replicas after the move.
    pub(super) fn target(&self) -> (Partition, Vec<i32>) {
        (self.partition.clone(), self.replicas_without(&self.removing))
    }

    fn name(&self) -> String {
        format!("{}-{}", self.partition.0, self.partition.1)
    }

    /// The replicas instead of the earlier ones, if too few of those are in sync to have enough copies of the newest records. New replicas
    /// that are in sync take the places of earlier ones that are not.
    fn replacement(&self, isr: &[i32], min_insync_replicas: usize) -> Option<Vec<i32>> {
        let earlier = self.replicas_without(&self.adding);
        let in_sync = earlier.iter().filter(|id| isr.contains(id)).count();
        let missing = min_insync_replicas.min(earlier.len()).saturating_sub(in_sync);
        let mut spare = self.adding.iter().filter(|id| isr.contains(id)).take(missing);
        let keep_or_replace = |id: &i32| if isr.contains(id) { *id } else { *spare.next().unwrap_or(id) };
        let replicas: Vec<i32> = earlier.iter().map(keep_or_replace).collect();
        (in_sync > 0 && replicas != earlier).then_some(replicas)
    }

    /// The brokers that must catch up, or return with a leader, before the move can end.
    fn awaited(&self, state: &PartitionState, running: &BTreeSet<i32>) -> Vec<i32> {
        let is_awaited = |id: &i32| {
            if state.leader < 0 {
                !running.contains(id)
            } else {
                !state.isr.contains(id) && !self.removing.contains(id)
            }
        };
        self.replicas.iter().copied().filter(is_awaited).collect()
    }
}

/// `klamm cluster cancel-moves`.
pub(super) async fn run_cancel(
    cluster: &mut Cluster,
    arguments: &CancelArguments,
    output: Output,
) -> Result<ExitCode, Failure> {
    if let Some(topic) = &arguments.topic {
        expect_existing(cluster, topic, arguments.partition).await?;
    }
    let mut selected = list(cluster).await?;
    selected.retain(|one| {
        arguments.to.is_none_or(|id| one.adding.contains(&id))
            && arguments.topic.as_ref().is_none_or(|topic| *topic == one.partition.0)
            && arguments.partition.is_none_or(|index| index == one.partition.1)
    });
    if !selected.is_empty() || output.is_json() {
        let mut table = Table::new(&["topic", "partition", "from", "to"]);
        for one in &selected {
            let (topic, index) = one.partition.clone();
            let from = one.replicas_without(&one.adding);
            table.row(cells![topic, index, from, one.replicas_without(&one.removing)]);
        }
        output.print(&table)?;
    }
    if selected.is_empty() {
        eprintln!("no move to cancel");
        return Ok(ExitCode::SUCCESS);
    }
    if !cancel(cluster, &selected, arguments.confirmation).await? {
        return Ok(ExitCode::SUCCESS);
    }
    // The other moves keep their throttle. The next rebalance removes it.
    if list(cluster).await?.is_empty() {
        let topics = partition_states(cluster.metadata(None).await?.topics);
        let throttled = throttle::throttled_topics(cluster, topics.keys().map(|(topic, _)| topic.as_str())).await?;
        throttle::set(cluster, &throttled, None).await?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn expect_existing(cluster: &mut Cluster, name: &str, partition: Option<i32>) -> Result<(), Failure> {
    for topic in cluster.metadata(Some(vec![name])).await?.topics {
        check(topic.error_code, None, format!("topic {name}"))?;
        if let Some(index) = partition.filter(|index| topic.partitions.iter().all(|one| one.partition_index != *index))
        {
            return Err(usage(format!("topic {name} has no partition {index}")));
        }
    }
    Ok(())
}

/// The partitions among these moves that have no earlier replica in sync, as TOPIC-INDEX. Cancelling their moves may lose records.
pub(super) async fn find_unclean(cluster: &mut Cluster, moves: &[Ongoing]) -> Result<BTreeSet<String>, Error> {
    let states = read_states(cluster, moves).await?;
    let is_unclean = |one: &&Ongoing| {
        states.get(&one.partition).is_some_and(|state| state.isr.iter().all(|id| one.adding.contains(id)))
    };
    Ok(moves.iter().filter(is_unclean).map(Ongoing::name).collect())
}

/// The partitions among these moves that must keep a new replica, with their [replicas](Ongoing::replacement).
async fn find_replacements(cluster: &mut Cluster, moves: &[Ongoing]) -> Result<BTreeMap<Partition, Vec<i32>>, Failure> {
    let states = read_states(cluster, moves).await?;
    let replacement = |one: &Ongoing, required| one.replacement(&states.get(&one.partition)?.isr, required);
    let affected = moves.iter().filter(|one| replacement(one, usize::MAX).is_some());
    let topics: BTreeSet<&str> = affected.map(|one| one.partition.0.as_str()).collect();
    if topics.is_empty() {
        return Ok(BTreeMap::new());
    }
    let required = topic_setting(cluster, topics, "min.insync.replicas").await?;
    let replacements = moves.iter().filter_map(|one| {
        Some((one.partition.clone(), replacement(one, required.get(&one.partition.0)?.parse().ok()?)?))
    });
    Ok(replacements.collect())
}

async fn read_states(cluster: &mut Cluster, moves: &[Ongoing]) -> Result<BTreeMap<Partition, PartitionState>, Error> {
    let topics: BTreeSet<&str> = moves.iter().map(|one| one.partition.0.as_str()).collect();
    Ok(partition_states(cluster.metadata(Some(topics.into_iter().collect())).await?.topics))
}

/// Returns partitions to their earlier replicas, if the user confirms that. Returns whether the user did.
pub(super) async fn cancel(
    cluster: &mut Cluster,
    moves: &[Ongoing],
    confirmation: Confirmation,
) -> Result<bool, Failure> {
    let count = plural(moves.len(), "move");
    let targets = moves.iter().flat_map(|one| &one.adding).copied().collect();
    let mut preview = format!("This cancels {count}, and removes the new replicas on {}.", brokers(&targets));
    let unclean = find_unclean(cluster, moves).await?;
    if !unclean.is_empty() {
        preview += &format!(
            "\nAcknowledged records may be lost: no earlier replica of {} is in sync. With unclean.leader.election.enable=true, one of \
             them leads without the records that only the new replicas have; otherwise the cancellation fails. To lose nothing, start \
             the brokers of the earlier replicas, and wait until one is in sync.",
            Vec::from_iter(unclean.iter().map(String::as_str)).join(", ")
        );
    }
    let replacements = find_replacements(cluster, moves).await?;
    for ((topic, index), replicas) in &replacements {
        preview += &format!(
            "\n{topic}-{index} stays on {}: too few of its earlier replicas are in sync to keep enough copies of its newest records.",
            brokers(&replicas.iter().copied().collect())
        );
    }
    let question =
        if unclean.is_empty() { "Cancel these moves?" } else { "Cancel these moves, and give up those records?" };
    if !confirmation.confirm(&preview, question)? {
        return Ok(false);
    }
    // The user may have taken long to answer.
    if let Some(name) = find_unclean(cluster, moves).await?.difference(&unclean).next() {
        return Err(usage(format!(
            "cancelled nothing: the last earlier replica of {name} has just left the ISR. Run the command again"
        )));
    }
    if find_replacements(cluster, moves).await? != replacements {
        return Err(usage("cancelled nothing: the replicas in sync have just changed. Run the command again"));
    }
    let changes: Vec<_> =
        moves.iter().map(|one| (&one.partition, replacements.get(&one.partition).map(Vec::as_slice))).collect();
    let cancelled = reassign(cluster, &changes, "cancel the move of").await;
    if cancelled.is_err() && moves.len() > 1 {
        eprintln!("some of the moves may have been cancelled: `klamm cluster cancel-moves --dry-run` lists the others");
        if !unclean.is_empty() {
            eprintln!("{AFTER_LOSS}");
        }
    }
    cancelled?;
    let mut left = wait_briefly(cluster, moves).await?;
    // The controller lets a replacement wait if it drops an eligible replica, which Metadata does not show.
    left.retain(|one| replacements.contains_key(&one.partition));
    eprintln!("cancelled {}", plural(moves.len().saturating_sub(left.len()), "move"));
    if !unclean.is_empty() {
        eprintln!("{AFTER_LOSS}");
    }
    if let Some(first) = left.first() {
        return Err(usage(format!(
            "could not end {}, such as that of {}: a replica to be removed still has a needed copy of the records. Run the command \
             again to keep another earlier replica, or start their brokers",
            plural(left.len(), "move"),
            first.name()
        )));
    }
    Ok(true)
}

/// Gives cancelled moves time to end, and returns those that have not. If the replicas that stay share a machine, one is synced first.
async fn wait_briefly(cluster: &mut Cluster, cancelled: &[Ongoing]) -> Result<Vec<Ongoing>, Error> {
    let cancelled: BTreeSet<&Partition> = cancelled.iter().map(|one| &one.partition).collect();
    let deadline = Instant::now() + METADATA_DELAY_MAX;
    loop {
        let mut left = list(cluster).await?;
        left.retain(|one| cancelled.contains(&one.partition));
        if left.is_empty() || Instant::now() >= deadline {
            return Ok(left);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Starts moves, which are sorted by topic.
pub(crate) async fn start(cluster: &mut Cluster, moves: &[Move]) -> Result<(), Failure> {
    let changes: Vec<_> = moves.iter().map(|one| (&one.partition, Some(one.to.as_slice()))).collect();
    reassign(cluster, &changes, "move").await
}

/// Sets the target replicas of partitions. `None` cancels a move.
async fn reassign(cluster: &mut Cluster, changes: &[(&Partition, Option<&[i32]>)], verb: &str) -> Result<(), Failure> {
    for some in changes.chunks(CHANGES_PER_REQUEST) {
        let topics = some.chunk_by(|one, two| one.0.0 == two.0.0).map(|same_topic| {
            let partitions = same_topic.iter().map(|((_, index), target)| {
                let replicas = target.map(|ids| ids.iter().copied().map(BrokerId).collect());
                ReassignablePartition::default().with_partition_index(*index).with_replicas(replicas)
            });
            ReassignableTopic::default().with_name(topic_name(&same_topic[0].0.0)).with_partitions(partitions.collect())
        });
        let request = AlterPartitionReassignmentsRequest::default().with_topics(topics.collect());
        let response = cluster.ask(Destination::AnyBroker, |_| request).await?;
        check(response.error_code, response.error_message.as_deref(), format!("could not {verb} partitions"))?;
        for topic in response.responses {
            // A move may end before it is cancelled.
            let has_ended = ErrorCode::NoReassignmentInProgress.code();
            for result in topic.partitions.iter().filter(|result| result.error_code != has_ended) {
                let what = format!("could not {verb} {}-{}", topic.name.as_str(), result.partition_index);
                check(result.error_code, result.error_message.as_deref(), what)?;
            }
        }
    }
    Ok(())
}

/// The moves in progress.
pub(crate) async fn list(cluster: &mut Cluster) -> Result<Vec<Ongoing>, Error> {
    let request = |_| ListPartitionReassignmentsRequest::default().with_topics(None);
    let response = cluster.ask(Destination::AnyBroker, request).await?;
    check(response.error_code, response.error_message.as_deref(), "could not list the moving partitions")?;
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
    let moves = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |one| Ongoing {
            partition: (topic.name.to_string(), one.partition_index),
            replicas: ids(&one.replicas),
            adding: ids(&one.adding_replicas),
            removing: ids(&one.removing_replicas),
        })
    });
    Ok(moves.collect())
}

/// Waits for all moves, also across the restart of a node, and reports what they wait for.
pub(crate) async fn wait(cluster: &mut Cluster) -> Result<(), Failure> {
    let mut reported = String::new();
    let mut last_response = Instant::now();
    loop {
        match progress(cluster).await {
            Ok(None) => return Ok(()),
            Ok(Some(line)) => {
                if line != reported {
                    eprintln!("{line}");
                    reported = line;
                }
                last_response = Instant::now();
            }
            Err(error) if last_response.elapsed() > cluster.settings().timeout * 2 => return Err(error.into()),
            Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// A line about the moves in progress; `None` if there are none.
async fn progress(cluster: &mut Cluster) -> Result<Option<String>, Error> {
    let moves = list(cluster).await?;
    if moves.is_empty() {
        return Ok(None);
    }
    let states = read_states(cluster, &moves).await?;
    let running: BTreeSet<i32> = cluster.brokers().into_iter().collect();
    let known = moves.iter().filter_map(|one| Some(one.awaited(states.get(&one.partition)?, &running)));
    let awaited: BTreeSet<i32> = known.flatten().collect();
    let mut line = format!("partitions still moving: {}", moves.len());
    if !awaited.is_empty() {
        line += &format!("; waiting for {}", brokers(&awaited));
    }
    let leaderless = moves.iter().filter(|one| states.get(&one.partition).is_some_and(|state| state.leader < 0));
    let needed: BTreeSet<i32> = leaderless.flat_map(|one| one.replicas_without(&one.adding)).collect();
    for id in awaited.difference(&running) {
        // Cancelling can fail, or lose the records that only this broker has.
        if needed.contains(id) {
            line += &format!("; broker {id} is down: start it, because a partition without a leader cannot move");
            continue;
        }
        let filter =
            if moves.iter().any(|one| one.adding.contains(id)) { format!(" --to {id}") } else { String::new() };
        line += &format!("; broker {id} is down: start it, or run `klamm cluster cancel-moves{filter}`");
    }
    Ok(Some(line))
}

/// How many of these moves have ended without their new replicas, because they were cancelled or replaced.
pub(super) async fn count_abandoned(cluster: &mut Cluster, targets: &Targets) -> Result<usize, Error> {
    if targets.is_empty() {
        return Ok(0);
    }
    let deadline = Instant::now() + METADATA_DELAY_MAX;
    loop {
        let states = partition_states(cluster.metadata(None).await?.topics);
        let is_abandoned = |(partition, target): &(&Partition, &Vec<i32>)| {
            states.get(*partition).is_some_and(|state| state.replicas != **target)
        };
        let count = targets.iter().filter(is_abandoned).count();
        if count == 0 || Instant::now() >= deadline {
            return Ok(count);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// `broker 4`, or `brokers 4, 5`.
fn brokers(ids: &BTreeSet<i32>) -> String {
    let list = ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ");
    match ids.len() {
        0 => "no broker".into(),
        1 => format!("broker {list}"),
        _ => format!("brokers {list}"),
    }
}
