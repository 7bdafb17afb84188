//! JSON Schemas of the drafts 4 to 2020-12.
//!
//! Invariant: a `$ref` leads into the schema itself or into one of its references. Nothing is fetched.

mod compare;
mod limits;
mod places;
mod properties;
mod types;

pub(super) use compare::can_read;

use super::{Budget, Form};
use klamm_tools::schema::{Json, address_endings};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::collections::HashMap;

const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];
/// The keywords whose value is a schema, or a list of schemas.
const WITH_SCHEMAS: [&str; 15] = [
    "items",
    "prefixItems",
    "additionalItems",
    "unevaluatedItems",
    "contains",
    "additionalProperties",
    "unevaluatedProperties",
    "propertyNames",
    "not",
    "if",
    "then",
    "else",
    "allOf",
    "anyOf",
    "oneOf",
];
/// The keywords whose value has a schema for each name.
const WITH_NAMES: [&str; 5] = ["properties", "patternProperties", "dependentSchemas", "definitions", "$defs"];
static ANYTHING: Value = Value::Bool(true);

pub(crate) struct Schema {
    text: Json,
    /// The schema itself, and each reference with its name.
    documents: Vec<(String, Value)>,
}

/// A schema within a document.
#[derive(Clone, Copy)]
struct Node<'a> {
    value: &'a Value,
    /// What `#` means in it.
    root: &'a Value,
}

/// What a `$ref` can name: documents, and schemas with an `$id` or an `$anchor`.
struct Targets<'a> {
    by_name: HashMap<&'a str, Node<'a>>,
    /// By the last parts of each name, for relative addresses.
    by_ending: HashMap<&'a str, Node<'a>>,
    /// By the address of their root.
    anchors: HashMap<(*const Value, &'a str), Node<'a>>,
}

impl Schema {
    pub(super) fn parse(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        let not_json = |error| format!("it is not JSON: {error}");
        let mut documents = vec![(String::new(), serde_json::from_str(text).map_err(not_json)?)];
        for (name, text) in references {
            documents.push((
                name.clone(),
                serde_json::from_str(text).map_err(|error| format!("reference {name}: {error}"))?,
            ));
        }
        Ok(Schema { text: Json::parse(text.as_bytes()).map_err(not_json)?, documents })
    }

    pub(super) fn print(&self, form: Form) -> String {
        if form == Form::Normalized { self.text.clone().sorted().to_string() } else { self.text.to_string() }
    }

    pub(super) fn identity(&self, form: Form) -> String {
        let mut json = if form == Form::Normalized { self.text.clone().sorted() } else { self.text.clone() };
        super::respell_fractions(&mut json);
        json.to_string()
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let targets = self.targets();
        self.root().descendants().into_iter().try_for_each(|node| {
            check_keywords(node.value)?;
            match node.value["$ref"].as_str().filter(|address| targets.resolve(node, address).is_none()) {
                Some(address) => {
                    Err(format!("the $ref {address:.200} leads nowhere, and is never fetched. Add it to `references`, or with --reference"))
                }
                None => Ok(()),
            }
        })
    }

    fn root(&self) -> Node<'_> {
        Node { value: &self.documents[0].1, root: &self.documents[0].1 }
    }

    fn targets(&self) -> Targets<'_> {
        let roots = self.documents.iter().map(|(name, value)| (name.as_str(), Node { value, root: value }));
        let (mut named, mut anchors) = (Vec::new(), HashMap::new());
        for node in roots.clone().flat_map(|(_, root)| root.descendants()) {
            let id = node.value["$id"].as_str().or(node.value["id"].as_str());
            let anchor = node.value["$anchor"]
                .as_str()
                .or(node.value["$dynamicAnchor"].as_str())
                .or_else(|| id?.strip_prefix('#'));
            anchors.extend(anchor.map(|anchor| ((&raw const *node.root, anchor), node)));
            named.extend(id.map(|id| (id.trim_end_matches('#'), node)));
        }
        named.extend(roots);
        Targets {
            by_ending: named
                .iter()
                .flat_map(|(name, node)| address_endings(name).map(|ending| (ending, *node)))
                .collect(),
            by_name: named.into_iter().collect(),
            anchors,
        }
    }
}

