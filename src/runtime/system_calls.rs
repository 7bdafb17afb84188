//! System calls without a safe wrapper: `cachestat(2)`, open file description locks, and the time since the machine started.
//!
//! This file contains the only `unsafe` code of `runtime`.

#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

/// The number of the system call on all architectures except MIPS. There, this number is unused, and fails as on kernels before 6.5.
const CACHESTAT: libc::c_long = 451;

/// The kernel's `struct cachestat_range`.
#[repr(C)]
struct Range {
    position: u64,
    length: u64,
}

/// The kernel's `struct cachestat`: counts of pages.
#[derive(Default)]
#[repr(C)]
struct Counts {
    present: u64,
    dirty: u64,
    under_writeback: u64,
    evicted: u64,
    recently_evicted: u64,
}

/// Whether all pages of a range are in the page cache. The range must not be empty. The check reads no data and does not block. A page that
/// is currently being read counts as cached.
///
/// # Errors
/// Errors of the system: `ENOSYS` before Linux 6.5. Seccomp filters and some file systems reject the call, too.
pub(super) fn is_cached(file: &File, position: u64, length: u64) -> io::Result<bool> {
    let (range, mut counts) = (Range { position, length }, Counts::default());
    // SAFETY: the descriptor stays open while `file` is borrowed. The kernel reads `range` and writes `counts`. Both have the layout of
    // its structs and outlive the call, and the kernel keeps no pointer to them. The last argument must be 0.
    let result = unsafe { libc::syscall(CACHESTAT, file.as_raw_fd(), &raw const range, &raw mut counts, 0) };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    let page = rustix::param::page_size() as u64;
    let pages = (position + length).div_ceil(page) - position / page;
    Ok(counts.present >= pages)
}

/// The time since the machine started, including the time that it was suspended.
///
/// `rustix` has a wrapper, which calls the kernel's shared code in a way of its own and crashes under Valgrind.
pub(super) fn time_since_boot() -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes `time` and keeps no pointer to it.
    let result = unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut time) };
    assert!(result == 0, "Linux provides this clock");
    Duration::new(time.tv_sec.unsigned_abs(), time.tv_nsec.unsigned_abs() as u32)
}

/// The kind of a lock on a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileLock {
    /// Any number of readers.
    Shared,
    /// One writer.
    Exclusive,
}

/// Locks all bytes that a file could have, without waiting. The lock lasts until [`unlock_file`], or until the last
/// descriptor of this open file is closed, in any process.
///
/// # Errors
/// `WouldBlock` or `PermissionDenied` if another open file has a lock; other errors of the system.
pub fn lock_file(file: &File, lock: FileLock) -> io::Result<()> {
    let kind = match lock {
        FileLock::Shared => libc::F_RDLCK,
        FileLock::Exclusive => libc::F_WRLCK,
    };
    set_lock(file, kind)
}

/// Releases the lock of this open file, also if a child process has inherited a descriptor of it.
///
/// # Errors
/// Those of the system.
pub fn unlock_file(file: &File) -> io::Result<()> {
    set_lock(file, libc::F_UNLCK)
}

fn set_lock(file: &File, kind: libc::c_int) -> io::Result<()> {
    let all = libc::flock { l_type: kind as libc::c_short, l_whence: 0, l_start: 0, l_len: 0, l_pid: 0 };
    // SAFETY: the descriptor stays open while `file` is borrowed. The kernel reads `all` during the call and keeps no pointer to it.
    match unsafe { libc::fcntl(file.as_raw_fd(), libc::F_OFD_SETLK, &raw const all) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
