//! `klamm consume`: prints the records of topics.
//!
//! Invariants:
//! * a group member commits an offset only after the records before it were written to standard output;
//! * with `--exit`, each partition is read up to the end that it had at the start. `--until` can only lower that end.

mod bounds;
mod columns;
mod field_types;
mod last_records;
mod open_transactions;
mod renderer;
mod starts;

use super::connection::offline::{Offline, check_coordinator};
use super::input::encoding::{RegistryOption, SchemaFileOptions};
use super::input::keys::each_key;
use super::input::position::{Position, offsets_at};
use super::input::subscription::{Subscription, Syntax};
use super::output::format::{Format, PrintedRecord};
use super::output::progress::Progress;
use super::{ConnectionOptions, FAILED, Failure, printable, report_wait, usage, with_cluster};
use crate::client::{Chunk, Cluster, Error, Member, MemberState, OffsetSpec, Partition, Reader, Settings, check};
use crate::tools::filter::{Filter, MissingFields};
use crate::tools::latest::LatestOffsets;
use crate::wire::ErrorCode;
use bounds::Bounds;
use clap::Args;
use columns::Columns;
use field_types::{FieldType, FieldTypes};
use open_transactions::OpenTransactions;
use renderer::{Renderer, Schemas};
use starts::Starts;
use std::collections::{BTreeMap, HashSet};
use std::io::{self, BufWriter, IsTerminal, Stdout, Write};
use std::ops::ControlFlow;
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The interval at which a command without an end looks for reasons why it prints nothing.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
const END: Position = Position::Spec(OffsetSpec::End);
const LEFT_OUT: &str = "the records there are left out";

/// Arguments of `klamm consume`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "POSITION is start, end, an offset, -10 (the last ten offsets of each partition), or a time: 10:15,
@2026-12-24T18:30, '@15min ago'. Times are in UTC by default. With --group, --from applies only to
partitions without a committed offset.

If the output is a pipe or file, the command by default prints only the values. On a terminal, it prints
time, partition:offset, key and value, and guesses which binary data is a number or UUID. --as names the
types, also for pipes and conditions: `--as key=int,value=double,header.trace=uuid`.

--latest-per-key reads the records twice. As in compaction, each partition counts on its own. Tombstones
and records without a key are printed too. Conditions apply to what remains.

FORMAT has the syntax of kcat: %s value, %k key, %h headers, %T timestamp, %t topic, %p partition,
%o offset, %S value length, %R value length (4 bytes), %K key length, %% percent sign.

CONDITION compares fields of JSON values, as in 'status=paid and (total > 399 or name ~ Ann)'. It can
also be key=TEXT, value~REGEX, header.NAME=TEXT or a JSONPath. Use != or !~ to negate a comparison. If you
repeat --where, a record must match each one.

--last merges partitions by timestamp. If two records have the same timestamp, the one with fewer records
after it in its partition counts as newer. With --where, records that do not match are not counted.

With a schema registry, keys and values in Avro, Protobuf and JSON Schema are printed as JSON, and
conditions apply to the JSON.

With --regex, a matching topic that is created while the command waits for new records is read from
its start. The command checks the list of topics every two seconds. If a topic is deleted and created
again between two checks, the command can fail or skip records.

The command verifies the checksum of each record batch. If a batch is damaged, the command prints the
partition and offset, and exits with 1.

If a partition has no leader at the start, the command reports it and reads the others. By default, it
starts reading that partition once a leader is elected. With --exit, --until or --last, it leaves the
partition out.

If a partition was left out, the exit code is 1, unless the command has printed all the records that you
asked for with --count.

