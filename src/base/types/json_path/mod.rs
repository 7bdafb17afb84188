//! Applies JSONPaths from users to records, for conditions, columns and masks.
//!
//! Invariant: every node that a path visits, selects or compares costs a step, and the steps are limited by the size of the record.
//! The `serde_json_path` crate has no such limit, and compares integers as doubles.

mod compare;
mod constant;
mod document;
mod error;
mod escapes;
mod index;
mod number;
mod pattern;
mod run;
mod syntax;

pub use compare::Operator;
pub use constant::Constant;
pub use document::{Document, JsonValue, Node, NodeSet};
pub use error::{SyntaxError, TooExpensive};
pub use escapes::unescape;
pub use number::Number;
pub use pattern::{Pattern, WEIGHT_MAX};
pub use syntax::DEPTH_MAX;

use pattern::MATCH_STEPS_MAX;
use run::Run;
use syntax::{Parser, Query, Selector};

/// The length of a path or a condition.
pub const TEXT_BYTES_MAX: usize = 4096;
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

    /// The field of the root in which all its nodes lie, if they depend on no other.
    pub fn only_field(&self) -> Option<&str> {
        let first = self.query.segments.first().filter(|first| !first.descends)?;
        let mut selectors = self.query.segments.iter().flat_map(|segment| &segment.selectors);
        match &first.selectors[..] {
            [Selector::Name(name)] if !selectors.any(|selector| matches!(selector, Selector::Filter(_))) => Some(name),
            _ => None,
        }
    }

    /// The nodes that the path selects. Their size counts as work too, so callers may read all of them.
    ///
    /// # Errors
    /// The path takes too many steps.
    pub fn select<'a>(&self, document: &'a Document<'_>) -> Result<Vec<Node<'a>>, TooExpensive> {
        self.select_within(document, &mut Budget::default())
    }

    /// Like [`select`](JsonPath::select), for paths that share their limits.
    pub fn select_within<'a>(
        &self,
        document: &'a Document<'_>,
        budget: &mut Budget,
    ) -> Result<Vec<Node<'a>>, TooExpensive> {
        let steps_max = (STEPS_MIN + STEPS_PER_BYTE * document.size_bytes()).min(STEPS_MAX);
        let root = document.root();
        let mut run =
            Run { root, steps_left: steps_max - budget.steps_used, match_steps_left: budget.match_steps_left };
        let nodes = run.query(&self.query, root)?;
        nodes.iter().try_for_each(|node| run.charge_for(node.value()))?;
        *budget = Budget { steps_used: steps_max - run.steps_left, match_steps_left: run.match_steps_left };
        Ok(nodes)
    }
}
