//! The folders and marks of a data directory that several layers need to find. Nothing here reads records.

pub(crate) mod created_directories;
pub(crate) mod epochs_mark;
pub(crate) mod lock;
pub(crate) mod partition_directory;

/// How the previous process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastStop {
    /// It stopped cleanly and closed all logs.
    Clean,
    /// It died, but the machine has not restarted since: everything that the process wrote is still there.
    Killed,
    /// The machine restarted, or this is unknown: writes that were not synced may be lost.
    Lost,
}
