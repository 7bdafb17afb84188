//! The clock: the system's time, or a time that tests control.
//!
//! Invariants:
//! * [`now`](Clock::now) is the wall clock, which may jump. Use it for times that are stored or displayed;
//! * [`steady`](Clock::steady) never jumps. Use it for delays. It continues while the machine is suspended;
//! * [`settled`](Clock::settled) is for deleting data by its age;
//! * in a cluster, a clock that the majority contradicts lets nothing expire, and `now` is the majority's time;
//! * deadlines use tokio's clock, which tests can pause ([`timeout_at`](super::timeout_at)).

mod comparison;

pub use comparison::WrongClock;

use crate::runtime::logging::{info, warn};
use crate::system::time_since_boot;
use crate::types::BrokerId;
use crate::types::TimestampMs;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Smaller jumps ahead apply at once: clocks are adjusted by up to a minute from time to time, and that expires no data too early.
const STEP_MS_MAX: i64 = 60_000;
/// How long a larger jump ahead is ignored, in case it is a mistake. Expired data occupies the disk for that much longer.
const SETTLES_AFTER_MS: i64 = 60 * 60_000;
/// A shorter pause, such as a night or a holiday, is no reason to suspect the clock.
const SUSPECT_PAUSE: Duration = Duration::from_secs(30 * 24 * 3600);

/// A clock. Cheap to clone. Clones of a manual clock show the same time.
#[derive(Clone, Debug)]
pub struct Clock(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    source: TimeSource,
    settled: Mutex<Settled>,
    late_start: Mutex<Option<LateStart>>,
    /// While this clock is outvoted: the offset of the majority's time from the steady clock.
    majority_ahead_ms: AtomicI64,
    comparison: Mutex<(Trust, Vec<WrongClock>)>,
}

const NOT_OUTVOTED: i64 = i64::MIN;

/// Whether data may expire by the wall clock.
#[derive(Clone, Copy, Debug, Default)]
enum Trust {
    /// There are no clocks to compare it with.
    #[default]
    Always,
    /// While it has about this offset from the steady clock.
    AtOffset(i64),
    Never,
}

/// A start long after the previous process has ended, unless the clock is wrong.
#[derive(Clone, Copy, Debug)]
struct LateStart {
    /// The last wall-clock time of the previous process.
    previous: TimestampMs,
    /// The start, in steady time.
    at: i64,
}

#[derive(Debug)]
enum TimeSource {
    System,
    /// With `since`, it also advances with tokio's clock.
    Manual {
        steady: AtomicI64,
        ahead: AtomicI64,
        since: Option<tokio::time::Instant>,
    },
}

/// The offset of the wall clock from the steady clock that [`Clock::settled`] applies.
#[derive(Debug)]
struct Settled {
    ahead_ms: i64,
    /// When a larger offset was first noticed, in steady time.
    jumped_at: Option<i64>,
}

impl Clock {
    /// A start after a longer pause is treated like a jump ahead.
    pub const PAUSE_MAX: Duration = Duration::from_secs(3600);

    /// The system's clock.
    pub fn system() -> Clock {
        Clock::new(TimeSource::System)
    }

    /// A clock that shows `start` until it is [advanced](Clock::advance).
    pub fn manual(start: TimestampMs) -> Clock {
        Clock::new(TimeSource::Manual { steady: AtomicI64::new(start.0), ahead: AtomicI64::new(0), since: None })
    }

    /// A manual clock that advances with tokio's paused clock.
    #[cfg(debug_assertions)]
    pub fn simulated() -> Clock {
        let since = Some(tokio::time::Instant::now());
        Clock::new(TimeSource::Manual { steady: AtomicI64::new(0), ahead: AtomicI64::new(0), since })
    }

    fn new(source: TimeSource) -> Clock {
        let ahead_ms = source.now() - source.steady();
        let settled = Mutex::new(Settled { ahead_ms, jumped_at: None });
        Clock(Arc::new(Inner {
            source,
            settled,
            late_start: Mutex::default(),
            majority_ahead_ms: AtomicI64::new(NOT_OUTVOTED),
            comparison: Mutex::default(),
        }))
    }

