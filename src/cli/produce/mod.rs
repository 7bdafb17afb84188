//! `klamm produce`: writes records from standard input or files to a topic.
//!
//! Invariants:
//! * records keep the order of the input, and exit code 0 means that all of them were acknowledged;
//! * with `--rejects`, an invalid part of the input stops nothing, and the exit code is 1;
//! * when the input pauses, buffered records are sent immediately, so that `tail -f` can be piped into the command;
//! * while the broker is restarting, further input stays in the pipe.

mod array;
mod dates;
mod delivery_time;
mod import;
mod quotes;
mod rejects;
mod split;
mod table;
mod table_error;
mod title;

use super::connection::suggestions::similar_topic;
use super::input::encoding::{Encoders, EncodingOptions};
use super::input::keys::parse_partitioner;
use super::input::position;
use super::input::target::subject_lookup;
use super::output::progress::Progress;
use super::topic::create::check_name;
use super::{ConnectionOptions, FAILED, Failure, printable, report_retries, usage, with_cluster};
use crate::client::{Cluster, Error, Producer, compression};
use crate::record::Partitioner;
use crate::tools::schema::{Part, SubjectRules};
use crate::tools::write::{self, Target, Writer};
use crate::types::TimestampMs;
use crate::types::text::plural;
use crate::wire::ErrorCode;
use clap::Args;
use delivery_time::DeliveryOptions;
use import::Import;
use klamm_config::{Action, Contract};
use rejects::Rejects;
use split::Boundary;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;
use table::TableOptions;

/// Arguments of `klamm produce`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "By default, each line of standard input is a record. Without --partition, the key determines the
partition. The command uses the partitioner that fits the topic's latest keys, and otherwise murmur2.
If the input is a text without any line feed, its lines end at carriage returns.

With --json, a line is an object such as {\"key\": \"a\", \"value\": \"b\"}. The output of
`klamm consume -J` is accepted, too, as is that of `kcat -J` for records in UTF-8. With --json, or with a
schema whose values are objects, input that is one JSON array gives a record for each element.

At an invalid line, the command writes the records before it and exits with 2. With --rejects, it
continues, and exits with 1 if it has rejected any. Each line of that file is a JSON object with the
number of the line or row, the reason, and the text.

Without --force, the command refuses to write: a key or value without a schema ID, if the topic has an
Avro or Protobuf subject for it; a tombstone in a compacted topic that may have its key elsewhere; a
record that expires before --deliver-at; and any record to _schemas. If the registry fails, it warns.

After a temporary error, such as a missing leader, the command retries a write for up to five minutes
(`-X delivery.timeout.ms=…`). Records keep their order within a partition. Retries create no
duplicates if acks is all, which is the default, and the cluster permits idempotent writes.

With --schema, give each value as JSON. The command encodes it with the schema (Avro, Protobuf or JSON
Schema), and writes it in Confluent's format. SCHEMA is an ID, or a subject whose latest version is
used. With --schema-file, the command writes plain Avro or Protobuf, without an ID.

Examples:
  echo hello | klamm produce orders  # each line is a record
  klamm produce orders -K: < pairs.txt  # key:value in each line
  klamm produce orders -k receipt receipt.pdf  # a whole file as one record
  klamm produce orders --csv --key-column id orders.csv  # each row as a JSON object
  tail -f log | klamm produce logs -z zstd  # new lines as they are written
  klamm consume a -J -e | klamm produce b -J  # records with keys, headers and timestamps"
)]
pub(super) struct Arguments {
    /// Topic to write to.
    topic: String,
    /// Read these files instead of standard input; each is one record unless you add --lines, --json or --csv.
    files: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
    /// Set the key of all records.
    #[arg(short, long, value_name = "KEY", conflicts_with = "key_delimiter")]
    key: Option<String>,
    /// Split each record into key and value at this text.
    #[arg(short = 'K', long, value_name = "TEXT")]
    key_delimiter: Option<String>,
    /// Split the input into records at this text instead of line breaks; files also need --lines.
    #[arg(short = 'D', long, value_name = "TEXT")]
    delimiter: Option<String>,
    /// Write each line of the files as a record.
    #[arg(short, long)]
    lines: bool,
    /// Add a header to all records [repeatable]
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE")]
    headers: Vec<String>,
    /// Write all records to this partition.
    #[arg(short, long, value_name = "PARTITION")]
    partition: Option<i32>,
    /// Place keys with this hash: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama) [default: as in the topic]
    #[arg(long, value_name = "NAME", value_parser = parse_partitioner, conflicts_with = "partition")]
    partitioner: Option<Partitioner>,
    /// Compress records with gzip, snappy, lz4 or zstd.
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<String>,
    /// Write empty values as null, which is a tombstone in a compacted topic; ignored with --json.
    #[arg(short = 'Z', long)]
    null: bool,
    /// Read records as JSON objects, one per line or in an array.
    #[arg(short = 'J', long, conflicts_with_all = ["key", "key_delimiter", "delimiter"])]
    json: bool,
    /// Continue after invalid lines, and write them to this file with their reasons.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Write records although they would do harm.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    delivery: DeliveryOptions,
    #[command(flatten)]
    schemas: EncodingOptions,
    #[command(flatten)]
    table: TableOptions,
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    let mut connection = arguments.connection.clone();
    if let Some(name) = &arguments.compression {
        if compression(name).is_none() {
            return super::failure::explain(&usage(format!("unknown codec '{name}': use gzip, snappy, lz4 or zstd")));
        }
        connection.settings.push(format!("compression.type={name}"));
    }
    with_cluster(&connection, async |cluster| produce(cluster, arguments).await)
}

