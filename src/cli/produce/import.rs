//! Reads the input of `klamm produce`, turns its lines, rows or files into records, and writes them.
//!
//! Invariant: each part of the input is written, is in the file of `--rejects`, or ends the import with an error.

use super::Arguments;
use super::dates::DateCheck;
use super::rejects::{Location, Rejects, in_file};
use super::split::{BOM, Boundary, Piece, Splitter};
use super::table::{Header, Row};
use crate::client::Error;
use crate::input::encoding::Encoders;
use crate::input::json_input::{Decoding, JsonRecord};
use crate::input::position;
use crate::input::target::report_notes;
use crate::output::progress::Progress;
use crate::record::{Compression, Headers, RecordView};
use crate::tools::schema::{Json, SubjectRules};
use crate::tools::write::{Place, Record, Writer};
use crate::types::TimestampMs;
use crate::{Failure, printable, usage};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// If no input arrives for this long, buffered records are sent.
const LINGER: Duration = Duration::from_millis(5);
const BLOCK_BYTES: usize = 256 << 10;
const BLOCKS_MAX: usize = 8;
/// The length to which an error message truncates an invalid record.
const SHOWN_CHARACTERS: usize = 80;

/// A run of `klamm produce`.
pub(super) struct Import<'a> {
    pub(super) arguments: &'a Arguments,
    /// The headers of all records.
    pub(super) headers: &'a [(&'a [u8], Option<&'a [u8]>)],
    pub(super) key_delimiter: Option<String>,
    pub(super) boundary: Boundary,
    pub(super) encoders: Encoders,
    /// Whether a schema or a contract needs values that are JSON.
    pub(super) expects_json: bool,
    pub(super) compression: Compression,
    pub(super) writer: Writer,
    pub(super) rejects: Option<Rejects>,
    /// With `rejects`, the rules by which the topic refuses records.
    pub(super) contract: Vec<SubjectRules>,
    pub(super) progress: Option<Progress>,
    /// The file that is being read.
    pub(super) file: Option<&'a Path>,
}

/// Why a part of the input was not written.
enum Fault {
    /// Its text is invalid, for this reason. The other parts can still be written.
    Invalid(String),
    /// The next part would fail in the same way.
    Fatal(Failure),
}

impl<'a> Import<'a> {
    pub(super) async fn run(&mut self) -> Result<(), Failure> {
        let files = &self.arguments.files;
        if files.is_empty() {
            self.read_stream(Box::new(io::stdin())).await?;
        }
        for path in files {
            self.read_file(path).await?;
        }
        Ok(self.writer.flush().await?)
    }

    async fn read_file(&mut self, path: &'a Path) -> Result<(), Failure> {
        self.file = Some(path);
        let named = |error| in_file(path, &error);
        let mut file = BufReader::new(File::open(path).map_err(named)?);
        let start = file.fill_buf().map_err(named)?;
        let is_array = matches!(self.boundary, Boundary::LinesOrArray)
            && start.strip_prefix(BOM).unwrap_or(start).trim_ascii_start().starts_with(b"[");
        if is_array || self.arguments.lines || self.arguments.json || self.arguments.table.csv {
            return self.read_stream(Box::new(file)).await;
        }
        if let Some(option) = option_that_splits(path) {
            eprintln!(
                "klamm: warning: {} becomes one record; for one per row, add {option}",
                printable(path.display())
            );
        }
        let mut value = Vec::new();
        file.read_to_end(&mut value).map_err(named)?;
        let text = value.strip_prefix(BOM).filter(|_| self.expects_json).unwrap_or(&value);
        let written = self.write_text(text).await;
        written.or_else(|fault| self.reject(fault, Location::WholeFile, text))
    }

    async fn read_stream(&mut self, source: Box<dyn Read + Send>) -> Result<(), Failure> {
        if self.arguments.table.csv { self.read_table(source).await } else { self.read_pieces(source).await }
    }

