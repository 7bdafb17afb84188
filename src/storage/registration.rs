//! `klamm.registration`: which process of a cluster's broker last used the directory, and which topics it synced before each
//! acknowledgement. After a crash, the next process proves with it that its replicas have lost nothing.
//!
//! Invariants:
//! * a topic is listed only while all of its acknowledged records are on disk;
//! * a file that is missing, damaged or a copy proves nothing. It contains its own inode number, by which a copy is detected.
//!
//! | line | contents |
//! |---|---|
//! | 1 | version, 0 |
//! | 2 | number of lines that follow |
//! | 3 | the incarnation id of the process, and the inode number |
//! | 4– | a topic id |

use crate::runtime::Disk;
use crate::storage::{Error, checkpoint};
use crate::types::TopicId;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use uuid::Uuid;

/// The name of the file.
pub(super) const FILE_NAME: &str = "klamm.registration";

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
    pub(super) fn read(directory: &Path) -> Option<Registration> {
        let path = directory.join(FILE_NAME);
        let lines = checkpoint::read_lines(&path).ok()?;
        let (first, topics) = lines.split_first()?;
        let (incarnation, inode) = first.split_once(' ')?;
        if inode.parse() != Ok(path.metadata().ok()?.ino()) {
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
            let mut lines = vec![format!("{} {}", self.incarnation, file.metadata()?.ino())];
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
        checkpoint::sync_folder(&self.disk, &self.directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_original_file_proves_anything() {
        let [original, copy] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let written = Registration { incarnation: Uuid::new_v4(), synced_topics: [TopicId::random()].into() };
        let mut file = RegistrationFile::new(Disk::system(), original.path().into(), written.incarnation);
        assert_eq!(Registration::read(original.path()), None);
        file.save(written.synced_topics.clone()).unwrap();
        assert_eq!(Registration::read(original.path()), Some(written));
        std::fs::copy(original.path().join(FILE_NAME), copy.path().join(FILE_NAME)).unwrap();
        assert_eq!(Registration::read(copy.path()), None);
        file.remove().unwrap();
        assert_eq!(Registration::read(original.path()), None);
    }
}
