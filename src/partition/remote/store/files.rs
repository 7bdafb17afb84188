//! A directory as a bucket (`file://`), such as a network share.
//!
//! Invariants:
//! * an object is synced under a temporary name, and then renamed;
//! * a conditional write holds the lock of the file `.lock` in its folder;
//! * without `cluster.json`, other objects are neither written nor reported as missing: the share may not be mounted.

use super::backend::{Backend, CLUSTER_KEY, Condition, Listing, PROBES, Request, Version};
use super::buffers::Buffers;
use crate::runtime::{Disk, on_blocking_pool};
use bytes::Bytes;
use siphasher::sip::SipHasher13;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(super) struct Files(pub(super) PathBuf, pub(super) Buffers);

impl Files {
    fn run<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Request<T> {
        let root = self.0.clone();
        let path = root.join(key);
        let needs_cluster = key.contains('/') && !key.starts_with(PROBES);
        Box::pin(on_blocking_pool(move || {
            if needs_cluster && !root.join(CLUSTER_KEY).try_exists()? {
                return Err(io::Error::other(format!(
                    "{} has no {CLUSTER_KEY}; it may not be mounted",
                    root.display()
                )));
            }
            work(&path)
        }))
    }
}

impl Backend for Files {
    fn get(&self, key: &str) -> Request<(Bytes, Version)> {
        let buffers = self.1.clone();
        self.run(key, move |path| {
            let mut file = File::open(path)?;
            let length = i32::try_from(file.metadata()?.len()).map_err(|_| ErrorKind::FileTooLarge)?;
            let mut bytes = buffers.take(length as usize);
            file.read_to_end(&mut bytes)?;
            let version = version_of(path, &bytes);
            Ok((buffers.share(bytes), version))
        })
    }

    fn size(&self, key: &str) -> Request<u64> {
        self.run(key, |path| Ok(path.metadata()?.len()))
    }

    fn put(&self, key: &str, bytes: Bytes, condition: Condition) -> Request<Version> {
        self.run(key, move |path| {
            let disk = Disk::system();
            let folder = path.parent().expect("the path ends in a key");
            create_folders(&disk, folder)?;
            let temporary = PathBuf::from(format!("{}.{}.tmp", path.display(), uuid::Uuid::new_v4().simple()));
            let written = disk.write_file(&temporary, &bytes).and_then(|file| disk.sync_data(&file)).and_then(|()| {
                let _lock = check(folder, path, &condition)?;
                disk.rename(&temporary, path)?;
                disk.sync_folder(folder)
            });
            written.inspect_err(|_| _ = fs::remove_file(&temporary)).map(|()| version_of(path, &bytes))
        })
    }

    fn list(&self, folder: &str) -> Request<Listing> {
        self.run(folder, |path| {
            let mut listing = Listing::default();
            for entry in unless_missing(fs::read_dir(path))?.into_iter().flatten() {
                let entry = entry?;
                let Ok(name) = entry.file_name().into_string() else { continue };
                match unless_missing(entry.path().metadata())? {
                    Some(found) if found.is_dir() => listing.folders.push(name),
                    Some(found) => listing.objects.push((name, found.len())),
                    None => {}
                }
            }
            Ok(listing)
        })
    }

    fn delete(&self, key: &str) -> Request<()> {
        let depth = key.matches('/').count();
        self.run(key, move |path| {
            fs::remove_file(path)?;
            // A bucket has no empty folders. Those at the top stay, because other brokers write to them.
            let _ = path.ancestors().take(depth).skip(1).try_for_each(fs::remove_dir);
            Ok(())
        })
    }
}

/// Checks a condition. It holds until the returned file is closed.
fn check(folder: &Path, path: &Path, condition: &Condition) -> io::Result<Option<File>> {
    let expected = match condition {
        Condition::Always => return Ok(None),
        Condition::Absent => None,
        Condition::Unchanged(version) => Some(version),
    };
    let lock = File::options().create(true).read(true).append(true).open(folder.join(".lock"))?;
    lock.lock()?;
    let found = unless_missing(fs::read(path))?.map(|bytes| version_of(path, &bytes));
    if found.as_ref() == expected { Ok(Some(lock)) } else { Err(ErrorKind::AlreadyExists.into()) }
}

/// Only documents are replaced, so records need no hash.
fn version_of(path: &Path, bytes: &[u8]) -> Version {
    let is_document = path.extension().is_some_and(|ending| ending == "json");
    Version(is_document.then(|| SipHasher13::new().hash(bytes).to_string()), None)
}

/// Unlike [`Disk::create_folders`], this accepts that others create the same folders.
fn create_folders(disk: &Disk, folder: &Path) -> io::Result<()> {
    let missing = folder.ancestors().take_while(|path| !path.exists()).count();
    fs::create_dir_all(folder).map_err(io::Error::other)?;
    folder.ancestors().skip(1).take(missing).try_for_each(|parent| disk.sync_folder(parent))
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
