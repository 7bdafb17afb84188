//! Logs and brokers on simulated disks that lose, tear or refuse writes, or are slow.
//!
//! * A [`recorder`] records every change and sync of a workload. An [`image`] is a possible state of the disk after a crash. The workload
//!   runs once, and the tests simulate crashes after each recorded change.
//! * Random choices depend on a seed, which is printed and can be set with `KLAMM_TEST_SEED`. `KLAMM_TEST_ROUNDS` sets the number of images
//!   for each point.

mod blackout;
mod broker;
mod broker_cuts;
mod cleaning;
mod cluster;
mod cold;
pub mod commits;
mod failed_syncs;
mod failpoints;
mod failures;
mod flips;
mod image;
mod lost_offsets;
mod many_logs;
mod portable;
mod power_cuts;
mod queues;
mod recorder;
mod refusals;
mod shared_syncs;
mod slow;
mod slow_commits;
mod transactions;
mod workload;

use crate::support::rounds;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The only point to test, if `KLAMM_TEST_POINT` is set. A failure prints its point.
fn point() -> Option<usize> {
    std::env::var("KLAMM_TEST_POINT").ok().map(|at| at.parse().expect("the point is a number"))
}

/// A run takes every third point, which its seed selects. With `KLAMM_TEST_ROUNDS` it takes all.
fn is_selected(at: usize, seed: u64) -> bool {
    rounds(0) > 0 || point().is_some() || at as u64 % 3 == seed % 3
}

/// Calls `check` for a crash before the first event and after each one that [`is_selected`], or only for [`point`]. Uses two threads.
fn at_each_point(events: usize, seed: u64, check: impl Fn(usize) + Sync) {
    let points = point().map_or(0..events + 1, |at| at..at + 1);
    let next = AtomicUsize::new(points.start);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    if at >= points.end {
                        break;
                    }
                    if is_selected(at, seed) {
                        check(at);
                    }
                }
            });
        }
    });
}

/// A directory in memory, if there is one: these tests simulate losses, so real syncs would only take time.
fn memory_directory() -> PathBuf {
    let memory = PathBuf::from("/dev/shm");
    if memory.is_dir() { memory } else { std::env::temp_dir() }
}

/// The current path of an open file.
fn path_of(file: &File) -> io::Result<PathBuf> {
    std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))
}
