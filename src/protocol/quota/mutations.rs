//! The quota for metadata changes (KIP-599).
//!
//! Invariants:
//! * a strict quota admits a change of any size as long as there is no debt, and otherwise none. A permissive quota admits every change and
//!   reports the throttle time;
//! * if a decision is retried, [`MutationQuota::begin`] returns the tokens of the abandoned attempt.
//!
//! `controller` takes tokens for each topic, and `server::api` reads the throttle time. Modelled on Kafka's `ControllerMutationQuotaManager`,
//! `StrictControllerMutationQuota` and `PermissiveControllerMutationQuota`.

use super::bucket::Bucket;
use super::rules::Share;
use super::{ClientQuotas, make_room};
use crate::types::TimestampMs;
use std::time::Duration;

/// What to do with a change that exceeds the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaStrictness {
    /// Reject it.
    Strict,
    /// Apply it and throttle the client, because older clients do not know the error code of a rejection.
    Permissive,
}

/// A change was rejected because it exceeds the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exceeded;

/// The quota for the changes of one request.
#[derive(Debug)]
pub struct MutationQuota<'a> {
    limited: Option<Limited<'a>>,
}

#[derive(Debug)]
struct Limited<'a> {
    quotas: &'a ClientQuotas,
    share: Share,
    limit: f64,
    strictness: QuotaStrictness,
    now: TimestampMs,
    taken: f64,
    pause: Option<Duration>,
}

impl<'a> MutationQuota<'a> {
    /// A quota without a limit.
    pub fn unlimited() -> MutationQuota<'a> {
        MutationQuota { limited: None }
    }

    pub(super) fn new(
        quotas: &'a ClientQuotas,
        share: Share,
        limit: f64,
        strictness: QuotaStrictness,
        now: TimestampMs,
    ) -> MutationQuota<'a> {
        MutationQuota { limited: Some(Limited { quotas, share, limit, strictness, now, taken: 0.0, pause: None }) }
    }

    /// Starts a decision, and returns the tokens that an abandoned attempt took.
    pub fn begin(&mut self) {
        let Some(limited) = &mut self.limited else { return };
        let taken = std::mem::take(&mut limited.taken);
        if taken > 0.0 {
            limited.with_bucket(|bucket, limit, now| bucket.take(-taken, limit, now));
        }
        limited.pause = None;
    }

    /// Takes tokens for creating or deleting partitions.
    ///
    /// # Errors
    /// [`Exceeded`] if the change must be rejected.
    pub fn take(&mut self, partitions: usize) -> Result<(), Exceeded> {
        let Some(limited) = &mut self.limited else { return Ok(()) };
        let strictness = limited.strictness;
        // Partition counts are far below 2^53, so the cast is exact.
        let count = partitions as f64;
        let pause = limited.with_bucket(|bucket, limit, now| match strictness {
            QuotaStrictness::Strict => {
                let pause = bucket.throttle_time(limit, now);
                if pause.is_none() {
                    bucket.take(count, limit, now);
                }
                pause
            }
            QuotaStrictness::Permissive => {
                bucket.take(count, limit, now);
                bucket.throttle_time(limit, now)
            }
        });
        let is_refused = pause.is_some() && strictness == QuotaStrictness::Strict;
        if !is_refused {
            limited.taken += count;
        }
        limited.pause = pause.or(limited.pause);
        if is_refused { Err(Exceeded) } else { Ok(()) }
    }

    /// The remaining throttle time at `now`.
    pub fn pause(&self, now: TimestampMs) -> Duration {
        let Some(limited) = &self.limited else { return Duration::ZERO };
        let passed = u64::try_from(now.0.saturating_sub(limited.now.0)).unwrap_or(0);
        limited.pause.unwrap_or_default().saturating_sub(Duration::from_millis(passed))
    }
}

impl Limited<'_> {
    fn with_bucket<T>(&self, work: impl FnOnce(&mut Bucket, f64, TimestampMs) -> T) -> T {
        let mut buckets = self.quotas.mutations.lock();
        make_room(&mut buckets, self.now);
        let windows = self.quotas.mutation_windows;
        let bucket = buckets.entry(self.share.clone()).or_insert_with(|| Bucket::new(windows, self.limit, self.now));
        work(bucket, self.limit, self.now)
    }
}
