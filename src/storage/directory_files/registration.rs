//! `klamm.registration`: which process of a cluster's broker last used the directory, and which topics it synced before each
//! acknowledgement. After a crash, the next process proves with it that its replicas have lost nothing.
//!
//! Invariants:
//! * a topic is listed only while all of its acknowledged records are on disk;
//! * a file that is missing, damaged or a [copy](original) proves nothing;
//! * a clean stop removes the file. Beside the marker of such a stop, it shows that files were copied over those of a stopped node.
//!
//! | line | contents |
//! |---|---|
//! | 1 | version, 0 |
//! | 2 | number of lines that follow |
//! | 3 | the incarnation id of the process, and the inode number. Further words are ignored |
//! | 4– | a topic id |
//!
//! The proof can fail without a loss: after a kill within about a second of the removal of a partition, after a second
//! crash before the partitions were open, and after a power failure before a new topic was listed.

use crate::directory_files::clean_shutdown;
use crate::original;
use crate::runtime::Disk;
use crate::system::FileStatus;
use crate::types::TopicId;
use crate::{Error, checkpoint};
use std::collections::BTreeSet;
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
    pub(crate) fn read(directory: &Path) -> Option<Registration> {
        let path = directory.join(FILE_NAME);
        let lines = checkpoint::read_lines(&path).ok()?;
        let (first, topics) = lines.split_first()?;
        let [incarnation, identity, ..] = first.split(' ').collect::<Vec<_>>()[..] else { return None };
        let is_original = original::has_identity(&FileStatus::at(&path).ok()?, identity);
        if !is_original || clean_shutdown::broker_epoch(directory).is_some() {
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

    /// Whether this process has written the file, and has not removed it since.
    pub fn is_saved(&self) -> bool {
        self.listed.is_some()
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
            let mut lines = vec![format!("{} {identity}", self.incarnation)];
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn register(directory: &Path) -> (RegistrationFile, Registration) {
        let written = Registration { incarnation: Uuid::new_v4(), synced_topics: [TopicId::random()].into() };
        let mut file = RegistrationFile::new(Disk::system(), directory.into(), written.incarnation);
        file.save(written.synced_topics.clone()).unwrap();
        (file, written)
    }

    #[test]
    fn only_the_original_file_proves_anything() {
        let [original, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        assert_eq!(Registration::read(original.path()), None);
        let (mut file, written) = register(original.path());
        assert_eq!(Registration::read(original.path()), Some(written));
        fs::copy(original.path().join(FILE_NAME), copy.path().join(FILE_NAME)).unwrap();
        assert_eq!(Registration::read(copy.path()), None);
        file.remove().unwrap();
        assert_eq!(Registration::read(original.path()), None);
    }

    #[test]
    fn further_words_in_the_first_line_are_ignored() {
        let root = tempfile::tempdir().unwrap();
        let (path, (_, written)) = (root.path().join(FILE_NAME), register(root.path()));
        let mut lines = checkpoint::read_lines(&path).unwrap();
        lines[0] += " 1798923639954000000";
        fs::write(&path, checkpoint::format_lines(lines.into_iter())).unwrap();
        assert_eq!(Registration::read(root.path()), Some(written));
    }

    #[test]
    fn it_proves_nothing_beside_the_marker_that_should_have_replaced_it() {
        let root = tempfile::tempdir().unwrap();
        let (_, written) = register(root.path());
        clean_shutdown::write(&Disk::system(), root.path(), -1).unwrap();
        assert_eq!(Registration::read(root.path()), Some(written));
        clean_shutdown::write(&Disk::system(), root.path(), 7).unwrap();
        assert_eq!(Registration::read(root.path()), None);
    }
}