impl<'a> Node<'a> {
    fn with(self, value: &'a Value) -> Node<'a> {
        let has_own_id = value["$id"].as_str().is_some_and(|id| !id.starts_with('#'));
        let is_bundled = has_own_id && (value["$defs"].is_object() || value["definitions"].is_object());
        Node { value, root: if is_bundled { value } else { self.root } }
    }

    /// The schema of a keyword. A missing one accepts anything.
    fn child(self, keyword: &str) -> Node<'a> {
        self.with(self.value.get(keyword).unwrap_or(&ANYTHING))
    }

    fn property(self, name: &str) -> Option<Node<'a>> {
        self.value["properties"].get(name).map(|value| self.with(value))
    }

    /// The schema of the properties that no name and no pattern covers.
    fn others(self) -> Node<'a> {
        let evaluating = ["additionalProperties", "$ref", "allOf", "anyOf", "oneOf", "if", "dependentSchemas"];
        let evaluates_more = evaluating.iter().any(|keyword| self.value.get(keyword).is_some());
        self.child(if evaluates_more { "additionalProperties" } else { "unevaluatedProperties" })
    }

    fn list(self, keyword: &str) -> impl Iterator<Item = Node<'a>> + use<'a> {
        self.value[keyword].as_array().into_iter().flatten().map(move |value| self.with(value))
    }

    fn members(self, keyword: &str) -> impl Iterator<Item = (&'a str, Node<'a>)> + use<'a> {
        self.value[keyword]
            .as_object()
            .into_iter()
            .flatten()
            .map(move |(name, value)| (name.as_str(), self.with(value)))
    }

    /// Itself and all schemas within it.
    fn descendants(self) -> Vec<Node<'a>> {
        let (mut all, mut next) = (vec![self], 0);
        while let Some(&node) = all.get(next) {
            for (keyword, value) in node.value.as_object().into_iter().flatten() {
                match keyword.as_str() {
                    keyword if WITH_NAMES.contains(&keyword) => {
                        all.extend(node.members(keyword).map(|(_, member)| member))
                    }
                    keyword if WITH_SCHEMAS.contains(&keyword) && value.is_array() => all.extend(node.list(keyword)),
                    keyword if WITH_SCHEMAS.contains(&keyword) => all.push(node.with(value)),
                    _ => {}
                }
            }
            next += 1;
        }
        all
    }
}

impl<'a> Targets<'a> {
    /// The target of a schema's `$ref`.
    fn follow(&self, from: Node<'a>, budget: &Budget) -> Option<Node<'a>> {
        self.resolve(from, from.value["$ref"].as_str().filter(|address| budget.read(address.len()).is_ok())?)
    }

    fn resolve(&self, from: Node<'a>, address: &'a str) -> Option<Node<'a>> {
        let (name, fragment) = address.split_once('#').unwrap_or((address, ""));
        if ["http://json-schema.org/", "https://json-schema.org/"].iter().any(|known| name.starts_with(known)) {
            // Validators have the schemas of the drafts built in.
            return Some(from.with(&ANYTHING));
        }
        let document = match name {
            "" => from.with(from.root),
            name => {
                let exact =
                    [name, address, name.trim_start_matches("./")].into_iter().find_map(|one| self.by_name.get(one));
                *exact.or_else(|| address_endings(name).filter_map(|ending| self.by_ending.get(ending)).last())?
            }
        };
        let pointed = document.value.pointer(&percent_decode_str(fragment).decode_utf8_lossy());
        pointed
            .map(|value| document.with(value))
            .or_else(|| self.anchors.get(&(&raw const *document.root, fragment)).copied())
    }
}

/// The items of a list, or a single value.
fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn check_keywords(schema: &Value) -> Result<(), String> {
    if !schema.is_object() && !schema.is_boolean() {
        return Err(format!("{:.50} is no schema. Write an object", schema.to_string()));
    }
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        let is_valid = match keyword.as_str() {
            "type" => one_or_many(value).iter().all(|name| TYPES.iter().any(|known| name == known)),
            "required" => value.as_array().is_some_and(|names| names.iter().all(Value::is_string)),
            "enum" | "allOf" | "anyOf" | "oneOf" | "prefixItems" => value.is_array(),
            "$ref" | "pattern" => value.is_string(),
            "multipleOf" => value.as_f64() > Some(0.0),
            keyword if limits::BOUNDS.iter().any(|(_, bound)| *bound == keyword) => value.is_number(),
            keyword => !WITH_NAMES.contains(&keyword) || value.is_object(),
        };
        if !is_valid {
            return Err(format!("{:.50} is no valid value of `{keyword}`", value.to_string()));
        }
    }
    Ok(())
}
