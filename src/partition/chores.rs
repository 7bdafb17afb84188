//! Which partitions a periodic task must visit, so that its work follows what has changed, and not what exists.
//!
//! A task visits the partitions of topics with new metadata, those that have marked themselves since its last visit, and those for which it
//! has set a time.
//!
//! Invariants:
//! * a partition marks itself after a change, and a visit removes the mark before it reads the partition;
//! * marks are set under the lock of the lists, so a visit that begins after a mark was seen finds the partition;
//! * a new partition has all marks but is in no list, because its topic has changed. So the list of a task that never runs stays empty.

use crate::types::{PartitionIndex, TopicId};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU16, Ordering};

pub(super) type Key = (TopicId, PartitionIndex);

/// A periodic task. Only one caller may take the partitions of each, unless they stay marked until the work is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chore {
    /// Removes slow followers from ISRs.
    Isr,
    /// Adds up the traffic of topics.
    Traffic,
    /// Adds up the sizes and states of replicas.
    Summary,
    /// Finds the oldest unsynced record.
    Unsynced,
    /// Moves recovery points.
    RecoveryPoint,
    /// Writes checkpoints.
    Checkpoint,
    /// Deletes old segments.
    Retention,
    /// Deletes the files of removed segments.
    Files,
    /// Saves requested log starts.
    LogStarts,
    /// Uploads records to the bucket, and offloads them.
    Tier,
    /// Expires idle producers.
    Producers,
}

pub(super) const CHORES: usize = Chore::Producers as usize + 1;
const ALL: u16 = (1 << CHORES) - 1;

impl Chore {
    fn bit(self) -> u16 {
        1 << self as u16
    }
}

/// The chores that will visit a partition.
#[derive(Debug)]
pub(super) struct Marks(AtomicU16);

impl Default for Marks {
    fn default() -> Marks {
        Marks(AtomicU16::new(ALL))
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
    marked: Mutex<[Vec<Key>; CHORES]>,
}

impl Chores {
    /// Marks a partition for one chore, or else for all.
    #[inline]
    pub(super) fn mark(&self, marks: &Marks, key: Key, chore: Option<Chore>) {
        // A write, unlike a load, makes the change visible to the visit that removes a mark next.
        if marks.0.compare_exchange(ALL, ALL, Ordering::AcqRel, Ordering::Relaxed).is_err() {
            self.push(marks, key, chore.map_or(ALL, Chore::bit));
        }
    }

    #[cold]
    fn push(&self, marks: &Marks, key: Key, bits: u16) {
        let mut marked = self.marked.lock();
        let new = bits & !marks.0.fetch_or(bits, Ordering::AcqRel);
        (0..CHORES).filter(|at| new & (1 << at) != 0).for_each(|at| marked[at].push(key));
    }

    pub(super) fn take_marked(&self, chore: Chore) -> Vec<Key> {
        std::mem::take(&mut self.marked.lock()[chore as usize])
    }
}
