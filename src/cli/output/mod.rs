//! Prints results as tables or as JSON, from the same rows.
//!
//! Invariant: only tables on a terminal have units and rounded numbers. Programs get the exact ones.

pub(super) mod format;
pub(super) mod gaps;
pub(super) mod group_lag;
pub(super) mod progress;
pub(super) mod secrets;
pub(super) mod share_group;

use super::{Failure, printable, terminal, units};
use crate::types::text;
use clap::{Args, ValueEnum};
use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Table as Lines, Width, presets};
use serde_json::{Map, Value};
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

/// Columns with amounts. Offsets and IDs get no separators, because people copy them.
const COUNTS: &[&str] = &[
    "in flight",
    "waiting",
    "redelivered",
    "dead letters",
    "lag",
    "records",
    "offsets",
    "behind",
    "metadata lag",
    "records per second",
];

/// The option for the output format.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(super) struct Output {
    /// Print results in this format.
    #[arg(short, long = "output", value_name = "FORMAT", default_value = "table", global = true, display_order = 900)]
    #[arg(overrides_with = "output")]
    output: OutputFormat,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    #[default]
    Table,
    Json,
}

/// The cells of a [row](Table::row), from values of different types.
macro_rules! cells {
    ($($cell:expr),+ $(,)?) => { [$(serde_json::Value::from($cell)),+] };
}
pub(super) use cells;

/// Rows with named columns.
#[derive(Clone, Debug)]
pub(super) struct Table {
    columns: Vec<&'static str>,
    rows: Vec<Vec<Value>>,
}

impl Table {
    /// Creates an empty table. The column names are also the JSON field names, with underscores for spaces.
    pub(super) fn new(columns: &'static [&'static str]) -> Table {
        Table { columns: columns.to_vec(), rows: Vec::new() }
    }

    /// Adds a row.
    pub(super) fn row<const N: usize>(&mut self, cells: [Value; N]) {
        debug_assert_eq!(N, self.columns.len());
        self.rows.push(cells.into());
    }

    /// Adds a column, with a cell for each row so far.
    pub(super) fn column(&mut self, name: &'static str, cells: impl IntoIterator<Item = Value>) {
        self.columns.push(name);
        let mut cells = cells.into_iter();
        self.rows.iter_mut().for_each(|row| row.push(cells.next().unwrap_or_default()));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    fn to_json(&self) -> Value {
        let row = |cells: &Vec<Value>| {
            let fields = self.columns.iter().map(|name| name.replace(' ', "_")).zip(cells.iter().cloned());
            Value::Object(fields.collect::<Map<_, _>>())
        };
        self.rows.iter().map(row).collect()
    }

    pub(super) fn to_text(&self) -> String {
        self.layout(self.columns.iter().copied(), None, |cells, at| cell(&cells[at]))
    }

    /// Like [`to_text`](Table::to_text), with units. They follow from the names of the columns.
    fn to_readable_text(&self) -> String {
        let headings = self.columns.iter().map(|name| match *name {
            "bytes" => "size",
            "lag bytes" => "replica lag",
            "lag seconds" => "lag time",
            name => name.trim_end_matches(" bytes").trim_end_matches(" seconds"),
        });
        self.layout(headings, terminal::width(), |cells, at| {
            self.readable(cells, at).unwrap_or_else(|| cell(&cells[at]))
        })
    }

    fn readable(&self, cells: &[Value], at: usize) -> Option<String> {
        match self.columns[at] {
            // The column before it has the name of a setting or a quota.
            "value" => units::readable_setting(cells.get(at.checked_sub(1)?)?.as_str()?, &cell(&cells[at])),
            name if name.ends_with("bytes") => cells[at].as_u64().map(text::bytes),
            name if name.ends_with(" seconds") => {
                cells[at].as_u64().map(Duration::from_secs).map(text::compact_duration)
            }
            name if COUNTS.contains(&name) => cells[at].as_u64().map(text::count),
            _ => None,
        }
    }

    fn layout<'a>(
        &self,
        headings: impl Iterator<Item = &'a str>,
        width: Option<usize>,
        text: impl Fn(&[Value], usize) -> String,
    ) -> String {
        let mut lines = Lines::new();
        lines.load_style(presets::NOTHING).set_header(headings.map(str::to_uppercase));
        lines.add_rows(self.rows.iter().map(|cells| (0..cells.len()).map(|at| text(cells, at)).collect::<Vec<_>>()));
        for (at, column) in lines.column_iter_mut().enumerate() {
            let is_first = at == 0;
            column.set_padding((u16::from(!is_first), 1));
            if self.rows.iter().any(|cells| cells[at].is_number()) {
                column.set_cell_alignment(CellAlignment::Right);
                // A number on two lines would look like two numbers.
                let words = self.columns[at].split(' ').map(str::len);
                let widest = self.rows.iter().map(|cells| text(cells, at).len()).chain(words).max().unwrap_or(0);
                column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(
                    u16::try_from(widest + 2).unwrap_or(u16::MAX) - u16::from(is_first),
                )));
            }
        }
        if let Some(width) = width.and_then(|width| u16::try_from(width).ok()) {
            lines.set_content_arrangement(ContentArrangement::Dynamic).set_width(width);
        }
        lines.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
    }
}

