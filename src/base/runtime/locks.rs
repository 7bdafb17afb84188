//! Locks whose holder may wait for the disk.
//!
//! Invariant: a worker thread waits at most [`PATIENCE`] for such a lock. Then its other tasks move to another thread. A free lock costs
//! the same as an ordinary one.

use super::blocking::leave_worker;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

/// Far longer than an append to the page cache.
const PATIENCE: Duration = Duration::from_millis(5);
/// How often a waiting thread checks whether it should give up.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// A mutex that may be held during a write to the disk.
#[derive(Debug, Default)]
pub struct DiskMutex<T>(Mutex<T>);

impl<T> DiskMutex<T> {
    /// An unlocked mutex.
    pub fn new(value: T) -> DiskMutex<T> {
        DiskMutex(Mutex::new(value))
    }

    /// Waits for the lock.
    #[inline]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.try_lock_for(PATIENCE).unwrap_or_else(|| leave_worker(|| self.0.lock()))
    }

    /// Takes the lock if it is free.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock()
    }

    /// Waits for the lock. `None` if another thread holds it while `is_hopeless` returns `true`.
    #[inline]
    pub fn lock_unless(&self, is_hopeless: impl Fn() -> bool) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock_for(PATIENCE).or_else(|| {
            leave_worker(|| {
                while !is_hopeless() {
                    if let Some(guard) = self.0.try_lock_for(CHECK_INTERVAL) {
                        return Some(guard);
                    }
                }
                None
            })
        })
    }
}

/// A read-write lock that may be held during a write to the disk.
#[derive(Debug, Default)]
pub struct DiskRwLock<T>(RwLock<T>);

impl<T> DiskRwLock<T> {
    /// An unlocked lock.
    pub fn new(value: T) -> DiskRwLock<T> {
        DiskRwLock(RwLock::new(value))
    }

    /// Waits for shared access.
    #[inline]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.try_read_for(PATIENCE).unwrap_or_else(|| leave_worker(|| self.0.read()))
    }

    /// Waits for exclusive access.
    #[inline]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.try_write_for(PATIENCE).unwrap_or_else(|| leave_worker(|| self.0.write()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, mpsc};

    type Locks = (DiskMutex<()>, DiskRwLock<()>);

    #[test]
    fn the_only_worker_runs_other_tasks_while_some_wait_for_locks() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
        let locks = Arc::new((DiskMutex::new(()), DiskRwLock::new(())));
        let _held = (locks.0.lock(), locks.1.write());
        let (started, starts) = mpsc::channel();
        let waits: [fn(&Locks); 5] = [
            |locks| drop(locks.0.lock()),
            |locks| drop(locks.0.lock_unless(|| false)),
            |locks| drop(locks.1.read()),
            |locks| drop(locks.1.write()),
            |_| {},
        ];
        for wait in waits {
            let (locks, started) = (locks.clone(), started.clone());
            runtime.spawn(async move {
                started.send(()).unwrap();
                wait(&locks);
            });
            starts.recv_timeout(Duration::from_secs(20)).expect("the worker is free");
        }
    }

    #[test]
    fn a_hopeless_wait_ends_but_a_free_lock_is_taken() {
        let mutex = DiskMutex::new(());
        let held = mutex.lock_unless(|| true);
        assert!(held.is_some());
        assert!(mutex.lock_unless(|| true).is_none());
    }
}
