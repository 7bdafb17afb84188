//! The disk: all changes that must survive the process go through [`Disk`]. Tests can observe, delay or reject them there, or end the
//! process.
//!
//! Invariants:
//! * without a [`DiskWatcher`] and a [monitor](Disk::monitored), a write costs two branches more than the system call;
//! * a change by path fails if its pinned directory was replaced before the call. This check costs one `stat`;
//! * a rejected change does not happen, and a change that was reported as done has happened. Replaying the reported changes in order
//!   therefore reproduces the files;
//! * a sync covers all changes that were reported as done before the sync was announced.
//!
//! Reads change nothing, and tests damage files directly. Reads that may wait for the disk are reported nevertheless
//! ([`FileReader`](super::FileReader)).

use super::blocking::{leave_worker, on_blocking_pool};
use super::disk_monitor::{
    DiskCondition, DiskMonitor, HealthyPeers, Operation, Operations, are_syncs_awaited, with_awaited_syncs,
};
use super::disk_watcher::{Change, DiskWatcher, ReadMode};
use super::pinned_directory::PinnedDirectory;
use super::sync_times::SyncTimes;
use crate::runtime::Watched;
use crate::system::{self, FileExt, Space};
use parking_lot::Mutex;
use std::fs::{self, File};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// A file that shows whether a disk responds. It loses its name at once.
const PROBE: &str = "klamm.probe";

/// Changes files, optionally observed by a [`DiskWatcher`]. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    watcher: Option<Arc<dyn DiskWatcher>>,
    monitor: Option<Arc<DiskMonitor>>,
    /// The running operations if there is no monitor. Only health checks look at them.
    unmonitored: Arc<Operations>,
    pinned: Option<Arc<Vec<PinnedDirectory>>>,
    skips_syncs: bool,
    sync_times: Arc<SyncTimes>,
}

impl Disk {
    /// The system's disk, without a watcher.
    pub fn system() -> Disk {
        Disk::default()
    }

    /// The system's disk, observed by `watcher`.
    pub fn watched(watcher: Arc<dyn DiskWatcher>) -> Disk {
        Disk { watcher: Some(watcher), ..Disk::default() }
    }

    /// The same disk for data that ends with this process. On macOS, each sync flushes the whole drive.
    pub fn without_syncs(self) -> Disk {
        Disk { skips_syncs: true, ..self }
    }

    /// The same disk, which refuses changes below one of these paths once it leads to another directory.
    pub fn pinned_to(self, directories: impl Iterator<Item = PathBuf>) -> Disk {
        Disk { pinned: Some(Arc::new(directories.map(PinnedDirectory::new).collect())), ..self }
    }

    fn check_pinned(&self, path: &Path) -> io::Result<()> {
        self.pinned.as_deref().into_iter().flatten().try_for_each(|directory| directory.check(path))
    }

    /// The [space](Disk::space) of a [pinned](Disk::pinned_to) directory. If its disk hangs, the other tasks of this thread continue.
    /// Callers take turns with the lock `turn`, so that only one thread stays blocked.
    ///
    /// # Errors
    /// Those of `space`, the directory was replaced, or an earlier query hangs.
    pub fn directory_space(&self, path: &Path, turn: &Mutex<()>) -> io::Result<Space> {
        const WAIT_MAX: Duration = Duration::from_secs(2);
        const OPERATION_MAX: Duration = Duration::from_secs(3);
        leave_worker(|| {
            let _turn =
                turn.try_lock_for(if self.is_stuck() { Duration::ZERO } else { WAIT_MAX }).ok_or_else(no_response)?;
            if !self.unmonitored.end_within(OPERATION_MAX) {
                return Err(no_response());
            }
            // First, because it fails without blocking if the disk is stuck.
            let space = self.space(path)?;
            let _running = self.begin_write();
            self.check_pinned(path).map(|()| space)
        })
    }

    /// The same disk, whose operations are timed until `stop` is cancelled.
    ///
    /// # Errors
    /// The thread of the monitor cannot be started.
    pub fn monitored(self, stop: CancellationToken) -> io::Result<Disk> {
        Ok(Disk { monitor: Some(DiskMonitor::start(stop)?), ..self })
    }

    /// Writes and syncs a small file in `directory`. Unlike that of other syncs, its duration can be compared between nodes.
    pub async fn probe(&self, directory: &Path) {
        let _running = self.monitor.as_ref().map(|monitor| monitor.begin_awaited_sync());
        let (disk, path, began) = (self.clone(), directory.join(PROBE), Instant::now());
        // Only the time counts. Errors show in the operations of the logs.
        on_blocking_pool(move || drop(disk.write_probe(&path))).await;
        self.sync_times.record_probe(began);
    }

