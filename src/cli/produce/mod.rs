//! `klamm produce`: writes records from standard input or files to a topic.
//!
//! Invariants:
//! * records keep the order of the input, and exit code 0 means that all of them were acknowledged;
//! * when the input pauses, buffered records are sent immediately, so that `tail -f` can be piped into the command;
//! * while the broker is restarting, further input stays in the pipe.

mod dates;
mod delivery_time;
mod quotes;
mod subjects;
mod table;

use super::connection::suggestions::similar_topic;
use super::input::encoding::{Encoders, EncodingOptions};
use super::input::json_input::{Decoding, JsonRecord};
use super::input::keys::parse_partitioner;
use super::input::position;
use super::input::timestamps::TimestampCheck;
use super::output::progress::Progress;
use super::topic::create::check_name;
use super::{ConnectionOptions, Failure, printable, report_retries, usage, with_cluster};
use crate::client::{Cluster, Error, Message, Producer, compression};
use crate::record::Partitioner;
use crate::tools::schema::Json;
use crate::types::text::plural;
use crate::wire::ErrorCode;
use clap::Args;
use dates::DateCheck;
use delivery_time::DeliveryOptions;
use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use subjects::SubjectCheck;
use table::{TableError, TableOptions};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// If no input arrives for this long, buffered records are sent.
const LINGER: Duration = Duration::from_millis(5);
const BLOCK_BYTES: usize = 256 << 10;
const BLOCKS_MAX: usize = 8;
/// The byte order mark of UTF-8.
const BOM: &[u8] = b"\xef\xbb\xbf";
/// The length to which an error message truncates an invalid record.
const SHOWN_CHARACTERS: usize = 80;

/// Arguments of `klamm produce`.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "By default, each line of standard input is a record. Without --partition, the key determines the
partition: choose the --partitioner that the other producers of the topic use.

With --json, a line is an object such as {\"key\": \"a\", \"value\": \"b\"}. The output of
`klamm consume -J` is accepted, too, as is that of `kcat -J` for records in UTF-8.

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
    /// Place keys with this hash: murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama) [default: murmur2]
    #[arg(long, value_name = "NAME", value_parser = parse_partitioner, conflicts_with = "partition")]
    partitioner: Option<Partitioner>,
    /// Compress records with gzip, snappy, lz4 or zstd.
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<String>,
    /// Write empty values as null, which is a tombstone in a compacted topic; ignored with --json.
    #[arg(short = 'Z', long)]
    null: bool,
    /// Read records as JSON, one object per line.
    #[arg(short = 'J', long, conflicts_with_all = ["key", "key_delimiter", "delimiter"])]
    json: bool,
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
    with_cluster(&connection, async |cluster| {
        let headers = arguments.headers.iter().map(|header| {
            header.split_once('=').ok_or_else(|| usage(format!("header '{header}': expected NAME=VALUE")))
        });
        let headers: Vec<(&str, &str)> = headers.collect::<Result<_, _>>()?;
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, Some(value.as_bytes()))).collect();
        let encoders = arguments.schemas.encoders(cluster.settings(), &arguments.topic)?;
        let producer = start_producer(cluster, &arguments.topic)
            .await?
            .on_wait(report_retries)
            .partitioner(arguments.partitioner.unwrap_or_default());
        let mut producer = producer.limit_batch_bytes(cluster.admin().message_bytes_max(&arguments.topic).await);
        arguments.delivery.check_retention(cluster, &arguments.topic).await;
        let timestamps = if arguments.json { TimestampCheck::for_topic(cluster, &arguments.topic).await } else { None };
        let is_typed = arguments.files.is_empty() && io::stdin().is_terminal();
        let subjects = SubjectCheck::new(cluster.settings(), &arguments.topic, &encoders);
        let input = Input {
            arguments,
            headers,
            encoders,
            subjects,
            timestamps,
            progress: (!is_typed).then(|| Progress::new(None)),
        };
        let produced = input.produce_all(&mut producer).await;
        if matches!(produced, Err(Failure::Client(Error::Usage(_)))) {
            // The records before the invalid one are written, so the user can continue from there.
            producer.flush().await?;
        }
        if produced.is_err() || io::stderr().is_terminal() {
            eprintln!("klamm: wrote {} to {}", plural(producer.sent(), "record"), arguments.topic);
        }
        produced.map(|()| ExitCode::SUCCESS)
    })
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

/// Turns the input into records.
struct Input<'a> {
    arguments: &'a Arguments,
    /// The headers of all records.
    headers: Vec<(&'a str, Option<&'a [u8]>)>,
    encoders: Encoders,
    subjects: SubjectCheck<'a>,
    timestamps: Option<TimestampCheck>,
    progress: Option<Progress>,
}

