//! The copy of one partition: where it fetches from, and what a response of the source means for it.
//!
//! Invariants:
//! * after a start, an error, or an election on either side, nothing is appended before the end of the log was compared with the source;
//! * the log starts again at a higher offset only if it is empty, or the source has deleted all its records.
//!
//! Choices:
//! * If the mirror sets `retention`, records that the source deleted before they were copied leave an offset gap.
//!   Moving the log start past the gap would delete the copy's older records, also from its bucket.
//! * At such a gap, even an empty copy keeps its log start, unless the copy is new. It may have lost its directory, but
//!   still have records in the bucket.
//!
//! If the source is restored while the copy is empty, the end offset and the leader epoch might not reveal that. `klamm log verify` can
//! report a gap that `retention` has left, although it is no damage.
//!
//! With `retention`, a leader that starts while it cannot write to its bucket cannot check for records that only the bucket has. If the
//! source has the next offset, it continues after ten seconds, and such records may be set aside. Otherwise it waits, and misses what the
//! source deletes meanwhile.

use crate::config::Mirrored;
use std::time::Duration;

use crate::mirror::batches::Batches;
use crate::mirror::plan::{TOMBSTONE_TIME_MIN, UNCOMPACTED_UNSYNCED_MS_MAX, unsynced_ms_max};
use crate::mirror::problem::{Problem, StopCause};
use crate::mirror::report::Progress;
use crate::mirror::source::SourceLeader;
use crate::partition::{ActiveProducer, FetchedRecords, Partition};
use crate::record::{BatchInfo, BatchView};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::PartitionData;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;
use uuid::Uuid;

/// Large enough for a link with a long round trip.
const FETCH_BYTES_MAX: i32 = 2 << 20;
/// A shorter problem, such as an election, is neither logged nor shown.
const PROBLEM_MS_MIN: i64 = 2000;
/// Without a response for this long, the lag is unknown.
const SILENCE_MS_MAX: i64 = 5000;
/// While a throttle delays the fetches, the source's end is listed at this interval.
const LISTING_INTERVAL_MS: i64 = 1000;

pub(super) struct PartitionCopy {
    pub(super) partition: Arc<Partition>,
    /// The leader epoch of this broker.
    pub(super) epoch: LeaderEpoch,
    pub(super) mirrored: Arc<Mirrored>,
    /// The topic is new, and there was no restart or election since its creation. So the log has lost nothing.
    pub(super) is_fresh: bool,
    /// The partition at the source, or why it cannot be fetched.
    pub(super) origin: Result<Origin, Problem>,
    pub(super) step: Step,
    /// Whether the next response of the origin's broker belongs to the present step.
    pub(super) is_requested: bool,
    /// The last problem, and since when the copy has had one.
    pub(super) problem: Option<(Problem, TimestampMs)>,
    pub(super) is_problem_logged: bool,
    /// Since the last interruption, the source's own settings have shown that no tombstone was missed.
    pub(super) has_checked_tombstones: bool,
    pub(super) source_start: Offset,
    /// The highest leader epoch of the source so far.
    source_epoch: LeaderEpoch,
    /// The source's high watermark, and since when it has been that.
    source_end: Option<(Offset, TimestampMs)>,
    /// When a request was sent whose response has confirmed it.
    confirmed_at: TimestampMs,
    /// The high watermark from ListOffsets, and when it was requested. It serves only for the lag.
    listed_end: Option<(Offset, TimestampMs)>,
    /// An earlier high watermark that is not copied yet, with its time.
    target: Option<(Offset, TimestampMs)>,
    /// When the log was last empty or complete.
    synced_at: TimestampMs,
    /// When the log has last continued.
    appended_at: Option<TimestampMs>,
    /// The log has the records up to this time.
    complete_until: Option<TimestampMs>,
}

/// A partition at the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    pub(super) topic_id: Uuid,
    pub(super) leader: SourceLeader,
}