Examples:
  klamm consume orders  # all records, then new ones as they arrive
  klamm consume orders --last 10  # the last ten of the topic
  klamm consume orders -o -10 -e  # the last ten of each partition
  klamm consume orders --from 10:00 --until 10:15  # a quarter of an hour, today
  klamm consume --regex 'order.*' -e -f '%t: %s\\n'  # all topics that match
  klamm consume orders -o @1h -e -f '%T %k: %s\\n'  # the last hour, with timestamps and keys
  klamm consume orders -J --where 'total > 100'  # as JSON, filtered by a field of the value
  klamm consume orders payments -g audit  # as a member of a group"
)]
pub(super) struct Arguments {
    /// Topics to read.
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Treat the names as regular expressions that match whole topic names.
    #[arg(short, long)]
    regex: bool,
    /// Print the last records of all partitions together, merged by timestamp, and exit.
    #[arg(long, alias = "tail", value_name = "COUNT", conflicts_with_all = ["from", "count", "group"])]
    last: Option<usize>,
    /// Start at this position.
    #[arg(
        short = 'o',
        long = "from",
        alias = "offset",
        value_name = "POSITION",
        default_value = "start",
        allow_hyphen_values = true
    )]
    from: String,
    /// Stop before this position or at the current end of each partition, whichever comes first.
    #[arg(long, alias = "to", value_name = "POSITION", allow_hyphen_values = true)]
    until: Option<String>,
    /// The default here, but not in Kafka's console consumer.
    #[arg(long, hide = true, conflicts_with_all = ["from", "last"])]
    from_beginning: bool,
    /// Read only these partitions, separated by commas.
    #[arg(short, long, value_name = "PARTITIONS", value_delimiter = ',', conflicts_with = "group")]
    partition: Vec<i32>,
    /// Exit after this many records.
    #[arg(short = 'n', long, short_alias = 'c', aliases = ["max-messages", "num"], value_name = "COUNT")]
    count: Option<u64>,
    /// Exit at the current end of the partitions instead of waiting for new records.
    #[arg(short, long)]
    exit: bool,
    /// Read as a member of this group, and commit offsets.
    #[arg(short, long, value_name = "GROUP", short_alias = 'G')]
    group: Option<String>,
    /// Print each record in this format [default in a pipe: %s\n]
    #[arg(short, long, value_name = "FORMAT")]
    format: Option<String>,
    /// Print one JSON object per line, with binary keys and values in base64.
    #[arg(short = 'J', long, conflicts_with = "format")]
    json: bool,
    /// The option of the other commands; `json` is --json.
    #[arg(long, hide = true, value_parser = ["json", "table"], conflicts_with = "format")]
    output: Option<String>,
    /// Print NULL for missing keys and values.
    #[arg(short = 'Z', long)]
    null: bool,
    /// Print only records that match this condition [repeatable]
    #[arg(long = "where", value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Print only the latest record of each key, and exit.
    #[arg(long, conflicts_with_all = ["last", "group"])]
    latest_per_key: bool,
    /// Read the key, the value or header.NAME as Java's int, long, double or uuid [repeatable]
    #[arg(long = "as", value_name = "FIELD=TYPE", value_delimiter = ',', conflicts_with = "raw")]
    types: Vec<FieldType>,
    /// Print keys and values as they are stored, even if they have a schema.
    #[arg(long, conflicts_with_all = ["registry", "schema_file", "key_schema_file"])]
    raw: bool,
    #[command(flatten)]
    registry: RegistryOption,
    #[command(flatten)]
    files: SchemaFileOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let Bounds { from, until } = Bounds::parse(&arguments.from, arguments.until.as_deref())?;
        let mut printer = Printer::new(arguments, cluster.settings(), until)?;
        let syntax = if arguments.regex { Syntax::Patterns } else { Syntax::Names };
        let source = Subscription::new(cluster, &arguments.topics, syntax, &arguments.partition).await?;
        if source.partitions().is_empty() && (printer.stops_at_end || arguments.last.is_some()) {
            check(ErrorCode::UnknownTopicOrPartition.code(), None, "no topic matches")?;
        } else if source.partitions().is_empty() {
            eprintln!("klamm: no topic matches yet");
        }
        if let Some(columns) = &mut printer.renderer.columns {
            columns.has_topic = source.has_patterns() || arguments.topics.len() > 1;
        }
        let code = match (&arguments.group, arguments.last) {
            (Some(group), _) => read_as_member(cluster, group, source, from, &mut printer).await?,
            (None, None) => read_all(cluster, source, from, &mut printer).await?,
            (None, Some(count)) => read_last(cluster, source, count, &mut printer).await?,
        };
        printer.report_at_end(cluster).await;
        Ok(code)
    })
}

