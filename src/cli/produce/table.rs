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
use std::io::{BufReader, Cursor, Read};
use tokio::sync::mpsc;

const CSV: &str = "CSV";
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

/// A row that is not empty.
pub(super) struct Row {
    pub(super) number: u64,
    /// The row as it is in the input.
    pub(super) text: Vec<u8>,
    cells: StringRecord,
    has_stray_quote: bool,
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
        let options = self.clone();
        std::thread::spawn(move || {
            if let Err(error) = read_rows(source, &options, &sender) {
                let _ = sender.blocking_send(Err(error));
            }
        });
        rows
    }

    pub(super) fn header(&self, row: &Row, encoders: &Encoders) -> Result<Header, TableError> {
        row.check_quotes()?;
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

impl Row {
    fn check_quotes(&self) -> Result<(), TableError> {
        if self.has_stray_quote { Err(TableError::OpenQuote(self.number)) } else { Ok(()) }
    }
}

impl Header {
    /// The cell in the key's column, unless it is empty.
    pub(super) fn key<'a>(&self, row: &'a Row) -> Option<&'a str> {
        row.cells.get(self.key?).filter(|cell| !cell.is_empty())
    }

    /// The row as the fields of a JSON object.
    pub(super) fn fields(&self, row: &Row) -> Result<Vec<(String, Json)>, TableError> {
        row.check_quotes()?;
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
    options: &TableOptions,
    rows: &mpsc::Sender<Result<Row, TableError>>,
) -> Result<(), TableError> {
    let mut source = BufReader::new(TextReader::new(BufReader::new(source)));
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
        let text = reader.get_mut().take_row(end).to_vec();
        let has_stray_quote = has_stray_quote(&text, delimiter);
        if !has_stray_quote && cells.as_slice().trim().is_empty() {
            continue;
        }
        if separator.is_none() && (has_stray_quote || cells.as_slice().contains([';', '\t', '|'])) {
            return Err(TableError::Separator);
        }
        if start.has_title && number == header_number {
            eprintln!("klamm: skipped the title above the header '{}'", printable(String::from_utf8_lossy(&text)));
        }
        let row = Row { number, text, cells: cells.clone(), has_stray_quote, may_group_with_points };
        if rows.blocking_send(Ok(row)).is_err() {
            break;
        }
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