    /// Writes each row of CSV as a record.
    async fn read_table(&mut self, source: Box<dyn Read + Send>) -> Result<(), Failure> {
        let mut blocks = self.arguments.table.read(source);
        let mut header = None;
        let mut dates = DateCheck::default();
        let mut value = Vec::new();
        let mut has_rows = false;
        while let Some(block) = self.receive(&mut blocks).await?.transpose()? {
            for row in block.iter() {
                let Some(header) = &header else {
                    header = Some(self.arguments.table.header(row, &self.encoders)?);
                    continue;
                };
                let written = match header.fields(row) {
                    Ok(fields) => {
                        dates.check(&fields, &self.encoders);
                        value.clear();
                        Json::write_object(&fields, &mut value);
                        self.write_row(header, row, &value).await
                    }
                    Err(error) if self.rejects.is_some() => Err(Fault::Invalid(error.to_string())),
                    // Its message has the number of the row.
                    Err(error) => return Err(error.into()),
                };
                written.or_else(|fault| self.reject(fault, Location::Row(row.number()), row.text()))?;
                has_rows = true;
            }
        }
        if header.is_some() && !has_rows {
            eprintln!("klamm: warning: the table gives no record, because its only row is taken as the header");
        }
        Ok(())
    }

    /// Splits a source, and writes each piece as a record.
    async fn read_pieces(&mut self, source: Box<dyn Read + Send>) -> Result<(), Failure> {
        let mut blocks = read_blocks(source);
        let mut splitter = Splitter::new(&self.boundary);
        let mut is_first = true;
        while let Some(block) = self.receive(&mut blocks).await?.transpose()? {
            splitter.add(if std::mem::take(&mut is_first) { without_bom(&block)? } else { &block });
            self.write_pieces(&mut splitter).await?;
        }
        splitter.end();
        self.write_pieces(&mut splitter).await
    }

    /// The next piece of input. Buffered records are sent if it takes longer than [`LINGER`].
    async fn receive<T>(&mut self, input: &mut mpsc::Receiver<T>) -> Result<Option<T>, Failure> {
        if let Ok(piece) = input.try_recv() {
            return Ok(Some(piece));
        }
        if let Ok(piece) = timeout(LINGER, input.recv()).await {
            return Ok(piece);
        }
        self.writer.flush().await?;
        Ok(input.recv().await)
    }

    async fn write_pieces(&mut self, splitter: &mut Splitter) -> Result<(), Failure> {
        while let Some(Piece { text, location, fault }) = splitter.next_piece() {
            let written = match fault {
                Some(reason) => Err(Fault::Invalid(reason.to_owned())),
                None if self.arguments.json => self.write_json(text).await,
                None => self.write_text(text).await,
            };
            written.or_else(|fault| self.reject(fault, location, text))?;
        }
        Ok(())
    }

    /// Adds an invalid part to the rejects, or else returns the error with the part's location.
    fn reject(&mut self, fault: Fault, location: Location, text: &[u8]) -> Result<(), Failure> {
        match (fault, &mut self.rejects) {
            (Fault::Invalid(reason), Some(rejects)) => Ok(rejects.add(self.file, location, text, &reason)?),
            (Fault::Invalid(reason) | Fault::Fatal(Failure::Client(Error::Usage(reason))), _) => {
                Err(usage(format!("{location}{reason}")))
            }
            (Fault::Fatal(failure), _) => Err(failure),
        }
    }

    async fn write_row(&mut self, header: &Header, row: Row<'_>, value: &[u8]) -> Result<(), Fault> {
        let key = header.key(row).or(self.arguments.key.as_deref()).map(str::as_bytes);
        self.write(self.new_record(key, Some(value)), &[None, None]).await
    }

