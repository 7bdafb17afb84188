//! Lists the subjects and versions of a registry, which may cut its lists without saying so.
//!
//! Confluent's server, and Apicurio since 3.2, limit a list of subjects but know `offset`. Earlier releases of Apicurio list only the
//! oldest 1,000 subjects and ignore `offset`, as do registries without any limit. Apicurio also lists only the oldest 500 versions.

use super::contents::found;
use crate::tools::schema::{Error, Registry, path_segment};
use serde_json::Value;
use std::collections::BTreeSet;

const PAGES_MAX: usize = 1000;
/// A limit for subjects is assumed to be at least this, and is usually a multiple of it.
const SUBJECT_LIMIT_STEP: usize = 100;
/// A shorter list of versions is assumed to be complete.
const VERSION_LIMIT_MIN: usize = 10;
const UNLISTED_VERSIONS_MAX: i64 = 100_000;
/// How many ids without a listed version are looked up, and how many of them lie above the highest listed one.
const PROBED_IDS: usize = 100;
const PROBED_IDS_ABOVE: i64 = 10;
const RAISE_LIMIT: &str = "Raise its limit, which Apicurio calls ccompat.max-subjects";

/// The subjects that a registry has listed, with the soft-deleted ones.
#[derive(Default)]
pub(super) struct SubjectList {
    pub(super) names: BTreeSet<String>,
    /// A page did not continue the one before.
    has_shifted: bool,
    ignores_offset: bool,
}

impl SubjectList {
    /// Each page repeats one subject, which shows whether the registry knows `offset`, and whether subjects have moved between two pages.
    pub(super) fn read(registry: &Registry) -> Result<SubjectList, Error> {
        let mut list = SubjectList::default();
        for _ in 0..PAGES_MAX {
            let count = list.names.len();
            let page =
                registry.call("GET", &format!("/subjects?deleted=true&offset={}", count.saturating_sub(1)), "")?;
            let page: Vec<String> =
                serde_json::from_value(page).map_err(|_| Error::NotFound("list of subjects: check its URL".into()))?;
            list.has_shifted |= count > 0 && !page.iter().any(|name| list.names.contains(name));
            list.ignores_offset = page.len() > count / 2;
            list.names.extend(page);
            if list.names.len() == count {
                return Ok(list);
            }
        }
        Err(Error::NotFound("end of its list of subjects".into()))
    }

    /// Why the list may lack subjects, with the remedy. `ids` are those of the listed subjects.
    pub(super) fn doubt(&self, registry: &Registry, ids: &BTreeSet<i64>) -> Option<String> {
        let count = self.names.len();
        if self.has_shifted {
            return Some("the list of subjects changed while it was read. Copy again".into());
        }
        if !self.ignores_offset || count < SUBJECT_LIMIT_STEP {
            return None;
        }
        if count.is_multiple_of(SUBJECT_LIMIT_STEP) {
            return Some(format!(
                "the registry lists exactly {count} subjects and ignores offset, so its list may be cut. {RAISE_LIMIT}. \
                 If it has no more subjects, register one more"
            ));
        }
        let unlisted = self.find_unlisted(registry, ids)?;
        Some(format!(
            "the registry's list of {count} subjects lacks {unlisted}, which is new or was cut off. {RAISE_LIMIT}"
        ))
    }

    /// Apicurio drops other kinds of artifacts after it has cut the list, so a cut list can have any length.
    fn find_unlisted(&self, registry: &Registry, ids: &BTreeSet<i64>) -> Option<String> {
        let unused = (1..=ids.last()?.saturating_add(PROBED_IDS_ABOVE)).rev().filter(|id| !ids.contains(id));
        let look_up = |id| found(registry.call("GET", &format!("/schemas/ids/{id}/versions"), "")).ok();
        let places = unused.take(PROBED_IDS).map_while(look_up).flatten();
        // Apicurio also names the artifacts of other groups, which are no subjects.
        let exists = |name: &String| version_numbers(registry, name, "").is_ok_and(|numbers| !numbers.is_empty());
        places
            .flat_map(|places| serde_json::from_value::<Vec<Value>>(places).unwrap_or_default())
            .filter_map(|place| Some(place["subject"].as_str()?.to_owned()))
            .find(|name| !self.names.contains(name) && exists(name))
    }
}

/// The numbers of a subject's versions. `query` is empty, or asks for the soft-deleted ones too.
pub(super) fn version_numbers(registry: &Registry, subject: &str, query: &str) -> Result<BTreeSet<i64>, Error> {
    let get = |rest: &str| {
        found(registry.call("GET", &format!("/subjects/{}/versions{rest}{query}", path_segment(subject)), ""))
    };
    let Some(listed) = get("")? else { return Ok(BTreeSet::new()) };
    let mut numbers: BTreeSet<i64> =
        serde_json::from_value(listed).map_err(|_| Error::NotFound(format!("list of the versions of {subject}")))?;
    let Some(&last) = numbers.last().filter(|_| numbers.len() >= VERSION_LIMIT_MIN) else { return Ok(numbers) };
    // The versions that a list leaves out can still be read one by one. Soft-deleted ones can follow the latest.
    let latest = get("/latest")?.and_then(|version| version["version"].as_i64()).unwrap_or(last);
    for number in (last..=last.saturating_add(UNLISTED_VERSIONS_MAX)).skip(1) {
        if get(&format!("/{number}"))?.is_some() {
            numbers.insert(number);
        } else if number > latest {
            return Ok(numbers);
        }
    }
    Err(Error::NotFound(format!("end of the versions of {subject}")))
}