/// The next request for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Asks for the offsets of the source's log.
    Locate,
    /// Fetches the last batch again. The source also checks `epoch`, in case compaction has removed that batch.
    Compare { last: Option<BatchInfo>, epoch: LeaderEpoch },
    /// Fetches from an offset above the log end.
    Skip(Offset),
    /// Fetches from the log end.
    Copy,
}

/// The offsets of the source's log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Located {
    pub(super) start: Offset,
    /// The first offset to copy, which [`Mirrored::start`] may put above `start`.
    pub(super) first: Offset,
    pub(super) end: Offset,
}

/// How a response continues the log.
pub(super) struct Append<'a> {
    /// The log end at which the batches are appended. If the log has another one, it must start again there.
    pub(super) at: Offset,
    pub(super) batches: Batches<'a>,
    pub(super) has_gaps: bool,
    /// The source's cleaner may have removed the markers of transactions that are open here.
    pub(super) may_lack_markers: bool,
}

/// Why a copy cannot continue.
#[derive(Debug, thiserror::Error)]
pub(super) enum Interruption {
    #[error(transparent)]
    Retry(#[from] Problem),
    #[error(transparent)]
    Stop(#[from] StopCause),
}

impl PartitionCopy {
    pub(super) fn new(partition: Arc<Partition>, mirrored: Arc<Mirrored>) -> PartitionCopy {
        PartitionCopy {
            epoch: partition.leadership().epoch,
            origin: Err(Problem::NoContact),
            step: Step::Locate,
            is_fresh: false,
            is_requested: false,
            problem: None,
            is_problem_logged: false,
            has_checked_tombstones: false,
            source_start: Offset::ZERO,
            appended_at: None,
            source_epoch: partition.last_record_epoch().unwrap_or(LeaderEpoch::NONE),
            source_end: None,
            confirmed_at: TimestampMs(0),
            listed_end: None,
            target: None,
            synced_at: mirrored.synced_at,
            complete_until: None,
            partition,
            mirrored,
        }
    }

    /// Refuses an origin from outdated metadata, whose leader may have a shorter log.
    pub(super) fn admit(&mut self, origin: Origin) -> Result<Origin, Problem> {
        if origin.leader.broker < 0 {
            return Err(Problem::NoLeader);
        }
        if origin.leader.epoch < self.source_epoch {
            return Err(Problem::OldEpoch(origin.leader.epoch));
        }
        self.source_epoch = origin.leader.epoch;
        Ok(origin)
    }

    /// The broker of the source that it fetches from.
    pub(super) fn broker(&self) -> Option<i32> {
        self.origin.as_ref().ok().map(|origin| origin.leader.broker)
    }

    pub(super) fn end(&self) -> Offset {
        self.partition.positions().log_end.offset
    }

    /// The timestamp at which a new log begins. A compacted one needs all records.
    pub(super) fn start_time(&self) -> Option<TimestampMs> {
        self.mirrored
            .start
            .filter(|start| start.0 > 0 && self.end() == Offset::ZERO && self.partition.config().compaction.is_none())
    }

    /// Its part of a fetch; `None` before it is located.
    pub(super) fn fetch_partition(&self) -> Option<FetchPartition> {
        let partition = FetchPartition::default()
            .with_partition(self.partition.topic_partition().partition.0)
            .with_current_leader_epoch(self.source_epoch.0)
            .with_partition_max_bytes(FETCH_BYTES_MAX);
        match self.step {
            Step::Locate => None,
            Step::Compare { last, epoch } => {
                let bytes = last.and_then(|last| i32::try_from(last.size_bytes).ok()).unwrap_or(FETCH_BYTES_MAX);
                let partition = partition.with_partition_max_bytes(bytes).with_last_fetched_epoch(epoch.0);
                Some(partition.with_fetch_offset(self.end().0 - 1))
            }
            Step::Skip(from) => Some(partition.with_fetch_offset(from.0)),
            Step::Copy => Some(partition.with_fetch_offset(self.end().0)),
        }
    }

    /// Chooses the first fetch. `last` is the header of the log's last batch.
    pub(super) fn locate(&mut self, source: Located, last: Option<BatchInfo>) -> Result<(), StopCause> {
        let end = self.end();
        if source.end < end {
            return Err(StopCause::Diverged(end));
        }
        self.complete_until = self.complete_until.max(last.map(|last| last.max_timestamp));
        self.step = if end < source.first {
            Step::Skip(source.first)
        } else if source.start < end {
            Step::Compare { last, epoch: self.partition.last_record_epoch().unwrap_or(LeaderEpoch::NONE) }
        } else {
            Step::Copy
        };
        Ok(())
    }

    /// Handles its part of a response. Returns what to append.
    pub(super) fn receive<'a>(
        &mut self,
        found: &'a PartitionData,
        now: TimestampMs,
    ) -> Result<Option<Append<'a>>, Interruption> {
        let end = self.end();
        let epoch_end = Some(Offset(found.diverging_epoch.end_offset)).filter(|offset| *offset >= Offset::ZERO);
        let error = found.error_code.err();
        if epoch_end.is_some_and(|epoch_end| epoch_end < end) {
            return Err(StopCause::Diverged(end).into());
        }
        if let Step::Compare { epoch, .. } = &mut self.step
            && *epoch != LeaderEpoch::NONE
            && (epoch_end.is_some() || error == Some(ErrorCode::OffsetOutOfRange))
        {
            // A replica that was copied from a compacted log lacks the epochs without records.
            *epoch = LeaderEpoch::NONE;
            return Ok(None);
        }
        if let Some(code) = error {
            return Err(Problem::from(code).into());
        }
        let from = if let Step::Skip(from) = self.step { from } else { end };
        let read = if matches!(self.step, Step::Compare { .. }) { Batches::read_first } else { Batches::read };
        let batches = read(found.records.as_deref().unwrap_or_default(), from, self.last_epoch())?;
        if let Step::Compare { last, .. } = self.step {
            self.compare(last, &batches)?;
            if self.step == Step::Copy {
                self.record_offsets(found, now);
            }
            return Ok(None);
        }
        let append = self.continuation(from..Offset(found.high_watermark), batches, now)?;
        self.record_offsets(found, now);
        Ok(append)
    }

