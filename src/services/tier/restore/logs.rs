//! Restores the log of one partition.

use super::error::{Error, Losses};
use crate::config::LogConfig;
use crate::partition::FetchedRecords;
use crate::record::{BatchInfo, EndMarker, TransactionEnd, stamp};
use crate::remote::{Folder, Manifest, Part};
use crate::runtime::Clock;
use crate::storage::{DataDirectory, Log, ProducerReplay, Seed};
use crate::types::{LeaderEpoch, Offset, TopicPartition};
use futures_util::{StreamExt, stream};
use std::sync::Arc;

const DOWNLOADS_AT_ONCE: usize = 3;

/// Which state of a bucket is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Current,
    /// Each partition as it was before it last lost records.
    SetAside,
    /// The cluster as it was so many claims ago.
    BeforeClaim(usize),
}

pub(super) struct Restoring<'a> {
    pub(super) directory: &'a DataDirectory,
    pub(super) losses: &'a Losses,
    pub(super) clock: &'a Clock,
    pub(super) folder: Folder,
    pub(super) name: TopicPartition,
    pub(super) config: Arc<LogConfig>,
    pub(super) state: State,
    /// That of the metadata.
    pub(super) generation: u32,
}

pub(super) struct RestoredLog {
    pub(super) log: Arc<Log>,
    pub(super) manifest: Manifest,
    pub(super) is_whole: bool,
    /// The bucket has parts beyond the manifest.
    pub(super) has_more: bool,
    /// [`State::SetAside`] would restore records that the partition has lost.
    has_set_aside: bool,
}

impl RestoredLog {
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let name = self.log.topic_partition();
        let more = self.has_more.then(|| {
            format!("{name} has parts beyond its manifest: an upload was unfinished, or the manifest is an old version")
        });
        let set_aside = self.has_set_aside.then(|| {
            format!("{name} has lost records before; --set-aside restores those instead, and can leave out newer ones")
        });
        more.into_iter().chain(set_aside)
    }
}