    /// The wall-clock time.
    pub fn now(&self) -> TimestampMs {
        match self.0.majority_ahead_ms.load(Ordering::Relaxed) {
            NOT_OUTVOTED => self.own_time(),
            ahead_ms => TimestampMs(self.0.source.steady().saturating_add(ahead_ms)),
        }
    }

    /// The wall-clock time of this machine, even if other nodes contradict it.
    pub fn own_time(&self) -> TimestampMs {
        TimestampMs(self.0.source.now())
    }

    /// Lets nothing expire before the next [comparison](Clock::compare).
    pub fn await_comparison(&self) {
        self.0.comparison.lock().0 = Trust::Never;
    }

    /// Compares this clock with the current times of other nodes; `None` if the cluster compares no clocks.
    pub fn compare(&self, local: BrokerId, others: Option<Vec<(BrokerId, TimestampMs)>>) {
        let (trust, wrong) = &mut *self.0.comparison.lock();
        let Some(mut clocks) = others else {
            (*trust, *wrong) = Default::default();
            return self.0.majority_ahead_ms.store(NOT_OUTVOTED, Ordering::Relaxed);
        };
        let (own, steady) = (self.own_time(), self.0.source.steady());
        clocks.push((local, own));
        let majority;
        (majority, *wrong) = comparison::compare(&clocks);
        let Some(majority) = majority else { return };
        let Some(WrongClock { ahead_ms, .. }) = wrong.iter().find(|one| one.node == local) else {
            *trust = Trust::AtOffset(own.0 - steady);
            return self.0.majority_ahead_ms.store(NOT_OUTVOTED, Ordering::Relaxed);
        };
        *trust = Trust::Never;
        if self.0.majority_ahead_ms.swap(majority.0.saturating_sub(steady), Ordering::Relaxed) == NOT_OUTVOTED {
            warn!(
                seconds = ahead_ms / 1000,
                "system clock disagrees with the other nodes; deleting nothing by age until it is corrected"
            );
        }
    }

    /// The result of the last comparison.
    pub fn wrong_clocks(&self) -> Vec<WrongClock> {
        self.0.comparison.lock().1.clone()
    }

    /// Whether data may expire. Otherwise, the [settled](Clock::settled) time is 0.
    pub fn is_trusted(&self) -> bool {
        let source = &self.0.source;
        match self.0.comparison.lock().0 {
            Trust::Always => true,
            Trust::AtOffset(ahead_ms) => {
                ahead_ms.abs_diff(source.now() - source.steady()) <= comparison::DIFFERENCE_MS_MAX
            }
            Trust::Never => false,
        }
    }

    /// Milliseconds since an arbitrary moment, which is the same for all clones.
    pub fn steady(&self) -> TimestampMs {
        TimestampMs(self.0.source.steady())
    }

    /// The time for deciding which data has expired. It follows the wall clock, but ignores a jump ahead for an hour after noticing it.
    /// This leaves time to correct a wrong clock before data is deleted.
    pub fn settled(&self) -> TimestampMs {
        self.settled_for(Duration::MAX)
    }

    /// As [`settled`](Clock::settled), for data that is kept for `retention`. A [late start](Clock::continue_from) is ignored for no longer
    /// than that. By then the earlier data has expired by any clock, and new data must not fill the disk.
    pub fn settled_for(&self, retention: Duration) -> TimestampMs {
        let settled = self.ignore_jump();
        if !self.is_trusted() {
            return TimestampMs(0);
        }
        let Some(LateStart { previous, at }) = *self.0.late_start.lock() else { return settled };
        let elapsed_ms = self.0.source.steady() - at;
        if elapsed_ms >= SETTLES_AFTER_MS || i128::from(elapsed_ms) >= retention.as_millis() as i128 {
            return settled;
        }
        settled.min(TimestampMs(previous.0 + elapsed_ms))
    }

    /// Lets [`settled`](Clock::settled) treat a long time since `previous`, the last time of the previous process, like a jump ahead.
    pub fn continue_from(&self, previous: TimestampMs) {
        let pause = Duration::from_millis(u64::try_from(self.now().0.saturating_sub(previous.0)).unwrap_or(0));
        if pause <= Clock::PAUSE_MAX {
            return;
        }
        let seconds = pause.as_secs();
        if pause > SUSPECT_PAUSE {
            info!(
                seconds,
                "data directory was last written long ago by the system clock; data that has expired since is kept for another hour. If \
                 the clock is wrong, correct it by then, and before the next start"
            );
        } else {
            info!(seconds, "data that has expired while the broker was stopped is kept for another hour");
        }
        *self.0.late_start.lock() = Some(LateStart { previous, at: self.0.source.steady() });
    }

