//! Creates one of the possible states of a directory after a crash, from recorded events.
//!
//! A killed process loses nothing that it passed to the kernel, but its last write may be incomplete. A power failure can lose everything
//! that no sync covers, completely or in part: pages of a file reach the disk in any order and any version, torn at sectors; the file has
//! any of its previous lengths; and a directory has the names after any number of its last changes. Common file systems guarantee more than
//! that. After a failed sync, Linux takes the pages for written, so a power failure also loses those that were not written again.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::ops::Range;
use std::path::Path;

use super::recorder::{Event, Id, ROOT};
use crate::support::random::Random;
use crate::support::{mark_as_original, mark_as_rebooted};

const PAGE_BYTES: usize = 4096;
const SECTOR_BYTES: usize = 512;

/// The kind of crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// `kill -9`, between two changes or during a write.
    Kill,
    /// A power failure of the machine.
    PowerCut,
    /// The volume fails, and is mounted again without a restart of the machine.
    Remount,
}

/// Fills the empty directory `target` with a possible state after `events` and `crash`. `next` is the event that would have followed.
pub fn make(events: &[Event], next: Option<&Event>, crash: Crash, random: &mut Random, target: &Path) {
    let mut tree = Tree::of(events, crash, random);
    if let (Crash::Kill, Some(Event::Write { id, position, bytes })) = (crash, next) {
        let part = random.below(bytes.len() + 1);
        write(tree.files.entry(*id).or_default(), *position, &bytes[..part]);
    }
    tree.put(ROOT, target);
    match crash {
        Crash::PowerCut => mark_as_rebooted(target),
        Crash::Kill | Crash::Remount => mark_as_original(target),
    }
}

#[derive(Default)]
struct Tree {
    /// The entries of each directory.
    folders: HashMap<Id, BTreeMap<String, Id>>,
    files: HashMap<Id, Vec<u8>>,
}

impl Tree {
    fn of(events: &[Event], crash: Crash, random: &mut Random) -> Tree {
        let mut synced: HashMap<Id, usize> = HashMap::new();
        let mut of_folder: BTreeMap<Id, Vec<(usize, &Event)>> = BTreeMap::new();
        let mut of_file: BTreeMap<Id, Vec<(usize, &Event)>> = BTreeMap::new();
        let mut is_folder: HashMap<Id, bool> = HashMap::from([(ROOT, true)]);
        let mut failed: Vec<(Id, Range<usize>)> = Vec::new();
        for (at, event) in events.iter().enumerate() {
            match event {
                Event::Create { folder, id, is_folder: folder_made, .. } => {
                    is_folder.insert(*id, *folder_made);
                    of_folder.entry(*folder).or_default().push((at, event));
                }
                Event::Rename { folder, .. } | Event::Remove { folder, .. } => {
                    of_folder.entry(*folder).or_default().push((at, event));
                }
                Event::Write { id, .. } | Event::SetLength { id, .. } => {
                    of_file.entry(*id).or_default().push((at, event))
                }
                Event::Sync { id, covers } => {
                    let covered = synced.entry(*id).or_default();
                    *covered = (*covered).max(*covers);
                }
                Event::FailedSync { id } => failed.push((*id, synced.get(id).copied().unwrap_or(0)..at)),
            }
        }
        let mut tree = Tree::default();
        for (id, is_folder) in is_folder {
            if is_folder {
                tree.folders.insert(id, BTreeMap::new());
            } else {
                tree.files.insert(id, Vec::new());
            }
        }
        let split = |id: &Id, changes: &[(usize, &Event)]| {
            let covered = if crash == Crash::Kill { usize::MAX } else { synced.get(id).copied().unwrap_or(0) };
            changes.partition_point(|(at, _)| *at < covered)
        };
        for (id, changes) in &of_folder {
            let durable = split(id, changes);
            let applied = durable + surviving(changes.len() - durable, random);
            let names = tree.folders.get_mut(id).expect("the directory was created");
            changes[..applied].iter().for_each(|(_, change)| name(names, change));
        }
        for (id, changes) in &of_file {
            let durable = split(id, changes);
            let all: Vec<&Event> = changes.iter().map(|(_, change)| *change).collect();
            let mut bytes = bytes_left(&all, durable, random);
            for (_, unwritten) in failed.iter().filter(|(file, _)| file == id && crash != Crash::Kill) {
                undo_failed_pages(&mut bytes, &changes[..durable], unwritten);
            }
            tree.files.insert(*id, bytes);
        }
        tree
    }