impl Restoring<'_> {
    /// The records of a tiered topic stay in the bucket.
    pub(super) async fn run(self) -> Result<RestoredLog, Error> {
        let found = match self.manifest().await {
            Err(Error::Bucket(error)) => self.losses.unless_damaged(|| self.name.to_string(), Err(error))?,
            other => Some(other?),
        };
        let mut is_whole = found.is_some();
        let manifest =
            found.unwrap_or_else(|| Manifest::new(&self.name, self.folder.topic_id, Offset::ZERO, self.clock.now()));
        let log = if self.config.tiering.is_enabled() {
            self.create(&manifest.seed())?
        } else {
            self.download(&manifest, &mut is_whole).await?
        };
        log.lock().set_high_watermark(manifest.end)?;
        log.advance_log_start(manifest.log_start)?;
        let has_more = self.folder.has_parts_beyond(manifest.end).await?;
        let has_lost = manifest.set_aside_end > Some(manifest.sweep.done);
        // It is only a hint, so a damaged set-aside manifest must not fail the restore.
        let has_set_aside = has_lost && !matches!(self.last_set_aside().await, Ok(None));
        Ok(RestoredLog { log: Arc::new(log), manifest, is_whole, has_more, has_set_aside })
    }

    async fn last_set_aside(&self) -> Result<Option<Manifest>, Error> {
        let others = self.folder.all_set_aside().await?;
        Ok(others.into_iter().map(|(_, other)| other).max_by_key(|other| other.sequence))
    }

    async fn manifest(&self) -> Result<Manifest, Error> {
        let current = self.folder.expect_manifest().await?;
        let earlier = match self.state {
            State::BeforeClaim(_) if current.generation > self.generation => {
                Some(self.folder.displaced(self.generation).await?)
            }
            State::Current | State::BeforeClaim(_) => None,
            State::SetAside => self.last_set_aside().await?,
        };
        let Some(mut last) = earlier else { return Ok(current) };
        if current.sweep.done.min(last.end) > last.log_start {
            self.losses
                .add(format!("the records of {} below offset {} were deleted since", self.name, current.sweep.done))?;
        }
        last.set_log_start(last.log_start.max(current.sweep.done));
        last.leader_epoch = last.leader_epoch.max(current.leader_epoch);
        // It belongs to no current generation, so only its own time says up to when it is complete.
        last.generation = 0;
        Ok(last)
    }

    async fn download(&self, manifest: &Manifest, is_whole: &mut bool) -> Result<Log, Error> {
        let live = manifest.log_start..manifest.end;
        let describe =
            |start: Offset, end: Offset| move || format!("offsets {start} to {} of {}", end.0 - 1, self.name);
        let mut parts = Vec::new();
        for run in manifest.runs_in(&live) {
            let index = self.losses.unless_damaged(describe(run.start, run.end), self.folder.index(run).await)?;
            *is_whole &= index.is_some();
            parts.extend(index.unwrap_or_default());
        }
        parts.extend_from_slice(&manifest.tail);
        parts.retain(|part| part.overlaps(&live));
        let download = |part: Part| async move { (self.folder.download(&part).await, part) };
        let mut downloads = stream::iter(parts).map(download).buffered(DOWNLOADS_AT_ONCE);
        let mut created = None;
        while let Some((bytes, part)) = downloads.next().await {
            let Some(bytes) = self.losses.unless_damaged(describe(part.start, part.end), bytes)? else {
                *is_whole = false;
                continue;
            };
            let log = match &mut created {
                Some(log) => log,
                // The log start may lie inside the first batch.
                None => created.insert(self.create_at(
                    BatchInfo::parse_header(&bytes).map_or(part.start, |first| first.base_offset.min(part.start)),
                )?),
            };
            let end = log.positions().log_end.offset;
            if (FetchedRecords { records: &bytes, high_watermark: end, log_start: end }).has_gaps(end) {
                log.prepare_compaction();
            }
            if end < part.start {
                self.abort_in_gap(log, &part)?;
            }
            log.lock().append_as_follower(&bytes, self.clock.now())?;
        }
        created.map_or_else(|| self.create_at(manifest.end), Ok)
    }

    /// Aborts the transactions whose markers were in a lost part. The next marker of their producers would decide them otherwise.
    fn abort_in_gap(&self, log: &Log, next: &Part) -> Result<(), Error> {
        for producer in log.producers() {
            let Some(first) = producer.transaction_start else { continue };
            let positions = log.positions();
            if next.open.iter().all(|(.., open)| *open != first) && positions.log_end.offset < next.start {
                let marker = EndMarker {
                    producer_id: producer.id,
                    producer_epoch: producer.epoch,
                    end: TransactionEnd::Abort,
                    coordinator_epoch: producer.coordinator_epoch.max(0),
                    needs_new_epoch: false,
                };
                append_own(log, marker.build(self.clock.now()).to_vec(), positions.leader_epoch, self.clock)?;
            }
        }
        Ok(())
    }

    fn create_at(&self, start: Offset) -> Result<Log, Error> {
        self.create(&Seed {
            offsets: start..start,
            epochs: Vec::new(),
            last_batch: None,
            producers: ProducerReplay::default(),
        })
    }

    fn create(&self, seed: &Seed) -> Result<Log, Error> {
        Ok(self.directory.seed_log((&self.name, self.folder.topic_id), seed, self.config.clone(), self.clock)?)
    }
}

/// Appends a batch that the restore has built.
pub(super) fn append_own(log: &Log, mut batch: Vec<u8>, epoch: LeaderEpoch, clock: &Clock) -> Result<(), Error> {
    let mut header = Vec::new();
    stamp(&mut header, &batch, log.positions().log_end.offset, epoch, None);
    batch[..header.len()].copy_from_slice(&header);
    Ok(log.lock().append_as_follower(&batch, clock.now())?)
}
