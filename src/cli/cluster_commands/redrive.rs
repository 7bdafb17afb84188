//! `klamm redrive`: sends dead letters back to where they failed, or to another topic.
//!
//! Invariants:
//! * the preview reads the same dead letters as the run, and finds a missing target before anything is sent;
//! * progress is committed after the records were acknowledged, so an interrupted run can repeat a dead letter but never loses one.

use super::output::{Output, Table, report_done};
use super::position::{Position, now, offsets_at};
use super::settings::message_bytes_max;
use super::subscription::{Subscription, Syntax};
use super::{Confirmation, ConnectionOptions, Failure, report_retries, usage, with_cluster};
use crate::cli::FAILED;
use crate::cli::units::counted;
use crate::client::{Chunk, Cluster, Committer, IfMissing, Message, OffsetSpec, Partition, Producer, Reader};
use crate::filter::Filter;
use crate::record::RecordView;
use crate::redrive::{self, GROUP, Header, Origin, Progress, TOO_EXPENSIVE, TOO_LARGE};
use clap::Args;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::process::ExitCode;

/// The number of dead letters that cannot be sent which the command names.
const SKIPPED_SHOWN_MAX: usize = 10;
const GONE: &str = "it has no content, and its record no longer exists";
const NO_ORIGIN: &str = "it has no headers that name its origin; send it with --to and --again";

/// Arguments of `klamm redrive`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "The new record has the key, value and headers of the one that failed, and the current time. The header
__dlq.redrive.timestamp has its first timestamp, and __dlq.redrive.count the number of rounds. A dead
letter without content gets it from its origin. If that record is gone, if a record is too large for
its target, or if a JSONPath takes too much work on it, the command names the dead letter, sends the
others, and exits with 1.

CONDITION is as in `klamm consume`, and applies to the stored bytes and to the headers of the dead
letter, such as header.__dlq.errors.group=billing.

Later runs skip what was sent, whatever their conditions. The group klamm-redrive stores that in its
committed offsets. Klamm keeps them; on Apache Kafka they expire after offsets.retention.minutes.
Run one redrive of a topic at a time.

Example:
  klamm redrive payments --to orders --where '$.total > 100' --dry-run"
)]
pub(in crate::cli) struct Arguments {
    /// Topic with the dead letters.
    topic: String,
    /// Send them to this topic [default: the topic and partition where each failed]
    #[arg(long, value_name = "TOPIC")]
    to: Option<String>,
    /// Send only dead letters that match this condition [repeatable]
    #[arg(long = "where", value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Also send dead letters that an earlier run has sent.
    #[arg(long)]
    again: bool,
    #[command(flatten)]
    confirmation: Confirmation,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// A record to send.
struct Letter {
    topic: String,
    partition: Option<i32>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<Header>,
}

/// The dead letters of a topic, up to its end at the start of the command.
struct Redrive<'a> {
    arguments: &'a Arguments,
    filters: Vec<Filter>,
    starts: BTreeMap<Partition, i64>,
    ends: BTreeMap<Partition, i64>,
    /// What earlier runs have sent.
    earlier: BTreeMap<Partition, Progress>,
    /// The `max.message.bytes` of the topics to which dead letters can go, where it is known.
    limits: BTreeMap<String, Option<usize>>,
    /// The last batches that were read from an origin.
    origins: Option<Chunk>,
    /// The number of dead letters that cannot be sent, and the first of them with their reasons.
    skipped: (usize, Vec<String>),
}

pub(in crate::cli) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let mut redrive = Redrive::new(cluster, arguments).await?;
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let count = async |_: &mut Cluster, letters: Vec<Letter>, _: &Partition, _| {
            letters.into_iter().for_each(|letter| *counts.entry(letter.topic).or_default() += 1);
            Ok(())
        };
        redrive.scan(cluster, count).await?;
        let mut table = Table::new(&["to", "records"]);
        counts.iter().for_each(|(topic, count)| table.row([topic.as_str().into(), (*count).into()]));
        arguments.output.print(&table)?;
        let (skipped, reasons) = std::mem::take(&mut redrive.skipped);
        reasons.iter().for_each(|reason| eprintln!("klamm: {}", super::printable(reason)));
        if skipped > 0 {
            eprintln!("klamm: {} cannot be sent", counted(skipped, "dead letter"));
        }
        for topic in counts.keys() {
            cluster.topic(topic, IfMissing::Fail).await?;
        }
        let total = counted(counts.values().sum(), "dead letter");
        if counts.is_empty() {
            eprintln!("klamm: nothing to send; --again includes dead letters that were sent before");
        } else if arguments
            .confirmation
            .confirm(&format!("This sends {total} of {}.", arguments.topic), "Send them?")?
        {
            redrive.send(cluster).await?;
            report_done(format_args!("sent {total}"));
        }
        Ok(if skipped > 0 { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
    })
}

