//! The deadlines of groups and transactions.
//!
//! Invariant: the waiting task wakes shortly before the first deadline, at the deadline, and when an earlier one is added. Without
//! deadlines it sleeps.

use klamm_base::runtime::{READ_WITHIN, overdue_by};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

#[derive(Debug)]
pub struct Timers<Id> {
    waiting: Mutex<BTreeSet<(Instant, Id)>>,
    earlier: Notify,
    /// When the waiting task last ran.
    ran_at: Mutex<Instant>,
}

/// Why the waiting task has woken.
#[derive(Debug, PartialEq, Eq)]
pub enum Wake<Id> {
    /// A deadline has passed.
    Due(Id),
    /// The process was paused, or had no processor, and is late by this time. Reported before the deadlines that passed meanwhile.
    Paused(Duration),
}

impl<Id> Default for Timers<Id> {
    fn default() -> Self {
        Timers { waiting: Mutex::default(), earlier: Notify::new(), ran_at: Mutex::new(Instant::now()) }
    }
}

impl<Id: Ord> Timers<Id> {
    pub fn add(&self, at: Instant, id: Id) {
        let mut waiting = self.waiting.lock();
        let is_first = waiting.first().is_none_or(|(first, _)| at < *first);
        waiting.insert((at, id));
        drop(waiting);
        if is_first {
            self.earlier.notify_one();
        }
    }

    /// Waits for the next deadline, or for the end of a pause. Only one task may wait.
    pub async fn next(&self) -> Wake<Id> {
        loop {
            let first = self.waiting.lock().first().map(|(at, _)| *at);
            let Some(at) = first else {
                self.earlier.notified().await;
                continue;
            };
            let now = Instant::now();
            // If a pause ends just before a deadline, requests that arrived during the pause may be unread.
            let wake_at = at.checked_sub(READ_WITHIN).filter(|before| *before > now).unwrap_or(at);
            if wake_at > now {
                tokio::select! {
                    biased;
                    () = sleep_until(wake_at) => {}
                    () = self.earlier.notified() => continue,
                }
            }
            if let Some(late) = self.paused_since(wake_at) {
                return Wake::Paused(late);
            }
            if wake_at == at
                && let Some((_, id)) = self.waiting.lock().pop_first()
            {
                return Wake::Due(id);
            }
        }
    }

    /// By how much the task woke too late. Deadlines that passed while it was working do not count.
    fn paused_since(&self, wake_at: Instant) -> Option<Duration> {
        let ran_at = std::mem::replace(&mut *self.ran_at.lock(), Instant::now());
        overdue_by(wake_at).filter(|_| wake_at > ran_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn deadlines_are_reported_on_time_and_in_order() {
        let timers = Timers::<&str>::default();
        let now = Instant::now();
        timers.add(now + 3 * SECOND, "late");
        timers.add(now + SECOND, "early");
        assert_eq!((timers.next().await, now.elapsed()), (Wake::Due("early"), SECOND));
        let earlier = async {
            tokio::time::sleep(SECOND / 2).await;
            timers.add(Instant::now() + SECOND / 2, "between");
        };
        let (next, ()) = tokio::join!(timers.next(), earlier);
        assert_eq!((next, now.elapsed()), (Wake::Due("between"), 2 * SECOND));
        assert_eq!((timers.next().await, now.elapsed()), (Wake::Due("late"), 3 * SECOND));
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_is_reported_before_deadlines_even_if_it_ends_in_time() {
        let timers = Timers::<&str>::default();
        let now = Instant::now();
        for (deadline, paused) in [(10_000, 14_000), (30_000, 29_900), (50_000, 60_000)] {
            let deadline = now + Duration::from_millis(deadline);
            let paused = now + Duration::from_millis(paused);
            timers.add(deadline, "first");
            timers.add(deadline, "second");
            let pause = async {
                tokio::task::yield_now().await;
                advance(paused - Instant::now()).await;
            };
            let (next, ()) = tokio::join!(timers.next(), pause);
            assert!(matches!(next, Wake::Paused(late) if late >= SECOND), "{next:?}");
            assert_eq!([timers.next().await, timers.next().await], [Wake::Due("first"), Wake::Due("second")]);
        }
    }
}
