//! Reads the start of a table, and finds its separator and its header, which can be below a title.
//!
//! A title looks like the header of a table with one column, whose cells have unquoted separators. So lines count as a title only if something
//! else speaks for it. Otherwise the first row is the header, and the rows that do not fit it are errors.

use super::table_error::{TableError, not_text};
use crate::types::encoding::NotText;
use std::io::{self, BufRead};
use std::ops::Range;

const SEPARATORS: [u8; 4] = *b",;\t|";
/// The lines that are searched for the header, without empty ones.
const LINES_MAX: usize = 10;
/// A quote that is not closed must not make one line of the whole input.
const QUOTED_BYTES_MAX: usize = 64 << 10;

/// The start of a table.
pub(super) struct Start {
    /// The bytes that were read, from the header on.
    pub(super) bytes: Vec<u8>,
    /// `None` if the header has a single column.
    pub(super) separator: Option<u8>,
    /// The rows above the header.
    pub(super) rows_above: u64,
    /// Whether any of them has text.
    pub(super) has_title: bool,
}

/// A line with text.
struct Line {
    range: Range<usize>,
    /// The rows before it. An empty line is no row.
    rows_above: u64,
    follows_blank_line: bool,
}

/// The lines that were read so far.
#[derive(Default)]
struct Lookahead {
    bytes: Vec<u8>,
    lines: Vec<Line>,
    rows: u64,
    /// The separator that the user or the file has named.
    separator: Option<u8>,
}

/// `columns` are the names that the header must have.
pub(super) fn read_start(
    source: &mut impl BufRead,
    chosen: Option<u8>,
    columns: &[String],
) -> Result<Start, TableError> {
    let mut ahead = Lookahead { separator: chosen, ..Lookahead::default() };
    // A clean table is not read further than its first record, because its next row may take long to arrive.
    while ahead.needs_line() && ahead.read_line(source)? {}
    let at = (1..ahead.lines.len()).find(|at| !ahead.begins_cleanly() && ahead.is_header(*at, columns)).unwrap_or(0);
    let Some(header) = ahead.lines.get(at) else {
        return Ok(Start { bytes: Vec::new(), separator: ahead.separator, rows_above: ahead.rows, has_title: false });
    };
    if ahead.text(at).contains(&0) {
        return Err(TableError::NotText(NotText::Zeros));
    }
    if ahead.may_begin_with_sentence() {
        return Err(TableError::AmbiguousHeader);
    }
    Ok(Start {
        separator: ahead.separator_of(at)?,
        bytes: ahead.bytes[header.range.start..].to_vec(),
        rows_above: header.rows_above,
        has_title: at > 0,
    })
}

impl Lookahead {
    /// Reads up to the end of the next line with text. Returns whether more can follow.
    fn read_line(&mut self, source: &mut impl BufRead) -> Result<bool, TableError> {
        let mut follows_blank_line = false;
        loop {
            let start = self.bytes.len();
            let has_break = read_to_line_break(source, &mut self.bytes)?;
            let range = start..self.bytes.len() - usize::from(has_break);
            let text = &self.bytes[range.clone()];
            let is_blank = text.iter().all(|byte| byte.is_ascii_whitespace() || SEPARATORS.contains(byte));
            if let ([b's', b'e', b'p', b'=', declared], 0) = (text, self.rows) {
                // Excel's way to declare the separator.
                self.separator.get_or_insert(*declared);
            } else if is_blank {
                let is_end_of_crlf =
                    text.is_empty() && self.bytes[..start].ends_with(b"\r") && self.bytes.ends_with(b"\n");
                follows_blank_line |= !is_end_of_crlf;
                self.rows += u64::from(!text.is_empty());
            } else {
                self.lines.push(Line { range, rows_above: self.rows, follows_blank_line });
                self.rows += 1;
                return Ok(has_break);
            }
            if !has_break {
                return Ok(false);
            }
        }
    }

    fn text(&self, at: usize) -> &[u8] {
        &self.bytes[self.lines[at].range.clone()]
    }

    fn separator_of(&self, at: usize) -> Result<Option<u8>, TableError> {
        self.separator.map_or_else(|| detect_separator(self.text(at)), |named| Ok(Some(named)))
    }

    /// Whether the first line names several columns, and the second one has as many cells.
    fn begins_cleanly(&self) -> bool {
        let Some(Ok(Some(separator))) = (self.lines.len() > 1).then(|| self.separator_of(0)) else { return false };
        let names = cells(self.text(0), separator);
        names.len() > 1 && filled(&names) == names.len() && cells(self.text(1), separator).len() == names.len()
    }

    fn needs_line(&self) -> bool {
        let is_undecided = !self.begins_cleanly() || (self.lines.len() == 2 && self.separator_below_prose().is_some());
        self.lines.len() < LINES_MAX && is_undecided
    }

