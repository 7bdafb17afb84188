//! Limits the descriptors that segments have of their own, so that a broker can have more partitions than descriptors.
//!
//! Invariants:
//! * at most `capacity` segments have their own file, besides those that are [kept readable](Segment::keep_readable). Their
//!   number does not grow while descriptors are scarce;
//! * a file with unsynced bytes is closed only if the oldest files all have some. Its sync then opens it again. Linux reports a failed
//!   write-back to that descriptor too, unless it has dropped the inode from memory meanwhile.

use crate::runtime::are_descriptors_scarce;
use crate::runtime::logging::warn;
use crate::segment::Segment;
use crate::system::lacks_descriptors;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::sync::{Arc, Weak};

/// How many files with unsynced bytes are passed over before one is closed.
const PASSED_OVER_MAX: usize = 16;

/// The segments of a directory that have their own file.
#[derive(Debug)]
pub(crate) struct OwnFiles {
    capacity: usize,
    queue: Mutex<Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The oldest first. Some have been dropped or have released their file.
    segments: VecDeque<Weak<Segment>>,
    /// The segments that were added since the others were last removed.
    added: usize,
    has_warned: bool,
}

impl OwnFiles {
    pub(crate) fn new(capacity: usize) -> OwnFiles {
        OwnFiles { capacity: capacity.max(1), queue: Mutex::default() }
    }

    /// Opens a file. While the process has no descriptor left, it closes the files of other segments.
    pub(crate) fn open(&self, open: impl Fn() -> io::Result<File>) -> io::Result<File> {
        loop {
            match open() {
                Err(error) if lacks_descriptors(&error) && self.close_one() => {}
                opened => return opened,
            }
        }
    }

    /// Returns `false` if no segment has a file.
    fn close_one(&self) -> bool {
        let mut queue = self.queue.lock();
        let had_any = !queue.segments.is_empty();
        let oldest = queue.take_oldest();
        drop(queue);
        oldest.inspect(|oldest| oldest.file.store(None));
        had_any
    }

    /// Gives a segment the file that it is written through.
    pub(crate) fn set(&self, segment: &Arc<Segment>, file: Arc<File>) {
        if segment.file.swap(Some(file.clone())).is_none() {
            self.add(segment, &file);
        }
    }

    /// Gives a segment a file for reading, unless it has got one meanwhile.
    pub(super) fn offer(&self, segment: &Arc<Segment>, file: Arc<File>) {
        if segment.file.compare_and_swap(&None::<Arc<File>>, Some(file.clone())).is_none() {
            self.add(segment, &file);
        }
    }

    fn add(&self, segment: &Arc<Segment>, file: &File) {
        let may_grow = !are_descriptors_scarce(file);
        let mut queue = self.queue.lock();
        queue.remove_released();
        let oldest = if may_grow && queue.segments.len() < self.capacity { None } else { queue.take_oldest() };
        queue.segments.push_back(Arc::downgrade(segment));
        let must_warn = oldest.as_ref().is_some_and(|oldest| !oldest.is_synced()) && !queue.has_warned;
        queue.has_warned |= must_warn;
        drop(queue);
        if must_warn {
            warn!(
                descriptors = 2 * self.capacity,
                "more partitions are being written than can keep their files open, which costs time. Raise the file descriptor limit to \
                 twice the number of partitions"
            );
        }
        oldest.inspect(|oldest| oldest.file.store(None));
    }
}

impl Queue {
    /// Removes the segments without a file, so rarely that each addition costs the same.
    fn remove_released(&mut self) {
        self.added += 1;
        if self.added > self.segments.len() / 2 {
            self.segments.retain(|segment| segment.upgrade().is_some_and(|segment| segment.file.load().is_some()));
            self.added = 0;
        }
    }

    fn take_oldest(&mut self) -> Option<Arc<Segment>> {
        for _ in 0..PASSED_OVER_MAX {
            let oldest = self.segments.pop_front()?.upgrade()?;
            if oldest.is_synced() {
                return Some(oldest);
            }
            self.segments.push_back(Arc::downgrade(&oldest));
        }
        self.segments.pop_front()?.upgrade()
    }
}
