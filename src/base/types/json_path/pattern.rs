//! Regular expressions from users.
//!
//! Each literal byte and each character class counts as 1, and a capturing group adds 8. A repeated part is multiplied
//! by its count, so `id-\d{100}` has a size of 103. A match is estimated at that size times the bytes to search. A list
//! of plain words costs no more than its longest word, unless it ignores case or has a quantifier.
//!
//! Invariant: the size of an expression is estimated from its syntax, so a large one is refused before it is compiled.

use super::error::{SyntaxError, TooExpensive};
use crate::types::{CLASS_WORK_MAX, class_work};
use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Hir, HirKind};

/// The weight of all expressions in one condition. A unit takes up to about 100 bytes when compiled, and `\w` has about 800.
pub const WEIGHT_MAX: usize = 100_000;
/// The characters and classes of an expression, with repetitions written out. Matching takes at most this many steps for each byte.
const POSITIONS_MAX: usize = 5000;
/// The steps that the expressions of one condition may take on one record, in the worst case a few seconds. A match cannot be interrupted.
pub(super) const MATCH_STEPS_MAX: usize = 500_000_000;
/// What even the shortest expression weighs.
const WEIGHT_MIN: usize = 100;
const DEPTH_MAX: u32 = 64;

/// A compiled expression.
#[derive(Clone, Debug)]
pub struct Pattern {
    regex: Regex,
    pub weight: usize,
    /// In the worst case.
    steps_per_byte: usize,
}

impl Pattern {
    pub fn parse(text: &str, weight_max: usize) -> Result<Pattern, SyntaxError> {
        let class_weight = class_work(text) / (CLASS_WORK_MAX / WEIGHT_MAX);
        if class_weight > weight_max {
            return Err(SyntaxError::TooLarge);
        }
        let tree = ParserBuilder::new().utf8(false).nest_limit(DEPTH_MAX).build().parse(text);
        let tree = tree.map_err(|error| SyntaxError::Regex(error.to_string()))?;
        let weight = size(&tree, ranges).max(class_weight).max(WEIGHT_MIN);
        if weight > weight_max || size(&tree, |_| 1) > POSITIONS_MAX {
            return Err(SyntaxError::TooLarge);
        }
        let regex = RegexBuilder::new(text).dfa_size_limit((weight * 1024).min(2 << 20)).build();
        let regex = regex.map_err(|error| SyntaxError::Regex(error.to_string()))?;
        let steps_per_byte = if tree.properties().is_alternation_literal() { 1 } else { steps_per_byte(&tree) };
        Ok(Pattern { regex, weight, steps_per_byte })
    }

    /// With only the limits of the `regex` crate.
    pub fn parse_trusted(text: &str) -> Result<Pattern, SyntaxError> {
        let regex = Regex::new(text).map_err(|error| SyntaxError::Regex(error.to_string()))?;
        Ok(Pattern { regex, weight: 0, steps_per_byte: 0 })
    }

    pub fn is_match(&self, bytes: &[u8], steps_left: &mut usize) -> Result<bool, TooExpensive> {
        *steps_left = steps_left.checked_sub(self.steps_per_byte.saturating_mul(bytes.len())).ok_or(TooExpensive)?;
        Ok(self.regex.is_match(bytes))
    }
}

fn size(tree: &Hir, class_size: fn(&Class) -> usize) -> usize {
    match tree.kind() {
        HirKind::Empty | HirKind::Look(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Class(class) => class_size(class),
        HirKind::Repetition(repetition) => {
            let count = repetition.max.unwrap_or(repetition.min).max(1);
            size(&repetition.sub, class_size).saturating_mul(count as usize)
        }
        // Each group adds to the memory of every state.
        HirKind::Capture(capture) => size(&capture.sub, class_size).saturating_add(8),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            parts.iter().fold(0, |sum: usize, part| sum.saturating_add(size(part, class_size)))
        }
    }
}

/// The positions that can be active at once. A list of literals is compiled to a trie, with one active position on each level.
fn steps_per_byte(tree: &Hir) -> usize {
    let is_literal = |part: &Hir| matches!(part.kind(), HirKind::Literal(_));
    match tree.kind() {
        HirKind::Alternation(parts) if parts.iter().all(is_literal) => {
            parts.iter().map(steps_per_byte).max().unwrap_or(1)
        }
        HirKind::Concat(parts) | HirKind::Alternation(parts) => parts.iter().map(steps_per_byte).sum(),
        HirKind::Capture(capture) => steps_per_byte(&capture.sub) + 8,
        HirKind::Empty | HirKind::Look(_) | HirKind::Literal(_) | HirKind::Class(_) | HirKind::Repetition(_) => {
            size(tree, |_| 1)
        }
    }
}

fn ranges(class: &Class) -> usize {
    match class {
        // One range of characters can be eight ranges of bytes.
        Class::Unicode(class) => class.ranges().len() + 8,
        Class::Bytes(class) => class.ranges().len() + 1,
    }
}
