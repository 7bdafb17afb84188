//! Whether a JSON Schema accepts all documents of another.
//!
//! A schema is a list of conditions: its own keywords, those behind `$ref` and `allOf`, and each `anyOf` or `oneOf`. Each condition of the
//! reader must follow from one of the writer, for all types at once or for each in turn.
//! As in Confluent's registry, a `oneOf` may grow, and a default makes up for a required property.

use super::limits::{self, stricter};
use super::places::{Place, Places, Step};
use super::types::{Types, constants};
use super::{Node, Schema, Targets, one_or_many};
use crate::formats::{Rules, Verdict, refuse, within};
use indexmap::IndexSet;
use serde_json::Value;
use std::collections::HashSet;

/// A reader's schema there must accept what the writer's does.
const MONOTONE: [&str; 6] = ["propertyNames", "contains", "then", "else", "unevaluatedProperties", "unevaluatedItems"];
/// A schema with only these keywords is no condition of its own.
const LINKS: [&str; 10] =
    ["$ref", "allOf", "anyOf", "oneOf", "$defs", "definitions", "$schema", "$id", "title", "description"];
const ITEMS: Step<'_> = Step::Keywords(&["items", "prefixItems", "additionalItems", "unevaluatedItems"]);

#[derive(Clone, Copy)]
pub(super) enum Condition<'a> {
    Keywords(Node<'a>),
    /// With its keyword.
    Choice(Node<'a>, &'static str),
}

/// The values that are being compared.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Focus {
    /// `None` unless the policy is lenient.
    place: Option<Place>,
    /// Those of other types do not count.
    types: Types,
}

pub(super) struct Comparison<'a> {
    /// Those of the reader and of the writer.
    targets: [Targets<'a>; 2],
    pub(super) rules: Rules<'a>,
    /// The pairs that are compatible if those are that are still being compared.
    assumed: IndexSet<(*const Value, *const Value, Focus)>,
    places: Places<'a>,
    focus: Focus,
}

pub(in crate::formats) fn can_read(reader: &Schema, writer: &Schema, rules: Rules<'_>) -> Verdict {
    let targets = [reader.targets(), writer.targets()];
    Comparison {
        targets,
        rules,
        assumed: IndexSet::new(),
        places: Places::default(),
        focus: Focus { place: None, types: Types::ALL },
    }
    .compare_apart(reader.root(), writer.root())
}

impl<'a> Condition<'a> {
    /// The schema, unless this is a choice.
    pub(super) fn keywords(self) -> Option<Node<'a>> {
        if let Condition::Keywords(node) = self { Some(node) } else { None }
    }
}

impl<'a> Comparison<'a> {
    /// Compares the schemas of a value within the present one.
    pub(super) fn compare_inner(&mut self, step: Step<'a>, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        let place = self.inner_place(step);
        self.with_focus(Focus { place, types: Types::ALL }, |this| this.compare(reader, writer))
    }

    /// Compares two schemas as if no other one described their values.
    pub(super) fn compare_apart(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        let is_needed = self.rules.is_lenient && *reader.value != true;
        let place = is_needed.then(|| self.places.with([vec![reader], vec![writer]]));
        self.with_focus(Focus { place, types: Types::ALL }, |this| this.compare(reader, writer))
    }

    /// All that the reader and the writer declare for a property of the present value; `None` unless the policy is lenient.
    pub(super) fn declarations(&mut self, name: &'a str) -> Option<&[Vec<Node<'a>>; 2]> {
        let place = self.inner_place(Step::Property(name))?;
        Some(self.places.declarations(place))
    }

    fn inner_place(&mut self, step: Step<'a>) -> Option<Place> {
        Some(self.places.follow(self.focus.place?, step, &self.targets, self.rules.budget))
    }

    fn with_focus(&mut self, focus: Focus, compare: impl FnOnce(&mut Self) -> Verdict) -> Verdict {
        let outer = std::mem::replace(&mut self.focus, focus);
        let verdict = compare(self);
        self.focus = outer;
        verdict
    }

