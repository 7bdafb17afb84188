//! The tasks that schedule the work on partitions.
//!
//! Invariants:
//! * tasks wait for events or timers, and never poll;
//! * work that blocks on the disk runs on blocking threads;
//! * tasks only end when the broker stops.

use super::new_settings::NewSettings;
use super::{Maintenance, rounds};
use crate::runtime::logging::warn;
use crate::runtime::{Clock, Task, on_blocking_pool, spawn_blocking};
use crate::storage::Log;
use crate::system::lower_thread_priority;
use crate::types::Offset;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, MissedTickBehavior};

/// Some of Kafka's settings allow an interval of 0, which would keep a processor and the disk busy.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The minimum interval of recovery-point checkpoints. On a disk that writes gigabytes per second, recovery points move many times in it.
/// In return, recovery after a crash reads up to one second more of data.
const CHECKPOINT_PAUSE: Duration = Duration::from_secs(1);
/// The pause is that much longer for this many partitions, because the files have a line for each.
const PARTITIONS_PER_PAUSE: f64 = 10_000.0;

/// The least time between the beginnings of two rounds of retention.
const WAKE_PAUSE: Duration = Duration::from_millis(20);
/// How often retention runs while the disk is full.
const FULL_DISK_INTERVAL: Duration = Duration::from_secs(1);

/// Erased records leave the journal within this time.
const ERASURE_INTERVAL: Duration = Duration::from_secs(60);

/// Stands for "no time limit".
const FOREVER: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// The maximum interval for retrying partitions that could not be opened on a full disk.
const ROOM_CHECK_INTERVAL: Duration = Duration::from_secs(10);

impl Maintenance {
    /// Flushes partitions when they are due.
    pub fn flush_task(self: &Arc<Self>) -> Task {
        let in_place = flush_due(self.clone());
        let Some(queue) = &self.partitions.background.rounds else { return Box::pin(in_place) };
        let journal =
            join(rounds::run_rounds(self.clone(), queue.clone()), rounds::make_room(self.clone(), queue.clone()));
        Box::pin(join(in_place, journal).map(drop))
    }

    /// The work on logs that repeats at fixed intervals.
    pub fn periodic_tasks(self: &Arc<Self>) -> Vec<Task> {
        let every = |interval: Duration, work: fn(&Maintenance)| -> Task {
            let maintenance = self.clone();
            Box::pin(repeat(interval, move || work(&maintenance)))
        };
        let config = self.partitions.config();
        let storage = &config.storage;
        let checkpoint_interval = storage.recovery_point_checkpoint_interval.min(storage.log_start_checkpoint_interval);
        let room_check_interval = storage.retention_check_interval.min(ROOM_CHECK_INTERVAL);
        let mut tasks: Vec<Task> = vec![
            Box::pin(apply_retention(self.clone())),
            every(storage.producer_expiry_check_interval, Maintenance::expire_producers),
            every(checkpoint_interval, Maintenance::move_recovery_points),
            every(Clock::PAUSE_MAX / 2, Maintenance::record_uptime),
            every(room_check_interval, |maintenance| maintenance.partitions().reopen_after_full_disk()),
        ];
        // Otherwise the checkpoints do it, without syncs of its own.
        if checkpoint_interval > ERASURE_INTERVAL {
            tasks.push(every(ERASURE_INTERVAL, Maintenance::erase_from_journal));
        }
        tasks
    }

    /// The work on logs that waits until something is due.
    pub fn on_demand_tasks(self: &Arc<Self>) -> Vec<Task> {
        vec![
            Box::pin(delete_due(self.clone())),
            Box::pin(clean_logs(self.clone())),
            Box::pin(self.clone().check_suspects()),
            Box::pin(self.clone().check_all_repeatedly()),
            Box::pin(sync_old(self.clone())),
            Box::pin(sync_recovered_directories(self.clone())),
            Box::pin(checkpoint_recovery_points(self.clone())),
        ]
    }
}

/// Repeats `work` with a pause of `interval` in between.
async fn repeat(interval: Duration, work: impl Fn() + Clone + Send + 'static) {
    let interval = interval.max(INTERVAL_MIN);
    let mut ticks = tokio::time::interval_at(Instant::now() + interval, interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        on_blocking_pool(work.clone()).await;
    }
}

/// Applies retention at its interval, and at once when space is short.
async fn apply_retention(maintenance: Arc<Maintenance>) {
    let (partitions, limit) = (&maintenance.partitions, maintenance.partitions.reserve.size_limit());
    let interval = partitions.config().storage.retention_check_interval.clamp(INTERVAL_MIN, FOREVER);
    if limit.is_set() {
        // Logs that are not open yet would count as spared.
        partitions.wait_applied(Offset(1)).await;
        limit.wake_retention();
    }
    let mut pause = interval;
    loop {
        let _ = tokio::time::timeout(pause, limit.retention_due()).await;
        let (shared, earliest) = (maintenance.clone(), Instant::now() + WAKE_PAUSE);
        let is_full = on_blocking_pool(move || shared.apply_retention()).await;
        pause = if is_full { FULL_DISK_INTERVAL.min(interval) } else { interval };
        tokio::time::sleep_until(earliest).await;
    }
}

