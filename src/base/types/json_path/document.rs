//! A JSON value as its own text and an index of its nodes.
//!
//! Beyond JSON, it accepts a byte order mark, `NaN`, `Infinity` and half of a surrogate pair, since common libraries write them.
//!
//! Invariant: nothing is lost. Numbers keep their digits, and an object keeps all fields that have the same name.

use super::error::TooExpensive;
use super::escapes::replace_half_pairs;
use super::index::{Content, Entry, Index};
use super::number::Number;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

/// An index takes up to about 20 times the memory of its text.
const DOCUMENT_BYTES_MAX: usize = 16 << 20;
/// Of objects and arrays. Brackets in strings count too.
const CONTAINERS_MAX: usize = 1_000_000;
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// A value of a record, parsed as JSON.
#[derive(Clone, Debug)]
pub struct Document<'a> {
    /// Empty if the value has none.
    byte_order_mark: &'static str,
    text: Cow<'a, str>,
    index: Index,
}

/// A part of a document. It is displayed as valid JSON without blanks: fields are sorted by name, and `NaN` is a string.
#[derive(Clone, Copy, Debug)]
pub struct Node<'a> {
    document: &'a Document<'a>,
    entry: &'a Entry,
}

/// What a node or a constant means.
#[derive(Clone, Copy, Debug)]
pub enum JsonValue<'a> {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number, `NaN` or an infinity.
    Number(Number<'a>),
    /// A string, without its quotes and escape sequences.
    String(&'a str),
    /// An array, whose items are the children of the node.
    Array(Node<'a>),
    /// An object, whose fields are the children of the node.
    Object(Node<'a>),
}

impl<'a> Document<'a> {
    /// `None` if the bytes are not JSON, or are nested deeper than 127 levels.
    ///
    /// # Errors
    /// The value is JSON, but too large.
    pub fn parse(bytes: &'a [u8]) -> Result<Option<Document<'a>>, TooExpensive> {
        let byte_order_mark = if bytes.starts_with(BYTE_ORDER_MARK.as_bytes()) { BYTE_ORDER_MARK } else { "" };
        let json = &bytes[byte_order_mark.len()..];
        if is_too_large(bytes) {
            let is_json = Index::is_json(replace_half_pairs(json).as_deref().unwrap_or(json));
            return if is_json { Err(TooExpensive) } else { Ok(None) };
        }
        let Ok(text) = std::str::from_utf8(json) else { return Ok(None) };
        let index = Index::build(json, None).or_else(|| Index::build(&replace_half_pairs(json)?, None));
        Ok(index.map(|index| Document { byte_order_mark, text: text.into(), index }))
    }

    /// A document whose root has only the fields with these names, which is several times as fast. `None` if the bytes are no ordinary
    /// JSON, so that [`parse`](Document::parse) must decide.
    pub fn parse_only(bytes: &'a [u8], names: &[String]) -> Option<Document<'a>> {
        let text = std::str::from_utf8(bytes).ok().filter(|_| !is_too_large(bytes))?;
        Some(Document { byte_order_mark: "", text: text.into(), index: Index::build(bytes, Some(names))? })
    }

    /// The whole value.
    pub fn root(&self) -> Node<'_> {
        self.node(0)
    }

    /// The text with `replacement` in place of some of its nodes. All other bytes stay as they are.
    pub fn replace(&self, nodes: &NodeSet, replacement: &str) -> String {
        let mut replaced = String::from(self.byte_order_mark);
        let mut copied = 0;
        for &(start, end) in &nodes.0 {
            // Otherwise, it is inside the node before it.
            if start >= copied {
                replaced += &self.text[copied..start];
                replaced += replacement;
                copied = end;
            }
        }
        replaced + &self.text[copied..]
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.text.len()
    }

    pub(super) fn into_owned(self) -> Document<'static> {
        Document { byte_order_mark: self.byte_order_mark, text: self.text.into_owned().into(), index: self.index }
    }

    fn node(&self, position: u32) -> Node<'_> {
        Node { document: self, entry: &self.index.entries[position as usize] }
    }
}

/// Nodes of one document, each once, as the start and end of their texts.
#[derive(Debug, Default)]
pub struct NodeSet(BTreeSet<(usize, usize)>);

impl NodeSet {
    /// Adds nodes.
    pub fn add(&mut self, nodes: &[Node<'_>]) {
        self.0.extend(nodes.iter().map(|node| node.entry.text.range()).map(|range| (range.start, range.end)));
    }

    /// Whether it has no node.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'a> Node<'a> {
    /// The node as it is written in the document.
    pub fn text(self) -> &'a str {
        &self.document.text[self.entry.text.range()]
    }

    /// The name of a field. Other nodes have an empty one.
    pub fn name(self) -> &'a str {
        &self.document.index.strings[self.entry.name.range()]
    }

    /// Its meaning.
    pub fn value(self) -> JsonValue<'a> {
        match self.entry.content {
            Content::Null => JsonValue::Null,
            Content::Bool(value) => JsonValue::Bool(value),
            Content::Number(layout) => JsonValue::Number(Number { text: self.text(), layout }),
            Content::String(span) => JsonValue::String(&self.document.index.strings[span.range()]),
            Content::Array(_) => JsonValue::Array(self),
            Content::Object(_) => JsonValue::Object(self),
        }
    }

    /// The fields of an object, sorted by name. Other nodes have none.
    pub fn fields(self) -> impl Iterator<Item = Node<'a>> {
        self.nodes(self.field_positions())
    }

    /// All fields of an object that have this name.
    pub fn fields_named(self, name: &str) -> impl Iterator<Item = Node<'a>> + use<'a> {
        let index = &self.document.index;
        let fields = self.field_positions();
        let start = fields.partition_point(|field| index.name(*field) < name);
        let end = fields.partition_point(|field| index.name(*field) <= name);
        self.nodes(&fields[start..end])
    }

    /// An item of an array.
    pub fn item(self, index: usize) -> Option<Node<'a>> {
        self.item_positions().get(index).map(|position| self.document.node(*position))
    }

    pub(super) fn item_count(self) -> usize {
        self.item_positions().len()
    }

    /// The items or the fields.
    pub(super) fn children(self) -> impl ExactSizeIterator<Item = Node<'a>> {
        self.nodes(if self.item_count() > 0 { self.item_positions() } else { self.field_positions() })
    }

    fn item_positions(self) -> &'a [u32] {
        if let Content::Array(span) = self.entry.content { &self.document.index.children[span.range()] } else { &[] }
    }

    fn field_positions(self) -> &'a [u32] {
        if let Content::Object(span) = self.entry.content { &self.document.index.children[span.range()] } else { &[] }
    }

    fn nodes(self, positions: &'a [u32]) -> impl ExactSizeIterator<Item = Node<'a>> {
        positions.iter().map(move |position| self.document.node(*position))
    }
}

