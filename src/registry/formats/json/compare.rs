//! Whether a JSON Schema accepts all documents of another.
//!
//! A schema is a list of conditions: its own keywords, those behind `$ref` and `allOf`, and each `anyOf` or `oneOf`. Each condition of the
//! reader must follow from one of the writer. As in Confluent's registry, a `oneOf` may grow, and a default makes up for a required property.

use super::limits::{self, can_have, stricter};
use super::{ANYTHING, Node, Schema, Targets, one_or_many};
use crate::formats::{Rules, Verdict, refuse, within};
use indexmap::IndexSet;
use regex::bytes::RegexBuilder;
use serde_json::Value;
use std::collections::HashSet;

/// A reader's schema there must accept what the writer's does.
const MONOTONE: [&str; 6] = ["propertyNames", "contains", "then", "else", "unevaluatedProperties", "unevaluatedItems"];
/// A schema with only these keywords is no condition of its own.
const LINKS: [&str; 10] =
    ["$ref", "allOf", "anyOf", "oneOf", "$defs", "definitions", "$schema", "$id", "title", "description"];
const DEPENDENCIES: [&str; 3] = ["dependencies", "dependentRequired", "dependentSchemas"];
const REGEX_BYTES_MAX: usize = 256 << 10;
const STEPS_PER_REGEX: usize = 2000;

#[derive(Clone, Copy)]
enum Condition<'a> {
    Keywords(Node<'a>),
    /// With its keyword.
    Choice(Node<'a>, &'static str),
}

struct Comparison<'a> {
    /// Those of the reader and of the writer.
    targets: [Targets<'a>; 2],
    rules: Rules<'a>,
    /// The pairs that are compatible if those are that are still being compared.
    assumed: IndexSet<(*const Value, *const Value)>,
}

pub(in crate::formats) fn can_read(reader: &Schema, writer: &Schema, rules: Rules<'_>) -> Verdict {
    Comparison { targets: [reader.targets(), writer.targets()], rules, assumed: IndexSet::new() }
        .compare(reader.root(), writer.root())
}

impl<'a> Comparison<'a> {
    fn compare(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        let choices = |node: Node<'_>| ["anyOf", "oneOf"].map(|keyword| node.value[keyword].get(1).is_some());
        if choices(writer) == [true, false] && choices(reader) == [false, true] {
            // It refuses a value that fits two branches.
            self.rules.budget.spend(1);
            return stricter("oneOf");
        }
        let count = self.assumed.len();
        if !self.rules.budget.spend(1) || *reader.value == true || !self.assumed.insert((reader.value, writer.value)) {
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
                let address =
                    node.value["$ref"].as_str().filter(|address| self.rules.budget.read(address.len()).is_ok());
                pending.extend(address.and_then(|address| self.targets[side].resolve(node, address)));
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
        self.rules.budget.descend(|| {
            let from_parts = any(known.iter().filter_map(|known| match (needed, *known) {
                (Condition::Keywords(reader), Condition::Keywords(writer)) => {
                    Some(self.compare_keywords(reader, writer))
                }
                (Condition::Choice(..), Condition::Keywords(_)) => None,
                (_, Condition::Choice(writer, keyword)) => Some(
                    writer
                        .list(keyword)
                        .try_for_each(|branch| self.follows(needed, branch, &self.conditions(branch, 1))),
                ),
            }));
            let Condition::Choice(reader, keyword) = needed else { return from_parts };
            let from_whole = reader.list(keyword).map(|branch| self.compare(branch, writer));
            any([from_parts].into_iter().chain(from_whole))
        })
    }

    fn compare_keywords(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        if *writer.value == false || !self.rules.budget.spend(1) {
            return Ok(());
        }
        limits::compare(reader.value, writer.value, self.rules.budget)?;
        if can_have(writer.value, "object") {
            self.compare_properties(reader, writer)?;
            self.compare_requirements(reader, writer)?;
        }
        if can_have(writer.value, "array") {
            self.compare_items(reader, writer)?;
        }
        for keyword in ["if", "not", "contains"].into_iter().filter(|keyword| reader.value.get(keyword).is_some()) {
            writer.value.get(keyword).map_or_else(|| stricter(keyword), |_| Ok(()))?;
            if keyword != "contains" || reader.value.get("maxContains").is_some() {
                self.targets.swap(0, 1);
                let reversed = self.compare(writer.child(keyword), reader.child(keyword));
                self.targets.swap(0, 1);
                reversed.or_else(|_| stricter(keyword))?;
            }
        }
        MONOTONE
            .iter()
            .chain(&["if"])
            .try_for_each(|keyword| within(keyword, self.compare(reader.child(keyword), writer.child(keyword))))
    }

    fn compare_properties(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        const REMEDY: &str = "Set additionalProperties to false from the first version on, or the subject's compatibilityPolicy to LENIENT";
        for (name, read) in reader.members("properties") {
            let verdict = match writer.value["properties"].get(name) {
                Some(written) => self.compare(read, writer.with(written)),
                None if self.rules.is_lenient => Ok(()),
                None => self.compare(read, self.other_property(writer, name)).or_else(|_| {
                    refuse(format!(
                        "only the reader has this property, and the writer allows other values under its name. {REMEDY}"
                    ))
                }),
            };
            within(name, verdict)?;
        }
        for (name, written) in writer.members("properties") {
            if self.rules.budget.spend(1) {
                let verdict = self.compare_by_patterns(reader, writer, name, written).or_else(|_| {
                    refuse("the reader refuses this property. Keep it in both schemas, or set the subject's compatibilityPolicy to LENIENT")
                });
                within(name, verdict)?;
            }
        }
        let for_pattern = |node: Node<'a>, pattern: &str| {
            node.value["patternProperties"].get(pattern).map_or(node.others(), |value| node.with(value))
        };
        for (pattern, _) in reader.members("patternProperties").chain(writer.members("patternProperties")) {
            within(pattern, self.compare(for_pattern(reader, pattern), for_pattern(writer, pattern)))?;
            // A new pattern may overlap any other.
            let (budget, is_new) = (self.rules.budget, writer.value["patternProperties"].get(pattern).is_none());
            for (_, written) in writer.members("patternProperties").take_while(|_| is_new && budget.spend(1)) {
                within(pattern, self.compare(for_pattern(reader, pattern), written))?;
            }
        }
        let others = self.compare(reader.others(), writer.others());
        if reader.value["additionalProperties"] == false {
            others.or_else(|_| stricter("additionalProperties"))
        } else {
            within("*", others)
        }
    }

