//! Decides which records of a partition are restored, and reads them.

use super::error::{Error, Losses};
use crate::remote::{self, Ends, Folder, Manifest, Part, Replaced, Sweep};
use crate::runtime::Clock;
use crate::tier::manifests::{rebuild, shorten};
use crate::tier::parts::whole_batches;
use crate::types::{Offset, TimestampMs, TopicPartition};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use std::ops::Range;

const DOWNLOADS_AT_ONCE: usize = 3;

/// Which state of a bucket is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The last consistent one.
    Current,
    /// All that was uploaded, whatever the cut.
    Newest,
    /// Each partition as it was before it last lost records.
    SetAside,
    /// The cluster as it was so many claims ago.
    BeforeClaim(usize),
}

/// What all partitions of a restore have in common.
#[derive(Clone, Copy)]
pub(super) struct Planner<'a> {
    pub(super) losses: &'a Losses,
    pub(super) state: State,
    /// That of the metadata.
    pub(super) generation: u32,
    pub(super) cut: Option<&'a (TimestampMs, Ends)>,
    /// Otherwise, records beyond the cut stay where they can only be processed twice.
    pub(super) cuts_all: bool,
}

pub(super) struct Plan {
    pub(super) folder: Folder,
    pub(super) name: TopicPartition,
    pub(super) manifest: Manifest,
    /// The object that has the last part as its beginning.
    longer_part: Option<Part>,
    /// They change before the leader deletes an object.
    deletions: Option<(Sweep, Vec<Replaced>)>,
    pub(super) is_whole: bool,
    /// The bucket has parts beyond the manifest.
    pub(super) has_more: bool,
    /// The offsets beyond the cut that are left out.
    pub(super) cut_off: i64,
    /// Records of the cut below this offset were deleted while it was uploaded.
    pub(super) unsaved_end: Option<Offset>,
    /// [`State::SetAside`] would restore records that the partition has lost.
    pub(super) has_set_aside: bool,
}

