//! A queue of the partitions that must be synced in place, ordered by due time.
//!
//! Invariants:
//! * only one thread at a time syncs a partition. If another sync is requested meanwhile, the partition goes to the end of the queue;
//! * a sync covers all records that were appended before it was requested;
//! * syncs that requests wait for come first, and always have threads left for them.
//!
//! Appends request syncs, and so does the search for old records. [`Maintenance::flush_due`](crate::Maintenance::flush_due) performs them
//! on the blocking pool.

use crate::runtime::logging::{info, warn};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How many threads of the blocking pool may sync partitions.
const THREADS_MAX: usize = 16;
/// How many of them may perform background syncs, which no request waits for.
const BACKGROUND_THREADS_MAX: usize = 2;

/// How many background syncs justify another thread.
const WORTH_A_THREAD: usize = 16;

/// The minimum interval between background syncs. Each costs at least 50 µs of CPU time, however little there is to sync: a thousand
/// partitions with a record now and then would otherwise keep the disk busy.
const BACKGROUND_PAUSE: Duration = Duration::from_millis(2);
/// How long this interval may delay a background sync.
const BACKGROUND_WAIT_MAX: Duration = Duration::from_secs(5);
/// A running thread also performs the syncs that are due within this time.
const AHEAD: Duration = Duration::from_millis(50);

/// If this many background syncs are due, one sync of the file system is cheaper.
const BACKLOG_MIN: usize = 500;
/// Lets the queue drop the partitions that such a sync has covered.
const BACKLOG_PAUSE: Duration = Duration::from_secs(1);

/// Longer than [`AHEAD`], so that a thread does not retry in a loop.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// How late a background sync must be before a warning is logged.
const LATE: Duration = Duration::from_secs(10);

/// When a partition must be synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Due {
    /// Immediately, because a request waits for it.
    Now,
    /// In the background, at this time.
    At(Instant),
}

/// Partitions with the same due time are synced in the order of their requests.
type Key = (Due, u64);

/// The state of a partition in the queue.
#[derive(Debug, Default)]
pub(crate) enum FlushState {
    #[default]
    Idle,
    Queued(Key),
    /// A sync is running. Another one may have been requested since it started.
    Running(Due, Option<Due>),
}

/// How many threads are needed now, and when to check again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DueFlushes {
    /// The number of threads to start.
    pub threads: usize,
    /// When the next sync is due; `None` if none is queued.
    pub next: Option<Instant>,
}

/// An item of a [`FlushQueue`], which stores its state for the queue.
pub(crate) trait Flushable {
    fn flush_state(&self) -> &Mutex<FlushState>;
}

#[derive(Debug)]
pub(crate) struct FlushQueue<P> {
    /// How long after its append a record is synced in the background; `None` disables background syncs.
    delay: Option<Duration>,
    queue: Mutex<Queue<Arc<P>>>,
    requested: Notify,
    is_late: AtomicBool,
    /// When the last backlog was synced. Locked meanwhile.
    backlog_synced_at: Mutex<Option<Instant>>,
}

impl<P: Flushable> FlushQueue<P> {
    /// An empty queue. With a `delay`, records are synced that long after their append even if no request waits for it.
    pub(crate) fn new(delay: Option<Duration>) -> FlushQueue<P> {
        FlushQueue {
            delay,
            queue: Mutex::default(),
            requested: Notify::new(),
            is_late: AtomicBool::new(false),
            backlog_synced_at: Mutex::default(),
        }
    }

    /// Requests a sync that acknowledgements or readers wait for.
    pub(crate) fn request(&self, partition: &Arc<P>) {
        self.enqueue(partition, Due::Now);
    }

    /// Requests a background sync of a partition with unsynced records.
    pub(crate) fn request_in_background(&self, partition: &Arc<P>) {
        if let Some(delay) = self.delay {
            let at = self.queue.lock().background_turn(Instant::now() + delay);
            self.enqueue(partition, Due::At(at));
        }
    }

    /// Requests a background sync whose delay has passed.
    pub(crate) fn request_overdue(&self, partition: &Arc<P>) {
        self.enqueue(partition, Due::At(Instant::now()));
    }

    /// Requests a sync after a pause, for a partition whose sync could not begin.
    pub(crate) fn request_retry(&self, partition: &Arc<P>) {
        self.enqueue(partition, Due::At(Instant::now() + RETRY_PAUSE));
    }

