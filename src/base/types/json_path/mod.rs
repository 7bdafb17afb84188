//! Applies JSONPaths from users to records, for conditions, columns and masks.
//!
//! Invariant: every node that a path visits, selects or compares costs a step, and the steps are limited by the size of the record.
//! The `serde_json_path` crate has no such limit, and compares integers as doubles.

mod compare;
mod error;
mod pattern;
mod syntax;

pub use compare::{Operator, constant};
pub use error::{SyntaxError, TooExpensive};
pub use pattern::{Pattern, WEIGHT_MAX};
pub use syntax::DEPTH_MAX;

use pattern::MATCH_STEPS_MAX;
use serde_json::Value;
use std::borrow::Cow;
use syntax::{Operand, Parser, Query, Segment, Selector, Test};

/// The length of a path or a condition.
pub const TEXT_BYTES_MAX: usize = 4096;
/// Apart from its objects and arrays, a parsed document takes up to 32 times the memory of its text.
const DOCUMENT_BYTES_MAX: usize = 16 << 20;
/// Even the smallest object with a field takes about 650 bytes.
const CONTAINERS_MAX: usize = 1_000_000;
const STEPS_MIN: usize = 10_000;
const STEPS_PER_BYTE: usize = 32;
const STEPS_MAX: usize = 20_000_000;

/// A JSONPath. Two are equal if their texts are.
#[derive(Clone, Debug)]
pub struct JsonPath {
    text: String,
    query: Query,
    /// Of its regular expressions.
    pub weight: usize,
}

impl PartialEq for JsonPath {
    fn eq(&self, other: &JsonPath) -> bool {
        self.text == other.text
    }
}

impl Eq for JsonPath {}

/// A value of a record, parsed as JSON.
#[derive(Debug)]
pub struct Document {
    pub root: Value,
    steps_max: usize,
}

/// The work that a condition may still do on one record.
pub struct Budget {
    steps_used: usize,
    pub match_steps_left: usize,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget { steps_used: 0, match_steps_left: MATCH_STEPS_MAX }
    }
}

impl Document {
    /// `None` if the bytes are not JSON, or are nested deeper than 127 levels.
    ///
    /// # Errors
    /// The value is JSON, but too large.
    pub fn parse(bytes: &[u8]) -> Result<Option<Document>, TooExpensive> {
        if bytes.len() > DOCUMENT_BYTES_MAX || Document::has_too_many_containers(bytes) {
            return serde_json::from_slice::<serde::de::IgnoredAny>(bytes).map_or(Ok(None), |_| Err(TooExpensive));
        }
        let steps_max = (STEPS_MIN + STEPS_PER_BYTE * bytes.len()).min(STEPS_MAX);
        Ok(serde_json::from_slice(bytes).ok().map(|root| Document { root, steps_max }))
    }

    /// Whether JSON may have so many objects and arrays that its tree would not fit into memory. Brackets in strings count too.
    pub fn has_too_many_containers(bytes: &[u8]) -> bool {
        bytes.len() > CONTAINERS_MAX && memchr::memchr2_iter(b'{', b'[', bytes).count() > CONTAINERS_MAX
    }
}

impl JsonPath {
    /// Parses a path.
    ///
    /// # Errors
    /// The text is invalid or exceeds a limit.
    pub fn parse(text: &str) -> Result<JsonPath, SyntaxError> {
        match JsonPath::parse_start(text)? {
            (path, "") => Ok(path),
            (_, rest) => Err(SyntaxError::Expected { wanted: ". or [", position: text.len() - rest.len() }),
        }
    }

    /// Parses the path at the start of a text, and returns it with the rest.
    pub fn parse_start(text: &str) -> Result<(JsonPath, &str), SyntaxError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(SyntaxError::TooLong(TEXT_BYTES_MAX));
        }
        let mut parser = Parser::new(text);
        let query = parser.query()?;
        let text = text[..text.len() - parser.rest.len()].to_owned();
        Ok((JsonPath { text, query, weight: parser.weight }, parser.rest))
    }

    /// The nodes that the path selects. Their size counts as work too, so callers may read all of them.
    ///
    /// # Errors
    /// The path takes too many steps.
    pub fn select<'a>(&self, document: &'a Document) -> Result<Vec<&'a Value>, TooExpensive> {
        self.select_within(document, &mut Budget::default())
    }

    /// Like [`select`](JsonPath::select), for paths that share their limits.
    pub fn select_within<'a>(
        &self,
        document: &'a Document,
        budget: &mut Budget,
    ) -> Result<Vec<&'a Value>, TooExpensive> {
        let steps_left = document.steps_max - budget.steps_used;
        let mut run = Run { root: &document.root, steps_left, match_steps_left: budget.match_steps_left };
        let nodes = run.query(&self.query, &document.root)?;
        nodes.iter().try_for_each(|node| run.charge_for(node))?;
        *budget = Budget { steps_used: document.steps_max - run.steps_left, match_steps_left: run.match_steps_left };
        Ok(nodes)
    }
}

struct Run<'a> {
    root: &'a Value,
    steps_left: usize,
    match_steps_left: usize,
}

