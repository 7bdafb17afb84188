//! A share partition at its leader: the window, the fetches that wait for it, and the writes of its state.
//!
//! A change applies to the window at once. Its response waits until the change is stored, and changes that wait together are stored with
//! one write.
//!
//! Invariants:
//! * one write is in flight at a time. It may be repeated or cancelled;
//! * one waiting fetch is woken when there is work, and it wakes the next if work is left;
//! * a retired share partition confirms nothing, because its successor may have read the state already.

mod acquire;
mod load;
mod tasks;

pub use acquire::{AcquiredRecords, FetchBudget};

use super::ShareError;
use super::batch_cache::Owner;
use super::context::ShareContext;
use super::window::{Acknowledgement, Now, Window};
use crate::config::ShareGroupSettings;
use crate::coordinator::share::{ShareKey, ShareState, StateError};
use crate::partition::{Bound, Partition};
use crate::types::{LeaderEpoch, MemberId, Offset};
use crate::wire::share_status::{ShareStatus, ShareTotals};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(super) struct SharePartition {
    pub(super) key: ShareKey,
    pub(super) partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    cx: Arc<ShareContext>,
    /// Its name in the cache of batches.
    owner: Owner,
    state: Mutex<State>,
    /// Held during a write of the state.
    writing: tokio::sync::Mutex<()>,
    retired: CancellationToken,
    /// Wakes the task that expires locks and watches the log.
    timer: Notify,
    /// Wakes the task that stores changes which no request waits for.
    writer: Notify,
    /// Wakes the task that writes dead letters.
    dead_letters: Notify,
}

struct State {
    settings: Arc<ShareGroupSettings>,
    /// `None` while the state is being read, and after the share partition has retired.
    window: Option<Window>,
    /// The totals while there is no window.
    totals: ShareTotals,
    state_epoch: i32,
    /// The version of the window that is stored.
    stored: u64,
    /// Why the state could not be read.
    load_error: Option<StateError>,
    /// The fetches that wait, the longest first.
    waiters: VecDeque<Arc<Notify>>,
    /// When the timer task wakes next.
    wakes_at: Option<Instant>,
    /// Whether the group has no sessions on this broker.
    is_unused: bool,
    dead_letter_error: Option<String>,
    delay_exceeds_retention: bool,
    /// Whether too many records have waited at some time.
    was_full: bool,
    /// The bytes per record and per batch in the last read.
    density: (usize, usize),
}

impl SharePartition {
    /// Creates a share partition for the current leader epoch, and starts to read its state.
    pub(super) fn start(
        cx: &Arc<ShareContext>,
        (key, partition): (ShareKey, Arc<Partition>),
        (settings, totals): (Arc<ShareGroupSettings>, ShareTotals),
        retired: CancellationToken,
    ) -> Arc<SharePartition> {
        let state = State {
            settings,
            window: None,
            totals,
            state_epoch: 0,
            stored: 0,
            load_error: None,
            waiters: VecDeque::new(),
            wakes_at: None,
            is_unused: false,
            dead_letter_error: None,
            delay_exceeds_retention: false,
            was_full: false,
            density: (0, 0),
        };
        let share = Arc::new(SharePartition {
            key,
            leader_epoch: partition.leadership().epoch,
            partition,
            cx: cx.clone(),
            owner: cx.batches.new_owner(),
            state: Mutex::new(state),
            writing: tokio::sync::Mutex::default(),
            retired,
            timer: Notify::new(),
            writer: Notify::new(),
            dead_letters: Notify::new(),
        });
        tokio::spawn(share.clone().run());
        share
    }

    /// Whether it can still serve requests with these settings. If not, it retires.
    pub(super) fn refresh(&self, settings: &Arc<ShareGroupSettings>) -> bool {
        let mut state = self.state.lock();
        // Keys and delivery times are read when records are admitted, so other ones need a new window.
        if self.partition.role().elected_epoch() != Some(self.leader_epoch)
            || state.settings.selection != settings.selection
        {
            self.retire(&mut state);
        } else if !Arc::ptr_eq(&state.settings, settings) {
            state.settings = settings.clone();
            state.window.iter_mut().for_each(|window| window.settings = settings.clone());
            self.timer.notify_one();
            self.dead_letters.notify_one();
        }
        !self.retired.is_cancelled()
    }

