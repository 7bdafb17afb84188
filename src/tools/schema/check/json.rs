//! Checks JSON against a JSON Schema, with the crate `jsonschema`.
//!
//! Invariants:
//! * a `$ref` leads into the schema itself, into one of its references, or into a draft;
//! * patterns take linear time, so lookaround and backreferences cannot be enforced;
//! * `format` is asserted. A schema without `$schema` has the rules of 2020-12.

use super::guard::{Exhausted, Guarded, GuardedText, within_limits};
use super::{LEVELS_MAX, Violation, chains};
use crate::types::shortened;
use jsonschema::error::{TypeKind, ValidationErrorKind as Kind};
use jsonschema::json::JsonText;
use jsonschema::paths::LocationSegment;
use jsonschema::{PatternOptions, Retrieve, Uri, ValidationError, Validator};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use serde_json::error::Category;
use std::collections::HashSet;

/// The compiled patterns of a schema share this memory.
const PATTERNS_BYTES_MAX: usize = 64 << 20;
/// The error of `anyOf` or `oneOf` has those of all branches, whose number can grow exponentially. Each may list names of the value.
const ERRORS_MAX: usize = 1000;
const ERRORS_BYTES_MAX: usize = 32 << 20;
const FOLDERS_MAX: usize = 8;
const SHOWN_NAME_BYTES: usize = 40;

#[derive(Debug)]
pub(super) struct Schema {
    validator: Validator<GuardedText>,
    /// The keywords and names in the schema. Other names in a value are data, such as the keys of a map.
    names: HashSet<String>,
}

/// The referenced schemas with their names.
struct References(Vec<(String, Value)>);

impl Schema {
    pub(super) fn compile(text: &str, references: &[(String, String)]) -> Result<Schema, String> {
        let parse = |text| serde_json::from_str::<Value>(text).map_err(|error| format!("it is not JSON: {error}"));
        let root = parse(text)?;
        let references = references.iter().map(|(name, text)| Ok((name.clone(), parse(text)?)));
        let references = references.collect::<Result<Vec<_>, String>>()?;
        let mut names = HashSet::new();
        let mut patterns = HashSet::new();
        let documents = Vec::from_iter(references.iter().map(|(_, document)| document).chain([&root]));
        if chains::links(&documents) > chains::LINKS_MAX {
            return Err(format!("its definitions lead to one another in more than {} steps", chains::LINKS_MAX));
        }
        documents.into_iter().for_each(|document| collect_names(document, &mut names, &mut patterns));
        let pattern_bytes = PATTERNS_BYTES_MAX / patterns.len().max(8);
        let patterns = PatternOptions::regex().size_limit(pattern_bytes).dfa_size_limit(pattern_bytes / 4);
        let options = jsonschema::options_for::<GuardedText>().should_validate_formats(true);
        let options = options.with_pattern_options(patterns).with_retriever(References(references));
        Ok(Schema { validator: options.build(&root).map_err(|error| describe_obstacle(&root, &error))?, names })
    }

    pub(super) fn check(&self, data: &[u8]) -> Result<(), Violation> {
        let document = JsonText::parse(data).map_err(|error| not_json(data, &error))?;
        let too_deep = |Exhausted| Violation::new("is nested too deep for the references of its schema");
        if within_limits(usize::MAX, || self.validator.is_valid(Guarded(document.root()))).map_err(too_deep)? {
            return Ok(());
        }
        let explain = || self.validator.validate(Guarded(document.root())).map_err(|error| self.describe(&error));
        let explained = within_limits(ERRORS_MAX.min(ERRORS_BYTES_MAX / data.len()), explain);
        explained.unwrap_or_else(|Exhausted| {
            Err(Violation::new("fails in too many branches of anyOf or oneOf to name a rule"))
        })
    }

    #[cold]
    fn describe(&self, error: &ValidationError<'_>) -> Violation {
        if let Kind::AnyOf { context } | Kind::OneOfNotValid { context } = error.kind()
            && let Some(cause) = only_fitting_branch(error, context)
        {
            return self.describe(cause);
        }
        let step = |segment| match segment {
            LocationSegment::Property(name) if self.names.contains(&*name) => format!("/{name}"),
            // A large number is more likely the key of a map than a position.
            LocationSegment::Index(index) if index < 10_000 => format!("/{index}"),
            LocationSegment::Property(_) | LocationSegment::Index(_) => "/*".to_owned(),
        };
        Violation { path: error.instance_path().segments().map(step).collect(), rule: describe_rule(error.kind()) }
    }
}

/// The first error of the only branch that takes the type of the value, as in a choice between an object and null.
fn only_fitting_branch<'e>(
    error: &ValidationError<'_>,
    branches: &'e [Vec<ValidationError<'static>>],
) -> Option<&'e ValidationError<'static>> {
    let is_about_type = |cause: &ValidationError<'_>| {
        matches!(cause.kind(), Kind::Type { .. }) && cause.instance_path() == error.instance_path()
    };
    let mut fitting = branches.iter().filter(|causes| !causes.iter().any(is_about_type));
    fitting.next().filter(|_| fitting.next().is_none())?.first()
}

