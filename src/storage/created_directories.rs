//! `klamm.created`: the partitions that have got their directory with a first record since the last checkpoint, one in each line.
//!
//! Invariant: such a partition is in this file or in the checkpoint of high watermarks before it has a record. So a directory that is
//! missing after a crash is not taken for one that never existed. A surplus line only keeps the replicas from counting as complete.

use crate::directory::partition_directory::parse_directory_name;
use crate::runtime::{Disk, DiskMutex};
use crate::types::TopicPartition;
use crate::{Error, checkpoint};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const FILE_NAME: &str = "klamm.created";

#[derive(Debug)]
pub(crate) struct CreatedDirectories {
    path: PathBuf,
    contents: DiskMutex<Contents>,
}

#[derive(Debug)]
struct Contents {
    names: BTreeSet<TopicPartition>,
    bytes: usize,
}

impl CreatedDirectories {
    pub(crate) fn read(directory: &Path) -> Result<CreatedDirectories, Error> {
        let path = directory.join(FILE_NAME);
        let bytes = checkpoint::read_or_empty(&path)?;
        let names = String::from_utf8_lossy(&bytes).split(['\n', '\0']).filter_map(parse_directory_name).collect();
        Ok(CreatedDirectories { path, contents: DiskMutex::new(Contents { names, bytes: bytes.len() }) })
    }

    /// Appends a line, without a sync.
    pub(crate) fn add(&self, disk: &Disk, name: &TopicPartition) -> Result<(), Error> {
        let (mut contents, line) = (self.contents.lock(), line(name));
        let file = if contents.bytes == 0 { disk.create(&self.path) } else { disk.open(&self.path) };
        let written = file.and_then(|file| disk.write_at(&file, line.as_bytes(), contents.bytes as u64));
        written.map_err(Error::io("write", &self.path))?;
        contents.bytes += line.len();
        contents.names.insert(name.clone());
        Ok(())
    }

    /// Makes the line of a partition durable, if it has one, but not the name of the file.
    pub(crate) fn sync(&self, disk: &Disk, name: &TopicPartition) -> Result<(), Error> {
        match if self.contains(name) { checkpoint::sync_file(disk, &self.path) } else { Ok(()) } {
            Err(error) if error.is_not_found() => Ok(()),
            other => other,
        }
    }

    pub(crate) fn contains(&self, name: &TopicPartition) -> bool {
        self.contents.lock().names.contains(name)
    }

    pub(crate) fn is_any_missing(&self) -> bool {
        !self.contents.lock().names.iter().all(|name| self.exists(name))
    }

    /// Removes the file after a checkpoint, unless a partition still needs it.
    pub(crate) fn remove_if_listed(
        &self,
        disk: &Disk,
        is_listed: impl Fn(&TopicPartition) -> bool,
    ) -> Result<(), Error> {
        let mut contents = self.contents.lock();
        contents.names.retain(|name| !is_listed(name) && self.exists(name));
        if contents.names.is_empty() && contents.bytes > 0 {
            checkpoint::remove(disk, &self.path)?;
            contents.bytes = 0;
        }
        Ok(())
    }

    fn exists(&self, name: &TopicPartition) -> bool {
        self.path.with_file_name(name.to_string()).exists()
    }
}

/// It does not continue a line that a crash has cut.
fn line(name: &TopicPartition) -> String {
    format!("\n{name}")
}
