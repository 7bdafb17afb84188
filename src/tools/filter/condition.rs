//! A parsed condition, and how it applies to a record.
//!
//! Invariant: all terms of a condition share one parsed value and one limit of work. Conditions that need all fields share that value too.

use super::{Document, Filter, ParsedValue};
use crate::record::RecordView;
use crate::types::json_path::{Budget, Constant, JsonPath, JsonValue, Node, Number, Operator, Pattern, TooExpensive};
use std::cell::OnceCell;

#[derive(Clone, Debug)]
pub(super) enum Condition {
    Any(Vec<Condition>),
    All(Vec<Condition>),
    Term(Term),
}

/// A single comparison.
#[derive(Clone, Debug)]
pub(super) struct Term {
    pub(super) subject: Subject,
    pub(super) test: Test,
    pub(super) is_negated: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Subject {
    Key,
    Value,
    Header(String),
    /// Nodes in a JSON value. `name` is the path as it was written.
    Path {
        name: String,
        path: JsonPath,
    },
}

#[derive(Clone, Debug)]
pub(super) enum Test {
    Exists,
    /// Text equals `text`, and any other JSON equals `json`.
    Equals {
        text: String,
        json: Option<Constant>,
    },
    Matches(Pattern),
    /// Compares JSON of the same type.
    Compares(Operator, Constant),
    /// Compares with a number, and also accepts a number in a text.
    ComparesNumber(Operator, Constant),
}

impl Condition {
    pub(super) fn terms(&self) -> Vec<&Term> {
        match self {
            Condition::Any(parts) | Condition::All(parts) => parts.iter().flat_map(Condition::terms).collect(),
            Condition::Term(term) => vec![term],
        }
    }

    /// Strings of which a JSON value needs each to match.
    pub(super) fn required_strings(&self) -> Vec<&str> {
        match self {
            Condition::Any(parts) if parts.len() > 1 => Vec::new(),
            Condition::Any(parts) | Condition::All(parts) => {
                parts.iter().flat_map(Condition::required_strings).collect()
            }
            Condition::Term(Term { subject: Subject::Path { .. }, test, is_negated: false }) => match test {
                Test::Equals { text, json: None } => vec![text],
                Test::Compares(Operator::Equal, wanted) => Vec::from_iter(wanted.value().as_str()),
                _ => Vec::new(),
            },
            Condition::Term(_) => Vec::new(),
        }
    }

    /// The fields of the value's root that its paths read; `None` if they can read others.
    pub(super) fn only_fields(&self) -> Option<Vec<String>> {
        let paths = self.terms().into_iter().filter_map(|term| match &term.subject {
            Subject::Path { path, .. } => Some(path),
            Subject::Key | Subject::Value | Subject::Header(_) => None,
        });
        paths.map(|path| path.only_field().map(str::to_owned)).collect()
    }
}

impl Term {
    pub(super) fn weight(&self) -> usize {
        let of_path = if let Subject::Path { path, .. } = &self.subject { path.weight } else { 0 };
        of_path + if let Test::Matches(pattern) = &self.test { pattern.weight } else { 0 }
    }
}

impl Subject {
    /// The key, the value or a header; `None` for any other name.
    pub(super) fn part_of_record(name: &str) -> Option<Subject> {
        match name {
            "key" => Some(Subject::Key),
            "value" | "payload" => Some(Subject::Value),
            other => other.strip_prefix("header.").map(|name| Subject::Header(name.to_owned())),
        }
    }
}

impl Test {
    fn holds_for_text(&self, found: &[u8], budget: &mut Budget) -> Result<bool, TooExpensive> {
        let utf8 = || std::str::from_utf8(found).ok();
        Ok(match self {
            Test::Exists => true,
            Test::Equals { text, .. } => found == text.as_bytes(),
            Test::Matches(pattern) => pattern.is_match(found, &mut budget.match_steps_left)?,
            Test::Compares(operator, wanted) => operator.holds(utf8().map(JsonValue::String), Some(wanted.value())),
            Test::ComparesNumber(operator, wanted) => {
                let number = utf8().and_then(|text| Number::parse(text.trim()));
                operator.holds(number.map(JsonValue::Number), Some(wanted.value()))
            }
        })
    }

