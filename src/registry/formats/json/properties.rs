//! Compares what two JSON Schemas demand of the properties of an object.
//!
//! The lenient policy assumes that a writer uses only the properties that it declares, and that a closed reader ignores the others.
//! Invariant: it excuses a property only if one schema declares it more often than the other, so it never hides a change of type.

use super::compare::{Comparison, Condition, any};
use super::limits::stricter;
use super::places::Step;
use super::{ANYTHING, Node, one_or_many};
use crate::formats::{Verdict, refuse, within};
use regex::bytes::RegexBuilder;
use serde_json::Value;
use std::collections::HashSet;

const DEPENDENCIES: [&str; 3] = ["dependencies", "dependentRequired", "dependentSchemas"];
const OTHERS: Step<'_> = Step::Keywords(&["additionalProperties", "unevaluatedProperties"]);
const REGEX_BYTES_MAX: usize = 256 << 10;
const STEPS_PER_REGEX: usize = 2000;

impl<'a> Comparison<'a> {
    /// The `writer` is one of the `known` conditions.
    pub(super) fn compare_properties(
        &mut self,
        reader: Node<'a>,
        writer: Node<'a>,
        known: &[Condition<'a>],
    ) -> Verdict {
        for (name, read) in reader.members("properties") {
            within(name, self.compare_property(name, read, writer, known))?;
        }
        for (name, written) in writer.members("properties") {
            if self.rules.budget.spend(1) {
                let verdict = self.compare_by_patterns(reader, writer, name, written).or_else(|_| {
                    let other = if self.rules.is_lenient {
                        ""
                    } else {
                        ", or set the subject's compatibilityPolicy to LENIENT"
                    };
                    refuse(format!("the reader refuses this property. Keep it in both schemas{other}"))
                });
                within(name, verdict)?;
            }
        }
        let for_pattern = |node: Node<'a>, pattern: &str| {
            node.value["patternProperties"].get(pattern).map_or(node.others(), |value| node.with(value))
        };
        for (pattern, _) in reader.members("patternProperties").chain(writer.members("patternProperties")) {
            within(pattern, self.compare_apart(for_pattern(reader, pattern), for_pattern(writer, pattern)))?;
            // A new pattern may overlap any other.
            let (budget, is_new) = (self.rules.budget, writer.value["patternProperties"].get(pattern).is_none());
            for (_, written) in writer.members("patternProperties").take_while(|_| is_new && budget.spend(1)) {
                within(pattern, self.compare_apart(for_pattern(reader, pattern), written))?;
            }
        }
        let others = self.compare_inner(OTHERS, reader.others(), writer.others());
        if reader.value["additionalProperties"] == false {
            others.or_else(|_| stricter("additionalProperties"))
        } else {
            within("*", others)
        }
    }

    fn compare_property(
        &mut self,
        name: &'a str,
        read: Node<'a>,
        writer: Node<'a>,
        known: &[Condition<'a>],
    ) -> Verdict {
        let step = Step::Property(name);
        if let Some(written) = writer.property(name) {
            return self.compare_inner(step, read, written);
        }
        self.rules.budget.spend(known.len());
        let beside = Vec::from_iter(known.iter().filter_map(|one| one.keywords()?.property(name)));
        let from_beside =
            (!beside.is_empty()).then(|| any(beside.iter().map(|one| self.compare_inner(step, read, *one))));
        if let Some(Ok(())) = from_beside {
            return Ok(());
        }
        let other = self.other_property(writer, name);
        let Err(mismatch) = self.compare_inner(step, read, other) else { return Ok(()) };
        let is_open = *other.value == true || other.value.as_object().is_some_and(|keywords| keywords.is_empty());
        match self.declarations(name) {
            Some([of_reader, of_writer]) if is_open && of_reader.len() > of_writer.len() => {
                of_writer.clone().into_iter().try_for_each(|written| self.compare_inner(step, read, written))
            }
            Some(_) => from_beside.unwrap_or(Err(mismatch)),
            None => from_beside.unwrap_or_else(|| refuse(
                "only the reader has this property, and the writer allows other values under its name. Set \
                 additionalProperties to false from the first version on, or the subject's compatibilityPolicy to LENIENT",
            )),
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
    fn compare_by_patterns(&mut self, reader: Node<'a>, writer: Node<'a>, name: &'a str, written: Node<'a>) -> Verdict {
        let is_removed = |[of_reader, of_writer]: &[Vec<Node<'a>>; 2]| of_reader.len() < of_writer.len();
        let mut is_covered = reader.property(name).is_some()
            || (*reader.others().value == false && self.declarations(name).is_some_and(is_removed));
        let budget = self.rules.budget;
        for (pattern, read) in reader.members("patternProperties").take_while(|_| budget.spend(1)) {
            let is_new = writer.value["patternProperties"].get(pattern).is_none();
            let is_match = if is_new || !is_covered { self.matches(pattern, name) } else { None };
            is_covered |= is_match == Some(true);
            if is_new && is_match != Some(false) {
                self.compare_apart(read, written)?;
            }
        }
        if is_covered { Ok(()) } else { self.compare_apart(reader.others(), written) }
    }

    /// `None` if that is unknown, as with a lookahead.
    fn matches(&self, pattern: &str, name: &str) -> Option<bool> {
        self.rules.budget.spend(STEPS_PER_REGEX + pattern.len() + name.len()).then_some(())?;
        // Classes of Unicode make a pattern much larger.
        let regex = RegexBuilder::new(pattern).unicode(!name.is_ascii()).size_limit(REGEX_BYTES_MAX).build().ok()?;
        Some(regex.is_match(name.as_bytes()))
    }

    pub(super) fn compare_requirements(&mut self, reader: Node<'a>, writer: Node<'a>) -> Verdict {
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
                within(name, self.compare_apart(needed, present))?;
            }
        }
        Ok(())
    }
}