/// Flushes partitions when they are due, several in parallel.
async fn flush_due(maintenance: Arc<Maintenance>) {
    let mut running = FuturesUnordered::new();
    loop {
        let due = maintenance.due_flushes(running.len());
        for _ in 0..due.threads {
            let maintenance = maintenance.clone();
            running.push(spawn_blocking(move || maintenance.flush_due()));
        }
        tokio::select! {
            () = maintenance.flush_asked() => {}
            () = tokio::time::sleep_until(due.next.unwrap_or_else(|| Instant::now() + FOREVER)) => {}
            Some(done) = running.next() => done.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic())),
        }
    }
}

/// Cleans compacted logs on separate threads with low priority.
async fn clean_logs(maintenance: Arc<Maintenance>) {
    let mut compacted = NewSettings::new(maintenance.partitions(), |config| config.compaction.is_some());
    let mut config = maintenance.partitions().subscribe_config();
    let mut sizes = maintenance.partitions().subscribe_size_report();
    loop {
        config.mark_unchanged();
        let cleaner = maintenance.partitions().config().storage.cleaner.filter(|_| maintenance.has_compacted_logs());
        let count = cleaner.map_or(0, |cleaner| cleaner.threads);
        let threads: Vec<_> = (0..count).filter_map(|_| cleaner_thread(&maintenance)).collect();
        for thread in threads {
            thread.await.expect("cleaner threads do not panic");
        }
        let pause = cleaner.map_or(FOREVER, |cleaner| cleaner.backoff.clamp(INTERVAL_MIN, FOREVER));
        let lacks_space = async {
            while sizes.changed().await.is_ok() {
                if maintenance.partitions().size_report().is_some_and(|report| report.dirty_millionths_min().is_some())
                {
                    return;
                }
            }
            std::future::pending().await
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = lacks_space, if cleaner.is_some() => {}
            changed = config.changed() => if changed.is_err() { return },
            () = compacted.changed(), if cleaner.is_none() => {}
        }
    }
}

/// Starts a thread that cleans logs until none is dirty enough. The returned channel signals its end.
fn cleaner_thread(maintenance: &Arc<Maintenance>) -> Option<oneshot::Receiver<()>> {
    let (done, is_done) = oneshot::channel();
    let maintenance = maintenance.clone();
    #[cfg(debug_assertions)]
    if crate::runtime::simulation::current().is_some() {
        spawn_blocking(move || {
            maintenance.clean_logs();
            done.send(())
        });
        return Some(is_done);
    }
    let work = move || {
        lower_thread_priority();
        maintenance.clean_logs();
        let _ = done.send(());
    };
    let started = std::thread::Builder::new().name("cleaner".into()).spawn(work);
    started.inspect_err(|error| warn!(%error, "could not start log cleaner thread")).ok().map(|_| is_done)
}

/// Deletes files and directories of deleted segments and topics after their `file.delete.delay.ms`.
async fn delete_due(maintenance: Arc<Maintenance>) {
    loop {
        let shared = maintenance.clone();
        let pause = on_blocking_pool(move || shared.delete_due()).await;
        tokio::select! {
            () = tokio::time::sleep(pause.map_or(FOREVER, |pause| pause.clamp(INTERVAL_MIN, FOREVER))) => {}
            () = maintenance.deletion_scheduled() => {}
        }
    }
}

/// A start does not wait for this, because it also writes all records that the killed process has left in the page cache.
async fn sync_recovered_directories(maintenance: Arc<Maintenance>) {
    if !maintenance.partitions.was_cleanly_stopped() {
        maintenance.partitions.wait_applied(Offset(1)).await;
        on_blocking_pool(move || {
            let logs = maintenance.partitions.hosted().logs();
            Log::sync_directories_together(&logs);
        })
        .await;
    }
    std::future::pending().await
}

/// Flushes records that are older than `flush.ms`. Checks when the next ones are due, or every `log.flush.scheduler.interval.ms`.
async fn sync_old(maintenance: Arc<Maintenance>) {
    let mut limited = NewSettings::new(maintenance.partitions(), |config| config.flush_age_max.is_some());
    loop {
        let shared = maintenance.clone();
        let pause = on_blocking_pool(move || shared.find_old_records()).await;
        let pause = pause.map_or(FOREVER, |pause| pause.clamp(INTERVAL_MIN, FOREVER));
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = limited.changed() => {}
        }
    }
}

/// Writes a checkpoint when recovery points or the ends of synced records have moved, and in a cluster when logs were opened or removed.
async fn checkpoint_recovery_points(maintenance: Arc<Maintenance>) {
    loop {
        maintenance.recovery_points_moved().await;
        let moved = maintenance.clone();
        on_blocking_pool(move || moved.checkpoint()).await;
        let partitions = maintenance.partitions().hosted().partition_count() as f64;
        tokio::time::sleep(CHECKPOINT_PAUSE.mul_f64(1.0 + partitions / PARTITIONS_PER_PAUSE)).await;
    }
}
