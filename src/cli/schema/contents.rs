//! Reads the subjects of any registry with Confluent's API. It sends only GET.

use super::gaps::Gaps;
use super::lists::{SubjectList, version_numbers};
use crate::tools::schema::{Error, Registry, context_of, path_segment};
use klamm_registry::RESERVED_SUBJECT;
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// A subject with its context, and the number of a version.
pub(super) type Place = (String, i64);

pub(super) struct Version {
    pub(super) id: i64,
    /// Not every registry has GUIDs.
    pub(super) guid: Option<String>,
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

/// All versions of these subjects, or of all, and of those that they refer to. Adds a gap for each that may be missing.
pub(super) fn versions(
    registry: &Registry,
    subjects: Option<Vec<String>>,
    gaps: &mut Gaps,
) -> Result<BTreeMap<Place, Version>, Error> {
    let list = if subjects.is_some() { SubjectList::default() } else { SubjectList::read(registry)? };
    let mut pending = subjects.unwrap_or_else(|| list.names.iter().cloned().collect());
    let (mut seen, mut all) = (BTreeSet::new(), BTreeMap::new());
    while let Some(subject) = pending.pop() {
        // Another registry lists it once it has read the topic of Klamm.
        if subject[context_of(&subject).len()..] == *RESERVED_SUBJECT || !seen.insert(subject.clone()) {
            continue;
        }
        for (number, version) in read_subject(registry, &subject, gaps)? {
            pending.extend(version.references(&subject).into_iter().map(|(subject, _)| subject));
            all.insert((subject.clone(), number), version);
        }
    }
    gaps.0.extend(list.doubt(registry, &all.values().map(|version| version.id).collect()));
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

fn read_subject(registry: &Registry, subject: &str, gaps: &mut Gaps) -> Result<Vec<(i64, Version)>, Error> {
    // In this order, a version that is registered meanwhile does not count as deleted.
    let numbers = version_numbers(registry, subject, "?deleted=true")
        .and_then(|stored| Ok((stored, version_numbers(registry, subject, "")?)));
    let numbers = gaps.tolerate(&[registry], &format!("could not list the versions of {subject}"), numbers)?;
    let (stored, live) = numbers.unwrap_or_default();
    let read = |number: i64| {
        let path = format!("/subjects/{}/versions/{number}?deleted=true", path_segment(subject));
        let response = registry.call("GET", &path, "")?;
        let id = response["id"].as_i64().ok_or_else(|| Error::NotFound("id for it".into()))?;
        let guid = response["guid"].as_str().map(str::to_owned);
        Ok::<_, Error>(Version { id, guid, content: content(&response), is_deleted: !live.contains(&number) })
    };
    let mut versions = Vec::new();
    for number in stored {
        let failure = format!("could not read version {number} of {subject}");
        versions.extend(gaps.tolerate(&[registry], &failure, read(number))?.map(|version| (number, version)));
    }
    Ok(versions)
}

/// Without the fields that say what their absence would.
fn content(response: &Value) -> Map<String, Value> {
    let fields = ["schema", "schemaType", "references", "metadata", "ruleSet"].map(|name| (name, &response[name]));
    let is_default = |(name, value): &(&str, &Value)| {
        value.is_null() || value.as_array().is_some_and(Vec::is_empty) || (*name == "schemaType" && *value == "AVRO")
    };
    fields.into_iter().filter(|field| !is_default(field)).map(|(name, value)| (name.into(), value.clone())).collect()
}