    /// Records that a member fetches from it. Returns false if it retires instead, because its state may have been changed while the group
    /// was empty.
    pub(super) fn resume(&self) -> bool {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_unused) && state.dead_letter_error.is_some() && state.is_stored() {
            self.retire(&mut state);
        }
        !self.retired.is_cancelled()
    }

    /// Records that the group has no sessions. It retires as soon as it has nothing left to write.
    pub(super) fn suspend(&self) {
        let mut state = self.state.lock();
        state.is_unused = true;
        self.notify(&mut state);
    }

    /// Ends its tasks and frees its window. Waiting fetches look for its successor.
    fn retire(&self, state: &mut State) {
        self.retired.cancel();
        state.totals = state.window.take().map_or(state.totals, |window| window.totals);
        state.waiters.drain(..).for_each(|waiter| waiter.notify_one());
    }

    /// Changes the window, and wakes what the change concerns. Returns `None` if there is no window.
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Window, Now) -> T) -> Option<T> {
        let mut state = self.state.lock();
        let result = change(state.window.as_mut()?, self.cx.now());
        self.notify(&mut state);
        Some(result)
    }

    /// Like [`change`](SharePartition::change), and stores the change in the background.
    pub(super) fn change_and_store(&self, change: impl FnOnce(&mut Window, Now)) {
        self.change(change);
        self.writer.notify_one();
    }

    fn notify(&self, state: &mut State) {
        let has_locked = state.window.as_ref().is_some_and(Window::has_locked);
        if state.is_unused && !has_locked && state.is_stored() {
            return self.retire(state);
        }
        let Some(window) = &mut state.window else { return };
        if window.has_failed() && state.dead_letter_error.is_none() {
            self.dead_letters.notify_one();
        }
        if !state.waiters.is_empty() {
            window.wake_due(self.cx.clock.now());
            let (bound, end) = self.bound(&state.settings);
            if window
                .wanted(Offset::ZERO, end)
                .is_some_and(|wanted| !self.partition.awaits_download(wanted.start, bound))
            {
                state.waiters.pop_front().into_iter().for_each(|waiter| waiter.notify_one());
            }
        }
        if self.next_deadline(state).is_some_and(|at| state.wakes_at.is_none_or(|wakes_at| at < wakes_at)) {
            self.timer.notify_one();
        }
    }

    /// Where fetches of the group end.
    pub(super) fn bound(&self, settings: &ShareGroupSettings) -> (Bound, Offset) {
        let bound = if settings.reads_committed { Bound::LastStable } else { Bound::HighWatermark };
        (bound, self.partition.positions().bound(bound).offset)
    }

    /// Lets a fetch wait for records. It must look for records after this call, so that it misses none.
    pub(super) fn add_waiter(&self, waiter: &Arc<Notify>) {
        let mut state = self.state.lock();
        if self.retired.is_cancelled() {
            waiter.notify_one();
        } else if !state.waiters.iter().any(|known| Arc::ptr_eq(known, waiter)) {
            if state.waiters.is_empty() {
                self.timer.notify_one();
            }
            state.waiters.push_back(waiter.clone());
        }
    }

    /// Ends the wait of a fetch. If it was woken for records that it has not taken, the next one gets them.
    pub(super) fn remove_waiter(&self, waiter: &Arc<Notify>) {
        let mut state = self.state.lock();
        state.waiters.retain(|known| !Arc::ptr_eq(known, waiter));
        self.notify(&mut state);
    }

    /// Applies acknowledgements, and waits until they are stored.
    ///
    /// # Errors
    /// The member does not hold the records. Or they could not be stored in time; then they may still take effect.
    pub(super) async fn acknowledge(&self, member: &MemberId, acks: &[Acknowledgement]) -> Result<(), ShareError> {
        let applied = self.change(|window, now| window.acknowledge(member, acks, now).map(|()| window.version()));
        Ok(self.store(applied.ok_or(ShareError::NotFetched)??).await?)
    }

    /// Waits until this version of the window is stored.
    ///
    /// # Errors
    /// The share coordinator is unavailable, or has refused the write.
    pub(super) async fn store(&self, version: u64) -> Result<(), StateError> {
        // If this call fails or is cancelled, the background task takes over.
        let unfinished = WakeOnDrop(&self.writer);
        let _one_at_a_time = self.writing.lock().await;
        if let Some((change, version)) = self.unstored(version)? {
            let written = self.cx.states.write(&self.key, &change).await;
            let mut state = self.state.lock();
            if let Err(error) = written {
                if !matches!(error, StateError::Unavailable(_) | StateError::Refused(_)) {
                    self.retire(&mut state);
                }
                return Err(error);
            }
            state.window.as_mut().ok_or(StateError::FencedLeaderEpoch)?.mark_stored(change.ranges.len());
            state.stored = version;
            self.notify(&mut state);
        }
        std::mem::forget(unfinished);
        Ok(())
    }

    /// The change that stores the current window, and its version; `None` if `version` is stored already.
    fn unstored(&self, version: u64) -> Result<Option<(ShareState, u64)>, StateError> {
        let mut state = self.state.lock();
        if state.stored >= version {
            return Ok(None);
        }
        let state_epoch = state.state_epoch;
        let window = state.window.as_mut().ok_or(StateError::FencedLeaderEpoch)?;
        let start = Some(window.start());
        let finished = i32::try_from(window.finished()).unwrap_or(i32::MAX);
        let change = ShareState {
            state_epoch,
            leader_epoch: self.leader_epoch,
            start,
            finished,
            ranges: window.changes(),
            log_epoch: Some(self.leader_epoch),
        };
        Ok(Some((change, window.version())))
    }

    pub(super) fn settings(&self) -> Arc<ShareGroupSettings> {
        self.state.lock().settings.clone()
    }

    /// Whether it has retired because its state could not be read.
    pub(super) fn has_load_error(&self) -> bool {
        self.state.lock().load_error.is_some()
    }

    pub(super) fn totals(&self) -> ShareTotals {
        let state = self.state.lock();
        state.window.as_ref().map_or(state.totals, |window| window.totals)
    }

    /// Describes the records; `None` if there is no window.
    pub(super) fn status(&self) -> Option<ShareStatus> {
        let state = self.state.lock();
        let high_watermark = self.partition.positions().high_watermark.offset;
        Some(ShareStatus {
            dead_letter_error: state.dead_letter_error.clone(),
            delay_exceeds_retention: state.delay_exceeds_retention,
            ..state.window.as_ref()?.status(self.bound(&state.settings).1, high_watermark, self.cx.now())
        })
    }
}

impl State {
    fn is_stored(&self) -> bool {
        self.window.as_ref().is_none_or(|window| window.version() <= self.stored)
    }
}

struct WakeOnDrop<'a>(&'a Notify);

impl Drop for WakeOnDrop<'_> {
    fn drop(&mut self) {
        self.0.notify_one();
    }
}
