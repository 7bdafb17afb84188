//! Uploads the records of a leader.
//!
//! Invariants:
//! * only records that are committed and synced are uploaded, so that no crash leaves a log behind its bucket;
//! * the order is parts, indexes, manifest;
//! * if compaction has removed records that were never uploaded, one of them may be a tombstone or a marker. The whole log is then
//!   uploaded again, while the cleaner waits, and replaces all parts in one write.

use super::session::{Occasion, Session};
use crate::config::Tiering;
use crate::partition::{ReadError, Replica};
use crate::record::fillers;
use crate::remote::{Manifest, PART_BYTES};
use crate::runtime::spawn;
use crate::storage::{Bound, ProducerReplay};
use crate::tier::failure::Failure;
use crate::tier::parts::{Appending, UPLOADS_AT_ONCE, merged, to_merge, whole_batches};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::collections::{HashSet, VecDeque};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

/// A job writes the manifest after so many parts, or after this time.
const PARTS_PER_JOB: usize = 32;
const JOB_TIME: Duration = Duration::from_secs(5);
const RUN_PARTS: usize = 128;
/// The last parts stay in the manifest, where they can be merged.
const TAIL_PARTS: usize = 32;
/// With more transactions than this, the tail becomes a run early.
const TAIL_TRANSACTIONS_MAX: usize = 5000;
const MERGED_SPAN_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// A compacted log is uploaded again when the bucket has twice its size and this much more.
const SURPLUS_BYTES: u64 = 256 << 10;

/// How much one write of the manifest adds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Step,
    WholeLog,
}

/// The parts for one write of the manifest.
#[derive(Default)]
struct Uploads {
    running: VecDeque<Upload>,
    keys: Vec<String>,
}

type Upload = tokio::task::JoinHandle<Result<(), crate::remote::Error>>;

impl Session {
    pub(super) async fn upload_due(&mut self, occasion: Occasion) -> Result<(), Failure> {
        let now = self.cx.now();
        let committed = self.committed_end();
        let cut = self.target();
        let complete_at = |end| {
            let has_all = committed.is_some_and(|committed| committed <= end);
            if has_all { Some(now) } else { cut.filter(|cut| cut.end <= end).map(|cut| cut.at) }
        };
        let target = self.upload_end(occasion).await?;
        let before = self.manifest();
        let log_start = self.log().log_start();
        let has_surplus = before.live_bytes() > 2 * self.log().size_bytes() + SURPLUS_BYTES;
        let is_compacted = self.partition.config().compaction.is_some() && !self.log().has_offloaded();
        let begins_tiering = self.partition.config().tiering == Tiering::On && !self.is_tiered(&before);
        if (is_compacted && has_surplus) || begins_tiering {
            self.upload_again().await?;
        } else if target > before.end || log_start > before.end {
            self.update_status(|status| _ = status.due_since.get_or_insert(now));
            let mut next = Manifest::clone(&before);
            // The cut needs the records that were deleted after it, unless they are the cause of a failure.
            let oldest = if self.backs_up() && self.problem.is_none() {
                self.log().first_base_offset().min(log_start)
            } else {
                log_start
            };
            if oldest > next.end {
                self.continue_at(&mut next, oldest).await?;
            }
            match self.add_parts(next, target, Extent::Step).await? {
                Some(mut next) => {
                    next.complete_at = complete_at(next.end).or(next.complete_at);
                    self.merge_small_parts(&mut next).await;
                    self.seal_runs(&mut next).await?;
                    self.commit(next).await?;
                }
                None => self.upload_again().await?,
            }
            self.update_status(|status| status.uploaded_at = Some(now));
        }
        let end = self.manifest().end;
        self.has_more = before.end < end && end < target;
        if end >= target {
            self.update_status(|status| status.due_since = None);
        }
        self.complete_at = complete_at(end).max(self.complete_at.min(Some(now)));
        Ok(())
    }

    /// The high watermark; `None` while that of a new leader may be too low.
    pub(super) fn committed_end(&self) -> Option<Offset> {
        self.partition.latest(Bound::HighWatermark, Replica::Leader, None).ok().map(|end| end.offset)
    }

    /// The end of the records that should be in the bucket now.
    async fn upload_end(&self, occasion: Occasion) -> Result<Offset, Failure> {
        let committed = self.log().high_watermark();
        let target = self.target();
        // Records beyond a cut may be set aside after a restore, so they wait for the next one, unless that fails to come.
        let expects_cut = target.is_some_and(|target| target.round.abs_diff(self.cx.round()) <= 1);
        let in_cut = target.map_or(Offset::ZERO, |target| target.end.min(committed));
        let is_passed = self.log().log_start().max(self.partition.urgent_end()) > in_cut.max(self.manifest().end);
        if self.backs_up() && (is_passed || (occasion == Occasion::Interval && !expects_cut)) {
            return Ok(committed);
        }
        if self.partition.config().tiering != Tiering::On || committed <= self.manifest().end {
            return Ok(in_cut);
        }
        let lag = self.partition.config().upload_lag;
        let closed = self.due_end(lag).await?.min(self.log().active_start());
        Ok(closed.max(self.local_due_end(occasion).await?).clamp(in_cut, committed))
    }

