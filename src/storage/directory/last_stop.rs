//! How the last process that used a data directory ended.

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