    /// What is known about a property that is not in the writer's `properties`.
    fn other_property(&self, writer: Node<'a>, name: &str) -> Node<'a> {
        let found =
            writer.members("patternProperties").find_map(|(pattern, schema)| match self.matches(pattern, name) {
                Some(is_match) => is_match.then_some(schema),
                None => Some(writer.with(&ANYTHING)),
            });
        found.unwrap_or(writer.others())
    }

    /// Compares a property of the writer with all that the reader demands of it outside its `properties`.
    fn compare_by_patterns(&mut self, reader: Node<'a>, writer: Node<'a>, name: &str, written: Node<'a>) -> Verdict {
        let mut is_covered = self.rules.is_lenient || reader.value["properties"].get(name).is_some();
        let budget = self.rules.budget;
        for (pattern, read) in reader.members("patternProperties").take_while(|_| budget.spend(1)) {
            let is_new = writer.value["patternProperties"].get(pattern).is_none();
            let is_match = if is_new || !is_covered { self.matches(pattern, name) } else { None };
            is_covered |= is_match == Some(true);
            if is_new && is_match != Some(false) {
                self.compare(read, written)?;
            }
        }
        if is_covered { Ok(()) } else { self.compare(reader.others(), written) }
    }

    /// `None` if that is unknown, as with a lookahead.
    fn matches(&self, pattern: &str, name: &str) -> Option<bool> {
        self.rules.budget.spend(STEPS_PER_REGEX + pattern.len() + name.len()).then_some(())?;
        // Classes of Unicode make a pattern much larger.
        let regex = RegexBuilder::new(pattern).unicode(!name.is_ascii()).size_limit(REGEX_BYTES_MAX).build().ok()?;
        Some(regex.is_match(name.as_bytes()))
    }

    fn compare_requirements(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
        let budget = self.rules.budget;
        let missing = |needed: &'a Value, present: &Value| {
            let present: HashSet<_> = one_or_many(present).iter().filter_map(Value::as_str).collect();
            let names = one_or_many(needed).iter().filter_map(Value::as_str).chain(present.iter().copied());
            budget.spend(present.len() + one_or_many(needed).len());
            let _ = budget.read(names.map(str::len).sum());
            Vec::from_iter(one_or_many(needed).iter().filter_map(Value::as_str).filter(|name| !present.contains(name)))
        };
        let lacks_default = |name: &&str| reader.value["properties"][name].get("default").is_none();
        if let Some(name) =
            missing(&reader.value["required"], &writer.value["required"]).into_iter().find(lacks_default)
        {
            return within(
                name,
                refuse("only the reader requires this property. Give it a default, or make it optional"),
            );
        }
        for keyword in DEPENDENCIES {
            for (name, needed) in reader.members(keyword) {
                let present = writer.with(writer.value[keyword].get(name).unwrap_or(&ANYTHING));
                if !missing(needed.value, present.value).is_empty() {
                    return within(name, stricter(keyword));
                }
                within(name, self.compare(needed, present))?;
            }
        }
        Ok(())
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
            .try_for_each(|at| within("items", self.compare(item(&read, at), item(&written, at))))
    }
}

/// The first success, or else the mismatch that has got deepest.
fn any(verdicts: impl Iterator<Item = Verdict>) -> Verdict {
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