    fn write_probe(&self, path: &Path) -> io::Result<()> {
        let file = self.create(path)?;
        self.remove_file(path)?;
        self.write_at(&file, b"klamm", 0)?;
        self.sync_data(&file)
    }

    /// The duration of recent [probes](Disk::probe), or of an older operation that is still running.
    pub fn delay(&self) -> Duration {
        let running = self.monitor.as_ref().map(|monitor| monitor.oldest_operation()).unwrap_or_default();
        running.max(self.sync_times.probed())
    }

    /// The durations of recent syncs.
    pub fn sync_times(&self) -> &SyncTimes {
        &self.sync_times
    }

    /// Sets whether other nodes could take over if this disk hangs.
    pub fn set_healthy_peers(&self, peers: HealthyPeers) {
        self.monitor.iter().for_each(|monitor| monitor.set_peers(peers));
    }

    /// Counts the time of `sync` as that of an awaited sync. A simulation cannot block its only thread in a real one.
    #[cfg(debug_assertions)]
    pub async fn simulate_sync(&self, sync: impl Future<Output = ()>) {
        let _running = self.monitor.as_ref().map(|monitor| monitor.begin_awaited_sync());
        let began = Instant::now();
        sync.await;
        self.sync_times.record_awaited(began);
    }

    /// How the disk responds. Without a monitor, it always does in time.
    pub fn condition(&self) -> DiskCondition {
        self.subscribe_condition().current()
    }

    /// Subscribes to the [condition](Disk::condition). Without a monitor, the channel is closed.
    pub fn subscribe_condition(&self) -> watch::Receiver<DiskCondition> {
        self.monitor.as_ref().map_or_else(|| watch::channel(DiskCondition::Responsive).1, |monitor| monitor.subscribe())
    }

    /// Whether the [condition](Disk::condition) is `Stuck`, or a write hangs. Takes no lock.
    #[inline]
    pub fn is_stuck(&self) -> bool {
        self.monitor.as_ref().is_some_and(|monitor| monitor.is_stuck())
    }

    /// Whether a write has lately run for more than a tenth of a second, or still does.
    #[inline]
    pub fn has_late_writes(&self) -> bool {
        self.monitor.as_ref().is_some_and(|monitor| monitor.has_late_writes())
    }

    /// Runs an append on this thread. With a monitor, a worker remains for other tasks even if the append never ends.
    #[inline]
    pub fn run_append<T>(&self, append: impl FnOnce() -> T) -> T {
        match &self.monitor {
            Some(monitor) => monitor.run_append(append),
            None => append(),
        }
    }

