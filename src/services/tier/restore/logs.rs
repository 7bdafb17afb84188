//! Restores the log of one partition, or continues one that an interrupted restore has left.

use super::error::{Error, Losses};
use super::plan::Plan;
use crate::config::LogConfig;
use crate::partition::FetchedRecords;
use crate::record::{BatchInfo, EndMarker, TransactionEnd, stamp};
use crate::remote::Part;
use crate::runtime::Clock;
use crate::storage::{DataDirectory, Log, ProducerReplay, Seed};
use crate::tier::parts::whole_batches;
use crate::types::{LeaderEpoch, Offset};
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

/// Marks a log that lacks records, so that no later run continues it without listing that loss.
const PARTIAL: &str = "klamm.partial";

pub(super) struct Restoring<'a> {
    pub(super) directory: &'a DataDirectory,
    pub(super) losses: &'a Losses,
    pub(super) clock: &'a Clock,
    pub(super) plan: Plan,
    pub(super) config: Arc<LogConfig>,
}

pub(super) struct RestoredLog {
    pub(super) log: Arc<Log>,
    pub(super) plan: Plan,
}

impl RestoredLog {
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let name = self.log.topic_partition();
        let more = self.plan.has_more.then(|| {
            format!("{name} has parts beyond its manifest: an upload was unfinished, or the manifest is an old version")
        });
        let set_aside = (self.plan.has_set_aside && !name.topic.is_internal()).then(|| {
            format!("{name} has lost records before; --set-aside restores those instead, and can leave out newer ones")
        });
        let unsaved = self.plan.unsaved_end.map(|end| {
            format!(
                "{name} deleted its records below offset {end} before the last backup was done; groups may skip them"
            )
        });
        more.into_iter().chain(set_aside).chain(unsaved)
    }
}

impl Restoring<'_> {
    /// The records of a tiered topic stay in the bucket.
    pub(super) async fn run(mut self) -> Result<RestoredLog, Error> {
        if self.config.tiering.is_enabled() {
            let manifest = &mut self.plan.manifest;
            manifest.set_log_start(manifest.log_start.max(manifest.whole_start()));
        }
        let manifest = &self.plan.manifest;
        let (log, is_whole) = if self.config.tiering.is_enabled() {
            (self.create(&manifest.seed())?, true)
        } else {
            self.download().await?
        };
        log.lock().set_high_watermark(manifest.end)?;
        log.advance_log_start(manifest.log_start)?;
        self.plan.is_whole &= is_whole;
        Ok(RestoredLog { log: Arc::new(log), plan: self.plan })
    }

    /// Also returns whether it has got all parts.
    async fn download(&self) -> Result<(Log, bool), Error> {
        let manifest = &self.plan.manifest;
        let mut created = self.open_unfinished();
        let from = created.as_ref().map_or(manifest.log_start, |log| log.positions().log_end.offset);
        let mut is_whole = true;
        let append = async |downloaded: Option<(&Part, bytes::Bytes)>| {
            let Some((part, bytes)) = downloaded else {
                is_whole = false;
                return Ok(());
            };
            let log = match &mut created {
                Some(log) => log,
                // The log start may lie inside the first batch.
                None => created.insert(self.create_at(
                    BatchInfo::parse_header(&bytes).map_or(part.start, |first| first.base_offset.min(part.start)),
                )?),
            };
            let end = log.positions().log_end.offset;
            let records = &bytes[whole_batches(&bytes, end)..];
            if (FetchedRecords { records, high_watermark: end, log_start: end }).has_gaps(end) {
                log.prepare_compaction();
            }
            if end < part.start {
                let marked = fs::write(self.path().join(PARTIAL), "")
                    .and_then(|()| self.directory.disk().sync_folder(&self.path()));
                marked.map_err(|error| Error::Directory(self.path(), error))?;
                self.abort_in_gap(log, part)?;
            }
            log.lock().append_as_follower(records, self.clock.now()).map_err(Error::from)
        };
        self.plan.read(from, self.losses, append).await?;
        Ok((created.map_or_else(|| self.create_at(manifest.end), Ok)?, is_whole))
    }

    /// The log of an earlier run, if the planned one continues it.
    fn open_unfinished(&self) -> Option<Log> {
        let Plan { name, manifest, .. } = &self.plan;
        if !self.path().exists() || self.path().join(PARTIAL).exists() {
            return None;
        }
        let log = self.directory.open_log(name, manifest.topic_id, self.config.clone(), self.clock).ok()?;
        let (end, epochs) = (log.positions().log_end.offset, log.epoch_starts());
        let compacted_to =
            manifest.compacted_to.unwrap_or(if self.config.compaction.is_some() { manifest.end } else { Offset::ZERO });
        let is_prefix = log.local_start() <= manifest.log_start
            && manifest.log_start < end
            && manifest.common_end(&epochs, end) == end;
        // Recovery keeps what it cuts off, but the bucket has all of that.
        let lost = fs::read_dir(self.path()).ok()?.flatten().map(|entry| entry.path());
        lost.filter(|path| path.extension().is_some_and(|ending| ending == "lost"))
            .try_for_each(fs::remove_file)
            .ok()?;
        if compacted_to > Offset::ZERO {
            log.prepare_compaction();
        }
        (is_prefix && compacted_to <= end && !epochs.is_empty() && !log.has_offloaded()).then_some(log)
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join(self.plan.name.to_string())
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
        match fs::remove_dir_all(self.path()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(Error::Directory(self.path(), error)),
            Ok(()) | Err(_) => {}
        }
        Ok(self.directory.seed_log(
            (&self.plan.name, self.plan.folder.topic_id),
            seed,
            self.config.clone(),
            self.clock,
        )?)
    }
}

/// Appends a batch that the restore has built.
pub(super) fn append_own(log: &Log, mut batch: Vec<u8>, epoch: LeaderEpoch, clock: &Clock) -> Result<(), Error> {
    let mut header = Vec::new();
    stamp(&mut header, &batch, log.positions().log_end.offset, epoch, None);
    batch[..header.len()].copy_from_slice(&header);
    Ok(log.lock().append_as_follower(&batch, clock.now())?)
}
