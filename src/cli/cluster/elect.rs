//! `klamm cluster elect`: gives partitions without a leader the running replica with the best log, after showing what that may lose.
//!
//! Invariant: no replica is elected whose log is worse than the one that was shown.

use crate::client::{Cluster, Destination, Error, LeaderlessPartition, check, topic_name};
use crate::output::{Output, Table, cells};
use crate::types::text;
use crate::types::{BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, is_internal};
use crate::wire::ErrorCode;
use crate::wire::extensions::ACCEPTED_LOGS_TAG;
use crate::wire::replica_logs::ReplicaLog;
use crate::{Confirmation, FAILED, Failure, printable, usage};
use clap::Args;
use kafka_protocol::messages::ElectLeadersRequest;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use serde_json::Value;
use std::process::ExitCode;
use std::time::Duration;

const UNCLEAN: i8 = 1;
/// Controllers limit the size of a change.
const ELECTIONS_PER_REQUEST: usize = 1000;
/// How long a broker may take to describe its logs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// What else to check after records may have been lost.
pub(super) const AFTER_LOSS: &str = "Next, run `klamm cluster health`";

#[derive(Args, Clone, Debug)]
pub struct Arguments {
    /// Elect leaders only in this topic.
    topic: Option<String>,
    /// Elect only the leader of this partition.
    #[arg(long, short, value_name = "NUMBER", requires = "topic")]
    partition: Option<i32>,
    #[command(flatten)]
    confirmation: Confirmation,
}

