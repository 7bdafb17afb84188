//! Measures how long the running operations of a disk take, so that a node of a cluster can give way when its disk hangs.
//!
//! Invariants:
//! * an operation costs two atomic additions, and reads no clock. A thread that never touches the disk counts the ticks for which it runs,
//!   so a pause of the whole process makes no operation look old;
//! * a write, or a sync that a request waits for, hangs after five seconds. A background sync may have gigabytes to write, so a
//!   [probe](super::Disk::probe) with a small file decides instead;
//! * a disk counts as stuck only if other nodes are better off. While only its syncs hang, the node can still take most records, so it
//!   gives way only to a majority;
//! * appends never occupy the last worker thread, and no further one while a write is late.

use super::blocking::leave_worker;
use crate::runtime::logging::{error, info};
#[cfg(debug_assertions)]
use crate::runtime::simulation::{PlantedFault, has_planted};
use parking_lot::Mutex;
use std::cell::Cell;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The unit of the times below.
const TICK: Duration = Duration::from_millis(100);
const SLOW_TICKS: u32 = 10;
const STUCK_TICKS: u32 = 50;
/// A background sync is stuck after this time even if probes succeed.
const BACKGROUND_STUCK_TICKS: u32 = 1200;
/// How long a late write, or a stuck one, still counts after its end.
const RECOVERY_TICKS: u32 = 30;
/// How long a disk counts as slow after its last slow operation.
const SLOW_RECOVERY_TICKS: u32 = 100;

thread_local! {
    /// Whether a request waits for the syncs of this thread.
    static ARE_SYNCS_AWAITED: Cell<bool> = const { Cell::new(false) };
}

/// How a disk responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskCondition {
    /// In time.
    #[default]
    Responsive,
    /// An operation has lately taken more than a second.
    Slow,
    /// An operation has not ended for five seconds, and other nodes are better off.
    Stuck,
}

/// How many of the other brokers run, and have a disk that responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HealthyPeers {
    /// None.
    None,
    /// Up to half of them.
    Few,
    /// More than half of them, or the node cannot tell.
    #[default]
    Most,
}

/// The running operations of a disk.
#[derive(Debug)]
pub(super) struct DiskMonitor {
    writes: Operations,
    awaited_syncs: Operations,
    background_syncs: Operations,
    /// The appends that run on worker threads, and their limit.
    on_workers: AtomicUsize,
    on_workers_max: usize,
    has_late_writes: AtomicBool,
    is_stuck: AtomicBool,
    /// The ticks for which the oldest write or awaited sync has run.
    oldest: AtomicU32,
    peers: Mutex<HealthyPeers>,
    condition: watch::Sender<DiskCondition>,
}

/// Counts operations in two groups. New ones join the current group, and the groups swap when the other one is empty.
#[derive(Debug, Default)]
pub(super) struct Operations {
    current: AtomicUsize,
    running: [AtomicUsize; 2],
}

/// Leaves a count when it is dropped.
pub(super) struct Operation<'a>(&'a AtomicUsize);

/// The state of the monitor's thread, in ticks.
#[derive(Debug, Default)]
struct Timers {
    write_age: u32,
    awaited_age: u32,
    sync_age: u32,
    late_for: u32,
    slow_for: u32,
    stuck_for: u32,
}

/// Runs work whose syncs somebody waits for.
pub fn with_awaited_syncs<T>(work: impl FnOnce() -> T) -> T {
    let before = ARE_SYNCS_AWAITED.replace(true);
    let done = work();
    ARE_SYNCS_AWAITED.set(before);
    done
}

pub(super) fn are_syncs_awaited() -> bool {
    ARE_SYNCS_AWAITED.get()
}

impl DiskMonitor {
    /// Monitors a disk for the current runtime until `stop` is cancelled.
    pub(super) fn start(stop: CancellationToken) -> io::Result<Arc<DiskMonitor>> {
        let runtime = Handle::current();
        let monitor = Arc::new(DiskMonitor::new(runtime.metrics().num_workers()));
        let shared = monitor.clone();
        #[cfg(debug_assertions)]
        if super::simulation::current().is_some() {
            super::spawn(stop.run_until_cancelled_owned(async move {
                let mut timers = Timers::default();
                loop {
                    tokio::time::sleep(TICK).await;
                    shared.tick(&mut timers);
                }
            }));
            return Ok(monitor);
        }
        thread::Builder::new().name("disk-monitor".into()).spawn(move || shared.run(&runtime, &stop))?;
        Ok(monitor)
    }

