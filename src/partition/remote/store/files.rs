//! A directory as a bucket (`file://`), such as a network share.
//!
//! Invariants:
//! * an object is synced under a temporary name, and then renamed;
//! * a broker's objects are closed to the users who cannot read its data directory;
//! * a conditional write holds the lock of the file `.lock` in its folder;
//! * without `cluster.json` and any topic, other objects are neither written nor reported as missing: the share may not be mounted.

use super::backend::{Backend, CLUSTER_KEY, Condition, Listing, Objects, PROBES, Request, TOPICS, Version};
use super::buffers::Buffers;
use crate::runtime::{Disk, on_blocking_pool};
use crate::system;
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use siphasher::sip::SipHasher13;
use std::collections::BinaryHeap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A directory has no order, so it is read once for each so many names.
const SORTED_NAMES_MAX: usize = 1 << 16;

#[derive(Clone, Debug)]
pub(super) struct Files {
    pub(super) root: PathBuf,
    pub(super) buffers: Buffers,
    /// A file that new objects and folders are no more open than.
    pub(super) original: Option<PathBuf>,
}

impl Files {
    fn run<T: Send + 'static>(
        &self,
        key: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Request<T> {
        let root = self.root.clone();
        let path = root.join(key);
        let needs_cluster = key.contains('/') && !key.starts_with(PROBES);
        Box::pin(on_blocking_pool(move || {
            if needs_cluster && !root.join(CLUSTER_KEY).try_exists()? && !root.join(TOPICS).try_exists()? {
                return Err(io::Error::other(format!(
                    "{} has no {CLUSTER_KEY}; it may not be mounted",
                    root.display()
                )));
            }
            work(&path).map_err(|error| match error.kind() {
                ErrorKind::ReadOnlyFilesystem => io::Error::other(format!(
                    "{error}; under systemd, create the directory, and add ReadWritePaths=-{} with `systemctl edit klamm`",
                    root.display()
                )),
                _ => error,
            })
        }))
    }
}

impl Backend for Files {
    fn get(&self, key: &str) -> Request<(Bytes, Version)> {
        let buffers = self.buffers.clone();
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

    fn put(&self, key: &str, bytes: Bytes, condition: Condition, _: Option<Duration>) -> Request<Version> {
        let original = self.original.clone();
        self.run(key, move |path| {
            let disk = Disk::system();
            // Not every file system has modes.
            let restrict = |path: &Path| _ = original.as_ref().map(|original| system::restrict_like(path, original));
            let folder = path.parent().expect("the path ends in a key");
            create_folders(&disk, folder, restrict)?;
            let temporary = PathBuf::from(format!("{}.{}.tmp", path.display(), uuid::Uuid::new_v4().simple()));
            let written = disk.create(&temporary).and_then(|file| {
                restrict(&temporary);
                disk.write_at(&file, &bytes, 0)?;
                disk.sync_data(&file)?;
                drop(file);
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

    fn list_after(&self, folder: &str, name: String) -> Objects {
        let (files, folder) = (self.clone(), folder.to_owned());
        let read = move |after: Option<String>| -> Request<_> {
            let Some(after) = after else { return Box::pin(std::future::ready(Ok(None))) };
            files.run(&folder, move |path| {
                let names = first_names(path, &after)?;
                let last = names.last().filter(|_| names.len() == SORTED_NAMES_MAX).cloned();
                let mut objects = Vec::new();
                for name in names {
                    let found = unless_missing(path.join(&name).metadata())?;
                    objects.extend(found.filter(|found| !found.is_dir()).map(|found| Ok((name, found.len()))));
                }
                Ok(Some((stream::iter(objects), last)))
            })
        };
        stream::try_unfold(Some(name), read).try_flatten().boxed()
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

fn first_names(folder: &Path, after: &str) -> io::Result<Vec<String>> {
    let mut names = BinaryHeap::new();
    for entry in unless_missing(fs::read_dir(folder))?.into_iter().flatten() {
        names.extend(entry?.file_name().into_string().ok().filter(|name| name.as_str() > after));
        if names.len() > SORTED_NAMES_MAX {
            names.pop();
        }
    }
    Ok(names.into_sorted_vec())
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
fn create_folders(disk: &Disk, folder: &Path, on_created: impl Fn(&Path)) -> io::Result<()> {
    let missing = folder.ancestors().take_while(|path| !path.exists()).count();
    // Other kinds would pass for the answer to a condition.
    let convert =
        |error: io::Error| if error.kind() == ErrorKind::ReadOnlyFilesystem { error } else { io::Error::other(error) };
    fs::create_dir_all(folder).map_err(convert)?;
    folder.ancestors().take(missing).for_each(on_created);
    folder.ancestors().skip(1).take(missing).try_for_each(|parent| disk.sync_folder(parent))
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
