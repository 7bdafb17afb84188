//! Conditions on records, for `klamm consume --where` and the console.
//!
//! | condition | matches a record if |
//! |---|---|
//! | `key=TEXT`, `value=TEXT`, `header.NAME=TEXT` | the field equals the text |
//! | `key~REGEX`, … | a part of the field matches the regular expression |
//! | `$.customer.id` | the JSONPath finds a node in the value |
//! | `$.total > 100`, `$.customer.name == Ada` | the JSONPath finds a node for which the comparison is true |
//! | `status=paid and (total > 399 or key=a)` | the expression is true |
//!
//! `!=` and `!~` negate. The first four forms are *verbatim*: everything after the operator is the value, also blanks, `and` and `or`. Scripts
//! and the stored progress of redrives depend on that, so a text is an expression only if it has none of these forms.
//!
//! `klamm consume` runs on the user's own machine, so it relaxes two limits. A condition without a JSONPath can be
//! longer than 4,096 bytes, and a regular expression after `~` has only the limits of the `regex` crate.
//!
//! Invariant: no text causes a panic or deep recursion, and the memory and time that it takes are limited, unless it is trusted.

mod condition;
mod expression;
mod missing;
mod parsed;
#[cfg(test)]
mod tests;

pub use crate::types::json_path::{Document, JsonPath, JsonValue, Node, NodeSet, SyntaxError, TooExpensive, unescape};
pub use missing::MissingFields;
pub use parsed::ParsedValue;

use crate::record::RecordView;
use crate::types::json_path::{Constant, Operator, Pattern, TEXT_BYTES_MAX, WEIGHT_MAX};
use condition::{Condition, Evaluation, Subject, Term, Test};
use expression::PatternParser;

const EXAMPLES: &str =
    "Examples: status=paid, total > 399 and name ~ Ann, title=\"War and Peace\", key=TEXT, header.NAME=TEXT";

/// Why a record does not match a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// It has other contents.
    Differs,
    /// Its value looks like JSON, but its fields could not be read.
    InvalidJson,
}

/// A condition.
#[derive(Clone, Debug)]
pub struct Filter {
    condition: Condition,
    hint: Option<String>,
    only_fields: Option<Vec<String>>,
}

impl Filter {
    /// The highest [`weight`](Filter::weight) of a condition, which is about 10 MB of memory.
    pub const WEIGHT_MAX: usize = WEIGHT_MAX;

