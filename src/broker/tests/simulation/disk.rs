//! A simulated disk on top of files in memory. It can be full, fail at any change, and lose the writes that were not synced.
//!
//! Changes of folders count as durable at once; `tests/offline/disk` covers their loss.

use crate::runtime::simulation::{PlantedFault, has_planted};
use crate::runtime::{Change, DiskWatcher, Space};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

const DISK_BYTES: u64 = 1 << 40;

/// The disk of a node, which outlives its processes.
#[derive(Debug, Default)]
pub(super) struct SimulatedDisk(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Files with unsynced writes, by inode, with the length that is durable.
    unsynced: HashMap<u64, (File, u64)>,
    /// The unsynced writes within files of the journal, by inode, each with its position and the bytes that it has replaced.
    replaced: HashMap<u64, Vec<(File, u64, Vec<u8>)>>,
    /// The inodes of the files that a power failure has shortened.
    torn: HashSet<u64>,
    changes_left: Option<u64>,
    is_full: bool,
}

/// The disk as one process uses it.
#[derive(Debug)]
pub(super) struct Mount {
    pub(super) disk: Arc<SimulatedDisk>,
    pub(super) killed: CancellationToken,
}

impl SimulatedDisk {
    /// Ends the process after so many more changes.
    pub(super) fn fail_after(&self, changes: u64) {
        self.0.lock().changes_left = Some(changes);
    }

    pub(super) fn set_full(&self, is_full: bool) {
        self.0.lock().is_full = is_full;
    }

    pub(super) fn is_full(&self) -> bool {
        self.0.lock().is_full
    }

    pub(super) fn repair(&self) {
        let mut state = self.0.lock();
        (state.changes_left, state.is_full) = (None, false);
    }

    /// Keeps only this percentage of the unsynced end of each file.
    pub(super) fn cut_power(&self, kept_percent: u64) {
        let State { unsynced, replaced, torn, .. } = &mut *self.0.lock();
        for (file, position, bytes) in replaced.drain().flat_map(|(_, writes)| writes.into_iter().rev()) {
            let kept = bytes.len() as u64 * kept_percent / 100;
            file.write_all_at(&bytes[kept as usize..], position + kept).unwrap();
        }
        for (inode, (file, durable)) in unsynced.drain() {
            let length = file.metadata().unwrap().len();
            file.set_len(length - length.saturating_sub(durable) * (100 - kept_percent) / 100).unwrap();
            torn.insert(inode);
        }
    }

    pub(super) fn is_torn(&self, path: &Path) -> bool {
        self.0.lock().torn.contains(&path.metadata().unwrap().ino())
    }
}

fn is_metadata(path: &Path) -> bool {
    path.parent().is_some_and(|folder| folder.ends_with(crate::types::METADATA_FOLDER))
}

fn has_records(file: &File) -> bool {
    let path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap();
    path.extension().is_some_and(|ending| ending == "log") && !is_metadata(&path)
}

fn is_journal(file: &File) -> bool {
    let path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).unwrap();
    path.file_stem().is_some_and(|stem| stem == "klamm.journal")
}

impl DiskWatcher for Mount {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        let mut state = self.disk.0.lock();
        match &mut state.changes_left {
            _ if self.killed.is_cancelled() => {}
            Some(0) => self.killed.cancel(),
            Some(left) => *left -= 1,
            None => {}
        }
        match change {
            _ if self.killed.is_cancelled() => return Err(io::Error::other("the process has ended")),
            Change::CreateFile(path) if state.is_full && is_metadata(path) => {
                return Err(io::ErrorKind::StorageFull.into());
            }
            Change::Reserve { .. } if state.is_full => return Err(io::ErrorKind::StorageFull.into()),
            // Nothing is reserved ahead, so that a full disk affects the next entry.
            Change::Reserve { .. } => return Err(rustix::io::Errno::OPNOTSUPP.into()),
            // Without allocation, segments are not mapped, and end with their last write.
            Change::Allocate { .. } => return Err(rustix::io::Errno::OPNOTSUPP.into()),
            Change::Write { file, position, pieces } if *position < file.metadata()?.len() && is_journal(file) => {
                let mut bytes = vec![0; pieces.iter().map(|piece| piece.len()).sum()];
                file.read_exact_at(&mut bytes, *position)?;
                state.replaced.entry(file.metadata()?.ino()).or_default().push((file.try_clone()?, *position, bytes));
            }
            Change::Write { file, position, .. } => {
                let known = state.unsynced.entry(file.metadata()?.ino());
                let (_, durable) = known.or_insert_with(|| (file.try_clone().unwrap(), *position));
                *durable = (*durable).min(*position);
            }
            Change::SyncFile(file) if !(has_planted(PlantedFault::IgnoresSyncs) && has_records(file)) => {
                state.unsynced.remove(&file.metadata()?.ino());
                state.replaced.remove(&file.metadata()?.ino());
            }
            Change::SyncFileSystem => {
                state.unsynced.retain(|_, (file, _)| has_planted(PlantedFault::IgnoresSyncs) && has_records(file));
            }
            _ => {}
        }
        Ok(())
    }

    fn space(&self) -> Option<Space> {
        Some(Space { total_bytes: DISK_BYTES, free_bytes: if self.disk.0.lock().is_full { 0 } else { DISK_BYTES } })
    }
}
