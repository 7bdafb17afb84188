//! Checks the quotes of CSV. The `csv` crate accepts any, so a quote that is not closed would merge rows.

use std::io::{self, Read};

/// The error of [`StrictQuotes`].
#[derive(Debug, thiserror::Error)]
#[error("a quote does not end with its cell")]
pub(super) struct StrayQuote;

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

/// Passes on the bytes before the first wrong quote, and then fails.
pub(super) struct StrictQuotes<R> {
    source: R,
    separator: u8,
    state: State,
}

impl<R> StrictQuotes<R> {
    pub(super) fn new(source: R, separator: u8) -> StrictQuotes<R> {
        StrictQuotes { source, separator, state: State::CellStart }
    }

    fn accepts(&mut self, byte: u8) -> bool {
        self.state = match (self.state, byte) {
            (State::Quoted, b'"') => State::AfterQuote,
            (State::Quoted, _) | (State::CellStart | State::AfterQuote, b'"') => State::Quoted,
            _ if [self.separator, b'\r', b'\n'].contains(&byte) => State::CellStart,
            (State::CellStart | State::Unquoted, _) => State::Unquoted,
            (State::AfterQuote | State::Closed, b' ') => State::Closed,
            (State::AfterQuote | State::Closed | State::Failed, _) => State::Failed,
        };
        self.state != State::Failed
    }
}

impl<R: Read> Read for StrictQuotes<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = if self.state == State::Failed { 0 } else { self.source.read(buffer)? };
        let accepted = buffer[..count].iter().take_while(|byte| self.accepts(**byte)).count();
        match self.state {
            State::Quoted | State::Failed if accepted == 0 => Err(io::Error::other(StrayQuote)),
            _ => Ok(accepted),
        }
    }
}