    /// Parses a condition.
    ///
    /// # Errors
    /// The syntax, the regular expression or the JSONPath is invalid, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Filter, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("invalid condition: {}", SyntaxError::TooLong(TEXT_BYTES_MAX)));
        }
        Filter::parse_with(text, |text| Pattern::parse(text, WEIGHT_MAX))
    }

    /// Parses a condition of the user who runs this process. Only JSONPaths have limits.
    ///
    /// # Errors
    /// As for [`parse`](Filter::parse).
    pub fn parse_trusted(text: &str) -> Result<Filter, String> {
        Filter::parse_with(text, Pattern::parse_trusted)
    }

    fn parse_with(text: &str, parse_pattern: PatternParser) -> Result<Filter, String> {
        let as_expression = || expression::parse(text, parse_pattern).map(|condition| Filter::new(None, condition));
        let verbatim = |term| Filter::new(verbatim_hint(text, &term), Condition::Term(term));
        if text.starts_with('$') {
            return parse_verbatim_path(text)
                .map(verbatim)
                .or_else(|error| as_expression().map_err(|_| format!("'{text}' is not a valid JSONPath: {error}")));
        }
        match parse_verbatim(text, parse_pattern)? {
            Some(term) => Ok(verbatim(term)),
            None => as_expression().map_err(|error| format!("invalid condition '{text}': {error}. {EXAMPLES}")),
        }
    }

    fn new(hint: Option<String>, condition: Condition) -> Filter {
        Filter { hint, only_fields: condition.only_fields(), condition }
    }

    /// Another spelling, if the condition is verbatim but looks like an expression.
    pub fn hint(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    /// Whether the result is independent of the key and the value.
    pub fn reads_only_headers(&self) -> bool {
        self.condition.terms().iter().all(|term| matches!(term.subject, Subject::Header(_)))
    }

    /// Whether the result depends on the key.
    pub fn reads_key(&self) -> bool {
        self.condition.terms().iter().any(|term| matches!(term.subject, Subject::Key))
    }

    /// Whether the result depends on the value.
    pub fn reads_value(&self) -> bool {
        self.condition.terms().iter().any(|term| matches!(term.subject, Subject::Value | Subject::Path { .. }))
    }

    /// Whether the result depends on the fields of the value, and not only on its text.
    pub fn reads_fields(&self) -> bool {
        self.condition.terms().iter().any(|term| matches!(term.subject, Subject::Path { .. }))
    }

    /// The fields of the value's root that it reads; `None` if it can read others, the key, or the text of the value.
    pub fn only_named_fields(&self) -> Option<&[String]> {
        let reads_text = |term: &&Term| matches!(term.subject, Subject::Key | Subject::Value);
        self.only_fields.as_deref().filter(|_| !self.condition.terms().iter().any(reads_text))
    }

    /// Strings of which a JSON value needs each to match.
    pub fn required_strings(&self) -> Vec<&str> {
        self.condition.required_strings()
    }

    /// A measure for the memory of its regular expressions, and for the time to compile them.
    pub fn weight(&self) -> usize {
        self.condition.terms().into_iter().map(Term::weight).sum()
    }

    /// Whether a record is known to match. One on which the condition takes too much work does not.
    pub fn matches(&self, record: &RecordView<'_>) -> bool {
        self.try_matches(record) == Ok(true)
    }

    /// Whether a record matches all conditions.
    ///
    /// # Errors
    /// A condition takes too much work on this record.
    pub fn all_match(filters: &[Filter], record: &RecordView<'_>) -> Result<bool, TooExpensive> {
        Filter::all_match_parsed(filters, record, &ParsedValue::new(record.value.unwrap_or_default()))
    }

    /// Like [`all_match`](Filter::all_match), for a record whose value others parse too.
    ///
    /// # Errors
    /// As for [`all_match`](Filter::all_match).
    pub fn all_match_parsed(
        filters: &[Filter],
        record: &RecordView<'_>,
        value: &ParsedValue<'_>,
    ) -> Result<bool, TooExpensive> {
        let mut evaluation = Evaluation::new(record, value);
        for filter in filters {
            if !evaluation.holds(filter)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Why a record does not match all conditions; `None` if it does.
    ///
    /// # Errors
    /// As for [`all_match`](Filter::all_match).
    pub fn first_mismatch(filters: &[Filter], record: &RecordView<'_>) -> Result<Option<Mismatch>, TooExpensive> {
        let value = ParsedValue::new(record.value.unwrap_or_default());
        let mut evaluation = Evaluation::new(record, &value);
        for filter in filters {
            if !evaluation.holds(filter)? {
                return Ok(Some(if evaluation.has_invalid_json() { Mismatch::InvalidJson } else { Mismatch::Differs }));
            }
        }
        Ok(None)
    }

    fn try_matches(&self, record: &RecordView<'_>) -> Result<bool, TooExpensive> {
        Evaluation::new(record, &ParsedValue::new(record.value.unwrap_or_default())).holds(self)
    }
}

/// `None` unless the text compares the key, the value or a header with `=` or `~`.
fn parse_verbatim(text: &str, parse_pattern: PatternParser) -> Result<Option<Term>, String> {
    let Some((left, wanted)) = text.split_once(['=', '~']) else { return Ok(None) };
    let Some(subject) = Subject::part_of_record(left.strip_suffix('!').unwrap_or(left).trim()) else { return Ok(None) };
    let test = if text[left.len()..].starts_with('~') {
        let regex = parse_pattern(wanted);
        Test::Matches(regex.map_err(|error| format!("'{wanted}' is not a valid regular expression: {error}"))?)
    } else {
        Test::Equals { text: wanted.to_owned(), json: None }
    };
    Ok(Some(Term { subject, test, is_negated: left.ends_with('!') }))
}

fn parse_verbatim_path(text: &str) -> Result<Term, SyntaxError> {
    let (path, rest) = JsonPath::parse_start(text)?;
    let position = text.len() - rest.len();
    let subject = Subject::Path { name: text[..position].trim_end().to_owned(), path };
    if rest.is_empty() {
        return Ok(Term { subject, test: Test::Exists, is_negated: false });
    }
    let invalid = SyntaxError::Expected { wanted: "==, !=, <, <=, > or >=", position };
    let (operator, wanted) = Operator::split(rest).ok_or(invalid)?;
    if wanted.starts_with(['=', '<', '>']) {
        return Err(SyntaxError::Expected { wanted: "a value", position: text.len() - wanted.len() });
    }
    let wanted = wanted.trim();
    let json = Constant::parse(wanted);
    // `NaN` is a string in the JSON of Protobuf, and `12e45678` is more likely an ID than a number. Both meanings match.
    if matches!(operator, Operator::Equal | Operator::Unequal)
        && wanted.parse().is_ok_and(|double: f64| !double.is_finite())
    {
        let test = Test::Equals { text: wanted.to_owned(), json };
        return Ok(Term { subject, test, is_negated: operator == Operator::Unequal });
    }
    // Text that is not valid JSON is a string without quotes.
    let wanted = json.unwrap_or_else(|| wanted.into());
    Ok(Term { subject, test: Test::Compares(operator, wanted), is_negated: false })
}

fn verbatim_hint(text: &str, term: &Term) -> Option<String> {
    let (left, wanted) = match (&term.subject, &term.test) {
        (_, Test::Compares(_, wanted)) => ("", wanted.value().as_str()?),
        (Subject::Path { .. }, _) => return None,
        (Subject::Key | Subject::Value | Subject::Header(_), _) => text.split_once(['=', '~'])?,
    };
    let has_odd_sign = !left.is_empty() && (wanted.starts_with([' ', '=']) || left.ends_with(['<', '>']));
    if !has_odd_sign && !text.contains(char::is_whitespace) {
        return None;
    }
    // Only the structure matters, so the regular expressions are not compiled again.
    let terms = expression::parse(text, |_| Pattern::parse_trusted("")).ok()?.terms().len();
    (has_odd_sign || terms > 1).then(|| {
        format!("'{text}' is one comparison with the text '{wanted}'; if you did not mean that, write '({text})'")
    })
}
