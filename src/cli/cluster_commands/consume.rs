//! `klamm consume`: prints the records of topics.
//!
//! Invariants:
//! * a group member commits an offset only after the records before it were written to standard output;
//! * with `--exit`, each partition is read up to the end that it had at the start.

use super::position::Position;
use super::{ConnectionOptions, Failure, Format, PrintedRecord, usage, with_cluster};
use crate::client::{Chunk, Cluster, Error, IfMissing, Member, MemberState, OffsetSpec, Partition, Reader};
use crate::filter::Filter;
use clap::Args;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufWriter, Stdout, Write};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

/// Arguments of `klamm consume`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "POSITION is start, end, an offset, -10 (the last ten), @2026-12-24T18:30 (UTC) or '@15min ago'. A
group starts there only in partitions without a committed offset.

FORMAT has the syntax of kcat: %s value, %k key, %h headers, %T timestamp, %t topic, %p partition,
%o offset, %S value length, %R value length (4 bytes), %K key length, %% percent sign.

CONDITION is key=TEXT, value~REGEX, header.NAME=TEXT, their negations with != and !~, or a JSONPath
into the value, with or without a comparison. Records must match all conditions.

The command verifies the checksum of each record batch. At a damaged one it stops with exit code 1
and prints its partition and offset.

Examples:
  klamm consume orders  # all records, then new ones as they arrive
  klamm consume orders -o -10 -e  # the last ten of each partition
  klamm consume orders -o @1h -e -f '%T %k: %s\\n'  # the last hour, with timestamps and keys
  klamm consume orders -J --where '$.total > 100'  # as JSON, filtered by a field of the value
  klamm consume orders payments -g audit  # as a member of a group"
)]
pub(in crate::cli) struct Arguments {
    /// Topics to read.
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    connection: ConnectionOptions,
    /// Start at this position.
    #[arg(short = 'o', long = "from", value_name = "POSITION", default_value = "start", allow_hyphen_values = true)]
    from: String,
    /// Read only these partitions, separated by commas.
    #[arg(short, long, value_name = "PARTITIONS", value_delimiter = ',', conflicts_with = "group")]
    partition: Vec<i32>,
    /// Exit after this many records.
    #[arg(short = 'n', long, short_alias = 'c', value_name = "COUNT")]
    count: Option<u64>,
    /// Exit at the current end of the partitions instead of waiting for new records.
    #[arg(short, long)]
    exit: bool,
    /// Read as a member of this group, and commit offsets.
    #[arg(short, long, value_name = "GROUP", short_alias = 'G')]
    group: Option<String>,
    /// Print each record in this format.
    #[arg(short, long, value_name = "FORMAT", default_value = "%s\\n")]
    format: String,
    /// Print one JSON object per line, with binary keys and values in base64.
    #[arg(short = 'J', long, conflicts_with = "format")]
    json: bool,
    /// Print NULL for missing keys and values.
    #[arg(short = 'Z', long)]
    null: bool,
    /// Print only records that match this condition [repeatable]
    #[arg(long = "where", value_name = "CONDITION")]
    conditions: Vec<String>,
}

pub(in crate::cli) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let mut printer = Printer::new(arguments)?;
        let from = Position::parse(&arguments.from).map_err(usage)?;
        let read = async {
            match &arguments.group {
                None => read_all(cluster, arguments, from, &mut printer).await,
                Some(group) => read_as_member(cluster, arguments, group, from, &mut printer).await,
            }
        };
        read.await?;
        Ok(ExitCode::SUCCESS)
    })
}

/// Prints records, and tracks the position in each partition.
struct Printer {
    format: Format,
    filters: Vec<Filter>,
    null: &'static str,
    out: BufWriter<Stdout>,
    /// The number of records to print before the end, if it is limited.
    left: Option<u64>,
    /// The next offset of each partition. All matching records before it were printed.
    positions: BTreeMap<Partition, i64>,
    /// The offsets at which to stop, with `--exit`.
    ends: Option<HashMap<Partition, i64>>,
}

