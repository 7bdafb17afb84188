//! `klamm.created`: the partitions that have got their directory with a first record since the last checkpoint, one in each line. A line
//! that begins with `!` takes a partition back.
//!
//! Invariant: such a partition is in this file or in the checkpoint of high watermarks before it has a record. So a directory that is
//! missing after a crash is not taken for one that never existed.
//!
//! A power failure can take the newest lines. If somebody then removes such a directory, a single broker takes the partition for empty.

use crate::layout::partition_directory::parse_directory_name;
use crate::runtime::{Disk, DiskMutex};
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const FILE_NAME: &str = "klamm.created";

#[derive(Debug)]
pub(crate) struct CreatedDirectories {
    path: PathBuf,
    contents: DiskMutex<Contents>,
}

#[derive(Debug, Default)]
struct Contents {
    names: BTreeSet<TopicPartition>,
    bytes: usize,
}

impl CreatedDirectories {
    pub(crate) fn read(directory: &Path) -> Result<CreatedDirectories, Error> {
        let path = directory.join(FILE_NAME);
        let bytes = checkpoint::read_or_empty(&path)?;
        let mut names = BTreeSet::new();
        for line in String::from_utf8_lossy(&bytes).split(['\n', '\0']) {
            match line.strip_prefix('!').and_then(parse_directory_name) {
                Some(removed) => _ = names.remove(&removed),
                None => names.extend(parse_directory_name(line)),
            }
        }
        Ok(CreatedDirectories { path, contents: DiskMutex::new(Contents { names, bytes: bytes.len() }) })
    }

    pub(crate) fn add(&self, disk: &Disk, name: &TopicPartition) -> Result<(), Error> {
        let mut contents = self.contents.lock();
        self.append(disk, &mut contents, &format!("\n{name}"))?;
        contents.names.insert(name.clone());
        Ok(())
    }

    /// To be called before a log begins without a directory. The line may be from an earlier topic with its name.
    pub(crate) fn remove(&self, disk: &Disk, name: &TopicPartition) -> Result<(), Error> {
        let mut contents = self.contents.lock();
        if contents.names.contains(name) {
            self.append(disk, &mut contents, &format!("\n!{name}"))?;
            contents.names.remove(name);
        }
        Ok(())
    }

    /// Without a sync. The line break comes first, because a crash may have cut the last line.
    fn append(&self, disk: &Disk, contents: &mut Contents, line: &str) -> Result<(), Error> {
        let file = match disk.open(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => disk.create(&self.path),
            other => other,
        };
        let written = file.and_then(|file| disk.write_at(&file, line.as_bytes(), contents.bytes as u64));
        written.map(|()| contents.bytes += line.len()).map_err(Error::io("write", &self.path))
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

    /// Those whose directory is gone.
    pub(crate) fn missing(&self) -> Vec<TopicPartition> {
        self.contents.lock().names.iter().filter(|name| !self.exists(name)).cloned().collect()
    }

    /// Drops the partitions that were removed, and those whose records a checkpoint shows.
    pub(crate) fn prune(
        &self,
        disk: &Disk,
        high_watermark: impl Fn(&TopicPartition) -> Option<Offset>,
    ) -> Result<(), Error> {
        let mut contents = self.contents.lock();
        let is_needed = |name: &&TopicPartition| high_watermark(name) <= Some(Offset::ZERO) && self.exists(name);
        let names = BTreeSet::from_iter(contents.names.iter().filter(is_needed).cloned());
        let text = String::from_iter(names.iter().map(|name| format!("\n{name}")));
        if text.len() == contents.bytes {
            return Ok(());
        }
        if names.is_empty() {
            checkpoint::remove(disk, &self.path)?;
        } else if checkpoint::replace(disk, &self.path, text.as_bytes()).is_err() {
            // Either file is right, and the next checkpoint tries again.
            return Ok(());
        }
        *contents = Contents { names, bytes: text.len() };
        Ok(())
    }

    fn exists(&self, name: &TopicPartition) -> bool {
        self.path.with_file_name(name.to_string()).exists()
    }
}
