//! `klamm redrive`: sends dead letters back to where they failed, or to another topic.
//!
//! Invariants:
//! * the preview reads the same dead letters as the run, and finds a missing target before anything is sent;
//! * progress is committed after the records were acknowledged, so an interrupted run can repeat a dead letter but never loses one;
//! * progress is an offset, so a partition of dead letters is sent only up to the first one that needs a partition without a leader.

use super::offline::{Offline, check_coordinator, partitions_of};
use super::output::{Output, Table, report_done};
use super::position::{Position, now, offsets_at};
use super::redrive_targets::Targets;
use super::redrive_transactions::{Candidate, Uncommitted};
use super::settings::message_bytes_max;
use super::{
    Confirmation, ConnectionOptions, Failure, redrive_progress, report_retries, report_wait, usage, with_cluster,
};
use crate::cli::FAILED;
use crate::cli::units::counted;
use crate::client::{Chunk, Cluster, Isolation, Message, OffsetSpec, Partition, Producer, Reader};
use crate::filter::Filter;
use crate::record::RecordView;
use crate::redrive::{self, ABORTED, GROUP, Header, Origin, Progress, TOO_EXPENSIVE, TOO_LARGE, TOO_MANY_MISSING};
use crate::wire::ErrorCode;
use clap::Args;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::process::ExitCode;

/// The number of dead letters that cannot be sent which the command names.
const SKIPPED_SHOWN_MAX: usize = 10;
/// The number of dead letters after which progress is stored, and which an interrupted run can therefore repeat.
const STEP_LETTERS: usize = 1000;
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

It does the same if the record's transaction was aborted, unless you add
-X isolation.level=read_uncommitted. If the transaction is open, the dead letter and those after it in
its partition are left for a later run. The command can see this only while the record can be read.

CONDITION is as in `klamm consume`, and applies to the stored bytes and to the headers of the dead
letter, such as header.__dlq.errors.group=billing.

Later runs skip what was sent, whatever their conditions. The group klamm-redrive stores that in its
committed offsets. Klamm keeps them; on Apache Kafka they expire after offsets.retention.minutes.
Run one redrive of a topic at a time. After an interrupted run, up to 1000 may be sent again.

Dead letters that need a partition without a leader are left for a later run, with those after them in
their partition. So are those of a topic that no longer exists. The command sends the others, and
exits with 1.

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
    /// The offset of its dead letter.
    offset: i64,
    origin: Option<Origin>,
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
    targets: Targets,
    /// For each partition, the topics that no longer exist. Their dead letters are left for a later run.
    missing: BTreeMap<Partition, BTreeSet<String>>,
    /// Whether dead letters are left for a later run.
    is_incomplete: bool,
}

pub(in crate::cli) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let mut redrive = Redrive::new(cluster, arguments).await?;
        let counts = redrive.preview(cluster).await?;
        let mut table = Table::new(&["to", "records"]);
        counts.iter().for_each(|(topic, count)| table.row([topic.as_str().into(), (*count).into()]));
        arguments.output.print(&table)?;
        let (skipped, reasons) = std::mem::take(&mut redrive.skipped);
        reasons.iter().for_each(|reason| eprintln!("klamm: {}", super::printable(reason)));
        if skipped > 0 {
            eprintln!("klamm: {} cannot be sent", counted(skipped, "dead letter"));
        }
        for topic in counts.keys() {
            cluster.current_topic(topic).await?;
        }
        let total = counted(counts.values().sum(), "dead letter");
        if counts.is_empty() && redrive.is_incomplete {
            eprintln!("klamm: nothing can be sent now");
        } else if counts.is_empty() {
            eprintln!("klamm: nothing to send; --again includes dead letters that were sent before");
        } else if arguments
            .confirmation
            .confirm(&format!("This sends {total} of {}.", arguments.topic), "Send them?")?
        {
            let sent = redrive.send(cluster).await?;
            report_done(format_args!("sent {}", counted(sent, "dead letter")));
        }
        Ok(if skipped > 0 || redrive.is_incomplete { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
    })
}

