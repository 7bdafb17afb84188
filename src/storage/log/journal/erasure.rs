//! Overwrites the copies of erased records. A file that is reused loses its entries, but keeps their bytes until later rounds reach them.
//!
//! Invariants:
//! * zeros go only to the spare file, whose header on disk has disowned its bytes. So they need no sync, and a power failure may tear them;
//! * a file is written only where a lap may have left erased records. On a busy broker, later laps have covered those of retention;
//! * nothing of this is stored, because a start removes the files of the previous process.

use super::format::BLOCK_BYTES;
use super::{Journal, ListedLog, LogKey};
use crate::Log;
use crate::types::Offset;
use std::collections::BTreeMap;
use std::ops::Range;

/// Older laps are merged, so that they take little memory.
const LAPS_MAX: usize = 4;

/// For each log that has lost segments, the offset below which they began.
#[derive(Debug, Default)]
pub(super) struct Erasures(BTreeMap<LogKey, Offset>);

/// The earlier laps whose bytes a file still has, from the oldest. Each is shorter than the one before, and covers its beginning.
#[derive(Debug, Default)]
pub(super) struct StaleLaps(Vec<StaleLap>);

#[derive(Debug)]
struct StaleLap {
    /// The position after its last round.
    end: u64,
    /// For each of its logs, the base offset of the first segment with entries.
    first_segments: BTreeMap<LogKey, Offset>,
}

impl Log {
    /// Lets the next [`Journal::checkpoint`] overwrite the copies of the segments that begin below `end`.
    pub(crate) fn erase_from_journal(&self, end: Offset) {
        self.journal.record_erasure((self.topic_id(), self.topic_partition.partition), end);
    }
}

impl Journal {
    pub(super) fn record_erasure(&self, key: LogKey, end: Offset) {
        if self.is_running() {
            self.state.listed.lock().erased.add(key, end);
        }
    }
}

impl Erasures {
    fn add(&mut self, key: LogKey, end: Offset) {
        self.0.entry(key).and_modify(|known| *known = end.max(*known)).or_insert(end);
    }

    pub(super) fn merge(&mut self, other: Erasures) {
        other.0.into_iter().for_each(|(key, end)| self.add(key, end));
    }

    /// Whether these logs have entries of erased segments.
    pub(super) fn affect(&self, logs: &BTreeMap<LogKey, ListedLog>) -> bool {
        self.0.iter().any(|(key, end)| logs.get(key).is_some_and(|log| log.first_segment < *end))
    }
}

impl StaleLaps {
    /// Adds the lap that has just ended at the position `end`.
    pub(super) fn push(&mut self, end: u64, first_segments: BTreeMap<LogKey, Offset>) {
        self.0.retain(|lap| lap.end > end);
        self.0.push(StaleLap { end, first_segments });
        if self.0.len() > LAPS_MAX {
            for (key, first) in self.0.remove(1).first_segments {
                self.0[0].first_segments.entry(key).and_modify(|known| *known = first.min(*known)).or_insert(first);
            }
        }
    }

    pub(super) fn have(&self, erased: &Erasures) -> bool {
        self.0.iter().any(|lap| lap.has(erased))
    }

    /// The parts of the file that may have erased records. The caller overwrites them.
    pub(super) fn take(&mut self, erased: &Erasures) -> Vec<Range<u64>> {
        let mut parts = Vec::new();
        let mut start = BLOCK_BYTES as u64;
        for lap in self.0.iter_mut().rev() {
            if lap.has(erased) {
                parts.push(start..lap.end);
                lap.first_segments.clear();
            }
            start = lap.end;
        }
        parts
    }
}

impl StaleLap {
    fn has(&self, erased: &Erasures) -> bool {
        erased.0.iter().any(|(key, end)| self.first_segments.get(key).is_some_and(|first| first < end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{PartitionIndex, TopicId};
    use proptest::prelude::*;

    const BLOCKS: usize = 20;

    fn key(log: i32) -> LogKey {
        (TopicId::NONE, PartitionIndex(log))
    }

    fn position(block: usize) -> u64 {
        (block * BLOCK_BYTES) as u64
    }

    fn erased(log: i32, end: i64) -> Erasures {
        Erasures([(key(log), Offset(end))].into())
    }

    #[test]
    fn only_what_later_laps_have_left_of_a_segment_is_overwritten_and_only_once() {
        let mut laps = StaleLaps::default();
        for (end, segment) in [(5, 0), (10, 10), (9, 20)] {
            laps.push(position(end), [(key(0), Offset(segment))].into());
        }
        assert!(!laps.have(&erased(0, 10)) && !laps.have(&erased(1, 100)));
        assert_eq!(laps.take(&erased(0, 20)).pop(), Some(position(9)..position(10)));
        assert!(!laps.have(&erased(0, 20)) && laps.have(&erased(0, 21)));
    }

    proptest! {
        #[test]
        fn no_block_keeps_an_erased_segment(steps in prop::collection::vec((0..4, 2..BLOCKS, 0..3, 0..9_i64), 1..60)) {
            let mut laps = StaleLaps::default();
            let mut blocks = [None; BLOCKS];
            for (kind, end, log, offset) in steps {
                if kind > 0 {
                    blocks[1..end].fill(Some((log, offset)));
                    laps.push(position(end), [(key(log), Offset(offset))].into());
                    continue;
                }
                for part in laps.take(&erased(log, offset)) {
                    prop_assert!(part.start >= position(1));
                    blocks[part.start as usize / BLOCK_BYTES..part.end as usize / BLOCK_BYTES].fill(None);
                }
                prop_assert!(blocks.iter().flatten().all(|(of, segment)| *of != log || *segment >= offset));
            }
        }
    }
}