impl<'a> Redrive<'a> {
    async fn new(cluster: &mut Cluster, arguments: &'a Arguments) -> Result<Redrive<'a>, Failure> {
        let filters =
            arguments.conditions.iter().map(|text| Filter::parse(text)).collect::<Result<_, _>>().map_err(usage)?;
        if arguments.to.as_ref() == Some(&arguments.topic) {
            return Err(usage("cannot send dead letters to their own topic"));
        }
        let source = Subscription::new(cluster, std::slice::from_ref(&arguments.topic), Syntax::Names, &[]).await?;
        let starts = offsets_at(cluster, source.partitions(), Position::Spec(OffsetSpec::Start)).await?;
        let ends = offsets_at(cluster, source.partitions(), Position::Spec(OffsetSpec::End)).await?;
        let (committed, mut earlier) = (cluster.committed_with_metadata(GROUP).await?, BTreeMap::new());
        for (partition, end) in &ends {
            let mut progress =
                committed.get(partition).map(|(offset, text)| Progress::load(*offset, text)).unwrap_or_default();
            let start = starts.get(partition).copied().unwrap_or(0);
            let epoch_at = async |offset| {
                cluster.fetch_at(partition, offset).await.map(|read| read.and_then(|chunk| chunk.leader_epoch()))
            };
            progress.fit_to_log(start..*end, epoch_at).await?;
            // Drops runs whose dead letters were deleted.
            progress.add(&[], start);
            earlier.insert(partition.clone(), progress.clone());
            progress.add(&arguments.conditions, *end);
            if !progress.fits() {
                return Err(usage("too many different conditions are stored: send the rest without --where"));
            }
        }
        Ok(Redrive {
            arguments,
            filters,
            starts,
            ends,
            earlier,
            limits: BTreeMap::new(),
            origins: None,
            skipped: (0, Vec::new()),
        })
    }

    async fn send(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        let (mut producers, mut progress) = (BTreeMap::new(), self.earlier.clone());
        let conditions = &self.arguments.conditions;
        let limits = self.limits.clone();
        let send = async |cluster: &mut Cluster, letters: Vec<Letter>, source: &Partition, until| {
            for Letter { topic, partition, key, value, headers } in letters {
                let producer = match producers.entry(topic.clone()) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => {
                        let producer = Producer::new(cluster, &topic).await?.on_wait(report_retries);
                        new.insert(producer.limit_bytes(limits.get(&topic).copied().flatten()))
                    }
                };
                let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_slice(), value.as_deref())).collect();
                // A new topic with the old name can have fewer partitions.
                let partition = partition.filter(|index| (*index as usize) < producer.partitions());
                let message =
                    Message { key: key.as_deref(), value: value.as_deref(), headers: &[], timestamp: now(), partition };
                producer.write_with_raw_headers(cluster, &message, &headers).await?;
            }
            for producer in producers.values_mut() {
                producer.flush(cluster).await?;
            }
            let progress: &mut Progress = progress.entry(source.clone()).or_default();
            progress.add(conditions, until);
            let commit = [(source, progress.next_offset(), progress.metadata())];
            Ok(cluster.commit_with_metadata(GROUP, Committer::ADMINISTRATOR, commit).await?)
        };
        self.scan(cluster, send).await
    }

    /// Calls `handle` with the selected dead letters of each response, their partition, and the offset up to which it was read.
    async fn scan(
        &mut self,
        cluster: &mut Cluster,
        mut handle: impl AsyncFnMut(&mut Cluster, Vec<Letter>, &Partition, i64) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let first = |partition: &Partition| match self.arguments.again {
            true => self.starts.get(partition).copied().unwrap_or(0),
            false => self.earlier[partition].next_offset(),
        };
        let mut ends = self.ends.clone();
        ends.retain(|partition, end| first(partition) < *end);
        let mut reader = Reader::new(cluster, ends.keys().map(|key| (key.clone(), first(key))).collect()).await?;
        while !ends.is_empty() {
            let chunk = reader.next(cluster).await?;
            let Some(end) = ends.get(&chunk.partition).copied() else { continue };
            self.find_limits(cluster, &chunk).await?;
            let mut from = 0;
            let mut letters = Vec::new();
            // Reading stops at each dead letter whose origin must be fetched first.
            while let Some((offset, origin)) = self.select(&chunk, from..end, &mut letters)? {
                let partition = (origin.topic, origin.partition);
                match cluster.fetch_at(&partition, origin.offset).await? {
                    Some(found) => {
                        self.origins = Some(found);
                        from = offset;
                    }
                    None => {
                        self.skip(&chunk, offset, GONE);
                        from = offset + 1;
                    }
                }
            }
            handle(cluster, letters, &chunk.partition, chunk.next_offset.min(end)).await?;
            if chunk.next_offset >= end {
                ends.remove(&chunk.partition);
            }
        }
        Ok(())
    }

    /// Looks up the limits of the targets of these dead letters, once for each topic.
    async fn find_limits(&mut self, cluster: &mut Cluster, chunk: &Chunk) -> Result<(), Failure> {
        let mut targets = BTreeSet::new();
        chunk.each(|_, _, letter| {
            targets.extend(self.arguments.to.clone().or_else(|| Some(Origin::of(letter)?.topic)));
            ControlFlow::Continue(())
        })?;
        for topic in targets {
            if let Entry::Vacant(new) = self.limits.entry(topic) {
                let limit = message_bytes_max(cluster, new.key()).await;
                new.insert(limit);
            }
        }
        Ok(())
    }

    /// Adds the selected dead letters with these offsets to `letters`. Stops at the first one whose origin was not read, and returns it.
    fn select(
        &mut self,
        chunk: &Chunk,
        offsets: std::ops::Range<i64>,
        letters: &mut Vec<Letter>,
    ) -> Result<Option<(i64, Origin)>, Failure> {
        let (mut missing, mut skipped, mut damage) = (None, Vec::new(), Ok(()));
        chunk.each(|offset, batch, letter| {
            let letter = &redrive::without_placeholders(letter);
            let (offset, origin, timestamp) = (offset.0, Origin::of(letter), letter.timestamp(batch).0);
            let mut add = |content: &RecordView<'_>, timestamp| {
                let whole = RecordView { headers: letter.headers, ..*content };
                let is_new = self.arguments.again || !self.earlier[&chunk.partition].is_sent(offset, &whole);
                let selected = if is_new { Filter::all_match(&self.filters, &whole) } else { Ok(false) };
                match selected.map(|is_selected| is_selected.then(|| self.letter(content, timestamp, origin.as_ref())))
                {
                    Ok(Some(Ok(letter))) => letters.push(letter),
                    Ok(Some(Err(reason))) => skipped.push((offset, reason)),
                    Ok(None) => {}
                    Err(_) => skipped.push((offset, TOO_EXPENSIVE)),
                }
            };
            match origin.as_ref().filter(|_| redrive::lacks_content(letter)) {
                _ if !offsets.contains(&offset) => {}
                None => add(letter, timestamp),
                Some(origin) => {
                    let read =
                        self.origins.as_ref().filter(|read| read.partition == (origin.topic.clone(), origin.partition));
                    let Some(read) = read.filter(|read| read.covers(origin.offset)) else {
                        missing = Some((offset, origin.clone()));
                        return ControlFlow::Break(());
                    };
                    let mut is_found = false;
                    let searched = read.each(|at, batch, record| {
                        let original = record.timestamp(batch).0;
                        if at.0 == origin.offset && redrive::can_be_origin(original, letter, timestamp) {
                            add(record, original);
                            is_found = true;
                        }
                        if at.0 < origin.offset { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                    });
                    damage = damage.clone().and(searched);
                    skipped.extend((!is_found).then_some((offset, GONE)));
                }
            }
            ControlFlow::Continue(())
        })?;
        damage?;
        skipped.into_iter().for_each(|(offset, reason)| self.skip(chunk, offset, reason));
        Ok(missing)
    }

    /// The record to send, or why it cannot be sent.
    fn letter(
        &self,
        content: &RecordView<'_>,
        timestamp: i64,
        origin: Option<&Origin>,
    ) -> Result<Letter, &'static str> {
        let (topic, partition) = match &self.arguments.to {
            Some(topic) => (topic.clone(), None),
            None => origin.map(|origin| (origin.topic.clone(), Some(origin.partition))).ok_or(NO_ORIGIN)?,
        };
        let headers = redrive::headers_to_send(content, timestamp);
        if self.limits.get(&topic).copied().flatten().is_some_and(|limit| !redrive::fits(content, &headers, limit)) {
            return Err(TOO_LARGE);
        }
        let (key, value) = (content.key.map(<[u8]>::to_vec), content.value.map(<[u8]>::to_vec));
        Ok(Letter { topic, partition, key, value, headers })
    }

    fn skip(&mut self, chunk: &Chunk, offset: i64, reason: &str) {
        let ((count, reasons), (topic, index)) = (&mut self.skipped, &chunk.partition);
        *count += 1;
        if reasons.len() < SKIPPED_SHOWN_MAX {
            reasons.push(format!("{topic}-{index} at offset {offset}: {reason}"));
        }
    }
}