    fn new(workers: usize) -> DiskMonitor {
        DiskMonitor {
            writes: Operations::default(),
            awaited_syncs: Operations::default(),
            background_syncs: Operations::default(),
            on_workers: AtomicUsize::new(0),
            on_workers_max: workers.saturating_sub(1),
            has_late_writes: AtomicBool::new(false),
            is_stuck: AtomicBool::new(false),
            oldest: AtomicU32::new(0),
            peers: Mutex::default(),
            condition: watch::Sender::default(),
        }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<DiskCondition> {
        self.condition.subscribe()
    }

    pub(super) fn is_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Relaxed)
    }

    pub(super) fn has_late_writes(&self) -> bool {
        self.has_late_writes.load(Ordering::Relaxed)
    }

    /// How long the oldest write or awaited sync has run, at least.
    pub(super) fn oldest_operation(&self) -> Duration {
        TICK * self.oldest.load(Ordering::Relaxed)
    }

    pub(super) fn set_peers(&self, peers: HealthyPeers) {
        *self.peers.lock() = peers;
    }

    pub(super) fn begin_write(&self) -> Operation<'_> {
        self.writes.begin()
    }

    pub(super) fn begin_sync(&self) -> Operation<'_> {
        if ARE_SYNCS_AWAITED.get() { self.begin_awaited_sync() } else { self.background_syncs.begin() }
    }

    pub(super) fn begin_awaited_sync(&self) -> Operation<'_> {
        self.awaited_syncs.begin()
    }

    /// Permits an append on this worker thread; `None` if the worker's tasks must move first.
    fn occupy_worker(&self) -> Option<Operation<'_>> {
        let others = self.on_workers.fetch_add(1, Ordering::Relaxed);
        let place = Operation(&self.on_workers);
        (others < self.on_workers_max && !self.has_late_writes()).then_some(place)
    }

    #[inline]
    pub(super) fn run_append<T>(&self, append: impl FnOnce() -> T) -> T {
        match self.occupy_worker() {
            Some(_place) => append(),
            None => leave_worker(append),
        }
    }

    fn run(&self, runtime: &Handle, stop: &CancellationToken) {
        let mut timers = Timers::default();
        while !stop.is_cancelled() {
            thread::sleep(TICK);
            self.tick(&mut timers);
            if timers.write_age > 0 {
                // The blocked worker may be the one that polls sockets and timers. An idle one takes that over when it wakes up.
                drop(runtime.spawn(async {}));
            }
        }
    }

    fn tick(&self, timers: &mut Timers) {
        timers.write_age = self.writes.age(timers.write_age);
        timers.awaited_age = self.awaited_syncs.age(timers.awaited_age);
        timers.sync_age = self.background_syncs.age(timers.sync_age);
        let oldest = timers.write_age.max(timers.awaited_age);
        let is_slow = oldest.max(timers.sync_age) >= SLOW_TICKS;
        let do_writes_hang = timers.write_age >= STUCK_TICKS;
        let gives_way = match self.peers() {
            HealthyPeers::None => false,
            HealthyPeers::Few => do_writes_hang,
            HealthyPeers::Most => oldest >= STUCK_TICKS || timers.sync_age >= BACKGROUND_STUCK_TICKS,
        };
        // A disk that gets stuck again and again must not return between two writes.
        let is_still_stuck = timers.stuck_for > 0 && oldest >= SLOW_TICKS;
        timers.late_for = if timers.write_age > 0 { RECOVERY_TICKS } else { timers.late_for.saturating_sub(1) };
        timers.slow_for = if is_slow { SLOW_RECOVERY_TICKS } else { timers.slow_for.saturating_sub(1) };
        timers.stuck_for =
            if gives_way || is_still_stuck { RECOVERY_TICKS } else { timers.stuck_for.saturating_sub(1) };
        let condition = match timers {
            Timers { stuck_for: 1.., .. } => DiskCondition::Stuck,
            Timers { slow_for: 1.., .. } => DiskCondition::Slow,
            _ => DiskCondition::Responsive,
        };
        self.oldest.store(oldest, Ordering::Relaxed);
        self.has_late_writes.store(timers.late_for > 0, Ordering::Relaxed);
        // An append that hangs holds locks, for which the workers must not wait.
        let is_stuck = condition == DiskCondition::Stuck || do_writes_hang;
        let was_stuck = self.is_stuck.swap(is_stuck, Ordering::Relaxed);
        // Before the log line, which may go to the same disk.
        self.condition.send_if_modified(|known| std::mem::replace(known, condition) != condition);
        if is_stuck && !was_stuck {
            error!(
                "disk does not respond; this node takes no records until it does, and gives way to nodes that are better off"
            );
        } else if was_stuck && !is_stuck {
            info!("disk responds again");
        }
    }

    fn peers(&self) -> HealthyPeers {
        #[cfg(debug_assertions)]
        if has_planted(PlantedFault::GivesWayToStuckPeers) {
            return HealthyPeers::Most;
        }
        *self.peers.lock()
    }
}

