//! Log compaction: keeps the newest record of each key, in closed segments.
//!
//! Invariants:
//! * the offsets and contents of remaining records never change. Nothing is cleaned in the active segment, above the last stable
//!   offset, or above the recovery point on disk;
//! * aborted records never replace older ones, and are removed. The marker of a transaction is removed when none of its batches is left
//!   and its delete horizon has passed;
//! * at least the header stays of the last batch that may be cleaned and of each producer's last batch, so that recovery points and
//!   sequence numbers refer to batches that exist. A closed segment may be empty;
//! * the memory for keys is limited by the configuration, plus one block. A log with more keys is cleaned in several rounds;
//! * readers that have found a segment continue to read it while it is replaced ([`swap`]).
//!
//! A round reads the dirty part of the log, which begins where the last round ended, and collects the newest offset of each key
//! ([`keys`]). Then it rewrites all segments up to there without older records of these keys ([`rewrite`]). The first cleaning of a batch
//! gives it a delete horizon; its tombstones are removed after that time.
//!
//! Called by the maintenance task of `partition`, which may block. Source: Kafka's `Cleaner`, `LogCleanerManager`.

mod aborted_records;
mod batch_reader;
mod keys;
mod rewrite;
pub(super) mod swap;
mod throttle;

use crate::Error;
use crate::config::{CleanerLimits, Compaction};
use crate::log::Log;
use crate::log::cleanable::Cleanable;
use crate::log::segment_limits::{milliseconds, segment_bytes};
use crate::log::segment_list::index_of;
use crate::segment::gaps::Gaps;
use crate::segment::headers::Headers;
use crate::segment::index;
use crate::segment::{self, Segment};
use crate::types::{Offset, TimestampMs};
use aborted_records::AbortedRecords;
use batch_reader::BatchReader;
use keys::{Added, Keys};
use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use throttle::Throttle;

/// How much of a compacted log is not cleaned yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionBacklog {
    /// The bytes up to the end of the last round.
    pub clean_bytes: u64,
    /// The bytes after it that may be cleaned.
    pub dirty_bytes: u64,
    /// Some of the dirty records are older than `max.compaction.lag.ms`.
    pub is_overdue: bool,
}

impl CompactionBacklog {
    /// The dirty share of all bytes, in millionths.
    pub fn millionths(&self) -> u32 {
        let all = (self.clean_bytes + self.dirty_bytes).max(1);
        (u128::from(self.dirty_bytes) * 1_000_000 / u128::from(all)) as u32
    }
}

/// The result of a cleaning round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionResult {
    /// The log is clean up to this offset.
    pub to: Offset,
    /// The size of the segments that were read.
    pub bytes_before: u64,
    /// The size of the segments that replaced them.
    pub bytes_after: u64,
}

/// The segments that a round may clean.
struct Range {
    segments: Vec<Arc<Segment>>,
    /// The base offset of the segment after them.
    end: Offset,
    first_dirty: Offset,
}

impl Range {
    /// The first segment with dirty records.
    fn dirty_from(&self) -> usize {
        index_of(&self.segments, self.first_dirty)
    }

    /// The end offset of the nth segment.
    fn end_of(&self, nth: usize) -> Offset {
        self.segments.get(nth + 1).map_or(self.end, |next| next.base_offset)
    }
}

impl Log {
    /// How dirty the log is; `None` if it is not compacted or nothing may be cleaned.
    ///
    /// # Errors
    /// An index or a segment cannot be read.
    pub fn compaction_backlog(&self, now: TimestampMs) -> Result<Option<CompactionBacklog>, Error> {
        let Some(compaction) = self.config().compaction else { return Ok(None) };
        let Some(range) = self.cleanable(&compaction, Offset(i64::MAX), now)? else { return Ok(None) };
        let (clean, dirty) = range.segments.split_at(range.dirty_from());
        let bytes = |segments: &[Arc<Segment>]| segments.iter().map(|s| s.end()).sum();
        let is_overdue = match compaction.lag_max {
            Some(lag_max) => {
                self.oldest(dirty)?.is_some_and(|oldest| now.0.saturating_sub(oldest.0) > milliseconds(lag_max))
            }
            None => false,
        };
        Ok(Some(CompactionBacklog { clean_bytes: bytes(clean), dirty_bytes: bytes(dirty), is_overdue }))
    }

