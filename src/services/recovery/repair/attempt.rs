//! One attempt to get copies for a damaged log.

use super::Error;
use super::source::Source;
use crate::partition::{DamagedLog, PartitionManager};
use crate::runtime::on_blocking_pool;
use crate::storage::{self, Damage, Download, Selection, UNKNOWN_END, UnknownOutcomes};
use crate::types::Offset;
use std::ops::Range;
use std::sync::Arc;

/// Larger copies go through a file.
const MEMORY_BYTES: u64 = 16 << 20;

pub(super) struct Attempt {
    partitions: Arc<PartitionManager>,
    log: Arc<DamagedLog>,
    pub(super) sources: Vec<Source>,
    /// In the order in which they go into the log.
    copies: Vec<Download>,
    pub(super) downloaded_bytes: u64,
}

impl Attempt {
    pub(super) fn new(partitions: Arc<PartitionManager>, log: Arc<DamagedLog>, sources: Vec<Source>) -> Attempt {
        Attempt { partitions, log, sources, copies: Vec::new(), downloaded_bytes: 0 }
    }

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
        let holes = self.log.survey.holes();
        let is_reached = |end| end != UNKNOWN_END && self.sources.iter().any(|source| source.may_reach(end));
        if !holes.last().is_some_and(|last| is_reached(last.end)) {
            return Ok(false);
        }
        for hole in holes {
            if !self.fill(hole).await?.is_empty() {
                return Ok(false);
            }
        }
        let copies = std::mem::take(&mut self.copies);
        self.on_disk(move |partitions, log| partitions.replace_damage(log, &copies)).await.map(|()| true)
    }

    /// Takes all good copies, and gives up the other damaged records. Returns their offsets, and whether the log opens.
    pub(super) async fn skip(mut self, unknown: UnknownOutcomes) -> Result<(Vec<Range<Offset>>, bool), Error> {
        let (holes, mut salvaged) = (self.log.survey.all_holes(), Ok(()));
        for hole in &holes {
            salvaged = salvaged.and(self.salvage(hole.clone()).await);
        }
        match self.take_failure().or(salvaged.err()).filter(|_| unknown == UnknownOutcomes::Refuse) {
            Some(error @ Error::UnfitCopy(_)) => return Err(error),
            Some(error) => return Err(Error::CopyUnavailable(error.into())),
            None => {}
        }
        let copies = std::mem::take(&mut self.copies);
        let (mut skipped, is_online) =
            self.on_disk(move |partitions, log| partitions.skip_damage(log, &copies, unknown)).await?;
        skipped.extend(holes.last().filter(|last| last.end == UNKNOWN_END).map(|_| UNKNOWN_END..UNKNOWN_END));
        Ok((skipped, is_online))
    }

    /// Gets all parts of a hole that have a copy. Fails if a source has further records, which cannot be used.
    async fn salvage(&mut self, hole: Range<Offset>) -> Result<(), Error> {
        let mut rest = self.fill(hole).await?;
        loop {
            let mut found = Vec::new();
            for source in &mut self.sources {
                found.extend(source.find(&self.log, &rest).await);
            }
            let Some(start) = found.into_iter().min() else { return Ok(()) };
            rest = self.fill(start..rest.end).await?;
            if rest.start == start {
                return Err(Error::UnfitCopy(start));
            }
        }
    }

    /// Gets copies from the start of a hole on, each from the source that reaches furthest. Returns the rest of the hole.
    async fn fill(&mut self, mut hole: Range<Offset>) -> Result<Range<Offset>, Error> {
        while !hole.is_empty()
            && let Some((end, copy)) = self.download_longest(&hole).await?
        {
            self.copies.push(copy);
            hole.start = self.log.survey.next_damaged(end).unwrap_or(hole.end);
        }
        Ok(hole)
    }

    async fn download_longest(&mut self, hole: &Range<Offset>) -> Result<Option<(Offset, Download)>, Error> {
        let mut best: Option<(Offset, Download)> = None;
        for at in 0..self.sources.len() {
            for selection in self.log.survey.select_for(hole, self.sources[at].kind(), self.sources[at].log_start()) {
                let needed_end = best.as_ref().map_or(selection.end_min, |(end, _)| end.plus(1));
                if needed_end <= selection.wanted.end && self.sources[at].may_reach(needed_end) {
                    let copy = self.download_from(at, selection).await?;
                    best = copy.selection.end().filter(|end| *end >= needed_end).map(|end| (end, copy)).or(best);
                }
            }
        }
        Ok(best)
    }

    async fn download_from(&mut self, at: usize, selection: Selection) -> Result<Download, Error> {
        let earlier = self.copies.last().cloned();
        let begin = move |partitions: &PartitionManager, log: &DamagedLog| match partitions
            .log_files(&log.name, log.topic_id)
        {
            Some(files) => files.begin_download(selection, earlier.as_ref()),
            None => Err(storage::Error::ChangedMeanwhile(log.name.clone())),
        };
        let mut copy = self.on_disk(begin).await?;
        while let Some((batches, end)) = self.sources[at].read(&self.log, &copy.selection).await {
            self.downloaded_bytes += batches.len() as u64;
            copy = on_blocking_pool(move || copy.append(&batches, end).map(|()| copy)).await?;
        }
        Ok(copy)
    }

    /// Ends the use of the sources. Returns why the first one could not be read, and so may have further copies.
    pub(super) fn take_failure(&mut self) -> Option<Error> {
        self.sources.drain(..).find_map(|source| if let Source::Failed(error) = source { Some(error) } else { None })
    }

    async fn on_disk<T: Send + 'static>(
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
