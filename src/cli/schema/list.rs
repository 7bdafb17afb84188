//! `klamm schema list`.
//!
//! Invariant: the list of subjects or versions decides which rows there are. `GET /schemas` only saves the request for each row, since
//! other registries may lack it, or cut it.

use super::read;
use crate::Failure;
use crate::output::{Output, Table, cells};
use crate::tools::schema::{Error, Registry, path_segment};
use serde_json::Value;
use std::collections::HashMap;

const LATEST: &str = "latest";

/// Versions by their subject, and by their number or [`LATEST`].
type Known = HashMap<(String, String), Value>;

/// Prints the latest version of each subject, or all versions of one.
pub(super) fn run(registry: &Registry, subject: Option<&str>, output: Output) -> Result<(), Failure> {
    let rows = match subject {
        Some(subject) => all_versions(registry, subject)?,
        None => latest_versions(registry)?,
    };
    let mut table = Table::new(&["subject", "version", "id", "format"]);
    for (name, mut found) in rows {
        let (version, id) = (found["version"].take(), found["id"].take());
        table.row(cells![name, version, id, found["schemaType"].as_str().unwrap_or("AVRO")]);
    }
    output.print(&table)
}

fn all_versions(registry: &Registry, subject: &str) -> Result<Vec<(String, Value)>, Error> {
    let numbers = items(registry.call("GET", &format!("/subjects/{}/versions", path_segment(subject)), "")?);
    let listed = list_schemas(registry, &format!("subjectPrefix={}", path_segment(subject)));
    let known = listed.into_iter().map(|one| ((subject_of(&one), one["version"].to_string()), one)).collect();
    complete(registry, numbers.iter().map(|number| (subject.to_owned(), number.to_string())), known)
}

fn latest_versions(registry: &Registry) -> Result<Vec<(String, Value)>, Error> {
    let names = items(registry.call("GET", "/subjects", "")?);
    let mut known = Known::new();
    while known.len() + 1 < names.len() {
        let mut page = list_schemas(registry, &format!("latestOnly=true&offset={}", known.len()));
        // If the registry ignores latestOnly and cuts the page, the last version may have a successor.
        page.pop();
        let (count, before) = (page.len(), known.len());
        known.extend(page.into_iter().map(|one| ((subject_of(&one), LATEST.to_owned()), one)));
        // A subject has come twice, so the registry ignores one of the parameters.
        if known.len() - before < count {
            known.clear();
        }
        if known.len() <= before {
            break;
        }
    }
    complete(
        registry,
        names.iter().map(|name| (name.as_str().unwrap_or_default().to_owned(), LATEST.to_owned())),
        known,
    )
}

/// Each wanted version with its subject. Those that are not known are read one by one.
fn complete(
    registry: &Registry,
    wanted: impl Iterator<Item = (String, String)>,
    mut known: Known,
) -> Result<Vec<(String, Value)>, Error> {
    let row = |place: (String, String)| {
        let found = known.remove(&place).map_or_else(|| read(registry, &place.0, &place.1), Ok)?;
        Ok((place.0, found))
    };
    wanted.map(row).collect()
}

/// Empty after an error.
fn list_schemas(registry: &Registry, query: &str) -> Vec<Value> {
    registry.call("GET", &format!("/schemas?{query}"), "").map(items).unwrap_or_default()
}

fn items(list: Value) -> Vec<Value> {
    if let Value::Array(items) = list { items } else { Vec::new() }
}

fn subject_of(version: &Value) -> String {
    version["subject"].as_str().unwrap_or_default().to_owned()
}