impl fmt::Display for Node<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |at: usize| if at == 0 { "" } else { "," };
        match self.value() {
            JsonValue::Number(number) if !number.is_finite() => write!(f, "\"{}\"", self.text()),
            JsonValue::Null | JsonValue::Bool(_) | JsonValue::Number(_) => f.write_str(self.text()),
            JsonValue::String(text) => write!(f, "{}", serde_json::Value::from(text)),
            JsonValue::Array(_) => {
                f.write_str("[")?;
                for (at, item) in self.children().enumerate() {
                    write!(f, "{}{item}", comma(at))?;
                }
                f.write_str("]")
            }
            JsonValue::Object(_) => {
                f.write_str("{")?;
                for (at, field) in self.children().enumerate() {
                    write!(f, "{}{}:{field}", comma(at), serde_json::Value::from(field.name()))?;
                }
                f.write_str("}")
            }
        }
    }
}

impl<'a> JsonValue<'a> {
    /// Its text, if it is a string.
    pub fn as_str(self) -> Option<&'a str> {
        if let JsonValue::String(text) = self { Some(text) } else { None }
    }
}

fn is_too_large(bytes: &[u8]) -> bool {
    bytes.len() > DOCUMENT_BYTES_MAX
        || (bytes.len() > CONTAINERS_MAX && memchr::memchr2_iter(b'{', b'[', bytes).count() > CONTAINERS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn displayed(text: &str) -> Option<String> {
        Document::parse(text.as_bytes()).unwrap().map(|document| document.root().to_string())
    }

    #[test]
    fn a_document_loses_no_digit_and_no_field() {
        let text = "\u{feff} {\"b\": [19.90, NaN, -Infinity, 1e999], \"\\u0061\": \"\\ud83d\", \"a\": {}}\n";
        let expected = "{\"a\":\"\u{fffd}\",\"a\":{},\"b\":[19.90,\"NaN\",\"-Infinity\",1e999]}";
        assert_eq!(displayed(text).unwrap(), expected);
        let document = Document::parse(text.as_bytes()).unwrap().unwrap();
        assert_eq!(document.root().fields_named("a").map(Node::text).collect::<Vec<_>>(), [r#""\ud83d""#, "{}"]);
    }

    #[test]
    fn other_text_is_no_document() {
        for text in ["", "{", "[1,]", r#"{"a":1,}"#, "1 2", "01", "nan", r#""\x""#, "\"\n\"", "\u{feff}"] {
            assert_eq!(displayed(text), None, "{text}");
        }
    }

    #[test]
    fn a_document_has_at_most_127_levels() {
        let nested = |levels| format!("{}1{}", "[".repeat(levels), "]".repeat(levels));
        assert_eq!([127, 128].map(|levels| displayed(&nested(levels)).is_some()), [true, false]);
    }

    #[test]
    fn the_limit_of_levels_also_holds_for_fields_that_are_left_out() {
        let is_parsed = |text: String| Document::parse_only(text.as_bytes(), &["a".into()]).is_some();
        let nested = |levels: usize| format!(r#"{{"a":1,"z":{}{}}}"#, "[".repeat(levels - 1), "]".repeat(levels - 1));
        assert_eq!([127, 128].map(nested).map(is_parsed), [true, false]);
        assert!(is_parsed(format!(r#"{{"a":1,"z":[{}1]}}"#, "{},".repeat(1000))));
    }

    #[test]
    fn a_value_that_is_too_large_is_an_error_whatever_its_spelling() {
        let text = format!("\u{feff}[{}NaN, \"\\ud83d\"]", "{},".repeat(CONTAINERS_MAX));
        assert_eq!(Document::parse(text.as_bytes()).err(), Some(TooExpensive));
    }
}