    /// The separator, if a first line that fits the table looks like a sentence and the second like names: `Orders, March` and `id,name`.
    fn separator_below_prose(&self) -> Option<u8> {
        let separator = self.begins_cleanly().then(|| self.separator_of(0))?.ok()??;
        let second = cells(self.text(1), separator);
        let has_names = !is_like_prose(&second) && !second.iter().any(|cell| is_empty(cell) || is_number(cell));
        (has_names && is_like_prose(&cells(self.text(0), separator))).then_some(separator)
    }

    /// Whether such a second line also stands out, by an empty line above it or by numbers below it.
    fn may_begin_with_sentence(&self) -> bool {
        self.separator_below_prose().is_some_and(|separator| {
            let has_numbers = |at| cells(self.text(at), separator).into_iter().any(is_number);
            self.lines[1].follows_blank_line || (2..self.lines.len()).any(has_numbers)
        })
    }

    /// Whether this line is the header, and those above it are a title.
    fn is_header(&self, at: usize, columns: &[String]) -> bool {
        let Ok(Some(separator)) = self.separator_of(at) else { return false };
        let split = |at| cells(self.text(at), separator);
        let names = split(at);
        let names = &names[..filled(&names)];
        let titles: Vec<_> = (0..at).map(split).collect();
        let rows: Vec<_> = (at + 1..self.lines.len()).map(split).filter(|row| row.len() >= names.len()).collect();
        let is_set_apart = self.lines[at].follows_blank_line;
        let is_title = |line: &Vec<&[u8]>| {
            if is_set_apart { filled(line) < names.len() } else { filled(line) == 1 && !is_empty(line[0]) }
        };
        let is_possible = names.len() > 1
            && !names.iter().any(|name| is_empty(name) || is_number(name))
            && !names[0].starts_with(b"#")
            && titles.iter().all(is_title)
            // A title has no numbers in its first column, but a narrower table above this one may.
            && !titles.iter().skip(1).any(|line| filled(line) > 1 && is_number(line[0]))
            && !rows.is_empty();
        let has_column =
            |column: &String| names.iter().any(|name| unquoted(name).eq_ignore_ascii_case(column.trim().as_bytes()));
        let signs = [
            is_set_apart,
            // A spreadsheet pads a title to the width of its table.
            titles.iter().all(|line| line.len() >= names.len()),
            titles.iter().all(|line| line[0].starts_with(b"#")),
            rows.iter().flatten().any(|cell| is_number(cell)),
            names.len() > 2,
            columns.iter().any(has_column),
        ];
        // Cells that look like a sentence need a second sign.
        is_possible && signs.into_iter().filter(|sign| *sign).count() > usize::from(is_like_prose(names))
    }
}

/// Appends the bytes up to and including the next carriage return or line feed outside of quotes. Returns whether there was one.
fn read_to_line_break(source: &mut impl BufRead, bytes: &mut Vec<u8>) -> io::Result<bool> {
    let start = bytes.len();
    let mut is_quoted = false;
    for byte in io::Read::bytes(source) {
        let byte = match byte {
            // Malformed text fails again when the rows are read, and then has the number of its row.
            Err(error) if not_text(&error).is_some() => break,
            byte => byte?,
        };
        let can_open = bytes[start..].last().is_none_or(|last| *last == b'"' || SEPARATORS.contains(last));
        is_quoted ^= byte == b'"' && (is_quoted || can_open);
        bytes.push(byte);
        if b"\r\n".contains(&byte) && (!is_quoted || bytes.len() - start > QUOTED_BYTES_MAX) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The separator that splits a line into the most cells; `None` if it has a single one.
fn detect_separator(line: &[u8]) -> Result<Option<u8>, TableError> {
    let mut counts = SEPARATORS.map(|separator| (cells(line, separator).len(), separator));
    counts.sort_unstable();
    match counts {
        [.., (1, _)] => Ok(None),
        [.., (second, _), (most, _)] if second == most => Err(TableError::Separator),
        [.., (_, separator)] => Ok(Some(separator)),
    }
}

/// At least one cell. They keep their quotes.
fn cells(line: &[u8], separator: u8) -> Vec<&[u8]> {
    let mut is_quoted = false;
    let ends_cell = |byte: &u8| {
        is_quoted ^= *byte == b'"';
        !is_quoted && *byte == separator
    };
    line.split(ends_cell).collect()
}

fn unquoted(cell: &[u8]) -> &[u8] {
    let cell = cell.trim_ascii();
    cell.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\"")).unwrap_or(cell)
}

fn is_empty(cell: &[u8]) -> bool {
    unquoted(cell).is_empty()
}

/// The number of cells that are not empty.
fn filled(cells: &[&[u8]]) -> usize {
    cells.iter().filter(|cell| !is_empty(cell)).count()
}

/// Whether a blank follows a separator, as in a sentence or an address.
fn is_like_prose(cells: &[&[u8]]) -> bool {
    cells.iter().skip(1).any(|cell| cell.starts_with(b" "))
}

/// Whether a cell is a number or a date.
fn is_number(cell: &[u8]) -> bool {
    cell.iter().any(u8::is_ascii_digit) && cell.iter().all(|byte| byte.is_ascii() && !byte.is_ascii_alphabetic())
}