    /// Replaces all parts by the local log, which must be complete.
    pub(super) async fn upload_again(&mut self) -> Result<(), Failure> {
        let partition = self.partition.clone();
        let _paused = partition.pause_compaction().await;
        let now = self.cx.now();
        let target = partition.latest(Bound::HighWatermark, Replica::Leader, None)?.offset;
        let mut next = Manifest::clone(&self.manifest());
        if self.log().was_compacted() && next.log_start < next.end {
            let replaced = self.folder().save_replaced(&next, now).await?;
            next.replaced.push(replaced);
        }
        self.continue_at(&mut next, self.log().log_start()).await?;
        next.compacted_to = Some(self.log().cleaned().unwrap_or(Offset::ZERO).min(target));
        next.complete_at = Some(now);
        next.is_tiered |= partition.config().tiering.is_enabled();
        let mut next = self.add_parts(next, target, Extent::WholeLog).await?.expect("a whole log may have gaps");
        self.seal_runs(&mut next).await?;
        next.replaced.iter_mut().filter(|one| one.at == now).for_each(|one| one.at = self.cx.now());
        self.commit(next).await
    }

    /// Lets a manifest end at the log start. The deleted records stay listed, so that `klamm restore --topic` finds them.
    async fn continue_at(&self, manifest: &mut Manifest, log_start: Offset) -> Result<(), Failure> {
        let has_hole = manifest.end < log_start;
        // The transactions that are not known to be committed.
        let mut uncommitted = HashSet::<_>::from_iter(manifest.producers().open().into_iter().map(|(.., first)| first));
        let has_undecided = uncommitted.iter().any(|first| *first < log_start);
        if manifest.start < log_start && !has_hole {
            let shortened = async {
                let later = self.folder().parts(manifest, log_start..manifest.end).await?;
                uncommitted.extend(later.iter().flat_map(|part| &part.aborted).map(|(_, first, _)| *first));
                self.shorten(manifest, log_start).await
            };
            match shortened.await {
                Err(Failure::Bucket(error)) if error.is_damage() => manifest.restart_at(log_start),
                other => other?,
            }
        }
        if manifest.start >= log_start.min(manifest.end) {
            manifest.restart_at(log_start);
            return Ok(());
        }
        let (open, kept_end) = (manifest.producers().open(), manifest.end);
        let epoch = manifest.epochs.last().map_or(LeaderEpoch::NONE, |last| last.0);
        let bridge = Vec::from_iter(fillers(kept_end..log_start, epoch, TimestampMs(0)).flatten());
        let mut appending = Appending { manifest: &mut *manifest, producers: ProducerReplay::default() };
        if !bridge.is_empty() {
            self.folder().upload(&appending.add(&bridge, self.cx.now())?.name, bridge.into()).await?;
        }
        appending.finish();
        // Their markers may be gone.
        let last = manifest.tail.last_mut().expect("it was shortened or bridged");
        let ended = open.into_iter().filter(|(.., first)| uncommitted.contains(first));
        last.aborted.extend(ended.map(|(producer, _, first)| (producer, first, kept_end.plus(-1))));
        last.is_bridge |= has_hole;
        last.has_undecided |= has_undecided;
        manifest.bridged_to = Some(log_start);
        manifest.set_log_start(log_start);
        Ok(())
    }

    /// Uploads the records between the end of a manifest and `target`. `None` if a step cannot continue it.
    async fn add_parts(&self, manifest: Manifest, target: Offset, extent: Extent) -> Result<Option<Manifest>, Failure> {
        if self.log().synced() < target {
            self.on_disk(|partition| Ok(partition.sync()?)).await?;
        }
        let mut uploads = Uploads::default();
        let added = self
            .upload_parts(Appending { producers: manifest.producers(), manifest }, target, extent, &mut uploads)
            .await;
        if !matches!(added, Ok(Some(_))) {
            // Otherwise each attempt would leave its parts until a sweep. No manifest has ever listed them.
            futures_util::future::join_all(uploads.running).await;
            let _ = self.folder().store.delete(uploads.keys).await;
        }
        added
    }

