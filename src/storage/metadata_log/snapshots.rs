//! The snapshots of the metadata log, in Kafka's format (KIP-630).
//!
//! Invariants: a snapshot is complete and durable before it gets its name. Only the newest one is kept.

use crate::layout::partition_directory;
use crate::runtime::Disk;
use crate::system::FileExt;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch};
use crate::{Error, checkpoint};
use parking_lot::Mutex;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

const ENDING: &str = ".checkpoint";

/// The snapshots in the directory of a metadata log.
#[derive(Debug)]
pub struct MetadataSnapshots {
    disk: Disk,
    directory: PathBuf,
    newest: Mutex<Option<OffsetAndEpoch>>,
}

impl MetadataSnapshots {
    pub(crate) fn open(
        disk: Disk,
        directory: &Path,
        newest: Option<OffsetAndEpoch>,
    ) -> Result<MetadataSnapshots, Error> {
        let snapshots = MetadataSnapshots { disk, directory: directory.to_owned(), newest: Mutex::new(newest) };
        newest.map_or(Ok(()), |newest| snapshots.remove_except(newest))?;
        Ok(snapshots)
    }

    /// Stores a snapshot that ends at this position, unless there is a newer one. The previous one is removed.
    ///
    /// # Errors
    /// A file cannot be written or removed.
    pub fn save(&self, end: OffsetAndEpoch, snapshot: &[u8]) -> Result<(), Error> {
        let mut newest = self.newest.lock();
        if newest.is_some_and(|newest| newest.offset >= end.offset) {
            return Ok(());
        }
        checkpoint::replace(&self.disk, &self.directory.join(name(end)), snapshot)?;
        *newest = Some(end);
        self.remove_except(end)
    }

    /// The position at which the newest snapshot ends.
    pub fn end(&self) -> Option<OffsetAndEpoch> {
        *self.newest.lock()
    }

    /// The newest snapshot, and the position at which it ends.
    ///
    /// # Errors
    /// The snapshot cannot be read.
    pub fn newest(&self) -> Result<Option<(OffsetAndEpoch, Vec<u8>)>, Error> {
        let newest = self.newest.lock();
        newest.map(|end| read(&self.directory, end)).transpose()
    }

    /// Reads a part of the newest snapshot, and the size of the whole. `None` if the newest snapshot does not end there.
    ///
    /// # Errors
    /// The snapshot cannot be read.
    pub fn read_part(
        &self,
        end: OffsetAndEpoch,
        position: u64,
        bytes_max: usize,
    ) -> Result<Option<(Vec<u8>, u64)>, Error> {
        let path = self.directory.join(name(end));
        let file = {
            let newest = self.newest.lock();
            if *newest != Some(end) {
                return Ok(None);
            }
            // An open file can be read after a newer snapshot has replaced it.
            File::open(&path).map_err(Error::io("open", &path))?
        };
        let size = file.metadata().map_err(Error::io("read", &path))?.len();
        let bytes = size.saturating_sub(position).min(bytes_max as u64);
        let mut part = vec![0; usize::try_from(bytes).expect("bounded by a usize")];
        file.read_exact_at(&mut part, position).map_err(Error::io("read", &path))?;
        Ok(Some((part, size)))
    }

    fn remove_except(&self, newest: OffsetAndEpoch) -> Result<(), Error> {
        for name in partition_directory::names(&self.directory)?.unwrap_or_default() {
            if parse_name(&name).is_some_and(|end| end != newest) {
                checkpoint::remove(&self.disk, &self.directory.join(name))?;
            }
        }
        Ok(())
    }
}

/// The newest snapshot among the files with these names. One that ends at offset 0 only repeats what the log begins with.
pub(crate) fn newest(directory: &Path, names: &[String]) -> Result<Option<(OffsetAndEpoch, Vec<u8>)>, Error> {
    let ends = names.iter().filter_map(|name| parse_name(name)).filter(|end| end.offset > Offset::ZERO);
    ends.max_by_key(|end| (end.offset, end.epoch)).map(|end| read(directory, end)).transpose()
}

fn read(directory: &Path, end: OffsetAndEpoch) -> Result<(OffsetAndEpoch, Vec<u8>), Error> {
    let path = directory.join(name(end));
    Ok((end, fs::read(&path).map_err(Error::io("read", &path))?))
}

fn name(end: OffsetAndEpoch) -> String {
    format!("{:020}-{:010}{ENDING}", end.offset.0, end.epoch.0)
}

fn parse_name(name: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = name.strip_suffix(ENDING)?.split_once('-')?;
    Some(OffsetAndEpoch { offset: Offset(offset.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
}