async fn produce(cluster: &Cluster, arguments: &Arguments) -> Result<ExitCode, Failure> {
    let headers = arguments.headers.iter().map(|header| match header.split_once('=') {
        Some((name, value)) => Ok((name.as_bytes(), Some(value.as_bytes()))),
        None => Err(usage(format!("header '{header}': expected NAME=VALUE"))),
    });
    let headers: Vec<_> = headers.collect::<Result<_, _>>()?;
    let encoders = arguments.schemas.encoders(cluster.settings(), &arguments.topic)?;
    let is_typed = arguments.files.is_empty() && io::stdin().is_terminal();
    let writer = start_writer(cluster, arguments).await?;
    let contract =
        writer.target.contract().filter(|contract| arguments.rejects.is_some() && contract.action == Action::Reject);
    let mut import = Import {
        contract: contract
            .map(|contract| contract_rules(cluster, &arguments.topic, contract))
            .transpose()?
            .unwrap_or_default(),
        arguments,
        headers: &headers,
        key_delimiter: arguments.key_delimiter.as_deref().map(unescape),
        boundary: boundary(arguments, &encoders)?,
        expects_json: encoders.expects_json() || writer.target.contract().is_some_and(|one| one.value.content),
        encoders,
        compression: cluster.settings().compression,
        writer,
        rejects: arguments.rejects.as_deref().map(|path| Rejects::create(path, &arguments.files)).transpose()?,
        progress: (!is_typed).then(|| Progress::new(None)),
        file: None,
    };
    let produced = import.run().await;
    if matches!(produced, Err(Failure::Client(Error::Usage(_)))) {
        // The records before the invalid one are written, so the user can continue from there.
        import.writer.flush().await?;
    }
    if produced.is_err() || import.rejects.is_some() || io::stderr().is_terminal() {
        let rejected = import.rejects.as_ref().map(|rejects| match rejects.count() {
            0 => ", and rejected none".to_owned(),
            count => format!(", and rejected {count}: see {}", printable(rejects.path().display())),
        });
        let written = plural(import.writer.sent(), "record");
        eprintln!("klamm: wrote {written} to {}{}", arguments.topic, rejected.unwrap_or_default());
    }
    if let Some(number) = import.writer.refused_record().filter(|_| produced.is_err()) {
        eprintln!(
            "klamm: the broker has refused record {} and its batch; to skip such records, add --rejects",
            number + 1
        );
    }
    let has_rejected = import.rejects.as_ref().is_some_and(|rejects| rejects.count() > 0);
    produced.map(|()| if has_rejected { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
}

/// None if the broker does not serve its registry. It then is the only one to check.
fn contract_rules(cluster: &Cluster, topic: &str, contract: Contract) -> Result<Vec<SubjectRules>, Failure> {
    let Some(registry) = crate::schema::built_in_registry(cluster.settings())? else { return Ok(Vec::new()) };
    let checked =
        [(Part::Key, contract.key), (Part::Value, contract.value)].into_iter().filter(|(_, checks)| checks.are_any());
    checked.map(|(part, checks)| Ok(registry.subject_rules(&part.subject(topic), part, checks)?)).collect()
}

fn boundary(arguments: &Arguments, encoders: &Encoders) -> Result<Boundary, Failure> {
    // With -K a line begins with its key, and with -Z an empty line is a record.
    let has_only_values = arguments.key_delimiter.is_none() && !arguments.null;
    let reads_objects = arguments.json || (has_only_values && encoders.refuses_arrays());
    match arguments.delimiter.as_deref() {
        Some("") => Err(usage("--delimiter must not be empty")),
        Some(delimiter) => Ok(Boundary::Delimiter(unescape(delimiter))),
        None if reads_objects => Ok(Boundary::LinesOrArray),
        None => Ok(Boundary::Lines),
    }
}

async fn start_writer(cluster: &Cluster, arguments: &Arguments) -> Result<Writer, Failure> {
    let options = write::Options {
        partitioner: arguments.partitioner,
        is_forced: arguments.force,
        subjects: Some(subject_lookup(cluster.settings())),
        ..write::Options::default()
    };
    Target::check_name(&arguments.topic, &options)?;
    let producer = start_producer(cluster, &arguments.topic).await?.on_wait(report_retries);
    let admin = cluster.admin();
    // The broker that answers may not have learned of a topic that was just created.
    let look_up = || Target::look_up(&admin, &arguments.topic, TimestampMs(position::now()), options.clone());
    let target = admin.router().retry(look_up, Error::is_retriable).await?;
    target.check_delay(arguments.delivery.delay())?;
    Ok(Writer::with_given_compression(target, producer))
}

/// Reports it if the producer has created its topic.
async fn start_producer(cluster: &Cluster, topic: &str) -> Result<Producer, Failure> {
    let before = cluster.current_topic(topic).await;
    let is_new = before.is_err_and(|error| error.error_code() == Some(ErrorCode::UnknownTopicOrPartition));
    let similar = if is_new { similar_topic(cluster, topic).await } else { None };
    if is_new {
        check_name(cluster, topic).await?;
    }
    let producer = Producer::new(cluster, topic).await?;
    if is_new {
        let suggestion = similar.map(|similar| format!("; {similar}")).unwrap_or_default();
        eprintln!("klamm: created topic {topic}{suggestion}");
    }
    Ok(producer)
}

/// Replaces escape sequences, because control characters are hard to type in a shell.
fn unescape(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\n", "\n").replace("\\r", "\r").replace("\\0", "\0")
}
