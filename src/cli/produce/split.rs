//! Splits a stream into the texts of records: at line breaks, at a delimiter, or into the elements of a JSON array.
//!
//! Invariants:
//! * the pieces do not depend on the blocks in which the stream arrives;
//! * each byte is searched once, and only the unfinished piece is kept between blocks.

use super::array::ArrayScanner;
use super::rejects::Location;
use memchr::memmem::Finder;

/// The byte order mark of UTF-8.
pub(super) const BOM: &[u8] = b"\xef\xbb\xbf";

/// Where a stream is split.
pub(super) enum Boundary {
    Lines,
    /// Lines, unless the stream begins with `[`.
    LinesOrArray,
    /// This text, which is not empty.
    Delimiter(String),
}

/// The text of a record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Piece<'a> {
    pub(super) text: &'a [u8],
    pub(super) location: Location,
    /// Why it is invalid, whatever its text.
    pub(super) fault: Option<&'static str>,
}

/// Takes the blocks of a stream, and returns its pieces.
pub(super) struct Splitter {
    finder: Finder<'static>,
    is_by_lines: bool,
    /// Whether an array can begin here: at the start of the stream, or after another array.
    expects_array: bool,
    array: Option<ArrayScanner>,
    buffer: Vec<u8>,
    /// The start of the next piece in `buffer`.
    from: usize,
    /// No delimiter begins between `from` and this.
    searched: usize,
    /// The lines or records before `from`.
    passed: u64,
    has_ended: bool,
    has_warned: bool,
}

impl Splitter {
    pub(super) fn new(boundary: &Boundary) -> Splitter {
        let delimiter = if let Boundary::Delimiter(text) = boundary { Some(text.as_str()) } else { None };
        Splitter {
            finder: Finder::new(delimiter.unwrap_or("\n")).into_owned(),
            is_by_lines: delimiter.is_none(),
            expects_array: matches!(boundary, Boundary::LinesOrArray),
            array: None,
            buffer: Vec::new(),
            from: 0,
            searched: 0,
            passed: 0,
            has_ended: false,
            has_warned: false,
        }
    }

    pub(super) fn add(&mut self, block: &[u8]) {
        self.buffer.drain(..self.from);
        self.searched = self.searched.saturating_sub(self.from);
        self.from = 0;
        self.buffer.extend_from_slice(block);
    }

    /// Marks the end of the stream, so that [`next_piece`](Splitter::next_piece) also returns the last piece.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
        // A carriage return can be data, so it ends lines only in a text without any line feed, as old Macs and their Excel save it.
        let rest = &self.buffer[self.from..];
        if self.is_by_lines && self.passed == 0 && self.array.is_none() && has_bare_returns(rest) {
            eprintln!("klamm: the lines end in carriage returns; to keep the text as one record, add -D '\\n'");
            self.finder = Finder::new("\r").into_owned();
            self.searched = 0;
        }
    }

    /// `None` if it needs another block, or the stream has ended.
    pub(super) fn next_piece(&mut self) -> Option<Piece<'_>> {
        while self.array.is_some() || self.expects_array {
            let Some(array) = &mut self.array else {
                self.look_for_array()?;
                continue;
            };
            let (read, has_element) = array.scan(&self.buffer[self.from..], &mut self.passed);
            self.from += read;
            if has_element || !array.is_closed() {
                let fault = (!has_element && self.has_ended && array.cut_off()).then_some(CUT_OFF);
                let (text, location) = self.array.as_ref()?.element();
                return (has_element || fault.is_some()).then_some(Piece { text, location, fault });
            }
            self.array = None;
        }
        self.next_delimited()
    }

    /// Skips white space, and decides whether an array follows. `None` if there is nothing else so far.
    fn look_for_array(&mut self) -> Option<()> {
        let rest = &self.buffer[self.from..];
        let blanks = &rest[..rest.len() - rest.trim_ascii_start().len()];
        self.passed += memchr::memchr_iter(b'\n', blanks).count() as u64;
        self.from += blanks.len();
        self.expects_array = *self.buffer.get(self.from)? == b'[';
        if self.expects_array {
            self.from += 1;
            self.array = Some(ArrayScanner::default());
        }
        Some(())
    }

    fn next_delimited(&mut self) -> Option<Piece<'_>> {
        let start = self.from;
        let search_from = self.searched.max(start);
        let delimiter_bytes = self.finder.needle().len();
        let text = if let Some(at) = self.finder.find(&self.buffer[search_from..]) {
            self.from = search_from + at + delimiter_bytes;
            let text = &self.buffer[start..search_from + at];
            // Like Kafka's console producer, accept Windows line endings.
            text.strip_suffix(b"\r").filter(|_| self.is_by_lines).unwrap_or(text)
        } else if self.has_ended && start < self.buffer.len() {
            self.from = self.buffer.len();
            &self.buffer[start..]
        } else {
            // The buffer can end with the start of a delimiter.
            self.searched = self.buffer.len().saturating_sub(delimiter_bytes - 1);
            return None;
        };
        self.passed += 1;
        if self.is_by_lines && !self.has_warned && has_bare_returns(text) {
            self.has_warned = true;
            eprintln!(
                "klamm: warning: line {} has carriage returns, which stay in its record; if they end lines, add -D '\\r'",
                self.passed
            );
        }
        let location = if self.is_by_lines { Location::Line(self.passed) } else { Location::Record(self.passed) };
        Some(Piece { text, location, fault: None })
    }
}

const CUT_OFF: &str = "the array does not end, so the input is cut off, or a bracket or quote is missing";

/// Tabs, line ends, page breaks, the end mark of DOS, and the escape that begins a colour.
const CONTROLS_OF_TEXT: &[u8] = b"\t\r\x0c\x1a\x1b";

/// Whether the bytes are text, as opposed to binary data, and have a carriage return before further text.
fn has_bare_returns(bytes: &[u8]) -> bool {
    memchr::memchr(b'\r', bytes.trim_ascii_end()).is_some()
        && !bytes.iter().any(|byte| byte.is_ascii_control() && !CONTROLS_OF_TEXT.contains(byte))
}