    async fn write_text(&mut self, text: &[u8]) -> Result<(), Fault> {
        let arguments = self.arguments;
        if !arguments.null && self.expects_json && text.trim_ascii().is_empty() {
            return Ok(());
        }
        let (key, value) = match &self.key_delimiter {
            None => (arguments.key.as_ref().map(String::as_bytes), text),
            Some(delimiter) => match memchr::memmem::find(text, delimiter.as_bytes()) {
                Some(at) => (Some(&text[..at]), &text[at + delimiter.len()..]),
                None => (None, text),
            },
        };
        let value = Some(value).filter(|value| !(arguments.null && value.is_empty()));
        self.write(self.new_record(key, value), &[None, None]).await
    }

    async fn write_json(&mut self, line: &[u8]) -> Result<(), Fault> {
        if line.trim_ascii().is_empty() {
            return Ok(());
        }
        let parsed = JsonRecord::parse(line).map_err(|reason| {
            let text: String = String::from_utf8_lossy(line).chars().take(SHOWN_CHARACTERS).collect();
            Fault::Invalid(format!("could not send '{text}': {reason}"))
        })?;
        self.encoders.check_covers(&parsed.decodings).map_err(invalid)?;
        let own = parsed.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref()));
        let headers: Vec<_> = own.chain(self.headers.iter().copied()).collect();
        let record = self.new_record(parsed.key.as_deref(), parsed.value.as_deref());
        let record = Record { headers: &headers, timestamp: parsed.timestamp.unwrap_or(record.timestamp), ..record };
        self.write(record, &parsed.decodings).await
    }

    fn new_record<'r>(&self, key: Option<&'r [u8]>, value: Option<&'r [u8]>) -> Record<'r>
    where
        'a: 'r,
    {
        let place = self.arguments.partition.map_or(Place::ByKey, Place::Chosen);
        Record { key, value, headers: self.headers, timestamp: position::now(), place }
    }

    /// Encodes a record, adds its delivery time, and writes it.
    async fn write(&mut self, record: Record<'_>, decodings: &[Option<Decoding>; 2]) -> Result<(), Fault> {
        self.encoders.check_headers(record.headers).map_err(invalid)?;
        let [key, value] = self.encoders.encode([record.key, record.value], decodings).map_err(invalid)?;
        let delivery = self.arguments.delivery.header();
        let with_delivery: Option<Vec<_>> = delivery.as_ref().map(|(name, time)| {
            let others = record.headers.iter().copied().filter(|(other, _)| *other != name.as_bytes());
            others.chain([(name.as_bytes(), Some(time.as_bytes()))]).collect()
        });
        let headers = with_delivery.as_deref().unwrap_or(record.headers);
        let record = Record { key: key.as_deref(), value: value.as_deref(), headers, ..record };
        // A broker refuses the whole batch of such a record, which would end the import.
        if self.rejects.is_some() {
            self.writer
                .target
                .check_limits(&record, self.compression, TimestampMs(position::now()))
                .map_err(invalid)?;
            let mut encoded = Vec::new();
            let headers = Headers::written(record.headers, &mut encoded);
            let view =
                RecordView { offset_delta: 0, timestamp_delta: 0, key: record.key, value: record.value, headers };
            self.contract.iter().try_for_each(|rules| rules.check(&view)).map_err(|breach| invalid(breach.message))?;
        }
        self.writer.write(&record).await.map_err(|error| Fault::Fatal(error.into()))?;
        report_notes(&mut self.writer.target);
        self.progress.iter().for_each(|progress| progress.add(1));
        Ok(())
    }
}

fn invalid(reason: impl ToString) -> Fault {
    Fault::Invalid(reason.to_string())
}

/// Reading can block for hours, so it has its own thread, which ends with the process.
fn read_blocks(mut source: Box<dyn Read + Send>) -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (sender, blocks) = mpsc::channel(BLOCKS_MAX);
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
            if sender.blocking_send(read).is_err() || is_over {
                return;
            }
        }
    });
    blocks
}

/// The option for a file whose name suggests many records.
fn option_that_splits(path: &Path) -> Option<&'static str> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "csv" | "tsv" => Some("--csv"),
        "jsonl" | "ndjson" => Some("--lines or --json"),
        _ => None,
    }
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