impl Printer {
    fn new(arguments: &Arguments) -> Result<Printer, Failure> {
        let format = if arguments.json { "json" } else { &arguments.format };
        let filters = arguments.conditions.iter().map(|text| Filter::parse(text));
        Ok(Printer {
            format: Format::parse(format).map_err(usage)?,
            filters: filters.collect::<Result<_, _>>().map_err(usage)?,
            null: if arguments.null { "NULL" } else { "" },
            out: BufWriter::with_capacity(256 << 10, io::stdout()),
            left: arguments.count,
            positions: BTreeMap::new(),
            ends: None,
        })
    }

    fn write(&mut self, chunk: &Chunk) -> Result<(), Failure> {
        let (topic, partition) = &chunk.partition;
        let end = self.ends.as_ref().and_then(|ends| ends.get(&chunk.partition)).copied().unwrap_or(i64::MAX);
        let (mut written, mut next) = (Ok(()), chunk.next_offset);
        let read = chunk.each(|offset, batch, record| {
            if offset.0 >= end || self.left == Some(0) {
                next = offset.0;
                return ControlFlow::Break(());
            }
            if !self.filters.iter().all(|filter| filter.matches(record)) {
                return ControlFlow::Continue(());
            }
            self.left = self.left.map(|left| left - 1);
            let timestamp = record.timestamp(batch).0;
            let shown = PrintedRecord { topic, partition: *partition, offset: offset.0, timestamp, record };
            written = self.format.write(&mut self.out, &shown, self.null);
            if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        written?;
        self.out.flush()?;
        if let Err(Error::Damaged(damaged)) = &read {
            next = damaged.offset;
        }
        self.positions.insert(chunk.partition.clone(), next);
        Ok(read?)
    }

    fn is_done(&self) -> bool {
        let is_at_end = |(partition, end): (&Partition, &i64)| self.positions.get(partition).is_none_or(|at| at >= end);
        self.left == Some(0) || self.ends.as_ref().is_some_and(|ends| ends.iter().all(is_at_end))
    }

    /// Sets the start positions, and with `stops_at_end` also the current ends as stop positions.
    async fn begin(
        &mut self,
        cluster: &mut Cluster,
        positions: BTreeMap<Partition, i64>,
        stops_at_end: bool,
    ) -> Result<(), Failure> {
        if stops_at_end {
            let ends = positions.keys().map(|partition| (partition.clone(), OffsetSpec::End));
            let isolation = cluster.settings().isolation;
            self.ends = Some(cluster.offsets(ends, isolation).await?);
        }
        self.positions = positions;
        Ok(())
    }
}

async fn read_all(
    cluster: &mut Cluster,
    arguments: &Arguments,
    from: Position,
    printer: &mut Printer,
) -> Result<(), Failure> {
    let mut partitions: Vec<Partition> = Vec::new();
    for topic in &arguments.topics {
        let found = cluster.topic(topic, IfMissing::Fail).await?;
        let indexes = found.partitions.iter().map(|partition| partition.partition_index);
        if let Some(missing) = arguments.partition.iter().find(|wanted| !indexes.clone().any(|index| index == **wanted))
        {
            return Err(usage(format!("topic {topic} has no partition {missing}")));
        }
        let wanted = indexes.filter(|index| arguments.partition.is_empty() || arguments.partition.contains(index));
        partitions.extend(wanted.map(|index| (topic.clone(), index)));
    }
    let positions = offsets_at(cluster, &partitions, from).await?;
    printer.begin(cluster, positions.clone(), arguments.exit).await?;
    if printer.is_done() {
        return Ok(());
    }
    let mut reader = Reader::new(cluster, positions.into_iter().collect()).await?;
    while !printer.is_done() {
        let chunk = reader.next(cluster).await?;
        printer.write(&chunk)?;
    }
    Ok(())
}

/// Resolves a position to an offset in each partition.
///
/// # Errors
/// The position is relative to a committed offset, or a partition has no leader.
pub(super) async fn offsets_at(
    cluster: &mut Cluster,
    partitions: &[Partition],
    position: Position,
) -> Result<BTreeMap<Partition, i64>, Failure> {
    let isolation = cluster.settings().isolation;
    let all = |moment| partitions.iter().map(move |partition| (partition.clone(), moment)).collect::<Vec<_>>();
    Ok(match position {
        Position::Spec(moment) => cluster.offsets(all(moment), isolation).await?.into_iter().collect(),
        Position::Offset(_) | Position::BeforeEnd(_) => {
            let starts = cluster.offsets(all(OffsetSpec::Start), isolation).await?;
            let ends = cluster.offsets(all(OffsetSpec::End), isolation).await?;
            let at = |(partition, end): (Partition, i64)| {
                let start = starts.get(&partition).copied().unwrap_or(0).min(end);
                let wanted = match position {
                    Position::Offset(offset) => offset,
                    _ => end - back_from(position),
                };
                (partition, wanted.clamp(start, end))
            };
            ends.into_iter().map(at).collect()
        }
        Position::Committed(_) => return Err(usage("only a group has committed offsets: add --group")),
    })
}

fn back_from(position: Position) -> i64 {
    if let Position::BeforeEnd(count) = position { count } else { 0 }
}

async fn read_as_member(
    cluster: &mut Cluster,
    arguments: &Arguments,
    group: &str,
    from: Position,
    printer: &mut Printer,
) -> Result<(), Failure> {
    for topic in &arguments.topics {
        cluster.topic(topic, IfMissing::Fail).await?;
    }
    let mut member = Member::new(cluster, group, &arguments.topics).await?;
    let mut is_interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let partitions = tokio::select! {
            partitions = member.join(cluster) => partitions?,
            _ = &mut is_interrupted => break,
        };
        let committed = cluster.committed(group).await?;
        let (known, new): (Vec<_>, Vec<_>) =
            partitions.into_iter().partition(|partition| committed.contains_key(partition));
        let from = if matches!(from, Position::Committed(_)) { Position::Spec(OffsetSpec::Start) } else { from };
        let mut positions = offsets_at(cluster, &new, from).await?;
        positions.extend(known.into_iter().map(|partition| (partition.clone(), committed[&partition])));
        printer.begin(cluster, positions.clone(), arguments.exit).await?;
        let mut reader = Reader::new(cluster, positions.into_iter().collect()).await?;
        let mut done = committed;
        let (mut heartbeat_at, mut commit_at) = (Instant::now() + HEARTBEAT_INTERVAL, Instant::now() + COMMIT_INTERVAL);
        let mut state = MemberState::Stable;
        let mut must_stop = false;
        while state == MemberState::Stable && !must_stop && !printer.is_done() {
            let written = tokio::select! {
                chunk = reader.next(cluster) => printer.write(&chunk?),
                () = sleep_until(heartbeat_at.min(commit_at)) => Ok(()),
                _ = &mut is_interrupted => {
                    must_stop = true;
                    Ok(())
                }
            };
            match written {
                Err(Failure::Client(error)) => {
                    // Commit the records before a damaged batch, which were printed, so that the group does not get them again.
                    commit(cluster, &member, printer, &mut done).await?;
                    member.leave().await?;
                    return Err(error.into());
                }
                written => written?,
            }
            if Instant::now() >= heartbeat_at {
                state = member.heartbeat().await?;
                heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
            }
            if Instant::now() >= commit_at {
                match commit(cluster, &member, printer, &mut done).await {
                    // The next commit includes these offsets.
                    Err(Failure::Client(error)) if error.is_retriable() => {}
                    committed => committed?,
                }
                commit_at = Instant::now() + COMMIT_INTERVAL;
            }
        }
        let last = commit(cluster, &member, printer, &mut done).await;
        if must_stop || printer.is_done() {
            last?;
            break;
        }
        // After a rebalance, records whose offsets could not be committed are read again.
    }
    Ok(member.leave().await?)
}

/// Commits the positions that changed since the last commit.
async fn commit(
    cluster: &mut Cluster,
    member: &Member,
    printer: &Printer,
    done: &mut BTreeMap<Partition, i64>,
) -> Result<(), Failure> {
    let has_moved = |(partition, offset): &(&Partition, &i64)| done.get(*partition) != Some(*offset);
    let moved: BTreeMap<Partition, i64> =
        printer.positions.iter().filter(has_moved).map(|(partition, offset)| (partition.clone(), *offset)).collect();
    if !moved.is_empty() {
        member.commit(cluster, &moved).await?;
        done.extend(moved);
    }
    Ok(())
}
