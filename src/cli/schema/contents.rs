//! Reads the subjects of any registry with Confluent's API. It sends only GET.

use crate::tools::schema::{Error, Registry, context_of, path_segment};
use klamm_registry::RESERVED_SUBJECT;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// Confluent's server lists a limited number of subjects at once.
const PAGES_MAX: usize = 1000;

/// A subject with its context, and the number of a version.
pub(super) type Place = (String, i64);

pub(super) struct Version {
    pub(super) id: i64,
    /// The fields that describe its schema.
    pub(super) content: Map<String, Value>,
    /// Softly.
    pub(super) is_deleted: bool,
}

impl Version {
    /// The versions that it refers to, if it belongs to this subject.
    pub(super) fn references(&self, subject: &str) -> Vec<Place> {
        let place = |reference: &Value| {
            let name = reference["subject"].as_str()?;
            let full = if name.starts_with(":.") { name.into() } else { format!("{}{name}", context_of(subject)) };
            Some((full.strip_prefix(":.:").unwrap_or(&full).to_owned(), reference["version"].as_i64()?))
        };
        self.content.get("references").and_then(Value::as_array).into_iter().flatten().filter_map(place).collect()
    }
}

/// All versions of these subjects, or of all, and of those that they refer to.
pub(super) fn versions(registry: &Registry, subjects: Option<Vec<String>>) -> Result<BTreeMap<Place, Version>, Error> {
    let mut pending = subjects.map_or_else(|| list_subjects(registry), Ok)?;
    let (mut seen, mut all) = (BTreeSet::new(), BTreeMap::new());
    while let Some(subject) = pending.pop() {
        // Another registry lists it once it has read the topic of Klamm.
        if subject[context_of(&subject).len()..] == *RESERVED_SUBJECT || !seen.insert(subject.clone()) {
            continue;
        }
        let path = format!("/subjects/{}/versions", path_segment(&subject));
        let numbers = |query: &str| {
            let listed = found(registry.call("GET", &format!("{path}{query}"), ""))?.unwrap_or_default();
            Ok::<_, Error>(BTreeSet::from_iter(listed.as_array().into_iter().flatten().filter_map(Value::as_i64)))
        };
        // In this order, a version that is registered meanwhile does not count as deleted.
        let (stored, live) = (numbers("?deleted=true")?, numbers("")?);
        for number in stored {
            let response = registry.call("GET", &format!("{path}/{number}?deleted=true"), "")?;
            let id = response["id"]
                .as_i64()
                .ok_or_else(|| Error::NotFound(format!("id for version {number} of {subject}")))?;
            let version = Version { id, content: content(&response), is_deleted: !live.contains(&number) };
            pending.extend(version.references(&subject).into_iter().map(|(subject, _)| subject));
            all.insert((subject.clone(), number), version);
        }
    }
    Ok(all)
}

/// The settings that apply to a subject, whether or not they are its own.
pub(super) fn config(registry: &Registry, subject: &str) -> Result<Value, Error> {
    let path = format!("/config/{}?defaultToGlobal=true", path_segment(subject));
    found(registry.call("GET", &path, ""))?.map_or_else(|| registry.call("GET", "/config", ""), Ok)
}

/// `None` for each of Confluent's kinds of 404.
pub(super) fn found(response: Result<Value, Error>) -> Result<Option<Value>, Error> {
    match response {
        Err(Error::Refused(404 | 40400..=40499, _)) => Ok(None),
        other => other.map(Some),
    }
}

/// Says which step a registry has refused.
pub(super) fn during(step: &str) -> impl Fn(Error) -> Error {
    move |error| {
        if let Error::Refused(code, message) = error {
            Error::Refused(code, format!("{step}: {message}"))
        } else {
            error
        }
    }
}

fn list_subjects(registry: &Registry) -> Result<Vec<String>, Error> {
    let mut all = BTreeSet::new();
    for _ in 0..PAGES_MAX {
        let count = all.len();
        let page = registry.call("GET", &format!("/subjects?deleted=true&offset={count}"), "")?;
        let page = page.as_array().ok_or_else(|| Error::NotFound("list of subjects: check its URL".into()))?;
        all.extend(page.iter().filter_map(Value::as_str).map(str::to_owned));
        // Some registries ignore the offset.
        if all.len() == count {
            return Ok(all.into_iter().collect());
        }
    }
    Err(Error::NotFound("end of its list of subjects".into()))
}

/// Without the fields that say what their absence would.
fn content(response: &Value) -> Map<String, Value> {
    let fields = ["schema", "schemaType", "references", "metadata", "ruleSet"].map(|name| (name, &response[name]));
    let is_default = |(name, value): &(&str, &Value)| {
        value.is_null() || value.as_array().is_some_and(Vec::is_empty) || (*name == "schemaType" && *value == "AVRO")
    };
    fields.into_iter().filter(|field| !is_default(field)).map(|(name, value)| (name.into(), value.clone())).collect()
}
