//! The default output of `klamm consume` on a terminal: time, partition, offset, key and value.

use crate::output::format::PrintedRecord;
use crate::terminal::{printable, write_text};
use crate::tools::primitive;
use crate::types::IsoTime;
use std::io::{self, Write};

/// A longer key does not widen the lines after it.
const WIDTH_MAX: usize = 40;

/// The columns, which grow to the widest entry so far.
#[derive(Default)]
pub(super) struct Columns {
    pub(super) has_topic: bool,
    widths: [usize; 2],
}

impl Columns {
    /// Writes a record. A missing key or value is `null`, or a hyphen if that is empty.
    pub(super) fn write(&mut self, out: &mut impl Write, shown: &PrintedRecord<'_>, null: &str) -> io::Result<()> {
        let PrintedRecord { topic, partition, offset, timestamp, record } = *shown;
        let null = if null.is_empty() { "-" } else { null }.as_bytes();
        let topic = if self.has_topic { format!("{topic} ") } else { String::new() };
        write!(out, "{}  ", utc(timestamp))?;
        let cells = [format!("{topic}{partition}:{offset}"), as_text(record.key.unwrap_or(null))];
        for (cell, width) in cells.map(printable).iter().zip(&mut self.widths) {
            *width = cell.chars().count().clamp(*width, WIDTH_MAX);
            write!(out, "{cell:<0$}  ", *width)?;
        }
        write_text(out, as_text(record.value.unwrap_or(null)).as_bytes())?;
        writeln!(out)
    }
}

/// A timestamp as `--from` accepts it, or a hyphen if it is no time.
pub(super) fn utc(timestamp: i64) -> String {
    let time = IsoTime::format(i128::from(timestamp) * 1_000_000, 3).filter(|_| timestamp >= 0);
    time.map_or("-".into(), |time| time + "Z")
}

/// In binary data that is no number or UUID, all bytes but printable ASCII are escaped, also those that look like line breaks.
fn as_text(bytes: &[u8]) -> String {
    primitive::as_text(bytes)
        .map(str::to_owned)
        .or_else(|| primitive::guess(bytes))
        .unwrap_or_else(|| bytes.escape_ascii().to_string())
}
