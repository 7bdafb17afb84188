//! The journal, for tools that read a data directory after a crash.

use crate::directory_files::boot::{self, BootRecord};
use crate::directory_files::properties;
use crate::layout::{lock, partition_directory};
use crate::log::journal::replay::JournalContents;
use crate::{Error, system};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};

/// The journals of data directories, each read once.
#[derive(Debug, Default)]
pub struct UnreplayedJournals(BTreeMap<PathBuf, JournalContents>);

impl UnreplayedJournals {
    /// The size of the entries that the segments in a partition's directory lack until a broker starts.
    ///
    /// # Errors
    /// The journal is damaged, or a file cannot be read.
    pub fn bytes_missing_from(&mut self, partition: &Path) -> Result<usize, Error> {
        let name = partition.file_name().and_then(|name| partition_directory::parse_directory_name(name.to_str()?));
        let directory = partition.parent().filter(|directory| {
            [properties::FILE_NAME, boot::FILE_NAME].iter().any(|name| directory.join(name).exists())
        });
        let Some((name, directory)) = name.zip(directory) else { return Ok(0) };
        let journal = match self.0.entry(directory.to_owned()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(needed_journal(directory)?),
        };
        journal.bytes_missing_from(&name, partition)
    }
}

/// The journal, unless the page cache has all its records in the segments.
pub(crate) fn needed_journal(directory: &Path) -> Result<JournalContents, Error> {
    let boot = BootRecord::read(&directory.join(boot::FILE_NAME))?;
    let this_boot = boot.as_ref().filter(|boot| boot.is_from_boot(system::boot_id().as_deref()));
    // Without a running broker, the volume may have been mounted again since its crash.
    let running = this_boot.filter(|_| lock::shared(directory).is_err());
    if running.is_some_and(|boot| boot.failed.is_empty()) {
        return Ok(JournalContents::default());
    }
    let mut journal = JournalContents::read_directory(directory)?;
    // A round that a broker is writing can look like damage.
    let is_live =
        running.is_some() || boot.as_ref().is_some_and(|boot| boot.may_be_live_copy(system::boot_id().as_deref()));
    journal.damage.pop().filter(|_| !is_live).map_or(Ok(journal), Err)
}