impl Input<'_> {
    async fn produce_all(&self, producer: &mut Producer) -> Result<(), Failure> {
        let Arguments { files, lines, json, .. } = self.arguments;
        if files.is_empty() {
            self.produce_stream(producer, Box::new(io::stdin())).await?;
        }
        for path in files {
            let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
            let mut file = File::open(path).map_err(named)?;
            if *lines || *json || self.arguments.table.csv {
                self.produce_stream(producer, Box::new(file)).await?;
            } else {
                if let Some(option) = option_that_splits(path) {
                    eprintln!(
                        "klamm: warning: {} becomes one record; for one per row, add {option}",
                        printable(path.display())
                    );
                }
                let mut value = Vec::new();
                file.read_to_end(&mut value).map_err(named)?;
                let text = value.strip_prefix(BOM).filter(|_| self.encoders.expects_json());
                self.produce_one(producer, text.unwrap_or(&value)).await?;
            }
        }
        Ok(producer.flush().await?)
    }

    async fn produce_stream(&self, producer: &mut Producer, source: Box<dyn Read + Send>) -> Result<(), Failure> {
        if self.arguments.table.csv {
            self.produce_table(producer, source).await
        } else {
            self.produce_split(producer, source).await
        }
    }

    /// Writes each row of CSV as a record.
    async fn produce_table(&self, producer: &mut Producer, source: Box<dyn Read + Send>) -> Result<(), Failure> {
        let mut rows = self.arguments.table.read(source);
        let Some(first) = receive(&mut rows, producer).await? else { return Ok(()) };
        let header = self.arguments.table.header(&first?, &self.encoders)?;
        let (mut dates, mut has_rows) = (DateCheck::default(), false);
        while let Some(row) = receive(&mut rows, producer).await?.transpose()? {
            let fields = header.fields(&row)?;
            dates.check(&fields, &self.encoders);
            let value = Json::Object(fields).to_string();
            let message = Message {
                key: header.key(&row).or(self.arguments.key.as_deref()).map(str::as_bytes),
                value: Some(value.as_bytes()),
                headers: &self.headers,
                timestamp: position::now(),
                partition: self.arguments.partition,
            };
            self.write(producer, message, &[None, None]).await.map_err(|failure| self.locate(failure, row.number))?;
            has_rows = true;
        }
        if !has_rows {
            eprintln!("klamm: warning: the table gives no record, because its only row is taken as the header");
        }
        Ok(())
    }

    /// Splits a source at the delimiter, and writes each part as a record.
    async fn produce_split(&self, producer: &mut Producer, mut source: Box<dyn Read + Send>) -> Result<(), Failure> {
        let (blocks, mut read) = mpsc::channel(BLOCKS_MAX);
        // Reading can block for hours, so it has its own thread, which ends with the process.
        std::thread::spawn(move || {
            loop {
                let mut block = vec![0; BLOCK_BYTES];
                let read = match source.read(&mut block) {
                    Ok(0) => return,
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    other => other.map(|length| {
                        block.truncate(length);
                        block
                    }),
                };
                let is_over = read.is_err();
                if blocks.blocking_send(read).is_err() || is_over {
                    return;
                }
            }
        });
        let delimiter = self.arguments.delimiter.as_deref().map_or("\n".into(), unescape);
        let finder = memchr::memmem::Finder::new(delimiter.as_bytes());
        if delimiter.is_empty() {
            return Err(usage("--delimiter must not be empty"));
        }
        let mut rest: Vec<u8> = Vec::new();
        let mut is_first = true;
        let mut number = 0;
        while let Some(block) = receive(&mut read, producer).await? {
            // The rest was searched before: it can only end with the start of a delimiter.
            let searched = rest.len().saturating_sub(delimiter.len() - 1);
            let block = block?;
            rest.extend_from_slice(if std::mem::take(&mut is_first) { without_bom(&block)? } else { &block });
            let mut from = 0;
            let mut search_from = searched;
            while let Some(at) = finder.find(&rest[search_from..]).map(|at| search_from + at) {
                let record = &rest[from..at];
                let is_line = self.arguments.delimiter.is_none();
                // Like Kafka's console producer, accept Windows line endings.
                let record = record.strip_suffix(b"\r").filter(|_| is_line).unwrap_or(record);
                number += 1;
                self.produce_one(producer, record).await.map_err(|failure| self.locate(failure, number))?;
                from = at + delimiter.len();
                search_from = from;
            }
            rest.drain(..from);
        }
        if !rest.is_empty() {
            self.produce_one(producer, &rest).await.map_err(|failure| self.locate(failure, number + 1))?;
        }
        Ok(())
    }

    /// Adds the number of the line to an error in the input.
    fn locate(&self, failure: Failure, number: u64) -> Failure {
        let unit = if self.arguments.table.csv {
            "row"
        } else if self.arguments.delimiter.is_some() {
            "record"
        } else {
            "line"
        };
        match failure {
            Failure::Client(Error::Usage(reason)) => usage(format!("{unit} {number}: {reason}")),
            other => other,
        }
    }

    async fn produce_one(&self, producer: &mut Producer, record: &[u8]) -> Result<(), Failure> {
        if self.arguments.json {
            return self.produce_json(producer, record).await;
        }
        if self.encoders.expects_json() && !self.arguments.null && record.trim_ascii().is_empty() {
            return Ok(());
        }
        let (key, value) = match self.arguments.key_delimiter.as_deref().map(unescape) {
            None => (self.arguments.key.as_ref().map(String::as_bytes), record),
            Some(delimiter) => match memchr::memmem::find(record, delimiter.as_bytes()) {
                Some(at) => (Some(&record[..at]), &record[at + delimiter.len()..]),
                None => (None, record),
            },
        };
        let value = Some(value).filter(|value| !(self.arguments.null && value.is_empty()));
        let headers = &self.headers[..];
        let partition = self.arguments.partition;
        let message = Message { key, value, headers, timestamp: position::now(), partition };
        self.write(producer, message, &[None, None]).await
    }

    async fn write(
        &self,
        producer: &mut Producer,
        message: Message<'_>,
        decodings: &[Option<Decoding>; 2],
    ) -> Result<(), Failure> {
        self.timestamps.iter().for_each(|timestamps| timestamps.check(message.timestamp));
        self.subjects.check(&message);
        self.progress.iter().for_each(|progress| progress.add(1));
        self.encoders.check_headers(message.headers)?;
        let [key, value] = self.encoders.encode([message.key, message.value], decodings)?;
        let message = Message { key: key.as_deref(), value: value.as_deref(), ..message };
        let Some((name, time)) = self.arguments.delivery.header() else {
            return Ok(producer.write(&message).await?);
        };
        let others = message.headers.iter().copied().filter(|(other, _)| *other != name);
        let headers: Vec<_> = others.chain([(name, Some(time.as_bytes()))]).collect();
        Ok(producer.write(&Message { headers: &headers, ..message }).await?)
    }

    async fn produce_json(&self, producer: &mut Producer, line: &[u8]) -> Result<(), Failure> {
        if line.trim_ascii().is_empty() {
            return Ok(());
        }
        let record = JsonRecord::parse(line).map_err(|reason| {
            let text: String = String::from_utf8_lossy(line).chars().take(SHOWN_CHARACTERS).collect();
            usage(format!("could not send '{text}': {reason}"))
        })?;
        self.encoders.check_covers(&record.decodings)?;
        let own = record.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref()));
        let headers: Vec<_> = own.chain(self.headers.iter().copied()).collect();
        let message = Message {
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
            timestamp: record.timestamp.unwrap_or_else(position::now),
            partition: self.arguments.partition,
        };
        self.write(producer, message, &record.decodings).await
    }
}

