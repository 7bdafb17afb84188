//! `klamm topic copy`: copies the records of a topic to another one, optionally with another number of partitions.
//!
//! Invariants:
//! * records of one key keep their order: each key has one partition in both topics, and partitions are read in order;
//! * records that are committed at the start are copied with their keys, headers and timestamps; later ones are not.

use super::create::{NewTopic, create};
use crate::client::{Cluster, Isolation, Message, Partition, Producer, Reader};
use crate::connection::offline::{Offline, partitions_of};
use crate::input::keys::{each_key, parse_partitioner};
use crate::input::position::starts_and_ends;
use crate::input::timestamps::TimestampCheck;
use crate::output::progress::Progress;
use crate::record::Partitioner;
use crate::settings::{ResourceType, Setting, settings_of};
use crate::tools::placement::{KeySample, SAMPLED_OFFSETS};
use crate::types::text::plural;
use crate::wire::ErrorCode;
use crate::{FAILED, Failure, report_retries, report_wait, usage};
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::process::ExitCode;

/// Arguments of `klamm topic copy`.
#[derive(clap::Args, Clone, Debug)]
#[command(
    after_help = "The command copies the records that exist when it starts, with their keys, headers and timestamps. By
default, it skips aborted records, and reads each partition only up to its first open transaction. At a
damaged record batch, it stops with exit code 1.

If both topics have the same number of partitions, records keep their partitions. Otherwise the command
finds the partitioner that fits the latest keys of the original, names it, and uses it. Records with
the same key keep their order if they come from the same partition.

A new copy gets the original's topic settings, but the cluster's default replication factor. If the copy
uses LogAppendTime, the broker replaces the timestamps.

If the target topic exists, the command appends to it. To avoid duplicates after an interrupted run,
delete the target topic before you try again.

If partitions of the original have no leader, the command copies the others and exits with 1. Copy the
missing ones later with --only PARTITIONS.

Example:
  klamm topic copy orders orders-v2 -p 24"
)]
pub struct Arguments {
    /// Topic to copy.
    from: String,
    /// Name of the copy, which is created if it does not exist.
    to: String,
    /// Settings in which a new copy differs from the original.
    #[arg(value_name = "NAME=VALUE")]
    changes: Vec<String>,
    /// Set the number of partitions of a new copy [default: same as the original]
    #[arg(short, long, value_name = "COUNT")]
    partitions: Option<i32>,
    /// Copy only these partitions of the original, separated by commas.
    #[arg(long, value_name = "PARTITIONS", value_delimiter = ',')]
    only: Vec<i32>,
    /// Place keys with this hash: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama).
    #[arg(long, value_name = "NAME", value_parser = parse_partitioner)]
    partitioner: Option<Partitioner>,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let Arguments { from, to, changes, partitions, only, partitioner } = arguments;
    if from == to {
        return Err(usage("cannot copy a topic to itself"));
    }
    let mut sources = partitions_of(cluster, from).await?;
    let source_count = sources.len();
    let mut count = partitions.unwrap_or(source_count as i32);
    if let Some(missing) = only.iter().find(|index| !(0..sources.len() as i32).contains(index)) {
        return Err(usage(format!("topic {from} has no partition {missing}")));
    }
    sources.retain(|(_, index)| only.is_empty() || only.contains(index));
    let settings = settings_of(cluster, ResourceType::Topic, from).await?;
    let is_kept = |setting: &&Setting| changes.iter().all(|change| change.split('=').next() != Some(&setting.name));
    let configs: Vec<String> =
        settings.iter().filter(is_kept).filter_map(Setting::topic_override).chain(changes.clone()).collect();
    let created =
        create(cluster, &NewTopic { name: to, partitions: Some(count), replicas: None, configs: &configs }).await;
    match created {
        Err(Failure::Client(error)) if error.code() == Some(ErrorCode::TopicAlreadyExists.code()) => {
            let existing = cluster.current_topic(to).await?.partitions.len();
            count = existing as i32;
            if !changes.is_empty() {
                return Err(usage(format!("topic {to} already exists: change its settings with `klamm topic alter`")));
            }
            if partitions.is_some_and(|wanted| wanted as usize != existing) {
                return Err(usage(format!("topic {to} already exists with {}", plural(existing, "partition"))));
            }
            let targets = partitions_of(cluster, to).await?;
            let offline = Offline::among(cluster, &targets).await?;
            if !offline.is_empty() {
                offline.report("nothing is copied, because any key can belong there");
                return Ok(ExitCode::from(FAILED));
            }
            if only.is_empty() {
                warn_of_records(cluster, to, &targets).await?;
            }
        }
        Ok(_) => {}
        Err(failure) => return Err(failure),
    }
    let offline = Offline::among(cluster, &sources).await?;
    let left_out: Vec<String> = offline.iter().map(|(_, index)| index.to_string()).collect();
    offline.report(&format!("copy the records there later, with --only {}", left_out.join(",")));
    let sources = offline.others(&sources);
    let partitioner = match partitioner {
        None if count as usize != source_count => Some(find_partitioner(cluster, &sources, source_count).await?),
        chosen => *chosen,
    };
    copy(cluster, &sources, to, partitioner).await?;
    Ok(offline.exit_code())
}

