//! Keeps the text of each row of CSV, and checks its quotes. The `csv` crate accepts any, so a quote that is not closed would merge rows.

use std::io::{self, Read};

/// Whether a quote in this row does not end with its cell. A quote that begins no cell, as in `5" disk`, is text.
pub(super) fn has_stray_quote(row: &[u8], separator: u8) -> bool {
    let mut quotes = memchr::memchr_iter(b'"', row);
    while let Some(opening) = quotes.next() {
        if opening > 0 && row[opening - 1] != separator {
            continue;
        }
        let closing = loop {
            let Some(at) = quotes.next() else { return true };
            if row.get(at + 1) != Some(&b'"') {
                break at;
            }
            // Two quotes stand for one.
            quotes.next();
        };
        // Blanks may follow the closing quote.
        let after = row[closing + 1..].iter().find(|byte| **byte == separator || **byte != b' ');
        if after.is_some_and(|byte| *byte != separator) {
            return true;
        }
    }
    false
}

/// Keeps the bytes that are read through it, until they are taken.
pub(super) struct Recorder<R> {
    source: R,
    kept: Vec<u8>,
    /// The bytes at the start of `kept` that were taken.
    taken: usize,
    /// The position in the stream up to which bytes were taken.
    position: u64,
}

impl<R> Recorder<R> {
    pub(super) fn new(source: R) -> Recorder<R> {
        Recorder { source, kept: Vec::new(), taken: 0, position: 0 }
    }

    /// The bytes up to this position, without the line breaks around them.
    pub(super) fn take_row(&mut self, end: u64) -> &[u8] {
        let start = self.taken;
        self.taken += (end - self.position) as usize;
        self.position = end;
        let mut row = &self.kept[start..self.taken];
        while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = row {
            row = rest;
        }
        row
    }
}

impl<R: Read> Read for Recorder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.kept.drain(..std::mem::take(&mut self.taken));
        self.kept.extend_from_slice(&buffer[..count]);
        Ok(count)
    }
}