    fn enqueue(&self, partition: &Arc<P>, due: Due) {
        let mut state = partition.flush_state().lock();
        match &mut *state {
            FlushState::Idle => {}
            FlushState::Queued(key) => {
                // If the entry is gone, a thread has just taken it, and starts the sync after this lock is released.
                if key.0 <= due || self.queue.lock().remove(*key).is_none() {
                    return;
                }
            }
            FlushState::Running(_, again) => {
                *again = Some(again.map_or(due, |again| again.min(due)));
                return;
            }
        }
        let (key, is_first) = self.queue.lock().push(due, partition.clone());
        *state = FlushState::Queued(key);
        drop(state);
        if is_first || due == Due::Now {
            self.requested.notify_one();
        }
    }

    /// Takes the partition that is due first; `None` if none is due, or enough threads are running.
    pub(crate) fn begin(&self) -> Option<Arc<P>> {
        let (due, partition) = self.queue.lock().take(Instant::now())?;
        *partition.flush_state().lock() = FlushState::Running(due, None);
        Some(partition)
    }

    /// Ends the sync of a partition that was taken by [`begin`](FlushQueue::begin).
    pub(crate) fn end(&self, partition: Arc<P>) {
        let state = partition.flush_state();
        let mut state = state.lock();
        let FlushState::Running(due, again) = *state else { unreachable!("its sync was running") };
        let mut queue = self.queue.lock();
        queue.finish(due);
        // No notification is needed: the thread that has ended this sync checks the queue again.
        *state = again.map_or(FlushState::Idle, |again| FlushState::Queued(queue.push(again, partition.clone()).0));
    }

    /// Calls `sync` with the partitions whose background syncs are due, if they are many and no request waits. They stay in the queue.
    pub(crate) fn sync_backlog(&self, sync: impl FnOnce(Vec<Arc<P>>)) {
        let is_due = |at: &Option<Instant>| at.is_none_or(|at| at.elapsed() >= BACKLOG_PAUSE);
        let Some(mut synced_at) = self.backlog_synced_at.try_lock().filter(|at| is_due(at)) else { return };
        let Some(backlog) = self.queue.lock().take_backlog(Instant::now()) else { return };
        sync(backlog);
        self.queue.lock().finish(Due::At(Instant::now()));
        *synced_at = Some(Instant::now());
    }

    /// How many threads are needed besides the `started` ones.
    pub(crate) fn due(&self, started: usize) -> DueFlushes {
        self.queue.lock().due(Instant::now(), started)
    }

    /// Waits until a sync is requested.
    pub(crate) async fn requested(&self) {
        self.requested.notified().await;
    }

    /// Checks how long a record waited for its sync, and logs when the disk falls behind and when it has caught up.
    pub(super) fn check_age(&self, age: Duration) {
        let Some(delay) = self.delay else { return };
        if age > delay + LATE {
            if !self.is_late.swap(true, Ordering::Relaxed) {
                warn!(seconds = age.as_secs(), "disk is too slow: records were synced late");
            }
        } else if age < delay + LATE / 2 && self.is_late.swap(false, Ordering::Relaxed) {
            info!("disk has caught up: records are synced in time again");
        }
    }
}

/// The queued items.
#[derive(Debug)]
struct Queue<T> {
    waiting: BTreeMap<Key, T>,
    asked: u64,
    threads: usize,
    background_threads: usize,
    /// When the next background sync may be due.
    background_from: Option<Instant>,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Queue { waiting: BTreeMap::new(), asked: 0, threads: 0, background_threads: 0, background_from: None }
    }
}

impl<T> Queue<T> {
    /// Adds an item. Also returns whether it is now the first one.
    fn push(&mut self, due: Due, item: T) -> (Key, bool) {
        let key = (due, self.asked);
        self.asked += 1;
        let is_first = self.waiting.first_key_value().is_none_or(|(first, _)| key < *first);
        self.waiting.insert(key, item);
        (key, is_first)
    }

    fn remove(&mut self, key: Key) -> Option<T> {
        self.waiting.remove(&key)
    }

    /// The due time of a background sync that is requested for `wanted`.
    fn background_turn(&mut self, wanted: Instant) -> Instant {
        let at = self.background_from.map_or(wanted, |from| from.clamp(wanted, wanted + BACKGROUND_WAIT_MAX));
        self.background_from = Some(at + BACKGROUND_PAUSE);
        at
    }

    fn take(&mut self, now: Instant) -> Option<(Due, T)> {
        let first = self.waiting.first_entry()?;
        let (due, _) = *first.key();
        if let Due::At(at) = due {
            if at > now + AHEAD || self.background_threads >= BACKGROUND_THREADS_MAX {
                return None;
            }
            self.background_threads += 1;
        }
        self.threads += 1;
        Some((due, first.remove()))
    }

