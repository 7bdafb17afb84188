//! Records every change and sync of a disk, from which [`image`](super::image) creates the state after a crash.
//!
//! Invariants:
//! * An event is recorded after it has happened, so anything observed afterwards has a later position.
//! * A sync covers the events before its start, not those during it.

use std::cell::Cell;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use klamm::internal::runtime::{Change, Disk, DiskWatcher};

/// A file or directory, independent of its name.
pub type Id = usize;

/// The recorded directory.
pub const ROOT: Id = 0;

/// A change or sync.
#[derive(Debug)]
pub enum Event {
    /// A new, empty file or directory.
    Create {
        folder: Id,
        name: String,
        id: Id,
        is_folder: bool,
    },
    Write {
        id: Id,
        position: usize,
        bytes: Vec<u8>,
    },
    SetLength {
        id: Id,
        length: usize,
    },
    /// The entries of a directory, or the contents of a file, are durable up to the event `covers`.
    Sync {
        id: Id,
        covers: usize,
    },
    /// The unsynced pages of a file stay readable, but no later sync covers them unless they are written again.
    FailedSync {
        id: Id,
    },
    /// Both names are in `folder`.
    Rename {
        folder: Id,
        from: String,
        to: String,
    },
    Remove {
        folder: Id,
        name: String,
    },
}

#[derive(Debug)]
pub struct Recorder {
    root: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    events: Vec<Event>,
    by_inode: HashMap<u64, Id>,
    /// The current entries of all directories.
    names: HashMap<(Id, String), Id>,
    next: Id,
}

thread_local! {
    /// The number of events when this thread started its current sync.
    static SYNC_START: Cell<usize> = const { Cell::new(0) };
}

impl Recorder {
    /// Records all changes in a directory. Existing files count as durable.
    pub fn new(root: &Path) -> Arc<Recorder> {
        let by_inode = HashMap::from([(root.metadata().expect("the directory exists").ino(), ROOT)]);
        let mut state = State { events: Vec::new(), by_inode, names: HashMap::new(), next: ROOT + 1 };
        state.add_existing(ROOT, root);
        Arc::new(Recorder { root: root.to_owned(), state: Mutex::new(state) })
    }

    /// A disk whose changes are recorded.
    pub fn disk(self: &Arc<Self>) -> Disk {
        Disk::watched(self.clone())
    }

    /// The number of events so far.
    pub fn count(&self) -> usize {
        self.state.lock().expect("no test panicked").events.len()
    }

    /// Records that the write-back of a file has failed.
    pub fn record_failed_sync(&self, file: &File) {
        let mut state = self.state.lock().expect("no test panicked");
        let id = state.file(file);
        state.events.push(Event::FailedSync { id });
    }

    /// Takes all events. Call it after the last write.
    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut self.state.lock().expect("no test panicked").events)
    }

    fn locate(&self, state: &State, path: &Path) -> (Id, String) {
        let inner = path.strip_prefix(&self.root).expect("the path is in the recorded directory");
        let mut names: Vec<String> = inner.iter().map(|part| part.to_string_lossy().into_owned()).collect();
        let last = names.pop().expect("the path is not the directory itself");
        let folder = names.into_iter().fold(ROOT, |folder, name| state.names[&(folder, name)]);
        (folder, last)
    }

    fn folder(&self, state: &State, path: &Path) -> Id {
        if path == self.root {
            return ROOT;
        }
        state.names[&self.locate(state, path)]
    }
}

impl State {
    fn add_existing(&mut self, folder: Id, path: &Path) {
        let entries = fs::read_dir(path).expect("the folder can be listed");
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("the folder can be listed").path()).collect();
        paths.sort();
        for path in paths {
            let name = path.file_name().expect("an entry has a name").to_string_lossy().into_owned();
            let created = self.create(&path, (folder, name), path.is_dir());
            self.events.push(created);
            let id = self.next - 1;
            if path.is_dir() {
                self.add_existing(id, &path);
            } else {
                let bytes = fs::read(&path).expect("the file can be read");
                self.events.push(Event::Write { id, position: 0, bytes });
                self.events.push(Event::Sync { id, covers: self.events.len() });
            }
        }
        self.events.push(Event::Sync { id: folder, covers: self.events.len() });
    }

    fn file(&self, file: &File) -> Id {
        self.by_inode[&file.metadata().expect("an open file has metadata").ino()]
    }

    /// A new file or directory, or the truncation of an existing file.
    fn create(&mut self, path: &Path, place: (Id, String), is_folder: bool) -> Event {
        if let Some(id) = self.names.get(&place) {
            return Event::SetLength { id: *id, length: 0 };
        }
        let id = self.next;
        self.next += 1;
        // The inode may have belonged to a deleted file.
        self.by_inode.insert(path.metadata().expect("the file was just created").ino(), id);
        let (folder, name) = place.clone();
        self.names.insert(place, id);
        Event::Create { folder, name, id, is_folder }
    }
}

impl DiskWatcher for Recorder {
    fn before(&self, change: &Change<'_>) -> io::Result<()> {
        if matches!(change, Change::SyncFile(_) | Change::SyncFolder(_) | Change::SyncFileSystem) {
            SYNC_START.set(self.count());
        }
        Ok(())
    }

    fn after(&self, change: &Change<'_>) {
        let mut state = self.state.lock().expect("no test panicked");
        let event = match *change {
            Change::CreateFile(path) => {
                let place = self.locate(&state, path);
                state.create(path, place, false)
            }
            Change::CreateFolder(path) => {
                let place = self.locate(&state, path);
                state.create(path, place, true)
            }
            Change::Write { file, position, pieces } => {
                let bytes = pieces.iter().flat_map(|piece| piece.iter().copied()).collect();
                Event::Write { id: state.file(file), position: position as usize, bytes }
            }
            Change::Allocate { file, to } => Event::SetLength { id: state.file(file), length: to as usize },
            Change::SetLength { file, length } => Event::SetLength { id: state.file(file), length: length as usize },
            Change::Reserve { .. } => return,
            Change::SyncFile(file) => Event::Sync { id: state.file(file), covers: SYNC_START.get() },
            Change::SyncFolder(path) => Event::Sync { id: self.folder(&state, path), covers: SYNC_START.get() },
            Change::SyncFileSystem => {
                let ids = ROOT..state.next;
                return state.events.extend(ids.map(|id| Event::Sync { id, covers: SYNC_START.get() }));
            }
            Change::Rename { from, to } => {
                let is_folder = to.is_dir();
                let (from, to) = (self.locate(&state, from), self.locate(&state, to));
                let id = state.names.remove(&from).expect("the renamed file exists");
                state.names.insert(to.clone(), id);
                if from.0 == to.0 {
                    Event::Rename { folder: from.0, from: from.1, to: to.1 }
                } else {
                    // Each directory needs its own sync.
                    state.events.push(Event::Create { folder: to.0, name: to.1, id, is_folder });
                    Event::Remove { folder: from.0, name: from.1 }
                }
            }
            Change::RemoveFile(path) | Change::RemoveFolder(path) => {
                let place = self.locate(&state, path);
                state.names.remove(&place).expect("the removed file exists");
                Event::Remove { folder: place.0, name: place.1 }
            }
        };
        state.events.push(event);
    }
}