/// The text of a cell. Missing and empty values are shown as a dash.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) if text.is_empty() => "-".into(),
        Value::String(text) => printable(text),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

impl Output {
    pub(super) fn is_json(self) -> bool {
        self.output == OutputFormat::Json
    }

    /// Whether the output is a table on a terminal.
    pub(super) fn is_for_people(self) -> bool {
        !self.is_json() && io::stdout().is_terminal()
    }

    fn render(self, table: &Table) -> String {
        if self.is_for_people() { table.to_readable_text() } else { table.to_text() }
    }

    /// Prints a table.
    pub(super) fn print(self, table: &Table) -> Result<(), Failure> {
        write(if self.is_json() { document(&table.to_json()) } else { self.render(table) })
    }

    /// Prints several tables, each with its name.
    pub(super) fn print_all(self, tables: &[(&str, Table)]) -> Result<(), Failure> {
        if self.is_json() {
            let fields = tables.iter().map(|(name, table)| (name.replace(' ', "_"), table.to_json()));
            return write(document(&Value::Object(fields.collect())));
        }
        let shown = tables.iter().filter(|(_, table)| !table.is_empty());
        let shown: Vec<String> =
            shown.map(|(name, table)| format!("{}\n{}", heading(name), self.render(table))).collect();
        write(shown.join("\n"))
    }
}

/// Confirms a change in one line, if standard output is a terminal.
pub(super) fn report_done(message: impl std::fmt::Display) {
    if io::stdout().is_terminal() {
        eprintln!("{}", printable(message));
    }
}

/// `topic orders` for one name, `3 topics` for more.
pub(super) fn named(noun: &str, names: &[impl AsRef<str>]) -> String {
    match names {
        [name] => format!("{noun} {}", name.as_ref()),
        _ => text::counted(names.len(), noun),
    }
}

fn heading(name: &str) -> String {
    let mut letters = name.chars();
    letters.next().map_or(String::new(), |first| first.to_uppercase().chain(letters).chain([':']).collect())
}

fn document(value: &Value) -> String {
    let json = format!("{value:#}\n");
    if io::stdout().is_terminal() { terminal::printable_json(&json) } else { json }
}

fn write(text: String) -> Result<(), Failure> {
    Ok(io::stdout().lock().write_all(text.as_bytes())?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_and_json_have_the_same_rows() {
        let mut table = Table::new(&["topic", "log end"]);
        table.row(cells!["orders\u{1b}[2J", 7]);
        table.row(cells!["p", Value::Null]);
        assert_eq!(table.to_text(), "TOPIC            LOG END\norders\\u{1b}[2J        7\np                      -\n");
        let expected = serde_json::json!([{"topic": "orders\u{1b}[2J", "log_end": 7}, {"topic": "p", "log_end": null}]);
        assert_eq!(table.to_json(), expected);
    }
}