    fn record_offsets(&mut self, found: &PartitionData, now: TimestampMs) {
        self.source_start = Offset(found.log_start_offset);
        if self.source_end.is_none_or(|(known, _)| known.0 != found.high_watermark) {
            self.source_end = Some((Offset(found.high_watermark), now));
        }
    }

    fn compare(&mut self, own: Option<BatchInfo>, batches: &Batches<'_>) -> Result<(), StopCause> {
        // Other partitions have filled the response.
        let Some(of_source) = batches.first else { return Ok(()) };
        let is_compacted = of_source.base_offset >= self.end();
        if !is_compacted && own.is_some_and(|own| !batches.begin_with(&own)) {
            return Err(StopCause::Diverged(self.end()));
        }
        self.step = Step::Copy;
        Ok(())
    }

    /// `offsets` reach from the fetch to the source's high watermark.
    fn continuation<'a>(
        &mut self,
        offsets: Range<Offset>,
        mut batches: Batches<'a>,
        now: TimestampMs,
    ) -> Result<Option<Append<'a>>, StopCause> {
        let end = self.end();
        if batches.highest_epoch >= self.mirrored.first_epoch {
            return Err(StopCause::EpochsExhausted(batches.highest_epoch));
        }
        // DeleteRecords can put the log start inside a batch.
        let start = batches.first.map_or(offsets.start, |first| first.base_offset.min(offsets.start));
        // Even an empty archive keeps its log start, which a bucket would follow.
        let is_kept = start > end && self.mirrored.keeps_records && !(self.is_empty() && self.is_fresh);
        if batches.first.is_none() && !offsets.is_empty() {
            return Ok(None);
        }
        if start < end && !self.is_empty() {
            return Err(StopCause::Diverged(end));
        }
        if is_kept && self.has_open_transaction() {
            return Err(StopCause::MissedMarker(end));
        }
        if is_kept && batches.first.is_none() {
            batches = Batches::empty_before(start, self.last_epoch(), now);
        }
        let at = if is_kept { end } else { start };
        if at != end || self.is_empty() {
            self.synced_at = now;
        }
        let fetched = FetchedRecords { records: &batches.bytes, high_watermark: at, log_start: at };
        let has_gaps = fetched.has_gaps(at);
        // The gap before the source's log start is no sign of compaction.
        let is_compacted =
            || self.partition.config().compaction.is_some() || (!offsets.is_empty() && fetched.has_gaps(start));
        if has_gaps && is_compacted() && self.may_lack_deletions(now) {
            return Err(StopCause::MissedTombstones(end));
        }
        let has_emptied = || BatchView::parse_all(&batches.bytes).any(|batch| batch.info().record_count == 0);
        let may_lack_markers = at == end && (has_gaps || has_emptied()) && self.has_open_transaction();
        Ok(Some(Append { at, batches, has_gaps, may_lack_markers }))
    }

    /// Whether a producer's transaction may have ended so long ago that its tombstones have expired at the source.
    pub(super) fn is_old(&self, producer: &ActiveProducer, now: TimestampMs) -> bool {
        // `klamm mirror resume` resets the time since the last sync, but not the age of the records. Future timestamps count as old.
        let age_ms = now.0.saturating_sub(producer.last_timestamp.0).saturating_abs();
        Some(age_ms.max(self.unsynced_ms(now))) > self.mirrored.marker_retention_ms
    }

    /// The leader epoch for a batch that the mirror builds.
    pub(super) fn last_epoch(&self) -> LeaderEpoch {
        self.partition.last_record_epoch().unwrap_or(LeaderEpoch(0))
    }

    /// The offsets that its next append skips, because the source has deleted them. A new topic misses none.
    pub(super) fn missed(&self) -> Option<Range<i64>> {
        let Step::Skip(next) = self.step else { return None };
        (self.end() > Offset::ZERO || !self.mirrored.is_new()).then_some(self.end().0..next.0)
    }

    /// Records that the log has continued up to the batch `last`.
    pub(super) fn record_append(&mut self, last: Option<BatchInfo>, now: TimestampMs) {
        self.appended_at = Some(now);
        self.step = Step::Copy;
        self.problem = None;
        self.complete_until = self.complete_until.max(last.map(|last| last.max_timestamp));
    }

    /// Records that the source had no other high watermark when a request was sent. Does nothing before the comparison has succeeded.
    pub(super) fn confirm(&mut self, sent_at: TimestampMs) {
        let Some((source_end, _)) = self.source_end.filter(|_| matches!(self.step, Step::Copy | Step::Skip(_))) else {
            return;
        };
        self.confirmed_at = sent_at;
        let end = self.end();
        // Otherwise the next batch may fail as before.
        if end >= source_end {
            self.problem = None;
        }
        let reached = self.target.take_if(|(offset, _)| end >= *offset).map(|(_, time)| time);
        if let Some(time) = if end >= source_end { Some(sent_at) } else { reached } {
            self.synced_at = self.synced_at.max(time);
            self.complete_until = self.complete_until.max(Some(time));
        }
        self.target.get_or_insert((source_end, sent_at));
    }

    /// Whether the lag needs a newer end of the source than the fetches have returned.
    pub(super) fn needs_listed_end(&self, now: TimestampMs) -> bool {
        self.latest_source_end().is_some_and(|(_, time)| now.0 - time.0 >= LISTING_INTERVAL_MS)
    }

    pub(super) fn record_listed_end(&mut self, end: Offset, sent_at: TimestampMs) {
        self.listed_end = Some((end, sent_at));
    }

    /// Makes the next request locate it again.
    pub(super) fn reset(&mut self) {
        self.step = Step::Locate;
        self.is_requested = false;
        self.has_checked_tombstones = false;
        self.source_end = None;
        self.listed_end = None;
    }

    pub(super) fn set_problem(&mut self, problem: Problem, now: TimestampMs) {
        let since = self.problem.take().map_or(now, |(_, since)| since);
        self.problem = Some((problem, since));
    }

    /// Its problem, unless that has only just begun.
    pub(super) fn lasting_problem(&self, now: TimestampMs) -> Option<&Problem> {
        self.problem.as_ref().filter(|(_, since)| now.0 - since.0 >= PROBLEM_MS_MIN).map(|(problem, _)| problem)
    }

    /// `throttled_until` is the end of a present or recent pause for a rate or a quota.
    pub(super) fn progress(&self, now: TimestampMs, throttled_until: Option<Instant>) -> Progress {
        let latest =
            self.latest_source_end().filter(|(_, time)| self.problem.is_none() && now.0 - time.0 < SILENCE_MS_MAX);
        let source_end = latest.and(self.source_end);
        let committed = self.partition.positions().high_watermark.offset;
        let lag = latest.map(|(end, _)| end.0.saturating_sub(committed.0).max(0));
        // Records without a timestamp, or from a wrong clock, say nothing about the lag.
        let complete_until = self.complete_until.filter(|time| (TimestampMs(1)..=now).contains(time));
        let index = self.partition.topic_partition().partition;
        Progress {
            measured: usize::from(lag.is_some()),
            lag: lag.unwrap_or(0),
            lag_ms: if lag == Some(0) {
                0
            } else {
                complete_until.map_or(self.unsynced_ms(now), |time| now.0 - time.0)
            },
            unsynced_ms: self.unsynced_ms(now),
            quiet_ms: Some(source_end.map_or(0, |(_, since)| (self.confirmed_at.0 - since.0).max(0))),
            is_throttled: throttled_until.is_some() && lag != Some(0),
            problem: self.lasting_problem(now).map(|problem| format!("partition {index}: {problem}")),
        }
    }

    /// The source's high watermark, and when it was last confirmed. A listed one that is lower confirms nothing: the source may have diverged.
    fn latest_source_end(&self) -> Option<(Offset, TimestampMs)> {
        self.listed_end.max(Some((self.source_end?.0, self.confirmed_at)))
    }

    /// Whether the source's cleaner may have removed tombstones or markers that belong to records here.
    fn may_lack_deletions(&self, now: TimestampMs) -> bool {
        let behind_ms = self.unsynced_ms(now);
        let Some(compaction) = self.partition.config().compaction else {
            // A tiered copy refuses the setting if its source becomes compacted. Others exclude it, and still need all markers.
            let markers_ms = self.mirrored.marker_retention_ms.unwrap_or(i64::MAX).min(UNCOMPACTED_UNSYNCED_MS_MAX);
            return (behind_ms > UNCOMPACTED_UNSYNCED_MS_MAX && self.partition.config().tiering.is_enabled())
                || (behind_ms > markers_ms && self.has_open_transaction());
        };
        self.may_lack_tombstones(compaction.tombstone_retention, now)
    }

    /// Whether it was behind for longer than a source with this `delete.retention.ms` keeps tombstones.
    pub(super) fn may_lack_tombstones(&self, retention: Duration, now: TimestampMs) -> bool {
        let behind_ms = self.unsynced_ms(now);
        // No reader of a large topic could be faster than such a short time, so only a pause counts.
        let appended_at = self.appended_at.filter(|_| retention < TOMBSTONE_TIME_MIN);
        appended_at.map_or(behind_ms, |at| behind_ms.min(now.0 - at.0)) > unsynced_ms_max(retention)
    }

    fn has_open_transaction(&self) -> bool {
        self.partition.producers().iter().any(|producer| producer.transaction_start.is_some())
    }

    fn unsynced_ms(&self, now: TimestampMs) -> i64 {
        (now.0 - self.synced_at.max(self.mirrored.synced_at).0).max(0)
    }

    fn is_empty(&self) -> bool {
        self.partition.log_start() == self.end()
    }
}
