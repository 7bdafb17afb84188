//! The file descriptors of this process, and the reserve that connections and caches leave to logs.

use rustix::process::{Resource, getrlimit};
use std::os::fd::{AsRawFd, BorrowedFd};

/// The share of the limit that is reserved: one eighth.
const RESERVED_PART: usize = 8;
const RESERVED_MAX: usize = 256;

/// How many file descriptors this process may have.
pub fn descriptor_limit() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}

/// Whether only the reserve is left. `newest` has just been opened, so all lower numbers are in use. Before Linux 6.2, which reports the
/// count, closed descriptors with low numbers can hide that.
pub fn are_descriptors_scarce(newest: BorrowedFd<'_>) -> bool {
    let limit = descriptor_limit();
    let counted = std::fs::metadata("/proc/self/fd").map_or(0, |folder| folder.len().saturating_sub(1));
    let others = usize::try_from(counted.max(newest.as_raw_fd().unsigned_abs().into())).unwrap_or(usize::MAX);
    others >= limit - (limit / RESERVED_PART).min(RESERVED_MAX)
}
