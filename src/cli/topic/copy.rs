//! `klamm topic copy`: copies the records of a topic to another one, optionally with another number of partitions.
//!
//! Invariants:
//! * records of one key keep their order: each key has one partition in both topics, and partitions are read in order;
//! * records that exist at the start are copied with their keys, headers and timestamps, or the command names them and exits with 1.

use super::contract::is_of_contract;
use super::create::{NewTopic, create, deletion_request};
use crate::client::{Cluster, Destination, Isolation, Partition, Producer};
use crate::connection::offline::{Offline, partitions_of};
use crate::input::keys::parse_partitioner;
use crate::input::position::{now, starts_and_ends};
use crate::input::target::{report_notes, subject_lookup};
use crate::output::gaps;
use crate::output::progress::Progress;
use crate::record::{Compression, Partitioner};
use crate::settings::{ResourceType, Setting, settings_of};
use crate::tools::scan::{self, Cause, Cursor, Examined, Flow, Gap, Limits, Scan, Selection, Source, Visitor, Wait};
use crate::tools::write::{self, Place, Target, Writer};
use crate::types::TimestampMs;
use crate::types::text::plural;
use crate::wire::ErrorCode;
use crate::{FAILED, Failure, report_retries, usage};
use std::process::ExitCode;

/// Arguments of `klamm topic copy`.
#[derive(clap::Args, Clone, Debug)]
#[command(
    after_help = "The command copies the records that exist when it starts, with their keys, headers and timestamps. By
default, it skips aborted records, and waits for open transactions for up to request.timeout.ms. If one is
still open then, it copies that partition only up to the transaction, names the rest, and exits with 1. At
a damaged record batch, it stops with exit code 1. Records that are written meanwhile are left out, even
if their transaction began earlier, so stop the producers if the copy must have whole transactions.

If the target already has keys, the command places records with the partitioner that fits them. Otherwise
records keep their partitions if both topics have equally many, or else the command finds the partitioner
that fits the latest keys of the original, names it, and uses it. Records with the same key keep their
order if they come from the same partition.

A new copy gets the original's topic settings and its number of replicas; for another number, create the
topic first. Records are compressed as in the original, unless you set -X compression.type. If the copy
uses LogAppendTime, the broker replaces the timestamps.

Without --force, the command refuses records that the target's shorter retention would delete at once,
and records without a schema if the target has a subject in Avro or Protobuf.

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
    /// Copy records even if the target would lose them or does not expect them.
    #[arg(long)]
    force: bool,
}

/// The topic that the command has found or made.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Prepared {
    Created,
    Existing,
    /// It exists, and a partition has no leader.
    Offline,
}

/// Writes the records of a scan.
struct Copier {
    writer: Writer,
    /// Those of the current response.
    records: Vec<CopiedRecord>,
    /// Whether the user has chosen no compression.
    follows_compression: bool,
    progress: Progress,
}

struct CopiedRecord {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    timestamp: i64,
    partition: i32,
    compression: Compression,
}

pub async fn run(cluster: &mut Cluster, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let Arguments { from, to, only, .. } = arguments;
    if from == to {
        return Err(usage("cannot copy a topic to itself"));
    }
    let options = write::Options {
        source: Some(from.clone()),
        partitioner: arguments.partitioner,
        is_forced: arguments.force,
        subjects: Some(subject_lookup(cluster.settings())),
        ..write::Options::default()
    };
    Target::check_name(to, &options)?;
    let transactions = cluster.settings().isolation.into();
    let selection = Selection { transactions, ..Selection::new(Source::topic(from, only)) };
    let mut scan = Scan::new(cluster.router(), selection, None).await?;
    let prepared = prepare_target(cluster, arguments).await?;
    if prepared == Prepared::Offline {
        return Ok(ExitCode::from(FAILED));
    }
    // It waits until all brokers have the new topic.
    let producer = Producer::new(cluster, to).await?.on_wait(report_retries);
    let options = write::Options { is_new: prepared == Prepared::Created, ..options };
    let mut target = Target::look_up(&cluster.admin(), to, TimestampMs(now()), options).await?;
    if let Some(oldest) = oldest_timestamp(cluster, scan.cursor()).await
        && let Err(objection) = target.check_timestamp(oldest)
    {
        if prepared == Prepared::Created {
            // The topic is empty. If it stayed, the same command with --force could not apply its settings.
            let _ = cluster.ask(Destination::Controller, |version| deletion_request([to.as_str()], version)).await;
        }
        return Err(objection.into());
    }
    copy(cluster, &mut scan, Writer::new(target, producer)).await
}

