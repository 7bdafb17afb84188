//! `klamm produce --csv`: converts the rows of a table to JSON objects.
//!
//! Invariants:
//! * a cell stays text, unless a schema or `--numbers` gives its column a type;
//! * a row that does not fit the header is an error.

use super::quotes::{StrayQuote, StrictQuotes};
use crate::input::encoding::Encoders;
use crate::tools::schema::{ColumnType, Json};
use crate::types::encoding::{NotText, TextReader};
use clap::Args;
use csv::{ReaderBuilder, StringRecord};
use std::io::{self, BufRead, BufReader, Cursor, Read};
use tokio::sync::mpsc;

const CSV: &str = "CSV";
const SEPARATORS: [u8; 4] = *b",;\t|";
const ROWS_BUFFERED_MAX: usize = 1024;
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

/// Why a table could not be read. Rows count from 1, without empty lines.
#[derive(Debug, thiserror::Error)]
pub(super) enum TableError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    NotText(NotText),
    #[error("row {0}: {1}")]
    Encoding(u64, NotText),
    #[error(
        "row {0} has a quote that does not end with its cell: close it, and write each quote inside the cell twice"
    )]
    OpenQuote(u64),
    #[error("the first row has no clear separator: remove any title above the header, or add --separator")]
    Separator,
    #[error("the header has the column '{0}' twice: rename one")]
    Duplicate(String),
    #[error("there is no column '{0}': the first row must be the header, and has '{1}'")]
    UnknownColumn(String, String),
    #[error("row {0} has only {1} of {2} cells")]
    MissingCells(u64, usize, usize),
    #[error(
        "row {0}: column {1} has no name: the first row must be the header, and a cell with a separator needs quotes"
    )]
    Unnamed(u64, usize),
    #[error("the first column has no name: name it in the header, or save the table without its index")]
    UnnamedFirst,
    #[error("row {0}: '{2}' in column '{1}' is not a number: write it like 1234.5")]
    NotNumber(u64, String, String),
    #[error(
        "row {0}: the point in '{1}' may separate thousands: remove it, or add --separator ';' if it is a decimal point"
    )]
    Ambiguous(u64, String),
}

/// A row that is not empty.
pub(super) struct Row {
    pub(super) number: u64,
    cells: StringRecord,
    /// Whether semicolons were detected, which spreadsheets use in countries with a decimal comma.
    may_group_with_points: bool,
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
    pub(super) fn read(&self, source: Box<dyn Read + Send>) -> mpsc::Receiver<Result<Row, TableError>> {
        let (sender, rows) = mpsc::channel(ROWS_BUFFERED_MAX);
        let separator = self.separator;
        std::thread::spawn(move || {
            if let Err(error) = read_rows(source, separator, &sender) {
                let _ = sender.blocking_send(Err(error));
            }
        });
        rows
    }

    pub(super) fn header(&self, row: &Row, encoders: &Encoders) -> Result<Header, TableError> {
        let mut names: Vec<&str> = row.cells.iter().map(str::trim).collect();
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

impl Header {
    /// The cell in the key's column, unless it is empty.
    pub(super) fn key<'a>(&self, row: &'a Row) -> Option<&'a str> {
        row.cells.get(self.key?).filter(|cell| !cell.is_empty())
    }

