//! Records that may not be delivered yet: because of their delivery time, a backoff, or an earlier record with their key.
//!
//! Invariants:
//! * of the unfinished records with one key, only the first is outside of [`Waiting`] or has a timer;
//! * every waiting record has a timer, or a place in the queue of its key. Timers and places of records that no longer wait are skipped.

use super::ranges::Ranges;
use crate::types::{Offset, TimestampMs};
use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BinaryHeap, HashMap, VecDeque};
use std::ops::Range;

/// The memory for a timer or a place in a queue, for a range of offsets, and for a key. They include the spare capacity of their containers.
const RECORD_BYTES: usize = 32;
const RANGE_BYTES: usize = 48;
const KEY_BYTES: usize = 128;

/// A record, as far as it determines when it may be delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub offset: Offset,
    /// A hash of its key, if its order counts. Keys with the same hash are ordered together, which is harmless.
    pub key: Option<u64>,
    /// The earliest time of delivery.
    pub due: TimestampMs,
}

#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// The records, with their delivery counts.
    pub(super) records: Ranges<i16>,
    timers: BinaryHeap<Reverse<(TimestampMs, Offset)>>,
    /// The key of each record that is the first unfinished one with it.
    firsts: BTreeMap<Offset, u64>,
    /// The later records of each key in `firsts`.
    queues: HashMap<u64, VecDeque<(TimestampMs, Offset)>>,
}

impl Waiting {
    /// Registers a record that follows all earlier ones. Returns true if it must wait; the caller then adds it to `records`.
    pub(super) fn must_wait(&mut self, Candidate { offset, key, due }: Candidate, now: TimestampMs) -> bool {
        match key.map(|key| self.queues.entry(key)) {
            Some(Entry::Occupied(mut queue)) => {
                queue.get_mut().push_back((due, offset));
                return true;
            }
            Some(Entry::Vacant(queue)) => {
                self.firsts.insert(offset, *queue.key());
                queue.insert(VecDeque::new());
            }
            None => {}
        }
        if due > now {
            self.timers.push(Reverse((due, offset)));
        }
        due > now
    }

    /// Lets records that were delivered wait until `due`. They keep their keys.
    pub(super) fn delay(&mut self, offsets: Range<Offset>, deliveries: i16, due: TimestampMs) {
        self.timers.extend((offsets.start.0..offsets.end.0).map(|offset| Reverse((due, Offset(offset)))));
        self.records.add(offsets, deliveries);
    }

    /// Passes the keys of records that will not be delivered again to their successors, which get a timer.
    pub(super) fn unlock_keys(&mut self, offsets: &Range<Offset>) {
        while let Some((&offset, &key)) = self.firsts.range(offsets.clone()).next() {
            self.firsts.remove(&offset);
            let queue = self.queues.get_mut(&key).expect("every first record has a queue");
            match std::iter::from_fn(|| queue.pop_front()).find(|(_, next)| self.records.get(*next).is_some()) {
                Some((due, next)) => {
                    self.firsts.insert(next, key);
                    self.timers.push(Reverse((due, next)));
                }
                None => drop(self.queues.remove(&key)),
            }
        }
    }

    /// An estimate of the memory that it takes.
    pub(super) fn size_bytes(&self) -> usize {
        let records = self.records.count().unsigned_abs() as usize;
        records * RECORD_BYTES + self.records.range_count() * RANGE_BYTES + self.firsts.len() * KEY_BYTES
    }

    /// When the next record may be delivered, at the earliest.
    pub(super) fn next_due(&self) -> Option<TimestampMs> {
        self.timers.peek().map(|Reverse((due, _))| *due)
    }

    /// Removes the record that has been due the longest, and returns it with its delivery count.
    pub(super) fn take_due(&mut self, now: TimestampMs) -> Option<(Range<Offset>, i16)> {
        while self.next_due()? <= now {
            let Reverse((_, offset)) = self.timers.pop()?;
            if self.timers.capacity() > 1024 && self.timers.len() < self.timers.capacity() / 4 {
                self.timers.shrink_to(2 * self.timers.len());
            }
            if let Some(taken) = self.records.take(offset..offset.plus(1)).pop() {
                return Some(taken);
            }
        }
        None
    }
}