    fn begin_write(&self) -> Operation<'_> {
        self.monitor.as_ref().map_or_else(|| self.unmonitored.begin(), |monitor| monitor.begin_write())
    }

    fn change<T>(&self, change: Change<'_>, act: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let _running = match change {
            Change::SyncFile(_) | Change::SyncFolder(_) => self
                .monitor
                .as_ref()
                .map(|monitor| monitor.begin_sync())
                .or_else(|| self.unmonitored.begin_awaited_sync()),
            // It also waits for the data of other programs, so its duration says nothing about the disk.
            Change::SyncFileSystem => None,
            _ => Some(self.begin_write()),
        };
        if let Change::CreateFile(path)
        | Change::CreateFolder(path)
        | Change::Rename { from: path, .. }
        | Change::RemoveFile(path)
        | Change::RemoveFolder(path) = change
        {
            self.check_pinned(path)?;
        }
        let Some(watcher) = &self.watcher else { return act() };
        watcher.before(&change)?;
        let done = act()?;
        watcher.after(&change);
        Ok(done)
    }

    fn sync(&self, change: Change<'_>, act: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.skips_syncs {
            return Ok(());
        }
        let began = Instant::now();
        let synced = self.change(change, act);
        // A simulation has its own durations.
        #[cfg(debug_assertions)]
        if super::simulation::current().is_some() {
            return synced;
        }
        if are_syncs_awaited() {
            self.sync_times.record_awaited(began);
        } else {
            self.sync_times.record_background(began);
        }
        synced
    }

    pub(super) fn reads(&self, file: &File, range: Range<u64>, read_mode: ReadMode) -> io::Result<()> {
        self.watcher.as_ref().map_or(Ok(()), |watcher| watcher.reads(file, range, read_mode))
    }

    /// Creates an empty file for reading and writing. Truncates an existing one.
    ///
    /// # Errors
    /// Errors of the system, as for all operations here.
    pub fn create(&self, path: &Path) -> io::Result<File> {
        let options = || File::options().read(true).write(true).create(true).truncate(true).open(path);
        self.change(Change::CreateFile(path), options)
    }

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn open(&self, path: &Path) -> io::Result<File> {
        self.check_pinned(path)?;
        File::options().read(true).write(true).open(path)
    }

    /// Opens a file for reading and writing, or creates it. If another thread does the same, its bytes stay.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn open_or_create(&self, path: &Path) -> io::Result<File> {
        let create = || File::options().read(true).write(true).create_new(true).open(path);
        match self.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                match self.change(Change::CreateFile(path), create) {
                    Err(error) if error.kind() == io::ErrorKind::AlreadyExists => self.open(path),
                    created => created,
                }
            }
            opened => opened,
        }
    }

    /// Creates or replaces a file with these contents.
    ///
    /// # Errors
    /// Errors of the system. The file may then exist with a part of the contents.
    pub fn write_file(&self, path: &Path, contents: &[u8]) -> io::Result<File> {
        let file = self.create(path)?;
        self.write_at(&file, contents, 0)?;
        Ok(file)
    }

    /// Creates a directory in an existing one.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn create_folder(&self, path: &Path) -> io::Result<()> {
        self.change(Change::CreateFolder(path), || fs::create_dir(path))
    }

    /// Creates a directory and its missing parents, and makes them durable.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn create_folders(&self, path: &Path) -> io::Result<()> {
        if path.as_os_str().is_empty() || path.is_dir() {
            return Ok(());
        }
        let parent = path.parent().unwrap_or(Path::new(""));
        self.create_folders(parent)?;
        match self.create_folder(path) {
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => return Ok(()),
            other => other?,
        }
        self.sync_folder(if parent.as_os_str().is_empty() { Path::new(".") } else { parent })
    }

    /// Like [`create_folders`](Disk::create_folders), for a directory that only this user can enter. An existing one keeps its mode.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn create_private_folder(&self, path: &Path) -> io::Result<()> {
        if !path.is_dir() {
            self.create_folders(path)?;
            // The owner of a directory can change its mode, unless the file system has no modes.
            let _ = crate::system::make_private(path);
        }
        Ok(())
    }

    /// Writes bytes at a position.
    ///
    /// # Errors
    /// Errors of the system. Some of the bytes may have been written.
    pub fn write_at(&self, file: &File, bytes: &[u8], position: u64) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        self.write_slices_at(file, &mut [IoSlice::new(bytes)], position)
    }

    /// Writes a part of a file over itself. After a failed sync, only this makes the kernel try these pages again.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn write_again(&self, file: &File, part: Range<u64>) -> io::Result<()> {
        const BLOCK_BYTES: u64 = 256 << 10;
        let mut block = Vec::new();
        for position in part.clone().step_by(BLOCK_BYTES as usize) {
            block.resize(BLOCK_BYTES.min(part.end - position) as usize, 0);
            file.read_exact_at(&mut block, position)?;
            self.write_at(file, &block, position)?;
        }
        Ok(())
    }

    /// Writes slices one after the other, starting at a position. No slice may be empty.
    ///
    /// # Errors
    /// Errors of the system. Some of the bytes may have been written.
    pub fn write_slices_at(&self, file: &File, slices: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        let _running = self.begin_write();
        let Some(watcher) = &self.watcher else { return write_slices(file, slices, position) };
        // Copied, because writing advances `slices`.
        let pieces = slices.to_vec();
        let change = Change::Write { file, position, pieces: &pieces };
        watcher.before(&change)?;
        write_slices(file, slices, position)?;
        watcher.after(&change);
        Ok(())
    }

    /// Writes bytes through a memory map by calling `store`, which cannot fail.
    ///
    /// # Errors
    /// Only those of a watcher.
    pub fn store_by_map<'a>(
        &self,
        file: &File,
        pieces: impl Iterator<Item = &'a [u8]>,
        position: u64,
        mut store: impl FnMut(u64, &[u8]),
    ) -> io::Result<()> {
        let mut store_all = |pieces: &mut dyn Iterator<Item = &'a [u8]>| {
            let mut at = position;
            for piece in pieces {
                store(at, piece);
                at += piece.len() as u64;
            }
        };
        let _running = self.begin_write();
        let Some(watcher) = &self.watcher else {
            store_all(&mut { pieces });
            return Ok(());
        };
        let pieces: Vec<&[u8]> = pieces.collect();
        let slices: Vec<IoSlice<'_>> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
        let change = Change::Write { file, position, pieces: &slices };
        watcher.before(&change)?;
        store_all(&mut pieces.iter().copied());
        watcher.after(&change);
        Ok(())
    }

    /// Extends a file from length `from` to `to` with allocated blocks. A full disk fails here instead of at a later write.
    ///
    /// # Errors
    /// Errors of the system, for example if the file system does not support allocation.
    pub fn allocate(&self, file: &File, from: u64, to: u64) -> io::Result<()> {
        self.change(Change::Allocate { file, to }, || system::allocate(file, from, to - from))
    }

    /// Allocates `length` bytes from position `from` without changing the length of the file.
    ///
    /// # Errors
    /// Errors of the system, for example if the file system does not support allocation.
    pub fn reserve(&self, file: &File, from: u64, length: u64) -> io::Result<()> {
        self.change(Change::Reserve { file }, || system::reserve(file, from, length))
    }

    /// Truncates a file or extends it with zeros.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn set_length(&self, file: &File, length: u64) -> io::Result<()> {
        self.change(Change::SetLength { file, length }, || file.set_len(length))
    }

    /// Makes the content of a file durable, with the metadata needed to read it (`fdatasync`).
    ///
    /// # Errors
    /// Errors of the system. Unsynced data may then be lost, so never retry.
    pub fn sync_data(&self, file: &File) -> io::Result<()> {
        self.sync(Change::SyncFile(file), || system::sync_data(file))
    }

    /// Makes creations, renames and removals in a directory durable.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn sync_folder(&self, path: &Path) -> io::Result<()> {
        self.sync(Change::SyncFolder(path), || system::sync_folder(path))
    }

    /// Runs two series of syncs, in no certain order. If a request waits for them, they run at the same time.
    pub fn sync_both<T: Send>(&self, first: impl FnOnce() -> T, second: impl Fn() -> T + Sync) -> [T; 2] {
        // Tests that count changes need the same order in each run.
        if !are_syncs_awaited() || self.watcher.is_some() {
            return [first(), second()];
        }
        thread::scope(|scope| {
            // The process may have a limit of threads.
            let other = thread::Builder::new().spawn_scoped(scope, || with_awaited_syncs(&second)).ok();
            let join =
                |other: thread::ScopedJoinHandle<'_, T>| other.join().unwrap_or_else(|panic| resume_unwind(panic));
            [first(), other.map_or_else(&second, join)]
        })
    }

    /// Makes everything on the file system of `directory` durable (`syncfs`).
    ///
    /// # Errors
    /// A write to any file has failed since `directory` was opened. Not all kernels and file systems report that.
    pub fn sync_file_system(&self, directory: &File) -> io::Result<()> {
        self.sync(Change::SyncFileSystem, || system::sync_file_system(directory))
    }

    /// Renames a file or directory. Replaces an existing target.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(Change::Rename { from, to }, || system::rename(from, to))
    }

    /// Removes a file.
    ///
    /// # Errors
    /// Errors of the system, for example if the file does not exist.
    pub fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.change(Change::RemoveFile(path), || system::remove_file(path))
    }

    /// Removes a directory with its contents.
    ///
    /// # Errors
    /// Errors of the system. Some of the contents may already be removed.
    pub fn remove_folder(&self, path: &Path) -> io::Result<()> {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let remove = |kind: fs::FileType| {
                if kind.is_dir() { self.remove_folder(&entry.path()) } else { self.remove_file(&entry.path()) }
            };
            match entry.file_type().and_then(remove) {
                // Another thread, such as the cleaner, has removed or renamed its file since the listing.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                other => other?,
            }
        }
        self.change(Change::RemoveFolder(path), || fs::remove_dir(path))
    }

    /// The space of the file system that contains `path`.
    ///
    /// # Errors
    /// Errors of the system, or the disk is stuck.
    pub fn space(&self, path: &Path) -> io::Result<Space> {
        if self.is_stuck() {
            return Err(no_response());
        }
        let _running = self.begin_write();
        if let Some(space) = self.watcher.as_ref().and_then(|watcher| watcher.space()) {
            return Ok(space);
        }
        system::space(path)
    }
}

/// Whether an error means that the disk or the user's quota is full.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether an error means that the file system does not support allocation.
pub fn cannot_allocate(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Unsupported
}

fn no_response() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "the disk does not respond")
}

fn write_slices(file: &File, slices: &mut [IoSlice<'_>], mut position: u64) -> io::Result<()> {
    let mut rest = slices;
    while !rest.is_empty() {
        let written = system::write_vectored_at(file, rest, position)?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        position += written as u64;
        IoSlice::advance_slices(&mut rest, written);
    }
    Ok(())
}