    /// The caller then counts as a background thread.
    fn take_backlog(&mut self, now: Instant) -> Option<Vec<T>>
    where
        T: Clone,
    {
        let due = || self.waiting.iter().take_while(|((due, _), _)| matches!(due, Due::At(at) if *at <= now));
        due().nth(BACKLOG_MIN - 1)?;
        let backlog = due().map(|(_, item)| item.clone()).collect();
        self.threads += 1;
        self.background_threads += 1;
        Some(backlog)
    }

    fn finish(&mut self, due: Due) {
        self.threads -= 1;
        self.background_threads -= usize::from(due != Due::Now);
    }

    fn due(&self, now: Instant, started: usize) -> DueFlushes {
        let keys = || self.waiting.keys().map(|(due, _)| *due);
        let awaited = keys().take_while(|due| *due == Due::Now).take(THREADS_MAX).count();
        let mut others = keys().skip_while(|due| *due == Due::Now).peekable();
        let next = match others.peek() {
            Some(Due::At(at)) if self.background_threads < BACKGROUND_THREADS_MAX => Some(*at),
            _ => None,
        };
        let overdue = others.take_while(|due| *due <= Due::At(now)).take(BACKGROUND_THREADS_MAX * WORTH_A_THREAD);
        let background = overdue.count().div_ceil(WORTH_A_THREAD).saturating_sub(self.background_threads);
        let without_work = started.saturating_sub(self.threads);
        let threads = (awaited + background).saturating_sub(without_work).min(THREADS_MAX.saturating_sub(started));
        DueFlushes { threads, next: next.filter(|at| *at > now) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn awaited_syncs_come_first_and_background_syncs_when_they_are_due() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        assert!(queue.push(Due::At(now + 200 * MS), "later").1);
        assert!(queue.push(Due::At(now + 100 * MS), "soon").1);
        assert_eq!(queue.due(now, 0), DueFlushes { threads: 0, next: Some(now + 100 * MS) });
        assert!(queue.take(now).is_none());
        assert!(queue.push(Due::Now, "awaited").1);
        assert!(!queue.push(Due::Now, "awaited, too").1);
        assert_eq!(queue.due(now, 0), DueFlushes { threads: 2, next: Some(now + 100 * MS) });
        assert_eq!(queue.due(now, 1).threads, 1, "one thread has not started its sync yet");
        let mut taken = |now| queue.take(now).map(|(_, item)| item);
        assert_eq!([taken(now), taken(now), taken(now)], [Some("awaited"), Some("awaited, too"), None]);
        assert_eq!([taken(now + 100 * MS), taken(now + 100 * MS)], [Some("soon"), None]);
    }

    #[test]
    fn background_syncs_leave_threads_to_awaited_ones() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        for at in 0..40 {
            queue.push(Due::At(now), at);
        }
        assert_eq!(queue.due(now, 0), DueFlushes { threads: 2, next: None });
        assert!(queue.take(now).is_some() && queue.take(now).is_some() && queue.take(now).is_none());
        for at in 0..40 {
            queue.push(Due::Now, at);
        }
        assert_eq!(queue.due(now, 2).threads, THREADS_MAX - 2);
        assert_eq!(queue.take(now), Some((Due::Now, 0)));
    }

    #[test]
    fn many_overdue_syncs_are_a_backlog_which_never_delays_an_awaited_one() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        (1..BACKLOG_MIN).for_each(|at| _ = queue.push(Due::At(now), at));
        queue.push(Due::At(now + MS), 0);
        assert_eq!(queue.take_backlog(now), None);
        assert_eq!(queue.take_backlog(now + MS).unwrap().len(), BACKLOG_MIN);
        queue.push(Due::Now, 0);
        assert_eq!(queue.take_backlog(now + MS), None);
        assert_eq!(queue.due(now, 1).threads, 2, "one for the awaited sync, and the second one for the background");
    }

    #[test]
    fn background_syncs_of_many_partitions_are_spread() {
        let (mut queue, now) = (Queue::<()>::default(), Instant::now());
        let turns: Vec<_> = (0..10_000).map(|_| queue.background_turn(now) - now).collect();
        assert_eq!(turns[..3], [Duration::ZERO, BACKGROUND_PAUSE, 2 * BACKGROUND_PAUSE]);
        assert_eq!(turns.last(), Some(&BACKGROUND_WAIT_MAX), "the maximum delay");
        assert_eq!(queue.background_turn(now + 60 * 1000 * MS), now + 60 * 1000 * MS, "later requests are not delayed");
    }
}