    fn put(&self, folder: Id, path: &Path) {
        for (name, id) in &self.folders[&folder] {
            let path = path.join(name);
            if self.folders.contains_key(id) {
                fs::create_dir(&path).expect("the image can be made");
                self.put(*id, &path);
            } else {
                fs::write(&path, &self.files[id]).expect("the image can be made");
            }
        }
    }
}

/// How many of the last `count` changes survived: none, all or some, each equally likely.
fn surviving(count: usize, random: &mut Random) -> usize {
    match random.below(3_u64) {
        0 => 0,
        1 => count,
        _ => random.below(count + 1),
    }
}

fn name(names: &mut BTreeMap<String, Id>, change: &Event) {
    match change {
        Event::Create { name, id, .. } => drop(names.insert(name.clone(), *id)),
        Event::Rename { from, to, .. } => {
            let id = names.remove(from).expect("the renamed file exists");
            names.insert(to.clone(), id);
        }
        Event::Remove { name, .. } => drop(names.remove(name)),
        Event::Write { .. } | Event::SetLength { .. } | Event::Sync { .. } | Event::FailedSync { .. } => {
            unreachable!("not a change of names")
        }
    }
}

/// The contents of a file whose first `durable` changes are on disk. Any part of the others may be.
fn bytes_left(changes: &[&Event], durable: usize, random: &mut Random) -> Vec<u8> {
    let mut bytes = Vec::new();
    changes[..durable].iter().for_each(|change| apply(&mut bytes, change));
    let volatile = &changes[durable..];
    if volatile.is_empty() {
        return bytes;
    }
    if !random.one_in(3) {
        volatile[..surviving(volatile.len(), random)].iter().for_each(|change| apply(&mut bytes, change));
        return bytes;
    }
    // Mix pages or sectors of the versions after each change.
    let mut versions = vec![bytes];
    for change in volatile {
        let mut next = versions.last().expect("the first version exists").clone();
        apply(&mut next, change);
        versions.push(next);
    }
    let length = random.pick(&versions).len();
    let mut left = vec![0; length];
    let tears = random.one_in(2);
    let unit = if tears { SECTOR_BYTES } else { PAGE_BYTES };
    for start in (0..length).step_by(unit) {
        let version = random.pick(&versions);
        let end = (start + unit).min(length).min(version.len());
        if start < end {
            left[start..end].copy_from_slice(&version[start..end]);
        }
    }
    left
}

/// Gives their old contents to the pages that only the `unwritten` events have changed.
fn undo_failed_pages(bytes: &mut [u8], changes: &[(usize, &Event)], unwritten: &Range<usize>) {
    let mut old = Vec::new();
    let mut lost = BTreeSet::new();
    for (at, change) in changes {
        match change {
            _ if *at < unwritten.start => apply(&mut old, change),
            Event::Write { position, bytes, .. } => {
                let pages = position / PAGE_BYTES..(position + bytes.len()).div_ceil(PAGE_BYTES);
                if *at < unwritten.end { lost.extend(pages) } else { lost.retain(|page| !pages.contains(page)) }
            }
            Event::SetLength { length, .. } => lost.retain(|page| page * PAGE_BYTES < *length),
            _ => {}
        }
    }
    set_length(&mut old, bytes.len());
    for start in lost.into_iter().map(|page| page * PAGE_BYTES).filter(|start| *start < old.len()) {
        let page = start..old.len().min(start + PAGE_BYTES);
        bytes[page.clone()].copy_from_slice(&old[page]);
    }
}

fn apply(bytes: &mut Vec<u8>, change: &Event) {
    match change {
        Event::Write { position, bytes: written, .. } => write(bytes, *position, written),
        Event::SetLength { length, .. } => set_length(bytes, *length),
        Event::Create { .. }
        | Event::Rename { .. }
        | Event::Remove { .. }
        | Event::Sync { .. }
        | Event::FailedSync { .. } => {
            unreachable!("not a change of contents")
        }
    }
}

/// Like `Vec::resize`, which writes one byte at a time without optimization.
fn set_length(bytes: &mut Vec<u8>, length: usize) {
    bytes.truncate(length);
    bytes.extend_from_slice(&vec![0; length - bytes.len()]);
}

fn write(bytes: &mut Vec<u8>, position: usize, written: &[u8]) {
    let end = position + written.len();
    if bytes.len() < end {
        set_length(bytes, end);
    }
    bytes[position..end].copy_from_slice(written);
}
