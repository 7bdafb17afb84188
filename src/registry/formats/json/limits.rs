//! Compares the keywords of two JSON Schemas that contain no other schema.

use super::types::{Types, constants};
use super::{TYPES, one_or_many};
use crate::formats::{Budget, Verdict, refuse};
use serde_json::Value;
use std::collections::HashSet;

/// Each with the type that it limits.
pub(super) const BOUNDS: [(&str, &str); 10] = [
    ("integer", "minimum"),
    ("integer", "maximum"),
    ("string", "minLength"),
    ("string", "maxLength"),
    ("array", "minItems"),
    ("array", "maxItems"),
    ("array", "minContains"),
    ("array", "maxContains"),
    ("object", "minProperties"),
    ("object", "maxProperties"),
];
/// A reader may drop these, but not change them.
const FIXED: [(&str, &str); 2] = [("string", "pattern"), ("array", "uniqueItems")];

/// Only the writer's values with these `types` count.
pub(super) fn compare(reader: &Value, writer: &Value, types: Types, budget: &Budget) -> Verdict {
    budget.spend(
        [reader, writer].iter().map(|one| constants(one).map_or(0, <[_]>::len) + one_or_many(&one["type"]).len()).sum(),
    );
    let declared = Types::declared(reader);
    if let Some(kind) = TYPES.iter().find(|kind| types.has(kind) && !declared.has(kind)) {
        return refuse(format!("only the writer allows the type {kind}. Keep the type, or let the reader allow both"));
    }
    if let Some(allowed) = constants(reader) {
        let text = |value: &Value| Some(value.to_string()).filter(|text| budget.read(text.len()).is_ok());
        let allowed: HashSet<String> = allowed.iter().map_while(text).collect();
        let Some(written) = constants(writer) else { return stricter("enum") };
        let written = written.iter().filter(|value| Types::of_value(value) & types != Types::NONE);
        if let Some(value) = written.map_while(text).find(|value| !allowed.contains(value)) {
            return refuse(format!("the reader lacks the value {value:.200}. Both schemas need it"));
        }
    }
    for (_, keyword) in BOUNDS.iter().filter(|(kind, _)| types.has(kind)) {
        if tightness(reader, keyword) > tightness(writer, keyword) {
            return stricter(keyword);
        }
    }
    for (_, keyword) in FIXED.iter().filter(|(kind, _)| types.has(kind)) {
        if reader.get(keyword).is_some_and(|value| *value != false && *value != writer[keyword]) {
            return stricter(keyword);
        }
    }
    let divides = |step: f64| {
        writer["multipleOf"]
            .as_f64()
            .is_some_and(|other| other >= step && (other / step - (other / step).round()).abs() < 1e-9)
    };
    if types.has("integer") && !reader["multipleOf"].as_f64().is_none_or(divides) {
        stricter("multipleOf")
    } else {
        Ok(())
    }
}

pub(super) fn stricter(keyword: &str) -> Verdict {
    refuse(format!("the reader's `{keyword}` refuses values of the writer. Keep it, or only loosen it in the reader"))
}

/// A value that is higher for a stricter bound, with whether the bound is exclusive.
fn tightness(schema: &Value, keyword: &str) -> Option<((f64, i128), bool)> {
    let sign = if keyword.starts_with("min") { 1.0 } else { -1.0 };
    let exclusive = match keyword {
        "minimum" => &schema["exclusiveMinimum"],
        "maximum" => &schema["exclusiveMaximum"],
        "minContains" if schema.get("contains").is_some() && schema[keyword].is_null() => {
            return Some(((1.0, 1), false));
        }
        // A count is never below 0.
        _ if sign > 0.0 && schema[keyword] == 0 => return None,
        _ => &Value::Null,
    };
    // The integer tells apart what a double cannot.
    let exact = |bound: &Value| {
        let rounded = sign * bound.as_f64()?;
        Some((rounded, bound.as_number()?.as_i128().map_or(rounded as i128, |whole| sign as i128 * whole)))
    };
    // In draft 4, `exclusive` is a flag of the other bound.
    let inclusive = exact(&schema[keyword]).map(|bound| (bound, *exclusive == true));
    let exclusive = exact(exclusive).map(|bound| (bound, true));
    if exclusive > inclusive { exclusive } else { inclusive }
}