    fn compare(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        let choices = |node: Node<'_>| ["anyOf", "oneOf"].map(|keyword| node.value[keyword].get(1).is_some());
        if choices(writer) == [true, false] && choices(reader) == [false, true] && self.has_overlapping_types(reader) {
            // It refuses a value that fits two branches.
            self.rules.budget.spend(1);
            return stricter("oneOf");
        }
        let count = self.assumed.len();
        let pair = (&raw const *reader.value, &raw const *writer.value, self.focus);
        if !self.rules.budget.spend(1) || *reader.value == true || !self.assumed.insert(pair) {
            return Ok(());
        }
        let known = self.conditions(writer, 1);
        let needed = self.conditions(reader, 0);
        let verdict = needed.iter().try_for_each(|needed| self.follows(*needed, writer, &known));
        let verdict = verdict.and_then(|()| self.compare_evaluated(&needed, &known));
        if verdict.is_err() {
            self.assumed.truncate(count);
        }
        verdict
    }

    /// Whether two branches of the reader's `oneOf` allow the same type.
    fn has_overlapping_types(&self, reader: Node<'a>) -> bool {
        let mut seen = Types::NONE;
        reader.list("oneOf").map(|branch| self.own_types(&self.conditions(branch, 0))).any(|types| {
            let overlaps = seen & types != Types::NONE;
            seen = seen | types;
            overlaps
        })
    }

