//! `klamm consume`: prints the records of topics.
//!
//! Invariant: with `--exit`, each partition is read up to the end that it had at the start. `--until` can only lower that end.

mod bounds;
mod columns;
mod field_types;
mod group;
mod printer;
mod renderer;

use super::input::encoding::{RegistryOption, SchemaFileOptions};
use super::input::position::Position;
use super::input::subscription::{Subscription, Syntax};
use super::output::format::Format;
use super::{ConnectionOptions, Failure, printable, usage, with_cluster};
use crate::client::{OffsetSpec, Settings, check};
use crate::tools::filter::{Filter, MissingFields};
use crate::tools::scan::{Order, Scan, Selection};
use crate::tools::schema::Sieve;
use crate::wire::ErrorCode;
use bounds::Bounds;
use clap::Args;
use columns::Columns;
use field_types::{FieldType, FieldTypes};
use printer::Printer;
use renderer::{Renderer, Schemas};
use std::collections::HashSet;
use std::io::{self, IsTerminal};
use std::process::ExitCode;

const END: Position = Position::Spec(OffsetSpec::End);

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

While the command waits for new records, it checks the topics every two seconds. It reads new partitions
from their start, and with --regex also new topics that match. If a named topic is deleted or replaced,
it exits with 1.

By default, the command reads each partition only up to its first open transaction, and names it. With
--exit, --until or --last, the exit code is 1 if records of other producers lie behind it.

If a condition needs a key or value that cannot be decoded with its schema, or if records are deleted
before they are read, the command names their offsets, continues, and exits with 1.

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
    count: Option<usize>,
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
        if matches!(from, Position::Committed(_)) && arguments.group.is_none() {
            return Err(usage("only a group has committed offsets: add --group"));
        }
        let mut renderer = renderer(arguments, cluster.settings())?;
        let syntax = if arguments.regex { Syntax::Patterns } else { Syntax::Names };
        let topics = Subscription::new(cluster, &arguments.topics, syntax, &arguments.partition).await?;
        let has_end = arguments.exit || arguments.latest_per_key || arguments.last.is_some();
        let selection = Selection {
            from: if matches!(from, Position::Committed(_)) { Position::Spec(OffsetSpec::Start) } else { from },
            until: until.or(has_end.then_some(END)),
            order: if arguments.last.is_some() { Order::NewestFirst } else { Order::Arrival },
            transactions: cluster.settings().isolation.into(),
            latest_per_key: arguments.latest_per_key,
            ..Selection::new(topics.source().clone())
        };
        if topics.partitions().is_empty() && selection.until.is_some() {
            check(ErrorCode::UnknownTopicOrPartition.code(), None, "no topic matches")?;
        } else if topics.partitions().is_empty() {
            eprintln!("klamm: no topic matches yet");
        }
        if let Some(columns) = &mut renderer.columns {
            columns.has_topic = topics.source().has_patterns() || arguments.topics.len() > 1;
        }
        let mut printer = Printer::new(renderer, &selection, arguments.last.or(arguments.count));
        if let Some(group) = &arguments.group {
            return group::read(cluster, group, topics, &selection, &mut printer).await;
        }
        let mut scan = Scan::new(cluster.router(), selection, None).await?;
        let limits = printer.begin(&scan);
        let verdict = scan.run(limits, &mut printer).await;
        printer.flush()?;
        printer.finish(verdict?.gaps())
    })
}

fn renderer(arguments: &Arguments, settings: &Settings) -> Result<Renderer, Failure> {
    let is_json = arguments.json || arguments.output.as_deref() == Some("json");
    let format =
        Format::parse(if is_json { "json" } else { arguments.format.as_deref().unwrap_or("%s\n") }).map_err(usage)?;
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
    Ok(Renderer {
        format,
        columns: (escapes && !is_json && arguments.format.is_none()).then(Columns::default),
        missing_fields: MissingFields::new(&filters),
        sieve: Sieve::new(&filters),
        has_seen_invalid_json: false,
        types: FieldTypes::new(&arguments.types),
        filters,
        files: arguments.files.open()?,
        mismatches: 0,
        undecoded: None,
        null,
        schemas,
        cluster,
        escapes,
        warned: HashSet::new(),
    })
}
