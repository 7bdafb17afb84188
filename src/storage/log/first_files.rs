//! A log that gets its directory with its first record.
//!
//! Invariants:
//! * until then it is empty at offset 0, has its leader epoch only in memory, and no recovery point or high watermark in the checkpoints;
//! * it never writes into a directory that it has not created.

use super::appender::Appender;
use super::journal::Journal;
use super::{Log, LogIdentity, Recovered};
use crate::config::LogConfig;
use crate::epochs;
use crate::epochs::LeaderEpochs;
use crate::layout::partition_directory;
use crate::runtime::Clock;
use crate::segment::shared::Shared;
use crate::types::Offset;
use crate::{Error, segment};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Log {
    pub(crate) fn without_files(
        identity: LogIdentity,
        config: Arc<LogConfig>,
        clock: Clock,
        shared: Arc<Shared>,
        journal: Journal,
    ) -> Log {
        let epochs = LeaderEpochs::empty(&shared.disk, identity.directory.join(epochs::FILE_NAME));
        let log = Log::new(identity, config, clock, shared, journal, Recovered::empty(Offset::ZERO, epochs));
        log.state.lock().has_directory = false;
        log.has_files.store(false, Ordering::Release);
        log
    }

    /// `false` until its first record, if it was [opened so](crate::DataDirectory::open_log_lazily).
    #[inline]
    pub fn has_files(&self) -> bool {
        self.has_files.load(Ordering::Acquire)
    }

    /// Returns the first segment.
    fn fill_directory(&self, directory: &Path) -> Result<File, Error> {
        let Shared { disk, own_files, created, .. } = &*self.shared;
        partition_directory::write_topic_id(disk, directory, self.topic_id)?;
        let path = segment::file_path(directory, Offset::ZERO, segment::LOG);
        let file = own_files.open(|| disk.create(&path)).map_err(Error::io("create", &path))?;
        created.add(disk, &self.topic_partition).map(|()| file)
    }
}

impl Appender<'_> {
    /// Creates the directory and the first segment, unless they exist.
    ///
    /// # Errors
    /// They cannot be created. The call can be repeated.
    #[cold]
    pub fn create_files(&mut self) -> Result<(), Error> {
        let log = self.log();
        if log.has_files() {
            return Ok(());
        }
        log.check_online()?;
        let (shared, directory) = (&log.shared, log.directory());
        if !self.state().has_directory {
            shared.disk.create_folder(&directory).map_err(Error::io("create", &directory))?;
            self.state().has_directory = true;
        }
        let file = log.fill_directory(&directory).inspect_err(|_| {
            // A start on a full disk could not complete it.
            self.state().has_directory = shared.disk.remove_folder(&directory).is_err();
        })?;
        self.set_file(file);
        log.sync_state.record_new_directory();
        shared.disk_reserve.size_limit().record_small_files();
        log.has_files.store(true, Ordering::Release);
        Ok(())
    }
}
