//! `klamm.registration`: which process of a cluster's broker last used the directory, and which topics it synced before each
//! acknowledgement. After a crash, the next process proves with it that its replicas have lost nothing.
//!
//! Invariants:
//! * a topic is listed only while all of its acknowledged records are on disk;
//! * a file that is missing, damaged or a copy proves nothing, nor does one beside files that were [copied over](original) the originals;
//! * a clean stop removes the file, so that a copy of the running broker's directory is detected after such a stop too.
//!
//! | line | contents |
//! |---|---|
//! | 1 | version, 0 |
//! | 2 | number of lines that follow |
//! | 3 | the incarnation id of the process, the inode number, and the ctime of `meta.properties` |
//! | 4– | a topic id |
//!
//! The proof can fail without a loss: after a kill within about a second of the removal of a partition, after a second
//! crash before the partitions were open, and after a power failure before a new topic was listed.

use crate::directory::checkpoint_files::HIGH_WATERMARKS;
use crate::directory::{partition_directory, properties};
use crate::original;
use crate::parallel_reads::read_each;
use crate::runtime::Disk;
use crate::system::FileStatus;
use crate::types::{TopicId, TopicPartition};
use crate::{Error, checkpoint};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The name of the file.
pub(crate) const FILE_NAME: &str = "klamm.registration";

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The incarnation id with which the process has registered.
    pub incarnation: Uuid,
    /// The topics whose records it synced before it acknowledged them.
    pub synced_topics: BTreeSet<TopicId>,
}

impl Registration {
    /// Reads the file of a data directory; `None` if it proves nothing.
    pub(crate) fn read(
        directory: &Path,
        is_in_checkpoint: impl Fn(&TopicPartition) -> bool + Sync,
    ) -> Option<Registration> {
        let path = directory.join(FILE_NAME);
        let lines = checkpoint::read_lines(&path).ok()?;
        let (first, topics) = lines.split_first()?;
        let [incarnation, identity, stamp] = first.split(' ').collect::<Vec<_>>()[..] else { return None };
        let file = FileStatus::at(&path).ok()?;
        let is_original = original::has_identity(&file, identity) && stamp == directory_stamp(directory).ok()?;
        if !is_original || has_copied_directory(directory, file.modified_at, is_in_checkpoint)? {
            return None;
        }
        let synced_topics = topics.iter().map(|id| id.parse().ok().map(TopicId)).collect::<Option<_>>()?;
        Some(Registration { incarnation: incarnation.parse().ok()?, synced_topics })
    }
}

/// The file, as this process writes it.
#[derive(Debug)]
pub struct RegistrationFile {
    disk: Disk,
    directory: PathBuf,
    incarnation: Uuid,
    /// The topics in the file; `None` if this process has not written it, or has removed it.
    listed: Option<BTreeSet<TopicId>>,
}

impl RegistrationFile {
    /// Changes nothing yet.
    pub fn new(disk: Disk, directory: PathBuf, incarnation: Uuid) -> RegistrationFile {
        RegistrationFile { disk, directory, incarnation, listed: None }
    }

    /// Whether the file lists this topic.
    pub fn lists(&self, topic: TopicId) -> bool {
        self.listed.as_ref().is_some_and(|listed| listed.contains(&topic))
    }

    /// Replaces the file durably, unless it has these topics already.
    ///
    /// # Errors
    /// The file cannot be replaced, and may have its old contents.
    pub fn save(&mut self, synced_topics: BTreeSet<TopicId>) -> Result<(), Error> {
        if self.listed.as_ref() == Some(&synced_topics) {
            return Ok(());
        }
        checkpoint::replace_by(&self.disk, &self.directory.join(FILE_NAME), |file| {
            let identity = original::identity(&FileStatus::of(file)?);
            let mut lines = vec![format!("{} {identity} {}", self.incarnation, directory_stamp(&self.directory)?)];
            lines.extend(synced_topics.iter().map(|topic| topic.0.to_string()));
            Ok(checkpoint::format_lines(lines.into_iter()).into_bytes())
        })?;
        self.listed = Some(synced_topics);
        Ok(())
    }