/// Prints records, and tracks the position in each partition.
struct Printer {
    renderer: Renderer,
    out: BufWriter<Stdout>,
    /// The number of records to print before the end, if it is limited.
    left: Option<u64>,
    /// The next offset of each partition. All matching records before it were printed.
    positions: BTreeMap<Partition, i64>,
    stops_at_end: bool,
    /// The offsets at which to stop, with `--exit` or `--until`.
    ends: Option<BTreeMap<Partition, i64>>,
    until: Position,
    transactions: OpenTransactions,
    notice_at: Instant,
    /// Present with `--latest-per-key`.
    latest: Option<LatestOffsets>,
    /// Present if there is an end.
    progress: Option<Progress>,
    /// Other output may reach the terminal, even through a pipe.
    writes_to_file: bool,
}

impl Printer {
    fn new(arguments: &Arguments, settings: &Settings, until: Option<Position>) -> Result<Printer, Failure> {
        let is_json = arguments.json || arguments.output.as_deref() == Some("json");
        let format = Format::parse(if is_json { "json" } else { arguments.format.as_deref().unwrap_or("%s\n") })
            .map_err(usage)?;
        let filters = arguments.conditions.iter().map(|text| Filter::parse_trusted(text));
        let filters = filters.collect::<Result<Vec<_>, _>>().map_err(usage)?;
        filters.iter().filter_map(Filter::hint).for_each(|hint| eprintln!("klamm: {}", printable(hint)));
        let schemas = match arguments.registry.open(settings)? {
            _ if arguments.raw => Schemas::Keep,
            Some(registry) => Schemas::Decode(Box::new(registry)),
            None if format.is_plain() && io::stdout().is_terminal() => Schemas::Label,
            None => Schemas::NoRegistry,
        };
        let cluster = matches!(schemas, Schemas::Label | Schemas::NoRegistry).then(|| Box::new(settings.clone()));
        let escapes = !arguments.raw && io::stdout().is_terminal();
        let null = if arguments.null { "NULL" } else { "" };
        Ok(Printer {
            renderer: Renderer {
                format,
                columns: (escapes && !is_json && arguments.format.is_none()).then(Columns::default),
                missing_fields: MissingFields::new(&filters),
                has_seen_invalid_json: false,
                types: FieldTypes::new(&arguments.types),
                filters,
                files: arguments.files.open()?,
                mismatches: 0,
                null,
                schemas,
                cluster,
                escapes,
                warned: HashSet::new(),
            },
            latest: arguments.latest_per_key.then(LatestOffsets::default),
            progress: None,
            writes_to_file: std::fs::metadata("/dev/stdout").is_ok_and(|output| output.is_file()),
            stops_at_end: arguments.exit || arguments.latest_per_key || until.is_some(),
            out: BufWriter::with_capacity(256 << 10, io::stdout()),
            left: arguments.count,
            positions: BTreeMap::new(),
            ends: None,
            until: until.unwrap_or(END),
            transactions: OpenTransactions::default(),
            notice_at: Instant::now() + NOTICE_INTERVAL,
        })
    }

