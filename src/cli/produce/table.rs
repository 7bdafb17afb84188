//! `klamm produce --csv`: converts the rows of a table to JSON objects.
//!
//! Invariants:
//! * a cell stays text, unless a schema or `--numbers` gives its column a type;
//! * a row that does not fit the header is an error.

use super::quotes::{Recorder, has_stray_quote};
use super::table_error::{TableError, not_text};
use super::title::read_start;
use crate::input::encoding::Encoders;
use crate::printable;
use crate::tools::schema::{ColumnType, Json};
use crate::types::encoding::TextReader;
use clap::Args;
use csv::{ReaderBuilder, StringRecord};
use std::cell::RefCell;
use std::io::{self, BufReader, Cursor, Read};
use std::ops::Range;
use tokio::sync::mpsc;

const CSV: &str = "CSV";
const BLOCK_BYTES: usize = 64 << 10;
const BLOCKS_MAX: usize = 8;
const TEXT: ColumnType = ColumnType { is_text: true, is_decimal: false, is_nullable: false };
const NUMBER: ColumnType = ColumnType { is_text: false, is_decimal: false, is_nullable: true };

/// The options of `klamm produce` for CSV.
#[derive(Args, Clone, Debug)]
pub(super) struct TableOptions {
    /// Read CSV with a header row, and write each row as a JSON object.
    #[arg(long, conflicts_with_all = ["json", "key_delimiter", "delimiter", "lines", "null"], help_heading = CSV)]
    pub(super) csv: bool,
    /// Use this column as the key.
    #[arg(long, value_name = "COLUMN", requires = "csv", conflicts_with = "key", help_heading = CSV)]
    key_column: Option<String>,
    /// Write these comma-separated columns as numbers instead of text.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', requires = "csv", help_heading = CSV)]
    numbers: Vec<String>,
    /// Split rows into cells at this character [default: the comma, semicolon, tab or bar in the header]
    #[arg(long, value_name = "CHARACTER", value_parser = parse_separator, requires = "csv", help_heading = CSV)]
    separator: Option<u8>,
}

/// The rows of one block of the input, in shared buffers. Single rows would cost more to pass between threads than to parse.
#[derive(Default)]
pub(super) struct Rows {
    text: Vec<u8>,
    cells: StringRecord,
    rows: Vec<RowEntry>,
}

struct RowEntry {
    number: u64,
    text: Range<usize>,
    cells: Range<usize>,
    has_stray_quote: bool,
    /// Whether semicolons were detected, which spreadsheets use in countries with a decimal comma.
    may_group_with_points: bool,
}

/// A row that is not empty.
#[derive(Clone, Copy)]
pub(super) struct Row<'a> {
    block: &'a Rows,
    entry: &'a RowEntry,
}

/// Passes the finished rows on before each read, because that can block for hours.
struct Source<'a> {
    input: Box<dyn Read + Send>,
    finished: &'a RefCell<Rows>,
    sender: &'a mpsc::Sender<Result<Rows, TableError>>,
}

/// The columns of a table.
pub(super) struct Header {
    columns: Vec<Column>,
    key: Option<usize>,
}

struct Column {
    name: String,
    kind: ColumnType,
    needs_number: bool,
}

impl TableOptions {
    /// Reads rows on a thread that ends with the process, because reading can block for hours.
    pub(super) fn read(&self, input: Box<dyn Read + Send>) -> mpsc::Receiver<Result<Rows, TableError>> {
        let (sender, blocks) = mpsc::channel(BLOCKS_MAX);
        let options = self.clone();
        std::thread::spawn(move || {
            let finished = RefCell::default();
            let read = read_rows(Source { input, finished: &finished, sender: &sender }, &options, &finished);
            let _ = sender.blocking_send(Ok(finished.into_inner()));
            if let Err(error) = read {
                let _ = sender.blocking_send(Err(error));
            }
        });
        blocks
    }

    pub(super) fn header(&self, row: Row<'_>, encoders: &Encoders) -> Result<Header, TableError> {
        row.check_quotes()?;
        let mut names: Vec<&str> = row.cells().map(str::trim).collect();
        while names.pop_if(|name| name.is_empty()).is_some() {}
        let find = |wanted: &String| {
            let exact = names.iter().position(|name| *name == wanted.trim());
            let found = exact.or_else(|| names.iter().position(|name| name.eq_ignore_ascii_case(wanted.trim())));
            found.ok_or_else(|| TableError::UnknownColumn(wanted.clone(), names.join("', '")))
        };
        let numbers: Vec<usize> = self.numbers.iter().map(find).collect::<Result<_, _>>()?;
        let mut columns = Vec::new();
        for (at, &name) in names.iter().enumerate() {
            if !name.is_empty() && names[..at].contains(&name) {
                return Err(TableError::Duplicate(name.to_owned()));
            }
            let needs_number = numbers.contains(&at);
            let kind = if needs_number { NUMBER } else { encoders.column_type(name).unwrap_or(TEXT) };
            columns.push(Column { name: name.to_owned(), kind, needs_number });
        }
        Ok(Header { columns, key: self.key_column.as_ref().map(find).transpose()? })
    }
}

