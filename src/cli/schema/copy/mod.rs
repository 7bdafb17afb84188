//! `klamm schema copy`: imports the versions that the target lacks, then repeats soft deletions and sets levels.
//!
//! Invariants:
//! * the source gets only GET, and the target no change before all conflicts are known;
//! * each step can be repeated, so another run completes one that was interrupted;
//! * a version that cannot be copied stops only those that refer to it. The exit code is 0 only if there is no such [gap](Gaps).

mod ids;
mod levels;

use super::contents::{self, Place, Version, during, found};
use super::gaps::Gaps;
use crate::output::{Output, Table, cells};
use crate::tools::schema::{Error, Registry, context_of, path_segment};
use crate::types::text::counted;
use crate::{FAILED, Failure, fail, printable};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::process::ExitCode;

const CONFLICT: u64 = 409;
const SHOWN_CONFLICTS: usize = 5;

struct Transfer<'a> {
    source: &'a Registry,
    target: &'a Registry,
    wanted: BTreeMap<Place, Version>,
    /// What the target had before the copy.
    present: BTreeMap<Place, Version>,
    /// What it has got since, each with its GUID there.
    imported: BTreeMap<Place, Option<String>>,
}

/// Copies all subjects. Prints a row for each, and then the gaps.
pub(super) fn run(source: &Registry, target: &Registry, output: Output) -> Result<ExitCode, Failure> {
    let mut gaps = Gaps::default();
    let copied = Transfer::read(source, target, None, &mut gaps).and_then(|mut copy| {
        copy.write(&mut gaps).map_err(with_advice)?;
        copy.separate_ids(&mut gaps).and_then(|()| copy.check_guids(&mut gaps)).map_err(with_advice)?;
        Ok(copy.table())
    });
    let printed = copied.map_err(Failure::from).and_then(|table| output.print(&table));
    if gaps.0.is_empty() {
        return printed.map(|()| ExitCode::SUCCESS);
    }
    gaps.0.iter().for_each(|gap| eprintln!("klamm: {}", printable(gap)));
    // A reader that closes the pipe early must not turn the result into a success.
    let cause = printed.err().map_or_else(|| "The same command copies what is missing".into(), printable);
    Ok(fail(FAILED, format!("the copy is incomplete, with {}. {cause}", counted(gaps.0.len(), "problem"))))
}

/// Copies these subjects with their references, or fails.
pub(super) fn copy_subjects(source: &Registry, target: &Registry, subjects: Vec<String>) -> Result<(), Error> {
    let mut gaps = Gaps::default();
    Transfer::read(source, target, Some(subjects), &mut gaps)?.write(&mut gaps)?;
    gaps.0.into_iter().next().map_or(Ok(()), |gap| Err(Error::Refused(CONFLICT, gap)))
}

