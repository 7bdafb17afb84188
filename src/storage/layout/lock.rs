//! The lock on a data directory: one process may change it, or any number may read it.
//!
//! This is an open file description lock (`F_OFD_SETLK`). It conflicts with the POSIX locks of Kafka, and with other brokers in the same
//! process. A second kind of lock on the same file would conflict with the first on NFS, where `flock` locks all bytes as the other kinds
//! do. Source: Kafka's `FileLock`; fcntl_locking(2); flock(2), on NFS.

use crate::Error;
use crate::system::{FileLock, lock_file, unlock_file};
use std::fs::File;
use std::io;
use std::path::Path;

const FILE_NAME: &str = ".lock";

/// The lock on a directory. Dropping it releases the lock at once.
///
/// Closing the file would not: a child that another thread has forked shares the lock until it executes its program.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    file: File,
    /// The process that took the lock. A forked child that drops its copy of this value must not release it.
    process_id: u32,
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        if std::process::id() == self.process_id {
            // If this fails, closing the last descriptor releases the lock.
            let _ = unlock_file(&self.file);
        }
    }
}

/// Locks a directory for changes, against all other processes of Klamm and Kafka.
pub(crate) fn exclusive(directory: &Path) -> Result<DirectoryLock, Error> {
    let path = directory.join(FILE_NAME);
    let file = File::options().create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(Error::io("open", &path))?;
    take(directory, file, FileLock::Exclusive)
}

/// Locks a directory for reading, so that no process changes it. Returns `None` if it was never locked.
pub(crate) fn shared(directory: &Path) -> Result<Option<DirectoryLock>, Error> {
    let path = directory.join(FILE_NAME);
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.map_err(Error::io("open", &path))?,
    };
    take(directory, file, FileLock::Shared).map(Some)
}

fn take(directory: &Path, file: File, lock: FileLock) -> Result<DirectoryLock, Error> {
    lock_file(&file, lock).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::PermissionDenied => Error::Locked { path: directory.into() },
        _ => Error::io("lock", &directory.join(FILE_NAME))(error),
    })?;
    Ok(DirectoryLock { file, process_id: std::process::id() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::fs::{FlockOperation, fcntl_lock};

    fn open(directory: &Path) -> File {
        File::options().create(true).truncate(false).read(true).write(true).open(directory.join(FILE_NAME)).unwrap()
    }

    fn is_refused<T: std::fmt::Debug>(locked: Result<T, Error>) -> bool {
        matches!(locked, Err(Error::Locked { .. }))
    }

    #[test]
    fn one_writer_or_several_readers_may_lock_a_directory_even_in_one_process() {
        let directory = tempfile::tempdir().unwrap();
        assert!(shared(directory.path()).unwrap().is_none(), "it was never used");
        let changing = exclusive(directory.path()).unwrap();
        assert!(is_refused(exclusive(directory.path())) && is_refused(shared(directory.path())));
        drop(changing);
        let looking = [(); 2].map(|()| shared(directory.path()).unwrap().unwrap());
        assert!(is_refused(exclusive(directory.path())));
        drop(looking);
        exclusive(directory.path()).unwrap();
    }

    /// A duplicate of a descriptor shares the lock in the same way as the descriptor of a forked child.
    #[test]
    fn a_descriptor_that_a_child_has_inherited_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let changing = exclusive(directory.path()).unwrap();
        let _inherited = changing.file.try_clone().unwrap();
        drop(changing);
        let looking = shared(directory.path()).unwrap().unwrap();
        let _inherited = looking.file.try_clone().unwrap();
        drop(looking);
        exclusive(directory.path()).unwrap();
    }

    #[test]
    fn a_forked_child_does_not_release_the_lock_of_its_parent() {
        let directory = tempfile::tempdir().unwrap();
        let changing = exclusive(directory.path()).unwrap();
        drop(DirectoryLock { file: changing.file.try_clone().unwrap(), process_id: changing.process_id + 1 });
        assert!(is_refused(exclusive(directory.path())));
    }

    /// Java's `FileChannel.tryLock`. Earlier Klamm versions took this lock and one of `flock`.
    #[test]
    fn the_posix_lock_of_kafka_and_of_earlier_versions_excludes_ours_and_is_excluded() {
        let directory = tempfile::tempdir().unwrap();
        let theirs = open(directory.path());
        // Closing any descriptor of a file releases the POSIX locks of the process, which is the same one here.
        fcntl_lock(&theirs, FlockOperation::NonBlockingLockExclusive).unwrap();
        assert!(is_refused(exclusive(directory.path())));
        fcntl_lock(&theirs, FlockOperation::NonBlockingLockExclusive).unwrap();
        assert!(is_refused(shared(directory.path())));
        fcntl_lock(&theirs, FlockOperation::Unlock).unwrap();
        let ours = exclusive(directory.path()).unwrap();
        for kind in [FlockOperation::NonBlockingLockExclusive, FlockOperation::NonBlockingLockShared] {
            assert!(fcntl_lock(&theirs, kind).is_err(), "{kind:?}");
        }
        drop(ours);
        fcntl_lock(&theirs, FlockOperation::NonBlockingLockExclusive).unwrap();
    }

    /// On NFS, `flock` locks all bytes, which would conflict with our lock.
    #[test]
    fn there_is_no_second_kind_of_lock_on_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let _changing = exclusive(directory.path()).unwrap();
        open(directory.path()).try_lock().expect("there is no flock lock");
    }

    #[test]
    fn the_lock_stays_when_another_descriptor_of_the_file_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let _changing = exclusive(directory.path()).unwrap();
        drop(open(directory.path()));
        assert!(is_refused(exclusive(directory.path())), "a POSIX lock would be gone");
    }
}
