//! A cache of open closed segments, shared by all logs of a directory.
//!
//! Invariants: the cache holds at most `capacity` segments, and does not grow while descriptors are scarce.
//! A segment that a reader uses stays open after it left the cache.

use crate::Error;
use crate::runtime::are_descriptors_scarce;
use crate::segment::closed_index::ClosedIndex;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fs::File;
use std::sync::Arc;

/// The log file and the offset index of a closed segment: two file descriptors.
#[derive(Debug)]
pub(crate) struct OpenSegment {
    pub(crate) file: Arc<File>,
    pub(crate) index: ClosedIndex,
}

/// The key of a segment while it is active, for the [older entries](super::unloaded) of its index.
pub(crate) fn active_key(key: u64) -> u64 {
    key | 1 << 63
}

#[derive(Debug)]
pub(crate) struct FileCache {
    capacity: usize,
    slots: Mutex<Slots>,
}

#[derive(Debug, Default)]
struct Slots {
    /// By segment key: the open segment, and when it was last used.
    open: HashMap<u64, (Arc<OpenSegment>, u64)>,
    uses: u64,
}

impl FileCache {
    pub(crate) fn new(capacity: usize) -> FileCache {
        FileCache { capacity: capacity.max(1), slots: Mutex::default() }
    }

    /// The open segment with this key.
    pub(crate) fn get(&self, key: u64) -> Option<Arc<OpenSegment>> {
        self.slots.lock().get(key)
    }

    /// The open segment with this key, or else the result of `open`. If two callers open a segment at the same time, one result is kept.
    pub(super) fn get_or_open(
        &self,
        key: u64,
        open: impl FnOnce() -> Result<OpenSegment, Error>,
    ) -> Result<Arc<OpenSegment>, Error> {
        if let Some(found) = self.get(key) {
            return Ok(found);
        }
        let opened = Arc::new(open()?);
        let may_grow = !are_descriptors_scarce(&*opened.file);
        let mut slots = self.slots.lock();
        if let Some(found) = slots.get(key) {
            return Ok(found);
        }
        // A linear search is good enough: it happens only after two files were opened.
        let evicted = if may_grow && slots.open.len() < self.capacity { None } else { slots.remove_oldest() };
        slots.uses += 1;
        let uses = slots.uses;
        slots.open.insert(key, (opened.clone(), uses));
        drop(slots);
        drop(evicted);
        Ok(opened)
    }

    /// Removes a segment that no longer belongs to its log.
    pub(crate) fn remove(&self, key: u64) {
        let removed = [key, active_key(key)].map(|key| self.slots.lock().open.remove(&key));
        drop(removed);
    }
}

impl Slots {
    fn get(&mut self, key: u64) -> Option<Arc<OpenSegment>> {
        self.uses += 1;
        let uses = self.uses;
        let (open, used) = self.open.get_mut(&key)?;
        *used = uses;
        Some(open.clone())
    }

    fn remove_oldest(&mut self) -> Option<Arc<OpenSegment>> {
        let oldest = self.open.iter().min_by_key(|(_, (_, used))| *used).map(|(key, _)| *key)?;
        self.open.remove(&oldest).map(|(open, _)| open)
    }
}
