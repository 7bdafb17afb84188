//! `klamm topic`: lists, describes, creates, alters, trims, copies and deletes topics.

pub(super) mod contract;
mod copy;
pub(super) mod create;
mod list;

use super::cluster::replicas;
use super::input::position::{Position, offsets_at, parse_position, starts_and_ends};
use super::input::previewed::PreviewedTopics;
use super::input::subscription::pattern;
use super::output::{Output, Table, cells, named, report_done};
use super::settings::{self, ResourceType, alter, settings_of};
use super::{ClusterCommand, Confirmation, FAILED, Failure, UNREACHABLE, printable, usage, with_cluster};
use crate::client::admin::LeaderIds;
use crate::client::{Cluster, Destination, Isolation, OffsetSpec, Partition, check, topic_name};
use crate::types::is_internal;
use crate::types::text::{counted, plural};
use crate::wire::ErrorCode;
use clap::Subcommand;
use contract::Consent;
use create::{NewTopic, TIMEOUT_MS, create, deletion_request};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{BrokerId, CreatePartitionsRequest};
use list::name_of;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::process::ExitCode;

/// Controllers refuse larger changes.
const DELETIONS_PER_REQUEST: usize = 10_000;

/// The subcommands of `klamm topic`.
#[derive(Subcommand, Clone, Debug)]
pub(super) enum Command {
    /// List topics.
    #[command(visible_alias = "ls")]
    List(list::Arguments),
    /// Show the partitions of a topic, with offsets and replicas, and its settings.
    #[command(visible_alias = "show", aliases = ["info", "get"])]
    Describe {
        /// Topic to describe.
        topic: String,
        /// Include settings with default values.
        #[arg(short, long)]
        all: bool,
    },
    /// Create topics.
    #[command(after_help = "Example:\n  klamm topic create invoices -p 6 retention.ms=7d segment.bytes=256MiB")]
    #[command(visible_alias = "add", alias = "new")]
    Create {
        /// Topics to create, and their settings; times and sizes can have units.
        #[arg(required = true, value_name = "TOPIC|NAME=VALUE")]
        topics: Vec<String>,
        /// Set the number of partitions [default: set by the cluster]
        #[arg(short, long, value_name = "COUNT")]
        partitions: Option<i32>,
        /// Set the replication factor [default: set by the cluster]
        #[arg(short, long, alias = "replication-factor", value_name = "COUNT")]
        replicas: Option<i16>,
        /// Set a topic setting [repeatable]
        #[arg(short, long = "config", value_name = "NAME=VALUE")]
        configs: Vec<String>,
        /// Succeed if the topic already exists.
        #[arg(long)]
        if_not_exists: bool,
        #[command(flatten)]
        consent: Consent,
    },
    /// Change the settings of a topic.
    #[command(after_help = "Example:\n  klamm topic alter orders retention.ms=1d max.message.bytes=")]
    #[command(visible_alias = "set", aliases = ["edit", "alter-config"])]
    Alter {
        /// Topic to change.
        topic: String,
        /// Settings to change; times and sizes can have units, and NAME= restores the default.
        #[arg(value_name = "NAME=VALUE", required_unless_present = "configs")]
        changes: Vec<String>,
        /// Change a setting [repeatable]
        #[arg(short, long = "config", alias = "set", value_name = "NAME=VALUE")]
        configs: Vec<String>,
        #[command(flatten)]
        consent: Consent,
    },
    /// Increase the number of partitions of a topic.
    #[command(
        after_help = "Afterwards, new records may go to a different partition than older ones with the same key. To keep
the records of each key in order, use `klamm topic copy --partitions` instead."
    )]
    AddPartitions {
        /// Topic to change.
        topic: String,
        /// Set the new number of partitions.
        #[arg(short, long, value_name = "COUNT")]
        partitions: i32,
    },
    /// Change the number of replicas of a topic, up or down.
    SetReplicas(replicas::Arguments),
    /// Delete the records before an offset or a time.
    #[command(after_help = "POSITION is an offset, end, -10 (keep the last ten offsets of each partition),
@2026-12-24T18:30 (UTC) or '@15min ago'.