    fn ignore_jump(&self) -> TimestampMs {
        let (now, steady) = (self.0.source.now(), self.0.source.steady());
        let mut settled = self.0.settled.lock();
        let jump_ms = (now - steady).saturating_sub(settled.ahead_ms);
        if jump_ms > STEP_MS_MAX {
            if settled.jumped_at.is_none() {
                warn!(
                    seconds = jump_ms / 1000,
                    "system clock jumped ahead; data that expired because of this is kept for another hour. If the clock is wrong, \
                     correct it by then"
                );
            }
            if steady - *settled.jumped_at.get_or_insert(steady) < SETTLES_AFTER_MS {
                return TimestampMs(steady.saturating_add(settled.ahead_ms));
            }
        }
        *settled = Settled { ahead_ms: now - steady, jumped_at: None };
        TimestampMs(now)
    }

    /// Advances a manual clock.
    ///
    /// # Panics
    /// If this is the system's clock.
    pub fn advance(&self, by: Duration) {
        let (steady, _) = self.0.source.manual();
        steady.fetch_add(i64::try_from(by.as_millis()).unwrap_or(i64::MAX), Ordering::SeqCst);
    }

    /// Sets the wall-clock time of a manual clock. The steady clock does not change.
    ///
    /// # Panics
    /// If this is the system's clock.
    pub fn set(&self, now: TimestampMs) {
        let (_, ahead) = self.0.source.manual();
        ahead.store(now.0 - self.0.source.steady(), Ordering::SeqCst);
    }
}

impl TimeSource {
    fn now(&self) -> i64 {
        match self {
            TimeSource::System => {
                let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
            }
            TimeSource::Manual { ahead, .. } => self.steady() + ahead.load(Ordering::SeqCst),
        }
    }

    fn steady(&self) -> i64 {
        match self {
            TimeSource::System => i64::try_from(time_since_boot().as_millis())
                .expect("the machine started less than 292 million years ago"),
            TimeSource::Manual { steady, since, .. } => {
                steady.load(Ordering::SeqCst) + since.map_or(0, |since| since.elapsed().as_millis() as i64)
            }
        }
    }

    fn manual(&self) -> (&AtomicI64, &AtomicI64) {
        match self {
            TimeSource::System => panic!("the system's clock cannot be set"),
            TimeSource::Manual { steady, ahead, .. } => (steady, ahead),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);
    const YEAR_MS: i64 = 365 * 24 * 60 * 60_000;

    #[test]
    fn a_jump_ahead_expires_nothing_for_an_hour_and_a_jump_back_applies_at_once() {
        let start = TimestampMs(2 * YEAR_MS);
        let clock = Clock::manual(start);
        let after = |ms: i64| TimestampMs(start.0 + ms);
        clock.set(after(50_000));
        assert_eq!(clock.settled(), after(50_000), "a step");

        clock.set(after(YEAR_MS));
        assert_eq!((clock.now(), clock.steady(), clock.settled()), (after(YEAR_MS), start, after(50_000)));
        clock.advance(59 * MINUTE);
        assert_eq!(clock.settled(), after(50_000 + 59 * 60_000), "time passes normally");
        clock.set(after(59 * 60_000));
        assert_eq!(clock.settled(), after(59 * 60_000), "the clock was corrected");

        clock.set(after(YEAR_MS));
        assert_eq!(clock.settled(), after(59 * 60_000));
        clock.advance(60 * MINUTE);
        assert_eq!(clock.settled(), after(YEAR_MS + 60 * 60_000), "the clock was not corrected");

        clock.set(start);
        assert_eq!(clock.settled(), start);
    }

    #[test]
    fn the_systems_clocks_advance() {
        let clock = Clock::system();
        let (now, steady) = (clock.now(), clock.steady());
        assert!(clock.steady() >= steady && clock.settled() >= now);
    }
}