impl<'a> Transfer<'a> {
    fn read(
        source: &'a Registry,
        target: &'a Registry,
        subjects: Option<Vec<String>>,
        gaps: &mut Gaps,
    ) -> Result<Transfer<'a>, Error> {
        let wanted = contents::versions(source, subjects, gaps).map_err(during("could not read the source"))?;
        let mut unknown = Gaps::default();
        let present = contents::versions(target, None, &mut unknown).map_err(during("could not read the target"))?;
        if let Some(gap) = unknown.0.first() {
            return Err(refusal(&format!("the target may have conflicts in what could not be read: {gap}")));
        }
        Ok(Transfer { source, target, wanted, present, imported: BTreeMap::new() })
    }

    fn write(&mut self, gaps: &mut Gaps) -> Result<(), Error> {
        self.check_conflicts()?;
        let order = self.order();
        let missing = Vec::from_iter(order.iter().filter(|place| !self.present.contains_key(place)));
        let mut modes = self.modes(&missing)?;
        let imported = self.import_all(&missing, &mut modes, gaps);
        let restored =
            modes.iter().try_for_each(|(subject, mode)| self.set_mode(subject, mode.as_deref(), gaps).map(drop));
        imported.and(restored)?;
        for place @ (subject, number) in order.iter().rev().filter(|place| self.has_arrived(place)) {
            if self.wanted[place].is_deleted && self.present.get(place).is_none_or(|there| !there.is_deleted) {
                let path = format!("/subjects/{}/versions/{number}", path_segment(subject));
                let failure = format!("could not delete version {number} of {subject} softly");
                gaps.tolerate(&[self.target], &failure, self.target.call("DELETE", &path, ""))?;
            }
        }
        self.copy_levels(gaps)
    }

    /// The source's versions, each after those that it refers to, and otherwise by their numbers. Those whose references cannot come
    /// first are at the end.
    fn order(&self) -> Vec<Place> {
        let (mut order, mut done) = (Vec::new(), BTreeSet::new());
        let mut pending = Vec::from_iter(&self.wanted);
        let mut keeps_numbers = true;
        loop {
            let (count, mut waiting) = (pending.len(), None);
            pending.retain(|&(place, version)| {
                let is_ready =
                    waiting != Some(&place.0) && version.references(&place.0).iter().all(|to| done.contains(to));
                if is_ready {
                    done.insert(place);
                    order.push(place.clone());
                } else if keeps_numbers {
                    waiting = Some(&place.0);
                }
                !is_ready
            });
            if pending.len() == count && !std::mem::take(&mut keeps_numbers) {
                order.extend(pending.into_iter().map(|(place, _)| place.clone()));
                return order;
            }
        }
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
            "the target has conflicts: {}. Choose another target. Delete those versions there permanently only if no record has \
             them, since it would then be read with the wrong schema",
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
    fn modes(&self, missing: &[&Place]) -> Result<BTreeMap<String, Option<String>>, Error> {
        let changed = BTreeSet::from_iter(missing.iter().map(|(subject, _)| subject.as_str()));
        let mut modes = BTreeMap::new();
        for subject in self.subjects() {
            let path = format!("/mode/{}", path_segment(subject));
            let own = mode(self.target, &path)?;
            if changed.contains(subject)
                && mode(self.target, &format!("{path}?defaultToGlobal=true"))?
                    .is_some_and(|mode| mode.starts_with("READONLY"))
            {
                return Err(refusal(&format!("{subject} is read-only in the target. Change that with PUT /mode")));
            }
            // An interrupted copy leaves this mode behind.
            if own.as_deref() == Some("IMPORT") && mode(self.source, &path)? != own {
                modes.insert(subject.to_owned(), None);
            } else if changed.contains(subject) {
                modes.insert(subject.to_owned(), own);
            }
        }
        Ok(modes)
    }

    /// Removes the subjects whose mode could not be changed from `modes`.
    fn import_all(
        &mut self,
        missing: &[&Place],
        modes: &mut BTreeMap<String, Option<String>>,
        gaps: &mut Gaps,
    ) -> Result<(), Error> {
        let mut tried = BTreeSet::new();
        for place @ (subject, _) in missing.iter().copied() {
            if tried.insert(subject) && !self.set_mode(subject, Some("IMPORT"), gaps)? {
                modes.remove(subject);
            }
            if modes.contains_key(subject) {
                self.import(place, gaps)?;
            }
        }
        Ok(())
    }

    fn import(&mut self, place @ (subject, number): &Place, gaps: &mut Gaps) -> Result<(), Error> {
        let version @ Version { id, guid, content, .. } = &self.wanted[place];
        let failure = format!("could not import version {number} of {subject}");
        if let Some((to, to_number)) = version.references(subject).into_iter().find(|to| !self.has_arrived(to)) {
            gaps.0.push(format!("{failure}: it refers to version {to_number} of {to}, which is missing in the copy"));
            return Ok(());
        }
        let mut body = json!(content);
        body["id"] = json!(id);
        body["version"] = json!(number);
        // Klamm then keeps the GUID, and leaves the next ids to the source even if the copy is interrupted. Others ignore the options.
        let guid = guid.as_deref().map(|guid| format!("&guid={}", path_segment(guid))).unwrap_or_default();
        let path = format!("/subjects/{}/versions?skipIds=true{guid}", path_segment(subject));
        let response = self.target.call("POST", &path, &body.to_string());
        let Some(response) = gaps.tolerate(&[self.target], &failure, response)? else { return Ok(()) };
        let given = &response["id"];
        if given.as_i64() != Some(*id) {
            // Such a target would also give the other versions ids of its own.
            return Err(Error::Refused(CONFLICT, format!("{failure}: the target gave it the id {given}, not {id}")));
        }
        self.imported.insert(place.clone(), response["guid"].as_str().map(str::to_owned));
        Ok(())
    }

    /// Returns whether the target has accepted it. Any failure but a refusal would recur for each subject, so it ends the copy.
    fn set_mode(&self, subject: &str, mode: Option<&str>, gaps: &mut Gaps) -> Result<bool, Error> {
        let path = format!("/mode/{}", path_segment(subject));
        let changed = match mode {
            Some(mode) => {
                self.target.call("PUT", &format!("{path}?force=true"), &json!({"mode": mode}).to_string()).map(drop)
            }
            None => found(self.target.call("DELETE", &path, "")).map(drop),
        };
        if let Err(Error::Refused(_, message)) = &changed {
            gaps.0.push(format!("could not set the mode of {subject} in the target: {message}"));
            return Ok(false);
        }
        changed.map(|()| true)
    }

    /// A target that has printed a schema in its own way has another GUID for it.
    fn check_guids(&self, gaps: &mut Gaps) -> Result<(), Error> {
        for (place @ (subject, number), version) in &self.wanted {
            let there = self.present.get(place).map(|there| &there.guid).or_else(|| self.imported.get(place));
            if let (Some(guid), Some(Some(there))) = (&version.guid, there)
                && guid != there
                && found(self.target.call("GET", &format!("/schemas/guids/{}", path_segment(guid)), ""))?.is_none()
            {
                gaps.0.push(format!(
                    "version {number} of {subject} has the GUID {there} in the target, so records with {guid} in a header cannot be \
                     decoded there. If the target is Klamm, delete that version there permanently, and copy again"
                ));
            }
        }
        Ok(())
    }

    fn table(&self) -> Table {
        let mut counts = BTreeMap::<&str, (u64, u64)>::new();
        for place in self.wanted.keys() {
            let (all, copied) = counts.entry(&place.0).or_default();
            *all += 1;
            *copied += u64::from(self.imported.contains_key(place));
        }
        let mut table = Table::new(&["subject", "versions", "copied"]);
        for (subject, (all, copied)) in counts {
            table.row(cells![subject, all, copied]);
        }
        table
    }

    /// Whether the target has this version of the source by now.
    fn has_arrived(&self, place: &Place) -> bool {
        self.wanted.contains_key(place) && (self.present.contains_key(place) || self.imported.contains_key(place))
    }

    fn subjects(&self) -> BTreeSet<&str> {
        self.wanted.keys().map(|(subject, _)| subject.as_str()).collect()
    }
}

/// The mode at a path; `None` if it has none.
fn mode(registry: &Registry, path: &str) -> Result<Option<String>, Error> {
    Ok(found(registry.call("GET", path, ""))?.and_then(|response| Some(response["mode"].as_str()?.to_owned())))
}

/// Adds the next step to the error of a registry that has failed after the first write.
fn with_advice(mut error: Error) -> Error {
    if let Error::Unavailable { reason, .. } = &mut error {
        reason.push_str(". The same command continues this copy");
    }
    error
}

fn refusal(cause: &str) -> Error {
    Error::Refused(CONFLICT, format!("nothing was copied, because {cause}"))
}
