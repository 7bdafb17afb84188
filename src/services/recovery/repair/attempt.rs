//! One attempt to get copies for a damaged log.

use super::Error;
use super::source::Source;
use crate::partition::{DamagedLog, PartitionManager};
use crate::runtime::on_blocking_pool;
use crate::storage::{self, Damage, Download, Selection};
use crate::types::Offset;
use std::ops::Range;
use std::sync::Arc;

/// Larger copies go through a file.
const MEMORY_BYTES: u64 = 16 << 20;

pub(super) struct Attempt {
    pub(super) partitions: Arc<PartitionManager>,
    pub(super) log: Arc<DamagedLog>,
    pub(super) sources: Vec<Source>,
}

/// Which copies of a hole are of use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    Whole,
    Longest,
}

impl Attempt {
    /// Uses the copies that fit in the place of their damage. Returns whether there were any.
    pub(super) async fn overwrite(&mut self) -> Result<bool, Error> {
        let (log, mut has_changed) = (self.log.clone(), false);
        for at in 0..self.sources.len() {
            let (mut copies, mut bytes) = (Vec::new(), 0);
            for (damage, count) in log.survey.damage.iter().zip(1..) {
                if let Some(copy) = read_in_place(&mut self.sources[at], &log, damage).await {
                    bytes += copy.len() as u64;
                    copies.push((damage.clone(), copy));
                }
                if bytes >= MEMORY_BYTES || (bytes > 0 && count == log.survey.damage.len()) {
                    let copies = std::mem::take(&mut copies);
                    has_changed |= self.on_disk(|partitions, log| partitions.overwrite_damage(log, copies)).await?;
                    bytes = 0;
                }
            }
            if has_changed {
                break;
            }
        }
        Ok(has_changed)
    }

    /// Rewrites the damaged segments if all their records have a copy. Returns whether it did.
    pub(super) async fn replace(&mut self) -> Result<bool, Error> {
        let (holes, mut copies) = (self.log.survey.holes(), Vec::new());
        // The newest records are the likeliest to have no copy.
        for hole in holes.iter().rev() {
            let Some(copy) = self.download(hole, Extent::Whole).await? else { return Ok(false) };
            copies.push(copy);
        }
        copies.reverse();
        if !copies.is_empty() {
            self.on_disk(move |partitions, log| partitions.replace_damage(log, &copies)).await?;
        }
        Ok(!holes.is_empty())
    }

    pub(super) async fn download(&mut self, hole: &Range<Offset>, extent: Extent) -> Result<Option<Download>, Error> {
        let mut best: Option<Download> = None;
        for at in 0..self.sources.len() {
            for selection in self.log.survey.select_for(hole, self.sources[at].kind(), self.sources[at].log_start()) {
                let best_end = best.as_ref().and_then(|best| best.selection.end());
                let needed_end = match extent {
                    Extent::Whole if selection.has_unknown_end() => continue,
                    Extent::Whole => selection.wanted.end,
                    Extent::Longest => best_end.map_or(selection.end_min, |end| end.plus(1)),
                };
                if needed_end <= selection.wanted.end && self.sources[at].may_reach(needed_end) {
                    let copy = self.download_from(at, selection).await?;
                    if copy.selection.is_whole() {
                        return Ok(Some(copy));
                    }
                    best = Some(copy).filter(|copy| copy.selection.end() >= Some(needed_end)).or(best);
                }
            }
        }
        Ok(best)
    }

    async fn download_from(&mut self, at: usize, selection: Selection) -> Result<Download, Error> {
        let begin =
            |partitions: &PartitionManager, log: &DamagedLog| match partitions.log_files(&log.name, log.topic_id) {
                Some(files) => files.begin_download(selection),
                None => Err(storage::Error::ChangedMeanwhile(log.name.clone())),
            };
        let mut copy = self.on_disk(begin).await?;
        while let Some((batches, end)) = self.sources[at].read(&self.log, &copy.selection).await {
            copy = on_blocking_pool(move || copy.append(&batches, end).map(|()| copy)).await?;
        }
        Ok(copy)
    }

    /// Fails if the bucket may have more than the attempt has got.
    pub(super) fn check_bucket(&mut self) -> Result<(), Error> {
        let failure = |source: &mut Source| if let Source::Failed(error) = source { error.take() } else { None };
        self.sources.iter_mut().find_map(failure).map_or(Ok(()), |error| Err(error.into()))
    }

    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&PartitionManager, &DamagedLog) -> Result<T, storage::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (partitions, log) = (self.partitions.clone(), self.log.clone());
        Ok(on_blocking_pool(move || work(&partitions, &log)).await?)
    }
}

async fn read_in_place(source: &mut Source, log: &DamagedLog, damage: &Damage) -> Option<Vec<u8>> {
    if !(1..=MEMORY_BYTES).contains(&damage.size_bytes()) {
        return None;
    }
    let (mut selection, mut copy) = (log.survey.select_in_place(damage, source.kind()), Vec::new());
    while let Some((batches, end)) = source.read(log, &selection).await {
        copy.extend(selection.take(&batches, end));
    }
    selection.is_whole().then_some(copy)
}
