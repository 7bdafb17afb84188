//! `klamm txn`: lists transactions, and finds and aborts hanging ones, which block consumers that read committed records.

use super::output::{Output, Table, report_done};
use super::{ClusterCommand, Confirmation, Failure, position, usage, with_cluster};
use crate::client::{Cluster, Destination, check, text, topic_name};
use crate::types::parse_duration;
use crate::wire::ErrorCode;
use clap::Subcommand;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::describe_producers_response::ProducerState;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest, TransactionalId,
    WriteTxnMarkersRequest,
};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

/// The subcommands of `klamm txn`.
#[derive(Subcommand, Clone, Debug)]
pub(in crate::cli) enum Command {
    /// List transactional IDs with the state of their transactions.
    #[command(visible_alias = "ls")]
    List,
    /// Show the transaction of a transactional ID, with its age and partitions.
    #[command(visible_alias = "show", aliases = ["info", "get"])]
    Describe {
        /// Transactional ID.
        id: String,
    },
    /// Find open transactions that no coordinator will complete.
    #[command(
        after_help = "A hanging transaction blocks consumers that read only committed records. Set --older to at least
transaction.max.timeout.ms: a younger transaction may still be in use."
    )]
    Hanging {
        /// Search only this topic.
        #[arg(short, long)]
        topic: Option<String>,
        /// Show only transactions whose last record is at least this old.
        #[arg(long, value_name = "TIME", default_value = "15min", value_parser = parse_duration)]
        older: Duration,
    },
    /// Abort a hanging transaction in one partition.
    Abort {
        /// Topic of the partition.
        topic: String,
        /// Partition with the transaction.
        partition: i32,
        /// Abort the transaction of this producer, as shown by `klamm txn hanging`.
        #[arg(long, value_name = "ID")]
        producer_id: i64,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

pub(in crate::cli) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    let output = arguments.output;
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List => list(cluster, output).await?,
            Command::Describe { id } => describe(cluster, output, id).await?,
            Command::Hanging { topic, older } => hanging(cluster, output, topic.as_deref(), *older).await?,
            Command::Abort { topic, partition, producer_id, confirmation } => {
                abort(cluster, topic, *partition, *producer_id, *confirmation).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// The transactional ID, producer ID and state of each transaction.
async fn transactions(cluster: &mut Cluster) -> Result<Vec<(String, i64, String)>, Failure> {
    let mut found = Vec::new();
    for broker in cluster.brokers() {
        let response = cluster.ask(Destination::Broker(broker), |_| ListTransactionsRequest::default()).await?;
        check(response.error_code, None, format!("could not list transactions of broker {broker}"))?;
        let states = response.transaction_states.into_iter();
        found
            .extend(states.map(|s| (s.transactional_id.to_string(), s.producer_id.0, s.transaction_state.to_string())));
    }
    found.sort();
    Ok(found)
}

async fn list(cluster: &mut Cluster, output: Output) -> Result<(), Failure> {
    let mut table = Table::new(&["transactional id", "producer id", "state"]);
    for (id, producer, state) in transactions(cluster).await? {
        table.row([id.into(), producer.into(), state.into()]);
    }
    output.print(&table)
}

async fn describe(cluster: &mut Cluster, output: Output, id: &str) -> Result<(), Failure> {
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(text(id))]);
    let mut table = Table::new(&[
        "transactional id",
        "producer id",
        "epoch",
        "state",
        "open seconds",
        "timeout seconds",
        "partitions",
    ]);
    for state in cluster.ask(Destination::Transaction(id), |_| request).await?.transaction_states {
        check(state.error_code, None, format!("transactional id {id}"))?;
        let open =
            (state.transaction_start_time_ms > 0).then(|| (position::now() - state.transaction_start_time_ms) / 1000);
        let partitions =
            state.topics.iter().flat_map(|t| t.partitions.iter().map(|p| format!("{}-{p}", t.topic.as_str())));
        table.row([
            id.into(),
            state.producer_id.0.into(),
            state.producer_epoch.into(),
            state.transaction_state.to_string().into(),
            open.into(),
            (state.transaction_timeout_ms / 1000).into(),
            partitions.collect::<Vec<_>>().into(),
        ]);
    }
    output.print(&table)
}

