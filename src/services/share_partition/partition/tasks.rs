//! The background work of a share partition: it expires locks, wakes fetches, stores changes and writes dead letters.
//!
//! Invariant: without members and deadlines, nothing runs. The log is watched only while fetches wait.

use super::{RETRY_PAUSE, SharePartition, State};
use crate::config::DeadLetterFailure;
use crate::coordinator::share::StateError;
use crate::partition::{Bound, FetchWait};
use crate::runtime::logging::{error, info, warn};
use crate::share_partition::dead_letters::{self, DeadLetterSource};
use crate::share_partition::window::{Window, length};
use crate::types::TopicPartition;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The longest pause between attempts to write dead letters.
const DEAD_LETTER_PAUSE_MAX: Duration = Duration::from_secs(2);
/// With `errors.deadletterqueue.failure.action=archive`, a dead letter is given up after this many attempts, as in Kafka.
const DEAD_LETTER_ATTEMPTS: u32 = 5;
const DEAD_LETTERS_AT_ONCE_MAX: i64 = 500;
/// A wait for a delivery time is divided into steps of this length, because the clock may be set meanwhile.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Stands for "no time limit".
const FOREVER: Duration = Duration::from_secs(365 * 24 * 60 * 60);

impl SharePartition {
    /// Runs until the share partition retires.
    pub(super) async fn run(self: Arc<Self>) {
        let work = async {
            self.load().await?;
            tokio::join!(self.keep_time(), self.keep_stored(), self.write_dead_letters());
            Ok::<_, StateError>(())
        };
        let error = self.retired.run_until_cancelled(work).await.and_then(Result::err);
        let mut state = self.state.lock();
        state.load_error = error;
        self.retire(&mut state);
    }

    /// When a lock may expire, or a record may become due for a waiting fetch.
    pub(super) fn next_deadline(&self, state: &State) -> Option<Instant> {
        let window = state.window.as_ref()?;
        // A record that is overdue waits for a free lock. The change that frees one wakes a fetch.
        let due = window.next_due().filter(|_| !state.waiters.is_empty()).and_then(|due| {
            let now = self.cx.now();
            let left = u64::try_from(due.0.saturating_sub(now.time.0)).unwrap_or(0);
            let is_blocked = left == 0 && !window.has_room();
            (!is_blocked).then(|| now.instant + Duration::from_millis(left.max(1)).min(CLOCK_CHECK_INTERVAL))
        });
        due.into_iter().chain(window.first_expiry()).min()
    }

    /// Expires locks, and wakes fetches when records arrive or become due.
    async fn keep_time(&self) {
        let mut log: Option<(Bound, FetchWait)> = None;
        loop {
            let (bound, _) = self.bound(&self.settings());
            let wait = match &mut log {
                Some((watched, wait)) if *watched == bound => wait,
                other => &mut other.insert((bound, FetchWait::register(vec![self.partition.clone()], bound))).1,
            };
            wait.begin_round(1);
            let (deadline, has_waiters) = self.tick();
            tokio::select! {
                _ = wait.wait_for_rest(0, deadline), if has_waiters => {}
                () = sleep_until(deadline), if !has_waiters => {}
                () = self.timer.notified() => {}
            }
        }
    }

    /// Returns when it must be called again, and whether fetches still wait.
    fn tick(&self) -> (Instant, bool) {
        let mut state = self.state.lock();
        if let Some(window) = &mut state.window {
            let version = window.version();
            window.expire(self.cx.now());
            if window.version() > version {
                self.writer.notify_one();
            }
        }
        // The task is awake, so no deadline needs to wake it.
        state.wakes_at = Some(Instant::now());
        self.notify(&mut state);
        state.wakes_at = self.next_deadline(&state);
        (state.wakes_at.unwrap_or_else(|| Instant::now() + FOREVER), !state.waiters.is_empty())
    }

    /// Stores the changes that no request waits for.
    async fn keep_stored(&self) {
        let mut has_failed = false;
        loop {
            self.writer.notified().await;
            let version = self.state.lock().window.as_ref().map_or(0, Window::version);
            let stored = self.store(version).await;
            if let Err(error) = stored {
                if !has_failed && !self.retired.is_cancelled() {
                    let group = &self.key.group;
                    let TopicPartition { topic, partition } = self.partition.topic_partition();
                    warn!(%group, %topic, %partition, %error, "could not store acknowledgements; check the replicas of __share_group_state");
                }
                sleep(RETRY_PAUSE).await;
            }
            has_failed = stored.is_err();
        }
    }

    /// Writes the dead letters of failed records: after their state is stored, and before they are finished.
    async fn write_dead_letters(&self) {
        let mut attempts = 0;
        loop {
            let next = self.state.lock().window.as_ref().filter(|window| window.has_failed()).map(|window| {
                (window.failed(DEAD_LETTERS_AT_ONCE_MAX), window.version(), window.settings.dead_letters.clone())
            });
            let Some((failed, version, settings)) = next else {
                self.dead_letters.notified().await;
                continue;
            };
            if self.store(version).await.is_err() {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            let all = failed[0].0.start..failed[failed.len() - 1].0.end;
            let source = DeadLetterSource { group: &self.key.group, partition: &self.partition };
            let written = match &settings {
                Some(settings) => dead_letters::write(&self.cx, &source, settings, &failed).await,
                None => Err("the group no longer has a dead-letter topic".into()),
            };
            // Only the leader can read the records. Its successor writes their dead letters.
            if written.is_err() && !self.partition.role().may_answer() {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            attempts += 1;
            let holds = settings.is_some_and(|settings| {
                settings.on_failure == DeadLetterFailure::Hold || attempts < DEAD_LETTER_ATTEMPTS
            });
            self.report_dead_letters(written.as_ref().err(), holds);
            if written.is_err() && holds {
                // New settings end the pause.
                let _ =
                    timeout((RETRY_PAUSE * attempts).min(DEAD_LETTER_PAUSE_MAX), self.dead_letters.notified()).await;
                continue;
            }
            attempts = 0;
            let end = *written.as_ref().unwrap_or(&all.end);
            self.change_and_store(|window, _| {
                for (offsets, _) in failed {
                    let offsets = offsets.start..offsets.end.min(end);
                    let total =
                        if written.is_ok() { &mut window.totals.dead_letters } else { &mut window.totals.dropped };
                    *total += length(&offsets).unsigned_abs();
                    window.archive(offsets);
                }
            });
        }
    }

    /// Logs each new reason why dead letters cannot be written, and keeps it for the status while records are held.
    fn report_dead_letters(&self, error: Option<&String>, holds: bool) {
        let group = &self.key.group;
        let TopicPartition { topic, partition } = self.partition.topic_partition();
        let before = std::mem::replace(&mut self.state.lock().dead_letter_error, error.filter(|_| holds).cloned());
        match error {
            Some(error) if !holds => {
                warn!(%group, %topic, %partition, %error, "could not write dead letters; dropped their records")
            }
            Some(error) if before.as_ref() != Some(error) => {
                error!(%group, %topic, %partition, %error, "could not write dead letters; holding their records and trying again");
            }
            None if before.is_some() => info!(%group, %topic, %partition, "writing dead letters again"),
            Some(_) | None => {}
        }
    }
}
