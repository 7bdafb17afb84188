//! Keeps `meta.properties` up to date: the format of the directory, and whether a broker uses it.
//!
//! Invariant: the directory is [imported](DataDirectory::import) before its logs or checkpoints change.

use super::DataDirectory;
use crate::Error;
use crate::directory_files::properties::{self, MetaProperties};
use crate::runtime::logging::warn;

/// What a copy of the directory would have been taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Running,
    /// The journal is empty. Logs may still need recovery.
    Stopped,
}

impl DataDirectory {
    /// Converts the directory if an earlier release or Apache Kafka has written it.
    pub(super) fn import(&self) -> Result<(), Error> {
        self.with_startup_reserve(|| {
            self.import.lock().convert(self.disk(), &mut self.checkpoints.lock(), self.meta.as_ref())
        })
    }

    /// A full disk prevents neither a start nor a stop.
    pub(super) fn record_state(&self, state: State) -> Result<(), Error> {
        let Some(meta) = self.meta.clone() else { return Ok(()) };
        let meta = MetaProperties { is_stopped: state == State::Stopped, ..meta };
        match meta.write(self.disk(), &self.path.join(properties::FILE_NAME)) {
            Err(error) if error.is_disk_full() => {
                warn!(%error, "disk full; could not record a start or stop in meta.properties");
                Ok(())
            }
            other => other,
        }
    }
}