/// Warns if an existing topic has records, as after an earlier copy.
async fn warn_of_records(cluster: &mut Cluster, topic: &str, partitions: &[Partition]) -> Result<(), Failure> {
    let (starts, ends) = starts_and_ends(cluster, partitions, Isolation::ReadUncommitted).await?;
    if ends != starts {
        eprintln!("klamm: warning: topic {topic} already has records; those of an earlier copy will be there twice");
    }
    Ok(())
}

async fn find_partitioner(cluster: &mut Cluster, sources: &[Partition], count: usize) -> Result<Partitioner, Failure> {
    let (starts, ends) = starts_and_ends(cluster, sources, cluster.settings().isolation).await?;
    let tails =
        ends.iter().map(|(partition, end)| (partition.clone(), starts[partition].max(end - SAMPLED_OFFSETS)..*end));
    let mut sample = KeySample::new(count);
    each_key(cluster, tails.collect(), |(_, index), key, _| sample.add(*index, key)).await?;
    let (partitioner, reason) = sample.choose();
    if let Some(reason) = reason {
        eprintln!("klamm: {reason}; --partitioner chooses another");
    }
    Ok(partitioner)
}

/// Without a partitioner, records keep their partitions.
async fn copy(
    cluster: &mut Cluster,
    sources: &[Partition],
    to: &str,
    partitioner: Option<Partitioner>,
) -> Result<(), Failure> {
    let (starts, mut ends) = starts_and_ends(cluster, sources, cluster.settings().isolation).await?;
    ends.retain(|partition, end| starts.get(partition).is_none_or(|start| start < end));
    let total: i64 = ends.iter().map(|(partition, end)| end - starts.get(partition).copied().unwrap_or(0)).sum();
    let progress = Progress::new(Some(total as u64));
    let timestamps = TimestampCheck::for_topic(cluster, to).await;
    let producer =
        Producer::new(cluster, to).await?.on_wait(report_retries).partitioner(partitioner.unwrap_or_default());
    let mut producer = producer.limit_bytes(cluster.admin().message_bytes_max(to).await);
    let left: HashMap<Partition, i64> = ends.keys().map(|partition| (partition.clone(), starts[partition])).collect();
    let mut reader = if left.is_empty() { None } else { Some(Reader::new(cluster, left).await?.on_wait(report_wait)) };
    while let Some(reader) = reader.as_mut().filter(|_| !ends.is_empty()) {
        let chunk = reader.next().await?;
        let Some(end) = ends.get(&chunk.partition).copied() else { continue };
        let mut records = Vec::new();
        chunk.each(|offset, batch, record| {
            if offset.0 >= end {
                return ControlFlow::Break(());
            }
            let headers = record.headers.map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec)));
            let key = record.key.map(<[u8]>::to_vec);
            let value = record.value.map(<[u8]>::to_vec);
            records.push((key, value, headers.collect::<Vec<_>>(), record.timestamp(batch).0));
            ControlFlow::Continue(())
        })?;
        for (key, value, headers, timestamp) in &records {
            let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
            let key = key.as_deref();
            let value = value.as_deref();
            let message = Message {
                key,
                value,
                headers: &[],
                timestamp: *timestamp,
                partition: partitioner.is_none().then_some(chunk.partition.1),
            };
            timestamps.iter().for_each(|timestamps| timestamps.check(*timestamp));
            producer.write_with_raw_headers(&message, &headers).await?;
        }
        progress.add(records.len() as u64);
        if chunk.next_offset >= end {
            ends.remove(&chunk.partition);
        }
    }
    producer.flush().await?;
    eprintln!("klamm: copied {} to {to}", plural(producer.sent(), "record"));
    Ok(())
}
