//! `klamm topic list`, and the sizes of partitions.

use crate::client::{Cluster, Error, Isolation, Partition};
use crate::cluster::nodes;
use crate::input::position::starts_and_ends;
use crate::input::subscription::pattern;
use crate::output::{Output, Table, cells};
use crate::types::text::counted;
use crate::{Failure, printable};
use clap::{Args, ValueEnum};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// The timeout for figures that the user has not asked for.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Arguments of `klamm topic list`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The size counts the largest replica of each partition. The number of records is an upper bound:
compaction and transactions leave offsets without records.

On a terminal, both figures appear by default. They leave out a broker that does not respond within two
seconds. With --sizes or --sort size, the command waits longer.

Example:
  klamm topic list --sort size"
)]
pub struct Arguments {
    /// List only topics whose names contain a match of this regular expression.
    #[arg(value_name = "PATTERN")]
    pattern: Option<String>,
    /// Include internal topics.
    #[arg(long)]
    internal: bool,
    /// Show each topic's number of records and size, even if the output is not a terminal.
    #[arg(long)]
    sizes: bool,
    /// Sort by name, or by size with the largest topic first.
    #[arg(long, value_name = "ORDER", default_value = "name")]
    sort: Order,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Order {
    Name,
    Size,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments, output: Output) -> Result<(), Failure> {
    let wanted = arguments.pattern.as_deref().map(pattern).transpose()?;
    let mut topics = cluster.metadata(None).await?.topics;
    topics.retain(|topic| {
        (arguments.internal || !topic.is_internal)
            && wanted.as_ref().is_none_or(|wanted| wanted.is_match(name_of(topic)))
    });
    topics.sort_by(|a, b| name_of(a).cmp(name_of(b)));
    let asks_for_sizes = arguments.sizes || arguments.sort == Order::Size;
    let sizes = match (asks_for_sizes, output.is_for_people()) {
        (true, _) => Some((records(cluster, &topics).await?, bytes(cluster).await?)),
        (false, true) => {
            cluster.limit_timeout(SHORT_TIMEOUT);
            Some((available_records(cluster, &topics).await, available_bytes(cluster, &topics).await))
        }
        (false, false) => None,
    };
    if let Some((_, bytes)) = sizes.as_ref().filter(|_| arguments.sort == Order::Size) {
        topics.sort_by_cached_key(|topic| std::cmp::Reverse(sum(topic, bytes)));
    }
    let mut table = Table::new(&["topic", "partitions", "replicas"]);
    for topic in &topics {
        let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).min().unwrap_or(0);
        table.row(cells![name_of(topic), topic.partitions.len(), replicas]);
    }
    if let Some((records, bytes)) = &sizes {
        table.column("records", topics.iter().map(|topic| sum(topic, records).into()));
        table.column("bytes", topics.iter().map(|topic| sum(topic, bytes).into()));
    }
    output.print(&table)
}

pub(super) fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_ref().map_or("", |name| name.as_str())
}

/// The size of each partition's largest replica.
pub(crate) async fn bytes(cluster: &mut Cluster) -> Result<HashMap<Partition, u64>, Failure> {
    let partitions = nodes::partitions(cluster).await?.partitions.into_iter();
    Ok(partitions.filter_map(|(partition, state)| Some((partition, state.sizes.into_values().max()?))).collect())
}

/// Like [`records`], but a leader that fails causes only a warning.
async fn available_records(cluster: &mut Cluster, topics: &[MetadataResponseTopic]) -> HashMap<Partition, u64> {
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let mut counts = HashMap::new();
    for leader in partitions.map(|partition| partition.leader_id.0).collect::<BTreeSet<_>>() {
        let mut led = topics.to_vec();
        led.iter_mut().for_each(|topic| topic.partitions.retain(|partition| partition.leader_id.0 == leader));
        led.retain(|topic| !topic.partitions.is_empty());
        match records(cluster, &led).await {
            Ok(found) => counts.extend(found),
            Err(failure) => eprintln!("klamm: no numbers of records from broker {leader}: {}", printable(failure)),
        }
    }
    counts
}

/// Like [`bytes`], but a failure causes only a warning. Many users may list topics but not describe the cluster.
async fn available_bytes(cluster: &mut Cluster, topics: &[MetadataResponseTopic]) -> HashMap<Partition, u64> {
    let found = bytes(cluster).await.inspect_err(|failure| eprintln!("klamm: {}", printable(failure)));
    let Ok(found) = found else { return HashMap::new() };
    if let missing @ 1.. = topics.iter().filter(|topic| sum(topic, &found).is_none()).count() {
        eprintln!("klamm: no size of {}: no replica of a partition reported it in time", counted(missing, "topic"));
    }
    found
}

/// The number of offsets in each partition that has a leader. Topics that are being created or deleted have none.
async fn records(cluster: &mut Cluster, topics: &[MetadataResponseTopic]) -> Result<HashMap<Partition, u64>, Failure> {
    let is_changing = |error: &Error| error.code().is_some() && error.is_retriable();
    match count_offsets(cluster, topics).await {
        Err(error) if is_changing(&error) => {}
        counts => return Ok(counts?),
    }
    let mut counts = HashMap::new();
    for topic in topics.chunks(1) {
        match count_offsets(cluster, topic).await {
            Err(error) if is_changing(&error) => {}
            found => counts.extend(found?),
        }
    }
    Ok(counts)
}

async fn count_offsets(
    cluster: &mut Cluster,
    topics: &[MetadataResponseTopic],
) -> Result<HashMap<Partition, u64>, Error> {
    let mut led = Vec::new();
    for topic in topics {
        let partitions = topic.partitions.iter().filter(|partition| partition.leader_id.0 >= 0);
        led.extend(partitions.map(|partition| (name_of(topic).to_owned(), partition.partition_index)));
    }
    let (starts, ends) = starts_and_ends(cluster, &led, Isolation::ReadUncommitted).await?;
    let count = |(partition, end): (Partition, i64)| {
        let count = u64::try_from(end - starts.get(&partition)?).ok()?;
        Some((partition, count))
    };
    Ok(ends.into_iter().filter_map(count).collect())
}

/// `None` if the number of a partition is unknown.
fn sum(topic: &MetadataResponseTopic, numbers: &HashMap<Partition, u64>) -> Option<u64> {
    topic.partitions.iter().map(|partition| numbers.get(&(name_of(topic).to_owned(), partition.partition_index))).sum()
}
