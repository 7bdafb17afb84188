//! Reads JSON into a flat list of its nodes, with their positions.
//!
//! Invariants:
//! * the root is the first entry;
//! * the children of an object are sorted by name, and those with the same name keep their order;
//! * an item, a string or a number takes constant time to look up, so a step of a path stays cheap in any document.

use super::number::{Layout, Number};
use jiter::{Jiter, Peek};
use std::ops::Range;

/// Of objects and arrays.
const LEVELS_MAX: usize = 127;

#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    pub(super) entries: Vec<Entry>,
    /// Positions in `entries`. The children of a node are neighbours here.
    pub(super) children: Vec<u32>,
    /// All names and strings, without their escape sequences.
    pub(super) strings: String,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// In `strings`. Empty unless the node is a field.
    pub(super) name: Span,
    /// In the JSON.
    pub(super) text: Span,
    pub(super) content: Content,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Content {
    Null,
    Bool(bool),
    Number(Layout),
    /// In `strings`.
    String(Span),
    /// In `children`.
    Array(Span),
    /// In `children`.
    Object(Span),
}

/// A range in half the memory. The size of a document is limited, so its positions fit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    start: u32,
    end: u32,
}

impl Span {
    fn new(range: Range<usize>) -> Span {
        Span { start: range.start as u32, end: range.end as u32 }
    }

    pub(super) fn range(self) -> Range<usize> {
        self.start as usize..self.end as usize
    }
}

impl Index {
    /// `None` if the bytes are not JSON, or are nested too deeply. With `only`, the root gets only the fields that have these names.
    pub(super) fn build(json: &[u8], only: Option<&[String]>) -> Option<Index> {
        let parser = Jiter::new(json).with_allow_inf_nan();
        let mut builder = Builder { parser, index: Index::default(), open_children: Vec::new(), only };
        builder.read_node(Span::default(), 0)?;
        builder.parser.finish().ok()?;
        Some(builder.index)
    }

    /// Checks the syntax, without the memory for an index.
    pub(super) fn is_json(json: &[u8]) -> bool {
        let mut parser = Jiter::new(json).with_allow_inf_nan();
        parser.next_skip().is_ok() && parser.finish().is_ok()
    }

    pub(super) fn name(&self, position: u32) -> &str {
        &self.strings[self.entries[position as usize].name.range()]
    }

    fn add_string(&mut self, text: &str) -> Span {
        let start = self.strings.len();
        self.strings.push_str(text);
        Span::new(start..self.strings.len())
    }
}

struct Builder<'a> {
    parser: Jiter<'a>,
    index: Index,
    /// The children of the objects and arrays that have not ended yet.
    open_children: Vec<u32>,
    only: Option<&'a [String]>,
}

impl Builder<'_> {
    fn read_node(&mut self, name: Span, depth: usize) -> Option<()> {
        let peek = self.parser.peek().ok()?;
        let start = self.parser.current_index();
        let position = self.index.entries.len();
        self.index.entries.push(Entry { name, text: Span::default(), content: Content::Null });
        let content = match peek {
            Peek::Null => self.parser.known_null().map(|()| Content::Null).ok()?,
            Peek::True | Peek::False => Content::Bool(self.parser.known_bool(peek).ok()?),
            Peek::String => Content::String(self.index.add_string(self.parser.known_str().ok()?)),
            Peek::Array | Peek::Object if depth >= LEVELS_MAX => return None,
            Peek::Array => Content::Array(self.read_items(depth + 1)?),
            Peek::Object => Content::Object(self.read_fields(depth + 1)?),
            _ => {
                let text = std::str::from_utf8(self.parser.known_number_bytes(peek).ok()?).ok()?;
                Content::Number(Number::parse_json(text)?.layout)
            }
        };
        self.index.entries[position] = Entry { name, text: Span::new(start..self.parser.current_index()), content };
        self.open_children.push(position as u32);
        Some(())
    }

    fn read_items(&mut self, depth: usize) -> Option<Span> {
        let first = self.open_children.len();
        let mut next = self.parser.known_array().ok()?;
        while next.is_some() {
            self.read_node(Span::default(), depth)?;
            next = self.parser.array_step().ok()?;
        }
        Some(self.close(first))
    }

    fn read_fields(&mut self, depth: usize) -> Option<Span> {
        let first = self.open_children.len();
        let mut next = self.parser.known_object().ok()?;
        while let Some(name) = next {
            if depth == 1 && self.only.is_some_and(|wanted| !wanted.iter().any(|wanted| wanted == name)) {
                self.skip_field()?;
            } else {
                let name = self.index.add_string(name);
                self.read_node(name, depth)?;
            }
            next = self.parser.next_key().ok()?;
        }
        let index = &self.index;
        self.open_children[first..].sort_by_key(|position| index.name(*position));
        Some(self.close(first))
    }

    /// `None` also if the field is nested too deeply, since the parser has a higher limit.
    fn skip_field(&mut self) -> Option<()> {
        let start = self.parser.current_index();
        self.parser.next_skip().ok()?;
        let text = self.parser.slice_to_current(start);
        if text.len() < 2 * LEVELS_MAX || memchr::memchr2_iter(b'[', b'{', text).nth(LEVELS_MAX - 1).is_none() {
            return Some(());
        }
        skip_within_levels(&mut Jiter::new(text).with_allow_inf_nan(), 1)
    }

    /// Moves the open children from `first` on into the index.
    fn close(&mut self, first: usize) -> Span {
        let start = self.index.children.len();
        self.index.children.extend(self.open_children.drain(first..));
        Span::new(start..self.index.children.len())
    }
}

/// Skips a value that is at this depth. `None` if it has too many levels.
fn skip_within_levels(parser: &mut Jiter<'_>, depth: usize) -> Option<()> {
    match parser.peek().ok()? {
        Peek::Array | Peek::Object if depth >= LEVELS_MAX => return None,
        Peek::Array => {
            let mut next = parser.known_array().ok()?;
            while next.is_some() {
                skip_within_levels(parser, depth + 1)?;
                next = parser.array_step().ok()?;
            }
        }
        Peek::Object => {
            let mut has_next = parser.known_object().ok()?.is_some();
            while has_next {
                skip_within_levels(parser, depth + 1)?;
                has_next = parser.next_key_bytes().ok()?.is_some();
            }
        }
        scalar => parser.known_skip(scalar).ok()?,
    }
    Some(())
}