impl Planner<'_> {
    pub(super) async fn plan(self, folder: Folder, name: TopicPartition) -> Result<Plan, Error> {
        let manifest = Manifest::new(&name, folder.topic_id, Offset::ZERO, Clock::system().now());
        let offsets =
            self.cut.and_then(|(_, ends)| ends.get(&folder.topic_id)?.get(folder.partition.0 as usize).copied());
        let mut plan = Plan {
            folder,
            name,
            manifest,
            longer_part: None,
            deletions: None,
            is_whole: true,
            has_more: false,
            cut_off: 0,
            unsaved_end: None,
            has_set_aside: false,
        };
        // A manifest is written before any part.
        let is_new_and_empty =
            self.cut.is_some() && offsets.is_none() && !plan.folder.has_parts_beyond(Offset::ZERO).await?;
        match plan.folder.expect_manifest().await {
            Ok(current) => self.select(&mut plan, current).await?,
            Err(remote::Error::Missing(_)) if is_new_and_empty => return Ok(plan),
            Err(error) => {
                self.losses.unless_damaged::<()>(
                    || format!("{}, except from the names of its parts", plan.name),
                    Err(error),
                )?;
                let rebuilt = self.losses.unless_damaged(
                    || plan.name.to_string(),
                    rebuild(&plan.folder, plan.manifest.clone(), offsets.map_or(Offset(i64::MAX), |(_, end)| end))
                        .await,
                )?;
                plan.manifest = rebuilt.flatten().unwrap_or(plan.manifest);
                plan.is_whole = false;
                if offsets.is_some_and(|(start, _)| start < plan.manifest.start) {
                    self.losses.add(format!("cannot restore {} below offset {}", plan.name, plan.manifest.start))?;
                }
            }
        }
        for Part { start, end, .. } in
            plan.manifest.tail.iter().filter(|part| part.is_lost() && part.end > plan.manifest.log_start)
        {
            plan.is_whole = false;
            self.losses.add(format!(
                "{} has lost offsets {start} to {}, and the earlier records of transactions that were open there",
                plan.name,
                end.0 - 1
            ))?;
        }
        match self.cut {
            Some((at, _)) => {
                let (start, end) = offsets.unwrap_or((Offset::ZERO, Offset::ZERO));
                self.apply_cut(&mut plan, end, *at).await?;
                if start < plan.swept().min(end) {
                    if self.losses.may_retry {
                        return Err(Error::Outdated);
                    }
                    plan.is_whole = false;
                    self.losses.add(format!(
                        "the records of {} below offset {} were deleted since",
                        plan.name,
                        plan.swept()
                    ))?;
                }
                plan.unsaved_end = Some(plan.manifest.whole_start().min(end)).filter(|whole| start < *whole);
                plan.manifest.set_log_start(start.max(plan.oldest()));
            }
            None => plan.has_more = plan.folder.has_parts_beyond(plan.manifest.end).await?,
        }
        Ok(plan)
    }

    async fn select(self, plan: &mut Plan, current: Manifest) -> Result<(), Error> {
        plan.deletions = Some((current.sweep, current.replaced.clone()));
        let last_set_aside = async {
            Ok(plan
                .folder
                .all_set_aside()
                .await?
                .into_iter()
                .map(|(_, other)| other)
                .max_by_key(|other| other.sequence))
        };
        let earlier = match self.state {
            State::BeforeClaim(_) if current.generation > self.generation => {
                plan.folder.displaced(self.generation).await.map(Some)
            }
            State::SetAside => last_set_aside.await,
            State::Current | State::Newest | State::BeforeClaim(_) => {
                // It is only a hint, so a damaged set-aside manifest must not fail the restore.
                plan.has_set_aside =
                    current.set_aside_end > Some(current.sweep.done) && !matches!(last_set_aside.await, Ok(None));
                Ok(None)
            }
        };
        let Some(earlier) = self.losses.unless_damaged(|| plan.name.to_string(), earlier)? else {
            plan.is_whole = false;
            return Ok(());
        };
        let Some(mut last) = earlier else {
            plan.manifest = current;
            return Ok(());
        };
        if current.sweep.done.min(last.end) > last.log_start {
            plan.is_whole = false;
            self.losses
                .add(format!("the records of {} below offset {} were deleted since", plan.name, current.sweep.done))?;
        }
        last.set_log_start(last.log_start.max(current.sweep.done));
        last.leader_epoch = last.leader_epoch.max(current.leader_epoch);
        // It belongs to no current generation, so only its own time says up to when it is complete.
        last.generation = 0;
        plan.manifest = last;
        Ok(())
    }

    async fn apply_cut(self, plan: &mut Plan, end: Offset, at: TimestampMs) -> Result<(), Error> {
        let uploaded = plan.manifest.end;
        if uploaded < end {
            plan.is_whole = false;
            return self
                .losses
                .add(format!("the manifest of {} ends at offset {uploaded}, before the backup at {end}", plan.name));
        }
        let must_end = self.cuts_all || plan.name.topic.is_internal() || plan.manifest.commits_end > Some(end);
        if (uploaded == end && !self.cuts_all) || !must_end {
            plan.manifest.complete_at = plan.manifest.complete_at.max(Some(at));
            return Ok(());
        }
        let ended = plan.end_at(end).await;
        let what = format!("{} as of the last consistent cut", plan.name);
        if self.losses.may_retry && matches!(ended, Ok(false)) {
            return Err(Error::Outdated);
        }
        let ended = plan.unless_damaged(self.losses, &what, ended).await?;
        plan.is_whole &= ended == Some(true);
        match ended {
            Some(true) => plan.manifest.complete_at = Some(at),
            Some(false) => self.losses.add(format!("cannot restore {what}: it was compacted since"))?,
            None => {}
        }
        plan.cut_off = uploaded.0 - plan.manifest.end.0;
        Ok(())
    }
}

