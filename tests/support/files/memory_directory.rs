//! Temporary directories in memory, for tests that a disk would only slow down.

use tempfile::TempDir;

const MEMORY: &str = "/dev/shm";
/// The free space required; many containers have only 64 MiB.
const MEMORY_BYTES_MIN: u64 = 1 << 30;

/// Creates a directory, on disk if there is not enough space in memory.
pub fn make() -> TempDir {
    let has_room =
        |at: &str| rustix::fs::statvfs(at).is_ok_and(|found| found.f_bavail * found.f_frsize > MEMORY_BYTES_MIN);
    let in_memory = has_room(MEMORY).then(|| tempfile::tempdir_in(MEMORY).ok()).flatten();
    in_memory.unwrap_or_else(|| tempfile::tempdir().expect("a temporary directory can be made"))
}