Examples:
  klamm topic trim sessions --before @2026-12-24 --dry-run
  klamm topic trim sessions --before end --yes")]
    Trim {
        /// Topic to trim.
        topic: String,
        /// Delete the records before this position.
        #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
        before: String,
        /// Trim only these partitions, separated by commas.
        #[arg(short, long, value_name = "PARTITIONS", value_delimiter = ',')]
        partition: Vec<i32>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Copy a topic, optionally with another number of partitions.
    #[command(visible_alias = "cp")]
    Copy(copy::Arguments),
    /// Delete topics with all their records.
    #[command(visible_alias = "rm", aliases = ["remove", "del"])]
    Delete {
        /// Topics to delete.
        #[arg(required = true, value_name = "TOPIC")]
        topics: Vec<String>,
        /// Treat the names as regular expressions that match whole topic names.
        #[arg(short, long)]
        regex: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(super) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List(arguments) => list::run(cluster, arguments, output).await?,
            Command::Describe { topic, all } => return describe(cluster, output, topic, *all).await,
            Command::Create { topics, partitions, replicas, configs, if_not_exists, consent } => {
                // The name of a topic cannot contain `=`.
                let (settings, names): (Vec<_>, Vec<_>) = topics.iter().cloned().partition(|word| word.contains('='));
                let configs = &[&configs[..], &settings].concat();
                let template = NewTopic { name: "", partitions: *partitions, replicas: *replicas, configs };
                create_all(cluster, &names, template, *if_not_exists, *consent).await?;
            }
            Command::Alter { topic, changes, configs, consent } => {
                let changes = [&configs[..], changes].concat();
                if consent.to_alter(cluster, topic, &changes).await? {
                    alter(cluster, ResourceType::Topic, topic, &changes).await?;
                }
            }
            Command::AddPartitions { topic, partitions } => add_partitions(cluster, topic, *partitions).await?,
            Command::SetReplicas(arguments) => return replicas::run(cluster, arguments, output).await,
            Command::Trim { topic, before, partition, confirmation } => {
                trim(cluster, topic, before, partition, *confirmation).await?
            }
            Command::Copy(arguments) => return copy::run(cluster, arguments).await,
            Command::Delete { topics, regex, confirmation } => delete(cluster, topics, *regex, *confirmation).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn create_all(
    cluster: &mut Cluster,
    names: &[String],
    template: NewTopic<'_>,
    if_not_exists: bool,
    consent: Consent,
) -> Result<(), Failure> {
    if names.is_empty() {
        return Err(usage("no topic: add its name before the settings"));
    }
    for name in names {
        if !consent.to_change(cluster, name, &[], template.configs)? {
            continue;
        }
        match create(cluster, &NewTopic { name, ..template }).await {
            Ok(Some(partitions)) => {
                report_done(format_args!("created topic {name} with {}", counted(partitions, "partition")))
            }
            Ok(None) => report_done(format_args!("created topic {name}")),
            Err(Failure::Client(error))
                if if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists.code()) =>
            {
                report_done(format_args!("topic {name} exists already"));
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

async fn add_partitions(cluster: &mut Cluster, topic: &str, partitions: i32) -> Result<(), Failure> {
    if is_internal(topic) {
        return Err(usage(format!(
            "cannot add partitions to {topic}: most groups or transactions would lose their stored state at the next restart. To \
             spread its load, run klamm cluster rebalance"
        )));
    }
    let wanted = CreatePartitionsTopic::default().with_name(topic_name(topic)).with_count(partitions);
    let request =
        CreatePartitionsRequest::default().with_topics(vec![wanted.with_assignments(None)]).with_timeout_ms(TIMEOUT_MS);
    for result in cluster.ask(Destination::Controller, |_| request).await?.results {
        check(result.error_code, result.error_message.as_deref(), format!("topic {topic}"))?;
    }
    report_done(format_args!("topic {topic} now has {}", plural(partitions, "partition")));
    Ok(())
}

/// Prints the tables even if offsets are missing, but then the exit code is that of the failure.
async fn describe(cluster: &mut Cluster, output: Output, name: &str, all: bool) -> Result<ExitCode, Failure> {
    let mut code = ExitCode::SUCCESS;
    let topic = cluster.current_topic(name).await?;
    let leaders: BTreeSet<BrokerId> = topic.partitions.iter().map(|partition| partition.leader_id).collect();
    let offline = topic.partitions.iter().filter(|partition| partition.leader_id.0 < 0);
    let offline: Vec<String> = offline.map(|partition| partition.partition_index.to_string()).collect();
    if !offline.is_empty() {
        eprintln!(
            "klamm: no leader for {} ({}); see klamm cluster health",
            counted(offline.len(), "partition"),
            offline.join(", ")
        );
        code = ExitCode::from(FAILED);
    }
    let mut starts = HashMap::new();
    let mut ends = HashMap::new();
    for leader in leaders.into_iter().filter(|leader| leader.0 >= 0) {
        let led = || topic.partitions.iter().filter(|partition| partition.leader_id == leader);
        for (found, moment) in [(&mut starts, OffsetSpec::Start), (&mut ends, OffsetSpec::End)] {
            let places = led().map(|partition| ((name.to_owned(), partition.partition_index), moment));
            match cluster.offsets(places, Isolation::ReadUncommitted).await {
                Ok(offsets) => found.extend(offsets),
                // A topic is often described because a broker is down.
                Err(error) if error.is_retriable() => {
                    eprintln!("klamm: no offsets from broker {}: {}", leader.0, printable(&error));
                    code = ExitCode::from(if error.code().is_some() { FAILED } else { UNREACHABLE });
                    break;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    let mut partitions = Table::new(&["partition", "leader", "replicas", "in sync", "start", "end", "offsets"]);
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| Value::from(id.0)).collect::<Value>();
    let mut found: Vec<_> = topic.partitions.iter().collect();
    found.sort_by_key(|partition| partition.partition_index);
    for partition in &found {
        let key = (name.to_owned(), partition.partition_index);
        let start = starts.get(&key).copied();
        let end = ends.get(&key).copied();
        let leader = Some(partition.leader_id.0).filter(|id| *id >= 0);
        partitions.row(cells![
            partition.partition_index,
            leader,
            ids(&partition.replica_nodes),
            ids(&partition.isr_nodes),
            start,
            end,
            end.zip(start).map(|(end, start)| end - start)
        ]);
    }
    if output.is_for_people() {
        let bytes = list::bytes(cluster).await.unwrap_or_default();
        let size = |index| bytes.get(&(name.to_owned(), index)).copied().into();
        partitions.column("bytes", found.iter().map(|partition| size(partition.partition_index)));
    }
    let settings = settings::table(settings_of(cluster, ResourceType::Topic, name).await?, all);
    let mut tables = vec![("partitions", partitions), ("settings", settings)];
    tables.extend(super::tier::status::of_topic(cluster, name).await.map(|table| ("bucket", table)));
    output.print_all(&tables)?;
    Ok(code)
}

/// The number of offsets between two positions. It is an upper bound for the number of records.
fn offsets_between(from: &BTreeMap<Partition, i64>, to: &BTreeMap<Partition, i64>) -> i64 {
    to.iter().map(|(partition, to)| (to - from.get(partition).copied().unwrap_or(0)).max(0)).sum()
}

async fn trim(
    cluster: &mut Cluster,
    topic: &str,
    before: &str,
    wanted: &[i32],
    confirmation: Confirmation,
) -> Result<(), Failure> {
    let found = cluster.current_topic(topic).await?;
    let previewed = PreviewedTopics::look_up(cluster, vec![topic]).await?;
    let indexes = found.partitions.iter().map(|partition| partition.partition_index);
    if let Some(missing) = wanted.iter().find(|wanted| !indexes.clone().any(|index| index == **wanted)) {
        return Err(usage(format!("topic {topic} has no partition {missing}")));
    }
    let partitions: Vec<Partition> = indexes
        .filter(|index| wanted.is_empty() || wanted.contains(index))
        .map(|index| (topic.to_owned(), index))
        .collect();
    let starts = offsets_at(cluster, &partitions, Position::Spec(OffsetSpec::Start)).await?;
    let to = offsets_at(cluster, &partitions, parse_position(before).map_err(usage)?).await?;
    let count = offsets_between(&starts, &to);
    let preview = format!(
        "This deletes up to {} of {topic} in {}.",
        plural(count, "record"),
        plural(partitions.len(), "partition")
    );
    if !confirmation.confirm(&preview, "Delete these records?")? {
        return Ok(());
    }
    previewed.check_unchanged(cluster).await?;
    let admin = cluster.admin();
    admin.delete_records(&to, &admin.leaders(to.keys()).await?, TIMEOUT_MS).await.complete()?;
    report_done(format_args!("deleted up to {} of {topic}", counted(count, "record")));
    Ok(())
}

async fn delete(
    cluster: &mut Cluster,
    names: &[String],
    regex: bool,
    confirmation: Confirmation,
) -> Result<(), Failure> {
    let all = cluster.metadata(None).await?.topics;
    let mut wanted = BTreeSet::new();
    let existing = BTreeSet::from_iter(all.iter().map(name_of));
    for name in names {
        let matching = if regex {
            let whole = pattern(&format!("^(?:{name})$"))?;
            Vec::from_iter(existing.iter().copied().filter(|topic| whole.is_match(topic)))
        } else {
            Vec::from_iter(existing.get(name.as_str()).copied())
        };
        if matching.is_empty() {
            check(ErrorCode::UnknownTopicOrPartition.code(), None, format!("topic {name}"))?;
        }
        wanted.extend(matching);
    }
    // A regular expression never matches internal topics. They must be named in full.
    let is_wanted = |topic: &&MetadataResponseTopic| wanted.contains(name_of(topic)) && !(regex && topic.is_internal);
    let topics: Vec<&MetadataResponseTopic> = all.iter().filter(is_wanted).collect();
    let previewed = PreviewedTopics::of(topics.iter().copied());
    let led = topics.iter().flat_map(|topic| {
        let led = topic.partitions.iter().filter(|partition| partition.leader_id.0 >= 0);
        led.map(|partition| ((name_of(topic).to_owned(), partition.partition_index), partition.leader_id.0))
    });
    let counts = count_records(cluster, led.collect()).await?;
    let mut preview = String::from("This deletes topics with all their records:\n");
    for topic in &topics {
        let name = name_of(topic);
        let unknown = match topic.partitions.iter().filter(|partition| partition.leader_id.0 < 0).count() {
            0 => String::new(),
            count => format!(", and an unknown number in {} without a leader", counted(count, "partition")),
        };
        let records = plural(counts.get(name).copied().unwrap_or(0), "record");
        preview += &format!("  {name}: {}, up to {records}{unknown}\n", plural(topic.partitions.len(), "partition"));
        preview.extend(crate::tools::losses::for_topic(name).map(|loss| format!("    {loss}\n")));
    }
    if !confirmation.confirm(&preview, "Delete these topics?")? {
        return Ok(());
    }
    previewed.check_unchanged(cluster).await?;
    for some in topics.chunks(DELETIONS_PER_REQUEST) {
        let names = some.iter().map(|topic| name_of(topic));
        let response = cluster.ask(Destination::Controller, |version| deletion_request(names, version));
        for result in response.await?.responses {
            let name = result.name.map(|name| name.to_string()).unwrap_or_default();
            check(result.error_code, result.error_message.as_deref(), format!("topic {name}"))?;
        }
    }
    report_done(format_args!("deleted {}", named("topic", &topics.into_iter().map(name_of).collect::<Vec<_>>())));
    Ok(())
}

/// For each topic, the most records that it can have, also behind an open transaction.
async fn count_records(cluster: &mut Cluster, leaders: LeaderIds) -> Result<HashMap<String, i64>, Failure> {
    let mut counts = HashMap::new();
    let mut add = |(topic, _): Partition, count: i64| *counts.entry(topic).or_default() += count.max(0);
    let found = cluster.admin().offset_ranges(&leaders).await.found;
    // A leader may have moved.
    let missing = Vec::from_iter(leaders.into_keys().filter(|partition| !found.contains_key(partition)));
    found.into_iter().for_each(|(partition, range)| add(partition, range.end - range.start));
    if !missing.is_empty() {
        let (starts, ends) = starts_and_ends(cluster, &missing, Isolation::ReadUncommitted).await?;
        for (partition, end) in ends {
            let start = starts.get(&partition).copied().unwrap_or(end);
            add(partition, end - start);
        }
    }
    Ok(counts)
}