    fn write(&mut self, chunk: &Chunk) -> Result<(), Failure> {
        let (topic, partition) = &chunk.partition;
        let end = self.ends.as_ref().and_then(|ends| ends.get(&chunk.partition)).copied().unwrap_or(i64::MAX);
        // The reader continues while other partitions are unfinished. A group must not commit those offsets.
        if self.positions.get(&chunk.partition).is_some_and(|at| *at >= end) {
            return Ok(());
        }
        let mut written = Ok(());
        let mut next = chunk.next_offset;
        let read = chunk.each(|offset, batch, record| {
            if offset.0 >= end || self.left == Some(0) {
                next = offset.0;
                return ControlFlow::Break(());
            }
            self.progress.iter().for_each(|progress| progress.add(1));
            if self.latest.as_ref().is_some_and(|latest| !latest.is_latest(&chunk.partition, record.key, offset.0)) {
                return ControlFlow::Continue(());
            }
            let timestamp = record.timestamp(batch).0;
            let shown = PrintedRecord { topic, partition: *partition, offset: offset.0, timestamp, record };
            match self.renderer.write(&mut self.out, &shown) {
                Ok(false) => {}
                Ok(true) => {
                    self.left = self.left.map(|left| left - 1);
                    self.progress.iter().filter(|_| !self.writes_to_file).for_each(Progress::postpone);
                }
                Err(failure) => (written, next) = (Err(failure), offset.0),
            }
            if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        if let Err(Failure::System(_)) = written {
            return written;
        }
        if !self.writes_to_file && !self.out.buffer().is_empty() {
            self.progress.iter().for_each(Progress::postpone);
        }
        self.out.flush()?;
        if let Err(Error::Damaged(damaged)) = &read {
            next = damaged.offset;
        }
        self.positions.insert(chunk.partition.clone(), next);
        written?;
        Ok(read?)
    }

    fn is_done(&self) -> bool {
        let is_at_end = |(partition, end): (&Partition, &i64)| self.positions.get(partition).is_none_or(|at| at >= end);
        self.left == Some(0) || self.ends.as_ref().is_some_and(|ends| ends.iter().all(is_at_end))
    }

    /// Starts to read those partitions that have a leader. With `--exit` or `--until`, looks up where to stop.
    async fn begin(
        &mut self,
        cluster: &mut Cluster,
        starts: &mut Starts,
        partitions: &[Partition],
    ) -> Result<Reader, Failure> {
        self.positions = starts.find(cluster, partitions, self.if_offline()).await?;
        if self.stops_at_end {
            let led: Vec<Partition> = self.positions.keys().cloned().collect();
            let ends = offsets_at(cluster, &led, self.until).await?;
            let ranges = ends.iter().map(|(partition, end)| (partition.clone(), self.positions[partition]..*end));
            if let Some(latest) = &mut self.latest {
                each_key(cluster, ranges.clone().collect(), |partition, key, offset| {
                    latest.add(partition, key, offset)
                })
                .await?;
            }
            self.progress = Some(Progress::new(Some(
                ranges.filter_map(|(_, range)| u64::try_from(range.end - range.start).ok()).sum(),
            )));
            self.ends = Some(ends);
        }
        let mut reader = Reader::new(cluster, self.positions.clone().into_iter().collect()).await?.on_wait(report_wait);
        if !self.stops_at_end {
            reader.outlast_outages();
        }
        Ok(reader)
    }

    /// If a check is due, reports missing fields and open transactions.
    async fn report_while_waiting(&mut self, cluster: &Cluster, partitions: &[Partition]) {
        if Instant::now() < self.notice_at {
            return;
        }
        self.renderer.report_missing_fields();
        if let Some(blocked) = open_transactions::find(cluster, partitions, &self.positions).await {
            self.transactions.report_waits(blocked);
        }
        self.notice_at = Instant::now() + NOTICE_INTERVAL;
    }

    async fn report_at_end(&mut self, cluster: &Cluster) {
        self.renderer.report_missing_fields();
        let Some(ends) = self.ends.as_ref().filter(|_| self.left != Some(0)) else { return };
        let partitions: Vec<Partition> = ends.keys().cloned().collect();
        if let Some(blocked) = open_transactions::find(cluster, &partitions, ends).await {
            open_transactions::report("stopped at", &blocked);
        }
    }

    /// What happens with a partition without a leader.
    fn if_offline(&self) -> &'static str {
        if self.stops_at_end { LEFT_OUT } else { "waiting for the records there" }
    }

    fn exit_code(&self, starts: &Starts) -> ExitCode {
        let is_incomplete = self.stops_at_end && self.left != Some(0) && starts.has_pending();
        if is_incomplete { ExitCode::from(FAILED) } else { ExitCode::SUCCESS }
    }
}

async fn read_last(
    cluster: &mut Cluster,
    source: Subscription,
    count: usize,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    let offline = Offline::among(cluster, source.partitions()).await?;
    offline.report(LEFT_OUT);
    let ends = offsets_at(cluster, &offline.others(source.partitions()), printer.until).await?;
    printer.ends = Some(ends.clone());
    let outputs = last_records::read(cluster, ends, count, &mut printer.renderer).await?;
    outputs.iter().try_for_each(|output| printer.out.write_all(output))?;
    printer.out.flush()?;
    Ok(offline.exit_code())
}

async fn read_all(
    cluster: &mut Cluster,
    mut source: Subscription,
    from: Position,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    let mut starts = Starts::new(from, &source);
    let mut reader = printer.begin(cluster, &mut starts, source.partitions()).await?;
    while !printer.is_done() {
        if printer.stops_at_end {
            printer.write(&reader.next().await?)?;
            continue;
        }
        tokio::select! {
            chunk = reader.next() => printer.write(&chunk?)?,
            () = sleep_until(source.refresh_at()), if source.has_patterns() => {}
            () = sleep_until(starts.check_at()), if starts.has_pending() => {}
            () = sleep_until(printer.notice_at) => {}
        }
        printer.report_while_waiting(cluster, source.partitions()).await;
        if let Some(new) = source.refresh(cluster).await? {
            let exists = |partition: &Partition| source.partitions().binary_search(partition).is_ok();
            reader.retain(exists);
            starts.retain(exists);
            reader.add(starts.find(cluster, &new, printer.if_offline()).await?);
        }
        reader.add(starts.returned(cluster).await?);
    }
    Ok(printer.exit_code(&starts))
}

async fn read_as_member(
    cluster: &mut Cluster,
    group: &str,
    mut source: Subscription,
    from: Position,
    printer: &mut Printer,
) -> Result<ExitCode, Failure> {
    check_coordinator(cluster, group).await?;
    let from = if matches!(from, Position::Committed(_)) { Position::Spec(OffsetSpec::Start) } else { from };
    let mut starts = Starts::new(from, &source);
    let mut member = Member::new(cluster, group, &source.topics()).await?;
    let mut is_interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let partitions = tokio::select! {
            partitions = member.join(cluster) => partitions?,
            _ = &mut is_interrupted => break,
        };
        let mut done = cluster.admin().committed(group).await?;
        starts.rejoin(group);
        let mut reader = tokio::select! {
            reader = printer.begin(cluster, &mut starts, &partitions) => reader?,
            _ = &mut is_interrupted => break,
        };
        let mut heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        let mut commit_at = Instant::now() + COMMIT_INTERVAL;
        let mut state = MemberState::Stable;
        let mut must_stop = false;
        while state == MemberState::Stable && !must_stop && !printer.is_done() {
            let written = tokio::select! {
                chunk = reader.next() => printer.write(&chunk?),
                () = sleep_until(heartbeat_at.min(commit_at)) => Ok(()),
                _ = &mut is_interrupted => {
                    must_stop = true;
                    Ok(())
                }
            };
            match written {
                Err(failure @ (Failure::Client(_) | Failure::Schema(_))) => {
                    // Commit the records before the failure, which were printed, so that the group does not get them again.
                    commit(cluster, &member, printer, &mut done).await?;
                    member.leave().await?;
                    return Err(failure);
                }
                written => written?,
            }
            if Instant::now() >= heartbeat_at {
                state = member.heartbeat().await?;
                heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
            }
            if !printer.stops_at_end && source.refresh(cluster).await?.is_some() {
                member.subscribe(source.topics());
                state = MemberState::Rebalancing;
            }
            if !printer.stops_at_end {
                let returned = starts.returned(cluster).await?;
                printer.positions.extend(returned.clone());
                reader.add(returned);
                printer.report_while_waiting(cluster, &partitions).await;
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
    member.leave().await?;
    Ok(printer.exit_code(&starts))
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
