//! Checks the verdicts on random changes of JSON Schemas against documents, with a validator of its own.

use crate::formats::{Budget, Parsed, Rules};
use proptest::prelude::*;
use proptest::sample::{Index, select, subsequence};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

const TYPES: &[&str] = &["null", "integer", "number", "string", "object"];
const NAMES: &[&str] = &["a", "b"];

/// Each type, and all objects of these values with up to two levels. Those of the second level have one property.
static DOCUMENTS: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let scalars = [json!(null), json!(1), json!(0.5), json!("x"), json!(true), json!({})];
    let inner = NAMES.iter().flat_map(|name| scalars.iter().map(move |value| json!({*name: value})));
    let values = Vec::from_iter(scalars.iter().cloned().chain(inner));
    let single = NAMES.iter().flat_map(|name| values.iter().map(move |value| json!({*name: value})));
    let both = values.iter().flat_map(|a| values.iter().map(move |b| json!({"a": a, "b": b})));
    scalars.iter().cloned().chain(single).chain(both).collect()
});

fn schemas(depth: usize) -> BoxedStrategy<Value> {
    let kind =
        prop_oneof![3 => select(TYPES).prop_map(Value::from), 1 => subsequence(TYPES, 2..4).prop_map(Value::from)];
    let leaf = kind.prop_map(|kind| json!({"type": kind}));
    let Some(depth) = depth.checked_sub(1) else { return leaf.boxed() };
    let inner = schemas(depth);
    let parts = || prop::option::weighted(0.3, prop::collection::vec(inner.clone(), 1..3));
    let properties = prop::collection::btree_map(select(NAMES), inner.clone(), 0..3);
    let required = prop::option::weighted(0.2, subsequence(NAMES, 1..3));
    let kind = select(vec![json!(null), json!("object"), json!(["object", "null"])]);
    let object = (kind, properties, required, parts(), parts()).prop_map(|(kind, properties, required, all, any)| {
        let mut schema =
            json!({"type": kind, "properties": properties, "required": required, "allOf": all, "anyOf": any});
        schema.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        schema
    });
    prop_oneof![1 => leaf, 3 => object].boxed()
}

/// The JSON pointers of a schema and of all within it.
fn pointers(schema: &Value, own: String) -> Vec<String> {
    let properties = schema["properties"].as_object().into_iter().flatten();
    let properties = properties.flat_map(|(name, inner)| pointers(inner, format!("{own}/properties/{name}")));
    let parts = ["allOf", "anyOf"].map(|keyword| {
        Vec::from_iter(
            list(schema, keyword).enumerate().flat_map(|(at, part)| pointers(part, format!("{own}/{keyword}/{at}"))),
        )
    });
    properties.chain(parts.concat()).chain([own.clone()]).collect()
}

fn edit(schema: &Value, at: Index, change: impl FnOnce(&mut Map<String, Value>)) -> Value {
    let mut edited = schema.clone();
    let all = pointers(schema, String::new());
    change(edited.pointer_mut(&all[at.index(all.len())]).unwrap().as_object_mut().unwrap());
    edited
}

/// Gives a schema one keyword of another, or takes it away.
fn edits() -> impl Strategy<Value = Vec<(Index, &'static str, Value)>> {
    let keywords = &["type", "properties", "properties", "required", "allOf", "anyOf"][..];
    prop::collection::vec((any::<Index>(), select(keywords), schemas(1)), 1..3)
}

fn list<'a>(schema: &'a Value, keyword: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    schema[keyword].as_array().into_iter().flatten()
}

fn is_valid(schema: &Value, document: &Value) -> bool {
    let has_type = |name: &Value| match name.as_str().unwrap() {
        "null" => document.is_null(),
        "integer" => document.is_i64(),
        "number" => document.is_number(),
        "string" => document.is_string(),
        _ => document.is_object(),
    };
    let fits = |fields: &Map<String, Value>| {
        list(schema, "required").all(|name| fields.contains_key(name.as_str().unwrap()))
            && fields
                .iter()
                .all(|(name, value)| schema["properties"].get(name).is_none_or(|inner| is_valid(inner, value)))
    };
    schema
        .get("type")
        .is_none_or(|kind| if kind.is_array() { list(schema, "type").any(has_type) } else { has_type(kind) })
        && document.as_object().is_none_or(fits)
        && list(schema, "allOf").all(|part| is_valid(part, document))
        && (schema["anyOf"].is_null() || list(schema, "anyOf").any(|part| is_valid(part, document)))
}

/// Whether each property of a document is declared by a part of these schemas that it satisfies.
fn is_declared(mut schemas: Vec<&Value>, document: &Value) -> bool {
    let mut satisfied = Vec::new();
    while let Some(schema) = schemas.pop() {
        schemas.extend(list(schema, "allOf").chain(list(schema, "anyOf")).filter(|part| is_valid(part, document)));
        satisfied.push(schema);
    }
    document.as_object().into_iter().flatten().all(|(name, value)| {
        let inner = Vec::from_iter(satisfied.iter().filter_map(|schema| schema["properties"].get(name)));
        !inner.is_empty() && is_declared(inner, value)
    })
}

/// The verdicts of STRICT and of LENIENT.
fn can_read(reader: &Value, writer: &Value) -> [bool; 2] {
    let [reader, writer] = [reader, writer].map(|schema| Parsed::new("JSON", &schema.to_string(), &[]).unwrap());
    [false, true].map(|is_lenient| {
        let budget = Budget::default();
        let verdict = reader.can_read(&writer, Rules { budget: &budget, is_lenient });
        budget.check().unwrap();
        verdict.is_ok()
    })
}

proptest! {
    #[test]
    fn the_reader_of_an_accepted_change_takes_the_documents_of_the_writer(old in schemas(3), edits in edits()) {
        let new = edits.into_iter().fold(old.clone(), |schema, (at, keyword, other)| {
            edit(&schema, at, |own| drop(match other.get(keyword) {
                Some(value) => own.insert(keyword.into(), value.clone()),
                None => own.remove(keyword),
            }))
        });
        prop_assert_eq!(can_read(&old, &old), [true; 2]);
        for (reader, writer) in [(&new, &old), (&old, &new)] {
            let [is_strict, is_lenient] = can_read(reader, writer);
            prop_assert!(is_lenient || !is_strict);
            let written = DOCUMENTS.iter().filter(|one| is_lenient && is_valid(writer, one));
            for document in written.filter(|one| is_strict || is_declared(vec![writer], one)) {
                prop_assert!(is_valid(reader, document), "{reader} cannot read {document} of {writer}");
            }
        }
    }

    #[test]
    fn both_policies_judge_a_change_of_type_alike(old in schemas(3), at: Index, other in schemas(0)) {
        let new = edit(&old, at, |own| drop(own.insert("type".into(), other["type"].clone())));
        let [is_strict, is_lenient] = can_read(&new, &old);
        prop_assert_eq!(is_strict, is_lenient, "{} to {}", old, new);
    }

    #[test]
    fn a_list_of_types_equals_the_same_branches(schema in schemas(2), at: Index, types in subsequence(TYPES, 2..5)) {
        let listed = edit(&schema, at, |own| {
            own.remove("anyOf");
            own.insert("type".into(), json!(types));
        });
        let branched = edit(&schema, at, |own| {
            own.remove("type");
            own.insert("anyOf".into(), types.iter().map(|kind| json!({"type": kind})).collect());
        });
        prop_assert_eq!([can_read(&listed, &branched), can_read(&branched, &listed)], [[true; 2]; 2]);
    }
}
