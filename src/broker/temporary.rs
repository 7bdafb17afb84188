//! Temporary data directories, in memory if there is enough.
//!
//! Invariant: creating a directory removes those that killed brokers left behind.

use crate::storage::{Error, Verifier};
use crate::system;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;
use tempfile::{Builder, TempDir};

/// A temporary directory, removed on drop.
pub(super) type Temporary = TempDir;

/// The minimum free space. Containers often have only 64 MiB.
const MEMORY_BYTES_MIN: u64 = 1 << 30;
/// The prefix of the directories' names.
const PREFIX: &str = "klamm-dev-";
/// Younger directories are not removed, because their brokers may not have locked them yet.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);

/// A temporary directory for the data of several nodes. It has a lock of its own, because all of them may be down.
pub(super) struct SharedTemporary {
    _lock: fs::File,
    pub(super) directory: Temporary,
}

impl SharedTemporary {
    pub(super) fn lock(directory: Temporary) -> io::Result<SharedTemporary> {
        // That of a data directory, which earlier versions respect too.
        let lock = fs::File::create(directory.path().join(".lock"))?;
        system::lock_file(&lock, system::FileLock::Exclusive)?;
        Ok(SharedTemporary { _lock: lock, directory })
    }
}

/// Creates an empty temporary directory.
pub(super) fn make() -> io::Result<Temporary> {
    let has_room = |at: &&Path| system::space(at).is_ok_and(|space| space.free_bytes > MEMORY_BYTES_MIN);
    match system::MEMORY_DIRECTORY.map(Path::new).filter(has_room).map(make_in) {
        Some(Ok(directory)) => Ok(directory),
        _ => make_on_disk(),
    }
}

/// The same for data that may not fit into memory.
pub(super) fn make_on_disk() -> io::Result<Temporary> {
    make_in(&std::env::temp_dir())
}

fn make_in(parent: &Path) -> io::Result<Temporary> {
    remove_abandoned(parent, ABANDONED_AFTER);
    let directory = Builder::new().prefix(PREFIX).tempdir_in(parent)?;
    // It may get a copy of protected records. This fails only if the file system has no modes.
    let _ = system::make_private(directory.path());
    Ok(directory)
}

/// Removes the directories of killed brokers.
fn remove_abandoned(at: &Path, abandoned_after: Duration) {
    for entry in fs::read_dir(at).into_iter().flatten().flatten() {
        let is_ours = entry.file_name().to_string_lossy().starts_with(PREFIX);
        let age = entry.metadata().and_then(|found| found.modified()).ok().and_then(|at| at.elapsed().ok());
        if is_ours
            && age.is_some_and(|age| age >= abandoned_after)
            && !matches!(Verifier::open(&entry.path()), Err(Error::Locked { .. }))
        {
            // Directories of other users cannot be removed.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Broker;
    use crate::config::{BrokerConfig, Flags};

    #[tokio::test(flavor = "multi_thread")]
    async fn directories_of_killed_brokers_are_removed_but_not_those_of_running_ones() {
        let place = tempfile::tempdir().unwrap();
        let make = |name: &str| {
            let path = place.path().join(name);
            fs::create_dir(&path).unwrap();
            path
        };
        let (left, others, used) = (make("klamm-dev-1"), make("klamm-2"), make("klamm-dev-3"));
        let broker = Broker::builder().ephemeral().start().await.unwrap();
        let own = broker.config().data_dir.clone();
        let flags = Flags {
            listen: vec!["127.0.0.1:0".into()],
            admin_listen: Some(String::new()),
            data_dir: Some(used.display().to_string()),
            ..Flags::default()
        };
        let running = Broker::start(BrokerConfig::parse("", "", &flags).unwrap()).await.unwrap();
        let of_cluster = SharedTemporary::lock(make_in(place.path()).unwrap()).unwrap();
        remove_abandoned(place.path(), Duration::ZERO);
        assert!(of_cluster.directory.path().exists());
        assert_eq!((left.exists(), others.exists(), used.exists()), (false, true, true));
        running.shutdown().await.unwrap();
        assert!(own.exists());
        drop(broker);
        assert!(!own.exists());
    }
}
