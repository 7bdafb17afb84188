//! Bounds how deep a JSON Schema can lead from one subschema to the next, while it stays at the same value.
//!
//! A chain grows only where the target of a reference has another one for the same value, and it visits each target once. So the sum
//! over all such targets is a bound, for which no reference has to be resolved.

use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::collections::HashSet;

/// Each link takes a few hundred bytes of the stack.
pub(super) const LINKS_MAX: usize = 1000;
const REFERENCES: [&str; 3] = ["$ref", "$dynamicRef", "$recursiveRef"];
const IDS: [&str; 4] = ["$id", "id", "$anchor", "$dynamicAnchor"];
/// The keywords whose subschemas apply to the same value: with one of them, and with several.
const WITH_ONE: [&str; 4] = ["not", "if", "then", "else"];
const WITH_SEVERAL: [&str; 5] = ["allOf", "anyOf", "oneOf", "dependentSchemas", "dependencies"];

/// `serde_json` has limited the depth of the documents.
pub(super) fn links(documents: &[&Value]) -> usize {
    let mut targets = HashSet::new();
    documents.iter().for_each(|document| collect_targets(document, &mut targets));
    documents.iter().map(|document| sum(document, true, &targets)).sum()
}

/// The last step of each pointer.
fn collect_targets(value: &Value, targets: &mut HashSet<String>) {
    for reference in REFERENCES.iter().filter_map(|keyword| value.get(keyword)?.as_str()) {
        let decoded = percent_decode_str(reference).decode_utf8_lossy();
        let step = decoded.rsplit('/').next().unwrap_or_default();
        targets.insert(
            step.parse::<usize>().map_or_else(|_| step.replace("~1", "/").replace("~0", "~"), |at| at.to_string()),
        );
        targets.insert(step.to_owned());
    }
    children(value).for_each(|child| collect_targets(child, targets));
}

fn sum(value: &Value, is_named: bool, targets: &HashSet<String>) -> usize {
    let is_target = is_named || IDS.iter().any(|keyword| value.get(keyword).is_some_and(Value::is_string));
    let members = value.as_object().into_iter().flatten().map(|(name, member)| (targets.contains(name), member));
    let items =
        value.as_array().into_iter().flatten().enumerate().map(|(at, item)| (targets.contains(&at.to_string()), item));
    let own = if is_target { height(value).unwrap_or(0) } else { 0 };
    own + members.chain(items).map(|(is_named, child)| sum(child, is_named, targets)).sum::<usize>()
}

/// The links up to its deepest reference for the same value, if it has any.
fn height(schema: &Value) -> Option<usize> {
    let several = WITH_SEVERAL.iter().filter_map(|keyword| schema.get(keyword)).flat_map(children);
    let nested = WITH_ONE.iter().filter_map(|keyword| schema.get(keyword)).chain(several).filter_map(height).max();
    let refers = REFERENCES.iter().any(|keyword| schema.get(keyword).is_some_and(Value::is_string));
    nested.map(|links| links + 1).or(refers.then_some(1))
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten().chain(value.as_object().into_iter().flat_map(|members| members.values()))
}
