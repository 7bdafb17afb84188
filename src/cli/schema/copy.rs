//! `klamm schema copy`: imports the versions that the target lacks, then repeats soft deletions and sets levels.
//!
//! Invariants:
//! * the source gets only GET, and the target no change before all conflicts are known;
//! * each step can be repeated, so another run completes one that was interrupted.

use super::contents::{self, Place, Version, during, found};
use crate::output::{Table, cells};
use crate::tools::schema::{Error, Registry, context_of, path_segment};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};

const CONFLICT: u64 = 409;
const SHOWN_CONFLICTS: usize = 5;
/// The settings that decide what a subject accepts, each with its default.
const SETTINGS: [(&str, &str); 5] = [
    ("compatibilityLevel", ""),
    ("compatibilityPolicy", "\"STRICT\""),
    ("compatibilityGroup", ""),
    ("normalize", "false"),
    ("validateNewSchemas", "true"),
];

struct Transfer<'a> {
    source: &'a Registry,
    target: &'a Registry,
    wanted: BTreeMap<Place, Version>,
    present: BTreeMap<Place, Version>,
}

/// Copies these subjects with their references, or all. Returns a row for each.
pub(super) fn run(source: &Registry, target: &Registry, subjects: Option<Vec<String>>) -> Result<Table, Error> {
    let wanted = contents::versions(source, subjects).map_err(during("could not read the source"))?;
    let present = contents::versions(target, None).map_err(during("could not read the target"))?;
    let copy = Transfer { source, target, wanted, present };
    let order = copy.order()?;
    copy.check_conflicts()?;
    let missing = Vec::from_iter(order.iter().copied().filter(|place| !copy.present.contains_key(place)));
    let modes = copy.modes(&missing)?;
    let imported = copy.import(&missing);
    let restored = modes.iter().try_for_each(|(subject, mode)| copy.set_mode(subject, mode.as_deref()));
    imported.and(restored)?;
    for place @ (subject, number) in order.into_iter().rev() {
        if copy.wanted[place].is_deleted && copy.present.get(place).is_none_or(|there| !there.is_deleted) {
            let deleted = target.call("DELETE", &format!("/subjects/{}/versions/{number}", path_segment(subject)), "");
            deleted.map_err(during(&format!("could not delete version {number} of {subject} softly")))?;
        }
    }
    copy.copy_levels().map_err(during("could not copy the levels"))?;
    let mut counts = BTreeMap::<&str, (u64, u64)>::new();
    for place in copy.wanted.keys() {
        let (all, copied) = counts.entry(&place.0).or_default();
        *all += 1;
        *copied += u64::from(!copy.present.contains_key(place));
    }
    let mut table = Table::new(&["subject", "versions", "copied"]);
    for (subject, (all, copied)) in counts {
        table.row(cells![subject, all, copied]);
    }
    Ok(table)
}

