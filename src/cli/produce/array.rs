//! Finds the elements of a JSON array in a stream, so that a large file needs only the memory of its largest element.
//!
//! It follows only quotes and brackets. The reader of an element checks the rest, so an invalid element does not hide those after it.

use super::rejects::Location;

/// Reads an array, from behind its opening bracket.
#[derive(Default)]
pub(super) struct ArrayScanner {
    /// The current element on one line, without the white space between its tokens.
    element: Vec<u8>,
    /// The elements before it.
    passed: u64,
    /// The line on which it begins.
    line: u64,
    is_complete: bool,
    /// The brackets that are open in it.
    depth: usize,
    state: State,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Outside,
    /// White space follows a token.
    AfterBlank,
    InString,
    AfterBackslash,
    Closed,
}

impl ArrayScanner {
    /// Reads up to the end of the next element or of the array, and adds the line breaks to `lines`. Returns the number of bytes that it has
    /// read, and whether the [`element`](ArrayScanner::element) is complete.
    pub(super) fn scan(&mut self, bytes: &[u8], lines: &mut u64) -> (usize, bool) {
        if std::mem::take(&mut self.is_complete) {
            self.element.clear();
            self.passed += 1;
        }
        let mut read = 0;
        while read < bytes.len() && !self.is_complete && !self.is_closed() {
            let byte = bytes[read];
            if self.element.is_empty() {
                self.line = *lines + 1;
            }
            self.take(byte);
            *lines += u64::from(byte == b'\n');
            read += 1;
        }
        (read, self.is_complete)
    }

    pub(super) fn element(&self) -> (&[u8], Location) {
        (&self.element, Location::Element { number: self.passed + 1, line: self.line.max(1) })
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state == State::Closed
    }

    /// Closes the array at the end of its stream. Returns whether it was still open.
    pub(super) fn cut_off(&mut self) -> bool {
        std::mem::replace(&mut self.state, State::Closed) != State::Closed
    }

    fn take(&mut self, byte: u8) {
        self.state = match (self.state, byte) {
            (State::InString, b'\\') => State::AfterBackslash,
            (State::InString, b'"') => State::Outside,
            (State::InString | State::AfterBackslash, _) => State::InString,
            (_, b' ' | b'\t' | b'\r' | b'\n') => {
                self.state = State::AfterBlank;
                return;
            }
            (_, b',' | b']') if self.depth == 0 => {
                self.is_complete = !self.element.is_empty();
                self.state = if byte == b']' { State::Closed } else { State::Outside };
                return;
            }
            (_, b'"') => State::InString,
            (_, b'[' | b'{') => {
                self.depth += 1;
                State::Outside
            }
            (_, b']' | b'}') => {
                self.depth = self.depth.saturating_sub(1);
                State::Outside
            }
            (state, _) => {
                // Without this blank, the invalid `1 000` would become a number.
                let is_word = |byte: &u8| !b",:[]{}\"".contains(byte);
                if state == State::AfterBlank && is_word(&byte) && self.element.last().is_some_and(is_word) {
                    self.element.push(b' ');
                }
                State::Outside
            }
        };
        self.element.push(byte);
    }
}