impl Plan {
    /// Returns `false` if no manifest has the log as it was at that offset.
    async fn end_at(&mut self, end: Offset) -> Result<bool, remote::Error> {
        let current = &self.manifest;
        let mut next = match current.replaced.iter().find(|one| one.compacted_to <= Some(end) && end <= one.end) {
            _ if end <= current.start => current.clone(),
            Some(replaced) => self.folder.read_replaced(replaced).await?,
            None if current.compacted_to > Some(end) && end > current.whole_start() => return Ok(false),
            None => current.clone(),
        };
        if end <= next.start {
            next.restart_at(current.start);
        } else if end < next.end {
            let last = self.folder.parts(&next, end.plus(-1)..end).await?.pop();
            self.longer_part = shorten(&self.folder, &mut next, end).await?.and(last);
        }
        next.set_log_start(current.log_start);
        next.leader_epoch = current.leader_epoch;
        self.manifest = next;
        Ok(true)
    }

    /// The first offset whose object still exists.
    pub(super) fn oldest(&self) -> Offset {
        self.swept().clamp(self.manifest.start, self.manifest.log_start)
    }

    fn swept(&self) -> Offset {
        self.deletions.as_ref().map_or(Offset::ZERO, |(sweep, _)| sweep.done)
    }

    /// At least the size of the parts from an offset on.
    pub(super) async fn bytes_from(&self, from: Offset) -> u64 {
        let offsets = from..self.manifest.end;
        let sum =
            |parts: &[Part]| parts.iter().filter(|part| part.overlaps(&offsets)).map(|part| part.bytes).sum::<u64>();
        let mut bytes = sum(&self.manifest.tail);
        for run in self.manifest.runs_in(&offsets) {
            bytes += if run.start < from {
                self.folder.index(run).await.map_or(run.bytes, |parts| sum(&parts))
            } else {
                run.bytes
            };
        }
        bytes
    }

    /// Passes the parts from an offset on to `take`, and `None` for each loss.
    pub(super) async fn read<E: From<Error>>(
        &self,
        from: Offset,
        losses: &Losses,
        mut take: impl AsyncFnMut(Option<(&Part, Bytes)>) -> Result<(), E>,
    ) -> Result<(), E> {
        let offsets = from..self.manifest.end;
        let describe =
            |Range { start, end }: Range<Offset>| format!("offsets {start} to {} of {}", end.0 - 1, self.name);
        for run in self.manifest.runs_in(&offsets).iter().map(Some).chain([None]) {
            let parts = match run {
                Some(run) => {
                    self.unless_damaged(losses, &describe(run.start..run.end), self.folder.index(run).await).await?
                }
                None => Some(self.manifest.tail.clone()),
            };
            if parts.is_none() {
                take(None).await?;
            }
            let wanted = parts.iter().flatten().filter(|part| part.overlaps(&offsets));
            let mut downloads = stream::iter(wanted)
                .map(|part| async move { (part, self.download(part).await) })
                .buffered(DOWNLOADS_AT_ONCE);
            while let Some((part, bytes)) = downloads.next().await {
                let bytes = self.unless_damaged(losses, &describe(part.start..part.end), bytes).await?;
                take(bytes.map(|bytes| (part, bytes))).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn download(&self, part: &Part) -> Result<Bytes, remote::Error> {
        let Some(longer) = self.longer_part.as_ref().filter(|longer| longer.start == part.start) else {
            return self.folder.download(part).await;
        };
        self.folder.download(longer).await.map(|bytes| bytes.slice(..whole_batches(&bytes, part.end)))
    }

    async fn unless_damaged<T>(
        &self,
        losses: &Losses,
        what: &str,
        result: Result<T, remote::Error>,
    ) -> Result<Option<T>, Error> {
        if losses.may_retry && self.deletions.is_some() && matches!(result, Err(remote::Error::Missing(_))) {
            let now = self.folder.manifest().await?.map(|(current, _)| (current.sweep, current.replaced));
            if now != self.deletions || now.is_some_and(|(sweep, _)| sweep.is_running) {
                return Err(Error::Outdated);
            }
        }
        losses.unless_damaged(|| what.into(), result)
    }
}
