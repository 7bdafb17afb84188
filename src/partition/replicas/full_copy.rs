//! Decides whether a follower of a compacted log may have missed tombstones or transaction markers.
//!
//! The leader's cleaner removes both `delete.retention.ms` after it has first seen them. A follower that has an older value of the key, or
//! the records of the transaction, and then copies only a gap, would keep them. It continues over a gap in two cases:
//! * too little time has passed: the missing records were appended after its newest one, and first cleaned after it began to copy;
//! * it copies the whole log from one leader, which keeps tombstones and markers for it. So a long copy does not start again forever.
//!
//! Otherwise it copies the whole log again. This is pure state; `follower` updates it. Apache Kafka keeps the deleted keys.
//!
//! Only the current `delete.retention.ms` is known. If it was lowered and raised again while the follower was away, tombstones can be
//! missed.

use crate::config::LogConfig;
use crate::types::TimestampType;
use crate::types::{LeaderEpoch, TimestampMs};
use std::time::Duration;

/// How long after the last fetch of a full copy the leader keeps tombstones for it. The follower relies on half of this time.
pub(super) const FULL_COPY_PAUSE_MAX: Duration = Duration::from_secs(60 * 60);

/// The state of a follower that began with an empty log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FullCopy {
    began: TimestampMs,
    /// While the leader keeps tombstones for this copy: its epoch, and the time of the last request that it has answered.
    held: Option<(LeaderEpoch, TimestampMs)>,
}

impl FullCopy {
    pub(crate) fn begin(epoch: LeaderEpoch, now: TimestampMs) -> FullCopy {
        FullCopy { began: now, held: Some((epoch, now)) }
    }

    /// Handles a response of the leader.
    pub(super) fn record_response(&mut self, epoch: LeaderEpoch, now: TimestampMs) {
        self.held = self.is_held(epoch, now).then_some((epoch, now));
    }

    /// Handles that the follower has reached the leader's high watermark.
    pub(super) fn complete(&mut self) {
        self.held = None;
    }

    /// Whether the leader of this epoch still has all tombstones and markers that this copy needs.
    pub(super) fn is_intact(&self, config: &LogConfig, epoch: LeaderEpoch, now: TimestampMs) -> bool {
        self.is_held(epoch, now) || are_tombstones_kept(config, elapsed(self.began, now))
    }

    fn is_held(&self, epoch: LeaderEpoch, now: TimestampMs) -> bool {
        self.held.is_some_and(|(held, at)| held == epoch && elapsed(at, now) < FULL_COPY_PAUSE_MAX / 2)
    }
}

/// Whether the leader still has all tombstones and markers that were appended after a record with this timestamp.
pub(super) fn is_recent(config: &LogConfig, timestamp: TimestampMs, now: TimestampMs) -> bool {
    let ahead_max = match config.timestamp_type {
        TimestampType::CreateTime => config.timestamp_after_max,
        TimestampType::LogAppendTime => Duration::ZERO,
    };
    let appended = timestamp.0.saturating_sub(i64::try_from(ahead_max.as_millis()).unwrap_or(i64::MAX));
    are_tombstones_kept(config, elapsed(TimestampMs(appended), now))
}

/// Whether tombstones of this age are certainly kept. Half of their retention is left for clocks that differ, and for the duration of a
/// round of the cleaner. A topic that is no longer compacted had an unknown retention.
fn are_tombstones_kept(config: &LogConfig, age: Duration) -> bool {
    config.compaction.is_some_and(|compaction| age < compaction.tombstone_retention / 2)
}

/// The time since `then`; the largest duration if the clock was set back by more than a minute.
fn elapsed(then: TimestampMs, now: TimestampMs) -> Duration {
    match now.0.saturating_sub(then.0) {
        ..-60_000 => Duration::MAX,
        milliseconds => Duration::from_millis(milliseconds.max(0).unsigned_abs()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Compaction;

    fn minute(count: i64) -> TimestampMs {
        TimestampMs(1_795_500_000_000 + count * 60_000)
    }

    fn retaining(minutes: u64) -> LogConfig {
        let tombstone_retention = Duration::from_secs(minutes * 60);
        let compaction =
            Compaction { dirty_millionths_min: 0, lag_min: Duration::ZERO, lag_max: None, tombstone_retention };
        let timestamp_after_max = Duration::from_secs(3600);
        LogConfig { compaction: Some(compaction), timestamp_after_max, ..LogConfig::default() }
    }

    #[test]
    fn a_record_is_recent_only_if_its_timestamp_proves_it() {
        let day = retaining(24 * 60);
        assert!(is_recent(&day, minute(0), minute(10 * 60)));
        assert!(!is_recent(&day, minute(0), minute(11 * 60)), "the producer's clock may have been an hour ahead");
        assert!(!is_recent(&day, minute(70), minute(0)), "the clock was set back");
        assert!(!is_recent(&day, TimestampMs::NONE, minute(0)));
        let any_timestamp = LogConfig { timestamp_after_max: Duration::from_millis(i64::MAX as u64), ..day.clone() };
        assert!(!is_recent(&any_timestamp, minute(0), minute(1)));
        let appended = LogConfig { timestamp_type: TimestampType::LogAppendTime, ..any_timestamp };
        assert!(is_recent(&appended, minute(0), minute(11 * 60)));
        assert!(!is_recent(&LogConfig { compaction: None, ..day }, minute(0), minute(1)));
    }

    #[test]
    fn a_copy_may_take_longer_than_the_retention_only_with_one_leader_and_without_a_long_pause() {
        let (config, epoch) = (retaining(10), LeaderEpoch(3));
        let mut copy = FullCopy::begin(epoch, minute(0));
        assert!(copy.is_intact(&config, LeaderEpoch(4), minute(4)));
        (1..=5).for_each(|step| copy.record_response(epoch, minute(20 * step)));
        assert!(copy.is_intact(&config, epoch, minute(110)));
        assert!(!copy.is_intact(&config, LeaderEpoch(4), minute(110)));
        let (mut paused, mut complete) = (copy, copy);
        paused.record_response(epoch, minute(140));
        assert!(!paused.is_intact(&config, epoch, minute(141)));
        complete.complete();
        assert!(!complete.is_intact(&config, epoch, minute(110)));
    }
}