    async fn upload_parts(
        &self,
        mut appending: Appending,
        target: Offset,
        extent: Extent,
        Uploads { running, keys }: &mut Uploads,
    ) -> Result<Option<Manifest>, Failure> {
        let accepts_gaps = extent == Extent::WholeLog || self.log().has_offloaded();
        let deadline = Instant::now() + JOB_TIME;
        while appending.manifest.end < target
            && (extent == Extent::WholeLog || (keys.len() < PARTS_PER_JOB && Instant::now() < deadline))
        {
            let (bytes, memory) = self.read_batches(appending.manifest.end..target).await?;
            if bytes.is_empty() {
                break;
            }
            let now = self.cx.now();
            let described = bytes.clone();
            let added;
            (added, appending) = self.on_disk(move |_| Ok((appending.add(&described, now)?, appending))).await?;
            if added.has_gaps && !accepts_gaps {
                return Ok(None);
            }
            self.throttle(bytes.len() as u64).await;
            let folder = self.folder().clone();
            keys.push(folder.key(&added.name));
            let pools = self.cx.upload_memory.clone();
            running.push_back(spawn(async move { pools.hold(memory, folder.upload(&added.name, bytes)).await }));
            if running.len() == UPLOADS_AT_ONCE {
                finish(running.pop_front().expect("it is not empty")).await?;
            }
        }
        while let Some(upload) = running.pop_front() {
            finish(upload).await?;
        }
        appending
            .producers
            .expire(self.cx.local.clock.settled(), self.cx.local.partitions.config().storage.producer_expiry);
        Ok(Some(appending.finish()))
    }

    /// The first batches in a range, from one segment, and the permit for their memory.
    pub(super) async fn read_batches(&self, offsets: Range<Offset>) -> Result<(Bytes, OwnedSemaphorePermit), Failure> {
        let Range { start, end } = offsets;
        let read =
            self.on_disk(move |partition| Ok(partition.stored_log().read_deleted(start, PART_BYTES as usize)?));
        let slice = match read.await {
            Err(Failure::Read(ReadError::Corrupt(_))) => return Err(Failure::DamagedBatch(start)),
            other => other?.slice,
        };
        let length = slice.as_ref().map_or(0, |slice| slice.length());
        let memory = self.cx.upload_memory.reserve(length).await;
        let buffers = self.cx.store.buffers.clone();
        let mut bytes = buffers.take(length as usize);
        let bytes = self.on_disk(move |_| {
            slice.iter().try_for_each(|slice| slice.read_into(&mut bytes)).map_err(|_| Failure::DamagedBatch(start))?;
            bytes.truncate(whole_batches(&bytes, end));
            Ok(buffers.share(bytes))
        });
        Ok((bytes.await?, memory))
    }

    async fn throttle(&self, bytes: u64) {
        let rate = || self.cx.local.partitions.config().tier_limits().upload_bytes_per_second;
        self.cx.upload_throttle.admit(bytes, rate).await;
    }

    /// A failure only leaves the parts as they are.
    async fn merge_small_parts(&self, manifest: &mut Manifest) {
        let config = std::sync::Arc::clone(&self.partition.config());
        let span_max = config.retention.map_or(MERGED_SPAN_MAX, |retention| MERGED_SPAN_MAX.min(retention / 4));
        let live = &manifest.tail[manifest.tail.partition_point(|part| part.start < self.log().log_start())..];
        let Some(parts) = to_merge(live, PART_BYTES.min(config.segment_bytes.into()), span_max) else { return };
        let whole = merged(parts);
        let memory = self.cx.upload_memory.reserve(2 * whole.bytes).await;
        let downloads: Vec<_> = parts.iter().map(|part| self.folder().download(part)).collect();
        let transfer = async {
            let bytes = try_join_all(downloads).await?.concat();
            self.throttle(whole.bytes).await;
            self.folder().upload(&whole.name, bytes.into()).await?;
            // The sweep deletes the small parts, which may be the only other copy.
            self.folder().download(&whole).await
        };
        if self.cx.upload_memory.hold(memory, transfer).await.is_ok() {
            manifest.tail.retain(|part| part.end <= whole.start);
            manifest.tail.push(whole);
        }
    }

    /// Moves the oldest parts of a long tail to indexes.
    async fn seal_runs(&self, manifest: &mut Manifest) -> Result<(), Failure> {
        loop {
            let transactions: usize = manifest.tail.iter().map(|part| part.open.len() + part.aborted.len()).sum();
            if manifest.tail.len() < RUN_PARTS + TAIL_PARTS && transactions <= TAIL_TRANSACTIONS_MAX {
                return Ok(());
            }
            let parts = manifest.tail.drain(..RUN_PARTS.min(manifest.tail.len())).collect();
            manifest.runs.push(self.folder().write_index(parts).await?);
        }
    }
}

async fn finish(upload: Upload) -> Result<(), Failure> {
    // The task ends early only if the broker stops.
    Ok(upload.await.map_err(|_| ReadError::Offline)??)
}