impl<'a> Run<'a> {
    fn query(&mut self, query: &Query, current: &'a Value) -> Result<Vec<&'a Value>, TooExpensive> {
        let mut nodes = vec![if query.is_absolute { self.root } else { current }];
        for segment in &query.segments {
            self.charge(1)?;
            for node in std::mem::take(&mut nodes) {
                self.segment(segment, node, &mut nodes)?;
            }
        }
        Ok(nodes)
    }

    fn segment(&mut self, segment: &Segment, node: &'a Value, found: &mut Vec<&'a Value>) -> Result<(), TooExpensive> {
        for selector in &segment.selectors {
            let before = found.len();
            self.selector(selector, node, found)?;
            self.charge(1 + found.len() - before)?;
        }
        if segment.descends {
            children(node).try_for_each(|child| self.segment(segment, child, found))?;
        }
        Ok(())
    }

    fn selector(
        &mut self,
        selector: &Selector,
        node: &'a Value,
        found: &mut Vec<&'a Value>,
    ) -> Result<(), TooExpensive> {
        let items = node.as_array().map_or(&[][..], Vec::as_slice);
        match selector {
            Selector::Name(name) => found.extend(node.get(name)),
            Selector::Wildcard => found.extend(children(node)),
            Selector::Index(index) => {
                found.extend(usize::try_from(from_start(*index, items)).ok().and_then(|index| items.get(index)));
            }
            Selector::Slice { step: 0, .. } => {}
            Selector::Slice { start, end, step } => {
                let stride = usize::try_from(step.unsigned_abs()).unwrap_or(usize::MAX);
                // Backwards, the start is the upper bound and is included.
                let (lower, upper) = if *step > 0 { (start, end) } else { (end, start) };
                let bound = |index: i64| {
                    from_start(index, items).saturating_add(i64::from(*step < 0)).clamp(0, items.len() as i64) as usize
                };
                let range = lower.map_or(0, bound)..upper.map_or(items.len(), bound);
                let part = items.get(range).unwrap_or_default().iter();
                if *step > 0 { found.extend(part.step_by(stride)) } else { found.extend(part.rev().step_by(stride)) }
            }
            Selector::Filter(test) => {
                for child in children(node) {
                    if self.test(test, child)? {
                        found.push(child);
                    }
                }
            }
        }
        Ok(())
    }

    fn test(&mut self, test: &Test, node: &'a Value) -> Result<bool, TooExpensive> {
        self.charge(1)?;
        Ok(match test {
            Test::Any(tests) => {
                tests.iter().try_fold(false, |holds, test| if holds { Ok(true) } else { self.test(test, node) })?
            }
            Test::All(tests) => {
                tests.iter().try_fold(true, |holds, test| if holds { self.test(test, node) } else { Ok(false) })?
            }
            Test::Not(test) => !self.test(test, node)?,
            Test::Exists(query) => !self.query(query, node)?.is_empty(),
            Test::Compare(left, operator, right) => {
                let left = self.operand(left, node)?;
                let right = self.operand(right, node)?;
                left.iter().try_for_each(|left| self.charge_for(left))?;
                operator.holds(left.as_deref(), right.as_deref())
            }
            Test::Matches(operand, pattern) => {
                let value = self.operand(operand, node)?;
                let text = value.as_deref().and_then(Value::as_str);
                self.charge(text.map_or(0, str::len))?;
                text.map_or(Ok(false), |text| pattern.is_match(text.as_bytes(), &mut self.match_steps_left))?
            }
        })
    }

    fn operand<'b>(&mut self, operand: &'b Operand, node: &'a Value) -> Result<Option<Cow<'b, Value>>, TooExpensive>
    where
        'a: 'b,
    {
        Ok(match operand {
            Operand::Constant(value) => Some(Cow::Borrowed(value)),
            Operand::Node(query) => match self.query(query, node)?[..] {
                [only] => Some(Cow::Borrowed(only)),
                _ => None,
            },
            Operand::Count(query) => Some(Cow::Owned(Value::from(self.query(query, node)?.len()))),
            Operand::Length(operand) => {
                let value = self.operand(operand, node)?;
                let length = match value.as_deref() {
                    Some(Value::String(text)) => self.charge(text.len()).map(|()| Some(text.chars().count()))?,
                    Some(Value::Array(items)) => Some(items.len()),
                    Some(Value::Object(fields)) => Some(fields.len()),
                    _ => None,
                };
                length.map(|length| Cow::Owned(Value::from(length)))
            }
        })
    }

    /// Charges for reading all of a value.
    fn charge_for(&mut self, value: &Value) -> Result<(), TooExpensive> {
        let names: usize = value.as_object().map_or(0, |fields| fields.keys().map(String::len).sum());
        self.charge(1 + (names + value.as_str().map_or(0, str::len)) / 8)?;
        children(value).try_for_each(|child| self.charge_for(child))
    }

    fn charge(&mut self, steps: usize) -> Result<(), TooExpensive> {
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(TooExpensive)?;
        Ok(())
    }
}

fn children(node: &Value) -> impl Iterator<Item = &Value> {
    node.as_array().into_iter().flatten().chain(node.as_object().into_iter().flat_map(|fields| fields.values()))
}

/// A negative index counts from the end.
fn from_start(index: i64, items: &[Value]) -> i64 {
    if index < 0 { index + items.len() as i64 } else { index }
}