impl Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.finished.borrow().rows.is_empty() {
            self.sender.blocking_send(Ok(self.finished.take())).map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        self.input.read(buffer)
    }
}

impl Rows {
    pub(super) fn iter(&self) -> impl Iterator<Item = Row<'_>> {
        self.rows.iter().map(|entry| Row { block: self, entry })
    }
}

impl<'a> Row<'a> {
    pub(super) fn number(self) -> u64 {
        self.entry.number
    }

    /// The row as it is in the input.
    pub(super) fn text(self) -> &'a [u8] {
        &self.block.text[self.entry.text.clone()]
    }

    fn cells(self) -> impl ExactSizeIterator<Item = &'a str> {
        self.entry.cells.clone().map(move |at| &self.block.cells[at])
    }

    fn check_quotes(self) -> Result<(), TableError> {
        if self.entry.has_stray_quote { Err(TableError::OpenQuote(self.number())) } else { Ok(()) }
    }
}

impl Header {
    /// The cell in the key's column, unless it is empty.
    pub(super) fn key<'a>(&self, row: Row<'a>) -> Option<&'a str> {
        row.cells().nth(self.key?).filter(|cell| !cell.is_empty())
    }

    /// The row as the fields of a JSON object.
    pub(super) fn fields(&self, row: Row<'_>) -> Result<Vec<(&str, Json)>, TableError> {
        row.check_quotes()?;
        if row.cells().len() < self.columns.len() {
            return Err(TableError::MissingCells(row.number(), row.cells().len(), self.columns.len()));
        }
        let mut fields = Vec::with_capacity(self.columns.len());
        for (at, cell) in row.cells().enumerate() {
            let column = match self.columns.get(at).filter(|column| !column.name.is_empty()) {
                Some(column) => column,
                None if cell.trim().is_empty() => continue,
                None if at == 0 => return Err(TableError::UnnamedFirst),
                None => return Err(TableError::Unnamed(row.number(), at + 1)),
            };
            let Some(json) = column.kind.convert(cell) else { continue };
            if column.needs_number && !matches!(json, Json::Number(_) | Json::Null) {
                return Err(TableError::NotNumber(row.number(), column.name.clone(), cell.to_owned()));
            }
            let is_number = column.kind.is_decimal || matches!(json, Json::Number(_));
            if row.entry.may_group_with_points && is_number && looks_grouped(cell.trim()) {
                return Err(TableError::Ambiguous(row.number(), cell.to_owned()));
            }
            fields.push((column.name.as_str(), json));
        }
        Ok(fields)
    }
}

fn parse_separator(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"\\t" | b"tab" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("expected one ASCII character, or \\t"),
    }
}

fn read_rows(source: impl Read, options: &TableOptions, finished: &RefCell<Rows>) -> Result<(), TableError> {
    let mut source = BufReader::new(TextReader::new(BufReader::with_capacity(BLOCK_BYTES, source)));
    let columns: Vec<String> = options.key_column.iter().chain(&options.numbers).cloned().collect();
    let start = read_start(&mut source, options.separator, &columns)?;
    let separator = start.separator;
    let delimiter = separator.unwrap_or(b',');
    let may_group_with_points = options.separator.is_none() && separator == Some(b';');
    let input = Recorder::new(Cursor::new(start.bytes).chain(source));
    let mut reader = ReaderBuilder::new().delimiter(delimiter).has_headers(false).flexible(true).from_reader(input);
    let header_number = start.rows_above + 1;
    let mut cells = StringRecord::new();
    for number in header_number.. {
        if !reader.read_record(&mut cells).map_err(|error| read_error(error, number))? {
            break;
        }
        let end = reader.position().byte();
        let text = reader.get_mut().take_row(end);
        let has_stray_quote = has_stray_quote(text, delimiter);
        if !has_stray_quote && cells.as_slice().trim().is_empty() {
            continue;
        }
        if separator.is_none() && (has_stray_quote || cells.as_slice().contains([';', '\t', '|'])) {
            return Err(TableError::Separator);
        }
        if start.has_title && number == header_number {
            eprintln!("klamm: skipped the title above the header '{}'", printable(String::from_utf8_lossy(text)));
        }
        let block = &mut *finished.borrow_mut();
        block.rows.push(RowEntry {
            number,
            text: block.text.len()..block.text.len() + text.len(),
            cells: block.cells.len()..block.cells.len() + cells.len(),
            has_stray_quote,
            may_group_with_points,
        });
        block.text.extend_from_slice(text);
        block.cells.extend(&cells);
    }
    Ok(())
}

fn read_error(error: csv::Error, row: u64) -> TableError {
    let cause = if let csv::ErrorKind::Io(cause) = error.kind() { not_text(cause) } else { None };
    cause.map_or_else(|| TableError::Read(error.into()), |cause| TableError::Encoding(row, cause))
}

/// Whether a number has the form `1.234`.
fn looks_grouped(number: &str) -> bool {
    let parts = number.trim_start_matches('-').split_once('.');
    parts.is_some_and(|(whole, fraction)| whole != "0" && whole.len() <= 3 && fraction.len() == 3)
}