impl From<TableError> for Failure {
    fn from(error: TableError) -> Failure {
        if let TableError::Read(error) = error { error.into() } else { usage(error.to_string()) }
    }
}

/// The option for a file whose name suggests many records.
fn option_that_splits(path: &Path) -> Option<&'static str> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "csv" | "tsv" => Some("--csv"),
        "jsonl" | "ndjson" => Some("--lines or --json"),
        _ => None,
    }
}

/// The next piece of input. Buffered records are sent if it takes longer than [`LINGER`].
async fn receive<T>(input: &mut mpsc::Receiver<T>, producer: &mut Producer) -> Result<Option<T>, Failure> {
    if let Ok(piece) = timeout(LINGER, input.recv()).await {
        return Ok(piece);
    }
    producer.flush().await?;
    Ok(input.recv().await)
}

/// Removes a UTF-8 byte order mark, which some editors write.
///
/// # Errors
/// The text is in UTF-16.
fn without_bom(text: &[u8]) -> Result<&[u8], Failure> {
    if text.starts_with(b"\xff\xfe") || text.starts_with(b"\xfe\xff") {
        return Err(usage("the input is encoded as UTF-16: save it as UTF-8, or send the file as one record"));
    }
    Ok(text.strip_prefix(BOM).unwrap_or(text))
}

/// Replaces escape sequences, because control characters are hard to type in a shell.
fn unescape(text: &str) -> String {
    text.replace("\\t", "\t").replace("\\n", "\n").replace("\\r", "\r").replace("\\0", "\0")
}