    /// The types that these conditions of the writer allow.
    fn written_types(&self, known: &[Condition<'a>]) -> Types {
        known.iter().fold(self.own_types(known), |types, condition| {
            let Condition::Choice(node, keyword) = *condition else { return types };
            let branches = node.list(keyword).map(|branch| self.own_types(&self.conditions(branch, 1)));
            types & branches.fold(Types::NONE, |all, one| all | one)
        })
    }

    /// The types that conditions allow, whatever their choices say.
    fn own_types(&self, conditions: &[Condition<'a>]) -> Types {
        let schemas = conditions.iter().filter_map(|one| Some(one.keywords()?.value));
        let size = |schema: &Value| constants(schema).map_or(0, <[_]>::len) + one_or_many(&schema["type"]).len();
        let affordable = schemas.take_while(|schema| self.rules.budget.spend(size(schema)));
        affordable.fold(Types::ALL, |types, schema| types & Types::possible(schema))
    }

    /// `unevaluatedProperties` closes an object across all of its conditions.
    fn compare_evaluated(&self, needed: &[Condition<'a>], known: &[Condition<'a>]) -> Verdict {
        let node = |(Condition::Keywords(node) | Condition::Choice(node, _)): &Condition<'a>| *node;
        if self.rules.is_lenient || !needed.iter().any(|one| node(one).value["unevaluatedProperties"] == false) {
            return Ok(());
        }
        let [read, written] = [needed, known].map(|all| {
            let names = all.iter().flat_map(|one| node(one).members("properties")).map(|(name, _)| name);
            IndexSet::<_>::from_iter(names.take_while(|name| self.rules.budget.spend(1 + name.len())))
        });
        written.difference(&read).next().map_or(Ok(()), |name| within(name, stricter("unevaluatedProperties")))
    }

    /// The innermost come first. They give the best message.
    fn conditions(&self, schema: Node<'a>, side: usize) -> Vec<Condition<'a>> {
        let (mut pending, mut seen, mut all) = (vec![schema], HashSet::new(), Vec::new());
        while let Some(node) = pending.pop().filter(|_| self.rules.budget.spend(1)) {
            if seen.insert(&raw const *node.value) {
                let is_only_link = node
                    .value
                    .as_object()
                    .is_some_and(|keywords| keywords.keys().all(|one| LINKS.contains(&one.as_str())));
                all.extend((!is_only_link).then_some(Condition::Keywords(node)));
                let choices = ["anyOf", "oneOf"].into_iter().filter(|keyword| node.value[keyword].is_array());
                all.extend(choices.map(|keyword| Condition::Choice(node, keyword)));
                pending.extend(node.list("allOf"));
                pending.extend(self.targets[side].follow(node, self.rules.budget));
            }
        }
        if all.is_empty() {
            all.push(Condition::Keywords(schema));
        }
        all.reverse();
        all
    }

    /// Whether a condition holds for all documents of a `writer` with the `known` conditions.
    fn follows(&mut self, needed: Condition<'a>, writer: Node<'a>, known: &[Condition<'a>]) -> Verdict {
        let focus = Focus { types: self.focus.types & self.written_types(known), ..self.focus };
        if focus.types == Types::NONE {
            return Ok(());
        }
        self.rules.budget.descend(|| self.with_focus(focus, |this| this.derive(needed, writer, known)))
    }

    /// The same, once the focus has only types that the writer allows.
    fn derive(&mut self, needed: Condition<'a>, writer: Node<'a>, known: &[Condition<'a>]) -> Verdict {
        let from_parts = any(known.iter().filter_map(|part| match (needed, *part) {
            (Condition::Keywords(reader), Condition::Keywords(writer)) => {
                Some(self.compare_keywords(reader, writer, known))
            }
            (Condition::Choice(..), Condition::Keywords(_)) => None,
            (_, Condition::Choice(writer, keyword)) => Some(
                writer.list(keyword).try_for_each(|branch| self.follows(needed, branch, &self.conditions(branch, 1))),
            ),
        }));
        let Condition::Choice(reader, keyword) = needed else { return from_parts };
        let from_whole = reader.list(keyword).map(|branch| self.compare(branch, writer));
        let Err(mismatch) = any([from_parts].into_iter().chain(from_whole)) else { return Ok(()) };
        // A list of types is a choice too, so each type may fit another branch.
        let parts = self.focus.types.split();
        if parts.len() == 1 || (keyword == "oneOf" && self.has_overlapping_types(reader)) {
            return Err(mismatch);
        }
        let by_type = parts.into_iter().try_for_each(|types| {
            self.with_focus(Focus { types, ..self.focus }, |this| this.derive(needed, writer, known))
        });
        any([Err(mismatch), by_type].into_iter())
    }

    /// The `writer` is one of the `known` conditions.
    fn compare_keywords(&mut self, reader: Node<'a>, writer: Node<'a>, known: &[Condition<'a>]) -> Verdict {
        if !self.rules.budget.spend(1) {
            return Ok(());
        }
        let types = self.focus.types;
        limits::compare(reader.value, writer.value, types, self.rules.budget)?;
        if types.has("object") {
            self.compare_properties(reader, writer, known)?;
            self.compare_requirements(reader, writer)?;
        }
        if types.has("array") {
            self.compare_items(reader, writer)?;
        }
        for keyword in ["if", "not", "contains"].into_iter().filter(|keyword| reader.value.get(keyword).is_some()) {
            writer.value.get(keyword).map_or_else(|| stricter(keyword), |_| Ok(()))?;
            if keyword != "contains" || reader.value.get("maxContains").is_some() {
                self.targets.swap(0, 1);
                let reversed = self.compare_apart(writer.child(keyword), reader.child(keyword));
                self.targets.swap(0, 1);
                reversed.or_else(|_| stricter(keyword))?;
            }
        }
        MONOTONE
            .iter()
            .chain(&["if"])
            .try_for_each(|keyword| within(keyword, self.compare_apart(reader.child(keyword), writer.child(keyword))))
    }

    fn compare_items(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        // The last one applies to all further items.
        let [read, written] = [reader, writer].map(|node| {
            let (first, rest) =
                if node.value["items"].is_array() { ("items", "additionalItems") } else { ("prefixItems", "items") };
            let is_unevaluated =
                [rest, "contains", "$ref", "allOf", "anyOf", "oneOf", "if"].iter().all(|one| node.value[one].is_null());
            let rest = if is_unevaluated { "unevaluatedItems" } else { rest };
            Vec::from_iter(node.list(first).chain([node.child(rest)]))
        });
        self.rules.budget.spend(read.len() + written.len());
        let item = |all: &[Node<'a>], at: usize| all[at.min(all.len() - 1)];
        (0..read.len().max(written.len()))
            .try_for_each(|at| within("items", self.compare_inner(ITEMS, item(&read, at), item(&written, at))))
    }
}

/// The first success, or else the mismatch that has got deepest.
pub(super) fn any(verdicts: impl Iterator<Item = Verdict>) -> Verdict {
    let mut deepest: Option<crate::formats::Mismatch> = None;
    for verdict in verdicts {
        let Err(mismatch) = verdict else { return Ok(()) };
        deepest = deepest.filter(|known| known.path.len() >= mismatch.path.len()).or(Some(mismatch));
    }
    deepest.map_or_else(
        || refuse("no branch of the reader accepts what the writer does. Both schemas need that branch"),
        Err,
    )
}