/// A partition without a leader.
struct Offline {
    partition: LeaderlessPartition,
    replicas: Vec<BrokerId>,
    /// The replicas that cannot lead by themselves: their brokers are down, their logs have failed, or their directories are new.
    unavailable: Vec<BrokerId>,
    /// The logs that brokers have described.
    logs: Vec<ReplicaLog>,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<ExitCode, Failure> {
    let mut offline = find_offline(cluster, arguments).await?;
    cluster.limit_timeout(RESPONSE_TIMEOUT);
    for broker in cluster.brokers().into_iter().map(BrokerId).filter(|_| !offline.is_empty()).collect::<Vec<_>>() {
        if let Err(error) = add_logs(cluster, broker, &mut offline).await {
            eprintln!("klamm: {}", printable(error));
        }
    }
    if !offline.is_empty() || output.is_json() {
        // Scripts get all rows. People would look for their topics among a hundred empty ones.
        let is_summed_up =
            |one: &&Offline| output.is_for_people() && arguments.topic.is_none() && one.is_empty_and_internal();
        let (summed_up, listed): (Vec<_>, Vec<_>) = offline.iter().partition(is_summed_up);
        if !listed.is_empty() || output.is_json() {
            output.print(&table(&listed, output))?;
        }
        if !summed_up.is_empty() {
            let count = text::plural(summed_up.len(), "partition");
            eprintln!("not listed: {count} of internal topics, with no records on the running replicas");
        }
    }
    if offline.is_empty() {
        eprintln!(
            "nothing to elect: these partitions have leaders. If one has just failed, try again when its session has ended"
        );
        return Ok(ExitCode::SUCCESS);
    }
    let electable = electable(cluster, &offline).await?;
    let mut is_complete = electable.len() == offline.len();
    if !electable.is_empty() && arguments.confirmation.confirm(&losses(&electable), "Elect these leaders?")? {
        for some in electable.chunks(ELECTIONS_PER_REQUEST) {
            is_complete &= elect(cluster, some).await?;
        }
        eprintln!("{AFTER_LOSS}");
    }
    Ok(if is_complete { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

async fn find_offline(cluster: &mut Cluster, arguments: &Arguments) -> Result<Vec<Offline>, Failure> {
    let mut topics = cluster.metadata(arguments.topic.as_deref().map(|name| vec![name])).await?.topics;
    topics.sort_by_key(|topic| (topic.is_internal, topic.name.clone()));
    let mut offline = Vec::new();
    for mut topic in topics {
        let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
        check(topic.error_code, None, format!("topic {name}"))?;
        topic.partitions.retain(|one| arguments.partition.is_none_or(|index| index == one.partition_index));
        if let Some(index) = arguments.partition.filter(|_| topic.partitions.is_empty()) {
            return Err(usage(format!("topic {name} has no partition {index}")));
        }
        topic.partitions.sort_by_key(|one| one.partition_index);
        for one in topic.partitions.into_iter().filter(|one| one.leader_id.0 < 0) {
            let partition = LeaderlessPartition {
                name: name.clone(),
                topic: TopicId(topic.topic_id),
                index: PartitionIndex(one.partition_index),
                leader_epoch: LeaderEpoch(one.leader_epoch),
            };
            let replicas = one.replica_nodes.iter().map(|id| BrokerId(id.0)).collect();
            let unavailable = one.offline_replicas.iter().map(|id| BrokerId(id.0)).collect();
            offline.push(Offline { partition, replicas, unavailable, logs: Vec::new() });
        }
    }
    Ok(offline)
}

/// Asks a broker for its logs. Returns the first error.
async fn add_logs(cluster: &mut Cluster, broker: BrokerId, offline: &mut [Offline]) -> Result<(), Error> {
    let here: Vec<&mut Offline> = offline.iter_mut().filter(|one| one.replicas.contains(&broker)).collect();
    if here.is_empty() {
        return Ok(());
    }
    let partitions: Vec<&LeaderlessPartition> = here.iter().map(|one| &one.partition).collect();
    let logs = cluster.take_connection(broker.0).await?.replica_logs(broker, &partitions).await?;
    let mut first_error = None;
    for (one, log) in here.into_iter().zip(logs) {
        match log {
            Ok(log) => one.logs.push(log),
            Err(refused) => drop(first_error.get_or_insert(refused)),
        }
    }
    first_error.map_or(Ok(()), |refused| Err(refused.into()))
}

impl Offline {
    /// The best logs that can lead. They are equal, and in the order of the replicas.
    fn best(&self) -> Vec<ReplicaLog> {
        let available = self.replicas.iter().filter_map(|id| self.logs.iter().find(|log| log.broker == *id));
        let mut logs: Vec<ReplicaLog> = available.copied().collect();
        let rank = |log: &ReplicaLog| (log.end_among(&self.logs), log.start);
        let best = logs.iter().map(rank).max();
        logs.retain(|log| Some(rank(log)) == best);
        logs
    }

    fn available(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.unavailable.contains(id))
    }

    /// The brokers whose logs are unknown, or may be in another directory.
    fn missing(&self) -> Vec<i32> {
        let is_missing =
            |id: &&BrokerId| self.unavailable.contains(id) || self.logs.iter().all(|log| log.broker != **id);
        self.replicas.iter().filter(is_missing).map(|id| id.0).collect()
    }

    /// How many offsets a known log has beyond the best one.
    fn known_loss(&self) -> Option<i64> {
        let end = self.best().first()?.end.offset;
        self.logs.iter().map(|log| log.end.offset.0.saturating_sub(end.0)).max()
    }

    fn is_empty_and_internal(&self) -> bool {
        is_internal(&self.partition.name)
            && !self.logs.is_empty()
            && self.logs.iter().all(|log| log.end.offset == Offset::ZERO)
    }

    fn name(&self) -> String {
        printable(format!("{}-{}", self.partition.name, self.partition.index))
    }
}

fn table(offline: &[&Offline], output: Output) -> Table {
    let mut table = Table::new(&["topic", "partition", "best replicas", "log end", "missing replicas", "known loss"]);
    for one in offline {
        let best = one.best();
        let loss = match one.known_loss() {
            Some(0) | None if !one.missing().is_empty() => (!output.is_json()).then_some("unknown").into(),
            known => Value::from(known),
        };
        table.row(cells![
            one.partition.name.clone(),
            one.partition.index.0,
            Value::from_iter(best.iter().map(|log| log.broker.0)),
            best.first().map(|log| log.end.offset.0),
            one.missing(),
            loss
        ]);
    }
    table
}

/// The partitions for which the controllers would elect a best replica. Prints why the others stay offline.
async fn electable<'a>(cluster: &mut Cluster, offline: &'a [Offline]) -> Result<Vec<&'a Offline>, Failure> {
    let response = cluster.ask(Destination::AnyBroker, |_| request(&[])).await?;
    check(response.error_code, None, "could not elect leaders")?;
    let accepts_choice = response.unknown_tagged_fields.contains_key(&ACCEPTED_LOGS_TAG);
    let is_electable = |one: &&Offline| {
        let name = one.name();
        match one.best().first().map(|log| log.broker) {
            None => eprintln!(
                "klamm: {name} has no running replica. Start one of its brokers, with an empty data directory if its disk is lost"
            ),
            Some(best) if !accepts_choice && one.available().next() != Some(best) => eprintln!(
                "klamm: these controllers would elect the first running replica of {name}, but broker {best} has the best log. Stop the \
                 brokers that are listed before it in `klamm topic describe`, and try again"
            ),
            Some(_) => return true,
        }
        false
    };
    Ok(offline.iter().filter(is_electable).collect())
}

fn losses(electable: &[&Offline]) -> String {
    let mut missing: Vec<i32> = electable.iter().flat_map(|one| one.missing()).collect();
    missing.sort_unstable();
    missing.dedup();
    let known: i64 = electable.iter().filter_map(|one| one.known_loss()).fold(0, i64::saturating_add);
    let mut text = format!("An unclean election is needed for {}.", text::counted(electable.len(), "partition"));
    if known > 0 {
        text += &format!(" Other running replicas have {known} offsets beyond the log end, which will be lost.");
    }
    if !missing.is_empty() {
        let brokers = missing.iter().map(i32::to_string).collect::<Vec<_>>().join(", ");
        text += &format!(
            " Records from the log end on are lost if only a missing replica has them (broker {brokers}), even acknowledged ones. \
             To lose nothing, start those brokers with their own data directories instead."
        );
    }
    text
}

fn request(partitions: &[&Offline]) -> ElectLeadersRequest {
    let topics = partitions.chunk_by(|one, next| one.partition.name == next.partition.name).map(|same_topic| {
        let indexes = same_topic.iter().map(|one| one.partition.index.0).collect();
        TopicPartitions::default().with_topic(topic_name(&same_topic[0].partition.name)).with_partitions(indexes)
    });
    let accepted: Vec<ReplicaLog> = partitions.iter().flat_map(|one| one.best()).collect();
    ElectLeadersRequest::default()
        .with_election_type(UNCLEAN)
        .with_topic_partitions(Some(topics.collect()))
        .with_unknown_tagged_field(ACCEPTED_LOGS_TAG, ReplicaLog::encode(&accepted))
}

/// Returns whether all these partitions have leaders now.
async fn elect(cluster: &mut Cluster, partitions: &[&Offline]) -> Result<bool, Failure> {
    let response = cluster.ask(Destination::AnyBroker, |_| request(partitions)).await?;
    check(response.error_code, None, "could not elect leaders")?;
    let mut elected = 0;
    let mut returned = 0;
    for topic in response.replica_election_results {
        for result in topic.partition_result {
            let what = format!("could not elect a leader for {}-{}", topic.topic.as_str(), result.partition_id);
            match check(result.error_code, result.error_message.as_deref(), what) {
                Ok(()) => elected += 1,
                Err(_) if result.error_code == ErrorCode::ElectionNotNeeded.code() => returned += 1,
                Err(error) => eprintln!("klamm: {}", printable(error)),
            }
        }
    }
    eprintln!("elected the leaders of {}", text::counted(elected, "partition"));
    if returned > 0 {
        eprintln!("{} had a leader again, and needed no election", text::counted(returned, "partition"));
    }
    Ok(elected + returned == partitions.len())
}
