//! The arguments and results that all systems share.

/// The kind of a lock on a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileLock {
    /// Any number of readers.
    Shared,
    /// One writer.
    Exclusive,
}

/// What identifies a file and its version. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileStatus {
    /// Its file system.
    pub device: u64,
    /// Its inode number, or its ID on Windows.
    pub number: u64,
    pub bytes: u64,
    /// When its contents or attributes last changed (ctime).
    pub changed_at: i128,
    /// When its contents last changed. Tools that copy files can restore this time.
    pub modified_at: i128,
}

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The total size.
    pub total_bytes: u64,
    /// The bytes that the current user may still write.
    pub free_bytes: u64,
}

/// The resources that a process uses.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    pub open_files: u64,
    pub open_files_max: Option<u64>,
    pub resident_bytes: u64,
    pub processor_seconds: f64,
    /// Seconds since 1970.
    pub started_at_seconds: f64,
    pub disk_read_bytes: u64,
    pub disk_written_bytes: u64,
}

/// What a daemon tells systemd.
#[derive(Clone, Copy, Debug)]
pub enum ServiceState<'a> {
    /// It serves, with this status line.
    Ready(#[cfg_attr(not(target_os = "linux"), allow(dead_code))] &'a str),
    /// It still responds.
    Alive,
    Stopping,
}