impl Transfer<'_> {
    /// The source's versions, each after those that it refers to, and otherwise by their numbers.
    fn order(&self) -> Result<Vec<&Place>, Error> {
        let (mut order, mut done) = (Vec::new(), BTreeSet::new());
        let mut pending = Vec::from_iter(&self.wanted);
        let mut keeps_numbers = true;
        while let Some(((subject, number), _)) = pending.first().copied() {
            let (count, mut waiting) = (pending.len(), None);
            pending.retain(|&(place, version)| {
                let is_ready =
                    waiting != Some(&place.0) && version.references(&place.0).iter().all(|to| done.contains(to));
                if is_ready {
                    done.insert(place);
                    order.push(place);
                } else if keeps_numbers {
                    waiting = Some(&place.0);
                }
                !is_ready
            });
            if pending.len() == count && !std::mem::take(&mut keeps_numbers) {
                return Err(refusal(&format!(
                    "version {number} of {subject} refers to a version that the source lacks or hides"
                )));
            }
        }
        Ok(order)
    }

    fn check_conflicts(&self) -> Result<(), Error> {
        let owners = HashMap::<_, _>::from_iter(
            self.present.iter().map(|(place, there)| ((context_of(&place.0), there.id), place)),
        );
        let mut conflicts = Vec::new();
        for (place @ (subject, number), version) in &self.wanted {
            let there = self.present.get(place);
            let owner = there.map_or_else(|| owners.get(&(context_of(subject), version.id)).copied(), |_| Some(place));
            let cause = match (there, owner) {
                (Some(there), _) if there.id != version.id => {
                    format!("has the id {} there, not {}", there.id, version.id)
                }
                (Some(there), _) if there.is_deleted && !version.is_deleted => "is deleted there".into(),
                (_, Some(owner)) if !self.is_same(version, owner)? => {
                    format!("has the id {}, which belongs to another schema of {} there", version.id, owner.0)
                }
                _ => continue,
            };
            conflicts.push(format!("version {number} of {subject} {cause}"));
        }
        if conflicts.is_empty() {
            return Ok(());
        }
        let more = conflicts.len().saturating_sub(SHOWN_CONFLICTS);
        conflicts.truncate(SHOWN_CONFLICTS);
        conflicts.extend((more > 0).then(|| format!("and {more} more")));
        Err(refusal(&format!(
            "the target has conflicts: {}. Delete those versions there permanently, or choose another target",
            conflicts.join("; ")
        )))
    }

    /// Registries print a schema differently, so the target decides about texts that differ.
    fn is_same(&self, version: &Version, owner: &Place) -> Result<bool, Error> {
        if version.content == self.present[owner].content {
            return Ok(true);
        }
        let path = format!("/subjects/{}?deleted=true", path_segment(&owner.0));
        match found(self.target.call("POST", &path, &json!(version.content).to_string())) {
            // It refers to a version that the target lacks.
            Err(Error::Refused(422 | 42200..=42299, _)) => Ok(false),
            other => Ok(other?.is_some_and(|equal| equal["id"] == version.id)),
        }
    }

    /// The subjects whose mode the target must get back after the import, each with that mode if it is their own.
    fn modes(&self, missing: &[&Place]) -> Result<Vec<(&str, Option<String>)>, Error> {
        let mode = |registry: &Registry, subject: &str, query: &str| {
            let response = found(registry.call("GET", &format!("/mode/{}{query}", path_segment(subject)), ""))?;
            Ok::<_, Error>(response.and_then(|response| Some(response["mode"].as_str()?.to_owned())))
        };
        let changed = BTreeSet::from_iter(missing.iter().map(|(subject, _)| subject.as_str()));
        let mut modes = Vec::new();
        for subject in self.subjects() {
            let own = mode(self.target, subject, "")?;
            if changed.contains(subject)
                && mode(self.target, subject, "?defaultToGlobal=true")?.is_some_and(|mode| mode.starts_with("READONLY"))
            {
                return Err(refusal(&format!("{subject} is read-only in the target. Change that with PUT /mode")));
            }
            // An interrupted copy leaves this mode behind.
            if own.as_deref() == Some("IMPORT") && mode(self.source, subject, "")? != own {
                modes.push((subject, None));
            } else if changed.contains(subject) {
                modes.push((subject, own));
            }
        }
        Ok(modes)
    }

    fn import(&self, missing: &[&Place]) -> Result<(), Error> {
        let mut prepared = BTreeSet::new();
        for place @ (subject, number) in missing.iter().copied() {
            if prepared.insert(subject) {
                self.set_mode(subject, Some("IMPORT"))?;
            }
            let Version { id, content, .. } = &self.wanted[place];
            let mut body = json!(content);
            body["id"] = json!(id);
            body["version"] = json!(number);
            let failure = format!("could not import version {number} of {subject}");
            // Klamm then leaves the next ids to the source. Other registries ignore the option.
            let path = format!("/subjects/{}/versions?skipIds=true", path_segment(subject));
            let response = self.target.call("POST", &path, &body.to_string());
            let given = response.map_err(during(&failure))?["id"].take();
            if given != *id {
                return Err(Error::Refused(
                    CONFLICT,
                    format!("{failure}: the target gave it the id {given}, not {id}"),
                ));
            }
        }
        Ok(())
    }

    fn set_mode(&self, subject: &str, mode: Option<&str>) -> Result<(), Error> {
        let path = format!("/mode/{}", path_segment(subject));
        let changed = match mode {
            Some(mode) => {
                self.target.call("PUT", &format!("{path}?force=true"), &json!({"mode": mode}).to_string()).map(drop)
            }
            None => found(self.target.call("DELETE", &path, "")).map(drop),
        };
        changed.map_err(during(&format!("could not set the mode of {subject} in the target")))
    }

    fn copy_levels(&self) -> Result<(), Error> {
        let subjects = self.subjects();
        // The global level would also change other subjects.
        if self.present.keys().all(|(subject, _)| subjects.contains(subject.as_str())) {
            let (wanted, present) = (self.source.call("GET", "/config", "")?, self.target.call("GET", "/config", "")?);
            self.configure("/config", changes(&wanted, &present))?;
        }
        let live = self.wanted.iter().filter(|(_, version)| !version.is_deleted);
        for subject in BTreeSet::from_iter(live.map(|((subject, _), _)| subject)) {
            let path = format!("/config/{}", path_segment(subject));
            let wanted = contents::config(self.source, subject)?;
            let mut changes = changes(&wanted, &contents::config(self.target, subject)?);
            let has_own = |registry: &Registry| found(registry.call("GET", &path, "")).map(|own| own.is_some());
            // A level of its own stays when the global one changes.
            if has_own(self.source)? && !has_own(self.target)? {
                changes.insert("compatibilityLevel".into(), wanted["compatibilityLevel"].clone());
            }
            self.configure(&path, changes)?;
        }
        Ok(())
    }

    fn configure(&self, path: &str, mut changes: Map<String, Value>) -> Result<(), Error> {
        if let Some(level) = changes.remove("compatibilityLevel").filter(|level| !level.is_null()) {
            changes.insert("compatibility".into(), level);
        }
        if changes.is_empty() { Ok(()) } else { self.target.call("PUT", path, &json!(changes).to_string()).map(drop) }
    }

    fn subjects(&self) -> BTreeSet<&str> {
        self.wanted.keys().map(|(subject, _)| subject.as_str()).collect()
    }
}

/// The settings that turn one configuration into another.
fn changes(wanted: &Value, present: &Value) -> Map<String, Value> {
    let differences = SETTINGS.into_iter().filter_map(|(name, default)| {
        let value = |config: &Value| {
            Some(config[name].clone()).filter(|value| !value.is_null()).or_else(|| default.parse().ok())
        };
        let wanted = value(wanted)?;
        (Some(&wanted) != value(present).as_ref()).then(|| (name.to_owned(), wanted))
    });
    differences.collect()
}

fn refusal(cause: &str) -> Error {
    Error::Refused(CONFLICT, format!("nothing was copied, because {cause}"))
}
