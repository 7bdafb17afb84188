//! Applies one query to one document, and counts its steps.
//!
//! Invariant: a name selects all fields that have it. Readers of a record differ in which of them they take, so a filter selects a node
//! if its comparisons hold for any of them.

use super::constant::Constant;
use super::document::{JsonValue, Node};
use super::error::TooExpensive;
use super::syntax::{Operand, Query, Segment, Selector, Test};

pub(super) struct Run<'a> {
    pub(super) root: Node<'a>,
    pub(super) steps_left: usize,
    pub(super) match_steps_left: usize,
}

/// The result of a test.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    False,
    /// It depends on which of several fields with the same name counts.
    Ambiguous,
    True,
}

/// One value of an operand.
enum Argument<'a> {
    Missing,
    Value(JsonValue<'a>),
    Count(Constant),
}

impl<'a> Run<'a> {
    pub(super) fn query(&mut self, query: &Query, current: Node<'a>) -> Result<Vec<Node<'a>>, TooExpensive> {
        let mut nodes = vec![if query.is_absolute { self.root } else { current }];
        for segment in &query.segments {
            self.charge(1)?;
            for node in std::mem::take(&mut nodes) {
                self.segment(segment, node, &mut nodes)?;
            }
        }
        Ok(nodes)
    }

    /// Charges for reading all of a value.
    pub(super) fn charge_for(&mut self, value: JsonValue<'_>) -> Result<(), TooExpensive> {
        match value {
            JsonValue::Null | JsonValue::Bool(_) => self.charge(1),
            JsonValue::Number(number) => self.charge(1 + number.text.len() / 32),
            JsonValue::String(text) => self.charge(1 + text.len() / 8),
            JsonValue::Array(node) | JsonValue::Object(node) => {
                self.charge(1 + node.fields().map(|field| field.name().len()).sum::<usize>() / 8)?;
                node.children().try_for_each(|child| self.charge_for(child.value()))
            }
        }
    }

    fn segment(&mut self, segment: &Segment, node: Node<'a>, found: &mut Vec<Node<'a>>) -> Result<(), TooExpensive> {
        for selector in &segment.selectors {
            let before = found.len();
            self.selector(selector, node, found)?;
            self.charge(1 + found.len() - before)?;
        }
        if segment.descends {
            node.children().try_for_each(|child| self.segment(segment, child, found))?;
        }
        Ok(())
    }

    fn selector(&mut self, selector: &Selector, node: Node<'a>, found: &mut Vec<Node<'a>>) -> Result<(), TooExpensive> {
        let count = node.item_count();
        match selector {
            Selector::Name(name) => found.extend(node.fields_named(name)),
            Selector::Wildcard => found.extend(node.children()),
            Selector::Index(index) => {
                found.extend(usize::try_from(from_start(*index, count)).ok().and_then(|index| node.item(index)));
            }
            Selector::Slice { step: 0, .. } => {}
            Selector::Slice { start, end, step } => {
                let stride = usize::try_from(step.unsigned_abs()).unwrap_or(usize::MAX);
                // Backwards, the start is the upper bound and is included.
                let (lower, upper) = if *step > 0 { (start, end) } else { (end, start) };
                let bound = |index: i64| {
                    from_start(index, count).saturating_add(i64::from(*step < 0)).clamp(0, count as i64) as usize
                };
                let range = lower.map_or(0, bound)..upper.map_or(count, bound);
                if *step > 0 {
                    found.extend(range.step_by(stride).filter_map(|index| node.item(index)));
                } else {
                    found.extend(range.rev().step_by(stride).filter_map(|index| node.item(index)));
                }
            }
            Selector::Filter(test) => {
                for child in node.children() {
                    if self.test(test, child)? != Truth::False {
                        found.push(child);
                    }
                }
            }
        }
        Ok(())
    }

    fn test(&mut self, test: &Test, node: Node<'a>) -> Result<Truth, TooExpensive> {
        self.charge(1)?;
        match test {
            Test::Any(tests) => tests.iter().try_fold(Truth::False, |truth, test| {
                Ok(if truth == Truth::True { truth } else { truth.max(self.test(test, node)?) })
            }),
            Test::All(tests) => tests.iter().try_fold(Truth::True, |truth, test| {
                Ok(if truth == Truth::False { truth } else { truth.min(self.test(test, node)?) })
            }),
            Test::Not(test) => Ok(self.test(test, node)?.negated()),
            Test::Exists(query) => Ok(Truth::from(!self.query(query, node)?.is_empty())),
            Test::Compare(left, operator, right) => {
                let left = self.operand(left, node)?;
                let right = self.operand(right, node)?;
                let pairs = left.iter().flat_map(|left| right.iter().map(move |right| (left, right)));
                Truth::combine(pairs.enumerate().map(|(at, (left, right))| {
                    // Further pairs cost a step even if a value is missing.
                    self.charge(usize::from(at > 0))?;
                    left.value().into_iter().try_for_each(|left| self.charge_for(left))?;
                    Ok(operator.holds(left.value(), right.value()))
                }))
            }
            Test::Matches(operand, pattern) => Truth::combine(self.operand(operand, node)?.iter().map(|argument| {
                let Some(text) = argument.value().and_then(JsonValue::as_str) else { return Ok(false) };
                self.charge(text.len())?;
                pattern.is_match(text.as_bytes(), &mut self.match_steps_left)
            })),
        }
    }

    /// One argument, or one for each of several fields with the same name.
    fn operand<'b>(&mut self, operand: &'b Operand, node: Node<'a>) -> Result<Vec<Argument<'b>>, TooExpensive>
    where
        'a: 'b,
    {
        match operand {
            Operand::Constant(constant) => Ok(vec![Argument::Value(constant.value())]),
            Operand::Node(query) => {
                let nodes = self.query(query, node)?;
                if nodes.is_empty() || (nodes.len() > 1 && !query.is_singular()) {
                    return Ok(vec![Argument::Missing]);
                }
                Ok(nodes.into_iter().map(|node| Argument::Value(node.value())).collect())
            }
            Operand::Count(query) => Ok(vec![Argument::Count(self.query(query, node)?.len().into())]),
            Operand::Length(operand) => {
                self.operand(operand, node)?.iter().map(|argument| self.length(argument)).collect()
            }
        }
    }

    fn length<'b>(&mut self, argument: &Argument<'_>) -> Result<Argument<'b>, TooExpensive> {
        let length = match argument.value() {
            Some(JsonValue::String(text)) => self.charge(text.len()).map(|()| text.chars().count())?,
            Some(JsonValue::Array(node) | JsonValue::Object(node)) => node.children().len(),
            Some(JsonValue::Null | JsonValue::Bool(_) | JsonValue::Number(_)) | None => return Ok(Argument::Missing),
        };
        Ok(Argument::Count(length.into()))
    }

    fn charge(&mut self, steps: usize) -> Result<(), TooExpensive> {
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(TooExpensive)?;
        Ok(())
    }
}

impl Truth {
    /// What the results for all arguments have in common.
    fn combine(results: impl Iterator<Item = Result<bool, TooExpensive>>) -> Result<Truth, TooExpensive> {
        let mut common = None;
        for holds in results {
            let truth = Truth::from(holds?);
            if *common.get_or_insert(truth) != truth {
                return Ok(Truth::Ambiguous);
            }
        }
        Ok(common.unwrap_or(Truth::False))
    }

    fn negated(self) -> Truth {
        match self {
            Truth::False => Truth::True,
            Truth::Ambiguous => Truth::Ambiguous,
            Truth::True => Truth::False,
        }
    }
}

impl From<bool> for Truth {
    fn from(holds: bool) -> Truth {
        if holds { Truth::True } else { Truth::False }
    }
}

impl Argument<'_> {
    fn value(&self) -> Option<JsonValue<'_>> {
        match self {
            Argument::Missing => None,
            Argument::Value(value) => Some(*value),
            Argument::Count(count) => Some(count.value()),
        }
    }
}

/// A negative index counts from the end.
fn from_start(index: i64, count: usize) -> i64 {
    if index < 0 { index + count as i64 } else { index }
}