/// The active producers of a partition.
async fn producers(cluster: &mut Cluster, leader: i32, topic: &str, index: i32) -> Result<Vec<ProducerState>, Failure> {
    let asked = TopicRequest::default().with_name(topic_name(topic)).with_partition_indexes(vec![index]);
    let request = DescribeProducersRequest::default().with_topics(vec![asked]);
    let response = cluster.ask(Destination::Broker(leader), |_| request).await?;
    let mut producers = Vec::new();
    for partition in response.topics.into_iter().flat_map(|topic| topic.partitions) {
        check(partition.error_code, partition.error_message.as_deref(), format!("{topic}-{index}"))?;
        producers.extend(partition.active_producers);
    }
    Ok(producers)
}

async fn hanging(cluster: &mut Cluster, output: Output, topic: Option<&str>, older: Duration) -> Result<(), Failure> {
    let is_open = |state: &str| ["Ongoing", "PrepareCommit", "PrepareAbort"].contains(&state);
    let known = transactions(cluster).await?.into_iter().filter(|(_, _, state)| is_open(state));
    let known: BTreeSet<i64> = known.map(|(_, producer, _)| producer).collect();
    let mut table = Table::new(&["topic", "partition", "producer id", "epoch", "first offset", "idle seconds"]);
    for found in cluster.metadata(topic.map(|topic| vec![topic])).await?.topics {
        let name = found.name.map(|name| name.to_string()).unwrap_or_default();
        check(found.error_code, None, format!("topic {name}"))?;
        for partition in found.partitions.iter().filter(|partition| partition.leader_id.0 >= 0) {
            let index = partition.partition_index;
            for producer in producers(cluster, partition.leader_id.0, &name, index).await? {
                let idle_ms = position::now() - producer.last_timestamp;
                let is_old = u128::try_from(idle_ms).is_ok_and(|idle| idle >= older.as_millis());
                if producer.current_txn_start_offset >= 0 && is_old && !known.contains(&producer.producer_id.0) {
                    table.row([
                        name.clone().into(),
                        index.into(),
                        producer.producer_id.0.into(),
                        producer.producer_epoch.into(),
                        producer.current_txn_start_offset.into(),
                        (idle_ms / 1000).into(),
                    ]);
                }
            }
        }
    }
    output.print(&table)
}

async fn abort(
    cluster: &mut Cluster,
    topic: &str,
    index: i32,
    producer_id: i64,
    confirmation: Confirmation,
) -> Result<(), Failure> {
    let found = cluster.current_topic(topic).await?;
    let leader = found.partitions.iter().find(|partition| partition.partition_index == index);
    let leader = leader.ok_or_else(|| usage(format!("{topic} has no partition {index}")))?.leader_id.0;
    if leader < 0 {
        return Ok(check(ErrorCode::LeaderNotAvailable.code(), None, format!("{topic}-{index}"))?);
    }
    let producers = producers(cluster, leader, topic, index).await?;
    let open = producers.iter().find(|p| p.producer_id.0 == producer_id && p.current_txn_start_offset >= 0);
    let open =
        open.ok_or_else(|| usage(format!("producer {producer_id} has no open transaction in {topic}-{index}")))?;
    let from = open.current_txn_start_offset;
    let preview = format!(
        "This aborts the transaction of producer {producer_id} in partition {index} of {topic}, open since offset {from}."
    );
    if !confirmation.confirm(&preview, "Abort this transaction?")? {
        return Ok(());
    }
    let part = WritableTxnMarkerTopic::default().with_name(topic_name(topic)).with_partition_indexes(vec![index]);
    let marker = WritableTxnMarker::default()
        .with_producer_id(open.producer_id)
        .with_producer_epoch(open.producer_epoch as i16)
        .with_coordinator_epoch(open.coordinator_epoch)
        .with_transaction_result(false)
        .with_topics(vec![part]);
    let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
    for marker in cluster.ask(Destination::Broker(leader), |_| request).await?.markers {
        for partition in marker.topics.into_iter().flat_map(|topic| topic.partitions) {
            check(partition.error_code, None, format!("{topic}-{index}"))?;
        }
    }
    report_done(format_args!("aborted the transaction of producer {producer_id} in {topic}-{index}"));
    Ok(())
}
