//! What two schemas declare for the same place in a document, across all their `allOf`, branches and `$ref`.
//!
//! The lenient policy needs this. A property that one part of a schema lacks is not new if another part has it.

use super::{Node, Targets};
use crate::formats::Budget;
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// An index into [`Places`].
pub(super) type Place = usize;

/// The way from a value to one within it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Step<'a> {
    Property(&'a str),
    /// To the values that these keywords describe.
    Keywords(&'static [&'static str]),
}

/// Each pair has the reader first.
#[derive(Default)]
pub(super) struct Places<'a> {
    declarations: Vec<[Vec<Node<'a>>; 2]>,
    /// A recursive schema returns to the same place.
    by_address: HashMap<[Vec<*const Value>; 2], Place>,
    steps: HashMap<(Place, Step<'a>), Place>,
    /// The declarations with all schemas that they combine or refer to.
    parts: HashMap<Place, [Vec<Node<'a>>; 2]>,
}

impl<'a> Places<'a> {
    /// The place with just these declarations.
    pub(super) fn with(&mut self, declarations: [Vec<Node<'a>>; 2]) -> Place {
        let addresses = declarations.each_ref().map(|all| all.iter().map(|node| &raw const *node.value).collect());
        *self.by_address.entry(addresses).or_insert_with(|| {
            self.declarations.push(declarations);
            self.declarations.len() - 1
        })
    }

    pub(super) fn declarations(&self, place: Place) -> &[Vec<Node<'a>>; 2] {
        &self.declarations[place]
    }

    pub(super) fn follow(&mut self, from: Place, step: Step<'a>, targets: &[Targets<'a>; 2], budget: &Budget) -> Place {
        if let Some(known) = self.steps.get(&(from, step)) {
            return *known;
        }
        let declarations = &self.declarations[from];
        let parts = self
            .parts
            .entry(from)
            .or_insert_with(|| [0, 1].map(|side| parts(&declarations[side], &targets[side], budget)));
        let inner = parts.each_ref().map(|parts| {
            let parts = parts.iter().take_while(|_| budget.spend(1));
            parts.flat_map(|part| step.declarations(*part)).take_while(|_| budget.spend(1)).collect()
        });
        let place = self.with(inner);
        self.steps.insert((from, step), place);
        place
    }
}

impl Step<'_> {
    fn declarations<'n>(self, node: Node<'n>) -> Vec<Node<'n>> {
        match self {
            Step::Property(name) => Vec::from_iter(node.property(name)),
            Step::Keywords(keywords) => {
                let values = keywords.iter().filter_map(|keyword| node.value.get(keyword));
                values.flat_map(super::one_or_many).map(|value| node.with(value)).collect()
            }
        }
    }
}

/// In a fixed order, each once.
fn parts<'a>(declarations: &[Node<'a>], targets: &Targets<'a>, budget: &Budget) -> Vec<Node<'a>> {
    let (mut pending, mut seen, mut all) = (declarations.to_vec(), HashSet::new(), Vec::new());
    while let Some(node) = pending.pop().filter(|_| budget.spend(1)) {
        if seen.insert(&raw const *node.value) {
            all.push(node);
            pending.extend(["allOf", "anyOf", "oneOf"].into_iter().flat_map(|keyword| node.list(keyword)));
            pending.extend(targets.follow(node, budget));
        }
    }
    all.sort_by_key(|node| &raw const *node.value);
    all
}
