//! The part of a sweep that runs beside the uploads: deletes objects, and compares the next pages of the listing with a manifest.
//!
//! Invariant: a step holds at most [`PAGES_PER_STEP`] pages of names.

use crate::remote::{Error, Folder, Manifest, Part, Replaced, Run, intact, offsets_of};
use crate::types::Offset;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio_util::task::AbortOnDropHandle;

const PAGES_PER_STEP: usize = 16;

/// A sweep between the jobs of its leader.
#[derive(Default)]
pub(super) struct RunningSweep {
    pub(super) next: Step,
    /// `None` after a failure, until the next interval.
    pub(super) task: Option<AbortOnDropHandle<Result<Findings, Error>>>,
    pub(super) problem: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct Step {
    /// The objects to delete first.
    pub(super) garbage: BTreeSet<String>,
    /// The last name that was compared.
    after: String,
    pub(super) is_last: bool,
    protectors: BTreeMap<String, u64>,
}

pub(super) struct Findings {
    /// Later manifests may need some of the garbage.
    pub(super) manifest: Arc<Manifest>,
    pub(super) next: Step,
    /// The parts that the listing lacks, or has with another size.
    pub(super) missing: Vec<Part>,
    /// An index of the manifest cannot be read.
    pub(super) damage: Option<Error>,
}

impl RunningSweep {
    pub(super) fn has_result(&self) -> bool {
        self.task.as_ref().is_some_and(AbortOnDropHandle::is_finished)
    }
}

impl Step {
    pub(super) async fn run(mut self, folder: &Folder, manifest: Arc<Manifest>) -> Result<Findings, Error> {
        folder
            .store
            .delete(std::mem::take(&mut self.garbage).into_iter().map(|name| folder.key(&name)).collect())
            .await?;
        let mut pages = folder.store.pages(folder.path(), self.after.clone());
        let mut found = Findings { manifest, next: self, missing: Vec::new(), damage: None };
        for _ in 0..PAGES_PER_STEP {
            if found.next.is_last || !found.missing.is_empty() {
                break;
            }
            let page = pages.next().await?.unwrap_or_default().into_iter().collect();
            match found.compare(folder, page, pages.position()).await {
                Err(damage) if damage.is_damage() => return Ok(Findings { damage: Some(damage), ..found }),
                other => other?,
            }
        }
        found.spare_protected(folder).await.map(|()| found)
    }
}

impl Findings {
    /// `last` is the last name of the page, unless the listing ends there.
    async fn compare(
        &mut self,
        folder: &Folder,
        mut page: BTreeMap<String, u64>,
        last: Option<&str>,
    ) -> Result<(), Error> {
        let Findings { manifest, next, missing, .. } = self;
        let is_on_page = |name: &str| *next.after < *name && last.is_none_or(|last| name <= last);
        let key = |offset: Offset| format!("{:020}", offset.0);
        let is_near = |run: &&Run| next.after < key(run.end) && last.is_none_or(|last| *key(run.start) <= *last);
        let runs: Vec<_> = manifest.runs_in(&(manifest.log_start..manifest.end)).iter().filter(is_near).collect();
        let mut parts = manifest.tail.clone();
        for run in runs {
            parts.extend(folder.index(run).await?);
        }
        for part in parts.into_iter().filter(|part| part.end > manifest.log_start && is_on_page(&part.name)) {
            if page.remove(&part.name) != Some(part.bytes) {
                missing.push(part);
            }
        }
        manifest.runs.iter().for_each(|run| _ = page.remove(&run.name));
        for (name, bytes) in page {
            if is_garbage(manifest, &name) {
                next.garbage.insert(name);
            } else if Folder::is_protector(&name) {
                next.protectors.insert(name, bytes);
            }
        }
        next.is_last = last.is_none();
        next.after = last.unwrap_or_default().to_owned();
        Ok(())
    }

    async fn spare_protected(&mut self, folder: &Folder) -> Result<(), Error> {
        let Step { garbage, after, is_last, protectors } = &mut self.next;
        let end_of = |name: &String| offsets_of(name).map_or(Offset::ZERO, |offsets| offsets.end);
        let mut covered: BTreeSet<_>;
        (*garbage, covered) =
            std::mem::take(garbage).into_iter().partition(|name| end_of(name) <= self.manifest.sweep.done);
        // The parts that cover the others have not been listed yet.
        covered.retain(|name| *is_last || format!("{:020}", end_of(name).0) <= *after);
        if !covered.is_empty() {
            folder.read_kept(protectors).await?.iter().for_each(|name| _ = covered.remove(name));
            for (_, other) in folder.read_set_aside(protectors).await? {
                spare(folder, &mut covered, &other, &[]).await?;
            }
            spare_replaced(folder, &mut covered, &self.manifest.replaced).await?;
        }
        garbage.append(&mut covered);
        Ok(())
    }

    /// Keeps what the leader has written during the step.
    pub(super) async fn spare_newer(&mut self, folder: &Folder, current: &Manifest) -> Result<(), Error> {
        let garbage = &mut self.next.garbage;
        garbage.retain(|name| is_garbage(current, name));
        spare(folder, garbage, current, &self.manifest.runs).await?;
        let newer =
            Vec::from_iter(current.replaced.iter().filter(|one| !self.manifest.replaced.contains(one)).cloned());
        spare_replaced(folder, garbage, &newer).await
    }
}

/// Whether an object that no manifest lists can go.
fn is_garbage(manifest: &Manifest, name: &str) -> bool {
    let Some(offsets) = offsets_of(name) else { return false };
    let is_covered = manifest.log_start <= offsets.start && offsets.end <= manifest.end;
    offsets.end <= manifest.sweep.done || (is_covered && !Folder::is_displaced(name) && !Folder::is_protector(name))
}

/// Takes the objects of a manifest out of the garbage, except those of the `compared` runs.
async fn spare(
    folder: &Folder,
    garbage: &mut BTreeSet<String>,
    manifest: &Manifest,
    compared: &[Run],
) -> Result<(), Error> {
    let is_compared = |run: &Run| {
        compared.binary_search_by_key(&run.end, |one| one.end).is_ok_and(|at| compared[at].name == run.name)
    };
    manifest.tail.iter().for_each(|part| _ = garbage.remove(&part.name));
    for run in &manifest.runs {
        garbage.remove(&run.name);
        let has_garbage = garbage.range(format!("{:020}", run.start.0)..format!("{:020}", run.end.0)).next().is_some();
        if has_garbage && !is_compared(run) {
            folder.index(run).await?.iter().for_each(|part| _ = garbage.remove(&part.name));
        }
    }
    Ok(())
}

async fn spare_replaced(folder: &Folder, garbage: &mut BTreeSet<String>, all: &[Replaced]) -> Result<(), Error> {
    for replaced in all {
        garbage.remove(&replaced.name);
        // No restore can use a damaged one.
        intact(async { spare(folder, garbage, &folder.read_replaced(replaced).await?, &[]).await }.await)?;
    }
    Ok(())
}
