//! Runs a series of tasks on several threads and reports the progress of long ones.
//!
//! Invariants: each task runs once, and the results have the order of the tasks. Quick runs report no progress. Blocks the caller. Source:
//! Kafka's `LogManager.loadLogs`.

use parking_lot::{Condvar, Mutex};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

/// How to run the tasks.
#[derive(Clone, Copy, Debug)]
pub struct Parallel {
    /// The maximum number of threads.
    pub threads: usize,
    /// The interval of progress reports.
    pub report_interval: Duration,
}

/// Runs `work` for each index in `0..count`. `report` is called with the number of finished tasks.
pub fn in_parallel<T: Send>(
    Parallel { threads, report_interval }: Parallel,
    count: usize,
    work: impl Fn(usize) -> T + Sync,
    report: impl Fn(usize) + Sync,
) -> Vec<T> {
    let slots: Vec<Mutex<Option<T>>> = (0..count).map(|_| Mutex::new(None)).collect();
    let (next, done) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let work_on = || {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(slot) = slots.get(index) else { break };
            *slot.lock() = Some(work(index));
            done.fetch_add(1, Ordering::Relaxed);
        }
    };
    let (is_over, over) = (Mutex::new(false), Condvar::new());
    thread::scope(|scope| {
        // The process may have a limit of threads.
        let start = |_| thread::Builder::new().spawn_scoped(scope, work_on).ok();
        let workers: Vec<_> = (0..threads.clamp(1, count.max(1))).map_while(start).collect();
        if workers.is_empty() {
            return work_on();
        }
        let _reporter = thread::Builder::new().spawn_scoped(scope, || {
            let mut is_over = is_over.lock();
            while !*is_over {
                if over.wait_for(&mut is_over, report_interval).timed_out() {
                    report(done.load(Ordering::Relaxed));
                }
            }
        });
        let ended: Vec<_> = workers.into_iter().map(|worker| worker.join()).collect();
        *is_over.lock() = true;
        over.notify_one();
        // If a task panicked, panic here after all threads have ended.
        ended.into_iter().for_each(|end| end.unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
    });
    slots.into_iter().map(|slot| slot.into_inner().expect("every task stores its result")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;

    const QUIET: Parallel = Parallel { threads: 2, report_interval: Duration::from_secs(60) };

    #[test]
    fn each_task_runs_once_and_in_parallel() {
        let both = Barrier::new(2);
        let done = Mutex::new(Vec::new());
        let work = |index| {
            if index < 2 {
                both.wait();
            }
            done.lock().push(index);
            index
        };
        let all = in_parallel(QUIET, 50, work, |_| {});
        let mut done = done.into_inner();
        done.sort_unstable();
        assert_eq!(done, (0..50).collect::<Vec<_>>());
        assert_eq!(all, done);
        assert!(in_parallel(QUIET, 0, |index| index, |_| {}).is_empty());
    }

    #[test]
    fn progress_of_long_tasks_is_reported() {
        let reports = Mutex::new(Vec::new());
        let (has_reported, reported) = (Mutex::new(false), Condvar::new());
        let open = |_| {
            // The first task waits for a progress report.
            let mut has_reported = has_reported.lock();
            while !*has_reported {
                reported.wait(&mut has_reported);
            }
        };
        let report = |done| {
            reports.lock().push(done);
            *has_reported.lock() = true;
            reported.notify_all();
        };
        let parallel = Parallel { threads: 1, report_interval: Duration::from_millis(1) };
        assert_eq!(in_parallel(parallel, 3, open, report).len(), 3);
        assert_eq!(reports.into_inner()[0], 0, "the first task was still running");
    }
}