    /// Removes the file durably, which also works on a full disk.
    ///
    /// # Errors
    /// The disk has failed.
    pub fn remove(&mut self) -> Result<(), Error> {
        self.listed = None;
        checkpoint::remove(&self.disk, &self.directory.join(FILE_NAME))?;
        checkpoint::sync_directory(&self.disk, &self.directory)
    }
}

/// Changes if the whole directory is overwritten. A file cannot contain its own ctime, and a running broker never writes this one.
fn directory_stamp(directory: &Path) -> io::Result<String> {
    Ok(FileStatus::at(&directory.join(properties::FILE_NAME))?.changed_at.to_string())
}

/// Whether another program has written the directory of a partition after `since`; `None` if the directories cannot be listed.
fn has_copied_directory(
    directory: &Path,
    since: i128,
    is_in_checkpoint: impl Fn(&TopicPartition) -> bool + Sync,
) -> Option<bool> {
    // A partition enters the checkpoint after its directory was created.
    let listed_at = FileStatus::at(&directory.join(HIGH_WATERMARKS)).map_or(since, |file| file.changed_at);
    let is_copied = |name: &String| {
        let Some(partition) = partition_directory::parse_directory_name(name) else { return false };
        let path = directory.join(name);
        original::was_restored(&path, since)
            || (is_in_checkpoint(&partition) && original::was_created(&path, listed_at.max(since)))
    };
    let names = partition_directory::directories(directory).ok()?;
    Some(read_each(&names, |name| name != partition_directory::CLUSTER_METADATA && is_copied(name)).contains(&true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};
    use std::time::{Instant, SystemTime};

    const SEGMENT: &str = "a-0/00000000000000000000.log";
    const TOPIC_ID: &str = "a-0/partition.metadata";

    /// A directory with one partition.
    fn directory() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("a-0")).unwrap();
        for name in [properties::FILE_NAME, SEGMENT, TOPIC_ID, HIGH_WATERMARKS] {
            fs::write(root.path().join(name), "x").unwrap();
        }
        root
    }

    fn register(directory: &Path) -> (RegistrationFile, Registration) {
        let written = Registration { incarnation: Uuid::new_v4(), synced_topics: [TopicId::random()].into() };
        let mut file = RegistrationFile::new(Disk::system(), directory.into(), written.incarnation);
        file.save(written.synced_topics.clone()).unwrap();
        (file, written)
    }

    fn read(directory: &Path) -> Option<Registration> {
        Registration::read(directory, |_| true)
    }

    /// Waits until the coarse clock of the file system has passed all earlier changes.
    fn next_tick(directory: &Path) {
        let tick = || {
            fs::write(directory.join("clock"), "x").unwrap();
            FileStatus::at(&directory.join("clock")).unwrap().changed_at
        };
        let (first, since) = (tick(), Instant::now());
        while tick() == first {
            assert!(since.elapsed().as_secs() < 20, "the clock does not advance");
        }
    }

    #[test]
    fn only_the_original_file_proves_anything() {
        let [original, copy] = [(); 2].map(|()| directory());
        assert_eq!(read(original.path()), None);
        let (mut file, written) = register(original.path());
        assert_eq!(read(original.path()), Some(written));
        fs::copy(original.path().join(FILE_NAME), copy.path().join(FILE_NAME)).unwrap();
        assert_eq!(read(copy.path()), None);
        file.remove().unwrap();
        assert_eq!(read(original.path()), None);
    }

    #[test]
    fn files_that_were_overwritten_in_place_prove_nothing() {
        let overwrite: fn(&Path) = |path| fs::write(path, "x").unwrap();
        let backdate: fn(&Path) = |path| File::open(path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        for (name, restore) in
            [(properties::FILE_NAME, overwrite), (TOPIC_ID, overwrite), (SEGMENT, backdate), ("a-0", backdate)]
        {
            let root = directory();
            register(root.path());
            next_tick(root.path());
            restore(&root.path().join(name));
            assert_eq!(read(root.path()), None, "{name}");
            let (_, next) = register(root.path());
            next_tick(root.path());
            fs::write(root.path().join(SEGMENT), "more records").unwrap();
            assert_eq!(read(root.path()), Some(next), "the next process is not affected by {name}");
        }
    }
}