    fn holds_for_node(&self, node: Node<'_>, budget: &mut Budget) -> Result<bool, TooExpensive> {
        let value = node.value();
        match (self, value) {
            (Test::Exists, _) => Ok(true),
            (Test::Compares(operator, wanted), _) => Ok(operator.holds(Some(value), Some(wanted.value()))),
            (_, JsonValue::String(text)) => self.holds_for_text(text.as_bytes(), budget),
            (Test::Equals { json, .. }, _) => {
                Ok(Operator::Equal.holds(Some(value), json.as_ref().map(Constant::value)))
            }
            (Test::Matches(_), JsonValue::Null) => Ok(false),
            (Test::Matches(_), JsonValue::Number(_)) => self.holds_for_text(node.text().as_bytes(), budget),
            (Test::Matches(_), _) => self.holds_for_text(node.to_string().as_bytes(), budget),
            (Test::ComparesNumber(operator, wanted), _) => Ok(operator.holds(Some(value), Some(wanted.value()))),
        }
    }
}

/// Applies conditions to one record.
pub(super) struct Evaluation<'a, 'v> {
    record: RecordView<'a>,
    value: &'a ParsedValue<'v>,
    budget: Budget,
    /// The fields that the current condition reads, and the document that has only these.
    only_fields: Option<&'a [String]>,
    part: OnceCell<Option<Document<'a>>>,
}

impl<'a, 'v> Evaluation<'a, 'v> {
    pub(super) fn new(record: &RecordView<'a>, value: &'a ParsedValue<'v>) -> Evaluation<'a, 'v> {
        Evaluation { record: *record, value, budget: Budget::default(), only_fields: None, part: OnceCell::new() }
    }

    pub(super) fn holds(&mut self, filter: &'a Filter) -> Result<bool, TooExpensive> {
        self.budget = Budget::default();
        self.only_fields = filter.only_fields.as_deref().filter(|_| self.value.known().is_none());
        self.part.take();
        self.part_holds(&filter.condition)
    }

    fn part_holds(&mut self, condition: &Condition) -> Result<bool, TooExpensive> {
        match condition {
            Condition::Any(parts) => any(parts, |part| self.part_holds(part)),
            Condition::All(parts) => Ok(!any(parts, |part| Ok(!self.part_holds(part)?))?),
            Condition::Term(term) => self.term_holds(term),
        }
    }

    pub(super) fn term_holds(&mut self, Term { subject, test, is_negated }: &Term) -> Result<bool, TooExpensive> {
        let Evaluation { record, value, budget, only_fields, part } = self;
        let found = match subject {
            Subject::Key => any(record.key, |key| test.holds_for_text(key, budget))?,
            Subject::Value => any(record.value, |value| test.holds_for_text(value, budget))?,
            Subject::Header(name) => {
                let named = record.headers.filter(|(found, _)| *found == name.as_bytes());
                any(named.filter_map(|(_, value)| value), |value| test.holds_for_text(value, budget))?
            }
            Subject::Path { path, .. } => {
                let part = part.get_or_init(|| Document::parse_only(value.bytes(), (*only_fields)?));
                let document = if part.is_some() { part.as_ref() } else { value.get()? };
                let Some(document) = document else { return Ok(false) };
                let nodes = path.select_within(document, budget)?;
                return any(nodes, |node| Ok(test.holds_for_node(node, budget)? != *is_negated));
            }
        };
        Ok(found != *is_negated)
    }

    /// Whether a term has needed the value, which begins like an object but is not valid JSON.
    pub(super) fn has_invalid_json(&self) -> bool {
        let value = self.record.value.unwrap_or_default();
        let text = value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(value);
        matches!(self.value.known(), Some(Ok(None))) && text.trim_ascii_start().starts_with(b"{")
    }

    /// The value, if a term has needed it and it is JSON.
    pub(super) fn json(&self) -> Option<Node<'_>> {
        Some(self.value.known()?.as_ref().ok()?.as_ref()?.root())
    }
}

fn any<T>(
    items: impl IntoIterator<Item = T>,
    test: impl FnMut(T) -> Result<bool, TooExpensive>,
) -> Result<bool, TooExpensive> {
    items.into_iter().map(test).find(|result| *result != Ok(false)).unwrap_or(Ok(false))
}