    /// To be called before [`clean`](Log::clean). Marks the log as compacted and returns its recovery point. The caller then writes a
    /// checkpoint with both, so that recovery accepts missing offsets.
    pub fn prepare_compaction(&self) -> Offset {
        self.set_cleaned(self.cleaned().unwrap_or(self.positions().log_start));
        self.recovery_point()
    }

    /// Lets the next rounds keep tombstones and markers from this offset on, even after their delete horizon; `None` ends that.
    pub fn keep_tombstones_from(&self, offset: Option<Offset>) {
        self.tombstones_kept_from.store(offset.map_or(i64::MAX, |offset| offset.0), Ordering::Relaxed);
    }

    /// Runs one cleaning round, as far as the memory for keys allows. The `recovery_point` must be on disk: above
    /// it, recovery would take missing offsets for lost records. Returns `None` if there was nothing to clean.
    ///
    /// # Errors
    /// The log went offline, the disk is full, or a segment cannot be read. Segments that were replaced before the error stay replaced.
    pub fn clean(
        &self,
        recovery_point: Offset,
        limits: &CleanerLimits,
        now: TimestampMs,
    ) -> Result<Option<CompactionResult>, Error> {
        self.clean_within(&Cleanable { end: recovery_point, ..Cleanable::all(self.config().clone()) }, limits, now)
    }

    /// The same within limits, whose end is at most such a recovery point.
    pub fn clean_within(
        &self,
        cleanable: &Cleanable,
        limits: &CleanerLimits,
        now: TimestampMs,
    ) -> Result<Option<CompactionResult>, Error> {
        let Some(compaction) = cleanable.config.compaction else { return Ok(None) };
        let now = now.min(cleanable.as_of);
        let Some(range) = self.cleanable(&compaction, cleanable.end, now)? else { return Ok(None) };
        let last = range.segments[range.segments.len() - 1].base_offset;
        self.journal.release((self.topic_id(), self.topic_partition.partition), last.plus(1))?;
        let start = range.segments[0].base_offset;
        match self.clean_range(range, &compaction, limits, now) {
            // Retention has deleted a segment.
            Err(error) if error.is_not_found() && self.first_base_offset() > start => Ok(None),
            other => other.map(Some),
        }
    }

    fn clean_range(
        &self,
        mut range: Range,
        compaction: &Compaction,
        limits: &CleanerLimits,
        now: TimestampMs,
    ) -> Result<CompactionResult, Error> {
        let mut throttle = Throttle::new(limits.bytes_per_second_max);
        // An earlier round has removed the records of these transactions, and reads no longer return them. This round may remove their
        // markers. A consumer that sees an aborted transaction without its marker would also skip what the producer committed later.
        self.aborted.remove_below(range.first_dirty);
        let aborted = AbortedRecords::for_log(self);
        let keys = self.collect_keys(&range, &aborted, limits, &mut throttle)?;
        let to = keys.end();
        // `now` may ignore a jump of the clock. If the jump is right, a horizon from before it would end too early.
        let cleaned_at = now.max(self.clock.now());
        let delete_horizon = TimestampMs(cleaned_at.0.saturating_add(milliseconds(compaction.tombstone_retention)));
        let rules = rewrite::CleaningRules {
            keys,
            aborted,
            producers: self.last_batches(),
            end: range.end,
            now,
            delete_horizon,
            tombstones_kept_from: Offset(self.tombstones_kept_from.load(Ordering::Relaxed)),
        };
        let gaps = Gaps::read_or_find(&self.directory(), self.cleaned().unwrap_or(to), &self.segments.load_full())?;
        let mut scratch = rewrite::Scratch::new(Gaps { cleaned: to.max(gaps.cleaned), ..gaps });
        let mut done = CompactionResult { to, bytes_before: 0, bytes_after: 0 };
        let mut left = range.segments.partition_point(|s| s.base_offset < to);
        while left > 0 {
            // Replaced segments keep their files open until they are dropped.
            let count = self.group_length(&range, left.min(self.shared.tuning.merged_segments_max));
            scratch.group_end = range.end_of(count - 1);
            let group: Vec<_> = range.segments.drain(..count).collect();
            done.bytes_before += group.iter().map(|s| s.end()).sum::<u64>();
            done.bytes_after += self.rewrite(&group, &rules, &mut scratch, &mut throttle)?;
            left -= count;
        }
        scratch.into_gaps().write(&self.shared.disk, &self.directory())?;
        self.set_cleaned(to);
        Ok(done)
    }