fn describe_rule(kind: &Kind) -> String {
    match kind {
        Kind::Required { property } => format!("lacks the required property {property}"),
        Kind::AdditionalProperties { unexpected } | Kind::UnevaluatedProperties { unexpected } => {
            // Anything else is more likely data, such as an address that is the key of a map.
            let is_word = |name: &&String| {
                name.len() <= SHOWN_NAME_BYTES
                    && name.chars().all(|letter| letter.is_alphabetic() || "_-$".contains(letter))
            };
            match unexpected.first().filter(is_word) {
                Some(name) => format!("has the property \"{name}\", which is not allowed"),
                None => "has a property that is not allowed".into(),
            }
        }
        Kind::Type { kind: TypeKind::Single(name) } => format!("is not of type {name}"),
        Kind::Type { kind: TypeKind::Multiple(names) } => {
            format!("is not of type {}", Vec::from_iter(names.iter().map(|name| name.to_string())).join(" or "))
        }
        Kind::Minimum { limit } => format!("is below the minimum of {limit}"),
        Kind::Maximum { limit } => format!("is above the maximum of {limit}"),
        Kind::ExclusiveMinimum { limit } => format!("is not above {limit}"),
        Kind::ExclusiveMaximum { limit } => format!("is not below {limit}"),
        Kind::MultipleOf { multiple_of } => format!("is no multiple of {multiple_of}"),
        Kind::MinLength { limit } => format!("is shorter than the minLength of {limit}"),
        Kind::MaxLength { limit } => format!("is longer than the maxLength of {limit}"),
        Kind::MinItems { limit } => format!("has fewer items than the minItems of {limit}"),
        Kind::MaxItems { limit } => format!("has more items than the maxItems of {limit}"),
        Kind::Pattern { pattern } => format!("does not match the pattern {pattern}"),
        Kind::Format { format } => format!("does not have the format {format}"),
        Kind::Enum { .. } => "is none of the values in its enum".into(),
        Kind::Constant { .. } => "differs from its const".into(),
        Kind::UniqueItems => "has an item twice".into(),
        Kind::FalseSchema => "is not allowed".into(),
        Kind::AnyOf { .. } | Kind::OneOfNotValid { .. } => format!("matches no branch of its {}", kind.keyword()),
        Kind::OneOfMultipleValid { .. } => "matches several branches of its oneOf".into(),
        other => format!("breaks its rule {}", other.keyword()),
    }
}

/// The messages of `serde_json` about syntax quote nothing.
#[cold]
fn not_json(data: &[u8], error: &serde_json::Error) -> Violation {
    match error.classify() {
        _ if data.starts_with("\u{feff}".as_bytes()) => {
            Violation::new("begins with a byte order mark, so it is not JSON")
        }
        Category::Syntax if error.to_string().starts_with("recursion limit") => {
            Violation::new(format!("is nested deeper than {LEVELS_MAX} levels"))
        }
        Category::Syntax | Category::Eof | Category::Data | Category::Io => Violation::new("is not JSON"),
    }
}

fn describe_obstacle(root: &Value, error: &ValidationError<'_>) -> String {
    let advice = match error.kind() {
        Kind::Format { format } if format == "regex" => "; a pattern can have no lookaround and no backreference",
        Kind::Referencing(_) => "",
        _ if root.get("$schema").is_none() => "; if it is of a draft before 2020-12, name that in $schema",
        _ => "",
    };
    let place = Some(error.instance_path()).filter(|path| !path.is_empty()).map(|path| format!("at {path}, "));
    format!("{}{}{advice}", place.unwrap_or_default(), shortened(&error.to_string(), 300))
}

/// `serde_json` has limited the depth.
fn collect_names<'a>(schema: &'a Value, names: &mut HashSet<String>, patterns: &mut HashSet<&'a str>) {
    schema.as_array().into_iter().flatten().for_each(|item| collect_names(item, names, patterns));
    for (name, value) in schema.as_object().into_iter().flatten() {
        match (name.as_str(), value) {
            ("pattern", Value::String(pattern)) => _ = patterns.insert(pattern),
            ("patternProperties", Value::Object(all)) => patterns.extend(all.keys().map(String::as_str)),
            _ => {}
        }
        names.insert(name.clone());
        collect_names(value, names, patterns);
    }
}

impl Retrieve for References {
    /// Finds the reference whose name or `$id` has the longest ending in common with the address, as the registry does.
    fn retrieve(&self, address: &Uri<String>) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let address = percent_decode_str(address.as_str()).decode_utf8_lossy();
        let find = |ending: &str| {
            self.0.iter().find(|(name, document)| {
                let id = document["$id"].as_str().or(document["id"].as_str()).map(|id| id.trim_end_matches('#'));
                id.into_iter().chain([name.as_str()]).flat_map(address_endings).any(|other| other == ending)
            })
        };
        let found = address_endings(&address).filter_map(find).last();
        Ok(found.ok_or("it is not among the references, and is never fetched")?.1.clone())
    }
}

/// The name of the file in an address, and then with more and more of its folders.
pub fn address_endings(address: &str) -> impl Iterator<Item = &str> {
    let path = address.trim_end_matches('/');
    path.rmatch_indices('/').take(FOLDERS_MAX).map(|(at, _)| &path[at + 1..]).chain([path])
}
