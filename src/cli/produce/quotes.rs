//! Keeps the text of each row of CSV, and checks its quotes. The `csv` crate accepts any, so a quote that is not closed would merge rows.

use std::collections::VecDeque;
use std::io::{self, Read};

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    CellStart,
    Unquoted,
    Quoted,
    /// The quote ends the cell, unless another one follows.
    AfterQuote,
    /// Blanks follow the closing quote.
    Closed,
    Failed,
}

/// Whether a quote in this row does not end with its cell.
pub(super) fn has_stray_quote(row: &[u8], separator: u8) -> bool {
    let next = |state, &byte| match (state, byte) {
        (State::Failed, _) => State::Failed,
        (State::Quoted, b'"') => State::AfterQuote,
        (State::Quoted, _) | (State::CellStart | State::AfterQuote, b'"') => State::Quoted,
        _ if byte == separator => State::CellStart,
        (State::CellStart | State::Unquoted, _) => State::Unquoted,
        (State::AfterQuote | State::Closed, b' ') => State::Closed,
        (State::AfterQuote | State::Closed, _) => State::Failed,
    };
    row.contains(&b'"') && matches!(row.iter().fold(State::CellStart, next), State::Quoted | State::Failed)
}

/// Keeps the bytes that are read through it, until they are taken.
pub(super) struct Recorder<R> {
    source: R,
    kept: VecDeque<u8>,
    /// The position of `kept` in the stream.
    start: u64,
}

impl<R> Recorder<R> {
    pub(super) fn new(source: R) -> Recorder<R> {
        Recorder { source, kept: VecDeque::new(), start: 0 }
    }

    /// The bytes up to this position, without the line breaks around them.
    pub(super) fn take_row(&mut self, end: u64) -> Vec<u8> {
        let mut row = vec![0; (end - self.start) as usize];
        self.kept.read_exact(&mut row).expect("a row ends within the bytes that were read");
        self.start = end;
        let is_break = |byte: &u8| b"\r\n".contains(byte);
        while row.pop_if(|byte| is_break(byte)).is_some() {}
        row.drain(..row.iter().take_while(|byte| is_break(byte)).count());
        row
    }
}

impl<R: Read> Read for Recorder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.kept.extend(&buffer[..count]);
        Ok(count)
    }
}
