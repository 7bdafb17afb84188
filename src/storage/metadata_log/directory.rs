//! The directory that has the metadata log, if it is not the data directory (`metadata.log.dir`).
//!
//! Invariants:
//! * it is locked like a data directory;
//! * the data directory names it in a file, so that tools find the log, and a changed setting or a missing mount never leads to a new,
//!   empty log;
//! * a log in the data directory itself counts, whatever that file says.

use crate::layout::lock;
use crate::layout::partition_directory;
use crate::layout::partition_directory::CLUSTER_METADATA;
use crate::runtime::Disk;
use crate::{Error, checkpoint};
use std::path::{Path, PathBuf};

/// The file in the data directory with the absolute path of the other directory.
pub(crate) const FILE_NAME: &str = "klamm.metadata-directory";

/// A separate directory for the metadata log, locked by this process.
#[derive(Debug)]
pub(crate) struct MetadataDirectory {
    path: PathBuf,
    _lock: lock::DirectoryLock,
}

impl MetadataDirectory {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Creates and locks the directory `path`. `None`: it is the data directory.
    pub(crate) fn open(disk: &Disk, data: &Path, path: &Path) -> Result<Option<MetadataDirectory>, Error> {
        disk.create_private_folder(path).map_err(Error::io("create", path))?;
        let path = path.canonicalize().map_err(Error::io("find", path))?;
        let data = data.canonicalize().map_err(Error::io("find", data))?;
        if path == data {
            return Ok(None);
        }
        let subdirectory = path.strip_prefix(&data).ok().and_then(|inside| inside.iter().next()?.to_str());
        let is_partition = |name: &str| {
            partition_directory::parse_directory_name(name).is_some() || name.ends_with(partition_directory::DELETE)
        };
        if subdirectory.is_some_and(is_partition) {
            return Err(Error::MetadataInPartition { path });
        }
        if has_log(&data) {
            return Err(Error::MetadataElsewhere { found: data, configured: path });
        }
        Ok(Some(MetadataDirectory { _lock: lock::exclusive(&path)?, path }))
    }
}

/// The directory with the metadata log of the data directory `data`.
pub(crate) fn find(data: &Path) -> Result<PathBuf, Error> {
    Ok(recorded(data)?.filter(|_| !has_log(data)).unwrap_or_else(|| data.to_owned()))
}

/// Checks that the configured directory has the metadata log, if the node had one in a separate directory before.
pub(crate) fn expect_log(data: &Path, configured: Option<&MetadataDirectory>) -> Result<(), Error> {
    let configured = configured.map_or(data, |directory| &directory.path);
    let Some(recorded) = recorded(data)?.filter(|_| !has_log(configured)) else { return Ok(()) };
    match (has_log(&recorded), recorded.join(CLUSTER_METADATA).is_dir()) {
        (true, _) => Err(Error::MetadataElsewhere { found: recorded, configured: configured.to_owned() }),
        // The directory was formatted, and the log has not begun.
        (false, true) => Ok(()),
        (false, false) => Err(Error::MetadataDirectoryEmpty { path: recorded, file: data.join(FILE_NAME) }),
    }
}

/// Records durably where the metadata log is.
pub(crate) fn record(disk: &Disk, data: &Path, configured: Option<&MetadataDirectory>) -> Result<(), Error> {
    let file = data.join(FILE_NAME);
    if recorded(data)?.as_ref() == configured.map(|directory| &directory.path) {
        return Ok(());
    }
    let Some(MetadataDirectory { path, .. }) = configured else { return checkpoint::remove(disk, &file) };
    let log_directory = path.join(CLUSTER_METADATA);
    disk.create_folders(&log_directory).map_err(Error::io("create", &log_directory))?;
    checkpoint::replace(disk, &file, format!("{}\n", path.display()).as_bytes())
}

fn recorded(data: &Path) -> Result<Option<PathBuf>, Error> {
    let text = checkpoint::read_text(&data.join(FILE_NAME))?;
    Ok(text.map(|text| PathBuf::from(text.trim_end_matches('\n'))))
}

/// Whether the metadata log in `directory` has any file.
fn has_log(directory: &Path) -> bool {
    directory.join(CLUSTER_METADATA).read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataDirectory;
    use crate::types::{BrokerId, ClusterId};
    use std::fs;

    /// Opens the directories as a controller does, and begins a log.
    fn start(data: &Path, metadata: Option<&Path>) -> Result<DataDirectory, Error> {
        let mut directory = DataDirectory::open(data, BrokerId(1))?;
        directory.set_metadata_directory(metadata)?;
        directory.expect_metadata_log()?;
        directory.format(&ClusterId("c".into()))?;
        let log_directory = metadata.unwrap_or(data).join(CLUSTER_METADATA);
        fs::create_dir_all(&log_directory).unwrap();
        fs::write(log_directory.join("quorum-state"), "").unwrap();
        Ok(directory)
    }

    #[test]
    fn a_changed_setting_is_refused_until_the_log_was_moved() {
        let root = tempfile::tempdir().unwrap();
        let [data, first, second] = ["data", "first", "data/second"].map(|name| root.path().join(name));
        start(&data, Some(&data.join("."))).unwrap();
        assert!(!data.join(FILE_NAME).exists(), "it is the same directory");
        let mut current = &data;
        for next in [Some(&first), Some(&second), None] {
            let setting = next.map(PathBuf::as_path);
            assert!(matches!(start(&data, setting), Err(Error::MetadataElsewhere { .. })), "{next:?}");
            let next = next.unwrap_or(&data);
            fs::rename(current.join(CLUSTER_METADATA), next.join(CLUSTER_METADATA)).unwrap();
            start(&data, setting).unwrap();
            assert_eq!(find(&data).unwrap().canonicalize().unwrap(), next.canonicalize().unwrap());
            current = next;
        }
        assert!(!data.join(FILE_NAME).exists());
    }

    #[test]
    fn a_directory_that_is_shared_empty_or_named_like_a_partition_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let [data, other, metadata] = ["data", "other", "metadata"].map(|name| root.path().join(name));
        assert!(matches!(start(&data, Some(&data.join("node-1/a"))), Err(Error::MetadataInPartition { .. })));
        let running = start(&data, Some(&metadata)).unwrap();
        assert!(matches!(start(&other, Some(&metadata)), Err(Error::Locked { .. })));
        drop(running);
        fs::remove_dir_all(&metadata).unwrap();
        assert!(matches!(start(&data, Some(&metadata)), Err(Error::MetadataDirectoryEmpty { .. })));
        fs::remove_file(data.join(FILE_NAME)).unwrap();
        start(&data, Some(&metadata)).unwrap();
    }
}
