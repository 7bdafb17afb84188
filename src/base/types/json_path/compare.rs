//! Comparisons of JSON values.

use super::document::{JsonValue, Node};
use std::cmp::Ordering;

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
    pub fn holds(self, left: Option<JsonValue<'_>>, right: Option<JsonValue<'_>>) -> bool {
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

/// Only strings and numbers have an order. Other values are equal or not comparable.
fn order(left: JsonValue<'_>, right: JsonValue<'_>) -> Option<Ordering> {
    let equals = |(left, right): (Node<'_>, Node<'_>)| {
        left.name() == right.name() && order(left.value(), right.value()) == Some(Ordering::Equal)
    };
    let is_equal = match (left, right) {
        (JsonValue::String(left), JsonValue::String(right)) => return Some(left.cmp(right)),
        (JsonValue::Number(left), JsonValue::Number(right)) => return left.order(right),
        (JsonValue::Array(left), JsonValue::Array(right)) | (JsonValue::Object(left), JsonValue::Object(right)) => {
            left.children().len() == right.children().len() && left.children().zip(right.children()).all(equals)
        }
        (JsonValue::Bool(left), JsonValue::Bool(right)) => left == right,
        (JsonValue::Null, JsonValue::Null) => true,
        _ => false,
    };
    is_equal.then_some(Ordering::Equal)
}