    /// The closed segments that may be cleaned; `None` if none of them is dirty.
    fn cleanable(
        &self,
        compaction: &Compaction,
        recovery_point: Offset,
        now: TimestampMs,
    ) -> Result<Option<Range>, Error> {
        self.check_online()?;
        if self.has_offloaded() {
            return Ok(None);
        }
        let (segments, positions) = (self.segments.load_full(), self.positions());
        let cleaned = self.cleaned().filter(|to| *to >= positions.log_start && *to <= positions.log_end.offset);
        let first_dirty = cleaned.unwrap_or(positions.log_start);
        let bound = positions.last_stable.offset.min(recovery_point);
        let youngest = TimestampMs(now.0.saturating_sub(milliseconds(compaction.lag_min)));
        let (mut count, mut end) = (0, first_dirty);
        for pair in segments.windows(2) {
            let next = pair[1].base_offset;
            let is_dirty = next > first_dirty;
            if next > bound || (is_dirty && !compaction.lag_min.is_zero() && self.largest_of(&pair[0])?.0 > youngest) {
                break;
            }
            (count, end) = (count + 1, next);
        }
        let segments = segments[..count].to_vec();
        Ok((count > 0 && end > first_dirty).then_some(Range { segments, end, first_dirty }))
    }

    /// The smallest timestamp of the first batches of `segments`.
    fn oldest(&self, segments: &[Arc<Segment>]) -> Result<Option<TimestampMs>, Error> {
        let mut oldest = None;
        for segment in segments {
            let path = segment.path(&self.directory(), segment::LOG);
            let file = File::open(&path).map_err(Error::io("open", &path))?;
            let first = Headers::new(&file, None, 0, segment.end()).next().map_err(|fault| fault.at(&path))?;
            let time = first.map(|(_, batch)| batch.max_timestamp).filter(|time| *time >= TimestampMs(0));
            oldest = oldest.into_iter().chain(time).min();
        }
        Ok(oldest)
    }

    /// Reads the dirty records.
    fn collect_keys(
        &self,
        range: &Range,
        aborted: &AbortedRecords,
        limits: &CleanerLimits,
        throttle: &mut Throttle,
    ) -> Result<Keys, Error> {
        let records = u64::try_from(range.end.0 - range.first_dirty.0).unwrap_or(0);
        let mut keys = Keys::new(limits, records, range.first_dirty);
        for segment in &range.segments[range.dirty_from()..] {
            let mut source = BatchReader::open(self, segment)?;
            while let Some(batch) = source.next()? {
                throttle.spend(self, batch.bytes().len())?;
                let info = batch.info();
                if info.last_offset() < range.first_dirty {
                    continue;
                }
                if aborted.contain(info) {
                    keys.extend_to(info.next_offset());
                    continue;
                }
                if keys.add(&batch).map_err(|error| batch_reader::unreadable(self, segment, info, &error))?
                    == Added::Some
                {
                    return Ok(keys.finish());
                }
            }
        }
        keys.extend_to(range.end);
        Ok(keys.finish())
    }

    /// How many of the first `most` segments become one segment. The group must fit the segment size and the indexes
    /// (`Cleaner.groupSegmentsBySize`).
    fn group_length(&self, range: &Range, most: usize) -> usize {
        let (config, directory) = (self.config(), self.directory());
        // The new segment exists beside the old ones, and counts for `max_size`.
        let bytes_max = segment_bytes(&config).min(self.shared.disk_reserve.size_limit().roll_bytes(self.size_bytes()));
        let (mut bytes, mut index_bytes) = (0, 0);
        let fits = |nth: &usize| {
            let segment = &range.segments[*nth];
            bytes += segment.end();
            index_bytes += segment.path(&directory, segment::INDEX).metadata().map_or(0, |found| found.len());
            let is_indexable = index::relative(range.segments[0].base_offset, range.end_of(*nth)).is_some();
            bytes <= bytes_max && index_bytes <= u64::from(config.segment_index_bytes) && is_indexable
        };
        (0..most).take_while(fits).count().max(1)
    }

    /// The end of each producer's last batch, of which at least the header must stay.
    fn last_batches(&self) -> rewrite::LastBatches {
        let state = self.state.lock();
        state.producers.entries.values().filter_map(|entry| Some(entry.batches.last()?.last_offset)).collect()
    }
}