/// Creates the target like the original, or checks the one that exists.
async fn prepare_target(cluster: &mut Cluster, arguments: &Arguments) -> Result<Prepared, Failure> {
    let Arguments { from, to, changes, partitions, only, .. } = arguments;
    let original = cluster.current_topic(from).await?.partitions;
    let settings = settings_of(cluster, ResourceType::Topic, from).await?;
    let is_kept = |setting: &&Setting| changes.iter().all(|change| change.split('=').next() != Some(&setting.name));
    if changes.iter().any(|change| is_of_contract(change)) {
        return Err(usage("a copy takes no contract: set it afterwards with `klamm topic alter`"));
    }
    // The subjects of a contract have the name of their topic.
    let (contract, mut configs): (Vec<String>, Vec<String>) =
        settings.iter().filter(is_kept).filter_map(Setting::topic_override).partition(|one| is_of_contract(one));
    configs.extend(changes.clone());
    // A partition that is being moved has more replicas for a while.
    let replicas = original.iter().map(|partition| partition.replica_nodes.len()).min();
    let replicas = replicas.and_then(|count| i16::try_from(count).ok());
    let count = partitions.or(i32::try_from(original.len()).ok());
    match create(cluster, &NewTopic { name: to, partitions: count, replicas, configs: &configs }).await {
        Err(Failure::Client(error)) if error.code() == Some(ErrorCode::TopicAlreadyExists.code()) => {}
        Err(failure) => return Err(failure),
        Ok(_) => {
            if !contract.is_empty() {
                eprintln!(
                    "klamm: topic {to} has no contract; to add one, register its schemas and use `klamm topic alter`"
                );
            }
            return Ok(Prepared::Created);
        }
    }
    let targets = partitions_of(cluster, to).await?;
    if !changes.is_empty() {
        return Err(usage(format!("topic {to} already exists: change its settings with `klamm topic alter`")));
    }
    if partitions.is_some_and(|wanted| wanted as usize != targets.len()) {
        return Err(usage(format!("topic {to} already exists with {}", plural(targets.len(), "partition"))));
    }
    let offline = Offline::among(cluster, &targets).await?;
    if !offline.is_empty() {
        offline.report("nothing is copied, because any key can belong there");
        return Ok(Prepared::Offline);
    }
    if only.is_empty() {
        warn_of_records(cluster, to, &targets).await?;
    }
    Ok(Prepared::Existing)
}

/// Warns if an existing topic has records, as after an earlier copy.
async fn warn_of_records(cluster: &mut Cluster, topic: &str, partitions: &[Partition]) -> Result<(), Failure> {
    let (starts, ends) = starts_and_ends(cluster, partitions, Isolation::ReadUncommitted).await?;
    if ends != starts {
        eprintln!("klamm: warning: topic {topic} already has records; those of an earlier copy will be there twice");
    }
    Ok(())
}

/// The earliest timestamp among the first records of the partitions. If they cannot be read, the scan will say why.
async fn oldest_timestamp(cluster: &Cluster, cursor: &Cursor) -> Option<i64> {
    let ranges = cursor.ranges().map(|(partition, range)| (partition.clone(), range)).collect();
    let first_records = cluster.admin().first_records(ranges).await.ok()?;
    first_records.into_values().map(|(_, timestamp)| timestamp).filter(|timestamp| *timestamp >= 0).min()
}

async fn copy(cluster: &Cluster, scan: &mut Scan, writer: Writer) -> Result<ExitCode, Failure> {
    let offline = gaps::without_leader(scan.known_gaps());
    let left_out: Vec<String> = offline.iter().map(|(_, index)| index.to_string()).collect();
    offline.report(&format!("copy the records there later, with --only {}", left_out.join(",")));
    let mut copier = Copier {
        writer,
        records: Vec::new(),
        follows_compression: cluster.settings().compression == Compression::None,
        progress: Progress::new(Some(scan.cursor().offsets_left())),
    };
    let limits = Limits { transaction_wait: cluster.settings().timeout, ..Limits::default() };
    let verdict = scan.run(limits, &mut copier).await;
    // Also after a failure, so that the count says what the target has.
    let flushed = async {
        copier.write_records().await?;
        Ok::<_, Failure>(copier.writer.flush().await?)
    };
    let flushed = flushed.await;
    let Copier { writer, progress, .. } = copier;
    drop(progress);
    eprintln!("klamm: copied {} to {}", plural(writer.sent(), "record"), writer.target.name());
    let verdict = verdict?;
    flushed?;
    gaps::report(verdict.gaps().iter().filter(|gap| !offline.contains(&gap.partition)), "not copied");
    if verdict.gaps().iter().any(|gap| matches!(gap.cause, Cause::OpenTransaction { .. })) {
        eprintln!("klamm: to wait longer, copy again into an empty topic, with -X request.timeout.ms=MILLISECONDS");
    }
    Ok(if verdict == scan::Verdict::Complete { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

impl Copier {
    async fn write_records(&mut self) -> Result<(), Failure> {
        for record in self.records.drain(..) {
            // Producers leave small batches uncompressed, so those do not switch the codec off.
            if self.follows_compression && record.compression != Compression::None {
                self.writer.set_compression(record.compression);
            }
            let headers: Vec<_> =
                record.headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
            let copy = write::Record {
                key: record.key.as_deref(),
                value: record.value.as_deref(),
                headers: &headers,
                timestamp: record.timestamp,
                place: Place::Source(record.partition),
            };
            self.writer.write(&copy).await?;
            self.progress.add(1);
        }
        report_notes(&mut self.writer.target);
        Ok(())
    }
}

impl Visitor for Copier {
    type Item = CopiedRecord;
    type Error = Failure;

    fn examine(&mut self, record: &scan::Record<'_>) -> Result<Examined<CopiedRecord>, Failure> {
        let stored = record.stored;
        Ok(Examined::Match(CopiedRecord {
            key: stored.key.map(<[u8]>::to_vec),
            value: stored.value.map(<[u8]>::to_vec),
            headers: stored.headers.map(|(name, value)| (name.to_vec(), value.map(<[u8]>::to_vec))).collect(),
            timestamp: record.timestamp,
            partition: record.partition.1,
            compression: record.batch.attributes.compression().unwrap_or(Compression::None),
        }))
    }

    fn take(&mut self, record: CopiedRecord) -> Result<(), Failure> {
        self.records.push(record);
        Ok(())
    }

    async fn checkpoint(&mut self, _: scan::Progress, _: &Cursor) -> Result<Flow, Failure> {
        self.write_records().await.map(|()| Flow::Continue)
    }

    fn gap(&mut self, gap: &Gap) -> Result<Flow, Failure> {
        gaps::stop_at_failure(gap)
    }

    fn waits(&mut self, wait: Wait<'_>) {
        gaps::report_waiting(wait);
    }
}