impl Operations {
    /// Counts a sync only if somebody waits for it.
    pub(super) fn begin_awaited_sync(&self) -> Option<Operation<'_>> {
        ARE_SYNCS_AWAITED.get().then(|| self.begin())
    }

    /// Whether the operations that are running now end in about this time. One caller at a time.
    pub(super) fn end_within(&self, time: Duration) -> bool {
        const PAUSE: Duration = Duration::from_millis(5);
        let mut pauses = 0..time.as_millis() / PAUSE.as_millis();
        for _group in &self.running {
            while self.age(0) > 0 {
                if pauses.next().is_none() {
                    return false;
                }
                thread::sleep(PAUSE);
            }
        }
        true
    }

    pub(super) fn begin(&self) -> Operation<'_> {
        let running = &self.running[self.current.load(Ordering::Relaxed)];
        running.fetch_add(1, Ordering::Relaxed);
        Operation(running)
    }

    /// A lower bound for the age of the oldest operation, one tick after it was `before`.
    fn age(&self, before: u32) -> u32 {
        let other = 1 - self.current.load(Ordering::Relaxed);
        if self.running[other].load(Ordering::Relaxed) > 0 {
            return before.saturating_add(1);
        }
        self.current.store(other, Ordering::Relaxed);
        0
    }
}

impl Drop for Operation<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::DiskCondition::{Responsive, Slow, Stuck};
    use super::*;

    fn after(monitor: &DiskMonitor, timers: &mut Timers, ticks: u32) -> DiskCondition {
        (0..ticks).for_each(|_| monitor.tick(timers));
        crate::runtime::Watched::current(&monitor.condition)
    }

    #[test]
    fn overlapping_writes_of_two_seconds_are_slow_but_never_stuck() {
        let (monitor, timers) = (DiskMonitor::new(2), &mut Timers::default());
        let mut running = std::collections::VecDeque::from([monitor.begin_write()]);
        for _ in 0..30 {
            running.push_back(monitor.begin_write());
            assert_ne!(after(&monitor, timers, 10), Stuck);
            running.pop_front();
        }
        assert_eq!(after(&monitor, timers, 0), Slow);
        running.clear();
        assert_eq!(after(&monitor, timers, SLOW_RECOVERY_TICKS), Responsive);
    }

    #[test]
    fn one_write_is_stuck_after_five_seconds_although_others_end() {
        let (monitor, timers) = (DiskMonitor::new(2), &mut Timers::default());
        let stuck = monitor.begin_write();
        for _ in 0..STUCK_TICKS {
            let _other = monitor.begin_write();
            assert_ne!(after(&monitor, timers, 1), Stuck);
        }
        assert_eq!(after(&monitor, timers, 1), Stuck);
        drop(stuck);
        let next = monitor.begin_write();
        assert_eq!(after(&monitor, timers, STUCK_TICKS - 1), Stuck, "the next write hangs, too");
        drop(next);
        assert_eq!(after(&monitor, timers, RECOVERY_TICKS), Slow);
    }

    #[test]
    fn a_long_sync_is_stuck_only_if_it_is_awaited() {
        let (monitor, timers) = (DiskMonitor::new(2), &mut Timers::default());
        let _background = monitor.begin_sync();
        assert_eq!(after(&monitor, timers, 10 * STUCK_TICKS), Slow);
        let _awaited = with_awaited_syncs(|| monitor.begin_sync());
        assert_eq!(after(&monitor, timers, STUCK_TICKS + 1), Stuck);
    }

    #[test]
    fn a_node_gives_way_to_any_healthy_peer_if_its_writes_hang_and_to_a_majority_if_its_syncs_do() {
        for (peers, with_syncs, with_writes) in
            [(HealthyPeers::None, Slow, Slow), (HealthyPeers::Few, Slow, Stuck), (HealthyPeers::Most, Stuck, Stuck)]
        {
            let (monitor, timers) = (DiskMonitor::new(2), &mut Timers::default());
            monitor.set_peers(peers);
            let _sync = monitor.begin_awaited_sync();
            assert_eq!(after(&monitor, timers, STUCK_TICKS + 1), with_syncs);
            assert_eq!(monitor.is_stuck(), with_syncs == Stuck);
            let write = monitor.begin_write();
            assert_eq!(after(&monitor, timers, STUCK_TICKS + 1), with_writes);
            assert!(monitor.is_stuck());
            drop(write);
            after(&monitor, timers, 1);
            assert_eq!(monitor.is_stuck(), with_writes == Stuck, "a node that has not given way continues at once");
        }
    }

    #[test]
    fn appends_leave_one_worker_free_and_all_of_them_while_a_write_is_late() {
        let (monitor, timers) = (DiskMonitor::new(3), &mut Timers::default());
        let places = [(); 3].map(|()| monitor.occupy_worker());
        assert_eq!(places.each_ref().map(Option::is_some), [true, true, false]);
        drop(places);
        let late = monitor.begin_write();
        after(&monitor, timers, 2);
        assert!(monitor.occupy_worker().is_none());
        drop(late);
        after(&monitor, timers, RECOVERY_TICKS);
        assert!(monitor.occupy_worker().is_some());
    }
}