impl<'a> Redrive<'a> {
    async fn new(cluster: &mut Cluster, arguments: &'a Arguments) -> Result<Redrive<'a>, Failure> {
        let filters =
            arguments.conditions.iter().map(|text| Filter::parse(text)).collect::<Result<_, _>>().map_err(usage)?;
        if arguments.to.as_ref() == Some(&arguments.topic) {
            return Err(usage("cannot send dead letters to their own topic"));
        }
        let all = partitions_of(cluster, &arguments.topic).await?;
        check_coordinator(cluster, GROUP).await?;
        let offline = Offline::among(cluster, &all).await?;
        offline.report("the dead letters there are left for a later run");
        let sources = offline.others(&all);
        let starts = offsets_at(cluster, &sources, Position::Spec(OffsetSpec::Start)).await?;
        let ends = offsets_at(cluster, &sources, Position::Spec(OffsetSpec::End)).await?;
        let earlier = redrive_progress::load(cluster, &starts, &ends).await?;
        for (partition, end) in &ends {
            if !earlier[partition].has_room_for(&arguments.conditions, *end) {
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
            targets: Targets::default(),
            missing: BTreeMap::new(),
            is_incomplete: !offline.is_empty(),
        })
    }

    /// Counts the dead letters for each target, and reports origins that no longer exist.
    async fn preview(&mut self, cluster: &mut Cluster) -> Result<BTreeMap<String, usize>, Failure> {
        let mut found: BTreeMap<String, BTreeMap<Partition, usize>> = BTreeMap::new();
        let count = async |_: &mut Cluster, letters: Vec<Letter>, source: &Partition, _| {
            for letter in letters {
                *found.entry(letter.topic).or_default().entry(source.clone()).or_default() += 1;
            }
            Ok(())
        };
        self.scan(cluster, count).await?;
        let mut counts = BTreeMap::new();
        for (topic, sources) in found {
            let total: usize = sources.values().sum();
            match cluster.current_topic(&topic).await {
                Err(error)
                    if self.arguments.to.is_none()
                        && error.code() == Some(ErrorCode::UnknownTopicOrPartition.code()) =>
                {
                    let left = counted(total, "dead letter");
                    eprintln!(
                        "klamm: topic {}: UNKNOWN_TOPIC_OR_PARTITION: leaving {left} for a later run; create the topic \
                         again, or use --to",
                        super::printable(&topic)
                    );
                    for source in sources.into_keys() {
                        self.missing.entry(source).or_default().insert(topic.clone());
                    }
                    self.is_incomplete = true;
                }
                // The command reports other errors after the preview.
                Ok(_) | Err(_) => {
                    counts.insert(topic, total);
                }
            }
        }
        for (source, topics) in &self.missing {
            let conditions = redrive::except_topics(&self.arguments.conditions, topics);
            if !self.earlier[source].has_room_for(&conditions, self.ends[source]) {
                return Err(usage(TOO_MANY_MISSING));
            }
        }
        Ok(counts)
    }

    /// Returns the number of dead letters that were sent.
    async fn send(&mut self, cluster: &mut Cluster) -> Result<usize, Failure> {
        // Another run may have finished while this one waited for its confirmation.
        self.earlier = redrive_progress::load(cluster, &self.starts, &self.ends).await?;
        // If the commit is refused, each attempt would send the same dead letters again.
        if let Some((partition, progress)) = self.earlier.first_key_value() {
            redrive_progress::store(cluster, partition, progress).await?;
        }
        let mut producers: BTreeMap<String, Producer> = BTreeMap::new();
        let mut progress = self.earlier.clone();
        let conditions = &self.arguments.conditions;
        let limits = self.limits.clone();
        let missing = self.missing.clone();
        let missing_in = |source: &Partition| missing.get(source).cloned().unwrap_or_default();
        let mut complete = async |cluster: &mut Cluster,
                                  producers: &mut BTreeMap<String, Producer>,
                                  source: &Partition,
                                  until: i64|
               -> Result<(), Failure> {
            for producer in producers.values_mut() {
                producer.flush(cluster).await?;
            }
            let progress: &mut Progress = progress.entry(source.clone()).or_default();
            progress.add(&redrive::except_topics(conditions, &missing_in(source)), until);
            redrive_progress::store(cluster, source, progress).await
        };
        let send = async |cluster: &mut Cluster, mut letters: Vec<Letter>, source: &Partition, until| {
            let left_out = missing_in(source);
            letters.retain(|letter| !left_out.contains(&letter.topic));
            for (number, Letter { offset, topic, partition, key, value, headers, .. }) in
                letters.into_iter().enumerate()
            {
                // The first record for a topic goes alone. If that topic refuses it, no other one is sent twice.
                let is_first = !producers.contains_key(&topic);
                if number > 0 && (is_first || number % STEP_LETTERS == 0) {
                    complete(cluster, &mut producers, source, offset).await?;
                }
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
                if is_first {
                    complete(cluster, &mut producers, source, offset + 1).await?;
                }
            }
            complete(cluster, &mut producers, source, until).await
        };
        self.scan(cluster, send).await?;
        Ok(producers.values().map(|producer| producer.sent() as usize).sum())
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
        let mut reader = Reader::new(cluster, ends.keys().map(|key| (key.clone(), first(key))).collect())
            .await?
            .on_wait(report_wait);
        while !ends.is_empty() {
            let chunk = reader.next(cluster).await?;
            let Some(mut end) = ends.get(&chunk.partition).copied() else { continue };
            let mut blocked = None;
            self.find_limits(cluster, &chunk).await?;
            let mut from = 0;
            let mut letters = Vec::new();
            // Reading stops at each dead letter whose origin must be fetched first.
            while let Some((offset, origin)) = self.select(&chunk, from..end, &mut letters)? {
                let partition = (origin.topic, origin.partition);
                match cluster.admin().fetch_at(&partition, origin.offset, Isolation::ReadUncommitted).await {
                    Err(error) if error.is_no_leader() => {
                        blocked = Some((offset, partition));
                        break;
                    }
                    Err(error) => return Err(error.into()),
                    Ok(Some(found)) => {
                        self.origins = Some(found);
                        from = offset;
                    }
                    Ok(None) => {
                        self.skip(&chunk, offset, GONE);
                        from = offset + 1;
                    }
                }
            }
            if let Some((offset, (topic, index))) = self.first_offline_target(cluster, &letters).await?.or(blocked) {
                let (source, source_index) = &chunk.partition;
                eprintln!(
                    "klamm: no leader for {topic}-{index} (see `klamm cluster health`): the dead letters of \
                     {source}-{source_index} from offset {offset} on are left for a later run"
                );
                letters.retain(|letter| letter.offset < offset);
                end = offset;
                self.ends.insert(chunk.partition.clone(), end);
                self.is_incomplete = true;
            }
            end = self.remove_uncommitted(cluster, &chunk, &mut letters).await?.unwrap_or(end);
            handle(cluster, letters, &chunk.partition, chunk.next_offset.min(end)).await?;
            if chunk.next_offset >= end {
                ends.remove(&chunk.partition);
            }
        }
        Ok(())
    }

    /// Skips the dead letters of aborted records. Returns the offset of the first one that must wait for a transaction, and ends there.
    async fn remove_uncommitted(
        &mut self,
        cluster: &mut Cluster,
        chunk: &Chunk,
        letters: &mut Vec<Letter>,
    ) -> Result<Option<i64>, Failure> {
        let candidates = letters.iter().filter_map(|Letter { offset, origin, key, value, .. }| {
            Some(Candidate { offset: *offset, origin: origin.as_ref()?, key: key.as_deref(), value: value.as_deref() })
        });
        let Uncommitted { aborted, pending } = Uncommitted::among(cluster, candidates.collect()).await?;
        let end = pending.first().copied();
        let is_before_end = |offset: i64| end.is_none_or(|end| offset < end);
        letters.retain(|letter| is_before_end(letter.offset) && !aborted.contains(&letter.offset));
        aborted
            .into_iter()
            .filter(|offset| is_before_end(*offset))
            .for_each(|offset| self.skip(chunk, offset, ABORTED));
        if let Some(end) = end {
            let (source, index) = &chunk.partition;
            eprintln!(
                "klamm: a transaction is open where a record has failed (see `klamm txn list`): the dead letters of \
                 {source}-{index} from offset {end} on are left for a later run"
            );
            self.ends.insert(chunk.partition.clone(), end);
            self.is_incomplete = true;
        }
        Ok(end)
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

    /// The offset of the first dead letter that would go to a partition without a leader, and that partition.
    async fn first_offline_target(
        &mut self,
        cluster: &mut Cluster,
        letters: &[Letter],
    ) -> Result<Option<(i64, Partition)>, Failure> {
        for Letter { offset, topic, partition, key, .. } in letters {
            if let Some(target) = self.targets.offline(cluster, topic, *partition, key.as_deref()).await? {
                return Ok(Some((*offset, target)));
            }
        }
        Ok(None)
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
                match selected
                    .map(|is_selected| is_selected.then(|| self.letter(offset, content, timestamp, origin.as_ref())))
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
                Some(_)
                    if !self.arguments.again && self.earlier[&chunk.partition].is_sent_by_headers(offset, letter) => {}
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
        offset: i64,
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
        Ok(Letter { offset, origin: origin.cloned(), topic, partition, key, value, headers })
    }

    fn skip(&mut self, chunk: &Chunk, offset: i64, reason: &str) {
        let ((count, reasons), (topic, index)) = (&mut self.skipped, &chunk.partition);
        *count += 1;
        if reasons.len() < SKIPPED_SHOWN_MAX {
            reasons.push(format!("{topic}-{index} at offset {offset}: {reason}"));
        }
    }
}