    /// The row as the fields of a JSON object.
    pub(super) fn fields(&self, row: &Row) -> Result<Vec<(String, Json)>, TableError> {
        if row.cells.len() < self.columns.len() {
            return Err(TableError::MissingCells(row.number, row.cells.len(), self.columns.len()));
        }
        let mut fields = Vec::new();
        for (at, cell) in row.cells.iter().enumerate() {
            let column = match self.columns.get(at).filter(|column| !column.name.is_empty()) {
                Some(column) => column,
                None if cell.trim().is_empty() => continue,
                None if at == 0 => return Err(TableError::UnnamedFirst),
                None => return Err(TableError::Unnamed(row.number, at + 1)),
            };
            let Some(json) = column.kind.convert(cell) else { continue };
            if column.needs_number && !matches!(json, Json::Number(_) | Json::Null) {
                return Err(TableError::NotNumber(row.number, column.name.clone(), cell.to_owned()));
            }
            let is_number = column.kind.is_decimal || matches!(json, Json::Number(_));
            if row.may_group_with_points && is_number && looks_grouped(cell.trim()) {
                return Err(TableError::Ambiguous(row.number, cell.to_owned()));
            }
            fields.push((column.name.clone(), json));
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

fn read_rows(
    source: impl Read,
    chosen: Option<u8>,
    rows: &mpsc::Sender<Result<Row, TableError>>,
) -> Result<(), TableError> {
    let mut source = BufReader::new(TextReader::new(BufReader::new(source)));
    let mut start = read_first_line(&mut source)?;
    let mut separator = chosen;
    // Excel's way to declare the separator.
    if let [b's', b'e', b'p', b'=', declared, b'\r' | b'\n', ..] = start[..] {
        separator.get_or_insert(declared);
        start.drain(.."sep=;".len());
    } else if chosen.is_none() {
        separator = detect_separator(&start)?;
    }
    let delimiter = separator.unwrap_or(b',');
    let input = StrictQuotes::new(Cursor::new(start).chain(source), delimiter);
    let reader = ReaderBuilder::new().delimiter(delimiter).has_headers(false).flexible(true).from_reader(input);
    for (number, cells) in (1..).zip(reader.into_records()) {
        let cells = cells.map_err(|error| match error.kind() {
            csv::ErrorKind::Io(cause) if cause.get_ref().is_some_and(|cause| cause.is::<StrayQuote>()) => {
                separator.map_or(TableError::Separator, |_| TableError::OpenQuote(number))
            }
            csv::ErrorKind::Io(cause) => match not_text(cause) {
                Some(cause) => TableError::Encoding(number, cause),
                None => TableError::Read(error.into()),
            },
            _ => TableError::Read(error.into()),
        })?;
        let text = cells.as_slice();
        if text.trim().is_empty() {
            continue;
        }
        if separator.is_none() && text.contains([';', '\t', '|']) {
            return Err(TableError::Separator);
        }
        let may_group_with_points = chosen.is_none() && separator == Some(b';');
        if rows.blocking_send(Ok(Row { number, cells, may_group_with_points })).is_err() {
            break;
        }
    }
    Ok(())
}

fn not_text(error: &io::Error) -> Option<NotText> {
    error.get_ref()?.downcast_ref().copied()
}

/// The first line that is not blank.
fn read_first_line(source: &mut impl BufRead) -> Result<Vec<u8>, TableError> {
    loop {
        let mut line = Vec::new();
        // Malformed text fails again when the rows are read, and then has the number of its row.
        if let Err(error) = source.read_until(b'\n', &mut line)
            && not_text(&error).is_none()
        {
            return Err(error.into());
        }
        if line.contains(&0) {
            return Err(TableError::NotText(NotText::Zeros));
        }
        if line.is_empty() || !line.trim_ascii().is_empty() {
            return Ok(line);
        }
    }
}

/// The separator that splits the header into the most columns; `None` if it has a single one.
fn detect_separator(header: &[u8]) -> Result<Option<u8>, TableError> {
    let unquoted = header.split(|byte| *byte == b'"').step_by(2).flatten().take_while(|byte| **byte != b'\r');
    let mut counts =
        SEPARATORS.map(|separator| (unquoted.clone().filter(|byte| **byte == separator).count(), separator));
    counts.sort_unstable();
    match counts {
        [.., (0, _)] => Ok(None),
        [.., (second, _), (most, _)] if second == most => Err(TableError::Separator),
        [.., (_, separator)] => Ok(Some(separator)),
    }
}

/// Whether a number has the form `1.234`.
fn looks_grouped(number: &str) -> bool {
    let parts = number.trim_start_matches('-').split_once('.');
    parts.is_some_and(|(whole, fraction)| whole != "0" && whole.len() <= 3 && fraction.len() == 3)
}
