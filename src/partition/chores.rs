//! Which partitions a periodic task must visit, so that its work follows what has changed, and not what exists.
//!
//! A task visits the partitions of topics with new metadata, those that have marked themselves since its last visit, and those for which it
//! has set a time.
//!
//! Invariants:
//! * a partition marks itself after a change, and a visit removes the mark before it reads the partition;
//! * a new partition has all marks but is in no list, because its topic has changed. So the list of a task that never runs stays empty.

use crate::types::{PartitionIndex, TopicId};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU8, Ordering};

pub(super) type Key = (TopicId, PartitionIndex);

/// A periodic task. Only one caller may take the partitions of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chore {
    /// Removes slow followers from ISRs.
    Isr,
    /// Adds up the traffic of topics.
    Traffic,
    /// Moves recovery points and writes checkpoints.
    Checkpoint,
    /// Deletes old segments.
    Retention,
    /// Expires idle producers.
    Producers,
}

pub(super) const CHORES: usize = Chore::Producers as usize + 1;
const ALL: u8 = (1 << CHORES) - 1;

impl Chore {
    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// The chores that will visit a partition.
#[derive(Debug)]
pub(super) struct Marks(AtomicU8);

impl Default for Marks {
    fn default() -> Marks {
        Marks(AtomicU8::new(ALL))
    }
}

impl Marks {
    /// Without a write, for callers that can miss a visit.
    #[inline]
    pub(super) fn has(&self, chore: Chore) -> bool {
        self.0.load(Ordering::Relaxed) & chore.bit() != 0
    }

    /// Removes a mark, and returns whether it was set.
    pub(super) fn take(&self, chore: Chore) -> bool {
        self.0.fetch_and(!chore.bit(), Ordering::AcqRel) & chore.bit() != 0
    }
}

/// The lists of all chores of a broker.
#[derive(Debug, Default)]
pub(super) struct Chores {
    marked: [Mutex<Vec<Key>>; CHORES],
}

impl Chores {
    /// Marks a partition for one chore, or else for all.
    #[inline]
    pub(super) fn mark(&self, marks: &Marks, key: Key, chore: Option<Chore>) {
        let bits = chore.map_or(ALL, Chore::bit);
        let new = bits & !marks.0.fetch_or(bits, Ordering::AcqRel);
        if new != 0 {
            self.push(key, new);
        }
    }

    #[cold]
    fn push(&self, key: Key, bits: u8) {
        (0..CHORES).filter(|at| bits & (1 << at) != 0).for_each(|at| self.marked[at].lock().push(key));
    }

    pub(super) fn take_marked(&self, chore: Chore) -> Vec<Key> {
        std::mem::take(&mut *self.marked[chore as usize].lock())
    }
}
