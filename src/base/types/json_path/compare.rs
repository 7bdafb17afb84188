//! Comparisons of JSON values. Integers of 64 bits are compared exactly.

use super::error::SyntaxError;
use serde_json::{Number, Value};
use std::cmp::Ordering;
use std::ops::RangeInclusive;

/// Here, several integers of 64 bits round to the same double.
const SPARSE_DOUBLES: RangeInclusive<f64> = (1_u64 << 53) as f64..=u64::MAX as f64;

/// An operator that compares two JSON values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Equal,
    Unequal,
    AtMost,
    AtLeast,
    Less,
    Greater,
}

const OPERATORS: [(&str, Operator); 6] = [
    ("==", Operator::Equal),
    ("!=", Operator::Unequal),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("<", Operator::Less),
    (">", Operator::Greater),
];

impl Operator {
    /// The operator at the start of a text, and the text after it.
    pub fn split(text: &str) -> Option<(Operator, &str)> {
        OPERATORS.iter().find_map(|(sign, operator)| Some((*operator, text.strip_prefix(sign)?)))
    }

    /// `None` is a node that does not exist. It equals only another such node.
    pub fn holds(self, left: Option<&Value>, right: Option<&Value>) -> bool {
        let order = match (left, right) {
            (Some(left), Some(right)) => order(left, right),
            (None, None) => Some(Ordering::Equal),
            (Some(_), None) | (None, Some(_)) => None,
        };
        match self {
            Operator::Equal => order.is_some_and(Ordering::is_eq),
            Operator::Unequal => order.is_none_or(Ordering::is_ne),
            Operator::AtMost => order.is_some_and(Ordering::is_le),
            Operator::AtLeast => order.is_some_and(Ordering::is_ge),
            Operator::Less => order.is_some_and(Ordering::is_lt),
            Operator::Greater => order.is_some_and(Ordering::is_gt),
        }
    }
}

/// Parses a constant in JSON. `None` if the text is not JSON.
pub fn constant(text: &str) -> Result<Option<Value>, SyntaxError> {
    let value = serde_json::from_str::<Value>(text).ok();
    let is_rounded = value.as_ref().is_some_and(Value::is_f64) && !text.contains(['.', 'e', 'E']) && text != "-0";
    if is_rounded {
        return Err(SyntaxError::HugeInteger);
    }
    match value.as_ref().filter(|value| value.is_f64()).and_then(Value::as_f64) {
        Some(double) if SPARSE_DOUBLES.contains(&double.abs()) => large_number(text, double).map(Some),
        _ => Ok(value),
    }
}

/// A number with a point or exponent whose double could equal another integer than the one that was written.
fn large_number(text: &str, double: f64) -> Result<Value, SyntaxError> {
    let digits = |text: &str| {
        let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
        mantissa.replace(['-', '.'], "").trim_matches('0').to_owned()
    };
    let whole = text.trim_end_matches('0').strip_suffix('.');
    let integer = whole.and_then(|whole| serde_json::from_str::<Value>(whole).ok()).filter(|whole| !whole.is_f64());
    let is_printed_double = digits(text) == digits(&format!("{double:e}"));
    integer.or_else(|| is_printed_double.then(|| double.into())).ok_or(SyntaxError::Rounded)
}

/// Only strings and numbers have an order. Other values are equal or not comparable.
fn order(left: &Value, right: &Value) -> Option<Ordering> {
    let equals = |left: &Value, right: &Value| order(left, right) == Some(Ordering::Equal);
    let is_equal = match (left, right) {
        (Value::String(left), Value::String(right)) => return Some(left.cmp(right)),
        (Value::Number(left), Value::Number(right)) => return order_of_numbers(left, right),
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| equals(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            left.len() == right.len()
                && left.iter().all(|(name, left)| right.get(name).is_some_and(|right| equals(left, right)))
        }
        _ => left == right,
    };
    is_equal.then_some(Ordering::Equal)
}

fn order_of_numbers(left: &Number, right: &Number) -> Option<Ordering> {
    let rounded = left.as_f64()?.partial_cmp(&right.as_f64()?)?;
    // Rounding keeps the order, but can make different integers equal.
    let whole = |number: &Number| number.as_i128().or_else(|| number.as_f64().map(|float| float as i128));
    Some(rounded.then(whole(left)?.cmp(&whole(right)?)))
}
